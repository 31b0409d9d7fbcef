//! The inputs of one rendering of a view: its URL, the time, and the objects that the user can read.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard};

use allotment_api::requests::{AccessSubject, ClusterRequest, SubjectKind};
use allotment_api::tenancy::Project;
use allotment_client::access::own_access::{self, OwnAccess};
use allotment_client::connection::PlatformClient;
use allotment_client::teams::team_list;
use allotment_machinery::names::dns1123_label;
use allotment_machinery::sync::IgnorePoison as _;
use allotment_system::env;
use futures::future::{join_all, select_all};
use k8s_openapi::api::core::v1::Namespace;
use k8s_openapi::jiff::Timestamp;
use kube::core::PartialObjectMeta;
use kube::{Resource, ResourceExt as _};

use crate::cache::store::{Items, Store};
use crate::cache::{Cache, Cached, Kind, MAX_NAMESPACES, Objects};
use crate::certificates::Certificates;
use crate::location::{Location, url};
use crate::navigation::Navigation;
use crate::permissions::{Action, Permissions};
use crate::personal::{Listing, Personal};
use crate::problem::Problem;
use crate::shell::Shell;
use crate::state::Console;

/// The inputs of a view. It records what the view reads, so that the view runs again when that changes.
pub(crate) struct Context {
    /// The user's connection, for reads that must not be cached.
    pub(crate) platform: PlatformClient,
    pub(crate) location: Location,
    pub(crate) now: Timestamp,
    pub(crate) user: Option<String>,
    /// Whether the browser can be on a machine that has no login.
    pub(crate) is_shared: bool,
    clusters_url: Option<String>,
    pub(crate) navigation: Arc<Navigation>,
    pub(crate) shell: Arc<Shell>,
    pub(crate) certificates: Arc<Certificates>,
    pub(crate) personal: Arc<Personal>,
    cache: Arc<Cache>,
    permissions: Arc<Permissions>,
    /// The refused actions in each namespace that the view has reviewed.
    refused: Mutex<BTreeMap<String, Vec<Action>>>,
    reads: Mutex<Reads>,
}

/// What a view has read.
#[derive(Default)]
pub(crate) struct Reads {
    /// Each store with the version that the view saw.
    stores: Vec<(Arc<Store>, u64)>,
    /// The namespaces that were read, for each kind that the user cannot list in all namespaces.
    pub(crate) only_namespaces: BTreeMap<String, BTreeSet<String>>,
    /// Why some objects may be out of date.
    pub(crate) stale: Option<String>,
    /// Why the API server rejects the credentials, if it does.
    pub(crate) rejected: Option<String>,
    /// The objects that are left out because they cannot be decoded.
    pub(crate) undecodable: BTreeSet<String>,
}

impl Context {
    pub(crate) fn new(console: &Console, location: Location) -> Self {
        let mut platform = console.platform.clone();
        // The user of a shared console can gain and lose namespaces during a session.
        if console.is_shared
            && let Some(first) = console.cache.known_namespaces().into_iter().next()
        {
            platform.namespace = first;
        }
        Context {
            platform,
            location,
            now: env::now(),
            user: console.user.clone(),
            is_shared: console.is_shared,
            clusters_url: console.clusters_url.clone(),
            navigation: console.navigation.clone(),
            shell: console.shell.clone(),
            certificates: console.certificates.clone(),
            personal: console.personal.clone(),
            cache: console.cache.clone(),
            permissions: console.permissions.clone(),
            refused: Mutex::default(),
            reads: Mutex::default(),
        }
    }

    /// Returns a query parameter, or an empty string.
    pub(crate) fn param(&self, name: &str) -> &str {
        self.location.param(name)
    }

    /// Returns the only URLs below which the console sends tokens.
    pub(crate) fn trusted_urls(&self) -> Vec<&str> {
        self.clusters_url.iter().chain([&self.platform.server]).map(String::as_str).collect()
    }

    /// Returns the clusters to which the user has personal access. The result can be a few seconds old.
    pub(crate) async fn personal_access(&self) -> Arc<Listing> {
        self.personal.listing(&self.platform, &self.trusted_urls()).await
    }

    /// Returns the user's own AccessRequest for a granted cluster. It is personal if the user and the cluster allow.
    pub(crate) async fn own_access(&self, request: &ClusterRequest) -> Result<OwnAccess, Problem> {
        let cluster = request.name_any();
        let user = self.user.as_deref();
        let token = OwnAccess { name: own_access::download_name(&self.platform, user, &cluster), subject: None };
        // A cluster has users with these names itself.
        let Some(user) = user.filter(|name| !name.starts_with("system:")) else { return Ok(token) };
        if !own_access::is_logical(request) {
            return Ok(token);
        }
        let listing = self.personal_access().await;
        // A passing failure must not turn personal access into a token.
        if let Some(problem) = &listing.problem {
            return Err(problem.clone());
        }
        if !listing.has_login() {
            return Ok(token);
        }
        let subject = AccessSubject::new(SubjectKind::User, user);
        Ok(OwnAccess { name: own_access::personal_name(&cluster, &subject), subject: Some(subject) })
    }

