//! The catalog area: CloudProfiles, private profiles and Shoots. It shares its API group with Gardener.

use allotment_api::catalog::{GROUP, NAMESPACED_SPECIAL_FIELDS_ROLE, SPECIAL_FIELDS_ROLE};
use allotment_core::catalog::{FieldVerb, Verb};

use super::permissions::{ANY, RequiredRule};
use super::rbac::{bind_to_authenticated, cluster_role};
use super::{Area, Ownership, Roles};
use crate::admission::catalog::CatalogAdmission;
use crate::error::LandscapeError;

/// Read access to private profiles and Shoots, aggregated to `view`.
const VIEW: &str = "allotment:catalog-view";
/// Write access to private profiles and Shoots, aggregated to `edit` and `admin`.
const EDIT: &str = "allotment:catalog-edit";
/// Read access to CloudProfiles, for all authenticated users.
const PROFILES: &str = "allotment:cloudprofiles-view";

pub(super) const MANAGE_KINDS: RequiredRule =
    RequiredRule { purpose: "Manage the kinds of Gardener's API group.", groups: &[GROUP], resources: ANY, verbs: ANY };
pub(super) const REVIEW_ACCESS: RequiredRule = RequiredRule {
    purpose: "Check a user's permissions, such as to change the expiration dates and images in a private profile.",
    groups: &["authorization.k8s.io"],
    resources: &["subjectaccessreviews"],
    verbs: &["create"],
};

pub(crate) const AREA: Area = Area {
    name: "catalog",
    is_enabled: |settings| !settings.without_catalog,
    crds: allotment_core::crds::CATALOG,
    ownership: Ownership::Resources,
    conflict_error: |found| LandscapeError::ForeignCatalog { found },
    namespaces: &[],
    roles,
    defaults: None,
    permissions: &[MANAGE_KINDS, REVIEW_ACCESS],
    admission: |context| Box::new(CatalogAdmission::new(context)),
    extra_webhooks: |_| Vec::new(),
};

fn roles() -> Roles {
    let namespaced = ["namespacedcloudprofiles", "privatecloudprofiles", "shoots"];
    let read = ["get", "list", "watch"];
    let write = ["create", "delete", "deletecollection", "patch", "update"];
    let custom = [Verb::Kubernetes, Verb::MachineImages].map(Verb::as_str);
    Roles {
        cluster_roles: vec![
            cluster_role(VIEW, Some("view"), GROUP, &namespaced, &read),
            cluster_role(EDIT, Some("edit"), GROUP, &namespaced, &write),
            cluster_role(PROFILES, None, GROUP, &["cloudprofiles"], &read),
            cluster_role(SPECIAL_FIELDS_ROLE, None, GROUP, &["privatecloudprofiles"], &custom),
            cluster_role(
                NAMESPACED_SPECIAL_FIELDS_ROLE,
                None,
                GROUP,
                &["namespacedcloudprofiles"],
                &FieldVerb::NAMESPACED.map(|verb| verb.name),
            ),
        ],
        bindings: vec![bind_to_authenticated(PROFILES)],
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::areas::write_rule;

    #[test]
    fn webhook_rules_match_only_catalog_resources() {
        let resources = [
            "cloudprofiles",
            "cloudprofiles/*",
            "privatecloudprofiles",
            "privatecloudprofiles/*",
            "namespacedcloudprofiles",
            "namespacedcloudprofiles/*",
            "shoots",
            "shoots/*",
        ];
        assert_eq!(AREA.webhook_rules(), [write_rule(&[GROUP], &resources)]);
    }
}
