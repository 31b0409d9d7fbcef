//! Short scripts, each of which has shown a fault.

use super::HOSTS;
use super::script::{COPY, Consent, DEV, NEIGHBOR, Quota, Removal, Script, Step};

/// Enough time for a move, a sleep or a takeover.
const SETTLE: Step = Step::Wait(20_000);

/// A combination of features.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Case {
    /// A database moves to an empty volume, and back to its first host without consent.
    MoveBack,
    /// The same with consent. Then the newer volume's time on the other host ends.
    OlderVolumeAccepted,
    /// A backup from before a move takes over.
    RestoreBeforeMove,
    /// A team whose quota is full copies a cluster.
    CopyBeyondQuota,
    /// Pods without requests exceed a quota of CPU.
    DefaultRequests,
    /// A restored platform with a CronJob waits for its takeover.
    CronJobBeforeTakeover,
    /// A cluster wakes before the Pod of a Job has stopped.
    WakeWhileStopping,
    /// The Pod of a Job finishes during its stop, while the platform is down.
    ResultDuringOutage,
    /// A backup from before a move takes over, after the first host has deleted its volume.
    RestoreAfterExpiry,
    /// Two clusters load one tag. One of them sleeps, is copied and is restored, while the platform crashes.
    LoadedImages,
    /// A deleted cluster is given back.
    Undelete,
    /// A cluster is deleted on a restored platform that waits for its takeover, so its data stays for a week.
    DeleteBeforeTakeover,
    /// A member is removed while their cluster is deleted, and the cluster is then given back.
    RemovalWhileDeleted,
}

impl Case {
    /// All cases.
    pub const ALL: [Case; 13] = [
        Case::MoveBack,
        Case::OlderVolumeAccepted,
        Case::RestoreBeforeMove,
        Case::CopyBeyondQuota,
        Case::DefaultRequests,
        Case::CronJobBeforeTakeover,
        Case::WakeWhileStopping,
        Case::ResultDuringOutage,
        Case::RestoreAfterExpiry,
        Case::LoadedImages,
        Case::Undelete,
        Case::DeleteBeforeTakeover,
        Case::RemovalWhileDeleted,
    ];

    /// Returns the steps. The cluster starts on the first host.
    pub fn script(self) -> Script {
        use Step::*;

        let [first, second] = HOSTS;
        let leave = Drain(first, Consent::EMPTY);
        let steps: &[Step] = match self {
            Case::MoveBack => &[leave, SETTLE, Drain(second, Consent::EMPTY), SETTLE, Expect(DEV, second)],
            Case::OlderVolumeAccepted => {
                &[leave, SETTLE, Drain(second, Consent::ANY), SETTLE, Expect(DEV, first), LongOutage, SETTLE]
            }
            Case::RestoreBeforeMove => &[Backup, leave, SETTLE, Restore, TakeOver, SETTLE, LongOutage, SETTLE],
            Case::CopyBeyondQuota => {
                &[SetQuota(DEV.team, Quota::Pods(2)), Wait(40_000), Copy, SETTLE, Expect(COPY, first)]
            }
            Case::DefaultRequests => &[SetQuota(DEV.team, Quota::Millicores(20)), Wait(40_000), Scale(DEV, 2), SETTLE],
            Case::CronJobBeforeTakeover => &[AddCronJob(DEV), Backup, Restore, Wait(130_000)],
            Case::WakeWhileStopping => &[RunJob(DEV), Wait(5_000), Sleep(DEV), Wait(1_000), Wake(DEV), SETTLE],
            Case::ResultDuringOutage => &[RunJob(DEV), Wait(5_000), Sleep(DEV), Wait(3_000), Outage(60_000), SETTLE],
            Case::RestoreAfterExpiry => {
                &[Backup, leave, SETTLE, LongOutage, SETTLE, Restore, TakeOver, SETTLE, LongOutage, SETTLE]
            }
            Case::LoadedImages => &[
                LoadImage(DEV),
                Create(NEIGHBOR),
                LoadImage(NEIGHBOR),
                Sleep(DEV),
                SETTLE,
                Crash(20),
                Wake(DEV),
                Wait(60_000),
                ExpectLoadedImage(DEV),
                Copy,
                SETTLE,
                ExpectLoadedImage(COPY),
                Backup,
                LoadImage(DEV),
                Scale(DEV, 2),
                SETTLE,
                Restore,
                TakeOver,
                SETTLE,
                Scale(DEV, 3),
                Scale(NEIGHBOR, 2),
                SETTLE,
                ExpectLoadedImage(NEIGHBOR),
            ],
            Case::Undelete => &[Delete(DEV), SETTLE, Undelete(DEV), Wait(400_000), Expect(DEV, first)],
            Case::DeleteBeforeTakeover => &[Backup, Restore, SETTLE, Delete(DEV), SETTLE, TakeOver, SETTLE],
            Case::RemovalWhileDeleted => &[
                Admit(DEV),
                SETTLE,
                ExpectMember(DEV),
                Delete(DEV),
                Remove(DEV, Removal::FromTeam),
                SETTLE,
                Undelete(DEV),
                SETTLE,
            ],
        };
        Script { seed: 1, has_faults: false, steps: [&[Create(DEV), Wait(10_000)], steps].concat() }
    }
}
