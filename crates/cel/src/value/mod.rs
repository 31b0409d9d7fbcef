//! Values during evaluation. Strings, lists and maps borrow from the JSON input, so reading a field copies nothing.

mod collections;
mod compare;
mod json;

use std::net::IpAddr;
use std::ops::Deref;
use std::rc::Rc;
use std::sync::Arc;

pub(crate) use collections::{List, Map, MapBuilder};
pub(crate) use compare::{compare, equal, identity};

use crate::error::EvalError;
use crate::library::{Authorization, Cidr, Quantity, Regex, Semver, Timestamp, Url};
use crate::node::Literal;

/// Maximum nesting of the lists, maps and optionals that an expression builds. Chained macros could otherwise build a
/// value that is too deep to compare or drop.
const MAX_NESTING: usize = 256;

pub(crate) type Outcome<'a> = Result<Value<'a>, EvalError>;

/// A value. Cloning one takes constant time.
#[derive(Clone, Debug)]
pub(crate) enum Value<'a> {
    Null,
    Bool(bool),
    Int(i64),
    Uint(u64),
    Double(f64),
    String(Text<'a>),
    Bytes(Arc<[u8]>),
    /// A duration in nanoseconds.
    Duration(i64),
    Timestamp(Timestamp),
    List(List<'a>),
    Map(Map<'a>),
    /// An optional value with its nesting depth.
    Optional(Option<Rc<Value<'a>>>, usize),
    Type(&'static str),
    Url(Rc<Url>),
    Ip(IpAddr),
    Cidr(Cidr),
    Quantity(Rc<Quantity>),
    Semver(Rc<Semver>),
    /// A named format.
    Format(&'static str),
    /// The compiled argument of `matches`, `find` or `findAll`.
    Regex(Arc<Regex>),
    /// The authorizer, a check or a decision.
    Authorization(Rc<Authorization<'a>>),
}

impl<'a> Value<'a> {
    pub(crate) const NONE: Self = Value::Optional(None, 0);

    pub(crate) fn from_literal(literal: &'a Literal) -> Self {
        match literal {
            Literal::Null => Value::Null,
            Literal::Bool(value) => Value::Bool(*value),
            Literal::Int(value) => Value::Int(*value),
            Literal::Uint(value) => Value::Uint(*value),
            Literal::Double(value) => Value::Double(*value),
            Literal::Duration(value) => Value::Duration(*value),
            Literal::String(value) => Value::borrowed(value),
            Literal::Bytes(value) => Value::Bytes(Arc::clone(value)),
            Literal::Type(name) => Value::Type(name),
            Literal::Regex(regex) => Value::Regex(Arc::clone(regex)),
        }
    }

    pub(crate) fn borrowed(text: &'a str) -> Self {
        Value::String(Text::Borrowed(text))
    }

    pub(crate) fn string(text: impl Into<Rc<str>>) -> Self {
        Value::String(Text::Shared(text.into()))
    }

    /// Converts a length or position.
    pub(crate) fn count(count: usize) -> Self {
        Value::Int(count as i64)
    }

    pub(crate) fn list(items: Vec<Self>) -> Outcome<'a> {
        List::new(items, None).map(Value::List)
    }

    pub(crate) fn optional(value: Option<Self>) -> Outcome<'a> {
        let depth = nesting(value.iter())?;
        Ok(Value::Optional(value.map(Rc::new), depth))
    }

    pub(crate) fn as_bool(&self) -> Result<bool, EvalError> {
        if let Value::Bool(value) = self { Ok(*value) } else { Err(EvalError::NoOverload) }
    }

    pub(crate) fn type_name(&self) -> &'static str {
        match self {
            Value::Null => "null_type",
            Value::Bool(_) => "bool",
            Value::Int(_) => "int",
            Value::Uint(_) => "uint",
            Value::Double(_) => "double",
            Value::String(_) | Value::Regex(_) => "string",
            Value::Bytes(_) => "bytes",
            Value::Duration(_) => "google.protobuf.Duration",
            Value::Timestamp(_) => "google.protobuf.Timestamp",
            Value::List(_) => "list",
            Value::Map(_) => "map",
            Value::Optional(..) => "optional_type",
            Value::Type(_) => "type",
            Value::Url(_) => "kubernetes.URL",
            Value::Ip(_) => "net.IP",
            Value::Cidr(_) => "net.CIDR",
            Value::Quantity(_) => "kubernetes.Quantity",
            Value::Semver(_) => "kubernetes.Semver",
            Value::Format(_) => "kubernetes.NamedFormat",
            Value::Authorization(_) => "kubernetes.authorization.Authorizer",
        }
    }
}

/// Returns the nesting depth of a new container that holds `children`.
fn nesting<'v, 'a: 'v>(children: impl Iterator<Item = &'v Value<'a>>) -> Result<usize, EvalError> {
    let depth = |child: &Value<'_>| match child {
        Value::List(List::Built(list)) => list.depth,
        Value::Map(Map::Built(map)) => map.depth,
        Value::Optional(_, depth) => *depth,
        _ => 0,
    };
    match children.map(depth).max().unwrap_or(0) {
        MAX_NESTING.. => Err(EvalError::failed(format!("a value is nested more than {MAX_NESTING} levels deep"))),
        deepest => Ok(deepest + 1),
    }
}

/// A string that is either part of the input or computed.
#[derive(Clone, Debug)]
pub(crate) enum Text<'a> {
    Borrowed(&'a str),
    Shared(Rc<str>),
}

impl Deref for Text<'_> {
    type Target = str;

    fn deref(&self) -> &str {
        match self {
            Text::Borrowed(text) => text,
            Text::Shared(text) => text,
        }
    }
}
