//! Tests in which a tenant publishes Ingresses and routes, and tries to take what is not its own.

use allotment_api::hosts::SOURCE_HOST_NAMES;
use allotment_api::reasons::HostCondition;
use allotment_controllers::providers::host_name;
use allotment_machinery::json;
use allotment_pki::{CertificateAuthority, KeySource as _, Leaf, LeafUsage, RandomKeys};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

use super::*;
use crate::strict::strict;
use crate::translate::services::{self, is_active};
use crate::translate::tests::{cluster, object, parse, settings};

const OFFER: &str = "ingress: {classes: [public, internal], domain: apps.test, namespaces: [ingress],
    gateways: [{namespace: ingress, name: main}],
    teamDomains: [{namespace: team, domain: shop.test}, {namespace: other, domain: bank.test}]}";
const BACKEND: &str = "backend: {service: {name: web, port: {number: 80}}}";

fn own_name() -> String {
    format!("{}.apps.test", host_name::of_request("team", "shop"))
}

fn copy_name(namespace: &str, name: &str) -> String {
    Source::new(Kind::Service, namespace, name).copy_name()
}

/// Calls `run` with the publisher of the request `team/shop` on a host with these settings.
fn with_publisher<T>(config: &str, run: impl FnOnce(Publisher<'_>) -> T) -> T {
    let cluster = &cluster();
    let settings = &Settings { features: vec![HostCondition::Routes, HostCondition::GrpcRoutes], ..settings(config) };
    let request = Some(ObjectKey::new("team", "shop"));
    run(Publisher { grants: Some(Vec::new()), ..Publisher::new(cluster, settings, request) })
}

fn ingress(config: &str, fields: &str) -> Publication {
    let result = with_publisher(config, |it| it.publish(Kind::Ingress, &object(Kind::Ingress, fields)));
    result.copy.iter().for_each(|copy| drop(strict(Kind::Ingress, copy.clone())));
    result
}

fn route(spec: &str) -> Object {
    let metadata = "{name: web, namespace: shop, generation: 3, creationTimestamp: '2027-01-01T00:00:00Z'}";
    Object::new(parse(&format!("{{metadata: {metadata}, spec: {{{spec}}}}}")))
}

fn publish_route(spec: &str) -> Publication {
    with_publisher(OFFER, |it| it.publish(Kind::HTTPRoute, &route(spec)))
}

/// Returns the published host names, and the fields that the notes name.
fn outcome(kind: Kind, result: &Publication) -> (Vec<&str>, Vec<&str>) {
    let names = result.copy.as_ref().map(|copy| host_names(kind, copy)).unwrap_or_default();
    (names, result.notes.iter().filter_map(|note| note.split(':').next()).collect())
}

#[test]
fn all_kinds_publish_only_the_clusters_own_names() {
    let own = own_name();
    let neighbor = format!("{}.apps.test", host_name::of_request("other", "shop"));
    for (name, is_published) in [
        (own.as_str(), true),
        (&format!("*.{own}"), true),
        ("www.dev-0123.apps.test", true),
        ("shop.test", true),
        ("*.eu.shop.test", true),
        (&neighbor, false),
        (&format!("x{own}"), false),
        ("*.apps.test", false),
        ("apps.test", false),
        ("www.bank.test", false),
        ("myshop.test", false),
    ] {
        let of_ingress = ingress(OFFER, &format!("spec: {{rules: [{{host: '{name}'}}]}}"));
        let source = route(&format!("parentRefs: [{{name: main}}], hostnames: ['{name}']"));
        let of_routes =
            route::PUBLISHED_KINDS.map(|kind| (kind, with_publisher(OFFER, |it| it.publish(kind, &source))));
        for (kind, result) in of_routes.into_iter().chain([(Kind::Ingress, of_ingress)]) {
            let (names, notes) = outcome(kind, &result);
            assert_eq!((names == [name], notes.len()), (is_published, usize::from(!is_published)), "{kind:?} {name}");
            assert_eq!(result.copy.is_some(), is_published, "a route without names would match every request");
            assert_eq!(result.needs.is_empty(), is_published);
        }
    }
}

#[test]
fn rule_without_a_host_and_default_backend_get_the_clusters_name() {
    let own = own_name();
    let fallback = "defaultBackend: {service: {name: rest, port: {number: 80}}}";
    let rules =
        format!("rules: [{{http: {{paths: [{{path: /api, pathType: Prefix, {BACKEND}}}]}}}}, {{host: www.bank.test}}]");
    let result = ingress(OFFER, &format!("spec: {{{fallback}, {rules}, tls: [{{secretName: tls}}]}}"));
    assert_eq!(outcome(Kind::Ingress, &result), (vec![own.as_str()], vec!["spec.rules[1].host"]));
    let copy = result.copy.unwrap();
    let paths = copy.list("spec.rules")[0].list("http.paths").iter();
    let paths: Vec<_> = paths.map(|path| (path.text("path"), path.text("backend.service.name").to_owned())).collect();
    assert_eq!(paths, [("/api", copy_name("shop", "web")), ("/", copy_name("shop", "rest"))]);
    let secret = Source::new(Kind::Secret, "shop", "tls").certificate().copy_name();
    assert_eq!(copy.field("spec.tls"), &json!([{"hosts": [(own.as_str())], "secretName": secret}]));
    assert_eq!((copy.has("spec.defaultBackend"), copy.text("spec.ingressClassName")), (false, "public"));
    assert_eq!(urls::of_ingress(&Object::new(copy), None), [format!("https://{own}")]);
    assert_eq!(outcome(Kind::Ingress, &ingress(OFFER, &format!("spec: {{{fallback}}}"))).0, [&own]);
    assert_eq!(outcome(Kind::HTTPRoute, &publish_route("parentRefs: [{name: main}]")).0, [&own]);
}

#[test]
fn ingress_controller_gets_only_certificates_for_the_clusters_own_names() {
    let key = || RandomKeys.generate().unwrap();
    let authority = CertificateAuthority::new("ca", key(), 1 << 30, 100).unwrap();
    let issue = |common_name: &str, names: &[&str]| {
        let common_name = common_name.to_owned();
        let names = names.iter().map(|name| (*name).into()).collect();
        let leaf = Leaf { common_name, organization: None, usage: LeafUsage::Server, names, lifetime_secs: 100 };
        authority.issue(&leaf, key(), 1 << 30).unwrap().certificate().to_pem()
    };
    let publish = |chain: &str| {
        let data = format!("data: {{tls.crt: {}, tls.key: a2V5, rsa.crt: b3RoZXI=}}", STANDARD.encode(chain));
        with_publisher(OFFER, |it| it.certificate(&object(Kind::Secret, &data), |name| name.ends_with(".shop.test")))
    };
    let own = own_name();
    let neighbor = format!("{}.apps.test", host_name::of_request("other", "shop"));
    let chain = issue("Example Inc.", &[&own, "*.Shop.test", "localhost", "127.0.0.1"]) + &issue("issuer.test", &[]);
    let copy = publish(&format!("Bag Attributes\n{chain}")).unwrap();
    assert_eq!(copy.field("data"), &json!({"tls.crt": (STANDARD.encode(chain)), "tls.key": "a2V5"}));
    for (common_name, name, expected) in [
        ("web", neighbor.as_str(), neighbor.as_str()),
        ("web", "*.apps.test", "*.apps.test"),
        ("web", "www.shop.test", "www.shop.test"),
        ("web", "192.0.2.80", "192.0.2.80"),
        ("www.bank.test", &own, "www.bank.test"),
        ("a b,www.bank.test", &own, "www.bank.test"),
    ] {
        let error = publish(&issue(common_name, &[&own, name])).unwrap_err();
        assert!(error.contains(&format!("also valid for {expected:?}")), "{error}");
    }
    assert!(publish("text").unwrap_err().contains("PEM certificate"));
}

#[test]
fn certificate_for_a_foreign_name_stays_in_the_cluster() {
    let result = ingress(OFFER, "spec: {rules: [{host: shop.test}], tls: [{hosts: [www.bank.test], secretName: tls}]}");
    assert_eq!(outcome(Kind::Ingress, &result), (vec!["shop.test"], vec!["spec.tls[0]"]));
    assert!(result.used.is_empty() && !result.copy.unwrap().has("spec.tls"));
}

#[test]
fn copy_takes_no_name_of_its_source_and_nobody_takes_a_held_one() {
    let own = own_name();
    let rules = "rules: [{host: a.shop.test}, {host: b.shop.test}, {host: c.shop.test}";
    let marked = format!("metadata: {{annotations: {{{SOURCE_HOST_NAMES}: a.shop.test {own}}}}}");
    let source = object(Kind::Ingress, &format!("{marked}, spec: {{{rules}, {{host: {own}}}]}}"));
    let result = with_publisher(OFFER, |it| {
        Publisher { taken: vec!["b.shop.test".into()], ..it }.publish(Kind::Ingress, &source)
    });
    assert_eq!(
        outcome(Kind::Ingress, &result),
        (vec!["c.shop.test", &own], vec!["spec.rules[0].host", "spec.rules[1].host"])
    );
}

#[test]
fn ingress_that_the_host_does_not_offer_is_inactive() {
    let paths = |path: &str| format!("spec: {{rules: [{{http: {{paths: [{{{path}}}]}}}}]}}");
    let any_class = || Need::IngressClass(String::new());
    for (config, fields, note, needs) in [
        ("", "spec: {rules: [{}]}".to_owned(), "spec.ingressClassName", vec![any_class()]),
        (
            "",
            "spec: {rules: [{host: a.test}]}".to_owned(),
            "spec.ingressClassName",
            vec![any_class(), Need::HostName(vec!["a.test".into()])],
        ),
        (
            OFFER,
            "spec: {ingressClassName: x}".to_owned(),
            "spec.ingressClassName",
            vec![Need::IngressClass("x".into())],
        ),
        (OFFER, paths(&format!("path: '/a; b', {BACKEND}")), "spec.rules[0].http.paths[0].path", vec![]),
        (OFFER, paths("backend: {resource: {name: a}}"), "spec.rules[0].http.paths[0].backend.resource", vec![]),
        (OFFER, "spec: {defaultBackend: {resource: {name: a}}}".to_owned(), "spec.defaultBackend.resource", vec![]),
    ] {
        let result = ingress(config, &fields);
        assert_eq!((outcome(Kind::Ingress, &result), &result.needs), ((vec![], vec![note]), &needs), "{fields}");
    }
}

#[test]
fn pattern_needs_the_setting_or_the_owners_freedom() {
    let target = "nginx.ingress.kubernetes.io/rewrite-target";
    let publish = |config: &str, path: &str, value: &str| {
        let rules = format!("[{{http: {{paths: [{{path: '{path}', {BACKEND}}}]}}}}]");
        ingress(config, &format!("metadata: {{annotations: {{{target}: '{value}'}}}}, spec: {{rules: {rules}}}"))
    };
    let passed = |result: Publication| Object::new(result.copy.unwrap()).annotation(target).map(str::to_owned);
    let allowing = OFFER.replace("ingress: {", "ingress: {allowPathPatterns: true, ");
    for config in [allowing, format!("{OFFER}, owner: {{}}")] {
        assert_eq!(passed(publish(&config, "/api(/|$)(.*)", "/v1/$2")).as_deref(), Some("/v1/$2"));
        for value in ["/$unknown", "/a; b", "/a?b=$1", "https://bank.test"] {
            assert_eq!(passed(publish(&config, "/(.*)", value)), None, "{value}");
        }
        assert!(publish(&config, "/a`", "/").copy.is_none());
    }
    for config in [OFFER.to_owned(), format!("{OFFER}, owner: {{servesTenants: true}}")] {
        let result = publish(&config, "/api(/|$)(.*)", "/$2");
        assert_eq!(outcome(Kind::Ingress, &result), (vec![], vec!["spec.rules[0].http.paths[0].path"]));
        assert_eq!(result.needs, [Need::PathPatterns]);
        assert_eq!(passed(publish(&config, "/api", "/")), None);
    }
}

#[test]
fn objects_of_the_clusters_own_controllers_stay_in_it_without_a_note() {
    let own_ingress = object(Kind::Ingress, "spec: {ingressClassName: public, rules: [{}]}");
    let route_kinds = [Kind::HTTPRoute, Kind::GRPCRoute, Kind::TLSRoute];
    let of_routes = route_kinds.map(|kind| (kind, route("parentRefs: [{name: main}]")));
    for (kind, source) in of_routes.into_iter().chain([(Kind::Ingress, own_ingress)]) {
        let result = with_publisher(OFFER, |it| {
            Publisher { tenant_parents: parents(kind, &source), ..it }.publish(kind, &source)
        });
        assert!(result.copy.is_none() && result.notes.is_empty() && !result.is_for_host, "{result:?}");
    }
}

#[test]
fn only_allowed_annotations_with_matching_values_reach_the_host() {
    let nginx = "nginx.ingress.kubernetes.io";
    let annotations =
        format!("{nginx}/proxy-body-size: 8m, {nginx}/proxy-read-timeout: '1; x', a.test/b: c, meta.helm.sh/d: e");
    let fields = format!("metadata: {{annotations: {{{annotations}}}}}, spec: {{rules: [{{}}]}}");
    let result = ingress(OFFER, &fields);
    let source = object(Kind::Ingress, &fields);
    let warnings = ignored_annotations(&settings(OFFER), &Controllers::default(), Kind::Ingress, &source);
    let dropped =
        ["metadata.annotations[a.test/b]".to_owned(), format!("metadata.annotations[{nginx}/proxy-read-timeout]")];
    assert_eq!(warnings.iter().filter_map(|it| it.split(':').next()).collect::<Vec<_>>(), dropped);
    let copy = Object::new(result.copy.unwrap());
    let size = format!("{nginx}/proxy-body-size");
    let foreign = entries(&copy, "metadata.annotations").filter(|(key, _)| !key.contains("allotment.dev/"));
    assert_eq!(foreign.map(|(key, _)| key).collect::<Vec<_>>(), [&size]);
    assert_eq!(copy.annotation(PASSED_ANNOTATIONS), Some(size.as_str()));
}

#[test]
fn route_attaches_only_to_offered_gateways() {
    let others =
        "{name: main, namespace: kube-system}, {name: private, namespace: ingress}, {name: main, kind: Service}";
    let result =
        publish_route(&format!("parentRefs: [{others}, {{name: main, namespace: ingress, sectionName: https}}]"));
    let expected = json!([{"name": "main", "namespace": "ingress", "sectionName": "https"}]);
    assert_eq!(result.copy.unwrap().field("spec.parentRefs"), &expected);
    let result = publish_route(&format!("parentRefs: [{others}]"));
    assert_eq!(outcome(Kind::HTTPRoute, &result), (vec![], vec!["spec.parentRefs"]));
}

#[test]
fn route_with_a_field_that_could_name_a_host_object_is_not_published() {
    for (rule, path) in [
        ("filters: [{type: ExtensionRef, extensionRef: {name: a}}]", "filters[0].extensionRef"),
        ("filters: [{type: URLRewrite, externalAuth: {backendRef: {name: a}}}]", "filters[0].externalAuth"),
        ("backendRefs: [{name: a, filters: [{extensionRef: {name: a}}]}]", "backendRefs[0].filters[0].extensionRef"),
        ("backendRefs: [{name: a, kind: TraefikService, group: traefik.io}]", "backendRefs[0].kind"),
        (
            "filters: [{requestMirror: {backendRef: {name: a, kind: Backend}}}]",
            "filters[0].requestMirror.backendRef.kind",
        ),
        ("future: true", "future"),
        ("matches: [{}, {headers: [{name: a, value: 'b`'}]}]", "matches[1]"),
    ] {
        let result = publish_route(&format!("parentRefs: [{{name: main}}], rules: [{{{rule}}}]"));
        assert_eq!(outcome(Kind::HTTPRoute, &result), (vec![], vec![format!("spec.rules[0].{path}").as_str()]));
    }
}

#[test]
fn backends_in_other_namespaces_need_a_grant_and_never_leave_the_cluster() {
    let backends = "{name: web}, {name: api, namespace: granted}, {name: db, namespace: granted}, {name: kube-dns, namespace: kube-system}";
    let mirror = "{type: RequestMirror, requestMirror: {backendRef: {name: kubernetes, namespace: default}}}";
    let source =
        route(&format!("parentRefs: [{{name: main}}], rules: [{{backendRefs: [{backends}], filters: [{mirror}]}}]"));
    let grant = |namespace: &str, from: &str, to: &str| {
        let from = format!("{{group: gateway.networking.k8s.io, kind: HTTPRoute, namespace: {from}}}");
        Object::new(parse(&format!(
            "{{metadata: {{namespace: {namespace}}}, spec: {{from: [{from}], to: [{{group: '', kind: Service, {to}}}]}}}}"
        )))
    };
    let grants = Some(vec![grant("granted", "shop", "name: api"), grant("kube-system", "other", "")]);
    with_publisher(OFFER, |publisher| {
        let publisher = Publisher { grants, ..publisher };
        let mut copy = publisher.publish(Kind::HTTPRoute, &source).copy.unwrap();
        assert!(!copy.field("spec.rules").to_string().contains("namespace"), "{copy}");
        let names: Vec<String> = route::backends(&Object::new(copy.clone())).map(|it| it.name).collect();
        let denied = "reference-not-permitted";
        assert_eq!(names, [&copy_name("shop", "web"), &copy_name("granted", "api"), denied, denied, denied]);

        let conditions =
            "[{type: Accepted, status: 'True', observedGeneration: 7}, {type: ResolvedRefs, status: 'False'}]";
        copy.set("metadata.generation", 7_i64);
        copy.set(
            "status",
            parse(&format!("parents: [{{parentRef: {{name: main, namespace: ingress}}, conditions: {conditions}}}]")),
        );
        let status = publisher.route_status(&source, Ok(&Object::new(copy)), &[]);
        let [parent] = status.list("parents") else { panic!("{status}") };
        assert_eq!(parent.field("parentRef"), &json!({"name": "main"}));
        assert_eq!(parent.list("conditions")[0].int("observedGeneration"), Some(3));
        assert_eq!(parent.list("conditions")[1].text("reason"), "RefNotPermitted");
    });
}

#[test]
fn status_of_a_route_has_a_limited_number_of_parents() {
    let source = route(&format!("parentRefs: [{}]", ["{name: main}"; 33].join(", ")));
    let status = with_publisher(OFFER, |publisher| publisher.route_status(&source, Err("a cause"), &[]));
    assert_eq!(status.list("parents").len(), 32);
}

#[test]
fn ingress_whose_certificates_imply_too_many_names_is_not_published() {
    let entries = ["{}"; 101].join(", ");
    let result = ingress(OFFER, &format!("spec: {{rules: [{entries}], tls: [{entries}]}}"));
    assert_eq!(outcome(Kind::Ingress, &result), (vec![], vec!["spec.tls"]));
}

#[test]
fn grant_permits_only_the_kind_that_it_names() {
    let source = route("parentRefs: [{name: main}], rules: [{backendRefs: [{name: api, namespace: granted}]}]");
    let from = "{group: gateway.networking.k8s.io, kind: GRPCRoute, namespace: shop}";
    let grant =
        parse(&format!("{{metadata: {{namespace: granted}}, spec: {{from: [{from}], to: [{{kind: Service}}]}}}}"));
    with_publisher(OFFER, |publisher| {
        let publisher = Publisher { grants: Some(vec![Object::new(grant)]), ..publisher };
        assert_eq!(publisher.publish(Kind::GRPCRoute, &source).used, [Source::new(Kind::Service, "granted", "api")]);
        assert!(publisher.publish(Kind::HTTPRoute, &source).used.is_empty());
    });
}

#[test]
fn route_of_a_kind_that_the_host_cannot_publish_says_so() {
    let source = route("parentRefs: [{name: main}]");
    let cluster = cluster();
    // The role of an earlier release covers only HTTPRoutes.
    let settings = Settings { features: vec![HostCondition::Routes], ..settings(OFFER) };
    let publisher = Publisher::new(&cluster, &settings, None);
    assert!(publisher.publish(Kind::HTTPRoute, &source).copy.is_some());
    for kind in route::UNPUBLISHED_KINDS.into_iter().chain([Kind::GRPCRoute]) {
        let result = publisher.publish(kind, &source);
        assert_eq!(outcome(kind, &result), (vec![], vec!["kind"]), "{kind:?}");
        assert!(result.needs.is_empty(), "no setting would publish the {kind:?}");
    }
}

#[test]
fn policies_attach_by_route_gateway_backend_or_selector() {
    let source = route("parentRefs: [{name: main}], rules: [{backendRefs: [{name: api}]}]");
    for (namespace, spec, expected) in [
        ("shop", "targetRefs: [{kind: HTTPRoute, name: web}]", true),
        ("shop", "targetRef: {kind: Gateway, name: main}", true),
        ("shop", "targetRefs: [{kind: Service, name: api}]", true),
        ("shop", "targetSelectors: [{kind: HTTPRoute}]", true),
        ("shop", "targetRefs: [{kind: HTTPRoute, name: api}]", false),
        ("shop", "targetRefs: [{kind: GRPCRoute, name: web}]", false),
        ("blog", "targetRefs: [{kind: HTTPRoute, name: web}]", false),
    ] {
        let policy = Object::new(parse(&format!("{{metadata: {{namespace: {namespace}}}, spec: {{{spec}}}}}")));
        assert_eq!(route::is_attached(&policy, Kind::HTTPRoute, &source), expected, "{namespace}: {spec}");
    }
}

#[test]
fn service_without_quota_opens_nothing_on_the_host() {
    let spec = "type: LoadBalancer, selector: {a: b}, externalTrafficPolicy: Local, healthCheckNodePort: 30001, \
                loadBalancerSourceRanges: [192.0.2.0/24], ports: [{port: 80, nodePort: 30080}]";
    let source = object(Kind::Service, &format!("metadata: {{annotations: {{a.test/b: c}}}}, spec: {{{spec}}}"));
    let copy = |quota: &str| {
        let settings = settings(&format!("quota: {{{quota}}}, allowedAnnotations: {{a.test/b: c}}"));
        let copy = services::service(&cluster(), &settings, &source, is_active(&settings, &source)).unwrap();
        Object::new(strict(Kind::Service, copy))
    };
    let inactive = copy("services.nodeports: 9");
    let fields: Vec<&str> = entries(&inactive, "spec").map(|(field, _)| field).collect();
    assert_eq!(fields, ["ipFamilies", "ports", "selector", "type"]);
    assert_eq!((inactive.text("spec.type"), inactive.field("spec.ports")), ("ClusterIP", &json!([{"port": 80_i64}])));
    assert!(services::is_inactive_copy(&inactive));
    let active = copy("services.loadbalancers: 1");
    assert_eq!((active.text("spec.type"), active.annotation("a.test/b")), ("LoadBalancer", Some("c")));
}
