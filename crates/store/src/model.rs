//! Request and response types of the store.

use std::borrow::Cow;
use std::fmt;
use std::sync::Arc;

use allotment_machinery::object::Encoded;
use bytes::Bytes;

use crate::body::{Body, Content};
use crate::{Key, Resource, Revision, Scope, Tenant, Usage};

/// The ID of the template for tenants that share no objects.
pub(crate) const EMPTY_TEMPLATE: &str = "empty";

/// An immutable version of an object.
///
/// An entry has no tenant field, because entries from a [`Template`] are shared between tenants. They carry the
/// revision of the template's first use, which can predate the tenant.
#[derive(Clone)]
pub struct Entry {
    pub resource: Resource,
    /// Empty for cluster-scoped objects.
    pub namespace: Arc<str>,
    pub name: Arc<str>,
    /// The revision of the last modification, which is the object's `resourceVersion`.
    pub revision: Revision,
    pub(crate) body: Body,
}

impl Entry {
    /// Creates an entry outside a store, for example in a test double.
    pub fn of(key: Key, revision: Revision, body: Encoded) -> Self {
        let Key { resource, namespace, name, .. } = key;
        Entry { resource, namespace, name, revision, body: Content::new(body).at(revision) }
    }

    /// Returns the stored JSON, including `metadata.resourceVersion`.
    ///
    /// Each call decompresses a compressed body, at 1 to 2 µs per 10 kB, so reuse the result.
    pub fn body(&self) -> Cow<'_, Bytes> {
        self.body.json(self.revision)
    }

    /// Returns the stored JSON if it is not compressed. Retaining it uses no extra memory.
    pub fn plain_body(&self) -> Option<&Bytes> {
        self.body.uncompressed_len().is_none().then_some(self.body.raw())
    }

    /// Returns whether the stored JSON equals `json`. Decompresses only if the lengths match.
    pub fn has_body(&self, json: &[u8]) -> bool {
        self.body_len() == json.len() && **self.body() == *json
    }

    /// Returns the stored JSON with its `resourceVersion` set to `revision`.
    pub fn body_at(&self, revision: Revision) -> Bytes {
        self.body.json_at(self.revision, revision)
    }

    /// Returns the object as the body of a write, or `None` if it is damaged.
    pub fn encoded(&self) -> Option<Encoded> {
        self.body.encoded(self.revision)
    }

    /// Returns the length of the stored JSON without decompressing it.
    pub fn body_len(&self) -> usize {
        self.body.len(self.revision)
    }

    /// Returns the offset of `"resourceVersion":"…",` in the stored JSON.
    pub fn splice(&self) -> usize {
        self.body.splice() as usize
    }

    /// Returns the entry's key in `tenant`.
    pub fn key(&self, tenant: &Tenant) -> Key {
        Key {
            tenant: tenant.clone(),
            resource: self.resource.clone(),
            namespace: self.namespace.clone(),
            name: self.name.clone(),
        }
    }

    /// Returns whether the object has this UID, without parsing the JSON. Always returns `false` for a UID that needs
    /// JSON escaping.
    pub fn has_uid(&self, uid: &str) -> bool {
        let body = self.body();
        let tail = body.get(self.splice()..).unwrap_or_default();
        let revision = format!("\"resourceVersion\":\"{}\",\"uid\":\"{uid}\"", self.revision);
        !uid.contains(['"', '\\']) && tail.starts_with(revision.as_bytes())
    }
}

impl fmt::Debug for Entry {
    /// Omits the body, which may contain secrets.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Entry")
            .field("resource", &self.resource)
            .field("namespace", &self.namespace)
            .field("name", &self.name)
            .field("revision", &self.revision)
            .finish_non_exhaustive()
    }
}

/// The type of a watch event.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EventKind {
    /// The object was created.
    Added,
    /// The object was updated.
    Modified,
    /// The object was deleted. The entry holds its final state at the revision of the deletion.
    Deleted,
}

