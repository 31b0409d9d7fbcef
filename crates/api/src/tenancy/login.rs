//! The routes and messages with which `allot login` signs in (docs/adr/access.md#logins). They are internal.

use k8s_openapi::jiff::Timestamp;
use serde::{Deserialize, Serialize};

/// `GET` returns the [`LoginInfo`].
pub const INFO_PATH: &str = "/login";
/// `POST` takes the [`Code`] of an invitation, and returns [`Accepted`].
pub const ACCEPT_PATH: &str = "/login/accept";
/// `POST` takes the secret of a login as a [`Code`], and returns a [`Token`] of the platform API.
pub const RENEW_PATH: &str = "/login/renew";
/// `POST` takes the secret of a login as a [`Code`], and ends the login.
pub const REVOKE_PATH: &str = "/login/revoke";
/// With a token of the platform API, `GET` lists the user's [`PersonalAccess`], and `POST` exchanges an [`AccessName`]
/// for a [`ClusterToken`].
pub const ACCESS_PATH: &str = "/login/access";
/// In external mode, this ConfigMap in `allot-system` has the [`LoginInfo`] under [`INFO_KEY`]. All users can read it.
pub const INFO_CONFIG_MAP: &str = "allot-login";
pub const INFO_KEY: &str = "info.json";

/// What a client needs to sign in.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct LoginInfo {
    /// The server of these routes and of the logical clusters.
    pub server: Endpoint,
    /// The platform API, if another server has it.
    pub platform: Option<Endpoint>,
    /// Whether only the Pods of its own cluster can reach `platform`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_platform_internal: bool,
    /// The earlier URLs of `server`, newest first. Their logins and kubeconfigs stay valid.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub former_urls: Vec<String>,
    pub issuer: Option<LoginIssuer>,
    /// The platform's release. Release 0.5 and earlier did not publish it.
    pub version: Option<String>,
    /// The IDs of the keys that encrypt the platform's data. An ID reveals nothing about its key.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub encryption_keys: Vec<String>,
}

impl LoginInfo {
    /// Returns the cause and the fix if no login works outside the platform's cluster.
    pub fn describe_internal_address(&self) -> Option<String> {
        let url = &self.platform.as_ref().filter(|_| self.is_platform_internal)?.url;
        Some(format!(
            "the platform knows its API server only as {url}, which only Pods can reach; an administrator must set the \
             chart's value platformURL, or --platform-url of `allot controllers`"
        ))
    }
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Endpoint {
    pub url: String,
    /// The CAs as PEM. If unset, the system's CAs apply.
    pub ca: Option<String>,
}

/// The OIDC issuer at which people sign in.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct LoginIssuer {
    #[serde(flatten)]
    pub endpoint: Endpoint,
    pub client_id: String,
    /// Google demands a secret even from a program that cannot keep one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub client_secret: Option<String>,
}

#[derive(Serialize, Deserialize)]
pub struct Code {
    pub code: String,
}

/// The login of an invited user.
#[derive(Serialize, Deserialize)]
pub struct Accepted {
    /// The user whom the login's tokens can impersonate.
    pub user: String,
    pub secret: String,
}

#[derive(Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Token {
    pub token: String,
    pub expires_at: Timestamp,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct AccessName {
    pub namespace: String,
    pub name: String,
}

/// A granted AccessRequest that names the user, or one of the user's groups.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct PersonalAccess {
    pub access: AccessName,
    /// The ClusterRequest.
    pub cluster: AccessName,
    pub shared_by: String,
    /// The tenant's prefix, if the cluster is shared.
    pub prefix: String,
    pub permissions: Vec<crate::requests::Permission>,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ClusterToken {
    /// The path of the cluster on the login's server.
    pub path: String,
    pub token: Token,
}
