//! Reads the inputs of the placement rule, as far as the user may.
//!
//! A project member cannot read the group's bindings or those of other projects. The copies in the project and the
//! taints on the Seeds stand in for them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use allotment_api::catalog::{Shoot, Stored};
use allotment_api::placement::{GARDEN_NAMESPACE, SCHEDULER_CONFIG, Seed, Toleration};
use allotment_api::tenancy::names::{GROUP_NAMESPACE_PREFIX, PROJECT_NAMESPACE_PREFIX};
use allotment_api::tenancy::{Project, ProjectGroup, ProjectGroupSpec, ProjectSpec, SeedBinding};
use allotment_core::placement::{SchedulerConfig, ShootEntry, Snapshot, Strategy, global_whitelist};
use allotment_core::write::ObjectKey;
use allotment_machinery::names::dns1123_label;
use allotment_views::placement::Report;
use anyhow::{Result, bail};
use k8s_openapi::api::core::v1::ConfigMap;
use kube::ResourceExt;

use crate::calls::errors;
use crate::calls::listing::{self, ListError, PAGE_SIZE};
use crate::calls::reader::{Object, Reader};
use crate::catalog::locations;

/// The objects to read if the user cannot list all of them.
#[derive(Default)]
pub struct Scope {
    pub namespaces: BTreeSet<String>,
    pub groups: BTreeSet<String>,
    pub projects: BTreeSet<String>,
}

/// The part of the platform that the user can see.
pub struct VisibleState<'a, R> {
    reader: &'a R,
    pub snapshot: Snapshot,
    /// Whether the snapshot has all projects, groups and bindings.
    pub is_complete: bool,
    /// The inputs that the user cannot read.
    pub unseen: Vec<String>,
    lacks_bindings: bool,
}

impl Scope {
    pub fn of(namespace: &str) -> Self {
        Scope { namespaces: [namespace.to_owned()].into(), ..Scope::default() }
    }
}

impl<'a, R: Reader> VisibleState<'a, R> {
    /// Reads the Seeds and the policy.
    pub async fn read(reader: &'a R, scope: Scope) -> Result<Self, ListError> {
        let mut state = VisibleState {
            reader,
            snapshot: Snapshot::default(),
            is_complete: true,
            unseen: Vec::new(),
            lacks_bindings: false,
        };
        for seed in reader.list::<Seed>(None, PAGE_SIZE).await? {
            state.snapshot.set_seed(&seed.name_any(), Some(Arc::new(seed)));
        }
        state.snapshot.infer_load();
        let projects = state.list::<Project>(None).await?;
        let groups = state.list::<ProjectGroup>(None).await?;
        let (Some(projects), Some(groups), Some(bindings)) = (projects, groups, state.list::<SeedBinding>(None).await?)
        else {
            state.read_scope(scope).await?;
            return Ok(state);
        };
        for project in projects {
            state.snapshot.policy.set_project(&project.name_any(), Some(&project));
        }
        for group in groups {
            state.snapshot.policy.set_group(&group.name_any(), Some(&group));
        }
        for binding in bindings {
            state.snapshot.policy.set_binding(&ObjectKey::of(&binding.metadata), Some(&binding));
        }
        Ok(state)
    }

    /// Reads the strategy and the distances between regions. Returns the global whitelist if it is readable.
    pub(super) async fn read_config(&mut self) -> Result<Option<Vec<Toleration>>> {
        let Some((_, seed)) = self.snapshot.policy.seeds().next() else { return Ok(None) };
        let published = Strategy::published_on(seed);
        // A cache would hold the ConfigMaps of all namespaces.
        let maps = unless_forbidden(listing::all::<ConfigMap>(self.reader.platform(), Some(GARDEN_NAMESPACE)).await)?;
        if maps.is_none() && published == Strategy::MinimalDistance {
            self.unseen.push("the region distances; the scheduler may prefer another feasible Seed".to_owned());
        }
        self.snapshot.config = SchedulerConfig::read(published, maps.iter().flatten());
        self.snapshot.config.errors.iter().for_each(|error| self.reader.note(&format!("warning: {error}")));
        let config =
            maps.map(|maps| maps.into_iter().find(|map| map.name_any() == SCHEDULER_CONFIG).unwrap_or_default());
        Ok(config.map(|config| global_whitelist(&config).unwrap_or_default()))
    }

    /// Adds the namespaces whose clusters run on the Shoot, or records that their bindings are unknown.
    pub(super) async fn add_tenants(&mut self, shoot: ShootEntry) -> Result<ShootEntry> {
        if self.is_complete {
            let tenants = Box::pin(locations::users_of_shoot(self.reader.platform(), &shoot.key.name)).await;
            if let Some(tenants) = unless_forbidden(tenants)? {
                return Ok(shoot.with_tenants(tenants));
            }
        }
        self.unseen.push("the SeedBindings of the projects whose clusters run on the Shoot".to_owned());
        self.lacks_bindings = true;
        Ok(shoot)
    }

