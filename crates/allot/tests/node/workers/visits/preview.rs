//! The cluster `pr-12`, its host and its source.

use std::fs;
use std::io::{Write as _, stderr};
use std::ops::Deref;

use allotment_testutil::polling::eventually_blocking;

use crate::harness::go_program;
use crate::helm;
use crate::workers::user::{Laptop, as_root};

pub(super) const HELM_UPGRADE: &str = "helm upgrade web ./preview/chart --reset-values";
const PORT: u16 = 7080;
const ON_HOST: &str = "kubectl --kubeconfig $HOME/host.kubeconfig";
const ON_PLATFORM: &str = "kubectl --kubeconfig $HOME/.local/share/allot/kubeconfig";
const HOST: &str = "providerconfigs.virtual.cluster.openmcp.cloud local";
const ROUTE_CRD: &str = "crds/gateway.networking.k8s.io_httproutes.yaml";
const ALLOW_PASSWORD: &str =
    r#"{"spec":{"allowedAnnotations":{"traefik.ingress.kubernetes.io/router.middlewares":"password@file"}}}"#;

pub(super) struct Preview {
    laptop: Laptop,
    host_name: String,
}

impl Preview {
    /// Sets up the host, and takes the snapshot `golden`. The test itself creates the cluster.
    pub(super) fn prepare(mut laptop: Laptop) -> Self {
        copy_files(&laptop);
        laptop.run("allot create cluster base --pods --yes");
        laptop.run("allot load image preview.tar --name preview:1");
        laptop.prelude = "export KUBECONFIG=$HOME/.kube/allot/base.kubeconfig".to_owned();
        let host_name = laptop.run("allot host-name pr-12");
        let mut preview = Preview { laptop, host_name };
        preview.configure_host();
        preview.take_snapshot();
        preview.laptop.prelude = "export KUBECONFIG=$HOME/.kube/allot/pr-12.kubeconfig".to_owned();
        preview
    }

    /// Returns the URL of the cluster's host name, with a prefix such as `api.`.
    pub(super) fn url(&self, prefix: &str) -> String {
        format!("http://{prefix}{}:{PORT}", self.host_name)
    }

    /// Returns what the Pods have recorded on the volume. This is a visit, but the application does not record it.
    #[track_caller]
    pub(super) fn journal(&self) -> Vec<String> {
        self.read_journal("--show-error")
    }

    /// Reads the journal just after a rolling update. Until Traefik reloads, it also sends requests to the old Pod.
    #[track_caller]
    pub(super) fn journal_after_rollout(&self) -> Vec<String> {
        self.read_journal("--retry 20 --retry-delay 1")
    }

    #[track_caller]
    fn read_journal(&self, flags: &str) -> Vec<String> {
        let url = self.url("");
        let read = format!("curl --silent --max-time 180 --location --fail {flags} {url}/journal");
        self.run(&read).lines().map(str::to_owned).collect()
    }

    /// Lets the preview sleep, and adds the routes with a rewrite and with a password.
    pub(super) fn add_routes(&self) {
        self.fall_asleep();
        self.run(&format!("sed s/HOST_NAME/{}/ preview/routes.yaml | kubectl apply -f -", self.host_name));
    }

    /// Lets a short idle time pass. The long one afterwards keeps the next wake from ending early.
    #[track_caller]
    pub(super) fn fall_asleep(&self) {
        self.run("allot sleep cluster pr-12 --wake-on-visit --after-idle 5s");
        self.wait_until_asleep();
        self.run("allot sleep cluster pr-12 --wake-on-visit --after-idle 1h");
        self.assert_asleep();
    }

    #[track_caller]
    pub(super) fn wait_until_asleep(&self) {
        self.wait_for(&sleep_reason(), "Idle");
        self.wait_until_host_is_empty();
    }

    #[track_caller]
    pub(super) fn assert_asleep(&self) {
        assert_eq!(self.host_pods(), "", "the preview runs Pods");
        assert_eq!(self.run(&sleep_reason()), "Idle");
    }

    /// Lists the host's copies of the Pods of all clusters.
    #[track_caller]
    pub(super) fn host_pods(&self) -> String {
        self.run(&format!("{ON_HOST} get pods --all-namespaces -l virtual.allotment.dev/namespace -o name"))
    }

