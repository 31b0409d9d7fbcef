//! Copies the ConfigMaps and Secrets that Pods and Ingresses use, and deletes the copies afterwards.

use std::time::Duration;

use allotment_workloads::{Fields as _, Kind};

use super::{Result, Scope, Work};
use crate::names::Source;
use crate::translate::objects;
use crate::translate::pod::References;

/// The time for which an unused copy stays, because the next Pod of a rollout usually needs it.
const UNUSED_DELAY: Duration = Duration::from_secs(10);

impl Scope<'_> {
    /// Records the objects that a Pod or an Ingress refers to.
    pub(super) fn set_uses(&self, user: &Source, used: &[Source]) {
        let released = self.state.memory().set_uses(user, used);
        for source in released.into_iter().filter(is_data) {
            self.syncer.queue.add_after(Work::Object(source).key(&self.cluster.namespace), UNUSED_DELAY);
        }
    }

    /// Copies those of `used` that are ConfigMaps or Secrets.
    pub(super) async fn ensure_data(&self, used: &[Source]) -> Result<()> {
        for source in used.iter().filter(|source| is_data(source)) {
            self.sync_data(source).await?;
        }
        Ok(())
    }

    pub(super) async fn sync_data(&self, source: &Source) -> Result<()> {
        let _copying = self.state.copying.lock().await;
        let (is_used, copied) = {
            let memory = self.state.memory();
            (memory.is_used(source), memory.copies.get(source).cloned())
        };
        let is_used = is_used || (copied.is_some() && self.has_user(source).await?);
        match self.read(source).await?.filter(|_| is_used) {
            Some(object) => {
                let version = Some(object.text("metadata.resourceVersion").to_owned());
                if copied.as_ref() != Some(&version) {
                    self.prepare().await?;
                    self.state.memory().copies.insert(source.clone(), None);
                    self.host.ensure(source.kind, objects::data(self.cluster, source.kind, &object)).await?;
                    self.state.memory().copies.insert(source.clone(), version);
                }
            }
            None if copied.is_some() => {
                if let Some(copy) = self.host.fetch(source.kind, &source.host_name()).await? {
                    self.host.delete(source.kind, &copy).await?;
                }
                self.state.memory().copies.remove(source);
            }
            None => {}
        }
        Ok(())
    }

    /// Searches the store for a user, because the syncer may not have seen every Pod since it started.
    async fn has_user(&self, source: &Source) -> Result<bool> {
        let namespace = Some(source.namespace.as_str());
        let (pods, ingresses) = (self.list(Kind::Pod, namespace).await?, self.list(Kind::Ingress, namespace).await?);
        Ok(pods.iter().any(|pod| References::of(pod).sources.contains(source))
            || ingresses.iter().any(|ingress| objects::ingress(self.cluster, ingress, "").1.contains(source)))
    }
}

fn is_data(source: &Source) -> bool {
    matches!(source.kind, Kind::ConfigMap | Kind::Secret)
}
