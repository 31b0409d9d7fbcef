//! Decides the condition `Freedoms`, for which the access of other people waits
//! (docs/adr/virtual-clusters.md#the-owners-host).

use allotment_api::hosts::{Freedom, HostConfig, HostConfigSpec, OwnerSettings};
use allotment_api::nodes::{Mount, NodePool};
use allotment_api::reasons::{HostCondition, HostReason, NodeCondition, NodeReason};
use allotment_core::nodes::mounts::is_hosted;
use allotment_core::nodes::registry;
use allotment_machinery::sync::IgnorePoison as _;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::ResourceExt as _;

use super::Hosts;
use super::node_pool::has_served_owner;

/// The desired condition. It is true unless the reason is `Withdrawing`.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Freedoms {
    pub(super) reason: HostReason,
    pub(super) message: String,
}

/// The freedoms that a host was last found to have, with nothing left to withdraw.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Confirmed {
    uid: Option<String>,
    generation: i64,
    owner: OwnerSettings,
}

impl Confirmed {
    fn of(config: &HostConfig) -> Self {
        // A host without `spec.owner` withdraws every freedom that its nodes have had.
        let opened = OwnerSettings { serves_tenants: true, ..OwnerSettings::default() };
        let owner = config.spec.owner.clone().unwrap_or(opened);
        Confirmed { uid: config.uid(), generation: config.metadata.generation.unwrap_or_default(), owner }
    }

    /// Returns whether a change of another field needs no new pass. With two changes of the spec, the first may have
    /// widened the freedoms.
    fn covers(&self, desired: &Confirmed) -> bool {
        let is_recent = self.uid == desired.uid && self.generation + 1 >= desired.generation;
        is_recent && self.owner == desired.owner
    }
}

impl Hosts {
    /// Returns the condition of a host, if it needs one.
    pub(super) fn freedoms(&self, config: &HostConfig) -> Option<Freedoms> {
        let has_owners_nodes = self.pools_of(config).iter().any(|pool| has_served_owner(pool));
        let find_outdated = || self.find_outdated_objects(config).or_else(|| self.find_outdated_nodes(config));
        let name = config.name_any();
        let confirmed = self.state.lock().ignore_poison().hosts.get(&name).and_then(|host| host.confirmed.clone());

        let freedoms = decide(config, has_owners_nodes, confirmed.as_ref(), find_outdated);

        let is_settled = freedoms.as_ref().is_some_and(|it| it.reason != HostReason::Withdrawing);
        if let Some(host) = self.state.lock().ignore_poison().hosts.get_mut(&name) {
            host.confirmed = is_settled.then(|| Confirmed::of(config));
        }
        freedoms
    }

    fn find_outdated_objects(&self, config: &HostConfig) -> Option<String> {
        let state = self.state.lock().ignore_poison();
        let running = state.hosts.get(&config.name_any()).and_then(|host| host.syncer.as_ref());
        // While the host is not connected, the syncer of an earlier spec keeps running.
        let current = running.filter(|running| {
            running.inputs.spec.owner == config.spec.owner && running.inputs.had_owner == config.spec.owner.is_none()
        });
        let syncer = current.map(|running| running.syncer.clone());
        drop(state);
        match syncer {
            Some(syncer) => syncer.find_outdated(),
            None => Some("the host is not connected".to_owned()),
        }
    }

    fn find_outdated_nodes(&self, config: &HostConfig) -> Option<String> {
        let pools = self.pools_of(config);
        let permitted = self.requested_mounts(&self.all_configs()).unwrap_or_default();
        let pool = pools.iter().find(|pool| !has_applied(pool, &config.spec, &permitted))?;
        Some(format!("the nodes of NodePool {} are being updated; see its conditions", pool.name_any()))
    }
}

