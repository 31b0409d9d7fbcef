//! Renders the Secret that delivers an AccessRequest's credentials.

use std::collections::BTreeMap;
use std::time::Duration;

use allotment_api::names::{ACCESS_REQUEST, ENDPOINT, LIVE_IN, OIDC_SCOPES, access_secret};
use allotment_api::requests::{AccessRequest, OidcIssuer};
use allotment_api::restored::id_of;
use allotment_core::access::TargetCluster;
use allotment_pki::{Kubeconfig, KubeconfigUser, sha256};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use jiff::Timestamp;
use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::Secret;
use kube::api::ObjectMeta;
use kube::{Resource, ResourceExt};

use super::gitops;
use crate::contract::Endpoint;
use crate::requests::cache::OPAQUE;

/// Returns a digest of the settings whose change replaces a Secret's content: the endpoint's address and TLS settings,
/// the scope that a GitOps tool gets, and the tokens' lifetime unless it is the ordinary one.
pub(super) fn digest(request: &AccessRequest, endpoint: &Endpoint, own_lifetime: Option<Duration>) -> String {
    let Endpoint { server, certificate_authority, tls_server_name } = endpoint;
    let scope = gitops::scope(request);
    let mut parts = vec![server.as_str(), certificate_authority, tls_server_name.as_deref().unwrap_or_default()];
    parts.extend(scope.iter().map(|(_, value)| value.as_str()));
    let seconds = own_lifetime.map(|lifetime| lifetime.as_secs().to_string());
    parts.extend(seconds.as_deref());
    // No part contains NUL, so the joined string is unambiguous.
    URL_SAFE_NO_PAD.encode(sha256(parts.join("\0").as_bytes()))
}

/// The credential that an AccessRequest receives.
pub(super) enum Credential<'a> {
    /// A token and its expiration time.
    Token(&'a str, Timestamp),
    /// The OIDC issuer at which the user logs in.
    Issuer(&'a OidcIssuer),
}

/// Returns an empty Secret owned by `request`.
pub(super) fn empty(request: &AccessRequest, name: &str, cluster: &TargetCluster) -> Secret {
    Secret {
        metadata: ObjectMeta {
            name: Some(name.to_owned()),
            namespace: request.namespace(),
            labels: Some(BTreeMap::from([(ACCESS_REQUEST.to_owned(), id_of(&request.metadata).to_owned())])),
            annotations: Some(BTreeMap::from([(LIVE_IN.to_owned(), cluster.uid.clone())])),
            owner_references: request.controller_owner_ref(&()).map(|owner| vec![owner]),
            ..ObjectMeta::default()
        },
        type_: Some(OPAQUE.to_owned()),
        ..Secret::default()
    }
}

/// Returns the complete Secret for `request`. `digest` is the result of [`digest`].
pub(super) fn render(
    request: &AccessRequest,
    name: &str,
    cluster: &TargetCluster,
    endpoint: &Endpoint,
    credential: &Credential<'_>,
    digest: &str,
) -> Secret {
    let kubeconfig = Kubeconfig {
        name: format!("{}-{}", request.namespace().unwrap_or_default(), request.name_any()),
        server: endpoint.server.clone(),
        ca_pem: Some(endpoint.certificate_authority.clone()),
        tls_server_name: endpoint.tls_server_name.clone(),
        namespace: sole_namespace(request),
        user: match credential {
            Credential::Token(token, _) => KubeconfigUser::Token((*token).to_owned().into()),
            Credential::Issuer(issuer) => KubeconfigUser::oidc(&issuer.issuer, &issuer.client_id, &issuer.extra_scopes),
        },
    };
    let kubeconfig = kubeconfig.to_yaml();
    let mut entries: Vec<(&str, &str)> = vec![
        (access_secret::KUBECONFIG, &kubeconfig),
        (access_secret::HOST, &endpoint.server),
        (access_secret::CA_CRT, &endpoint.certificate_authority),
    ];
    let expiration;
    match credential {
        Credential::Token(token, expires) => {
            expiration = expires.to_string();
            entries.extend([(access_secret::TOKEN, *token), (access_secret::EXPIRATION, &expiration)]);
        }
        Credential::Issuer(issuer) => {
            let OidcIssuer { issuer, client_id, .. } = issuer;
            entries.extend([(access_secret::ISSUER, issuer.as_str()), (access_secret::CLIENT_ID, client_id)]);
        }
    }
    let data = entries.into_iter().map(|(key, text)| (key.to_owned(), ByteString(text.as_bytes().to_vec())));
    let mut secret = Secret { data: Some(data.collect()), ..empty(request, name, cluster) };
    secret.annotations_mut().insert(ENDPOINT.to_owned(), digest.to_owned());
    if let Credential::Token(token, _) = credential {
        gitops::add_format(&mut secret, request, endpoint, token, &kubeconfig);
    }
    if let Credential::Issuer(issuer) = credential {
        // Set the annotation even without scopes, to replace an earlier value.
        secret.annotations_mut().insert(OIDC_SCOPES.to_owned(), issuer.extra_scopes.join(" "));
    }
    secret
}

/// Returns the kubeconfig's default namespace, if all permissions are in one namespace.
fn sole_namespace(request: &AccessRequest) -> Option<String> {
    let (first, rest) = request.spec.permissions.split_first()?;
    if rest.iter().any(|permission| permission.namespace != first.namespace) {
        return None;
    }
    first.namespace.clone()
}
