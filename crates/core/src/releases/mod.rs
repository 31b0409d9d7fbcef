//! Release payloads: parsing them, selecting the manifests that a cluster gets, and planning how to apply those.
//!
//! A [`Payload`] is parsed once. [`Payload::select`] turns it into the [`Release`] for one cluster's [`Selector`].

pub mod apply;
mod capabilities;
mod compare;
mod error;
mod file;
pub mod graph;
mod inclusion;
mod lint;
mod manifest;
mod metadata;
mod payload;
mod profile;
mod selector;
mod source;
mod template;

pub use capabilities::{
    CAPABILITY_SETS, enabled_capabilities, expand_capabilities, intended_capability, known_capabilities,
};
pub use compare::{ChangeType, FieldChange, ObjectChange, compare_objects, compare_releases};
pub use error::{Duplicate, PayloadError, Problem};
pub use file::{PAYLOAD_DIRECTORIES, PayloadFile, has_manifest_extension, is_payload_path, retain_payload_files};
pub use inclusion::Exclusion;
pub use lint::{LintFinding, LintRule, LintScope, lint_payload};
pub use manifest::{Location, Manifest, ObjectId};
pub use metadata::{ProfileDeclaration, ReleaseInfo};
pub use payload::{Decision, Payload, Release};
pub use profile::{ClusterProfile, DEFAULT_PROFILE, ProfileChoice, ProfileOrigin};
pub use selector::{FeatureSet, Override, Selector, SelectorError};
pub use source::{PayloadSource, SourceError};
