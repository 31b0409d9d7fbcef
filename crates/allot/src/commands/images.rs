//! `allot get images` and `allot delete images`: list and delete the images that were loaded into local nodes.

use std::collections::{BTreeMap, BTreeSet};

use allotment_api::requests::{Cluster, ClusterRequest};
use allotment_client::calls::errors;
use allotment_client::calls::wait::with_timeout;
use allotment_client::clusters::{loaded_images, request_status};
use allotment_client::connection::{self, PlatformClient, Target};
use allotment_core::loaded_images::{ImageName, LOADED_IMAGES, hash_of};
use allotment_core::nodes::image_catalog::{Entry, ImageCatalog};
use allotment_core::nodes::image_users::{ImageUser, find_users};
use allotment_machinery::printable::format_bytes;
use allotment_processes::nodes::{ExclusiveImageStore, ImageStore};
use allotment_system::exit::Outcome;
use allotment_views::format;
use anyhow::{Context as _, Result, bail, ensure};
use jiff::Timestamp;
use kube::ResourceExt as _;
use serde::Serialize;

use super::hosts::local_host::BUSYBOX_IMAGE;
use super::load::{Nodes, select_cluster};
use crate::cli::{DeleteImages, GetImages};
use crate::output::{self, counted, note};

const DELETE_UNUSED: &str = "`allot delete images --unused`";
/// The size of the unused images from which each load warns. A node takes about twice as much again.
const UNUSED_WARNING_BYTES: u64 = 1 << 30;
const SHORT_DIGEST_LENGTH: usize = 12;

/// The users of each entry of a catalog, by its serial.
type Users = BTreeMap<u64, BTreeSet<ImageUser>>;

/// One image under one name.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Row {
    name: String,
    digest: String,
    /// The size of all layers, including those that other images have too.
    bytes: u64,
    loaded_at: Timestamp,
    used_by: Vec<String>,
}

/// Prints the images of the selected nodes.
pub(super) async fn get(target: &Target, arguments: GetImages) -> Outcome {
    let platform = connection::discover(target).await?.connect().await?;
    let nodes = Nodes::select(&platform, &arguments.nodes).await?;
    let catalog = ImageStore::open(nodes.data_dir(), &nodes.uid).await?.catalog()?;
    let users = match observe_users(&platform, &nodes, &catalog).await {
        Ok(users) => users,
        Err(error) => {
            note(&format!("warning: {}", errors::describe(&error)));
            Users::new()
        }
    };
    let describe = |entry: &Entry| Row {
        name: entry.image.name.clone(),
        digest: entry.image.digest.clone(),
        bytes: entry.image.size(),
        loaded_at: entry.loaded_at,
        used_by: match users.get(&entry.serial) {
            Some(users) => users.iter().map(ToString::to_string).collect(),
            None => vec!["unknown".to_owned()],
        },
    };
    // The newest image of each name comes first.
    let mut rows: Vec<Row> = catalog.entries().iter().rev().map(describe).collect();
    rows.sort_by(|left, right| left.name.cmp(&right.name));

    let if_empty = "No images found. To load one, run `allot load image`.";
    output::list(
        arguments.output,
        &rows,
        |row| &row.name,
        if_empty,
        |is_wide| {
            let cells: Vec<_> = rows.iter().map(|row| row.cells(is_wide)).collect();
            output::data(&output::table(&["NAME", "DIGEST", "SIZE", "AGE", "USED BY"], &cells))?;
            if !unused(&users).is_empty() {
                let size = format_bytes(unused_size(&catalog, &users));
                note(&format!("Unused images take {size}. To delete them, run {DELETE_UNUSED}."));
            }
            Ok(())
        },
    )
}

/// Deletes the named images or the unused ones.
pub(super) async fn delete(target: &Target, arguments: DeleteImages) -> Outcome {
    with_timeout(arguments.timeout, Box::pin(async { Ok(delete_images(target, arguments).await?) })).await
}

