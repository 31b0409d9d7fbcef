//! The errors of loading a payload and of selecting its manifests.

use std::collections::BTreeSet;
use std::fmt;

use super::{ClusterProfile, Location, ObjectId};

/// The reason why a payload yields no release.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PayloadError {
    /// Files cannot be parsed or rendered.
    #[error("{}", error_list(.0))]
    Invalid(Vec<Problem>),
    /// The payload has no documents.
    #[error("the payload has no manifests; expected .yaml, .yml or .json files in its root or in release-manifests/")]
    Empty,
    /// The selector includes no manifest.
    #[error("the profile \"{profile}\" selects no manifest; {}", profile_hint(.profile, .known))]
    UnknownProfile {
        /// The requested profile.
        profile: ClusterProfile,
        /// The profiles that the payload uses.
        known: BTreeSet<ClusterProfile>,
    },
    /// The selector includes several manifests for one object.
    #[error("{}", error_list(.0))]
    Duplicates(Vec<Duplicate>),
}

/// An error in one file of a payload.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Problem {
    /// The path within the payload.
    pub file: String,
    /// The 1-based document number, unless the error concerns the whole file.
    pub document: Option<usize>,
    /// The cause and the fix.
    pub message: String,
}

/// Two included manifests for the same object.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Duplicate {
    /// The object.
    pub id: ObjectId,
    /// The earlier manifest.
    pub first: Location,
    /// The later manifest.
    pub second: Location,
}

impl Problem {
    pub(super) fn new(file: &str, document: Option<usize>, message: impl fmt::Display) -> Self {
        Problem { file: file.to_owned(), document, message: message.to_string() }
    }
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.document {
            Some(document) => write!(f, "{}, document {document}: {}", self.file, self.message),
            None => write!(f, "{}: {}", self.file, self.message),
        }
    }
}

impl Duplicate {
    pub(super) fn message(&self) -> String {
        format!("{} is a duplicate of {}; remove one or give them different profiles", self.id, self.first)
    }
}

impl fmt::Display for Duplicate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.second, self.message())
    }
}

/// Formats items with a separator between them.
pub(super) fn join(items: impl IntoIterator<Item = impl fmt::Display>, separator: &str) -> String {
    items.into_iter().map(|item| item.to_string()).collect::<Vec<_>>().join(separator)
}

fn error_list(errors: &[impl fmt::Display]) -> String {
    match errors {
        [only] => only.to_string(),
        _ => format!("{} errors:\n  {}", errors.len(), join(errors, "\n  ")),
    }
}

fn profile_hint(profile: &ClusterProfile, known: &BTreeSet<ClusterProfile>) -> String {
    if known.is_empty() {
        format!("annotate the manifests with {}: \"true\"", profile.annotation())
    } else if known.contains(profile) {
        "other filters exclude all its manifests, as `allot release explain` shows".to_owned()
    } else {
        format!("it is unknown to the payload, whose profiles are {}", join(known, ", "))
    }
}
