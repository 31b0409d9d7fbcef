//! Seed, and the parts of a Shoot that say where its control plane may run and where it does.

#![expect(clippy::duplicated_attributes, reason = "each printer column is an attribute with the same keys")]

mod machines;
mod seed;
mod shoot;
mod shoot_certificate;

use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;

use crate::crds::{accepting_exported_status, crd, without_defaults};

pub use machines::SeedMachines;
pub use seed::{
    Seed, SeedProvider, SeedResources, SeedScheduling, SeedSettings, SeedSpec, SeedStatus, Taint, ZoneSelection,
};
pub use shoot::{AdvertisedAddress, FailureTolerance, HighAvailability, LastOperation, ShootControlPlane, ShootStatus};
pub use shoot_certificate::{ShootCertificate, ShootCertificateSpec, ShootCertificateStatus};

pub use crate::tenancy::Toleration;

/// Namespace of the scheduler's ConfigMaps.
pub const GARDEN_NAMESPACE: &str = "garden";
/// ConfigMap with the scheduling `strategy` and the global whitelist of `tolerations`.
pub const SCHEDULER_CONFIG: &str = "allotment-scheduler";
/// Label that is `region-config` on a ConfigMap of region distances.
pub const CONFIG_PURPOSE_LABEL: &str = "scheduling.gardener.cloud/purpose";
/// Annotation that lists the CloudProfiles to which a ConfigMap of region distances applies.
pub const CONFIG_PROFILES_ANNOTATION: &str = "scheduling.gardener.cloud/cloudprofiles";
/// The `spec.schedulerName` of the built-in scheduler.
pub const DEFAULT_SCHEDULER: &str = "default-scheduler";
/// The Shoot subresource that changes `spec.seedName`.
pub const BINDING_SUBRESOURCE: &str = "binding";

/// Prefix of the Seed label that ends with the Seed's name. Its value is `true`.
pub const NAME_LABEL_PREFIX: &str = "name.seed.gardener.cloud/";
/// Seed label that mirrors `spec.provider.type`.
pub const PROVIDER_LABEL: &str = "seed.gardener.cloud/provider";
/// Seed label that mirrors `spec.provider.region`.
pub const REGION_LABEL: &str = "seed.gardener.cloud/region";
/// Seed label that mirrors the kind of `spec.machines.source`. A Shoot gets local nodes only if it selects `local`.
pub const MACHINES_LABEL: &str = "seed.allotment.dev/machines";
/// Seed annotation that records the used capacity and the binds in progress.
pub const USAGE_ANNOTATION: &str = "seed.allotment.dev/usage";
/// Seed annotation that tells clients the scheduler's strategy, unless it is the default.
pub const STRATEGY_ANNOTATION: &str = "seed.allotment.dev/strategy";
/// Gardener's Seed annotation. While it is `true`, the Seed gets no more Shoots.
pub const EMERGENCY_STOP_ANNOTATION: &str = "shoot.gardener.cloud/emergency-stop-reconciliations";
/// Finalizer that keeps a Seed while it hosts Shoots.
pub const SEED_FINALIZER: &str = "allotment.dev/placement";

/// Returns the CRDs of this area. The catalog defines Shoot.
pub fn crds() -> Vec<CustomResourceDefinition> {
    vec![without_defaults(accepting_exported_status(crd::<Seed>())), without_defaults(crd::<ShootCertificate>())]
}
