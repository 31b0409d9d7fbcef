//! The RBAC rules that the controllers need on an external API server, apart from those of one area.
//!
//! The startup check reads these rules and each area's, and `cargo xtask fix` writes them to the manifests and the chart.

/// One RBAC rule of the controllers' ServiceAccount.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct RequiredRule {
    /// The reason for the rule, which becomes a comment in the manifests.
    pub(crate) purpose: &'static str,
    pub(crate) groups: &'static [&'static str],
    pub(crate) resources: &'static [&'static str],
    pub(crate) verbs: &'static [&'static str],
}

pub(super) const ANY: &[&str] = &["*"];
/// The verbs for objects that a controller applies and does not watch.
const APPLY: &[&str] = &["get", "create", "patch", "delete"];
pub(super) const WATCH_AND_APPLY: &[&str] = &["get", "list", "watch", "create", "patch", "delete"];
pub(super) const WATCH_AND_WRITE: &[&str] = &["get", "list", "watch", "create", "update", "patch", "delete"];

/// Rules that are always required in all namespaces.
pub(crate) const CLUSTER_RULES: &[RequiredRule] = &[
    RequiredRule {
        purpose: "Create the platform's namespaces, and read the labels that AccessPolicies and Purposes select.",
        groups: &[""],
        resources: &["namespaces"],
        verbs: &["get", "list", "watch", "create"],
    },
    RequiredRule {
        purpose: "Store credentials for AccessRequests in their namespaces, and control plane records in allot-planes.",
        groups: &[""],
        resources: &["secrets"],
        verbs: WATCH_AND_WRITE,
    },
    RequiredRule {
        purpose: "Record Events.",
        groups: &[""],
        resources: &["events"],
        verbs: &["get", "create", "patch"],
    },
    RequiredRule {
        purpose: "Create the provider and catalog roles. Providers get permissions that the platform lacks, such as\n\
                  full access to their API group, which requires bind and escalate.",
        groups: &["rbac.authorization.k8s.io"],
        resources: &["roles", "rolebindings", "clusterroles", "clusterrolebindings"],
        verbs: &["get", "create", "patch", "delete", "bind", "escalate"],
    },
    RequiredRule {
        purpose: "Find the Secrets that external providers' ProviderConfigs reference.",
        groups: ANY,
        resources: &["providerconfigs"],
        verbs: &["get", "list", "watch"],
    },
    RequiredRule {
        purpose: "Install the CRDs.",
        groups: &["apiextensions.k8s.io"],
        resources: &["customresourcedefinitions"],
        verbs: &["get", "list", "watch", "create", "patch"],
    },
    RequiredRule {
        purpose: "Detect aggregated API servers that serve the same kinds.",
        groups: &["apiregistration.k8s.io"],
        resources: &["apiservices"],
        verbs: &["list"],
    },
    RequiredRule {
        purpose: "Register the admission webhooks.",
        groups: &["admissionregistration.k8s.io"],
        resources: &["mutatingwebhookconfigurations", "validatingwebhookconfigurations"],
        verbs: &["get", "list", "watch", "create", "patch"],
    },
];

/// Rules that the manifests grant, but that startup does not require. Earlier manifests lack them.
#[cfg(test)]
pub(super) const METRICS_RULES: &[RequiredRule] = &[
    RequiredRule {
        purpose: "Authenticate logins and requests for /metrics. The controllers also start without this rule and the next.",
        groups: &["authentication.k8s.io"],
        resources: &["tokenreviews"],
        verbs: &["create"],
    },
    RequiredRule {
        purpose: "Authorize requests for /metrics.",
        groups: &["authorization.k8s.io"],
        resources: &["subjectaccessreviews"],
        verbs: &["create"],
    },
];

/// Rules that are always required in the system namespace, where a RoleBinding is sufficient.
pub(crate) const SYSTEM_NAMESPACE_RULES: &[RequiredRule] = &[
    RequiredRule {
        purpose: "Store the initialization marker, the usage report and the providers' connection details.",
        groups: &[""],
        resources: &["configmaps"],
        verbs: APPLY,
    },
    RequiredRule {
        purpose: "Run leader election and watch provider heartbeats.",
        groups: &["coordination.k8s.io"],
        resources: &["leases"],
        verbs: WATCH_AND_WRITE,
    },
    RequiredRule { purpose: "Run provider images.", groups: &["apps"], resources: &["deployments"], verbs: APPLY },
    RequiredRule {
        purpose: "Give each provider an identity.",
        groups: &[""],
        resources: &["serviceaccounts"],
        verbs: APPLY,
    },
];

/// A rule that the tenancy and control plane areas share.
pub(super) const SERVICES_AND_CONFIG_MAPS: RequiredRule = RequiredRule {
    purpose: "Manage the Services and ConfigMaps of control planes, and watch the configuration of Shoot placement.",
    groups: &[""],
    resources: &["services", "configmaps"],
    verbs: WATCH_AND_APPLY,
};
