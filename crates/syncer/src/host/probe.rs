//! Checks with two short-lived Pods whether a host's Pods reach the platform, and whether it enforces NetworkPolicies.
//!
//! The target listens on three ports. The policies admit the first, deny the second at the target and deny the third at
//! the client. The first proves that a failed connection is due to a policy.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use allotment_api::reasons::{HostCondition, HostReason};
use allotment_controllers::framework::{ObjectKey, error_chain};
use allotment_machinery::json;
use allotment_machinery::json::Value;
use allotment_store::Tenant;
use allotment_workloads::{Fields as _, Kind, Object, is_finished};
use kube::ResourceExt as _;
use tracing::warn;

use crate::connections::{Connection, Problem, has_passed};
use crate::host_namespace::HostNamespace;
use crate::names::{NAMESPACE_PREFIX, PLATFORM, VirtualCluster, digest};
use crate::settings::Settings;
use crate::sync::Leader;
use crate::translate::namespace::{SERVICE_ACCOUNT, Wiring, platform_rule, port};
use crate::translate::pod::unprivileged;
use crate::translate::scheduling::{place, scheduling_failure};

const CLEANUP_RETRY_INTERVAL: Duration = Duration::from_secs(30);
const POLL_INTERVAL: Duration = Duration::from_millis(200);
const UNSCHEDULABLE_POLL_INTERVAL: Duration = Duration::from_secs(2);
/// The time for each Pod, which may have to wait for its image. The wait for a node has no limit.
const POD_TIMEOUT: Duration = Duration::from_secs(180);
/// The time in which a network plugin must apply the policies to a new Pod. A host without such a plugin takes all of it.
const POLICY_TIMEOUT: Duration = Duration::from_secs(5);
/// Replaces [`POLICY_TIMEOUT`] for a host that has passed before, so that a busy plugin does not close it to users.
const ISOLATED_POLICY_TIMEOUT: Duration = Duration::from_secs(30);
const OPEN: u16 = 8080;
const DENIED_INGRESS: u16 = 8081;
const DENIED_EGRESS: u16 = 8082;

const TARGET_SCRIPT: &str = "busybox httpd -p 8081; busybox httpd -p 8082; exec busybox httpd -f -p 8080";
/// Writes one line for each finding.
const CLIENT_SCRIPT: &str = r#"
connects() { busybox nc -w 1 "$1" "$2" < /dev/null > /dev/null 2>&1; }
is_denied() { ! connects "$1" "$2"; }
soon() {
  end=$((`busybox date +%s` + POLICY_TIMEOUT))
  until "$@"; do
    [ `busybox date +%s` -lt $end ] || return
    busybox sleep 0.3 || busybox sleep 1
  done
}
{
  soon connects "$PLATFORM_IP" "$PLATFORM_PORT" && echo platform &
  soon connects "$TARGET" 8080 && echo open
  soon is_denied "$TARGET" 8081 && echo ingress &
  soon is_denied "$TARGET" 8082 && echo egress &
  busybox grep '^nameserver' /etc/resolv.conf
  wait
} >> /dev/termination-log
"#;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Findings {
    pub(super) reachable: Result<(), Problem>,
    pub(super) isolated: Result<(), Problem>,
    /// The DNS servers of the node.
    pub(super) nameservers: Vec<IpAddr>,
}

/// The client's report, or the reason why there is none.
pub(super) type Outcome = Result<String, Problem>;

/// Runs the probe, publishes its outcome, and then deletes its namespace. While a Pod waits for a node, it keeps
/// publishing the reason `Unschedulable`.
pub(super) async fn run(
    leader: Arc<Leader>,
    connection: Arc<Connection>,
    wiring: Wiring,
    publish: impl Fn(Option<Outcome>),
) {
    // The syncer does not see namespaces with this mark.
    let mark =
        format!("probe-{}", digest(format!("{}/{}", leader.replica.platform, connection.config.name_any()).as_bytes()));
    let uid = leader.env.entropy.uid();
    let cluster = VirtualCluster {
        tenant: Tenant::logical("probe"),
        key: ObjectKey::cluster_wide("probe"),
        namespace: format!("{NAMESPACE_PREFIX}probe-{}", digest(uid.as_bytes())),
        uid,
        platform: mark,
        host: connection.config.name_any(),
    };
    let host = HostNamespace { api: &connection.api, cache: None, cluster: &cluster };
    // An interrupted probe may have left a Pod that waits for a node. The loop below retries a failure.
    _ = delete_namespaces(host).await;
    let outcome = run_pods(host, &connection, &wiring, &publish).await;
    publish(Some(outcome));
    // The next probe stops this one, and takes over the deletion.
    while let Err(error) = delete_namespaces(host).await {
        warn!(host = cluster.host, error = error_chain(&error), "failed to delete the namespace of a probe, retrying");
        tokio::time::sleep(CLEANUP_RETRY_INTERVAL).await;
    }
}

