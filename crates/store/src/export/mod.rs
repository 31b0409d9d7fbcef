//! A copy of a store's objects at one revision. Backup, restore and migration all move data as [`Records`], whatever
//! the backend. An [`Export`] holds the same content in memory.

mod archive;
pub mod chunks;
pub mod encrypted_file;
mod import;
mod records;

use std::collections::BTreeMap;
use std::sync::Arc;

use allotment_machinery::object::Encoded;

pub use archive::{ArchiveError, verify_archive};
pub(crate) use import::template_of;
pub(crate) use records::Record;
pub use records::{Records, Summary, TransferError};

use crate::history::SharedTemplate;
use crate::key::REVISION_BUMP;
use crate::objects::{Objects, name_of};
use crate::state::State;
use crate::{Entry, Key, Resource, Revision, Tenant};

type Collections = BTreeMap<Resource, Objects>;

/// The objects of all tenants at one revision, without history.
///
/// It shares its memory with the store that it came from. Changing it does not affect that store.
#[derive(Clone, Debug)]
pub struct Export {
    revision: Revision,
    templates: Vec<Arc<SharedTemplate>>,
    tenants: BTreeMap<Tenant, Collections>,
    /// The base of each copy.
    bases: BTreeMap<Tenant, Arc<SharedTemplate>>,
}

impl Export {
    pub(crate) fn capture(state: &State) -> Self {
        Export::capture_with(state, &state.templates)
    }

    /// Like [`Export::capture`], for a backend that keeps its templates outside the state.
    pub(crate) fn capture_with(state: &State, templates: &BTreeMap<String, Arc<SharedTemplate>>) -> Self {
        let tenants = state.spaces.iter().map(|(tenant, space)| {
            let collections = space.collections.iter();
            (tenant.clone(), collections.map(|(resource, all)| (resource.clone(), all.objects.clone())).collect())
        });
        let templates = templates.values().filter(|template| !template.entries.is_empty());
        Export {
            revision: Revision(state.revision),
            templates: templates.cloned().collect(),
            tenants: tenants.collect(),
            bases: state.bases_of_copies(),
        }
    }

    /// Returns the revision at which the objects were read.
    pub fn revision(&self) -> Revision {
        self.revision
    }

    /// Returns the revision at which a store should start before it imports the objects. It is far ahead, because
    /// clients may have seen later revisions of the original store, and must not see them again.
    pub fn import_revision(&self) -> Revision {
        Export::import_revision_after(self.revision)
    }

    /// Like [`Export::import_revision`], for objects that were read at `revision`.
    pub fn import_revision_after(revision: Revision) -> Revision {
        Revision(revision.0.saturating_add(REVISION_BUMP))
    }

    /// Returns all tenants, sorted by name.
    pub fn tenants(&self) -> impl Iterator<Item = &Tenant> {
        self.tenants.keys()
    }

    /// Returns the number of objects across all tenants.
    #[cfg(test)]
    pub(crate) fn object_count(&self) -> usize {
        self.tenants.values().flat_map(Collections::values).map(Objects::len).sum()
    }

    /// Returns a tenant's objects, sorted by resource, namespace and name.
    pub fn objects(&self, tenant: &Tenant) -> Vec<Arc<Entry>> {
        let collections = self.tenants.get(tenant).into_iter().flat_map(Collections::values);
        collections.flat_map(|objects| objects.iter_from(0)).cloned().collect()
    }

    /// Returns a tenant's objects of one resource, sorted by namespace and name.
    pub fn collection(&self, tenant: &Tenant, resource: &Resource) -> Vec<Arc<Entry>> {
        let objects = self.tenants.get(tenant).and_then(|collections| collections.get(resource));
        objects.into_iter().flat_map(|objects| objects.iter_from(0)).cloned().collect()
    }

    /// Returns one object.
    pub fn get(&self, key: &Key) -> Option<&Arc<Entry>> {
        self.tenants.get(&key.tenant)?.get(&key.resource)?.get((&key.namespace, &key.name))
    }

    /// Adds or replaces an object, and adds its tenant if necessary.
    pub fn put(&mut self, key: Key, body: Encoded) {
        self.detach_copies(&key.tenant);
        let objects = self.tenants.entry(key.tenant.clone()).or_default().entry(key.resource.clone()).or_default();
        objects.put(Arc::new(Entry::of(key, self.revision, body)));
    }

    /// Removes a tenant and its objects.
    pub fn remove_tenant(&mut self, tenant: &Tenant) {
        self.detach_copies(tenant);
        self.tenants.remove(tenant);
    }

    /// Makes the copies of a tenant independent of it.
    fn detach_copies(&mut self, tenant: &Tenant) {
        self.bases.retain(|_, base| base.id != tenant.as_str());
    }

    /// Returns the content in order. Each tenant is released once it has been read.
    pub(crate) fn records(self) -> impl Iterator<Item = Record> + Send + 'static {
        let Export { revision, templates, tenants, bases } = self;
        let (mut related, others): (Vec<_>, Vec<_>) =
            tenants.into_iter().partition(|(tenant, _)| tenant.is_base() || bases.contains_key(tenant));
        // The sort is stable, so a base stays ahead of its copies.
        related.sort_by_cached_key(|(tenant, _)| bases.get(tenant).map_or(tenant.as_str(), |base| &base.id).to_owned());
        let related =
            related.into_iter().flat_map(move |(tenant, all)| tenant_records(bases.get(&tenant), tenant, &all));
        let definitions = templates.clone().into_iter().map(Record::Template);
        let others = others.into_iter().flat_map(move |(tenant, all)| {
            let template = templates.iter().find(|template| template.entries.iter().any(|entry| shares(&all, entry)));
            tenant_records(template, tenant, &all)
        });
        [Record::Revision(revision)].into_iter().chain(related).chain(definitions).chain(others)
    }
}

/// Returns a tenant as its differences from a template, so that the objects that tenants share are not copied for each.
fn tenant_records(
    template: Option<&Arc<SharedTemplate>>,
    tenant: Tenant,
    collections: &Collections,
) -> impl Iterator<Item = Record> + Send + use<> {
    let mut head = vec![Record::Tenant(tenant.clone(), template.cloned())];
    for entry in template.into_iter().flat_map(|template| &template.entries) {
        match find(collections, entry) {
            None => head.push(Record::Deleted(tenant.clone(), entry.clone())),
            Some(found) if Arc::ptr_eq(found, entry) => head.push(Record::Inherited(tenant.clone(), entry.clone())),
            Some(_) => {}
        }
    }
    let entries = collections.values().flat_map(|objects| objects.iter_from(0));
    let mut written: Vec<_> =
        entries.filter(|entry| !template.is_some_and(|base| shares(&base.collections, entry))).cloned().collect();
    // In this order, bodies that are still on disk are read sequentially.
    written.sort_by(|left, right| left.body.location().cmp(&right.body.location()));
    head.into_iter().chain(written.into_iter().map(move |entry| Record::Object(tenant.clone(), entry)))
}

/// Returns the object that has the same key as `entry`.
fn find<'a>(collections: &'a Collections, entry: &Entry) -> Option<&'a Arc<Entry>> {
    collections.get(&entry.resource)?.get(name_of(entry))
}

/// Returns whether `collections` holds this very entry.
fn shares(collections: &Collections, entry: &Arc<Entry>) -> bool {
    find(collections, entry).is_some_and(|found| Arc::ptr_eq(found, entry))
}
