//! Errors of compilation and evaluation, with the wording of cel-go.

use allotment_machinery::text::truncate;

/// Length at which source lines and messages are cut. Both can echo large input.
const MAX_TEXT_BYTES: usize = 4096;

/// An expression that cannot be compiled. The message shows the position of the first problem.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct CompileError {
    message: String,
}

impl CompileError {
    /// Creates an error about the whole expression.
    pub(crate) fn new(problem: &str) -> Self {
        CompileError { message: format!("ERROR: <input>:-1:0: {problem}") }
    }

    /// Creates the error for an exhausted budget.
    pub(crate) fn too_expensive() -> Self {
        CompileError::new("the expressions are too expensive to compile; use fewer or simpler ones")
    }

    /// Creates an error at a byte offset in `source`.
    pub(crate) fn at(source: &str, offset: usize, problem: &str) -> Self {
        let before = truncate(source, offset);
        let start = before.rfind('\n').map_or(0, |newline| newline + 1);
        let number = before.matches('\n').count() + 1;
        let column = before[start..].chars().count();
        let line = source[start..].lines().next().unwrap_or_default();
        let mut message = format!("ERROR: <input>:{number}:{}: {}", column + 1, truncate(problem, MAX_TEXT_BYTES));
        if !line.is_empty() && line.len() <= MAX_TEXT_BYTES {
            message.push_str(&format!("\n | {}\n | {}^", line.replace('\t', " "), ".".repeat(column)));
        }
        CompileError { message }
    }
}

/// A failed evaluation.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum EvalError {
    /// The expression exceeded its own limit or the [`Budget`](crate::Budget). No operator ignores this error.
    #[error("operation cancelled: actual cost limit exceeded")]
    CostLimit,
    /// A dynamically typed argument has a type that the function does not accept.
    #[error("no such overload")]
    NoOverload,
    /// Any other failure, such as a missing key or an overflow.
    #[error("{0}")]
    Failed(Box<str>),
}

impl EvalError {
    pub(crate) fn failed(message: impl AsRef<str>) -> Self {
        EvalError::Failed(truncate(message.as_ref(), MAX_TEXT_BYTES).into())
    }
}
