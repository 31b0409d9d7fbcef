//! The checked form of an expression, with names resolved and macros recognized.

use std::sync::Arc;

use crate::library::{Function, Overload, Regex};

#[derive(Debug)]
pub(crate) enum Node {
    Literal(Literal),
    /// A list or map of literals. An evaluation builds it once and keeps it under this index.
    Constant(usize, Box<Node>),
    /// A variable of the environment, by index.
    Global(usize),
    /// A macro's variable, by its position among those in scope.
    Local(usize),
    Select(Box<Select>),
    /// A function or operator, with its overload if only one fits. A method's receiver is the first argument.
    Call(&'static Function, Option<&'static Overload>, Box<[Node]>),
    /// Compiles a regular expression that is not a literal.
    Regex(Box<Node>),
    /// `||` or `&&`, with the operand value that decides the result.
    Logical(bool, Box<[Node; 2]>),
    Conditional(Box<[Node; 3]>),
    /// `or`, or `orValue` if `unwrap` is set. The alternative is evaluated only if it is needed.
    OrElse {
        unwrap: bool,
        operands: Box<[Node; 2]>,
    },
    List(Box<[Item]>),
    Map(Box<[(Node, Item)]>),
    Macro(Box<Macro>),
}

impl Node {
    /// Returns whether the node selects a field or an element, or chooses between two nodes. cel-go evaluates a chain
    /// of such nodes in one step.
    pub(crate) fn is_selection(&self) -> bool {
        match self {
            Node::Call(function, ..) => function.is_index(),
            other => matches!(other, Node::Select(_) | Node::Conditional(_)),
        }
    }
}

#[derive(Debug)]
pub(crate) enum Literal {
    Null,
    Bool(bool),
    Int(i64),
    Uint(u64),
    Double(f64),
    Duration(i64),
    String(Box<str>),
    Bytes(Arc<[u8]>),
    Type(&'static str),
    Regex(Arc<Regex>),
}

/// A list item or map value. An optional one is left out if it has no value.
#[derive(Debug)]
pub(crate) struct Item {
    pub(crate) value: Node,
    pub(crate) optional: bool,
}

#[derive(Debug)]
pub(crate) struct Select {
    pub(crate) operand: Node,
    pub(crate) field: Box<str>,
    pub(crate) mode: Selection,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Selection {
    /// `a.b`
    Required,
    /// `a.?b`
    Optional,
    /// `has(a.b)`
    Presence,
}

/// A macro that binds variables: a comprehension, `optMap` or `optFlatMap`.
#[derive(Debug)]
pub(crate) struct Macro {
    pub(crate) kind: MacroKind,
    pub(crate) range: Node,
    /// Whether the macro binds both the index or key and the value.
    pub(crate) two_variables: bool,
    pub(crate) filter: Option<Node>,
    pub(crate) body: Node,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum MacroKind {
    All,
    Exists,
    ExistsOne,
    /// `map`, `filter` and `transformList`
    TransformList,
    TransformMap,
    TransformMapEntry,
    SortBy,
    OptMap,
    OptFlatMap,
}
