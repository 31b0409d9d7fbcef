//! Node ports answer on the machine, and Pods reach its servers.

use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::sync::Once;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;
use std::time::Duration;

use allotment_testutil::polling::eventually_blocking;

use crate::harness::Kubectl;
use crate::workers::fixture::{PlatformWithNodes, image_archive};
use crate::workers::user::{Laptop, ORDINARY_USER, POOLS, commands_of};

const PAGE: &str = "docs/tasks/run-local-nodes.md";
/// The servers of the sandbox: on loopback, on its network address, and on all addresses.
const SERVERS: [&str; 3] = ["127.0.0.1:8471", "192.0.2.1:8472", "0.0.0.0:8473"];
const ON_LOOPBACK: &str = "http://host.allot.internal:8471";
const BY_NAME: [&str; 3] = [ON_LOOPBACK, "http://host.allot.internal:8472", "http://host.allot.internal:8473"];
/// The first needs no DNS, and the second no gateway.
const BY_ADDRESS: [&str; 2] = ["http://192.0.0.254:8471", "http://192.0.2.1:8472"];
const GREETING: &str = "Hello from the machine";
const NODE_PORT: &str = "curl --silent --show-error --max-time 9 http://127.0.0.1:30080";
const PUBLISHED: &str = "http://machine.test:7080";
const WEB: &str = "kubectl run machine --image busybox:1.37.0 --labels app=machine \
    --overrides '{\"spec\": {\"terminationGracePeriodSeconds\": 1}}' -- \
    sh -c 'echo Hello from the Pod > /index.html; exec httpd -f -h /'";
const SERVICE: &str = "kubectl create service nodeport machine --tcp 80 --node-port 30080";
const DENY_EGRESS: &str = "{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: dns-only}, spec: \
    {podSelector: {matchLabels: {app: machine}}, policyTypes: [Egress], egress: [{ports: [{port: 53, protocol: UDP}]}]}}";
const CONNECT_POOL: &str = r#"{"spec": {"source": {"local": {"publishNodePorts": true, "reachMachine": true}}}}"#;

/// The number of open requests for the path `/hold`.
static HELD: AtomicUsize = AtomicUsize::new(0);

pub(super) fn works(laptop: &Laptop) {
    start_servers();
    laptop.run(WEB);
    let created = laptop.run(&format!("{SERVICE}; kubectl create ingress machine --rule 'machine.test/*=machine:80'"));
    assert!(!created.contains("Warning"), "{created}");
    laptop.wait_for(NODE_PORT, "Hello from the Pod");
    for url in BY_NAME.into_iter().chain(BY_ADDRESS) {
        laptop.wait_for(&fetch(url), GREETING);
    }
    laptop.wait_for(&fetch(PUBLISHED), "Hello from the Pod");
    laptop.fails(&fetch("http://host.allot.internal:8470"), &["Connection refused"]);

    // The server never completes these responses, so only a withdrawal ends them.
    for url in BY_ADDRESS {
        laptop.run(&format!("kubectl exec machine -- sh -c 'wget -qO- {url}/hold > /dev/null 2>&1 &'"));
    }
    wait_for_held(BY_ADDRESS.len());
}

pub(super) fn is_withdrawn(laptop: &Laptop) {
    // The colleague has access now, so none of this may need a wait.
    laptop.fails(NODE_PORT, &["Failed to connect"]);
    let attempts = BY_ADDRESS.map(|url| format!("timeout 2 wget -qO- {url};")).concat();
    // A NetworkPolicy does not apply to the first connections of a Pod.
    laptop.run(&format!(
        "kubectl run machine-new --image busybox:1.37.0 --restart Never -- sh -c '{attempts} echo tried'"
    ));
    laptop.wait_for("kubectl logs machine-new", "tried");
    let log = laptop.run("kubectl logs machine-new");
    assert!(!log.contains(GREETING), "{log}");

    wait_for_held(0);
    laptop.wait_for(&format!("! {}", fetch(PUBLISHED)), "bad address");
    laptop.fails(&fetch(ON_LOOPBACK), &["bad address"]);
    laptop.wait_for("kubectl get events --field-selector involvedObject.name=machine", "node ports do not answer");
    laptop.wait_for("kubectl get events --namespace kube-system", "no longer reach host.allot.internal");
    laptop.fails(&SERVICE.replace("machine", "fixed").replace("30080", "30081"), &["the host allocates node ports"]);
}

fn fetch(url: &str) -> String {
    format!("kubectl exec machine -- timeout 3 wget -qO- {url}")
}

