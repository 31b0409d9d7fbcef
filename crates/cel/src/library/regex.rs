//! Regular expressions in Go's syntax.

use allotment_machinery::schema::Pattern;

use super::strings::limit;
use crate::budget::Budget;
use crate::error::EvalError;
use crate::value::{Outcome, Value};

/// The checker converts the second argument to a [`Regex`].
pub(super) const SIGNATURES: &str = "
    matches @matches .matches(string, string) bool
    .find(string, string) string
    .findAll(string, string) list<string>
    .findAll(string, string, int) list<string>
";

/// Steps for compiling any pattern, and for each state of its automaton.
const COMPILE_STEPS: usize = 4000;
const COMPILE_STEPS_PER_STATE: usize = 40;

/// Number of states at which a pattern exceeds the size that [`Pattern`] compiles.
const MAX_STATES: usize = 50_000;

/// Assumed number of states of a Unicode class such as `\pL`.
const UNICODE_CLASS_STATES: usize = 500;

/// A compiled pattern with the cost of using it.
#[derive(Debug)]
pub(crate) struct Regex {
    pattern: Pattern,
    /// Steps for each byte of text. In the worst case, every state is active at every byte.
    steps_per_byte: usize,
}

impl Regex {
    pub(crate) fn new(source: &str, budget: &mut Budget) -> Result<Self, EvalError> {
        let states = count_states(source);
        // Case folding walks every code point of a class.
        let folded = if source.contains("(?") && source.contains('i') { wide_classes(source) * 50_000 } else { 0 };
        budget.charge(COMPILE_STEPS + folded + (states.min(MAX_STATES) + source.len()) * COMPILE_STEPS_PER_STATE)?;
        budget.charge(source.matches("\\p").chain(source.matches("\\P")).count() * UNICODE_CLASS_STATES * 4)?;
        let pattern = Pattern::new(source).map_err(EvalError::failed)?;
        Ok(Regex { pattern, steps_per_byte: (source.len() / 4).max(states.min(MAX_STATES) / 32).max(1) })
    }

    pub(crate) fn source(&self) -> &str {
        self.pattern.source()
    }
}

pub(super) fn call<'a>(name: &str, arguments: &[Value<'a>], budget: &mut Budget) -> Outcome<'a> {
    let [Value::String(text), Value::Regex(regex), rest @ ..] = arguments else { return Err(EvalError::NoOverload) };
    budget.charge((text.len() + 1).saturating_mul(regex.steps_per_byte))?;
    let count = match (name, rest) {
        ("matches" | "@matches", []) => return Ok(Value::Bool(regex.pattern.is_match(text))),
        ("find", []) => return Ok(Value::string(regex.pattern.find_all(text).next().map_or("", |found| &text[found]))),
        ("findAll", []) => usize::MAX,
        ("findAll", [Value::Int(count)]) => limit(*count),
        _ => return Err(EvalError::NoOverload),
    };
    let mut matches = Vec::new();
    for found in regex.pattern.find_all(text).take(count) {
        budget.charge_items(1)?;
        // Finding a match can scan the rest of the text.
        budget.charge_scan(text.len() - found.start)?;
        matches.push(Value::string(&text[found]));
    }
    Value::list(matches)
}

/// Returns an upper bound on the number of classes that can contain a large range of code points.
fn wide_classes(source: &str) -> usize {
    let escapes = ["\\p", "\\P", "\\x{", "\\u", "\\U", "\\D", "\\W", "\\S", "[^"];
    escapes.iter().map(|escape| source.matches(escape).count()).sum::<usize>()
        + source.split('-').skip(1).filter(|rest| rest.starts_with(|end: char| !end.is_ascii())).count()
}

/// Estimates the size of a pattern's automaton, in which `x{3}` has three copies of `x`.
fn count_states(source: &str) -> usize {
    // The states of the enclosing groups, of the current group and of its last element.
    let (mut outer, mut total, mut last) = (Vec::new(), 0_usize, 0_usize);
    let (mut symbols, mut in_class) = (source.chars(), false);
    while let Some(symbol) = symbols.next() {
        let states = match symbol {
            '\\' if symbols.as_str().starts_with("x{") => {
                symbols.find(|symbol| *symbol == '}');
                4
            }
            '\\' if matches!(symbols.next(), Some('p' | 'P')) => {
                let name = symbols.as_str().strip_prefix('{').map(|name| name.trim_start_matches(char::is_alphabetic));
                symbols = name.map_or(symbols.as_str(), |rest| rest).chars();
                symbols.next();
                UNICODE_CLASS_STATES
            }
            '[' if !in_class => {
                (in_class, last) = (true, 0);
                1
            }
            ']' if in_class => {
                in_class = false;
                continue;
            }
            _ if in_class => usize::from(!symbol.is_ascii()),
            '(' => {
                outer.push(std::mem::take(&mut total));
                continue;
            }
            ')' => std::mem::replace(&mut total, outer.pop().unwrap_or(0)),
            '{' => {
                let rest = symbols.as_str().trim_start_matches(|symbol: char| "0123456789, ".contains(symbol));
                let bounds = &symbols.as_str()[..symbols.as_str().len() - rest.len()];
                let copies = bounds.split(',').filter_map(|bound| bound.trim().parse::<usize>().ok()).max();
                symbols = rest.strip_prefix('}').unwrap_or(rest).chars();
                last.saturating_mul(copies.unwrap_or(1))
            }
            _ => 1,
        };
        last = if in_class { last.saturating_add(states) } else { states };
        total = total.saturating_add(states);
    }
    outer.into_iter().fold(total, usize::saturating_add)
}
