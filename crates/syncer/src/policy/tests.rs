//! Tests in which a tenant tries each setting that could affect the host or another tenant.

use allotment_workloads::{Fields as _, Kind};

use super::Policy;
use crate::translate::tests::{cluster, object, settings};

const INGRESS: &str = "ingress: {classes: [public], domain: apps.example.com, namespaces: [ingress]}";

/// Checks the paths of the findings. Those of warnings start with `~`.
#[track_caller]
fn check_with(config: &str, kind: Kind, fields: &str, expected: &[&str]) {
    let classes = ["standard".to_owned()];
    let policy = Policy { cluster: &cluster(), settings: &settings(config), storage_classes: Some(&classes) };
    let findings = policy.check(kind, &object(fields));
    let warnings = findings.warnings.iter().map(|warning| format!("~{}", warning.split(':').next().unwrap()));
    let paths: Vec<String> = findings.errors.iter().map(|error| error.path.to_string()).chain(warnings).collect();
    assert_eq!(paths, expected, "{fields}");
}

#[track_caller]
fn check(kind: Kind, spec: &str, expected: &[&str]) {
    check_with(INGRESS, kind, &format!("spec: {{{spec}}}"), expected);
}

#[test]
fn pods() {
    let pod = |spec: &str, expected: &[&str]| check(Kind::Pod, spec, expected);
    pod("containers: [{name: a, image: b}], hostNetwork: false, schedulerName: default-scheduler, nodeName: n", &[]);
    pod("containers: [{name: a, securityContext: {privileged: true}}]", &["spec"]);
    pod("containers: [{name: a, ports: [{containerPort: 80, hostPort: 80}]}]", &["spec"]);
    pod("ephemeralContainers: [{name: a, securityContext: {capabilities: {add: [SYS_ADMIN]}}}]", &["spec"]);
    pod("hostPID: true", &["spec", "spec.hostPID"]);
    pod("runtimeClassName: runc", &["spec.runtimeClassName"]);
    pod("schedulerName: mine", &["spec.schedulerName"]);
    pod("resourceClaims: [{name: gpu}]", &["spec.resourceClaims"]);
    pod("futureField: {a: b}", &["spec.futureField"]);
    pod("containers: [{name: a, futureField: 1}]", &["spec.containers[0].futureField"]);
    pod("containers: [{name: allot-hosts}]", &["spec.containers[0].name"]);
    pod("terminationGracePeriodSeconds: 86400", &["spec.terminationGracePeriodSeconds"]);
    pod("priorityClassName: system-node-critical, priority: 2000001000", &["~spec.priorityClassName"]);
    pod(
        "tolerations: [{key: node.kubernetes.io/unreachable, effect: NoExecute}, {operator: Exists}]",
        &["~spec.tolerations[1]"],
    );
    let term = "spec.affinity.podAffinity.requiredDuringSchedulingIgnoredDuringExecution[0].namespaceSelector";
    pod(
        "affinity: {podAffinity: {requiredDuringSchedulingIgnoredDuringExecution: [{namespaceSelector: {matchLabels: {a: b}}}]}}",
        &[term],
    );
    check_with("podSecurity: restricted", Kind::Pod, "spec: {containers: [{name: a}]}", &["spec"]);
}

#[test]
fn large_objects() {
    check(Kind::Pod, &format!("containers: [{}]", "{name: a},".repeat(101)), &["spec.containers"]);
    check(Kind::Job, &format!("template: {{metadata: {{annotations: {{a: {}}}}}}}", "x".repeat(256 << 10)), &["spec"]);
}

#[test]
fn volumes() {
    let volume =
        |source: &str, expected: &[&str]| check(Kind::Pod, &format!("volumes: [{{name: v, {source}}}]"), expected);
    volume("emptyDir: {}", &[]);
    volume("hostPath: {path: /}", &["spec", "spec.volumes[0].hostPath"]);
    volume("csi: {driver: d}", &["spec.volumes[0].csi"]);
    volume("nfs: {server: s, path: /}", &["spec.volumes[0].nfs"]);
    volume(
        "projected: {sources: [{clusterTrustBundle: {name: b}}]}",
        &["spec.volumes[0].projected.sources[0].clusterTrustBundle"],
    );
    let class = "spec.volumes[0].ephemeral.volumeClaimTemplate.spec.storageClassName";
    volume("ephemeral: {volumeClaimTemplate: {spec: {storageClassName: private}}}", &[class]);
}

#[test]
fn extended_resources_need_a_quota() {
    let spec = "spec: {containers: [{name: a, resources: {limits: {example.com/gpu: 1, cpu: 1}}}]}";
    check_with("", Kind::Pod, spec, &["spec.containers[0].resources.limits[example.com/gpu]"]);
    check_with("quota: {requests.example.com/gpu: 2}", Kind::Pod, spec, &[]);
}

