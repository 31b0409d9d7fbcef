//! Validates the default values in a schema against that schema.

use super::embedded;
use super::node::Schema;
use super::prune::{Unknown, prune_value};
use super::validate::validate_value;
use crate::field::{FieldError, LazyPath, Path};
use crate::json::{Map, Value};

/// Validates all defaults in the root schema at `path`.
pub(super) fn check(schema: &Schema, path: &Path) -> Vec<FieldError> {
    // A default at the root must be a valid resource, like the default of an embedded resource.
    let schema = Schema { embedded: true, ..schema.clone() };
    let mut errors = Vec::new();
    check_node(&schema, &Context { resource: &schema, in_metadata: false, steps: Vec::new() }, path, &mut errors);
    errors
}

/// The position of a node within its enclosing resource.
struct Context<'a> {
    /// The schema of the innermost enclosing resource.
    resource: &'a Schema,
    /// Whether the node is within the resource's `apiVersion`, `kind` or `metadata`.
    in_metadata: bool,
    /// The path from the resource to the node. `None` represents list items.
    steps: Vec<Option<&'a str>>,
}

impl<'a> Context<'a> {
    fn child(&self, step: Option<&'a str>, in_metadata: bool) -> Context<'a> {
        let steps = self.steps.iter().copied().chain([step]).collect();
        Context { resource: self.resource, in_metadata, steps }
    }

    /// Builds an otherwise valid resource that has `value` at this position.
    fn resource_with(&self, value: &Value) -> Map {
        let wrapped = self.steps.iter().rev().fold(value.clone(), |value, step| match step {
            Some(name) => Value::Object(Map::from_iter([((*name).to_owned(), value)])),
            None => Value::Array(vec![value]),
        });
        let mut resource = match wrapped {
            Value::Object(map) => map,
            _ => Map::new(),
        };
        resource.get_or_insert_with("apiVersion", || Value::from("validation/v1"));
        resource.get_or_insert_with("kind", || Value::from("Validation"));
        resource
    }
}

fn check_node<'a>(schema: &'a Schema, context: &Context<'a>, path: &Path, errors: &mut Vec<FieldError>) {
    if schema.embedded {
        let resource_context = Context { resource: schema, in_metadata: false, steps: Vec::new() };
        return check_default_and_children(schema, &resource_context, path, errors);
    }
    check_default_and_children(schema, context, path, errors);
}

fn check_default_and_children<'a>(
    schema: &'a Schema,
    context: &Context<'a>,
    path: &Path,
    errors: &mut Vec<FieldError>,
) {
    if let Some(default) = &schema.default {
        let path = path.child("default");
        let before = errors.len();
        if context.in_metadata {
            errors.extend(metadata_error(&context.resource_with(default), default, &path));
        } else {
            let mut pruned = (**default).clone();
            let mut unknown = Unknown::default();
            prune_value(schema, &mut pruned, LazyPath::Root, &mut unknown);
            if !unknown.fields.is_empty() || !unknown.metadata.is_empty() {
                errors.push(FieldError::invalid(&path, &**default, "must not have unknown fields"));
            }
        }
        let resources = embedded::check_value(schema, default, &path);
        if !resources.is_empty() {
            errors.extend(resources);
        } else if errors.len() == before || !context.in_metadata {
            errors.extend(validate_value(schema, default, &path));
        }
    }
    if let Some(items) = &schema.items {
        check_node(items.get(), &context.child(None, context.in_metadata), &path.child("items"), errors);
    }
    let properties = path.child("properties");
    for (name, property) in &schema.properties {
        let is_meta_field = schema.embedded && matches!(&**name, "apiVersion" | "kind" | "metadata");
        let inner = context.child(Some(name), context.in_metadata || is_meta_field);
        check_node(property.get(), &inner, &properties.key(name), errors);
    }
}

/// Validates the metadata of a resource built from a default.
fn metadata_error(resource: &Map, default: &Value, path: &Path) -> Option<FieldError> {
    let errors = match embedded::metadata_type_error(resource, &Path::root()) {
        Some(error) => vec![error],
        None => {
            let mut errors = Vec::new();
            embedded::check_resource(resource, &Path::root(), &mut errors);
            errors
        }
    };
    let messages: Vec<String> = errors.iter().map(ToString::to_string).collect();
    let messages = match messages.as_slice() {
        [] => return None,
        [only] => only.clone(),
        many => format!("[{}]", many.join(", ")),
    };
    Some(FieldError::invalid(path, default, format!("must result in valid metadata: {messages}")))
}
