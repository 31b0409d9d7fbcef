//! Virtual clusters whose host is the test node.

use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::Once;

use tempfile::TempDir;

use crate::harness::{ALLOT, Kubectl, ROOT, import_image, output};
use crate::helm;

const HOST_KUBECONFIG: &str = "/etc/kubernetes/super-admin.conf";
const BUSYBOX: &str = "busybox:1.37.0";
/// The host's objects for all virtual clusters.
const COPIES: &str = "--all-namespaces -l virtual.allotment.dev/namespace=default";

/// A web server that serves its host name, behind a Service.
const WEB: &str = "
apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
      - {name: web, image: 'busybox:1.37.0', args: [httpd, -f, -v, -p, '8080', -h, /etc]}
---
apiVersion: v1
kind: Service
metadata: {name: web}
spec: {selector: {app: web}, ports: [{port: 80, targetPort: 8080}]}
";

const DATABASE: &str = "
apiVersion: v1
kind: Service
metadata: {name: db}
spec: {clusterIP: None, selector: {app: db}}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: db}
data: {mode: first}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: db}
spec:
  serviceName: db
  replicas: 2
  podManagementPolicy: Parallel
  selector: {matchLabels: {app: db}}
  template:
    metadata: {labels: {app: db}}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
      - name: db
        image: 'busybox:1.37.0'
        args: [sleep, 1d]
        volumeMounts: [{name: data, mountPath: /volume}, {name: config, mountPath: /config}]
      volumes: [{name: config, configMap: {name: db}}]
  volumeClaimTemplates:
  - metadata: {name: data}
    spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
";

/// A platform on loopback, as on a laptop, with the test node as its host `lab`.
struct Platform {
    home: TempDir,
    server: Child,
}

impl Platform {
    fn start() -> Option<Self> {
        Kubectl::host()?;
        import_images();
        let home = TempDir::new().expect("a temporary directory");
        let platform = Platform { server: up(home.path()), home };
        platform.wait_until_ready();
        // The node's volumes have no StorageClass.
        platform.allot(&format!("host add lab --host-kubeconfig {HOST_KUBECONFIG} --storage-class="));
        Some(platform)
    }

    fn wait_until_ready(&self) {
        Kubectl::with_file(self.kubeconfig()).wait_for("get --raw /readyz", "ok");
    }

    fn kubeconfig(&self) -> PathBuf {
        self.home.path().join("platform")
    }

    fn try_allot(&self, arguments: &str) -> Result<String, String> {
        output(allot(self.home.path()).env("KUBECONFIG", self.kubeconfig()).args(arguments.split(' ')), "")
    }

    #[track_caller]
    fn allot(&self, arguments: &str) -> String {
        self.try_allot(arguments).expect(arguments)
    }

    fn create_cluster(&self, name: &str) -> Kubectl {
        Kubectl::connect(&self.allot(&format!("create cluster {name} --pods --static --write-kubeconfig -")))
    }

    fn configure_host(&self, spec: &str) {
        let patch =
            format!("patch providerconfigs.virtual.cluster.openmcp.cloud lab --type=merge -p {{\"spec\":{spec}}}");
        Kubectl::with_file(self.kubeconfig()).run(&patch);
    }

    /// Returns the host namespace of the platform's only Cluster.
    fn host_namespace(&self) -> String {
        let cluster = Kubectl::with_file(self.kubeconfig()).run("get clusters -o jsonpath={.items[0].metadata.name}");
        let namespaces = Kubectl::at("default").run("get namespaces -o jsonpath={.items[*].metadata.name}");
        namespaces.split(' ').find(|name| name.contains(&cluster)).expect("a namespace").to_owned()
    }

    fn kill(&mut self) {
        self.server.kill().expect("the server is running");
        self.server.wait().expect("the server exits");
    }

    fn restart(&mut self) {
        self.server = up(self.home.path());
        self.wait_until_ready();
    }

