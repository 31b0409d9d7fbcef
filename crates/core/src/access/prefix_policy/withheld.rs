//! Withholds two writes that the usual ceilings allow, but that reach other tenants on an upstream cluster.
//!
//! A ceiling cannot do this. A Role in a namespace also covers the Namespace and its labels, and the same Purpose serves
//! logical clusters, which run no Pods and call no tenant's conversion webhook.

use allotment_api::requests::Cluster;
use serde_json::{Value, json};

use super::ANY;
use crate::metadata::annotation;
use crate::requests::RequestIndex;

/// The annotation of a Purpose that says whether its tenants are denied CRDs outside the API groups that they own.
pub const DENY_PREFIXED_CRDS: &str = "allotment.dev/deny-prefixed-crds";
/// The annotation of a Purpose that says whether its tenants are denied the choice of their Pod Security level.
pub const DENY_POD_SECURITY_LABELS: &str = "allotment.dev/deny-pod-security-labels";

const ENFORCE: &str = "pod-security.kubernetes.io/enforce";
const ENFORCE_VERSION: &str = "pod-security.kubernetes.io/enforce-version";

/// A CEL expression that is true for the write of a Namespace, also through a subresource.
pub(super) const IS_NAMESPACE: &str = "request.resource.group == '' && request.resource.resource == 'namespaces'";

/// The writes that a Cluster's tenants are denied.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(in crate::access) struct Withheld {
    pub(super) prefixed_crds: bool,
    pub(super) pod_security_labels: bool,
}

impl Withheld {
    /// Reads the Cluster's Purposes. A deleted one withholds both.
    pub(in crate::access) fn of(index: &RequestIndex, cluster: &Cluster) -> Self {
        let mut withheld = Withheld { prefixed_crds: false, pod_security_labels: cluster.spec.purposes.is_empty() };
        for name in &cluster.spec.purposes {
            let Some(purpose) = index.purposes.get(name) else {
                return Withheld { prefixed_crds: true, pod_security_labels: true };
            };

            // A ceiling must name CRDs to allow them, but any ceiling for a tenant's own namespaces can allow the labels.
            withheld.prefixed_crds |= annotation(&purpose.metadata, DENY_PREFIXED_CRDS) == Some("true");
            withheld.pod_security_labels |= annotation(&purpose.metadata, DENY_POD_SECURITY_LABELS) != Some("false");
        }
        withheld
    }
}

/// Returns the validation for CRDs. An existing CRD can be deleted, and applied again without a change.
pub(super) fn crd_validation(has_groups: bool) -> Value {
    let is_owned = if has_groups { " || variables.reach in ['own', 'all']" } else { "" };
    let expression = format!(
        "variables.prefix in ['', '{ANY}'] || request.resource.group != 'apiextensions.k8s.io' \
         || request.operation == 'DELETE' || (oldObject != null && object.spec == oldObject.spec){is_owned}"
    );
    let message = format!(
        "this cluster is shared: its tenants write CRDs only in the API groups that they own; list the group in \
         spec.apiGroups of the ClusterRequest, request a dedicated cluster, or ask an administrator about the \
         Purpose's annotation {DENY_PREFIXED_CRDS}"
    );
    json!({"expression": expression, "reason": "Forbidden", "message": message})
}

/// Returns the validation for Pod Security. `tenant` is an expression that is empty unless a tenant owns the Namespace.
///
/// It applies to every caller, because a tenant can bind its roles to any user.
pub(super) fn pod_security_validation(tenant: &str) -> Value {
    let expression = format!(
        "!({IS_NAMESPACE}) || request.operation == 'DELETE' || (({}) && ({})) \
         || (variables.prefix == '{ANY}' && (({tenant}) == '' \
         || authorizer.group('').resource('namespaces').check('update').allowed()))",
        is_kept_or(ENFORCE, "restricted"),
        is_kept_or(ENFORCE_VERSION, "latest"),
    );
    let message = format!(
        "this cluster is shared: its tenants can set {ENFORCE} only to restricted, and its version only to latest; \
         leave these labels as they are, or ask an administrator to set them, or about the Purpose's annotation \
         {DENY_POD_SECURITY_LABELS}"
    );
    json!({"expression": expression, "reason": "Forbidden", "message": message})
}

/// Returns an expression that is true if a label stays as it is, or gets its strictest value.
fn is_kept_or(key: &str, strictest: &str) -> String {
    let read = |object: &str| {
        format!(
            "({object} != null && has({object}.metadata.labels) && '{key}' in {object}.metadata.labels \
             ? string({object}.metadata.labels['{key}']) : '')"
        )
    };
    format!("{} in [{}, '{strictest}']", read("object"), read("oldObject"))
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::requests::Object;

    #[test]
    fn one_purpose_is_enough_to_withhold() {
        let mut index = RequestIndex::new();
        for (name, annotations) in [
            ("deny", json!({DENY_PREFIXED_CRDS: "true", DENY_POD_SECURITY_LABELS: "true"})),
            ("allow", json!({DENY_PREFIXED_CRDS: "false", DENY_POD_SECURITY_LABELS: "false"})),
            ("unset", json!({})),
        ] {
            let purpose = json!({"metadata": {"name": name, "annotations": annotations}, "spec": {}});
            index.apply(Object::Purpose(Arc::new(serde_json::from_value(purpose).expect("a Purpose"))));
        }
        for (purposes, prefixed_crds, pod_security_labels) in [
            ("", false, true),
            ("unset", false, true),
            ("allow", false, false),
            ("allow unset", false, true),
            ("allow deny", true, true),
            ("allow deleted", true, true),
        ] {
            let mut cluster = Cluster::new("c", Default::default());
            cluster.spec.purposes = purposes.split_whitespace().map(str::to_owned).collect();
            assert_eq!(Withheld::of(&index, &cluster), Withheld { prefixed_crds, pod_security_labels }, "{purposes}");
        }
    }
}
