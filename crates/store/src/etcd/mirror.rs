//! The copy of etcd's data in memory: loading it, and applying watch events to it.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;

use super::EtcdError;
use super::accounts::Accounts;
use super::layout::{Layout, Meta, Record, TOMBSTONE, damaged};
use super::locks::Queues;
use super::proto::{KeyValue, WatchEvent};
use crate::body::{Body, Content, MAX_RESIDENT_BYTES};
use crate::history::{Change, SharedTemplate};
use crate::key::is_base;
use crate::shared::{Pending, Proposal, Shared};
use crate::state::State;
use crate::{Entry, Event, EventKind, Expect, Key, Tenant};

/// The part of the copy that only this backend needs. The objects and their history are in [`State`].
#[derive(Default)]
pub(super) struct Mirror {
    pub(super) meta: Meta,
    pub(super) format: u32,
    /// The etcd revision that the copy reflects.
    pub(super) applied: i64,
    /// Whether watch events can continue the copy. Otherwise it must be loaded.
    pub(super) resumable: bool,
    pub(super) last_write: LastWrite,
    pub(super) tenants: BTreeMap<Tenant, TenantRecord>,
    pub(super) templates: BTreeMap<String, Arc<SharedTemplate>>,
    pub(super) queues: Queues,
    pub(super) accounts: Accounts,
    /// See [`super::EtcdOptions::resident_tenants`].
    pub(super) resident_tenants: Option<fn(&Tenant) -> bool>,
    /// The size of the values that were decoded for a transfer.
    decoded_bytes: u64,
}

pub(super) struct TenantRecord {
    /// The etcd revision that created the tenant.
    pub(super) created_at: i64,
    /// The etcd revision that created the latest copy of a base, or 0.
    pub(super) copied_at: i64,
    pub(super) template: Arc<SharedTemplate>,
}

/// The latest write in the copy. An etcd that lacks it was restored from an older snapshot.
#[derive(Clone, Default)]
pub(super) struct LastWrite {
    pub(super) key: Bytes,
    pub(super) revision: i64,
    /// The checksum of the value, or `None` for a deletion.
    checksum: Option<u32>,
}

impl LastWrite {
    fn new(kv: &KeyValue, deleted: bool) -> Self {
        let checksum = (!deleted).then(|| crc32c::crc32c(&kv.value));
        LastWrite { key: Bytes::copy_from_slice(&kv.key), revision: kv.mod_revision, checksum }
    }

    /// Returns whether `found`, which etcd has for the key at the write's revision, is the result of this write.
    pub(super) fn matches(&self, found: Option<&KeyValue>) -> bool {
        let expected = self.checksum.map(|checksum| (self.revision, checksum));
        found.map(|kv| (kv.mod_revision, crc32c::crc32c(&kv.value))) == expected
    }
}

/// The reason that watch events cannot continue the copy.
#[derive(Debug, thiserror::Error)]
pub(super) enum ApplyError {
    #[error("the store's metadata changed")]
    MetaChanged,
    #[error("another program changed the store's keys")]
    ForeignWrite,
    #[error(transparent)]
    Unreadable(#[from] EtcdError),
}

impl Mirror {
    /// Returns an empty copy, to be filled with the keys at `revision`.
    pub(super) fn new(meta: Meta, revision: i64) -> Self {
        Mirror { meta, applied: revision, resumable: true, ..Mirror::default() }
    }

