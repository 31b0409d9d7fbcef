//! The field manager, which updates `managedFields` for each write.
//!
//! It follows `k8s.io/apimachinery/pkg/util/managedfields` for stripped fields, timestamps, previously untracked
//! objects, and kubectl's upgrade from client-side apply.

use std::sync::LazyLock;

use super::compare::Comparison;
use super::managers::{Managed, ManagerId, Managers};
use super::scalar;
use super::set::FieldSet;
use super::to_field_set::fields_of;
use super::types::TypeRef;
use super::update::{Conflict, Conflicts, UpdateError, Updater, Versions};
use super::validate::{Duplicates, validate};
use crate::json::{self, Map, Value};
use crate::object::{metadata_mut, metadata_str};

/// The manager that receives an untracked object's existing fields on the first apply.
const BEFORE_FIRST_APPLY: &str = "before-first-apply";
/// The only manager that can upgrade from client-side apply.
const KUBECTL: &str = "kubectl";
/// The annotation in which client-side apply stores its configuration.
const LAST_APPLIED: &str = "kubectl.kubernetes.io/last-applied-configuration";
/// Maximum total size of an object's annotations (`TotalAnnotationSizeLimitB`).
const MAX_ANNOTATIONS_BYTES: usize = 256 * 1024;
/// The manager name for requests that specify none.
const UNKNOWN: &str = "unknown";

/// Fields that are never owned, because they identify the object or are set by the server.
static STRIPPED_FIELDS: LazyLock<FieldSet> = LazyLock::new(|| {
    FieldSet::from_dotted_paths([
        "apiVersion",
        "kind",
        "metadata",
        "metadata.name",
        "metadata.namespace",
        "metadata.creationTimestamp",
        "metadata.selfLink",
        "metadata.uid",
        "metadata.clusterName",
        "metadata.generation",
        "metadata.managedFields",
        "metadata.resourceVersion",
    ])
});

/// The field manager for one write request.
#[derive(Clone, Copy)]
pub struct FieldManager<'a> {
    /// The types and conversions of the endpoint's kind.
    pub versions: &'a dyn Versions,
    /// The request's API version, such as `apps/v1`.
    pub api_version: &'a str,
    /// Empty for the main resource.
    pub subresource: &'a str,
    /// The manager name. Empty if the request specifies none.
    pub manager: &'a str,
    /// The current time, in RFC 3339 UTC with second precision.
    pub now: &'a str,
}

/// The result of an apply.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Applied {
    /// The object, without `managedFields`.
    pub object: Map,
    /// Whether the object differs from the live object.
    pub changed: bool,
    /// The updated managed fields.
    pub managers: Managers,
}

/// Sets the object's `managedFields`, or removes the field if there are no managers.
pub fn set_managers(object: &mut Map, managers: &Managers) {
    let Some(metadata) = metadata_mut(object) else { return };
    match managers.encode() {
        Some(entries) => metadata.put("managedFields", entries),
        None => metadata.remove("managedFields"),
    };
}

