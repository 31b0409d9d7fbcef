//! `allot explain shoot`: checks a Shoot against its profile and the Seeds, and lists the profiles it can switch to.

use allotment_api::catalog::{CachedProfile, CloudProfile, Shoot, Stored};
use allotment_core::catalog::{
    Candidate, Dates, IndexedCloudProfile, ProfileKind, Reference, ResolvedProfile, TerminatingProfile, UsedEntry,
    Verdict, candidates, explain_usage, reference, render,
};
use jiff::Timestamp;
use kube::{Api, ResourceExt};
use serde_json::{Value, json};

use super::input::{Files, Overrides};
use crate::cli::{ExplainFormat, ExplainShoot, Target};
use crate::client::Platform;
use crate::commands::placement::explain::PlacementReport;
use crate::commands::profiles::{self, CatalogView};
use crate::commands::reader::Reader;
use crate::exit::Outcome;
use crate::output;
use crate::platform::system_env;

/// Explains one Shoot.
pub(crate) async fn run(target: &Target, arguments: ExplainShoot) -> Outcome {
    let files = (!arguments.files.is_empty()).then(|| Files::read(&arguments.files)).transpose()?;
    let platform = Platform::connect(target).await?;
    let named = arguments.namespace.clone().or_else(|| files.as_ref().and_then(|files| files.shoot.namespace()));
    let namespace = named.unwrap_or_else(|| platform.namespace.clone());
    let is_stored = files.is_none();
    let (shoot, overrides) = match files {
        Some(files) => files.within(&namespace)?,
        None => {
            let name = arguments.name.unwrap_or_default();
            let shoots = Api::<Stored<Shoot>>::namespaced(platform.client.clone(), &namespace);
            let shoot = profiles::get(&shoots, "Shoot", &format!("{namespace}/{name}"), &name).await?;
            (shoot, Overrides::default())
        }
    };
    let report = ShootReport::load(&platform, &namespace, shoot, is_stored, overrides).await?;
    match arguments.output {
        ExplainFormat::Json => output::data(&output::json(&report.as_value())?),
        ExplainFormat::Yaml => output::data(&output::yaml(&report.as_value())?),
        ExplainFormat::Text => output::data(&report.as_text()),
    }
}

/// The explanation of a Shoot.
pub(crate) struct ShootReport {
    namespace: String,
    pub(crate) shoot: Shoot,
    is_stored: bool,
    now: Timestamp,
    /// The Shoot's profile reference, or the reason that it is invalid.
    pub(crate) profile: Result<Reference, String>,
    /// The underlying CloudProfile. If it is unavailable, `omissions` has the reason.
    pub(crate) root: Option<IndexedCloudProfile>,
    /// Set if the profile or its parent is terminating.
    terminating: Option<TerminatingProfile>,
    pub(crate) conflicts: usize,
    pub(crate) used: Vec<UsedEntry>,
    pub(crate) candidates: Vec<Candidate>,
    omissions: Vec<String>,
    /// The profile or parent that does not exist.
    absent: Vec<String>,
    pub(crate) placement: Option<PlacementReport>,
}

impl ShootReport {
    /// Explains a Shoot that exists on the server.
    pub(crate) async fn of_stored(reader: &impl Reader, namespace: &str, shoot: Shoot) -> anyhow::Result<Self> {
        ShootReport::load(reader, namespace, shoot, true, Overrides::default()).await
    }

    async fn load(
        reader: &impl Reader,
        namespace: &str,
        shoot: Shoot,
        is_stored: bool,
        overrides: Overrides,
    ) -> anyhow::Result<Self> {
        let profile = reference(&shoot.spec, None).map_err(|error| error.to_string());
        let mut report = ShootReport {
            namespace: namespace.to_owned(),
            shoot,
            is_stored,
            now: system_env().now(),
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
            report.load_profile(reader, &profile, overrides).await?;
        }
        let (shoot, root) = (report.shoot.clone(), report.root.as_ref());
        report.placement = PlacementReport::load(reader, namespace, shoot, root, is_stored).await?;
        if let Some(placement) = report.placement.as_mut().filter(|_| can_dry_run) {
            placement.check_admission(reader.platform(), namespace, &report.shoot).await;
        }
        report.omissions.iter().for_each(|cause| reader.note(&format!("not shown: {cause}")));
        Ok(report)
    }

