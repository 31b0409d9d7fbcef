//! Reads the state that the platform keeps in annotations, because it must survive a wiped status.
//!
//! A value that does not parse is an error. If it read as empty, a cluster that is between two hosts would start on both,
//! and the next write would replace the evidence.

use std::fmt;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use k8s_openapi::jiff::Timestamp;
use serde::de::DeserializeOwned;

/// An annotation whose value does not parse. The message does not repeat the value, which can have any length.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DamagedState {
    /// The key of the annotation.
    pub annotation: &'static str,
    cluster: String,
    cause: String,
}

impl DamagedState {
    /// Creates the error for an annotation of this Cluster. `cause` is like `it is not valid JSON`.
    pub fn new(cluster: &ObjectMeta, annotation: &'static str, cause: String) -> Self {
        let namespace = cluster.namespace.as_deref().unwrap_or_default();
        let name = cluster.name.as_deref().unwrap_or_default();
        DamagedState { annotation, cluster: format!("{namespace}/{name}"), cause }
    }
}

impl fmt::Display for DamagedState {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let DamagedState { annotation, cluster, cause } = self;
        write!(
            formatter,
            "annotation {annotation} of Cluster {cluster} is damaged: {cause}; an administrator must restore its value \
             from a backup, or remove it. You can still delete the cluster"
        )
    }
}

impl std::error::Error for DamagedState {}

/// Decodes the JSON in an annotation of a Cluster. Without the annotation, the state is the default.
pub fn read<T: DeserializeOwned + Default>(cluster: &ObjectMeta, key: &'static str) -> Result<T, DamagedState> {
    let Some(text) = annotation(cluster, key) else { return Ok(T::default()) };
    serde_json::from_str(text).map_err(|error| {
        let problem = if error.is_data() { "has an unexpected value" } else { "is not valid JSON" };
        DamagedState::new(cluster, key, format!("it {problem} at column {}", error.column()))
    })
}

/// Decodes the RFC 3339 time in an annotation of a Cluster.
pub fn read_time(cluster: &ObjectMeta, key: &'static str) -> Result<Option<Timestamp>, DamagedState> {
    let time = annotation(cluster, key).map(str::parse).transpose();
    time.map_err(|_| DamagedState::new(cluster, key, "it is not an RFC 3339 time".to_owned()))
}

fn annotation<'a>(metadata: &'a ObjectMeta, key: &str) -> Option<&'a str> {
    metadata.annotations.as_ref()?.get(key).map(String::as_str)
}
