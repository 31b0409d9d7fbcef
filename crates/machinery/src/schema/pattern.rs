//! The `pattern` keyword, in the syntax of Go's `regexp` package (RE2).
//!
//! A pattern is compiled on first use. Compilation, matching and the memory of compiled patterns all have limits.

mod memory;
mod program;
mod syntax;
#[cfg(test)]
mod tests;

use std::ops::Range;
use std::sync::{Arc, OnceLock};

use regex_syntax::hir::Hir;

use crate::work;
use memory::Compiled;
pub use memory::{PatternAccount, PatternPool};
use program::{Goal, Program};

/// Maximum steps for parsing one pattern, which allows about 250 KB of ASCII.
const MAX_PARSE_STEPS: usize = 32_000_000;

/// Maximum size of one compiled pattern. The Kubernetes name patterns need one or two kilobytes.
const MAX_COMPILED_BYTES: usize = 1 << 20;

/// Steps for building one byte of a compiled pattern.
const STEPS_PER_COMPILED_BYTE: usize = 2;

/// A validated, lazily compiled regular expression.
#[derive(Clone, Debug)]
pub struct Pattern {
    source: Box<str>,
    compiled: OnceLock<Arc<Compiled>>,
}

/// The cost of compiling a pattern.
#[derive(Clone, Copy, Debug)]
pub struct PatternCost {
    /// The steps in addition to [`Pattern::parse_steps`].
    pub build_steps: usize,
    /// The size of the compiled pattern.
    pub bytes: usize,
}

/// The error of a search that ran out of steps.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TooExpensive;

/// The position of a search for successive matches.
#[derive(Debug, Default)]
pub struct MatchCursor {
    previous_end: Option<usize>,
}

impl Pattern {
    /// Validates a pattern.
    ///
    /// # Errors
    /// Returns the compile error, with Go's message where there is an equivalent.
    pub fn new(source: &str) -> Result<Self, String> {
        Pattern::with_cost(source).map(|(pattern, _)| pattern)
    }

    /// Like [`Pattern::new`], but also returns the cost of compiling the pattern.
    pub fn with_cost(source: &str) -> Result<(Self, PatternCost), String> {
        parse(source).map(|(_, cost)| (Pattern::unchecked(source), cost))
    }

    /// Estimates the steps that validating a pattern takes.
    pub fn parse_steps(source: &str) -> usize {
        syntax::parse_steps(source)
    }

    /// Creates a pattern without validating it. If it is invalid, every search fails.
    pub(super) fn unchecked(source: &str) -> Self {
        Pattern { source: source.into(), compiled: OnceLock::new() }
    }

    /// Returns the original pattern.
    pub fn source(&self) -> &str {
        &self.source
    }

    /// Returns whether the pattern matches anywhere in `text`.
    pub fn is_match(&self, text: &str) -> bool {
        self.try_match(text, &mut { usize::MAX }) == Ok(true)
    }

    /// Returns the byte ranges of the non-overlapping matches in `text`. Each step may scan the rest of `text`.
    #[cfg(test)]
    pub(crate) fn find_all<'a>(&'a self, text: &'a str) -> impl Iterator<Item = Range<usize>> + 'a {
        let mut cursor = MatchCursor::default();
        std::iter::from_fn(move || self.try_find(text, &mut cursor, &mut { usize::MAX }).ok().flatten())
    }

    /// Like [`Pattern::is_match`], but subtracts its work from `steps`.
    pub fn try_match(&self, text: &str, steps: &mut usize) -> Result<bool, TooExpensive> {
        self.search(text, 0, Goal::Any, steps).map(|found| found.is_some())
    }

    /// Returns the next match that overlaps no earlier one, and subtracts the work from `steps`.
    pub fn try_find(
        &self,
        text: &str,
        cursor: &mut MatchCursor,
        steps: &mut usize,
    ) -> Result<Option<Range<usize>>, TooExpensive> {
        let mut found = self.search(text, cursor.previous_end.unwrap_or(0), Goal::Leftmost, steps)?;
        // An empty match directly after another match does not count.
        if let Some(end) = cursor.previous_end.filter(|end| found == Some(*end..*end)) {
            let Some(skipped) = text[end..].chars().next() else { return Ok(None) };
            found = self.search(text, end + skipped.len_utf8(), Goal::Leftmost, steps)?;
        }
        if let Some(found) = &found {
            cursor.previous_end = Some(found.end);
        }
        Ok(found)
    }

    fn search(
        &self,
        text: &str,
        from: usize,
        goal: Goal,
        steps: &mut usize,
    ) -> Result<Option<Range<usize>>, TooExpensive> {
        let temporary;
        let compiled = match self.compiled.get() {
            Some(compiled) => compiled,
            None => {
                temporary = memory::get_or_compile(&self.source, &self.compiled, || compile(&self.source))?;
                &temporary
            }
        };
        let granted = work::remaining().min(*steps);
        let mut left = granted;
        let found = compiled.program.search(text, from, goal, &mut left);
        *steps -= granted - left;
        if work::charge(granted - left) { found } else { Err(TooExpensive) }
    }
}

impl PartialEq for Pattern {
    fn eq(&self, other: &Self) -> bool {
        self.source == other.source
    }
}

impl Eq for Pattern {}

impl std::hash::Hash for Pattern {
    fn hash<H: std::hash::Hasher>(&self, state: &mut H) {
        self.source.hash(state);
    }
}

fn parse(source: &str) -> Result<(Hir, PatternCost), String> {
    if syntax::parse_steps(source) > MAX_PARSE_STEPS {
        return Err("the pattern is too large to compile; shorten it, or use fewer Unicode classes".to_owned());
    }
    let tree = syntax::parse(source)?;
    let bytes = program::size(&tree)?;
    if bytes > MAX_COMPILED_BYTES {
        return Err(format!(
            "the compiled pattern is too large: it exceeds {MAX_COMPILED_BYTES} bytes; use smaller or fewer nested \
             repetitions"
        ));
    }
    Ok((tree, PatternCost { build_steps: bytes * STEPS_PER_COMPILED_BYTE, bytes }))
}

/// Returns the program and its size in bytes.
fn compile(source: &str) -> Result<(Program, usize), TooExpensive> {
    if !work::charge(syntax::parse_steps(source)) {
        return Err(TooExpensive);
    }
    let (tree, cost) = parse(source).map_err(|_| TooExpensive)?;
    work::charge(cost.build_steps).then(|| (Program::new(&tree), cost.bytes)).ok_or(TooExpensive)
}
