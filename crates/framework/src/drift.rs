//! Drift correction for objects whose top-level fields we own exclusively.
//!
//! Unlike server-side apply, this also removes list items and map entries that other clients added to those fields.

use allotment_core::write::merge_diff;
use kube::api::{DynamicObject, Patch, PatchParams, PostParams};
use kube::{Api, ResourceExt};
use serde_json::{Map, Value, json};

use super::is_not_found;

/// The desired state of an object, and the fields that we own exclusively.
#[derive(Clone, Copy, Debug)]
pub struct DesiredObject<'a> {
    /// The desired object, including any defaults that the server would add to the owned fields.
    pub object: &'a Value,
    /// The owned top-level fields, such as `spec`, `data` or `webhooks`.
    pub members: &'a [&'a str],
    /// The field manager.
    pub manager: &'a str,
}

/// The result of [`DesiredObject::ensure`].
#[derive(Clone, Debug, PartialEq)]
pub enum EnsureOutcome {
    /// The object was already up to date.
    Same(Box<DynamicObject>),
    /// The object did not exist and was created.
    Made(Box<DynamicObject>),
    /// The object had drifted and was repaired.
    Mended(Box<Repair>),
}

/// A correction of drift.
#[derive(Clone, Debug, PartialEq)]
pub struct Repair {
    /// The object before the repair.
    pub before: DynamicObject,
    /// The object after the repair.
    pub after: DynamicObject,
    /// The top-level fields that had drifted.
    pub members: Vec<String>,
}

impl EnsureOutcome {
    /// Returns the current object.
    pub fn object(&self) -> &DynamicObject {
        match self {
            EnsureOutcome::Same(object) | EnsureOutcome::Made(object) => object,
            EnsureOutcome::Mended(repair) => &repair.after,
        }
    }
}

impl DesiredObject<'_> {
    /// Creates or repairs the object. The write is conditional, so a delayed request cannot undo a newer change.
    ///
    /// # Errors
    /// Fails if a request fails. A concurrent write causes a conflict (409), which the caller should retry.
    pub async fn ensure(self, api: &Api<DynamicObject>) -> Result<EnsureOutcome, kube::Error> {
        let name = self.object["metadata"]["name"].as_str().unwrap_or_default();
        let existing = api.get_opt(name).await?;
        self.repair(api, existing).await
    }

    /// Returns whether [`Self::repair`] would write.
    ///
    /// # Errors
    /// Fails if `existing` cannot be serialized.
    pub fn differs(self, existing: Option<&DynamicObject>) -> Result<bool, kube::Error> {
        let Some(existing) = existing else { return Ok(true) };
        let existing = serde_json::to_value(existing).map_err(kube::Error::SerdeError)?;
        Ok(self.patch(&existing).is_some())
    }

    /// Creates or repairs the object, given the state that the caller has already read.
    ///
    /// # Errors
    /// See [`Self::ensure`].
    pub async fn repair(
        self,
        api: &Api<DynamicObject>,
        existing: Option<DynamicObject>,
    ) -> Result<EnsureOutcome, kube::Error> {
        let desired: DynamicObject = serde_json::from_value(self.object.clone()).map_err(kube::Error::SerdeError)?;
        let name = desired.name_any();
        let Some(existing) = existing else {
            let params = PostParams { field_manager: Some(self.manager.to_owned()), ..PostParams::default() };
            return Ok(EnsureOutcome::Made(Box::new(api.create(&params, &desired).await?)));
        };
        let Some(patch) = self.patch(&serde_json::to_value(&existing).map_err(kube::Error::SerdeError)?) else {
            return Ok(EnsureOutcome::Same(Box::new(existing)));
        };
        let drifted = patch.as_object().into_iter().flat_map(|fields| fields.keys().cloned());
        let drifted = drifted.filter(|field| self.members.contains(&field.as_str())).collect();
        let params = PatchParams { field_manager: Some(self.manager.to_owned()), ..PatchParams::default() };
        match api.patch(&name, &params, &Patch::Merge(&patch)).await {
            Err(error) if is_not_found(&error) => Err(kube::Error::Api(Box::new(conflict()))),
            // The only differences were server-side defaults, so the patch had no effect.
            Ok(after) if after.resource_version() == existing.resource_version() => {
                Ok(EnsureOutcome::Same(Box::new(after)))
            }
            Ok(after) => Ok(EnsureOutcome::Mended(Box::new(Repair { before: existing, after, members: drifted }))),
            Err(error) => Err(error),
        }
    }

    /// Returns the merge patch that repairs `existing`, if one is needed. Extra labels and annotations are preserved.
    fn patch(self, existing: &Value) -> Option<Value> {
        let mut patch = merge_diff(&pick(existing, self.members), &pick(self.object, self.members));
        for section in ["labels", "annotations"] {
            let current = &existing["metadata"][section];
            let missing = self.object["metadata"][section].as_object().into_iter().flatten();
            for (key, value) in missing.filter(|(key, value)| current.get(key.as_str()) != Some(value)) {
                patch.get_or_insert_with(|| json!({}))["metadata"][section][key] = value.clone();
            }
        }
        let mut patch = patch?;
        patch["metadata"]["resourceVersion"] = existing["metadata"]["resourceVersion"].clone();
        patch["metadata"]["uid"] = existing["metadata"]["uid"].clone();
        Some(patch)
    }
}

fn pick(object: &Value, fields: &[&str]) -> Value {
    let found = fields.iter().filter_map(|field| Some(((*field).to_owned(), object.get(field)?.clone())));
    Value::Object(found.collect::<Map<_, _>>())
}

fn conflict() -> kube::core::Status {
    kube::core::Status::failure("the object was deleted concurrently", "Conflict").with_code(409)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn removes_additions_from_owned_fields_only() {
        let object = json!({"metadata": {"name": "x", "labels": {"ours": "1"}}, "webhooks": [{"name": "a"}], "data": {"a": "1"}});
        let desired = DesiredObject { object: &object, members: &["webhooks", "data"], manager: "m" };
        let check = |existing: Value, expected: Value| {
            let mut existing = existing;
            existing["metadata"]["resourceVersion"] = json!("7");
            existing["metadata"]["uid"] = json!("u");
            let mut expected = expected;
            if !expected.is_null() {
                expected["metadata"]["resourceVersion"] = json!("7");
                expected["metadata"]["uid"] = json!("u");
            }
            assert_eq!(desired.patch(&existing).unwrap_or_default(), expected, "{existing}");
        };
        let ours = json!({"ours": "1", "theirs": "2"});
        check(
            json!({"metadata": {"labels": ours}, "webhooks": [{"name": "a"}], "data": {"a": "1"}, "other": 1}),
            Value::Null,
        );
        check(
            json!({"metadata": {"labels": ours}, "webhooks": [{"name": "a"}, {"name": "b"}], "data": {"a": "1", "b": "2"}}),
            json!({"webhooks": [{"name": "a"}], "data": {"b": null}}),
        );
        check(
            json!({"metadata": {}, "webhooks": [{"name": "a", "matchConditions": []}], "data": {"a": "2"}}),
            json!({"metadata": {"labels": {"ours": "1"}}, "webhooks": [{"name": "a"}], "data": {"a": "1"}}),
        );
        check(json!({"metadata": {"labels": ours}}), json!({"webhooks": [{"name": "a"}], "data": {"a": "1"}}));
    }
}
