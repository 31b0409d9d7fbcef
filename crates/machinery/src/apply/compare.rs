//! Schema-aware comparison of two objects.

use std::collections::BTreeMap;

use super::element::PathElement;
use super::scalar;
use super::set::{FieldSet, Node};
use super::types::{ListAtom, MapAtom, TypeRef, is_scalar};
use crate::json::{Map, Value};

/// The fields in which two objects differ.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Comparison {
    /// Fields present only in the old object.
    pub removed: FieldSet,
    /// Fields present in both objects with different values.
    pub modified: FieldSet,
    /// Fields present only in the new object.
    pub added: FieldSet,
}

impl Comparison {
    /// Compares two objects of type `ty`.
    pub fn of(old: &Map, new: &Map, ty: TypeRef<'_>) -> Comparison {
        match ty.resolve().map {
            Some(map) if !map.atomic => compare_maps(&map, Some(old), Some(new)),
            _ => Comparison::default(),
        }
    }

    /// Excludes `fields` and their descendants from the comparison.
    #[must_use]
    pub fn excluding(self, fields: &FieldSet) -> Comparison {
        if fields.is_empty() {
            return self;
        }
        Comparison {
            removed: self.removed.into_recursive_difference(fields),
            modified: self.modified.into_recursive_difference(fields),
            added: self.added.into_recursive_difference(fields),
        }
    }

    /// Returns whether the objects are equal.
    pub fn is_same(&self) -> bool {
        self.removed.is_empty() && self.modified.is_empty() && self.added.is_empty()
    }

    /// Adds the changes of a child. Most change one set, so `element` is built only for the sets that need it.
    fn record(&mut self, element: impl Fn() -> PathElement, diff: ValueDiff) {
        let put = |set: &mut FieldSet, member: bool, children: FieldSet| {
            if member || !children.is_empty() {
                set.push(Node { element: element(), member, children });
            }
        };
        put(&mut self.removed, diff.change == Some(Change::Removed), diff.children.removed);
        put(&mut self.modified, diff.change == Some(Change::Modified), diff.children.modified);
        put(&mut self.added, diff.change == Some(Change::Added), diff.children.added);
    }

