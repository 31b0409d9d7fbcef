//! Tests of channels, rendering and patches.

use allotment_api::controlplanes::ComponentKind::{self, ApiServer, ControllerManager, Etcd};
use allotment_api::controlplanes::RuntimeKind;
use allotment_api::reasons::ControlPlaneReason;
use serde_json::{Value, json};

use super::*;
use crate::controlplanes::{ControlPlane, Problem, SERVICE_CIDR, SecretKind, Workload};

fn plane() -> ControlPlane {
    let ncp = json!({"metadata": {"name": "c", "namespace": "n", "uid": "u"}, "spec": {}});
    ControlPlane::of(&serde_json::from_value(ncp).unwrap(), RuntimeKind::Kubernetes)
}

fn render_spec(kind: ComponentKind, spec: Value) -> Result<Workload, Problem> {
    let channels = Channels::embedded();
    let version = spec["version"].as_str().map_or_else(|| channels.head(kind, "stable").unwrap(), str::to_owned);
    let spec = &serde_json::from_value(spec).unwrap();
    let input = RenderInput { plane: &plane(), kind, version: &version, spec, etcd_servers: &[], image_registry: None };
    render(&channels, &input)
}

fn pod(workload: &Workload) -> Value {
    json!(workload.stateful_set)["spec"]["template"]["spec"].take()
}

fn args(workload: &Workload) -> Vec<String> {
    serde_json::from_value(pod(workload)["containers"][0]["args"].take()).unwrap()
}

fn set_patch(kind: ComponentKind, spec: Value) -> Value {
    json!({"apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": {"name": plane().workload_name(kind)}, "spec": spec})
}

fn service_patch(kind: ComponentKind, spec: Value) -> Value {
    json!({"apiVersion": "v1", "kind": "Service", "metadata": {"name": plane().workload_name(kind)}, "spec": spec})
}

fn pod_patch(kind: ComponentKind, spec: Value) -> Value {
    set_patch(kind, json!({"template": {"spec": spec}}))
}

fn container_patch(kind: ComponentKind, mut container: Value) -> Value {
    container["name"] = kind.program().into();
    pod_patch(kind, json!({"containers": [container]}))
}

#[test]
fn every_version_renders_with_known_secrets() {
    let secrets = SecretKind::WITHOUT_NODES.map(|secret| json!(plane().secret_name(secret)));
    for kind in ComponentKind::REFERENCED {
        for (version, _) in Channels::embedded().versions(kind) {
            let workload = render_spec(kind, json!({"version": version.to_string()})).unwrap();
            let pod = pod(&workload);
            let image = pod["containers"][0]["image"].as_str().unwrap();
            assert!(image.starts_with("registry.k8s.io/") && image.contains(&version.to_string()), "{image}");
            for volume in pod["volumes"].as_array().unwrap() {
                assert!(secrets.contains(&volume["secret"]["secretName"]), "{volume}");
                assert_eq!(volume["secret"]["defaultMode"], 0o440);
            }
            assert_eq!(workload.service.is_some(), kind != ControllerManager);
        }
    }
}

#[test]
fn stable_lists_the_newest_release_of_each_minor() {
    let channels = Channels::embedded();
    for kind in ComponentKind::REFERENCED {
        for (version, listed) in channels.versions(kind) {
            let newest = channels.versions(kind).rfind(|(other, _)| other.minor == version.minor).unwrap().0;
            let was_released = version.to_string() == "3.5.21";
            assert_eq!(listed.contains("stable"), version == newest || was_released, "{version}");
            assert!(listed.contains("edge"), "{version}");
        }
    }
}

#[test]
fn applies_the_spec_and_the_overrides() {
    let spec = &serde_json::from_value(json!({"replicas": 0, "resources": {"limits": {"cpu": "2"}}})).unwrap();
    let etcd_servers = &["https://a:1".to_owned(), "https://${b}\n:2".to_owned()];
    let image_registry = Some("example.com/k8s/");
    let input = RenderInput { plane: &plane(), kind: ApiServer, version: "1.35.4", spec, etcd_servers, image_registry };
    let workload = render(&Channels::embedded(), &input).unwrap();
    assert_eq!(json!(workload.stateful_set)["spec"]["replicas"], 0);
    assert_eq!(pod(&workload)["containers"][0]["image"], "example.com/k8s/kube-apiserver:v1.35.4");
    assert_eq!(pod(&workload)["containers"][0]["resources"]["limits"]["cpu"], "2");
    assert!(args(&workload).contains(&"--etcd-servers=https://a:1,https://${b}\n:2".to_owned()));
    assert!(args(&workload).contains(&format!("--service-cluster-ip-range={SERVICE_CIDR}")));
}

