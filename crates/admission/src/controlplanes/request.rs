//! Decodes a write and passes it to the rules of its kind.

use allotment_api::controlplanes::{Component, ComponentKind, NestedConfig, NestedControlPlane};
use allotment_core::controlplanes::Channels;
use allotment_machinery::field::{FieldError, Path};
use allotment_machinery::json::Value;
use serde::de::DeserializeOwned;

use super::{component, control_plane, provider_config};
use crate::lookup::Results;
use crate::{Denial, Operation, Write};

/// The NestedControlPlanes that were looked up in the namespace of the write, by name.
pub type LookupResults = Results<String, Option<NestedControlPlane>>;

/// A decoded create or update.
#[derive(Debug)]
pub struct ParsedRequest(Subject);

#[derive(Debug)]
enum Subject {
    ControlPlane(Box<Change<NestedControlPlane>>),
    Component(Box<Change<Component>>),
    ProviderConfig(Box<Change<NestedConfig>>),
}

/// An object before and after a write.
#[derive(Debug)]
pub(super) struct Change<K> {
    pub(super) new: K,
    pub(super) old: Option<K>,
}

impl ParsedRequest {
    /// Decodes a write. Returns `None` if no rule applies to it.
    ///
    /// # Errors
    /// Fails if the object does not decode.
    pub fn parse(write: &Write<'_>) -> Result<Option<Self>, Denial> {
        let subject = match write.kind {
            _ if write.operation == Operation::Delete || !write.subresource.is_empty() => return Ok(None),
            "NestedControlPlane" => Subject::ControlPlane(Change::decode(write)?),
            "ProviderConfig" => Subject::ProviderConfig(Change::decode(write)?),
            kind if ComponentKind::ALL.map(ComponentKind::kind).contains(&kind) => {
                Subject::Component(Change::decode(write)?)
            }
            _ => return Ok(None),
        };
        Ok(Some(ParsedRequest(subject)))
    }

    /// Returns the names of the NestedControlPlanes that validation still needs.
    pub fn required_lookups(&self, results: &LookupResults) -> Vec<String> {
        let Subject::Component(change) = &self.0 else { return Vec::new() };
        results.missing(component::owner_for_dry_run(change).map(|owner| owner.name.clone()))
    }

    /// Validates the write and returns its warnings.
    ///
    /// # Errors
    /// Returns the invalid fields.
    pub fn validate(&self, channels: &Channels, results: &LookupResults) -> Result<Vec<String>, Denial> {
        let (errors, warnings) = match &self.0 {
            Subject::ControlPlane(change) => (control_plane::validate(change), Vec::new()),
            Subject::Component(change) if change.alters(|component| &component.spec) => {
                (component::validate(change, channels, results), component::warnings(&change.new.spec))
            }
            Subject::ProviderConfig(change) if change.alters(|config| &config.spec) => {
                (provider_config::validate(&change.new.spec, channels), Vec::new())
            }
            Subject::Component(_) | Subject::ProviderConfig(_) => return Ok(Vec::new()),
        };
        if errors.is_empty() { Ok(warnings) } else { Err(Denial::Invalid(errors)) }
    }
}

impl<K: DeserializeOwned> Change<K> {
    fn decode(write: &Write<'_>) -> Result<Box<Self>, Denial> {
        let decode = |object: &Value| serde_json::from_slice(&object.to_vec());
        let new =
            decode(write.object).map_err(|error| FieldError::invalid_omitted(&Path::new("spec"), error.to_string()));
        Ok(Box::new(Change { new: new.map_err(|error| Denial::Invalid(vec![error]))?, old: decode(write.old).ok() }))
    }

    /// Returns whether the write creates the object or changes the selected part of it.
    pub(super) fn alters<'a, T: PartialEq>(&'a self, part: impl Fn(&'a K) -> T) -> bool {
        self.old.as_ref().is_none_or(|old| part(old) != part(&self.new))
    }
}
