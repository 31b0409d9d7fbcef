//! Creates, updates and deletes the Shoot of a Cluster.
//!
//! A record in `allot-planes` is written before the Shoot and deleted after it, so the Shoot is found even if its
//! ProviderConfig changes or is deleted.

use std::sync::Arc;

use allotment_api::gardener::{ClusterConfig, GROUP, ShootTemplate};
use allotment_api::names::CLUSTER_UID;
use allotment_api::placement::MACHINES_LABEL;
use allotment_api::reasons::ClusterConditionReason as Reason;
use allotment_api::requests::Cluster;
use allotment_core::agent::workers::{selected_source, selects_local_nodes};
use allotment_core::providers::gardener::machines::template_spec;
use allotment_core::providers::gardener::{
    Placeholders, RetryPlan, ShootReport, decide_retry, failed_operation, keep_image_versions, render_shoot,
    shoot_removal, without_workers,
};
use allotment_core::requests::{LOCAL_NODES_DENIAL, SupportedVersions, Version, is_provisioned};
use allotment_core::write::merge_diff;
use allotment_framework::{ObjectKey, Writer, emit, is_conflict, new_event, with_timeout};
use allotment_machinery::sync::IgnorePoison;
use k8s_openapi::api::core::v1::Secret;
use kube::api::{DynamicObject, ValidationDirective};
use kube::{Resource, ResourceExt};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::fault::{Fault, unusable};
use super::garden::{Address, Garden};
use super::{FIELD_MANAGER, Gardener};
use crate::contract::records;
use crate::instance::FenceError;
use crate::providers::{ClusterContext, Health, ProviderError, Removal};

/// Shoot annotation: the digest of the last update that reached the Shoot.
const LAST_UPDATE: &str = "gardener.cluster.openmcp.cloud/last-update";

#[derive(Clone, Serialize, Deserialize)]
struct Record {
    garden: Address,
    /// The template that the Shoot was created from.
    template: ShootTemplate,
    /// The Shoot as it was sent before `update`. Updates send only the difference, so they keep Gardener's own changes.
    sent: Value,
    /// The Shoot of the last update. It is recorded first, so it may never have reached the garden.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    update: Option<Value>,
}

/// A Cluster's record and what it points to.
pub(super) struct Located {
    secret: Secret,
    record: Record,
    pub(super) garden: Arc<Garden>,
    pub(super) shoot: Option<DynamicObject>,
}

impl Gardener {
    pub(super) async fn locate(&self, context: &ClusterContext) -> Result<Option<Located>, Fault> {
        let Some(secret) = with_timeout(self.secrets.get_opt(&record_name(context))).await? else { return Ok(None) };
        let record: Record =
            records::decode(&secret).ok_or_else(|| Fault::Retry(records::invalid(&secret, "not a valid record")))?;
        let garden = self.connect(&record.garden).await?;
        let shoot = garden.get(&name(context)).await.map_err(|error| garden.fault(&error))?;
        if shoot.as_ref().is_some_and(|shoot| shoot.labels().get(CLUSTER_UID) != Some(&context.uid)) {
            let name = name(context);
            let uid = &context.uid;
            let message = format!("Shoot {name} lacks the label {CLUSTER_UID}={uid}; add it, or delete the Shoot");
            return Err(Fault::Reported(Reason::Taken, message));
        }
        let shoot = match shoot {
            // Each instance has its own copy of the Shoots in the platform's API.
            Some(shoot) if !garden.is_own() => Some(self.hold(context, &garden, shoot).await?),
            shoot => shoot,
        };
        Ok(Some(Located { secret, record, garden, shoot }))
    }

    /// Fails if another instance of the platform has taken the Shoot over, and records a takeover by this one.
    async fn hold(
        &self,
        context: &ClusterContext,
        garden: &Garden,
        shoot: DynamicObject,
    ) -> Result<DynamicObject, Fault> {
        match self.instance.desired_holder(shoot.annotations()).await {
            Ok(None) => Ok(shoot),
            Ok(Some(annotations)) => {
                let patch =
                    json!({"metadata": {"resourceVersion": shoot.resource_version(), "annotations": annotations}});
                garden.patch(&shoot, patch).await.map_err(|error| garden.fault(&error))
            }
            Err(FenceError::NotHolder(cause)) => {
                // With its cached credentials, this instance would remove the holder's identities.
                self.tracked.lock().ignore_poison().remove(&context.uid);
                Err(Fault::Reported(Reason::Taken, cause.to_string()))
            }
            Err(FenceError::Request(error)) => Err(error.into()),
        }
    }

