//! Joinable control planes, and machines that join them with unmodified kubeadm.

use std::fs::{self, File};
use std::net::TcpStream;
use std::path::Path;
use std::process::Command;

use allotment_api::controlplanes::ComponentKind;
use allotment_api::controlplanes::names::API_VERSION;
use allotment_core::controlplanes::Channels;
use allotment_core::nodes::NodeNetwork;
use serde_json::{Value, json};

use super::fixture::{ADDRESS, BUSYBOX, Machine, PlatformWithNodes, VERSION, image_archive};
use crate::control_planes::KUBECONFIG;
use crate::harness::{ALLOT, Kubectl, Process, ctr, go_program, import_image, output};

const JOINABLE: &str = r#"get ncp c -o jsonpath={.status.conditions[?(@.type=="Joinable")].reason}"#;
const IS_READY: &str = "get ncp c -o jsonpath={.status.ready}";
const READY_NODES: &str = "get npool c -o jsonpath={.status.readyReplicas}";
const SCHEDULER: &str = "get nsched c -o jsonpath={.status.phase}:{.status.version}";
const PROCESSES: [&str; 6] = ["etcd", "apiserver", "controller-manager", "scheduler", "relay", "konnectivity"];

#[test]
#[ignore = "needs a kubelet"]
fn kubeadm_joins_from_behind_nat() {
    let Some(mut platform) = PlatformWithNodes::start_with("") else { return };
    let admin = platform.admin();
    create(&admin, VERSION);
    let (machine, cluster) = (Machine::behind_nat("one"), platform.connect("c"));
    assert!(TcpStream::connect((machine.address.as_str(), 10250)).is_err_and(|it| it.to_string().contains("route")));
    machine.run(&join_command(&cluster, ""));
    check_tunnel(&cluster, &machine);
    admin.wait_for(READY_NODES, "1");
    let log = fs::read_to_string("/var/log/platform.log").expect("a log");
    assert_eq!(PROCESSES.map(|name| log.matches(&format!("started {name}-0")).count()), [1; 6]);

    let [.., relay, tunnel] = pids(&platform);
    output(Command::new("bash").args(["-c", &format!("kill -KILL {relay} {tunnel}")]), "").expect("both were running");
    cluster.wait_for("exec web -- busybox hostname", "web");
    admin.wait_for(JOINABLE, "AsExpected");
    let before = pids(&platform);
    platform.kill();
    machine.run("kubectl --kubeconfig=/etc/kubernetes/kubelet.conf get node one");
    platform.restart();

    assert!(allot(&cluster, "get nodes").expect("the list succeeds").contains("one"));
    cluster.run("delete pod web --wait=false");
    allot(&cluster, "delete node one").expect("the removal succeeds");
    cluster.wait_for("get nodes -o name", "");
    assert_eq!(pids(&platform), before, "the new server restarted a process");
}

#[test]
#[ignore = "soak(node): waits for a token to expire, and rotates the CA"]
fn only_valid_tokens_join_also_after_a_restore_and_a_rotation() {
    let Some(platform) = PlatformWithNodes::start_with("") else { return };
    let admin = platform.admin();
    create(&admin, VERSION);
    let (machine, cluster) = (Machine::behind_nat("one"), platform.connect("c"));
    let (expired, valid) = (join_command(&cluster, " --ttl 20s"), join_command(&cluster, ""));
    let token =
        |command: &str| command.split(' ').skip_while(|word| *word != "--token").nth(1).expect("a token").to_owned();
    cluster.wait_for(
        &format!("get secret -n kube-system bootstrap-token-{} --ignore-not-found", &token(&expired)[..6]),
        "",
    );
    // Discovery succeeds with the valid token, so it is the API server that refuses the other one.
    for refused in [token(&expired), machine.run("kubeadm token generate")] {
        let error = machine.try_run(&format!("{valid} --tls-bootstrap-token {refused}")).expect_err("the join fails");
        assert!(error.contains("Unauthorized"), "{error}");
    }
    assert_eq!(cluster.run("get nodes,csr -o name"), "");
    machine.run(&valid);
    check_tunnel(&cluster, &machine);

    let backup = platform.home.join("backup").display().to_string();
    platform.allot(&format!("cp backup c {backup} -n default"));
    admin.run("delete ncp c --wait=false");
    admin.wait_for("get capn -o name", "");
    // The command lists the bindings of add-ons, if the cluster has any.
    let restore = format!("cp restore {backup} --assets {} --timeout 5m", variable("NODE_PROGRAMS"));
    if let Err(error) = platform.try_allot(&restore) {
        assert!(error.contains("the control plane is restored"), "{error}");
    }
    cluster.wait_for("exec web -- busybox hostname", "web");

    let refusal = platform.try_allot("certs c -n default --rotate ca").expect_err("the nodes would be lost");
    assert!(refusal.contains("kubeadm reset"), "{refusal}");
    admin.run("annotate ncp c controlplane.allotment.dev/rotate=ca");
    admin.wait_for(r"get ncp c -o jsonpath={.metadata.annotations.controlplane\.allotment\.dev/rotate}", "");
    let cluster = platform.connect("c");
    machine.run("kubeadm reset --force");
    cluster.run("delete node one");
    machine.run(&join_command(&cluster, ""));
    run_pod(&cluster, "after");
}

