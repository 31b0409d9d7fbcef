//! Resources of the coordination, RBAC, apiextensions, admissionregistration and events API groups.

use allotment_store::Resource;

use super::{ResourceSpec, resource, status, with_rules};
use crate::builtin::admissionregistration::{self as admission, GROUP};
use crate::builtin::core::account::Lease;
use crate::builtin::core::event::EventsV1Event;
use crate::builtin::rbac::{Binding, Role};
use crate::crd::CrdStrategy;
use crate::registry::Subresources;

const EVENTS_V1_FIELDS: &[&str] = &[
    "reason",
    "regarding.kind",
    "regarding.namespace",
    "regarding.name",
    "regarding.uid",
    "regarding.apiVersion",
    "regarding.resourceVersion",
    "regarding.fieldPath",
    "reportingController",
    "type",
];

pub(super) fn resources() -> Vec<ResourceSpec> {
    control_plane().into_iter().chain(admission()).collect()
}

fn admission() -> Vec<ResourceSpec> {
    let resource = |plural: &'static str, rules, subresources| ResourceSpec {
        namespaced: false,
        categories: &["api-extensions"],
        subresources,
        ..with_rules(GROUP, plural, rules)
    };
    let none = Subresources::default;
    vec![
        resource("mutatingadmissionpolicies", admission::MUTATING_POLICY, none()),
        resource("mutatingadmissionpolicybindings", admission::MUTATING_BINDING, none()),
        resource("mutatingwebhookconfigurations", admission::MUTATING_WEBHOOKS, none()),
        resource("validatingadmissionpolicies", admission::VALIDATING_POLICY, status()),
        resource("validatingadmissionpolicybindings", admission::VALIDATING_BINDING, none()),
        resource("validatingwebhookconfigurations", admission::VALIDATING_WEBHOOKS, none()),
    ]
}

fn control_plane() -> Vec<ResourceSpec> {
    let rbac = "rbac.authorization.k8s.io";
    vec![
        ResourceSpec {
            short_names: &["ev"],
            selectable: EVENTS_V1_FIELDS,
            stored_as: Some(Resource::new("events", "")),
            ..resource("events.k8s.io", "events/v1.Event", "events", EventsV1Event)
        },
        ResourceSpec { ..resource("coordination.k8s.io", "coordination/v1.Lease", "leases", Lease) },
        resource(rbac, "rbac/v1.Role", "roles", Role { namespaced: true }),
        ResourceSpec { ..resource(rbac, "rbac/v1.RoleBinding", "rolebindings", Binding { namespaced: true }) },
        ResourceSpec {
            namespaced: false,
            ..resource(rbac, "rbac/v1.ClusterRole", "clusterroles", Role { namespaced: false })
        },
        ResourceSpec {
            namespaced: false,
            ..resource(rbac, "rbac/v1.ClusterRoleBinding", "clusterrolebindings", Binding { namespaced: false })
        },
        ResourceSpec {
            namespaced: false,
            short_names: &["crd", "crds"],
            categories: &["api-extensions"],
            subresources: status(),
            ..resource(
                "apiextensions.k8s.io",
                "apiextensions/v1.CustomResourceDefinition",
                "customresourcedefinitions",
                CrdStrategy,
            )
        },
    ]
}
