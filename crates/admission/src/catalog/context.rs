//! The parts of a catalog write that the rules of each kind read.

use allotment_api::catalog::PrivateCloudProfileSpec;
use allotment_core::catalog::PrivateKind;
use allotment_machinery::field::{BadValue, FieldError, Path};
use allotment_machinery::json::Value;
use serde::de::DeserializeOwned;

use crate::Write;

/// A write and the privilege of its caller.
#[derive(Debug)]
pub(super) struct RequestContext<'a> {
    pub(super) write: &'a Write<'a>,
    /// Whether the caller is the platform or an administrator, and so exempt from permission checks.
    pub(super) platform: bool,
}

impl<'a> RequestContext<'a> {
    /// Returns the object's name, from the URL or else from its metadata.
    pub(super) fn name(&self) -> &str {
        let name_of = |object: &'a Value| object.at(&["metadata", "name"]).and_then(Value::as_str);
        match self.write.name {
            "" => name_of(self.write.old).or_else(|| name_of(self.write.object)).unwrap_or_default(),
            name => name,
        }
    }

    /// Returns the kind if the object is a private profile.
    pub(super) fn private_kind(&self) -> Option<PrivateKind> {
        PrivateKind::parse(self.write.kind)
    }

    /// Returns the name under which lookups find the object.
    pub(super) fn qualified_name(&self) -> String {
        self.private_kind().map_or_else(|| self.name().to_owned(), |kind| kind.qualify(self.name()))
    }
}

pub(super) type PrivateSpecs = Specs<PrivateCloudProfileSpec>;

/// The new spec and the stored spec.
#[derive(Debug)]
pub(super) struct Specs<S> {
    pub(super) new: S,
    /// `None` on create, or if the stored spec cannot be decoded.
    pub(super) old: Option<S>,
    /// The error from decoding the stored spec.
    pub(super) old_error: Option<FieldError>,
}

impl<S: DeserializeOwned> Specs<S> {
    pub(super) fn parse(write: &Write<'_>) -> Result<Self, FieldError> {
        let new = parse(write.object)?;
        let (old, old_error) = match (!write.old.is_null()).then(|| parse(write.old)).transpose() {
            Ok(old) => (old, None),
            Err(error) => (None, Some(error)),
        };
        Ok(Specs { new, old, old_error })
    }

    /// Decodes only the new spec, for a write that has passed validation.
    pub(super) fn parse_new(write: &Write<'_>) -> Result<Self, FieldError> {
        Ok(Specs { new: parse(write.object)?, old: None, old_error: None })
    }
}

fn parse<S: DeserializeOwned>(object: &Value) -> Result<S, FieldError> {
    let text = object.get("spec").filter(|spec| !spec.is_null()).map_or_else(|| "{}".to_owned(), Value::to_string);
    serde_json::from_str(&text).map_err(|error| {
        let detail = allotment_machinery::text::without_position(&error);
        FieldError::invalid(&Path::new("spec"), BadValue::raw("object"), detail)
    })
}
