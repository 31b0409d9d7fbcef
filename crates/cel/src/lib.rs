//! The Common Expression Language (CEL), as Kubernetes 1.36 configures it.
//!
//! [`Environment`] parses and type-checks an expression, and the resulting [`Program`] evaluates it. [`Rules`] and
//! [`check_rules`] build on them to implement `x-kubernetes-validations`. An [`Activation`] holds the variables of an
//! admission policy.
//!
//! Expressions come from tenants. Their size and depth are limited before parsing, and a [`Budget`] limits the time and
//! memory of both compilation and evaluation. This crate performs no I/O and reads no clock.

mod activation;
mod budget;
mod check;
mod declaration;
mod dialect;
mod error;
mod evaluate;
mod inspect;
mod library;
mod node;
mod parse;
mod program;
mod rules;
mod value;
mod versions;

pub use activation::Activation;
pub use budget::Budget;
pub use error::{CompileError, EvalError};
pub use library::{AccessCheck, AccessDecision, Authorizer, check_repetitions};
pub use program::{Environment, Program, ResultType};
pub use rules::{Exemptions, Rules, check_rules};
pub use versions::check_libraries;
