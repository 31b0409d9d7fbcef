//! Installs the ClusterVersion CRD, and keeps the profile in a payload's own copy of that CRD.

use std::time::Duration;

use allotment_api::releases::cluster_version_crd;
use allotment_api::releases::names::CLUSTER_VERSION_CRD;
use allotment_core::releases::ObjectId;
use allotment_core::releases::apply::{ApplyError, ReadinessCheck};
use allotment_framework::{Operation, with_timeout};
use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use kube::api::DynamicObject;
use kube::{Api, Client};
use serde_json::{Map, Value, json};

use super::objects::{Object, has_code};

const ESTABLISHED_TIMEOUT: Duration = Duration::from_secs(60);
/// The rule is on `status`, because a rule on the field would allow removing it.
const PROFILE_RULE: &str =
    "!has(oldSelf.clusterProfile) || (has(self.clusterProfile) && self.clusterProfile == oldSelf.clusterProfile)";

pub(super) fn id() -> ObjectId {
    ObjectId::new("apiextensions.k8s.io", "CustomResourceDefinition", "", CLUSTER_VERSION_CRD)
}

/// Installs the CRD if it is missing. A caller who may not read CRDs relies on an administrator for that.
pub(super) async fn ensure(client: &Client) -> Result<(), ApplyError> {
    let id = id();
    let object = Object::new(client, &id, "v1", "customresourcedefinitions");
    match object.metadata().await {
        Ok(None) => {
            apply(&object, json!(cluster_version_crd())).await.map_err(|error| object.error("apply", &error))?
        }
        Err(error) if !has_code(&error, 403) => return Err(object.error("read", &error)),
        Ok(Some(_)) | Err(_) => return Ok(()),
    };
    let established = tokio::time::timeout(ESTABLISHED_TIMEOUT, object.wait(&ReadinessCheck::Crd, drop)).await;
    established.map_err(|_| ApplyError::failed(format!("{id} is not established; check its conditions")))?
}

/// Applies a ClusterVersion CRD with the updater's fields, and with the immutability rule if the server supports CEL.
pub(super) async fn apply(object: &Object<'_>, crd: Value) -> Result<DynamicObject, kube::Error> {
    match object.write(Operation::Apply(&extend(crd.clone(), true).to_string())).await {
        Err(error) if has_code(&error, 422) => object.write(Operation::Apply(&extend(crd, false).to_string())).await,
        result => result,
    }
}

/// Returns whether the cluster's CRD is known to drop `status.clusterProfile`, as one from another installer does.
pub(super) async fn drops_profile(client: &Client) -> bool {
    let api = Api::<CustomResourceDefinition>::all(client.clone());
    let Ok(crd) = with_timeout(api.get(CLUSTER_VERSION_CRD)).await else { return false };
    let version = json!(crd.spec.versions.iter().find(|version| version.name == "v1"));
    version.pointer("/schema/openAPIV3Schema/properties/status/properties/clusterProfile").is_none()
}

fn extend(mut crd: Value, with_rule: bool) -> Value {
    let own = json!(cluster_version_crd().spec.versions.first());
    let versions = crd.pointer_mut("/spec/versions").and_then(Value::as_array_mut);
    for version in versions.into_iter().flatten().filter(|version| version["name"] == "v1") {
        if !version["subresources"]["status"].is_object() {
            version["subresources"] = own["subresources"].clone();
        }
        let Some(schema) = version.pointer_mut("/schema/openAPIV3Schema") else { continue };
        add_missing_properties(schema, &own["schema"]["openAPIV3Schema"]);
        if with_rule
            && let Some(Value::Object(status)) = schema.pointer_mut("/properties/status")
            && let Value::Array(rules) = status.entry("x-kubernetes-validations").or_insert(json!([]))
        {
            rules.push(json!({"rule": PROFILE_RULE, "message": "status.clusterProfile is immutable"}));
        }
    }
    crd
}

fn add_missing_properties(schema: &mut Value, own: &Value) {
    let (Value::Object(schema), Value::Object(own)) = (schema, &own["properties"]) else { return };
    let keeps_unknown = schema.get("x-kubernetes-preserve-unknown-fields").cloned();
    let Value::Object(properties) = schema.entry("properties").or_insert(Map::new().into()) else { return };
    for (name, own) in own {
        let property = properties.entry(name).or_insert_with(|| match &keeps_unknown {
            // Declaring an object must not start to prune its other fields.
            Some(keeps) if own["type"] == "object" => {
                json!({"type": "object", "x-kubernetes-preserve-unknown-fields": keeps})
            }
            _ => own.clone(),
        });
        add_missing_properties(property, own);
    }
}