    /// Waits until a URL leads to the listener, with a request that wakes nothing.
    #[track_caller]
    pub(super) fn wait_for_route(&self, url: &str, flags: &str) {
        self.wait_for(&format!("curl --silent --show-error --max-time 5 {flags} {url}/robots.txt"), "Disallow");
    }

    fn configure_host(&self) {
        self.run(&format!(
            "allot connect cluster local-host -n allot-clusters --static --write-kubeconfig $HOME/host.kubeconfig
            {ON_HOST} create -f crds
            {ON_HOST} wait --for condition=Established customresourcedefinitions --all --timeout 2m
            {ON_HOST} apply --server-side -f preview/traefik.yaml
            {ON_HOST} -n kube-system rollout status deployment allot-ingress --timeout 3m
            {ON_HOST} -n kube-system wait --for condition=Programmed gateway/gateway --timeout 2m
            allot create host local --gateway kube-system/gateway --yes
            {ON_PLATFORM} patch {HOST} --type merge -p '{ALLOW_PASSWORD}'"
        ));
        for name in ["Routes", "Visits"] {
            self.wait_for(&format!("{ON_PLATFORM} get {HOST} {}", condition(name, "status")), "True");
        }
    }

    fn take_snapshot(&self) {
        self.run(&format!("kubectl create -f {ROUTE_CRD}; helm install web ./preview/chart --wait"));
        let url = format!("http://{}:{PORT}", self.run("allot host-name base"));
        self.wait_for(&format!("curl --silent --max-time 5 {url}/journal"), "start golden");
        self.run(&format!("curl --silent --show-error --fail --request PUT --data orders {url}/content"));
        self.run("allot create snapshot golden --cluster base --with-volumes; allot delete cluster base --now");
        self.wait_until_host_is_empty();
    }

    #[track_caller]
    fn wait_until_host_is_empty(&self) {
        eventually_blocking(|| {
            let pods = self.host_pods();
            if pods.is_empty() { Ok(()) } else { Err(format!("the host still has {pods}")) }
        });
    }
}

impl Deref for Preview {
    type Target = Laptop;

    fn deref(&self) -> &Laptop {
        &self.laptop
    }
}

impl Drop for Preview {
    /// Prints each link between a visitor and the Pods, after a failure.
    fn drop(&mut self) {
        if !std::thread::panicking() {
            return;
        }
        let commands = [
            format!("{ON_PLATFORM} get {HOST} -o jsonpath={{.status}}"),
            format!("{ON_PLATFORM} get clusterrequest pr-12 -o jsonpath={{.status}}"),
            format!("{ON_PLATFORM} get clusters --all-namespaces -o jsonpath={{..metadata.annotations}}"),
            "kubectl get deployments,pods,jobs,events".to_owned(),
            format!("{ON_HOST} get pods,services,endpointslices --all-namespaces"),
            format!("{ON_HOST} get ingresses,httproutes --all-namespaces -o jsonpath={{..spec}}"),
            format!("{ON_HOST} -n kube-system logs deployment/allot-ingress --tail 60"),
        ];
        for command in commands {
            let printed = self.try_run(&command).unwrap_or_else(|error| error);
            let _ = writeln!(stderr(), "$ {command}\n{printed}\n");
        }
    }
}

/// Puts the programs, the image and the manifests where the user can read them.
fn copy_files(laptop: &Laptop) {
    fs::copy(helm::command().get_program(), laptop.dir.join("bin/helm")).expect("Helm is installed");
    fs::copy(go_program("preview"), laptop.dir.join("bin/preview")).expect("xtask has built the application");
    let dir = laptop.dir.display();
    as_root(&format!(
        "cp --recursive tests/node/preview $NODE_ASSETS/gateway-api/crds {dir}
        $NODE_XTASK image --tag preview:1 --binary {dir}/bin/preview --user 0 --output - > {dir}/preview.tar"
    ));
}

/// Returns the command that prints why the preview sleeps.
fn sleep_reason() -> String {
    format!("{ON_PLATFORM} get clusterrequest pr-12 {}", condition("Sleeping", "reason"))
}

/// Returns the flag that prints a field of a condition.
fn condition(name: &str, field: &str) -> String {
    format!(r#"-o 'jsonpath={{.status.conditions[?(@.type=="{name}")].{field}}}'"#)
}
