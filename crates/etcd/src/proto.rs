//! The parts of etcd's v3 API that the store uses. Names and tags follow `etcdserverpb/rpc.proto` and `mvccpb/kv.proto`.
//!
//! The members of a `oneof` are declared as optional fields, which have the same encoding.

use bytes::Bytes;
use prost::Message;

/// A request that has a single response.
pub trait Unary: Message + Send + Sync + 'static {
    const PATH: &'static str;
    type Response: Message + Default + Send + Sync + 'static;
}

/// A request that starts or continues a stream of responses.
pub trait Streamed: Message + 'static {
    const PATH: &'static str;
    type Response: Message + Default;
}

macro_rules! methods {
    ($kind:ident: $($path:literal: $request:ty => $response:ty,)*) => {$(
        impl $kind for $request {
            const PATH: &'static str = $path;
            type Response = $response;
        }
    )*};
}
pub(crate) use methods;

methods! { Unary:
    "/etcdserverpb.KV/Range": RangeRequest => RangeResponse,
    "/etcdserverpb.KV/Txn": TxnRequest => TxnResponse,
    "/etcdserverpb.KV/Compact": CompactionRequest => (),
    "/etcdserverpb.Lease/LeaseGrant": LeaseGrantRequest => LeaseResponse,
    "/etcdserverpb.Lease/LeaseRevoke": LeaseRevokeRequest => (),
    // This method streams, but etcd responds once to a stream of one request.
    "/etcdserverpb.Lease/LeaseKeepAlive": LeaseKeepAliveRequest => LeaseResponse,
    "/etcdserverpb.Maintenance/Status": StatusRequest => StatusResponse,
}

methods! { Streamed:
    "/etcdserverpb.Watch/Watch": WatchRequest => WatchResponse,
}

#[derive(Clone, Copy, Message)]
pub struct ResponseHeader {
    #[prost(uint64, tag = "2")]
    pub member_id: u64,
    #[prost(int64, tag = "3")]
    pub revision: i64,
}

#[derive(Clone, Message)]
pub struct KeyValue {
    #[prost(bytes = "bytes", tag = "1")]
    pub key: Bytes,
    #[prost(int64, tag = "2")]
    pub create_revision: i64,
    #[prost(int64, tag = "3")]
    pub mod_revision: i64,
    #[prost(bytes = "bytes", tag = "5")]
    pub value: Bytes,
    #[prost(int64, tag = "6")]
    pub lease: i64,
}

#[derive(Clone, Message)]
pub struct RangeRequest {
    #[prost(bytes = "bytes", tag = "1")]
    pub key: Bytes,
    #[prost(bytes = "bytes", tag = "2")]
    pub range_end: Bytes,
    #[prost(int64, tag = "3")]
    pub limit: i64,
    #[prost(int64, tag = "4")]
    pub revision: i64,
    #[prost(bool, tag = "9")]
    pub count_only: bool,
}

impl RangeRequest {
    pub fn get(key: Bytes) -> Self {
        RangeRequest { key, ..RangeRequest::default() }
    }

    pub fn count(key: Bytes) -> Self {
        RangeRequest { key, count_only: true, ..RangeRequest::default() }
    }
}

#[derive(Clone, Message)]
pub struct RangeResponse {
    #[prost(message, required, tag = "1")]
    pub header: ResponseHeader,
    #[prost(message, repeated, tag = "2")]
    pub kvs: Vec<KeyValue>,
    #[prost(bool, tag = "3")]
    pub more: bool,
    #[prost(int64, tag = "4")]
    pub count: i64,
}

#[derive(Clone, Message)]
pub struct PutRequest {
    #[prost(bytes = "bytes", tag = "1")]
    key: Bytes,
    #[prost(bytes = "bytes", tag = "2")]
    value: Bytes,
    #[prost(int64, tag = "3")]
    lease: i64,
}

#[derive(Clone, Message)]
pub struct DeleteRangeRequest {
    #[prost(bytes = "bytes", tag = "1")]
    key: Bytes,
    #[prost(bytes = "bytes", tag = "2")]
    range_end: Bytes,
}

#[derive(Clone, Message)]
pub struct RequestOp {
    #[prost(message, optional, tag = "1")]
    range: Option<RangeRequest>,
    #[prost(message, optional, tag = "2")]
    put: Option<PutRequest>,
    #[prost(message, optional, tag = "3")]
    delete_range: Option<DeleteRangeRequest>,
}

impl RequestOp {
    pub fn count(key: Bytes) -> Self {
        RequestOp { range: Some(RangeRequest::count(key)), ..RequestOp::default() }
    }

    pub fn put(key: Bytes, value: impl Into<Bytes>) -> Self {
        RequestOp::put_leased(key, value, 0)
    }

    pub fn put_leased(key: Bytes, value: impl Into<Bytes>, lease: i64) -> Self {
        RequestOp { put: Some(PutRequest { key, value: value.into(), lease }), ..RequestOp::default() }
    }

    pub fn delete(key: Bytes) -> Self {
        RequestOp::delete_range(key, Bytes::new())
    }

    pub fn delete_range(key: Bytes, range_end: Bytes) -> Self {
        RequestOp { delete_range: Some(DeleteRangeRequest { key, range_end }), ..RequestOp::default() }
    }
}

#[derive(Clone, Message)]
pub struct ResponseOp {
    #[prost(message, optional, tag = "1")]
    pub range: Option<RangeResponse>,
}

