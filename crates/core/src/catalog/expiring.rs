//! Reports expired and expiring versions with the profiles and Shoots that use them, for upgrade planning. Automatic
//! removal is in `expiry`.

use std::collections::{BTreeMap, BTreeSet};

use allotment_api::catalog::{CloudProfileSpec, Date};
use k8s_openapi::jiff::Timestamp;
use serde::Serialize;

use super::capabilities::Hardware;
use super::index::{Catalog, PoolMachine, ProfileKey};
use super::namespaced::merge_dates;
use super::parent::Parent;
use super::private_kind::PrivateKind;
use super::reference::ProfileKind;
use super::render::render;
use super::usage::resolve_version;
use super::versions::{VersionKey, dedup_versions, versions_with_dates};
use crate::write::ObjectKey;

/// A machine-readable reference to a profile.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct ProfileName {
    /// `CloudProfile`, `PrivateCloudProfile` or `NamespacedCloudProfile`.
    pub kind: &'static str,
    /// Namespace of a private profile. Empty for a CloudProfile.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub namespace: String,
    /// Name of the profile.
    pub name: String,
}

impl From<ProfileKey> for ProfileName {
    fn from(key: ProfileKey) -> Self {
        let (kind, namespace, name) = match key {
            ProfileKey::Cloud(name) => (ProfileKind::CloudProfile.as_str(), String::new(), name),
            ProfileKey::Private(key) => {
                let (kind, key) = PrivateKind::split_key(&key);
                (kind.as_str(), key.namespace, key.name)
            }
        };
        ProfileName { kind, namespace, name }
    }
}

/// A report row for one version and expiration date. An extension in a private profile gets its own row.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Expiring {
    /// Name of the root CloudProfile.
    pub cloud_profile: String,
    /// Name of the image, or `None` for a Kubernetes version.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub image: Option<String>,
    /// The version.
    pub version: String,
    /// Path of the version's entry in a profile.
    pub path: String,
    /// Effective expiration date, or `None` if the version never expires.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub expires: Option<Date>,
    /// Whether the date has passed.
    pub expired: bool,
    /// Profiles in which this date applies. A private profile is included if it lists the version or its Shoots use it.
    pub profiles: Vec<ProfileName>,
    /// `namespace/name` of the live Shoots that use the version through these profiles.
    pub shoots: Vec<String>,
}

/// Returns the versions of a CloudProfile and its private profiles that expire by `until`, earliest first.
pub fn expiring(catalog: &Catalog, parent: &Parent, now: Timestamp, until: Timestamp) -> Vec<Expiring> {
    versions(catalog, parent, now, Some(until))
}

/// Returns the versions of a CloudProfile and its private profiles that live Shoots use, earliest expiration first.
pub fn used_versions(catalog: &Catalog, parent: &Parent, now: Timestamp) -> Vec<Expiring> {
    let mut rows = versions(catalog, parent, now, None);
    rows.retain(|row| !row.shoots.is_empty());
    rows
}

/// Returns the versions that expire by `until`, or all versions if it is `None`, sorted by date.
fn versions(catalog: &Catalog, parent: &Parent, now: Timestamp, until: Option<Timestamp>) -> Vec<Expiring> {
    let mut rows = Rows { parent: parent.name(), rows: BTreeMap::new(), now, until };
    let spec = parent.spec();
    let name = ProfileKey::Cloud(parent.name().to_owned());
    let usage = resolve_versions(shoots_by_version(catalog, &name), Some(spec));
    for (key, date) in dedup_versions(versions_with_dates(spec.kubernetes.as_ref(), &spec.machine_images)) {
        rows.add(&key, date, &name, &usage);
    }
    for (object_key, private) in catalog.children(parent.name()) {
        let name = ProfileKey::Private(object_key.clone());
        let private_dates = versions_with_dates(private.spec.kubernetes.as_ref(), &private.spec.machine_images);
        let effective = |key: &VersionKey<'_>, own| match parent.date(key) {
            Some(inherited) => merge_dates(&private.spec, inherited, own),
            None => own,
        };
        let private_dates = dedup_versions(private_dates.map(|(key, date)| (key, effective(&key, date))));
        let requested = shoots_by_version(catalog, &name);
        // Render only if a Shoot has a partial version that must be resolved.
        let is_unresolved = |key: &VersionKey<'_>| !private_dates.contains_key(key) && parent.date(key).is_none();
        let rendered = requested.keys().any(|(key, _)| is_unresolved(key)).then(|| render(parent, &private.spec).spec);
        let usage = resolve_versions(requested, rendered.as_ref());
        for (key, date) in &private_dates {
            rows.add(key, *date, &name, &usage);
        }
        for key in usage.keys().filter(|key| !private_dates.contains_key(key)) {
            // A version that neither profile lists has no date to report.
            if let Some(date) = parent.date(key) {
                rows.add(key, date, &name, &usage);
            }
        }
    }
    rows.rows.into_values().collect()
}

