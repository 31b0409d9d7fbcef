//! Writes an [`Export`] to a store through the [`Store`] trait.

use std::collections::BTreeMap;
use std::sync::Arc;

use allotment_machinery::object::Encoded;
use futures::stream::{self, TryStreamExt as _};

use super::Export;
use crate::history::SharedTemplate;
use crate::{Entry, Expect, Store, StoreError, Template, TemplateEntry, Tenant, Write};

/// Maximum number of writes in flight. It fills a group commit, and bounds the memory for uncompressed objects.
const MAX_CONCURRENCY: usize = 64;

/// The ID of the template for tenants that share no objects.
const EMPTY_TEMPLATE: &str = "empty";

impl Export {
    /// Creates all tenants and objects in `store`, which must have none of these tenants. The objects keep their
    /// content and get new revisions.
    ///
    /// # Errors
    /// Returns the first failed write. The store then holds only some of the objects.
    pub async fn import_into(&self, store: &dyn Store) -> Result<(), StoreError> {
        let mut templates = BTreeMap::new();
        for shared in &self.templates {
            templates.insert(shared.id.as_str(), Arc::new(template(shared)?));
        }
        let empty = Arc::new(Template { id: EMPTY_TEMPLATE.to_owned(), entries: Vec::new() });
        let (mut written, mut deleted) = (Vec::new(), Vec::new());
        for (tenant, collections) in &self.tenants {
            let delta = self.delta(collections);
            let template = delta.template.and_then(|shared| templates.get(shared.id.as_str())).unwrap_or(&empty);
            store.commit(Write::Instantiate { tenant: tenant.clone(), template: template.clone() }).await?;
            written.extend(delta.written.into_iter().map(|entry| Ok((tenant.clone(), entry.clone()))));
            deleted.extend(delta.deleted.into_iter().map(|entry| Ok((tenant.clone(), entry.clone()))));
        }
        stream::iter(written).try_for_each_concurrent(MAX_CONCURRENCY, |object| put(store, object)).await?;
        stream::iter(deleted).try_for_each_concurrent(MAX_CONCURRENCY, |object| delete(store, object)).await
    }
}

/// Creates an object, or replaces the template's version of it.
async fn put(store: &dyn Store, (tenant, entry): (Tenant, Arc<Entry>)) -> Result<(), StoreError> {
    let key = entry.key(&tenant);
    match store.commit(Write::Put { key: key.clone(), expect: Expect::Absent, body: encoded(&entry)? }).await {
        Err(StoreError::Conflict { current: Some(current) }) => {
            let expect = Expect::Revision(current.revision);
            store.commit(Write::Put { key, expect, body: encoded(&entry)? }).await.map(drop)
        }
        created => created.map(drop),
    }
}

async fn delete(store: &dyn Store, (tenant, entry): (Tenant, Arc<Entry>)) -> Result<(), StoreError> {
    let key = entry.key(&tenant);
    let Some(current) = store.get(&key).await? else { return Ok(()) };
    store.commit(Write::Delete { key, expect: current.revision, last: None }).await.map(drop)
}

fn template(shared: &SharedTemplate) -> Result<Template, StoreError> {
    let entries = shared.entries.iter().map(|entry| {
        let (resource, namespace, name) = (entry.resource.clone(), entry.namespace.clone(), entry.name.clone());
        encoded(entry).map(|body| TemplateEntry { resource, namespace, name, body })
    });
    Ok(Template { id: shared.id.clone(), entries: entries.collect::<Result<_, _>>()? })
}

fn encoded(entry: &Entry) -> Result<Encoded, StoreError> {
    entry.body.encoded(entry.revision).ok_or_else(|| {
        let object = format!("{} {}/{}", entry.resource.as_str(), entry.namespace, entry.name);
        StoreError::Unavailable { reason: format!("{object} has an invalid resourceVersion").into() }
    })
}
