//! A small client for etcd's JSON gateway: membership, status, alarms and snapshots.
//!
//! The gateway dials etcd's own gRPC port with the server certificate, so that certificate must also allow client
//! authentication.

use std::fs::File;
use std::io::{self, Read as _, Write as _};
use std::time::Duration;

use allotment_core::controlplanes::membership::{Health, Member, MembershipStep, Role, is_near_quota};
use allotment_core::controlplanes::{SecretKind, Secrets};
use allotment_pki::Certificate;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use futures::stream::{BoxStream, try_unfold};
use futures::{StreamExt as _, TryStreamExt as _};
use http_body_util::{BodyExt as _, Limited};
use jiff::Timestamp;
use kube::client::Body;
use serde::de::{DeserializeOwned, IgnoredAny};
use serde::{Deserialize, Deserializer};
use serde_json::{Value, json};
use tokio::time::timeout;

use crate::framework::error_chain;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
/// Defragmentation rewrites the whole database.
const DEFRAGMENT_TIMEOUT: Duration = Duration::from_secs(120);
/// The longest pause in a snapshot stream.
const STREAM_TIMEOUT: Duration = Duration::from_secs(60);
/// The limit for a response, or for one message of a stream.
const MAX_MESSAGE_BYTES: usize = 1024 * 1024;
/// The largest write that etcd accepts by default.
const MAX_WRITE_BYTES: u64 = 1536 * 1024;
/// More revisions than a control plane produces on average.
const REVISIONS_PER_MILLISECOND: u64 = 10;
const FILE_CHUNK_BYTES: usize = 64 * 1024;
/// The key that `allot apiserver` writes before any object.
const SUBSTITUTE_KEY: &str = "/allotment/meta";

