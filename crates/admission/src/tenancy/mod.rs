//! Admission rules for Projects, ProjectGroups and SeedBindings.
//!
//! A rule that lacks the result of a lookup stops with [`Stop::Needs`]. The caller performs the lookups and runs the
//! rule again.

mod binding;
mod group;
mod invitations;
mod lookups;
mod project;
mod request;
mod team;
mod tolerations;

pub use binding::check_new_binding;
pub use group::SHARE_ACCOUNT_PREFIX;
pub use lookups::{BindingScope, Found, Lookup, LookupResults, Permission, Stop};
pub use request::{Outcome, ParsedRequest};
