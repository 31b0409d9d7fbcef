//! The marker that keeps a server from starting on a store that was migrated or is being imported.

use std::io::ErrorKind;
use std::{fmt, fs};

use serde::{Deserialize, Serialize};

use super::{DataDir, unusable};
use crate::exit::{Code, Failure};
use crate::files::{sync_dir, write_private};

pub const MARKER_FILE: &str = "transfer";

impl DataDir {
    /// Fails if the directory's store was migrated or is being imported.
    pub fn check_unmarked(&self) -> Result<(), Failure> {
        let location = format!("data directory {}", self.root().display());
        self.marker()?.map_or(Ok(()), |marker| Err(marker.failure(&location)))
    }

    pub fn marker(&self) -> Result<Option<Marker>, Failure> {
        let path = self.root().join(MARKER_FILE);
        let marker = fs::read(&path).and_then(|bytes| Ok(serde_json::from_slice(&bytes)?));
        match marker {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
            marker => marker.map(Some).map_err(|error| unusable("read", &path, &error)),
        }
    }

    pub fn set_marker(&self, marker: &Marker) -> Result<(), Failure> {
        let path = self.root().join(MARKER_FILE);
        let written = write_private(&path, &serde_json::to_vec(marker)?).and_then(|()| sync_dir(self.root()));
        written.map_err(|error| unusable("write", &path, &error))
    }
}

/// The reason that a location must not be served.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Marker {
    /// Identifies one attempt. Both sides of a migration have the same ID.
    pub transfer_id: String,
    /// The fingerprint of the platform's CA.
    pub platform: String,
    /// The target of the migration if this is its source, or `None` if this is an unfinished target.
    pub moved_to: Option<String>,
}

impl Marker {
    /// Explains why `location` cannot be used.
    pub fn failure(&self, location: &dyn fmt::Display) -> Failure {
        let message = match &self.moved_to {
            Some(target) => format!(
                "{location} was migrated to {target}; use that store, and if the migration was interrupted, first \
                 repeat `allot store migrate`"
            ),
            None => format!("{location} holds an unfinished restore or migration; repeat that command to finish it"),
        };
        Failure::new(Code::DataDirUnusable, message)
    }
}
