//! Former names of public items, kept for compatibility.

#![expect(missing_docs, reason = "each deprecation note names the documented item")]

use std::collections::BTreeSet;
use std::time::Duration;

use allotment_api::reasons::ClusterConditionReason;
use allotment_api::requests::KindConfigSpec;
use k8s_openapi::jiff::{SignedDuration, Timestamp};

use super::*;

#[deprecated(note = "use `CredentialStep`")]
pub type DeskStep = CredentialStep;

#[deprecated(note = "use `CredentialState`")]
pub type Sitting = CredentialState;

#[deprecated(note = "use `ProviderDeployment`")]
pub type Deployed<'a> = ProviderDeployment<'a>;

#[deprecated(note = "use `ProbeResult`")]
pub type Sight = ProbeResult;

#[deprecated(note = "use `ClusterInfo`")]
pub type Seen = ClusterInfo;

#[deprecated(note = "use `ExistingRemovalObserved`")]
pub type ExistingLeaving<'a> = ExistingRemovalObserved<'a>;

#[deprecated(note = "use `ExternalIdentity`")]
pub type OutsideIdentity = ExternalIdentity;

#[deprecated(note = "use `ProviderResponse`")]
pub type Answer = ProviderResponse;

#[deprecated(note = "use `ProvisioningObserved`")]
pub type PlaneObserved<'a> = ProvisioningObserved<'a>;

#[deprecated(note = "use `ProvisioningPlan`")]
pub type PlanePlan = ProvisioningPlan;

#[deprecated(note = "use `CREDENTIAL_TIMEOUT`")]
pub const ANSWER_LIMIT: SignedDuration = CREDENTIAL_TIMEOUT;

#[deprecated(note = "use `MAX_PENDING_CREDENTIALS`")]
pub const MOST_ASKED: usize = MAX_PENDING_CREDENTIALS;

#[deprecated(note = "use `DEFAULT_LEASE_SECS`")]
pub const BEAT_SECS: i32 = DEFAULT_LEASE_SECS;

#[deprecated(note = "use `FORCE_DELETE_TIMEOUT`")]
pub const FORCED_WAIT: Duration = FORCE_DELETE_TIMEOUT;

#[deprecated(note = "use `decide_credentials`")]
pub fn decide_desk(state: CredentialState, pending: usize, alive: bool, now: Timestamp) -> CredentialStep {
    decide_credentials(state, pending, alive, now)
}

#[deprecated(note = "use `decide_provisioning`")]
pub fn decide_plane(observed: &ProvisioningObserved<'_>) -> ProvisioningPlan {
    decide_provisioning(observed)
}

#[deprecated(note = "use `error_summary`")]
pub fn complaint(stderr: &str) -> String {
    error_summary(stderr)
}

#[deprecated(note = "use `parse_cluster_names`")]
pub fn listed(stdout: &str) -> BTreeSet<String> {
    parse_cluster_names(stdout)
}

#[deprecated(note = "use `kind_retry_delay`")]
pub fn make_again(failures: u32) -> Duration {
    kind_retry_delay(failures)
}

#[deprecated(note = "use `max_kind_clusters`")]
pub fn most_kind_clusters(spec: &KindConfigSpec) -> i32 {
    max_kind_clusters(spec)
}

#[deprecated(note = "use `kind_cluster_config`")]
pub fn kind_definition(workers: i32) -> String {
    kind_cluster_config(workers)
}

#[deprecated(note = "use `external_group`")]
pub fn outside_group(provider: &str, package: PackageRef<'_>, built_in: &[&str]) -> Result<String, Refusal> {
    external_group(provider, package, built_in)
}

impl Refusal {
    #[deprecated(note = "use `unusable_file`")]
    pub fn not_as_it_lies(cause: impl Into<String>) -> Self {
        Self::unusable_file(cause)
    }

    #[deprecated(note = "use `retains_state`")]
    pub fn keeps(&self) -> bool {
        self.retains_state()
    }

    #[deprecated(note = "use `no_provider_dir`")]
    pub fn no_folder(path: &str) -> Self {
        Self::no_provider_dir(path)
    }
}

impl ProbeResult {
    #[deprecated(note = "use `next_probe_delay`")]
    pub fn look_again(&self, failures: u32) -> Duration {
        self.next_probe_delay(failures)
    }

    #[deprecated(note = "use `failure`")]
    pub fn trouble(&self) -> Option<(ClusterConditionReason, &str)> {
        self.failure()
    }
}

impl Heartbeat {
    #[deprecated(note = "use `requeue_after`")]
    pub fn look_again(self, now: Timestamp) -> Option<Duration> {
        self.requeue_after(now)
    }
}
