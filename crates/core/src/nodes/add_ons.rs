//! Renders the release payload of a cluster with nodes: the add-ons, and the objects that nodes need to join.

use std::collections::BTreeMap;

use allotment_api::nodes::{NodePool, PoolAddOns};
use allotment_machinery::version::Version;
use allotment_machinery::yaml;
use serde_json::{Value, json};

use super::{NodeNetwork, PoolSummary, images};
use crate::releases::{ClusterProfile, Payload};

macro_rules! embed {
    ($name:literal) => {
        ($name, include_str!(concat!("../../embedded/add-ons/", $name, ".yaml")))
    };
}

/// The first minor version with kube-proxy's nftables mode and with kubeadm's API v1beta4.
const FIRST_MODERN_MINOR: u64 = 31;

/// Everything that determines the payload.
#[derive(Clone, Copy, Debug)]
pub struct AddOnInput<'a> {
    pub network: &'a NodeNetwork,
    /// The API server's version.
    pub version: &'a Version,
    /// The valid pools, oldest first.
    pub pools: &'a [&'a NodePool],
    pub registry: &'a str,
    /// The CA bundle, as PEM.
    pub ca: &'a str,
    pub ca_base64: &'a str,
    /// A short digest of the bundle. The add-ons load it only when they start.
    pub ca_digest: &'a str,
}

/// The manifests of each component, as YAML.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AddOns(BTreeMap<&'static str, String>);

impl AddOns {
    pub fn render(input: &AddOnInput<'_>) -> Self {
        let AddOnInput { network, version, pools, registry, .. } = *input;
        let settings: PoolAddOns = pools.iter().find_map(|pool| pool.spec.template.add_ons.clone()).unwrap_or_default();
        let has_tunnel = network.tunnel.is_some();
        let components = [
            (embed!("cluster"), true, None),
            (embed!("join"), !network.is_local, None),
            (embed!("tunnel"), has_tunnel, None),
            (embed!("kube-proxy"), true, Some(images::kube_proxy(registry, &version.to_string()))),
            (embed!("coredns"), true, Some(images::coredns(registry))),
            (embed!("konnectivity-agent"), has_tunnel, Some(images::konnectivity(registry, "proxy-agent"))),
        ];
        let (mut variables, mut files) = (variables(input), BTreeMap::new());
        for ((name, template), is_needed, image) in components {
            if is_needed && !settings.disabled.iter().any(|disabled| disabled == name) {
                variables.insert("IMAGE", json!(settings.images.get(name).or(image.as_ref())).to_string());
                files.insert(name, expand(template, &variables));
            }
        }
        AddOns(files)
    }

    /// Returns the name and the resource of each workload in `kube-system`.
    pub fn workloads(&self) -> Vec<(&'static str, &'static str)> {
        let enabled = images::ADD_ONS.into_iter().filter(|name| self.0.contains_key(name));
        enabled.map(|name| (name, if name == "coredns" { "deployments" } else { "daemonsets" })).collect()
    }

    /// Returns the payload, in which the default profile includes every manifest.
    ///
    /// # Errors
    /// Fails if a value has made a manifest invalid.
    pub fn payload(&self) -> Result<Payload, Box<dyn std::error::Error + Send + Sync>> {
        let (include, mut files) = (ClusterProfile::default().annotation(), Vec::new());
        for (component, text) in &self.0 {
            for document in yaml::parse_stream(text)? {
                let mut manifest: Value = serde_json::from_slice(&document.value.to_vec())?;
                manifest["metadata"]["annotations"][&include] = json!("true");
                files.push((format!("0000_50_{component}_{:02}.json", document.number), manifest.to_string()));
            }
        }
        Ok(Payload::load("add-ons", "", files)?)
    }
}

/// Returns the values of the templates. Those that come from users are encoded as JSON.
fn variables(input: &AddOnInput<'_>) -> BTreeMap<&'static str, String> {
    let AddOnInput { network, version, pools, .. } = *input;
    let is_modern = version.minor >= FIRST_MODERN_MINOR;
    let tunnel = network.tunnel.unwrap_or(network.api_server);
    let summary =
        |pool: &&NodePool| Some((pool.metadata.name.clone()?, json!(PoolSummary::of(pool, input)?).to_string()));
    BTreeMap::from([
        ("API_ADDRESS", network.api_server.ip().to_string()),
        ("API_PORT", network.api_server.port().to_string()),
        ("TUNNEL_ADDRESS", tunnel.ip().to_string()),
        ("TUNNEL_PORT", tunnel.port().to_string()),
        ("DNS_ADDRESS", network.dns.to_string()),
        ("POD_CIDR", network.pod_cidr.clone()),
        ("SERVICE_CIDR", network.service_cidr.clone()),
        ("VERSION", version.to_string()),
        ("KUBEADM_API", if is_modern { "v1beta4" } else { "v1beta3" }.to_owned()),
        ("PROXY_MODE", if is_modern { "nftables" } else { "iptables" }.to_owned()),
        ("CA", input.ca_base64.to_owned()),
        ("CA_DIGEST", input.ca_digest.to_owned()),
        ("POOLS", pools.iter().filter_map(summary).collect::<Value>().to_string()),
        ("TOLERATIONS", tolerations(pools).to_string()),
    ])
}

/// Tolerates the taints of the pool that has the fewest.
fn tolerations(pools: &[&NodePool]) -> Value {
    let templates = pools.iter().map(|pool| &pool.spec.template).filter(|template| template.replicas() > 0);
    let taints = templates.map(|template| &template.taints).min_by_key(|taints| taints.len());
    taints.into_iter().flatten().map(|taint| json!({"key": taint.key, "operator": "Exists"})).collect()
}

/// Replaces each `${NAME}` of an embedded template. Values are not expanded again.
fn expand(template: &str, variables: &BTreeMap<&str, String>) -> String {
    let mut parts = template.split("${");
    let mut text = parts.next().unwrap_or_default().to_owned();
    for (name, rest) in parts.filter_map(|part| part.split_once('}')) {
        text.extend([&variables[name], rest]);
    }
    text
}
