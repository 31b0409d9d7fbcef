//! Requests a Shoot's admin kubeconfig through the subresource `shoots/adminkubeconfig`.

use std::time::Duration;

use allotment_api::catalog::{API_VERSION, Shoot};
use anyhow::{Context as _, anyhow, ensure};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use kube::Api;
use kube::api::PostParams;
use serde_json::{Value, json};
use zeroize::Zeroizing;

use crate::connection::PlatformClient;
use crate::errors;

const SUBRESOURCE: &str = "adminkubeconfig";
const NOT_SERVED: &str = "an external API server cannot serve shoots/adminkubeconfig; request the cluster from the \
    provider gardener with `allot create cluster`, or ask an operator to run `allot controlplane kubeconfig` on the Seed";

/// Returns a kubeconfig and the time at which it expires.
pub async fn issue(
    platform: &PlatformClient,
    namespace: &str,
    name: &str,
    lifetime: Duration,
) -> anyhow::Result<(Zeroizing<String>, String)> {
    let failed = |error: kube::Error| match error {
        kube::Error::Api(status) if status.code == 409 => {
            anyhow!("it has no running control plane; for the cause, run `allot explain shoot {name} -n {namespace}`")
        }
        error => anyhow!(errors::explain(&error)),
    };
    let served = platform.client.list_api_group_resources(API_VERSION).await.map_err(failed)?.resources;
    ensure!(served.iter().any(|resource| resource.name == format!("shoots/{SUBRESOURCE}")), NOT_SERVED);
    let request = json!({"apiVersion": "authentication.gardener.cloud/v1alpha1", "kind": "AdminKubeconfigRequest",
        "spec": {"expirationSeconds": lifetime.as_secs()}});
    let shoots = Api::<Shoot>::namespaced(platform.client.clone(), namespace);
    let response: Value =
        shoots.create_subresource(SUBRESOURCE, name, &PostParams::default(), &request).await.map_err(failed)?;
    let status = &response["status"];
    let decoded = status["kubeconfig"].as_str().and_then(|text| String::from_utf8(STANDARD.decode(text).ok()?).ok());
    let expires = status["expirationTimestamp"].as_str().unwrap_or_default().to_owned();
    Ok((decoded.context("the response has no kubeconfig")?.into(), expires))
}
