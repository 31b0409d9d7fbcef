//! Views of the platform's own kinds.

use allotment_api::names::CREATED_BY;
use allotment_core::write::ObjectKey;
use allotment_fields::Fields as _;
use jiff::Timestamp;
use kube::api::DynamicObject;
use serde_json::Value;

use super::Status;
use super::metadata::{annotation, sibling};

/// A Purpose.
#[derive(Clone, Copy)]
pub(crate) struct Purpose<'a>(pub(crate) &'a DynamicObject);

impl<'a> Purpose<'a> {
    /// Returns the offered versions that a request gets without asking for a trait. A version can occur repeatedly.
    pub(crate) fn default_versions(self) -> impl Iterator<Item = &'a str> {
        let offers = self.0.data.list("status.offers").iter();
        offers.filter(|offer| !offer.has("optInTrait")).flat_map(|offer| offer.texts("versions"))
    }
}

/// A native ClusterRequest.
#[derive(Clone, Copy)]
pub(crate) struct NativeRequest<'a>(pub(crate) &'a DynamicObject);

impl<'a> NativeRequest<'a> {
    pub(crate) fn key(self) -> ObjectKey {
        ObjectKey::of(&self.0.metadata)
    }

    pub(crate) fn namespace(self) -> &'a str {
        self.0.metadata.namespace.as_deref().unwrap_or_default()
    }

    pub(crate) fn creator(self) -> Option<&'a str> {
        annotation(self.0, CREATED_BY)
    }

    /// Returns the first Purpose. The provider's requests have only one.
    pub(crate) fn purpose(self) -> &'a str {
        self.0.data.list("spec.purposes").first().and_then(Value::as_str).unwrap_or_default()
    }

    pub(crate) fn requested_version(self) -> &'a str {
        self.0.data.text("spec.kubernetes.version")
    }

    pub(crate) fn granted_version(self) -> &'a str {
        self.0.data.text("status.granted.version")
    }

    pub(crate) fn is_granted(self) -> bool {
        Status(self.0).decision() == Some("Granted")
    }
}

/// A native AccessRequest.
#[derive(Clone, Copy)]
pub(crate) struct NativeAccess<'a>(pub(crate) &'a DynamicObject);

impl<'a> NativeAccess<'a> {
    /// Returns the user name that admission has recorded.
    pub(crate) fn requester(self) -> &'a str {
        self.0.data.text("spec.requestedBy.username")
    }

    pub(crate) fn permissions(self) -> &'a [Value] {
        self.0.data.list("spec.permissions")
    }

    pub(crate) fn role_refs(self) -> &'a [Value] {
        self.0.data.list("spec.roleRefs")
    }

    pub(crate) fn ttl(self) -> &'a Value {
        self.0.data.field("spec.ttl")
    }

    pub(crate) fn not_after(self) -> Option<Timestamp> {
        self.0.data.time("status.access.notAfter")
    }

    pub(crate) fn secret(self) -> ObjectKey {
        sibling(self.0, self.0.data.text("status.access.secretRef.name"))
    }
}