fn wait_for_held(expected: usize) {
    eventually_blocking(|| match HELD.load(Ordering::Relaxed) {
        held if held == expected => Ok(()),
        held => Err(format!("{held} requests are open")),
    });
}

fn start_servers() {
    static STARTED: Once = Once::new();
    STARTED.call_once(|| {
        for address in SERVERS {
            let listener = TcpListener::bind(address).expect(address);
            thread::spawn(move || {
                for client in listener.incoming().flatten() {
                    thread::spawn(move || respond(&client));
                }
            });
        }
    });
}

/// Responds to a request. For the path `/hold`, it sends a header now and then, as a stream of events does.
fn respond(mut client: &TcpStream) -> std::io::Result<()> {
    let lines = BufReader::new(client).lines().map_while(Result::ok);
    let request: Vec<String> = lines.take_while(|line| !line.is_empty()).collect();
    client.write_all(b"HTTP/1.0 200 OK\r\n")?;
    if request.first().is_some_and(|line| line.contains("/hold")) {
        client.set_read_timeout(Some(Duration::from_secs(1)))?;
        HELD.fetch_add(1, Ordering::Relaxed);
        while client.read(&mut [0]).is_err() && client.write_all(b"X-Waiting: true\r\n").is_ok() {}
        HELD.fetch_sub(1, Ordering::Relaxed);
    }
    write!(client, "\r\n{GREETING}\n")
}

fn follow_page(laptop: &Laptop, text: &str) -> String {
    laptop.run(&commands_of(PAGE, text).join("\n"))
}

#[test]
#[ignore = "soak(node): needs a sandbox with NODE_ADD_ONS=laptop"]
fn owner_connects_pods_and_the_machine_until_a_colleague_gets_access() {
    let Some(mut laptop) = Laptop::new(ORDINARY_USER, "laptop") else { return };
    laptop.run("allot create cluster dev --pods --yes");
    laptop.prelude = "export KUBECONFIG=~/.kube/allot/dev.kubeconfig".to_owned();
    works(&laptop);
    let listening = laptop.run("cat $HOME/.local/share/allot/control-planes/*/nodes/node-ports.json");
    assert_eq!(listening.matches("127.0.0.1").count(), 1, "an add-on's node port is published: {listening}");

    assert!(follow_page(&laptop, "--node-port 30090").ends_with("hello"));
    laptop.run("cd; timeout 60 python3 -m http.server --bind 127.0.0.1 8080 > /dev/null 2>&1 &");
    laptop.wait_for(&commands_of(PAGE, "host.allot.internal:8080").join("\n"), "Directory listing");

    let _taken = TcpListener::bind("127.0.0.1:30082").unwrap();
    laptop.run("kubectl create service nodeport taken --tcp 80 --node-port 30082");
    laptop.wait_for("kubectl get events --field-selector involvedObject.name=taken", "another program");

    laptop.run(&format!("echo '---\n{DENY_EGRESS}' | kubectl create -f -"));
    for url in [ON_LOOPBACK, PUBLISHED] {
        laptop.wait_for(&format!("! {}", fetch(url)), "command terminated");
    }
    laptop.run("kubectl delete networkpolicy dns-only");
    laptop.wait_for(&fetch(ON_LOOPBACK), GREETING);
    wait_for_held(BY_ADDRESS.len());

    laptop.run("cd; allot share cluster dev --with colleague --yes");
    is_withdrawn(&laptop);

    laptop.run("allot create cluster real --nodes 1");
    laptop.prelude = "export KUBECONFIG=~/.kube/allot/real.kubeconfig".to_owned();
    laptop.wait_for(WEB, "created");
    laptop.run(SERVICE);
    // The platform is no longer personal, so a new pool is connected to the machine only on request.
    laptop.wait_for("kubectl get events", "does not set spec.source.local.publishNodePorts");
    laptop.fails(NODE_PORT, &["Failed to connect"]);
    let newest = format!("{POOLS} get nodepools --sort-by .metadata.creationTimestamp -o name | tail -n 1");
    laptop.run(&format!("{POOLS} patch $({newest}) --type merge --patch '{CONNECT_POOL}'"));
    laptop.wait_for(NODE_PORT, "Hello from the Pod");
    for url in BY_NAME {
        laptop.wait_for(&fetch(url), GREETING);
    }
}

/// Returns whether the Pod `machine` gets a response, once `kubectl exec` works.
fn reaches(cluster: &Kubectl, url: &str) -> bool {
    let script = format!("busybox timeout 3 busybox wget -qO- {url}; true");
    eventually_blocking(|| cluster.try_run("exec -i machine -- busybox sh", &script)).contains(GREETING)
}