/// Decides the condition. `find_outdated` describes something that may still have a withdrawn freedom.
fn decide(
    config: &HostConfig,
    has_owners_nodes: bool,
    confirmed: Option<&Confirmed>,
    find_outdated: impl FnOnce() -> Option<String>,
) -> Option<Freedoms> {
    let mut conditions = config.status.iter().flat_map(|status| &status.conditions);
    let previous = conditions.find(|condition| condition.type_ == HostCondition::Freedoms.as_str());
    if config.spec.owner.is_none() && !has_owners_nodes && previous.is_none() {
        return None;
    }

    let desired = Confirmed::of(config);
    let settled = describe(&desired.owner);
    let is_reported = previous.is_some_and(|previous| reports(previous, &settled, config));
    let is_confirmed = is_reported || confirmed.is_some_and(|confirmed| confirmed.covers(&desired));
    if config.spec.serves_only_owner() || is_confirmed {
        return Some(settled);
    }
    let Some(outdated) = find_outdated() else { return Some(settled) };
    let message = format!("other people get no new access until the withdrawal has taken effect: {outdated}");
    Some(Freedoms { reason: HostReason::Withdrawing, message })
}

fn describe(owner: &OwnerSettings) -> Freedoms {
    if !owner.serves_tenants {
        let message = "the host serves only the machine's owner, and its clusters have every freedom".to_owned();
        return Freedoms { reason: HostReason::OwnerOnly, message };
    }
    let kept: Vec<&str> = Freedom::ALL.iter().filter(|it| owner.allows(**it)).map(|it| it.as_str()).collect();
    // The message does not say whom the host serves, because a failed check can limit it to administrators.
    let message = if kept.is_empty() {
        "the host's clusters have none of the owner's freedoms".to_owned()
    } else {
        format!("the host's clusters have the owner's freedoms {}", kept.join(", "))
    };
    Freedoms { reason: HostReason::ServesTenants, message }
}

/// Returns whether the stored condition has settled this generation, so that a restart needs no new pass.
fn reports(previous: &Condition, settled: &Freedoms, config: &HostConfig) -> bool {
    previous.observed_generation == config.metadata.generation && previous.reason == settled.reason.as_str()
}

