//! The `jsonpatch` library of mutating admission policies.

use crate::budget::Budget;
use crate::error::EvalError;
use crate::value::{Outcome, Value};

pub(super) const SIGNATURES: &str = "jsonpatch.escapeKey(string) string";

pub(super) fn call<'a>(_name: &str, arguments: &[Value<'a>], budget: &mut Budget) -> Outcome<'a> {
    let [Value::String(key)] = arguments else { return Err(EvalError::NoOverload) };
    budget.charge(key.len().saturating_mul(2))?;
    Ok(Value::string(key.replace('~', "~0").replace('/', "~1")))
}