    /// Reads all Shoots, or else those of the known projects.
    pub async fn read_shoots(&mut self) -> Result<()> {
        if self.read_shoots_in(None).await? {
            return Ok(());
        }
        let namespaces: Vec<_> = self.snapshot.policy.projects().map(|(_, namespace)| namespace.to_owned()).collect();
        for namespace in namespaces {
            if !self.read_shoots_in(Some(&namespace)).await? {
                self.unseen.push(format!("the Shoots in namespace {namespace}"));
            }
        }
        Ok(())
    }

    /// Notes the unseen inputs, and attaches them to a view.
    pub fn report<T>(self, view: T) -> Report<T> {
        self.unseen.iter().for_each(|input| self.reader.note(&format!("note: you cannot read {input}")));
        Report { view, unseen: self.unseen, lacks_bindings: self.lacks_bindings }
    }

    async fn read_shoots_in(&mut self, namespace: Option<&str>) -> Result<bool> {
        let list = listing::list_with::<Stored<Shoot>, Stored<Shoot>, _>(
            self.reader.platform(),
            namespace,
            ShootEntry::from,
            drop,
        );
        let Some(shoots) = unless_forbidden(list.await)? else { return Ok(false) };
        shoots.into_iter().for_each(|shoot| self.snapshot.set_shoot(&shoot.key.clone(), Some(Arc::new(shoot))));
        Ok(true)
    }

    /// Reads the objects in `scope`. A project or group that cannot be read is assumed to have its default namespace.
    async fn read_scope(&mut self, Scope { mut namespaces, mut groups, mut projects }: Scope) -> Result<()> {
        self.is_complete = false;
        for namespace in &namespaces {
            groups.extend(namespace.strip_prefix(GROUP_NAMESPACE_PREFIX).map(str::to_owned));
            projects.extend(namespace.strip_prefix(PROJECT_NAMESPACE_PREFIX).map(str::to_owned));
        }
        let mut known = BTreeMap::new();
        for name in groups {
            let Some(group) = self.get_or(ProjectGroup::new(&name, ProjectGroupSpec::default())).await? else {
                continue;
            };
            projects.extend(group.spec.projects.clone());
            namespaces.insert(group.namespace_name());
            known.insert(name, group);
        }
        for name in projects {
            let Some(project) = self.get_or(Project::new(&name, ProjectSpec::default())).await? else { continue };
            namespaces.insert(project.namespace_name());
            self.snapshot.policy.set_project(&name, Some(&project));
        }
        // Group namespaces sort last, so an original replaces its copy.
        for namespace in namespaces.iter().filter(|namespace| namespace.starts_with(GARDEN_NAMESPACE)) {
            match self.list::<SeedBinding>(Some(namespace)).await? {
                Some(bindings) => bindings.iter().for_each(|binding| self.add_binding(binding, &mut known)),
                None => {
                    self.unseen.push(format!("the SeedBindings in namespace {namespace}"));
                    self.lacks_bindings = true;
                }
            }
        }
        known.iter().for_each(|(name, group)| self.snapshot.policy.assume_group(name, group));
        self.snapshot.policy.infer_holders();
        Ok(())
    }

    /// Adds a binding. A copy reveals its original, and that its project belongs to the original's group.
    fn add_binding(&mut self, binding: &SeedBinding, groups: &mut BTreeMap<String, ProjectGroup>) {
        let policy = &mut self.snapshot.policy;
        let key = ObjectKey::of(&binding.metadata);
        let Some(origin) = binding.status.as_ref().and_then(|status| status.copied_from.as_ref()) else {
            policy.set_binding(&key, Some(binding));
            return;
        };
        let spec = ProjectGroupSpec { namespace: Some(origin.namespace.clone()), ..ProjectGroupSpec::default() };
        let group = groups.entry(origin.group.clone()).or_insert_with(|| ProjectGroup::new(&origin.group, spec));
        group.spec.projects.extend(policy.project_of(&key.namespace).map(str::to_owned));
        policy.assume_binding(&ObjectKey::new(&origin.namespace, &origin.name), binding);
    }

    /// Reads the object that has the name of `assumed`. Returns `assumed` if that is forbidden.
    pub(super) async fn get_or<K: Object>(&self, assumed: K) -> Result<Option<K>> {
        let name = assumed.name_any();
        if !dns1123_label(&name).is_empty() {
            return Ok(None);
        }
        match self.reader.get::<K>(None, &name).await {
            Ok(object) => Ok(Some(object)),
            Err(kube::Error::Api(status)) if status.code == 404 => Ok(None),
            Err(kube::Error::Api(status)) if status.code == 403 => Ok(Some(assumed)),
            Err(error) => bail!("cannot read {} {name}: {}", K::kind(&()), errors::explain(&error)),
        }
    }

    async fn list<K: Object>(&self, namespace: Option<&str>) -> Result<Option<Vec<K>>> {
        unless_forbidden(self.reader.list(namespace, PAGE_SIZE).await)
    }
}

fn unless_forbidden<T>(result: Result<T, ListError>) -> Result<Option<T>> {
    match result {
        Ok(objects) => Ok(Some(objects)),
        Err(ListError::Forbidden(_)) => Ok(None),
        Err(ListError::Failed(error)) => Err(error),
    }
}
