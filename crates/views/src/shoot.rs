//! How a Shoot fits its profile and the Seeds, and the profiles that it could change to.

use allotment_api::catalog::Shoot;
use allotment_api::reasons::NodeCondition;
use allotment_core::catalog::maintenance::{Automation, CONDITION_TYPES, Maintenance, Window};
use allotment_core::catalog::{
    Candidate, Dates, IndexedCloudProfile, ProfileKind, Reference, TerminatingProfile, UsedEntry, Verdict,
};
use allotment_machinery::printable;
use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::ResourceExt;
use serde_json::{Value, json};

use crate::format;
use crate::placement::PlacementReport;

/// The explanation of a Shoot.
pub struct ShootReport {
    pub namespace: String,
    pub shoot: Shoot,
    pub is_stored: bool,
    pub now: Timestamp,
    /// The Shoot's profile reference, or the reason that it is invalid.
    pub profile: Result<Reference, String>,
    /// The underlying CloudProfile. If it is unavailable, `omissions` has the reason.
    pub root: Option<IndexedCloudProfile>,
    /// Set if the profile or its parent is terminating.
    pub terminating: Option<TerminatingProfile>,
    pub conflicts: usize,
    pub used: Vec<UsedEntry>,
    pub candidates: Vec<Candidate>,
    pub omissions: Vec<String>,
    /// The profile or parent that does not exist.
    pub absent: Vec<String>,
    pub placement: Option<PlacementReport>,
}

impl ShootReport {
    fn rejected(&self) -> usize {
        self.used.iter().filter(|used| used.verdict != Verdict::Ok).count()
    }

    /// Returns the verdict line of the text output.
    pub fn verdict(&self) -> String {
        if let (Some(terminating), false) = (&self.terminating, self.is_stored) {
            return format!("would be rejected: {terminating}: choose another profile");
        }
        let problem = match (&self.profile, &self.root, self.rejected()) {
            (Err(error), ..) => return error.clone(),
            (Ok(_), None, _) if self.absent.is_empty() => return "unknown: cannot read the profile".to_owned(),
            (Ok(_), None, _) => format!("{} does not exist", self.absent.join(", ")),
            (Ok(_), Some(_), 0) => return "the profile supports all settings".to_owned(),
            (Ok(_), Some(_), count) => format!("the profile does not support {}", printable::counted(count, "setting")),
        };
        if self.is_stored {
            format!("{problem}; the Shoot keeps its current settings")
        } else {
            format!("would be rejected: {problem}")
        }
    }

    /// Describes the deletion of the profile or its parent, if one is in progress.
    pub fn deletion(&self) -> Option<String> {
        let subject = match self.terminating.as_ref()? {
            TerminatingProfile::Itself(_) => "its profile",
            TerminatingProfile::Parent { .. } => "its profile's parent",
        };
        let hint =
            if self.is_stored { " and is waiting for this Shoot: switch profiles, or delete the Shoot" } else { "" };
        Some(format!("{subject} is being deleted{hint}"))
    }

    /// Returns the window in which the platform updates the Shoot, if it does.
    fn maintenance_window(&self) -> Option<Window> {
        if !self.is_stored || !Automation::of(self.root.as_ref()?).is_on() {
            return None;
        }
        Maintenance::of(&self.shoot).window()
    }

    /// Returns the messages of the conditions about expirations and maintenance settings.
    fn maintenance_notices(&self) -> Vec<&str> {
        let conditions = self.shoot.status.iter().flat_map(|status| &status.conditions);
        conditions.filter(|it| CONDITION_TYPES.contains(&it.type_.as_str())).map(|it| it.message.as_str()).collect()
    }

    /// Returns the condition that says whether the machines have the worker pools' values. A file's status is ignored.
    fn machine_settings(&self) -> Option<&Condition> {
        if !self.is_stored {
            return None;
        }
        let mut conditions = self.shoot.status.as_ref()?.conditions.iter();
        conditions.find(|condition| condition.type_ == NodeCondition::MachineSettingsApplied.as_str())
    }

