//! A common view of the ProviderConfig kinds of the built-in providers.

use allotment_api::requests::{ExistingConfig, ExistingConfigSpec, KindConfig, KindConfigSpec, ProviderConfig};
use kube::ResourceExt;

/// The package of the `local` provider.
pub const LOCAL: &str = allotment_api::names::LOCAL_PACKAGE;
/// The package of the `existing` provider.
pub const EXISTING: &str = "builtin:existing";
/// The package of the `kind` provider.
pub const KIND: &str = "builtin:kind";
/// The package of the `nested` provider.
pub(crate) const NESTED: &str = "builtin:nested";

/// A ProviderConfig.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Config {
    /// The ProviderConfig's name, which is also the profile's name.
    pub name: String,
    /// The ClusterProvider that it belongs to.
    pub provider: String,
    /// The provider-specific settings.
    pub settings: ConfigSettings,
}

/// The provider-specific settings of a ProviderConfig.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ConfigSettings {
    /// Settings in the `local.cluster.openmcp.cloud` group.
    Local,
    /// Settings in the `existing.cluster.openmcp.cloud` group.
    Existing(ExistingConfigSpec),
    /// Settings in the `kind.cluster.openmcp.cloud` group.
    Kind(KindConfigSpec),
}

/// A ProviderConfig kind.
pub trait AsConfig: ResourceExt {
    /// The package of the provider that reads this kind.
    const PACKAGE: &'static str;

    /// Returns the name of the owning ClusterProvider.
    fn provider(&self) -> &str;

    /// Returns the provider-specific settings.
    fn settings(&self) -> ConfigSettings;

    /// Returns the common view, or `None` if the ProviderConfig is terminating.
    fn as_config(&self) -> Option<Config> {
        let config =
            || Config { name: self.name_any(), provider: self.provider().to_owned(), settings: self.settings() };
        self.meta().deletion_timestamp.is_none().then(config)
    }
}

impl AsConfig for ProviderConfig {
    const PACKAGE: &'static str = LOCAL;

    fn provider(&self) -> &str {
        &self.spec.provider_ref
    }

    fn settings(&self) -> ConfigSettings {
        ConfigSettings::Local
    }
}

impl AsConfig for ExistingConfig {
    const PACKAGE: &'static str = EXISTING;

    fn provider(&self) -> &str {
        &self.spec.provider_ref
    }

    fn settings(&self) -> ConfigSettings {
        ConfigSettings::Existing(self.spec.clone())
    }
}

impl AsConfig for KindConfig {
    const PACKAGE: &'static str = KIND;

    fn provider(&self) -> &str {
        &self.spec.provider_ref
    }

    fn settings(&self) -> ConfigSettings {
        ConfigSettings::Kind(self.spec.clone())
    }
}
