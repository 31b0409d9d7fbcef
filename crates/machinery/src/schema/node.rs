//! Schema nodes and references between them.
//!
//! Rarely used keywords are boxed to keep nodes small. Named references allow recursive types and let kinds share types
//! such as the Pod template.

use std::fmt;
use std::sync::{Arc, OnceLock};

use super::pattern::Pattern;
use crate::json::{Number, Value, position_of};

/// The type of a schema node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum Shape {
    /// No type is specified.
    #[default]
    Any,
    /// `object`
    Object,
    /// `array`
    Array,
    /// `string`
    String,
    /// `integer`
    Integer,
    /// `number`
    Number,
    /// `boolean`
    Boolean,
    /// `x-kubernetes-int-or-string`
    IntOrString,
}

impl Shape {
    /// Returns the `type` keyword's value, which is empty for [`Shape::Any`] and [`Shape::IntOrString`].
    pub fn type_name(self) -> &'static str {
        match self {
            Shape::Any | Shape::IntOrString => "",
            Shape::Object => "object",
            Shape::Array => "array",
            Shape::String => "string",
            Shape::Integer => "integer",
            Shape::Number => "number",
            Shape::Boolean => "boolean",
        }
    }
}

/// The value of `x-kubernetes-list-type`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub enum ListType {
    /// The list is replaced as a unit.
    #[default]
    Atomic,
    /// The items are unique scalars.
    Set,
    /// The items are objects with unique values for these keys (`x-kubernetes-list-map-keys`).
    Map(Box<[Box<str>]>),
}

/// The value of `x-kubernetes-map-type`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum MapType {
    /// Each field is merged and owned separately.
    #[default]
    Granular,
    /// The object is replaced as a unit.
    Atomic,
}

/// The strategic merge patch metadata for a field of a built-in kind.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Patch {
    /// Any of `merge`, `replace` and `retainKeys`, in declaration order.
    pub strategies: Box<[Box<str>]>,
    /// The field that identifies list items. Empty for lists of scalars.
    pub merge_key: Box<str>,
}

/// The value of `additionalProperties`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub enum Additional {
    /// Unspecified: undeclared fields are unknown.
    #[default]
    Unsaid,
    /// `true`: undeclared fields may have any value.
    Anything,
    /// Undeclared fields must match this schema.
    Values(SchemaRef),
}

/// Value validations, which most nodes do not have.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct ValueRules {
    /// `format`, which may be an unknown one.
    pub format: Box<str>,
    /// `pattern`
    pub pattern: Option<Pattern>,
    /// `enum`. An empty list allows any value.
    pub one_of_values: Box<[Value]>,
    /// `minimum` and `exclusiveMinimum`.
    pub minimum: Option<(Number, bool)>,
    /// `maximum` and `exclusiveMaximum`.
    pub maximum: Option<(Number, bool)>,
    /// `multipleOf`
    pub multiple_of: Option<Number>,
    /// `minLength`, in characters.
    pub min_length: Option<u64>,
    /// `maxLength`, in characters.
    pub max_length: Option<u64>,
    /// `minItems`
    pub min_items: Option<u64>,
    /// `maxItems`
    pub max_items: Option<u64>,
    /// `minProperties`
    pub min_properties: Option<u64>,
    /// `maxProperties`
    pub max_properties: Option<u64>,
    /// `allOf`, `anyOf`, `oneOf` and `not`, boxed because they are rare.
    pub junctors: Option<Box<Junctors>>,
}

/// The logical junctors, which combine value validations.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Junctors {
    /// `allOf`
    pub all_of: Box<[Schema]>,
    /// `anyOf`
    pub any_of: Box<[Schema]>,
    /// `oneOf`
    pub one_of: Box<[Schema]>,
    /// `not`
    pub not: Option<Schema>,
}

/// A schema node that describes one value.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Schema {
    /// `type`
    pub shape: Shape,
    /// `nullable`
    pub nullable: bool,
    /// `x-kubernetes-preserve-unknown-fields`
    pub preserve_unknown: bool,
    /// `x-kubernetes-embedded-resource`
    pub embedded: bool,
    /// `x-kubernetes-map-type`
    pub map_type: MapType,
    /// `properties`, sorted by name.
    pub properties: Box<[(Box<str>, SchemaRef)]>,
    /// `required`, in declaration order.
    pub required: Box<[Box<str>]>,
    /// `additionalProperties`
    pub additional: Additional,
    /// `items`
    pub items: Option<SchemaRef>,
    /// `x-kubernetes-list-type`
    pub list_type: ListType,
    /// `default`
    pub default: Option<Box<Value>>,
    /// The value validations.
    pub rules: Option<Box<ValueRules>>,
    /// The strategic merge patch metadata. Only built-in kinds have it.
    pub patch: Option<Box<Patch>>,
}

impl Schema {
    /// Creates a schema that specifies only a type.
    pub fn of(shape: Shape) -> Self {
        Schema { shape, ..Schema::default() }
    }