#[test]
#[ignore = "soak(node): starts a cluster"]
fn pool_of_a_host_with_root_follows_its_freedoms() {
    let Some(platform) = PlatformWithNodes::start() else { return };
    start_servers();
    let admin = platform.admin();
    let set_owner = |owner: &str| {
        let host = "providerconfigs.virtual.cluster.openmcp.cloud local";
        admin.run(&format!(r#"patch {host} --type merge -p {{"spec":{{"owner":{owner}}}}}"#));
    };
    let wait_for_pool = |source: &str| {
        let fields = "{.spec.source.local},{.metadata.generation},{.status.observedGeneration}";
        let pool = admin.run("get nodepools -n allot-planes -o name");
        admin.wait_until(&format!("get {pool} -n allot-planes -o jsonpath={fields}"), "", |found| {
            let mut generations = found.rsplit(',');
            found.contains(source) && generations.next() == generations.next()
        });
    };
    platform.allot("create host local");
    set_owner("{}");
    wait_for_pool("reachMachine");

    let cluster = Kubectl::connect(&platform.allot("create cluster dev --pods --static --write-kubeconfig -"));
    let run_pod = "run machine --image localhost/busybox:allot -l app=machine -- busybox httpd -f -p 8080 -h /etc";
    cluster.wait_until(run_pod, "", |_| true);
    cluster.run("create service nodeport machine --tcp 8080 --node-port 30080");
    for url in BY_NAME {
        eventually_blocking(|| if reaches(&cluster, url) { Ok(()) } else { Err(url) });
    }
    eventually_blocking(|| TcpStream::connect("127.0.0.1:30080"));

    set_owner(r#"{"servesTenants":true}"#);
    wait_for_pool("machineFirewall");
    assert!(TcpStream::connect("127.0.0.1:30080").is_err());
    let status = "get providerconfigs.virtual.cluster.openmcp.cloud local -o jsonpath={.status.platformAddress}";
    let address = admin.run(status);
    let link = format!("http://{}:8473", address.split_once(':').unwrap().0);
    for url in BY_ADDRESS.into_iter().chain([link.as_str()]) {
        assert!(!reaches(&cluster, url), "{url}");
    }
    // CoreDNS becomes ready once it has reached its cluster through the firewall.
    cluster.run("rollout restart deployment coredns -n kube-system");
    cluster.run("rollout status deployment coredns -n kube-system --timeout 2m");
    let conditions = admin.run("get nodepools -n allot-planes -o jsonpath={.items[0].status.conditions}");
    assert!(!conditions.contains("AdmissionBypassed"), "{conditions}");
}

#[test]
#[ignore = "soak(node): starts a cluster"]
fn host_without_an_owner_closes_the_nodes_of_the_owner() {
    let Some(platform) = PlatformWithNodes::start() else { return };
    let admin = platform.admin();
    let pool = "get nodepools -n allot-planes -o jsonpath={..source.local}";
    let hosts = "providerconfigs.virtual.cluster.openmcp.cloud";
    let freedoms = format!("get {hosts} lab -o jsonpath={{.status.conditions[?(@.type==\"Freedoms\")].reason}}");
    let kubeconfig = platform.home.join("real").display().to_string();
    platform.allot(&format!("create cluster real --nodes 1 --static --write-kubeconfig {kubeconfig}"));
    assert!(admin.run(pool).contains("reachMachine"));
    // The host's checks need this image, and the sandbox has no registry.
    platform.allot(&format!("load image {} --cluster real", image_archive("busybox")));

    // The second host finds nodes that are closed already, as after the deletion of an owner's host.
    for name in ["first", "second"] {
        platform.allot(&format!("create host lab --host-kubeconfig {kubeconfig} --allow-unisolated"));
        admin.wait_for(&freedoms, "ServesTenants");
        let closed = admin.run(pool);
        assert!(closed.contains("machineFirewall") && !closed.contains("true"), "{closed}");

        let create = format!("create cluster {name} --pods --static --write-kubeconfig -");
        let cluster = Kubectl::connect(&platform.allot(&create));
        eventually_blocking(|| match cluster.try_run("run cached --image localhost:5001/web --dry-run=server", "") {
            Err(error) if error.to_string().contains("local registry") => Ok(()),
            other => Err(format!("{other:?}")),
        });
        platform.allot(&format!("delete cluster {name} --now"));
        eventually_blocking(|| platform.try_allot("delete host lab"));
    }
}
