//! Explains each profile entry that a Shoot uses, and lists the profiles that it could switch to. The errors come from
//! `usage`, so they match those of admission.

use allotment_api::catalog::{CloudProfileSpec, Date, Lifecycle, PrivateCloudProfileSpec, ShootSpec, Worker};
use allotment_machinery::field::{FieldError, Path};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use k8s_openapi::jiff::Timestamp;
use serde::Serialize;

use super::capabilities::Hardware;
use super::dates::has_passed;
use super::image_request;
use super::index::Catalog;
use super::parent::Parent;
use super::reference::{ProfileKind, Reference, TerminatingProfile, check_switch};
use super::render::{kubernetes_of, render};
use super::usage::{PartialVersion, check_switch_usage, check_usage, resolve_version};
use super::versions::{VersionKey, versions_with_dates};
use crate::write::ObjectKey;

/// The state of a profile entry that a Shoot uses.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum Verdict {
    /// The entry can be used.
    Ok,
    /// The version has expired.
    Expired,
    /// The profile has no such entry.
    Unknown,
    /// The entry has `usable: false`.
    Unusable,
    /// The zone lacks the pool's machine or volume type, the version is not available yet, or the image has no usable
    /// version.
    Unavailable,
    /// The entry is incompatible with another field of the Shoot.
    Mismatch,
}

/// The expiration dates of a version.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Dates {
    /// The date in the CloudProfile.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub parent: Option<Date>,
    /// The date in the private profile.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub private: Option<Date>,
    /// The effective date.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub holds: Option<Date>,
}

/// A profile entry that a Shoot uses.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct UsedEntry {
    /// Path of the Shoot's field.
    pub path: String,
    /// Value of the field.
    pub value: String,
    /// State of the referenced entry.
    pub verdict: Verdict,
    /// Expiration dates, if the entry is a version.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub dates: Option<Dates>,
    /// The errors that admission would return, including alternatives.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub why: Vec<String>,
}

/// A profile reference with the specs that it resolves to.
#[derive(Clone, Copy, Debug)]
pub struct ResolvedProfile<'a> {
    /// The reference.
    pub name: &'a Reference,
    /// The root CloudProfile.
    pub parent: &'a Parent,
    /// The private profile's spec, if the reference is to one.
    pub private: Option<&'a PrivateCloudProfileSpec>,
    /// The rendered spec.
    pub rendered: &'a CloudProfileSpec,
}

/// Evaluates every entry that a Shoot uses as if the Shoot were new.
pub fn explain_usage(shoot: &ShootSpec, resolved: &ResolvedProfile<'_>, now: Timestamp) -> Vec<UsedEntry> {
    let errors = check_usage(shoot, None, resolved.rendered, resolved.name, now);
    let mut explainer = Explainer { resolved, now, errors, used: Vec::new() };
    let path = Path::new("spec");
    if let Some(provider) = &shoot.provider {
        explainer.add(&path.child("provider").child("type"), &provider.type_, |_| Verdict::Mismatch);
    }
    explainer.kubernetes(shoot.kubernetes.as_ref().and_then(|kubernetes| kubernetes.version.as_deref()), &path);
    let region = shoot.region.as_deref();
    if let Some(region) = region {
        explainer.add(&path.child("region"), region, |_| Verdict::Unknown);
    }
    for worker in shoot.provider.iter().flat_map(|provider| &provider.workers) {
        explainer.worker(worker, region, &path.child("provider").child("workers").key(&worker.name));
    }
    // Report the errors for fields that were not visited above.
    for error in std::mem::take(&mut explainer.errors) {
        let why = vec![error.body()];
        explainer.used.push(UsedEntry {
            path: error.path.to_string(),
            value: String::new(),
            verdict: Verdict::Mismatch,
            dates: None,
            why,
        });
    }
    explainer.used
}

/// Accumulator that matches validation errors to the fields of a Shoot.
struct Explainer<'a> {
    resolved: &'a ResolvedProfile<'a>,
    now: Timestamp,
    /// Errors that have not been matched to a field yet.
    errors: Vec<FieldError>,
    used: Vec<UsedEntry>,
}

