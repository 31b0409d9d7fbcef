//! Updates `metadata.managedFields` on every write.
//!
//! This module adapts the field manager in [`allotment_machinery::apply`] to registered kinds and their versions. Reads
//! do no extra work, and a write decodes and encodes the entries once.

use std::borrow::Cow;
use std::cell::OnceCell;
use std::sync::Arc;

use allotment_machinery::apply::{FieldManager, FieldSet, Managers, TypeRef, Versions, set_managers};
use allotment_machinery::gotext::is_printable;
use allotment_machinery::json::{Map, Value};
use allotment_machinery::object::metadata_mut;

use super::conversion;
use super::metadata::format_time;
use crate::registry::{Kind, RegisteredResource, Registry, Version};
use crate::server::Context;

const MANAGED_FIELDS: &str = "managedFields";
/// Maximum length of a manager name derived from the User-Agent.
const MAX_MANAGER_BYTES: usize = 128;

/// Returns a request's field manager: the `fieldManager` parameter, or else the printable characters of the User-Agent
/// before the first slash.
pub(crate) fn manager_name(field_manager: &str, user_agent: &str) -> String {
    if !field_manager.is_empty() {
        return field_manager.to_owned();
    }
    let mut name = String::new();
    let product = user_agent.split('/').next().unwrap_or_default();
    for character in product.chars().filter(|character| is_printable(*character)) {
        if name.len() + character.len_utf8() > MAX_MANAGER_BYTES {
            break;
        }
        name.push(character);
    }
    name
}

/// A kind's versions, as the field manager of one endpoint sees them.
pub(super) struct KindVersions<'a> {
    cx: &'a Context,
    resource: &'a RegisteredResource,
    /// Read only for a version that the resource's own kind lacks.
    registry: OnceCell<Arc<Registry>>,
    /// The fields that the endpoint resets, by API version.
    reset: Vec<(String, FieldSet)>,
}

impl<'a> KindVersions<'a> {
    pub(super) fn new(cx: &'a Context, resource: &'a RegisteredResource) -> Self {
        let reset = reset_fields(resource, &cx.info.subresource);
        KindVersions { cx, resource, registry: OnceCell::new(), reset }
    }

    /// Finds a version of the kind. Events are served in two groups. Versions of the other group are not found, so
    /// fields written through it lose their manager.
    fn find(&self, api_version: &str) -> Option<KindVersion<'_>> {
        let (group, name) = api_version.split_once('/').unwrap_or(("", api_version));
        let own = &self.resource.kind;
        if own.group != group {
            return None;
        }
        let found = KindVersion::find(own, name);
        if found.is_some() || own.custom {
            return found;
        }
        // The versions of an autoscaler have different fields, so each is registered as a kind of its own.
        let registry = self.registry.get_or_init(|| self.cx.tenant.registry());
        registry.kinds_of(group, &own.plural).iter().find_map(|kind| KindVersion::find(kind, name))
    }
}

/// A version, and the kind that has it.
struct KindVersion<'a> {
    kind: &'a Arc<Kind>,
    version: &'a Version,
}

impl<'a> KindVersion<'a> {
    fn find(kind: &'a Arc<Kind>, name: &str) -> Option<Self> {
        let version = kind.versions.iter().find(|version| version.name == name)?;
        Some(KindVersion { kind, version })
    }
}

impl Versions for KindVersions<'_> {
    fn type_of(&self, api_version: &str) -> Option<TypeRef<'_>> {
        self.find(api_version)?.version.schema.type_ref()
    }

    fn convert(&self, object: &Map, from: &str, to: &str) -> Result<Map, String> {
        let (Some(old), Some(new)) = (self.find(from), self.find(to)) else {
            return Err(format!("cannot convert objects from {from} to {to}"));
        };
        if conversion::has_webhook(self.resource) {
            return self.cx.conversions.require(object, to);
        }
        let kind = &self.resource.kind;
        let mut object = object.clone();
        if !Arc::ptr_eq(old.kind, new.kind) {
            old.kind.strategy.to_stored(&mut object);
            new.kind.strategy.to_shown(&mut object);
        }
        object.put("apiVersion", to);
        object.put("kind", kind.kind.as_str());
        if !kind.custom {
            let decoded = new.version.schema.decode(&mut object);
            decoded.map_err(|error| error.message)?;
        }
        Ok(object)
    }

    fn reset_fields(&self, api_version: &str) -> Option<&FieldSet> {
        self.reset.iter().find(|(key, _)| key == api_version).map(|(_, fields)| fields)
    }
}

