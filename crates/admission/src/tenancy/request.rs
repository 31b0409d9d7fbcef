//! Decodes a write and passes it to the rules of its kind.

use allotment_api::tenancy::{Project, ProjectGroup, SeedBinding};
use allotment_core::write::merge_diff;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::json;

use super::lookups::Review;
use super::{LookupResults, Stop, binding, group, project, team};
use crate::change::{Change, decode};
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
    ProjectDeletion(Box<Project>),
    GroupDeletion(Box<ProjectGroup>),
    BindingDeletion(Box<SeedBinding>),
}

impl<'a> ParsedRequest<'a> {
    /// Decodes a write. Returns `None` if no rule applies to it in this stage.
    ///
    /// # Errors
    /// Fails if the object does not decode, or if a user writes its status.
    pub fn parse(config: &Config, write: &'a Write<'a>, stage: Stage) -> Result<Option<Self>, Denial> {
        let is_own = config.is_own(write.caller);
        let is_privileged = config.is_platform(write.caller);
        let is_mutation = stage == Stage::Mutate;
        if !write.subresource.is_empty() {
            if is_privileged {
                return Ok(None);
            }
            return Err(Denial::Forbidden(format!("only the platform may write the status of a {}", write.kind)));
        }
        // The platform's own writes are only mutated.
        if is_own && !is_mutation {
            return Ok(None);
        }
        let subject = match (write.kind, write.operation) {
            ("SeedBinding", _) | (_, Operation::Delete) if is_mutation => return Ok(None),
            ("Project", Operation::Update) if is_own => return Ok(None),
            ("Project", Operation::Delete) => decode(write.old).map(Subject::ProjectDeletion),
            ("ProjectGroup", Operation::Delete) => decode(write.old).map(Subject::GroupDeletion),
            ("SeedBinding", Operation::Delete) => decode(write.old).map(Subject::BindingDeletion),
            ("Project", _) => decode_change(write).map(Subject::Project),
            ("ProjectGroup", _) => decode_change(write).map(Subject::Group),
            ("SeedBinding", _) => decode_change(write).map(Subject::Binding),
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
        let mut patch = None;
        let mut warnings = Vec::new();
        match (&self.subject, self.stage) {
            (Subject::Project(change), Stage::Mutate) => {
                patch = patch_to(change, &project::mutate(review, change, &mut warnings)?)
            }
            (Subject::Group(change), Stage::Mutate) => {
                patch = patch_to(change, &group::mutate(review, change, &mut warnings)?);
            }
            (Subject::Project(change), _) => project::validate(review, change, &mut warnings)?,
            (Subject::Group(change), _) => group::validate(review, change, &mut warnings)?,
            (Subject::Binding(change), _) => binding::validate(review, change, &mut warnings)?,
            (Subject::ProjectDeletion(old), _) => team::validate_deletion(review, &old.as_ref().into())?,
            (Subject::GroupDeletion(old), _) => team::validate_deletion(review, &old.as_ref().into())?,
            (Subject::BindingDeletion(old), _) => binding::validate_deletion(review, old)?,
        }
        Ok(Outcome { patch, warnings: warnings::bounded(warnings, 0, "") })
    }
}

fn decode_change<K: DeserializeOwned>(write: &Write<'_>) -> Result<Box<Change<K>>, Denial> {
    let old = (write.operation == Operation::Update).then(|| decode(write.old)).transpose()?;
    Ok(Box::new(Change { new: decode(write.object)?, old }))
}

fn patch_to<K: Serialize>(change: &Change<K>, mutated: &K) -> Option<serde_json::Value> {
    merge_diff(&json!(change.new), &json!(mutated))
}
