//! The admission plugin for Seeds and for the placement of Shoots.
//!
//! A write that names a new Seed is a bind. The plugin reserves capacity for it, exactly as the scheduler does.

use std::fmt::Debug;
use std::sync::Arc;

use allotment_admission::placement::ignored::ignored_settings;
use allotment_admission::placement::shoot::{Admitted, MigrationRoute, seed_name};
use allotment_admission::placement::{
    Found, Halt, Lookup, LookupResults, check_namespace, machines, misspelled_fields, seed, shoot,
};
use allotment_admission::{Denial, Write};
use allotment_api::catalog::{GROUP, Shoot, Stored};
use allotment_api::placement::{BINDING_SUBRESOURCE, GARDEN_NAMESPACE, SCHEDULER_CONFIG, Seed};
use allotment_api::requests::Cluster;
use allotment_api::tenancy::Project;
use allotment_api::tenancy::ProjectGroup;
use allotment_api::tenancy::names::{GROUP_NAMESPACE_PREFIX, TAINT_SEEDS, is_project_namespace};
use allotment_apiserver::registry::Subresource;
use allotment_apiserver::server::{AdmissionOperation, AdmissionRequest, InProcessAdmission};
use allotment_apiserver::status::{ApiError, ErrorSubject};
use allotment_controllers::placement::{BindError, hosts_shoots};
use allotment_core::bypass::bypass_message;
use allotment_core::placement::{Policy, ShootEntry, Snapshot, bound_status};
use allotment_core::write::ObjectKey;
use allotment_fields::Fields as _;
use allotment_framework::get_for_reading;
use allotment_machinery::json::Value;
use allotment_machinery::names::dns1123_subdomain;
use allotment_macros::async_impl;
use kube::api::ListParams;
use kube::{Api, Client, ResourceExt};
use serde::de::DeserializeOwned;

use super::CONTROLLERS;
use super::context::{Context, caller, denial_error, to_json};
use super::local_nodes::require_local_nodes;
use super::locks::{self, KeyedLocks};
use super::lookup::{
    LookupError, Permission, Resolver, failed, for_each_object, is_allowed, resolve_all, with_timeout,
};

/// Admission for Seeds and Shoots. It also keeps private profiles out of the namespaces of groups.
#[derive(Debug)]
pub(crate) struct PlacementAdmission {
    context: Arc<Context>,
    route: MigrationRoute,
    /// Queues this process's reservations by Seed. They would be correct without it, but most would conflict.
    seeds: KeyedLocks<String>,
}

fn is_private_profile(resource: &str) -> bool {
    matches!(resource, "privatecloudprofiles" | "namespacedcloudprofiles")
}

#[async_impl]
impl InProcessAdmission for PlacementAdmission {
    fn covers(&self, group: &str, resource: &str, namespace: &str) -> bool {
        let is_group_profile = is_private_profile(resource) && namespace.starts_with(GROUP_NAMESPACE_PREFIX);
        group == GROUP && (matches!(resource, "seeds" | "shoots") || is_group_profile)
    }

    fn subresources(&self, group: &str, resource: &str) -> Vec<Subresource> {
        let verbs = &["get", "patch", "update"];
        let binding =
            Subresource { name: BINDING_SUBRESOURCE, group_version: None, kind: "Shoot", verbs, connect: None };
        if (group, resource) == (GROUP, "shoots") { vec![binding] } else { Vec::new() }
    }

    async fn mutate(&self, request: &mut AdmissionRequest<'_>) -> Result<Vec<String>, ApiError> {
        match (request.resource, request.subresource, request.operation) {
            ("seeds", ..) => self.maintain_seed(request)?,
            ("shoots", BINDING_SUBRESOURCE, _) => *request.object = shoot::rebound(request.old, request.object),
            ("shoots", "", AdmissionOperation::Create) => self.add_default_tolerations(request).await?,
            _ => {}
        }
        Ok(Vec::new())
    }