/// Returns the fields that an endpoint resets, by API version.
fn reset_fields(resource: &RegisteredResource, subresource: &str) -> Vec<(String, FieldSet)> {
    let kind = &resource.kind;
    let fields: &[&str] = match (kind.strategy.reset_fields(subresource), subresource) {
        (Some(fields), _) => fields,
        (None, "status") if kind.custom => &["metadata", "spec"],
        (None, "status") => &["spec"],
        (None, "") if resource.version().subresources.status => &["status"],
        (None, _) => &[],
    };
    if fields.is_empty() {
        return Vec::new();
    }
    // A custom resource's status endpoint resets fields in every version that has the subresource. Other endpoints
    // reset only their own version.
    let all = kind.custom && subresource == "status";
    let versions = kind
        .versions
        .iter()
        .filter(|version| if all { version.subresources.status } else { version.name == resource.version().name });
    let set = FieldSet::from_dotted_paths(fields.iter().copied());
    versions.map(|version| (version.api_version(&kind.group), set.clone())).collect()
}

/// Returns the zero value of the resource's type.
pub(super) fn empty_object(resource: &RegisteredResource) -> Cow<'_, Map> {
    match resource.version().schema.empty_object_cache() {
        Some(cache) => Cow::Borrowed(cache.get_or_init(|| decode_empty_object(resource))),
        None => Cow::Owned(decode_empty_object(resource)),
    }
}

fn decode_empty_object(resource: &RegisteredResource) -> Map {
    let mut object = Map::new();
    object.put("apiVersion", resource.api_version());
    object.put("kind", resource.kind.kind.as_str());
    // Decoding an empty object cannot fail.
    let _ = resource.version().schema.decode(&mut object);
    object
}

/// Returns the field manager context of a request.
pub(super) fn writer<'a>(
    cx: &'a Context,
    versions: &'a dyn Versions,
    api_version: &'a str,
    now: &'a str,
) -> FieldManager<'a> {
    FieldManager { versions, api_version, subresource: &cx.info.subresource, manager: &cx.manager, now }
}

/// Returns the timestamp for new managedFields entries.
pub(super) fn now(cx: &Context) -> String {
    format_time(cx.server.clock().now())
}

/// Removes and returns an object's `managedFields`.
pub(super) fn take_entries(object: &mut Map) -> Option<Value> {
    object.get_mut("metadata").and_then(Value::as_object_mut)?.remove(MANAGED_FIELDS)
}

/// Undoes [`take_entries`].
pub(super) fn put_entries(object: &mut Map, entries: Option<Value>) {
    if let Some(entries) = entries
        && let Some(metadata) = metadata_mut(object)
    {
        metadata.put(MANAGED_FIELDS, entries);
    }
}

/// Records the request's manager as the owner of a new object's fields.
pub(super) fn track_create(cx: &Context, resource: &RegisteredResource, object: &mut Map) {
    let submitted = take_entries(object);
    let managers = initial_managers(cx, submitted.as_ref(), None);
    track(cx, resource, &empty_object(resource), object, managers);
}

/// Updates field ownership for an update. The caller has moved the managedFields of `old` into `entries`.
pub(super) fn track_update(
    cx: &Context,
    resource: &RegisteredResource,
    old: &Map,
    entries: Option<&Value>,
    object: &mut Map,
) {
    // kube-apiserver drops an empty list when it decodes a custom resource.
    let submitted = take_entries(object).filter(|submitted| !resource.kind.custom || submitted.as_array() != Some(&[]));
    let managers = initial_managers(cx, submitted.as_ref(), entries);
    track(cx, resource, old, object, managers);
}

fn track(cx: &Context, resource: &RegisteredResource, old: &Map, object: &mut Map, managers: Managers) {
    let versions = KindVersions::new(cx, resource);
    let api_version = resource.api_version();
    let now = now(cx);
    // If the objects cannot be compared, drop the managers rather than keep wrong ones.
    let managers = writer(cx, &versions, &api_version, &now).update(old, object, managers).unwrap_or_default();
    set_managers(object, &managers);
    resource.version().schema.drop_empty(object);
}

