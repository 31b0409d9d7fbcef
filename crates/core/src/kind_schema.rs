//! The schemas of the platform's kinds, and the typing mistakes that they reveal in a manifest.

use std::collections::BTreeMap;
use std::sync::{LazyLock, OnceLock};

use allotment_machinery::field::{FieldError, MAX_ERRORS, Path};
use allotment_machinery::json::{Map, Value};
use allotment_machinery::schema::{Additional, Schema, Shape, apply_defaults, normalise_numbers, prune};
use allotment_machinery::schema::{parse_structural, validate};

use crate::crds::EmbeddedCrd;
use crate::spelling::intended_name;

/// The fields of ObjectMeta that users write.
const METADATA_FIELDS: [&str; 6] = ["annotations", "finalizers", "generateName", "labels", "name", "namespace"];

/// The schema of one kind. All its versions share it.
#[derive(Debug)]
pub struct KindSchema {
    group: &'static str,
    versions: Vec<String>,
    schema: Schema,
}

/// The typing mistakes in an object. Each list has at most [`MAX_ERRORS`] entries.
#[derive(Debug, Default)]
pub struct Mistakes {
    /// Unknown fields that strict field validation rejects.
    pub unknown: Vec<String>,
    /// Unknown fields that the API server stores, although they resemble a known field.
    pub misspelled: Vec<String>,
    /// The paths and values of numbers and booleans in string fields.
    pub unquoted: Vec<(Path, Value)>,
}

impl KindSchema {
    /// Returns the schema of a kind, or `None` if the platform does not define it.
    pub fn find(group: &str, kind: &str) -> Option<&'static Self> {
        type Kinds = BTreeMap<(&'static str, &'static str), (EmbeddedCrd, OnceLock<Option<KindSchema>>)>;
        static KINDS: LazyLock<Kinds> =
            LazyLock::new(|| EmbeddedCrd::all().map(|crd| (crd.group_and_kind(), (crd, OnceLock::new()))).collect());
        let (_, (crd, schema)) = KINDS.iter().find(|(names, _)| **names == (group, kind))?;
        schema.get_or_init(|| KindSchema::parse(*crd)).as_ref()
    }

    fn parse(crd: EmbeddedCrd) -> Option<Self> {
        let parsed = crd.parse();
        let versions = parsed.at(&["spec", "versions"])?.as_array()?;
        let source = versions.first()?.at(&["schema", "openAPIV3Schema"])?;
        Some(KindSchema {
            schema: parse_structural(source, &Path::new("schema")).ok()?,
            group: crd.group_and_kind().0,
            versions: versions.iter().filter_map(|version| version.get("name")?.as_str()).map(str::to_owned).collect(),
        })
    }

    /// Returns each served `apiVersion`.
    pub fn api_versions(&self) -> Vec<String> {
        self.versions.iter().map(|version| format!("{}/{version}", self.group)).collect()
    }

    /// Returns the typing mistakes in an object. Ignores the status, which the API server drops.
    pub fn mistakes(&self, object: &Value) -> Mistakes {
        let mut walker = Walker::default();
        for (name, value) in object.as_object().into_iter().flat_map(Map::iter) {
            match name {
                "apiVersion" | "kind" | "status" => {}
                "metadata" => walker.metadata(value),
                _ => walker.field(&self.schema, name, value),
            }
        }
        walker.found
    }

    /// Validates an object as a create does. Like kubectl and the API server, this first turns `5.0` into `5` and drops
    /// unknown fields and the status.
    pub fn violations(&self, object: &Value) -> Vec<FieldError> {
        let fields = object.as_object().into_iter().flat_map(Map::iter).filter(|(name, _)| *name != "status");
        let mut object: Map = fields.map(|(name, value)| (name.to_owned(), value.clone())).collect();
        normalise_numbers(&mut object);
        prune(&self.schema, &mut object);
        apply_defaults(&self.schema, &mut object);
        validate(&self.schema, &object)
    }
}

#[derive(Default)]
struct Walker<'a> {
    steps: Vec<Step<'a>>,
    found: Mistakes,
}

enum Step<'a> {
    Field(&'a str),
    Key(&'a str),
    Index(usize),
}

impl<'a> Walker<'a> {
    fn visit(&mut self, step: Step<'a>, schema: &Schema, value: &'a Value) {
        self.steps.push(step);
        match (value, &schema.items) {
            (Value::Object(fields), _) if schema.shape == Shape::Object => {
                fields.iter().for_each(|(name, value)| self.field(schema, name, value));
            }
            (Value::Array(items), Some(item)) => {
                items.iter().enumerate().for_each(|(index, value)| self.visit(Step::Index(index), item.get(), value));
            }
            (Value::Number(_) | Value::Bool(_), _)
                if schema.shape == Shape::String && self.found.unquoted.len() < MAX_ERRORS =>
            {
                self.found.unquoted.push((self.path(), value.clone()));
            }
            _ => {}
        }
        self.steps.pop();
    }

    fn field(&mut self, parent: &Schema, name: &'a str, value: &'a Value) {
        match (parent.property(name), &parent.additional) {
            (Some(schema), _) => self.visit(Step::Field(name), schema, value),
            (None, Additional::Values(schema)) => self.visit(Step::Key(name), schema.get(), value),
            (None, Additional::Anything) => {}
            (None, Additional::Unsaid) => {
                let known: Vec<&str> = parent.properties.iter().map(|(name, _)| &**name).collect();
                if !parent.preserve_unknown {
                    self.unknown(self.path().child(name).to_string(), intended_field(name, &known));
                } else if self.found.misspelled.len() < MAX_ERRORS
                    && let Some(intended) = intended_field(name, &known)
                {
                    let path = self.path().child(name);
                    self.found.misspelled.push(format!("{path}: unknown field, which has no effect; use {intended}"));
                }
            }
        }
    }

    fn metadata(&mut self, metadata: &Value) {
        let resource = Schema { embedded: true, ..Schema::anything() };
        for path in prune(&resource, &mut Map::from_iter([("metadata".to_owned(), metadata.clone())])) {
            let intended = path.strip_prefix("metadata.").and_then(|name| intended_name(name, &METADATA_FIELDS));
            self.unknown(path, intended);
        }
    }

    fn unknown(&mut self, path: String, intended: Option<&str>) {
        if self.found.unknown.len() < MAX_ERRORS {
            let fix =
                intended.map_or_else(|| "remove it or correct its indentation".into(), |name| format!("use {name}"));
            self.found.unknown.push(path + ": unknown field; " + &fix);
        }
    }

    fn path(&self) -> Path {
        self.steps.iter().fold(Path::root(), |path, step| match step {
            Step::Field(name) => path.child(name),
            Step::Key(key) => path.key(key),
            Step::Index(index) => path.index(*index),
        })
    }
}

/// Also recognizes names such as `expiryDate` and `expires`, because a version would silently never expire.
fn intended_field<'a>(name: &str, known: &[&'a str]) -> Option<&'a str> {
    let is_expiry = |name: &str| name.get(..5).is_some_and(|start| start.eq_ignore_ascii_case("expir"));
    intended_name(name, known).or_else(|| known.iter().copied().find(|known| is_expiry(name) && is_expiry(known)))
}
