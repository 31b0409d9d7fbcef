//! The kinds that a cluster serves, and those that a release adds.

use std::collections::{BTreeMap, BTreeSet};

use k8s_openapi::apimachinery::pkg::apis::meta::v1::APIResourceList;
use serde::Deserialize;

use crate::releases::{Manifest, ObjectId};

pub(super) const CRD_GROUP: &str = "apiextensions.k8s.io";
pub(super) const CRD_KIND: &str = "CustomResourceDefinition";

/// The known kinds.
#[derive(Clone, Debug, Default)]
pub struct Kinds {
    groups: BTreeMap<String, BTreeMap<String, Kind>>,
    /// The API groups whose discovery failed. Their objects may exist, although their kinds are unknown.
    pub unavailable: BTreeSet<String>,
}

/// The resource of one kind.
#[derive(Clone, Debug, Default)]
pub struct Kind {
    /// The resource name.
    pub plural: String,
    /// The versions that the cluster serves now.
    pub served: Vec<String>,
    /// The versions that the release's CRD serves.
    pub defined: Vec<String>,
    namespaced: bool,
}

/// The parts of a CRD that name its resource. Decoding skips the schemas, which are most of a payload.
#[derive(Deserialize)]
struct Crd {
    spec: CrdSpec,
}

#[derive(Deserialize)]
struct CrdSpec {
    group: String,
    scope: String,
    names: CrdNames,
    versions: Vec<CrdVersion>,
}

#[derive(Deserialize)]
struct CrdNames {
    kind: String,
    plural: String,
}

#[derive(Deserialize)]
struct CrdVersion {
    name: String,
    #[serde(default)]
    served: bool,
}

impl Kinds {
    /// Adds the kinds of a discovery document.
    pub fn add_served(&mut self, list: APIResourceList) {
        let (group, version) = list.group_version.split_once('/').unwrap_or(("", &list.group_version));
        for resource in list.resources.into_iter().filter(|resource| !resource.name.contains('/')) {
            self.entry(group, resource.kind, resource.name, resource.namespaced).served.push(version.to_owned());
        }
    }

    /// Adds the kind that a manifest defines, if it is a CRD. The API server reports a malformed CRD later.
    pub(super) fn add_defined(&mut self, manifest: &Manifest) {
        if manifest.id.is(CRD_GROUP, CRD_KIND)
            && !manifest.is_delete()
            && let Ok(Crd { spec }) = serde_json::from_slice(manifest.json())
        {
            let versions = spec.versions.into_iter().filter(|it| it.served).map(|it| it.name);
            self.entry(&spec.group, spec.names.kind, spec.names.plural, spec.scope == "Namespaced")
                .defined
                .extend(versions);
        }
    }

    pub(super) fn entry(&mut self, group: &str, kind: String, plural: String, namespaced: bool) -> &mut Kind {
        let kinds = self.groups.entry(group.to_owned()).or_default();
        kinds.entry(kind).or_insert(Kind { plural, namespaced, ..Kind::default() })
    }

    /// Returns the kind of an object.
    pub fn get(&self, id: &ObjectId) -> Option<&Kind> {
        self.groups.get(&id.group)?.get(&id.kind)
    }

    /// Returns the ID under which the cluster stores an object. Manifests can omit the namespace or have a stray one.
    pub fn normalize(&self, id: &ObjectId) -> ObjectId {
        let namespace = match self.get(id) {
            Some(kind) if !kind.namespaced => "",
            Some(_) if id.namespace.is_empty() => "default",
            _ => &id.namespace,
        };
        ObjectId::new(&id.group, &id.kind, namespace, &id.name)
    }

    /// Returns the ID of the CRD that would define the object's kind.
    pub fn crd_of(&self, id: &ObjectId) -> Option<ObjectId> {
        Some(ObjectId::new(CRD_GROUP, CRD_KIND, "", &format!("{}.{}", self.get(id)?.plural, id.group)))
    }
}
