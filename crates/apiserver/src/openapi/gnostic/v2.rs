//! The fields of `OpenAPIv2.proto` that the served documents and CRD schemas use.

use allotment_machinery::json::Value;

use super::{Descriptor, Field, bytes, encode, write};

/// `Schema`
pub(in super::super) static SCHEMA: Descriptor = Descriptor {
    fields: &[
        ("$ref", 1, Field::String),
        ("format", 2, Field::String),
        ("title", 3, Field::String),
        ("description", 4, Field::String),
        ("default", 5, Field::Any),
        ("multipleOf", 6, Field::Double),
        ("maximum", 7, Field::Double),
        ("exclusiveMaximum", 8, Field::Bool),
        ("minimum", 9, Field::Double),
        ("exclusiveMinimum", 10, Field::Bool),
        ("maxLength", 11, Field::Integer),
        ("minLength", 12, Field::Integer),
        ("pattern", 13, Field::String),
        ("maxItems", 14, Field::Integer),
        ("minItems", 15, Field::Integer),
        ("uniqueItems", 16, Field::Bool),
        ("maxProperties", 17, Field::Integer),
        ("minProperties", 18, Field::Integer),
        ("required", 19, Field::Strings),
        ("enum", 20, Field::Anys),
        ("additionalProperties", 21, Field::OrBool(&Field::Message(&SCHEMA))),
        ("type", 22, Field::WrappedString),
        ("items", 23, Field::Wrapped(1, &Field::Message(&SCHEMA))),
        ("allOf", 24, Field::Messages(&SCHEMA)),
        ("properties", 25, Field::Named(1, &Field::Message(&SCHEMA))),
        ("externalDocs", 29, Field::Message(&EXTERNAL_DOCS)),
        ("example", 30, Field::Any),
    ],
    extensions: 31,
};

static EXTERNAL_DOCS: Descriptor =
    Descriptor { fields: &[("description", 1, Field::String), ("url", 2, Field::String)], extensions: 3 };

static BODY_PARAMETER: Descriptor = Descriptor {
    fields: &[
        ("description", 1, Field::String),
        ("name", 2, Field::String),
        ("in", 3, Field::String),
        ("required", 4, Field::Bool),
        ("schema", 5, Field::Message(&SCHEMA)),
    ],
    extensions: 6,
};

static QUERY_PARAMETER: Descriptor = Descriptor {
    fields: &[
        ("required", 1, Field::Bool),
        ("in", 2, Field::String),
        ("description", 3, Field::String),
        ("name", 4, Field::String),
        ("type", 6, Field::String),
        ("uniqueItems", 20, Field::Bool),
    ],
    extensions: 23,
};

static PATH_PARAMETER: Descriptor = Descriptor {
    fields: &[
        ("required", 1, Field::Bool),
        ("in", 2, Field::String),
        ("description", 3, Field::String),
        ("name", 4, Field::String),
        ("type", 5, Field::String),
        ("uniqueItems", 19, Field::Bool),
    ],
    extensions: 22,
};

static RESPONSE: Descriptor = Descriptor {
    // The schema is wrapped in a `oneof` of schema and file schema.
    fields: &[("description", 1, Field::String), ("schema", 2, Field::Wrapped(1, &Field::Message(&SCHEMA)))],
    extensions: 5,
};

static OPERATION: Descriptor = Descriptor {
    fields: &[
        ("tags", 1, Field::Strings),
        ("description", 3, Field::String),
        ("operationId", 5, Field::String),
        ("produces", 6, Field::Strings),
        ("consumes", 7, Field::Strings),
        ("parameters", 8, Field::Repeated(&Field::V2Parameter)),
        ("responses", 9, Field::Named(1, &Field::OrReference(&RESPONSE))),
        ("schemes", 10, Field::Strings),
    ],
    extensions: 13,
};

/// `PathItem`
pub(in super::super) static PATH_ITEM: Descriptor = Descriptor {
    fields: &[
        ("get", 2, Field::Message(&OPERATION)),
        ("put", 3, Field::Message(&OPERATION)),
        ("post", 4, Field::Message(&OPERATION)),
        ("delete", 5, Field::Message(&OPERATION)),
        ("patch", 8, Field::Message(&OPERATION)),
        ("parameters", 9, Field::Repeated(&Field::V2Parameter)),
    ],
    extensions: 10,
};

static INFO: Descriptor =
    Descriptor { fields: &[("title", 1, Field::String), ("version", 2, Field::String)], extensions: 7 };

/// `StringArray`: the scopes of a security requirement, which are always empty here.
static SCOPES: Descriptor = Descriptor { fields: &[], extensions: 0 };

static API_KEY: Descriptor = Descriptor {
    fields: &[
        ("type", 1, Field::String),
        ("name", 2, Field::String),
        ("in", 3, Field::String),
        ("description", 4, Field::String),
    ],
    extensions: 5,
};

/// `Document`, without the paths (field 8) and definitions (field 9).
pub(in super::super) static DOCUMENT: Descriptor = Descriptor {
    fields: &[
        ("swagger", 1, Field::String),
        ("info", 2, Field::Message(&INFO)),
        ("security", 12, Field::Repeated(&Field::Named(1, &Field::Message(&SCOPES)))),
        ("securityDefinitions", 13, Field::Named(1, &Field::Wrapped(2, &Field::Message(&API_KEY)))),
    ],
    extensions: 16,
};

/// Encodes a `ParametersItem`: a body, query or path parameter, or a reference to one.
pub(super) fn parameter(value: &Value) -> Vec<u8> {
    let mut out = Vec::new();
    if let Some(target) = value.get("$ref") {
        let mut reference = Vec::new();
        write(1, &Field::String, target, &mut reference);
        bytes(2, &reference, &mut out);
        return out;
    }
    let mut parameter = Vec::new();
    match value.get("in").and_then(Value::as_str) {
        Some("body") => bytes(1, &encode(&BODY_PARAMETER, value), &mut parameter),
        location => {
            let mut other = Vec::new();
            match location {
                Some("path") => bytes(4, &encode(&PATH_PARAMETER, value), &mut other),
                _ => bytes(3, &encode(&QUERY_PARAMETER, value), &mut other),
            }
            bytes(2, &other, &mut parameter);
        }
    }
    bytes(1, &parameter, &mut out);
    out
}
