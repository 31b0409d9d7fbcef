//! Administers an etcd member: membership, status, alarms and snapshots.

use std::fs::File;
use std::io::{self, Read, Write};
use std::sync::Arc;
use std::time::Duration;

use allotment_core::controlplanes::membership::{Health, Member, MembershipStep, Role, is_near_quota};
use allotment_core::controlplanes::{SecretKind, Secrets};
use allotment_etcd::admin::{
    AlarmMember, AlarmRequest, DefragmentRequest, MemberAddRequest, MemberListRequest, MemberPromoteRequest,
    MemberRemoveRequest, MoveLeaderRequest, SnapshotRequest,
};
use allotment_etcd::proto::{RangeRequest, RequestOp, StatusRequest, TxnRequest, Unary};
use allotment_etcd::{ConnectError, Connection, Leader, Status, Target};
use allotment_framework::error_chain;
use allotment_pki::tls::{ServerVerifier, client_builder, client_identity};
use futures::stream::{BoxStream, iter, try_unfold};
use futures::{StreamExt as _, TryStreamExt as _};
use jiff::Timestamp;
use serde::{Deserialize, Deserializer};
use tokio::sync::Mutex;
use tokio::time::timeout;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
/// Defragmentation rewrites the whole database.
const DEFRAGMENT_TIMEOUT: Duration = Duration::from_secs(120);
/// The longest pause in a snapshot stream.
const STREAM_TIMEOUT: Duration = Duration::from_secs(60);
/// The limit for a response, or for one message of a stream.
const MAX_MESSAGE_BYTES: usize = 1024 * 1024;
/// The largest write that etcd accepts by default.
const MAX_WRITE_BYTES: u64 = 1536 * 1024;
/// The number of keys in one page of a list, and the limit for that response, which also has their values.
const PAGE_KEYS: i64 = 32;
const MAX_PAGE_BYTES: usize = 64 * 1024 * 1024;
/// More revisions than a control plane produces on average.
const REVISIONS_PER_MILLISECOND: u64 = 10;
const FILE_CHUNK_BYTES: usize = 64 * 1024;
/// The name in the certificate of every member that Allotment runs.
const LOCALHOST: &str = "localhost";
/// The key that `allot apiserver` writes before any object.
const SUBSTITUTE_KEY: &str = "/allotment/meta";

/// A failed call to etcd.
#[derive(Debug, thiserror::Error)]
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
    /// The JSON form of a response is malformed. [`EtcdClient`] uses gRPC, so it never returns this error.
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
    pub fn from_file(file: impl Read + Send + 'static, revision: u64) -> Self {
        let chunks = try_unfold(file, |mut file| async move {
            let mut chunk = vec![0; FILE_CHUNK_BYTES];
            let count = file.read(&mut chunk).map_err(EtcdError::File)?;
            chunk.truncate(count);
            Ok((count > 0).then_some((chunk, file)))
        });
        Snapshot { revision, chunks: chunks.boxed() }
    }

    /// Writes the snapshot to a file.
    pub async fn save(self, file: &mut File) -> Result<(), EtcdError> {
        self.write_to(file).await?;
        Ok(file.sync_all()?)
    }

    /// Writes the snapshot, without making it durable.
    pub async fn write_to(mut self, out: &mut impl Write) -> Result<(), EtcdError> {
        while let Some(chunk) = self.chunks.try_next().await? {
            out.write_all(&chunk)?;
        }
        Ok(())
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
    target: Arc<Target>,
    /// The connection of the last call, unless that call failed.
    idle: Arc<Mutex<Option<Connection>>>,
}

impl EtcdClient {
    /// Creates a client without connecting. It uses no proxy, and verifies the server as `localhost`, which every
    /// member's certificate covers. `url` may therefore hold a pod IP or a forwarded port.
    ///
    /// # Errors
    /// Fails if the URL or the credentials are malformed.
    pub fn new(url: &str, credentials: EtcdCredentials<'_>) -> Result<Self, EtcdError> {
        let url: http::Uri = url.parse().map_err(|_| EtcdError::Config("URL"))?;
        let verifier = ServerVerifier::from_pem(credentials.ca).ok_or(EtcdError::Config("CA certificate"))?;
        let identity = client_identity(credentials.certificate, credentials.key);
        let identity = identity.map_err(|_| EtcdError::Config("client certificate or key"))?;
        let tls = client_builder(Arc::new(verifier)).with_client_cert_resolver(identity);
        let target = Target {
            tls: (url.scheme_str() != Some("http")).then_some(tls),
            url,
            server_name: Some(LOCALHOST),
            // A forwarded port carries no pings while the reader of a snapshot pauses.
            ping_interval: None,
            max_response_bytes: MAX_MESSAGE_BYTES,
        };
        Ok(Self { target: Arc::new(target), idle: Arc::default() })
    }