    /// Deletes the clusters, and waits until the host has none of their Pods.
    fn delete_clusters(&self, names: &[&str]) {
        names.iter().for_each(|name| drop(self.allot(&format!("delete cluster {name}"))));
        Kubectl::with_file(self.kubeconfig()).run("delete clusters --all --all-namespaces --request-timeout=0");
        Kubectl::at("default").wait_for(&format!("get pods {COPIES} -o name"), "");
    }
}

impl Drop for Platform {
    fn drop(&mut self) {
        // The server has already exited if a test failed between `kill` and `restart`.
        let _ = self.server.kill();
        let _ = self.server.wait();
    }
}

fn allot(home: &Path) -> Command {
    let mut command = Command::new(ALLOT);
    command.env("HOME", home).env_remove("XDG_DATA_HOME");
    command
}

fn up(home: &Path) -> Child {
    let mut command = allot(home);
    command.args(["up", "--listen=127.0.0.1:0", "--kubeconfig"]).arg(home.join("platform"));
    command.stdout(Stdio::null()).spawn().expect("the server starts")
}

fn node_assets() -> PathBuf {
    std::env::var_os("NODE_ASSETS").expect("NODE_ASSETS is set").into()
}

/// Imports the node's own programs under the names of the default images.
fn import_images() {
    static IMPORTED: Once = Once::new();
    IMPORTED.call_once(|| {
        let assets = node_assets();
        import_image(BUSYBOX, &assets.join("debian/bin/busybox"));
        import_image("registry.k8s.io/coredns/coredns:v1.13.1", &assets.join("conda/bin/coredns"));
    });
}

fn apply(cluster: &Kubectl, manifests: &str) {
    cluster.try_run("apply -f -", manifests).expect("the manifests are valid");
}

fn roll_out(cluster: &Kubectl, workload: &str) {
    cluster.run(&format!("rollout status {workload} --timeout=5m --request-timeout=0"));
}

/// Waits until `web` resolves to the cluster's own Pod, which needs CoreDNS and its token. Returns the Pod's name.
fn reach_web(cluster: &Kubectl) -> String {
    roll_out(cluster, "deployment/web");
    let pod = cluster.run("get pods -l app=web -o jsonpath={.items[0].metadata.name}");
    assert_eq!(cluster.run("exec deployment/web -- busybox hostname"), pod);
    roll_out(cluster, "deployment/coredns -n kube-system");
    cluster.wait_for("exec deployment/web -- busybox wget -qO- http://web/hostname", &pod);
    pod
}

