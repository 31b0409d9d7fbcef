//! Validates the sizes and the kubelet versions of a Shoot's worker pools. A stored mistake blocks no other change.

use std::cmp::Ordering;

use allotment_api::catalog::{ShootSpec, Worker};
use allotment_machinery::field::{FieldError, Path};
use allotment_machinery::version::Version;

use super::compatibility::kubelet_version;
use super::usage::{kubernetes, kubernetes_of_worker};

/// The number of minor versions by which Kubernetes lets a kubelet lag behind the control plane.
pub(super) const MAX_SKEW: u64 = 3;

/// A worker pool and its Shoot.
#[derive(Clone, Copy)]
pub(super) struct Pool<'a> {
    pub(super) shoot: &'a ShootSpec,
    pub(super) worker: &'a Worker,
}

/// A Kubernetes version whose patch number can be missing.
#[derive(Clone, Copy)]
struct Release<'a> {
    text: &'a str,
    minor: u64,
    patch: Option<u64>,
}

impl<'a> Pool<'a> {
    /// Returns the mistakes that the `stored` pool did not have.
    pub(super) fn check(self, stored: Option<Pool<'_>>, path: &Path) -> impl Iterator<Item = FieldError> + use<> {
        let version_error = self.find_version_fault(stored).map(|fault| {
            let version = kubernetes_of_worker(self.worker).unwrap_or_default();
            FieldError::invalid(&path.child("kubernetes").child("version"), version, fault)
        });
        self.check_size(stored, path).into_iter().chain(version_error)
    }

    fn check_size(self, stored: Option<Pool<'_>>, path: &Path) -> Option<FieldError> {
        let Worker { minimum, maximum, .. } = *self.worker;
        if stored.is_some_and(|stored| stored.worker.minimum == minimum && stored.worker.maximum == maximum) {
            return None;
        }

        let minimum = minimum.unwrap_or_default();
        let detail = match maximum {
            _ if minimum < 0 => "must not be negative".to_owned(),
            Some(maximum) if minimum > maximum => format!("must not be above maximum, which is {maximum}"),
            _ => return None,
        };
        Some(FieldError::invalid(&path.child("minimum"), i64::from(minimum), detail))
    }

    fn find_version_fault(self, stored: Option<Pool<'_>>) -> Option<String> {
        let kubelet = Release::parse(kubernetes_of_worker(self.worker)?)?;
        let plane = self.control_plane()?;
        let stored_kubelet = stored.and_then(Pool::kubelet);
        let stored_plane = stored.and_then(Pool::control_plane);

        let was_ahead = stored_kubelet.zip(stored_plane).is_some_and(|(kubelet, plane)| kubelet.is_newer_than(plane));
        let is_same_kubelet = stored_kubelet.is_some_and(|stored| stored.text == kubelet.text);
        if kubelet.is_newer_than(plane) && !(was_ahead && is_same_kubelet) {
            return Some(format!("must not be newer than the control plane, which has {}", plane.text));
        }

        // A pool that was ahead of its control plane has to go back.
        if let Some(stored) = stored_kubelet
            && stored.is_newer_than(kubelet)
            && !was_ahead
        {
            return Some(format!("would be a downgrade; set it to {} or later, or add another pool", stored.text));
        }

        let is_same_plane = stored_plane.is_some_and(|stored| stored.minor == plane.minor);
        if plane.minor.saturating_sub(kubelet.minor) > MAX_SKEW && !is_same_plane {
            return Some(format!(
                "must be at most {MAX_SKEW} minor versions older than the control plane's {}; upgrade the pool first",
                plane.text
            ));
        }
        None
    }

    fn kubelet(self) -> Option<Release<'a>> {
        Release::parse(kubelet_version(self.shoot, self.worker)?)
    }

    fn control_plane(self) -> Option<Release<'a>> {
        Release::parse(kubernetes(self.shoot)?)
    }
}

impl<'a> Release<'a> {
    /// Returns `None` unless the text has a minor version.
    fn parse(text: &'a str) -> Option<Self> {
        let version = Version::parse_short(text).ok()?;
        match text.matches('.').count() {
            0 => None,
            1 => Some(Release { text, minor: version.minor, patch: None }),
            _ => Some(Release { text, minor: version.minor, patch: Some(version.patch) }),
        }
    }

    fn is_newer_than(self, other: Release<'_>) -> bool {
        match self.minor.cmp(&other.minor) {
            Ordering::Equal => self.patch.zip(other.patch).is_some_and(|(own, other)| own > other),
            order => order.is_gt(),
        }
    }
}