#[test]
fn missing_template_lists_the_available_ones() {
    let by_version = render_spec(Etcd, json!({"version": "9.9.9"})).unwrap_err();
    for problem in [by_version, Channels::embedded().head(Etcd, "rapid").unwrap_err()] {
        assert_eq!(problem.reason, ControlPlaneReason::TemplateNotFound);
        assert!(problem.message.ends_with("3.6.8, 3.6.16) or channel (edge, stable)"), "{}", problem.message);
    }
}

#[test]
fn exported_directory_loads_and_reports_mistakes() {
    const MANIFEST: &str = "packages/etcd/3.6.16/manifest.yaml";
    let files = Channels::embedded().to_files();
    let loaded = Channels::from_files(files.clone()).unwrap();
    assert_eq!(loaded.to_files(), files);
    assert_eq!(loaded.head(Etcd, "edge").unwrap(), "3.6.16", "versions compare as numbers");
    for (path, from, to, expected) in [
        ("stable", "3.6.16", "3.6.99", "stable: etcd 3.6.99 has no template"),
        ("stable", "3.6.16", "v3.6.16", "without a leading v"),
        ("stable", "name: etcd", "name: ectd", "unknown package"),
        (MANIFEST, "${VERSION}", "${TAG}", "packages/etcd/3.6.16: unknown variable ${TAG}"),
        (MANIFEST, "kind: Service", "kind: Secret", "manifest.yaml, document 2"),
        (MANIFEST, "clusterIP", "clusterIp", "unknown field spec.clusterIp"),
    ] {
        let mut files = files.clone();
        files.insert(path.to_owned(), files[path].replace(from, to));
        let error = Channels::from_files(files).unwrap_err().to_string();
        assert!(error.contains(expected), "{error}");
    }
}

#[test]
fn flags_merge_by_name() {
    let base = args(&render_spec(ApiServer, json!({})).unwrap());
    let check = |containers: &[Value], added: &[&str], removed: &[&str]| {
        let patches: Vec<_> = containers.iter().map(|patch| container_patch(ApiServer, patch.clone())).collect();
        let patched = args(&render_spec(ApiServer, json!({"patches": patches})).unwrap());
        assert_eq!(patched.iter().filter(|flag| !base.contains(flag)).collect::<Vec<_>>(), added);
        assert_eq!(base.iter().filter(|flag| !patched.contains(flag)).collect::<Vec<_>>(), removed);
    };
    check(&[json!({"args": ["--audit-log-maxage=7"]})], &["--audit-log-maxage=7"], &[]);
    check(&[json!({"args": ["--profiling"]})], &["--profiling"], &["--profiling=false"]);
    check(&[json!({"command": ["kube-apiserver", "--profiling=true"]})], &["--profiling=true"], &["--profiling=false"]);
    check(&[json!({"$deleteFromPrimitiveList/args": ["--profiling"]})], &[], &["--profiling=false"]);
    check(&[json!({"args": ["--v=1"]}), json!({"args": ["--v", "2"]})], &["--v=2"], &[]);
    check(&[json!({"args": ["--x=1", "--x=2"]})], &["--x=1", "--x=2"], &[]);
}

#[test]
fn restating_a_value_changes_nothing() {
    let patch =
        container_patch(Etcd, json!({"args": ["--data-dir=/var/lib/etcd/data"], "ports": [{"containerPort": 2379}]}));
    let patched = render_spec(Etcd, json!({"patches": [patch]})).unwrap();
    assert_eq!(patched.stateful_set, render_spec(Etcd, json!({})).unwrap().stateful_set);
}

#[test]
fn patches_images_sidecars_and_services() {
    let patches = [
        container_patch(ApiServer, json!({"image": "example.com/kas:1", "resources": {"limits": {"cpu": 1}}})),
        pod_patch(ApiServer, json!({"containers": [{"name": "audit", "image": "example.com/audit:1"}]})),
        service_patch(ApiServer, json!({"type": "NodePort", "ports": [{"port": 6443, "nodePort": 30443}]})),
    ];
    let workload = render_spec(ApiServer, json!({"patches": patches})).unwrap();
    assert_eq!(pod(&workload)["containers"][0]["image"], "example.com/kas:1");
    assert_eq!(pod(&workload)["containers"][1]["name"], "audit");
    assert_eq!(json!(workload.service)["spec"]["ports"][0]["nodePort"], 30443);
}

