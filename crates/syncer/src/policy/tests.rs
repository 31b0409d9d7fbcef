//! Tests in which a tenant tries each setting that could affect the host or another tenant.

use std::collections::BTreeSet;
use std::fs;

use allotment_fields::Fields as _;
use allotment_machinery::json::Value;
use allotment_workloads::Kind;

use super::{Findings, Policy};
use crate::translate::tests::{cluster, object, parse, settings};

const INGRESS: &str = "ingress: {classes: [public], domain: apps.example.com, namespaces: [ingress]}";

const GROUPS: &[fn(&mut Cases)] = &[
    pods,
    fields_of_later_versions,
    large_objects,
    volumes,
    host_paths_need_a_mount,
    extended_resources_need_a_quota,
    no_pod_runs_beside_the_platforms_identities,
    tenants_cannot_name_the_images_of_the_owners_registry,
    templates,
    services,
    claims,
    budgets_warn_on_a_host_with_an_old_role,
];

#[test]
fn cases_get_their_findings_and_every_rule_rejects_one() {
    let mut cases = Cases::default();
    GROUPS.iter().for_each(|group| group(&mut cases));
    let rules = rules();
    let untested: Vec<_> = rules.difference(&cases.applied_rules).collect();
    assert!(untested.is_empty(), "add a case that each of these rules rejects: {untested:?}");
    assert_eq!(rules, cases.applied_rules, "the search for rules misses some");
}

/// Returns `FILE:LINE` of each call that can reject an object.
fn rules() -> BTreeSet<String> {
    let is_rule = |line: &str| {
        [".forbid(", ".allow_only("].iter().any(|call| line.contains(call)) && !line.contains("self.forbid(")
    };
    let mut rules = BTreeSet::new();
    let files = fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/src/policy")).unwrap().map(Result::unwrap);
    for file in files.filter(|file| file.file_name() != "tests.rs") {
        let text = fs::read_to_string(file.path()).unwrap();
        let calls = text.lines().zip(1..).filter(|(line, _)| is_rule(line));
        rules.extend(calls.map(|(_, number)| format!("{}:{number}", file.file_name().display())));
    }
    rules
}

/// Checks cases, and records the rules that reject them.
#[derive(Default)]
struct Cases {
    applied_rules: BTreeSet<String>,
}

impl Cases {
    #[track_caller]
    fn check(&mut self, kind: Kind, spec: &str, expected: &[&str]) {
        self.check_with(INGRESS, kind, &format!("spec: {{{spec}}}"), expected);
    }

    #[track_caller]
    fn check_with(&mut self, config: &str, kind: Kind, fields: &str, expected: &[&str]) {
        self.check_object(config, Some(&["standard".to_owned()]), kind, &object(kind, fields), expected);
    }

    /// Checks the paths of the findings. Those of warnings start with `~`.
    #[track_caller]
    fn check_object(
        &mut self,
        config: &str,
        storage_classes: Option<&[String]>,
        kind: Kind,
        object: &Value,
        expected: &[&str],
    ) -> Findings {
        self.check_on(&settings(config), storage_classes, kind, object, expected)
    }

    #[track_caller]
    fn check_on(
        &mut self,
        settings: &crate::settings::Settings,
        storage_classes: Option<&[String]>,
        kind: Kind,
        object: &Value,
        expected: &[&str],
    ) -> Findings {
        let findings = Policy { cluster: &cluster(), settings, storage_classes }.check(kind, object);
        let warnings = findings.warnings.iter().map(|warning| format!("~{}", warning.split(':').next().unwrap()));
        let paths: Vec<String> = findings.errors.iter().map(|error| error.path.to_string()).chain(warnings).collect();
        assert_eq!(paths, expected, "{object}");
        for rule in &findings.rules {
            self.applied_rules.insert(format!("{}:{}", rule.file().rsplit('/').next().unwrap(), rule.line()));
        }
        findings
    }
}

