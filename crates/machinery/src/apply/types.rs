//! The structured-merge-diff type model, derived lazily from schemas. Follows `k8s.io/kube-openapi/pkg/schemaconv`.
//!
//! A type resolves to an atom, which allows any combination of a scalar, a list and a map. A list is atomic or
//! associative, and an associative list identifies items by value or by key fields. A map is atomic or granular.

use super::element::PathElement;
use super::object_meta;
use crate::json::Value;
use crate::schema::{Additional, ListType, MapType, Schema, SchemaRef, Shape};

/// The type of a value.
#[derive(Clone, Copy, Debug)]
pub struct TypeRef<'a>(Kind<'a>);

#[derive(Clone, Copy, Debug)]
enum Kind<'a> {
    /// A type defined by a schema. `preserve_unknown` is inherited from enclosing schemas. `resource` implicitly
    /// declares `apiVersion`, `kind` and `metadata`.
    Schema {
        schema: &'a Schema,
        preserve_unknown: bool,
        resource: bool,
    },
    /// Any value, with granular maps and atomic lists.
    Deduced,
    /// Any value, treated as atomic.
    UntypedAtomic,
    String,
    /// A type that no value matches.
    Nothing,
}

/// The scalar types that an atom can allow.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Scalar {
    Numeric,
    String,
    Boolean,
    /// Any scalar.
    Untyped,
}

/// The scalar, list and map variants that a type allows.
#[derive(Clone, Copy, Debug)]
pub(super) struct Atom<'a> {
    pub(super) scalar: Option<Scalar>,
    pub(super) list: Option<ListAtom<'a>>,
    pub(super) map: Option<MapAtom<'a>>,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct ListAtom<'a> {
    ty: TypeRef<'a>,
    pub(super) atomic: bool,
    /// The key fields of an associative list. Empty for a set.
    pub(super) keys: &'a [Box<str>],
}

#[derive(Clone, Copy, Debug)]
pub(super) struct MapAtom<'a> {
    ty: TypeRef<'a>,
    pub(super) atomic: bool,
}

impl<'a> TypeRef<'a> {
    /// Returns the type for a schema that declares all fields, including `metadata`.
    pub fn of(schema: &'a Schema) -> Self {
        TypeRef(Kind::Schema { schema, preserve_unknown: false, resource: false })
    }

    /// Returns the type for a schema in which `apiVersion`, `kind` and `metadata` are implicit.
    pub fn of_resource(schema: &'a Schema) -> Self {
        TypeRef(Kind::Schema { schema, preserve_unknown: false, resource: true })
    }

    /// Returns the type that no value matches.
    pub(super) fn nothing() -> Self {
        TypeRef(Kind::Nothing)
    }

    pub(super) fn is_nothing(self) -> bool {
        matches!(self.0, Kind::Nothing)
    }

    /// Returns whether every value matches, at any depth.
    pub(super) fn accepts_anything(self) -> bool {
        matches!(self.0, Kind::Deduced | Kind::UntypedAtomic)
    }

    /// Returns whether the type is deduced or its schema allows any scalar.
    pub(super) fn is_untyped(self) -> bool {
        match self.0 {
            Kind::Deduced => true,
            Kind::UntypedAtomic | Kind::Nothing | Kind::String => false,
            Kind::Schema { .. } => self.scalar() == Some(Scalar::Untyped),
        }
    }

    /// Returns the scalar variant of the type's atom, at a fraction of the cost of [`TypeRef::resolve`].
    #[inline]
    pub(super) fn scalar(self) -> Option<Scalar> {
        match self.0 {
            Kind::Nothing => None,
            Kind::String => Some(Scalar::String),
            Kind::Deduced | Kind::UntypedAtomic => Some(Scalar::Untyped),
            Kind::Schema { schema, .. } => match schema.shape {
                Shape::Object | Shape::Array => None,
                shape => Some(scalar(shape, schema.format())),
            },
        }
    }

    /// Resolves the type to its atom.
    pub(super) fn resolve(self) -> Atom<'a> {
        let list = |atomic, keys| Some(ListAtom { ty: self, atomic, keys });
        let map = |atomic| Some(MapAtom { ty: self, atomic });
        match self.0 {
            Kind::Nothing => Atom { scalar: None, list: None, map: None },
            Kind::String => Atom { scalar: Some(Scalar::String), list: None, map: None },
            Kind::Deduced => Atom { scalar: Some(Scalar::Untyped), list: list(true, &[]), map: map(false) },
            Kind::UntypedAtomic => Atom { scalar: Some(Scalar::Untyped), list: list(true, &[]), map: map(true) },
            Kind::Schema { schema, .. } => {
                let (atomic_list, keys): (bool, &[Box<str>]) = match &schema.list_type {
                    ListType::Atomic => (true, &[]),
                    ListType::Set => (false, &[]),
                    ListType::Map(keys) => (false, keys),
                };
                let atomic_map = schema.map_type == MapType::Atomic;
                match schema.shape {
                    Shape::Object => Atom { scalar: None, list: None, map: map(atomic_map) },
                    Shape::Array => Atom { scalar: None, list: list(atomic_list, keys), map: None },
                    Shape::Any | Shape::IntOrString => {
                        Atom { scalar: Some(Scalar::Untyped), list: list(atomic_list, keys), map: map(atomic_map) }
                    }
                    other => Atom { scalar: Some(scalar(other, schema.format())), list: None, map: None },
                }
            }
        }
    }
}

/// Returns whether a value is a string, a number or a boolean.
pub(super) fn is_scalar(value: &Value) -> bool {
    matches!(value, Value::String(_) | Value::Bool(_) | Value::Number(_))
}