/// Returns whether the local nodes of a pool have no freedom that the host has withdrawn. `permitted` are the mounts
/// of the hosts that still allow theirs.
fn has_applied(pool: &NodePool, host: &HostConfigSpec, permitted: &[Mount]) -> bool {
    let Some(local) = &pool.spec.template.source.local else { return true };
    let Some(status) = &pool.status else { return false };
    // A blocked pool lacks the condition, because it has not observed its machines.
    let attached = status.conditions.iter().find(|it| it.type_ == NodeCondition::MountsAttached.as_str());
    // A mount leaves the spec only after its last Pod, so the failure of a mount gives no Pod a withdrawn directory.
    let is_observed = attached.is_some_and(|it| it.status == "True" || it.reason == NodeReason::MountFailed.as_str());
    // No virtual cluster reaches the mounts of the pool's own request.
    let has_mounts = !is_observed || local.mounts.iter().any(|mount| is_hosted(mount) && !permitted.contains(mount));
    status.observed_generation == pool.metadata.generation
        && (host.allows(Freedom::Machine) || (!local.reach_machine && local.machine_firewall.is_some()))
        && (host.allows(Freedom::NodePorts) || !local.publish_node_ports)
        && (host.allows(Freedom::Mounts) || !has_mounts)
        && (host.allows(Freedom::Registry) || !registry::is_enabled(pool))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, from_value, json};

    use super::*;

    fn condition(kind: &str, status: &str, reason: &str, message: &str) -> Value {
        json!({"type": kind, "status": status, "reason": reason, "message": message, "observedGeneration": 5,
            "lastTransitionTime": "2027-01-01T00:00:00Z"})
    }

    fn host(owner: &Value, generation: i64, previous: Option<&Freedoms>) -> HostConfig {
        let conditions =
            Vec::from_iter(previous.map(|it| condition("Freedoms", "True", it.reason.as_str(), &it.message)));
        let spec = json!({"providerRef": "virtual", "host": {}, "owner": owner});
        from_value(json!({"metadata": {"generation": generation}, "spec": spec, "status": {"conditions": conditions}}))
            .unwrap()
    }

    #[test]
    fn condition_waits_only_after_the_freedoms_may_have_changed() {
        use HostReason::{OwnerOnly, ServesTenants, Withdrawing};
        let opened = json!({"servesTenants": true});
        let with_mounts = json!({"servesTenants": true, "keep": ["mounts"]});
        let reported = Freedoms { reason: ServesTenants, message: "any words".to_owned() };
        let confirmed = Confirmed::of(&host(&with_mounts, 5, None));
        for (owner, generation, previous, while_outdated, afterwards) in [
            (&Value::Null, 5, None, None, None),
            (&json!({}), 5, None, Some(OwnerOnly), Some(OwnerOnly)),
            (&opened, 5, None, Some(Withdrawing), Some(ServesTenants)),
            (&opened, 6, Some(&reported), Some(Withdrawing), Some(ServesTenants)),
            (&with_mounts, 6, Some(&reported), Some(ServesTenants), Some(ServesTenants)),
            (&with_mounts, 7, Some(&reported), Some(Withdrawing), Some(ServesTenants)),
            (&Value::Null, 6, Some(&reported), Some(Withdrawing), Some(ServesTenants)),
        ] {
            let config = host(owner, generation, previous);
            let reason = |outdated: Option<String>| {
                decide(&config, false, previous.map(|_| &confirmed), || outdated).map(|it| it.reason)
            };
            assert_eq!(reason(Some("a Pod".to_owned())), while_outdated, "{owner} in generation {generation}");
            assert_eq!(reason(None), afterwards, "{owner} in generation {generation}");
        }

        // After a restart, only the stored condition is known.
        for (generation, expected) in [(5, ServesTenants), (6, Withdrawing)] {
            let config = host(&with_mounts, generation, Some(&reported));
            assert_eq!(decide(&config, false, None, || Some("a Pod".to_owned())).map(|it| it.reason), Some(expected));
        }

        let on_owners_nodes = decide(&host(&Value::Null, 1, None), true, None, || Some("a pool".to_owned()));
        assert_eq!(on_owners_nodes.map(|it| it.reason), Some(Withdrawing));
    }

    #[test]
    fn nodes_must_have_observed_a_spec_without_the_withdrawn_freedoms() {
        let spec = host(&json!({"servesTenants": true, "keep": ["node-ports"]}), 1, None).spec;
        let mounted = |path: &str| json!({"machineFirewall": {}, "mounts": [{"directory": "/a", "path": path}]});
        let permitted = [Mount::new("/a", "/mnt/allot/other/a")];
        for (local, observed, attached, expected) in [
            (json!({"machineFirewall": {}, "publishNodePorts": true}), 2, "True", true),
            (json!({"machineFirewall": {}}), 1, "True", false),
            (json!({"machineFirewall": {}}), 2, "WaitingForNodes", false),
            (mounted("/mnt/allot/other/a"), 2, "MountFailed", true),
            (mounted("/mnt/allot/dev/a"), 2, "MountFailed", false),
            (json!({}), 2, "True", false),
            (json!({"machineFirewall": {}, "reachMachine": true}), 2, "True", false),
            (json!({"machineFirewall": {}}), 2, "", false),
            (mounted("/mnt/allot/dev/a"), 2, "True", false),
            (mounted("/mnt/allot/other/a"), 2, "True", true),
            (mounted("/a"), 2, "True", true),
        ] {
            let mut status = json!({"observedGeneration": observed});
            if !attached.is_empty() {
                let value = if attached == "True" { "True" } else { "False" };
                status["conditions"] = json!([condition("MountsAttached", value, attached, "")]);
            }
            let pool = json!({"metadata": {"generation": 2}, "status": status,
                "spec": {"controlPlane": "a", "source": {"local": local}}});
            let is_applied = has_applied(&from_value(pool).unwrap(), &spec, &permitted);
            assert_eq!(is_applied, expected, "{local} {observed} {attached}");
        }
    }
}
