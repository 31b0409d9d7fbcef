//! Plans the maintenance of a Shoot: it reports expiring versions, and updates them in the Shoot's time window.

mod expiration;
mod forced;
mod images;
mod kubernetes;
mod notices;
mod plan;
mod settings;

use std::borrow::Cow;
use std::collections::BTreeMap;

use allotment_api::catalog::{
    AUTOMATIC_UPGRADES, CloudProfileSpec, ImageVersion, MAINTENANCE_REQUESTED, OPERATION_ANNOTATION,
    PrivateCloudProfileSpec, Shoot,
};
use allotment_machinery::version::Version;
use k8s_openapi::jiff::Timestamp;

use self::expiration::Expiration;
pub use self::forced::forced_updates;
use self::images::{Pool, PoolImage};
use self::notices::{Hold, Outlook};
pub use self::plan::{CONDITION_TYPES, ImageUpdate, MaintenancePlan, Notice, Update};
pub use self::settings::{Settings, Window, lists_maintain, other_operations};
use super::index::{CachedShoot, Catalog, IndexedCloudProfile, ProfileKey, is_annotation_true};
use super::pools::MAX_SKEW;
use super::render::{kubernetes_of, render};
use super::usage::{kubernetes_of_worker, workers};

/// The fields of a Shoot that its maintenance reads.
#[derive(Clone, Debug, PartialEq)]
pub struct Maintenance {
    version: String,
    /// Whether the control plane still runs another version.
    is_upgrading: bool,
    pools: Vec<Pool>,
    /// The lowest minor version that a pool specifies for its kubelet.
    oldest_kubelet: Option<u64>,
    settings: Settings,
    /// The window of the settings, or else the default one.
    window: Window,
    operation: Operation,
    /// The messages of the maintenance's conditions, by type.
    reported: BTreeMap<String, String>,
}

/// The state of the operation `maintain`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Operation {
    Absent,
    /// The operation comes from an export or an earlier release, so it starts no update.
    Unconfirmed,
    Requested,
}

/// The updates that an administrator has turned on for a CloudProfile and its private profiles.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Automation {
    pub kubernetes: bool,
    pub images: bool,
}

/// The inputs that the steps of one decision share.
struct Context<'a> {
    profile: &'a CloudProfileSpec,
    /// The updates that are turned on, and that no mistake in the settings prevents.
    allowed: Automation,
    now: Timestamp,
}

/// A pool, and the image version that its next maintenance sets.
struct PlannedPool<'a> {
    found: PoolImage<'a>,
    update: Option<&'a ImageVersion>,
}

impl Automation {
    /// How an administrator turns on each kind of update.
    pub const KUBERNETES_FIX: &str =
        "an administrator sets the annotation allotment.dev/automatic-upgrades=true on the CloudProfile";
    pub const IMAGES_FIX: &str = "an administrator sets spec.automaticImageUpdates to true in the CloudProfile";

    pub fn of(profile: &IndexedCloudProfile) -> Self {
        let kubernetes = profile.is_annotation_true(AUTOMATIC_UPGRADES);
        Automation { kubernetes, images: profile.parent.spec().has_automatic_image_updates() }
    }

    /// Returns whether any update is turned on.
    pub fn is_on(self) -> bool {
        self.kubernetes || self.images
    }
}

impl Catalog {
    /// Plans the maintenance of a Shoot. Returns `None` if it is terminating, or its profile cannot be used.
    pub fn plan_maintenance(&self, shoot: &CachedShoot, now: Timestamp) -> Option<MaintenancePlan> {
        let (root, private) = self.maintenance_profiles(shoot)?;
        let profile = match private {
            Some(private) => Cow::Owned(render(&root.parent, private).spec),
            None => Cow::Borrowed(root.parent.spec()),
        };
        Some(shoot.maintenance()?.decide(&profile, Automation::of(root), now))
    }

