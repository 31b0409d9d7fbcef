//! Renders the host objects through which `hostPath` volumes use a cluster's mounts (docs/adr/nodes.md#mounts).
//!
//! Pod Security forbids `hostPath` in the host namespace, but allows a claim. The kubelet keeps a `subPath` inside its
//! volume, and applies no `fsGroup` to a volume of the type `hostPath`.

use allotment_api::nodes::Mount;
use allotment_core::nodes::mounts::{CLAIM_PREFIX, HOSTED_ROOT, VOLUME_LABEL};
use allotment_fields::Fields as _;
use allotment_machinery::json;
use allotment_machinery::json::{Map, Value};
use allotment_machinery::quantity::Quantity;
use allotment_workloads::Object;

use super::items_mut;
use super::pod::CONTAINER_LISTS;
use crate::names::{VirtualCluster, digest};
use crate::settings::quantity;
use crate::views::{Metadata, Pod, Volume};

/// A claim must request something. It takes one unit of each entry in [`QUOTA_ENTRIES`].
const SIZE: &str = "1";
const QUOTA_ENTRIES: [&str; 3] = ["persistentvolumeclaims", "count/persistentvolumeclaims", "requests.storage"];

/// The place of a `hostPath` volume in a mount.
pub(crate) struct Place<'a> {
    pub(crate) mount: &'a Mount,
    /// The path below the mount's directory. It is empty for the directory itself.
    pub(crate) relative: String,
}

impl<'a> Place<'a> {
    /// Returns the place of a volume, if it is a `hostPath` at or below one of the mounts.
    pub(crate) fn of(volume: Volume<'_>, mounts: &'a [Mount]) -> Option<Self> {
        let names: Vec<&str> = names_in(volume.host_path()?.strip_prefix('/')?).collect();
        if names.contains(&"..") {
            return None;
        }
        mounts.iter().find_map(|mount| {
            let below = names.strip_prefix(names_in(&mount.path).collect::<Vec<_>>().as_slice())?;
            Some(Place { mount, relative: below.join("/") })
        })
    }
}

