//! The README's tour from an empty home directory to a running application, with a download server and a registry.

use std::fs;
use std::net::TcpListener;
use std::path::PathBuf;
use std::process::Command;

use serde_json::json;

use crate::harness::{ALLOT, Kubectl, ROOT, eventually, has_add_ons, output};

const ORDINARY_USER: u32 = 2000;
const KUBELET: &str = "downloads/release/v1.34.3/bin/linux/amd64/kubelet";
const CREATE: &str = "allot create cluster shop --pods --yes";
const POOLS: &str = "kubectl --kubeconfig $HOME/.local/share/allot/kubeconfig --namespace allot-planes";
const LEFTOVERS: &str =
    "cat /proc/[0-9]*/comm | grep -E 'kube|etcd|containerd|pasta|allot|redis'; find $HOME -type f; true";

/// The directory of `tests/node/laptop.sh`, and the user who works in it.
struct Laptop {
    dir: PathBuf,
    user: u32,
    /// The command that selects the cluster.
    prelude: String,
}

impl Laptop {
    fn new(user: u32, add_ons: &str) -> Option<Self> {
        Kubectl::host().filter(|_| has_add_ons(add_ons))?;
        let dir = output(Command::new(format!("{ROOT}/tests/node/laptop.sh")).arg(ALLOT), "").expect("see laptop.log");
        Some(Laptop { dir: dir.into(), user, prelude: String::new() })
    }

    /// Runs a shell command as the user. Returns both of its streams.
    fn try_run(&self, script: &str) -> Result<String, String> {
        let (dir, user) = (self.dir.display(), self.user);
        let mut command = Command::new("setpriv");
        command.args([format!("--reuid={user}"), format!("--regid={user}")]).args(["--clear-groups", "sh", "-ec"]);
        command.arg(format!("exec 2>&1; {}\n{script}", self.prelude)).current_dir(&self.dir).env_clear();
        command.env("HOME", self.dir.join("home")).env("PATH", format!("{dir}/bin:/usr/bin:/bin"));
        let result = command.env("ALLOT_ASSETS_MIRROR", "http://192.0.2.1:8000").output().expect("the shell starts");
        let text = String::from_utf8_lossy(&result.stdout).trim().to_owned();
        if result.status.success() { Ok(text) } else { Err(text) }
    }

    #[track_caller]
    fn run(&self, script: &str) -> String {
        self.try_run(script).unwrap_or_else(|error| panic!("{script}: {error}"))
    }

    #[track_caller]
    fn fails(&self, script: &str, expected: &[&str]) {
        let error = self.try_run(script).expect_err(script);
        assert!(expected.iter().all(|part| error.contains(part)), "{error}");
    }

    #[track_caller]
    fn wait_for(&self, script: &str, expected: &str) {
        eventually(|| self.try_run(script).and_then(|it| if it.contains(expected) { Ok(()) } else { Err(it) }));
    }

    /// Returns the counter of the example's next successful response.
    #[track_caller]
    fn visit(&self, url: &str) -> u32 {
        self.wait_for(&format!("curl --fail --silent --max-time 5 {url} > $HOME/visits; cat $HOME/visits"), "Visits");
        self.run("cut -d ' ' -f 2 $HOME/visits; rm $HOME/visits").parse().expect("a number")
    }
}

impl Drop for Laptop {
    fn drop(&mut self) {
        if std::thread::panicking() {
            let state = self.try_run("allot doctor || true; kubectl get pods,events");
            let _ = fs::write("/var/log/state.log", state.unwrap_or_else(|error| error));
            let copy = ". -name *.log -type f -exec cp --parents --target-directory=/var/log {} +";
            let _ = Command::new("find").args(copy.split(' ')).current_dir(self.dir.join("home")).status();
        }
    }
}

/// Returns the commands of the README's tour, without their comments.
fn tour() -> Vec<String> {
    let readme = fs::read_to_string(format!("{ROOT}/README.md")).expect("the README");
    let block = readme.split("```").find(|block| block.contains("allot load image")).expect("the tour");
    block.lines().skip(1).filter_map(|line| Some(line.split('#').next()?.trim().to_owned())).collect()
}

