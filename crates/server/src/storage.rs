//! The choice between the embedded store and etcd, and what a replica needs to join a platform in etcd.

use std::fs::File;
use std::net::SocketAddr;
use std::sync::Arc;

use allotment_controllers::providers::kind::Programs;
use allotment_landscape::API_OBJECTS_TENANT;
use allotment_pki::{CertificateAuthority, KeySource as _, RandomKeys};
use allotment_processes::programs::{MachinePrograms, RefusedPrograms};
use allotment_store::{Embedded, Etcd, Store};
use allotment_system::data_dir::{CA_LIFETIME_SECS, DataDir, Identity, unusable};
use allotment_system::exit::{Code, Failure};
use allotment_system::lock_file::try_lock;
use allotment_system::net::Listener;
use anyhow::Context as _;
use tracing::{info, warn};

use crate::env::system_env;
use crate::listen::{self, PortConflict};
use crate::shared_identity::SharedIdentity;
use crate::transfer;

/// The file that marks the data directory of a replica on etcd. The running replica locks it.
const ETCD_MARKER: &str = "etcd";
/// Maximum number of earlier URLs that stay valid.
const MAX_FORMER_URLS: usize = 16;

/// An open store.
#[derive(Clone)]
pub(crate) enum Storage {
    Embedded(Embedded),
    Etcd { store: Etcd, _dir_lock: Arc<File> },
}

/// The resources with which a server starts.
pub(crate) struct Claimed {
    pub(crate) listener: Listener,
    pub(crate) storage: Storage,
    pub(crate) identity: Identity,
    /// The `https://HOST[:PORT]` in issued kubeconfigs.
    pub(crate) url: String,
    /// The earlier values of `url`, newest first.
    pub(crate) former_urls: Vec<String>,
}

impl Storage {
    pub(crate) fn store(&self) -> Arc<dyn Store> {
        match self {
            Storage::Embedded(store) => Arc::new(store.clone()),
            Storage::Etcd { store, .. } => Arc::new(store.clone()),
        }
    }

    pub(crate) fn is_shared(&self) -> bool {
        matches!(self, Storage::Etcd { .. })
    }

    /// Returns the launcher for the provider `kind`, whose clusters exist on one machine.
    pub(crate) fn programs(&self) -> Arc<dyn Programs> {
        if self.is_shared() { Arc::new(RefusedPrograms) } else { Arc::new(MachinePrograms) }
    }

    /// Waits until the store has stopped for good. The etcd engine always reconnects, but a migration ends its use.
    pub(crate) async fn ended(&self) {
        match self {
            Storage::Embedded(store) => store.ended().await,
            Storage::Etcd { store, .. } => transfer::wait_until_marked(store).await,
        }
    }

    pub(crate) async fn close(&self) {
        match self {
            Storage::Embedded(store) => store.close().await,
            Storage::Etcd { store, .. } => store.close().await,
        }
    }
}

impl Claimed {
    /// Uses an embedded store, and creates the platform's keys unless they are `existing`.
    pub(crate) fn embedded(
        dir: &DataDir,
        (listener, store): (Listener, Embedded),
        existing: Option<Identity>,
        url: Option<String>,
    ) -> Result<Self, Failure> {
        let own_url = format!("https://{}", listener.address);
        let current = url.clone().unwrap_or_else(|| own_url.clone());
        let mut former_urls = dir.former_urls()?;
        let has_used_address = existing.is_some() && !listener.address.ip().is_unspecified();
        if let Some(previous) = dir.url()?.or(has_used_address.then_some(own_url)) {
            former_urls = urls_before(&current, previous, former_urls);
        }

        let identity = existing.map_or_else(|| dir.new_identity(&RandomKeys, system_env().now().as_second()), Ok)?;
        // The server must start on a full disk.
        if let Err(failure) = dir.set_former_urls(&former_urls).and_then(|()| dir.set_url(url.as_deref())) {
            warn!(error = %format!("{:#}", failure.error), "failed to record --url");
        }
        Ok(Claimed { listener, storage: Storage::Embedded(store), identity, url: current, former_urls })
    }

