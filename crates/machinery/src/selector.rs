//! Label selectors (`k8s.io/apimachinery/pkg/labels`) and field selectors (`pkg/fields`). The registry defines which
//! fields of a kind are selectable.

mod field;
mod label;
mod parse;

pub use field::{FieldSelector, FieldSelectorError, FieldTerm};
pub use label::{LabelSelector, Operator, Requirement, RequirementError, SelectorObjectError, validate_object};
pub use parse::SelectorParseError;

#[cfg(test)]
mod tests;
