//! Joined machines on real networks, and after changes. The tests print how long each recovery takes.

use std::fs;
use std::process::Command;
use std::time::Instant;

use allotment_testutil::polling::eventually_blocking;
use serde_json::json;

use super::fixture::{ADDRESS, BUSYBOX, Machine, PlatformWithNodes, VERSION};
use super::manual::{allot, apply, check_tunnel, create, create_with, join_command};
use crate::harness::{ALLOT, Kubectl, Process, output};

const ADD_ONS: &str = r#"get npool c -o jsonpath={.status.conditions[?(@.type=="AddOnsReady")].message}"#;
const CONNECTED: &str = r#"get npool c -o jsonpath={.status.conditions[?(@.type=="NodesConnected")].reason}"#;

#[test]
#[ignore = "soak(node): rotates keys three times"]
fn services_and_the_tunnel_recover_after_rotations() {
    let Some(platform) = PlatformWithNodes::start_with("") else { return };
    create(&platform.admin(), VERSION);
    let (machine, cluster) = (Machine::behind_nat("one"), platform.connect("c"));
    machine.run(&join_command(&cluster, ""));
    serve_on(&cluster, "one");
    check_new_service(&cluster, "one", "before");
    for (name, rotations) in [("sa", 2), ("leaves", 1)] {
        for _ in 0..rotations {
            platform.allot(&format!("certs c -n default --rotate {name}"));
        }
        recover(&format!("rotating {name}"), || check_new_service(&cluster, "one", name));
    }
}

#[test]
#[ignore = "soak(node): waits for timeouts on two machines"]
fn the_tunnel_follows_addresses_and_a_conflict_spares_the_first_machine() {
    let Some(platform) = PlatformWithNodes::start_with("") else { return };
    let admin = platform.admin();
    create(&admin, VERSION);
    let ([one, two], cluster) = (["one", "two"].map(Machine::behind_nat), platform.connect("c"));
    for (machine, name) in [(&one, "one"), (&two, "two")] {
        machine.run(
            "ip address add 10.0.2.15/32 dev eth0; echo KUBELET_EXTRA_ARGS=--node-ip=10.0.2.15 > /etc/default/kubelet",
        );
        machine.run(&join_command(&cluster, ""));
        serve_on(&cluster, name);
    }
    admin.wait_for(CONNECTED, "AddressConflict");
    wait_for_report(&platform, &cluster, "node one already has the address 10.0.2.15");
    cluster.run("delete pods -n kube-system -l k8s-app=konnectivity-agent");
    wait_for_exec(&cluster, "one");

    two.run("echo KUBELET_EXTRA_ARGS= > /etc/default/kubelet; systemctl restart kubelet");
    recover("solving a conflict", || wait_for_exec(&cluster, "two"));
    admin.wait_for(CONNECTED, "AsExpected");

    let (old, new) = (&two.address, "198.51.100.200");
    two.run(&format!(
        "ip address delete {old}/24 dev eth0; ip address add {new}/24 dev eth0; ip route replace default via 198.51.100.1
         hosts=$(sed s/{old}/{new}/ /etc/hosts); echo \"$hosts\" > /etc/hosts"
    ));
    recover("changing an address", || {
        wait_for_exec(&cluster, "two");
        assert!(allot(&cluster, "get nodes").expect("a list").contains(new));
    });

    let ncp = serde_json::from_str(&admin.run("get ncp c -o json")).expect("a control plane");
    let tunnel = allotment_core::nodes::NodeNetwork::recorded(&ncp).and_then(|it| it.tunnel).expect("a tunnel");
    let rule = format!("tcp dport {} reject with tcp reset", tunnel.port());
    two.run(&format!("nft 'table wall {{ chain out {{ type filter hook output priority 0; {rule}; }}; }}'"));
    wait_for_report(&platform, &cluster, &format!("let the machine reach {tunnel}"));
    two.run("nft delete table wall");
    recover("opening a firewall", || wait_for_exec(&cluster, "two"));
    admin.wait_for(CONNECTED, "AsExpected");

    two.run("echo KUBELET_EXTRA_ARGS=--node-ip=10.0.2.15 > /etc/default/kubelet; systemctl restart kubelet");
    admin.wait_for(CONNECTED, "AddressConflict");
    cluster.run("delete node one");
    recover("removing the holder of an address", || wait_for_exec(&cluster, "two"));
}

