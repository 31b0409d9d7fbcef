//! Reasons of the updater and of fleets.

string_enums! {
    /// Reasons for the conditions of a ClusterVersion.
    UpdaterReason {
        /// Nothing needs attention.
        AsExpected,
        /// The release has not been applied completely yet.
        Applying,
        /// The payload cannot be read, has errors or selects no manifest. Run `allot release lint` on it.
        PayloadInvalid,
        /// The requested profile differs from the recorded one. Request the recorded profile.
        ProfileMismatch,
        /// The payload lacks the updater's Deployment under this profile. Add it, or pass `--external-updater`.
        UpdaterNotInPayload,
        /// Neither the cluster nor the payload has a CRD or Namespace that a manifest needs. Create it.
        PrerequisiteMissing,
        /// A request failed, or an object reported a failure. The message names the manifest.
        ApplyFailed,
        /// The pass ran out of time. The message names the objects that are not ready.
        TimedOut,
        /// The inventory cannot be decoded, or another updater has changed it.
        InventoryConflict,
        /// An update would skip the unmanaged objects in `spec.overrides`.
        ClusterVersionOverridesSet,
        /// Deleted objects still exist. Check their finalizers.
        ResourceDeletesInProgress,
        /// The payload's `previous` does not list the cluster's version. Update through a version that it lists.
        NotInPrevious,
        /// A ClusterOperator reports `Upgradeable=False`. Resolve that before an update to another minor version.
        OperatorNotUpgradeable,
        /// The updater does not implement a field. Remove it.
        FieldNotImplemented,
    }

    /// Reasons for the `ReleaseApplied` condition of a Cluster, and for its Events.
    FleetReason {
        /// The Cluster runs the release.
        UpToDate,
        /// The Cluster is getting its first release.
        Installing,
        /// The Cluster is being updated.
        Updating,
        /// The Cluster is updated in a later wave.
        WaitingForWave,
        /// The Cluster is not healthy, so the release cannot be applied yet.
        WaitingForCluster,
        /// The release could not be applied. The platform retries, and starts no further wave.
        ReleaseFailed,
        /// The release failed on another Cluster. Repair or skip that Cluster, or change the payload.
        RolloutStopped,
        /// The payload cannot be loaded, or does not have the release profile. Correct `spec.release`.
        PayloadNotUsable,
        /// The Cluster has another release profile and gets no updates. Restore the profile or replace the Cluster.
        ProfileMismatch,
        /// The annotation `release.allotment.dev/skip` excludes the Cluster from rollouts.
        Skipped,
    }
}
