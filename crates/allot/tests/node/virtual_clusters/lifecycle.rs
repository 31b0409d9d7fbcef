//! A database on a real kubelet that is copied beyond its team's quota, and moves away and back.

use allotment_testkit::simulated_node::SimulatedNode;
use allotment_testutil::polling::eventually_blocking;
use kube::config::Kubeconfig;

use super::platform::{BUSYBOX, COPIES, PlatformWithHost};
use super::workloads::{DATABASE, apply, roll_out};
use crate::harness::Kubectl;

const TEAM: &str = "-n garden-shop";
const ACCESS: &str = "--static --write-kubeconfig -";
const CLAIM_EVENTS: &str = "get events --field-selector=involvedObject.name=data-db-0,type=Warning";

/// A Pod that finishes its work when it is told to stop.
const WORK: &str = r#"
apiVersion: v1
kind: Pod
metadata: {name: work}
spec:
  restartPolicy: Never
  containers:
  - name: work
    image: 'busybox:1.37.0'
    args: [sh, -c, 'trap "exit 0" TERM; echo started; while true; do busybox sleep 1; done']
"#;

/// A logical cluster that passes for a host, and runs no Pod.
struct SpareHost {
    kubectl: Kubectl,
    _node: SimulatedNode,
    _runtime: tokio::runtime::Runtime,
}

impl SpareHost {
    fn add(platform: &PlatformWithHost) -> Self {
        let kubeconfig = platform.allot(&format!("create cluster spare {ACCESS}"));
        let _ = rustls::crypto::aws_lc_rs::default_provider().install_default();
        let runtime = tokio::runtime::Runtime::new().expect("a runtime");
        let node = runtime.block_on(async {
            let client = kube::Client::try_from(Kubeconfig::from_yaml(&kubeconfig).expect("a kubeconfig"));
            SimulatedNode::start(client.expect("a client")).await
        });
        let file = platform.home.join("spare");
        std::fs::write(&file, &kubeconfig).expect("a file");
        // An EndpointSlice cannot have a loopback address. Nothing connects to this one.
        let flags = "--platform-address 192.0.2.1:7000 --storage-class=";
        platform.allot(&format!("create host spare --host-kubeconfig {} {flags}", file.display()));
        SpareHost { kubectl: Kubectl::connect(&kubeconfig), _node: node, _runtime: runtime }
    }

    /// Gives the only claim a volume.
    fn bind_claim(&self) {
        let find = "get pvc --all-namespaces -o jsonpath={..metadata.name},{..metadata.namespace}";
        self.kubectl.wait_until(find, "", |found| found != ",");
        let claim = self.kubectl.run(find).replace(',', " -n ");
        self.kubectl.run(&format!(r#"patch pvc {claim} -p {{"spec":{{"volumeName":"newer"}}}}"#));
    }
}

#[test]
#[ignore = "needs a kubelet"]
fn copy_waits_for_its_quota_and_a_move_back_needs_consent() {
    let Some(platform) = PlatformWithHost::start() else { return };
    let host = Kubectl::at("default");
    platform.allot("create team shop --pods 1");
    let dev = Kubectl::connect(&platform.allot(&format!("create cluster dev --pods {TEAM} {ACCESS}")));
    apply(&dev, &DATABASE.replace("replicas: 2", "replicas: 1"));
    roll_out(&dev, "statefulset/db");
    dev.run("exec db-0 -- busybox touch /volume/older");

    platform.allot(&format!("create snapshot golden --cluster dev --without-volumes {TEAM}"));
    let copy = Kubectl::connect(&platform.allot(&format!("create cluster copy --from golden {TEAM} {ACCESS}")));
    copy.wait_until("describe pod db-0", "", |it| it.contains("exceeded quota: team shop, requested: pods=1"));
    assert_eq!(host.run(&format!("get pods {COPIES} -o name")).lines().count(), 1);
    platform.allot(&format!("delete cluster copy --now {TEAM}"));

    let spare = SpareHost::add(&platform);
    platform.allot("quota team shop --pods 2");
    dev.wait_until("apply -f -", WORK, |_| true);
    dev.wait_for("logs work", "started");
    platform.allot("host drain lab --accept-empty-volumes --interrupt-jobs");
    assert_eq!(dev.run("get pod work -o jsonpath={.status.phase}"), "Succeeded");
    spare.bind_claim();
    dev.wait_until(CLAIM_EVENTS, "", |it| it.contains("has had a new, empty volume since"));
    platform.allot("host uncordon lab");
    eventually_blocking(|| match platform.try_allot("host drain spare --accept-empty-volumes") {
        Err(error) if error.contains("pass --accept-older-volumes") => Ok(()),
        result => Err(format!("{result:?}")),
    });
    assert_eq!(host.run(&format!("get pods {COPIES} -o name")), "");

    platform.allot("host drain spare --accept-older-volumes");
    dev.wait_for("exec db-0 -- busybox ls /volume", "older");
    assert!(dev.run(CLAIM_EVENTS).contains("now has the volume that was last used at"));
    // The Pods of a destroyed cluster must not use up their team's quota for their whole grace period.
    dev.run(&format!(
        r#"run slow --image={BUSYBOX} --overrides={{"spec":{{"terminationGracePeriodSeconds":3600}}}} -- sleep 1d"#
    ));
    dev.wait_for("get pod slow -o jsonpath={.status.phase}", "Running");
    platform.allot(&format!("delete cluster dev --now {TEAM}"));
    // Only the kubelet shows which grace period counts, because it ignores all but the first.
    host.wait_for(&format!("get pods {COPIES} -o name"), "");
}