async fn delete_images(target: &Target, arguments: DeleteImages) -> Result<()> {
    let mut names = BTreeSet::new();
    for text in &arguments.images {
        names.insert(ImageName::parse(text)?.listed());
    }
    ensure!(!names.contains(BUSYBOX_IMAGE), "cannot delete {BUSYBOX_IMAGE}, because the host's checks run it");
    // A name can mean another image on another platform. `--unused` must also work once kubectl's cluster is gone.
    let discovery = if arguments.unused { connection::discover(target) } else { connection::discover_strictly(target) };
    let platform = discovery.await?.connect().await?;

    // A cluster loses an image only if the user names both.
    let mut cluster = None;
    if arguments.nodes.cluster.is_some() && !names.is_empty() {
        let selected = select_cluster(&platform, &arguments.nodes).await?;
        cluster = loaded_images::virtual_cluster(&platform, &selected.namespace, &selected.name).await?;
    }
    let released = match &cluster {
        Some(cluster) => release(&platform, cluster, &names).await?,
        None => BTreeSet::new(),
    };
    let nodes = match Nodes::select(&platform, &arguments.nodes).await {
        Ok(nodes) => nodes,
        // The cluster has moved to a host without local nodes.
        Err(_) if !released.is_empty() => return Ok(()),
        Err(error) => return Err(error),
    };

    // No load can record an image between the search for users and the deletion.
    let store = ExclusiveImageStore::open(nodes.data_dir(), &nodes.uid).await?;
    let catalog = store.catalog()?;
    let users = observe_users(&platform, &nodes, &catalog).await?;
    // A name overrides the reasons to keep an image that are not certain.
    let yields_to_name = |user: &ImageUser| match user {
        ImageUser::Nodes => cluster.is_none(),
        ImageUser::Possible(_) => true,
        ImageUser::Holder(_) | ImageUser::Pods(_) => false,
    };
    let mut deleted = BTreeSet::new();
    let mut kept = BTreeMap::<&str, BTreeSet<String>>::new();
    for entry in catalog.entries() {
        let mut obstacles: Vec<&ImageUser> = users.get(&entry.serial).into_iter().flatten().collect();
        if names.contains(&entry.image.name) {
            obstacles.retain(|user| !yields_to_name(user));
        } else if !arguments.unused {
            continue;
        }
        if obstacles.is_empty() {
            deleted.insert(entry.serial);
        } else if !arguments.unused {
            kept.entry(&entry.image.name).or_default().extend(obstacles.iter().map(ToString::to_string));
        }
    }

    let freed = store.remove(&deleted).await?;
    for entry in catalog.entries().iter().filter(|entry| deleted.contains(&entry.serial)) {
        note(&format!("Deleted {} ({}).", entry.image.name, short_digest(&entry.image.digest)));
    }
    if !deleted.is_empty() {
        note(&format!("Freed {}, and the nodes' copies.", format_bytes(freed)));
    }
    if arguments.unused {
        report_remaining(&users, deleted.len());
    }
    for name in names.difference(&released) {
        if catalog.entries().iter().all(|entry| entry.image.name != *name) {
            note(&format!("warning: image {name} was not loaded; `allot get images` lists those that were"));
        }
    }
    report_kept(&kept, &released)
}

/// Makes a cluster forget images, and returns the names that it had.
async fn release(platform: &PlatformClient, cluster: &Cluster, names: &BTreeSet<String>) -> Result<BTreeSet<String>> {
    let before = loaded_images::edit(platform, cluster, |images| images.0.retain(|name, _| !names.contains(name)));
    let released: BTreeSet<String> = before.await?.0.into_keys().filter(|name| names.contains(name)).collect();
    for name in &released {
        note(&format!("Removed {name} from the cluster. Its new Pods get the host's newest image, or pull one."));
    }
    Ok(released)
}

/// Explains the result of `--unused`, if it has freed less than the user may expect.
fn report_remaining(users: &Users, deleted: usize) {
    let is_uncertain = |users: &&BTreeSet<ImageUser>| {
        !users.is_empty() && users.iter().all(|user| matches!(user, ImageUser::Possible(_)))
    };
    let uncertain = users.values().filter(is_uncertain).count();
    if uncertain > 0 {
        note(&format!(
            "Kept {} that a stopped cluster or a snapshot may run. See `allot get images`, and delete them by name.",
            counted(uncertain, "image")
        ));
    } else if deleted == 0 {
        note("No image is unused.");
    }
}