#[test]
#[ignore = "soak(node): restarts a control plane three times"]
fn scheduler_and_listeners_follow_the_control_plane() {
    let Some(platform) = PlatformWithNodes::start_with("") else { return };
    let admin = platform.admin();
    create(&admin, "1.33.4");
    admin.wait_for(SCHEDULER, "Ready:1.33.4");
    admin.wait_for(IS_READY, "true");
    let ncp = serde_json::from_str(&admin.run("get ncp c -o json")).expect("a control plane");
    let network = NodeNetwork::recorded(&ncp).expect("a network");
    let listens = || [network.api_server, network.tunnel.expect("a tunnel")].map(|it| TcpStream::connect(it).is_ok());
    let certificates = platform.allot("certs c -n default -o wide");
    assert!(certificates.contains("10.97.0.1") && !certificates.contains("10.96.0.1"), "{certificates}");
    assert!(certificates.contains("system:kube-scheduler"), "{certificates}");
    for command in ["tree", "explain controlplane c -n default"] {
        assert!(platform.allot(command).contains("NestedScheduler"), "{command}");
    }

    let before = pids(&platform);
    for (verb, reason) in [("delete", "NoAddress"), ("add", "AsExpected")] {
        output(Command::new("ip").args(["address", verb, &format!("{ADDRESS}/24"), "dev", "lan"]), "").expect(verb);
        admin.run(&format!("annotate ncp c {verb}=done"));
        admin.wait_for(JOINABLE, reason);
    }
    assert_eq!((pids(&platform), listens()), (before, [true; 2]));

    let patch = |spec: Value| admin.run(&format!("patch nkas c --type=merge -p {}", json!({"spec": spec})));
    patch(json!({"replicas": 0}));
    admin.wait_until("get nsched c -o jsonpath={.status.members}", "", |it| it.is_empty() && listens() == [false; 2]);
    admin.wait_for(JOINABLE, "WaitingForControlPlane");
    patch(json!({"replicas": 1, "version": VERSION}));
    admin.wait_for(SCHEDULER, &format!("Ready:{VERSION}"));
    admin.wait_for("get ncp c -o jsonpath={.status.versions[*].version}", &format!("v{VERSION}"));

    admin.run("delete npool c --wait=false");
    admin.wait_until("get npool,nsched -o name", "", |it| it.is_empty() && listens() == [false; 2]);
    admin.wait_for(IS_READY, "true");
    assert_eq!(admin.run(JOINABLE), "");
}

#[test]
#[ignore = "soak(node): runs a second control plane on the full test node"]
fn kubeadm_joins_a_control_plane_in_pods() {
    let Some(host) = Kubectl::host() else { return };
    let etcd = Channels::embedded().head(ComponentKind::Etcd, "stable").expect("a version");
    import_image(&format!("registry.k8s.io/etcd:{etcd}-0"), &go_program("etcd"));
    for program in ComponentKind::ALL.into_iter().skip(1).map(ComponentKind::program) {
        let path = Path::new(&variable("NODE_PROGRAMS")).join(VERSION).join(program);
        import_image(&format!("registry.k8s.io/{program}:v{VERSION}"), &path);
    }
    ctr(&["images", "import", &image_archive("proxy-server")]);
    let mut command = Command::new(ALLOT);
    command.args(["controllers", "--data-dir=/var/lib/allot", "--pid-file=/run/allot.pid"]);
    command.args(["--kubeconfig", &variable("KUBECONFIG"), "--channels", &variable("NODE_CHANNELS")]);
    command.stderr(File::create("/var/log/platform.log").expect("a log"));
    let _controllers = Process(command.spawn().expect("the controllers start"));
    host.wait_until("get npool", "", |_| Path::new("/run/allot.pid").exists());
    host.run("label namespace default pod-security.kubernetes.io/enforce=restricted");

    // The machine's router leads to the host's Services.
    create_with(&host, VERSION, &json!({}));
    let machine = Machine::behind_nat("one");
    host.wait_for(JOINABLE, "AsExpected");
    let cluster = Kubectl::connect(&host.run(KUBECONFIG));
    machine.run(&join_command(&cluster, ""));
    check_tunnel(&cluster, &machine);
    host.wait_for(READY_NODES, "1");
    host.run("delete ncp c --wait=false");
    host.wait_for("get capn,statefulsets,pods,secrets -o name", "");
}

pub(super) fn create(admin: &Kubectl, version: &str) {
    create_with(admin, version, &json!({"address": ADDRESS}));
}

