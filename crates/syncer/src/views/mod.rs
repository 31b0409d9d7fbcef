//! Typed, read-only views of the JSON objects of tenants and hosts.
//!
//! Objects stay JSON, because a generated type would drop the unknown fields that [`crate::policy`] must reject. A view
//! borrows an object and names the fields that the syncer reads, so that each path is written in one place.
//!
//! A view validates nothing. A field that is missing, or has another type, reads as empty.

mod claim;
mod ingress;
mod metadata;
mod pod;
mod route;
mod service;

use allotment_fields::Fields as _;
use allotment_machinery::json::Value;

pub(crate) use claim::Claim;
pub(crate) use ingress::{CLASS_ANNOTATION, Ingress, IngressPath, IngressRule};
pub(crate) use metadata::Metadata;
pub(crate) use pod::{Container, Pod, Volume};
pub(crate) use route::{Reference, ReferenceGrant, Route, RoutePolicy, RouteRule};
pub(crate) use service::{HEADLESS, Service, ServicePort};

/// Returns the text of a field that is set.
fn optional_text(field: &Value) -> Option<&str> {
    (!field.is_null()).then(|| field.text(""))
}