#[test]
fn rejects_invalid_patches() {
    let etcd = |container| (Etcd, container_patch(Etcd, container));
    let apiserver = |container| (ApiServer, container_patch(ApiServer, container));
    let label = plane().labels(Etcd).into_keys().next().unwrap();
    let mut elsewhere = set_patch(Etcd, json!({}));
    elsewhere["metadata"]["namespace"] = "other".into();
    for ((kind, patch), expected) in [
        ((Etcd, json!({"apiVersion": "v1", "kind": "Service"})), "metadata.name is required"),
        ((Etcd, set_patch(ApiServer, json!({}))), "named c-etcd"),
        ((Etcd, elsewhere), "matches no rendered object"),
        ((ControllerManager, service_patch(ControllerManager, json!({}))), "matches no rendered object"),
        ((Etcd, set_patch(Etcd, json!({"replicas": 2}))), "spec.replicas"),
        ((Etcd, set_patch(Etcd, json!({"serviceName": "x"}))), "spec.serviceName"),
        ((Etcd, set_patch(Etcd, json!({"selector": {"matchLabels": {"a": "b"}}}))), "spec.selector"),
        ((Etcd, set_patch(Etcd, json!({"template": {"metadata": {"labels": {label: "x"}}}}))), "selectors"),
        ((Etcd, set_patch(Etcd, json!({"volumeClaimTemplates": []}))), "data directory"),
        ((Etcd, pod_patch(Etcd, json!({"volumes": [{"name": "data", "emptyDir": {}}]}))), "volume data"),
        ((Etcd, pod_patch(Etcd, json!({"containers": [{"name": "ectd"}]}))), "the main container is etcd"),
        ((Etcd, service_patch(Etcd, json!({"clusterIP": null}))), "spec.clusterIP"),
        ((Etcd, service_patch(Etcd, json!({"ports": [{"port": 2379, "targetPort": 1}]}))), "spec.ports"),
        (etcd(json!({"args": ["--data-dir=/tmp"]})), "--data-dir"),
        (etcd(json!({"command": ["etcd", "-data-dir", "/tmp"]})), "--data-dir"),
        (etcd(json!({"env": [{"name": "ETCD_FORCE_NEW_CLUSTER", "value": "true"}]})), "env ETCD_FORCE_NEW_CLUSTER"),
        (etcd(json!({"env": [{"name": "ETCD_CONFIG_FILE", "value": "/a"}]})), "env ETCD_CONFIG_FILE"),
        (etcd(json!({"env": [{"name": "ETCD_TRUSTED_CA_FILE", "value": "/a"}]})), "env ETCD_TRUSTED_CA_FILE"),
        (etcd(json!({"envFrom": [{"configMapRef": {"name": "a"}}]})), "envFrom"),
        (etcd(json!({"args": ["--config-file=/a"]})), "--config-file"),
        (etcd(json!({"args": [1]})), "list of strings"),
        (etcd(json!({"volumeMounts": [{"name": "x", "mountPath": "/var/lib/etcd/data"}]})), "/var/lib/etcd"),
        (etcd(json!({"$patch": "delete"})), "cannot be removed"),
        (etcd(json!({"imagee": "x"})), "unknown field spec.template.spec.containers[0].imagee"),
        (apiserver(json!({"args": ["--secure_port=1"]})), "--secure-port"),
        (apiserver(json!({"ports": [{"containerPort": 1}]})), "ports"),
        (apiserver(json!({"$deleteFromPrimitiveList/args": ["--client-ca-file"]})), "--client-ca-file"),
    ] {
        let problem = render_spec(kind, json!({"patches": [set_patch(kind, json!({})), patch]})).expect_err(expected);
        assert_eq!(problem.reason, ControlPlaneReason::PatchInvalid);
        assert!(problem.message.starts_with("spec.patches[1]: ") && problem.message.contains(expected), "{problem:?}");
    }
}

#[test]
fn signs_requests_only_with_a_single_ca_and_its_key() {
    let blocks = |count| k8s_openapi::ByteString(pem::encode(&pem::Pem::new("X", [0])).repeat(count).into_bytes());
    for (certificates, keys, signs) in [(1, 1, true), (2, 1, false), (1, 0, false)] {
        let ca = json!({"data": {"tls.crt": blocks(certificates), "tls.key": blocks(keys)}});
        let mut workload = render_spec(ControllerManager, json!({})).unwrap();
        workload.adapt_to_ca(&[(SecretKind::Ca, std::sync::Arc::new(serde_json::from_value(ca).unwrap()))].into());
        assert_eq!(args(&workload).iter().any(|arg| arg.starts_with("--cluster-signing")), signs);
    }
}
