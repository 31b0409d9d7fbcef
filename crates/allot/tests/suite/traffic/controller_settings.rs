//! The annotations and paths with which a tenant configures the host's ingress controller.

use super::*;

const TRAEFIK: &str = "traefik.ingress.kubernetes.io";
const SERVICE: &str = "
apiVersion: v1
kind: Service
metadata:
  name: web
  annotations: {auth.istio.io/8089: NONE, prometheus.io/scrape: 'true', example.com/tier: gold}
spec: {selector: {app: web}, ports: [{port: 80}]}
";

fn ingress(name: &str, path: &str, annotations: &str) -> String {
    let backend = "{service: {name: web, port: {number: 80}}}";
    let paths = format!("[{{path: '{path}', pathType: ImplementationSpecific, backend: {backend}}}]");
    format!(
        "apiVersion: networking.k8s.io/v1\nkind: Ingress\nmetadata: {{name: {name}, annotations: {{{annotations}}}}}\n\
         spec: {{rules: [{{http: {{paths: {paths}}}}}]}}"
    )
}

/// Returns the JSON pointer to an annotation.
fn pointer(key: &str) -> String {
    format!("/metadata/annotations/{}", key.replace('/', "~1"))
}

#[track_caller]
fn assert_contains(text: &str, expected: &str) {
    assert!(text.contains(expected), "expected {expected:?} in {text:?}");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs kubectl"]
async fn annotations_and_patterns_reach_the_host_only_while_it_allows_them() {
    kube_apiserver_in_soak!();
    let fixture = Fixture::new().await;
    fixture.add_new_host("--domain apps.test", "IngressClass public");
    let shop = fixture.create_shop().await;
    let copies = format!("{NETWORKING}/ingresses");
    let kubectl = |line: &str, code| fixture.run_client("KUBECTL", line, code);

    assert_eq!(fixture.apply(SERVICE), "", "the Service is no backend yet");
    let range = "nginx.ingress.kubernetes.io/whitelist-source-range";
    let warnings = fixture.apply(&ingress("web", "/", &format!("{range}: '0.0.0.0/0,::/0'")));
    assert_contains(&warnings, "Service web: metadata.annotations[example.com/tier]");
    assert_eq!(warnings.lines().count(), 1, "{warnings}");
    let narrowed = kubectl(&format!("annotate ingress web --overwrite {range}=0.0.0.0/0"), 1);
    assert_contains(&narrowed, "may restrict access");

    let sticky = format!("{TRAEFIK}/service.sticky.cookie");
    assert_eq!(kubectl(&format!("annotate service web {sticky}=true"), 0), "");
    fixture.wait_for_copies("/api/v1/services", &pointer(&sticky), json!(["true"])).await;
    let transport = format!("annotate service web {TRAEFIK}/service.serverstransport=edge-trusted@kubernetescrd");
    assert_contains(&kubectl(&transport, 0), "would name an object of the host");
    wait_for_event(&shop, "would name an object of the host").await;
    kubectl(&format!("annotate service web {sticky}-"), 0);
    fixture.wait_for_copies("/api/v1/services", &pointer(&sticky), json!([])).await;

    let target = "nginx.ingress.kubernetes.io/rewrite-target";
    let warnings = fixture.apply(&ingress("api", "/api(/|$)(.*)", &format!("{target}: /$2")));
    assert_contains(&warnings, "allot create host lab --allow-path-patterns");
    let admin = client(&fixture.env.kubeconfig()).await;
    wait_for_text(&admin, "/apis/cluster.openmcp.cloud/v1alpha1/clusters", "Ingress default/api").await;
    fixture.add_host("--allow-path-patterns", 1, "Ingress default/api of cluster team/shop");
    fixture.add_host("--allow-path-patterns --yes", 0, "is ready");
    fixture.wait_for_copies(&copies, &pointer(target), json!(["/$2"])).await;
    let regex = "nginx.ingress.kubernetes.io/use-regex";
    kubectl(&format!("annotate ingress web {regex}=true"), 0);
    fixture.wait_for_copies(&copies, &pointer(regex), json!(["true"])).await;
    fixture.add_host("--allow-path-patterns=false", 0, "is ready");
    wait_for_event(&shop, &format!("[{regex}]: the host does not see")).await;
    fixture.wait_for_copies(&copies, "/spec/rules/0/http/paths/0/path", json!(["/"])).await;

    // An Ingress does not outlast the protection of its backend.
    let allow_list = "haproxy.org/allow-list";
    let host = "/apis/virtual.cluster.openmcp.cloud/v1alpha1/providerconfigs/lab";
    let allow = |pattern: Value| json!({"spec": {"allowedAnnotations": {allow_list: pattern}}});
    assert_contains(&kubectl(&format!("annotate service web {allow_list}=192.0.2.0/24"), 1), "may restrict access");
    send(&admin, "PATCH", host, allow(json!("[0-9./]+"))).await.expect("the pattern is valid");
    let restricted = json!({"metadata": {"annotations": {allow_list: "192.0.2.0/24"}}});
    eventually(async || send(&shop, "PATCH", &format!("{SERVICES}/web"), restricted.clone()).await).await;
    fixture.wait_for_copies(&copies, &pointer("virtual.allotment.dev/protected-backend"), json!(["true"])).await;
    send(&admin, "PATCH", host, allow(Value::Null)).await.expect("the entry can be removed");
    fixture.wait_for_copies(&copies, "/spec/ingressClassName", json!([])).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs kubectl"]
async fn annotation_of_another_controller_gets_a_warning() {
    kube_apiserver_in_soak!();
    let fixture = Fixture::new().await;
    let class = json!({"metadata": {"name": "traefik"}, "spec": {"controller": "traefik.io/ingress-controller"}});
    send(&fixture.host, "POST", &format!("{NETWORKING}/ingressclasses"), class).await.expect("the class is valid");
    let flags = "--domain apps.test --ingress-class traefik --ingress-namespace edge --allow-path-patterns";
    fixture.add_new_host(flags, "IngressClass traefik");
    let shop = fixture.create_shop().await;
    let foreign = "has no effect, because it is meant for ingress-nginx, and the host's ingress controller is Traefik";

    // This is the first write of a new cluster.
    let nginx = "nginx.ingress.kubernetes.io";
    let annotations =
        format!("{nginx}/rewrite-target: /$2, {nginx}/use-regex: 'true', {TRAEFIK}/router.pathmatcher: PathRegexp");
    let warnings = fixture.apply(&ingress("api", "/api(/|$)(.*)", &annotations));
    for name in ["rewrite-target", "use-regex"] {
        assert_contains(&warnings, &format!("[{nginx}/{name}]: {foreign}"));
    }
    assert_eq!(warnings.lines().count(), 2, "{warnings}");
    wait_for_event(&shop, &format!("[{nginx}/rewrite-target]: {foreign}")).await;

    fixture.apply(SERVICE);
    let warnings = fixture.run_client("KUBECTL", &format!("annotate service web {nginx}/affinity=cookie"), 0);
    assert_contains(&warnings, foreign);
    wait_for_event(&shop, &format!("[{nginx}/affinity]: {foreign}")).await;
}
