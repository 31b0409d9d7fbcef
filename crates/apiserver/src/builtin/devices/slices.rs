//! ResourceSlices, in which drivers publish their devices.

use allotment_machinery::field::{BadValue, FieldError, Path};
use allotment_machinery::json::{Map, Value};
use allotment_machinery::names;

use super::{MAX_ITEMS, TAINT_EFFECTS, limited_items, named_items, validate_attribute_name, validate_pool_name};
use crate::builtin::core::pod::{validate_csi_driver_name, validate_node_selector};
use crate::builtin::print::cells;
use crate::builtin::rules::accessors::{flag, int, is_set, items, items_mut, list, object, string};
use crate::builtin::rules::checks::{
    report_invalid, validate_immutable_at, validate_name_if_set, validate_optional_name, validate_required_enum,
};
use crate::builtin::rules::{Errors, Rules};

const MAX_DEVICES: usize = 128;
/// Maximum number of devices if any of them has taints or consumes counters.
const MAX_ADVANCED_DEVICES: usize = 64;
const MAX_COUNTER_SETS: usize = 8;
const MAX_TAINTS: usize = 16;
const MAX_ATTRIBUTE_LENGTH: usize = 64;
/// The fields with which a slice selects nodes. A device has all but the last.
const NODE_FIELDS: [&str; 4] = ["nodeName", "nodeSelector", "allNodes", "perDeviceNodeSelection"];

pub(crate) const RESOURCE_SLICE: Rules = Rules {
    tracks_generation: true,
    return_deleted_object: true,
    prepare: |_, slice| devices_mut(slice).for_each(drop_disabled_fields),
    validate: validate_slice,
    validate_update: |old, new, errors| {
        for path in [&["spec", "pool", "name"][..], &["spec", "driver"], &["spec", "nodeName"]] {
            validate_immutable_at(old, new, path, errors);
        }
    },
    cells: Some(|slice, now| {
        vec![
            cells::name(slice),
            Value::from(cells::string_at(slice, &["spec", "nodeName"])),
            Value::from(cells::string_at(slice, &["spec", "driver"])),
            Value::from(cells::string_at(slice, &["spec", "pool", "name"])),
            cells::age(slice, now),
        ]
    }),
    unsupported_field_message: |field| {
        format!("field label not supported for resource.k8s.io/v1, Kind=ResourceSlice: {field}")
    },
    ..Rules::new("resource/v1.ResourceSlice")
};

/// Sets `timeAdded` of the device taints that have none.
pub(crate) fn default_taint_times(slice: &mut Map, now: &str) {
    for taint in devices_mut(slice).flat_map(|device| items_mut(device, "taints")) {
        if !is_set(taint, "timeAdded") {
            taint.insert("timeAdded", now);
        }
    }
}

fn devices_mut(slice: &mut Map) -> impl Iterator<Item = &mut Map> {
    slice.object_mut("spec").into_iter().flat_map(|spec| items_mut(spec, "devices"))
}

/// Removes the fields of the feature gates `DRANodeAllocatableResources` and `DRAListTypeAttributes`, which are off.
fn drop_disabled_fields(device: &mut Map) {
    device.remove("nodeAllocatableResourceMappings");
    let attributes = device.get_mut("attributes").and_then(Value::as_object_mut).into_iter().flat_map(Map::iter_mut);
    for attribute in attributes.filter_map(|(_, attribute)| attribute.as_object_mut()) {
        attribute.retain(|field, _| !matches!(field, "bools" | "ints" | "strings" | "versions"));
    }
}

fn validate_slice(slice: &Map, errors: &mut Errors) {
    let Some(spec) = object(slice, "spec") else { return };
    let path = Path::new("spec");
    validate_csi_driver_name(string(spec, "driver"), &path.child("driver"), errors);
    if let Some(pool) = object(spec, "pool") {
        let path = path.child("pool");
        validate_pool_name(string(pool, "name"), &path.child("name"), errors);
        let minimums = [("resourceSliceCount", 1, "greater than"), ("generation", 0, "greater than or equal to")];
        for (field, min, relation) in minimums {
            if let Some(value) = int(pool, field).filter(|value| *value < min) {
                errors.push(FieldError::invalid(&path.child(field), value, format!("must be {relation} zero")));
            }
        }
    }
    let rule = "exactly one of `nodeName`, `nodeSelector`, `allNodes`, `perDeviceNodeSelection` is required";
    validate_nodes(spec, rule, &path, errors);
    if !list(spec, "sharedCounters").is_empty() && !list(spec, "devices").is_empty() {
        errors.push(FieldError::invalid(&path, "", "only one of `sharedCounters` or `devices` is allowed"));
    }
    let is_advanced = |device: &Map| !list(device, "taints").is_empty() || !list(device, "consumesCounters").is_empty();
    let max =
        if items(spec, "devices").any(|(_, device)| is_advanced(device)) { MAX_ADVANCED_DEVICES } else { MAX_DEVICES };
    for (path, device) in named_items(spec, "devices", max, &path, errors) {
        validate_device(device, flag(spec, "perDeviceNodeSelection"), &path, errors);
    }
    for (path, set) in named_items(spec, "sharedCounters", MAX_COUNTER_SETS, &path, errors) {
        if object(set, "counters").is_none_or(Map::is_empty) {
            errors.push(FieldError::required(&path.child("counters"), ""));
        }
    }
}