    /// Returns the team that has a namespace, if the user can read it.
    pub(crate) async fn team_in(&self, namespace: &str) -> Option<Project> {
        let Ok(all) = self.list_all::<Project>().await else {
            return team_list::of_namespace(&self.platform, namespace).await;
        };
        all.iter().find(|project| allotment_client::teams::team_list::namespace_of(project) == namespace).cloned()
    }

    /// Returns all objects of a kind. If that is forbidden, returns those in the namespaces that the user can read.
    pub(crate) async fn list<T: Cached>(&self) -> Result<Objects<T>, Problem> {
        self.list_kind(Kind::of::<T>()).await.map(|(parts, is_complete)| Objects::new(parts, None, is_complete))
    }

    /// Returns the objects in all namespaces, or fails.
    pub(crate) async fn list_all<T: Cached>(&self) -> Result<Objects<T>, Problem> {
        Ok(Objects::new(vec![self.read(&Kind::of::<T>(), None).await?], None, true))
    }

    /// Returns the objects in one namespace.
    pub(crate) async fn list_in<T: Cached>(&self, namespace: &str) -> Result<Objects<T>, Problem> {
        let items = self.covering(&Kind::of::<T>(), namespace).await?;
        Ok(Objects::new(vec![items], Some(namespace), true))
    }

    /// Returns one object, also if the user may get it but not list its kind. `namespace` is empty if it has none.
    pub(crate) async fn get<T: Cached>(&self, namespace: &str, name: &str) -> Result<Arc<T>, Problem> {
        let kind = Kind::of::<T>();
        match self.covering(&kind, namespace).await {
            Ok(items) => {
                let objects = Objects::<T>::new(vec![items], None, true);
                objects.get(namespace, name).ok_or_else(|| not_found(&kind.resource.kind, namespace, name))
            }
            Err(Problem::Forbidden(_)) => Ok(Arc::new(T::from_object(self.fetch(namespace, name).await?))),
            Err(problem) => Err(problem),
        }
    }

    /// Reads the complete object behind a cached summary. The view runs again when the object changes.
    pub(crate) async fn get_complete<T: Cached>(&self, namespace: &str, name: &str) -> Result<T::Object, Problem> {
        // If the kind cannot be listed, the periodic refresh shows the changes.
        let _ = self.covering(&Kind::of::<T>(), namespace).await;
        self.fetch(namespace, name).await
    }

    /// Reads one object from the API server, without caching it.
    pub(crate) async fn fetch<K>(&self, namespace: &str, name: &str) -> Result<K, Problem>
    where
        K: Resource<DynamicType = ()> + serde::de::DeserializeOwned,
    {
        let missing = || not_found(&K::kind(&()), namespace, name);
        if matches!(name, "" | "." | "..") || !(namespace.is_empty() || is_namespace(namespace)) {
            return Err(missing());
        }
        let collection = K::url_path(&(), Some(namespace).filter(|namespace| !namespace.is_empty()));
        let request = http::Request::get(collection + &url(&[name], &[])).body(Vec::new());
        match self.platform.client.request(request.map_err(kube::Error::HttpError)?).await.map_err(Problem::from) {
            Err(Problem::NotFound(_)) => Err(missing()),
            result => result,
        }
    }

    /// Returns the namespaces in which the user may have permissions, starting with the most likely ones.
    pub(crate) async fn namespaces(&self) -> Vec<String> {
        let mut names = self.cache.known_namespaces();
        if let Ok(items) = self.read(&Kind::of::<PartialObjectMeta<Namespace>>(), None).await {
            let listed = items.objects.keys().map(|key| &key.name);
            let others: Vec<String> = listed.filter(|name| !names.contains(name)).cloned().collect();
            names.extend(others);
        }
        names
    }

    /// Returns the namespaces that the user has named, or in which a view has found permissions.
    pub(crate) fn known_namespaces(&self) -> Vec<String> {
        self.cache.known_namespaces()
    }

    /// Finds out which actions the user has in these namespaces.
    pub(crate) async fn review(&self, namespaces: BTreeSet<&str>) {
        let reviews = namespaces.iter().map(|namespace| self.permissions.refused(&self.platform.client, namespace));
        let refused = join_all(reviews).await;
        self.refused.lock().ignore_poison().extend(namespaces.into_iter().map(str::to_owned).zip(refused));
    }

    /// Returns whether to offer an action, according to [`Context::review`].
    pub(crate) fn may(&self, action: Action, namespace: &str) -> bool {
        self.refused.lock().ignore_poison().get(namespace).is_none_or(|refused| !refused.contains(&action))
    }

