//! Selects the machine image version to which a worker pool is updated.

use std::cmp::Reverse;

use allotment_api::catalog::{CloudProfileSpec, ContainerRuntime, ImageVersion, LifecycleStage, MachineImage, Worker};
use allotment_machinery::version::Version;
use k8s_openapi::jiff::Timestamp;

use super::expiration::{DEPRECATED, expires};
use crate::catalog::capabilities::Hardware;
use crate::catalog::compatibility::{kubelet_candidates, missing_runtime, supports_kubelet};
use crate::catalog::entries::image_version;
use crate::catalog::image_request::matching;
use crate::catalog::usage::image_of;

/// The fields of a worker pool that decide its image version.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Pool {
    /// The position in `spec.provider.workers`.
    pub(super) index: usize,
    pub(super) name: String,
    pub(super) image: String,
    /// The version as the Shoot specifies it: exact, a prefix or empty.
    pub(super) version: String,
    /// The pool's own Kubernetes version.
    pub(super) kubelet: Option<String>,
    machine_type: String,
    architecture: Option<String>,
    cri: Option<ContainerRuntime>,
}

/// A pool together with its entries in the profile.
pub(super) struct PoolImage<'a> {
    pub(super) pool: &'a Pool,
    pub(super) image: &'a MachineImage,
    pub(super) current: &'a ImageVersion,
    /// The versions that the pool can start using.
    candidates: Vec<Candidate<'a>>,
    now: Timestamp,
}

struct Candidate<'a> {
    entry: &'a ImageVersion,
    version: Version,
    is_deprecated: bool,
}

/// The size of a version change. An image's `updateStrategy` names the largest that needs no expiration.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Step {
    Patch,
    Minor,
    Major,
}

/// The preference for the successor of an expired version. The fields are compared in order, and the greatest wins.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Rank<'a> {
    is_patch: bool,
    /// The minor or major version, if it is beyond the strategy. The nearest is the best, and `None` is better still.
    beyond: Reverse<Option<u64>>,
    is_not_deprecated: bool,
    version: &'a Version,
}

impl Pool {
    /// Returns `None` for a pool without an image.
    pub(super) fn of(index: usize, worker: &Worker) -> Option<Self> {
        let (image, version) = image_of(worker)?;
        let kubelet = worker.kubernetes.as_ref().and_then(|kubernetes| kubernetes.version.clone());
        Some(Pool {
            index,
            name: worker.name.clone(),
            image: image.to_owned(),
            version: version.to_owned(),
            kubelet: kubelet.filter(|version| !version.is_empty()),
            machine_type: worker.machine.type_.clone(),
            architecture: worker.machine.architecture.clone(),
            cri: worker.cri.clone(),
        })
    }
}

impl<'a> PoolImage<'a> {
    /// Looks up the pool's image version. `kubernetes` is the version of the Shoot's control plane.
    pub(super) fn find(
        pool: &'a Pool,
        kubernetes: &str,
        profile: &'a CloudProfileSpec,
        now: Timestamp,
    ) -> Option<Self> {
        let image: &MachineImage = profile.machine_images.iter().find(|image| image.name == pool.image)?;
        let hardware = Hardware::named(profile, &pool.machine_type, pool.architecture.as_deref());
        let kubelet = pool.kubelet.as_deref().unwrap_or(kubernetes);
        let kubelets = kubelet_candidates(profile, kubelet, |entry| entry.lifecycle().is_usable(now));
        let fits = |entry: &ImageVersion| {
            let has_runtime = pool.cri.as_ref().is_none_or(|cri| missing_runtime(entry, cri).is_none());
            has_runtime && hardware.can_run(entry) && supports_kubelet(entry, &kubelets)
        };
        let is_released = |entry: &ImageVersion| {
            ![LifecycleStage::PREVIEW, LifecycleStage::UNAVAILABLE].contains(&entry.lifecycle().classification(now))
        };

        // A partial version lasts as long as any released match that the pool can run.
        let current = matching(image, &pool.version).into_iter().max_by_key(|entry| {
            let end = expires(entry.lifecycle()).unwrap_or(Timestamp::MAX);
            (fits(entry), is_released(entry), end, image_version(&entry.version))
        })?;

        let mut candidates = Vec::new();
        for entry in image.versions.iter().map(|entry| &**entry) {
            if entry.lifecycle().is_usable(now)
                && is_released(entry)
                && fits(entry)
                && let Some(version) = image_version(&entry.version)
            {
                let is_deprecated = entry.lifecycle().classification(now) == DEPRECATED;
                candidates.push(Candidate { entry, version, is_deprecated });
            }
        }
        Some(PoolImage { pool, image, current, candidates, now })
    }

