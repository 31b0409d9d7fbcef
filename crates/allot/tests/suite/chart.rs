//! Renders the chart in `deploy/chart` with Helm 3 and 4. The tests on a real kubelet install it.

use std::collections::BTreeSet;
use std::process::Command;

use allotment_client::hosts::MANIFESTS;
use allotment_machinery::rbac::PolicyRule;
use allotment_machinery::{json, yaml};
use serde_json::Value;

use crate::harness::embedded_only;

const RBAC: &str = include_str!("../../../../deploy/controllers/rbac.yaml");
const DEPLOYMENT: &str = include_str!("../../../../deploy/controllers/deployment.yaml");
const ON_ETCD: &str = "replicas=3,storage.type=etcd,storage.etcd.servers={https://a:2379,https://b:2379},\
    storage.etcd.prefix=/p,storage.etcd.tls.secretName=client,encryption.secretName=keys";
const CONSOLE: &str = "console.enabled=true,console.url=https://allot.example:8443,console.oidc.clientID=allot,\
    console.oidc.issuerURL=https://id.example,console.oidc.clientSecret.secretName=s,console.oidc.ca.configMapName=c";

#[test]
#[ignore = "needs Helm"]
fn chart_passes_lint_and_names_this_version() {
    embedded_only!("it needs no API server");
    for values in [
        "",
        ON_ETCD,
        CONSOLE,
        "inClusterHost=true",
        "backup.schedule=@daily,backup.claimName=a",
        "enabled=true,uninstallHooks=false",
    ] {
        for result in helm(&["lint", "--strict"], values) {
            result.expect(values);
        }
    }
    let objects = render("");
    let labels = &find(&objects, "Deployment")["metadata"]["labels"];
    assert_eq!(labels["helm.sh/chart"], concat!("allotment-", env!("CARGO_PKG_VERSION")));
    assert_eq!(labels["app.kubernetes.io/version"], env!("CARGO_PKG_VERSION"));
}

#[test]
#[ignore = "needs Helm"]
fn rules_equal_those_that_the_controllers_require() {
    embedded_only!("it needs no API server");
    let all = rules(&render(""));
    assert_eq!(all, rules(&parse(RBAC)));
    for (values, dropped) in [
        ("features.gardener=false", "*.gardener.cluster.openmcp.cloud"),
        ("features.projects=false", "clusterrolebindings clusterroles namespaces resourcequotas rolebindings"),
        (
            "features.catalog=false",
            "*.core.gardener.cloud clusterrolebindings clusterroles namespaces resourcequotas rolebindings",
        ),
    ] {
        let name = |rule: &PolicyRule| match rule.resources[0].as_str() {
            "*" => format!("*.{}", rule.api_groups[0]),
            resource => resource.to_owned(),
        };
        let names: BTreeSet<String> = all.difference(&rules(&render(values))).map(name).collect();
        assert_eq!(Vec::from_iter(names).join(" "), dropped, "{values}");
    }
    let minimal = render("features.catalog=false,features.controlPlanes=false");
    let cluster_wide = find(&minimal, "ClusterRole")["rules"].to_string();
    for resource in ["configmaps", "deployments", "leases", "pods", "serviceaccounts", "statefulsets"] {
        assert!(!cluster_wide.contains(resource), "{resource} in {cluster_wide}");
    }
}

#[test]
fn host_role_is_current() {
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../../deploy/chart/files/host-role.yaml");
    let header = "Generated from crates/controllers/src/providers/host_role.yaml by `cargo xtask fix`. templates/host.yaml reads its ClusterRoles.";
    let expected = format!("# {header}\n{MANIFESTS}");
    if std::env::var_os("ALLOTMENT_UPDATE_GENERATED").is_some_and(|value| value == "1") {
        std::fs::write(path, &expected).expect(path);
    }
    assert!(std::fs::read_to_string(path).expect(path) == expected, "{path} is out of date; run `cargo xtask fix`");
}

