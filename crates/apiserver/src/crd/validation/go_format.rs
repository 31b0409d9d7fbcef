//! Formats CRD versions and schemas as they appear in kube-apiserver's validation errors.
//!
//! Those errors serialize the internal Go types: fields have their Go names, zero values are included, and fields that
//! all versions share are moved out of the versions.

use allotment_machinery::field::BadValue;
use allotment_machinery::json::Value;
use allotment_machinery::schema::canonical_number;

use crate::crd::spec::VersionSpec;

/// Formatting stops after this many bytes, because errors truncate longer values.
const MAX_BYTES: usize = 64 * 1024;

/// The serialization of a field.
#[derive(Clone, Copy)]
enum FieldType {
    /// A string, empty if unset.
    String,
    /// `true` or `false`.
    Bool,
    /// A number, zero if unset.
    Number,
    /// The value unchanged, null if unset.
    Raw,
    /// A schema.
    Schema,
    /// A list of schemas.
    Schemas,
    /// A map of schemas.
    SchemaMap,
    /// `items`: a schema or a list of them.
    Items,
    /// `additionalProperties` and `additionalItems`: a schema or a boolean.
    SchemaOrBool,
    /// `dependencies`: schemas or lists of names.
    Dependencies,
    /// A struct with these fields.
    Struct(&'static [Field]),
    /// A list of structs with these fields.
    List(&'static [Field]),
}

/// A field's Go name, JSON name and serialization.
type Field = (&'static str, &'static str, FieldType);

const DOCS: &[Field] = &[("Description", "description", FieldType::String), ("URL", "url", FieldType::String)];

const RULE: &[Field] = &[
    ("Rule", "rule", FieldType::String),
    ("Message", "message", FieldType::String),
    ("MessageExpression", "messageExpression", FieldType::String),
    ("Reason", "reason", FieldType::Raw),
    ("FieldPath", "fieldPath", FieldType::String),
    ("OptionalOldSelf", "optionalOldSelf", FieldType::Raw),
];

const SCHEMA: &[Field] = &[
    ("ID", "id", FieldType::String),
    ("Schema", "$schema", FieldType::String),
    ("Ref", "$ref", FieldType::Raw),
    ("Description", "description", FieldType::String),
    ("Type", "type", FieldType::String),
    ("Nullable", "nullable", FieldType::Bool),
    ("Format", "format", FieldType::String),
    ("Title", "title", FieldType::String),
    ("Default", "default", FieldType::Raw),
    ("Maximum", "maximum", FieldType::Raw),
    ("ExclusiveMaximum", "exclusiveMaximum", FieldType::Bool),
    ("Minimum", "minimum", FieldType::Raw),
    ("ExclusiveMinimum", "exclusiveMinimum", FieldType::Bool),
    ("MaxLength", "maxLength", FieldType::Raw),
    ("MinLength", "minLength", FieldType::Raw),
    ("Pattern", "pattern", FieldType::String),
    ("MaxItems", "maxItems", FieldType::Raw),
    ("MinItems", "minItems", FieldType::Raw),
    ("UniqueItems", "uniqueItems", FieldType::Bool),
    ("MultipleOf", "multipleOf", FieldType::Raw),
    ("Enum", "enum", FieldType::Raw),
    ("MaxProperties", "maxProperties", FieldType::Raw),
    ("MinProperties", "minProperties", FieldType::Raw),
    ("Required", "required", FieldType::Raw),
    ("Items", "items", FieldType::Items),
    ("AllOf", "allOf", FieldType::Schemas),
    ("OneOf", "oneOf", FieldType::Schemas),
    ("AnyOf", "anyOf", FieldType::Schemas),
    ("Not", "not", FieldType::Schema),
    ("Properties", "properties", FieldType::SchemaMap),
    ("AdditionalProperties", "additionalProperties", FieldType::SchemaOrBool),
    ("PatternProperties", "patternProperties", FieldType::SchemaMap),
    ("Dependencies", "dependencies", FieldType::Dependencies),
    ("AdditionalItems", "additionalItems", FieldType::SchemaOrBool),
    ("Definitions", "definitions", FieldType::SchemaMap),
    ("ExternalDocs", "externalDocs", FieldType::Struct(DOCS)),
    ("Example", "example", FieldType::Raw),
    ("XPreserveUnknownFields", "x-kubernetes-preserve-unknown-fields", FieldType::Raw),
    ("XEmbeddedResource", "x-kubernetes-embedded-resource", FieldType::Bool),
    ("XIntOrString", "x-kubernetes-int-or-string", FieldType::Bool),
    ("XListMapKeys", "x-kubernetes-list-map-keys", FieldType::Raw),
    ("XListType", "x-kubernetes-list-type", FieldType::Raw),
    ("XMapType", "x-kubernetes-map-type", FieldType::Raw),
    ("XValidations", "x-kubernetes-validations", FieldType::List(RULE)),
];

const SCALE: &[Field] = &[
    ("SpecReplicasPath", "specReplicasPath", FieldType::String),
    ("StatusReplicasPath", "statusReplicasPath", FieldType::String),
    ("LabelSelectorPath", "labelSelectorPath", FieldType::Raw),
];

const COLUMN: &[Field] = &[
    ("Name", "name", FieldType::String),
    ("Type", "type", FieldType::String),
    ("Format", "format", FieldType::String),
    ("Description", "description", FieldType::String),
    ("Priority", "priority", FieldType::Number),
    ("JSONPath", "jsonPath", FieldType::String),
];

/// The fields that always stay in a version.
const VERSION_FIELDS: &[Field] = &[
    ("Name", "name", FieldType::String),
    ("Served", "served", FieldType::Bool),
    ("Storage", "storage", FieldType::Bool),
    ("Deprecated", "deprecated", FieldType::Bool),
    ("DeprecationWarning", "deprecationWarning", FieldType::Raw),
];

/// The fields that move up to `spec` if all versions share them.
const SHAREABLE_FIELDS: &[Field] = &[
    ("Schema", "schema", FieldType::Struct(&[("OpenAPIV3Schema", "openAPIV3Schema", FieldType::Schema)])),
    (
        "Subresources",
        "subresources",
        FieldType::Struct(&[
            ("Status", "status", FieldType::Struct(&[])),
            ("Scale", "scale", FieldType::Struct(SCALE)),
        ]),
    ),
    ("AdditionalPrinterColumns", "additionalPrinterColumns", FieldType::List(COLUMN)),
    ("SelectableFields", "selectableFields", FieldType::List(&[("JSONPath", "jsonPath", FieldType::String)])),
];

/// Formats a list of versions. `shared` reports whether a field is identical in all of them.
pub(super) fn versions(versions: &[VersionSpec<'_>], shared: impl Fn(&str) -> bool) -> BadValue {
    let mut out = String::from("[");
    for (index, version) in versions.iter().enumerate() {
        out.push_str(if index == 0 { "{" } else { ",{" });
        let own = VERSION_FIELDS.iter().map(|field| (field, version.0.get(field.1)));
        let shareable =
            SHAREABLE_FIELDS.iter().map(|field| (field, version.field(field.1).filter(|_| !shared(field.1))));
        write_fields(own.chain(shareable), &mut out);
        out.push('}');
    }
    out.push(']');
    BadValue::raw(out)
}

/// Formats a schema.
pub(super) fn schema(schema: &Value) -> BadValue {
    let mut out = String::new();
    write(FieldType::Schema, Some(schema), &mut out);
    BadValue::raw(out)
}

fn write_fields<'a>(list: impl Iterator<Item = (&'a Field, Option<&'a Value>)>, out: &mut String) {
    for (index, ((name, _, field_type), value)) in list.enumerate() {
        if index > 0 {
            out.push(',');
        }
        out.push_str(&format!("\"{name}\":"));
        write(*field_type, value, out);
    }
}

fn write(field_type: FieldType, value: Option<&Value>, out: &mut String) {
    if out.len() > MAX_BYTES {
        return;
    }
    let value = value.filter(|value| !value.is_null());
    match (field_type, value) {
        (FieldType::String, None) => out.push_str("\"\""),
        (FieldType::Bool, value) => out.push_str(if value == Some(&Value::Bool(true)) { "true" } else { "false" }),
        (FieldType::Number, None) => out.push('0'),
        (_, None) => out.push_str("null"),
        (FieldType::String | FieldType::Raw | FieldType::Number, Some(value)) => {
            out.push_str(&canonical(value).to_string())
        }
        (FieldType::Schema, Some(value)) => write(FieldType::Struct(SCHEMA), Some(value), out),
        (FieldType::Struct(list), Some(value)) => {
            out.push('{');
            write_fields(list.iter().map(|field| (field, value.get(field.1))), out);
            out.push('}');
        }
        (FieldType::Schemas, Some(value)) => write_list(FieldType::Schema, value, out),
        (FieldType::List(list), Some(value)) => write_list(FieldType::Struct(list), value, out),
        (FieldType::SchemaMap, Some(value)) => write_map(FieldType::Schema, value, out),
        (FieldType::Dependencies, Some(value)) => write_map(FieldType::Dependencies, value, out),
        (FieldType::Items, Some(value)) => write_union(value, ["Schema", "JSONSchemas"], out),
        (FieldType::SchemaOrBool, Some(value)) => {
            let allows = value != &Value::Bool(false);
            out.push_str(&format!("{{\"Allows\":{allows},\"Schema\":"));
            write(FieldType::Schema, Some(value).filter(|value| value.as_object().is_some()), out);
            out.push('}');
        }
    }
}

/// Writes a union type: a schema under the first field name, or a list under the second.
fn write_union(value: &Value, [schema_field, list_field]: [&str; 2], out: &mut String) {
    let list = value.as_array().is_some();
    out.push_str(&format!("{{\"{schema_field}\":"));
    write(FieldType::Schema, (!list).then_some(value), out);
    out.push_str(&format!(",\"{list_field}\":"));
    let all_strings = value.as_array().unwrap_or_default().iter().all(|item| item.as_str().is_some());
    write(if all_strings { FieldType::Raw } else { FieldType::Schemas }, list.then_some(value), out);
    out.push('}');
}

fn write_list(field_type: FieldType, value: &Value, out: &mut String) {
    out.push('[');
    for (index, item) in value.as_array().unwrap_or_default().iter().enumerate() {
        if index > 0 {
            out.push(',');
        }
        write(field_type, Some(item), out);
    }
    out.push(']');
}

fn write_map(field_type: FieldType, value: &Value, out: &mut String) {
    out.push('{');
    for (index, (name, entry)) in value.as_object().into_iter().flat_map(|map| map.iter()).enumerate() {
        if index > 0 {
            out.push(',');
        }
        out.push_str(&format!("{}:", Value::from(name)));
        match field_type {
            FieldType::Dependencies => write_union(entry, ["Schema", "Property"], out),
            field_type => write(field_type, Some(entry), out),
        }
    }
    out.push('}');
}

/// Returns the value with its numbers formatted as in Go.
fn canonical(value: &Value) -> Value {
    match value {
        Value::Number(number) if number.as_i64().is_none() => Value::Number(canonical_number(number)),
        Value::Array(items) => Value::Array(items.iter().map(canonical).collect()),
        Value::Object(map) => {
            Value::Object(map.iter().map(|(name, value)| (name.to_owned(), canonical(value))).collect())
        }
        other => other.clone(),
    }
}

#[cfg(test)]
mod tests {
    use allotment_machinery::field::{FieldError, Path};
    use allotment_machinery::json;
    use allotment_machinery::json::{Map, Number};

    use super::*;

    #[track_caller]
    fn check(value: BadValue, prefix: &str, fragments: &[&str]) {
        let text = FieldError::invalid(&Path::new("x"), value, "").to_string();
        assert!(text.starts_with(&format!("x: Invalid value: {prefix}")), "{text}");
        fragments.iter().for_each(|part| assert!(text.contains(part), "{part} is not in {text}"));
    }

    #[test]
    fn formats_all_schema_fields() {
        let input = json!({"type": "object", "maximum": (Value::Number(Number::parse("1.50").unwrap())),
            "properties": {"a": {"items": {"type": "string"}, "x-kubernetes-list-map-keys": ["k"]}},
            "additionalProperties": true, "dependencies": {"d": ["e"]}, "externalDocs": {"url": "u"}});
        check(
            schema(&input),
            r#"{"ID":"","Schema":"","Ref":null,"Description":"","Type":"object","Nullable":false,"#,
            &[
                r#""Maximum":1.5,"ExclusiveMaximum":false"#,
                r#""Properties":{"a":{"ID":"","#,
                r#""Items":{"Schema":{"ID":"","#,
                r#""JSONSchemas":null},"AllOf":null"#,
                r#""XListMapKeys":["k"]"#,
                r#""AdditionalProperties":{"Allows":true,"Schema":null}"#,
                r#""Dependencies":{"d":{"Schema":null,"Property":["e"]}}"#,
                r#""ExternalDocs":{"Description":"","URL":"u"}"#,
            ],
        );
    }

    #[test]
    fn omits_shared_version_fields() {
        let first: Map =
            json!({"name": "v1", "subresources": {"status": {}}, "additionalPrinterColumns": [{"name": "c"}]})
                .as_object()
                .cloned()
                .unwrap();
        let second: Map = json!({"name": "v2"}).as_object().cloned().unwrap();
        check(
            versions(&[VersionSpec(&first), VersionSpec(&second)], |part| part == "schema"),
            r#"[{"Name":"v1","Served":false,"Storage":false,"Deprecated":false,"DeprecationWarning":null,"Schema":null,"#,
            &[
                r#""Subresources":{"Status":{},"Scale":null}"#,
                r#"[{"Name":"c","Type":"","Format":"","Description":"","Priority":0,"JSONPath":""}]"#,
                r#"{"Name":"v2""#,
            ],
        );
    }
}
