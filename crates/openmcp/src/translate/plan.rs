//! The input and output of a decision, and the writes that all kinds share.

use allotment_core::write::{ObjectKey, merge_diff};
use jiff::Timestamp;
use kube::ResourceExt as _;
use kube::api::DynamicObject;
use serde_json::{Value, json};

use crate::settings::Settings;
use crate::state::State;
use crate::types::{FINALIZER, Kind, OPERATION_ANNOTATION, annotation, is_terminating};

pub(crate) struct Input<'a> {
    pub(crate) settings: &'a Settings,
    pub(crate) state: &'a State,
    pub(crate) now: Timestamp,
    /// The writes that the API server has rejected in this reconcile.
    pub(crate) rejections: &'a [Rejection],
}

pub(crate) enum Plan {
    Write(Write),
    /// Nothing is left to do until a change, or until this time.
    Done(Option<Timestamp>),
}

/// One write. It has no `Debug`, because its body can hold a token.
pub(crate) struct Write {
    pub(crate) kind: Kind,
    pub(crate) key: ObjectKey,
    pub(crate) action: Action,
}

pub(crate) enum Action {
    Create(Value),
    /// A JSON merge patch with preconditions.
    Patch(Value),
    PatchStatus(Value),
    Delete {
        uid: String,
    },
}

pub(crate) struct Rejection {
    pub(crate) write: Write,
    pub(crate) code: u16,
    pub(crate) message: String,
}

/// The result of a part of a decision. The error is the write that must come first, so `?` orders the writes.
pub(super) type Step<T = ()> = Result<T, Box<Write>>;

impl Rejection {
    pub(crate) fn concerns(&self, write: &Write) -> bool {
        (self.write.kind, &self.write.key) == (write.kind, &write.key)
    }
}

impl<'a> Input<'a> {
    /// Plans the write of `step`, unless the API server has rejected it. Returns that rejection.
    pub(super) fn attempt(&self, step: Step) -> Step<Option<&'a Rejection>> {
        let Err(write) = step else { return Ok(None) };
        self.rejections.iter().find(|rejection| rejection.concerns(&write)).map(Some).ok_or(write)
    }
}

pub(super) fn create(kind: Kind, key: &ObjectKey, mut object: Value) -> Step {
    (object["apiVersion"], object["kind"]) = (kind.api_version().into(), kind.name().into());
    object["metadata"]["name"] = key.name.as_str().into();
    Err(Box::new(Write { kind, key: key.clone(), action: Action::Create(object) }))
}

pub(super) fn patch(kind: Kind, object: &DynamicObject, mut body: Value) -> Step {
    body["metadata"]["uid"] = json!(object.metadata.uid);
    body["metadata"]["resourceVersion"] = json!(object.metadata.resource_version);
    let action = if body.get("status").is_some() { Action::PatchStatus(body) } else { Action::Patch(body) };
    Err(Box::new(Write { kind, key: ObjectKey::of(&object.metadata), action }))
}

/// Gives a top-level field the desired value.
pub(super) fn ensure_field(kind: Kind, object: &DynamicObject, field: &str, desired: &Value) -> Step {
    merge_diff(&object.data[field], desired).map_or(Ok(()), |change| patch(kind, object, json!({field: change})))
}

pub(super) fn delete(kind: Kind, object: &DynamicObject) -> Step {
    if is_terminating(object) {
        return Ok(());
    }
    let action = Action::Delete { uid: object.uid().unwrap_or_default() };
    Err(Box::new(Write { kind, key: ObjectKey::of(&object.metadata), action }))
}

pub(super) fn has_finalizer(object: &DynamicObject) -> bool {
    object.finalizers().iter().any(|finalizer| finalizer == FINALIZER)
}

pub(super) fn other_finalizers(object: &DynamicObject) -> Vec<&str> {
    object.finalizers().iter().map(String::as_str).filter(|finalizer| *finalizer != FINALIZER).collect()
}

pub(super) fn remove_finalizer(kind: Kind, object: &DynamicObject) -> Step {
    patch(kind, object, json!({"metadata": {"finalizers": other_finalizers(object)}}))
}

/// Adds the finalizer, the labels and the annotations, and acknowledges the operation `reconcile`.
pub(super) fn ensure_metadata(
    kind: Kind,
    object: &DynamicObject,
    labels: &[(&str, &str)],
    annotations: &[(&str, &str)],
) -> Step {
    let mut metadata = Value::Null;
    for (field, actual, desired) in
        [("labels", object.labels(), labels), ("annotations", object.annotations(), annotations)]
    {
        for (key, value) in desired.iter().filter(|(key, value)| actual.get(*key).is_none_or(|it| it != value)) {
            metadata[field][*key] = (*value).into();
        }
    }
    if annotation(object, OPERATION_ANNOTATION) == Some("reconcile") {
        metadata["annotations"][OPERATION_ANNOTATION] = Value::Null;
    }
    if !has_finalizer(object) {
        metadata["finalizers"] = json!([other_finalizers(object), vec![FINALIZER]].concat());
    }
    if metadata.is_null() { Ok(()) } else { patch(kind, object, json!({"metadata": metadata})) }
}
