//! The parts of etcd's v3 API that the store uses. Names and tags follow `etcdserverpb/rpc.proto` and `mvccpb/kv.proto`.
//!
//! The members of a `oneof` are declared as optional fields, which have the same encoding.

use bytes::Bytes;
use prost::Message;

/// A request that has a single response.
pub(super) trait Unary: Message + Send + Sync + 'static {
    const PATH: &'static str;
    type Response: Message + Default + Send + Sync + 'static;
}

macro_rules! unary {
    ($($path:literal: $request:ty => $response:ty,)*) => {$(
        impl Unary for $request {
            const PATH: &'static str = $path;
            type Response = $response;
        }
    )*};
}

unary! {
    "/etcdserverpb.KV/Range": RangeRequest => RangeResponse,
    "/etcdserverpb.KV/Txn": TxnRequest => TxnResponse,
    "/etcdserverpb.KV/Compact": CompactionRequest => (),
    "/etcdserverpb.Lease/LeaseGrant": LeaseGrantRequest => LeaseResponse,
    "/etcdserverpb.Lease/LeaseRevoke": LeaseRevokeRequest => (),
    // This method streams, but etcd responds once to a stream of one request.
    "/etcdserverpb.Lease/LeaseKeepAlive": LeaseKeepAliveRequest => LeaseResponse,
    "/etcdserverpb.Maintenance/Status": StatusRequest => StatusResponse,
}

pub(super) const WATCH_PATH: &str = "/etcdserverpb.Watch/Watch";

#[derive(Clone, Copy, Message)]
pub(super) struct ResponseHeader {
    #[prost(int64, tag = "3")]
    pub(super) revision: i64,
}

#[derive(Clone, Message)]
pub(super) struct KeyValue {
    #[prost(bytes = "bytes", tag = "1")]
    pub(super) key: Bytes,
    #[prost(int64, tag = "2")]
    pub(super) create_revision: i64,
    #[prost(int64, tag = "3")]
    pub(super) mod_revision: i64,
    #[prost(bytes = "bytes", tag = "5")]
    pub(super) value: Bytes,
    #[prost(int64, tag = "6")]
    pub(super) lease: i64,
}

#[derive(Clone, Message)]
pub(super) struct RangeRequest {
    #[prost(bytes = "bytes", tag = "1")]
    pub(super) key: Bytes,
    #[prost(bytes = "bytes", tag = "2")]
    pub(super) range_end: Bytes,
    #[prost(int64, tag = "3")]
    pub(super) limit: i64,
    #[prost(int64, tag = "4")]
    pub(super) revision: i64,
    #[prost(bool, tag = "9")]
    pub(super) count_only: bool,
}

impl RangeRequest {
    pub(super) fn get(key: Bytes) -> Self {
        RangeRequest { key, ..RangeRequest::default() }
    }

    pub(super) fn count(key: Bytes) -> Self {
        RangeRequest { key, count_only: true, ..RangeRequest::default() }
    }
}

#[derive(Clone, Message)]
pub(super) struct RangeResponse {
    #[prost(message, required, tag = "1")]
    pub(super) header: ResponseHeader,
    #[prost(message, repeated, tag = "2")]
    pub(super) kvs: Vec<KeyValue>,
    #[prost(bool, tag = "3")]
    pub(super) more: bool,
    #[prost(int64, tag = "4")]
    pub(super) count: i64,
}

#[derive(Clone, Message)]
pub(super) struct PutRequest {
    #[prost(bytes = "bytes", tag = "1")]
    key: Bytes,
    #[prost(bytes = "bytes", tag = "2")]
    value: Bytes,
    #[prost(int64, tag = "3")]
    lease: i64,
}

#[derive(Clone, Message)]
pub(super) struct DeleteRangeRequest {
    #[prost(bytes = "bytes", tag = "1")]
    key: Bytes,
    #[prost(bytes = "bytes", tag = "2")]
    range_end: Bytes,
}

#[derive(Clone, Message)]
pub(super) struct RequestOp {
    #[prost(message, optional, tag = "1")]
    range: Option<RangeRequest>,
    #[prost(message, optional, tag = "2")]
    put: Option<PutRequest>,
    #[prost(message, optional, tag = "3")]
    delete_range: Option<DeleteRangeRequest>,
}

impl RequestOp {
    pub(super) fn count(key: Bytes) -> Self {
        RequestOp { range: Some(RangeRequest::count(key)), ..RequestOp::default() }
    }

    pub(super) fn put(key: Bytes, value: impl Into<Bytes>) -> Self {
        RequestOp::put_leased(key, value, 0)
    }

    pub(super) fn put_leased(key: Bytes, value: impl Into<Bytes>, lease: i64) -> Self {
        RequestOp { put: Some(PutRequest { key, value: value.into(), lease }), ..RequestOp::default() }
    }

    pub(super) fn delete(key: Bytes) -> Self {
        RequestOp::delete_range(key, Bytes::new())
    }