/// Returns a Pod's volumes, each after those that may create its path.
///
/// A kubelet retries every volume on its own, so their order in the spec does not matter.
pub(crate) fn in_creation_order(pod: Pod<'_>) -> Vec<Volume<'_>> {
    let mut volumes: Vec<Volume<'_>> = pod.volumes().collect();
    volumes.sort_by_key(|volume| match volume.host_path_type() {
        "DirectoryOrCreate" => 0,
        "FileOrCreate" => 1,
        _ => 2,
    });
    volumes
}

/// Returns the name of a mount's claim. Another directory gets another claim, so a Pod never changes its directory.
pub(crate) fn claim_name(mount: &Mount) -> String {
    format!("{CLAIM_PREFIX}{}", digest(format!("{} {}", mount.read_only, mount.directory).as_bytes()))
}

/// Returns whether a claim on a host stands for a mount.
pub(crate) fn is_mount_claim(claim: &Value) -> bool {
    Metadata(claim).name().starts_with(CLAIM_PREFIX)
}

/// Returns whether a host Pod mounts the copy of a tenant's claim.
pub(crate) fn has_other_claims(copy: &Value) -> bool {
    Pod(copy).volumes().map(Volume::claim_name).any(|name| !name.is_empty() && !name.starts_with(CLAIM_PREFIX))
}

/// Returns the claims of mounts that a host Pod uses.
pub(crate) fn claims_of(copy: &Value) -> impl Iterator<Item = &str> {
    Pod(copy).volumes().map(Volume::claim_name).filter(|name| name.starts_with(CLAIM_PREFIX))
}

/// Returns the mount that the host's nodes need for a mount of the cluster with this host namespace.
pub(crate) fn on_nodes(namespace: &str, mount: &Mount) -> Mount {
    let mut on_nodes = mount.clone();
    on_nodes.path = format!("{HOSTED_ROOT}/{namespace}/{}", claim_name(mount));
    on_nodes
}

/// Returns the host namespace in the result of [`on_nodes`].
pub(crate) fn namespace_of(on_nodes: &Mount) -> Option<&str> {
    names_in(on_nodes.path.strip_prefix(HOSTED_ROOT)?).next()
}

pub(crate) fn volume_name(cluster: &VirtualCluster, claim: &str) -> String {
    format!("{}.{claim}", cluster.namespace)
}

/// Returns the volume of a mount. The host deletes it with `namespace`, and never touches its content.
pub(crate) fn volume(cluster: &VirtualCluster, mount: &Mount, namespace: &Object) -> Value {
    let claim = claim_name(mount);
    let mut volume = cluster.object(&volume_name(cluster, &claim));
    volume.take_field("metadata.namespace");
    volume.set_entry("metadata.labels", VOLUME_LABEL, "true");
    let owner = json!({"apiVersion": "v1", "kind": "Namespace", "name": (namespace.name()), "uid": (namespace.uid())});
    volume.set("metadata.ownerReferences", vec![owner]);
    let spec = json!({
        "accessModes": ["ReadWriteMany"],
        "capacity": {"storage": SIZE},
        "claimRef": {"namespace": (cluster.namespace.as_str()), "name": claim},
        "hostPath": {"path": (on_nodes(&cluster.namespace, mount).path), "type": "Directory"},
        "persistentVolumeReclaimPolicy": "Retain",
    });
    volume.set("spec", spec);
    volume
}

pub(crate) fn claim(cluster: &VirtualCluster, mount: &Mount) -> Value {
    let name = claim_name(mount);
    let mut claim = cluster.object(&name);
    claim.set_entry("metadata.labels", VOLUME_LABEL, "true");
    let spec = json!({
        "accessModes": ["ReadWriteMany"],
        "resources": {"requests": {"storage": SIZE}},
        "storageClassName": "",
        "volumeName": (volume_name(cluster, &name)),
    });
    claim.set("spec", spec);
    claim
}

/// Returns the limits of a quota, with room for a number of these claims.
pub(crate) fn with_room(mut hard: Map, claims: usize) -> Map {
    add_claims(&mut hard, i64::try_from(claims).unwrap_or_default());
    hard
}

/// Lowers the amounts of a quota by what a number of these claims take.
pub(crate) fn subtract_claims(amounts: &mut Map, claims: usize) {
    add_claims(amounts, -i64::try_from(claims).unwrap_or_default());
}

fn add_claims(amounts: &mut Map, claims: i64) {
    if claims == 0 {
        return;
    }
    for entry in QUOTA_ENTRIES {
        let Some(amount) = amounts.get(entry).and_then(Value::as_str).and_then(quantity) else { continue };
        // A sum has the format of its first operand, and the host has lost the binary one of a size.
        let zero = quantity(if entry == "requests.storage" { "0Ki" } else { "0" }).unwrap_or(amount);
        let sum = zero.plus(&amount).plus(&Quantity::from_units(claims));
        amounts.insert(entry, if sum.is_negative() { zero } else { sum }.to_string());
    }
}

/// Replaces the `hostPath` volumes of `pod` with claims, in the spec of its copy.
pub(super) fn apply(pod: &Object, spec: &mut Value, mounts: &[Mount]) {
    // A kubelet cannot start a Pod with two volumes for one claim, so the first volume of a claim serves the others.
    let mut served: Vec<Value> = Vec::new();
    for volume in Pod(pod).volumes().filter(|volume| volume.host_path().is_some()) {
        let place = Place::of(volume, mounts);
        // The policy rejects a Pod without a place. A volume without any source would be an empty directory.
        let claim = place.as_ref().map_or_else(|| format!("{CLAIM_PREFIX}missing"), |place| claim_name(place.mount));
        let first = served.iter().map(Volume).find(|it| it.claim_name() == claim);
        let name = first.map_or(volume.name(), Volume::name).to_owned();
        if first.is_none() {
            let is_read_only = place.as_ref().is_none_or(|place| place.mount.read_only);
            let source = json!({"claimName": claim, "readOnly": is_read_only});
            served.push(json!({"name": (name.as_str()), "persistentVolumeClaim": source}));
        }
        let relative = place.map(|place| place.relative).unwrap_or_default();
        for list in CONTAINER_LISTS {
            let uses = items_mut(spec, list).iter_mut().flat_map(|container| items_mut(container, "volumeMounts"));
            for used in uses.filter(|used| used.text("name") == volume.name()) {
                used.set("name", name.as_str());
                descend(used, &relative);
            }
        }
    }
    if served.is_empty() {
        return;
    }
    let is_replaced = |name: &str| Pod(pod).volumes().any(|it| it.name() == name && it.host_path().is_some());
    let mut volumes = spec.list("volumes").to_vec();
    volumes.retain(|volume| !is_replaced(Volume(volume).name()));
    volumes.append(&mut served);
    spec.set("volumes", volumes);
}

/// Makes a container's use of a volume start at a directory below it.
fn descend(volume_mount: &mut Value, relative: &str) {
    if relative.is_empty() {
        return;
    }
    let expression = volume_mount.text("subPathExpr");
    if expression.is_empty() {
        let joined = format!("{relative}/{}", volume_mount.text("subPath"));
        volume_mount.set("subPath", joined.trim_end_matches('/'));
    } else {
        let joined = format!("{}/{expression}", relative.replace('$', "$$"));
        volume_mount.set("subPathExpr", joined);
    }
}

fn names_in(path: &str) -> impl Iterator<Item = &str> {
    path.split('/').filter(|name| !matches!(*name, "" | "."))
}

#[cfg(test)]
mod tests {
    use allotment_workloads::Kind;

    use super::*;
    use crate::names::Source;
    use crate::strict::strict;
    use crate::translate::pod::resources::HostRules;
    use crate::translate::tests::{cluster, object, parse, render, settings};

    fn source_code() -> Mount {
        Mount::new("/home/a/src", "/src")
    }

    #[test]
    fn finds_only_places_within_a_mount() {
        let mounts = [source_code()];
        for (path, expected) in [
            ("/src", Some("")),
            ("//src/./a//b/", Some("a/b")),
            ("/src-2", None),
            ("/src/../etc", None),
            ("src", None),
            ("/", None),
        ] {
            let volume = json!({"hostPath": {"path": path}});
            assert_eq!(Place::of(Volume(&volume), &mounts).map(|it| it.relative).as_deref(), expected, "{path}");
        }
    }

    #[test]
    fn directories_are_created_before_their_files() {
        let pod = object(
            Kind::Pod,
            "spec: {volumes: [{name: reader, hostPath: {path: /src/state/log, type: File}},
                              {name: log, hostPath: {path: /src/state/log, type: FileOrCreate}},
                              {name: state, hostPath: {path: /src/state, type: DirectoryOrCreate}}]}",
        );
        let names: Vec<&str> = in_creation_order(Pod(&pod)).into_iter().map(Volume::name).collect();
        assert_eq!(names, ["state", "log", "reader"]);
    }

    #[test]
    fn volumes_of_one_mount_share_its_claim() {
        let pod = object(
            Kind::Pod,
            "spec: {volumes: [{name: a, hostPath: {path: /src/$a}}, {name: b, hostPath: {path: /src}},
                              {name: c, emptyDir: {}}],
                    containers: [{name: main, volumeMounts: [
                        {name: a, mountPath: /1}, {name: a, mountPath: /2, subPath: x},
                        {name: a, mountPath: /3, subPathExpr: $(X)}, {name: b, mountPath: /4}]}]}",
        );
        let mut settings = settings("owner: {}");
        settings.requested_mounts = Some(vec![source_code()]);
        let copy = render(&pod, &settings, &[], &HostRules::default()).unwrap();
        let expected = parse(
            "[{name: a, mountPath: /1, subPath: $a}, {name: a, mountPath: /2, subPath: $a/x},
              {name: a, mountPath: /3, subPathExpr: $$a/$(X)}, {name: a, mountPath: /4}]",
        );
        assert_eq!(Pod(&copy).containers().next().unwrap().mounts()[..4], *expected.list(""));
        assert_eq!(claims_of(&copy).collect::<Vec<_>>(), [claim_name(&source_code())]);
        assert!(Pod(&copy).volumes().all(|volume| volume.host_path().is_none() && volume.name() != "b"));

        settings.owner = None;
        let copy = render(&pod, &settings, &[], &HostRules::default()).unwrap();
        assert_eq!(claims_of(&copy).collect::<Vec<_>>(), ["mount.missing"]);
    }

    #[test]
    fn volume_is_retained_and_reserved_for_a_claim_that_no_tenant_can_name() {
        let mount = source_code();
        let volume = strict(Kind::PersistentVolume, volume(&cluster(), &mount, &object(Kind::Namespace, "")));
        let claim = strict(Kind::PersistentVolumeClaim, claim(&cluster(), &mount));
        assert_eq!(volume.text("spec.persistentVolumeReclaimPolicy"), "Retain");
        assert_eq!(volume.text("spec.claimRef.name"), Metadata(&claim).name());
        assert_eq!(namespace_of(&on_nodes("allot-v-a", &mount)), Some("allot-v-a"));
        assert!(!crate::translate::volume_history::holds_data(&claim));
        let forged = Source::new(Kind::PersistentVolumeClaim, "shop", &claim_name(&mount)).copy_name();
        assert!(!forged.starts_with(CLAIM_PREFIX), "{forged}");
    }

    #[test]
    fn claims_take_nothing_from_the_quota() {
        let original = settings("").quota;
        let mut quota = with_room(original.clone(), 2);
        assert_eq!(quota.get("persistentvolumeclaims"), Some(&Value::from("22")));
        subtract_claims(&mut quota, 2);
        assert_eq!(quota, original);
    }
}
