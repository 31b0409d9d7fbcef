//! The lifecycle of a Kubernetes or image version, from either its stages or its `expirationDate` and `classification`.

use std::sync::LazyLock;

use k8s_openapi::jiff::Timestamp;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::tolerant::items;
use super::{Date, ImageVersion, KubernetesVersion, Other, Tolerant, limits};

/// The start of a stage without `startTime`.
static ALWAYS: LazyLock<Date> = LazyLock::new(|| Date::of(Timestamp::UNIX_EPOCH));

/// A stage in the lifecycle of a version.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct LifecycleStage {
    /// `unavailable`, `preview`, `supported`, `deprecated` or `expired`.
    #[serde(default)]
    #[schemars(length(max = limits::MAX_NAME_LENGTH))]
    pub classification: String,
    /// Time (RFC 3339) at which the stage starts. The first stage can omit it, and has then already started.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub start_time: Option<Date>,
    /// Unknown fields, preserved unchanged.
    #[serde(flatten)]
    pub other: Other,
}

impl LifecycleStage {
    /// The classification of a version that Shoots cannot use yet.
    pub const UNAVAILABLE: &str = "unavailable";
    /// The classification of a version that Shoots get only if they specify it exactly.
    pub const PREVIEW: &str = "preview";
    /// The classification of a version that Shoots can no longer start using.
    pub const EXPIRED: &str = "expired";

    /// Returns the time at which the stage starts.
    pub fn start(&self) -> &Date {
        self.start_time.as_ref().unwrap_or(&ALWAYS)
    }
}

/// A view of the fields that decide when a version can be used.
#[derive(Clone, Copy, Debug)]
pub struct Lifecycle<'a> {
    expiration_date: Option<&'a Date>,
    classification: Option<&'a str>,
    stages: &'a [LifecycleStage],
}

impl<'a> Lifecycle<'a> {
    /// Returns the entries of `lifecycle`.
    pub fn stages(self) -> &'a [LifecycleStage] {
        self.stages
    }

    /// Returns `expirationDate` or the start of the stage `expired`. The classification `expired` has always applied.
    ///
    /// Expired versions are removed, so the invalid stages of a stored version have no effect: `expirationDate` takes
    /// precedence, and only the first stage can omit `startTime`.
    pub fn expires(self) -> Option<&'a Date> {
        if self.classification == Some(LifecycleStage::EXPIRED) {
            return Some(&ALWAYS);
        }
        self.expiration_date.or_else(|| {
            let index = self.stages.iter().position(|stage| stage.classification == LifecycleStage::EXPIRED)?;
            let stage = self.stages.get(index)?;
            if index == 0 { Some(stage.start()) } else { stage.start_time.as_ref() }
        })
    }

    /// Returns the classification at `now`. A version is `unavailable` before its first stage, unless that stage is
    /// `expired`.
    pub fn classification(self, now: Timestamp) -> &'a str {
        let has_passed = |date: &Date| date.at().is_some_and(|at| at <= now);
        if self.expires().is_some_and(has_passed) {
            return LifecycleStage::EXPIRED;
        }
        if self.stages.iter().all(|stage| stage.classification == LifecycleStage::EXPIRED) {
            return self.classification.unwrap_or("supported");
        }
        let mut stages = self.stages.iter().filter(|stage| stage.classification != LifecycleStage::EXPIRED);
        let current = stages.rfind(|stage| has_passed(stage.start()));
        current.map_or(LifecycleStage::UNAVAILABLE, |stage| &stage.classification)
    }

    /// Returns whether Shoots can start using the version at `now`.
    pub fn is_usable(self, now: Timestamp) -> bool {
        !matches!(self.classification(now), LifecycleStage::UNAVAILABLE | LifecycleStage::EXPIRED)
    }

    /// Returns the start of the first stage in which Shoots can use the version.
    pub fn available_from(self) -> Option<&'a Date> {
        let is_usable = |stage: &&LifecycleStage| {
            !matches!(stage.classification.as_str(), LifecycleStage::UNAVAILABLE | LifecycleStage::EXPIRED)
        };
        self.stages.iter().find(is_usable).map(LifecycleStage::start)
    }
}

/// Sets the time at which a version expires, in the form that the version already uses.
fn set_expiration(field: &mut Option<Date>, lifecycle: &mut Option<Tolerant<Vec<LifecycleStage>>>, date: &Date) {
    match lifecycle {
        Some(Tolerant::Valid(stages)) if !stages.is_empty() => {
            stages.retain(|stage| stage.classification != LifecycleStage::EXPIRED);
            let classification = LifecycleStage::EXPIRED.to_owned();
            stages.push(LifecycleStage { classification, start_time: Some(date.clone()), other: Other::new() });
            *field = None;
        }
        _ => *field = Some(date.clone()),
    }
}

impl KubernetesVersion {
    /// Returns the version's lifecycle.
    pub fn lifecycle(&self) -> Lifecycle<'_> {
        let expiration_date = self.expiration_date.as_ref();
        let classification = self.classification.as_deref();
        Lifecycle { expiration_date, classification, stages: items(self.lifecycle.as_ref()) }
    }

    /// Returns a copy that expires at `date`.
    pub fn expiring_at(&self, date: &Date) -> Self {
        let mut copy = self.clone();
        copy.classification.take_if(|stage| stage == LifecycleStage::EXPIRED);
        set_expiration(&mut copy.expiration_date, &mut copy.lifecycle, date);
        copy
    }
}

impl ImageVersion {
    /// Returns the version's lifecycle.
    pub fn lifecycle(&self) -> Lifecycle<'_> {
        let expiration_date = self.expiration_date.as_ref();
        let classification = self.classification.as_deref();
        Lifecycle { expiration_date, classification, stages: items(self.lifecycle.as_ref()) }
    }

    /// Returns a copy that expires at `date`.
    pub fn expiring_at(&self, date: &Date) -> Self {
        let mut copy = self.clone();
        copy.classification.take_if(|stage| stage == LifecycleStage::EXPIRED);
        set_expiration(&mut copy.expiration_date, &mut copy.lifecycle, date);
        copy
    }
}