    /// Creates a client that authenticates with a control plane's etcd peer certificate. An external etcd has none, so
    /// the API server's client certificate is used then.
    ///
    /// # Errors
    /// Fails if the URL is malformed, or a Secret is missing or malformed.
    pub(crate) fn from_secrets(url: &str, secrets: &Secrets) -> Result<Self, EtcdError> {
        let value = |kind, key: &str| {
            let value = secrets.get(&kind).and_then(|secret| secret.data.as_ref()?.get(key));
            value.map(|value| value.0.as_slice()).ok_or(EtcdError::Config("etcd CA or peer Secret"))
        };
        let leaf =
            if secrets.contains_key(&SecretKind::EtcdPeer) { SecretKind::EtcdPeer } else { SecretKind::EtcdClient };
        let certificate = value(leaf, "tls.crt")?;
        let key = value(leaf, "tls.key")?;
        Self::new(url, EtcdCredentials { ca: value(SecretKind::EtcdCa, "tls.crt")?, certificate, key })
    }

    /// Also accepts a certificate for the URL's host, as an external etcd has.
    pub(crate) fn verifying_host(mut self) -> Self {
        Arc::make_mut(&mut self.target).server_name = None;
        self
    }

    /// Starts a snapshot of the database.
    ///
    /// # Errors
    /// Fails if the member is not part of a quorum.
    pub async fn snapshot(&self) -> Result<Snapshot, EtcdError> {
        // A snapshot is local to the member. A linearizable read first makes it apply all acknowledged writes.
        self.members().await?;
        let revision = self.status().await?.header.revision;
        let start = async {
            let connection = self.connection().await?;
            connection.stream(iter([SnapshotRequest {}]), Leader::Optional).await.map_err(failed)
        };
        let responses = timeout(STREAM_TIMEOUT, start).await.map_err(unreachable)??;
        let chunks = try_unfold(responses, |mut responses| async move {
            let response = timeout(STREAM_TIMEOUT, responses.message()).await.map_err(unreachable)?.map_err(failed)?;
            Ok(response.map(|response| (response.blob, responses)))
        });
        Ok(Snapshot { revision, chunks: chunks.boxed() })
    }

    /// Returns the linearizable member list. Fails on a learner and without a quorum.
    pub async fn members(&self) -> Result<Vec<ListedMember>, EtcdError> {
        let list = self.call(MemberListRequest { linearizable: true }, REQUEST_TIMEOUT).await?;
        let members = list.members.into_iter().map(|member| ListedMember {
            id: member.id,
            name: member.name,
            peer_urls: member.peer_urls,
            is_learner: member.is_learner,
        });
        Ok(members.collect())
    }

    /// Returns the member's status. This works on learners and without a quorum.
    pub async fn status(&self) -> Result<MemberStatus, EtcdError> {
        let status = self.call(StatusRequest {}, REQUEST_TIMEOUT).await?;
        Ok(MemberStatus {
            leader: status.leader,
            db_size: status.db_size.unsigned_abs(),
            db_size_in_use: status.db_size_in_use.unsigned_abs(),
            errors: status.errors,
            header: Header { revision: status.header.revision.unsigned_abs() },
        })
    }

    /// Returns whether etcd holds the data of the substitute `allot apiserver`, which kube-apiserver cannot read.
    pub async fn has_substitute_data(&self) -> Result<bool, EtcdError> {
        Ok(self.call(RangeRequest::count(SUBSTITUTE_KEY.into()), REQUEST_TIMEOUT).await?.count > 0)
    }

    /// Returns the keys that start with `directory` and a slash.
    pub(crate) async fn list_keys(&self, directory: &str) -> Result<Vec<String>, EtcdError> {
        let target = Target { max_response_bytes: MAX_PAGE_BYTES, ..Target::clone(&self.target) };
        let client = Self { target: Arc::new(target), idle: Arc::default() };
        // The digit 0 follows the slash in ASCII.
        let range_end = format!("{directory}0").into();
        let mut request =
            RangeRequest { range_end, limit: PAGE_KEYS, ..RangeRequest::get(format!("{directory}/").into()) };

        let mut keys = Vec::new();
        loop {
            let page = client.call(request.clone(), REQUEST_TIMEOUT).await?;
            keys.extend(page.kvs.iter().map(|kv| String::from_utf8_lossy(&kv.key).into_owned()));
            match page.kvs.last() {
                Some(last) if page.more => request.key = [&last.key[..], &[0]].concat().into(),
                _ => return Ok(keys),
            }
        }
    }

