//! Pure decisions. Each returns the next write for one OpenMCP object.

mod access;
mod cluster;
mod grants;
mod namespaces;
mod native;
mod plan;
mod profile;
mod secret;
mod status;
#[cfg(test)]
mod tests;
mod tokens;

use allotment_core::write::ObjectKey;

pub(crate) use self::plan::{Action, Input, Plan, Rejection, Write};
pub(crate) use self::tokens::warnings;
use crate::kind::Kind;
use crate::views::{Access, Cluster, is_suspended};

/// Returns the next step for a ClusterProfile, a Cluster or an AccessRequest, which may not exist.
pub(crate) fn decide(input: &Input<'_>, kind: Kind, key: &ObjectKey) -> Plan {
    let object = input.state.get(kind, key);
    let is_suspended = object.is_some_and(is_suspended);
    let step = match kind {
        Kind::Access if is_suspended => access::enforce_ttl(input, key, object.map(Access)),
        _ if is_suspended => Ok(None),
        Kind::Profile => profile::decide(input, key, object).map(|()| None),
        Kind::Cluster => cluster::decide(input, key, object.map(Cluster)).map(|()| None),
        _ => access::decide(input, key, object.map(Access)),
    };
    match step {
        Ok(deadline) => Plan::Done(deadline),
        Err(write) => Plan::Write(*write),
    }
}
