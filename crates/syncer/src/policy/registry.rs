//! The rule that keeps tenants from the images of the owner's registry.
//!
//! The registry stops when its freedom is withdrawn, so nothing can be pulled from it. The nodes still have the images
//! that they pulled before, and a Pod would find one by its name or by its ID.

use allotment_api::hosts::Freedom;
use allotment_core::nodes::registry::may_hold_image;
use allotment_fields::Fields as _;
use allotment_machinery::field::Path;

use super::{Findings, Policy};
use crate::settings::Settings;
use crate::translate::pod::CONTAINER_LISTS;
use crate::views::Pod;

impl Policy<'_> {
    /// Checks the field `image` of a container or a volume, which is located at `path`.
    pub(super) fn check_image(&self, image: &str, path: &Path, findings: &mut Findings) {
        if is_withdrawn(self.settings) && may_hold_image(image) {
            let detail = "the host serves other people, so a Pod cannot name an image of its owner's local registry, \
                          or an image ID; use another registry, or ask the owner to keep the freedom `registry`";
            findings.forbid(&path.child("image"), detail);
        }
    }
}

/// Returns an image that a Pod must no longer run.
pub(crate) fn withdrawn_image<'a>(settings: &Settings, pod: Pod<'a>) -> Option<&'a str> {
    if !is_withdrawn(settings) {
        return None;
    }
    registry_image(pod)
}

/// Returns an image of a Pod that needs the freedom `registry`.
pub(crate) fn registry_image(pod: Pod<'_>) -> Option<&str> {
    let containers = CONTAINER_LISTS.into_iter().flat_map(|list| pod.spec().list(list));
    let of_containers = containers.map(|container| container.text("image"));
    let of_volumes = pod.volumes().map(|volume| volume.0.text("image.reference"));
    of_containers.chain(of_volumes).find(|image| may_hold_image(image))
}

fn is_withdrawn(settings: &Settings) -> bool {
    // On any other host, such as a kind cluster, `localhost` is a registry that its administrator has set up.
    settings.is_opened() && !settings.allows(Freedom::Registry)
}
