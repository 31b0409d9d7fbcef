//! Catalog logic: rendering and validating profiles, checking Shoots against them, and expiring versions.
//!
//! All functions are pure and take the current time as an argument. Callers load the objects and apply the results.

mod autocorrect;
mod capabilities;
mod certificates;
mod compare;
mod compatibility;
mod constraint;
mod dates;
mod diff;
mod effects;
pub(crate) mod entries;
mod expiring;
mod expiry;
mod explain;
mod image_request;
mod index;
mod internal_refs;
mod keyed;
mod lifecycle;
mod lineage;
pub mod maintenance;
mod name_list;
mod namespaced;
mod node_limit;
mod parent;
mod partial_images;
mod parts;
mod plan;
mod pools;
mod private;
mod private_kind;
mod profile;
mod reference;
mod render;
mod size_limit;
mod status;
mod stepping;
mod undecodable;
mod usage;
mod verbs;
mod versions;

pub use autocorrect::{Correction, correct};
pub use dates::{corrected as corrected_date, later};
pub use diff::{Change, Difference, diff};
pub use effects::{Effect, effects};
pub use entries::ValidationResult;
pub use expiring::{Expiring, ProfileName, expiring, used_versions};
pub use expiry::{Expiry, expire_cloud_profile, expire_private_profile, removed_versions};
pub use explain::{Candidate, Dates, ResolvedProfile, UsedEntry, Verdict, candidates, explain_usage};
pub use index::{CachedShoot, Catalog, IndexedCloudProfile, ProfileKey, is_annotation_true};
pub use lineage::{NoParent, missing_parent_error};
pub use name_list::join_truncated;
pub use namespaced::{PastEntries, parent_form_error};
pub use node_limit::node_limit_warnings;
pub use parent::Parent;
pub use partial_images::{ResolvedImages, withdraws_runnable_image};
pub use parts::{Part, dropped_in_use};
pub use plan::{PendingEvent, ProfilePlan, ProfileWrite, StatusBody, StatusWrite, decide_profile};
pub use private::{
    PrivateWrite, expired_entries, past_date_errors, removed_by_write, validate_private_profile, without_expired,
};
pub use private_kind::PrivateKind;
pub use profile::validate_cloud_profile;
pub use reference::{
    ProfileKind, Reference, ReferenceFields, SwitchError, TerminatingProfile, check_switch, reference, used_profile,
};
pub use render::{Rendered, errors_from_parent_change, is_self_contained, render};
pub use size_limit::size_limit_error;
pub use status::{ParentView, PrivateView, private_status};
pub use undecodable::{DecodeFailure, UndecodableProfile};
pub use usage::{
    check_switch_usage, check_usage, last_matching_versions, offers, used_kubernetes, version_matches, withdraws,
};
pub use verbs::{FieldVerb, Verb, denial, required_verbs};
pub use versions::{VersionKey, dropped_versions};