/// Fails if a named image remains, unless the command has removed it from a cluster.
fn report_kept(kept: &BTreeMap<&str, BTreeSet<String>>, released: &BTreeSet<String>) -> Result<()> {
    let mut failures = Vec::new();
    for (name, users) in kept {
        let users: Vec<&str> = users.iter().map(String::as_str).collect();
        let text = format!("{name} stays for {}", users.join(", "));
        if released.contains(*name) {
            note(&format!("Image {text}."));
        } else {
            failures.push(text);
        }
    }
    if !failures.is_empty() {
        bail!(
            "image {}\nhint: delete what uses it. To remove it from a cluster, pass --cluster NAME",
            failures.join("; ")
        );
    }
    Ok(())
}

/// Warns if unused images take much space. It is silent if their users are not known.
pub(super) async fn warn_of_unused(platform: &PlatformClient, nodes: &Nodes) {
    let Ok(store) = ImageStore::open(nodes.data_dir(), &nodes.uid).await else { return };
    let Ok(catalog) = store.catalog() else { return };
    if catalog.size() < UNUSED_WARNING_BYTES {
        return;
    }
    let Ok(users) = observe_users(platform, nodes, &catalog).await else { return };
    // A sleeping cluster must not hide that each job of a CI system leaves a tag behind.
    let mut certain = users;
    for users in certain.values_mut() {
        users.retain(|user| !matches!(user, ImageUser::Possible(_)));
    }
    let size = unused_size(&catalog, &certain);
    if size >= UNUSED_WARNING_BYTES {
        note(&format!(
            "warning: images that no cluster has loaded or runs take {}; run {DELETE_UNUSED}",
            format_bytes(size)
        ));
    }
}

/// Returns the note for the deletion of a cluster, if images were loaded for it.
pub(super) async fn deletion_note(platform: &PlatformClient, request: &ClusterRequest) -> Option<String> {
    let cluster = request_status::cluster(platform, request).await?;
    let text =
        format!("Its loaded images stay on the host. Once the cluster is gone, {DELETE_UNUSED} frees their space.");
    cluster.annotations().contains_key(LOADED_IMAGES).then_some(text)
}

async fn observe_users(platform: &PlatformClient, nodes: &Nodes, catalog: &ImageCatalog) -> Result<Users> {
    let unknown = "cannot tell which images are in use";
    let mut observed = loaded_images::observe(platform).await.context(unknown)?;
    // The Pods come last, because a Pod keeps the image that its cluster had when the Pod was created.
    let pods = loaded_images::list_pods(platform, &nodes.uid).await;
    observed.pods = pods.context("cannot list the Pods of the nodes; `allot doctor` may say why").context(unknown)?;
    find_users(catalog, &observed).context(unknown)
}

fn unused(users: &Users) -> BTreeSet<u64> {
    users.iter().filter(|(_, users)| users.is_empty()).map(|(serial, _)| *serial).collect()
}

/// Returns the size of the blobs that only unused images have.
fn unused_size(catalog: &ImageCatalog, users: &Users) -> u64 {
    let mut remaining = catalog.clone();
    remaining.remove(&unused(users));
    catalog.size() - remaining.size()
}

fn short_digest(digest: &str) -> String {
    format!("{:.SHORT_DIGEST_LENGTH$}", hash_of(digest).unwrap_or(digest))
}

impl Row {
    fn cells(&self, is_wide: bool) -> Vec<String> {
        vec![
            self.name.clone(),
            if is_wide { self.digest.clone() } else { short_digest(&self.digest) },
            format::size(self.bytes),
            format::age(Some(self.loaded_at), Timestamp::now()),
            if self.used_by.is_empty() { "-".to_owned() } else { self.used_by.join(", ") },
        ]
    }
}
