//! Makes a host Pod run the images that were loaded for its cluster (docs/adr/nodes.md#loaded-images).
//!
//! The copy gets `NAME:TAG@DIGEST`. [`super::pulls`] keeps other clusters from that image.

use allotment_core::loaded_images::LoadedImages;
use allotment_core::nodes::ImageFault;
use allotment_fields::Fields as _;
use allotment_machinery::json::Value;

use super::items_mut;
use super::pod::CONTAINER_LISTS;
use super::status::STATUS_LISTS;
use crate::views::Pod;

pub(super) const ALWAYS: &str = "Always";

/// Adds the digest to each of the tenant's images that was loaded for the cluster.
pub(crate) fn pin(desired: &mut Value, pod: &Value, images: &LoadedImages) {
    edit_images(desired, pod, |holder, image_path, policy_path| pin_field(holder, image_path, policy_path, images));
}

/// Calls `edit` for each of the tenant's containers and image volumes, with the paths of its image and its pull policy.
pub(super) fn edit_images(desired: &mut Value, pod: &Value, edit: impl Fn(&mut Value, &str, &str)) {
    let spec = desired.field_mut("spec");
    for list in CONTAINER_LISTS {
        for container in items_mut(spec, list) {
            // The syncer's own containers keep the image that the host's administrator has chosen.
            if find_container(pod, container.text("name")).is_some() {
                edit(container, "image", "imagePullPolicy");
            }
        }
    }
    for volume in items_mut(spec, "volumes") {
        if volume.has("image") {
            edit(volume, "image.reference", "image.pullPolicy");
        }
    }
}

fn pin_field(holder: &mut Value, image_path: &str, policy_path: &str, images: &LoadedImages) {
    let image = holder.text(image_path);
    let Some(digest) = images.digest_for(image) else { return };
    let pinned = format!("{image}@{digest}");
    holder.set(image_path, pinned);
    // No registry needs to have the image. With `Never`, the Pod could not change to a registry's image.
    if holder.text(policy_path) == ALWAYS {
        holder.set(policy_path, "IfNotPresent");
    }
}

/// Returns whether a container of the copy cannot start for lack of its image, and another has been loaded since.
pub(crate) fn has_replacement(name: &str, pod: &Value, copy: &Value, desired: &Value) -> bool {
    let is_loaded = !image_of(pod, name).contains('@');
    let Some((_, digest)) = image_of(desired, name).split_once('@') else { return false };
    is_loaded && !image_of(copy, name).ends_with(digest) && find_status(copy, name).is_some_and(lacks_image)
}

/// Puts the tenant's names of loaded images into a Pod's new status. Returns the warnings about those images.
pub(crate) fn restore(status: &mut Value, pod: &Value, copy: &Value, images: &LoadedImages) -> Vec<String> {
    let mut warnings = Vec::new();
    if images.0.is_empty() {
        return warnings;
    }
    for list in STATUS_LISTS {
        for container in items_mut(status, list) {
            warnings.extend(restore_container(container, pod, copy, images));
        }
    }
    warnings
}

fn restore_container(status: &mut Value, pod: &Value, copy: &Value, images: &LoadedImages) -> Option<String> {
    let name = status.text("name").to_owned();
    let own = find_container(pod, &name)?;
    let on_host = find_container(copy, &name)?;
    let pulls_always = on_host.text("imagePullPolicy") == ALWAYS;
    let loaded = match on_host.text("image").split_once('@') {
        Some((image, _)) if !own.text("image").contains('@') && images.digest_for(image).is_some() => Some(image),
        _ => None,
    };

    // The node reports any name of the image, which can be another cluster's. After a change of the spec, the earlier
    // container runs until the node replaces it.
    let is_same_run = |earlier: &&Value| {
        status.has("containerID")
            && earlier.text("containerID") == status.text("containerID")
            && images.digest_for(earlier.text("image")).is_some()
    };
    let earlier = find_status(pod, &name).filter(is_same_run).map(|earlier| earlier.text("image"));
    if let Some(image) = earlier.or(loaded) {
        status.set("image", image);
    }

    let Some(image) = loaded else {
        let has_lost_policy = own.text("imagePullPolicy") == ALWAYS && !pulls_always;
        return has_lost_policy.then(|| {
            format!(
                "container {name} was created with a loaded image, so it pulls another only if the node lacks it; \
                 replace the Pod to apply imagePullPolicy: Always"
            )
        });
    };
    if !lacks_image(status) {
        return None;
    }
    let advice = if pulls_always {
        format!("container {name} was created to pull its image, so it cannot use the loaded {image}; replace the Pod")
    } else {
        format!(
            "image {image} was loaded for this cluster, but its host lacks it; run `allot load image` again. To pull \
             it instead, run `allot delete images {image} --cluster NAME` and replace the Pod"
        )
    };
    let message = format!("{advice}. The node reports: {}", status.text("state.waiting.message"));
    status.set("state.waiting.message", message);
    Some(advice)
}

pub(super) fn lacks_image(status: &Value) -> bool {
    ImageFault::of_reason(status.text("state.waiting.reason")).is_some()
}

fn image_of<'a>(pod: &'a Value, name: &str) -> &'a str {
    find_container(pod, name).map_or("", |container| container.text("image"))
}

pub(super) fn find_container<'a>(pod: &'a Value, name: &str) -> Option<&'a Value> {
    let mut containers = CONTAINER_LISTS.iter().flat_map(|list| Pod(pod).spec().list(list));
    containers.find(|container| container.text("name") == name)
}

