//! Static types and their unification, which follows the rules of cel-go's checker.

use std::fmt;
use std::sync::Arc;

use allotment_machinery::schema::Shape;

use crate::declaration::Declaration;

/// Maximum number of nodes that one operation on types may visit. Macros can double the size of a type at each step.
const MAX_TYPE_NODES: usize = 512;

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Type<'s> {
    Dyn,
    Null,
    Bool,
    Int,
    Uint,
    Double,
    String,
    Bytes,
    Duration,
    Timestamp,
    /// The type of types.
    Meta,
    List(Arc<Type<'s>>),
    Map(Arc<Type<'s>>, Arc<Type<'s>>),
    Optional(Arc<Type<'s>>),
    Object(Declaration<'s>),
    /// A library type, such as `net.IP`.
    Opaque(&'static str),
    /// A type parameter of a signature, or a type that is not inferred yet.
    Variable(usize),
}

impl<'s> Type<'s> {
    pub(crate) const AUTHORIZER: Self = Type::Opaque("kubernetes.authorization.Authorizer");
    pub(crate) const RESOURCE_CHECK: Self = Type::Opaque("kubernetes.authorization.ResourceCheck");

    /// Returns the type of a schema node, or `None` if the node has no type and is therefore not accessible.
    pub(crate) fn of(declaration: Declaration<'s>) -> Option<Self> {
        Some(match (declaration.schema.shape, declaration.schema.format()) {
            (Shape::Any, _) => return None,
            (Shape::IntOrString, _) => Type::Dyn,
            (Shape::Array, _) => Type::of(declaration.element()?)?.list(),
            (Shape::Object, _) if declaration.is_map() => Type::map(Type::String, Type::of(declaration.element()?)?),
            (Shape::Object, _) => Type::Object(declaration),
            (Shape::String, "byte") => Type::Bytes,
            (Shape::String, "duration") => Type::Duration,
            (Shape::String, "date" | "date-time") => Type::Timestamp,
            (Shape::String, _) => Type::String,
            (Shape::Integer, _) => Type::Int,
            (Shape::Number, _) => Type::Double,
            (Shape::Boolean, _) => Type::Bool,
        })
    }

    pub(crate) fn list(self) -> Self {
        Type::List(Arc::new(self))
    }

    pub(crate) fn optional(self) -> Self {
        Type::Optional(Arc::new(self))
    }

    pub(crate) fn map(key: Self, value: Self) -> Self {
        Type::Map(Arc::new(key), Arc::new(value))
    }

    /// Returns a copy with `change` applied to each type parameter.
    fn map_parameters(&self, mut change: impl FnMut(&Self) -> Self) -> Self {
        match self {
            Type::List(item) => change(item).list(),
            Type::Optional(value) => change(value).optional(),
            Type::Map(key, value) => Type::map(change(key), change(value)),
            other => other.clone(),
        }
    }

    /// Returns a copy in which variables are renumbered to start at `first`.
    pub(super) fn instantiate(&self, first: usize) -> Self {
        match self {
            Type::Variable(index) => Type::Variable(first + index),
            other => other.map_parameters(|parameter| parameter.instantiate(first)),
        }
    }

    /// Returns a copy in which the remaining variables are `dyn`.
    pub(super) fn erase_variables(&self) -> Self {
        match self {
            Type::Variable(_) => Type::Dyn,
            other => other.map_parameters(Type::erase_variables),
        }
    }

    /// Returns the type that Kubernetes gives a computed variable: all but scalars, lists and maps become `dyn`.
    pub(crate) fn widened(&self) -> Self {
        match self {
            Type::Null | Type::Meta | Type::Optional(_) | Type::Object(_) | Type::Opaque(_) | Type::Variable(_) => {
                Type::Dyn
            }
            other => other.map_parameters(Type::widened),
        }
    }

    fn contains_variable(&self, index: usize) -> bool {
        match self {
            Type::Variable(own) => *own == index,
            Type::List(inner) | Type::Optional(inner) => inner.contains_variable(index),
            Type::Map(key, value) => key.contains_variable(index) || value.contains_variable(index),
            _ => false,
        }
    }

    fn is_at_least_as_general(&self, other: &Self) -> bool {
        match (self, other) {
            (Type::Dyn | Type::Variable(_), _) => true,
            (Type::List(own), Type::List(other)) | (Type::Optional(own), Type::Optional(other)) => {
                own.is_at_least_as_general(other)
            }
            (Type::Map(key, value), Type::Map(other_key, other_value)) => {
                key.is_at_least_as_general(other_key) && value.is_at_least_as_general(other_value)
            }
            _ => self == other,
        }
    }

    pub(super) fn most_general(self, other: Self) -> Self {
        if self.is_at_least_as_general(&other) { self } else { other }
    }

    fn is_nullable(&self) -> bool {
        matches!(self, Type::Object(_) | Type::Opaque(_) | Type::Optional(_) | Type::Duration | Type::Timestamp)
    }
}

impl fmt::Display for Type<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Type::List(item) => return write!(f, "list({item})"),
            Type::Map(key, value) => return write!(f, "map({key}, {value})"),
            Type::Optional(value) => return write!(f, "optional_type({value})"),
            Type::Dyn | Type::Variable(_) => "dyn",
            Type::Null => "null",
            Type::Bool => "bool",
            Type::Int => "int",
            Type::Uint => "uint",
            Type::Double => "double",
            Type::String => "string",
            Type::Bytes => "bytes",
            Type::Duration => "duration",
            Type::Timestamp => "timestamp",
            Type::Meta => "type",
            Type::Object(_) => "object",
            Type::Opaque(name) => name,
        })
    }
}

