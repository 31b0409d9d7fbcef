//! The built-in Kubernetes kinds: their generated type table, registration and strategies.
//!
//! This module is pure. It does not contain the controllers for these kinds.

pub(crate) mod admissionregistration;
mod apiregistration;
mod apps;
mod autoscaling;
mod batch;
mod cel_libraries;
pub(crate) mod certificates;
mod core;
pub(crate) mod devices;
mod flowcontrol;
mod gates;
pub(crate) mod limits;
mod minor;
mod networking;
pub(crate) mod pod_security;
mod policy;
mod print;
mod rbac;
mod resources;
mod rules;
mod service_addresses;
mod storage;
mod types;

pub(crate) use self::core::namespace::FINALIZER as NAMESPACE_FINALIZER;
pub(crate) use self::core::pod::referenced_secrets;
pub(crate) use self::core::pod::{
    MIRROR as MIRROR_POD_ANNOTATION, check_ephemeral_secrets, check_mountable as check_mountable_secrets,
};
pub use self::core::resources::is_quota_resource;
pub(crate) use self::core::service::allocation::{Allocation, AllocationError, AllocationPool, allocate, allocations};
pub(crate) use apiregistration::local_condition as local_api_service_condition;
pub use minor::Minor;
pub(crate) use minor::{ADDITIONS_TABLE, Additions};
pub(crate) use policy::system_priority;
pub(crate) use print::cells::since;
pub(crate) use resources::earlier::kind_as_of;
pub use resources::kinds;
pub(crate) use rules::Errors;
pub(crate) use rules::accessors;
pub(crate) use rules::checks::validate_domain_prefixed_path;
pub(crate) use types::canonical::{decode_as_of, decode_with_metadata};
pub(crate) use types::expand::{schema as message_schema, schema_as_of};
pub(crate) use types::{Field, List, Message, SCHEMA_PROPS, Type, message, message_for_kind, table};

/// Returns the schema of `autoscaling/v1` Scale, which the `/scale` subresources of all groups use.
pub(crate) fn scale_schema() -> allotment_machinery::schema::NamedSchema {
    types::expand::schema("autoscaling/v1.Scale")
}

/// Returns whether `address` is a global unicast IP, so that it cannot refer to the server's loopback or to many hosts.
pub(crate) fn is_global_unicast(address: &str) -> bool {
    match address.parse() {
        Ok(std::net::IpAddr::V4(v4)) => {
            !(v4.is_unspecified() || v4.is_loopback() || v4.is_multicast() || v4.is_link_local() || v4.is_broadcast())
        }
        Ok(std::net::IpAddr::V6(v6)) => {
            !(v6.is_unspecified() || v6.is_loopback() || v6.is_multicast() || v6.segments()[0] & 0xffc0 == 0xfe80)
        }
        Err(_) => false,
    }
}

/// Formats a time as RFC 3339, to the second or microsecond. Returns `None` if the year is outside 0 to 9999.
pub(crate) fn format_time(time: jiff::Timestamp, micros: bool) -> Option<String> {
    let year = jiff::tz::Offset::UTC.to_datetime(time).year();
    let format = if micros { allotment_machinery::time::format_micro } else { allotment_machinery::time::format };
    (0..=9999).contains(&year).then(|| format(time))
}
