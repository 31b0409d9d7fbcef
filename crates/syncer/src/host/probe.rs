//! Checks with two short-lived Pods whether a host's Pods reach the platform, and whether it enforces NetworkPolicies.
//!
//! The target listens on three ports. The policies admit the first, deny the second at the target and deny the third at
//! the client. The first proves that a failed connection is due to a policy. Beyond the target, the client has the egress
//! rules of a cluster's Pod, under which it connects to the platform and sends a DNS query.
//!
//! Both Pods try the port for visits. The target has no egress rules, so it stands for an ingress controller.
//! If it reaches that port, [`routes`] then tries the controllers themselves.

mod findings;
mod routes;
mod waiter;

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use allotment_api::reasons::{HostCondition, HostReason};
use allotment_fields::Fields as _;
use allotment_framework::error_chain;
use allotment_machinery::json;
use allotment_machinery::json::Value;
use allotment_workloads::{Kind, Object, is_finished};
use http::Method;
use kube::ResourceExt as _;
use tracing::warn;

use super::visits;
use crate::connections::{Connection, Problem, has_passed};
use crate::host_namespace::HostNamespace;
use crate::names::VirtualCluster;
use crate::settings::Settings;
use crate::sync::Leader;
use crate::translate::namespace::{SERVICE_ACCOUNT, Wiring};
use crate::translate::network_policy::{Allowances, HostRanges, port};
use crate::translate::pod::unprivileged;
use crate::translate::scheduling::place;
use crate::views::Pod;
pub(super) use findings::interpret;
use findings::{PLATFORM_ON_NODE, failed, limit_changes, nameservers, overhead_lines};
use waiter::{Waiter, fetch, state};

const CLEANUP_RETRY_INTERVAL: Duration = Duration::from_secs(30);
/// The time in which a network plugin must apply the policies to a new Pod. A host without such a plugin takes all of it.
const POLICY_TIMEOUT: Duration = Duration::from_secs(5);
/// Replaces [`POLICY_TIMEOUT`] for a host that has passed before, so that a busy plugin does not close it to users.
const ISOLATED_POLICY_TIMEOUT: Duration = Duration::from_secs(30);
const OPEN: i64 = 8080;
const DENIED_INGRESS: i64 = 8081;
const DENIED_EGRESS: i64 = 8082;
/// The Nodes among which the probe looks for the platform's address.
const MAX_NODES: usize = 500;

/// The target's init container, which reports the name servers that the client's policy must allow, and whether it has
/// reached the port for visits. It tries only briefly, because the rest of the probe waits.
const RESOLVER: &str = "resolver";
const RESOLVER_SCRIPT: &str = r#"
busybox cat /etc/resolv.conf > /dev/termination-log || exit
[ -n "$VISIT_PORT" ] || exit 0
for attempt in 1 2 3; do
  if busybox nc -w 1 "$PLATFORM_IP" "$VISIT_PORT" < /dev/null > /dev/null 2>&1; then
    { echo; echo visits; } >> /dev/termination-log
    break
  fi
  busybox sleep 0.3 || busybox sleep 1
done
"#;
const TARGET_SCRIPT: &str = "busybox httpd -p 8081; busybox httpd -p 8082; exec busybox httpd -f -p 8080";
/// Writes one line for each finding. `nslookup` names a server once it has responded, also to a name that cannot exist.
/// A connection to the port for visits counts only once the policy applies. A plugin that refuses a denied query, instead
/// of dropping it, does the same to a Pod that it does not know yet.
const CLIENT_SCRIPT: &str = r#"
connects() { busybox nc -w 1 "$1" "$2" < /dev/null > /dev/null 2>&1; }
is_denied() { ! connects "$1" "$2"; }
resolves() { busybox nslookup -type=a -timeout=2 probe.invalid. 2> /dev/null | busybox grep -q '^Server:'; }
is_refused() { busybox nslookup -type=a -timeout=1 probe.invalid. "$1" 2>&1 | busybox grep -q refused; }
soon() {
  end=$((`busybox date +%s` + POLICY_TIMEOUT))
  until "$@"; do
    [ `busybox date +%s` -lt $end ] || return
    busybox sleep 0.3 || busybox sleep 1
  done
}
check_ingress() {
  soon is_denied "$TARGET" 8081 || return
  echo ingress
  is_refused "$TARGET" && echo rejects-new-pods
}
can_visit() { [ -n "$VISIT_PORT" ] && connects "$PLATFORM_IP" "$VISIT_PORT"; }
{
  soon connects "$PLATFORM_IP" "$PLATFORM_PORT" && echo platform &
  soon connects "$TARGET" 8080 && echo open
  check_ingress &
  soon is_denied "$TARGET" 8082 && echo egress && resolves && echo dns &
  resolves && echo early-dns &
  can_visit && soon is_denied "$TARGET" 8082 && can_visit && echo visits-open &
  busybox grep -e '^nameserver' -e '^search' /etc/resolv.conf
  echo queried
  wait
} >> /dev/termination-log
"#;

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
    let uid = leader.env.entropy.uid();
    let cluster = VirtualCluster::scratch("probe", &leader.replica.platform, &connection.config.name_any(), uid);
    let host = HostNamespace { api: &connection.api, cache: None, cluster: &cluster };
    // An interrupted probe may have left a Pod that waits for a node. The loop below retries a failure.
    _ = host.delete_scratch().await;
    let outcome = run_pods(host, &leader, &connection, &wiring, &publish).await;
    publish(Some(outcome.clone()));

    // A controller can take minutes to fail, and the host must not wait for that.
    if let (Ok(report), Some(address)) = (&outcome, wiring.visits)
        && report.lines().any(|line| line == visits::REACHED)
    {
        let findings = Box::pin(routes::check(host, &leader, &connection, address)).await;
        publish(Some(Ok(format!("{report}\n{}", findings.join("\n")))));
    }

    // The next probe stops this one, and takes over the deletion.
    while let Err(error) = host.delete_scratch().await {
        warn!(host = cluster.host, error = error_chain(&error), "failed to delete the namespace of a probe, retrying");
        tokio::time::sleep(CLEANUP_RETRY_INTERVAL).await;
    }
}

