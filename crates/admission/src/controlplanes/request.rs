//! Decodes a write and passes it to the rules of its kind.

use allotment_api::controlplanes::{Component, ComponentKind, NestedConfig, NestedConfigSpec, NestedControlPlane};
use allotment_core::controlplanes::Channels;
use serde::de::DeserializeOwned;

use super::lookups::LookupResults;
use super::{component, control_plane, provider_config};
use crate::change::{Change, decode};
use crate::{Denial, Operation, Write};

/// A decoded create or update.
#[derive(Debug)]
pub struct ParsedRequest(Subject);

#[derive(Debug)]
enum Subject {
    ControlPlane(Box<Change<NestedControlPlane>>),
    Component(Box<Change<Component>>),
    ProviderConfig(Box<Change<NestedConfig>>),
}

/// Internal: the settings that a write passes to a runtime.
#[derive(Clone, Copy, Debug)]
pub enum ChangedSettings<'a> {
    /// Those of the components that a control plane refers to.
    ControlPlane(&'a NestedControlPlane),
    Component(&'a Component),
    ProviderConfig(&'a NestedConfigSpec),
}

impl ParsedRequest {
    /// Decodes a write. Returns `None` if no rule applies to it.
    ///
    /// # Errors
    /// Fails if the object does not decode, or a NestedScheduler cannot name its control plane.
    pub fn parse(write: &Write<'_>) -> Result<Option<Self>, Denial> {
        let subject = match write.kind {
            _ if write.operation == Operation::Delete || !write.subresource.is_empty() => return Ok(None),
            "NestedControlPlane" => Subject::ControlPlane(decode_change(write)?),
            "ProviderConfig" => Subject::ProviderConfig(decode_change(write)?),
            "NestedScheduler" => {
                let change = decode_change(write)?;
                if let Some(error) = component::control_plane_error(&change) {
                    return Err(Denial::Invalid(vec![error]));
                }
                let Change { new, old } = *change;
                Subject::Component(Box::new(Change { new: Component::from(new), old: old.map(Component::from) }))
            }
            kind if ComponentKind::REFERENCED.map(ComponentKind::kind).contains(&kind) => {
                Subject::Component(decode_change(write)?)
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

    /// Returns the settings that the write adds or changes.
    pub fn changed_settings(&self) -> Option<ChangedSettings<'_>> {
        match &self.0 {
            Subject::ControlPlane(change) => change
                .alters(|ncp| ComponentKind::REFERENCED.map(|kind| ncp.spec.component_name(kind)))
                .then_some(ChangedSettings::ControlPlane(&change.new)),
            Subject::Component(change) => {
                change.alters(|component| &component.spec).then_some(ChangedSettings::Component(&change.new))
            }
            Subject::ProviderConfig(change) => {
                change.alters(|config| &config.spec).then_some(ChangedSettings::ProviderConfig(&change.new.spec))
            }
        }
    }

    /// Validates the write and returns its warnings.
    ///
    /// # Errors
    /// Returns the invalid fields.
    pub fn validate(&self, channels: &Channels, results: &LookupResults) -> Result<Vec<String>, Denial> {
        let (errors, warnings) = match &self.0 {
            Subject::ControlPlane(change) => (control_plane::validate(change), control_plane::warnings(change)),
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

/// Decodes both objects of a write. A stored object that does not decode counts as absent.
fn decode_change<K: DeserializeOwned>(write: &Write<'_>) -> Result<Box<Change<K>>, Denial> {
    Ok(Box::new(Change { new: decode(write.object)?, old: decode(write.old).ok() }))
}
