//! The cached objects, and the index of which object belongs to which. It does no I/O.

use std::collections::BTreeSet;

use allotment_api::names::CREATED_BY;
use allotment_controllers::framework::{Change, ObjectCache};
use allotment_core::write::ObjectKey;
use kube::api::DynamicObject;

use crate::types::{Kind, NAME_PREFIX, SOURCE_ANNOTATION, TENANT, annotation, native_name, text};

/// The identity of an object.
pub(crate) type Node = (Kind, ObjectKey);

#[derive(Default)]
pub(crate) struct State {
    caches: [ObjectCache<DynamicObject>; Kind::ALL.len()],
    /// Each object's parent, followed by the object.
    links: BTreeSet<(Node, Node)>,
}

impl State {
    pub(crate) fn get(&self, kind: Kind, key: &ObjectKey) -> Option<&DynamicObject> {
        self.caches[kind as usize].get(key).map(AsRef::as_ref)
    }

    /// Returns the objects of one kind that belong to a parent, which need not exist.
    pub(crate) fn children(&self, parent_kind: Kind, key: &ObjectKey, kind: Kind) -> Vec<&DynamicObject> {
        let parent = (parent_kind, key.clone());
        let links = self.links.range((parent.clone(), (kind, ObjectKey::default()))..);
        let links = links.take_while(|(other, child)| *other == parent && child.0 == kind);
        links.filter_map(|(_, child)| self.get(kind, &child.1)).collect()
    }

    pub(crate) fn is_synced(&self) -> bool {
        self.caches.iter().all(ObjectCache::is_synced)
    }

    pub(crate) fn cache(&mut self, kind: Kind) -> &mut ObjectCache<DynamicObject> {
        &mut self.caches[kind as usize]
    }

    /// Updates the index after a change of a cache. Returns the OpenMCP objects to reconcile.
    pub(crate) fn index(&mut self, kind: Kind, change: &Change<DynamicObject>) -> Vec<Node> {
        let node = (kind, change.key.clone());
        let [old, new] = [&change.before, &change.after].map(|object| parent(kind, object.as_deref()?));
        if let Some(old) = &old {
            self.links.remove(&(old.clone(), node.clone()));
        }
        self.links.extend(new.clone().map(|new| (new, node.clone())));
        let parents = old.iter().chain(new.iter().filter(|_| old != new)).cloned();
        let mut affected: Vec<Node> = match kind {
            Kind::Cluster if old != new => parents.chain([node]).collect(),
            Kind::Profile | Kind::Cluster | Kind::Access | Kind::Purpose => vec![node],
            Kind::Secret | Kind::NativeRequest | Kind::NativeAccess => parents.collect(),
            Kind::NativeSecret => parents.filter_map(|(kind, key)| parent(kind, self.get(kind, &key)?)).collect(),
        };
        for (parent_kind, key) in affected.clone() {
            let dependent = match parent_kind {
                Kind::Profile if kind == Kind::Profile => Kind::Cluster,
                Kind::Cluster => Kind::Access,
                _ => continue,
            };
            let dependents = self.children(parent_kind, &key, dependent);
            affected.extend(dependents.into_iter().map(|object| (dependent, ObjectKey::of(&object.metadata))));
        }
        affected
    }
}

/// Returns whether the provider caches the object. It ignores native objects that it has not caused.
pub(crate) fn is_relevant(kind: Kind, object: &DynamicObject) -> bool {
    matches!(kind, Kind::Profile | Kind::Cluster | Kind::Access | Kind::Purpose) || parent(kind, object).is_some()
}

/// Returns the object that this one refers to, or was created for.
pub(crate) fn parent(kind: Kind, object: &DynamicObject) -> Option<Node> {
    let namespace = object.metadata.namespace.as_deref().unwrap_or_default();
    let owner = || Some(ObjectKey::new(namespace, &object.metadata.owner_references.as_ref()?.first()?.name));
    match kind {
        Kind::Profile | Kind::Purpose => None,
        Kind::Cluster => Some((Kind::Profile, ObjectKey::cluster_wide(text(object, "/spec/profile")))),
        Kind::Access => {
            let (name, other) = (text(object, "/spec/clusterRef/name"), text(object, "/spec/clusterRef/namespace"));
            let namespace = if other.is_empty() { namespace } else { other };
            (!name.is_empty()).then(|| (Kind::Cluster, ObjectKey::new(namespace, name)))
        }
        Kind::Secret => Some((Kind::Access, owner()?)),
        Kind::NativeSecret => Some((Kind::NativeAccess, owner().filter(|key| key.name.starts_with(NAME_PREFIX))?)),
        Kind::NativeRequest => source(object, annotation(object, CREATED_BY)?),
        Kind::NativeAccess => source(object, text(object, "/spec/requestedBy/username")),
    }
}

/// Returns the OpenMCP object of a native request. Any tenant can write the annotation, so it must agree with the
/// creator and the name, which cannot change.
fn source(object: &DynamicObject, creator: &str) -> Option<Node> {
    let (kind, key) = annotation(object, SOURCE_ANNOTATION)?.split_once('/')?;
    let kind = [Kind::Cluster, Kind::Access].into_iter().find(|candidate| candidate.name() == kind)?;
    let key = ObjectKey::parse(key)?;
    (creator == TENANT && object.metadata.name.as_ref()?.starts_with(&native_name(kind, &key))).then_some((kind, key))
}