    /// Joins the platform in etcd, or creates it. `platform` identifies the external API server, if there is one.
    pub(crate) async fn etcd(
        dir: &DataDir,
        store: Etcd,
        listen: Option<SocketAddr>,
        url: Option<String>,
        platform: Option<&str>,
    ) -> Result<Self, Failure> {
        let claim = async {
            transfer::check_servable(&store).await?;
            let dir_lock = claim_for_etcd(dir)?;
            let listener = listen::rebind(listen, dir.address()?, PortConflict::PickAnother).await?;
            let SharedIdentity { identity, url, former_urls, .. } =
                join(&store, listener.address, url, platform).await?;
            let storage = Storage::Etcd { store: store.clone(), _dir_lock: Arc::new(dir_lock) };
            Ok::<_, Failure>(Claimed { listener, storage, identity, url, former_urls })
        };
        let claimed = claim.await;
        if claimed.is_err() {
            // Otherwise this server would count as present until its session expires.
            store.close().await;
        }
        claimed
    }
}

/// Loads the store's identity or creates it. A `url` replaces the stored one, which defaults to the first `address`.
async fn join(
    store: &dyn Store,
    address: SocketAddr,
    url: Option<String>,
    platform: Option<&str>,
) -> Result<SharedIdentity, Failure> {
    // List first. Another replica stores its identity before any cluster.
    let tenants = store.tenants().await.context("cannot list the stored clusters")?;
    let mut stored = match SharedIdentity::load(store).await? {
        Some(stored) => stored,
        None if tenants.iter().any(|tenant| !tenant.as_str().starts_with('_')) => {
            let message = "etcd holds objects but not the keys of a platform; select another --etcd-prefix";
            return Err(Failure::new(Code::DataDirForeign, message));
        }
        None if url.is_none() && address.ip().is_unspecified() => {
            let message =
                format!("--listen: cannot advertise the wildcard address {address} to clients; also pass --url");
            return Err(Failure::new(Code::Usage, message));
        }
        None => {
            // With a mistyped prefix, this is the only sign that the replica has not joined the others.
            info!("creating a new platform, because etcd has none under this --etcd-prefix");
            let now = system_env().now().as_second();
            let authority = CertificateAuthority::new("allotment", RandomKeys.generate()?, now, CA_LIFETIME_SECS)?;
            let identity = Identity { authority, service_account_key: RandomKeys.generate()? };
            let url = url.clone().unwrap_or_else(|| format!("https://{address}"));
            SharedIdentity {
                identity,
                url,
                former_urls: Vec::new(),
                listen: None,
                platform: platform.map(str::to_owned),
            }
            .create(store)
            .await?
        }
    };
    // The replica checks later whether the API server is free for it.
    let is_unbound = platform.is_some() && tenants.iter().any(|tenant| tenant.as_str() == API_OBJECTS_TENANT);
    if stored.platform.as_deref() != platform && !is_unbound {
        let owner = match (&stored.platform, platform) {
            (None, _) => "`allot up`".to_owned(),
            (Some(_), None) => "`allot controllers`".to_owned(),
            (Some(uid), Some(_)) => format!("another API server (its kube-system namespace has UID {uid})"),
        };
        let message = format!("the store in etcd belongs to {owner}; select another --etcd-prefix");
        return Err(Failure::new(Code::DataDirForeign, message));
    }
    if let Some(url) = url.filter(|url| *url != stored.url) {
        warn!("the platform moves from {} to {url}; restart the other replicas", stored.url);
        stored.former_urls = urls_before(&url, stored.url, stored.former_urls);
        stored.url = url;
        stored.listen = None;
        stored.save(store).await?;
    }
    Ok(stored)
}