impl Explainer<'_> {
    /// Adds the field at `path`. If there are errors at or below it, `classify` determines the verdict.
    fn add(&mut self, path: &Path, value: &str, classify: impl FnOnce(&CloudProfileSpec) -> Verdict) {
        let prefix = format!("{path}.");
        let matches = |error: &FieldError| error.path == *path || error.path.to_string().starts_with(&prefix);
        let (matching, rest) = std::mem::take(&mut self.errors).into_iter().partition(matches);
        self.errors = rest;
        let why: Vec<String> = Vec::<FieldError>::into_iter(matching).map(|error| error.detail).collect();
        let verdict = if why.is_empty() { Verdict::Ok } else { classify(self.resolved.rendered) };
        self.used.push(UsedEntry { path: path.to_string(), value: value.to_owned(), verdict, dates: None, why });
    }

    fn set_dates(&mut self, key: Option<&VersionKey<'_>>, holds: Option<Date>) {
        if let Some(last) = self.used.last_mut() {
            let parent = key.and_then(|key| self.resolved.parent.date(key).flatten().cloned());
            let versions = self.resolved.private.into_iter();
            let mut versions =
                versions.flat_map(|spec| versions_with_dates(spec.kubernetes.as_ref(), &spec.machine_images));
            let private = key.and_then(|key| versions.find(|(candidate, _)| candidate == key)?.1.cloned());
            last.dates = Some(Dates { parent, private, holds });
        }
    }

    fn kubernetes(&mut self, version: Option<&str>, path: &Path) {
        let Some(version) = version.filter(|version| !version.is_empty()) else { return };
        let all = kubernetes_of(self.resolved.rendered);
        let path = path.child("kubernetes").child("version");
        let entry = all.iter().find(|entry| entry.version == version);
        let partial = PartialVersion::parse(version);
        let matches = |text: &str| partial.as_ref().is_some_and(|partial| partial.matches(text));
        let matching = all.iter().filter(|entry| entry.version == version || matches(&entry.version));
        let lifecycles: Vec<_> = matching.map(|entry| entry.lifecycle()).collect();
        // A usable version can only be too far from that of the control plane.
        let verdict = match lifecycles.iter().any(|lifecycle| lifecycle.is_usable(self.now)) {
            true => Verdict::Mismatch,
            false => unusable_verdict(lifecycles.into_iter(), self.now),
        };
        self.add(&path, version, |_| verdict);
        match entry {
            Some(entry) => self.set_dates(Some(&VersionKey::Kubernetes(version)), entry.lifecycle().expires().cloned()),
            // For a partial version, report the match that expires last.
            None => {
                if let Some((_, date)) = resolve_version(self.resolved.rendered, &VersionKey::Kubernetes(version), None)
                {
                    self.set_dates(None, date.cloned());
                }
            }
        }
    }

    fn worker(&mut self, worker: &Worker, region: Option<&str>, path: &Path) {
        self.kubernetes(worker.kubernetes.as_ref().and_then(|kubernetes| kubernetes.version.as_deref()), path);
        let machine = path.child("machine");
        let requested = worker.machine.type_.as_str();
        self.add(&machine.child("type"), requested, |profile| {
            let entry = profile.machine_types.iter().find(|entry| entry.name == requested);
            match entry.map(|entry| entry.usable) {
                None => Verdict::Unknown,
                Some(Some(false)) => Verdict::Unusable,
                Some(_) => Verdict::Mismatch,
            }
        });
        self.image(worker, &machine);
        if let Some(cri) = &worker.cri {
            let additional = cri.additional().iter().map(|runtime| runtime.type_.as_str());
            let names: Vec<&str> = std::iter::once(cri.name.as_str()).chain(additional).collect();
            self.add(&path.child("cri"), &names.join(" "), |_| Verdict::Mismatch);
        }
        let root = worker.volume.iter().map(|volume| (path.child("volume"), volume));
        let data = worker.data_volumes.iter().enumerate();
        let data = data.map(|(index, volume)| (path.child("dataVolumes").index(index), volume));
        for (path, volume) in root.chain(data) {
            let Some(requested) = volume.type_.as_deref() else { continue };
            self.add(&path.child("type"), requested, |profile| {
                match profile.volume_types.iter().any(|entry| entry.name == requested) {
                    true => Verdict::Unusable,
                    false => Verdict::Unknown,
                }
            });
        }
        let has_region =
            |profile: &CloudProfileSpec| profile.regions.iter().any(|entry| Some(entry.name.as_str()) == region);
        if region.is_some() && !has_region(self.resolved.rendered) {
            // The zones of an unknown region cannot be checked.
            return;
        }
        for (index, zone) in worker.zones.iter().enumerate() {
            self.add(&path.child("zones").index(index), zone, |profile| {
                let found = profile.regions.iter().find(|entry| Some(entry.name.as_str()) == region);
                match found.is_some_and(|region| region.zones.iter().any(|entry| entry.name == *zone)) {
                    true => Verdict::Unavailable,
                    false => Verdict::Unknown,
                }
            });
        }
    }

    fn image(&mut self, worker: &Worker, machine: &Path) {
        let Some(image) = &worker.machine.image else { return };
        let version = image.version.as_deref().filter(|version| !version.is_empty());
        let value = version.map_or_else(|| image.name.clone(), |version| format!("{} {version}", image.name));
        let profile_image = self.resolved.rendered.machine_images.iter().find(|entry| entry.name == image.name);
        let requested = version.unwrap_or_default();
        let matching = profile_image.map(|image| image_request::matching(image, requested)).unwrap_or_default();
        let verdict = match version {
            None if profile_image.is_none() => Verdict::Unknown,
            None => Verdict::Unavailable,
            Some(_) if matching.iter().any(|entry| image_request::is_selectable(entry, requested, self.now)) => {
                Verdict::Mismatch
            }
            Some(_) => unusable_verdict(matching.iter().map(|entry| entry.lifecycle()), self.now),
        };
        self.add(&machine.child("image"), &value, |_| verdict);
        // For a prefix, report the match that expires last.
        let rendered = self.resolved.rendered;
        let hardware = Some(Hardware::of_pool(rendered, worker));
        let resolved =
            version.and_then(|version| resolve_version(rendered, &VersionKey::Image(&image.name, version), hardware));
        if let Some((key, date)) = resolved {
            self.set_dates(Some(&key), date.cloned());
        }
    }
}