/// The types inferred for variables.
#[derive(Default)]
pub(super) struct Inference<'s> {
    bindings: Vec<Option<Type<'s>>>,
    /// The previous bindings, to restore them if a unification fails.
    undo: Vec<(usize, Option<Type<'s>>)>,
    /// Nodes that the current operation has visited.
    nodes: usize,
    /// Nodes visited since the checker last charged them to the budget.
    pub(super) work: usize,
    /// Whether an operation exceeded [`MAX_TYPE_NODES`]. Its result is then meaningless.
    pub(super) overflowed: bool,
}

impl<'s> Inference<'s> {
    /// Creates `count` unbound variables and returns the index of the first.
    pub(super) fn allocate(&mut self, count: usize) -> usize {
        self.bindings.resize(self.bindings.len() + count, None);
        self.bindings.len() - count
    }

    pub(super) fn variable(&mut self) -> Type<'s> {
        Type::Variable(self.allocate(1))
    }

    /// Replaces bound variables with their types.
    pub(super) fn resolve(&mut self, input: &Type<'s>) -> Type<'s> {
        self.nodes = 0;
        self.substitute(input)
    }

    /// Unifies each pair of types. If one fails, no variable changes.
    pub(super) fn unify_all<'t>(&mut self, mut pairs: impl Iterator<Item = (&'t Type<'s>, &'t Type<'s>)>) -> bool
    where
        's: 't,
    {
        self.undo.clear();
        let unified = pairs.all(|(left, right)| {
            self.nodes = 0;
            self.unify_pair(left, right)
        });
        while !unified && let Some((index, previous)) = self.undo.pop() {
            self.bindings[index] = previous;
        }
        unified
    }

    pub(super) fn unify(&mut self, left: &Type<'s>, right: &Type<'s>) -> bool {
        self.unify_all(std::iter::once((left, right)))
    }

    fn visit(&mut self) -> bool {
        self.nodes += 1;
        self.work += 1;
        self.overflowed |= self.nodes > MAX_TYPE_NODES;
        !self.overflowed
    }

    fn substitute(&mut self, input: &Type<'s>) -> Type<'s> {
        if !self.visit() {
            return Type::Dyn;
        }
        match input {
            Type::Variable(index) => match self.bindings[*index].clone() {
                Some(bound) => self.substitute(&bound),
                None => input.clone(),
            },
            other => other.map_parameters(|parameter| self.substitute(parameter)),
        }
    }

    fn unify_pair(&mut self, left: &Type<'s>, right: &Type<'s>) -> bool {
        if !self.visit() {
            return false;
        }
        match (left, right) {
            (other, Type::Variable(index)) | (Type::Variable(index), other) => self.bind(*index, other),
            (Type::Dyn, _) | (_, Type::Dyn) | (Type::Null, Type::Null) => true,
            (Type::Null, other) | (other, Type::Null) => other.is_nullable(),
            (Type::List(left), Type::List(right)) | (Type::Optional(left), Type::Optional(right)) => {
                self.unify_pair(left, right)
            }
            (Type::Map(left_key, left), Type::Map(right_key, right)) => {
                self.unify_pair(left_key, right_key) && self.unify_pair(left, right)
            }
            _ => left == right,
        }
    }

    /// Binds a variable to `other`. A bound variable becomes the more general of the two types.
    fn bind(&mut self, index: usize, other: &Type<'s>) -> bool {
        if *other == Type::Variable(index) {
            return true;
        }
        let previous = self.bindings[index].clone();
        let bound = match &previous {
            Some(previous) if !self.unify_pair(other, previous) => return false,
            Some(previous) => other.clone().most_general(previous.clone()),
            None => other.clone(),
        };
        let resolved = self.substitute(&bound);
        if resolved.contains_variable(index) {
            return previous.is_some() || resolved == Type::Variable(index);
        }
        self.bindings[index] = Some(bound);
        self.undo.push((index, previous));
        true
    }
}
