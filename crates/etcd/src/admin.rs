//! The messages for membership, alarms and snapshots. Names and tags follow `etcdserverpb/rpc.proto`.

use prost::Message;

use crate::proto::{Streamed, Unary, methods};

methods! { Unary:
    "/etcdserverpb.Cluster/MemberList": MemberListRequest => MemberListResponse,
    "/etcdserverpb.Cluster/MemberAdd": MemberAddRequest => (),
    "/etcdserverpb.Cluster/MemberPromote": MemberPromoteRequest => (),
    "/etcdserverpb.Cluster/MemberRemove": MemberRemoveRequest => (),
    "/etcdserverpb.Maintenance/MoveLeader": MoveLeaderRequest => (),
    "/etcdserverpb.Maintenance/Defragment": DefragmentRequest => (),
    "/etcdserverpb.Maintenance/Alarm": AlarmRequest => AlarmResponse,
}

methods! { Streamed:
    "/etcdserverpb.Maintenance/Snapshot": SnapshotRequest => SnapshotResponse,
}

#[derive(Clone, Message)]
pub struct MemberListRequest {
    #[prost(bool, tag = "1")]
    pub linearizable: bool,
}

#[derive(Clone, Message)]
pub struct MemberListResponse {
    #[prost(message, repeated, tag = "2")]
    pub members: Vec<Member>,
}

#[derive(Clone, Message)]
pub struct Member {
    #[prost(uint64, tag = "1")]
    pub id: u64,
    #[prost(string, tag = "2")]
    pub name: String,
    #[prost(string, repeated, tag = "3")]
    pub peer_urls: Vec<String>,
    #[prost(bool, tag = "5")]
    pub is_learner: bool,
}

#[derive(Clone, Message)]
pub struct MemberAddRequest {
    #[prost(string, repeated, tag = "1")]
    pub peer_urls: Vec<String>,
    #[prost(bool, tag = "2")]
    pub is_learner: bool,
}

#[derive(Clone, Message)]
pub struct MemberPromoteRequest {
    #[prost(uint64, tag = "1")]
    pub id: u64,
}

#[derive(Clone, Message)]
pub struct MemberRemoveRequest {
    #[prost(uint64, tag = "1")]
    pub id: u64,
}

#[derive(Clone, Message)]
pub struct MoveLeaderRequest {
    #[prost(uint64, tag = "1")]
    pub target_id: u64,
}

#[derive(Clone, Message)]
pub struct DefragmentRequest {}

/// The default request lists the active alarms.
#[derive(Clone, Message)]
pub struct AlarmRequest {
    #[prost(int32, tag = "1")]
    action: i32,
    #[prost(uint64, tag = "2")]
    member_id: u64,
    #[prost(int32, tag = "3")]
    alarm: i32,
}

impl AlarmRequest {
    const ACTION_DEACTIVATE: i32 = 2;

    pub fn deactivate(raised: &AlarmMember) -> Self {
        AlarmRequest { action: Self::ACTION_DEACTIVATE, member_id: raised.member_id, alarm: raised.alarm }
    }
}

#[derive(Clone, Message)]
pub struct AlarmResponse {
    #[prost(message, repeated, tag = "2")]
    pub alarms: Vec<AlarmMember>,
}

#[derive(Clone, Message)]
pub struct AlarmMember {
    #[prost(uint64, tag = "1")]
    pub member_id: u64,
    #[prost(int32, tag = "2")]
    alarm: i32,
}

impl AlarmMember {
    const NOSPACE: i32 = 1;

    pub fn is_no_space(&self) -> bool {
        self.alarm == Self::NOSPACE
    }
}

#[derive(Clone, Message)]
pub struct SnapshotRequest {}

#[derive(Clone, Message)]
pub struct SnapshotResponse {
    #[prost(bytes = "vec", tag = "3")]
    pub blob: Vec<u8>,
}
