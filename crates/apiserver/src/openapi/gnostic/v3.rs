//! The fields of `OpenAPIv3.proto` that the served documents and CRD schemas use.

use super::{Descriptor, Field};

/// `Schema`
pub(in super::super) static SCHEMA: Descriptor = Descriptor {
    fields: &[
        ("nullable", 1, Field::Bool),
        ("externalDocs", 6, Field::Message(&EXTERNAL_DOCS)),
        ("example", 7, Field::Any),
        ("title", 9, Field::String),
        ("multipleOf", 10, Field::Double),
        ("maximum", 11, Field::Double),
        ("exclusiveMaximum", 12, Field::Bool),
        ("minimum", 13, Field::Double),
        ("exclusiveMinimum", 14, Field::Bool),
        ("maxLength", 15, Field::Integer),
        ("minLength", 16, Field::Integer),
        ("pattern", 17, Field::String),
        ("maxItems", 18, Field::Integer),
        ("minItems", 19, Field::Integer),
        ("uniqueItems", 20, Field::Bool),
        ("maxProperties", 21, Field::Integer),
        ("minProperties", 22, Field::Integer),
        ("required", 23, Field::Strings),
        ("enum", 24, Field::Anys),
        ("type", 25, Field::String),
        ("allOf", 26, Field::OrReferences(&SCHEMA)),
        ("oneOf", 27, Field::OrReferences(&SCHEMA)),
        ("anyOf", 28, Field::OrReferences(&SCHEMA)),
        ("not", 29, Field::Message(&SCHEMA)),
        ("items", 30, Field::Wrapped(1, &Field::OrReference(&SCHEMA))),
        ("properties", 31, Field::Named(1, &Field::OrReference(&SCHEMA))),
        ("additionalProperties", 32, Field::OrBool(&Field::OrReference(&SCHEMA))),
        ("default", 33, Field::Scalar),
        ("description", 34, Field::String),
        ("format", 35, Field::String),
    ],
    extensions: 36,
};

static EXTERNAL_DOCS: Descriptor =
    Descriptor { fields: &[("description", 1, Field::String), ("url", 2, Field::String)], extensions: 3 };

static MEDIA_TYPE: Descriptor = Descriptor { fields: &[("schema", 1, Field::OrReference(&SCHEMA))], extensions: 5 };

static PARAMETER: Descriptor = Descriptor {
    fields: &[
        ("name", 1, Field::String),
        ("in", 2, Field::String),
        ("description", 3, Field::String),
        ("required", 4, Field::Bool),
        ("schema", 10, Field::OrReference(&SCHEMA)),
    ],
    extensions: 14,
};

static REQUEST_BODY: Descriptor = Descriptor {
    fields: &[
        ("description", 1, Field::String),
        ("content", 2, Field::Named(1, &Field::Message(&MEDIA_TYPE))),
        ("required", 3, Field::Bool),
    ],
    extensions: 4,
};

static RESPONSE: Descriptor = Descriptor {
    fields: &[("description", 1, Field::String), ("content", 3, Field::Named(1, &Field::Message(&MEDIA_TYPE)))],
    extensions: 5,
};

static OPERATION: Descriptor = Descriptor {
    fields: &[
        ("tags", 1, Field::Strings),
        ("description", 3, Field::String),
        ("operationId", 5, Field::String),
        ("parameters", 6, Field::OrReferences(&PARAMETER)),
        ("requestBody", 7, Field::OrReference(&REQUEST_BODY)),
        ("responses", 8, Field::Named(2, &Field::OrReference(&RESPONSE))),
    ],
    extensions: 13,
};

/// `PathItem`
pub(in super::super) static PATH_ITEM: Descriptor = Descriptor {
    fields: &[
        ("get", 4, Field::Message(&OPERATION)),
        ("put", 5, Field::Message(&OPERATION)),
        ("post", 6, Field::Message(&OPERATION)),
        ("delete", 7, Field::Message(&OPERATION)),
        ("patch", 10, Field::Message(&OPERATION)),
        ("parameters", 13, Field::OrReferences(&PARAMETER)),
    ],
    extensions: 14,
};

static INFO: Descriptor =
    Descriptor { fields: &[("title", 1, Field::String), ("version", 6, Field::String)], extensions: 7 };

static SECURITY_SCHEME: Descriptor = Descriptor {
    fields: &[
        ("type", 1, Field::String),
        ("description", 2, Field::String),
        ("name", 3, Field::String),
        ("in", 4, Field::String),
    ],
    extensions: 9,
};

/// `Components`, without the schemas (field 1).
pub(in super::super) static COMPONENTS: Descriptor = Descriptor {
    fields: &[("securitySchemes", 7, Field::Named(1, &Field::OrReference(&SECURITY_SCHEME)))],
    extensions: 10,
};

/// `Document`, without the paths (field 4) and components (field 5).
pub(in super::super) static DOCUMENT: Descriptor =
    Descriptor { fields: &[("openapi", 1, Field::String), ("info", 2, Field::Message(&INFO))], extensions: 9 };
