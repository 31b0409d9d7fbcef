//! Keeps the ProviderConfig of a host while it has Clusters or the data of snapshots, which only it leads to. Also opens
//! an owner's host to tenants once another person has access.

use std::sync::Arc;

use allotment_api::hosts::{HostConfig, STOP_PODS};
use allotment_api::reasons::{EventReason, HostReason};
use allotment_core::dependents::blocked_message;
use allotment_core::metadata::{has_finalizer, is_forced};
use allotment_framework::{Env, Next, ObjectKey, Operation, Reconcile, ReconcileError, emit, emit_warning, new_event};
use allotment_macros::async_impl;
use kube::{Client, Resource as _, ResourceExt as _};

use super::cache::{RequestsCache, State};
use crate::area::{Controllers, Executor, Registry};

/// Only a host with Clusters has it, so an empty host can be deleted while no controller runs.
const FINALIZER: &str = "allotment.dev/host-in-use";

struct HostProtection {
    client: Client,
    executor: Executor<State>,
    cache: Arc<RequestsCache>,
    env: Env,
}

/// Adds the hosts to the requests area.
pub(crate) fn register(registry: &mut Registry) {
    let Some(cache) = registry.cache::<State>() else { return };
    // During an upgrade, a standby must become ready before a new leader installs this CRD.
    let Some(env) = registry.env.clone() else { return registry.watch_optional::<HostConfig, _>(&cache) };
    registry.watch::<HostConfig, _>(&cache);
    let client = registry.client.clone();
    let executor = Executor::new(client.clone(), "allot-host-protection", cache.clone());
    registry.controller(&cache, &cache.queues.hosts, HostProtection { client, executor, cache: cache.clone(), env });
}

impl Controllers {
    /// Records that people can sign in at an OIDC issuer, so that no host serves only its owner.
    pub fn trust_issuer(&self) {
        let Some(cache) = self.cache::<State>() else { return };
        cache.write().index.trust_issuer();
        cache.read().enqueue_owner_only_hosts(&cache.queues);
    }
}

impl HostProtection {
    /// Makes a host that serves only its owner serve tenants, if another person has access. An Event says why.
    async fn open_if_needed(&self, host: &mut HostConfig) -> Result<(), ReconcileError> {
        if !host.spec.serves_only_owner() {
            return Ok(());
        }
        let cause = self.cache.read().index.find_other_access(&host.name_any());
        let Some(cause) = cause else { return Ok(()) };
        let message =
            format!("the host now serves tenants, with only the freedoms in spec.owner.keep, because {cause}");
        // The Event comes first, because nothing would repeat it after the write.
        let event = new_event(self.env.now(), host.object_ref(&()), "Warning", HostReason::ServesTenants, &message);
        emit(&self.client, &event).await?;
        host.spec.owner.get_or_insert_default().serves_tenants = true;
        Ok(())
    }
}

#[async_impl]
impl Reconcile for HostProtection {
    fn name(&self) -> &'static str {
        "host-protection"
    }

    async fn reconcile(&self, key: &ObjectKey) -> Result<Next, ReconcileError> {
        let Some(host) = self.cache.read().hosts.get(key).cloned() else { return Ok(Next::Change) };
        let is_used = {
            let state = &self.cache.read().index;
            state.clusters_of_host(&key.name).next().is_some() || state.snapshots_on_host(&key.name).next().is_some()
        };
        let is_terminating = host.metadata.deletion_timestamp.is_some();
        let is_forced = is_forced(&host.metadata);
        if is_used && is_terminating {
            let (reason, message) = match is_forced {
                true => (EventReason::DeletedByForce, "its clusters' Pods and volumes stay on the host".to_owned()),
                false => (EventReason::DeletionBlocked, blocked_message("what `allot delete host` lists")),
            };
            emit_warning(&self.client, &self.env, &*host, reason, &message).await?;
        }
        let mut desired = HostConfig::clone(&host);
        match (has_finalizer(&host.metadata, FINALIZER), is_used && !is_forced) {
            (true, false) => desired.finalizers_mut().retain(|name| name != FINALIZER),
            (false, true) if !is_terminating => desired.finalizers_mut().push(FINALIZER.to_owned()),
            _ => {}
        }
        self.open_if_needed(&mut desired).await?;
        // The owner has accepted one withdrawal. A later one can stop other Pods.
        if !desired.spec.serves_only_owner()
            && let Some(annotations) = &mut desired.metadata.annotations
        {
            annotations.remove(STOP_PODS);
        }
        if let Some(update) = Operation::update(&*host, &desired)? {
            self.executor.write::<HostConfig>(key, &update).await?;
        }
        Ok(Next::Change)
    }
}