    fn union(self, other: Comparison) -> Comparison {
        if self.is_same() {
            return other;
        }
        Comparison {
            removed: self.removed.into_union(other.removed),
            modified: self.modified.into_union(other.modified),
            added: self.added.into_union(other.added),
        }
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Change {
    Removed,
    Modified,
    Added,
}

/// The change to a value itself and the changes to its descendants.
#[derive(Default)]
struct ValueDiff {
    change: Option<Change>,
    children: Comparison,
}

/// The result of comparing two values as a scalar, list or map.
enum AtomDiff {
    /// The values must be compared atomically.
    Leaf,
    /// The values are granular, and their children differ as given.
    Inner(Comparison),
}

/// Compares two values that are not identical.
fn compare_values(old: Option<&Value>, new: Option<&Value>, ty: TypeRef<'_>) -> ValueDiff {
    if old.is_none_or(is_scalar) && new.is_none_or(is_scalar) && ty.scalar().is_some() {
        return ValueDiff { change: compare_leaves(old, new), children: Comparison::default() };
    }
    let atom = ty.resolve();
    let old_atom = atom.deduced(old);
    let new_atom = atom.deduced(new);
    let mut children = Comparison::default();
    let mut change = None;
    let atom_diff = match (old, new) {
        (_, None) => compare_atoms(old_atom, old, new),
        (Some(_), Some(_)) if !old_atom.is_same(&new_atom) => {
            // The value changed its type, so compare it under the old atom and then under the new one.
            match compare_atoms(old_atom, old, new) {
                AtomDiff::Leaf => change = compare_leaves(old, new),
                AtomDiff::Inner(inner) => children = inner,
            }
            compare_atoms(new_atom, old, new)
        }
        _ => compare_atoms(new_atom, old, new),
    };
    match atom_diff {
        AtomDiff::Leaf => change = compare_leaves(old, new).or(change),
        AtomDiff::Inner(inner) => {
            children = children.union(inner);
            change = match (old, new) {
                (None, _) => Some(Change::Added),
                (_, None) => Some(Change::Removed),
                _ => change,
            };
        }
    }
    ValueDiff { change, children }
}

fn compare_leaves(old: Option<&Value>, new: Option<&Value>) -> Option<Change> {
    match (old, new) {
        (None, _) => Some(Change::Added),
        (_, None) => Some(Change::Removed),
        (Some(old), Some(new)) => (!scalar::equal(old, new)).then_some(Change::Modified),
    }
}

fn compare_atoms(atom: super::types::Atom<'_>, old: Option<&Value>, new: Option<&Value>) -> AtomDiff {
    if let Some(map) = atom.map {
        let old = old.and_then(Value::as_object);
        let new = new.and_then(Value::as_object);
        let empty = old.is_none_or(Map::is_empty) && new.is_none_or(Map::is_empty);
        return if map.atomic || empty { AtomDiff::Leaf } else { AtomDiff::Inner(compare_maps(&map, old, new)) };
    }
    if atom.scalar.is_some() {
        return AtomDiff::Leaf;
    }
    if let Some(list) = atom.list {
        let old = old.and_then(Value::as_array);
        let new = new.and_then(Value::as_array);
        let empty = old.is_none_or(<[Value]>::is_empty) && new.is_none_or(<[Value]>::is_empty);
        return if list.atomic || empty {
            AtomDiff::Leaf
        } else {
            AtomDiff::Inner(compare_lists(&list, old.unwrap_or_default(), new.unwrap_or_default()))
        };
    }
    AtomDiff::Inner(Comparison::default())
}

fn compare_maps(map: &MapAtom<'_>, old: Option<&Map>, new: Option<&Map>) -> Comparison {
    static EMPTY: Map = Map::new();
    let mut out = Comparison::default();
    for (name, old, new) in old.unwrap_or(&EMPTY).pair_with(new.unwrap_or(&EMPTY)) {
        // Most fields are unchanged, and need no lookup of their type.
        if old != new {
            out.record(|| PathElement::field(name), compare_values(old, new, map.child_type(name)));
        }
    }
    out
}

fn compare_lists(list: &ListAtom<'_>, old: &[Value], new: &[Value]) -> Comparison {
    let mut by_key: BTreeMap<PathElement, (Vec<&Value>, Vec<&Value>)> = BTreeMap::new();
    for item in old {
        if let Ok(key) = list.path_element(item) {
            by_key.entry(key).or_default().0.push(item);
        }
    }
    for item in new {
        if let Ok(key) = list.path_element(item) {
            by_key.entry(key).or_default().1.push(item);
        }
    }
    let element = list.element();
    let mut out = Comparison::default();
    for (key, (old, new)) in by_key {
        let diff = match (old.as_slice(), new.as_slice()) {
            ([old], [new]) if old == new => continue,
            ([] | [_], [] | [_]) => compare_values(old.first().copied(), new.first().copied(), element),
            // Items with duplicate keys are treated as one atomic value.
            ([_, _, ..], [_, _, ..]) => {
                let same = old.len() == new.len() && old.iter().zip(&new).all(|(old, new)| scalar::equal(old, new));
                ValueDiff { change: (!same).then_some(Change::Modified), children: Comparison::default() }
            }
            ([_, _, ..], _) => {
                let single = new.first().map(|new| compare_values(None, Some(new), element)).unwrap_or_default();
                out.record(|| key.clone(), single);
                ValueDiff { change: Some(Change::Removed), children: Comparison::default() }
            }
            (_, _) => {
                let single = old.first().map(|old| compare_values(Some(old), None, element)).unwrap_or_default();
                out.record(|| key.clone(), single);
                ValueDiff { change: Some(Change::Added), children: Comparison::default() }
            }
        };
        out.record(|| key.clone(), diff);
    }
    out
}
