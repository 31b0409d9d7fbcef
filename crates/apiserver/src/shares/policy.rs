//! The interface through which the platform tells the server to whom identities and objects belong.

use std::fmt::Debug;

use allotment_store::{Key, Store, StoreError, Tenant};

const NAMESPACE_OWNER: &str = "namespace ";

/// The source of tenants and owners. Without one, only identities and clusters have shares, and the platform API has no
/// storage limit.
#[async_trait::async_trait]
pub trait SharePolicy: Debug + Send + Sync + 'static {
    /// Returns the party of a user of the platform or of a logical cluster.
    fn party(&self, cluster: &Tenant, user: &str) -> Party;

    /// Returns the parts of a logical cluster that have an owner.
    fn owners(&self, cluster: &Tenant) -> Vec<OwnedPart>;

    /// Returns how an owner deletes the parts that it has released, for error messages.
    fn released_remedy(&self, owner: &str) -> String;

    /// Returns the storage limit that covers a namespace of the platform, if any.
    async fn platform_scope(&self, store: &dyn Store, namespace: &str) -> Result<Option<PlatformScope>, StoreError>;
}

/// The groups of identities with which a user shares its limits. The names appear in errors and reports.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Party {
    /// The user's tenant, if the cluster is shared.
    pub tenant: Option<String>,
    /// The owner of that tenant or of the cluster, who may have many.
    pub owner: Option<String>,
    /// The name prefix of the user's tenant in a logical cluster.
    pub prefix: Option<String>,
}

/// The objects of a logical cluster that count toward one owner.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct OwnedPart {
    /// Their name prefix. The empty prefix stands for the objects of no other part.
    pub prefix: String,
    pub owner: String,
    /// Whether the owner has given up its access to them.
    pub is_released: bool,
}

/// Namespaces of the platform that share one storage limit.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PlatformScope {
    /// The scope's name in errors. It is also the name of its owner.
    pub name: String,
    pub namespaces: Vec<String>,
    /// The name prefix of all scopes of this kind, if users can create more of them. They count as one owner.
    pub common_prefix: Option<&'static str>,
}

impl OwnedPart {
    /// Returns the one of a cluster's `parts` that has an object.
    pub(super) fn containing<'a>(parts: &'a [OwnedPart], key: &Key) -> Option<&'a OwnedPart> {
        let find = |prefix: &str| parts.iter().find(|part| part.prefix == prefix);
        key.prefix().and_then(find).or_else(|| find(""))
    }
}

impl PlatformScope {
    /// Returns the name of the owner that is a namespace of the platform.
    pub fn namespace_owner(namespace: &str) -> String {
        format!("{NAMESPACE_OWNER}{namespace}")
    }

    pub fn namespace_of(owner: &str) -> Option<&str> {
        owner.strip_prefix(NAMESPACE_OWNER)
    }
}
