//! The record of which strict defaults a platform has: two keys in the marker of its default objects.
//!
//! The marker is an object of the platform API, so backups contain it and a bootstrap moves it.

use allotment_api::names::SYSTEM_NAMESPACE;
use allotment_core::requests::{Snapshot, Version};
use k8s_openapi::api::core::v1::ConfigMap;
use kube::{Api, Client};

/// The ConfigMap that records that a landscape was installed.
pub const INITIALIZED_MARKER: &str = "landscape-made";
/// The key in the marker's data. Earlier versions did not set it.
pub(crate) const STRICT_DEFAULTS: &str = "strictDefaults";
/// The key of the release whose defaults apply. It counts only with [`STRICT_DEFAULTS`], and 0.3 did not set it.
pub(crate) const DEFAULTS_VERSION: &str = "defaultsVersion";
/// The marker's data on a new platform.
pub const LATEST_DEFAULTS: [(&str, &str); 2] = [(STRICT_DEFAULTS, "true"), (DEFAULTS_VERSION, "0.5")];

/// The release whose defaults a platform has. Each is stricter than the one before.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Defaults {
    /// Version 0.2 or earlier.
    V0_2,
    /// Version 0.3.
    V0_3,
    /// Version 0.4.
    V0_4,
    /// Version 0.5 or later.
    V0_5,
}

impl Defaults {
    /// Returns the defaults that the marker records. A platform without one is new.
    pub fn of(marker: Option<&ConfigMap>) -> Self {
        let Some(marker) = marker else { return Defaults::V0_5 };
        let value = |key: &str| marker.data.as_ref()?.get(key).map(String::as_str);
        match (value(STRICT_DEFAULTS), value(DEFAULTS_VERSION).and_then(Version::parse)) {
            (Some("true"), version) if version >= Version::parse("0.5") => Defaults::V0_5,
            (Some("true"), version) if version >= Version::parse("0.4") => Defaults::V0_4,
            (Some("true"), _) => Defaults::V0_3,
            _ => Defaults::V0_2,
        }
    }

    /// Turns off the rules in the snapshot that these defaults do not have yet.
    pub fn apply_to(self, snapshot: &mut Snapshot) {
        snapshot.allow_unknown_locations(self < Defaults::V0_4);
        snapshot.allow_any_platform_location(self < Defaults::V0_5);
        snapshot.use_default_sign_in_timeout(self >= Defaults::V0_5);
    }

    /// Reads the platform's defaults.
    ///
    /// # Errors
    /// Fails if the marker cannot be read.
    pub async fn read(client: &Client) -> Result<Self, kube::Error> {
        let markers = Api::<ConfigMap>::namespaced(client.clone(), SYSTEM_NAMESPACE);
        Ok(Defaults::of(markers.get_opt(INITIALIZED_MARKER).await?.as_ref()))
    }
}

/// Returns whether the platform has at least the strict defaults of 0.3.
///
/// # Errors
/// Fails if the marker cannot be read.
pub async fn has_strict_defaults(client: &Client) -> Result<bool, kube::Error> {
    Ok(Defaults::read(client).await? >= Defaults::V0_3)
}

/// Returns the command that switches an upgraded platform to the latest defaults.
pub fn strict_defaults_command() -> String {
    let data = LATEST_DEFAULTS.map(|(key, value)| format!(r#""{key}":"{value}""#)).join(",");
    format!(r#"kubectl -n {SYSTEM_NAMESPACE} patch configmap {INITIALIZED_MARKER} -p '{{"data":{{{data}}}}}'"#)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn marker_of_each_release_selects_its_defaults() {
        for (data, expected) in [
            (&[][..], Defaults::V0_2),
            (&[(STRICT_DEFAULTS, "false"), (DEFAULTS_VERSION, "0.4")], Defaults::V0_2),
            (&[(STRICT_DEFAULTS, "true")], Defaults::V0_3),
            (&[(STRICT_DEFAULTS, "true"), (DEFAULTS_VERSION, "0.3")], Defaults::V0_3),
            (&[(STRICT_DEFAULTS, "true"), (DEFAULTS_VERSION, "0.4")], Defaults::V0_4),
            (&LATEST_DEFAULTS, Defaults::V0_5),
            (&[(STRICT_DEFAULTS, "true"), (DEFAULTS_VERSION, "0.10")], Defaults::V0_5),
        ] {
            let data = Some(data.iter().map(|&(key, value)| (key.to_owned(), value.to_owned())).collect());
            let marker = ConfigMap { data, ..ConfigMap::default() };
            assert_eq!(Defaults::of(Some(&marker)), expected, "{:?}", marker.data);
        }
    }
}