/// Returns the managers that an update starts from: the request's if they are valid and not empty, otherwise the stored
/// ones. `[]` and `[{}]` reset them.
pub(super) fn initial_managers(cx: &Context, submitted: Option<&Value>, stored: Option<&Value>) -> Managers {
    if let Some(submitted) = submitted.filter(|_| cx.info.subresource.is_empty()) {
        if is_reset(submitted) {
            return Managers::default();
        }
        if submitted != stored.unwrap_or(&Value::Null)
            && let Ok(managers) = Managers::decode(Some(submitted))
            && !managers.is_empty()
        {
            return managers;
        }
    }
    Managers::decode(stored).unwrap_or_default()
}

fn is_reset(submitted: &Value) -> bool {
    let blank = |entry: &Value| {
        let empty = |value: &Value| value.is_null() || value.as_str().is_some_and(str::is_empty);
        entry.as_object().is_some_and(|entry| entry.iter().all(|(_, value)| empty(value)))
    };
    match submitted.as_array() {
        Some([]) => true,
        Some([only]) => blank(only),
        _ => false,
    }
}

/// Restores the old managedFields timestamps if nothing else has changed, which makes the write a no-op.
pub(super) fn ignore_timestamp_changes(old: &Map, new: &mut Map) {
    fn metadata(object: &Map) -> Option<&Map> {
        object.get("metadata")?.as_object()
    }
    let (Some(old_metadata), Some(new_metadata)) = (metadata(old), metadata(new)) else { return };
    let (Some(before), Some(after)) = (old_metadata.get(MANAGED_FIELDS), new_metadata.get(MANAGED_FIELDS)) else {
        return;
    };
    // Most updates change the content, so its comparison ends first.
    let same = equal_except(old, new, "metadata")
        && equal_except(old_metadata, new_metadata, MANAGED_FIELDS)
        && before != after
        && equal_except_times(before, after);
    if same {
        let before = before.clone();
        if let Some(metadata) = metadata_mut(new) {
            metadata.put(MANAGED_FIELDS, before);
        }
    }
}

/// Returns whether two objects are equal except for the field `name`.
fn equal_except(left: &Map, right: &Map, name: &str) -> bool {
    let others = |(key, _): &(&str, &Value)| *key != name;
    left.iter().filter(others).eq(right.iter().filter(others))
}

fn equal_except_times(left: &Value, right: &Value) -> bool {
    let (Some(left), Some(right)) = (left.as_array(), right.as_array()) else { return false };
    let same = |(left, right): (&Value, &Value)| match (left.as_object(), right.as_object()) {
        (Some(left), Some(right)) => equal_except(left, right, "time"),
        _ => left == right,
    };
    left.len() == right.len() && left.iter().zip(right).all(same)
}

#[cfg(test)]
mod tests {
    use allotment_machinery::json;

    use super::*;

    #[test]
    fn manager_defaults_to_user_agent() {
        assert_eq!(manager_name("m", "kubectl/v1.31.0 (linux/amd64)"), "m");
        assert_eq!(manager_name("", "kubectl/v1.31.0 (linux/amd64)"), "kubectl");
        assert_eq!(manager_name("", "a b\u{7}\u{a0}c"), "a bc");
        assert_eq!(manager_name("", &"é".repeat(100)).len(), MAX_MANAGER_BYTES);
        assert_eq!(manager_name("", ""), "");
    }

    #[test]
    fn empty_list_or_entry_resets_managers() {
        assert!(is_reset(&json!([])) && is_reset(&json!([{}])) && is_reset(&json!([{"manager": ""}])));
        assert!(!is_reset(&json!([{"manager": "a"}])) && !is_reset(&json!([{}, {}])));
    }

    #[test]
    fn ignores_timestamp_only_changes() {
        let object = |time: &str, data: &str| {
            let entries = json!([{"manager": "a", "time": time}]);
            let object = json!({"metadata": {"managedFields": entries}, "data": data});
            object.as_object().expect("an object").clone()
        };
        let old = object("1", "x");
        for (mut new, expected) in [(object("2", "x"), "1"), (object("2", "y"), "2")] {
            ignore_timestamp_changes(&old, &mut new);
            let time = new.get("metadata").and_then(|m| m.get("managedFields")).and_then(Value::as_array);
            assert_eq!(time.and_then(|entries| entries[0].get("time")), Some(&Value::from(expected)));
        }
    }
}
