//! Lists and removes a cluster's nodes, and creates join tokens. It needs only access to that cluster.

use std::collections::BTreeMap;
use std::time::Duration;

use allotment_api::controlplanes::names::API_VERSION;
use allotment_api::nodes::{SourceKind, names};
use allotment_controllers::nodes::{Rest, list_requests};
use allotment_core::metadata::whole_seconds;
use allotment_core::nodes::{Node, PoolSummary, health};
use allotment_fields::Fields as _;
use allotment_machinery::env::Entropy as _;
use allotment_machinery::text::join_and;
use allotment_pki::{Certificate, sha256};
use allotment_system::env::{RandomBytes, now};
use allotment_system::progress::Progress;
use anyhow::{Context as _, Result, bail};
use jiff::Timestamp;
use kube::Client;
use kube::api::ListParams;
use serde_json::json;
use tokio::time::Instant;
use zeroize::Zeroizing;

use crate::clusters::control_planes::explain;

const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// Timeout for the platform to describe the pools in a cluster that has just become joinable.
const PUBLISH_TIMEOUT: Duration = Duration::from_secs(10);

/// A cluster that has NodePools.
pub struct Pools<'a> {
    client: &'a Client,
    pools: BTreeMap<String, PoolSummary>,
}

/// A command that contains a new token.
pub struct JoinCommand {
    pub command: Zeroizing<String>,
    pub pool: String,
    pub version: String,
    /// The Secret in `kube-system` whose deletion revokes the token.
    pub secret: String,
    pub expires: Timestamp,
}

pub async fn list(client: &Client) -> Result<Vec<Node>> {
    Ok(Rest::nodes(client).list(ListParams::default()).await.map_err(explain)?.iter().map(Node::parse).collect())
}

/// Returns why machines have recently failed to join, if the user may list certificate requests.
pub async fn denied_joins(client: &Client) -> Vec<String> {
    let requests = list_requests(client).await.unwrap_or_default();
    health::denied_joins(&requests, now()).into_iter().map(|problem| problem.message).collect()
}

impl<'a> Pools<'a> {
    pub async fn read(client: &'a Client) -> Result<Self> {
        let api = Rest::new(client, "/api/v1/namespaces/kube-system/configmaps");
        let started = Instant::now();
        let mut map = api.get(names::POOLS_CONFIG_MAP).await.map_err(explain)?;
        if map.is_none() && !is_platform(client).await {
            while map.is_none() && started.elapsed() < PUBLISH_TIMEOUT {
                tokio::time::sleep(POLL_INTERVAL).await;
                map = api.get(names::POOLS_CONFIG_MAP).await.map_err(explain)?;
            }
        }
        let map = map.context(
            "this cluster has no NodePool yet; pass --cluster NAME or the kubeconfig of a cluster that has one, not the platform's",
        )?;
        let entries = map["data"].as_object().into_iter().flatten();
        let pools = entries.filter_map(|(name, json)| Some((name.clone(), serde_json::from_str(json.text("")).ok()?)));
        Ok(Pools { client, pools: pools.collect() })
    }

    /// Creates a token for the manual pool `name`, or for the only one.
    pub async fn join_command(&self, name: Option<&str>, ttl: Duration) -> Result<JoinCommand> {
        let (name, pool) = self.manual_pool(name)?;
        let id = random_text(6);
        let token = Zeroizing::new(random_text(16));
        let mut command = Zeroizing::new(format!("kubeadm join {} --token {id}.{}", pool.api_server, *token));
        for ca in Certificate::all_from_pem(&pool.ca).context("the cluster's CA is invalid")? {
            command.push_str(" --discovery-token-ca-cert-hash sha256:");
            command.push_str(&allotment_pki::hex(&sha256(ca.public_key().der())));
        }
        let secret = format!("bootstrap-token-{id}");
        let expires = whole_seconds(now().checked_add(ttl)?);
        let object = json!({
            "metadata": {"name": secret, "labels": {names::POOL_LABEL: name}},
            "type": "bootstrap.kubernetes.io/token",
            "stringData": {
                "token-id": id,
                "token-secret": *token,
                "expiration": expires.to_string(),
                "auth-extra-groups": pool.token_group,
                "usage-bootstrap-authentication": "true",
                "usage-bootstrap-signing": "true",
            },
        });
        Rest::new(self.client, "/api/v1/namespaces/kube-system/secrets").create(&object).await.map_err(explain)?;
        Ok(JoinCommand { command, pool: name.clone(), version: pool.version.clone(), secret, expires })
    }

    /// Asks the platform to drain and remove a node, and waits for that. Returns the source of its machine.
    pub async fn remove(&self, name: &str, timeout: Duration) -> Result<SourceKind> {
        let api = Rest::nodes(self.client);
        let get = async || Ok::<_, anyhow::Error>(api.get(name).await.map_err(explain)?.as_ref().map(Node::parse));
        let node = get().await?.with_context(|| format!("node {name} does not exist; see `allot get nodes`"))?;
        let pool = node.pool().and_then(|pool| self.pools.get(pool)).with_context(|| {
            format!("node {name} belongs to no NodePool; use `kubectl drain` and `kubectl delete node`")
        })?;
        let patch = json!({"metadata": {"uid": node.metadata.uid, "annotations": {names::REMOVE: "true"}}});
        api.patch(name, &patch).await.map_err(explain)?;
        let started = Instant::now();
        let mut progress = Progress::start();
        while let Some(live) = get().await?.filter(|live| live.metadata.uid == node.metadata.uid) {
            let state = live.draining().unwrap_or("waiting for the platform");
            if started.elapsed() >= timeout {
                let cancel = format!("kubectl annotate node {name} {}-", names::REMOVE);
                bail!("node {name} is not removed yet: {state}. The removal continues; to cancel it, run `{cancel}`");
            }
            progress.set_status(state);
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        progress.end();
        Ok(pool.source)
    }

    fn manual_pool(&self, name: Option<&str>) -> Result<(&String, &PoolSummary)> {
        let manual: Vec<_> = self.pools.iter().filter(|(_, pool)| pool.source == SourceKind::Manual).collect();
        let names = join_and(manual.iter().map(|(name, _)| name.as_str()));
        match (name, &manual[..]) {
            (_, []) => bail!(
                "the platform creates this cluster's nodes; only a NodePool with spec.source.manual accepts your own"
            ),
            (None, [only]) => Ok(*only),
            (None, _) => bail!("this cluster has the manual pools {names}; choose one with --pool"),
            (Some(name), _) => {
                let found = manual.iter().copied().find(|pool| pool.0 == name);
                found.with_context(|| format!("--pool: this cluster has no manual pool {name}, only {names}"))
            }
        }
    }
}

async fn is_platform(client: &Client) -> bool {
    client.list_api_group_resources(API_VERSION).await.is_ok()
}

/// Returns characters that a bootstrap token can contain, each with five random bits.
fn random_text(length: usize) -> String {
    let mut bytes = Zeroizing::new(vec![0; length]);
    RandomBytes.fill(&mut bytes);
    bytes.iter().filter_map(|byte| char::from_digit(u32::from(byte % 32), 32)).collect()
}
