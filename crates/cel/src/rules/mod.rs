//! The rules in a CRD's `x-kubernetes-validations`.
//!
//! [`check_rules`] validates them when a CRD is written, and [`Rules`] enforces them on custom resources. The messages
//! match `k8s.io/apiextensions-apiserver`.

mod correlation;
mod definition;
mod field_path;
mod rule;
mod tree;
mod validation;

pub use definition::{Exemptions, check_rules};
pub use validation::Rules;
