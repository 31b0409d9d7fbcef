//! The source of the objects that an explanation is computed from.
//!
//! A command reads from the API server, and the console reads from its watch cache. Both run the same code on top.

use std::fmt::Debug;
use std::sync::Arc;

use allotment_api::catalog::{Shoot, Stored};
use allotment_core::catalog::CachedShoot;
use allotment_system::terminal;
use kube::Resource;
use serde::de::DeserializeOwned;

use crate::calls::listing::{self, ListError, ListScope};
use crate::connection::PlatformClient;

/// A kind that a [`Reader`] can read.
pub trait Object:
    Resource<DynamicType = (), Scope: ListScope<Self>> + Clone + Debug + DeserializeOwned + Send + Sync + 'static
{
}

impl<K> Object for K where
    K: Resource<DynamicType = (), Scope: ListScope<K>> + Clone + Debug + DeserializeOwned + Send + Sync + 'static
{
}

/// Read access with the user's permissions. A list is either complete or forbidden, and never partial.
pub trait Reader {
    /// Returns the connection, for calls that must reach the API server.
    fn platform(&self) -> &PlatformClient;

    /// Lists the objects in one namespace or all. The API server sends `page_size` objects at a time.
    fn list<K: Object>(
        &self,
        namespace: Option<&str>,
        page_size: u32,
    ) -> impl Future<Output = Result<Vec<K>, ListError>>;

    /// Lists the profile entries that each Shoot uses, in one namespace or all.
    fn shoot_usage(&self, namespace: Option<&str>) -> impl Future<Output = Result<Vec<Arc<CachedShoot>>, ListError>>;

    /// Reads one object. The caller must validate both names, because they become part of a URL.
    fn get<K: Object>(&self, namespace: Option<&str>, name: &str) -> impl Future<Output = kube::Result<K>>;

    /// Reports a caveat to the user, such as an input that they cannot read.
    fn note(&self, text: &str);
}

impl Reader for PlatformClient {
    fn platform(&self) -> &PlatformClient {
        self
    }

    async fn list<K: Object>(&self, namespace: Option<&str>, page_size: u32) -> Result<Vec<K>, ListError> {
        listing::list_paged::<K, K, K>(self, namespace, page_size, listing::without_managed_fields, drop).await
    }

    async fn shoot_usage(&self, namespace: Option<&str>) -> Result<Vec<Arc<CachedShoot>>, ListError> {
        let convert = |shoot: Stored<Shoot>| Arc::new(CachedShoot::from(shoot));
        listing::list_with::<Stored<Shoot>, _, _>(self, namespace, convert, drop).await
    }

    async fn get<K: Object>(&self, namespace: Option<&str>, name: &str) -> kube::Result<K> {
        <K::Scope as ListScope<K>>::api(self, namespace).get(name).await
    }

    fn note(&self, text: &str) {
        terminal::note(text);
    }
}
