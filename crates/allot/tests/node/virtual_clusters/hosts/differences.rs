//! Runs the same Pods on the host, in a virtual cluster and in a copy, and compares what they see.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hash as _, Hasher as _};

use serde_json::{Value, json};

use crate::harness::{Kubectl, ROOT};
use crate::virtual_clusters::platform::{BUSYBOX, PlatformWithHost};

/// Each group of this many seeds has every option of [`FEATURES`], in another combination.
const GROUP: usize = 4;
const SOAK_GROUPS: usize = 8;
const RESOLVER: &str = "/etc/kubernetes/resolv.conf";

const OBJECTS: &str = "
{apiVersion: v1, kind: Namespace, metadata: {name: same}}
---
{apiVersion: v1, kind: ServiceAccount, metadata: {name: app, namespace: same}}
---
{apiVersion: v1, kind: Service, metadata: {name: redis, namespace: same}, spec: {ports: [{name: main, port: 6379}]}}
---
{apiVersion: v1, kind: ConfigMap, metadata: {name: own, namespace: same}, data: {REDIS_PORT: '6379', PORT: '1'}}
---
{apiVersion: v1, kind: Secret, metadata: {name: own, namespace: same}, stringData: {REDIS_SERVICE_HOST: redis}}
";

/// The alternatives for each part of a Pod, as fields of its spec and of its `container`.
const FEATURES: [[&str; GROUP]; 6] = [
    [
        "container: {envFrom: [{configMapRef: {name: own}}, {secretRef: {name: own}}]}",
        "container: {env: [{name: REDIS_PORT, value: own}, {name: URL, value: '$(REDIS_SERVICE_HOST):$(REDIS_PORT)'},
           {name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}},
           {name: ACCOUNT, valueFrom: {fieldRef: {fieldPath: spec.serviceAccountName}}}]}",
        "container: {envFrom: [{prefix: REDIS_, configMapRef: {name: own}}], env: [{name: URL, value: $(REDIS_PORT)}]}",
        "enableServiceLinks: false, container: {envFrom: [{prefix: KUBERNETES_, configMapRef: {name: own}}]}",
    ],
    ["", "subdomain: group", "hostname: own, subdomain: group, hostAliases: [{ip: 192.0.2.9, hostnames: [a, b]}]", ""],
    [
        "",
        "dnsPolicy: Default",
        "dnsConfig: {nameservers: [192.0.2.53], searches: [own.test], options: [{name: ndots, value: '2'}]}",
        "dnsPolicy: None, dnsConfig: {nameservers: [192.0.2.53]}",
    ],
    [
        "",
        "container: {resources: {requests: {cpu: 20m, memory: 40Mi}}}",
        "container: {resources: {limits: {cpu: 300m, memory: 96Mi, ephemeral-storage: 1Gi}}}",
        "resources: {limits: {cpu: 300m, memory: 80Mi}}",
    ],
    [
        "automountServiceAccountToken: false",
        "volumes: [{name: data, emptyDir: {sizeLimit: 1Gi}}], container: {volumeMounts: [{name: data, mountPath: /data}]}",
        "volumes: [{name: data, secret: {secretName: own}}],
         container: {volumeMounts: [{name: data, mountPath: /data/one, subPath: REDIS_SERVICE_HOST}]}",
        "container: {volumeMounts: [{name: data, mountPath: /data}, {name: private, mountPath: /private}]}, volumes: [
           {name: data, projected: {sources: [
             {configMap: {name: own}}, {downwardAPI: {items: [{path: labels, fieldRef: {fieldPath: metadata.labels}}]}}]}},
           {name: private, projected: {defaultMode: 256, sources: [{serviceAccountToken: {path: token}}]}}]",
    ],
    [
        "",
        "readinessGates: [{conditionType: Opened}]",
        "securityContext: {runAsUser: 1000, fsGroup: 2000}",
        "container: {securityContext: {readOnlyRootFilesystem: true, runAsUser: 1001}}",
    ],
];