async fn run_pods(
    host: HostNamespace<'_>,
    leader: &Leader,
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
    let platform = &leader.platform;
    // A passing fault must not close a host that is in use, so its Pods get the whole timeout.
    let waiter = Waiter { host, leader, is_patient: has_passed(&connection.config, HostCondition::PlatformReachable) };
    host.ensure_access(&connection.settings, &wiring.user).await.map_err(rejected)?;
    let cluster = host.cluster;
    let settings = &connection.settings;
    host.create(Kind::NetworkPolicy, target_policy(cluster)).await.map_err(rejected)?;
    let requested =
        host.create_own_pod(platform, settings, target_pod(cluster, settings, wiring)).await.map_err(rejected)?;
    let has_started = |pod: &Object| Pod(pod).has_ip() && resolver(pod).is_none_or(|it| it.has("state.terminated"));
    let target = waiter.wait("target", has_started, publish).await?;
    if Pod(&target).phase() == "Failed" {
        return Err(exited(&target));
    }
    let address = Pod(&target).ip().parse().ok();
    let target_report = resolver(&target).map_or("", |it| it.text("state.terminated.message"));
    let nameservers = nameservers(target_report);
    let policy = client_policy(cluster, settings, &Wiring { nameservers, ..wiring.clone() }, address);
    host.create(Kind::NetworkPolicy, policy).await.map_err(rejected)?;
    let was_isolated = has_passed(&connection.config, HostCondition::NetworkIsolated);
    let timeout = if was_isolated { ISOLATED_POLICY_TIMEOUT } else { POLICY_TIMEOUT };
    let mut variables = platform_variables(wiring);
    variables.push(("POLICY_TIMEOUT", timeout.as_secs().to_string()));
    variables.push(("TARGET", Pod(&target).ip().to_owned()));
    let client = pod(cluster, settings, "client", CLIENT_SCRIPT, &variables);
    host.create_own_pod(platform, settings, client).await.map_err(rejected)?;
    let client = waiter.wait("client", is_finished, publish).await?;
    // A connection to a target that is gone fails without any policy.
    fetch(host, "target").await?;
    let end = client.list("status.containerStatuses").first().map_or(&Value::Null, |it| it.field("state.terminated"));
    if end.int("exitCode") != Some(0) {
        return Err(exited(&client));
    }
    let mut report: Vec<String> = end.text("message").lines().map(str::to_owned).collect();
    report.extend(limit_changes(&requested, &target));
    report.extend(overhead_lines(&target));
    report.extend(wiring.visits.map(|address| format!("{}{}", visits::PROBED_PORT, address.port())));
    report.extend(target_report.lines().filter(|line| *line == visits::REACHED).map(str::to_owned));
    if !report.iter().any(|line| line == "platform") && is_node(host, wiring.platform.ip()).await {
        report.push(PLATFORM_ON_NODE.to_owned());
    }
    Ok(report.join("\n"))
}

/// Returns the environment variables with the platform's address. Both of its listeners have the same IP address.
fn platform_variables(wiring: &Wiring) -> Vec<(&'static str, String)> {
    let mut variables =
        vec![("PLATFORM_IP", wiring.platform.ip().to_string()), ("PLATFORM_PORT", wiring.platform.port().to_string())];
    variables.extend(wiring.visits.map(|address| ("VISIT_PORT", address.port().to_string())));
    variables
}

fn exited(pod: &Object) -> Problem {
    failed(format!("the probe Pod failed: {}; check that spec.busyboxImage names BusyBox", state(pod)))
}