    /// Returns the CloudProfile and the private profile on which a Shoot's maintenance is based.
    pub(crate) fn maintenance_profiles(
        &self,
        shoot: &CachedShoot,
    ) -> Option<(&IndexedCloudProfile, Option<&PrivateCloudProfileSpec>)> {
        if !shoot.is_live() {
            return None;
        }
        match shoot.profile.as_ref()? {
            ProfileKey::Cloud(name) => Some((self.profile(name)?, None)),
            // Dates that bypassed admission must neither postpone nor cause an update.
            ProfileKey::Private(key) if self.unadmitted.contains(key) => None,
            ProfileKey::Private(key) => {
                let private = &self.private(key)?.spec;
                Some((self.profile(&private.parent.name)?, Some(private)))
            }
        }
    }
}

impl Maintenance {
    pub fn of(shoot: &Shoot) -> Self {
        let metadata = &shoot.metadata;
        let version = shoot.spec.kubernetes.as_ref().and_then(|it| it.version.clone()).unwrap_or_default();
        let running = shoot.status.as_ref().and_then(|status| status.kubernetes.as_ref()?.version.as_ref());
        let pools = workers(&shoot.spec).iter().enumerate().filter_map(|(index, worker)| Pool::of(index, worker));
        let kubelets = workers(&shoot.spec).iter().filter_map(kubernetes_of_worker);
        let oldest_kubelet = kubelets.filter_map(|text| Version::parse_short(text).ok()).map(|it| it.minor).min();

        let settings = Settings::of(&shoot.spec);
        let namespace = metadata.namespace.as_deref().unwrap_or_default();
        let name = metadata.name.as_deref().unwrap_or_default();
        let window = settings.window.unwrap_or_else(|| Window::default_for(namespace, name));

        let operations = metadata.annotations.as_ref().and_then(|all| all.get(OPERATION_ANNOTATION));
        let operation = if !operations.is_some_and(|operations| lists_maintain(operations)) {
            Operation::Absent
        } else if is_annotation_true(metadata, MAINTENANCE_REQUESTED) {
            Operation::Requested
        } else {
            Operation::Unconfirmed
        };

        let conditions = shoot.status.iter().flat_map(|status| &status.conditions);
        let own = conditions.filter(|it| CONDITION_TYPES.contains(&it.type_.as_str()));
        Maintenance {
            is_upgrading: running.is_some_and(|running| *running != version),
            version,
            pools: pools.collect(),
            oldest_kubelet,
            settings,
            window,
            operation,
            reported: own.map(|it| (it.type_.clone(), it.message.clone())).collect(),
        }
    }

    /// Returns the window in which updates start, unless a mistake in the settings prevents them.
    pub fn window(&self) -> Option<Window> {
        self.settings.mistakes.is_empty().then_some(self.window)
    }

    /// Returns whether the Shoot already is as planned.
    pub fn follows(&self, plan: &MaintenancePlan) -> bool {
        let is_reported = |notice: &Notice| self.reported.get(notice.type_) == Some(&notice.message);
        let has_conditions = self.reported.len() == plan.notices.len() && plan.notices.iter().all(is_reported);
        has_conditions && !plan.has_updates() && !plan.consumes_operation
    }

    fn decide(&self, profile: &CloudProfileSpec, automation: Automation, now: Timestamp) -> MaintenancePlan {
        let allowed = if self.window().is_some() { automation } else { Automation::default() };
        let context = Context { profile, allowed, now };
        let mut plan = MaintenancePlan::default();
        plan.notices.extend(notices::problem(&self.settings, self.operation == Operation::Unconfirmed));

        // The images come first, because a new one may be what permits the next kubelet.
        let pools = self.plan_images(&context, &mut plan);
        self.plan_kubernetes(&context, &pools, &mut plan);

        if self.operation == Operation::Requested {
            plan.consumes_operation = true;
            if !plan.has_updates() {
                plan.skipped = Some(format!("the operation maintain changed nothing: {}", self.why_idle(automation)));
            }
        } else if plan.has_updates()
            && let Some(begin) = self.window.next_begin(now)
        {
            plan.upgrade = None;
            plan.image_updates.clear();
            plan.requeue_at(begin, now);
        }
        plan
    }

