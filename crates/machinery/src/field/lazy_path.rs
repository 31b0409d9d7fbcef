//! A stack-allocated field path that is formatted only when an error is reported.

use std::fmt;

use super::Path;

/// A path segment that borrows its parent.
#[derive(Clone, Copy, Debug)]
pub enum LazyPath<'a> {
    /// The value at which the traversal started.
    Root,
    /// An object field, displayed as `.name`.
    Field(&'a LazyPath<'a>, &'a str),
    /// A map entry, displayed as `[name]`.
    Key(&'a LazyPath<'a>, &'a str),
    /// A list item, displayed as `[index]`.
    Index(&'a LazyPath<'a>, usize),
}

impl LazyPath<'_> {
    /// Appends the segments to `base`.
    pub fn path(&self, base: &Path) -> Path {
        match self {
            LazyPath::Root => base.clone(),
            LazyPath::Field(parent, name) => parent.path(base).child(name),
            LazyPath::Key(parent, name) => parent.path(base).key(name),
            LazyPath::Index(parent, index) => parent.path(base).index(*index),
        }
    }
}

/// Formats the path like `spec.list[0].name`. The root is an empty string.
impl fmt::Display for LazyPath<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            LazyPath::Root => Ok(()),
            LazyPath::Field(LazyPath::Root, name) => f.write_str(name),
            LazyPath::Field(parent, name) => write!(f, "{parent}.{name}"),
            LazyPath::Key(parent, name) => write!(f, "{parent}[{name}]"),
            LazyPath::Index(parent, index) => write!(f, "{parent}[{index}]"),
        }
    }
}