    /// Creates or updates the Shoot, and returns its health. `report` gets the problems that leave the cluster usable.
    pub(super) async fn ensure_shoot(
        &self,
        context: &ClusterContext,
        cluster: &Cluster,
        report: &mut ShootReport,
    ) -> Result<Health, Fault> {
        let located = self.locate(context).await?;
        let shoot = match &located {
            Some(located @ Located { shoot: Some(shoot), .. }) => {
                self.track(context, &located.garden, shoot);
                self.maintain(context, cluster, located, shoot, report).await?;
                json!(shoot)
            }
            // A replacement would be empty, and would hide the loss from the Cluster's users.
            _ if context.going || is_provisioned(cluster) => {
                let message = format!("Shoot {} does not exist; request a new cluster", name(context));
                return Ok(Health::Unhealthy { reason: Reason::NotServed, message });
            }
            _ => json!(self.create(context, cluster, located.as_ref().map(|located| &located.secret)).await?),
        };
        Ok(self.health(context, cluster, &shoot).await)
    }

    /// Brings an existing Shoot up to date, and reports what keeps it from that.
    async fn maintain(
        &self,
        context: &ClusterContext,
        cluster: &Cluster,
        located: &Located,
        shoot: &DynamicObject,
        report: &mut ShootReport,
    ) -> Result<(), Fault> {
        let retried = self.retry(context, &located.garden, shoot).await;
        let updated = self.update(context, cluster, located, shoot, report).await;
        for fault in [retried, updated].into_iter().filter_map(Result::err) {
            let (reason, message) = fault.into_rejection()?;
            self.warn(cluster, reason, &message).await?;
            report.problem.get_or_insert(message);
        }

        // An upgrade that fails leaves the API server available, so the Cluster's health does not show it.
        if is_provisioned(cluster)
            && let Some(message) = failed_operation(&json!(shoot))
        {
            self.warn(cluster, Reason::Failed, &message).await?;
            report.problem.get_or_insert(message);
        }
        Ok(())
    }

    /// Retries a failed Shoot when that is due. The platform's own garden never gives up.
    async fn retry(&self, context: &ClusterContext, garden: &Garden, shoot: &DynamicObject) -> Result<(), Fault> {
        if garden.is_own() {
            return Ok(());
        }
        match decide_retry(&json!(shoot), self.env.now()) {
            RetryPlan::Nothing => Ok(()),
            RetryPlan::Wait(delay) => {
                self.cache.queues.provisioning.add_after(ObjectKey::new(&context.namespace, &context.name), delay);
                Ok(())
            }
            RetryPlan::Patch(patch) => garden.patch(shoot, patch).await.map(drop).map_err(|error| garden.fault(&error)),
        }
    }

    pub(super) async fn remove_shoot(&self, context: &ClusterContext) -> Result<Removal, Fault> {
        let Some(Located { garden, shoot: Some(shoot), .. }) = self.locate(context).await? else {
            return Ok(Removal::Gone);
        };
        if shoot.metadata.deletion_timestamp.is_some() {
            self.retry(context, &garden, &shoot).await?;
            return Ok(shoot_removal(&json!(shoot)));
        }
        garden.delete(&shoot).await.map(|()| Removal::Going).map_err(|error| garden.fault(&error))
    }

    pub(super) async fn delete_record(&self, context: &ClusterContext) -> Result<(), ProviderError> {
        match with_timeout(self.secrets.get_opt(&record_name(context))).await? {
            Some(secret) => records::delete(&self.secrets, &secret).await,
            None => Ok(()),
        }
    }