#[test]
#[ignore = "soak(node): waits until a node is offline, and upgrades the control plane"]
fn an_offline_node_blocks_neither_dns_nor_an_upgrade() {
    let Some(platform) = PlatformWithNodes::start_with("") else { return };
    let admin = platform.admin();
    create(&admin, "1.33.4");
    let ([one, two], cluster) = (["one", "two"].map(Machine::behind_nat), platform.connect("c"));
    for machine in [&one, &two] {
        machine.run(&format!("ctr -n k8s.io images tag registry.k8s.io/kube-proxy:v{{{VERSION},1.33.4}}"));
        machine.run(&join_command(&cluster, ""));
        admin.wait_for(ADD_ONS, "the add-ons are available");
    }
    serve_on(&cluster, "two");
    check_new_service(&cluster, "two", "before");

    one.run("ip link set eth0 down");
    recover("losing the node that runs CoreDNS", || check_new_service(&cluster, "two", "offline"));
    for kind in ["nkas", "nkcm"] {
        admin.run(&format!("patch {kind} c --type=merge -p {}", json!({"spec": {"version": VERSION}})));
    }
    recover("starting an upgrade", || {
        let images = "get pods -n kube-system -l k8s-app=kube-proxy --field-selector=spec.nodeName=two,status.phase=Running \
                      -o jsonpath={.items[*].spec.containers[0].image}";
        cluster.wait_for(images, &format!("registry.k8s.io/kube-proxy:v{VERSION}"));
        check_new_service(&cluster, "two", "upgraded");
    });
    admin.wait_until(ADD_ONS, "", |message| message.contains("node one is offline"));
    two.run("kubeadm upgrade node --ignore-preflight-errors=SystemVerification; systemctl restart kubelet");
    wait_for_exec(&cluster, "two");
}

#[test]
#[ignore = "soak(node): joins a machine three times"]
fn a_machine_joins_by_a_forwarded_name_and_each_denial_is_explained() {
    let Some(platform) = PlatformWithNodes::start_with("") else { return };
    let (admin, machine) = (platform.admin(), Machine::behind_nat("one"));
    let _dns = forward("api.example", "203.0.113.1");
    create_with(&admin, VERSION, &json!({"address": "api.example", "listenAddress": ADDRESS}));
    let spec = json!({"controlPlane": "c", "source": {"manual": {}}});
    let version = allotment_api::controlplanes::names::API_VERSION;
    apply(&admin, &[json!({"apiVersion": version, "kind": "NodePool", "metadata": {"name": "other"}, "spec": spec})]);
    let cluster = platform.connect("c");
    admin.run("wait ncp c --for=condition=Joinable --timeout=25s");
    let command = allot(&cluster, "node join-command --pool c").expect("the command waits for the pools");
    let command = format!("{command} --ignore-preflight-errors=SystemVerification");

    let token =
        output(cluster.configure(Command::new("sh")).args(["-c", "kubeadm token create --kubeconfig $KUBECONFIG"]), "");
    let token = token.expect("a token");
    let kubeadm = machine.run(&format!("{command} --tls-bootstrap-token {token} &> /var/log/kubeadm.log & echo $!"));
    wait_for_report(&platform, &cluster, "like those of `kubeadm token create`");
    machine.run(&format!("kill {kubeadm}"));

    let join = |command: &str| machine.run(&format!("kubeadm reset --force; {command}"));
    join(&format!("{command} --node-name api.example"));
    wait_for_report(&platform, &cluster, "claims api.example, which belongs to the control plane");
    machine.run("kubeadm reset --force");
    cluster.run("delete node api.example");

    join(&command);
    machine.run("kubeadm reset --force");
    cluster.run("delete node one");
    recover("joining another pool", || drop(join(&join_command(&cluster, " --pool other"))));
    cluster.wait_for("get nodes -l node-restriction.kubernetes.io/pool=other -o name", "node/one");
    check_tunnel(&cluster, &machine);
    serve_on(&cluster, "one");
    check_new_service(&cluster, "one", "named");
    admin.wait_for(CONNECTED, "AsExpected");

    let change = json!({"spec": {"network": {"address": "192.0.2.77"}}}).to_string();
    for flags in [&["--dry-run=server"][..], &[]] {
        let mut patch = admin.configure(Command::new("kubectl"));
        let printed =
            patch.args(["patch", "npool", "c", "-n=default", "--type=merge", "-p", &change]).args(flags).output();
        let warning = String::from_utf8_lossy(&printed.expect("kubectl runs").stderr).into_owned();
        assert!(warning.contains("join each manual node again"), "{warning}");
    }
}