/// Returns the earlier URLs of a server that had `previous` at its last start, and now has `current`.
fn urls_before(current: &str, previous: String, former: Vec<String>) -> Vec<String> {
    let older = former.into_iter().filter(|url| *url != previous);
    let known = std::iter::once(previous.clone()).chain(older);
    known.filter(|url| url != current).take(MAX_FORMER_URLS).collect()
}

/// Rejects a directory that was used with the other kind of store. The server would seem to have lost its data.
pub(crate) fn check_storage(dir: &DataDir, uses_etcd: bool) -> Result<(), Failure> {
    let root = dir.root().display();
    let message = match (uses_etcd, dir.has_initialized_store()) {
        (true, true) => format!(
            "data directory {root} holds an embedded store, which --etcd-servers would ignore; select an empty \
             directory with --data-dir, and move the data with `allot store migrate` if you need it"
        ),
        (false, false) if dir.root().join(ETCD_MARKER).exists() => format!(
            "data directory {root} belongs to a replica whose data is in etcd; pass --etcd-servers, or select \
             another directory with --data-dir"
        ),
        _ => return Ok(()),
    };
    Err(Failure::new(Code::DataDirForeign, message))
}

/// Creates, marks and locks the directory of a replica on etcd.
fn claim_for_etcd(dir: &DataDir) -> Result<File, Failure> {
    dir.check_no_plain_copies()?;
    dir.create()?;
    let marker = dir.root().join(ETCD_MARKER);
    try_lock(&marker).map_err(|error| unusable("lock", &marker, &error))?.ok_or_else(|| {
        let root = dir.root().display();
        Failure::new(Code::DataDirInUse, format!("{root} is in use by another replica; give each its own --data-dir"))
    })
}

#[cfg(test)]
mod tests {
    use allotment_store::{Memory, Template, Tenant, Write};

    use super::*;

    /// Returns the URL and the CA's fingerprint.
    async fn start(
        store: &Memory,
        address: &str,
        url: Option<&str>,
        platform: Option<&str>,
    ) -> Result<(String, String), Code> {
        let joined = join(store, address.parse().unwrap(), url.map(str::to_owned), platform).await;
        let joined = joined.map_err(|failure| failure.code)?;
        Ok((joined.url, joined.identity.authority.certificate().fingerprint()))
    }

    #[tokio::test]
    async fn later_replicas_get_the_keys_and_the_latest_url() {
        let store = Memory::default();
        assert_eq!(start(&store, "0.0.0.0:1", None, None).await, Err(Code::Usage));
        let (url, ca) = start(&store, "127.0.0.1:1", None, None).await.unwrap();
        assert_eq!(url, "https://127.0.0.1:1");
        assert_eq!(start(&store, "0.0.0.0:2", None, None).await, Ok((url, ca.clone())));
        let moved = Ok(("https://allot.example".to_owned(), ca));
        assert_eq!(start(&store, "127.0.0.1:3", Some("https://allot.example"), None).await, moved);
        assert_eq!(start(&store, "127.0.0.1:1", None, None).await, moved);
        assert_eq!(SharedIdentity::load(&store).await.unwrap().unwrap().former_urls, ["https://127.0.0.1:1"]);
    }

    #[tokio::test]
    async fn rejects_the_store_of_another_server() {
        for (first, second) in [(None, Some("a")), (Some("a"), None), (Some("a"), Some("b"))] {
            let store = Memory::default();
            start(&store, "127.0.0.1:1", None, first).await.unwrap();
            assert_eq!(start(&store, "127.0.0.1:1", None, second).await, Err(Code::DataDirForeign));
        }
        let (store, template) = (Memory::default(), Arc::new(Template { id: "empty".into(), entries: Vec::new() }));
        store.commit(Write::Instantiate { tenant: Tenant::platform(), template }).await.unwrap();
        assert_eq!(start(&store, "127.0.0.1:1", None, None).await, Err(Code::DataDirForeign));
    }
}