#[test]
#[ignore = "needs a sandbox with NODE_ADD_ONS=laptop"]
fn ordinary_user_runs_an_application_and_keeps_its_data() {
    let Some(mut laptop) = Laptop::new(ORDINARY_USER, "laptop") else { return };
    laptop.fails("allot create cluster shop --pods", &["Denied", "add --yes", "allot host add local"]);
    let ids = fs::read("/etc/subuid").unwrap();
    fs::write("/etc/subuid", "").unwrap();
    fs::rename("/usr/bin/newuidmap", "/usr/bin/absent").unwrap();
    laptop.fails(CREATE, &["as root:\n  apt-get install uidmap ", "\n  usermod --add-subuids 265536-331071"]);
    fs::write("/etc/subuid", ids).unwrap();
    fs::rename("/usr/bin/absent", "/usr/bin/newuidmap").unwrap();
    let (kubelet, checksum) = (laptop.dir.join(KUBELET), laptop.dir.join(KUBELET).with_extension("sha256"));
    fs::rename(&kubelet, laptop.dir.join("absent")).unwrap();
    laptop.fails(CREATE, &["kubelet: http status: 404", "hint: check the network"]);
    fs::rename(laptop.dir.join("absent"), &kubelet).unwrap();
    let correct = fs::read(&checksum).unwrap();
    fs::write(&checksum, "0".repeat(64)).unwrap();
    laptop.fails(CREATE, &["Kubernetes 1.34.3 (", "checksum mismatch", "run this command again"]);
    fs::write(&checksum, correct).unwrap();

    let [create, export, load, apply, curl] = &tour()[..] else { panic!("{:?}", tour()) };
    let created = laptop.run(&format!("{create} --yes"));
    assert!(created.contains("kubelet with kube-proxy") && !created.contains("kube-scheduler"), "{created}");
    let url = created.split_whitespace().find(|word| word.contains(".localhost:")).expect("a URL");
    assert_eq!(*curl, format!("curl {url}"));
    laptop.prelude.clone_from(export);
    assert!(laptop.run(load).contains("Loaded docker.io/library/web:1 into 1 node."));
    laptop.run(apply);
    let first = laptop.visit(url);
    assert_eq!(laptop.run("kubectl exec db-0 -- redis-server --version | cut -c 1-5"), "Redis");
    assert!(laptop.run("kubectl logs db-0").contains("Ready to accept connections"));
    laptop.wait_for("allot get clusters", url);
    laptop.wait_for("allot get hosts", "AdministratorsOnly   passed      passed      passed");
    // These rules exceed what an ordinary user can send to the kernel at once.
    let ports: Vec<_> = (2000..2250).map(|port| json!({"port": port})).collect();
    let policy = json!({"apiVersion": "networking.k8s.io/v1", "kind": "NetworkPolicy", "metadata": {"name": "large"},
        "spec": {"podSelector": {"matchLabels": {"app": "db"}}, "ingress": [{"ports": ports}]}});
    laptop.run(&format!("echo '{policy}' | kubectl create -f -"));
    laptop.run("kubectl run first --image busybox:1.37.0 --restart Never -- wget -qO- web");
    laptop.wait_for("kubectl logs first", "Visits");
    laptop.run("kubectl run other --image busybox:1.37.0 --overrides '{\"spec\": {\"terminationGracePeriodSeconds\": 0}}' -- sleep 1d");
    laptop.wait_for(
        "kubectl exec other -- sh -c 'wget -qO- web && ! echo QUIT | nc -w 2 db 6379 && echo denied'",
        "denied",
    );

    laptop.run("kubectl expose deployment web --name outside --type LoadBalancer --port 8081 --target-port 8080");
    let address = "kubectl get service outside -o jsonpath={.status.loadBalancer.ingress[0].ip}";
    laptop.wait_for(address, "127.");
    laptop.visit(&format!("http://{}:8081", laptop.run(address)));
    laptop.run("kubectl expose deployment web --name low --type LoadBalancer --port 80 --target-port 8080");
    laptop.wait_for("kubectl get events", "port 80 is served at 127.");

    // So do these rules, when kube-proxy starts again.
    let ports: Vec<_> =
        (1..=80).map(|port| json!({"name": format!("p{port}"), "port": port, "targetPort": 8080})).collect();
    for name in ["many-1", "many-2", "many-3", "many-4"] {
        let service = json!({"apiVersion": "v1", "kind": "Service", "metadata": {"name": name},
            "spec": {"selector": {"app": "web"}, "ports": ports}});
        laptop.run(&format!("echo '{service}' | kubectl create -f -"));
    }
    laptop.wait_for("kubectl exec other -- wget -qO- many-4", "Visits");

    laptop.run("allot down");
    let taken = TcpListener::bind("127.0.0.1:7080").unwrap();
    let starting = laptop.run("allot up --detach --keep; allot get clusters --all-namespaces");
    assert!(starting.lines().any(|line| line.contains("local-host") && line.contains("Starting")), "{starting}");
    laptop.wait_for("allot get clusters", "cannot listen on 127.0.0.1:7080: address in use");
    assert!(laptop.run("allot doctor || true").contains("set spec.network.ingressPort"));
    drop(taken);
    let restarted = laptop.visit(url);
    // As after a power loss, the server, the control plane and the node end at once.
    laptop.run(
        r#"plane=$(echo $HOME/.local/share/allot/control-planes/*)
        kill -9 $(allot status -o json | sed -n 's/.*"pid": \([0-9]*\).*/\1/p') $(cat $plane/nodes/machines/*/machine.pid)
        for pid in $(cat $plane/*.pid $plane/nodes/*.pid); do kill -9 -$pid || true; done"#,
    );
    laptop.wait_for("allot up --detach --keep", "Started the platform");
    assert!(first < restarted && restarted < laptop.visit(url), "the database has lost its data");

    laptop.wait_for("allot get hosts", "passed      passed      passed");
    let patch = r#"{"spec": {"addOns": {"disabled": ["network-policies"]}}}"#;
    laptop.run(&format!("{POOLS} patch $({POOLS} get nodepools -o name) --type merge --patch '{patch}'"));
    laptop.wait_for("allot get hosts", "passed      passed      failed");

    laptop.fails("allot uninstall", &["cluster default/shop", "pass --yes"]);
    laptop.run("allot uninstall --yes; rm -r $HOME/.kube/cache");
    laptop.wait_for(&format!("echo \"[$({LEFTOVERS})]\""), "[]");
}

#[test]
#[ignore = "soak(node): needs NODE_ADD_ONS=laptop,metrics"]
fn cluster_with_nodes_has_every_add_on_until_it_is_turned_off() {
    let Some(laptop) = Laptop::new(0, "laptop,metrics") else { return };
    laptop.run("allot create cluster real --nodes 1 --yes --merge; kubectl config use-context allot:default/real");
    laptop.run("allot load image web.tar; kubectl apply -f examples/application");
    laptop.visit("http://web.localhost:7080");
    laptop.wait_for("kubectl top pods", "db-0");
    let digest = laptop.run("tar -xOf web.tar ./index.json | grep -o 'sha256:[0-9a-f]*'");
    laptop.run(&format!("kubectl run pinned --image web:1@{digest} --image-pull-policy Never -- echo hello"));
    laptop.wait_for("kubectl logs pinned", "hello");

    let patch = r#"{"spec": {"addOns": {"disabled": ["metrics"], "images": {"volumes": "absent:1"}}, "network": {"ingressPort": 7500}}}"#;
    laptop.run(&format!("{POOLS} patch $({POOLS} get nodepools -o name) --type merge --patch '{patch}'"));
    laptop.visit("http://web.localhost:7500");
    laptop.wait_for("allot get clusters", "cannot pull absent:1");
    laptop.wait_for("! kubectl get apiservice v1beta1.metrics.k8s.io", "NotFound");
    laptop.run("allot uninstall --yes; rm -r $HOME/.kube/cache $HOME/.kube/config");
    laptop.wait_for(&format!("echo \"[$({LEFTOVERS})]\""), "[]");
}