    pub(super) fn delete_range(key: Bytes, range_end: Bytes) -> Self {
        RequestOp { delete_range: Some(DeleteRangeRequest { key, range_end }), ..RequestOp::default() }
    }
}

#[derive(Clone, Message)]
pub(super) struct ResponseOp {
    #[prost(message, optional, tag = "1")]
    pub(super) range: Option<RangeResponse>,
}

#[derive(Clone, Message)]
pub(super) struct Compare {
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

    pub(super) fn modified_at(key: Bytes, revision: i64) -> Self {
        Compare { target: Self::TARGET_MOD, key, mod_revision: Some(revision), ..Compare::default() }
    }

    pub(super) fn absent(key: Bytes) -> Self {
        Compare::modified_at(key, 0)
    }

    pub(super) fn exists(key: Bytes) -> Self {
        Compare { result: Self::RESULT_GREATER, ..Compare::absent(key) }
    }

    pub(super) fn has_value(key: Bytes, value: Bytes) -> Self {
        Compare { target: Self::TARGET_VALUE, key, value: Some(value), ..Compare::default() }
    }
}

#[derive(Clone, Message)]
pub(super) struct TxnRequest {
    #[prost(message, repeated, tag = "1")]
    pub(super) compare: Vec<Compare>,
    #[prost(message, repeated, tag = "2")]
    pub(super) success: Vec<RequestOp>,
    #[prost(message, repeated, tag = "3")]
    pub(super) failure: Vec<RequestOp>,
}

impl TxnRequest {
    pub(super) fn new(compare: Vec<Compare>, success: Vec<RequestOp>) -> Self {
        TxnRequest { compare, success, failure: Vec::new() }
    }
}

#[derive(Clone, Message)]
pub(super) struct TxnResponse {
    #[prost(message, required, tag = "1")]
    pub(super) header: ResponseHeader,
    #[prost(bool, tag = "2")]
    pub(super) succeeded: bool,
    #[prost(message, repeated, tag = "3")]
    pub(super) responses: Vec<ResponseOp>,
}

#[derive(Clone, Message)]
pub(super) struct CompactionRequest {
    #[prost(int64, tag = "1")]
    pub(super) revision: i64,
}

#[derive(Clone, Message)]
pub(super) struct WatchRequest {
    #[prost(message, optional, tag = "1")]
    pub(super) create: Option<WatchCreateRequest>,
    #[prost(message, optional, tag = "3")]
    pub(super) progress: Option<WatchProgressRequest>,
}

#[derive(Clone, Message)]
pub(super) struct WatchCreateRequest {
    #[prost(bytes = "bytes", tag = "1")]
    pub(super) key: Bytes,
    #[prost(bytes = "bytes", tag = "2")]
    pub(super) range_end: Bytes,
    #[prost(int64, tag = "3")]
    pub(super) start_revision: i64,
}

#[derive(Clone, Message)]
pub(super) struct WatchProgressRequest {}

#[derive(Clone, Message)]
pub(super) struct WatchResponse {
    #[prost(message, required, tag = "1")]
    pub(super) header: ResponseHeader,
    #[prost(bool, tag = "3")]
    pub(super) created: bool,
    #[prost(bool, tag = "4")]
    pub(super) canceled: bool,
    #[prost(int64, tag = "5")]
    pub(super) compact_revision: i64,
    #[prost(string, tag = "6")]
    pub(super) cancel_reason: String,
    #[prost(message, repeated, tag = "11")]
    pub(super) events: Vec<WatchEvent>,
}

#[derive(Clone, Message)]
pub(super) struct WatchEvent {
    /// An enum in etcd, where `PUT` is 0 and `DELETE` is 1.
    #[prost(bool, tag = "1")]
    pub(super) deleted: bool,
    #[prost(message, required, tag = "2")]
    pub(super) kv: KeyValue,
}

#[derive(Clone, Message)]
pub(super) struct LeaseGrantRequest {
    #[prost(int64, tag = "1")]
    pub(super) ttl: i64,
}

#[derive(Clone, Message)]
pub(super) struct LeaseRevokeRequest {
    #[prost(int64, tag = "1")]
    pub(super) id: i64,
}

#[derive(Clone, Message)]
pub(super) struct LeaseKeepAliveRequest {
    #[prost(int64, tag = "1")]
    pub(super) id: i64,
}

/// The response to granting or renewing a lease.
#[derive(Clone, Message)]
pub(super) struct LeaseResponse {
    #[prost(int64, tag = "2")]
    pub(super) id: i64,
    /// Zero if the lease has expired.
    #[prost(int64, tag = "3")]
    pub(super) ttl: i64,
}

#[derive(Clone, Message)]
pub(super) struct StatusRequest {}

#[derive(Clone, Message)]
pub(super) struct StatusResponse {
    #[prost(string, tag = "2")]
    pub(super) version: String,
    /// Includes the active alarms.
    #[prost(string, repeated, tag = "8")]
    pub(super) errors: Vec<String>,
}