fn pods(cases: &mut Cases) {
    let mut pod = |spec: &str, expected: &[&str]| cases.check(Kind::Pod, spec, expected);
    pod("containers: [{name: a, image: b}], hostNetwork: false, schedulerName: default-scheduler, nodeName: n1", &[]);
    pod("containers: [{name: a, securityContext: {privileged: true}}]", &["spec"]);
    pod("containers: [{name: a, ports: [{containerPort: 80, hostPort: 80}]}]", &["spec"]);
    pod("ephemeralContainers: [{name: a, securityContext: {capabilities: {add: [SYS_ADMIN]}}}]", &["spec"]);
    pod("hostPID: true", &["spec", "spec.hostPID"]);
    pod("hostIPC: true", &["spec", "spec.hostIPC"]);
    pod("hostNetwork: true", &["spec", "spec.hostNetwork"]);
    pod("overhead: {cpu: '1'}", &["spec.overhead"]);
    pod("runtimeClassName: runc", &["spec.runtimeClassName"]);
    pod("schedulerName: mine", &["~spec.schedulerName"]);
    pod("resourceClaims: [{name: gpu}]", &["spec.resourceClaims"]);
    pod("containers: [{name: allot-hosts}]", &["spec.containers[0].name"]);
    pod("volumes: [{name: allot-hosts, emptyDir: {}}]", &["spec.volumes[0].name"]);
    pod("containers: [{name: a, resources: {claims: [{name: gpu}]}}]", &["spec.containers[0].resources.claims"]);
    let windows = "securityContext: {windowsOptions: {gmsaCredentialSpecName: a}}";
    pod(windows, &["spec.securityContext.windowsOptions"]);
    pod(&format!("initContainers: [{{{windows}}}]"), &["spec.initContainers[0].securityContext.windowsOptions"]);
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
    let list = "preferredDuringSchedulingIgnoredDuringExecution";
    let term = "{podAffinityTerm: {namespaceSelector: {matchExpressions: [{key: a, operator: Exists}]}}}";
    pod(
        &format!("affinity: {{podAntiAffinity: {{{list}: [{term}]}}}}"),
        &[&format!("spec.affinity.podAntiAffinity.{list}[0].podAffinityTerm.namespaceSelector")],
    );
    cases.check_with("podSecurity: restricted", Kind::Pod, "spec: {containers: [{name: a}]}", &["spec"]);
}

fn fields_of_later_versions(cases: &mut Cases) {
    for (pod, path) in [
        ("{spec: {futureField: {a: b}}}", "spec.futureField"),
        ("{spec: {containers: [{name: a, futureField: 1}]}}", "spec.containers[0].futureField"),
    ] {
        cases.check_object("", None, Kind::Pod, &parse(pod), &[path]);
    }
}

fn large_objects(cases: &mut Cases) {
    cases.check(Kind::Pod, &format!("containers: [{}]", "{name: a},".repeat(101)), &["spec.containers"]);
    let terms = format!("{{nodeSelectorTerms: [{}]}}", "{},".repeat(129));
    let affinity = format!("affinity: {{nodeAffinity: {{requiredDuringSchedulingIgnoredDuringExecution: {terms}}}}}");
    cases.check(Kind::Pod, &affinity, &[]);
    cases.check(Kind::Pod, &format!("nodeSelector: {{a: one, b: two}}, {affinity}"), &["spec.affinity.nodeAffinity"]);
    cases.check(
        Kind::Job,
        &format!("template: {{metadata: {{annotations: {{a: {}}}}}}}", "x".repeat(256 << 10)),
        &["spec"],
    );
}

fn volumes(cases: &mut Cases) {
    let mut volume = |source: &str, expected: &[&str]| {
        cases.check(Kind::Pod, &format!("volumes: [{{name: v, {source}}}]"), expected)
    };
    volume("emptyDir: {}", &[]);
    volume("hostPath: {path: /}", &["spec", "spec.volumes[0].hostPath"]);
    volume("csi: {driver: d}", &["spec.volumes[0].csi"]);
    volume("nfs: {server: s, path: /}", &["spec.volumes[0].nfs"]);
    volume(
        "projected: {sources: [{clusterTrustBundle: {name: b}}]}",
        &["spec.volumes[0].projected.sources[0].clusterTrustBundle"],
    );
    let class = "~spec.volumes[0].ephemeral.volumeClaimTemplate.spec.storageClassName";
    volume("ephemeral: {volumeClaimTemplate: {spec: {storageClassName: private}}}", &[class]);
}