#[test]
#[ignore = "needs Helm"]
fn in_cluster_host_gets_the_rules_of_a_host() {
    embedded_only!("it needs no API server");
    let (default, objects, host) = (render(""), render("inClusterHost=true"), parse(MANIFESTS));
    let rules = |objects: &[Value], name: &str| {
        let role = objects.iter().find(|it| it["kind"] == "ClusterRole" && it["metadata"]["name"] == name);
        role.expect(name)["rules"].clone()
    };
    assert_eq!(rules(&objects, "allot-controllers-host"), rules(&host, "allot-syncer"));
    assert_eq!(rules(&objects, "allot-syncer-namespace"), rules(&host, "allot-syncer-namespace"));
    let binding = objects.iter().find(|it| it["roleRef"]["name"] == "allot-controllers-host").expect("a binding");
    assert_eq!(binding["subjects"][0]["name"], "allot-controllers");
    assert_eq!(objects.len(), default.len() + 3);
    let has_flag = |objects: &[Value]| find(objects, "Deployment").to_string().contains("--in-cluster-host");
    assert!(has_flag(&objects) && !has_flag(&default));
}

#[test]
#[ignore = "needs Helm"]
fn values_of_the_host_become_its_flags() {
    embedded_only!("it needs no API server");
    let objects = render(
        r"inClusterHost=true,host.domain=a.example,host.sharedSecrets={a/b\,for=c},host.sharedServices={data/db},host.extraArgs={--yes}",
    );
    let container = &find(&objects, "Deployment")["spec"]["template"]["spec"]["containers"][0];
    let args = items(&container["args"]).iter().filter_map(Value::as_str);
    let flags: Vec<&str> = args.filter_map(|arg| arg.strip_prefix("--in-cluster-host-flag=")).collect();
    assert_eq!(
        flags,
        [
            "--domain=a.example",
            "--shared-secret=",
            "--shared-secret=a/b,for=c",
            "--shared-service=",
            "--shared-service=data/db",
            "--yes"
        ]
    );
}

#[test]
#[ignore = "needs Helm"]
fn default_pod_has_every_setting_of_the_manifests() {
    embedded_only!("it needs no API server");
    let (chart, manifests) = (render(""), parse(DEPLOYMENT));
    let [chart, manifests] = [&chart, &manifests].map(|objects| &find(objects, "Deployment")["spec"]);
    for path in ["/selector", "/strategy", "/template/spec/securityContext", "/template/spec/volumes"] {
        assert_eq!(chart.pointer(path), manifests.pointer(path), "{path}");
    }
    let [chart, manifests] = [chart, manifests].map(|spec| &spec["template"]["spec"]["containers"][0]);
    for field in ["image", "ports", "readinessProbe", "securityContext", "resources", "volumeMounts"] {
        assert_eq!(chart[field], manifests[field], "{field}");
    }
    assert!(items(&manifests["args"]).iter().all(|argument| items(&chart["args"]).contains(argument)), "{chart}");
}

#[test]
#[ignore = "needs Helm"]
fn etcd_and_encryption_files_come_from_secrets() {
    embedded_only!("it needs no API server");
    let objects = render(ON_ETCD);
    assert!(objects.iter().all(|object| object["kind"] != "PersistentVolumeClaim"));
    let pod = &find(&objects, "Deployment")["spec"]["template"]["spec"];
    let container = &pod["containers"][0];
    let flag = |name: &str| {
        let mut arguments = items(&container["args"]).iter().filter_map(Value::as_str);
        arguments.find_map(|argument| argument.strip_prefix(name)?.strip_prefix('=')).expect(name)
    };
    assert_eq!([flag("--etcd-servers"), flag("--etcd-prefix")], ["https://a:2379,https://b:2379", "/p"]);
    for (name, secret, key) in [
        ("--etcd-cafile", "client", "ca.crt"),
        ("--etcd-certfile", "client", "tls.crt"),
        ("--etcd-keyfile", "client", "tls.key"),
        ("--encryption-key-file", "keys", "keys"),
    ] {
        let (dir, file) = flag(name).rsplit_once('/').expect("a path");
        let mount = items(&container["volumeMounts"]).iter().find(|mount| mount["mountPath"] == dir).expect(name);
        let volume = items(&pod["volumes"]).iter().find(|volume| volume["name"] == mount["name"]).expect(name);
        assert_eq!((volume["secret"]["secretName"].as_str(), file), (Some(secret), key), "{name}");
    }
}