    /// Returns whether the user may manage only the clusters that they have created, like a team's creator.
    pub(crate) fn manages_only_own(&self, namespace: &str) -> bool {
        self.may(Action::MANAGE_OWN, namespace) && !self.may(Action::MANAGE_ALL, namespace)
    }

    /// Returns whether the user's actions in the namespace apply to a cluster with this creator.
    pub(crate) fn manages(&self, namespace: &str, creator: Option<&str>) -> bool {
        !self.manages_only_own(namespace) || creator.is_some_and(|creator| self.is_user(creator))
    }

    pub(crate) fn is_user(&self, name: &str) -> bool {
        self.user.as_deref() == Some(name)
    }

    /// Returns whether the user may have a namespace in which to request a cluster.
    pub(crate) async fn may_request(&self) -> bool {
        self.review([self.platform.namespace.as_str()].into()).await;
        if self.may(Action::REQUEST, &self.platform.namespace) {
            return true;
        }
        let namespaces = self.namespaces().await;
        self.review(namespaces.iter().take(MAX_NAMESPACES).map(String::as_str).collect()).await;
        namespaces.iter().any(|namespace| self.may(Action::REQUEST, namespace))
    }

    /// Records that the view covers `namespace` for a kind that the user cannot list in all namespaces.
    pub(crate) fn record_namespace(&self, kind: &str, namespace: String) {
        self.reads().only_namespaces.entry(kind.to_owned()).or_default().insert(namespace);
    }

    /// Ends the rendering.
    pub(crate) fn into_reads(self) -> Reads {
        self.reads.into_inner().ignore_poison()
    }

    async fn list_kind(&self, kind: Kind) -> Result<(Vec<Arc<Items>>, bool), Problem> {
        let mut forbidden = match self.read(&kind, None).await {
            Err(problem @ Problem::Forbidden(_)) if kind.is_namespaced => problem,
            result => return result.map(|items| (vec![items], true)),
        };
        let namespaces: BTreeSet<String> = self.namespaces().await.into_iter().take(MAX_NAMESPACES).collect();
        let results = join_all(namespaces.iter().map(|namespace| self.read(&kind, Some(namespace.as_str())))).await;
        let mut parts = Vec::new();
        for (namespace, result) in namespaces.into_iter().zip(results) {
            match result {
                Ok(items) => {
                    parts.push(items);
                    self.cache.remember_namespace(&namespace);
                    self.record_namespace(&kind.resource.kind, namespace);
                }
                // This message names the smallest permission that would help.
                Err(problem @ Problem::Forbidden(_)) if namespace == self.platform.namespace => forbidden = problem,
                Err(Problem::Forbidden(_)) => {}
                Err(problem) => return Err(problem),
            }
        }
        if parts.is_empty() { Err(forbidden) } else { Ok((parts, false)) }
    }

    /// Returns the cached objects of all namespaces if possible, and otherwise those of `namespace`.
    async fn covering(&self, kind: &Kind, namespace: &str) -> Result<Arc<Items>, Problem> {
        match self.read(kind, None).await {
            Err(Problem::Forbidden(_)) if kind.is_namespaced && is_namespace(namespace) => {
                let items = self.read(kind, Some(namespace)).await?;
                self.cache.remember_namespace(namespace);
                Ok(items)
            }
            result => result,
        }
    }

    async fn read(&self, kind: &Kind, namespace: Option<&str>) -> Result<Arc<Items>, Problem> {
        let store = self.cache.store(kind, namespace)?;
        let (version, result) = store.read().await;
        let mut reads = self.reads();
        reads.stores.push((store, version));
        if let Err(Problem::Unauthorized(cause)) = &result {
            reads.rejected = Some(cause.clone());
        }
        let items = result?;
        reads.stale = reads.stale.take().or_else(|| items.stale.clone());
        reads.undecodable.extend(items.undecodable.iter().map(|key| format!("{} {key}", kind.resource.kind)));
        Ok(items)
    }

    fn reads(&self) -> MutexGuard<'_, Reads> {
        self.reads.lock().ignore_poison()
    }
}

impl Reads {
    /// Waits until something that the view has read changes.
    pub(crate) async fn changed(&self) {
        if self.stores.is_empty() {
            return std::future::pending().await;
        }
        select_all(self.stores.iter().map(|(store, version)| Box::pin(store.changed_since(*version)))).await;
    }
}

pub(crate) fn is_namespace(name: &str) -> bool {
    dns1123_label(name).is_empty()
}

fn not_found(kind: &str, namespace: &str, name: &str) -> Problem {
    let separator = if namespace.is_empty() { "" } else { "/" };
    Problem::NotFound(format!("{kind} {namespace}{separator}{name} does not exist. It may have been deleted."))
}

impl Console {
    pub(crate) fn context(&self, location: Location) -> Context {
        Context::new(self, location)
    }
}
