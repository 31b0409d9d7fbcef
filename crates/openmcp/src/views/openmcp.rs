//! Views of the kinds of `clusters.openmcp.cloud`.

use allotment_core::write::ObjectKey;
use allotment_fields::Fields as _;
use allotment_machinery::duration::Duration;
use jiff::{SignedDuration, Timestamp};
use kube::api::DynamicObject;
use serde_json::Value;

use super::metadata::{annotation, label, sibling};
use super::{AccessSpec, Cause, Condition, Status};
use crate::names::{CONTROL_PLANE_CONTROLLER, MANAGED_BY_LABEL, PROFILE_LABEL, PROVIDER_LABEL, REQUEST_ANNOTATION};

/// A ClusterProfile.
#[derive(Clone, Copy)]
pub(crate) struct Profile<'a>(pub(crate) &'a DynamicObject);

impl<'a> Profile<'a> {
    pub(crate) fn provider(self) -> &'a str {
        self.0.data.text("spec.providerRef.name")
    }
}

/// A Cluster.
#[derive(Clone, Copy)]
pub(crate) struct Cluster<'a>(pub(crate) &'a DynamicObject);

impl<'a> Cluster<'a> {
    pub(crate) fn profile(self) -> &'a str {
        self.0.data.text("spec.profile")
    }

    pub(crate) fn version(self) -> &'a str {
        self.0.data.text("spec.kubernetes.version")
    }

    pub(crate) fn is_shared(self) -> bool {
        self.0.data.text("spec.tenancy") == "Shared"
    }

    pub(crate) fn has_cluster_configs(self) -> bool {
        !self.0.data.list("spec.clusterConfigs").is_empty()
    }

    pub(crate) fn endpoints(self) -> &'a Value {
        self.0.data.field("status.endpoints")
    }

    /// Returns `namespace/name` of the native request, once that has been granted.
    pub(crate) fn recorded_request(self) -> Option<&'a str> {
        annotation(self.0, REQUEST_ANNOTATION)
    }
}

/// An AccessRequest.
#[derive(Clone, Copy)]
pub(crate) struct Access<'a>(pub(crate) &'a DynamicObject);

impl<'a> Access<'a> {
    pub(crate) fn spec(self) -> AccessSpec<'a> {
        AccessSpec(self.0.data.field("spec"))
    }

    pub(crate) fn phase(self) -> &'a str {
        self.0.data.text("status.phase")
    }

    /// Returns why the request is denied, if a ControlPlane has caused it.
    pub(crate) fn control_plane_denial(self) -> Option<Cause<'a>> {
        if self.phase() != "Denied" || label(self.0, MANAGED_BY_LABEL) != Some(CONTROL_PLANE_CONTROLLER) {
            return None;
        }
        Status(self.0).condition("Ready").map(Condition::cause)
    }

    /// Returns whether the request has the two labels with which openmcp-operator assigns it to `provider`.
    pub(crate) fn is_assigned_to(self, provider: &str) -> bool {
        label(self.0, PROVIDER_LABEL) == Some(provider) && label(self.0, PROFILE_LABEL).is_some()
    }

    /// Returns the key of the Cluster, or `None` if `spec.clusterRef` is not set.
    pub(crate) fn cluster(self) -> Option<ObjectKey> {
        let name = self.0.data.text("spec.clusterRef.name");
        if name.is_empty() {
            return None;
        }
        match self.0.data.text("spec.clusterRef.namespace") {
            "" => Some(sibling(self.0, name)),
            namespace => Some(ObjectKey::new(namespace, name)),
        }
    }

    /// Returns the end of `spec.ttl`.
    ///
    /// openmcp-operator deletes the request then, but the access must end without it too.
    pub(crate) fn expiry(self) -> Option<Timestamp> {
        let ttl: Duration = self.spec().ttl().as_str()?.parse().ok()?;
        let created = self.0.metadata.creation_timestamp.as_ref()?.0;
        created.checked_add(SignedDuration::from_nanos(ttl.as_nanos())).ok()
    }
}
