//! The defaults of an owner's host, and the wording of its messages.

use allotment_api::hosts::{Freedom, HostConfigSpec, OwnerSettings};
use allotment_core::requests::OPENED_HOST_PORTS;
use allotment_machinery::json::Map;

use super::Settings;

/// The entries whose use the platform reports, with amounts that no cluster reaches. A ResourceQuota measures only what
/// it limits.
const MEASURED: [(&str, &str); 4] =
    [("pods", "1M"), ("requests.cpu", "1M"), ("requests.memory", "1Pi"), ("requests.storage", "1Pi")];

/// Returns whether the platform reports the use of a quota's entry for every cluster.
pub(crate) fn is_measured(entry: &str) -> bool {
    MEASURED.iter().any(|(measured, _)| *measured == entry)
}

/// The reader of the rejections, warnings and Events in a host's clusters.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Audience {
    /// The owner of the platform's machine, who can change the host.
    Owner,
    /// A user who must ask someone else to change the host.
    Tenant,
}

impl Audience {
    pub(crate) fn of(owner: Option<&OwnerSettings>) -> Self {
        if owner.is_some_and(|owner| !owner.serves_tenants) { Audience::Owner } else { Audience::Tenant }
    }

    /// Returns the instruction to get an action done that changes the host, such as "run `allot quota`".
    pub(crate) fn ask(self, action: &str) -> String {
        match self {
            Audience::Owner => action.to_owned(),
            Audience::Tenant => format!("ask an administrator to {action}"),
        }
    }

    /// Returns the clause that offers such an action.
    pub(crate) fn can(self, action: &str) -> String {
        match self {
            Audience::Owner => format!("you can {action}"),
            Audience::Tenant => format!("an administrator can {action}"),
        }
    }

    /// Completes the rejection of something that a cluster can do only with a node of its own.
    pub(crate) fn needs_node(self, rejection: &str) -> String {
        match self {
            Audience::Owner => {
                format!("{rejection}; a cluster with its own node allows this: `allot create cluster NAME --nodes 1`")
            }
            // A tenant may not use local nodes.
            Audience::Tenant => rejection.to_owned(),
        }
    }
}

impl Settings {
    pub(crate) fn audience(&self) -> Audience {
        Audience::of(self.owner.as_ref())
    }

    /// Returns whether the host serves tenants on nodes that have served the machine's owner.
    pub(crate) fn is_opened(&self) -> bool {
        self.owner.as_ref().map_or(self.had_owner, |owner| owner.serves_tenants)
    }

    /// Returns `spec.hard` of the cluster's ResourceQuota on the host.
    pub(crate) fn quota_on_host(&self) -> Map {
        let mut hard = self.quota.clone();
        for (entry, unreachable) in MEASURED {
            if !hard.contains_key(entry) {
                hard.insert(entry, unreachable);
            }
        }
        hard
    }

    /// Replaces the defaults that protect tenants from each other. The amounts that `spec` sets remain.
    pub(super) fn with_owner_defaults(mut self, spec: &HostConfigSpec) -> Self {
        if spec.allows(Freedom::NoQuota) {
            self.quota.retain(|entry, _| spec.quota.contains_key(entry));
            // The host rejects a container without a limit if the quota counts that limit.
            let is_counted = |resource: &str| spec.quota.contains_key(&format!("limits.{resource}"));
            self.default_limits
                .retain(|resource, _| spec.default_limits.contains_key(resource) || is_counted(resource));
        } else if spec.owner.is_some() {
            for (entry, amount) in OPENED_HOST_PORTS {
                if !spec.quota.contains_key(entry) {
                    self.quota.insert(entry, amount);
                }
            }
        }
        self
    }
}

#[cfg(test)]
mod tests {
    use allotment_api::tenancy::Quota;
    use allotment_machinery::json::Value;

    use crate::translate::tests::{parse, settings};

    #[test]
    fn owner_gets_only_the_quota_and_the_limits_that_are_set() {
        let unlimited = settings("owner: {}");
        assert!(unlimited.quota.is_empty() && unlimited.default_limits.is_empty());
        assert!(unlimited.quota_on_host().contains_key("pods"), "the host must still measure the Pods");

        let limited = settings("owner: {}, quota: {pods: 3, limits.memory: 8Gi}, defaultLimits: {cpu: 1}");
        assert_eq!(Value::from(limited.quota.clone()), parse("{pods: '3', limits.memory: 8Gi}"));
        assert_eq!(Value::from(limited.default_limits.clone()), parse("{cpu: '1', memory: 512Mi}"));
        assert_eq!(limited.quota_on_host().get("pods"), limited.quota.get("pods"));

        let own: Quota = serde_json::from_str(r#"{"cpu": "2"}"#).unwrap();
        assert_eq!(Value::from(unlimited.with_quota(&own).quota), parse("{requests.cpu: 2500m}"));
    }

    #[test]
    fn tenants_get_the_usual_quota_and_a_few_ports() {
        let opened = settings("owner: {servesTenants: true}, quota: {services.nodeports: 0}");
        assert_eq!(opened.limit("pods"), Some(50));
        assert_eq!(opened.limit("services.loadbalancers"), Some(4));
        assert_eq!(opened.limit("services.nodeports"), Some(0));
        assert!(opened.default_limits.contains_key("memory"));
        assert_eq!(settings("owner: {servesTenants: true, keep: [no-quota]}").limit("pods"), None);
    }
}
