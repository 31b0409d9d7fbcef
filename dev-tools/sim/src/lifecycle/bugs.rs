//! The injected bugs of the life cycle. Most bring back a fault that a release has had.

use super::Case;
use crate::bugs::Bug;
use crate::virtual_clusters::SyncerBug;

/// A bug that the simulation can inject into the life cycle.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LifecycleBug {
    /// A host keeps no record that a cluster has left a volume.
    VolumeHistoryLost,
    /// The Pods of a copy reach the host without a look at the team's quota.
    QuotaIgnored,
    /// The host's default requests use none of the team's quota.
    DefaultsUncounted,
    /// A deleted cluster gets no grace.
    GraceSkipped,
    /// A restored platform acts as if it had never stopped.
    RestoreUnnoticed,
    /// A Pod that stops for a sleep is reported as failed while it still runs.
    PodFailedEarly,
    /// A claim whose archive has ended early passes its verification.
    VerificationSkipped,
    /// A claim that is read a second time yields its first archive.
    ArchiveOutdated,
    /// A claim yields the archive of another team's claim with the same name.
    ArchiveOfOtherTeam,
    /// The host's claim is deleted with its source, although a Pod still holds that.
    HeldClaimDeleted,
    /// A claim passes its verification from the kernel's cache, although its disk has failed to write.
    FlushUnchecked,
    /// The owner's host reports a withdrawal as finished when it starts.
    WithdrawalUnawaited,
    /// The NetworkPolicies on the owner's host keep their rules for the machine.
    MachineLeftOpen,
}

impl LifecycleBug {
    /// All bugs.
    pub const ALL: [LifecycleBug; 13] = [
        LifecycleBug::VolumeHistoryLost,
        LifecycleBug::QuotaIgnored,
        LifecycleBug::DefaultsUncounted,
        LifecycleBug::GraceSkipped,
        LifecycleBug::RestoreUnnoticed,
        LifecycleBug::PodFailedEarly,
        LifecycleBug::VerificationSkipped,
        LifecycleBug::ArchiveOutdated,
        LifecycleBug::ArchiveOfOtherTeam,
        LifecycleBug::HeldClaimDeleted,
        LifecycleBug::FlushUnchecked,
        LifecycleBug::WithdrawalUnawaited,
        LifecycleBug::MachineLeftOpen,
    ];

    /// Returns a case that shows the bug, and a part of the violation.
    pub fn symptom(self) -> (Case, &'static str) {
        match self {
            LifecycleBug::VolumeHistoryLost => (Case::RestoreBeforeMove, "without consent"),
            LifecycleBug::QuotaIgnored => (Case::CopyBeyondQuota, "beyond its quota of pods"),
            LifecycleBug::DefaultsUncounted => (Case::DefaultRequests, "beyond its quota of cpu"),
            LifecycleBug::GraceSkipped => (Case::Undelete, "was deleted within its grace"),
            LifecycleBug::RestoreUnnoticed => (Case::CronJobBeforeTakeover, "was created before the takeover"),
            LifecycleBug::PodFailedEarly => (Case::WakeWhileStopping, "runs at once with"),
            LifecycleBug::VerificationSkipped => (Case::CutStream, "mounts a half-filled claim"),
            LifecycleBug::ArchiveOutdated => (Case::MoveAfterSnapshot, "reads the counter 2 instead of 4"),
            LifecycleBug::ArchiveOfOtherTeam => (Case::SnapshotsOfTwoTeams, "mounts the data of garden-blog"),
            LifecycleBug::HeldClaimDeleted => (Case::DeletedClaim, "was deleted although Pod db-0 holds it"),
            LifecycleBug::FlushUnchecked => (Case::FailingDisk, "mounts files that its disk has failed to write"),
            LifecycleBug::WithdrawalUnawaited => (Case::OpeningDuringOutage, "still uses the freedom host-names"),
            LifecycleBug::MachineLeftOpen => (Case::OpeningDuringOutage, "still uses the freedom machine"),
        }
    }

    pub(super) fn in_store(self) -> Option<Bug> {
        match self {
            LifecycleBug::QuotaIgnored => Some(Bug::QuotaIgnored),
            // The scenario's Pods request nothing, so a quota of CPU limits only the defaults.
            LifecycleBug::DefaultsUncounted => Some(Bug::CpuQuotaIgnored),
            LifecycleBug::GraceSkipped => Some(Bug::GraceSkipped),
            LifecycleBug::PodFailedEarly => Some(Bug::PodFailedEarly),
            LifecycleBug::WithdrawalUnawaited => Some(Bug::WithdrawalUnawaited),
            LifecycleBug::VolumeHistoryLost | LifecycleBug::RestoreUnnoticed => None,
            LifecycleBug::HeldClaimDeleted | LifecycleBug::FlushUnchecked | LifecycleBug::MachineLeftOpen => None,
            LifecycleBug::VerificationSkipped | LifecycleBug::ArchiveOutdated | LifecycleBug::ArchiveOfOtherTeam => {
                None
            }
        }
    }

    pub(super) fn in_syncer(self) -> Option<SyncerBug> {
        match self {
            LifecycleBug::VolumeHistoryLost => Some(SyncerBug::VolumeHistoryLost),
            LifecycleBug::HeldClaimDeleted => Some(SyncerBug::HeldClaimDeleted),
            LifecycleBug::MachineLeftOpen => Some(SyncerBug::PolicyKept),
            _ => None,
        }
    }
}
