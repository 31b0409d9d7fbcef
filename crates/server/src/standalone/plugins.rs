//! Maps the names of kube-apiserver's admission plugins to the server's components.

use std::collections::BTreeSet;

use allotment_apiserver::server::Component;

const OPTIONAL: [(&str, Component); 7] = [
    ("LimitRanger", Component::LimitRanger),
    ("NamespaceLifecycle", Component::NamespaceLifecycle),
    ("PodSecurity", Component::PodSecurity),
    ("Priority", Component::Priority),
    ("ResourceQuota", Component::ResourceQuota),
    ("RuntimeClass", Component::RuntimeClass),
    ("ServiceAccount", Component::ServiceAccount),
];

/// The plugins that cannot be disabled.
const PERMANENT: &[&str] = &[
    "AlwaysAdmit",
    "CertificateApproval",
    "CertificateSigning",
    "CertificateSubjectRestriction",
    "DefaultTolerationSeconds",
    "MutatingAdmissionPolicy",
    "MutatingAdmissionWebhook",
    "TaintNodesByCondition",
    "ValidatingAdmissionPolicy",
    "ValidatingAdmissionWebhook",
];

/// The other plugins of Kubernetes 1.36. Disabling them changes nothing.
const MISSING: &[&str] = &[
    "AlwaysDeny",
    "AlwaysPullImages",
    "ClusterTrustBundleAttest",
    "DefaultIngressClass",
    "DefaultStorageClass",
    "DenyServiceExternalIPs",
    "EventRateLimit",
    "ExtendedResourceToleration",
    "ImagePolicyWebhook",
    "JobValidation",
    "LimitPodHardAntiAffinityTopology",
    "NamespaceAutoProvision",
    "NamespaceExists",
    "NodeDeclaredFeatureValidator",
    "NodeRestriction",
    "OwnerReferencesPermissionEnforcement",
    "PersistentVolumeClaimResize",
    "PodGroupProtection",
    "PodGroupWorkloadExists",
    "PodNodeSelector",
    "PodResizeValidator",
    "PodTolerationRestriction",
    "PodTopologyLabels",
    "StorageObjectInUseProtection",
];

/// Returns the components to disable. Fails if the server cannot do what a flag asks for.
pub fn disabled(enable: &[String], disable: &[String]) -> Result<BTreeSet<Component>, String> {
    let optional = |name: &str| OPTIONAL.iter().find(|(known, _)| *known == name).map(|(_, component)| *component);
    for (flag, names, impossible, reason) in [
        ("--enable-admission-plugins", enable, MISSING, "is not implemented"),
        ("--disable-admission-plugins", disable, PERMANENT, "cannot be disabled"),
    ] {
        for name in names.iter().map(String::as_str).filter(|name| !name.is_empty()) {
            // The templates enable it. It limits what the Node authorizer grants, and that authorizer grants nothing here.
            if name == "NodeRestriction" && impossible.contains(&name) {
                tracing::warn!("{flag}: ignoring {name}; nodes have only the permissions that RBAC gives them");
            } else if impossible.contains(&name) {
                return Err(format!("{flag}: {name} {reason}; remove it, or use kube-apiserver for this test"));
            }
            if optional(name).is_none() && !PERMANENT.contains(&name) && !MISSING.contains(&name) {
                return Err(format!("{flag}: {name} is not an admission plugin of Kubernetes 1.36"));
            }
        }
    }
    match enable.iter().find(|name| !name.is_empty() && disable.contains(name)) {
        Some(name) => Err(format!("{name} is in both --enable-admission-plugins and --disable-admission-plugins")),
        None => Ok(disable.iter().filter_map(|name| optional(name)).collect()),
    }
}