    /// Adds one key to a new copy. Keys must arrive in ascending order.
    pub(super) fn load(&mut self, state: &mut State, layout: &Layout, kv: &KeyValue) -> Result<(), EtcdError> {
        if kv.mod_revision > self.last_write.revision {
            self.last_write = LastWrite::new(kv, false);
        }
        match layout.parse(&kv.key) {
            Record::KeyCheck => drop(layout.open(kv)?),
            Record::Template(id) => self.add_template(layout, &id, kv)?,
            Record::Tenant(name) => {
                let (tenant, template) = self.add_tenant(state, &name, kv)?;
                state.populate(&tenant, &template);
            }
            Record::Copied(base) => self.mark_copied(&base, kv),
            Record::Object(path) => {
                let key = object_key(state, &path);
                if kv.value == TOMBSTONE {
                    state.get(&key).cloned().iter().for_each(|hidden| state.remove(&key.tenant, hidden));
                } else if state.has_tenant(&key.tenant) {
                    // Servers must agree on the revisions in a copy, so re-encryption does not change those of a base.
                    let revision =
                        self.meta.revision(if key.tenant.is_base() { kv.create_revision } else { kv.mod_revision });
                    let body = self.decode_object(layout, &path[0], kv)?.at(revision);
                    let Key { tenant, resource, namespace, name } = key;
                    let entry = Entry { resource, namespace, name, revision, body };
                    self.accounts.add_loaded(&tenant, &entry);
                    state.insert(&tenant, Arc::new(entry));
                }
            }
            Record::Ticket(name) => self.queues.insert(&name, kv),
            Record::Meta => self.format = Meta::format(kv),
            Record::FinalState | Record::Other => (),
        }
        Ok(())
    }

    /// Applies the events of a watch response, which never splits a revision.
    pub(super) fn apply(&mut self, shared: &Shared, layout: &Layout, events: &[WatchEvent]) -> Result<(), ApplyError> {
        for events in events.chunk_by(|left, right| left.kv.mod_revision == right.kv.mod_revision) {
            let revision = events[0].kv.mod_revision;
            self.advance(shared, revision - 1);
            let change = self.decode_transaction(shared, layout, events).inspect_err(|_| self.resumable = false)?;
            if let Some(change) = change {
                match &change {
                    Change::Object(event) => self.count(event),
                    Change::Dropped(tenant) => self.accounts.remove_tenant(tenant),
                    Change::Instantiated(..) => (),
                }
                shared.publish(vec![change]);
                self.applied = revision;
            }
            self.advance(shared, revision);
        }
        if let Some(last) = events.last() {
            self.last_write = LastWrite::new(&last.kv, last.deleted);
        }
        Ok(())
    }

    /// Records that no object changed up to `etcd_revision`.
    pub(super) fn advance(&mut self, shared: &Shared, etcd_revision: i64) {
        if etcd_revision > self.applied {
            self.applied = etcd_revision;
            shared.write().skip_to(self.meta.revision(etcd_revision).0);
        }
    }

    /// Updates the accounts for a write of an object.
    fn count(&mut self, event: &Event) {
        // An object of the template takes no space of its tenant until it is changed.
        let inherited_until = self.tenants.get(&event.tenant).map(|record| record.template.revision);
        if let Some(previous) = &event.previous
            && Some(previous.revision) > inherited_until
        {
            self.accounts.remove_stored(&event.tenant, previous);
        }

        if event.kind != EventKind::Deleted {
            self.accounts.add_written(&event.tenant, &event.entry);
        }
    }

    /// Returns the change that the events of one revision make to the objects.
    fn decode_transaction(
        &mut self,
        shared: &Shared,
        layout: &Layout,
        events: &[WatchEvent],
    ) -> Result<Option<Change>, ApplyError> {
        let mut change = None;
        let mut final_state = None;
        for WatchEvent { deleted, kv } in events {
            let decoded = match (layout.parse(&kv.key), *deleted) {
                (Record::Meta, false) if layout.decode_meta(kv).is_ok_and(|meta| meta == self.meta) => {
                    self.format = Meta::format(kv);
                    None
                }
                (Record::Meta, _) => return Err(ApplyError::MetaChanged),
                (Record::Tenant(name), false) => {
                    let (tenant, template) = self.add_tenant(&shared.read(), &name, kv)?;
                    Some(Change::Instantiated(tenant, template))
                }
                (Record::Tenant(name), true) => self.tenants.remove_entry(&*name).map(|(key, _)| Change::Dropped(key)),
                // Only re-encryption rewrites an object of a base.
                (Record::Object(path), false) if is_base(&path[0]) && kv.create_revision < kv.mod_revision => None,
                // The deletion of a tenant precedes those of its objects, which therefore produce no changes.
                (Record::Object(path), _) if self.tenants.contains_key(&*path[0]) => {
                    let is_removal = *deleted || kv.value == TOMBSTONE;
                    let body = if is_removal { None } else { Some(self.decode_object(layout, &path[0], kv)?) };
                    Some(object_change(shared, &path, body, final_state.take())?)
                }
                (record, deleted) => {
                    match (record, deleted) {
                        (Record::FinalState, false) => final_state = Some(layout.decode_object(kv)?),
                        (Record::Template(id), false) => self.add_template(layout, &id, kv)?,
                        (Record::Copied(base), false) => self.mark_copied(&base, kv),
                        (Record::Ticket(name), false) => self.queues.insert(&name, kv),
                        (Record::Ticket(name), true) => self.queues.remove(&name, &kv.key),
                        _ => (),
                    }
                    None
                }
            };
            if decoded.is_some_and(|decoded| change.replace(decoded).is_some()) {
                return Err(ApplyError::ForeignWrite);
            }
        }
        Ok(change)
    }