    /// Creates a schema that accepts and preserves any value.
    pub fn anything() -> Self {
        Schema { preserve_unknown: true, ..Schema::default() }
    }

    /// Creates an object schema. The properties may be in any order.
    pub fn object<N: Into<Box<str>>>(properties: impl IntoIterator<Item = (N, SchemaRef)>) -> Self {
        Schema::with_properties(properties.into_iter().map(|(name, schema)| (name.into(), schema)).collect())
    }

    fn with_properties(mut properties: Vec<(Box<str>, SchemaRef)>) -> Self {
        properties.sort_by(|left, right| left.0.cmp(&right.0));
        Schema { properties: properties.into(), ..Schema::of(Shape::Object) }
    }

    /// Creates a map schema with the given value schema.
    pub fn map(values: impl Into<SchemaRef>) -> Self {
        Schema { additional: Additional::Values(values.into()), ..Schema::of(Shape::Object) }
    }

    /// Creates a list schema with the given item schema.
    pub fn array(items: impl Into<SchemaRef>) -> Self {
        Schema { items: Some(items.into()), ..Schema::of(Shape::Array) }
    }

    /// Sets the format.
    #[must_use]
    pub fn with_format(mut self, format: &str) -> Self {
        self.rules.get_or_insert_default().format = format.into();
        self
    }

    /// Sets the list type.
    #[must_use]
    pub(crate) fn with_list_type(mut self, list_type: ListType) -> Self {
        self.list_type = list_type;
        self
    }

    /// Sets the strategic merge patch metadata.
    #[must_use]
    #[cfg(test)]
    pub(crate) fn with_patch(mut self, patch: Patch) -> Self {
        self.patch = Some(Box::new(patch));
        self
    }

    /// Returns the schema of the declared property `name`.
    pub fn property(&self, name: &str) -> Option<&Schema> {
        position_of(&self.properties, name).map(|index| self.properties[index].1.get())
    }

    /// Returns the schema of the field `name`, falling back to `additionalProperties`.
    pub fn field(&self, name: &str) -> Option<&Schema> {
        self.property(name).or(match &self.additional {
            Additional::Values(schema) => Some(schema.get()),
            Additional::Unsaid | Additional::Anything => None,
        })
    }

    /// Returns the value validations, if any.
    pub fn rules(&self) -> Option<&ValueRules> {
        self.rules.as_deref()
    }

    /// Returns the format, or an empty string if it is unspecified.
    pub fn format(&self) -> &str {
        self.rules().map_or("", |rules| &rules.format)
    }
}

/// A reference to a schema node.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum SchemaRef {
    /// A direct, possibly shared reference.
    Node(Arc<Schema>),
    /// A reference by name.
    Named(NamedSchema),
}

impl SchemaRef {
    /// Resolves the reference.
    pub fn get(&self) -> &Schema {
        match self {
            SchemaRef::Node(schema) => schema,
            SchemaRef::Named(named) => named.get(),
        }
    }
}

impl From<Schema> for SchemaRef {
    fn from(schema: Schema) -> Self {
        SchemaRef::Node(Arc::new(schema))
    }
}

impl From<Arc<Schema>> for SchemaRef {
    fn from(schema: Arc<Schema>) -> Self {
        SchemaRef::Node(schema)
    }
}

impl From<NamedSchema> for SchemaRef {
    fn from(named: NamedSchema) -> Self {
        SchemaRef::Named(named)
    }
}

/// A named schema that can be referenced before it is defined, for recursive types.
///
/// Recursive references form `Arc` cycles and are never freed. Use them only for types that live as long as the
/// process.
#[derive(Clone)]
pub struct NamedSchema {
    inner: Arc<(Box<str>, OnceLock<Schema>)>,
}

impl NamedSchema {
    /// Declares a name. Call [`NamedSchema::define`] to set its schema.
    pub fn new(name: &str) -> Self {
        NamedSchema { inner: Arc::new((name.into(), OnceLock::new())) }
    }

    /// Sets the schema. Only the first call has an effect.
    pub fn define(&self, schema: Schema) {
        let _ = self.inner.1.set(schema);
    }

    /// Returns the name.
    pub fn name(&self) -> &str {
        &self.inner.0
    }

    /// Returns the schema, or [`Schema::anything`] if it is not defined yet.
    pub fn get(&self) -> &Schema {
        static UNDEFINED: OnceLock<Schema> = OnceLock::new();
        self.inner.1.get().unwrap_or_else(|| UNDEFINED.get_or_init(Schema::anything))
    }
}

/// Prints only the name, because the schema may be recursive.
impl fmt::Debug for NamedSchema {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("NamedSchema").field(&self.name()).finish()
    }
}

/// Compares by pointer identity.
impl PartialEq for NamedSchema {
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.inner, &other.inner)
    }
}

impl Eq for NamedSchema {}

impl std::hash::Hash for NamedSchema {
    fn hash<H: std::hash::Hasher>(&self, state: &mut H) {
        self.name().hash(state);
    }
}
