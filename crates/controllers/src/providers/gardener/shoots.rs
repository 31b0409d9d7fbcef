//! Creates, updates and deletes the Shoot of a Cluster.

use std::sync::Arc;

use allotment_api::gardener::{ClusterConfig, GROUP};
use allotment_api::names::CLUSTER_UID;
use allotment_api::placement::MACHINES_LABEL;
use allotment_api::reasons::ClusterConditionReason as Reason;
use allotment_api::requests::Cluster;
use allotment_core::agent::workers::{selected_source, selects_local_nodes};
use allotment_core::providers::gardener::machines::template_spec;
use allotment_core::providers::gardener::{
    Placeholders, RetryPlan, SeedRequirements, ShootReport, decide_retry, failed_operation, render_shoot,
    shoot_removal, without_workers,
};
use allotment_core::requests::{LOCAL_NODES_DENIAL, SupportedVersions, Version, is_provisioned};
use allotment_framework::{ObjectKey, Writer, emit, is_conflict, new_event, with_timeout};
use allotment_machinery::sync::IgnorePoison;
use k8s_openapi::api::core::v1::Secret;
use kube::api::{DynamicObject, ValidationDirective};
use kube::{Resource, ResourceExt};
use serde_json::{Value, json};

use super::fault::{Fault, unusable};
use super::garden::{Address, Garden};
use super::record::{Record, last_received, record_name, update_patch};
use super::{FIELD_MANAGER, Gardener};
use crate::contract::records;
use crate::instance::FenceError;
use crate::providers::{ClusterContext, Health, ProviderError, Removal};

/// A Cluster's record and what it points to.
pub(super) struct Located {
    secret: Secret,
    record: Record,
    pub(super) garden: Arc<Garden>,
    pub(super) shoot: Option<DynamicObject>,
}

impl Gardener {
    pub(super) async fn locate(&self, context: &ClusterContext) -> Result<Option<Located>, Fault> {
        let Some(secret) = with_timeout(self.secrets.get_opt(&record_name(&context.uid))).await? else {
            return Ok(None);
        };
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
                let stored = json!(shoot);
                let has_requirements = located.record.seed_requirements.is_some();
                report.seed_requirements = has_requirements.then(|| SeedRequirements::of_shoot(&stored));
                self.maintain(context, cluster, located, shoot, report).await?;

                // An upgrade that fails leaves the API server available, so the Cluster's health does not show it.
                if is_provisioned(cluster)
                    && let Some(message) = failed_operation(&stored)
                {
                    self.report_fault(cluster, Fault::Reported(Reason::Failed, message), report).await?;
                }
                stored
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
            self.report_fault(cluster, fault, report).await?;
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
        match with_timeout(self.secrets.get_opt(&record_name(&context.uid))).await? {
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

        // The platform's own scheduler reads the SeedBindings itself.
        let seed_requirements = match config.spec.garden_kubeconfig_ref {
            Some(_) => self.cache.read().index.seed_requirements_of_new_shoot(cluster).map_err(unusable)?,
            None => None,
        };
        let garden = Address::of(&config.spec);
        let mut record = Record { garden, template, seed_requirements, sent: Value::Null, update: None };
        record.sent = self.render(context, cluster, &record, &self.version(context, None)?)?;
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
        let render = |version: &str| self.render(context, cluster, record, version);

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
                self.report_fault(cluster, fault, report).await?;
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
        Record { template, seed_requirements, .. }: &Record,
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

        if let Some(requirements) = seed_requirements {
            requirements.impose_on(&mut shoot);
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

    /// Reports a fault that leaves the cluster usable, and returns any other. The report keeps the first one.
    async fn report_fault(&self, cluster: &Cluster, fault: Fault, report: &mut ShootReport) -> Result<(), Fault> {
        let (reason, message) = fault.into_rejection()?;
        let event = new_event(self.env.now(), cluster.object_ref(&()), "Warning", reason, &message);
        with_timeout(emit(&self.gardens.platform, &event)).await?;
        report.problem.get_or_insert(message);
        Ok(())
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
                let metadata = records::metadata(record_name(&context.uid), context);
                writer.create(&self.secrets, &Secret { metadata, data, ..Secret::default() }).await.map(drop)
            }
        }
    }
}

pub(super) fn name(context: &ClusterContext) -> String {
    records::shoot_name_of(&context.uid)
}
