//! Revisions, keys and scopes.

use std::borrow::Borrow;
use std::cmp::Ordering;
use std::fmt;
use std::hash::{Hash, Hasher};
use std::sync::{Arc, LazyLock};

/// Amount added to the latest known revision, like etcd's `--bump-revision`. It exceeds any plausible number of lost
/// writes, and a `u64` allows billions of bumps.
pub(crate) const REVISION_BUMP: u64 = 1_000_000_000;

/// The start of a base's name. It sorts before letters and digits, so every backend loads a base before its copies.
pub(crate) const BASE_PREFIX: &str = ".base.";

/// The position of a write in the global order. It becomes the object's `resourceVersion`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Revision(pub u64);

impl fmt::Display for Revision {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// A storage tenant: the key space of the platform, or of a logical cluster identified by its UID.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Tenant(Name);

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Name {
    /// The first bytes of the name, as a number with the same order. A search among thousands of tenants then reads only
    /// the name that it finds.
    prefix: u64,
    text: Text,
}

/// A shared string that orders like `str`. Each write compares dozens of these in the store's maps. Most are the same
/// allocation or differ in their first byte, and neither case needs `memcmp`.
#[derive(Clone, PartialEq, Eq, Hash)]
struct Text(Arc<str>);

impl Ord for Text {
    #[inline]
    fn cmp(&self, other: &Self) -> Ordering {
        if Arc::ptr_eq(&self.0, &other.0) {
            return Ordering::Equal;
        }
        let first = self.0.as_bytes().first().cmp(&other.0.as_bytes().first());
        first.then_with(|| self.0.cmp(&other.0))
    }
}

impl PartialOrd for Text {
    #[inline]
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl fmt::Debug for Text {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(&self.0, f)
    }
}

impl fmt::Debug for Tenant {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Tenant").field(&self.0.text).finish()
    }
}

impl Hash for Tenant {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.0.text.hash(state);
    }
}

impl Tenant {
    /// Returns the platform's tenant.
    pub fn platform() -> Self {
        static PLATFORM: LazyLock<Tenant> = LazyLock::new(|| Tenant::logical("platform"));
        PLATFORM.clone()
    }

    /// Returns the tenant of the logical cluster `id`.
    pub fn logical(id: &str) -> Self {
        let prefix = std::array::from_fn(|index| id.as_bytes().get(index).copied().unwrap_or(0));
        Tenant(Name { prefix: u64::from_be_bytes(prefix), text: Text(Arc::from(id)) })
    }

    /// Returns the tenant's name.
    pub fn as_str(&self) -> &str {
        &self.0.text.0
    }

    /// Returns whether this is the platform's tenant.
    pub fn is_platform(&self) -> bool {
        self.as_str() == "platform"
    }

    /// Returns the base `id`, whose storage is charged to `owner`. The owner's name must not contain a dot.
    pub fn base(owner: &str, id: &str) -> Self {
        Tenant::logical(&format!("{BASE_PREFIX}{owner}.{id}"))
    }

    /// Returns the owner and the ID if this is a base.
    pub fn as_base(&self) -> Option<(&str, &str)> {
        self.as_str().strip_prefix(BASE_PREFIX)?.split_once('.')
    }

    /// Returns whether this is a base.
    pub fn is_base(&self) -> bool {
        is_base(self.as_str())
    }

    /// Returns whether no API server ever serves this tenant. Its name starts with a dot if backups include it, and
    /// with an underscore if they do not.
    pub fn is_hidden(&self) -> bool {
        self.as_str().starts_with(['.', '_'])
    }
}

/// Returns whether a tenant's name or a template's ID refers to a base.
pub(crate) fn is_base(name: &str) -> bool {
    name.starts_with(BASE_PREFIX)
}

/// A group-qualified resource name without a version, such as `configmaps` or `roles.rbac.authorization.k8s.io`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Resource(Text);

impl Resource {
    /// Creates a resource name. `group` is empty for the core group.
    pub fn new(plural: &str, group: &str) -> Self {
        if group.is_empty() { Resource::stored(plural) } else { Resource::stored(&[plural, ".", group].concat()) }
    }

    /// Restores a resource name from the output of [`Resource::as_str`].
    pub(crate) fn stored(name: &str) -> Self {
        Resource(Text(Arc::from(name)))
    }

    /// Returns `plural` or `plural.group`.
    pub fn as_str(&self) -> &str {
        &self.0.0
    }
}

// Both types compare like their strings, so maps can be queried with a `&str`.
impl Borrow<str> for Tenant {
    fn borrow(&self) -> &str {
        &self.0.text.0
    }
}

impl Borrow<str> for Resource {
    fn borrow(&self) -> &str {
        &self.0.0
    }
}

/// The key of one object. Cheap to clone.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Key {
    pub tenant: Tenant,
    pub resource: Resource,
    /// Empty for cluster-scoped objects.
    pub namespace: Arc<str>,
    pub name: Arc<str>,
}

/// A tenant's collection of one resource, optionally restricted to a namespace.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Scope {
    pub tenant: Tenant,
    pub resource: Resource,
    /// `None` selects all namespaces.
    pub namespace: Option<Arc<str>>,
}

#[cfg(test)]
mod tests {
    use std::collections::HashSet;

    use super::{Resource, Tenant};

    #[test]
    fn tenants_and_resources_compare_and_hash_like_their_names() {
        let names = ["", "a", "a\0", "ab", "b", "abcdefgh", "abcdefgh1", "abcdefgh2", "abcdefgi", "é", ".base.a.b"];
        let hashed = HashSet::from(names.map(Tenant::logical));
        let resources = HashSet::from(names.map(Resource::stored));
        for left in names {
            assert!(hashed.contains(left) && resources.contains(left), "{left:?}");
            for right in names {
                assert_eq!(Tenant::logical(left).cmp(&Tenant::logical(right)), left.cmp(right), "{left:?} {right:?}");
                assert_eq!(Resource::stored(left).cmp(&Resource::stored(right)), left.cmp(right), "{left:?} {right:?}");
            }
        }
    }
}