    async fn validate(&self, request: &AdmissionRequest<'_>) -> Result<Vec<String>, ApiError> {
        let caller = caller(request.user);
        let Some(write) = self.context.write(request, &caller) else { return Ok(Vec::new()) };
        if is_private_profile(request.resource) {
            return self.run(request, |results| check_namespace(&write, results)).await.map(|()| Vec::new());
        }
        if let Some(field) = machines::local_nodes_field(&write) {
            require_local_nodes(&self.context, request, field).await?;
        }
        if request.resource == "seeds" {
            let mut warnings =
                self.run(request, |results| seed::validate(&self.context.config, &write, results)).await?;
            warnings.extend(self.run(request, |results| machines::validate_seed(&write, results)).await?);
            let takeover = |snapshot: &Snapshot| seed::takeover_warning(&snapshot.policy, &write);
            warnings
                .extend(self.context.controllers.get().and_then(|controllers| controllers.with_placement(takeover)?));
            warnings.extend(misspelled_fields(&write));
            warnings.extend(ignored_setting_warnings(&self.context, &write));
            return Ok(warnings);
        }
        if !matches!(request.subresource, "" | BINDING_SUBRESOURCE)
            || self.read_scheduled(request, |_, _, _| ()).is_some()
        {
            return Ok(Vec::new());
        }
        self.check_whitelist_is_signed(request).await?;
        let mut warnings = misspelled_fields(&write);
        warnings.extend(ignored_setting_warnings(&self.context, &write));
        let check_pools = |snapshot: &Snapshot| machines::validate_shoot(&write, &snapshot.policy);
        let verdict = self.context.controllers.get().and_then(|controllers| controllers.with_placement(check_pools));
        let verdict = verdict.unwrap_or_else(|| machines::validate_shoot(&write, &Policy::default()));
        warnings.extend(verdict.map_err(|denial| denial_error(denial, request))?);
        match self.run(request, |results| shoot::validate(&write, self.route, results)).await? {
            Admitted::Now(more) => warnings.extend(more),
            Admitted::IfReserved(seed, shoot) => {
                locks::with_timeout("Seed", self.reserve(request, &seed, *shoot)).await?;
            }
        }
        Ok(warnings)
    }

    /// Stores the `Scheduled` condition together with the scheduler's bind, which saves a write.
    async fn complete(&self, request: &mut AdmissionRequest<'_>) -> Result<(), ApiError> {
        // If the Shoot had to wait, the controller updates the condition and emits an Event.
        let status = self.read_scheduled(request, |snapshot, shoot, seed| {
            shoot.status.conditions.is_empty().then(|| bound_status(snapshot, shoot, seed, self.context.clock.now()))
        });
        if let (Some(status), Some(object)) = (status.flatten(), request.object.as_object_mut()) {
            object.insert("status", to_json(&status)?);
        }
        Ok(())
    }
}

impl PlacementAdmission {
    pub(crate) fn new(context: Arc<Context>) -> Self {
        let is_embedded = context.config.platform_users.contains(CONTROLLERS);
        let route = if is_embedded { MigrationRoute::Subresource } else { MigrationRoute::MainResource };
        PlacementAdmission { context, route, seeds: KeyedLocks::new() }
    }

    /// Runs a rule with the lookups that it asks for.
    async fn run<T>(
        &self,
        request: &AdmissionRequest<'_>,
        rule: impl Fn(&LookupResults) -> Result<T, Halt>,
    ) -> Result<T, ApiError> {
        if let Ok(admitted) = rule(&LookupResults::default()) {
            return Ok(admitted);
        }
        let required = |results: &LookupResults| match rule(results) {
            Err(Halt::Needs(lookup)) => vec![lookup],
            Ok(_) | Err(Halt::Denied(_)) => Vec::new(),
        };
        let results = resolve_all(&PlacementResolver { context: &self.context, request }, required).await?;
        rule(&results).map_err(|halt| match halt {
            Halt::Denied(denial) => denial_error(denial, request),
            Halt::Needs(_) => LookupError::TooManyRounds.into(),
        })
    }

    /// Denies new tolerations in a Project that has bypassed admission, because its whitelist cannot be trusted.
    async fn check_whitelist_is_signed(&self, request: &AdmissionRequest<'_>) -> Result<(), ApiError> {
        let new = request.object.list("spec.tolerations");
        let old = request.old.list("spec.tolerations");
        if self.context.key.get().is_none() || new.iter().all(|toleration| old.contains(toleration)) {
            return Ok(());
        }
        let resolver = PlacementResolver { context: &self.context, request };
        match with_timeout(resolver.resolve(&Lookup::Project)).await? {
            Found::Project(project) if self.context.is_unsigned("projects", &project) => {
                let cause = bypass_message(&format!("the whitelist of Project {}", project.name_any()));
                Err(denial_error(Denial::Forbidden(format!("spec.tolerations: {cause}")), request))
            }
            _ => Ok(()),
        }
    }

