//! The lint rules for the content of manifests. They need the API server's schemas, which `core` cannot use.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use allotment_apiserver::{builtin, registry};
use allotment_core::releases::{ClusterProfile, Location, Manifest, Payload, PayloadError, Selector};
use allotment_machinery::apply::{Duplicates, TypeRef, validate};
use allotment_machinery::json::Value;
use allotment_machinery::schema::{self, Schema};

/// A lint rule. All are warnings, because another Kubernetes version or another updater can accept the manifest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum ContentRule {
    List,
    UnknownKind,
    UnknownField,
    InvalidField,
}

/// The place, rule and message of each finding, with the affected profiles.
type Findings = BTreeMap<(Location, ContentRule, String), Vec<ClusterProfile>>;

/// Checks the manifests that each profile includes against the built-in kinds and that profile's CRDs.
pub(super) fn lint(
    payload: &Payload,
    selector: &Selector,
    profiles: &[&ClusterProfile],
) -> Result<Findings, PayloadError> {
    let mut findings = Findings::new();
    for list in payload.lists() {
        let message = "the Cluster Version Operator rejects a payload with a List; make each item a document";
        findings.insert((list.clone(), ContentRule::List, message.to_owned()), Vec::new());
    }
    for &profile in profiles {
        let mut included = payload.explain(&Selector { profile: profile.clone(), ..selector.clone() })?;
        included.retain(|decision| decision.exclusion.is_none() && !decision.manifest.is_delete());
        let mut kinds = Kinds::built_in();
        included.iter().for_each(|decision| kinds.add_defined(&decision.manifest));
        for manifest in included.iter().map(|decision| &decision.manifest) {
            for (rule, message) in kinds.check(manifest) {
                findings.entry((manifest.location.clone(), rule, message)).or_default().push(profile.clone());
            }
        }
    }
    Ok(findings)
}

#[derive(Default)]
struct Kinds {
    /// The schemas by group, kind and version.
    schemas: BTreeMap<[String; 3], KindSchema>,
    /// The groups whose kinds are all known. The cluster can have further CRDs in any other.
    built_in_groups: BTreeSet<String>,
}

enum KindSchema {
    BuiltIn(Arc<dyn registry::Schema>),
    Custom(Box<Schema>),
}

impl Kinds {
    fn built_in() -> Self {
        let mut kinds = Kinds::default();
        for kind in builtin::kinds() {
            kinds.built_in_groups.insert(kind.group.clone());
            for version in &kind.versions {
                let key = [&kind.group, &kind.kind, &version.name].map(String::clone);
                kinds.schemas.insert(key, KindSchema::BuiltIn(version.schema.clone()));
            }
        }
        kinds
    }

    /// Adds the served versions of the manifest, if it is a CRD.
    fn add_defined(&mut self, manifest: &Manifest) {
        if !manifest.id.is("apiextensions.k8s.io", "CustomResourceDefinition") {
            return;
        }
        let crd = manifest.object();
        for version in crd.at(&["spec", "versions"]).and_then(Value::as_array).unwrap_or_default() {
            let key = [crd.at(&["spec", "group"]), crd.at(&["spec", "names", "kind"]), version.get("name")]
                .map(|name| name.and_then(Value::as_str).unwrap_or_default().to_owned());
            if version.get("served").and_then(Value::as_bool) == Some(true) {
                let schema =
                    version.at(&["schema", "openAPIV3Schema"]).map_or_else(Schema::anything, schema::read_stored);
                self.schemas.insert(key, KindSchema::Custom(schema.into()));
            }
        }
    }

    fn check(&self, manifest: &Manifest) -> Vec<(ContentRule, String)> {
        let Manifest { id, api_version, .. } = manifest;
        if let Some(schema) = self.schemas.get(&[&id.group, &id.kind, manifest.version()].map(str::to_owned)) {
            return schema.check(manifest);
        }
        let similar =
            self.schemas.keys().find(|[group, kind, _]| *group == id.group && kind.eq_ignore_ascii_case(&id.kind));
        let fix = match similar {
            Some([_, kind, version]) => format!("use the kind {kind} in version {version}"),
            // The group of a CRD contains a dot.
            None if self.built_in_groups.contains(&id.group) || !id.group.contains('.') => {
                "check kind and apiVersion".to_owned()
            }
            None => return Vec::new(),
        };
        vec![(ContentRule::UnknownKind, format!("{id}: the kind {} is not served in {api_version}; {fix}", id.kind))]
    }
}

impl KindSchema {
    fn check(&self, manifest: &Manifest) -> Vec<(ContentRule, String)> {
        let (id, Value::Object(object)) = (&manifest.id, manifest.object()) else { return Vec::new() };
        let invalid = |cause: &dyn ToString| vec![(ContentRule::InvalidField, format!("{id}: {}", cause.to_string()))];
        let (unknown, type_ref) = match self {
            KindSchema::Custom(schema) => {
                (schema::prune(schema, &mut object.clone()), Some(TypeRef::of_resource(schema)))
            }
            KindSchema::BuiltIn(schema) => match schema.decode(&mut object.clone()) {
                Ok(decoded) => (decoded.unknown, schema.type_ref()),
                Err(error) => return invalid(&error),
            },
        };
        if !unknown.is_empty() {
            let message = |path| format!("{id} has the unknown field {path}; move, rename or remove it");
            return unknown.iter().map(|path| (ContentRule::UnknownField, message(path))).collect();
        }
        match type_ref.and_then(|type_ref| validate(&object, type_ref, Duplicates::Refused).err()) {
            // These errors quote values.
            Some(_) if id.is("", "Secret") => {
                invalid(&"a field, probably in metadata, is unknown or has the wrong type")
            }
            Some(errors) => invalid(&errors.to_string().replace("\n ", "")),
            None => Vec::new(),
        }
    }
}