#[test]
fn no_pod_runs_beside_the_platforms_identities() {
    let mut pod = object("spec: {}").to_value();
    pod.set("metadata.namespace", "allot-access");
    let findings =
        Policy { cluster: &cluster(), settings: &settings(""), storage_classes: None }.check(Kind::Pod, &pod);
    assert!(findings.message().unwrap().starts_with("metadata.namespace: Forbidden: no Pod can run in allot-access"));
}

#[test]
fn templates() {
    check(Kind::Deployment, "template: {spec: {runtimeClassName: r}}", &["spec.template.spec.runtimeClassName"]);
    let path = "spec.jobTemplate.spec.template.spec.runtimeClassName";
    check(Kind::CronJob, "jobTemplate: {spec: {template: {spec: {runtimeClassName: r}}}}", &[path]);
    check(
        Kind::StatefulSet,
        "volumeClaimTemplates: [{spec: {volumeName: v}}]",
        &["spec.volumeClaimTemplates[0].spec.volumeName"],
    );
}

#[test]
fn services() {
    let service = |spec: &str, expected: &[&str]| check(Kind::Service, spec, expected);
    service("type: ClusterIP, selector: {a: b}, ports: [{port: 80}]", &[]);
    service("type: ExternalName, externalName: example.com", &[]);
    service("type: NodePort", &["spec.type"]);
    let exposed = |fields: &str, expected: &[&str]| {
        check_with("quota: {services.loadbalancers: 1}", Kind::Service, fields, expected);
    };
    exposed("spec: {type: NodePort, selector: {a: b}}", &["spec.type"]);
    exposed("spec: {type: LoadBalancer, selector: {a: b}, externalTrafficPolicy: Local}", &[]);
    exposed("spec: {type: LoadBalancer, loadBalancerIP: 192.0.2.1}", &["spec.selector", "spec.loadBalancerIP"]);
    exposed(
        "metadata: {annotations: {a: b}}, spec: {type: LoadBalancer, selector: {a: b}}",
        &["~metadata.annotations[a]"],
    );
    service("type: LoadBalancer", &["spec.type"]);
    service("selector: {a: b}, externalIPs: [192.0.2.1]", &["spec.externalIPs"]);
    service("type: ClusterIP", &["~spec.selector"]);
    service("type: ClusterIP, clusterIP: None", &[]);
}

#[test]
fn claims() {
    let claim = |spec: &str, expected: &[&str]| check(Kind::PersistentVolumeClaim, spec, expected);
    claim("storageClassName: standard, accessModes: [ReadWriteOnce]", &[]);
    claim("storageClassName: private", &["spec.storageClassName"]);
    claim("storageClassName: ''", &["spec.storageClassName"]);
    claim("volumeName: neighbor", &["spec.volumeName"]);
    claim("selector: {}", &["spec.selector"]);
    claim("dataSourceRef: {name: a, namespace: b}", &["spec.dataSourceRef"]);
}

#[test]
fn ingresses() {
    let ingress = |spec: &str, expected: &[&str]| check(Kind::Ingress, spec, expected);
    let own = "dev-0123.apps.example.com";
    ingress(&format!("rules: [{{host: {own}}}, {{host: '*.{own}'}}], tls: [{{hosts: [a.{own}]}}]"), &[]);
    for other in ["''", "'*.apps.example.com'", "xdev-0123.apps.example.com", "example.org"] {
        ingress(
            &format!("rules: [{{host: {other}}}], tls: [{{hosts: [{other}]}}]"),
            &["spec.rules[0].host", "spec.tls[0].hosts[0]"],
        );
    }
    ingress("defaultBackend: {service: {name: a}}", &["spec.defaultBackend"]);
    ingress("ingressClassName: internal", &["spec.ingressClassName"]);
    let route = |route: &str| format!("rules: [{{host: {own}, http: {{paths: [{{{route}}}]}}}}]");
    ingress(&route("path: '/a; b'"), &["spec.rules[0].http.paths[0].path"]);
    ingress(&route("backend: {resource: {name: a}}"), &["spec.rules[0].http.paths[0].backend.resource"]);
    let annotated = "metadata: {annotations: {example.com/snippet: x, meta.helm.sh/release-name: r}}";
    check_with(INGRESS, Kind::Ingress, annotated, &["~metadata.annotations[example.com/snippet]"]);
    check_with("", Kind::Ingress, "spec: {}", &["spec"]);
}

#[test]
fn network_policies_warn() {
    check(Kind::NetworkPolicy, "podSelector: {}", &["~a virtual cluster does not enforce its own NetworkPolicies"]);
}
