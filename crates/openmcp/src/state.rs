//! The cached objects, and the index of which object belongs to which. It does no I/O.

use std::collections::BTreeSet;

use allotment_core::write::ObjectKey;
use allotment_framework::{Change, ObjectCache};
use kube::ResourceExt as _;
use kube::api::DynamicObject;

use crate::kind::Kind;
use crate::names::{NAME_PREFIX, SOURCE_ANNOTATION, TENANT, native_name};
use crate::views::{Access, Cluster, NativeAccess, NativeRequest, annotation, first_owner};

/// The identity of an object.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Node {
    pub(crate) kind: Kind,
    pub(crate) key: ObjectKey,
}

/// An entry of the index. The order of the fields keeps the children of one parent together.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Link {
    parent: Node,
    child: Node,
}

#[derive(Default)]
pub(crate) struct State {
    caches: [ObjectCache<DynamicObject>; Kind::ALL.len()],
    links: BTreeSet<Link>,
}

impl State {
    pub(crate) fn get(&self, kind: Kind, key: &ObjectKey) -> Option<&DynamicObject> {
        self.caches[kind as usize].get(key).map(AsRef::as_ref)
    }

    /// Returns the objects of one kind that belong to a parent, which need not exist.
    pub(crate) fn children(&self, parent_kind: Kind, key: &ObjectKey, kind: Kind) -> Vec<&DynamicObject> {
        let parent = Node { kind: parent_kind, key: key.clone() };
        // The empty key sorts before all others.
        let first = Link { parent: parent.clone(), child: Node { kind, key: ObjectKey::default() } };
        let links = self.links.range(first..).take_while(|link| link.parent == parent && link.child.kind == kind);
        links.filter_map(|link| self.get(kind, &link.child.key)).collect()
    }

    pub(crate) fn is_synced(&self) -> bool {
        self.caches.iter().all(ObjectCache::is_synced)
    }

    pub(crate) fn cache(&mut self, kind: Kind) -> &mut ObjectCache<DynamicObject> {
        &mut self.caches[kind as usize]
    }

    /// Updates the index after a change of a cache. Returns the OpenMCP objects to reconcile.
    pub(crate) fn index(&mut self, kind: Kind, change: &Change<DynamicObject>) -> Vec<Node> {
        let node = Node { kind, key: change.key.clone() };
        let old_parent = change.before.as_deref().and_then(|object| parent(kind, object));
        let new_parent = change.after.as_deref().and_then(|object| parent(kind, object));
        if let Some(parent) = &old_parent {
            self.links.remove(&Link { parent: parent.clone(), child: node.clone() });
        }
        if let Some(parent) = &new_parent {
            self.links.insert(Link { parent: parent.clone(), child: node.clone() });
        }

        let has_other_parent = old_parent != new_parent;
        let mut parents = Vec::from_iter(old_parent);
        if has_other_parent {
            parents.extend(new_parent);
        }
        let mut affected: Vec<Node> = match kind {
            // A profile outlasts its Purpose only while a Cluster uses it.
            Kind::Cluster if has_other_parent => parents.into_iter().chain([node]).collect(),
            Kind::Profile | Kind::Cluster | Kind::Access | Kind::Purpose => vec![node],
            Kind::Namespace => self.relabeled(change),
            Kind::Secret | Kind::NativeRequest | Kind::NativeAccess => parents,
            // Its parent is a native AccessRequest, whose own parent is the OpenMCP object.
            Kind::NativeSecret => parents.iter().filter_map(|access| self.parent_of(access)).collect(),
        };
        if kind != Kind::Cluster || concerns_access(change) {
            let dependents = self.dependents(kind, &affected);
            affected.extend(dependents);
        }
        if kind == Kind::Access {
            affected.extend(reporting_clusters(change));
        }
        affected
    }