    async fn create(
        &self,
        context: &ClusterContext,
        cluster: &Cluster,
        old: Option<&Secret>,
    ) -> Result<DynamicObject, Fault> {
        let config = self.cache.read().gardener_config(&context.provider, &context.profile).cloned();
        let missing = || unusable(format!("profile {} has no ProviderConfig; create it", context.profile));
        let config = config.ok_or_else(missing)?;
        let template = &config.spec.shoot_template;
        let template = if config.name_any() == context.profile { template.clone() } else { without_workers(template) };
        if selects_local_nodes(&template_spec(&template)) && !self.cache.read().may_start_local_nodes(cluster) {
            return Err(unusable(format!("profile {}: {LOCAL_NODES_DENIAL}", context.profile)));
        }
        let sent = self.render(context, cluster, &template, &self.version(context, None)?)?;
        let record = Record { garden: Address::of(&config.spec), template, sent, update: None };
        let garden = self.connect(&record.garden).await?;

        // A record of a project that the provider cannot read would keep the Cluster from being deleted.
        match garden.check_create(&record.sent, ValidationDirective::Ignore).await {
            // A Shoot that has lost its record needs a new one.
            Err(error) if !is_conflict(&error) => return Err(garden.fault(&error)),
            Ok(()) | Err(_) => {}
        }
        self.save(context, old, &record).await?;
        garden.create(&record.sent).await.map_err(|error| garden.fault(&error))
    }

    async fn update(
        &self,
        context: &ClusterContext,
        cluster: &Cluster,
        Located { secret, record, garden, .. }: &Located,
        shoot: &DynamicObject,
        report: &mut ShootReport,
    ) -> Result<(), Fault> {
        let received = last_received(shoot, &record.sent, record.update.as_ref());
        let current = received["spec"]["kubernetes"]["version"].as_str().unwrap_or_default();
        let render = |version: &str| self.render(context, cluster, &record.template, version);

        // A rejected upgrade must not hold back the other changes, so the garden checks it first.
        let check_upgrade = async {
            let version = self.version(context, Some(current))?;
            if version != current
                && let Some(patch) = update_patch(shoot, received, &render(&version)?)
            {
                garden.check_patch(shoot, patch).await.map_err(|error| garden.fault(&error))?;
            }
            Ok::<_, Fault>(version)
        };
        let version = match check_upgrade.await {
            Ok(version) => version,
            Err(fault) => {
                let (reason, message) = fault.into_rejection()?;
                self.warn(cluster, reason, &message).await?;
                report.problem = Some(message);
                report.rejected_version.clone_from(&cluster.spec.kubernetes.version);
                current.to_owned()
            }
        };

        let desired = render(&version)?;
        let Some(patch) = update_patch(shoot, received, &desired) else { return Ok(()) };
        let record = Record { sent: received.clone(), update: Some(desired), ..record.clone() };
        self.save(context, Some(secret), &record).await?;
        garden.patch(shoot, patch).await.map(drop).map_err(|error| garden.fault(&error))
    }

    fn render(
        &self,
        context: &ClusterContext,
        cluster: &Cluster,
        template: &ShootTemplate,
        version: &str,
    ) -> Result<Value, Fault> {
        let key = ObjectKey::of(&cluster.metadata);
        let config = self.cluster_config(cluster)?;
        let shoot = name(context);
        let values = Placeholders { cluster: &key, cluster_uid: &context.uid, shoot: &shoot, version };
        let mut shoot = render_shoot(template, config.as_ref().map(|config| &config.spec), &values);
        // The provider writes with its own permissions, and the requester was checked only against the profile.
        let source = shoot["spec"]["seedSelector"]["matchLabels"][MACHINES_LABEL].as_str();
        if source != selected_source(&template_spec(template)) {
            return Err(unusable(format!(
                "spec.clusterConfigRef: only the ProviderConfig may select {MACHINES_LABEL}; remove that change"
            )));
        }
        shoot["metadata"]["annotations"][records::CLUSTER] = json!(key.to_string());
        Ok(shoot)
    }

    /// Completes the Cluster's version. A Shoot keeps its `current` one while that matches.
    fn version(&self, context: &ClusterContext, current: Option<&str>) -> Result<String, Fault> {
        let requested = Version::parse(&context.version);
        let fits = |text: &&str| {
            Version::parse(text)
                .is_some_and(|it| it.is_full() && requested.as_ref().is_none_or(|wanted| wanted.matches(&it)))
        };
        if let Some(version) = current.into_iter().chain([context.version.as_str()]).find(fits) {
            return Ok(version.to_owned());
        }
        let config =
            self.cache.read().gardener_config(&context.provider, &context.profile).map(|config| config.name_any());
        let offer =
            config.and_then(|config| self.offers.lock().ignore_poison().get(&config).cloned()).unwrap_or_default();
        SupportedVersions::of(&offer.versions).choose(requested.as_ref()).map(|chosen| chosen.text).map_err(|_| {
            let message =
                format!("spec.kubernetes.version: {:?} is not offered; see the cloud profile", context.version);
            Fault::Reported(Reason::VersionNotOffered, message)
        })
    }

