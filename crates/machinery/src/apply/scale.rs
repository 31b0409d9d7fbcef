//! Converts managed fields between an object and its `scale` subresource, which exposes the replicas field under a
//! different path and API version.

use std::collections::BTreeMap;

use super::element::PathElement;
use super::managers::{Managed, ManagerOperation, Managers};
use super::set::FieldSet;

/// The API version of the Scale kind.
pub const SCALE_VERSION: &str = "autoscaling/v1";

/// The path of the replicas field in each API version of a kind.
#[derive(Clone, Debug, Default)]
pub struct ReplicasPaths {
    by_version: BTreeMap<String, Option<Vec<PathElement>>>,
}

impl ReplicasPaths {
    /// Registers a version's replicas path, or `None` if the version has no `scale` subresource.
    pub fn add(&mut self, api_version: &str, path: Option<Vec<PathElement>>) {
        self.by_version.insert(api_version.to_owned(), path);
    }

    /// Returns the owners of the replicas field as managers of the Scale object.
    pub fn to_scale(&self, managers: &Managers) -> Managers {
        let mut out = Managers::default();
        for (id, managed) in managers.iter() {
            let Some(Some(path)) = self.by_version.get(&managed.api_version) else { continue };
            if managed.fields.has(path) {
                let fields = FieldSet::of_path(&replicas());
                let mut id = id.clone();
                if id.operation == ManagerOperation::Update {
                    // An updater's identity includes the API version. It therefore becomes a separate manager, and its
                    // other fields stay with the original entry.
                    SCALE_VERSION.clone_into(&mut id.api_version);
                }
                let api_version = SCALE_VERSION.to_owned();
                out.insert(id, Managed { fields, api_version, time: managed.time.clone() });
            }
        }
        out
    }

    /// Returns the object's managers after a write to `scale` in `api_version`. Ownership of the replicas field is
    /// taken from `scale_managers`.
    pub fn to_object(&self, managers: &Managers, mut scale_managers: Managers, api_version: &str) -> Managers {
        let mut out = Managers::default();
        for (id, managed) in managers.iter() {
            // Drop entries for API versions that no longer exist.
            let Some(path) = self.by_version.get(&managed.api_version) else { continue };
            let mut managed = managed.clone();
            if let Some(path) = path.as_ref().filter(|path| managed.fields.has(path))
                && scale_managers.remove(id).is_none()
            {
                managed.fields = managed.fields.difference(&FieldSet::of_path(path));
            }
            if !managed.fields.is_empty() {
                out.insert(id.clone(), managed);
            }
        }
        let replicas_path = self.by_version.get(api_version).and_then(Option::as_ref);
        for (id, _) in scale_managers.iter().filter(|(_, managed)| managed.fields.has(&replicas())) {
            let fields = replicas_path.map(|path| FieldSet::of_path(path)).unwrap_or_default();
            // As in apimachinery, keep the manager's timestamp from the parent object. A new manager has none.
            let time = managers.get(id).and_then(|before| before.time.clone());
            out.insert(id.clone(), Managed { fields, api_version: api_version.to_owned(), time });
        }
        out
    }
}

fn replicas() -> [PathElement; 2] {
    [PathElement::field("spec"), PathElement::field("replicas")]
}
