//! Semantic versions.

use std::cmp::Ordering;
use std::rc::Rc;

use allotment_machinery::gotext::go_quote;

use crate::budget::Budget;
use crate::error::EvalError;
use crate::value::{Outcome, Value};

pub(super) const SIGNATURES: &str = "
    semver(string) semver
    semver(string, bool) semver
    isSemver(string) bool
    isSemver(string, bool) bool
    .major .minor .patch(semver) int
    .isGreaterThan .isLessThan(semver, semver) bool
    .compareTo(semver, semver) int
";

/// A version without its build metadata, which does not affect comparisons.
#[derive(Debug)]
pub(crate) struct Semver {
    numbers: [u64; 3],
    prerelease: Option<String>,
}

/// An identifier of a pre-release. Numbers sort before words.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Identifier<'a> {
    Number(u64),
    Word(&'a str),
}

impl Semver {
    fn parse(text: &str) -> Option<Self> {
        let (text, build) = text.split_once('+').map_or((text, None), |(text, build)| (text, Some(build)));
        let (core, prerelease) = text.split_once('-').map_or((text, None), |(core, rest)| (core, Some(rest)));
        let mut parts = core.split('.').map(number);
        let numbers = [parts.next()??, parts.next()??, parts.next()??];
        let is_valid = parts.next().is_none()
            && build.is_none_or(|build| build.split('.').all(is_word))
            && prerelease.is_none_or(|prerelease| prerelease.split('.').all(|part| identifier(part).is_some()));
        is_valid.then(|| Semver { numbers, prerelease: prerelease.map(str::to_owned) })
    }

    pub(crate) fn compare(&self, other: &Semver, budget: &mut Budget) -> Result<Ordering, EvalError> {
        let prerelease = match (&self.prerelease, &other.prerelease) {
            (Some(own), Some(other)) => {
                budget.charge(own.len() + other.len())?;
                own.split('.').map(identifier).cmp(other.split('.').map(identifier))
            }
            (own, other) => own.is_none().cmp(&other.is_none()),
        };
        Ok(self.numbers.cmp(&other.numbers).then(prerelease))
    }
}

pub(super) fn call<'a>(name: &str, arguments: &[Value<'a>], budget: &mut Budget) -> Outcome<'a> {
    Ok(match (name, arguments) {
        ("semver" | "isSemver", [Value::String(text), option @ ..]) => {
            budget.charge(text.len())?;
            let normalizes = option.first().map_or(Ok(false), Value::as_bool)?;
            match if normalizes { Semver::parse(&normalize(text)) } else { Semver::parse(text) } {
                parsed if name == "isSemver" => Value::Bool(parsed.is_some()),
                Some(version) => Value::Semver(Rc::new(version)),
                None => return Err(EvalError::failed(format!("invalid semantic version {}", go_quote(text)))),
            }
        }
        ("major", [Value::Semver(own)]) => Value::Int(own.numbers[0] as i64),
        ("minor", [Value::Semver(own)]) => Value::Int(own.numbers[1] as i64),
        ("patch", [Value::Semver(own)]) => Value::Int(own.numbers[2] as i64),
        ("isGreaterThan", [Value::Semver(own), Value::Semver(other)]) => {
            Value::Bool(own.compare(other, budget)?.is_gt())
        }
        ("isLessThan", [Value::Semver(own), Value::Semver(other)]) => Value::Bool(own.compare(other, budget)?.is_lt()),
        ("compareTo", [Value::Semver(own), Value::Semver(other)]) => Value::Int(own.compare(other, budget)? as i64),
        _ => return Err(EvalError::NoOverload),
    })
}

/// Removes a leading `v` and leading zeros, and adds a missing minor or patch number.
fn normalize(text: &str) -> String {
    let trim = |part: &'_ str| match part.trim_start_matches('0') {
        rest if part.len() < 2 => format!("{}{rest}", &part[..part.len() - rest.len()]),
        rest if rest.starts_with(|first: char| first.is_ascii_digit()) => rest.to_owned(),
        rest => format!("0{rest}"),
    };
    let mut parts: Vec<String> = text.strip_prefix('v').unwrap_or(text).splitn(3, '.').map(trim).collect();
    parts.resize(3, "0".to_owned());
    parts.join(".")
}

fn is_digits(text: &str) -> bool {
    text.bytes().all(|byte| byte.is_ascii_digit())
}

fn is_word(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-')
}

fn number(text: &str) -> Option<u64> {
    text.parse().ok().filter(|_| is_digits(text) && (text == "0" || !text.starts_with('0')))
}

fn identifier(text: &str) -> Option<Identifier<'_>> {
    if is_digits(text) { number(text).map(Identifier::Number) } else { is_word(text).then_some(Identifier::Word(text)) }
}