    fn cluster_config(&self, cluster: &Cluster) -> Result<Option<Arc<ClusterConfig>>, Fault> {
        let Some(reference) = &cluster.spec.cluster_config_ref else { return Ok(None) };
        if reference.api_group != GROUP || reference.kind != ClusterConfig::kind(&()) {
            return Err(unusable(format!("spec.clusterConfigRef: set apiGroup to {GROUP} and kind to ClusterConfig")));
        }
        let key = ObjectKey::new(cluster.namespace().unwrap_or_default(), &reference.name);
        let missing = || unusable(format!("spec.clusterConfigRef: ClusterConfig {key} does not exist; create it"));
        self.cache.read().cluster_configs.get(&key).cloned().ok_or_else(missing).map(Some)
    }

    async fn warn(&self, cluster: &Cluster, reason: Reason, message: &str) -> kube::Result<()> {
        let event = new_event(self.env.now(), cluster.object_ref(&()), "Warning", reason, message);
        with_timeout(emit(&self.gardens.platform, &event)).await
    }

    async fn connect(&self, address: &Address) -> Result<Arc<Garden>, Fault> {
        self.gardens.connect(address).await?.map_err(unusable)
    }

    async fn save(&self, context: &ClusterContext, old: Option<&Secret>, record: &Record) -> kube::Result<()> {
        let writer = Writer::new(FIELD_MANAGER);
        let data = Some(records::encode(record));
        match old {
            Some(old) => writer.update(&self.secrets, old, &Secret { data, ..old.clone() }).await.map(drop),
            None => {
                let metadata = records::metadata(record_name(context), context);
                writer.create(&self.secrets, &Secret { metadata, data, ..Secret::default() }).await.map(drop)
            }
        }
    }
}

/// Returns `update` if it has reached the Shoot, and otherwise `sent`.
fn last_received<'a>(shoot: &DynamicObject, sent: &'a Value, update: Option<&'a Value>) -> &'a Value {
    update.filter(|update| shoot.annotations().get(LAST_UPDATE) == Some(&digest(update))).unwrap_or(sent)
}

/// Returns the patch from `received` to `desired`, which also marks the Shoot as having received it.
fn update_patch(shoot: &DynamicObject, received: &Value, desired: &Value) -> Option<Value> {
    let mut patch = merge_diff(received, desired)?;
    keep_image_versions(&mut patch, received, &shoot.data);
    patch["metadata"]["annotations"][LAST_UPDATE] = json!(digest(desired));
    Some(patch)
}

fn digest(shoot: &Value) -> String {
    allotment_pki::hex(&allotment_pki::sha256(shoot.to_string().as_bytes()))
}

pub(super) fn name(context: &ClusterContext) -> String {
    records::shoot_name_of(&context.uid)
}

fn record_name(context: &ClusterContext) -> String {
    format!("gardener-{}", records::uid_hash(&context.uid))
}

#[cfg(test)]
mod tests {
    use allotment_core::write::merge_apply;

    use super::*;

    #[test]
    fn reverts_an_interrupted_update_only_if_it_reached_the_shoot() {
        let [sent, update] = ["testing", "production"].map(|it| json!({"metadata": {}, "spec": {"purpose": it}}));
        let revert = |shoot: &Value| {
            let shoot = serde_json::from_value(shoot.clone()).unwrap();
            update_patch(&shoot, last_received(&shoot, &sent, Some(&update)), &sent)
        };
        let mut shoot = sent.clone();
        assert_eq!(revert(&shoot), None);
        let stored = serde_json::from_value(shoot.clone()).unwrap();
        merge_apply(&mut shoot, &update_patch(&stored, &sent, &update).unwrap());
        assert_eq!(revert(&shoot).unwrap()["spec"], sent["spec"]);
    }
}