fn host_paths_need_a_mount(cases: &mut Cases) {
    let debugger = "ephemeralContainers: [{name: a, volumeMounts: [{name: v, mountPath: /a}]}]";
    let rejected: &[&str] = &["spec.volumes[0].hostPath"];
    let long_path = format!("/src/{}", "a".repeat(4096));
    for (config, path, fields, expected) in [
        ("owner: {}", "/src/web", "", &[][..]),
        ("owner: {}", "/src", debugger, &[]),
        ("owner: {}", "/src/web", debugger, &["spec.ephemeralContainers[0].volumeMounts"]),
        ("owner: {}", "/src/../etc", "", rejected),
        ("owner: {}", "/mnt/allot", "", rejected),
        ("owner: {}", long_path.as_str(), "", rejected),
        ("owner: {servesTenants: true, keep: [mounts]}", "/src", "", &[]),
        ("owner: {servesTenants: true}", "/src", "", rejected),
        ("", "/src", "", rejected),
    ] {
        let mut settings = settings(config);
        settings.requested_mounts = Some(vec![allotment_api::nodes::Mount::new("/home/a/src", "/src")]);
        let pod = object(Kind::Pod, &format!("spec: {{volumes: [{{name: v, hostPath: {{path: {path}}}}}], {fields}}}"));
        cases.check_on(&settings, None, Kind::Pod, &pod, expected);
    }
}

fn extended_resources_need_a_quota(cases: &mut Cases) {
    let spec = "spec: {containers: [{name: a, resources: {limits: {example.com/gpu: 1, cpu: 1}}}]}";
    cases.check_with("", Kind::Pod, spec, &["spec.containers[0].resources.limits[example.com/gpu]"]);
    cases.check_with("quota: {requests.example.com/gpu: 2}", Kind::Pod, spec, &[]);
    let spec = "spec: {resources: {limits: {hugepages-2Mi: 1Gi, memory: 1Gi}}}";
    cases.check_with("", Kind::Pod, spec, &["spec.resources.limits[hugepages-2Mi]"]);
    cases.check_with("quota: {requests.hugepages-2Mi: 1Gi}", Kind::Pod, spec, &[]);
}

fn no_pod_runs_beside_the_platforms_identities(cases: &mut Cases) {
    let mut pod = object(Kind::Pod, "spec: {}").to_value();
    pod.set("metadata.namespace", "allot-access");
    let findings = cases.check_object("", None, Kind::Pod, &pod, &["metadata.namespace"]);
    assert!(findings.message().unwrap().starts_with("metadata.namespace: Forbidden: no Pod can run in allot-access"));
}

fn tenants_cannot_name_the_images_of_the_owners_registry(cases: &mut Cases) {
    let pod = |list: &str, image: &str| format!("spec: {{{list}: [{{name: a, image: '{image}'}}]}}");
    let withdrawn = "owner: {servesTenants: true}";
    for image in [
        "localhost:5001/web:1",
        "LOCALHOST:05001/web",
        "127.0.0.1:5001/team/web@sha256:0123",
        "[::1]:5001/web",
        "[::ffff:7f00:1]:5001/web",
        "sha256:a",
    ] {
        for list in ["containers", "initContainers", "ephemeralContainers"] {
            cases.check_with(withdrawn, Kind::Pod, &pod(list, image), &[&format!("spec.{list}[0].image")]);
        }
        for host in ["", "owner: {}", "owner: {servesTenants: true, keep: [registry]}"] {
            cases.check_with(host, Kind::Pod, &pod("containers", image), &[]);
        }
    }
    let volume = "spec: {volumes: [{name: a, image: {reference: 'localhost:5001/web'}}]}";
    cases.check_with(withdrawn, Kind::Pod, volume, &["spec.volumes[0].image"]);
    for image in ["localhost/busybox:allot", "localhost:5001", "registry.example:5001/web", "web@sha256:0123"] {
        cases.check_with(withdrawn, Kind::Pod, &pod("containers", image), &[]);
    }
}