    /// Returns the version that the pool needs, if that is another one. `follows_releases` is the Shoot's `autoUpdate`.
    ///
    /// A second call would find no further update, so the machines are replaced only once.
    pub(super) fn successor(&self, follows_releases: bool) -> Option<&'a ImageVersion> {
        let stage = self.current.lifecycle().classification(self.now);
        let version = image_version(&self.current.version)?;
        let current = Candidate { entry: self.current, version, is_deprecated: stage == DEPRECATED };
        if stage == LifecycleStage::EXPIRED {
            let replacement = self.replacement(&current.version)?;
            if follows_releases && let Some(newest) = self.newest(replacement) {
                return Some(newest.entry);
            }
            return Some(replacement.entry);
        }
        // A partial version already stands for its newer matches.
        if !follows_releases || self.current.version != self.pool.version {
            return None;
        }
        self.newest(&current).map(|newest| newest.entry)
    }

    /// Returns the successor of an expired version: a patch release, or else a version within the strategy, or else one
    /// of the next higher minor version for `patch`, and of the next higher major version for `minor`.
    fn replacement(&self, expired: &Version) -> Option<&Candidate<'a>> {
        let strategy = self.strategy();
        let mut ranked = Vec::new();
        for candidate in self.candidates.iter().filter(|candidate| candidate.version > *expired) {
            let version = &candidate.version;
            let step = Step::between(expired, version);
            let beyond = match (strategy, step) {
                (Step::Patch, Step::Major) => continue,
                (Step::Patch, Step::Minor) => Some(version.minor),
                (Step::Minor, Step::Major) => Some(version.major),
                _ => None,
            };
            let is_patch = step == Step::Patch;
            let rank = Rank { is_patch, beyond: Reverse(beyond), is_not_deprecated: !candidate.is_deprecated, version };
            ranked.push((rank, candidate));
        }
        ranked.into_iter().max_by(|left, right| left.0.cmp(&right.0)).map(|(_, candidate)| candidate)
    }

    /// Returns the newest version within the strategy. Only a deprecated version can give way to a deprecated one.
    fn newest(&self, current: &Candidate<'_>) -> Option<&Candidate<'a>> {
        let strategy = self.strategy();
        let later = self.candidates.iter().filter(|candidate| {
            candidate.version > current.version
                && Step::between(&current.version, &candidate.version) <= strategy
                && (current.is_deprecated || !candidate.is_deprecated)
        });
        later.max_by_key(|candidate| (!candidate.is_deprecated, candidate.version.clone()))
    }

    fn strategy(&self) -> Step {
        match self.image.update_strategy.as_deref() {
            // Gardener's default.
            None | Some("major") => Step::Major,
            Some("minor") => Step::Minor,
            Some(_) => Step::Patch,
        }
    }

    /// Returns whether the pool can run a kubelet, with the version `update` if there is one.
    pub(super) fn supports(&self, kubelet: &Version, update: Option<&ImageVersion>) -> bool {
        let kubelets = std::slice::from_ref(kubelet);
        match update {
            Some(entry) => supports_kubelet(entry, kubelets),
            None => matching(self.image, &self.pool.version).iter().any(|entry| supports_kubelet(entry, kubelets)),
        }
    }
}

impl Step {
    fn between(from: &Version, to: &Version) -> Self {
        if from.major != to.major {
            Step::Major
        } else if from.minor != to.minor {
            Step::Minor
        } else {
            Step::Patch
        }
    }
}