fn scalar(shape: Shape, format: &str) -> Scalar {
    match shape {
        Shape::Integer | Shape::Number => Scalar::Numeric,
        Shape::Boolean => Scalar::Boolean,
        Shape::String if matches!(format, "" | "byte") => Scalar::String,
        _ => Scalar::Untyped,
    }
}

impl<'a> Atom<'a> {
    /// Narrows the atom to the variant that matches `value`. A null, missing or mismatched value leaves it unchanged.
    pub(super) fn deduced(self, value: Option<&Value>) -> Atom<'a> {
        match value {
            Some(Value::String(_) | Value::Bool(_) | Value::Number(_)) if self.scalar.is_some() => {
                Atom { list: None, map: None, ..self }
            }
            Some(Value::Array(_)) if self.list.is_some() => Atom { scalar: None, map: None, ..self },
            Some(Value::Object(_)) if self.map.is_some() => Atom { scalar: None, list: None, ..self },
            _ => self,
        }
    }

    /// Returns whether two atoms that were deduced from the same type allow the same variants.
    pub(super) fn is_same(&self, other: &Atom<'_>) -> bool {
        let variants = |atom: &Atom<'_>| (atom.scalar.is_some(), atom.list.is_some(), atom.map.is_some());
        variants(self) == variants(other)
    }
}

impl<'a> MapAtom<'a> {
    /// Returns the type of the declared field `name`.
    #[inline]
    pub(super) fn field(&self, name: &str) -> Option<TypeRef<'a>> {
        let Kind::Schema { schema, preserve_unknown, resource } = self.ty.0 else { return None };
        if resource || schema.embedded {
            match name {
                "apiVersion" | "kind" => return Some(TypeRef(Kind::String)),
                "metadata" => return Some(TypeRef::of(object_meta::schema())),
                _ => {}
            }
        }
        Some(inner(schema.property(name)?, preserve_unknown || schema.preserve_unknown))
    }

    /// Returns the type of undeclared fields, or [`TypeRef::nothing`] if they are not allowed.
    pub(super) fn element(&self) -> TypeRef<'a> {
        let Kind::Schema { schema, preserve_unknown, .. } = self.ty.0 else { return self.ty };
        match &schema.additional {
            Additional::Values(values) => inner(values.get(), preserve_unknown || schema.preserve_unknown),
            Additional::Anything => TypeRef(Kind::Deduced),
            Additional::Unsaid if preserve_unknown || schema.preserve_unknown || !self.has_fields() => {
                TypeRef(Kind::Deduced)
            }
            Additional::Unsaid => TypeRef::nothing(),
        }
    }

    /// Returns whether the map declares any fields.
    pub(super) fn has_fields(&self) -> bool {
        match self.ty.0 {
            Kind::Schema { schema, resource, .. } => resource || schema.embedded || !schema.properties.is_empty(),
            _ => false,
        }
    }

    /// Returns the type of the field `name`, whether or not it is declared.
    pub(super) fn child_type(&self, name: &str) -> TypeRef<'a> {
        self.field(name).unwrap_or_else(|| self.element())
    }
}

fn inner(schema: &Schema, preserve_unknown: bool) -> TypeRef<'_> {
    TypeRef(Kind::Schema { schema, preserve_unknown, resource: false })
}

impl<'a> ListAtom<'a> {
    /// Returns the type of the items.
    pub(super) fn element(&self) -> TypeRef<'a> {
        match self.ty.0 {
            Kind::Schema { schema, preserve_unknown, .. } => match schema.items.as_ref().map(SchemaRef::get) {
                Some(items) => inner(items, preserve_unknown || schema.preserve_unknown),
                None => TypeRef(Kind::UntypedAtomic),
            },
            _ => TypeRef(Kind::UntypedAtomic),
        }
    }

    /// Returns the path element that identifies `item`.
    pub(super) fn path_element(&self, item: &Value) -> Result<PathElement, String> {
        if self.atomic {
            return Err("invalid indexing of non-associative list".to_owned());
        }
        if self.keys.is_empty() {
            return set_element(item);
        }
        let fields = match item {
            Value::Object(fields) => fields,
            Value::Null => return Err("associative list with keys may not have a null element".to_owned()),
            _ => return Err("associative list with keys may not have non-map elements".to_owned()),
        };
        let mut key_fields = Vec::with_capacity(self.keys.len());
        for key in self.keys {
            let value = match fields.get(key) {
                Some(value) => Some(value.clone()),
                None => self.key_default(key)?,
            };
            key_fields.extend(value.map(|value| (key.clone(), value)));
        }
        if key_fields.is_empty() {
            let keys: Vec<String> = self.keys.iter().map(|key| crate::gotext::go_quote(key)).collect();
            return Err(format!(
                "associative list with keys has an element that omits all key fields [{}] (and doesn't have default \
                 values for any key fields)",
                keys.join(" ")
            ));
        }
        Ok(PathElement::key(key_fields))
    }

    fn key_default(&self, key: &str) -> Result<Option<Value>, String> {
        let Some(map) = self.element().resolve().map else {
            let message = "associative list may not have non-map types";
            return Err(format!("couldn't find default value for {key}: {message}"));
        };
        Ok(match map.field(key) {
            Some(TypeRef(Kind::Schema { schema, .. })) => schema.default.as_deref().cloned(),
            _ => None,
        })
    }
}

fn set_element(item: &Value) -> Result<PathElement, String> {
    match item {
        Value::Object(_) => Err("associative list without keys has an element that's a map type".to_owned()),
        Value::Array(_) => Err("not supported: associative list with lists as elements".to_owned()),
        Value::Null => Err("associative list without keys has an element that's an explicit null".to_owned()),
        scalar => Ok(PathElement::Value(scalar.clone())),
    }
}