/// Checks that a slice or device selects its nodes in exactly one way. `rule` is the message for a violation.
fn validate_nodes(owner: &Map, rule: &str, path: &Path, errors: &mut Errors) {
    validate_name_if_set(owner, "nodeName", names::dns1123_subdomain, path, errors);
    if let Some(selector) = object(owner, "nodeSelector") {
        let path = path.child("nodeSelector");
        validate_node_selector(selector, &path, errors);
        if list(selector, "nodeSelectorTerms").len() > 1 {
            let detail = "must have exactly one node selector term";
            errors.push(FieldError::invalid_omitted(&path.child("nodeSelectorTerms"), detail));
        }
    }
    let mut set = Vec::new();
    for field in NODE_FIELDS.into_iter().filter(|field| is_set(owner, field)) {
        if owner.get(field) == Some(&Value::Bool(false)) {
            let detail = "must be either unset or set to true";
            errors.push(FieldError::invalid(&path.child(field), BadValue::raw("false"), detail));
        } else {
            set.push(format!("`{field}`"));
        }
    }
    if set.is_empty() {
        errors.push(FieldError::required(path, rule));
    } else if set.len() > 1 {
        let fields = format!("{{{}}}", set.join(", "));
        errors.push(FieldError::invalid(path, &fields, format!("{rule}, but multiple fields are set")));
    }
}

fn validate_device(device: &Map, selects_nodes: bool, path: &Path, errors: &mut Errors) {
    let entries = |field: &str| object(device, field).into_iter().flat_map(Map::iter);
    let count = entries("attributes").count() + entries("capacity").count();
    if count > MAX_ITEMS {
        let detail = format!("the total number of attributes and capacities must not exceed {MAX_ITEMS}");
        return errors.push(FieldError::invalid(path, count as i64, detail));
    }
    for field in ["attributes", "capacity"] {
        entries(field).for_each(|(name, _)| validate_attribute_name(name, &path.child(field), errors));
    }
    for (name, attribute) in entries("attributes") {
        validate_attribute(attribute, &path.child("attributes").key(name), errors);
    }
    for (path, taint) in limited_items(device, "taints", MAX_TAINTS, path, errors) {
        report_invalid(&path.child("key"), string(taint, "key"), names::qualified_name(string(taint, "key")), errors);
        validate_optional_name(taint, "value", names::label_value, &path, errors);
        validate_required_enum(taint, "effect", &TAINT_EFFECTS, &path, errors);
    }
    let condition = "`perDeviceNodeSelection` is set to true in the ResourceSlice spec";
    if selects_nodes {
        let rule = format!("exactly one of `nodeName`, `nodeSelector`, or `allNodes` is required when {condition}");
        validate_nodes(device, &rule, path, errors);
    } else if NODE_FIELDS.into_iter().any(|field| is_set(device, field)) {
        let detail = format!("`nodeName`, `nodeSelector` and `allNodes` can only be set if {condition}");
        errors.push(FieldError::invalid(path, &Value::Null, detail));
    }
}

fn validate_attribute(attribute: &Value, path: &Path, errors: &mut Errors) {
    for field in ["string", "version"] {
        if attribute.get(field).and_then(Value::as_str).is_some_and(|text| text.len() > MAX_ATTRIBUTE_LENGTH) {
            errors.push(FieldError::too_long(&path.child(field), MAX_ATTRIBUTE_LENGTH));
        }
    }
    match attribute.as_object().map_or(0, Map::len) {
        0 => errors.push(FieldError::invalid(path, "", "exactly one value must be specified")),
        1 => {}
        _ => errors.push(FieldError::invalid(path, attribute, "exactly one value must be specified")),
    }
}
