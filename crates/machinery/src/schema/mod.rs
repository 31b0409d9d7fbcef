//! Structural schemas for custom resources and built-in kinds.
//!
//! A [`Schema`] describes field types, list types, defaults and value validations, and the patch strategies of built-in
//! kinds. [`parse_structural`] builds one from a CRD's `openAPIV3Schema` and rejects non-structural schemas (KEP-1693,
//! `k8s.io/apiextensions-apiserver/pkg/apiserver/schema`).
//!
//! [`prune()`], [`apply_defaults`] and [`validate()`] process a custom resource, including the metadata of embedded
//! resources. [`crate::metadata`] validates the top-level metadata.
//!
//! Recursion never goes deeper than the input value, whose depth the JSON parser limits. Patterns match in linear time.
//! A [`Schema`] does not contain the rules in `x-kubernetes-validations`. `allotment-cel` checks and evaluates them.

mod default;
mod defaults_check;
mod embedded;
mod format;
mod intern;
mod keywords;
mod lists;
mod node;
mod numbers;
mod parse;
mod pattern;
mod prune;
mod raw;
mod structural;
mod validate;

#[cfg(test)]
mod tests;

pub use default::{apply_defaults, fill_defaults};
pub use embedded::check_embedded_metadata;
pub use format::matches as matches_format;
pub use intern::Interner;
pub use node::{Additional, Junctors, ListType, MapType, NamedSchema, Patch, Schema, SchemaRef, Shape, ValueRules};
pub use numbers::{canonical_number, convert_integral_floats, normalise_keeping_floats, normalise_numbers};
pub use parse::{check_pattern_budget, read_stored};
pub use parse::{parse_structural, read_structural, unrecognized_formats};
pub use pattern::Pattern;
pub use pattern::{MatchCursor, PatternAccount, PatternCost, PatternPool, TooExpensive};
pub use prune::prune;
pub use validate::{validate, validate_parts, validate_status, validate_update};