    /// Returns the `summary` value of the JSON and YAML output. Scripts may compare it, so its wording is fixed.
    fn stable_summary(&self) -> String {
        if let (Some(terminating), false) = (&self.terminating, self.is_stored) {
            return format!("it would be refused: {terminating}: name another profile");
        }
        let rejected = printable::counted(self.rejected(), "thing");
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

    pub fn as_value(&self) -> Value {
        let profile = self.profile.as_ref().ok();
        json!({
            "namespace": self.namespace,
            "name": self.shoot.name_any(),
            "stored": self.is_stored,
            "profile": profile.map(Reference::kind_and_name).map(|(kind, name)| json!({"kind": kind, "name": name})),
            "profileDeleting": self.terminating.is_some(),
            "cloudProfile": self.root.as_ref().map(|root| root.parent.name()),
            "conflicts": self.conflicts,
            "summary": self.stable_summary(),
            "uses": self.used,
            "couldChangeTo": self.candidates,
            "placement": self.placement,
            "maintenance": {
                "window": self.maintenance_window().map(|it| json!({"begin": it.begin(), "end": it.end()})),
                "notices": self.maintenance_notices(),
            },
            "machineSettings": self.machine_settings(),
            "unseen": self.omissions,
        })
    }

    pub fn as_text(&self) -> String {
        let name = Some(self.shoot.name_any()).filter(|name| !name.is_empty());
        let mut lines = vec![match name {
            Some(name) => format!("Shoot {}/{name}", self.namespace),
            None => format!("Unnamed Shoot in namespace {}", self.namespace),
        }];
        if let Ok(profile) = &self.profile {
            let (kind, name) = profile.kind_and_name();
            lines.push(format!("  profile    {kind} {name}"));
            if let Some(root) = self.root.as_ref().filter(|_| profile.kind == ProfileKind::PrivateCloudProfile) {
                lines.push(format!("  parent     CloudProfile {}", root.parent.name()));
            }
        }
        lines.extend(self.deletion().map(|deletion| format!("  deletion   {deletion}")));
        if self.conflicts > 0 {
            let count = printable::counted(self.conflicts, "conflict");
            lines.push(format!(
                "  conflicts  {count} with the parent, which takes precedence: see `allot catalog diff`"
            ));
        }
        lines.push(format!("  verdict    {}", self.verdict()));
        lines.extend(self.placement.iter().flat_map(PlacementReport::summary));
        lines.extend(self.maintenance_window().map(|window| format!("  updates    daily, from {window}")));
        lines.extend(self.maintenance_notices().iter().map(|notice| format!("  notice     {notice}")));
        lines.extend(self.machine_settings().map(|condition| format!("  machines   {}", condition.message)));
        let mut text = format::lines(&lines);
        if !self.used.is_empty() {
            let rows: Vec<Vec<String>> = self.used.iter().map(usage_row).collect();
            text.push_str(&format!("\n\n{}", format::table(&["FIELD", "VALUE", "VERDICT", "DETAIL"], &rows)));
        }
        if !self.candidates.is_empty() {
            let rows: Vec<Vec<String>> = self.candidates.iter().map(candidate_row).collect();
            text.push_str(&format!("\n\n{}", format::table(&["COULD CHANGE TO", "ALLOWED", "DETAIL"], &rows)));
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
pub fn usage_verdict(used: &UsedEntry) -> String {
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
pub fn usage_detail(used: &UsedEntry) -> String {
    let mut detail = used.why.clone();
    detail.extend(used.dates.as_ref().and_then(origin));
    detail.join("; ")
}

/// Describes both expiration dates if the parent and the private profile each set one.
fn origin(dates: &Dates) -> Option<String> {
    let parent = dates.parent.as_ref()?;
    let private = dates.private.as_ref()?;
    Some(format!("CloudProfile: {parent}, private profile: {private}"))
}

fn candidate_row(candidate: &Candidate) -> Vec<String> {
    let name = format!("{} {}", candidate.kind, candidate.name);
    vec![name, if candidate.allowed { "yes" } else { "no" }.to_owned(), candidate_detail(candidate)]
}

/// Describes what a switch to another profile would mean.
pub fn candidate_detail(candidate: &Candidate) -> String {
    match (candidate.lacks.as_slice(), candidate.refused.as_slice()) {
        ([], []) => "supports everything that the Shoot uses".to_owned(),
        ([], refused) => {
            format!("this Shoot keeps its settings, but a new Shoot could not use: {}", refused.join("; "))
        }
        (lacks, _) => lacks.join("; "),
    }
}
