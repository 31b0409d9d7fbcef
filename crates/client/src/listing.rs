//! Paginated list calls that distinguish missing permissions from other errors.

use std::fmt::Debug;

use anyhow::anyhow;
use kube::api::ListParams;
use kube::core::{ObjectList, PartialObjectMeta};
use kube::{Api, Resource};
use serde::de::DeserializeOwned;

use crate::connection::PlatformClient;
use crate::errors;

/// Objects per page. kubectl's 500 would take 200 round trips on a large landscape. A page of this size is a few
/// megabytes, or tens of megabytes if every request has the maximum number of findings.
pub(crate) const PAGE_SIZE: u32 = 2_000;
/// Maximum attempts at a list whose continue token keeps expiring.
const MAX_ATTEMPTS: usize = 3;

/// The error of a list call.
#[derive(Debug, thiserror::Error)]
pub enum ListError {
    /// The user is not allowed to list the resource.
    #[error("{0}")]
    Forbidden(String),
    #[error(transparent)]
    Failed(#[from] anyhow::Error),
}

/// A 401 response: the credentials are invalid or expired.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct Unauthorized(String);

/// A 404 response: the server does not serve the resource.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct NotServed(pub String);

/// A resource scope that can build an [`Api`] for listing.
pub trait ListScope<K> {
    /// Returns the API for one namespace, or for all. Cluster-scoped resources ignore `namespace`.
    fn api(platform: &PlatformClient, namespace: Option<&str>) -> Api<K>;
}

impl<K: Resource<DynamicType = (), Scope = kube::core::NamespaceResourceScope>> ListScope<K>
    for kube::core::NamespaceResourceScope
{
    fn api(platform: &PlatformClient, namespace: Option<&str>) -> Api<K> {
        match namespace {
            Some(namespace) => Api::namespaced(platform.client.clone(), namespace),
            None => Api::all(platform.client.clone()),
        }
    }
}

impl<K: Resource<DynamicType = (), Scope = kube::core::ClusterResourceScope>> ListScope<K>
    for kube::core::ClusterResourceScope
{
    fn api(platform: &PlatformClient, _namespace: Option<&str>) -> Api<K> {
        Api::all(platform.client.clone())
    }
}

/// The form in which objects are listed: complete, or metadata only, which is much smaller.
pub trait ListItem<K>: Clone {
    /// Fetches one page.
    fn page(api: &Api<K>, params: &ListParams) -> impl Future<Output = kube::Result<ObjectList<Self>>>;
}

impl<K: Clone + Debug + DeserializeOwned> ListItem<K> for K {
    async fn page(api: &Api<K>, params: &ListParams) -> kube::Result<ObjectList<Self>> {
        api.list(params).await
    }
}

impl<K: Clone + Debug + DeserializeOwned> ListItem<K> for PartialObjectMeta<K> {
    async fn page(api: &Api<K>, params: &ListParams) -> kube::Result<ObjectList<Self>> {
        api.list_metadata(params).await
    }
}

/// Lists objects in one namespace or all, and maps each through `convert`.
///
/// Only one page of unconverted objects is in memory at a time. `on_progress` receives the running count.
pub async fn list_with<K, T, R>(
    platform: &PlatformClient,
    namespace: Option<&str>,
    convert: impl FnMut(T) -> R,
    on_progress: impl FnMut(usize),
) -> Result<Vec<R>, ListError>
where
    K: Resource<DynamicType = ()>,
    K::Scope: ListScope<K>,
    T: ListItem<K>,
{
    list_paged::<K, T, R>(platform, namespace, PAGE_SIZE, convert, on_progress).await
}

/// Lists like [`list_with`] with a custom page size, for large objects.
pub(crate) async fn list_paged<K, T, R>(
    platform: &PlatformClient,
    namespace: Option<&str>,
    page: u32,
    mut convert: impl FnMut(T) -> R,
    mut on_progress: impl FnMut(usize),
) -> Result<Vec<R>, ListError>
where
    K: Resource<DynamicType = ()>,
    K::Scope: ListScope<K>,
    T: ListItem<K>,
{
    let api = K::Scope::api(platform, namespace);
    let mut converted = Vec::new();
    let mut attempts = 1;
    let first = ListParams::default().limit(page);
    let mut params = first.clone();
    loop {
        match T::page(&api, &params).await {
            Ok(page) => {
                converted.extend(page.items.into_iter().map(&mut convert));
                on_progress(converted.len());
                match page.metadata.continue_.filter(|token| !token.is_empty()) {
                    Some(token) => params = first.clone().continue_token(&token),
                    None => return Ok(converted),
                }
            }
            // The continue token expired. Restart the list.
            Err(kube::Error::Api(status)) if status.code == 410 && attempts < MAX_ATTEMPTS => {
                attempts += 1;
                params = first.clone();
                converted.clear();
            }
            Err(error) => return Err(ListError::new(&error, &describe::<K>(namespace))),
        }
    }
}

/// Lists all objects of a kind, without their managed fields.
pub async fn all<K>(platform: &PlatformClient, namespace: Option<&str>) -> Result<Vec<K>, ListError>
where
    K: Resource<DynamicType = ()> + Clone + Debug + DeserializeOwned,
    K::Scope: ListScope<K>,
{
    list_with::<K, K, K>(platform, namespace, without_managed_fields, |_| {}).await
}

pub fn without_managed_fields<K: Resource<DynamicType = ()>>(mut object: K) -> K {
    object.meta_mut().managed_fields = None;
    object
}

fn describe<K: Resource<DynamicType = ()>>(namespace: Option<&str>) -> String {
    let plural = K::plural(&());
    namespace.map_or_else(|| plural.to_string(), |name| format!("{plural} in namespace {name}"))
}

impl ListError {
    fn new(error: &kube::Error, target: &str) -> Self {
        let message = format!("cannot list {target}: {}", errors::explain(error));
        match error {
            kube::Error::Api(status) if status.code == 403 => ListError::Forbidden(message),
            kube::Error::Api(status) if status.code == 401 => ListError::Failed(Unauthorized(message).into()),
            kube::Error::Api(status) if status.code == 404 => ListError::Failed(NotServed(message).into()),
            _ => ListError::Failed(anyhow!(message)),
        }
    }
}
