//! An etcd prefix as the source or target of a transfer.
//!
//! The marker is the only object of a storage tenant. A transfer holds [`LOCK`] exclusively, and proceeds only if
//! no server is present. A server checks the marker under that lock when it starts. It also keeps checking, because it
//! may have been paused for so long that it counted as absent.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use allotment_core::instance::Instance;
use allotment_landscape::has_pending_objects;
use allotment_machinery::json;
use allotment_machinery::object::Encoded;
use allotment_store::{Etcd, EtcdOptions, Expect, Key, LockGuard, LockMode, Resource, Store, Template, Tenant, Write};
use allotment_system::data_dir::marker::Marker;
use allotment_system::exit::{Code, Failure};
use anyhow::Context as _;
use async_trait::async_trait;
use futures::future::LocalBoxFuture;

use super::{Content, Location, PlatformData, Side, cannot_write, is_internal, no_platform, restored, taken};
use crate::etcd::open_etcd;
use crate::shared_identity::SharedIdentity;

const TENANT: &str = "_transfer";
const LOCK: &str = "transfer";
/// How often a server renews its presence and checks the marker.
const CHECK_INTERVAL: Duration = Duration::from_secs(2);
/// How a server refers to its own store.
const OWN_STORE: &str = "the store in etcd";

/// An etcd prefix, which may be empty.
pub struct EtcdLocation {
    options: EtcdOptions,
    store: Etcd,
    lock: Option<LockGuard>,
}

/// Fails if a server must not start on `store`. Waits for a running transfer.
pub(crate) async fn check_servable(store: &dyn Store) -> Result<(), Failure> {
    let _lock = match store.lock(LOCK, LockMode::Shared).await {
        // A server must be able to start on a full etcd, and a transfer cannot use one.
        Err(error) if error.is_disk_full() => None,
        locked => Some(locked.context("cannot check whether a restore or a migration is running")?),
    };
    read_marker(store).await?.map_or(Ok(()), |marker| Err(marker.failure(&OWN_STORE)))
}

/// Keeps a server present in `store`, and returns if the store is marked nevertheless.
pub(crate) async fn wait_until_marked(store: &Etcd) {
    loop {
        tokio::time::sleep(CHECK_INTERVAL).await;
        // The engine logs its failures, and the next round tries again.
        let _ = store.announce().await;
        if let Ok(Some(marker)) = read_marker(store).await {
            tracing::error!("{}", marker.failure(&OWN_STORE).error);
            return;
        }
    }
}

impl EtcdLocation {
    /// Connects to one side of a transfer. Only a target is initialized if it is empty.
    pub fn connect(options: Option<EtcdOptions>, side: Side) -> LocalBoxFuture<'static, Result<Self, Failure>> {
        Box::pin(async move {
            let mut options = options.context("pass --etcd-servers")?;
            options.create = side == Side::Target;
            // Maintenance is the servers' job. They may not have this key file yet.
            (options.reencrypt, options.compaction_interval) = (false, None);
            options.resident_tenants = Some(is_internal);
            Ok(EtcdLocation { store: open_etcd(options.clone()).await?, options, lock: None })
        })
    }

    /// Keeps servers and other transfers out. Fails if a server is present.
    async fn exclude_others(&mut self) -> Result<(), Failure> {
        if self.lock.is_none() {
            self.lock = Some(self.store.lock(LOCK, LockMode::Exclusive).await?);
        }
        if self.store.other_servers().await? == 0 {
            return Ok(());
        }
        let ttl = self.options.lock_ttl.as_secs();
        let message = format!("{self} is in use. Stop all servers first, and wait {ttl}s if one was killed.");
        Err(Failure::new(Code::DataDirInUse, message))
    }

    async fn set_marker(&self, marker: &Marker) -> anyhow::Result<()> {
        let template = Arc::new(Template { id: "empty".to_owned(), entries: Vec::new() });
        self.store.commit(Write::Instantiate { tenant: marker_key().tenant, template }).await?;
        let object = serde_json::json!({"metadata": {"uid": marker.transfer_id}, "spec": marker});
        let object = json::parse(&serde_json::to_vec(&object)?).ok();
        let body = object.as_ref().and_then(json::Value::as_object).and_then(Encoded::of).context("invalid marker")?;
        let current = self.store.get(&marker_key()).await?;
        let expect = current.map_or(Expect::Absent, |entry| Expect::Revision(entry.revision));
        self.store.commit(Write::Put { key: marker_key(), expect, body }).await?;
        Ok(())
    }

    async fn replace_data(&self, data: PlatformData) -> anyhow::Result<()> {
        // A base sorts before its copies, and can be dropped only after them.
        for tenant in self.store.tenants().await?.into_iter().rev().filter(|tenant| tenant.as_str() != TENANT) {
            self.store.commit(Write::DropTenant { tenant }).await?;
        }
        data.objects.import_into(&self.store).await?;
        data.identity.save(&self.store).await
    }
}