/// A change to one object, shared by all watchers.
#[derive(Debug)]
pub struct Event {
    pub tenant: Tenant,
    /// The revision of the write. It equals `entry.revision`, except that template entries can be older.
    pub revision: Revision,
    pub kind: EventKind,
    /// The object after the write. For a deletion, its final state at the revision of the deletion.
    pub entry: Arc<Entry>,
    /// The object before the write, like etcd's `prev_kv`. `None` for additions.
    pub previous: Option<Arc<Entry>>,
}

/// The precondition of a write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Expect {
    /// The key must not exist.
    Absent,
    /// The object must have this revision.
    Revision(Revision),
}

/// One atomic write.
#[derive(Clone)]
pub enum Write {
    /// Creates or replaces an object.
    Put {
        key: Key,
        /// The compare-and-swap precondition.
        expect: Expect,
        body: Encoded,
    },
    /// Deletes an object.
    Delete {
        key: Key,
        /// The revision that the object must have.
        expect: Revision,
        /// The final state to report to watchers. Defaults to the stored object.
        last: Option<Encoded>,
    },
    /// Creates a tenant with the objects of a template. Tenants of the same template share their memory.
    ///
    /// The write consumes one revision. Watches deliver its additions sorted by resource, namespace and name. It is a
    /// no-op if the tenant exists, even if the tenant is empty.
    Instantiate { tenant: Tenant, template: Arc<Template> },
    /// Removes a tenant and all its objects. Its watches end with [`crate::StoreError::Compacted`]. Writes to it fail
    /// with [`crate::StoreError::NoTenant`] until it is instantiated again.
    DropTenant { tenant: Tenant },
}

/// The initial objects of a tenant, stored once for all tenants that use them.
#[derive(Debug)]
pub struct Template {
    /// Identifies the content. Templates with the same ID must have the same entries.
    pub id: String,
    pub entries: Vec<TemplateEntry>,
}

impl Template {
    /// Returns the template without objects.
    pub fn empty() -> Self {
        Template { id: EMPTY_TEMPLATE.to_owned(), entries: Vec::new() }
    }

    /// Returns the template that creates a copy of `base`. The copy's name must start with a letter or a digit.
    pub fn of_base(base: &Tenant) -> Self {
        Template { id: base.as_str().to_owned(), entries: Vec::new() }
    }
}

/// The source of a tenant's initial objects.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Origin {
    /// A template of this size.
    Template(Usage),
    /// A base, and the revision of its last object. The copy's objects up to that revision are the base's.
    Base(Tenant, Revision),
}

/// One object of a template.
#[derive(Debug)]
pub struct TemplateEntry {
    pub resource: Resource,
    /// Empty for cluster-scoped objects.
    pub namespace: Arc<str>,
    pub name: Arc<str>,
    pub body: Encoded,
}

/// The result of a successful write.
#[derive(Clone, Debug)]
pub struct Outcome {
    /// The revision of the write, or the latest revision if the write was a no-op.
    pub revision: Revision,
    /// The new object for [`Write::Put`], the final state for [`Write::Delete`], and `None` otherwise.
    pub entry: Option<Arc<Entry>>,
}

/// A range request. Results are sorted by (namespace, name).
#[derive(Clone, Debug)]
pub struct ListQuery {
    pub scope: Scope,
    /// The exact revision to read at, or `None` for the latest.
    pub at: Option<Revision>,
    /// The (namespace, name) after which to continue.
    pub after: Option<(Arc<str>, Arc<str>)>,
    /// Maximum number of objects, or 0 for no limit.
    pub limit: usize,
}

/// One page of a list.
#[derive(Clone, Debug)]
pub struct Page {
    /// The revision at which the list was read.
    pub revision: Revision,
    /// Sorted by (namespace, name).
    pub entries: Vec<Arc<Entry>>,
    /// Number of objects after this page.
    pub remaining: usize,
}

/// The set of keys that a watch covers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum WatchScope {
    /// One collection of one tenant, or one namespace of it.
    Scope(Scope),
    /// All objects of one tenant.
    Tenant(Tenant),
    /// All objects of all tenants. Dropping a tenant emits no event and discards its unread events.
    All,
}