    /// Loads the profile, preferring files over the server, and evaluates the Shoot against it.
    async fn load_profile(
        &mut self,
        reader: &impl Reader,
        profile: &Reference,
        mut overrides: Overrides,
    ) -> anyhow::Result<()> {
        let mut view = CatalogView::default();
        let private = match (profile.kind, overrides.private.get(&profile.name)) {
            (ProfileKind::CloudProfile, _) => None,
            (ProfileKind::PrivateCloudProfile, Some(private)) => Some(private.clone()),
            (ProfileKind::PrivateCloudProfile, None) => {
                let label = format!("PrivateCloudProfile {}/{}", self.namespace, profile.name);
                view.get_optional::<CachedProfile>(reader, Some(&self.namespace), &profile.name, &label).await?
            }
        };
        let root = match (profile.kind, &private) {
            (ProfileKind::CloudProfile, _) => Some(profile.name.clone()),
            (ProfileKind::PrivateCloudProfile, private) => {
                private.as_ref().map(|private| private.spec.parent.name.clone())
            }
        };
        if let Some(root) = root {
            let indexed = match overrides.cloud.remove(&root) {
                Some(indexed) => Some(indexed),
                None => {
                    let label = format!("CloudProfile {root}");
                    view.get_optional::<CloudProfile>(reader, None, &root, &label).await?.map(IndexedCloudProfile::new)
                }
            };
            if let Some(indexed) = indexed {
                // Include the fetched profile even if the user cannot list private profiles.
                let preloaded: Vec<CachedProfile> =
                    private.iter().cloned().chain(overrides.private.into_values()).collect();
                self.evaluate(reader, profile, private, indexed, preloaded, &mut view).await?;
            }
        }
        self.omissions = view.omissions;
        self.absent = view.absent;
        Ok(())
    }

    /// Evaluates the Shoot against its profile and the alternatives. The `preloaded` profiles override listed ones.
    async fn evaluate(
        &mut self,
        reader: &impl Reader,
        profile: &Reference,
        private: Option<CachedProfile>,
        indexed: IndexedCloudProfile,
        preloaded: Vec<CachedProfile>,
        view: &mut CatalogView,
    ) -> anyhow::Result<()> {
        let rendered = private.as_ref().map(|private| render(&indexed.parent, &private.spec));
        self.terminating = TerminatingProfile::of(profile, private.as_ref().map(|private| &private.metadata), &indexed);
        self.conflicts = rendered.as_ref().map_or(0, |rendered| rendered.conflicts.len());
        let offered = ResolvedProfile {
            name: profile,
            parent: &indexed.parent,
            private: private.as_ref().map(|private| &private.spec),
            rendered: rendered.as_ref().map_or(indexed.parent.spec(), |rendered| &rendered.spec),
        };
        self.used = explain_usage(&self.shoot.spec, &offered, self.now);
        view.private_profiles(reader, Some(&self.namespace)).await?;
        preloaded.into_iter().for_each(|private| view.add_private(private));
        view.add_profile(indexed.clone());
        self.candidates = candidates(&view.catalog, &self.namespace, &self.shoot.spec, profile, self.now);
        self.root = Some(indexed);
        Ok(())
    }

    fn rejected(&self) -> usize {
        self.used.iter().filter(|used| used.verdict != Verdict::Ok).count()
    }

    /// Returns the verdict line of the text output.
    pub(crate) fn verdict(&self) -> String {
        if let (Some(terminating), false) = (&self.terminating, self.is_stored) {
            return format!("would be rejected: {terminating}: choose another profile");
        }
        let problem = match (&self.profile, &self.root, self.rejected()) {
            (Err(error), ..) => return error.clone(),
            (Ok(_), None, _) if self.absent.is_empty() => return "unknown: cannot read the profile".to_owned(),
            (Ok(_), None, _) => format!("{} does not exist", self.absent.join(", ")),
            (Ok(_), Some(_), 0) => return "the profile supports all settings".to_owned(),
            (Ok(_), Some(_), count) => format!("the profile does not support {}", output::counted(count, "setting")),
        };
        if self.is_stored {
            format!("{problem}; the Shoot keeps its current settings")
        } else {
            format!("would be rejected: {problem}")
        }
    }

    /// Describes the deletion of the profile or its parent, if one is in progress.
    pub(crate) fn deletion(&self) -> Option<String> {
        let subject = match self.terminating.as_ref()? {
            TerminatingProfile::Itself(_) => "its profile",
            TerminatingProfile::Parent { .. } => "its profile's parent",
        };
        let hint =
            if self.is_stored { " and is waiting for this Shoot: switch profiles, or delete the Shoot" } else { "" };
        Some(format!("{subject} is being deleted{hint}"))
    }

    /// Returns the `summary` value of the JSON and YAML output. Scripts may compare it, so its wording is fixed.
    fn stable_summary(&self) -> String {
        if let (Some(terminating), false) = (&self.terminating, self.is_stored) {
            return format!("it would be refused: {terminating}: name another profile");
        }
        let rejected = output::counted(self.rejected(), "thing");
        match (&self.profile, &self.root, self.rejected(), self.is_stored) {
            (Err(error), ..) => error.clone(),
            (Ok(_), None, ..) if self.absent.is_empty() => "unknown: its profile may not be seen".to_owned(),
            (Ok(_), None, _, true) => format!("{} is not there; what it uses already it keeps", self.absent.join(", ")),
            (Ok(_), None, _, false) => format!("it would be refused: {} is not there", self.absent.join(", ")),
            (Ok(_), Some(_), 0, true) => "all that it uses is given".to_owned(),
            (Ok(_), Some(_), 0, false) => "all that it asks for is given".to_owned(),
            (Ok(_), Some(_), _, true) => {
                format!("{rejected} that it uses would not be given any more; what it uses already it keeps")
            }
            (Ok(_), Some(_), 1, false) => format!("it would be refused: {rejected} that it asks for is not given"),
            (Ok(_), Some(_), _, false) => format!("it would be refused: {rejected} that it asks for are not given"),
        }
    }