/// Returns the verdict on a version that was rejected, given the lifecycles of the entries that match it.
fn unusable_verdict<'a>(matching: impl Iterator<Item = Lifecycle<'a>>, now: Timestamp) -> Verdict {
    let expired: Vec<bool> = matching.map(|lifecycle| has_passed(lifecycle.expires(), now)).collect();
    match (expired.is_empty(), expired.contains(&false)) {
        (true, _) => Verdict::Unknown,
        (false, true) => Verdict::Unavailable,
        (false, false) => Verdict::Expired,
    }
}

/// A profile that a Shoot might switch to.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Candidate {
    /// `CloudProfile`, or the kind of a private profile in the Shoot's namespace.
    pub kind: &'static str,
    /// Name of the profile.
    pub name: String,
    /// Whether the switch is allowed.
    pub allowed: bool,
    /// Errors that prevent the switch.
    pub lacks: Vec<String>,
    /// Errors that a new Shoot with the same spec would get with this profile.
    pub refused: Vec<String>,
}

/// Evaluates a switch from `from` to its root CloudProfile and to each private profile in `namespace` with that root.
pub fn candidates(
    catalog: &Catalog,
    namespace: &str,
    shoot: &ShootSpec,
    from: &Reference,
    now: Timestamp,
) -> Vec<Candidate> {
    let key_of = |name: &str| ObjectKey::new(namespace, name);
    let parent_of = |name: &str| Some(catalog.private(&key_of(name))?.spec.parent.name.clone());
    let root = match from.kind {
        ProfileKind::CloudProfile => Some(from.name.clone()),
        ProfileKind::PrivateCloudProfile => parent_of(&from.name),
    };
    let Some(indexed) = root.and_then(|root| catalog.profile(&root)) else { return Vec::new() };
    let private = catalog.children(indexed.parent.name()).filter(|(key, _)| key.namespace == namespace);
    let private = private.map(|(key, cached)| {
        (Reference::private(key.name.clone()), render(&indexed.parent, &cached.spec).spec, Some(&cached.metadata))
    });
    let cloud_profile = (Reference::cloud_profile(indexed.parent.name()), indexed.parent.spec().clone(), None);
    let all = std::iter::once(cloud_profile).chain(private).filter(|(name, ..)| name != from);
    let candidate = |(name, spec, private): (Reference, CloudProfileSpec, Option<&ObjectMeta>)| {
        let mut lacks: Vec<String> =
            check_switch(from, &name, parent_of).err().map(|error| error.to_string()).into_iter().collect();
        lacks.extend(TerminatingProfile::of(&name, private, indexed).map(|error| error.to_string()));
        lacks.extend(check_switch_usage(shoot, &spec, &name).iter().map(ToString::to_string));
        let refused = check_usage(shoot, None, &spec, &name, now).iter().map(ToString::to_string).collect();
        let (kind, name) = name.kind_and_name();
        Candidate { kind, name: name.to_owned(), allowed: lacks.is_empty(), lacks, refused }
    };
    all.map(candidate).collect()
}
