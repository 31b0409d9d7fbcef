//! Field sets and set operations.
//!
//! A set is a sorted trie of path elements. A field's membership is independent of its children's: a set can contain
//! `spec.ports` without any port, or a port without `spec.ports`.

use super::element::PathElement;
use super::types::TypeRef;

/// A set of fields of one object.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FieldSet {
    nodes: Vec<Node>,
}

/// A trie node.
///
/// Invariant: `member` is true or `children` is not empty.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Node {
    pub(super) element: PathElement,
    /// Whether the field itself is in the set.
    pub(super) member: bool,
    pub(super) children: FieldSet,
}

impl Node {
    /// Adds the members of a node for the same element.
    fn absorb(&mut self, other: Node) {
        self.member |= other.member;
        self.children = std::mem::take(&mut self.children).into_union(other.children);
    }
}

impl FieldSet {
    /// Creates an empty set.
    pub const fn new() -> Self {
        FieldSet { nodes: Vec::new() }
    }

    pub(super) fn with_capacity(nodes: usize) -> Self {
        FieldSet { nodes: Vec::with_capacity(nodes) }
    }

    /// Creates a set that contains only `path`. An empty path yields an empty set, because the root cannot be owned.
    pub(crate) fn of_path(path: &[PathElement]) -> Self {
        let mut set = FieldSet::new();
        for (depth, element) in path.iter().enumerate().rev() {
            let member = depth + 1 == path.len();
            set = FieldSet { nodes: vec![Node { element: element.clone(), member, children: set }] };
        }
        set
    }