#[derive(Clone, Message)]
pub struct Compare {
    #[prost(int32, tag = "1")]
    result: i32,
    #[prost(int32, tag = "2")]
    target: i32,
    #[prost(bytes = "bytes", tag = "3")]
    key: Bytes,
    #[prost(int64, optional, tag = "6")]
    mod_revision: Option<i64>,
    #[prost(bytes = "bytes", optional, tag = "7")]
    value: Option<Bytes>,
}

impl Compare {
    const RESULT_GREATER: i32 = 1;
    const TARGET_MOD: i32 = 2;
    const TARGET_VALUE: i32 = 3;

    pub fn modified_at(key: Bytes, revision: i64) -> Self {
        Compare { target: Self::TARGET_MOD, key, mod_revision: Some(revision), ..Compare::default() }
    }

    pub fn absent(key: Bytes) -> Self {
        Compare::modified_at(key, 0)
    }

    pub fn exists(key: Bytes) -> Self {
        Compare { result: Self::RESULT_GREATER, ..Compare::absent(key) }
    }

    pub fn has_value(key: Bytes, value: Bytes) -> Self {
        Compare { target: Self::TARGET_VALUE, key, value: Some(value), ..Compare::default() }
    }
}

#[derive(Clone, Message)]
pub struct TxnRequest {
    #[prost(message, repeated, tag = "1")]
    pub compare: Vec<Compare>,
    #[prost(message, repeated, tag = "2")]
    pub success: Vec<RequestOp>,
    #[prost(message, repeated, tag = "3")]
    pub failure: Vec<RequestOp>,
}

impl TxnRequest {
    pub fn new(compare: Vec<Compare>, success: Vec<RequestOp>) -> Self {
        TxnRequest { compare, success, failure: Vec::new() }
    }
}

#[derive(Clone, Message)]
pub struct TxnResponse {
    #[prost(message, required, tag = "1")]
    pub header: ResponseHeader,
    #[prost(bool, tag = "2")]
    pub succeeded: bool,
    #[prost(message, repeated, tag = "3")]
    pub responses: Vec<ResponseOp>,
}

#[derive(Clone, Message)]
pub struct CompactionRequest {
    #[prost(int64, tag = "1")]
    pub revision: i64,
    /// Whether the member responds only once it has removed the history from its database.
    #[prost(bool, tag = "2")]
    pub physical: bool,
}

impl CompactionRequest {
    pub fn up_to(revision: i64) -> Self {
        CompactionRequest { revision, physical: false }
    }
}

#[derive(Clone, Message)]
pub struct WatchRequest {
    #[prost(message, optional, tag = "1")]
    pub create: Option<WatchCreateRequest>,
    #[prost(message, optional, tag = "3")]
    pub progress: Option<WatchProgressRequest>,
}

#[derive(Clone, Message)]
pub struct WatchCreateRequest {
    #[prost(bytes = "bytes", tag = "1")]
    pub key: Bytes,
    #[prost(bytes = "bytes", tag = "2")]
    pub range_end: Bytes,
    #[prost(int64, tag = "3")]
    pub start_revision: i64,
}

#[derive(Clone, Message)]
pub struct WatchProgressRequest {}

#[derive(Clone, Message)]
pub struct WatchResponse {
    #[prost(message, required, tag = "1")]
    pub header: ResponseHeader,
    #[prost(bool, tag = "3")]
    pub created: bool,
    #[prost(bool, tag = "4")]
    pub canceled: bool,
    #[prost(int64, tag = "5")]
    pub compact_revision: i64,
    #[prost(string, tag = "6")]
    pub cancel_reason: String,
    #[prost(message, repeated, tag = "11")]
    pub events: Vec<WatchEvent>,
}

#[derive(Clone, Message)]
pub struct WatchEvent {
    /// An enum in etcd, where `PUT` is 0 and `DELETE` is 1.
    #[prost(bool, tag = "1")]
    pub deleted: bool,
    #[prost(message, required, tag = "2")]
    pub kv: KeyValue,
}

#[derive(Clone, Message)]
pub struct LeaseGrantRequest {
    #[prost(int64, tag = "1")]
    pub ttl: i64,
}

#[derive(Clone, Message)]
pub struct LeaseRevokeRequest {
    #[prost(int64, tag = "1")]
    pub id: i64,
}

#[derive(Clone, Message)]
pub struct LeaseKeepAliveRequest {
    #[prost(int64, tag = "1")]
    pub id: i64,
}

/// The response to granting or renewing a lease.
#[derive(Clone, Message)]
pub struct LeaseResponse {
    #[prost(int64, tag = "2")]
    pub id: i64,
    /// Zero if the lease has expired.
    #[prost(int64, tag = "3")]
    pub ttl: i64,
}

#[derive(Clone, Message)]
pub struct StatusRequest {}

#[derive(Clone, Message)]
pub struct StatusResponse {
    #[prost(message, required, tag = "1")]
    pub header: ResponseHeader,
    #[prost(string, tag = "2")]
    pub version: String,
    #[prost(int64, tag = "3")]
    pub db_size: i64,
    #[prost(uint64, tag = "4")]
    pub leader: u64,
    /// Includes the active alarms.
    #[prost(string, repeated, tag = "8")]
    pub errors: Vec<String>,
    #[prost(int64, tag = "9")]
    pub db_size_in_use: i64,
    /// Zero before etcd 3.6, and negative without a quota.
    #[prost(int64, tag = "12")]
    pub db_size_quota: i64,
}
