//! Keeps a tenant from the images that a node has for other clusters (docs/adr/virtual-clusters.md#private-images).
//!
//! A node runs any image that it has, by its tag, its digest or its ID. With the policy `Always`, it runs only what the
//! registry gives to the Pod's own credentials.

use allotment_core::loaded_images::{ImageName, LoadedImages};
use allotment_core::nodes::registry::ID_PREFIX;
use allotment_fields::Fields as _;
use allotment_machinery::json::Value;

use super::images::{ALWAYS, edit_images, find_container, lacks_image};
use super::items_mut;
use super::status::STATUS_LISTS;
use crate::settings::{Audience, Settings};

const POLICY: &str = "imagePullPolicy";

/// The images that one cluster may take from a node without a pull.
pub(crate) struct Pulls<'a> {
    pub(crate) settings: &'a Settings,
    /// The images that were loaded for the cluster.
    pub(crate) own: &'a LoadedImages,
    /// The images that were loaded for all clusters of the host.
    pub(crate) shared: &'a LoadedImages,
}

impl Pulls<'_> {
    /// Makes the node pull each of the tenant's other images. Call it after [`super::images::pin`].
    pub(crate) fn enforce(&self, desired: &mut Value, pod: &Value) {
        edit_images(desired, pod, |holder, image_path, policy_path| {
            let image = holder.text(image_path);
            if holder.text(policy_path) == ALWAYS || !self.needs_pull(image) {
                return;
            }

            // On the node, the tag stands for the last load, which may have been for another cluster.
            match self.shared.digest_for(image).map(|digest| format!("{image}@{digest}")) {
                Some(pinned) => holder.set(image_path, pinned),
                None => holder.set(policy_path, ALWAYS),
            }
        });
    }

    /// Undoes the change of a container's image if the node would not pull the new one, because a Pod's pull policy
    /// cannot change. Returns the warning for the tenant.
    pub(crate) fn refuse_change(&self, name: &str, desired: &mut Value, copy: &Value) -> Option<String> {
        let on_host = find_container(copy, name)?;
        let image = find_container(desired, name)?.text("image").to_owned();
        if on_host.text(POLICY) == ALWAYS || on_host.text("image") == image || !self.needs_pull(&image) {
            return None;
        }

        for list in ["initContainers", "containers"] {
            for container in items_mut(desired.field_mut("spec"), list) {
                if container.text("name") == name {
                    container.set("image", on_host.text("image"));
                }
            }
        }
        Some(format!(
            "container {name} keeps its image, because it was created without a pull, and its host must pull {image}; \
             replace the Pod"
        ))
    }

    fn needs_pull(&self, image: &str) -> bool {
        self.settings.audience() == Audience::Tenant && !self.is_loaded(image) && !is_public(self.settings, image)
    }

    /// Returns whether an image has the digest of one that was loaded for this cluster, or for all.
    fn is_loaded(&self, image: &str) -> bool {
        let Some((_, digest)) = image.split_once('@') else { return false };
        self.own.0.values().chain(self.shared.0.values()).any(|loaded| loaded == digest)
    }
}

/// Returns whether the host's administrator has given an image to all clusters.
fn is_public(settings: &Settings, image: &str) -> bool {
    if settings.preloaded_images.iter().any(|pattern| pattern == "*") {
        return true;
    }
    // An ID looks like a name on Docker Hub, but can stand for any image.
    if image.starts_with(ID_PREFIX) {
        return false;
    }
    let Ok(name) = ImageName::parse(image) else { return false };
    let reference = name.reference();

    let mut patterns = settings.preloaded_images.iter().chain([&settings.dns_image, &settings.busybox_image]);
    patterns.any(|pattern| match pattern.strip_suffix('*') {
        Some(prefix) => reference.starts_with(prefix),
        None => ImageName::parse(pattern).is_ok_and(|listed| listed.reference() == reference),
    })
}

/// Says in a Pod's new status why the node pulls an image against the tenant's policy.
pub(crate) fn explain(status: &mut Value, pod: &Value, copy: &Value) {
    for list in STATUS_LISTS {
        for container in items_mut(status, list) {
            if !lacks_image(container) || !is_pull_forced(container.text("name"), pod, copy) {
                continue;
            }
            let message = format!(
                "{}; a host with tenants pulls an image even if a node has it, unless the host's \
                 spec.preloadedImages lists it",
                container.text("state.waiting.message")
            );
            container.set("state.waiting.message", message);
        }
    }
}

