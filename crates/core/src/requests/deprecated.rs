//! Former names of public items, kept for compatibility.

#![expect(missing_docs, reason = "each deprecation note names the documented item")]

use allotment_api::requests::ClusterRequestSpec;
use allotment_api::traits::TraitEntry;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use k8s_openapi::jiff::Timestamp;

use super::*;
use crate::write::{ObjectKey, Write};

#[deprecated(note = "use `DesiredCondition`")]
pub type Said = DesiredCondition;

#[deprecated(note = "use `SupportedVersions`")]
pub type Offer = SupportedVersions;

#[deprecated(note = "use `WhatIf`")]
pub type Trial = WhatIf;

#[deprecated(note = "use `WhatIfOutcome`")]
pub type Fate = WhatIfOutcome;

#[deprecated(note = "use `WhatIfWriteError`")]
pub type NotCarriedOut = WhatIfWriteError;

#[deprecated(note = "use `WhatIfError`")]
pub type Unending = WhatIfError;

#[deprecated(note = "use `DirtyKeys`")]
pub type Due = DirtyKeys;

#[deprecated(note = "use `ChosenVersion`")]
pub type Chosen = ChosenVersion;

#[deprecated(note = "use `TraitRequirement`")]
pub type Demand = TraitRequirement;

#[deprecated(note = "use `schedule_batch`")]
pub fn choose_together(
    snapshot: &mut Snapshot,
    requests: impl IntoIterator<Item = ObjectKey>,
    now: Timestamp,
    proposals: &mut dyn Iterator<Item = String>,
) -> Vec<Step> {
    schedule_batch(snapshot, requests, now, proposals)
}

#[deprecated(note = "use `format_entry`")]
pub fn written(entry: &TraitEntry) -> String {
    format_entry(entry)
}

impl DesiredCondition {
    #[deprecated(note = "use `to_condition`")]
    pub fn written(&self, old: &[Condition], generation: Option<i64>, now: Timestamp) -> Condition {
        self.to_condition(old, generation, now)
    }
}

impl Plan {
    #[deprecated(note = "use `is_scheduling`")]
    pub fn chooses(&self) -> bool {
        self.is_scheduling()
    }
}

impl Rank {
    #[deprecated(note = "use `undecided`")]
    pub fn new_ones() -> std::ops::Range<Self> {
        Self::undecided()
    }
}

impl Snapshot {
    #[deprecated(note = "use `take_dirty`")]
    pub fn take_due(&mut self) -> DirtyKeys {
        self.take_dirty()
    }

    #[deprecated(note = "use `with_representatives`")]
    pub fn with_standing_for_all(self, count: usize) -> Self {
        self.with_representatives(count)
    }

    #[deprecated(note = "use `queue_order`")]
    pub fn turn(&self, key: &ObjectKey) -> Option<QueueOrder> {
        self.queue_order(key)
    }

    #[deprecated(note = "use `record_rejected_write`")]
    pub fn was_refused(&mut self, key: &ObjectKey) {
        self.record_rejected_write(key)
    }
}

impl WhatIf {
    #[deprecated(note = "use `created_clusters`")]
    pub fn made(&self) -> &[ObjectKey] {
        self.created_clusters()
    }

    #[deprecated(note = "use `add_requests`")]
    pub fn ask(&mut self, namespace: &str, stem: &str, spec: &ClusterRequestSpec, count: usize) -> Vec<ObjectKey> {
        self.add_requests(namespace, stem, spec, count)
    }

    #[deprecated(note = "use `run_with_progress`")]
    pub fn run_telling(&mut self, progress: impl FnMut(usize, usize)) -> Result<usize, WhatIfError> {
        self.run_with_progress(progress)
    }

    #[deprecated(note = "use `outcome`")]
    pub fn fate(&self, key: &ObjectKey) -> WhatIfOutcome {
        self.outcome(key)
    }

    #[deprecated(note = "use `apply_write`")]
    pub fn carry_out(&mut self, write: &Write) -> Result<(), WhatIfWriteError> {
        self.apply_write(write)
    }
}
