//! Reads the objects that explain a Shoot.

use std::collections::BTreeMap;

use allotment_api::catalog::{CachedNamespacedProfile, CachedProfile, CloudProfile, Shoot};
use allotment_core::catalog::{
    IndexedCloudProfile, PrivateKind, ProfileKind, Reference, ResolvedProfile, TerminatingProfile, candidates,
    explain_usage, reference, render,
};
use allotment_system::env;
use allotment_views::catalog::CatalogView;
use allotment_views::shoot::ShootReport;

use crate::calls::reader::Reader;
use crate::catalog::{placement, profiles};

/// Profiles from files, which take precedence over server objects with the same name.
#[derive(Default)]
pub struct Overrides {
    /// CloudProfiles by name.
    pub cloud: BTreeMap<String, IndexedCloudProfile>,
    /// The private profiles in the Shoot's namespace, by qualified name.
    pub private: BTreeMap<String, CachedProfile>,
}

/// Explains a Shoot that exists on the server.
pub async fn explain_stored(reader: &impl Reader, namespace: &str, shoot: Shoot) -> anyhow::Result<ShootReport> {
    explain(reader, namespace, shoot, true, Overrides::default()).await
}

pub async fn explain(
    reader: &impl Reader,
    namespace: &str,
    shoot: Shoot,
    is_stored: bool,
    overrides: Overrides,
) -> anyhow::Result<ShootReport> {
    let profile = reference(&shoot.spec, None).map_err(|error| error.to_string());
    let mut report = ShootReport {
        namespace: namespace.to_owned(),
        shoot,
        is_stored,
        now: env::now(),
        profile,
        root: None,
        terminating: None,
        conflicts: 0,
        used: Vec::new(),
        candidates: Vec::new(),
        omissions: Vec::new(),
        absent: Vec::new(),
        placement: None,
    };
    // The server knows nothing of the profiles in the files.
    let can_dry_run = !is_stored && overrides.cloud.is_empty() && overrides.private.is_empty();
    if let Ok(profile) = report.profile.clone() {
        load_profile(&mut report, reader, &profile, overrides).await?;
    }
    let shoot = report.shoot.clone();
    let root = report.root.as_ref();
    report.placement = placement::explain_shoot(reader, namespace, shoot, root, is_stored).await?;
    if let Some(placement) = report.placement.as_mut().filter(|_| can_dry_run) {
        placement::check_admission(placement, reader.platform(), namespace, &report.shoot).await;
    }
    report.omissions.iter().for_each(|cause| reader.note(&format!("not shown: {cause}")));
    Ok(report)
}

/// Loads the profile, preferring files over the server, and evaluates the Shoot against it.
async fn load_profile(
    report: &mut ShootReport,
    reader: &impl Reader,
    profile: &Reference,
    mut overrides: Overrides,
) -> anyhow::Result<()> {
    let mut view = CatalogView::default();
    let private = match (profile.kind, overrides.private.get(&profile.name)) {
        (ProfileKind::CloudProfile, _) => None,
        (ProfileKind::PrivateCloudProfile, Some(private)) => Some(private.clone()),
        (ProfileKind::PrivateCloudProfile, None) => {
            let (kind, name) = PrivateKind::split(&profile.name);
            let namespace = report.namespace.as_str();
            let label = format!("{} {namespace}/{name}", kind.as_str());
            match kind {
                PrivateKind::Private => {
                    profiles::get_optional::<CachedProfile>(&mut view, reader, Some(namespace), name, &label).await?
                }
                _ => {
                    profiles::get_optional::<CachedNamespacedProfile>(&mut view, reader, Some(namespace), name, &label)
                        .await?
                        .map(CachedProfile::from)
                }
            }
        }
    };
    let root = match (profile.kind, &private) {
        (ProfileKind::CloudProfile, _) => Some(profile.name.clone()),
        (ProfileKind::PrivateCloudProfile, private) => private.as_ref().map(|private| private.spec.parent.name.clone()),
    };
    if let Some(root) = root {
        let indexed = match overrides.cloud.remove(&root) {
            Some(indexed) => Some(indexed),
            None => {
                let label = format!("CloudProfile {root}");
                profiles::get_optional::<CloudProfile>(&mut view, reader, None, &root, &label)
                    .await?
                    .map(IndexedCloudProfile::new)
            }
        };
        if let Some(indexed) = indexed {
            // Include the fetched profile even if the user cannot list private profiles.
            let preloaded: Vec<CachedProfile> =
                private.iter().cloned().chain(overrides.private.into_values()).collect();
            evaluate(report, reader, profile, private, indexed, preloaded, &mut view).await?;
        }
    }
    report.omissions = view.omissions;
    report.absent = view.absent;
    Ok(())
}

/// Evaluates the Shoot against its profile and the alternatives. The `preloaded` profiles override listed ones.
async fn evaluate(
    report: &mut ShootReport,
    reader: &impl Reader,
    profile: &Reference,
    private: Option<CachedProfile>,
    indexed: IndexedCloudProfile,
    preloaded: Vec<CachedProfile>,
    view: &mut CatalogView,
) -> anyhow::Result<()> {
    let rendered = private.as_ref().map(|private| render(&indexed.parent, &private.spec));
    report.terminating = TerminatingProfile::of(profile, private.as_ref().map(|private| &private.metadata), &indexed);
    report.conflicts = rendered.as_ref().map_or(0, |rendered| rendered.conflicts.len());
    let offered = ResolvedProfile {
        name: profile,
        parent: &indexed.parent,
        private: private.as_ref().map(|private| &private.spec),
        rendered: rendered.as_ref().map_or(indexed.parent.spec(), |rendered| &rendered.spec),
    };
    report.used = explain_usage(&report.shoot.spec, &offered, report.now);
    profiles::read_private_profiles(view, reader, Some(&report.namespace)).await?;
    preloaded.into_iter().for_each(|private| view.add_private(private));
    view.add_profile(indexed.clone());
    report.candidates = candidates(&view.catalog, &report.namespace, &report.shoot.spec, profile, report.now);
    report.root = Some(indexed);
    Ok(())
}