fn resolver(target: &Object) -> Option<&Value> {
    target.list("status.initContainerStatuses").iter().find(|status| status.text("name") == RESOLVER)
}

async fn is_node(host: HostNamespace<'_>, address: IpAddr) -> bool {
    let nodes = host.api.send(Method::GET, &format!("{}?limit={MAX_NODES}", Kind::Node.path("", "")), None).await;
    let mut addresses = nodes.iter().flat_map(|nodes| nodes.list("items")).flat_map(|it| it.list("status.addresses"));
    addresses.any(|it| it.text("address").parse() == Ok(address))
}

fn target_policy(cluster: &VirtualCluster) -> Value {
    let ports = [OPEN, DENIED_EGRESS].map(|number| port(number, "TCP")).to_vec();
    policy(cluster, "target", json!({"policyTypes": ["Ingress"], "ingress": [{"ports": ports}]}))
}

fn client_policy(cluster: &VirtualCluster, settings: &Settings, wiring: &Wiring, target: Option<IpAddr>) -> Value {
    let ports = [OPEN, DENIED_INGRESS].map(|number| port(number, "TCP")).to_vec();
    let mut rules = Allowances::new(settings, wiring, &HostRanges::new([].iter()), &[]).egress_beyond(target);
    rules.push(json!({"to": [{"podSelector": {}}], "ports": ports}));
    policy(cluster, "client", json!({"policyTypes": ["Egress"], "egress": rules}))
}

fn policy(cluster: &VirtualCluster, name: &str, mut spec: Value) -> Value {
    spec.set("podSelector.matchLabels.probe", name);
    let mut policy = cluster.object(name);
    policy.set("spec", spec);
    policy
}

fn target_pod(cluster: &VirtualCluster, settings: &Settings, wiring: &Wiring) -> Value {
    let mut target = pod(cluster, settings, "target", TARGET_SCRIPT, &[]);
    target
        .set("spec.initContainers", vec![container(settings, RESOLVER, RESOLVER_SCRIPT, &platform_variables(wiring))]);
    target
}

fn container(settings: &Settings, name: &str, script: &str, variables: &[(&str, String)]) -> Value {
    let env: Vec<Value> =
        variables.iter().map(|(name, value)| json!({"name": (*name), "value": (value.as_str())})).collect();
    let requests = json!({"cpu": "10m", "memory": "8Mi", "ephemeral-storage": "10Mi"});
    json!({
        "name": name,
        "image": (settings.busybox_image.as_str()),
        "command": ["busybox", "sh", "-c", script],
        "env": env,
        "resources": {"requests": requests, "limits": {"memory": "32Mi", "ephemeral-storage": "64Mi"}},
        "securityContext": (unprivileged()),
    })
}

fn pod(cluster: &VirtualCluster, settings: &Settings, name: &str, script: &str, variables: &[(&str, String)]) -> Value {
    let mut pod = cluster.object(name);
    let main = container(settings, "probe", script, variables);
    pod.set_entry("metadata.labels", "probe", name);
    let mut spec = json!({
        "serviceAccountName": SERVICE_ACCOUNT,
        "automountServiceAccountToken": false,
        "dnsPolicy": "Default",
        "restartPolicy": "Never",
        "activeDeadlineSeconds": 600_i64,
        "terminationGracePeriodSeconds": 1_i64,
        "tolerations": (settings.tolerations.clone()),
        "containers": [main],
    });
    place(&mut spec, settings);
    pod.set("spec", spec);
    pod
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::strict::strict;
    use crate::translate::tests::{cluster, settings, wiring};

    #[test]
    fn each_policy_selects_its_pod() {
        let (cluster, settings) = (cluster(), settings(""));
        let client = pod(&cluster, &settings, "client", "true", &[("A", "b".to_owned())]);
        for (policy, pod) in [
            (target_policy(&cluster), target_pod(&cluster, &settings, &wiring())),
            (client_policy(&cluster, &settings, &wiring(), Some([10, 244, 0, 5].into())), client),
        ] {
            let (policy, pod) = (strict(Kind::NetworkPolicy, policy), strict(Kind::Pod, pod));
            let labels = [policy.text("spec.podSelector.matchLabels.probe"), pod.text("metadata.labels.probe")];
            assert_eq!(labels, [policy.text("metadata.name"); 2]);
        }
    }

    #[test]
    fn ranges_of_the_operator_do_not_open_the_target() {
        let policy =
            client_policy(&cluster(), &settings("egress: [10.0.0.0/8]"), &wiring(), Some([10, 244, 0, 5].into()));
        let added = json!({"ipBlock": {"cidr": "10.0.0.0/8", "except": ["10.244.0.5/32"]}});
        assert_eq!(policy.list("spec.egress")[0].list("to").last(), Some(&added));
    }
}
