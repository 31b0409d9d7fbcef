//! Reasons of ClusterSnapshots and of the requests for their copies.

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

    /// Further reasons in a ClusterRequest for a copy of a ClusterSnapshot.
    CopyReason {
        /// Denied: the ClusterSnapshot does not exist. List the snapshots with `allot get snapshots`.
        SnapshotNotFound,
        /// Denied: the ClusterSnapshot is unfinished, failed, lost or being deleted. The message says which.
        SnapshotNotReady,
        /// Denied: admission has not checked that the request's author may use the ClusterSnapshot. Recreate the request.
        SnapshotNotAllowed,
        /// Denied: the request asks for another Kubernetes version than the snapshot's. Omit the version.
        SnapshotVersionMismatch,
        /// Denied: the request and its Purposes name different snapshots. Remove one of them.
        ConflictingSnapshots,
        /// In the `Ready` condition: the provider could not copy the snapshot. Remove the cause, then recreate the request.
        CopyFailed,
    }
}
