//! The admission plugin of Projects, ProjectGroups and SeedBindings.
//!
//! It reads from the API server, so it sees every completed write. It takes no locks, because any user can write a
//! group and could hold them. If concurrent writes conflict, the placement rule prefers the older object.

use std::fmt::Debug;
use std::sync::Arc;

use allotment_admission::Stage;
use allotment_admission::tenancy::{BindingScope, Found, Lookup, Outcome, ParsedRequest, Stop};
use allotment_api::catalog::GROUP;
use allotment_api::placement::Seed;
use allotment_api::tenancy::{ProjectGroup, SeedBinding, names};
use allotment_apiserver::auth::UserInfo;
use allotment_apiserver::server::{AdmissionRequest, InProcessAdmission};
use allotment_apiserver::status::ApiError;
use allotment_core::tenancy::{TeamKey, TeamKind};
use allotment_framework::get_for_reading;
use allotment_machinery::names::dns1123_label;
use allotment_machinery::patch::merge;
use allotment_macros::async_impl;
use kube::api::ListParams;
use kube::{Api, Client, Resource};
use serde::de::DeserializeOwned;
use tokio::sync::Semaphore;

use super::context::{Context, caller, denial_error, to_json};
use super::lookup::{LookupError, Permission, Resolver, failed, for_each_object, is_allowed, resolve_all};

/// Maximum concurrent lookups per write. One write can add more than a thousand projects to a group.
const MAX_CONCURRENCY: usize = 16;

/// Admission for Projects, ProjectGroups and SeedBindings.
#[derive(Debug)]
pub(crate) struct TenancyAdmission {
    context: Arc<Context>,
}

#[async_impl]
impl InProcessAdmission for TenancyAdmission {
    fn covers(&self, group: &str, resource: &str, _namespace: &str) -> bool {
        group == GROUP && matches!(resource, "projects" | "projectgroups" | "seedbindings")
    }

    async fn mutate(&self, request: &mut AdmissionRequest<'_>) -> Result<Vec<String>, ApiError> {
        let outcome = self.review(request, Stage::Mutate).await?;
        if let Some(patch) = outcome.patch.as_ref().map(to_json).transpose()? {
            *request.object = merge::apply(std::mem::take(request.object), patch);
        }
        Ok(outcome.warnings)
    }

    async fn validate(&self, request: &AdmissionRequest<'_>) -> Result<Vec<String>, ApiError> {
        Ok(self.review(request, Stage::Validate).await?.warnings)
    }
}

impl TenancyAdmission {
    pub(crate) fn new(context: Arc<Context>) -> Self {
        TenancyAdmission { context }
    }

    async fn review(&self, request: &AdmissionRequest<'_>, stage: Stage) -> Result<Outcome, ApiError> {
        let caller = caller(request.user);
        let Some(write) = self.context.write(request, &caller) else { return Ok(Outcome::default()) };
        let parsed = ParsedRequest::parse(&self.context.config, &write, stage);
        let Some(parsed) = parsed.map_err(|denial| denial_error(denial, request))? else {
            return Ok(Outcome::default());
        };
        let client = self.context.client().ok_or(LookupError::NoClient)?;
        let resolver = TenancyResolver { client, user: request.user, slots: Semaphore::new(MAX_CONCURRENCY) };
        let results = resolve_all(&resolver, |results| match parsed.review(results) {
            Err(Stop::Needs(lookups)) => lookups,
            Ok(_) | Err(Stop::Denied(_)) => Vec::new(),
        });
        parsed.review(&results.await?).map_err(|stop| match stop {
            Stop::Denied(denial) => denial_error(denial, request),
            Stop::Needs(_) => LookupError::TooManyRounds.into(),
        })
    }
}

/// The resolver for the lookups of one write.
struct TenancyResolver<'a> {
    client: &'a Client,
    user: &'a UserInfo,
    slots: Semaphore,
}

#[async_impl]
impl Resolver for TenancyResolver<'_> {
    type Lookup = Lookup;
    type Value = Found;

    async fn resolve(&self, lookup: &Lookup) -> Result<Found, LookupError> {
        let _slot = self.slots.acquire().await;
        match lookup {
            Lookup::Allowed(allotment_admission::tenancy::Permission { verb, group, resource, namespace, name }) => {
                let permission = Permission { verb, group, resource, namespace, name };
                is_allowed(self.client, self.user, permission).await.map(Found::Allowed)
            }
            Lookup::Namespace(name) => self.get(name, Found::Namespace).await,
            Lookup::Team(TeamKey { kind: TeamKind::Project, name }) => self.get(name, Found::Project).await,
            Lookup::Team(TeamKey { kind: TeamKind::Group, name }) => self.get(name, Found::Group).await,
            Lookup::GroupsListing(projects) => self.groups_listing(projects).await.map_err(failed("ProjectGroups")),
            Lookup::Bindings(scope) => self.bindings(scope).await.map_err(failed("SeedBindings")),
            Lookup::Seeds => self.seeds().await.map_err(failed("Seeds")),
        }
    }
}

impl TenancyResolver<'_> {
    async fn get<K>(&self, name: &str, found: fn(Box<K>) -> Found) -> Result<Found, LookupError>
    where
        K: Resource<DynamicType = ()> + Clone + Debug + DeserializeOwned,
    {
        // The name comes from the user. In a URL path, an invalid name could resolve to another object.
        if !dns1123_label(name).is_empty() {
            return Ok(Found::Nothing);
        }
        let object = get_for_reading(&Api::<K>::all(self.client.clone()), name).await;
        Ok(object.map_err(failed(format!("{} {name:?}", K::kind(&()))))?.map(Box::new).map_or(Found::Nothing, found))
    }

    async fn groups_listing(&self, projects: &[String]) -> Result<Found, kube::Error> {
        let mut groups = Vec::new();
        let keep = |group: ProjectGroup| {
            if group.spec.projects.iter().any(|name| projects.binary_search(name).is_ok()) {
                groups.push(group);
            }
        };
        for_each_object(&Api::all(self.client.clone()), keep).await?;
        Ok(Found::Groups(groups))
    }

    async fn bindings(&self, scope: &BindingScope) -> Result<Found, kube::Error> {
        let client = self.client.clone();
        let originals = ListParams::default().labels(&format!("!{}", names::COPIED_FROM));
        let (api, params): (Api<SeedBinding>, _) = match scope {
            BindingScope::All => (Api::all(client), originals),
            BindingScope::Named(name) => (Api::all(client), originals.fields(&format!("metadata.name={name}"))),
            BindingScope::Namespace(namespace) => (Api::namespaced(client, namespace), originals),
        };
        Ok(Found::Bindings(api.list(&params).await?.items))
    }

    async fn seeds(&self) -> Result<Found, kube::Error> {
        let mut seeds = Vec::new();
        for_each_object(&Api::<Seed>::all(self.client.clone()), |seed| seeds.push(Arc::new(seed))).await?;
        Ok(Found::Seeds(seeds))
    }
}
