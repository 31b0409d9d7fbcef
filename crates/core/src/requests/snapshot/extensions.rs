//! The later fields of the snapshot's objects, parsed once on insertion.

use std::borrow::Cow;

use allotment_api::requests::{
    AccessExtensions, Extensions, PurposeExtensions, PurposeStatusExtensions, RequestExtensions,
    RequestStatusExtensions,
};

use super::KeyMap;

#[derive(Clone, Debug, Default)]
pub(crate) struct ParsedExtensions {
    pub(crate) request: Parsed<RequestExtensions>,
    pub(crate) request_status: Parsed<RequestStatusExtensions>,
    pub(crate) purpose: Parsed<PurposeExtensions>,
    pub(crate) purpose_status: Parsed<PurposeStatusExtensions>,
    pub(crate) access: Parsed<AccessExtensions>,
}

/// Parsed values by their JSON text. Equal values share an entry, and a dry run of a changed object cannot get the
/// fields of the stored one.
#[derive(Clone, Debug)]
pub(crate) struct Parsed<E> {
    entries: KeyMap<String, Entry<E>>,
    /// The value of the many objects that set no later field.
    unset: E,
}

#[derive(Clone, Debug)]
struct Entry<E> {
    value: E,
    references: usize,
}

impl<E: Default> Default for Parsed<E> {
    fn default() -> Self {
        Parsed { entries: KeyMap::new(), unset: E::default() }
    }
}

impl<E: Extensions + Clone> Parsed<E> {
    /// Returns the later fields of a folded object. Only an object outside the snapshot can need parsing.
    pub(crate) fn of(&self, object: &E::Object) -> Cow<'_, E> {
        let Some(text) = E::encoded(object) else { return Cow::Borrowed(&self.unset) };
        let entry = self.entries.get(text);
        entry.map_or_else(|| Cow::Owned(E::of(object)), |entry| Cow::Borrowed(&entry.value))
    }

    /// Records that an object was added, replaced or removed.
    pub(super) fn update(&mut self, old: Option<&E::Object>, new: Option<&E::Object>) {
        if let Some((new, text)) = new.zip(new.and_then(E::encoded)) {
            match self.entries.get_mut(text) {
                Some(entry) => entry.references += 1,
                None => _ = self.entries.insert(text.clone(), Entry { value: E::of(new), references: 1 }),
            }
        }
        if let Some(text) = old.and_then(E::encoded)
            && let Some(entry) = self.entries.get_mut(text)
        {
            entry.references -= 1;
            if entry.references == 0 {
                self.entries.remove(text);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use allotment_api::requests::ExtendedClusterRequest;
    use serde_json::{from_value, json};

    use super::*;
    use crate::requests::{Object, ObjectKind, Snapshot};
    use crate::write::ObjectKey;

    #[test]
    fn keeps_a_parsed_value_while_an_object_has_it() {
        let request = |name: &str, nodes: i32| {
            let object =
                json!({"metadata": {"namespace": "n", "name": name}, "spec": {"purposes": [], "nodes": nodes}});
            from_value::<ExtendedClusterRequest>(object).expect("a request").fold()
        };
        let is_cached = |snapshot: &Snapshot, nodes| {
            let extensions = snapshot.extensions.request.of(&request("a", nodes));
            assert_eq!(extensions.nodes, Some(nodes));
            matches!(extensions, Cow::Borrowed(_))
        };
        let mut snapshot = Snapshot::new();
        for (name, nodes) in [("a", 1), ("b", 1), ("b", 1), ("a", 2)] {
            snapshot.apply(Object::Request(request(name, nodes).into()));
        }
        assert_eq!([1, 2, 3].map(|nodes| is_cached(&snapshot, nodes)), [true, true, false]);
        snapshot.delete(ObjectKind::Request, &ObjectKey::new("n", "b"));
        assert_eq!([1, 2].map(|nodes| is_cached(&snapshot, nodes)), [false, true]);
    }
}