    /// Returns the OpenMCP objects in a namespace whose labels have changed.
    fn relabeled(&self, change: &Change<DynamicObject>) -> Vec<Node> {
        let mut nodes = Vec::new();
        if change.before.as_ref().map(|it| it.labels()) == change.after.as_ref().map(|it| it.labels()) {
            return nodes;
        }
        for kind in [Kind::Cluster, Kind::Access] {
            for (key, _) in self.caches[kind as usize].in_namespace(&change.key.name) {
                nodes.push(Node { kind, key: key.clone() });
            }
        }
        nodes
    }

    fn parent_of(&self, node: &Node) -> Option<Node> {
        parent(node.kind, self.get(node.kind, &node.key)?)
    }

    /// Returns the children that must be reconciled with the `affected` objects, after a change of the kind `changed`.
    fn dependents(&self, changed: Kind, affected: &[Node]) -> Vec<Node> {
        let mut dependents = Vec::new();
        for node in affected {
            let kind = match node.kind {
                // The change of one Cluster does not concern the other Clusters of its profile.
                Kind::Profile if changed == Kind::Profile => Kind::Cluster,
                Kind::Cluster => Kind::Access,
                _ => continue,
            };
            for child in self.children(node.kind, &node.key, kind) {
                dependents.push(Node { kind, key: ObjectKey::of(&child.metadata) });
            }
        }
        dependents
    }
}

/// Returns whether the change of a Cluster can change the decisions for its AccessRequests.
///
/// A shared Cluster gets a finalizer for each user, so reconciling all of them each time would take quadratic time.
fn concerns_access(change: &Change<DynamicObject>) -> bool {
    let (Some(before), Some(after)) = (&change.before, &change.after) else { return true };
    Cluster(before).recorded_request() != Cluster(after).recorded_request()
}

/// Returns the Clusters that report the denial of an AccessRequest, before or after its change.
fn reporting_clusters(change: &Change<DynamicObject>) -> Vec<Node> {
    let mut clusters = Vec::new();
    for access in change.before.iter().chain(&change.after) {
        let access = Access(access);
        if access.control_plane_denial().is_some() {
            clusters.extend(access.cluster().map(|key| Node { kind: Kind::Cluster, key }));
        }
    }
    clusters
}

/// Returns whether the provider caches the object. It ignores native objects that it has not caused.
pub(crate) fn is_relevant(kind: Kind, object: &DynamicObject) -> bool {
    matches!(kind, Kind::Profile | Kind::Cluster | Kind::Access | Kind::Purpose | Kind::Namespace)
        || parent(kind, object).is_some()
}

/// Returns the object that this one refers to, or was created for.
fn parent(kind: Kind, object: &DynamicObject) -> Option<Node> {
    match kind {
        Kind::Profile | Kind::Purpose | Kind::Namespace => None,
        Kind::Cluster => Some(Node { kind: Kind::Profile, key: ObjectKey::cluster_wide(Cluster(object).profile()) }),
        Kind::Access => Some(Node { kind: Kind::Cluster, key: Access(object).cluster()? }),
        Kind::Secret => Some(Node { kind: Kind::Access, key: first_owner(object)? }),
        Kind::NativeSecret => {
            let key = first_owner(object).filter(|owner| owner.name.starts_with(NAME_PREFIX))?;
            Some(Node { kind: Kind::NativeAccess, key })
        }
        Kind::NativeRequest => source(object, NativeRequest(object).creator()?),
        Kind::NativeAccess => source(object, NativeAccess(object).requester()),
    }
}

/// Returns the OpenMCP object of a native request.
fn source(object: &DynamicObject, creator: &str) -> Option<Node> {
    let (kind, key) = annotation(object, SOURCE_ANNOTATION)?.split_once('/')?;
    let kind = [Kind::Cluster, Kind::Access].into_iter().find(|candidate| candidate.name() == kind)?;
    let key = ObjectKey::parse(key)?;
    // Any tenant can write the annotation, so it must agree with the creator and the name, which cannot change.
    let name = object.metadata.name.as_ref()?;
    if creator != TENANT || !name.starts_with(&native_name(kind, &key)) {
        return None;
    }
    Some(Node { kind, key })
}