fn is_pull_forced(name: &str, pod: &Value, copy: &Value) -> bool {
    let (Some(own), Some(on_host)) = (find_container(pod, name), find_container(copy, name)) else { return false };
    // A loaded image has another name on the host, and its own advice.
    own.text("image") == on_host.text("image") && own.text(POLICY) != ALWAYS && on_host.text(POLICY) == ALWAYS
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::translate::images::pin;
    use crate::translate::tests::{parse, settings};

    fn loaded(name: &str, digest: &str) -> LoadedImages {
        LoadedImages([(format!("docker.io/library/{name}"), digest.to_owned())].into())
    }

    fn pod(image: &str, policy: &str) -> Value {
        parse(&format!("spec: {{containers: [{{name: main, image: '{image}', imagePullPolicy: {policy}}}]}}"))
    }

    /// Returns the copy of a Pod in a cluster that has loaded `own:1`, on a host that has loaded `shared:1`.
    fn render(host: &str, source: &Value) -> Value {
        let (own, shared) = (loaded("own:1", "sha256:a"), loaded("shared:1", "sha256:b"));
        let mut desired = source.clone();
        pin(&mut desired, source, &own);
        Pulls { settings: &settings(host), own: &own, shared: &shared }.enforce(&mut desired, source);
        desired
    }

    #[test]
    fn node_pulls_every_image_that_the_cluster_was_not_given() {
        let listed = "preloadedImages: ['web:1', 'example.com/base/*', 'docker.io/library/s*']";
        for (host, image, expected_image, expected_policy) in [
            ("", "web:1", "web:1", ALWAYS),
            ("", "own@sha256:c", "own@sha256:c", ALWAYS),
            ("", "sha256:a", "sha256:a", ALWAYS),
            ("", "own:1", "own:1@sha256:a", "Never"),
            ("", "own@sha256:a", "own@sha256:a", "Never"),
            ("", "shared:1", "shared:1@sha256:b", "Never"),
            ("busyboxImage: 'tools:1'", "docker.io/tools:1", "docker.io/tools:1", "Never"),
            ("owner: {}", "web:1", "web:1", "Never"),
            ("owner: {servesTenants: true, keep: [registry]}", "web:1", "web:1", ALWAYS),
            (listed, "web:1", "web:1", "Never"),
            (listed, "web:10", "web:10", ALWAYS),
            (listed, "example.com/base/java", "example.com/base/java", "Never"),
            (listed, "example.com/shop/java", "example.com/shop/java", ALWAYS),
            (listed, "sha256:a", "sha256:a", ALWAYS),
            ("preloadedImages: ['*']", "web:2", "web:2", "Never"),
        ] {
            assert_eq!(render(host, &pod(image, "Never")), pod(expected_image, expected_policy), "{image} on {host}");
        }
        assert_eq!(render("", &pod("shared:1", ALWAYS)), pod("shared:1", ALWAYS));
    }

    #[test]
    fn every_place_for_an_image_gets_the_policy() {
        let with_policy = |policy: &str| {
            parse(&format!(
                "spec: {{initContainers: [{{name: a, image: 'web:1', imagePullPolicy: {policy}}}],
                  ephemeralContainers: [{{name: b, image: 'web:1', imagePullPolicy: {policy}}}],
                  volumes: [{{name: c, image: {{reference: 'web:1', pullPolicy: {policy}}}}}, {{name: d}}]}}"
            ))
        };
        assert_eq!(render("", &with_policy("IfNotPresent")), with_policy(ALWAYS));
    }

    #[test]
    fn failed_pull_is_explained_only_if_the_tenant_did_not_ask_for_it() {
        for (policy, is_explained) in [("Never", true), (ALWAYS, false)] {
            let mut status = parse("containerStatuses: [{name: main, state: {waiting: {reason: ErrImagePull}}}]");
            explain(&mut status, &pod("web:1", policy), &pod("web:1", ALWAYS));
            let message = status.list("containerStatuses")[0].text("state.waiting.message");
            assert_eq!(message.contains("spec.preloadedImages"), is_explained, "{policy}");
        }
    }
}
