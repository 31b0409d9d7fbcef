//! The functions and operators of CEL and of the Kubernetes libraries.
//!
//! Each module declares its overloads in a `SIGNATURES` table and implements them in a `call` function. The caller
//! charges a fixed cost for a call. The implementation charges for work that grows with its arguments, before it
//! allocates a result that can be much larger than they are.

mod authorizer;
mod conversions;
mod formats;
mod jsonpatch;
mod lists;
mod network;
mod operators;
mod quantity;
mod regex;
mod repetitions;
mod semver;
mod signature;
mod strings;
mod template;
mod time;
mod url;

use std::collections::BTreeMap;
use std::fmt;
use std::sync::LazyLock;

pub(crate) use authorizer::Authorization;
pub use authorizer::{AccessCheck, AccessDecision, Authorizer};
pub(crate) use conversions::{CONVERSIONS, describe};
pub(crate) use lists::sort_by_keys;
pub(crate) use network::Cidr;
pub(crate) use quantity::Quantity;
pub(crate) use regex::Regex;
pub use repetitions::check_repetitions;
pub(crate) use semver::Semver;
pub(crate) use signature::Overload;
pub(crate) use template::{check_template, template_verbs};
pub(crate) use time::Timestamp;
pub(crate) use url::Url;

use crate::budget::Budget;
use crate::error::EvalError;
use crate::value::{Outcome, Value};

/// Calls the function with the given name. Returns [`EvalError::NoOverload`] for arguments that it does not accept.
type Implementation = for<'a> fn(&str, &[Value<'a>], &mut Budget) -> Outcome<'a>;

const LIBRARIES: [(&str, Implementation); 14] = [
    (operators::SIGNATURES, operators::call),
    (conversions::SIGNATURES, conversions::call),
    (time::SIGNATURES, time::call),
    (strings::SIGNATURES, strings::call),
    (template::SIGNATURES, template::call),
    (lists::SIGNATURES, lists::call),
    (regex::SIGNATURES, regex::call),
    (url::SIGNATURES, url::call),
    (network::SIGNATURES, network::call),
    (quantity::SIGNATURES, quantity::call),
    (semver::SIGNATURES, semver::call),
    (formats::SIGNATURES, formats::call),
    (authorizer::SIGNATURES, authorizer::call),
    (jsonpatch::SIGNATURES, jsonpatch::call),
];

static FUNCTIONS: LazyLock<BTreeMap<&'static str, Function>> = LazyLock::new(|| {
    let mut functions = BTreeMap::new();
    for (library, (signatures, _)) in LIBRARIES.iter().enumerate() {
        for (name, overload) in signature::parse_table(signatures) {
            let function = functions.entry(name).or_insert_with(|| Function::new(name));
            function.overloads.push(overload);
            if !function.libraries.contains(&library) {
                function.libraries.push(library);
            }
        }
    }
    functions
});

/// Looks up a function by its name, or an operator by a name such as `_+_`.
pub(crate) fn find(name: &str) -> Option<&'static Function> {
    FUNCTIONS.get(name)
}

/// The groups of functions that [`crate::dialect`] treats specially.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum FunctionKind {
    Index,
    Equal,
    NotEqual,
    In,
    Add,
    SetsContains,
    SetsEquivalent,
    Format,
    /// Compares or adds the items of a list.
    Aggregate,
    Conversion,
    Other,
}

/// All overloads of one name.
pub(crate) struct Function {
    pub(crate) name: &'static str,
    pub(crate) kind: FunctionKind,
    pub(crate) overloads: Vec<Overload>,
    /// The positions in [`LIBRARIES`] of the libraries that declare the name.
    libraries: Vec<usize>,
}

impl Function {
    fn new(name: &'static str) -> Self {
        let kind = match name {
            "_[_]" | "_[?_]" => FunctionKind::Index,
            "_==_" => FunctionKind::Equal,
            "_!=_" => FunctionKind::NotEqual,
            "@in" => FunctionKind::In,
            "_+_" => FunctionKind::Add,
            "sets.contains" => FunctionKind::SetsContains,
            "sets.equivalent" => FunctionKind::SetsEquivalent,
            "format" => FunctionKind::Format,
            "min" | "max" | "sum" | "isSorted" => FunctionKind::Aggregate,
            _ if CONVERSIONS.contains(&name) => FunctionKind::Conversion,
            _ => FunctionKind::Other,
        };
        Function { name, kind, overloads: Vec::new(), libraries: Vec::new() }
    }

    pub(crate) fn is_index(&self) -> bool {
        self.kind == FunctionKind::Index
    }

    /// Calls the overload that accepts the values.
    pub(crate) fn call<'a>(&self, arguments: &[Value<'a>], budget: &mut Budget) -> Outcome<'a> {
        for library in &self.libraries {
            match LIBRARIES[*library].1(self.name, arguments, budget) {
                Err(EvalError::NoOverload) => {}
                result => return result,
            }
        }
        Err(EvalError::NoOverload)
    }
}

impl fmt::Debug for Function {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name)
    }
}
