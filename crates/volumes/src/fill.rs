//! The state of a target claim. It is an annotation on the host's claim, so a restore of the platform cannot turn it back.

use allotment_fields::Fields as _;
use allotment_machinery::json::Value;
use serde::{Deserialize, Serialize};

use crate::failure::Failure;

/// Annotation on a host's claim: its [`Fill`].
pub const FILL: &str = "virtual.allotment.dev/fill";

/// How far a transfer has come with a target claim. Other claims have no such state.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "state")]
pub enum Fill {
    /// The claim has any part of the data, and only a transfer Pod may mount it.
    Filling { transfer: String },
    /// The data is verified and on disk.
    Filled { transfer: String, bytes: u64 },
}

/// The next step for a target claim.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    Create,
    Delete,
    AwaitDeletion,
    Fill,
    /// The claim has its data, of this size as far as that is known.
    Keep {
        bytes: u64,
    },
}

impl Fill {
    /// Returns the state of a host's claim.
    ///
    /// # Errors
    /// Fails if the annotation does not parse.
    pub fn of(claim: &Value) -> Result<Option<Fill>, Failure> {
        let Some(text) = claim.entry("metadata.annotations", FILL) else { return Ok(None) };
        let damaged = |error| {
            Failure::permanent(format!(
                "the annotation {FILL} on the host's claim is damaged ({error}); an administrator must repair it"
            ))
        };
        serde_json::from_str(text).map(Some).map_err(damaged)
    }

    pub fn record_on(&self, claim: &mut Value) {
        claim.set_entry("metadata.annotations", FILL, serde_json::to_string(self).unwrap_or_default());
    }

    /// Returns the ID of the transfer.
    pub fn transfer(&self) -> &str {
        match self {
            Fill::Filling { transfer } | Fill::Filled { transfer, .. } => transfer,
        }
    }
}

/// Returns whether a host's claim may have only a part of its data.
pub fn is_unfilled(claim: &Value) -> bool {
    !matches!(Fill::of(claim), Ok(None | Some(Fill::Filled { .. })))
}

impl Step {
    /// Decides what the transfer with this ID does with the claim that has the name of its target.
    ///
    /// # Errors
    /// Fails if the claim's state does not parse.
    pub fn decide(existing: Option<&Value>, id: &str, replaces: bool) -> Result<Step, Failure> {
        let Some(claim) = existing else { return Ok(Step::Create) };
        if claim.has("metadata.deletionTimestamp") {
            return Ok(Step::AwaitDeletion);
        }
        Ok(match Fill::of(claim)? {
            Some(Fill::Filling { transfer }) if transfer == id => Step::Fill,
            // The claim of another transfer can have another size or class.
            Some(Fill::Filling { .. }) => Step::Delete,
            Some(Fill::Filled { transfer, bytes }) if transfer == id => Step::Keep { bytes },
            _ if replaces => Step::Delete,
            _ => Step::Keep { bytes: 0 },
        })
    }
}

#[cfg(test)]
mod tests {
    use allotment_machinery::json;

    use super::*;

    #[test]
    fn claim_with_data_is_deleted_only_on_request() {
        let filling = |id: &str| Some(Fill::Filling { transfer: id.to_owned() });
        let filled = |id: &str| Some(Fill::Filled { transfer: id.to_owned(), bytes: 7 });
        for (state, replaces, expected) in [
            (filling("own"), false, Step::Fill),
            (filling("other"), false, Step::Delete),
            (filled("own"), true, Step::Keep { bytes: 7 }),
            (filled("other"), false, Step::Keep { bytes: 0 }),
            (filled("other"), true, Step::Delete),
            (None, false, Step::Keep { bytes: 0 }),
            (None, true, Step::Delete),
        ] {
            let mut claim = json!({});
            state.iter().for_each(|state| state.record_on(&mut claim));
            assert_eq!(Step::decide(Some(&claim), "own", replaces), Ok(expected), "{state:?}");
        }
    }

    #[test]
    fn damaged_state_keeps_the_claim_from_pods_and_from_transfers() {
        let claim = json!({"metadata": {"annotations": {FILL: "{"}}});
        assert!(is_unfilled(&claim));
        assert!(Step::decide(Some(&claim), "own", true).is_err());
    }
}
