//! Reasons of ClusterRequests that expire.

string_enums! {
    /// Reasons for the Events of a ClusterRequest with `spec.lifetime`.
    LifetimeReason {
        /// The lifetime ends soon. To keep the cluster, run `allot extend cluster`.
        ExpiringSoon,
        /// The lifetime has ended, and the platform deletes the request and its access.
        LifetimeEnded,
    }
}
