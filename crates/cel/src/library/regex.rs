//! Regular expressions in Go's syntax.

use allotment_machinery::schema::{MatchCursor, Pattern};

use super::strings::limit;
use crate::budget::Budget;
use crate::error::EvalError;
use crate::value::{Outcome, Value};

/// The checker converts the second argument to a [`Regex`].
pub(super) const SIGNATURES: &str = "
    matches .matches(string, string) bool
    .find(string, string) string
    .findAll(string, string) list<string>
    .findAll(string, string, int) list<string>
";

/// Steps for compiling any pattern.
const COMPILE_STEPS: usize = 4000;

/// A validated pattern.
#[derive(Debug)]
pub(crate) struct Regex(Pattern);

impl Regex {
    pub(crate) fn new(source: &str, budget: &mut Budget) -> Result<Self, EvalError> {
        budget.charge(COMPILE_STEPS.saturating_add(Pattern::parse_steps(source)))?;
        let (pattern, cost) = Pattern::with_cost(source).map_err(EvalError::failed)?;
        budget.charge(cost.build_steps)?;
        Ok(Regex(pattern))
    }

    pub(crate) fn source(&self) -> &str {
        self.0.source()
    }
}

pub(super) fn call<'a>(name: &str, arguments: &[Value<'a>], budget: &mut Budget) -> Outcome<'a> {
    let [Value::String(text), Value::Regex(regex), rest @ ..] = arguments else { return Err(EvalError::NoOverload) };
    // Kubernetes charges this much. A search that takes longer pays for its actual steps.
    let mut prepaid = (text.len() + 1).saturating_mul((regex.source().len() / 4).max(1));
    let mut cursor = MatchCursor::default();
    let count = match (name, rest) {
        ("matches", []) => {
            return budget.search(prepaid, |steps| regex.0.try_match(text, steps)).map(Value::Bool);
        }
        ("find", []) => {
            let found = budget.search(prepaid, |steps| regex.0.try_find(text, &mut cursor, steps))?;
            return Ok(Value::string(found.map_or("", |found| &text[found])));
        }
        ("findAll", []) => usize::MAX,
        ("findAll", [Value::Int(count)]) => limit(*count),
        _ => return Err(EvalError::NoOverload),
    };
    let mut matches = Vec::new();
    while matches.len() < count
        && let Some(found) = budget.search(prepaid, |steps| regex.0.try_find(text, &mut cursor, steps))?
    {
        prepaid = 0;
        budget.charge_items(1)?;
        matches.push(Value::string(&text[found]));
    }
    Value::list(matches)
}