/// The live Shoots of a profile, grouped by the versions that they use.
type ShootsByVersion<'a> = BTreeMap<VersionKey<'a>, BTreeSet<&'a ObjectKey>>;

/// The live Shoots of a profile, grouped by the version that they specify and, for an image, the pool's machine.
type Requested<'a> = BTreeMap<(VersionKey<'a>, Option<&'a PoolMachine>), BTreeSet<&'a ObjectKey>>;

fn shoots_by_version<'a>(catalog: &'a Catalog, profile: &ProfileKey) -> Requested<'a> {
    let mut usage = Requested::new();
    for (object_key, shoot) in catalog.shoots_on(profile).filter(|(_, shoot)| shoot.is_live()) {
        for key in shoot.versions_by_machine() {
            usage.entry(key).or_default().insert(object_key);
        }
    }
    usage
}

/// Resolves partial versions (`1.30`, or an image without a version) to the match that expires last. The profile can
/// drop the other matches without affecting those Shoots. Without a profile, all versions count as exact.
fn resolve_versions<'a>(requested: Requested<'a>, profile: Option<&'a CloudProfileSpec>) -> ShootsByVersion<'a> {
    let mut usage = ShootsByVersion::new();
    for ((key, machine), shoots) in requested {
        let resolved = profile.and_then(|profile| {
            let hardware = machine.map(|(name, architecture)| Hardware::named(profile, name, architecture.as_deref()));
            resolve_version(profile, &key, hardware)
        });
        usage.entry(resolved.map_or(key, |(resolved, _)| resolved)).or_default().extend(shoots);
    }
    usage
}

/// Accumulator for report rows.
struct Rows<'a> {
    parent: &'a str,
    /// Keyed by date and path. Versions without a date sort last.
    rows: BTreeMap<(Timestamp, String), Expiring>,
    now: Timestamp,
    /// The cutoff, or `None` to include all versions.
    until: Option<Timestamp>,
}

impl Rows<'_> {
    fn add(&mut self, key: &VersionKey<'_>, date: Option<&Date>, profile: &ProfileKey, usage: &ShootsByVersion<'_>) {
        let date = date.filter(|date| date.at().is_some());
        let at = date.and_then(Date::at);
        if self.until.is_some_and(|until| at.is_none_or(|at| at > until)) {
            return;
        }
        let path = key.to_string();
        let row = self.rows.entry((at.unwrap_or(Timestamp::MAX), path.clone())).or_insert_with(|| Expiring {
            cloud_profile: self.parent.to_owned(),
            image: match key {
                VersionKey::Kubernetes(_) => None,
                VersionKey::Image(image, _) => Some((*image).to_owned()),
            },
            version: key.version().to_owned(),
            path,
            expires: date.cloned(),
            expired: at.is_some_and(|at| at <= self.now),
            profiles: Vec::new(),
            shoots: Vec::new(),
        });
        row.profiles.push(ProfileName::from(profile.clone()));
        row.shoots.extend(usage.get(key).into_iter().flatten().map(ToString::to_string));
    }
}
