//! Encodings of the domain types. The order of fields and variants is the format: add a variant at the end, and mark a new field
//! with [`Since`](super::Since).

#![expect(
    missing_docs,
    missing_debug_implementations,
    reason = "an encoding only mirrors its domain type, which has both"
)]

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::{As, shape_of};
use crate::cluster::placement;
use crate::model;
use crate::model::ids::{
    AppId, ChannelId, ChannelNumber, GroupId, NodeId, Position, PrincipalId, RoleId, ShardId, Ts,
    UserGroupId, UserId, UserNumber,
};

#[derive(Serialize, Deserialize)]
#[serde(remote = "model::ChannelInfo")]
pub struct ChannelInfo {
    app: AppId,
    group: GroupId,
    channel: ChannelId,
    number: ChannelNumber,
    shard: ShardId,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "model::device::Device")]
pub struct Device {
    provider: String,
    token: model::device::PushToken,
    keys: Option<model::device::PushKeys>,
    language: String,
    hide_previews: bool,
    #[serde(with = "super::Since::<5>")]
    thread_badge: bool,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "model::EntryKind")]
pub enum EntryKind {
    Message,
    Modify,
    Recall,
    Delete,
    Expand,
    Quoted,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "model::Hole")]
pub enum Hole {
    None,
    Recalled,
    Deleted,
    Targeted,
    Retention,
    NoPermission,
}

#[doc(hidden)]
#[derive(Serialize, Deserialize)]
#[serde(remote = "model::ReportReason")]
pub enum ReportReason {
    Other,
    Spam,
    Harassment,
    Sexual,
    Violence,
    Illegal,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "model::Permissions")]
pub struct Permissions(u32);

#[derive(Serialize, Deserialize)]
#[serde(remote = "model::GroupLimits")]
pub struct GroupLimits {
    body_bytes: Option<u32>,
    expansion_keys: Option<u32>,
    expansion_value_bytes: Option<u32>,
    targets: Option<u32>,
    mentions: Option<u32>,
    channels: Option<u32>,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "model::ReportedVersion")]
pub struct ReportedVersion {
    reported_ms: u64,
    body: Bytes,
    truncated: bool,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "model::Retention")]
pub struct Retention {
    max_age_ms: Option<u64>,
    max_entries: Option<u64>,
    max_bytes: Option<u64>,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "model::FenceKind")]
pub enum FenceKind {
    Kick,
    Left,
    Mute,
    Rights,
    Access,
    Channel(ChannelNumber),
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "model::Fence")]
pub struct Fence {
    version: u64,
    number: UserNumber,
    #[serde(with = "FenceKind")]
    kind: model::FenceKind,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "model::AccessChange")]
pub enum AccessChange {
    SetList {
        channel: ChannelId,
        private: bool,
        roles: Vec<RoleId>,
        user_groups: Vec<UserGroupId>,
    },
    LetIn {
        channel: ChannelId,
        members: Vec<(UserId, UserNumber)>,
    },
    PutOut {
        channel: ChannelId,
        user: UserId,
        number: UserNumber,
    },
    PutUserGroup {
        user_group: UserGroupId,
    },
    RemoveUserGroup {
        user_group: UserGroupId,
    },
    Fill {
        user_group: UserGroupId,
        members: Vec<(UserId, UserNumber)>,
    },
    TakeOut {
        user_group: UserGroupId,
        user: UserId,
        number: UserNumber,
    },
    DeleteChannel {
        channel: ChannelId,
        number: ChannelNumber,
    },
    SetDefault {
        channel: Option<ChannelId>,
    },
    SetClosed {
        closed: bool,
    },
    DeleteGroup {
        since: u64,
    },
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "model::MemberPrincipal")]
pub struct MemberPrincipal<N> {
    name: N,
    badge: PrincipalId,
    since: u64,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "model::GrantClaims")]
pub struct GrantClaims {
    app: AppId,
    group: GroupId,
    user: UserId,
    number: UserNumber,
    version: u64,
    since: u64,
    issued_ms: u64,
    muted_until: u64,
    fenced: u64,
    #[serde(with = "Permissions")]
    permissions: model::Permissions,
    #[serde(with = "As::<Vec<MemberPrincipal<RoleId>>>")]
    roles: Vec<model::MemberPrincipal<RoleId>>,
    #[serde(with = "As::<Vec<MemberPrincipal<UserGroupId>>>")]
    user_groups: Vec<model::MemberPrincipal<UserGroupId>>,
    #[serde(with = "As::<Option<GroupLimits>>")]
    limits: Option<model::GroupLimits>,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "model::MentionFlags")]
pub struct MentionFlags {
    all: bool,
    role: bool,
    user_group: bool,
    user: bool,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "model::Mention")]
pub struct Mention {
    channel: ChannelId,
    number: ChannelNumber,
    position: Position,
    ts: Ts,
    sender: UserId,
    sender_number: UserNumber,
    #[serde(with = "MentionFlags")]
    how: model::MentionFlags,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "model::ApiKey")]
pub struct ApiKey {
    kid: String,
    digest: [u8; 32],
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "model::TokenAlgorithm")]
pub enum TokenAlgorithm {
    Hs256,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "model::AppKey")]
pub struct AppKey {
    kid: String,
    #[serde(with = "TokenAlgorithm")]
    algorithm: model::TokenAlgorithm,
    material: Bytes,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "placement::Plane")]
pub enum Plane {
    Meta,
    Management,
    Message,
    Session,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "placement::NodeInfo")]
pub struct NodeInfo {
    id: NodeId,
    address: String,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "placement::ShardInfo")]
pub struct ShardInfo {
    id: ShardId,
    #[serde(with = "Plane")]
    plane: placement::Plane,
    voters: Vec<NodeId>,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "placement::ClusterMap")]
pub struct ClusterMap {
    version: u64,
    #[serde(with = "As::<Vec<NodeInfo>>")]
    nodes: Vec<placement::NodeInfo>,
    #[serde(with = "As::<Vec<ShardInfo>>")]
    shards: Vec<placement::ShardInfo>,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "model::DeliveryMode")]
pub enum DeliveryMode {
    Auto,
    Complete,
    Direct,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "model::DeliveryPolicy")]
pub struct DeliveryPolicy {
    #[serde(with = "DeliveryMode")]
    mode: model::DeliveryMode,
    max_rate: u32,
}

shape_of! {
    Device => model::device::Device;
    DeliveryMode => model::DeliveryMode;
    ChannelInfo => model::ChannelInfo;
    EntryKind => model::EntryKind;
    Hole => model::Hole;
    ReportReason => model::ReportReason;
    ReportedVersion => model::ReportedVersion;
    Permissions => model::Permissions;
    GroupLimits => model::GroupLimits;
    Retention => model::Retention;
    FenceKind => model::FenceKind;
    Fence => model::Fence;
    AccessChange => model::AccessChange;
    MemberPrincipal<N> => model::MemberPrincipal<N>;
    GrantClaims => model::GrantClaims;
    MentionFlags => model::MentionFlags;
    Mention => model::Mention;
    ApiKey => model::ApiKey;
    TokenAlgorithm => model::TokenAlgorithm;
    AppKey => model::AppKey;
    Plane => placement::Plane;
    NodeInfo => placement::NodeInfo;
    ShardInfo => placement::ShardInfo;
    ClusterMap => placement::ClusterMap;
}
