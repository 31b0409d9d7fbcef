//! Injected bugs of the syncer. Each alters its requests to the host.

use http::{Method, Request};
use kube::client::Body;

/// A bug that the simulation can inject into the syncer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SyncerBug {
    /// A host Pod that needs an update is deleted instead.
    PodReplaced,
    /// Secrets on the host are never deleted.
    SecretKept,
    /// Updates of the claims on the host are not sent, so they get no dates.
    VolumeHistoryLost,
    /// A claim on the host is deleted instead of read. Outside a transfer, the syncer reads that of a deleted claim.
    HeldClaimDeleted,
    /// Updates of the NetworkPolicies on the host are not sent.
    PolicyKept,
}

impl SyncerBug {
    /// All bugs, except those that need the scenario of the life cycle.
    pub const ALL: [SyncerBug; 2] = [SyncerBug::PodReplaced, SyncerBug::SecretKept];

    pub(super) fn alter(self, request: &mut Request<Body>) {
        let (resource, intended, sent) = match self {
            SyncerBug::PodReplaced => ("/pods/", Method::PUT, Method::DELETE),
            SyncerBug::SecretKept => ("/secrets/", Method::DELETE, Method::GET),
            SyncerBug::VolumeHistoryLost => ("/persistentvolumeclaims/", Method::PUT, Method::GET),
            SyncerBug::HeldClaimDeleted => ("/persistentvolumeclaims/", Method::GET, Method::DELETE),
            SyncerBug::PolicyKept => ("/networkpolicies/", Method::PUT, Method::GET),
        };
        if request.method() == intended && request.uri().path().contains(resource) {
            *request.method_mut() = sent;
            *request.body_mut() = Body::empty();
        }
    }
}