fn templates(cases: &mut Cases) {
    for kind in
        [Kind::DaemonSet, Kind::Deployment, Kind::Job, Kind::ReplicaSet, Kind::ReplicationController, Kind::StatefulSet]
    {
        cases.check(kind, "template: {spec: {runtimeClassName: r}}", &["spec.template.spec.runtimeClassName"]);
    }
    let path = "spec.jobTemplate.spec.template.spec.runtimeClassName";
    cases.check(Kind::CronJob, "jobTemplate: {spec: {template: {spec: {runtimeClassName: r}}}}", &[path]);
    cases.check(
        Kind::StatefulSet,
        "volumeClaimTemplates: [{spec: {volumeName: v}}]",
        &["spec.volumeClaimTemplates[0].spec.volumeName"],
    );
}

fn services(cases: &mut Cases) {
    let mut service = |spec: &str, expected: &[&str]| cases.check(Kind::Service, spec, expected);
    service("type: ClusterIP, selector: {a: b}, ports: [{port: 80}]", &[]);
    service("type: ExternalName, externalName: example.com", &[]);
    service("type: NodePort, selector: {a: b}", &["~spec.type"]);
    service("type: LoadBalancer, selector: {a: b}, loadBalancerIP: 192.0.2.1", &["~spec.type"]);
    service("selector: {a: b}, externalIPs: [192.0.2.1]", &["spec.externalIPs"]);
    service("type: ClusterIP", &["~spec.selector"]);
    service("type: ClusterIP, clusterIP: None", &[]);
    let mut exposed = |fields: &str, expected: &[&str]| {
        cases.check_with("quota: {services.loadbalancers: 1}", Kind::Service, fields, expected);
    };
    exposed("spec: {type: NodePort, selector: {a: b}}", &["~spec.type"]);
    exposed("spec: {type: LoadBalancer, selector: {a: b}, externalTrafficPolicy: Local}", &[]);
    exposed("spec: {type: LoadBalancer}", &["~spec.selector"]);
    exposed("spec: {type: LoadBalancer, selector: {a: b}, loadBalancerIP: 192.0.2.1}", &["spec.loadBalancerIP"]);
    exposed("spec: {type: LoadBalancer, selector: {a: b}, loadBalancerClass: c}", &["~spec.loadBalancerClass"]);
    exposed(
        "metadata: {annotations: {a: b}}, spec: {type: LoadBalancer, selector: {a: b}}",
        &["~metadata.annotations[a]"],
    );
}

fn claims(cases: &mut Cases) {
    let mut claim = |spec: &str, expected: &[&str]| cases.check(Kind::PersistentVolumeClaim, spec, expected);
    claim("storageClassName: standard, accessModes: [ReadWriteOnce]", &[]);
    claim("storageClassName: private", &["~spec.storageClassName"]);
    claim("storageClassName: ''", &["~spec.storageClassName"]);
    claim("volumeName: neighbor", &["spec.volumeName"]);
    claim("selector: {}", &["~spec.selector"]);
    claim("dataSourceRef: {name: a, namespace: b}", &["~spec.dataSourceRef"]);
    let kind = Kind::PersistentVolumeClaim;
    let findings = cases.check_object("", Some(&[]), kind, &object(kind, "spec: {}"), &["~spec.storageClassName"]);
    assert_eq!(findings.pending, findings.warnings);
    let copied = object(kind, "spec: {storageClassName: fast}");
    let findings = cases.check_object("", Some(&["standard".to_owned()]), kind, &copied, &["~spec.storageClassName"]);
    assert!(findings.pending[0].contains("add the class to spec.storageClasses of host lab"), "{findings:?}");
}

fn budgets_warn_on_a_host_with_an_old_role(cases: &mut Cases) {
    cases.check(Kind::PodDisruptionBudget, "minAvailable: 1", &["~spec"]);
}