    /// Creates a set from dotted paths such as `metadata.name`.
    pub fn from_dotted_paths<'a>(paths: impl IntoIterator<Item = &'a str>) -> Self {
        paths.into_iter().fold(FieldSet::new(), |set, path| {
            let elements: Vec<PathElement> = path.split('.').map(PathElement::field).collect();
            set.into_union(FieldSet::of_path(&elements))
        })
    }

    /// Returns whether the set has no members.
    pub fn is_empty(&self) -> bool {
        self.nodes.is_empty()
    }

    pub(super) fn nodes(&self) -> &[Node] {
        &self.nodes
    }

    /// Inserts a node, merging it with any node for the same element. Ignores empty nodes. Appending in order is
    /// fastest.
    pub(super) fn push(&mut self, node: Node) {
        if !node.member && node.children.is_empty() {
            return;
        }
        if self.nodes.last().is_none_or(|last| last.element < node.element) {
            self.nodes.push(node);
            return;
        }
        match self.nodes.binary_search_by(|existing| existing.element.cmp(&node.element)) {
            Ok(index) => self.nodes[index].absorb(node),
            Err(index) => self.nodes.insert(index, node),
        }
    }

    pub(super) fn find(&self, element: &PathElement) -> Option<&Node> {
        self.nodes.binary_search_by(|existing| existing.element.cmp(element)).ok().map(|index| &self.nodes[index])
    }

    /// Returns whether `path` is a member.
    pub fn has(&self, path: &[PathElement]) -> bool {
        let Some((last, parents)) = path.split_last() else { return false };
        let set = parents.iter().try_fold(self, |set, element| set.find(element).map(|node| &node.children));
        set.and_then(|set| set.find(last)).is_some_and(|node| node.member)
    }

    /// Returns the fields that are in either set.
    #[must_use]
    pub fn union(&self, other: &FieldSet) -> FieldSet {
        self.clone().into_union(other.clone())
    }

    /// Computes [`FieldSet::union`] without copying nodes.
    #[must_use]
    pub(super) fn into_union(self, other: FieldSet) -> FieldSet {
        if other.is_empty() {
            return self;
        }
        if self.is_empty() {
            return other;
        }
        let mut nodes = Vec::with_capacity(self.nodes.len() + other.nodes.len());
        let mut others = other.nodes.into_iter().peekable();
        for mut node in self.nodes {
            while let Some(earlier) = others.next_if(|other| other.element < node.element) {
                nodes.push(earlier);
            }
            if let Some(same) = others.next_if(|other| other.element == node.element) {
                node.absorb(same);
            }
            nodes.push(node);
        }
        nodes.extend(others);
        FieldSet { nodes }
    }

    /// Returns the fields that are in both sets.
    #[must_use]
    pub fn intersection(&self, other: &FieldSet) -> FieldSet {
        let mut out = FieldSet::new();
        for node in &self.nodes {
            if let Some(found) = other.find(&node.element) {
                let children = node.children.intersection(&found.children);
                let member = node.member && found.member;
                out.push(Node { element: node.element.clone(), member, children });
            }
        }
        out
    }

    /// Returns the fields that are not in `other`. Children of a removed field are kept.
    #[must_use]
    pub fn difference(&self, other: &FieldSet) -> FieldSet {
        self.clone().into_difference(other)
    }

    /// Computes [`FieldSet::difference`] in place.
    #[must_use]
    pub(super) fn into_difference(mut self, other: &FieldSet) -> FieldSet {
        self.subtract(other, false);
        self
    }

    /// Returns the fields that are neither in `other` nor descendants of its members.
    #[must_use]
    #[cfg(test)]
    pub(crate) fn recursive_difference(&self, other: &FieldSet) -> FieldSet {
        self.clone().into_recursive_difference(other)
    }

    /// Keeps the fields that are neither in `other` nor descendants of its members.
    #[must_use]
    pub(super) fn into_recursive_difference(mut self, other: &FieldSet) -> FieldSet {
        self.subtract(other, true);
        self
    }

    fn subtract(&mut self, other: &FieldSet, recursive: bool) {
        if other.is_empty() {
            return;
        }
        self.nodes.retain_mut(|node| match other.find(&node.element) {
            None => true,
            Some(removed) if recursive && removed.member => false,
            Some(removed) => {
                node.member &= !removed.member;
                node.children.subtract(&removed.children, recursive);
                node.member || !node.children.is_empty()
            }
        });
    }

    /// Returns whether `other` has every member of this set.
    pub(super) fn is_subset(&self, other: &FieldSet) -> bool {
        self.nodes.iter().all(|node| {
            let found = other.find(&node.element);
            found.is_some_and(|found| (found.member || !node.member) && node.children.is_subset(&found.children))
        })
    }

    /// Returns the paths of all members. At each level, direct members precede their descendants.
    pub fn paths(&self) -> Vec<Vec<&PathElement>> {
        let mut paths = Vec::new();
        self.collect_paths(&mut Vec::new(), &mut paths);
        paths
    }

    fn collect_paths<'a>(&'a self, prefix: &mut Vec<&'a PathElement>, paths: &mut Vec<Vec<&'a PathElement>>) {
        for node in self.nodes.iter().filter(|node| node.member) {
            paths.push(prefix.iter().copied().chain([&node.element]).collect());
        }
        for node in self.nodes.iter().filter(|node| !node.children.is_empty()) {
            prefix.push(&node.element);
            node.children.collect_paths(prefix, paths);
            prefix.pop();
        }
    }

    /// Makes every declared field that has children a member, like `EnsureNamedFieldsAreMembers`. Sets normally omit
    /// these fields, because they exist regardless of which manager writes to them.
    #[must_use]
    pub(super) fn with_named_fields(&self, ty: TypeRef<'_>) -> FieldSet {
        let atom = ty.resolve();
        let nodes = self.nodes.iter().map(|node| {
            let mut member = node.member;
            let inner = match (&node.element, &atom.map, &atom.list) {
                (PathElement::Field(name), Some(map), _) => {
                    let declared = map.field(name);
                    member |= declared.is_some() && !node.children.is_empty();
                    declared.unwrap_or(map.element())
                }
                (PathElement::Key(_), _, Some(list)) => list.element(),
                _ => TypeRef::nothing(),
            };
            Node { element: node.element.clone(), member, children: node.children.with_named_fields(inner) }
        });
        FieldSet { nodes: nodes.collect() }
    }
}