#[test]
#[ignore = "needs Helm"]
fn service_monitor_selects_the_webhooks_and_its_reader_may_get_metrics() {
    embedded_only!("it needs no API server");
    let objects =
        render("metrics.serviceMonitor.enabled=true,metrics.readers[0].namespace=m,metrics.readers[0].name=p");
    let selector = find(&objects, "ServiceMonitor")["spec"]["selector"]["matchLabels"].as_object().expect("labels");
    let is_selected = |object: &&Value| selector.iter().all(|(key, value)| object["metadata"]["labels"][key] == *value);
    let selected: Vec<_> = objects.iter().filter(is_selected).map(|object| &object["metadata"]["name"]).collect();
    assert_eq!(selected, ["allot-webhooks"]);
    let binding = objects.iter().find(|object| object["roleRef"]["name"] == "allot-metrics-reader").expect("a binding");
    assert_eq!(binding["subjects"], serde_json::json!([{"kind": "ServiceAccount", "namespace": "m", "name": "p"}]));
}

#[test]
#[ignore = "needs Helm"]
fn console_gets_its_files_and_no_credential() {
    embedded_only!("it needs no API server");
    let (added, others): (Vec<_>, Vec<_>) =
        render(CONSOLE).into_iter().partition(|object| object["metadata"]["name"] == "allot-console");
    assert_eq!((added.len(), others), (3, render("console=null")));
    assert_eq!(find(&added, "Ingress")["spec"]["tls"][0]["hosts"][0], "allot.example");
    let pod = &find(&added, "Deployment")["spec"]["template"]["spec"];
    assert_eq!(pod["automountServiceAccountToken"], false);

    let args: Vec<&str> = items(&pod["containers"][0]["args"]).iter().filter_map(Value::as_str).collect();
    let named: Vec<_> = args.iter().filter_map(|arg| Some(arg.split_once("=/etc/allot/console/")?.1)).collect();
    let sources = items(&pod["volumes"][0]["projected"]["sources"]).iter();
    let mounted = sources.filter_map(|source| source.as_object()?.values().next()?["items"][0]["path"].as_str());
    assert_eq!((named.len(), named), (3, mounted.collect()));
    // The command rejects --context after it has parsed the chart's flags, and before it connects.
    let output = Command::new(env!("CARGO_BIN_EXE_allot")).args(args).arg("--context=a").output().expect("allot runs");
    assert!(String::from_utf8_lossy(&output.stderr).contains("acts only with its users' tokens"), "{output:?}");
}

#[test]
#[ignore = "needs Helm"]
fn invalid_values_are_rejected() {
    embedded_only!("it needs no API server");
    for (values, message) in [
        ("replica=2", "replica"),
        ("leaseSeconds=1", "leaseSeconds"),
        ("clusters.url=http://plain", "url"),
        ("inClusterHost=true,features.virtualClusters=false", "needs features.virtualClusters"),
        ("host.domain=a.example", "no effect without inClusterHost"),
        ("console.enabled=true", "console.url: set"),
        (&format!("{CONSOLE},console.oidc.clientID="), "console.oidc.clientID: set"),
        ("backup.schedule=@daily", "backup.claimName: name"),
        ("replicas=2", "only one replica can use a volume"),
        ("storage.type=etcd", "needs at least one client URL"),
        ("storage.etcd.servers={https://a}", "has no effect on a volume"),
        (&format!("{ON_ETCD},storage.etcd.tls.keyKey="), "set both certKey and keyKey"),
    ] {
        for result in helm(&["template"], values) {
            let error = result.expect_err(values);
            assert!(error.contains(message), "{values}: {error}");
        }
    }
}