    pub(crate) async fn delete_key(&self, key: &str) -> Result<(), EtcdError> {
        let deletion = RequestOp::delete(key.to_owned().into());
        self.call(TxnRequest::new(Vec::new(), vec![deletion]), REQUEST_TIMEOUT).await.map(drop)
    }

    /// Applies a membership step. This client must be connected to the leader.
    pub async fn apply(&self, step: MembershipStep, peer_url: impl Fn(u32) -> String) -> Result<(), EtcdError> {
        match step {
            MembershipStep::Done | MembershipStep::WaitFor(_) => Ok(()),
            MembershipStep::AddLearner(ordinal) => {
                let request = MemberAddRequest { peer_urls: vec![peer_url(ordinal)], is_learner: true };
                self.call(request, REQUEST_TIMEOUT).await
            }
            MembershipStep::Promote(member) => self.call(MemberPromoteRequest { id: member.id }, REQUEST_TIMEOUT).await,
            MembershipStep::Remove(member) => self.call(MemberRemoveRequest { id: member.id }, REQUEST_TIMEOUT).await,
            MembershipStep::MoveLeaderTo(member) => {
                self.call(MoveLeaderRequest { target_id: member.id }, REQUEST_TIMEOUT).await
            }
        }
    }

    /// Returns whether the member is at 95 % of `quota` or the NOSPACE alarm is raised.
    ///
    /// Etcd neither shrinks its file nor clears the alarm by itself. This function does both once the live data fits.
    pub async fn check_quota(&self, status: &MemberStatus, quota: u64) -> Result<bool, EtcdError> {
        if is_near_quota(status.db_size, quota) {
            // Defragmentation blocks the member, so it must free at least a tenth of the quota.
            if !is_near_quota(status.db_size_in_use.saturating_add(quota / 10), quota) {
                self.call(DefragmentRequest {}, DEFRAGMENT_TIMEOUT).await?;
            }
            return Ok(true);
        }
        // Listing alarms writes to the Raft log, so skip it unless the status shows a problem.
        if status.errors.is_empty() {
            return Ok(false);
        }
        let mut alarms = self.call(AlarmRequest::default(), REQUEST_TIMEOUT).await?.alarms;
        alarms.retain(AlarmMember::is_no_space);
        // Etcd raises the alarm for a write that would not fit, which can happen below 95 %.
        if status.db_size.saturating_add(MAX_WRITE_BYTES) < quota {
            for alarm in &alarms {
                self.call(AlarmRequest::deactivate(alarm), REQUEST_TIMEOUT).await?;
            }
        }
        Ok(!alarms.is_empty())
    }

    async fn call<R: Unary>(&self, request: R, limit: Duration) -> Result<R::Response, EtcdError> {
        let call = async {
            let connection = self.connection().await?;
            let response = connection.call(request, Leader::Optional).await.map_err(failed)?;
            *self.idle.lock().await = Some(connection);
            Ok(response)
        };
        timeout(limit, call).await.map_err(unreachable)?
    }

    async fn connection(&self) -> Result<Connection, EtcdError> {
        let idle = self.idle.lock().await.take();
        match idle.filter(|connection| !connection.is_closed()) {
            Some(connection) => Ok(connection),
            None => self.connect().await.map_err(unreachable),
        }
    }

    async fn connect(&self) -> Result<Connection, ConnectError> {
        let open = |server_name| Connection::open(Target { server_name, ..Target::clone(&self.target) });
        match open(self.target.server_name).await {
            Err(error @ ConnectError::Tls(_)) if self.target.server_name.is_none() => {
                open(Some(LOCALHOST)).await.or(Err(error))
            }
            result => result,
        }
    }
}

pub(crate) fn unreachable(error: impl std::error::Error + 'static) -> EtcdError {
    EtcdError::Unreachable(error_chain(&error))
}

/// Only a status that reports a broken connection has a source.
fn failed(status: Status) -> EtcdError {
    match std::error::Error::source(&status) {
        Some(cause) => EtcdError::Unreachable(error_chain(cause)),
        None => EtcdError::Refused(status.message().to_owned()),
    }
}

/// Decodes a 64-bit integer, which protobuf's JSON mapping writes as a string.
fn number<'de, D: Deserializer<'de>>(deserializer: D) -> Result<u64, D::Error> {
    String::deserialize(deserializer)?.parse().map_err(serde::de::Error::custom)
}