/// Gives the sandbox a name, whose address only the machines' router forwards to it. Returns the name server.
fn forward(name: &str, address: &str) -> Process {
    let rule = format!(
        "table public {{ chain in {{ type nat hook prerouting priority dstnat; ip daddr {address} dnat to {ADDRESS}; }}; }}"
    );
    output(Command::new("ip").args(["netns", "exec", "router", "nft", &rule]), "")
        .expect("the router accepts the rule");
    let hosts = fs::read_to_string("/etc/hosts").expect("the sandbox has its own file");
    fs::write("/etc/hosts", format!("{hosts}{address} {name}\n")).expect("the file is writable");
    fs::write("/run/Corefile", format!(". {{\n bind {ADDRESS}\n hosts\n}}\n")).expect("the file is writable");
    Process(Command::new("coredns").args(["-quiet", "-conf", "/run/Corefile"]).spawn().expect("CoreDNS starts"))
}

/// Starts a web server on a node, in a Pod with the node's name.
fn serve_on(cluster: &Kubectl, node: &str) {
    let script = "echo hello; busybox mkdir /www; echo served > /www/index.html; busybox httpd -f -h /www";
    let spec =
        json!({"nodeName": node, "containers": [{"name": "main", "image": BUSYBOX, "args": ["sh", "-c", script]}]});
    let metadata = json!({"name": node, "labels": {"node": node}});
    apply(cluster, &[json!({"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec})]);
    cluster.wait_for(&format!("get pod {node} -o jsonpath={{.status.phase}}"), "Running");
}

/// Checks that kube-proxy and CoreDNS learn of a new Service, and that logs and exec work.
fn check_new_service(cluster: &Kubectl, node: &str, name: &str) {
    let spec = json!({"selector": {"node": node}, "ports": [{"port": 80}]});
    apply(cluster, &[json!({"apiVersion": "v1", "kind": "Service", "metadata": {"name": name}, "spec": spec})]);
    let fetch = format!("busybox timeout 3 busybox wget -qO- http://{name}.default.svc.cluster.local.");
    cluster.wait_for(&format!("exec {node} -- {fetch}"), "served");
    cluster.wait_for(&format!("logs {node}"), "hello");
}

/// Waits for 20 successes in a row, because a request without a matching agent goes to a random one.
fn wait_for_exec(cluster: &Kubectl, node: &str) {
    let exec = format!("--request-timeout=3s exec {node} -- busybox true");
    eventually_blocking(|| (0..20).try_for_each(|_| cluster.try_run(&exec, "").map(drop)));
}

/// Waits until both `allot explain` and `allot get nodes` print `expected`.
fn wait_for_report(platform: &PlatformWithNodes, cluster: &Kubectl, expected: &str) {
    eventually_blocking(|| {
        let list = cluster.configure(Command::new(ALLOT)).args(["get", "nodes"]).output().expect("allot runs");
        let reports =
            [platform.try_allot("explain controlplane c -n default")?, String::from_utf8_lossy(&list.stderr).into()];
        reports.into_iter().find(|report| !report.contains(expected)).map_or(Ok(()), Err)
    });
}

#[expect(clippy::print_stderr, reason = "the time is reported, and no test may assert it")]
fn recover(change: &str, check: impl FnOnce()) {
    let started = Instant::now();
    check();
    eprintln!("recovered {} s after {change}", started.elapsed().as_secs());
}