    fn maintain_seed(&self, request: &mut AdmissionRequest<'_>) -> Result<(), ApiError> {
        let caller = caller(request.user);
        let write = self.context.write(request, &caller);
        let desired = to_json(&write.and_then(|write| seed::maintained_metadata(&self.context.config, &write)))?;
        let Some(metadata) = request.object.get_mut("metadata").and_then(Value::as_object_mut) else { return Ok(()) };
        for field in ["labels", "annotations", "finalizers"] {
            if let Some(value) = desired.get(field) {
                metadata.insert(field, value.clone());
            }
        }
        Ok(())
    }

    async fn add_default_tolerations(&self, request: &mut AdmissionRequest<'_>) -> Result<(), ApiError> {
        let defaults = self.run(request, |results| shoot::project_defaults(request.object, results)).await?;
        let Some(spec) = request.object.get_mut("spec").and_then(Value::as_object_mut) else { return Ok(()) };
        for toleration in defaults {
            if let Value::Array(tolerations) = spec.get_or_insert_with("tolerations", || Value::Array(Vec::new())) {
                tolerations.push(to_json(&toleration)?);
            }
        }
        Ok(())
    }

    /// Calls `read` if the request is a bind for which the built-in scheduler holds a valid reservation.
    fn read_scheduled<T>(
        &self,
        request: &AdmissionRequest<'_>,
        read: impl FnOnce(&Snapshot, &ShootEntry, &str) -> T,
    ) -> Option<T> {
        let is_own = self.context.config.platform_users.contains(&request.user.name);
        let was_bound = seed_name(request.old).is_some();
        if !is_own || was_bound {
            return None;
        }
        let seed = seed_name(request.object)?;
        let version: u64 = request.old.field("metadata.resourceVersion").as_str()?.parse().ok()?;
        self.context.controllers.get()?.with_placement(|snapshot| {
            let shoot = snapshot.shoot(&ObjectKey::new(request.namespace, request.name))?;
            let is_reserved = shoot.version == version && snapshot.may_bind(shoot, seed, self.context.clock.now());
            is_reserved.then(|| read(snapshot, shoot, seed))
        })?
    }

    async fn reserve(&self, request: &AdmissionRequest<'_>, seed: &str, shoot: ShootEntry) -> Result<(), ApiError> {
        let client = self.context.client().ok_or(LookupError::NoClient)?;
        let controllers = self.context.controllers.with_complete_index().ok_or(LookupError::NoClient)?;
        let tenants = controllers.with_index(|index| index.users_of_shoot(&shoot.key.name));
        let shoot = Arc::new(shoot.with_tenants(tenants));
        let binder = controllers.binder(client, &*self.context.clock).ok_or(LookupError::NoClient)?;
        // A create that is bound to fail must not hold capacity until its reservation expires.
        let shoots = Api::<Stored<Shoot>>::namespaced(client.clone(), request.namespace);
        let name = &shoot.key.name;
        if request.old.is_null() && shoots.get_metadata_opt(name).await.map_err(failed("the Shoot"))?.is_some() {
            return Err(ApiError::already_exists(ErrorSubject { group: GROUP, resource: request.resource, name }));
        }
        binder.refresh_policy(std::slice::from_ref(&shoot)).await.map_err(failed("the placement policy"))?;
        let _lock = self.seeds.exclusive(seed.to_owned()).await;
        binder.admit(seed, shoot, request.dry_run).await.map_err(|error| match error {
            BindError::Refused(refusal) => denial_error(shoot::deny_seed(&refusal), request),
            error => ApiError::unavailable(format!("cannot reserve capacity: {error}; retry the request")),
        })
    }
}

/// Warns a client about the settings that have no effect with the cached Seeds.
pub(super) fn ignored_setting_warnings(context: &Context, write: &Write<'_>) -> Vec<String> {
    if context.config.is_own(write.caller) || !write.subresource.is_empty() {
        return Vec::new();
    }
    let check = |snapshot: &Snapshot| ignored_settings(write, &snapshot.policy);
    let warnings = context.controllers.get().and_then(|controllers| controllers.with_placement(check));
    warnings.unwrap_or_else(|| ignored_settings(write, &Policy::default()))
}

struct PlacementResolver<'a> {
    context: &'a Context,
    request: &'a AdmissionRequest<'a>,
}

