//! The objects that depend on each other, and the messages that name them.

use std::collections::BTreeSet;
use std::fmt;

use allotment_api::names::{FORCE_DELETE, PLANES_NAMESPACE};

use crate::write::ObjectKey;

/// Maximum number of dependents that a message names.
const MAX_NAMES: usize = 10;

/// An object that can have dependents, or be one.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Item {
    /// The platform's own objects, after `allot bootstrap`.
    Landscape,
    Seed(String),
    Provider(String),
    /// A ProviderConfig of the provider `virtual`.
    Host(String),
    /// A ProviderConfig of another provider.
    Config {
        provider: String,
        name: String,
    },
    Access(ObjectKey),
    Request(ObjectKey),
    Cluster(ObjectKey),
    /// A control plane, component, NodePool or record that a provider has created for this Cluster.
    PartOf(ObjectKey),
    Shoot(ObjectKey),
    Secret(ObjectKey),
    Namespace(String),
    /// A ClusterSnapshot with data on a host.
    Snapshot(ObjectKey),
}

impl Item {
    /// Returns the namespace that contains the object, which is empty if it is cluster-scoped.
    pub fn namespace(&self) -> &str {
        match self {
            Item::Access(key)
            | Item::Request(key)
            | Item::Cluster(key)
            | Item::Shoot(key)
            | Item::Secret(key)
            | Item::Snapshot(key) => &key.namespace,
            Item::PartOf(_) => PLANES_NAMESPACE,
            Item::Landscape
            | Item::Seed(_)
            | Item::Provider(_)
            | Item::Host(_)
            | Item::Config { .. }
            | Item::Namespace(_) => "",
        }
    }
}

impl fmt::Display for Item {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Item::Landscape => f.write_str("the landscape that it stores"),
            Item::Seed(name) => write!(f, "Seed {name}"),
            Item::Provider(name) => write!(f, "ClusterProvider {name}"),
            Item::Host(name) => write!(f, "host {name}"),
            Item::Config { name, .. } => write!(f, "ProviderConfig {name}"),
            Item::Access(key) => write!(f, "AccessRequest {key}"),
            Item::Request(key) => write!(f, "ClusterRequest {key}"),
            Item::Cluster(key) => write!(f, "Cluster {key}"),
            Item::PartOf(key) => write!(f, "a part of Cluster {key}"),
            Item::Shoot(key) => write!(f, "Shoot {key}"),
            Item::Secret(key) => write!(f, "Secret {key}"),
            Item::Namespace(name) => write!(f, "namespace {name}"),
            Item::Snapshot(key) => write!(f, "ClusterSnapshot {key}"),
        }
    }
}

/// Names the first dependents that the reader may see, and counts the rest.
pub fn describe(dependents: &BTreeSet<Item>, is_visible: impl Fn(&Item) -> bool) -> String {
    let visible = dependents.iter().filter(|item| **item == Item::Landscape || is_visible(item));
    let names: Vec<String> = visible.take(MAX_NAMES).map(Item::to_string).collect();
    match (names.join(", "), dependents.len() - names.len()) {
        (names, 0) => names,
        (names, 1) if names.is_empty() => "1 dependent".to_owned(),
        (names, rest) if names.is_empty() => format!("{rest} dependents"),
        (names, rest) => format!("{names} and {rest} more"),
    }
}

/// Returns the status message of a deletion that waits for the dependents that [`describe`] has listed.
pub fn blocked_message(dependents: &str) -> String {
    format!("in use by {dependents}; to delete it anyway, an administrator can set the annotation {FORCE_DELETE}=true")
}
