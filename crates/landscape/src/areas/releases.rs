//! The releases area: the ClusterVersion kind of the embedded API server. On other clusters, the updater installs it.

use allotment_api::releases::cluster_version_crd;
use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use kube::api::ApiResource;

use super::{Area, Defaults, Manifest, Ownership, Roles};
use crate::admission::releases::ReleaseAdmission;
use crate::error::LandscapeError;

pub(crate) const AREA: Area = Area {
    name: "releases",
    is_enabled: |_| false,
    // The CRD is a default object, so that a restart does not overwrite the CRD of a payload.
    crds: "",
    ownership: Ownership::Resources,
    conflict_error: |found| LandscapeError::Foreign { found },
    namespaces: &[],
    roles: Roles::default,
    defaults: Some(Defaults { marker: "cluster-version-crd-created", objects: default_objects }),
    permissions: &[],
    admission: |_| Box::new(ReleaseAdmission),
    extra_webhooks: |_| Vec::new(),
};

fn default_objects() -> Result<Vec<Manifest>, LandscapeError> {
    let object = serde_json::from_value(serde_json::json!(cluster_version_crd()))
        .map_err(|error| LandscapeError::Manifest { kind: "CustomResourceDefinition", source: Box::new(error) })?;
    Ok(vec![Manifest { resource: ApiResource::erase::<CustomResourceDefinition>(&()), object }])
}
