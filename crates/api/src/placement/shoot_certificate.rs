//! ShootCertificate: a short-lived request for an admin client certificate of a Shoot.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::CustomResource;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::requests::conditions_schema;

/// The requested certificate. The spec is immutable.
#[derive(CustomResource, Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[kube(
    group = "core.gardener.cloud",
    version = "v1beta1",
    kind = "ShootCertificate",
    plural = "shootcertificates",
    singular = "shootcertificate",
    namespaced,
    status = "ShootCertificateStatus",
    derive = "PartialEq",
    doc = "A ShootCertificate requests an admin client certificate for a Shoot. Its author needs permission to create \
     shoots/adminkubeconfig. The platform deletes the object after five minutes.",
    printcolumn(name = "Shoot", type_ = "string", json_path = ".spec.shootName"),
    printcolumn(name = "User", type_ = "string", json_path = ".spec.username"),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp")
)]
#[serde(rename_all = "camelCase")]
pub struct ShootCertificateSpec {
    /// Name of the Shoot in the same namespace.
    #[schemars(length(max = 253), regex(pattern = "^[a-z0-9][-.a-z0-9]*$"))]
    pub shoot_name: String,
    /// UID of the Shoot.
    #[serde(rename = "shootUID")]
    #[schemars(length(max = 63))]
    pub shoot_uid: String,
    /// The client's ECDSA or RSA public key, as PEM.
    #[schemars(length(max = 4096))]
    pub public_key: String,
    /// Lifetime of the certificate, counted from the creation of this object.
    #[schemars(range(min = 600, max = 86_400))]
    pub expiration_seconds: i64,
    /// The author's name, which becomes the certificate's common name. Admission sets it.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub username: String,
}

/// The result of the request. It contains nothing secret.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ShootCertificateStatus {
    /// Conditions: `Ready`, which is true if the certificate was issued. It does not change.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(schema_with = "conditions_schema")]
    pub conditions: Vec<Condition>,
    /// The client certificate, as PEM.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub certificate: Option<String>,
    /// The URL of the Shoot's API server.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub server: Option<String>,
    /// The server's CA bundle, as PEM.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub certificate_authority: Option<String>,
    /// The name in the server's certificate, if it differs from the URL's host.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tls_server_name: Option<String>,
}

impl ShootCertificate {
    /// The resource name in RBAC rules and admission requests.
    pub const RESOURCE: &str = "shootcertificates";
}
