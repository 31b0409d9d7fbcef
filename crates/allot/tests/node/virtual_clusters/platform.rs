//! Runs a platform beside the test node, which is its host.

use std::ops::Deref;
use std::path::PathBuf;
use std::sync::Once;

use allotment_testkit::platform::{Server, isolated};
use tempfile::TempDir;

use crate::harness::{ALLOT, Kubectl, has_add_on, import_image};
use crate::platform::Platform;

pub(super) const HOST_KUBECONFIG: &str = "/etc/kubernetes/super-admin.conf";
pub(super) const HOST: &str = "providerconfigs.virtual.cluster.openmcp.cloud lab";
pub(super) const BUSYBOX: &str = "busybox:1.37.0";
/// The host's objects for all virtual clusters.
pub(super) const COPIES: &str = "--all-namespaces -l virtual.allotment.dev/namespace=default";

/// A platform on loopback, as on a laptop, with the test node as its host `lab`.
pub(super) struct PlatformWithHost {
    _home: TempDir,
    flags: String,
    platform: Platform,
}

impl PlatformWithHost {
    pub(super) fn start() -> Option<Self> {
        Kubectl::host()?;
        let platform = PlatformWithHost::without_host();
        platform.add_host(&format!("--host-kubeconfig {HOST_KUBECONFIG}"));
        Some(platform)
    }

    pub(super) fn without_host() -> Self {
        let platform = PlatformWithHost::spawn("--listen=127.0.0.1:0");
        platform.wait_until_ready();
        platform
    }

    /// Runs `allot up` with space-separated flags, and does not wait for it.
    pub(super) fn spawn(flags: &str) -> Self {
        let home = TempDir::new().expect("a temporary directory");
        let mut platform = Platform { home: home.path().to_owned(), server: None };
        platform.server = Some(up(&platform, flags));
        PlatformWithHost { _home: home, flags: flags.to_owned(), platform }
    }

    pub(super) fn add_host(&self, flags: &str) {
        import_images();
        // The node's static volumes have no StorageClass.
        let storage = if has_add_on("volumes") { "" } else { " --storage-class=" };
        // The sandbox has no registry.
        self.allot(&format!("create host lab {flags}{storage} --preloaded-image=*"));
    }

    fn wait_until_ready(&self) {
        self.admin().wait_for("get --raw /readyz", "ok");
    }

    /// Adds a user who can edit a namespace, and returns the path of their kubeconfig.
    pub(super) fn add_member(&self, namespace: &str) -> PathBuf {
        let run = |arguments: &str| self.admin().run(&format!("{arguments} --namespace={namespace}"));
        run("create serviceaccount member");
        run(&format!("create rolebinding member --clusterrole=edit --serviceaccount={namespace}:member"));
        let (server, token) = (run("config view --raw --minify"), run("create token member"));
        let cluster = server.split("\nusers:").next().expect("a kubeconfig");
        let user = run("config view --minify -o jsonpath={.users[0].name}");
        let path = self.home.join(format!("member-{namespace}"));
        std::fs::write(&path, format!("{cluster}\nusers: [{{name: '{user}', user: {{token: {token}}}}}]\n"))
            .expect("a file");
        path
    }

    /// Waits until a condition of the host has this status. Returns the time of its last transition.
    #[track_caller]
    pub(super) fn wait_for_host(&self, condition: &str, status: &str) -> String {
        let get = |field| format!("get {HOST} -o jsonpath={{.status.conditions[?(@.type==\"{condition}\")].{field}}}");
        self.admin().wait_for(&get("status"), status);
        self.admin().run(&get("lastTransitionTime"))
    }

    /// Makes the platform probe the host again, and waits until the probe has started.
    pub(super) fn start_probe(&self) {
        wait_for_probe(false);
        self.admin().run(&format!("annotate {HOST} example.com/probe=again"));
        wait_for_probe(true);
    }

    pub(super) fn create_cluster(&self, name: &str) -> Kubectl {
        Kubectl::connect(&self.allot(&format!("create cluster {name} --pods --static --write-kubeconfig -")))
    }

    pub(super) fn configure_host(&self, spec: &str) {
        self.admin().run(&format!("patch {HOST} --type=merge -p {{\"spec\":{spec}}}"));
    }

    /// Returns the host namespace of the cluster with this name.
    pub(super) fn host_namespace(&self, name: &str) -> String {
        let cluster =
            self.admin().run(&format!("get clusterrequestgrant {name} -o jsonpath={{.spec.clusterRef.name}}"));
        let namespaces = Kubectl::at("default").run("get namespaces -o jsonpath={.items[*].metadata.name}");
        namespaces.split(' ').find(|name| name.contains(&cluster)).expect("a namespace").to_owned()
    }

    pub(super) fn kill(&mut self) {
        self.platform.server.take().expect("the server is running").kill();
    }

    pub(super) fn restart(&mut self) {
        self.platform.server = Some(up(&self.platform, &self.flags));
        self.wait_until_ready();
    }

    /// Deletes the clusters, and waits until the host has none of their Pods.
    pub(super) fn delete_clusters(&self, names: &[&str]) {
        names.iter().for_each(|name| drop(self.allot(&format!("delete cluster {name} --now --yes"))));
        // With a namespace flag, kubectl refuses the objects of other namespaces.
        self.admin().run("delete clusters --all --all-namespaces --namespace= --request-timeout=0");
        Kubectl::at("default").wait_for(&format!("get pods {COPIES} -o name"), "");
    }
}

impl Deref for PlatformWithHost {
    type Target = Platform;

    fn deref(&self) -> &Platform {
        &self.platform
    }
}

fn up(platform: &Platform, flags: &str) -> Server {
    let mut command = isolated(ALLOT, &platform.home);
    command.arg("up").args(flags.split(' ')).arg("--kubeconfig").arg(platform.kubeconfig());
    Server::spawn(&mut command, None)
}

pub(super) fn node_assets() -> PathBuf {
    std::env::var_os("NODE_ASSETS").expect("NODE_ASSETS is set").into()
}

/// Imports the node's own programs under the names of the default images.
pub(crate) fn import_images() {
    static IMPORTED: Once = Once::new();
    IMPORTED.call_once(|| {
        let assets = node_assets();
        import_image(BUSYBOX, &assets.join("debian/bin/busybox"));
        import_image("registry.k8s.io/coredns/coredns:v1.13.1", &assets.join("conda/bin/coredns"));
    });
}

/// Waits until a probe is running, or until none is.
pub(super) fn wait_for_probe(is_running: bool) {
    let active = "get namespaces --field-selector=status.phase=Active -o name";
    Kubectl::at("default").wait_until(active, "", |names| names.contains("allot-v-probe-") == is_running);
}
