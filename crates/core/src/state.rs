//! Reads the state that the platform keeps in annotations, because it must survive a wiped status.
//!
//! A value that does not parse is an error. If it read as empty, a cluster that is between two hosts would start on both,
//! and the next write would replace the evidence.

use std::collections::BTreeMap;

use allotment_api::tenancy::names::PROJECT_UIDS;
use allotment_api::tenancy::{Membership, ProjectGroup};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde::de::DeserializeOwned;

use crate::metadata::annotation;

/// An annotation whose value does not parse. The message does not repeat the value, which can have any length.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "annotation {annotation} of Cluster {cluster} is damaged: {cause}; an administrator must restore its value from a \
     backup, or remove it. You can still delete the cluster"
)]
pub struct DamagedState {
    pub annotation: &'static str,
    cluster: String,
    cause: String,
}

impl DamagedState {
    pub(crate) fn new(cluster: &ObjectMeta, annotation: &'static str, cause: String) -> Self {
        let namespace = cluster.namespace.as_deref().unwrap_or_default();
        let name = cluster.name.as_deref().unwrap_or_default();
        DamagedState { annotation, cluster: format!("{namespace}/{name}"), cause }
    }
}

/// Decodes the JSON in an annotation of a Cluster. Without the annotation, the state is the default.
pub(crate) fn read<T: DeserializeOwned + Default>(cluster: &ObjectMeta, key: &'static str) -> Result<T, DamagedState> {
    let Some(text) = annotation(cluster, key) else { return Ok(T::default()) };
    serde_json::from_str(text).map_err(|error| {
        let problem = if error.is_data() { "has an unexpected value" } else { "is not valid JSON" };
        DamagedState::new(cluster, key, format!("it {problem} at column {}", error.column()))
    })
}

/// Returns whether the records of a group's projects do not parse. The released `memberships` reads those as empty.
pub(crate) fn has_damaged_memberships(group: &ProjectGroup) -> bool {
    read::<BTreeMap<String, Membership>>(&group.metadata, PROJECT_UIDS).is_err()
}

#[cfg(test)]
mod tests {
    use allotment_api::names::{ACTIVE_AT, MOVE, SLEEP};
    use allotment_api::requests::Cluster;
    use serde_json::json;

    use crate::api_groups::{CLAIMS, Claims};
    use crate::requests::Move;
    use crate::sleep::{Phase, Record, active_at};

    fn cluster(key: &str, value: &str) -> Cluster {
        let metadata = json!({"namespace": "clusters", "name": "c", "annotations": {key: value}});
        Cluster { metadata: serde_json::from_value(metadata).unwrap(), ..Cluster::new("", Default::default()) }
    }

    #[test]
    fn value_that_does_not_parse_is_an_error() {
        for value in ["", "{\"phase\":", "null", "{\"phase\": \"secret\", \"from\": 1}"] {
            let errors = [
                Record::of(&cluster(SLEEP, value)).unwrap_err(),
                Move::of(&cluster(MOVE, value)).unwrap_err(),
                Claims::of(&cluster(CLAIMS, value)).unwrap_err(),
                active_at(&cluster(ACTIVE_AT, value)).unwrap_err(),
            ];
            for (error, key) in errors.iter().zip([SLEEP, MOVE, CLAIMS, ACTIVE_AT]) {
                let message = error.to_string();
                assert!(
                    message.starts_with(&format!("annotation {key} of Cluster clusters/c is damaged")),
                    "{message}"
                );
                assert!(!message.contains("secret"), "{message}");
            }
        }
    }

    #[test]
    fn missing_annotation_and_unknown_field_are_no_errors() {
        assert_eq!(Record::of(&cluster(MOVE, "{")), Ok(Record::default()));
        let newer = cluster(SLEEP, r#"{"phase": "Asleep", "addedLater": true}"#);
        assert_eq!(Record::of(&newer).unwrap().phase, Phase::Asleep);
    }
}
