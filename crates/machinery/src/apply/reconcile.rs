//! Reconciles field sets with schema changes. When a granular field becomes atomic, a manager that owned part of it
//! owns all of it.

use super::element::PathElement;
use super::set::{FieldSet, Node};
use super::types::{MapAtom, TypeRef};

/// Returns `set` adjusted to the current type `ty`, or `None` if it needs no change.
pub fn reconcile(set: &FieldSet, ty: TypeRef<'_>) -> Option<FieldSet> {
    match reconcile_value(set, ty, false) {
        Outcome::Changed(set) => Some(set),
        // The root object cannot be owned, even if it is atomic.
        Outcome::Unchanged | Outcome::Atomic => None,
    }
}

enum Outcome {
    Unchanged,
    /// The updated children of the value.
    Changed(FieldSet),
    /// The value has become atomic.
    Atomic,
}

/// Reconciles the children of one value. `is_leaf` is true if the value is a member with no children.
fn reconcile_value(set: &FieldSet, ty: TypeRef<'_>, is_leaf: bool) -> Outcome {
    let atom = ty.resolve();
    if let Some(map) = atom.map {
        if is_undeclared(&map) {
            return Outcome::Unchanged;
        }
        if !is_leaf && map.atomic {
            return if set.is_empty() { Outcome::Unchanged } else { Outcome::Atomic };
        }
        return reconcile_children(set, |element| match element {
            PathElement::Field(name) => map.child_type(name),
            _ => map.element(),
        });
    }
    if atom.scalar.is_some() {
        return Outcome::Unchanged;
    }
    match atom.list {
        Some(list) if !is_leaf && list.atomic => Outcome::Atomic,
        Some(list) => reconcile_children(set, |_| list.element()),
        None => Outcome::Unchanged,
    }
}

/// Returns whether the map is untyped and declares no fields, in which case its atomicity is unknown.
fn is_undeclared(map: &MapAtom<'_>) -> bool {
    !map.has_fields() && map.element().is_untyped()
}

fn reconcile_children<'a>(set: &FieldSet, child_type: impl Fn(&PathElement) -> TypeRef<'a>) -> Outcome {
    let mut changed = false;
    let mut out = FieldSet::new();
    for node in set.nodes() {
        let ty = child_type(&node.element);
        let is_leaf = node.member && node.children.is_empty();
        let outcome = if ty.is_nothing() { Outcome::Unchanged } else { reconcile_value(&node.children, ty, is_leaf) };
        out.push(match outcome {
            Outcome::Unchanged => node.clone(),
            Outcome::Changed(children) => {
                changed = true;
                Node { children, ..node.clone() }
            }
            Outcome::Atomic => {
                changed = true;
                Node { element: node.element.clone(), member: true, children: FieldSet::new() }
            }
        });
    }
    if changed { Outcome::Changed(out) } else { Outcome::Unchanged }
}