/// Deletes the namespaces of this probe and of earlier ones that were interrupted.
async fn delete_namespaces(host: HostNamespace<'_>) -> kube::Result<()> {
    let selector = format!("labelSelector={PLATFORM}%3D{}", host.cluster.platform);
    for namespace in host.api.list_metadata(Kind::Namespace, "", &selector).await? {
        host.delete(Kind::Namespace, &namespace).await?;
    }
    Ok(())
}

async fn run_pods(
    host: HostNamespace<'_>,
    connection: &Connection,
    wiring: &Wiring,
    publish: &impl Fn(Option<Outcome>),
) -> Outcome {
    let rejected = |error| match Problem::of_request(&error) {
        Problem { reason: HostReason::MissingPermissions, message } => {
            failed(format!("the host rejected the probe: {message}"))
        }
        problem => problem,
    };
    host.ensure_access(&connection.settings, &wiring.user).await.map_err(rejected)?;
    for policy in policies(host.cluster, wiring) {
        host.create(Kind::NetworkPolicy, policy).await.map_err(rejected)?;
    }
    host.create(Kind::Pod, pod(host.cluster, &connection.settings, "target", TARGET_SCRIPT, &[]))
        .await
        .map_err(rejected)?;
    let target = wait(host, "target", |pod| pod.has("status.podIP"), publish).await?;
    let was_isolated = has_passed(&connection.config, HostCondition::NetworkIsolated);
    let timeout = if was_isolated { ISOLATED_POLICY_TIMEOUT } else { POLICY_TIMEOUT };
    let variables = [
        ("POLICY_TIMEOUT", timeout.as_secs().to_string()),
        ("TARGET", target.text("status.podIP").to_owned()),
        ("PLATFORM_IP", wiring.platform.ip().to_string()),
        ("PLATFORM_PORT", wiring.platform.port().to_string()),
    ];
    host.create(Kind::Pod, pod(host.cluster, &connection.settings, "client", CLIENT_SCRIPT, &variables))
        .await
        .map_err(rejected)?;
    let client = wait(host, "client", is_finished, publish).await?;
    // A connection to a target that is gone fails without any policy.
    fetch(host, "target").await?;
    let end = client.list("status.containerStatuses").first().map_or(&Value::Null, |it| it.field("state.terminated"));
    match end.int("exitCode") {
        Some(0) => Ok(end.text("message").to_owned()),
        _ => {
            Err(failed(format!("the probe Pod failed: {}; check that spec.busyboxImage names BusyBox", state(&client))))
        }
    }
}

fn policies(cluster: &VirtualCluster, wiring: &Wiring) -> [Value; 2] {
    let ports = |numbers: [u16; 2]| numbers.map(|number| port(number, "TCP")).to_vec();
    let to_target = json!({"to": [{"podSelector": {}}], "ports": (ports([OPEN, DENIED_INGRESS]))});
    let policies = [
        ("target", json!({"policyTypes": ["Ingress"], "ingress": [{"ports": (ports([OPEN, DENIED_EGRESS]))}]})),
        ("client", json!({"policyTypes": ["Egress"], "egress": [to_target, (platform_rule(wiring))]})),
    ];
    policies.map(|(name, mut spec)| {
        spec.set("podSelector.matchLabels.probe", name);
        let mut policy = cluster.object(name);
        policy.set("spec", spec);
        policy
    })
}

fn pod(cluster: &VirtualCluster, settings: &Settings, name: &str, script: &str, variables: &[(&str, String)]) -> Value {
    let env: Vec<Value> =
        variables.iter().map(|(name, value)| json!({"name": (*name), "value": (value.as_str())})).collect();
    let mut pod = cluster.object(name);
    pod.set_entry("metadata.labels", "probe", name);
    let mut spec = json!({
        "serviceAccountName": SERVICE_ACCOUNT,
        "automountServiceAccountToken": false,
        "dnsPolicy": "Default",
        "restartPolicy": "Never",
        "activeDeadlineSeconds": 600_i64,
        "terminationGracePeriodSeconds": 1_i64,
        "tolerations": (settings.tolerations.clone()),
        "containers": [{
            "name": "probe",
            "image": (settings.busybox_image.as_str()),
            "command": ["busybox", "sh", "-c", script],
            "env": env,
            "resources": {"requests": {"cpu": "10m", "memory": "8Mi"}, "limits": {"memory": "32Mi"}},
            "securityContext": (unprivileged()),
        }],
    });
    place(&mut spec, settings);
    pod.set("spec", spec);
    pod
}

/// Returns a Pod, unless the host has drained, preempted, evicted or rejected it.
async fn fetch(host: HostNamespace<'_>, name: &str) -> Result<Object, Problem> {
    let pod = host.fetch(Kind::Pod, name).await.map_err(|error| Problem::of_request(&error))?;
    let reason = match pod {
        Some(pod) if is_finished(&pod) && pod.has("status.reason") => pod.text("status.reason").to_owned(),
        Some(pod) if !pod.is_terminating() => return Ok(pod),
        _ => "Deleted".to_owned(),
    };
    let message = format!("the host stopped the probe Pod ({reason}); the probe runs again in a minute");
    Err(Problem::new(HostReason::Unschedulable, message))
}