    fn as_value(&self) -> Value {
        let profile = self.profile.as_ref().ok();
        json!({
            "namespace": self.namespace,
            "name": self.shoot.name_any(),
            "stored": self.is_stored,
            "profile": profile.map(|profile| json!({"kind": profile.kind.as_str(), "name": profile.name})),
            "profileDeleting": self.terminating.is_some(),
            "cloudProfile": self.root.as_ref().map(|root| root.parent.name()),
            "conflicts": self.conflicts,
            "summary": self.stable_summary(),
            "uses": self.used,
            "couldChangeTo": self.candidates,
            "placement": self.placement,
            "unseen": self.omissions,
        })
    }

    fn as_text(&self) -> String {
        let name = Some(self.shoot.name_any()).filter(|name| !name.is_empty());
        let mut lines = vec![match name {
            Some(name) => format!("Shoot {}/{name}", self.namespace),
            None => format!("Unnamed Shoot in namespace {}", self.namespace),
        }];
        if let Ok(profile) = &self.profile {
            lines.push(format!("  profile    {} {}", profile.kind.as_str(), profile.name));
            if let Some(root) = self.root.as_ref().filter(|_| profile.kind == ProfileKind::PrivateCloudProfile) {
                lines.push(format!("  parent     CloudProfile {}", root.parent.name()));
            }
        }
        lines.extend(self.deletion().map(|deletion| format!("  deletion   {deletion}")));
        if self.conflicts > 0 {
            let count = output::counted(self.conflicts, "conflict");
            lines.push(format!(
                "  conflicts  {count} with the parent, which takes precedence: see `allot catalog diff`"
            ));
        }
        lines.push(format!("  verdict    {}", self.verdict()));
        lines.extend(self.placement.iter().flat_map(PlacementReport::summary));
        let mut text = output::lines(&lines);
        if !self.used.is_empty() {
            let rows: Vec<Vec<String>> = self.used.iter().map(usage_row).collect();
            text.push_str(&format!("\n\n{}", output::table(&["FIELD", "VALUE", "VERDICT", "DETAIL"], &rows)));
        }
        if !self.candidates.is_empty() {
            let rows: Vec<Vec<String>> = self.candidates.iter().map(candidate_row).collect();
            text.push_str(&format!("\n\n{}", output::table(&["COULD CHANGE TO", "ALLOWED", "DETAIL"], &rows)));
        }
        if let Some(seeds) = self.placement.as_ref().and_then(PlacementReport::table) {
            text.push_str(&format!("\n\n{seeds}"));
        }
        text
    }
}

fn usage_row(used: &UsedEntry) -> Vec<String> {
    vec![used.path.clone(), used.value.clone(), usage_verdict(used), usage_detail(used)]
}

/// Formats the verdict on a setting, with its expiration date.
pub(crate) fn usage_verdict(used: &UsedEntry) -> String {
    let until = used.dates.as_ref().and_then(|dates| dates.holds.as_ref());
    match (used.verdict, until) {
        (Verdict::Ok, Some(date)) => format!("ok until {date}"),
        (Verdict::Ok, None) => "ok".to_owned(),
        (Verdict::Expired, Some(date)) => format!("expired on {date}"),
        (Verdict::Expired, None) => "expired".to_owned(),
        (Verdict::Unknown, _) => "unknown".to_owned(),
        (Verdict::Unusable, _) => "unusable".to_owned(),
        (Verdict::Unavailable, _) => "unavailable".to_owned(),
        (Verdict::Mismatch, _) => "incompatible".to_owned(),
    }
}

/// Formats the reasons for the verdict on a setting.
pub(crate) fn usage_detail(used: &UsedEntry) -> String {
    let mut detail = used.why.clone();
    detail.extend(used.dates.as_ref().and_then(origin));
    detail.join("; ")
}

/// Describes both expiration dates if the parent and the private profile each set one.
fn origin(dates: &Dates) -> Option<String> {
    let (parent, private) = (dates.parent.as_ref()?, dates.private.as_ref()?);
    Some(format!("CloudProfile: {parent}, private profile: {private}"))
}

fn candidate_row(candidate: &Candidate) -> Vec<String> {
    let name = format!("{} {}", candidate.kind, candidate.name);
    vec![name, if candidate.allowed { "yes" } else { "no" }.to_owned(), candidate_detail(candidate)]
}

/// Describes what a switch to another profile would mean.
pub(crate) fn candidate_detail(candidate: &Candidate) -> String {
    match (candidate.lacks.as_slice(), candidate.refused.as_slice()) {
        ([], []) => "supports everything that the Shoot uses".to_owned(),
        ([], refused) => {
            format!("this Shoot keeps its settings, but a new Shoot could not use: {}", refused.join("; "))
        }
        (lacks, _) => lacks.join("; "),
    }
}
