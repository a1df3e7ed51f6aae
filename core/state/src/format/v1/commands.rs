//! What the first release proposes.

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use throng_protocol::encoding::{self as words, As};
use throng_protocol::ids::{
    AppId, ChannelId, ChannelNumber, ClientMessageId, Epoch, GroupId, Position, RoleId, Seq, ShardId, UserId,
    UserNumber,
};
use throng_protocol::{cluster, model, placement, shape_of};

use super::Delivery;
use crate::{command, outbox};

#[derive(Serialize, Deserialize)]
#[serde(remote = "command::Command")]
pub(crate) enum Command {
    Meta(#[serde(with = "MetaCommand")] command::MetaCommand),
    Management(#[serde(with = "ManagementCommand")] command::ManagementCommand),
    Message(#[serde(with = "MessageCommand")] command::MessageCommand),
    Session(#[serde(with = "SessionCommand")] command::SessionCommand),
    #[serde(skip)]
    Raise {
        level: u16,
    },
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "command::ClusterKey")]
pub(crate) struct ClusterKey {
    id: u32,
    secret: [u8; 32],
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "command::MetaCommand")]
pub(crate) enum MetaCommand {
    Bootstrap {
        #[serde(with = "words::ClusterMap")]
        map: placement::ClusterMap,
        #[serde(with = "ClusterKey")]
        cluster_key: command::ClusterKey,
    },
    PutApp {
        app: AppId,
        #[serde(with = "As::<Vec<words::AppKey>>")]
        keys: Vec<model::AppKey>,
    },
    LeaseNumbers {
        shard: ShardId,
        count: u32,
        request: u64,
    },
    PutMap {
        #[serde(with = "words::ClusterMap")]
        map: placement::ClusterMap,
    },
    AddApiKey {
        app: AppId,
        #[serde(with = "words::ApiKey")]
        key: model::ApiKey,
    },
    RemoveApiKey {
        app: AppId,
        kid: String,
    },
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "command::ManagementCommand")]
pub(crate) enum ManagementCommand {
    RegisterUser {
        app: AppId,
        user: UserId,
    },
    AddNumberRange {
        start: u64,
        end: u64,
    },
    CreateGroup {
        app: AppId,
        group: GroupId,
        user: UserId,
        number: UserNumber,
    },
    CreateChannel {
        app: AppId,
        group: GroupId,
        channel: ChannelId,
        by: Option<UserNumber>,
        issuer: ShardId,
        target: ShardId,
        private: bool,
        #[serde(with = "words::GroupLimits")]
        configured: model::GroupLimits,
    },
    Join {
        app: AppId,
        group: GroupId,
        user: UserId,
        number: UserNumber,
        #[serde(skip)]
        proposed_ms: u64,
    },
    Leave {
        app: AppId,
        group: GroupId,
        number: UserNumber,
        proposed_ms: u64,
    },
    OutboxAcked {
        target: ShardId,
        through: u64,
    },
    Kick {
        app: AppId,
        group: GroupId,
        user: UserId,
        number: UserNumber,
        by: Option<UserNumber>,
        since: Option<u64>,
        proposed_ms: u64,
    },
    Mute {
        app: AppId,
        group: GroupId,
        user: UserId,
        number: UserNumber,
        until_ms: u64,
        by: Option<UserNumber>,
        proposed_ms: u64,
    },
    JoinAll {
        app: AppId,
        group: GroupId,
        members: Vec<(UserId, UserNumber)>,
        #[serde(skip)]
        proposed_ms: u64,
    },
    ArchiveChannel {
        app: AppId,
        group: GroupId,
        channel: ChannelId,
        archived: bool,
        by: Option<UserNumber>,
    },
    Roles {
        app: AppId,
        group: GroupId,
        #[serde(with = "RoleChange")]
        change: command::RoleChange,
    },
    SetRetention(#[serde(with = "SetRetention")] command::SetRetention),
    Access {
        app: AppId,
        group: GroupId,
        #[serde(with = "words::AccessChange")]
        change: model::AccessChange,
        proposed_ms: u64,
        by: Option<UserNumber>,
    },
    Purge,
    SetLimits {
        app: AppId,
        group: GroupId,
        #[serde(with = "words::GroupLimits")]
        limits: model::GroupLimits,
    },
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "command::SetRetention")]
pub(crate) struct SetRetention {
    app: AppId,
    group: GroupId,
    channel: ChannelId,
    #[serde(with = "words::Retention")]
    retention: model::Retention,
    by: Option<UserNumber>,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "command::RoleChange")]
pub(crate) enum RoleChange {
    Put {
        role: RoleId,
        #[serde(with = "words::Permissions")]
        permissions: model::Permissions,
    },
    Remove {
        role: RoleId,
        proposed_ms: u64,
    },
    Assign {
        user: UserId,
        number: UserNumber,
        roles: Vec<RoleId>,
        proposed_ms: u64,
    },
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "command::MessageCommand")]
pub(crate) enum MessageCommand {
    Deliver {
        source: ShardId,
        number: u64,
        #[serde(with = "Delivery")]
        delivery: outbox::Delivery,
    },
    Append(#[serde(with = "AppendMessage")] command::AppendMessage),
    Change(#[serde(with = "ChangeMessage")] command::ChangeMessage),
    OutboxAcked {
        target: ShardId,
        through: u64,
    },
    Sweep {
        channels: Vec<ChannelNumber>,
        proposed_ms: u64,
    },
    Purge,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "command::SessionCommand")]
pub(crate) enum SessionCommand {
    Deliver {
        source: ShardId,
        number: u64,
        #[serde(with = "Delivery")]
        delivery: outbox::Delivery,
    },
    Hide {
        app: AppId,
        user: UserId,
        channel: ChannelNumber,
        epoch: Epoch,
        seqs: Vec<Seq>,
    },
    #[serde(skip)]
    Read { reads: Vec<command::UserRead> },
    #[serde(skip)]
    ReadAll {
        app: AppId,
        user: UserId,
        shards: Vec<(ShardId, u64)>,
    },
    #[serde(skip)]
    Keep {
        app: AppId,
        user: UserId,
        channel: ChannelNumber,
        change: cluster::KeepChange,
    },
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "command::AppendMessage")]
pub(crate) struct AppendMessage {
    channel: ChannelNumber,
    #[serde(with = "words::GrantClaims")]
    claims: model::GrantClaims,
    client_message_id: ClientMessageId,
    first_attempt_ms: u64,
    proposed_ms: u64,
    body: Bytes,
    #[serde(with = "As::<Option<Box<words::Qualities>>>")]
    qualities: Option<Box<model::KeptQualities>>,
    expansion: Vec<(String, String)>,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "command::ChangeMessage")]
pub(crate) struct ChangeMessage {
    channel: ChannelNumber,
    #[serde(with = "words::GrantClaims")]
    claims: model::GrantClaims,
    client_message_id: ClientMessageId,
    first_attempt_ms: u64,
    proposed_ms: u64,
    target: Position,
    #[serde(with = "As::<words::Change>")]
    change: model::KeptChange,
}

shape_of! {
    Command => command::Command;
    ClusterKey => command::ClusterKey;
    MetaCommand => command::MetaCommand;
    ManagementCommand => command::ManagementCommand;
    SetRetention => command::SetRetention;
    RoleChange => command::RoleChange;
    MessageCommand => command::MessageCommand;
    SessionCommand => command::SessionCommand;
    AppendMessage => command::AppendMessage;
    ChangeMessage => command::ChangeMessage;
}