/// Prints one `KEY=VALUE` for each fact.
const SCRIPT: &str = r#"
busybox env | busybox sed 's/^/env /'
echo "hostname=`busybox hostname`"
echo "user=`busybox id -u` `busybox id -G`"
busybox awk '/^[0-9a-f:]/ { address = $1; $1 = ""; print "hosts" $0 "=" address }' /etc/hosts
busybox awk '/^[a-z]/ { print "resolver " NR "=" $0 }' /etc/resolv.conf
busybox awk '$2 !~ "^/(dev|proc|sys)/" { print "mount " $2 "=" substr($4, 1, 2) }' /proc/mounts
for file in /data/* /var/run/secrets/*/*/namespace; do [ -f $file ] && echo "file $file=" `busybox cat $file`; done
for file in /private/token /var/run/secrets/*/*/token; do
  [ -f $file ] || continue
  echo "token mode $file=`busybox stat -L -c %a $file`"
  echo "token owner $file=`busybox stat -L -c %u $file`"
  busybox cat $file > /dev/null 2>&1 && echo "token readable $file=true"
done
for file in memory/memory.limit_in_bytes cpu/cpu.cfs_quota_us cpu/cpu.shares; do
  echo "cgroup ${file#*/}=`busybox cat /sys/fs/cgroup/$file`"
done
echo "cgroup class=`busybox grep -o -m 1 'besteffort\|burstable' /proc/self/cgroup`"
echo done=
exec busybox sleep 1d
"#;

type Facts = BTreeMap<String, String>;

/// How Pods differ from those on the host.
#[derive(Default)]
struct Differences {
    /// The topics of the reference page that have occurred.
    topics: BTreeSet<&'static str>,
    unexpected: Vec<String>,
}

impl Differences {
    fn add(&mut self, place: &str, pod: &Value, expected: &Facts, observed: &Facts) {
        let name = &pod["metadata"]["name"];
        let keys: BTreeSet<&String> = expected.keys().chain(observed.keys()).collect();
        for key in keys {
            let on_host = expected.get(key).map(String::as_str);
            let actual = observed.get(key).map(String::as_str);
            match accepted(pod, key, on_host, actual) {
                _ if on_host == actual => {}
                Some(topic) => _ = self.topics.insert(topic),
                None => self.unexpected.push(format!("{name} in {place}: {key} is {actual:?} instead of {on_host:?}")),
            }
        }
    }
}

/// Returns the topic of the reference page that permits a Pod to have another value for a fact.
fn accepted(pod: &Value, key: &str, on_host: Option<&str>, actual: Option<&str>) -> Option<&'static str> {
    let (spec, name) = (&pod["spec"], pod["metadata"]["name"].as_str()?);
    let has_no_limit = [spec, &spec["containers"][0]].iter().all(|it| it["resources"]["limits"]["memory"].is_null());
    let has_no_request = spec["containers"][0]["resources"].is_null();
    let has_dots = name.contains('.') && spec["hostname"].is_null();
    let has_fs_group = !spec["securityContext"]["fsGroup"].is_null();
    let hyphenated = name.replace('.', "-");
    Some(match key {
        "env KUBERNETES_SERVICE_HOST" if actual == Some("kubernetes.default.svc") => "API address",
        _ if key.starts_with("hosts kubernetes.default ") && actual == Some("API") => "API address",
        "cgroup cpu.shares" if has_no_request => "Default requests",
        "cgroup class" if (on_host, actual) == (Some("besteffort"), Some("burstable")) => "Default requests",
        "cgroup memory.limit_in_bytes" if has_no_limit => "Default limits",
        "condition virtual.allotment.dev/HostLimits" if actual == Some("True") => "Default limits",
        "mount /etc/hosts" if !spec["subdomain"].is_null() && actual == Some("ro") => "Hosts file",
        _ if key.starts_with("token owner ") && actual == Some("0") => "Token files",
        _ if key.starts_with("token mode ") && !has_fs_group && (on_host, actual) == (Some("600"), Some("644")) => {
            "Token files"
        }
        "hostname" | "env HOSTNAME" if has_dots && actual == Some(&hyphenated) => "Dots in the name",
        _ if has_dots && key.starts_with(&format!("hosts {name}")) && actual.is_none() => "Dots in the name",
        _ if has_dots && key.starts_with(&format!("hosts {hyphenated}")) && actual == Some("POD") => "Dots in the name",
        _ => return None,
    })
}