async fn wait(
    host: HostNamespace<'_>,
    name: &str,
    is_done: fn(&Object) -> bool,
    publish: &impl Fn(Option<Outcome>),
) -> Result<Object, Problem> {
    let mut deadline = tokio::time::Instant::now() + POD_TIMEOUT;
    loop {
        let pod = fetch(host, name).await?;
        if let Some(cause) = scheduling_failure(&pod) {
            let message =
                format!("no node takes the probe Pod ({}); add a node, or delete Pods", cause.trim_end_matches('.'));
            publish(Some(Err(Problem::new(HostReason::Unschedulable, message))));
            tokio::time::sleep(UNSCHEDULABLE_POLL_INTERVAL).await;
            deadline = tokio::time::Instant::now() + POD_TIMEOUT;
            continue;
        }
        publish(None);
        let state = state(&pod);
        if ["ImagePullBackOff", "ErrImageNeverPull", "InvalidImageName"].iter().any(|reason| state.starts_with(reason))
        {
            return Err(failed(format!("the host cannot pull the probe's image: {state}; set spec.busyboxImage")));
        }
        if is_done(&pod) || is_finished(&pod) {
            return Ok(pod);
        }
        if tokio::time::Instant::now() > deadline {
            return Err(failed(format!("the probe Pod did not run: {state}; check the host's nodes")));
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Returns the reason and the message that explain a Pod's state best.
fn state(pod: &Object) -> String {
    let containers = pod.list("status.containerStatuses").iter();
    let states = containers.flat_map(|it| [it.field("state.waiting"), it.field("state.terminated")]);
    let explained = states.chain(pod.condition("PodScheduled")).find(|state| state.has("reason"));
    explained.map_or_else(
        || pod.text("status.phase").to_owned(),
        |it| format!("{} {}", it.text("reason"), it.text("message")),
    )
}

pub(super) fn interpret(report: &str, platform: SocketAddr) -> Findings {
    let has = |finding: &str| report.lines().any(|line| line == finding);
    let unreachable = || {
        let message = format!(
            "a Pod on the host cannot connect to {platform}; open that port in this machine's firewall, or forward a port to it \
             and set spec.platformAddress"
        );
        Problem::new(HostReason::PlatformUnreachable, message)
    };
    let not_enforced = || {
        let message = "the host does not enforce NetworkPolicies, so a cluster's Pods can reach all others; install a \
                       network plugin that does and annotate this ProviderConfig to check again, or set \
                       spec.allowUnisolated to serve all users anyway";
        Problem::new(HostReason::NotEnforced, message)
    };
    let no_network = failed("one probe Pod cannot connect to another; check the host's network plugin".to_owned());
    let pods_connect = if has("open") { Ok(()) } else { Err(no_network) };
    let nameservers = report.lines().filter_map(|line| line.strip_prefix("nameserver")?.trim().parse().ok());
    Findings {
        reachable: pods_connect.clone().and_then(|()| has("platform").then_some(()).ok_or_else(unreachable)),
        isolated: pods_connect.and_then(|()| (has("ingress") && has("egress")).then_some(()).ok_or_else(not_enforced)),
        nameservers: nameservers.collect(),
    }
}

fn failed(message: String) -> Problem {
    Problem::new(HostReason::ProbeFailed, message)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::strict::strict;
    use crate::translate::tests::{cluster, settings, wiring};

    #[test]
    fn each_policy_selects_its_pod() {
        for policy in policies(&cluster(), &wiring()).map(|policy| strict(Kind::NetworkPolicy, policy)) {
            let (name, variables) = (policy.text("metadata.name"), [("A", "b".to_owned())]);
            let pod = strict(Kind::Pod, pod(&cluster(), &settings(""), name, "true", &variables));
            assert_eq!(
                [policy.text("spec.podSelector.matchLabels.probe"), pod.text("metadata.labels.probe")],
                [name; 2]
            );
        }
    }

    #[test]
    fn counts_a_denied_connection_only_if_the_open_port_works() {
        let wiring = wiring();
        let check = |report: &str| {
            let Findings { reachable, isolated, .. } = interpret(report, wiring.platform);
            [reachable, isolated].map(|result| result.err().map_or(HostReason::Passed, |problem| problem.reason))
        };
        assert_eq!(check("open\nplatform\negress\ningress\n"), [HostReason::Passed; 2]);
        assert_eq!(check("open\nplatform\ningress\n"), [HostReason::Passed, HostReason::NotEnforced]);
        assert_eq!(check("open\negress\ningress\n"), [HostReason::PlatformUnreachable, HostReason::Passed]);
        assert_eq!(check("platform\negress\ningress\n"), [HostReason::ProbeFailed; 2]);
        let nameservers = interpret("nameserver 192.0.2.53\nnameserver fe80::1%eth0\n", wiring.platform).nameservers;
        assert_eq!(nameservers, [IpAddr::from([192, 0, 2, 53])]);
    }
}