/// A failed call to etcd.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum EtcdError {
    /// The URL or the credentials are malformed.
    #[error("cannot create an etcd client: the {0} is missing or invalid")]
    Config(&'static str),
    /// The member did not respond.
    #[error("cannot reach etcd: {0}")]
    Unreachable(String),
    /// The member returned an error. This is normal for a few seconds after a membership change.
    #[error("etcd refused the request: {0}")]
    Refused(String),
    /// The response is not from an etcd gateway.
    #[error("cannot decode etcd's response: {0}")]
    Decode(#[from] serde_json::Error),
    /// The snapshot file could not be read or written.
    #[error("cannot access the snapshot file: {0}")]
    File(#[from] io::Error),
}

/// TLS credentials for etcd, as PEM.
#[derive(Clone, Copy)]
pub struct EtcdCredentials<'a> {
    /// The CA bundle.
    pub ca: &'a [u8],
    /// The client certificate.
    pub certificate: &'a [u8],
    /// The client's private key.
    pub key: &'a [u8],
}

/// An entry of the member list.
#[derive(Debug, Default, Deserialize)]
#[non_exhaustive]
#[serde(default)]
pub struct ListedMember {
    #[serde(rename = "ID", deserialize_with = "number")]
    pub id: u64,
    /// Empty until the member has started for the first time.
    pub name: String,
    #[serde(rename = "peerURLs")]
    pub peer_urls: Vec<String>,
    #[serde(rename = "isLearner")]
    pub is_learner: bool,
}

impl ListedMember {
    /// Combines this entry with the member's own status, which is `None` if it did not respond.
    pub fn observe(&self, ordinal: u32, status: Option<&MemberStatus>, has_data: bool) -> Member {
        let leader = status.map(|status| status.leader).filter(|leader| *leader != 0);
        let role = match leader {
            _ if self.is_learner => Role::Learner,
            Some(leader) if leader == self.id => Role::Leader,
            _ => Role::Follower,
        };
        let health = match leader {
            _ if !has_data && !self.name.is_empty() => Health::Lost,
            Some(_) => Health::Healthy,
            None => Health::Unhealthy,
        };
        Member { id: self.id, ordinal, role, health }
    }
}

/// A member's view of itself. Sizes are in bytes.
#[derive(Debug, Default, Deserialize)]
#[non_exhaustive]
#[serde(default, rename_all = "camelCase")]
pub struct MemberStatus {
    /// The leader's ID, or 0 if there is none.
    #[serde(deserialize_with = "number")]
    pub leader: u64,
    #[serde(deserialize_with = "number")]
    pub db_size: u64,
    #[serde(deserialize_with = "number")]
    pub db_size_in_use: u64,
    /// Active alarms and other problems.
    errors: Vec<String>,
    header: Header,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct Header {
    #[serde(deserialize_with = "number")]
    revision: u64,
}

pub(crate) type Chunks = BoxStream<'static, Result<Vec<u8>, EtcdError>>;

/// A stream in the format of `etcdctl snapshot save`. It ends with a checksum, which a restore verifies.
pub struct Snapshot {
    /// The revision at which the snapshot began.
    pub revision: u64,
    pub(crate) chunks: Chunks,
}

impl Snapshot {
    /// Streams a file that [`Self::save`] wrote.
    pub fn from_file(file: File, revision: u64) -> Self {
        let chunks = try_unfold(file, |mut file| async move {
            let mut chunk = vec![0; FILE_CHUNK_BYTES];
            let count = file.read(&mut chunk).map_err(EtcdError::File)?;
            chunk.truncate(count);
            Ok((count > 0).then_some((chunk, file)))
        });
        Snapshot { revision, chunks: chunks.boxed() }
    }

    /// Writes the snapshot to a file.
    pub async fn save(mut self, file: &mut File) -> Result<(), EtcdError> {
        while let Some(chunk) = self.chunks.try_next().await? {
            file.write_all(&chunk)?;
        }
        Ok(file.sync_all()?)
    }

    /// Returns how far a restore must advance the revision.
    ///
    /// The new revision derives from the clock, so it exceeds every resourceVersion that clients have seen, even after
    /// earlier restores. Their watches then expire, and they list again.
    pub fn revision_bump(&self, now: Timestamp) -> u64 {
        (now.as_millisecond().unsigned_abs() * REVISIONS_PER_MILLISECOND).saturating_sub(self.revision).max(1)
    }
}

/// A client for one etcd member.
#[derive(Clone)]
pub struct EtcdClient {
    http: kube::Client,
}

impl EtcdClient {
    /// Creates a client without connecting. It uses no proxy, and verifies the server as `localhost`, which every
    /// member's certificate covers. `url` may therefore hold a pod IP or a forwarded port.
    ///
    /// # Errors
    /// Fails if the URL or the credentials are malformed.
    pub fn new(url: &str, credentials: EtcdCredentials<'_>) -> Result<Self, EtcdError> {
        let mut config = kube::Config::new(url.parse().map_err(|_| EtcdError::Config("URL"))?);
        let roots = Certificate::all_from_pem(&String::from_utf8_lossy(credentials.ca))
            .map_err(|_| EtcdError::Config("CA certificate"))?;
        config.root_cert = Some(roots.iter().map(|root| root.der().to_vec()).collect());
        config.tls_server_name = Some("localhost".to_owned());
        config.auth_info.client_certificate_data = Some(STANDARD.encode(credentials.certificate));
        config.auth_info.client_key_data = Some(STANDARD.encode(credentials.key).into());
        config.default_retry = false;
        let http = kube::Client::try_from(config).map_err(|_| EtcdError::Config("client certificate or key"))?;
        Ok(Self { http })
    }

    /// Creates a client that authenticates with a control plane's etcd peer certificate. An external etcd has none, so
    /// the API server's client certificate is used then.
    ///
    /// # Errors
    /// Fails if the URL is malformed, or a Secret is missing or malformed.
    pub fn from_secrets(url: &str, secrets: &Secrets) -> Result<Self, EtcdError> {
        let value = |kind, key: &str| {
            let value = secrets.get(&kind).and_then(|secret| secret.data.as_ref()?.get(key));
            value.map(|value| value.0.as_slice()).ok_or(EtcdError::Config("etcd CA or peer Secret"))
        };
        let leaf =
            if secrets.contains_key(&SecretKind::EtcdPeer) { SecretKind::EtcdPeer } else { SecretKind::EtcdClient };
        let (certificate, key) = (value(leaf, "tls.crt")?, value(leaf, "tls.key")?);
        Self::new(url, EtcdCredentials { ca: value(SecretKind::EtcdCa, "tls.crt")?, certificate, key })
    }

    /// Starts a snapshot of the database.
    ///
    /// # Errors
    /// Fails if the member is not part of a quorum.
    pub async fn snapshot(&self) -> Result<Snapshot, EtcdError> {
        // A snapshot is local to the member. A linearizable read first makes it apply all acknowledged writes.
        self.members().await?;
        let revision = self.status().await?.header.revision;
        let body = self.send("maintenance/snapshot", json!({}), STREAM_TIMEOUT).await?.into_body();
        let chunks = try_unfold((body, Vec::new()), |(mut body, mut pending)| async move {
            let chunk = next_chunk(&mut body, &mut pending).await?;
            Ok(chunk.map(|chunk| (chunk, (body, pending))))
        });
        Ok(Snapshot { revision, chunks: chunks.boxed() })
    }

    /// Returns the linearizable member list. Fails on a learner and without a quorum.
    pub async fn members(&self) -> Result<Vec<ListedMember>, EtcdError> {
        let mut list: Value = self.call("cluster/member/list", json!({"linearizable": true}), REQUEST_TIMEOUT).await?;
        Ok(serde_json::from_value(list.get_mut("members").map(Value::take).unwrap_or_default())?)
    }

    /// Returns the member's status. This works on learners and without a quorum.
    pub async fn status(&self) -> Result<MemberStatus, EtcdError> {
        self.call("maintenance/status", json!({}), REQUEST_TIMEOUT).await
    }

    /// Returns whether etcd holds the data of the substitute `allot apiserver`, which kube-apiserver cannot read.
    pub async fn has_substitute_data(&self) -> Result<bool, EtcdError> {
        let request = json!({"key": STANDARD.encode(SUBSTITUTE_KEY)});
        let range: Value = self.call("kv/range", request, REQUEST_TIMEOUT).await?;
        Ok(range["kvs"].as_array().is_some_and(|found| !found.is_empty()))
    }

    /// Applies a membership step. This client must be connected to the leader.
    pub async fn apply(&self, step: MembershipStep, peer_url: impl Fn(u32) -> String) -> Result<(), EtcdError> {
        let (path, request) = match step {
            MembershipStep::Done | MembershipStep::WaitFor(_) => return Ok(()),
            MembershipStep::AddLearner(ordinal) => {
                ("cluster/member/add", json!({"peerURLs": [peer_url(ordinal)], "isLearner": true}))
            }
            MembershipStep::Promote(member) => ("cluster/member/promote", json!({"ID": member.id.to_string()})),
            MembershipStep::Remove(member) => ("cluster/member/remove", json!({"ID": member.id.to_string()})),
            MembershipStep::MoveLeaderTo(member) => {
                ("maintenance/transfer-leadership", json!({"targetID": member.id.to_string()}))
            }
        };
        self.call::<IgnoredAny>(path, request, REQUEST_TIMEOUT).await.map(drop)
    }

    /// Returns whether the member is at 95 % of `quota` or the NOSPACE alarm is raised.
    ///
    /// Etcd neither shrinks its file nor clears the alarm by itself. This function does both once the live data fits.
    pub async fn check_quota(&self, status: &MemberStatus, quota: u64) -> Result<bool, EtcdError> {
        if is_near_quota(status.db_size, quota) {
            // Defragmentation blocks the member, so it must free at least a tenth of the quota.
            if !is_near_quota(status.db_size_in_use.saturating_add(quota / 10), quota) {
                self.call::<IgnoredAny>("maintenance/defragment", json!({}), DEFRAGMENT_TIMEOUT).await?;
            }
            return Ok(true);
        }
        // Listing alarms writes to the Raft log, so skip it unless the status shows a problem.
        if status.errors.is_empty() {
            return Ok(false);
        }
        let list: Value = self.call("maintenance/alarm", json!({"action": "GET"}), REQUEST_TIMEOUT).await?;
        let mut raised = false;
        for alarm in list["alarms"].as_array().into_iter().flatten() {
            if alarm["alarm"] == "NOSPACE" {
                raised = true;
                // Etcd raises the alarm for a write that would not fit, which can happen below 95 %.
                if status.db_size.saturating_add(MAX_WRITE_BYTES) < quota {
                    let request = json!({"action": "DEACTIVATE", "alarm": "NOSPACE", "memberID": alarm["memberID"]});
                    self.call::<IgnoredAny>("maintenance/alarm", request, REQUEST_TIMEOUT).await?;
                }
            }
        }
        Ok(raised)
    }

    async fn call<T: DeserializeOwned>(&self, path: &str, request: Value, limit: Duration) -> Result<T, EtcdError> {
        let (head, body) = self.send(path, request, limit).await?.into_parts();
        let body = timeout(limit, Limited::new(body, MAX_MESSAGE_BYTES).collect()).await.map_err(unreachable)?;
        let body = body.map_err(|error| EtcdError::Unreachable(error.to_string()))?.to_bytes();
        if head.status.is_success() {
            Ok(serde_json::from_slice(&body)?)
        } else {
            Err(refused(&serde_json::from_slice(&body)?))
        }
    }

    async fn send(&self, path: &str, request: Value, limit: Duration) -> Result<http::Response<Body>, EtcdError> {
        let request = http::Request::post(format!("/v3/{path}")).body(Body::from(request.to_string().into_bytes()));
        let request = request.map_err(|_| EtcdError::Config("URL"))?;
        timeout(limit, self.http.send(request)).await.map_err(unreachable)?.map_err(unreachable)
    }
}

/// Decodes the next line of a snapshot stream. `pending` holds the bytes that were read ahead.
async fn next_chunk(body: &mut Body, pending: &mut Vec<u8>) -> Result<Option<Vec<u8>>, EtcdError> {
    loop {
        if let Some(end) = pending.iter().position(|byte| *byte == b'\n') {
            let message: Value = serde_json::from_slice(pending.drain(..=end).as_slice())?;
            let blob = message["result"]["blob"].as_str().and_then(|blob| STANDARD.decode(blob).ok());
            return blob.map(Some).ok_or_else(|| refused(&message["error"]));
        }
        match timeout(STREAM_TIMEOUT, body.frame()).await.map_err(unreachable)? {
            Some(frame) if pending.len() <= MAX_MESSAGE_BYTES => {
                pending.extend_from_slice(&frame.map_err(unreachable)?.into_data().unwrap_or_default());
            }
            None if pending.is_empty() => return Ok(None),
            _ => return Err(refused(&serde_json::from_slice(pending)?)),
        }
    }
}

pub(crate) fn unreachable(error: impl std::error::Error + 'static) -> EtcdError {
    EtcdError::Unreachable(error_chain(&error))
}

fn refused(status: &Value) -> EtcdError {
    EtcdError::Refused(status["message"].as_str().unwrap_or("no reason given").to_owned())
}

/// Decodes a 64-bit integer, which protobuf's JSON mapping writes as a string.
fn number<'de, D: Deserializer<'de>>(deserializer: D) -> Result<u64, D::Error> {
    String::deserialize(deserializer)?.parse().map_err(serde::de::Error::custom)
}