#[test]
#[ignore = "needs a kubelet"]
fn two_clusters_run_the_same_manifests_apart() {
    let Some(platform) = Platform::start() else { return };
    let (first, second) = (platform.create_cluster("first"), platform.create_cluster("second"));
    [&first, &second].into_iter().for_each(|cluster| apply(cluster, WEB));
    first.run("create service clusterip only-first --tcp=80");
    let pod = reach_web(&first);
    assert_ne!(reach_web(&second), pod);
    let lookup = "exec deployment/web -- busybox nslookup -type=a only-first.default.svc.cluster.local";
    first.run(lookup);
    second.try_run(lookup, "").expect_err("the name does not exist");
    assert_eq!(second.run("get pods -o name").lines().count(), 1);

    first.wait_until("logs deployment/web", "", |log| log.contains("response:200"));
    assert_eq!(first.run("get --raw /api/v1/namespaces/default/services/web:80/proxy/hostname"), pod);
    assert_eq!(first.try_run("exec -i deployment/web -- busybox cat", "typed").as_deref(), Ok("typed"));
    assert!(first.run("get events").contains(&format!("Successfully assigned default/{pod} to node")));

    // The host does not enforce NetworkPolicies, so a team gets a cluster only after the operator opts in.
    let admin = Kubectl::with_file(platform.kubeconfig());
    admin.run("create serviceaccount member");
    admin.run("create rolebinding member --clusterrole=edit --serviceaccount=default:member");
    let as_member = platform.home.path().join("member");
    let (server, token) = (admin.run("config view --raw --minify"), admin.run("create token member"));
    let cluster = server.split("\nusers:").next().expect("a kubeconfig");
    let user = admin.run("config view --minify -o jsonpath={.users[0].name}");
    std::fs::write(&as_member, format!("{cluster}\nusers: [{{name: '{user}', user: {{token: {token}}}}}]\n"))
        .expect("a file");
    let request =
        format!("--kubeconfig {} create cluster team --pods --static --write-kubeconfig -", as_member.display());
    let denial = platform.try_allot(&request).expect_err("the host serves only administrators");
    assert!(denial.contains("administrators"), "{denial}");
    platform.configure_host(r#"{"allowUnisolated":true,"quota":{"pods":2,"count/pods":3}}"#);
    admin.wait_until("get clusterprovider virtual -o json", "", |provider| !provider.contains("administrators-only"));
    let team = Kubectl::connect(&platform.allot(&request));

    let privileged = team.try_run(&format!("run root --image={BUSYBOX} --privileged"), "").expect_err("a rejection");
    assert!(privileged.contains("the host enforces the Pod Security level baseline"), "{privileged}");
    apply(&team, WEB);
    reach_web(&team);
    team.run(&format!("run third --image={BUSYBOX} --restart=Never -- true"));
    team.wait_until("get pod third -o jsonpath={.status.conditions[0].message}", "", |it| it.contains("quota"));
    let fourth = team.try_run(&format!("run fourth --image={BUSYBOX}"), "").expect_err("a rejection");
    assert!(fourth.contains("exceeded quota: the cluster can have count/pods=3"), "{fourth}");
    team.run("delete deployment web");
    team.wait_for("get pod third -o jsonpath={.status.phase}", "Succeeded");

    platform.delete_clusters(&["first", "second", "team"]);
}

#[test]
#[ignore = "needs a kubelet"]
fn pods_and_volumes_survive_a_killed_platform_and_edits_on_the_host() {
    let Some(mut platform) = Platform::start() else { return };
    let (cluster, host) = (platform.create_cluster("dev"), Kubectl::at("default"));
    apply(&cluster, DATABASE);
    roll_out(&cluster, "statefulset/db");
    assert_eq!(cluster.run("exec db-0 -- busybox hostname -f"), "db-0.db.default.svc.cluster.local");
    let peer = cluster.run("get pod db-1 -o jsonpath={.status.podIP}");
    cluster.wait_until("exec db-0 -- busybox nslookup -type=a db-1.db.default.svc.cluster.local", "", |it| {
        it.contains(&peer)
    });
    cluster.run("exec db-0 -- busybox touch /volume/kept");

    let containers = "get pods -l app=db -o jsonpath={..containerStatuses[*].containerID}";
    let (running, namespace) = (cluster.run(containers), platform.host_namespace());
    apply(&cluster, WEB);
    cluster.run("scale deployment web --replicas=4");
    platform.kill();
    host.run(&format!("-n {namespace} delete networkpolicy allot"));
    host.run(&format!("-n {namespace} delete configmaps -l virtual.allotment.dev/platform"));
    platform.restart();
    cluster.wait_for("get deployment web -o jsonpath={.status.readyReplicas}/{.status.replicas}", "4/4");
    // The seventh Pod is CoreDNS.
    host.wait_until(&format!("-n {namespace} get pods -o name"), "", |pods| pods.lines().count() == 7);
    host.wait_for(&format!("-n {namespace} get networkpolicies -o name"), "networkpolicy.networking.k8s.io/allot");
    assert_eq!(cluster.run(containers), running);

    // A host Pod that disappears takes its source with it. The next one gets the volume and the current ConfigMap.
    cluster.run(r#"patch configmap db -p {"data":{"mode":"second"}}"#);
    let uid = "get pod db-0 -o jsonpath={.metadata.uid}";
    let (before, copies) = (cluster.run(uid), host.run(&format!("-n {namespace} get pods -o name")));
    let copy = copies.lines().find(|name| name.starts_with("pod/db-0-")).expect("a host Pod");
    host.run(&format!("-n {namespace} delete {copy} --wait=false"));
    cluster.wait_until(uid, "", |uid| uid != before);
    cluster.wait_for("exec db-0 -- busybox cat /volume/kept /config/mode", "second");

    // A revocation renews the tokens of running Pods, and deleting their account ends the copied ones at once.
    let on_host = format!("-n {namespace} get secret {} -o jsonpath={{.data}}", copy.trim_start_matches("pod/"));
    let (mounted, token) = (
        host.run(&on_host),
        cluster.run("exec db-0 -- busybox cat /var/run/secrets/kubernetes.io/serviceaccount/token"),
    );
    let with_copy = || cluster.try_run(&format!("--token={token} auth whoami"), "");
    platform.allot("share cluster dev --with bob --role edit --write-kubeconfig -");
    platform.allot("share cluster dev --with bob --revoke");
    host.wait_until(&on_host, "", |tokens| tokens != mounted);
    let mounted = host.run(&on_host);
    with_copy().expect("the grace period has not ended");
    cluster.run("-n allot-access delete serviceaccount access-pods --wait=false");
    assert!(with_copy().is_err_and(|error| error.contains("Unauthorized")));
    host.wait_until(&on_host, "", |tokens| tokens != mounted);

    let syncer = "--as=system:serviceaccount:allot-host:syncer";
    let binding = "create rolebinding wide --clusterrole=allot-syncer-namespace --user=any";
    for forbidden in ["get secrets -n kube-system", "create namespace other", "delete namespace allot-host", binding] {
        let error = host.try_run(&format!("{syncer} {forbidden} --request-timeout=5s"), "").expect_err(forbidden);
        assert!(error.contains("forbidden") || error.contains("denied"), "{forbidden}: {error}");
    }

    platform.delete_clusters(&["dev"]);
    host.wait_for(&format!("get namespace {namespace} --ignore-not-found -o name"), "");
}

#[test]
#[ignore = "needs a kubelet"]
fn chart_makes_its_own_cluster_a_host() {
    let Some(team) = Kubectl::node("default") else { return };
    import_images();
    helm::install(&["--set=inClusterHost=true"]);
    let host = "providerconfigs.virtual.cluster.openmcp.cloud in-cluster";
    team.wait_for(&format!("get {host} -o jsonpath={{.status.conditions[?(@.type==\"Ready\")].status}}"), "True");
    team.wait_for("get clusterprovider virtual -o jsonpath={.status.profiles[0].name}", "in-cluster");
    let cluster = Kubectl::connect(&team.allot("create cluster hosted --pods --static --write-kubeconfig -"));
    apply(&cluster, WEB);
    reach_web(&cluster);

    let name = team.run("get clusterrequestgrant hosted -o jsonpath={.spec.clusterRef.name}");
    team.allot("delete cluster hosted");
    team.run(&format!("delete clusters.cluster.openmcp.cloud {name} --ignore-not-found --request-timeout=0"));
    team.wait_for(&format!("get pods {COPIES} -o name"), "");
    team.run(&format!("delete {host}"));
    helm::install(&[]);
}

#[test]
#[ignore = "needs a kubelet"]
fn commands_of_the_guides_work() {
    let Some(host) = Kubectl::host() else { return };
    import_images();
    let (dir, assets) = (TempDir::new().expect("a temporary directory"), node_assets());
    let mut command = Command::new("python3");
    command.arg(format!("{ROOT}/tests/clients/documents.py")).args([ROOT, "pods"]).current_dir(dir.path());
    command
        .env("ALLOT", ALLOT)
        .env("KUBECTL", assets.join("conda/bin/kubectl"))
        .env("HOST_KUBECONFIG", HOST_KUBECONFIG);
    let status = command.status().expect("Python starts");
    host.run("delete namespaces -l virtual.allotment.dev/platform --wait=false");
    assert!(status.success());
}