    /// Adds the condition and the updates of the images, as if the window were open.
    fn plan_images<'a>(&'a self, context: &Context<'a>, plan: &mut MaintenancePlan) -> Vec<PlannedPool<'a>> {
        let Context { profile, allowed, now } = *context;
        let mut planned = Vec::new();
        let mut expiring = Vec::new();
        for pool in &self.pools {
            let Some(found) = PoolImage::find(pool, &self.version, profile, now) else { continue };
            let successor = found.successor(allowed.images && self.settings.updates_images);
            let expiration = Expiration::of(found.current.lifecycle(), now);
            plan.watch_current(found.current.lifecycle(), now);
            if allowed.images || expiration.is_some() {
                for entry in &found.image.versions {
                    plan.watch_candidate(entry.lifecycle(), now);
                }
            }
            if let Some(expiration) = expiration {
                let successor = successor.map(|entry| entry.version.as_str());
                expiring.push((pool, Outlook { expiration, successor, window: allowed.images.then_some(self.window) }));
            }

            let update = if allowed.images { successor } else { None };
            if let Some(entry) = update {
                plan.image_updates.push(ImageUpdate { index: pool.index, version: entry.version.clone() });
            }
            planned.push(PlannedPool { found, update });
        }
        plan.notices.extend(notices::images(&expiring));
        planned
    }

    /// Adds the condition and the upgrade of the Kubernetes version, as if the window were open.
    fn plan_kubernetes(&self, context: &Context<'_>, pools: &[PlannedPool<'_>], plan: &mut MaintenancePlan) {
        let Context { profile, allowed, now } = *context;
        let Some(current) = kubernetes::current(profile, &self.version) else { return };
        // The pools without a version of their own get the new kubelet too.
        let fits_images = |version: &Version| {
            let mut following = pools.iter().filter(|planned| planned.found.pool.kubelet.is_none());
            following.all(|planned| planned.found.supports(version, planned.update))
        };
        let current_minor = Version::parse_short(&current.version).map(|it| it.minor).ok();
        let fits_kubelets = |version: &Version| {
            let is_too_new = self.oldest_kubelet.is_some_and(|oldest| version.minor > oldest.saturating_add(MAX_SKEW));
            !is_too_new || Some(version.minor) == current_minor
        };
        let successor = kubernetes::successor(profile, current, now, |it| fits_images(it) && fits_kubelets(it));
        let expiration = Expiration::of(current.lifecycle(), now);
        plan.watch_current(current.lifecycle(), now);
        if allowed.kubernetes || expiration.is_some() {
            for entry in kubernetes_of(profile) {
                plan.watch_candidate(entry.lifecycle(), now);
            }
        }
        if let Some(expiration) = expiration {
            let hold = if kubernetes::successor(profile, current, now, fits_kubelets).is_some() {
                Some(Hold::Image)
            } else {
                kubernetes::successor(profile, current, now, |_| true).map(|_| Hold::Kubelet)
            };
            let outlook = Outlook { expiration, successor, window: allowed.kubernetes.then_some(self.window) };
            plan.notices.push(notices::kubernetes(&self.version, outlook, hold));
        }

        let has_expired = expiration.is_some_and(|expiration| expiration.has_passed);
        let follows_releases = self.settings.updates_kubernetes && current.version == self.version;
        if allowed.kubernetes && (has_expired || follows_releases) && !self.is_upgrading {
            plan.upgrade = successor.map(str::to_owned);
        }
    }

    /// Explains why a maintenance updates nothing.
    fn why_idle(&self, automation: Automation) -> String {
        if let Some(mistake) = self.settings.mistakes.first() {
            return format!("correct {mistake}");
        }
        let kubernetes = if !automation.kubernetes {
            format!("Kubernetes upgrades are off until {}", Automation::KUBERNETES_FIX)
        } else if self.is_upgrading {
            "the control plane is still being upgraded, so repeat the operation afterwards".to_owned()
        } else if self.settings.updates_kubernetes {
            "the profile has no newer Kubernetes patch release for the Shoot".to_owned()
        } else {
            "autoUpdate.kubernetesVersion is not true, and no expired Kubernetes version has a successor".to_owned()
        };
        if self.pools.is_empty() {
            return kubernetes;
        }
        let images = if !automation.images {
            format!("image updates are off until {}", Automation::IMAGES_FIX)
        } else if self.settings.updates_images {
            "the profile has no newer image version for any pool".to_owned()
        } else {
            "autoUpdate.machineImageVersion is not true, and no expired image version has a successor".to_owned()
        };
        format!("{kubernetes}; {images}")
    }
}

#[cfg(test)]
mod tests;
