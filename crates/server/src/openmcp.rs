//! Starts the cluster provider for OpenMCP, with the platform's OIDC issuer and default roles.

use allotment_api::tenancy::login::LoginInfo;
use allotment_apiserver::auth::{OidcAuthenticator, bootstrap_policy};
use allotment_framework::Tasks;
use allotment_landscape::LogicalClusters;
use allotment_openmcp::{Claims, Issuer};
pub use allotment_openmcp::{NamespaceMapping, Settings};
use k8s_openapi::api::rbac::v1::ClusterRole;
use kube::Client;

use crate::env::system_env;

/// The user-facing roles of Kubernetes.
const CLUSTER_ROLES: [&str; 4] = ["view", "edit", "admin", "cluster-admin"];

type Start = Box<dyn Fn(&Tasks, &Client) + Send + Sync>;

/// Gives the provider's tokens their lifetime, if it has settings. Call it before the controllers start.
pub(crate) fn set_token_lifetime(clusters: &LogicalClusters, settings: Option<&Settings>) {
    if let Some(settings) = settings {
        clusters.set_token_lifetimes(allotment_openmcp::token_lifetimes(settings));
    }
}

/// Returns the function that starts the provider in embedded mode.
pub(crate) fn embedded(settings: Option<Settings>, oidc: Option<&OidcAuthenticator>) -> Option<Start> {
    let settings = settings?;
    let issuer = oidc.and_then(OidcAuthenticator::first_issuer).map(|config| Issuer {
        url: config.issuer_url.clone(),
        client_id: config.client_id.clone(),
        claims: Some(Claims {
            username_claim: config.username_claim.clone(),
            username_prefix: match config.username_prefix.as_str() {
                "-" => String::new(),
                "" if config.username_claim != "email" => format!("{}#", config.issuer_url),
                prefix => prefix.to_owned(),
            },
            groups_claim: config.groups_claim.clone(),
            groups_prefix: config.groups_prefix.clone(),
        }),
    });
    Some(Box::new(move |tasks, client| start(tasks, client, &settings, issuer.clone())))
}

/// Starts the provider in external mode, if it has settings.
pub(crate) fn start_external(tasks: &Tasks, client: &Client, settings: Option<&Settings>, login: &LoginInfo) {
    let Some(settings) = settings else { return };
    let issuer = login.issuer.clone().map(|it| Issuer { url: it.endpoint.url, client_id: it.client_id, claims: None });
    start(tasks, client, settings, issuer);
}

fn start(tasks: &Tasks, client: &Client, settings: &Settings, issuer: Option<Issuer>) {
    let mut settings = Settings { issuer, ..settings.clone() };
    for entry in bootstrap_policy(jiff::Timestamp::UNIX_EPOCH).iter().filter(|it| CLUSTER_ROLES.contains(&&*it.name)) {
        // The binding `cluster-admin` is no ClusterRole.
        let Ok(ClusterRole { rules: Some(mut rules), .. }) = serde_json::from_slice(&entry.body.at_revision(1)) else {
            continue;
        };
        // Few permission ceilings include non-resource URLs, and discovery needs no rule.
        rules.retain(|rule| rule.non_resource_urls.as_ref().is_none_or(Vec::is_empty));
        settings.cluster_roles.insert(entry.name.to_string(), rules);
    }
    allotment_openmcp::start(tasks, client, &system_env(), settings);
}