/// Returns the status of a container of any list.
pub(super) fn find_status<'a>(pod: &'a Value, name: &str) -> Option<&'a Value> {
    let mut statuses = STATUS_LISTS.iter().flat_map(|list| Pod(pod).status().list(list));
    statuses.find(|status| status.text("name") == name)
}

#[cfg(test)]
mod tests {
    use allotment_workloads::{Kind, Object};

    use super::*;
    use crate::translate::pod::update::{PodUpdate, new_pod};
    use crate::translate::tests::{object, parse};

    fn loaded(digest: &str) -> LoadedImages {
        let names = ["docker.io/library/web:latest", "docker.io/library/web:2"];
        LoadedImages(names.map(|name| (name.to_owned(), digest.to_owned())).into())
    }

    fn pod(image: &str, policy: &str, status: &str) -> Object {
        let spec = format!("containers: [{{name: main, image: '{image}', imagePullPolicy: {policy}}}]");
        object(Kind::Pod, &format!("spec: {{{spec}}}, status: {{containerStatuses: [{{name: main, {status}}}]}}"))
    }

    fn pinned(pod: &Object, digest: &str) -> Value {
        let mut desired = pod.to_value();
        pin(&mut desired, pod, &loaded(digest));
        desired
    }

    #[test]
    fn only_the_tenants_loaded_tags_get_the_digest_and_are_not_pulled() {
        let source = object(
            Kind::Pod,
            "spec: {initContainers: [{name: a, image: web, imagePullPolicy: Always}],
              containers: [{name: b, image: 'web:3', imagePullPolicy: Always}, {name: c, image: 'web:2@sha256:c'}],
              ephemeralContainers: [{name: d, image: 'docker.io/web:2', imagePullPolicy: Never}],
              volumes: [{name: e, image: {reference: web, pullPolicy: Always}}]}",
        );
        let expected = parse(
            "{initContainers: [{name: a, image: 'web@sha256:a', imagePullPolicy: IfNotPresent}],
              containers: [{name: b, image: 'web:3', imagePullPolicy: Always}, {name: c, image: 'web:2@sha256:c'}],
              ephemeralContainers: [{name: d, image: 'docker.io/web:2@sha256:a', imagePullPolicy: Never}],
              volumes: [{name: e, image: {reference: 'web@sha256:a', pullPolicy: IfNotPresent}}]}",
        );
        assert_eq!(pinned(&source, "sha256:a").field("spec"), &expected);

        let mut added = pod("web", "Always", "").to_value();
        pin(&mut added, &source, &loaded("sha256:a"));
        assert_eq!(image_of(&added, "main"), "web");
    }

    #[test]
    fn later_load_reaches_only_a_changed_container_or_one_without_its_image() {
        let first = pod("web", "Always", "");
        for (image, state, expected) in [
            ("web", "running: {}", "web@sha256:a"),
            ("web", "waiting: {reason: CrashLoopBackOff}", "web@sha256:a"),
            ("web", "waiting: {reason: ImagePullBackOff}", "web@sha256:b"),
            ("web:2", "running: {}", "web:2@sha256:b"),
            ("web:3", "running: {}", "web:3"),
        ] {
            let source = pod(image, "Always", &format!("state: {{{state}}}"));
            let mut copy = new_pod(&first, pinned(&first, "sha256:a"));
            copy.set("status", source.field("status").clone());
            let copy = Object::new(copy);
            let desired = pinned(&source, "sha256:b");
            let updated = PodUpdate::new(&source, &copy, &desired).main(&copy).unwrap_or_else(|| copy.to_value());
            assert_eq!(image_of(&updated, "main"), expected, "{image}: {state}");
        }
    }

    /// Checks the image in the new status, and the start of the warning.
    #[track_caller]
    fn check_status(source: &Object, copy: &Object, image: &str, warning: &str) {
        let mut status = copy.field("status").clone();
        let warnings = restore(&mut status, source, copy, &loaded("sha256:a")).concat();
        assert_eq!(status.list("containerStatuses")[0].text("image"), image);
        assert!(warnings.starts_with(warning) && warnings.is_empty() == warning.is_empty(), "{warnings}");
    }

    #[test]
    fn status_has_the_tenants_name_of_the_image_that_runs() {
        let copy = pod("web:2@sha256:a", "IfNotPresent", "image: 'other:7', containerID: second");
        check_status(&pod("web:2", "Always", ""), &copy, "web:2", "");
        check_status(&pod("web:2", "Always", "image: web, containerID: first"), &copy, "web:2", "");
        check_status(&pod("web:2", "Always", "image: web, containerID: second"), &copy, "web", "");
        check_status(&pod("web:2@sha256:a", "IfNotPresent", ""), &copy, "other:7", "");
    }

    #[test]
    fn missing_image_and_fixed_pull_policy_are_explained() {
        let source = pod("web", "Always", "");
        let waiting = "state: {waiting: {reason: ErrImagePull}}";
        check_status(&source, &pod("web@sha256:a", "IfNotPresent", waiting), "web", "image web was loaded");
        check_status(&source, &pod("web@sha256:a", "Always", waiting), "web", "container main was created to pull");
        let pulled = pod("web:3", "IfNotPresent", "image: 'web:3'");
        check_status(&pod("web:3", "Always", ""), &pulled, "web:3", "container main was created with a loaded");
    }
}
