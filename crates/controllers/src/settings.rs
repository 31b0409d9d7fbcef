//! Settings of the requests and catalog areas.

use std::time::Duration;

/// Controller settings.
#[derive(Clone, Debug)]
pub struct Settings {
    /// The lifetime to request for AccessRequest tokens.
    pub access_token_lifetime: Duration,
    /// How long a Cluster can take to provision before its requests are scheduled elsewhere.
    pub provisioning_deadline: Duration,
    /// Whether to ignore CloudProfiles, private profiles and Shoots.
    pub without_catalog: bool,
}