#[async_impl]
impl Resolver for PlacementResolver<'_> {
    type Lookup = Lookup;
    type Value = Found;

    async fn resolve(&self, lookup: &Lookup) -> Result<Found, LookupError> {
        let client = self.context.client().ok_or(LookupError::NoClient)?;
        let AdmissionRequest { user, namespace, name, .. } = *self.request;
        let seeds = || Api::<Seed>::all(client.clone());
        match lookup {
            Lookup::Project => self.project(client).await.map_err(failed("the Project")),
            Lookup::Config => {
                get(&Api::namespaced(client.clone(), GARDEN_NAMESPACE), SCHEDULER_CONFIG, Found::Config).await
            }
            Lookup::Seed(name) => get(&seeds(), name, Found::Seed).await,
            Lookup::IsGroupNamespace => {
                let mut is_owned = false;
                let visit = |group: ProjectGroup| is_owned |= group.namespace_name() == namespace;
                for_each_object(&Api::all(client.clone()), visit).await.map_err(failed("ProjectGroups"))?;
                Ok(Found::Answer(is_owned))
            }
            Lookup::HasSeeds => {
                let first = seeds().list_metadata(&ListParams::default().limit(1)).await.map_err(failed("Seeds"))?;
                Ok(Found::Answer(!first.items.is_empty()))
            }
            Lookup::HostsShoots(seed) => hosts_shoots(client, seed).await.map(Found::Answer).map_err(failed("Shoots")),
            Lookup::MayMigrate => {
                let permission =
                    Permission { verb: "update", group: GROUP, resource: "shoots/binding", namespace, name };
                is_allowed(client, user, permission).await.map(Found::Answer)
            }
            Lookup::IsOperator => {
                let permission =
                    Permission { verb: TAINT_SEEDS, group: GROUP, resource: "seedbindings", namespace: "", name: "" };
                is_allowed(client, user, permission).await.map(Found::Answer)
            }
            Lookup::MayUpdateCluster(ObjectKey { namespace, name }) => {
                let group = allotment_api::names::GROUP;
                let permission = Permission { verb: "update", group, resource: "clusters", namespace, name };
                is_allowed(client, user, permission).await.map(Found::Answer)
            }
            Lookup::MayGetSecret(ObjectKey { namespace, name }) => {
                let permission = Permission { verb: "get", group: "", resource: "secrets", namespace, name };
                is_allowed(client, user, permission).await.map(Found::Answer)
            }
            Lookup::HasTenants(ObjectKey { namespace, name }) => {
                let clusters = Api::<Cluster>::namespaced(client.clone(), namespace);
                get(&clusters, name, |cluster| Found::Answer(!cluster.spec.tenants.is_empty())).await
            }
        }
    }
}

impl PlacementResolver<'_> {
    /// Reads the Project that owns the namespace. The cache only provides its name, which saves a list.
    async fn project(&self, client: &Client) -> Result<Found, kube::Error> {
        let api = Api::<Project>::all(client.clone());
        let namespace = self.request.namespace;
        if !is_project_namespace(namespace) {
            return Ok(Found::Nothing);
        }
        let read = |snapshot: &Snapshot| snapshot.policy.project_of(namespace).map(str::to_owned);
        let claims = |project: &Project| project.namespace_name() == namespace;
        let mut claimants = Vec::new();
        if let Some(name) = self.context.controllers.get().and_then(|controllers| controllers.with_placement(read)?) {
            claimants.extend(get_for_reading(&api, &name).await?.filter(claims));
        }
        if claimants.is_empty() {
            for_each_object(&api, |project| claimants.extend(Some(project).filter(claims))).await?;
        }
        let oldest = claimants.into_iter().min_by_key(ResourceExt::creation_timestamp);
        Ok(oldest.map(Box::new).map_or(Found::Nothing, Found::Project))
    }
}

async fn get<K>(api: &Api<K>, name: &str, wrap: fn(Box<K>) -> Found) -> Result<Found, LookupError>
where
    K: kube::Resource<DynamicType = ()> + Clone + Debug + DeserializeOwned,
{
    // In a URL path, an invalid name could resolve to another object.
    if !dns1123_subdomain(name).is_empty() {
        return Ok(Found::Nothing);
    }
    let object = get_for_reading(api, name).await.map_err(failed(format!("{} {name}", K::kind(&()))))?;
    Ok(object.map(Box::new).map_or(Found::Nothing, wrap))
}
