//! Resource lookup. The tenants of a Kubernetes version share the built-in kinds. Custom kinds are per tenant and are
//! replaced as a set when a CRD changes.

use std::collections::BTreeMap;
use std::sync::Arc;

use allotment_machinery::json::{Map, Value};

use super::{Kind, Version};
use crate::builtin::{self, Minor};
use crate::discovery::RegistryDocuments;

/// Kinds by group and plural name. Kinds under one name are representations of the same objects, with the stored one
/// first.
type KindIndex = BTreeMap<String, BTreeMap<String, Vec<Arc<Kind>>>>;

/// All kinds of one tenant.
#[derive(Clone, Debug)]
pub struct Registry {
    minor: Minor,
    builtin: Arc<KindIndex>,
    custom: Arc<KindIndex>,
    documents: Arc<RegistryDocuments>,
}

/// A kind in one of its versions.
#[derive(Clone, Debug)]
pub struct RegisteredResource {
    /// The kind.
    pub kind: Arc<Kind>,
    index: usize,
}

impl RegisteredResource {
    /// Selects the version at `index`, which need not be served.
    pub(crate) fn new(kind: Arc<Kind>, index: usize) -> Self {
        RegisteredResource { kind, index }
    }

    /// Returns the requested version.
    pub fn version(&self) -> &Version {
        &self.kind.versions[self.index]
    }

    /// Returns the `apiVersion` of its objects.
    pub fn api_version(&self) -> String {
        self.version().api_version(&self.kind.group)
    }
}

impl Registry {
    /// Creates a registry with only built-in kinds.
    pub fn new(builtin: impl IntoIterator<Item = Arc<Kind>>) -> Self {
        let builtin = Arc::new(index_kinds(builtin));
        Registry { minor: Minor::NEWEST, builtin, custom: Arc::default(), documents: Arc::default() }
    }

    /// Returns this registry as an earlier version of Kubernetes has it.
    pub(crate) fn as_of(&self, minor: Minor) -> Self {
        let kinds = self.builtin.values().flat_map(BTreeMap::values).flatten();
        let builtin = Arc::new(index_kinds(kinds.map(|kind| Arc::new(builtin::kind_as_of(kind, minor)))));
        Registry { minor, builtin, custom: Arc::clone(&self.custom), documents: Arc::default() }
    }

    /// Returns the Kubernetes version of the built-in kinds.
    pub(crate) fn minor(&self) -> Minor {
        self.minor
    }

    /// Removes the fields of later Kubernetes versions from the status of a built-in kind. A controller would otherwise
    /// find that the stored status differs, and write it again.
    pub fn prune_status(&self, api_version: &str, kind: &str, status: &mut Value) {
        if self.minor < Minor::NEWEST
            && let Some(message) = builtin::message_for_kind(api_version, kind)
        {
            let mut object = Map::from_iter([("status".to_owned(), status.clone())]);
            // The write reports an invalid status.
            if builtin::decode_as_of(message, self.minor, &mut object).is_ok() {
                *status = object.remove("status").unwrap_or_default();
            }
        }
    }

    /// Returns a registry with the same built-in kinds and these custom kinds. A built-in kind takes precedence over a
    /// custom kind of the same name.
    #[must_use]
    pub(crate) fn with_custom(&self, custom: impl IntoIterator<Item = Arc<Kind>>) -> Self {
        Registry {
            minor: self.minor,
            builtin: Arc::clone(&self.builtin),
            custom: Arc::new(index_kinds(custom)),
            documents: Arc::default(),
        }
    }

    /// Returns the cached discovery documents of this registry.
    pub(crate) fn documents(&self) -> &RegistryDocuments {
        &self.documents
    }

    /// Returns the kinds registered as `plural` in `group`. If there are several, they represent the same objects.
    pub(crate) fn kinds_of(&self, group: &str, plural: &str) -> &[Arc<Kind>] {
        let kinds = [&self.builtin, &self.custom].into_iter().find_map(|index| index.get(group)?.get(plural));
        kinds.map_or(&[], Vec::as_slice)
    }

    /// Finds the resource `plural` in `group/version`, if it is served.
    pub fn find(&self, group: &str, version: &str, plural: &str) -> Option<RegisteredResource> {
        self.kinds_of(group, plural).iter().find_map(|kind| {
            let index = kind.versions.iter().position(|candidate| candidate.served && candidate.name == version)?;
            Some(RegisteredResource { kind: Arc::clone(kind), index })
        })
    }

    /// Returns all versions of all kinds that represent the same objects as `resource`.
    pub(crate) fn equivalents(&self, resource: &RegisteredResource) -> Vec<RegisteredResource> {
        let own = &resource.kind;
        let kinds: Vec<&Arc<Kind>> = match own.custom {
            true => vec![own],
            false => {
                self.kinds().filter(|kind| kind.plural == own.plural && kind.resource() == own.resource()).collect()
            }
        };
        let versions = kinds.into_iter().flat_map(|kind| (0..kind.versions.len()).map(move |index| (kind, index)));
        versions.map(|(kind, index)| RegisteredResource { kind: Arc::clone(kind), index }).collect()
    }

    /// Returns the built-in kinds, then the custom kinds, each ordered by group and plural name.
    pub fn kinds(&self) -> impl Iterator<Item = &Arc<Kind>> {
        self.builtin.values().chain(self.custom.values()).flat_map(BTreeMap::values).flatten()
    }

    /// Returns the kinds that CRDs define.
    pub fn custom_kinds(&self) -> impl Iterator<Item = &Arc<Kind>> {
        self.custom.values().flat_map(BTreeMap::values).flatten()
    }

    /// Returns whether `group` has built-in kinds.
    pub(crate) fn has_builtin_group(&self, group: &str) -> bool {
        self.builtin.contains_key(group)
    }

    /// Returns whether any kind of `group` is served.
    pub(crate) fn has_group(&self, group: &str) -> bool {
        self.kinds().any(|kind| kind.group == group && kind.is_served())
    }

    /// Returns whether any kind is served in `group/version`.
    pub(crate) fn has_group_version(&self, group: &str, version: &str) -> bool {
        self.kinds().any(|kind| kind.group == group && kind.served(version).is_some())
    }
}

fn index_kinds(kinds: impl IntoIterator<Item = Arc<Kind>>) -> KindIndex {
    let mut index = KindIndex::new();
    for kind in kinds {
        index.entry(kind.group.clone()).or_default().entry(kind.plural.clone()).or_default().push(kind);
    }
    index
}
