//! Decodes a write and passes it to the rules of its kind.

use allotment_api::tenancy::{Project, ProjectGroup, SeedBinding};
use allotment_core::write::merge_diff;
use allotment_machinery::field::{FieldError, Path};
use allotment_machinery::json::Value;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::json;

use super::lookups::{Review, forbid};
use super::{LookupResults, Stop, binding, group, project};
use crate::{Config, Denial, Operation, Stage, Write, warnings};

/// A decoded write in one stage of admission.
#[derive(Debug)]
pub struct ParsedRequest<'a> {
    write: &'a Write<'a>,
    stage: Stage,
    is_privileged: bool,
    subject: Subject,
}

/// The result of admitting a write.
#[derive(Debug, Default)]
pub struct Outcome {
    /// A JSON merge patch for the object. Only mutation returns one.
    pub patch: Option<serde_json::Value>,
    /// Warnings for the client.
    pub warnings: Vec<String>,
}

#[derive(Debug)]
enum Subject {
    Project(Box<Change<Project>>),
    Group(Box<Change<ProjectGroup>>),
    Binding(Box<Change<SeedBinding>>),
    GroupDeletion(Box<ProjectGroup>),
    BindingDeletion(Box<SeedBinding>),
}

/// An object before and after a write.
#[derive(Debug)]
pub(super) struct Change<K> {
    pub(super) new: K,
    pub(super) old: Option<K>,
}

impl<'a> ParsedRequest<'a> {
    /// Decodes a write. Returns `None` if no rule applies to it in this stage.
    ///
    /// # Errors
    /// Fails if the object does not decode, or if a user writes its status.
    pub fn parse(config: &Config, write: &'a Write<'a>, stage: Stage) -> Result<Option<Self>, Denial> {
        let (is_own, is_privileged) = (config.is_own(write.caller), config.is_platform(write.caller));
        let is_mutation = stage == Stage::Mutate;
        let subject = match (write.kind, write.operation) {
            _ if !write.subresource.is_empty() && !is_privileged => {
                return Err(Denial::Forbidden(format!("only the platform may write the status of a {}", write.kind)));
            }
            _ if !write.subresource.is_empty() || (is_own && !is_mutation) => return Ok(None),
            ("SeedBinding", _) | (_, Operation::Delete) if is_mutation => return Ok(None),
            ("Project", Operation::Update) if is_own => return Ok(None),
            ("Project", Operation::Delete) => return Ok(None),
            ("ProjectGroup", Operation::Delete) => decode(write.old).map(Subject::GroupDeletion),
            ("SeedBinding", Operation::Delete) => decode(write.old).map(Subject::BindingDeletion),
            ("Project", _) => Change::decode(write).map(Subject::Project),
            ("ProjectGroup", _) => Change::decode(write).map(Subject::Group),
            ("SeedBinding", _) => Change::decode(write).map(Subject::Binding),
            _ => return Ok(None),
        };
        match subject {
            // Schema validation follows, and reports the exact field.
            Err(_) if is_mutation => Ok(None),
            subject => Ok(Some(ParsedRequest { write, stage, is_privileged, subject: subject? })),
        }
    }

    /// Runs the rules of the stage.
    ///
    /// # Errors
    /// Returns the missing lookups, or the reason for rejecting the write.
    pub fn review(&self, results: &LookupResults) -> Result<Outcome, Stop> {
        let review = &Review { write: self.write, results, is_privileged: self.is_privileged };
        let (mut patch, mut warnings) = (None, Vec::new());
        match (&self.subject, self.stage) {
            (Subject::Project(change), Stage::Mutate) => patch = change.patch_to(&project::mutate(review, change)),
            (Subject::Group(change), Stage::Mutate) => {
                patch = change.patch_to(&group::mutate(review, change, &mut warnings)?);
            }
            (Subject::Project(change), _) => project::validate(review, change, &mut warnings)?,
            (Subject::Group(change), _) => group::validate(review, change, &mut warnings)?,
            (Subject::Binding(change), _) => binding::validate(review, change, &mut warnings)?,
            (Subject::GroupDeletion(old), _) => group::validate_deletion(review, old)?,
            (Subject::BindingDeletion(old), _) => binding::validate_deletion(review, old)?,
        }
        Ok(Outcome { patch, warnings: warnings::bounded(warnings, 0, "") })
    }
}

impl<K: DeserializeOwned + Serialize> Change<K> {
    fn decode(write: &Write<'_>) -> Result<Box<Self>, Denial> {
        let old = (write.operation == Operation::Update).then(|| decode(write.old)).transpose()?;
        Ok(Box::new(Change { new: decode(write.object)?, old }))
    }

    fn patch_to(&self, mutated: &K) -> Option<serde_json::Value> {
        merge_diff(&json!(self.new), &json!(mutated))
    }
}

/// Rejects an object whose `field` is not what mutation would have written.
pub(super) fn require_mutated(is_mutated: bool, field: &str) -> Result<(), Stop> {
    if is_mutated { Ok(()) } else { forbid(format!("the platform maintains {field}; retry without changing it")) }
}

fn decode<K: DeserializeOwned>(object: &Value) -> Result<K, Denial> {
    serde_json::from_slice(&object.to_vec())
        .map_err(|error| Denial::Invalid(vec![FieldError::invalid_omitted(&Path::new("spec"), error.to_string())]))
}
