//! Former names of public items.

use allotment_core::catalog::Catalog;
use allotment_core::write::ObjectKey;

use super::{DependentShoots, Dependents, Lookup, LookupResults, ParsedRequest, Stage, Write};
use crate::{Config, Denial};

/// Former name of [`ParsedRequest`].
#[deprecated(note = "use `ParsedRequest`")]
pub type Case<'a> = ParsedRequest<'a>;

/// Former name of [`LookupResults`].
#[deprecated(note = "use `LookupResults`")]
pub type Facts = LookupResults;

/// Former name of [`Dependents`].
#[deprecated(note = "use `Dependents`")]
pub type Family = Dependents;

/// Former name of [`DependentShoots`].
#[deprecated(note = "use `DependentShoots`")]
pub type Users = DependentShoots;

/// Calls [`super::handles_kind`].
#[deprecated(note = "use `handles_kind`")]
pub fn is_judged(group: &str, kind: &str) -> bool {
    super::handles_kind(group, kind)
}

/// Calls [`super::dependent_shoots`].
#[deprecated(note = "use `dependent_shoots`")]
pub fn users_of(catalog: &Catalog, key: &ObjectKey) -> DependentShoots {
    super::dependent_shoots(catalog, key)
}

impl<'a> ParsedRequest<'a> {
    /// Calls [`Self::parse`].
    #[deprecated(note = "use `parse`")]
    pub fn read(config: &Config, write: &'a Write<'a>) -> Result<Option<Self>, Denial> {
        Self::parse(config, write)
    }

    /// Calls [`Self::parse_for_mutation`].
    #[deprecated(note = "use `parse_for_mutation`")]
    pub fn read_to_change(config: &Config, write: &'a Write<'a>) -> Result<Option<Self>, Denial> {
        Self::parse_for_mutation(config, write)
    }

    /// Calls [`Self::parse_for_completion`].
    #[deprecated(note = "use `parse_for_completion`")]
    pub fn read_to_complete(write: &'a Write<'a>) -> Option<Self> {
        Self::parse_for_completion(write)
    }

    /// Calls [`Self::required_lookups`].
    #[deprecated(note = "use `required_lookups`")]
    pub fn wants(&self, stage: Stage, results: &LookupResults) -> Vec<Lookup> {
        self.required_lookups(stage, results)
    }

    /// Calls [`Self::validate`].
    #[deprecated(note = "use `validate`")]
    pub fn judge(&self, results: &LookupResults) -> Result<Vec<String>, Denial> {
        self.validate(results)
    }
}
