//! The options of the etcd backend, and the errors of opening it.

use std::path::PathBuf;
use std::time::Duration;

use crate::{DecryptError, HistoryLimits, Keyring, Revision, Tenant};

/// Options for [`crate::Etcd::open`].
#[derive(Clone, Debug)]
pub struct EtcdOptions {
    /// Client URLs of the members. The store uses one at a time, starting with the first.
    pub endpoints: Vec<String>,
    /// The CAs that sign etcd's serving certificates. Required for `https` endpoints.
    pub ca_file: Option<PathBuf>,
    /// The client certificate. Like the other files, it is read again for each connection.
    pub cert_file: Option<PathBuf>,
    /// The key of the client certificate.
    pub key_file: Option<PathBuf>,
    /// The start of all keys of this store.
    pub prefix: String,
    /// Whether opening the store creates it if the prefix is empty.
    pub create: bool,
    /// The keys that encrypt Secrets.
    pub keyring: Option<Keyring>,
    /// Whether opening the store rewrites the values that are not encrypted with the keyring's current key.
    pub reencrypt: bool,
    /// All later writes get a revision above this one.
    pub start_after: Revision,
    pub history: HistoryLimits,
    /// How often to compact etcd, and therefore how much history it keeps. Compaction affects all of etcd's prefixes.
    pub compaction_interval: Option<Duration>,
    /// The history that an early compaction keeps. A server that is disconnected for longer loads all objects again.
    pub min_history: Duration,
    /// How long opening the store waits for etcd to become reachable.
    pub open_timeout: Duration,
    /// How long each request to etcd may take.
    pub request_timeout: Duration,
    /// How long the locks of an unresponsive server remain held. etcd rounds it up to about two seconds.
    pub lock_ttl: Duration,
    /// If set, the store is opened for a transfer, and keeps few bodies in memory beyond those of the tenants that this
    /// function selects. The other objects can be written, but only [`crate::Etcd::records`] can read them.
    pub resident_tenants: Option<fn(&Tenant) -> bool>,
}

impl EtcdOptions {
    /// The default of [`EtcdOptions::prefix`].
    pub const DEFAULT_PREFIX: &str = "/allotment";

    /// The default of [`EtcdOptions::compaction_interval`], which is also kube-apiserver's.
    pub(crate) const DEFAULT_COMPACTION_INTERVAL: Duration = Duration::from_secs(300);

    /// Returns the default options for `endpoints`.
    pub fn new(endpoints: Vec<String>) -> Self {
        EtcdOptions {
            endpoints,
            ca_file: None,
            cert_file: None,
            key_file: None,
            prefix: Self::DEFAULT_PREFIX.to_owned(),
            create: true,
            keyring: None,
            reencrypt: true,
            start_after: Revision(0),
            history: HistoryLimits::default(),
            compaction_interval: Some(Self::DEFAULT_COMPACTION_INTERVAL),
            min_history: Duration::from_secs(20),
            open_timeout: Duration::from_secs(20),
            // Longer than an election, and than etcd's own timeout of 7 seconds.
            request_timeout: Duration::from_secs(10),
            lock_ttl: Duration::from_secs(10),
            resident_tenants: None,
        }
    }

    pub(super) fn is_transfer(&self) -> bool {
        self.resident_tenants.is_some()
    }
}

/// An error connecting to etcd or loading its data.
#[derive(Clone, Debug, thiserror::Error)]
pub enum EtcdError {
    /// An option, or a file that it names, is invalid.
    #[error("{0}")]
    Options(String),
    /// The member did not respond, or it rejected a request.
    #[error("cannot use etcd at {endpoint}: {cause}; check that it runs and that it accepts the client certificate")]
    Unreachable { endpoint: String, cause: String },
    /// The member's certificate is not trusted, or it does not speak TLS.
    #[error("the TLS handshake with etcd at {endpoint} failed: {cause}; check the URL and --etcd-cafile")]
    Tls { endpoint: String, cause: String },
    /// The member's progress notifications can overtake events, which would make reads stale.
    #[error("etcd at {endpoint} has version {version}; upgrade it to 3.4.31, 3.5.13, 3.6 or later")]
    Version { endpoint: String, version: String },
    /// The prefix has no keys, and [`EtcdOptions::create`] is off.
    #[error("the etcd prefix {prefix} is empty; check --etcd-servers and --etcd-prefix")]
    Empty { prefix: String },
    /// The prefix has keys, but no store.
    #[error("the etcd prefix {prefix} contains data of another program; choose another --etcd-prefix")]
    Foreign { prefix: String },
    /// The store has a format that this version does not know.
    #[error("the store under the etcd prefix {prefix} has format {format}; use the newer version that wrote it")]
    NewerFormat { prefix: String, format: u32 },
    /// The store that this server loaded is no longer in etcd.
    #[error("the store under the etcd prefix {prefix} was deleted or replaced; restore etcd, or restart this server")]
    Replaced { prefix: String },
    /// A value cannot be decrypted.
    #[error("cannot read the etcd key {key}: {cause}")]
    Decrypt { key: String, cause: DecryptError },
    /// A value cannot be decoded.
    #[error("the value of the etcd key {key} is damaged; delete the key or restore etcd")]
    Damaged { key: String },
}