    /// Returns an object's content, or a reference if a transfer has no room for it. Copies need that of a base.
    fn decode_object(&mut self, layout: &Layout, tenant: &str, kv: &KeyValue) -> Result<Content, EtcdError> {
        let content = layout.decode_object(kv)?;
        if is_base(tenant) || self.resident_tenants.is_none_or(|is_resident| is_resident(&Tenant::logical(tenant))) {
            return Ok(content);
        }
        self.decoded_bytes += kv.value.len() as u64;
        Ok(if self.decoded_bytes > MAX_RESIDENT_BYTES { Content::Compressed(Body::reference(&[])) } else { content })
    }

    fn add_template(&mut self, layout: &Layout, id: &str, kv: &KeyValue) -> Result<(), EtcdError> {
        if !self.templates.contains_key(id) {
            self.templates.insert(id.to_owned(), Arc::new(layout.decode_template(id, kv, &self.meta)?));
        }
        Ok(())
    }

    fn mark_copied(&mut self, base: &str, kv: &KeyValue) {
        if let Some(record) = self.tenants.get_mut(base) {
            record.copied_at = kv.mod_revision;
        }
    }

    fn add_tenant(
        &mut self,
        state: &State,
        name: &str,
        kv: &KeyValue,
    ) -> Result<(Tenant, Arc<SharedTemplate>), EtcdError> {
        let template = std::str::from_utf8(&kv.value)
            .ok()
            .and_then(|id| self.templates.get(id).cloned().or_else(|| state.template(id)));
        let template = template.filter(|_| !self.tenants.contains_key(name)).ok_or_else(|| damaged(kv))?;
        let tenant = Tenant::logical(name);
        self.tenants.insert(
            tenant.clone(),
            TenantRecord { created_at: kv.mod_revision, copied_at: 0, template: template.clone() },
        );
        Ok((tenant, template))
    }
}

fn object_key(state: &State, [tenant, resource, namespace, name]: &[Cow<'_, str>; 4]) -> Key {
    let namespace = Arc::from(&**namespace);
    let name = Arc::from(&**name);
    Key { tenant: state.tenant(tenant), resource: state.resource(tenant, resource), namespace, name }
}

/// Returns the change for the next revision that stores `body`, or deletes the object if there is none.
fn object_change(
    shared: &Shared,
    path: &[Cow<'_, str>; 4],
    body: Option<Content>,
    last: Option<Content>,
) -> Result<Change, ApplyError> {
    let (key, current, next) = {
        let state = shared.read();
        let key = object_key(&state, path);
        let current = state.get(&key).map(|entry| entry.revision);
        (key, current, state.revision + 1)
    };
    let proposal = match body {
        Some(body) => Proposal::Put { key, expect: current.map_or(Expect::Absent, Expect::Revision), body },
        None => Proposal::Delete { key, expect: current.ok_or(ApplyError::ForeignWrite)?, last },
    };
    let prepared = shared.prepare(&Pending::new(), proposal, next).ok();
    prepared.and_then(|prepared| prepared.change).ok_or(ApplyError::ForeignWrite)
}