/// Creates the pool `c`, and then its control plane, whose Service range differs from the test node's.
pub(super) fn create_with(admin: &Kubectl, version: &str, network: &Value) {
    let object = |kind: &str, spec: Value| json!({"apiVersion": API_VERSION, "kind": kind, "metadata": {"name": "c"}, "spec": spec});
    let pod = json!({"containers": [{"name": "kube-apiserver", "args": ["--service-cluster-ip-range=10.97.0.0/16"]}]});
    let range = json!({"apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": {"name": "c-apiserver"},
        "spec": {"template": {"spec": pod}}});
    let references = json!({"etcd": {"name": "c"}, "apiserver": {"name": "c"}, "controllerManager": {"name": "c"}});
    apply(
        admin,
        &[
            object("NodePool", json!({"controlPlane": "c", "source": {"manual": {}}, "network": network})),
            object("NestedEtcd", json!({})),
            object("NestedAPIServer", json!({"version": version, "patches": [range]})),
            object("NestedControllerManager", json!({"version": version})),
            object("NestedControlPlane", references),
        ],
    );
}

pub(super) fn join_command(cluster: &Kubectl, flags: &str) -> String {
    cluster.wait_until("get configmap -n kube-system allotment-node-pools", "", |_| true);
    let command = allot(cluster, &format!("node join-command{flags}")).expect("a command");
    // A sandbox has no kernel configuration to verify.
    format!("{command} --ignore-preflight-errors=SystemVerification")
}

pub(super) fn run_pod(cluster: &Kubectl, name: &str) {
    let container = json!({"name": "main", "image": BUSYBOX, "args": ["sh", "-c", "echo hello; busybox sleep 1d"]});
    let spec = json!({"containers": [container], "terminationGracePeriodSeconds": 1});
    apply(cluster, &[json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name}, "spec": spec})]);
    cluster.wait_for(&format!("logs {name}"), "hello");
    cluster.wait_for(&format!("exec {name} -- busybox hostname"), name);
}

/// Checks logs, exec, and a webhook behind a Service.
pub(super) fn check_tunnel(cluster: &Kubectl, machine: &Machine) {
    let address = &machine.address;
    let ca = machine.run(&format!(
        "openssl req -x509 -nodes -newkey rsa:2048 -keyout /run/hook.key -out /run/hook.crt -subj /CN=hook \
         -addext subjectAltName=DNS:hook.default.svc
         python3 tests/node/webhook.py {address} /run/hook.crt /run/hook.key &> /var/log/webhook.log &
         base64 --wrap=0 /run/hook.crt"
    ));
    let metadata = json!({"name": "hook", "labels": {"kubernetes.io/service-name": "hook"}});
    let webhook = json!({"name": "hook.example.com", "sideEffects": "None", "admissionReviewVersions": ["v1"],
        "clientConfig": {"caBundle": ca, "service": {"namespace": "default", "name": "hook"}},
        "rules": [{"apiGroups": ["batch"], "apiVersions": ["v1"], "resources": ["jobs"], "operations": ["CREATE"]}]});
    apply(
        cluster,
        &[
            json!({"apiVersion": "v1", "kind": "Service", "metadata": metadata, "spec": {"ports": [{"port": 443}]}}),
            json!({"apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice", "metadata": metadata,
            "addressType": "IPv4", "endpoints": [{"addresses": [address]}], "ports": [{"port": 8443}]}),
            json!({"apiVersion": "admissionregistration.k8s.io/v1", "kind": "ValidatingWebhookConfiguration",
            "metadata": metadata, "webhooks": [webhook]}),
        ],
    );
    run_pod(cluster, "web");
    // CoreDNS is ready once kube-proxy and the Service `kubernetes` work.
    cluster.wait_until("get deployment -n kube-system coredns -o jsonpath={.status.readyReplicas}", "", |it| {
        !it.is_empty()
    });
    let denial = cluster.try_run("create job denied --image=none", "").expect_err("the webhook is called");
    assert!(denial.contains(r#""hook.example.com" denied the request"#), "{denial}");
}

pub(super) fn apply(cluster: &Kubectl, objects: &[Value]) {
    let list = json!({"apiVersion": "v1", "kind": "List", "items": objects});
    cluster.wait_until("apply --validate=false -f -", &list.to_string(), |_| true);
}

pub(super) fn allot(cluster: &Kubectl, arguments: &str) -> Result<String, String> {
    output(cluster.configure(Command::new(ALLOT)).args(arguments.split(' ')), "")
}

fn pids(platform: &PlatformWithNodes) -> [String; 6] {
    let uid = platform.admin().run("get ncp c -o jsonpath={.metadata.uid}");
    let dir = platform.data_dir().join("control-planes").join(uid);
    PROCESSES.map(|name| fs::read_to_string(dir.join(format!("{name}-0.pid"))).expect(name).trim().to_owned())
}

fn variable(name: &str) -> String {
    std::env::var(name).expect(name)
}
