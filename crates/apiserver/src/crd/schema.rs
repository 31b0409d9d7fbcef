//! The [`Schema`] implementation for custom resources.

use std::sync::{Arc, OnceLock};

use allotment_cel::Rules;
use allotment_machinery::apply::TypeRef;
use allotment_machinery::field::FieldError;
use allotment_machinery::json::{self, Map, Value};
use allotment_machinery::schema::{
    self, check_embedded_metadata, convert_integral_floats, normalise_keeping_floats, prune,
};
use allotment_store::Entry;

use super::defaults::DefaultCost;
use super::spec;
use crate::registry::{DecodeError, Decoded, Published, Schema};

/// The schema of one version of a custom resource.
#[derive(Debug)]
pub(super) struct CustomSchema {
    /// This version's schema.
    pub(super) own: Arc<schema::Schema>,
    /// The schema of the objects that are read: the storage version's, or this one's if a webhook converts them.
    pub(super) storage: Arc<schema::Schema>,
    /// This version's CEL rules, if it has any.
    pub(super) rules: Option<Arc<Rules>>,
    /// Whether stored objects may lack defaults or have fields that this schema prunes.
    pub(super) changed: bool,
    pub(super) source: Source,
    /// The cost of the defaults of `own` and of `storage`, once an object has needed it.
    pub(super) defaults: OnceLock<[DefaultCost; 2]>,
}

/// A reference to the stored CRD. The OpenAPI schema, with its descriptions, is read from there on demand to avoid a
/// second copy in memory.
#[derive(Clone, Debug, Default)]
pub(super) struct Source {
    /// `None` only in schema tests.
    pub(super) crd: Option<Arc<Entry>>,
    pub(super) version: Box<str>,
    /// A digest of the version's schema.
    pub(super) name: Box<str>,
}

impl CustomSchema {
    fn defaults(&self) -> [DefaultCost; 2] {
        *self.defaults.get_or_init(|| [DefaultCost::of(&self.own), DefaultCost::of(&self.storage)])
    }
}

impl Schema for CustomSchema {
    fn decode(&self, object: &mut Map) -> Result<Decoded, DecodeError> {
        check_embedded_metadata(&self.own, object)
            .map_err(|error| DecodeError { message: error.to_string(), at_once: true })?;
        normalise_keeping_floats(object);
        Ok(Decoded { unknown: prune(&self.own, object) })
    }

    fn settle_numbers(&self, object: &mut Map) -> bool {
        let mut changed = false;
        for (name, value) in object.iter_mut() {
            changed |= convert_integral_floats(value) && !matches!(name, "metadata" | "status");
        }
        changed
    }

    fn default_cost(&self, cost: u64) -> u64 {
        let [own, storage] = self.defaults();
        own.for_object(cost).max(storage.for_object(cost))
    }

    fn check_defaults(&self, object: &Map) -> Result<(), DecodeError> {
        let message = "the defaults of the CRD make the object too large; use fewer list items or smaller defaults";
        let fits = self.defaults()[0].fits(&self.own, object);
        fits.then_some(()).ok_or_else(|| DecodeError { message: message.to_owned(), at_once: true })
    }

    fn default(&self, object: &mut Map) {
        schema::apply_defaults(&self.own, object);
    }

    fn default_applied(&self, object: &mut Map) {
        prune(&self.own, object);
        schema::fill_defaults(&self.own, object);
    }

    fn type_ref(&self) -> Option<TypeRef<'_>> {
        Some(TypeRef::of_resource(&self.own))
    }

    /// Applies the storage version's defaults, then prunes to this version. This version's own defaults apply only to
    /// writes.
    fn read_stored(&self, object: &mut Map) {
        prune(&self.storage, object);
        // An object that has outgrown its CRD's defaults must remain readable and deletable.
        if self.defaults()[1].fits(&self.storage, object) {
            schema::apply_defaults(&self.storage, object);
        }
        if !Arc::ptr_eq(&self.own, &self.storage) {
            prune(&self.own, object);
        }
    }

    fn reads_need_work(&self) -> bool {
        self.changed || !Arc::ptr_eq(&self.own, &self.storage)
    }

    fn validate(&self, old: Option<&Map>, object: &Map) -> Vec<FieldError> {
        match old {
            Some(old) => schema::validate_update(&self.own, object, old),
            None => schema::validate(&self.own, object),
        }
    }

    fn validate_status(&self, old: &Map, object: &Map) -> Vec<FieldError> {
        schema::validate_status(&self.own, object, old)
    }

    fn validate_rules(&self, old: Option<&Map>, object: &Map, errors: &mut Vec<FieldError>) -> Vec<String> {
        self.rules.as_ref().map(|rules| rules.validate(object, old, errors)).unwrap_or_default()
    }

    fn validate_parts(&self, old: Option<&Map>, object: &Map) -> Vec<FieldError> {
        schema::validate_parts(&self.own, object, old)
    }

    fn published(&self) -> Published {
        let stored = self.source.crd.as_ref().and_then(|entry| json::parse(&entry.body()).ok());
        let Some(Value::Object(crd)) = stored else { return Published::Nothing };
        let version = spec::versions(&crd).find(|version| version.name() == &*self.source.version);
        let schema = version.and_then(|version| version.schema().cloned());
        schema.map_or(Published::Nothing, Published::Structural)
    }

    fn source_len(&self) -> usize {
        self.source.crd.as_ref().map_or(0, |entry| entry.body_len())
    }

    fn published_name(&self) -> String {
        self.source.name.to_string()
    }
}

#[cfg(test)]
mod tests {
    use allotment_machinery::field::Path;
    use allotment_machinery::json::{Value, parse};
    use allotment_machinery::schema::parse_structural;

    use super::*;

    fn object(text: &str) -> Map {
        match parse(text.as_bytes()).expect(text) {
            Value::Object(map) => map,
            other => panic!("not an object: {other}"),
        }
    }

    fn schema(properties: &str) -> Arc<schema::Schema> {
        let root = object(&format!(r#"{{"type":"object","properties":{properties}}}"#));
        Arc::new(parse_structural(&Value::Object(root), &Path::new("s")).expect("structural"))
    }

    #[test]
    fn reads_use_storage_version_defaults() {
        let storage = schema(r#"{"a":{"type":"string"},"s":{"type":"string","default":"stored"}}"#);
        let own = schema(r#"{"a":{"type":"string"},"b":{"type":"string","default":"own"}}"#);
        let other = CustomSchema {
            own,
            storage: Arc::clone(&storage),
            rules: None,
            changed: false,
            source: Source::default(),
            defaults: OnceLock::new(),
        };
        let mut read = object(r#"{"a":"1","gone":1}"#);
        assert!(other.reads_need_work());
        other.read_stored(&mut read);
        assert_eq!(read, object(r#"{"a":"1"}"#));
        let stored = CustomSchema {
            own: Arc::clone(&storage),
            storage,
            rules: None,
            changed: true,
            source: Source::default(),
            defaults: OnceLock::new(),
        };
        let mut read = object(r#"{"a":"1","gone":1}"#);
        stored.read_stored(&mut read);
        assert_eq!(read, object(r#"{"a":"1","s":"stored"}"#));
    }
}
