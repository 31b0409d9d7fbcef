//! One replica's view of the instance that it belongs to.

use std::fmt;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use allotment_core::instance::Instance;
use allotment_framework::Env;
use jiff::Timestamp;
use kube::Client;
use kube::api::ObjectMeta;
use tokio::sync::Mutex;
use tokio::time::{Instant, timeout};

use super::record::{create_instance, read_instance};

/// The record is read on demand, because the controllers may lack the permission to watch ConfigMaps.
pub const REFRESH_INTERVAL: Duration = Duration::from_secs(1);

/// The instance that this process belongs to. The default is for controllers without a landscape, and permits everything.
#[derive(Clone, Default)]
pub struct CurrentInstance(pub(super) Option<Arc<Shared>>);

pub(super) struct Shared {
    /// The ID that all instances of the platform have in common.
    pub(super) platform_id: String,
    pub(super) env: Env,
    platform: OnceLock<Client>,
    restored: OnceLock<Instance>,
    last_read: Mutex<Option<(Instance, Instant)>>,
}

impl fmt::Debug for CurrentInstance {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("CurrentInstance").finish_non_exhaustive()
    }
}

impl CurrentInstance {
    /// Creates the view. Every check fails until it has a client.
    pub fn new(platform_id: String, env: Env) -> Self {
        let (platform, restored, last_read) = Default::default();
        CurrentInstance(Some(Arc::new(Shared { platform_id, env, platform, restored, last_read })))
    }

    /// Sets the client for the platform API. Only the first call has an effect.
    pub fn set_client(&self, platform: &Client) {
        if let Some(shared) = &self.0 {
            shared.platform.get_or_init(|| platform.clone());
        }
    }

    /// Makes a standby on a restored store act as `instance`, even before a leader has recorded it.
    pub fn set_restored(&self, instance: Instance) {
        if let Some(shared) = &self.0 {
            shared.restored.get_or_init(|| instance);
        }
    }

    /// Returns whether an object comes from a backup, and what it refers to must stay unchanged for now.
    pub(crate) async fn awaits_takeover(&self, object: &ObjectMeta) -> kube::Result<bool> {
        let Some(shared) = &self.0 else { return Ok(false) };
        Ok(shared.read().await?.awaits_takeover(created(object), shared.env.now()))
    }

    /// See [`Instance::in_doubt_until`].
    pub(crate) async fn in_doubt_until(&self, object: &ObjectMeta) -> kube::Result<Option<Timestamp>> {
        let Some(shared) = &self.0 else { return Ok(None) };
        Ok(shared.read().await?.in_doubt_until(created(object), shared.env.now()))
    }
}

impl Shared {
    /// Returns the instance, and gives it an ID if it has none.
    pub(super) async fn ensure(&self) -> kube::Result<Instance> {
        let mut instance = self.read().await?;
        if instance.id.is_empty() {
            instance.id = self.env.entropy.uid();
            instance = create_instance(self.client()?, &instance).await?;
            *self.last_read.lock().await = Some((instance.clone(), Instant::now()));
        }
        Ok(instance)
    }

    pub(super) async fn read(&self) -> kube::Result<Instance> {
        let mut last_read = self.last_read.lock().await;
        let stored = match &*last_read {
            Some((known, at)) if at.elapsed() < REFRESH_INTERVAL => return Ok(known.clone()),
            // Virtual clusters keep working while an external API server is unavailable.
            Some((known, _)) => match timeout(REFRESH_INTERVAL, read_instance(self.client()?)).await {
                Ok(Ok(stored)) => stored,
                _ => known.clone(),
            },
            None => read_instance(self.client()?).await?,
        };
        let instance = self.restored.get().filter(|restored| restored.id != stored.id).cloned().unwrap_or(stored);
        *last_read = Some((instance.clone(), Instant::now()));
        Ok(instance)
    }

    fn client(&self) -> kube::Result<&Client> {
        self.platform.get().ok_or_else(|| kube::Error::Service("the platform is still starting".into()))
    }
}

pub(super) fn created(object: &ObjectMeta) -> Timestamp {
    object.creation_timestamp.as_ref().map_or(Timestamp::MIN, |time| time.0)
}
