//! Asks a garden whether it would accept the Shoots of a ProviderConfig, before anyone requests one.

use allotment_api::gardener::GardenerConfig;
use allotment_api::requests::SupportedVersion;
use allotment_core::providers::gardener::{
    Placeholders, WORKERLESS_SUFFIX, quote_garden, render_shoot, shoot_name, without_workers,
};
use allotment_core::requests::SupportedVersions;
use allotment_framework::{ObjectKey, redacted_error};
use kube::ResourceExt as _;
use kube::api::ValidationDirective;
use serde_json::Value;

use super::Gardener;
use super::garden::Garden;

/// Stands for the UID of a Cluster. No real one gives a Shoot this name.
const SAMPLE_UID: &str = "template00";

/// The Shoot that a request would get from one profile.
#[derive(Clone, PartialEq)]
pub(super) struct Sample {
    profile: String,
    version: String,
    shoot: Value,
}

/// The reason why a template is not known to work, for administrators.
#[derive(Debug, thiserror::Error)]
pub(super) enum TemplateError {
    #[error(
        "the garden rejects the Shoots of profile {profile} with Kubernetes {version}: {cause}; correct \
         spec.shootTemplate"
    )]
    Rejected { profile: String, version: String, cause: String },
    #[error("cannot check spec.shootTemplate with the garden: {0}")]
    Unchecked(String),
}

impl Gardener {
    /// Returns a sample for each profile of a ProviderConfig, with the version that a request gets by default.
    pub(super) fn render_samples(&self, config: &GardenerConfig, versions: &[SupportedVersion]) -> Vec<Sample> {
        let Ok(version) = SupportedVersions::of(versions).choose(None).map(|chosen| chosen.text) else {
            return Vec::new();
        };
        let name = config.name_any();
        let template = &config.spec.shoot_template;
        let mut templates = vec![(name.clone(), template.clone())];

        // A ProviderConfig with that name replaces the profile.
        let workerless = format!("{name}{WORKERLESS_SUFFIX}");
        if self.cache.read().gardener_configs.get(&ObjectKey::cluster_wide(&workerless)).is_none() {
            templates.push((workerless, without_workers(template)));
        }

        let cluster = ObjectKey::new("default", "sample");
        let shoot = shoot_name(SAMPLE_UID);
        let values = Placeholders { cluster: &cluster, cluster_uid: SAMPLE_UID, shoot: &shoot, version: &version };
        let render = |(profile, template)| Sample {
            profile,
            version: version.clone(),
            shoot: render_shoot(&template, None, &values),
        };
        templates.into_iter().map(render).collect()
    }
}

impl Sample {
    /// Creates the Shoot in a dry run.
    pub(super) async fn check(&self, garden: &Garden) -> Result<(), TemplateError> {
        match garden.check_create(&self.shoot, ValidationDirective::Strict).await {
            Ok(()) => Ok(()),
            // Some of Gardener's admission plugins report an invalid Shoot with the code 500.
            Err(kube::Error::Api(status)) if matches!(status.code, 400 | 403 | 404 | 422 | 500) => {
                let cause = quote_garden(&status.message, &garden.namespace);
                Err(TemplateError::Rejected { profile: self.profile.clone(), version: self.version.clone(), cause })
            }
            Err(error) => Err(TemplateError::Unchecked(redacted_error(&error))),
        }
    }
}