impl fmt::Display for EtcdLocation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "etcd prefix {} at {}", self.options.prefix, self.options.endpoints.join(","))
    }
}

#[async_trait(?Send)]
impl Location for EtcdLocation {
    async fn content(&self) -> Result<Content, Failure> {
        if let Some(marker) = read_marker(&self.store).await? {
            return Ok(Content::Marked(marker));
        }
        let is_empty =
            self.store.tenants().await?.iter().all(is_internal) && SharedIdentity::load(&self.store).await?.is_none();
        Ok(if is_empty { Content::Empty } else { Content::Platform })
    }

    async fn read(&self) -> Result<PlatformData, Failure> {
        let (revision, objects) = self.store.records().await?;
        match self.content().await? {
            Content::Platform => {
                let identity = SharedIdentity::load(&self.store).await?.context("the platform's keys are missing")?;
                // A restored store can be migrated before its first start.
                let objects = objects.without_tenants(|it| is_internal(it) && it.as_str() != restored::TENANT);
                let has_api_objects = has_pending_objects(&self.store).await?;
                Ok(PlatformData { objects, revision, identity, has_api_objects })
            }
            Content::Marked(marker) => Err(marker.failure(self)),
            Content::Empty => Err(no_platform(self)),
        }
    }

    async fn read_exclusively(&mut self) -> Result<PlatformData, Failure> {
        self.exclude_others().await?;
        self.read().await
    }

    async fn import(&mut self, data: PlatformData, marker: &Marker) -> Result<(), Failure> {
        self.exclude_others().await?;
        // A server may have created a platform since the caller looked.
        if self.content().await? == Content::Platform {
            return Err(taken(self));
        }
        // The prefix can be the source of a migration under an earlier release.
        self.store.raise_format().await?;
        self.set_marker(marker).await.with_context(|| cannot_write(self))?;
        // Only opening a store can raise its revisions.
        self.close().await;
        self.options.start_after = data.import_revision();
        self.store = open_etcd(self.options.clone()).await?;
        self.exclude_others().await?;
        if read_marker(&self.store).await?.as_ref() != Some(marker) {
            return Err(taken(self));
        }
        Ok(self.replace_data(data).await.with_context(|| cannot_write(self))?)
    }

    async fn discard(&mut self, marker: &Marker) -> Result<(), Failure> {
        self.retire(marker).await
    }

    async fn activate(&mut self) -> Result<(), Failure> {
        let removal = Write::DropTenant { tenant: marker_key().tenant };
        self.store.commit(removal).await.with_context(|| cannot_write(self))?;
        Ok(())
    }

    async fn retire(&mut self, marker: &Marker) -> Result<(), Failure> {
        // A server that resumed from a pause during the copy may have accepted writes that the copy lacks.
        self.exclude_others().await?;
        Ok(self.set_marker(marker).await.with_context(|| cannot_write(self))?)
    }

    async fn mark_restored(&mut self, instance: &Instance) -> Result<(), Failure> {
        self.exclude_others().await?;
        Ok(restored::mark(&self.store, instance).await.with_context(|| cannot_write(self))?)
    }

    async fn close(&mut self) {
        self.lock = None;
        self.store.close().await;
    }
}

fn marker_key() -> Key {
    let resource = Resource::new("transfers", "");
    Key { tenant: Tenant::logical(TENANT), resource, namespace: "".into(), name: "marker".into() }
}

async fn read_marker(store: &dyn Store) -> anyhow::Result<Option<Marker>> {
    let Some(entry) = store.get(&marker_key()).await? else { return Ok(None) };
    let object: serde_json::Value = serde_json::from_slice(&entry.body())?;
    Ok(Some(serde_json::from_value(object["spec"].clone())?))
}
