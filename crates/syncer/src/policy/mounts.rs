//! The rules for `hostPath` volumes, which can name only the mounts of their cluster.

use std::borrow::Cow;

use allotment_api::hosts::Freedom;
use allotment_fields::Fields as _;
use allotment_machinery::field::Path;
use allotment_machinery::json::Value;

use super::{Findings, Policy, items};
use crate::translate::mounts::Place;
use crate::views::{Container, Pod, Volume};

/// The reason why the mounts of a request have no effect on its host.
pub(crate) const WITHHELD: &str = "the host gives its clusters no mounts, as it does once it serves other people; its \
    owner can add `mounts` to spec.owner.keep of its ProviderConfig, or use a cluster with --nodes 1";
/// The longest path on Linux. A copy repeats the path in each container's use of the volume.
const MAX_PATH_BYTES: usize = 4096;

impl Policy<'_> {
    /// Returns whether the rules of this module decide on `hostPath` volumes. Otherwise the type is simply forbidden.
    pub(super) fn knows_mounts(&self) -> bool {
        let has_mounts = self.settings.requested_mounts.as_ref().is_some_and(|mounts| !mounts.is_empty());
        has_mounts || self.settings.allows(Freedom::Mounts)
    }

    /// Returns a Pod as Pod Security will see its copy, in which no volume is a `hostPath`.
    pub(super) fn without_host_paths<'a>(&self, pod: Pod<'a>) -> Cow<'a, Value> {
        if !self.knows_mounts() || pod.volumes().all(|volume| volume.host_path().is_none()) {
            return Cow::Borrowed(pod.0);
        }
        let others = pod.volumes().filter(|volume| volume.host_path().is_none());
        let mut copy = pod.0.clone();
        copy.set("spec.volumes", others.map(|volume| volume.0.clone()).collect::<Vec<_>>());
        Cow::Owned(copy)
    }

    /// Checks the `hostPath` volumes of a Pod whose spec is at `path`.
    pub(super) fn check_host_paths(&self, pod: Pod<'_>, path: &Path, findings: &mut Findings) {
        if !self.knows_mounts() {
            return;
        }
        for (at, volume) in items(pod.spec(), path, "volumes") {
            let volume = Volume(volume);
            let Some(host_path) = volume.host_path() else { continue };
            if host_path.len() > MAX_PATH_BYTES {
                let detail = format!("a path can have {MAX_PATH_BYTES} bytes; use a shorter one");
                findings.forbid(&at.child("hostPath"), detail);
                continue;
            }
            let Some(place) = Place::of(volume, self.settings.mounts()) else {
                findings.forbid(&at.child("hostPath"), self.explain_missing(host_path));
                continue;
            };
            for (at, container) in items(pod.spec(), path, "ephemeralContainers") {
                // Kubernetes gives an ephemeral container no `subPath`.
                if !place.relative.is_empty() && Container(container).mounts_volume(volume) {
                    let detail = format!(
                        "an ephemeral container can use only a whole mount; use a volume for {}",
                        place.mount.path
                    );
                    findings.forbid(&at.child("volumeMounts"), detail);
                }
            }
        }
    }

    fn explain_missing(&self, host_path: &str) -> String {
        if !self.settings.allows(Freedom::Mounts) {
            return WITHHELD.to_owned();
        }
        if self.settings.requested_mounts.is_none() {
            return "the platform is starting, and does not know the cluster's mounts yet; retry".to_owned();
        }
        let paths: Vec<&str> = self.settings.mounts().iter().map(|mount| mount.path.as_str()).collect();
        let known = if paths.is_empty() { "none".to_owned() } else { paths.join(", ") };
        format!(
            "{host_path} is in no mount of this cluster, which has {known}; run `allot create cluster NAME` with \
             --mount DIRECTORY:PATH for every mount that it should have, or for the files of a node, use a cluster \
             with --nodes 1"
        )
    }
}