#[test]
#[ignore = "needs Helm"]
fn uninstall_hooks_cover_the_crds_of_enabled_features() {
    embedded_only!("it needs no API server");
    let files = std::fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/../../deploy/crds")).expect("the CRDs");
    let mut crds: Vec<String> = files.map(|file| file.expect("a CRD").file_name().to_string_lossy().into()).collect();
    crds.sort();
    for (values, omitted) in [
        ("", ""),
        ("features.gardener=false", "clusterconfigs providerconfigs"),
        ("features.projects=false", "projectgroups projects seedbindings seeds shootcertificates"),
        (
            "features.catalog=false",
            "cloudprofiles namespacedcloudprofiles privatecloudprofiles projectgroups projects seedbindings seeds shootcertificates shoots",
        ),
    ] {
        for result in helm(&["template", "--show-only=templates/uninstall.yaml"], values) {
            let hooks = parse(&result.expect(values));
            for kind in ["MutatingWebhookConfiguration", "ValidatingWebhookConfiguration"] {
                let rules = items(&find(&hooks, kind)["webhooks"][0]["rules"]);
                let is_covered = |plural: &str, group: &str| {
                    let rules = rules.iter().filter(|rule| rule["apiGroups"][0] == group);
                    rules.flat_map(|rule| items(&rule["resources"])).any(|name| name == plural || name == "*/*")
                };
                let names = crds.iter().filter_map(|file| file.strip_suffix(".yaml")?.split_once('.'));
                let uncovered = names.filter(|(plural, group)| !is_covered(plural, group)).map(|(plural, _)| plural);
                assert_eq!(Vec::from_iter(uncovered).join(" "), omitted, "{kind} with {values}");
            }
        }
    }
}

#[test]
#[ignore = "needs Helm"]
fn uninstall_hooks_are_left_out_only_on_request() {
    embedded_only!("it needs no API server");
    let without_hooks = render("").len();
    for (values, hooks) in [("uninstallHooks=false", 0), ("uninstallHooks=null", 2)] {
        for result in helm(&["template"], values) {
            assert_eq!(parse(&result.expect(values)).len(), without_hooks + hooks, "{values}");
        }
    }
}

/// Runs Helm 3 and Helm 4 on the chart, and returns the output or the error of each.
fn helm(arguments: &[&str], values: &str) -> [Result<String, String>; 2] {
    ["HELM_3", "HELM_4"].map(|variable| {
        let mut command = Command::new(std::env::var_os(variable).expect("xtask sets the path of helm"));
        command.args(arguments).arg(concat!(env!("CARGO_MANIFEST_DIR"), "/../../deploy/chart"));
        let output = command.args(["--namespace=allot-system", "--set", values]).output().expect("helm runs");
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        if output.status.success() {
            Ok(text(&output.stdout))
        } else {
            Err(text(&output.stdout) + &text(&output.stderr))
        }
    })
}

/// Returns the chart's objects without its hooks. Both versions of Helm must agree on them.
fn render(values: &str) -> Vec<Value> {
    let [third, fourth] = helm(&["template", "--no-hooks"], values).map(|result| parse(&result.expect(values)));
    assert_eq!(third, fourth, "{values}");
    fourth
}

fn parse(text: &str) -> Vec<Value> {
    let documents = yaml::parse_stream(text).expect("YAML");
    documents.into_iter().map(|document| serde_json::from_str(&document.value.to_string()).expect("JSON")).collect()
}

fn find<'a>(objects: &'a [Value], kind: &str) -> &'a Value {
    objects.iter().find(|object| object["kind"] == kind).expect(kind)
}

fn items(list: &Value) -> &[Value] {
    list.as_array().expect("a list")
}

/// Returns the rules of all roles, with one verb and resource each.
fn rules(objects: &[Value]) -> BTreeSet<PolicyRule> {
    let lists = objects.iter().map(|object| json::parse(object["rules"].to_string().as_bytes()).expect("JSON"));
    let rules: Vec<_> = lists.flat_map(|list| PolicyRule::list_from_json(Some(&list))).collect();
    rules.iter().flat_map(PolicyRule::break_down).collect()
}
