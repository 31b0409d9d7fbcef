//! The record of whether a platform has strict defaults: a key in the marker of its default objects.
//!
//! The marker is an object of the platform API, so backups contain it and a bootstrap moves it.

use allotment_api::names::SYSTEM_NAMESPACE;
use k8s_openapi::api::core::v1::ConfigMap;
use kube::{Api, Client};

/// The ConfigMap that records that a landscape was installed.
pub const INITIALIZED_MARKER: &str = "landscape-made";
/// The key in the marker's data. Earlier versions did not set it.
pub const STRICT_DEFAULTS: &str = "strictDefaults";

/// Returns whether the platform is new, was created with strict defaults, or was switched to them by an operator.
///
/// # Errors
/// Fails if the marker cannot be read.
pub async fn has_strict_defaults(client: &Client) -> Result<bool, kube::Error> {
    let marker = Api::<ConfigMap>::namespaced(client.clone(), SYSTEM_NAMESPACE).get_opt(INITIALIZED_MARKER).await?;
    Ok(marker
        .is_none_or(|marker| marker.data.unwrap_or_default().get(STRICT_DEFAULTS).is_some_and(|value| value == "true")))
}

/// Returns the command that switches an upgraded platform to strict defaults.
pub fn strict_defaults_command() -> String {
    format!(
        r#"kubectl -n {SYSTEM_NAMESPACE} patch configmap {INITIALIZED_MARKER} -p '{{"data":{{"{STRICT_DEFAULTS}":"true"}}}}'"#
    )
}