#[test]
#[ignore = "needs a kubelet"]
fn pods_differ_from_those_on_the_host_only_as_documented() {
    let Some(host) = Kubectl::host() else { return };
    let resolver = std::fs::read_to_string(RESOLVER).expect("the kubelet's resolver");
    std::fs::write(RESOLVER, format!("{resolver}search node.test\n")).expect("the write succeeds");
    let Some(platform) = PlatformWithHost::start() else { return };
    let groups = if std::env::var_os("ALLOTMENT_SOAK").is_some() { SOAK_GROUPS } else { 1 };
    let mut differences = Differences::default();
    // A node with two cores has no room for the CPU requests of all groups at once.
    for group in 0..groups {
        compare_group(&host, &platform, group, &mut differences);
    }
    std::fs::write(RESOLVER, resolver).expect("the write succeeds");

    let Differences { topics, unexpected } = differences;
    assert!(unexpected.is_empty(), "{}", unexpected.join("\n"));
    let page = std::fs::read_to_string(format!("{ROOT}/docs/reference/pod-differences.md")).expect("the page exists");
    let rows = page.lines().filter_map(|line| Some(line.strip_prefix("| ")?.split_once(" | ")?.0));
    assert_eq!(topics, rows.skip(1).collect::<BTreeSet<_>>(), "the page must list exactly the differences that occur");
}

/// Runs the Pods of one group in all three places, and removes them again.
fn compare_group(host: &Kubectl, platform: &PlatformWithHost, group: usize, differences: &mut Differences) {
    let seeds = group * GROUP..(group + 1) * GROUP;
    let pods: Vec<Value> = seeds.map(seeded_pod).collect();
    let list = json!({"apiVersion": "v1", "kind": "List", "items": pods}).to_string();
    let source_name = format!("source-{group}");
    let copy_name = format!("copy-{group}");
    let source = platform.create_cluster(&source_name);
    for cluster in [host, &source] {
        for manifests in [OBJECTS, &list] {
            cluster.try_run("-n same apply -f -", manifests).expect("the manifests are valid");
        }
    }
    let expected = observe(host, &pods);
    let in_source = observe(&source, &pods);
    host.run("delete namespace same --wait=false");

    platform.allot(&format!("create snapshot same-{group} --cluster {source_name}"));
    let create_copy = format!("create cluster {copy_name} --from same-{group} --static --write-kubeconfig -");
    let copy = Kubectl::connect(&platform.allot(&create_copy));
    let in_copy = observe(&copy, &pods);
    platform.delete_clusters(&[&source_name, &copy_name]);
    host.wait_for("get namespace same --ignore-not-found -o name", "");

    for (place, observed) in [("a virtual cluster", in_source), ("a copy", in_copy)] {
        for ((pod, expected), observed) in pods.iter().zip(&expected).zip(&observed) {
            differences.add(place, pod, expected, observed);
        }
    }
}

