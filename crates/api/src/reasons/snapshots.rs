//! Reasons of ClusterSnapshots.

string_enums! {
    /// Reasons for the `Ready` condition and the Events of a ClusterSnapshot.
    SnapshotReason {
        /// The snapshot is stored, and new clusters can be copied from it.
        Taken,
        /// The source is not being served, or the store is unavailable. The platform retries.
        Pending,
        /// The snapshot was not taken, and the platform does not retry. Remove the cause, then create it again.
        Failed,
        /// The snapshot was taken, but the store cannot supply it. Restore a backup, or create it again.
        DataLost,
        /// The snapshot is being deleted, and waits briefly for the copies that are being created.
        Deleting,
        /// The source's Pods are stopping, or the content of its claims is being copied. The message has the progress.
        TakingVolumes,
        /// The snapshot waits for its file. Run `allot create snapshot --from-file`.
        AwaitingFile,
    }
}