impl<'a> FieldManager<'a> {
    fn updater(&self) -> Updater<'a> {
        Updater { versions: self.versions, version: self.api_version }
    }

    fn name(&self) -> &'a str {
        if self.manager.is_empty() { UNKNOWN } else { self.manager }
    }

    /// Returns the managers after a create, update or patch changes `live` to `new`. A stored object without managers
    /// stays untracked. Neither object may contain `managedFields`.
    ///
    /// # Errors
    /// Fails if the objects cannot be compared. The caller should then clear the managed fields.
    pub fn update(&self, live: &Map, new: &Map, managers: Managers) -> Result<Managers, UpdateError> {
        let stored = metadata_str(live, "uid").is_some_and(|uid| !uid.is_empty());
        if managers.is_empty() && stored {
            return Ok(managers);
        }
        self.track(live, new, managers, self.name())
    }

    fn track(&self, live: &Map, new: &Map, mut managers: Managers, name: &str) -> Result<Managers, UpdateError> {
        let updater = self.updater();
        let ty = updater.request_type()?;
        for (role, object) in [("new", new), ("live", live)] {
            validate(object, ty, Duplicates::Allowed).map_err(|error| {
                let description = self.describe(object);
                UpdateError::Failed(format!("failed to convert {role} object ({description}) to smd typed: {error}"))
            })?;
        }
        let fields = updater.update(live, new, &mut managers)?.into_difference(&STRIPPED_FIELDS);
        if !fields.is_empty() {
            let id = ManagerId::updater(name, self.api_version, self.subresource);
            let fields = match managers.remove(&id) {
                Some(before) => fields.into_union(before.fields),
                None => fields,
            };
            let time = Some(self.now.to_owned());
            managers.insert(id, Managed { fields, api_version: self.api_version.to_owned(), time });
        }
        managers.merge_old_updates();
        Ok(managers)
    }

    /// Applies `config` to `live`. `empty` is an empty object of the same kind. None of the three may contain
    /// `managedFields`. With `force`, the applier takes ownership of conflicting fields.
    ///
    /// # Errors
    /// Fails on conflicts with other managers, or if `config` does not match the schema.
    pub fn apply(
        &self,
        live: &Map,
        empty: &Map,
        config: &Map,
        managers: Managers,
        force: bool,
    ) -> Result<Applied, UpdateError> {
        let managers = if managers.is_empty() {
            let managers = self.track(empty, live, managers, BEFORE_FIRST_APPLY);
            managers.map_err(|error| {
                UpdateError::Failed(format!("failed to create manager for existing fields: {error}"))
            })?
        } else {
            managers
        };
        if self.manager != KUBECTL {
            return self.apply_once(live, config, managers, force);
        }
        let mut applied = match self.apply_once(live, config, managers.clone(), force) {
            Err(UpdateError::Conflicts(conflicts)) => {
                let remaining = self.without_last_applied(live, conflicts);
                if !remaining.0.is_empty() {
                    return Err(UpdateError::Conflicts(remaining));
                }
                self.apply_once(live, config, managers, true)?
            }
            result => result?,
        };
        update_last_applied(&mut applied.object, config);
        Ok(applied)
    }

    fn apply_once(
        &self,
        live: &Map,
        config: &Map,
        mut managers: Managers,
        force: bool,
    ) -> Result<Applied, UpdateError> {
        let updater = self.updater();
        let ty = updater.request_type()?;
        let failed = |role: &str, object: &Map, error: &dyn std::fmt::Display| {
            UpdateError::Failed(format!("failed to create typed {role} object ({}): {error}", self.describe(object)))
        };
        validate(config, ty, Duplicates::Refused).map_err(|error| failed("patch", config, &error))?;
        validate(live, ty, Duplicates::Allowed).map_err(|error| failed("live", live, &error))?;
        let id = ManagerId::applier(self.name(), self.subresource);
        let new = updater.apply(live, config, &mut managers, &id, force)?;
        if let Some(mut managed) = managers.remove(&id) {
            managed.fields = managed.fields.into_difference(&STRIPPED_FIELDS);
            if new.is_some() {
                managed.time = Some(self.now.to_owned());
            }
            if !managed.fields.is_empty() {
                managers.insert(id, managed);
            }
        }
        let changed = new.is_some();
        Ok(Applied { object: new.unwrap_or_else(|| live.clone()), changed, managers })
    }

    /// Formats an object for error messages: `default/a; apps/v1, Kind=Deployment`.
    fn describe(&self, object: &Map) -> String {
        let metadata = |field: &str| metadata_str(object, field).unwrap_or_default();
        let text = |field: &str| object.get(field).and_then(Value::as_str).unwrap_or_default();
        let kind = format_gvk(text("apiVersion"), text("kind"));
        format!("{}/{}; {kind}", metadata("namespace"), metadata("name"))
    }

    /// Filters out conflicts on fields that kubectl set through client-side apply.
    fn without_last_applied(&self, live: &Map, conflicts: Conflicts) -> Conflicts {
        let Some(allowed) = self.last_applied_fields(live) else { return conflicts };
        let remaining: Vec<Conflict> =
            conflicts.0.into_iter().filter(|conflict| !allowed.has(&conflict.path)).collect();
        Conflicts(remaining)
    }

    /// Returns the fields in the last-applied annotation whose live values are unchanged.
    fn last_applied_fields(&self, live: &Map) -> Option<FieldSet> {
        let ty: TypeRef<'_> = self.versions.type_of(self.api_version)?;
        let text = last_applied(live)?;
        let Ok(Value::Object(config)) = json::parse(text.as_bytes()) else { return None };
        if config.get("apiVersion").and_then(Value::as_str) != Some(self.api_version) {
            return None;
        }
        validate(live, ty, Duplicates::Refused).ok()?;
        validate(&config, ty, Duplicates::Refused).ok()?;
        let comparison = Comparison::of(&config, live, ty);
        let fields = fields_of(&config, ty);
        Some(fields.difference(&comparison.modified).difference(&comparison.added).difference(&comparison.removed))
    }
}

/// Formats a GroupVersionKind like apimachinery: `apps/v1, Kind=Deployment` or `/v1, Kind=Pod`.
pub fn format_gvk(api_version: &str, kind: &str) -> String {
    let slash = if api_version.contains('/') { "" } else { "/" };
    format!("{slash}{api_version}, Kind={kind}")
}

fn last_applied(object: &Map) -> Option<&str> {
    let annotations = object.get("metadata")?.get("annotations")?;
    annotations.get(LAST_APPLIED)?.as_str().filter(|text| !text.is_empty())
}

/// Updates the last-applied annotation to `config`, if the object has one.
fn update_last_applied(object: &mut Map, config: &Map) {
    if last_applied(object).is_none() {
        return;
    }
    let mut config = config.clone();
    if let Some(metadata) = config.get_mut("metadata")
        && let Some(annotations) = metadata.get_mut("annotations").and_then(Value::as_object_mut)
    {
        annotations.remove(LAST_APPLIED);
    }
    let mut text = String::new();
    scalar::write_json(&Value::Object(config), &mut text);
    text.push('\n');
    let Some(annotations) = metadata_mut(object).and_then(|metadata| metadata.object_mut("annotations")) else {
        return;
    };
    annotations.insert(LAST_APPLIED, text);
    let size: usize = annotations.iter().map(|(key, value)| key.len() + value.as_str().map_or(0, str::len)).sum();
    if size > MAX_ANNOTATIONS_BYTES {
        annotations.remove(LAST_APPLIED);
    }
}