fn seeded_pod(seed: usize) -> Value {
    let mut container = json!({"name": "main", "image": BUSYBOX, "args": ["sh", "-c", SCRIPT]});
    let mut spec = json!({"serviceAccountName": "app", "terminationGracePeriodSeconds": 1});
    for (index, options) in FEATURES.iter().enumerate() {
        let mut hasher = DefaultHasher::new();
        (seed / GROUP, index).hash(&mut hasher);
        let shift = if seed < GROUP { 0 } else { usize::from(hasher.finish().to_le_bytes()[0]) };
        for (field, value) in fields(options[(seed + shift) % GROUP]) {
            match value {
                Value::Object(own) if field == "container" => own.into_iter().for_each(|(key, it)| container[key] = it),
                value => spec[field] = value,
            }
        }
    }
    spec["containers"] = json!([container]);
    let name = if seed % GROUP == GROUP - 1 { format!("seed-{seed}.2.3") } else { format!("seed-{seed}") };
    let metadata = json!({"name": name, "namespace": "same", "labels": {"example.com/seed": seed.to_string()}});
    json!({"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec})
}

fn fields(yaml: &str) -> serde_json::Map<String, Value> {
    let documents = allotment_machinery::yaml::parse_stream(&format!("{{{yaml}}}")).expect("valid YAML");
    serde_json::from_slice(&documents[0].value.to_vec()).expect("an object")
}

/// Waits until the Pods are ready, and returns the facts of each. Addresses are replaced with what they stand for.
fn observe(cluster: &Kubectl, pods: &[Value]) -> Vec<Facts> {
    let get =
        |what: &str| -> Value { serde_json::from_str(&cluster.run(&format!("get {what} -o json"))).expect("JSON") };
    let name = |pod: &Value| format!("-n same pod/{}", pod["metadata"]["name"].as_str().expect("a name"));
    for pod in pods.iter().filter(|pod| !pod["spec"]["readinessGates"].is_null()) {
        let opened = r#"{"status":{"conditions":[{"type":"Opened","status":"True"}]}}"#;
        cluster.run(&format!("patch {} --subresource=status -p {opened}", name(pod)));
    }
    cluster.run("-n same wait pods --all --for=condition=Ready --timeout=5m --request-timeout=0");
    let mut addresses = BTreeMap::new();
    for service in get("services --all-namespaces")["items"].as_array().expect("a list") {
        let meaning = match service["metadata"]["name"].as_str() {
            Some("kubernetes") => "API",
            Some("redis") => "REDIS",
            // The host's Pods use the node's address for DNS.
            _ => "10.244.0.1",
        };
        addresses.insert(service["spec"]["clusterIP"].as_str().unwrap_or_default().to_owned(), meaning);
    }
    let observe_pod = |pod: &Value| -> Facts {
        let logs = format!("logs {}", name(pod));
        cluster.wait_until(&logs, "", |text| text.ends_with("done="));
        let (status, mut addresses) = (&get(&name(pod))["status"], addresses.clone());
        addresses.insert(status["podIP"].as_str().expect("an address").to_owned(), "POD");
        let replace = |value: &str| -> String {
            let words =
                value.split_inclusive([' ', ':', '/']).map(|word| (word, word.trim_end_matches([' ', ':', '/'])));
            words.map(|(word, bare)| addresses.get(bare).map_or(word.to_owned(), |it| word.replace(bare, it))).collect()
        };
        let logs = cluster.run(&logs);
        let lines = logs.lines().map(|line| line.split_once('=').unwrap_or_else(|| panic!("{}: {line}", name(pod))));
        lines.map(|(key, value)| (key.to_owned(), replace(value))).chain(status_facts(status)).collect()
    };
    pods.iter().map(observe_pod).collect()
}

fn status_facts(status: &Value) -> Facts {
    let mut facts = Facts::new();
    for field in ["phase", "qosClass", "hostIPs", "initContainerStatuses"] {
        facts.insert(format!("status {field}"), status[field].to_string());
    }
    let container = &status["containerStatuses"][0];
    for field in ["name", "image", "ready", "started", "restartCount", "resources", "allocatedResources"] {
        facts.insert(format!("container {field}"), container[field].to_string());
    }
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    for mount in container["volumeMounts"].as_array().into_iter().flatten() {
        facts.insert(format!("container mount {}", text(&mount["mountPath"])), mount["readOnly"].to_string());
    }
    for condition in status["conditions"].as_array().expect("a list") {
        facts.insert(format!("condition {}", text(&condition["type"])), text(&condition["status"]));
    }
    facts
}
