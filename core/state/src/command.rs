//! The commands of the replicated state machines: the payloads of Raft log entries.
//!
//! A command must stay decodable for as long as a log or a backup holds it, so the order of variants and fields is fixed; see
//! [`format`](crate::format). A command is self-contained: the leader adds the time (`proposed_ms`) and verifies the grant's seal, and
//! every other check runs in `apply`.

mod capped;
mod events;
mod inbox;
mod notifications;
mod push;
mod session;

use std::fmt;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use throng_protocol::cluster::{
    AppSettingsUpdate, DeliverySettings, HeadingUpdate, RuleChange, UserProfileUpdate,
};
use throng_protocol::encoding::{self, As, Since};
use throng_protocol::ids::{
    AppId, ChannelId, ChannelNumber, ClientMessageId, GroupId, Position, RoleId, ShardId, UserId, UserNumber,
};
use throng_protocol::model::Level;
use throng_protocol::model::{
    AccessChange, ApiKey, AppKey, GrantClaims, GroupLimits, KeptChange, KeptQualities, Permissions, Retention,
};
use throng_protocol::placement::{ClusterMap, Placement};

pub use capped::{CappedChange, CappedCommand};
pub use events::{Cause, EventsCommand, RecordEvents};
pub use inbox::{InboxCommand, InboxKey};
pub use notifications::{ChangeNotifySettings, SetNotifyDefault};
pub use push::{AppPushChange, PushCommand};
pub use session::{ForgetStep, SessionCommand, UserRead};

use crate::codec::{self, DecodeError};
use crate::format::Stored as _;
use crate::outbox::Delivery;

/// A command to one shard; the outer variant is the plane of the shard.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Command {
    /// To the meta shard.
    Meta(MetaCommand),
    /// To a management shard.
    Management(ManagementCommand),
    /// To a message shard.
    Message(MessageCommand),
    /// To a session shard.
    Session(SessionCommand),
    /// To any shard: takes a higher level over, of which everything after this command is. Answer: `Done`, also for a level that the
    /// shard has already. Proposed only when every node can do what the level is.
    Raise {
        /// The number of the level.
        level: u16,
    },
    /// To any shard: changes nothing, and makes every replica compute a [digest](crate::digest) of its state at this entry. Answer:
    /// [`Digesting`](crate::reply::Reply::Digesting).
    Digest,
    /// To any shard but meta: a step of a user erasure.
    Erase(crate::erasure::Step),
    /// About events and webhooks.
    Events(EventsCommand),
}

impl Command {
    /// The level that introduced the command. It is proposed only from that level on.
    pub fn since(&self) -> Level {
        match self {
            Self::Erase(_) | Self::Events(_) | Self::Meta(MetaCommand::Erasure(_)) => Level::THIRD,
            Self::Raise { level } => {
                Level::new((*level).max(Level::SECOND.number())).unwrap_or(Level::NEWEST)
            }
            Self::Session(
                SessionCommand::Read { .. } | SessionCommand::ReadAll { .. } | SessionCommand::Keep { .. },
            ) => Level::SECOND,
            Self::Digest | Self::Meta(MetaCommand::RecordBackup { .. }) => Level::THIRD,
            Self::Meta(MetaCommand::PutPlacement { .. } | MetaCommand::NextGeneration { .. }) => Level::THIRD,
            Self::Session(SessionCommand::Forget(_) | SessionCommand::Inbox(_)) => Level::THIRD,
            Self::Session(
                SessionCommand::Device(_)
                | SessionCommand::OutboxAcked { .. }
                | SessionCommand::Deliver {
                    delivery: Delivery::Tokens(_),
                    ..
                },
            ) => Level::THIRD,
            Self::Meta(MetaCommand::ChangeApp { .. } | MetaCommand::ChangeRateLimits { .. }) => Level::THIRD,
            Self::Meta(MetaCommand::SetAppSettings { .. })
            | Self::Management(ManagementCommand::SetProfile(_) | ManagementCommand::SetHeading(_)) => {
                Level::THIRD
            }
            Self::Management(ManagementCommand::SetNotifyDefault(_))
            | Self::Session(SessionCommand::ChangeNotifySettings(_)) => Level::THIRD,
            Self::Meta(MetaCommand::ChangePush { .. }) | Self::Management(ManagementCommand::Push(_)) => {
                Level::THIRD
            }
            Self::Management(
                ManagementCommand::SetListInterval { .. }
                | ManagementCommand::RegisterUsers { .. }
                | ManagementCommand::SetDelivery(_)
                | ManagementCommand::SetPresence { .. }
                | ManagementCommand::Capped(_)
                | ManagementCommand::Remove(_),
            )
            | Self::Message(MessageCommand::Deliver {
                delivery: Delivery::Roster(_),
                ..
            }) => Level::THIRD,
            Self::Message(MessageCommand::TrimJournal { .. }) => Level::THIRD,
            _ => Level::FIRST,
        }
    }

    /// Encodes the command for the log of a shard at `level`.
    pub fn encode(&self, level: Level) -> Bytes {
        self.write(level.max(self.since()))
    }

    /// Decodes a command from the Raft log.
    pub fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        let (level, payload) = Self::split(bytes)?;
        let command: Self = codec::decode(payload, level)?;
        match command.since() <= level {
            true => Ok(command),
            false => Err(DecodeError::Malformed(format!(
                "level {level} has no such command"
            ))),
        }
    }

    /// The level of an encoded command, which is the format that a store needs to hold it.
    pub fn level_of(bytes: &[u8]) -> Level {
        Self::split(bytes).map_or(Level::NEWEST, |(level, _)| level)
    }
}

/// A key that seals grants, shared by all core nodes through the meta shard.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClusterKey {
    /// Which key; a grant names it.
    pub id: u32,
    /// The secret.
    pub secret: [u8; 32],
}

impl fmt::Debug for ClusterKey {
    /// Never prints the secret.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ClusterKey")
            .field("id", &self.id)
            .finish_non_exhaustive()
    }
}

/// A command to the meta shard.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum MetaCommand {
    /// Begins a cluster. Does nothing if it has begun. Answer: [`Bootstrapped`].
    ///
    /// [`Bootstrapped`]: crate::reply::Reply::Bootstrapped
    Bootstrap {
        /// The first map.
        #[serde(with = "encoding::ClusterMap")]
        map: ClusterMap,
        /// The first key that seals grants.
        cluster_key: ClusterKey,
    },
    /// Registers an app or replaces its keys. Answer: `Done`.
    PutApp {
        /// The app.
        app: AppId,
        /// Its keys; none locks the app out.
        #[serde(with = "As::<Vec<encoding::AppKey>>")]
        keys: Vec<AppKey>,
    },
    /// Leases a range of user numbers to a management shard. Answer: [`Leased`].
    ///
    /// [`Leased`]: crate::reply::Reply::Leased
    LeaseNumbers {
        /// The management shard.
        shard: ShardId,
        /// How many numbers.
        count: u32,
        /// The request, from [`query::number_stock`]; asking again with the same one returns the
        /// same range, a smaller one is refused.
        ///
        /// [`query::number_stock`]: crate::query::number_stock
        request: u64,
    },
    /// Replaces the map by one of a higher version. Answer: `Done`.
    PutMap {
        /// The new map.
        #[serde(with = "encoding::ClusterMap")]
        map: ClusterMap,
    },
    /// Adds a key to those an app uses the Server API with. Answer: `Done`.
    AddApiKey {
        /// The app; must be registered.
        app: AppId,
        /// The key.
        #[serde(with = "encoding::ApiKey")]
        key: ApiKey,
    },
    /// Removes a key from those. Answer: `Done`.
    RemoveApiKey {
        /// The app.
        app: AppId,
        /// The id of the key.
        kid: String,
    },
    /// Records that a backup was completed. Answer: `Done`.
    RecordBackup {
        /// The leader's clock when it proposed this, Unix milliseconds.
        proposed_ms: u64,
    },
    /// Changes the jobs that erase users.
    Erasure(crate::erasure::JobCommand),
    /// Creates or deletes an app, or adds or removes one of its keys. Answer: [`App`](crate::reply::Reply::App).
    ChangeApp {
        /// The app.
        app: AppId,
        /// The change.
        change: throng_protocol::cluster::AppChange,
    },
    /// Updates an app's settings. Answer: [`Profile`](crate::reply::Reply::Profile).
    SetAppSettings {
        /// The app.
        app: AppId,
        /// The update.
        update: AppSettingsUpdate,
    },
    /// Changes an app's rate limits, all or none. Answer: `Done`.
    ChangeRateLimits {
        /// The app.
        app: AppId,
        /// The changes, applied in order.
        changes: Vec<RuleChange>,
    },
    /// Changes an app's push policy or pauses. Answer: [`Push`](crate::reply::Reply::Push).
    ChangePush {
        /// The app.
        app: AppId,
        /// The change.
        change: AppPushChange,
    },
    /// Like `PutMap`, and replaces the placement record too. Answer: `Done`.
    PutPlacement {
        /// The new map.
        #[serde(with = "encoding::ClusterMap")]
        map: ClusterMap,
        /// Its placement record.
        placement: Box<Placement>,
    },
    /// Issues the generation of a new replica's member id. Answer: `Generation`.
    NextGeneration {
        /// The replica's shard.
        shard: ShardId,
        /// The replica's node.
        node: throng_protocol::ids::NodeId,
    },
}

/// A command to a management shard.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum ManagementCommand {
    /// Gives a user a number, once. Answer: [`User`], or [`NumbersExhausted`] when a range must be
    /// leased first.
    ///
    /// [`User`]: crate::reply::Reply::User
    /// [`NumbersExhausted`]: crate::reply::Reply::NumbersExhausted
    RegisterUser {
        /// The app.
        app: AppId,
        /// The user.
        user: UserId,
    },
    /// Adds a range leased from meta to this shard's stock. A range that does not lie after all
    /// earlier ones is ignored, so that no number is issued twice. Answer: `Done`.
    AddNumberRange {
        /// The first number.
        start: u64,
        /// The number after the last.
        end: u64,
    },
    /// Creates a group; its creator is the first member. Answer: [`Group`].
    ///
    /// [`Group`]: crate::reply::Reply::Group
    CreateGroup {
        /// The app.
        app: AppId,
        /// The group.
        group: GroupId,
        /// The creator.
        user: UserId,
        /// The creator's number.
        number: UserNumber,
    },
    /// Creates a channel; a member who asks for one that exists gets it. Answer: [`Channel`].
    ///
    /// [`Channel`]: crate::reply::Reply::Channel
    CreateChannel {
        /// The app.
        app: AppId,
        /// The group.
        group: GroupId,
        /// The channel.
        channel: ChannelId,
        /// Who asks, a member; `None` for the app itself.
        by: Option<UserNumber>,
        /// The management shard this command is for; part of the channel's number.
        issuer: ShardId,
        /// The message shard that will hold the channel's log.
        target: ShardId,
        /// Whether a new one is private, with nobody on its access list.
        private: bool,
        /// Limits as the leader is configured, for a group that has none of its own.
        #[serde(with = "encoding::GroupLimits")]
        configured: GroupLimits,
    },
    /// Makes a user a member. Answer: [`Membership`].
    ///
    /// [`Membership`]: crate::reply::Reply::Membership
    Join {
        /// The app.
        app: AppId,
        /// The group.
        group: GroupId,
        /// The user.
        user: UserId,
        /// The user's number.
        number: UserNumber,
        /// The leader's clock when it proposed this, Unix milliseconds; 0 on the first level.
        #[serde(with = "Since::<2>")]
        proposed_ms: u64,
    },
    /// Ends a membership, with a fence. Answer: [`Membership`].
    ///
    /// [`Membership`]: crate::reply::Reply::Membership
    Leave {
        /// The app.
        app: AppId,
        /// The group.
        group: GroupId,
        /// The user's number.
        number: UserNumber,
        /// The leader's clock when it proposed this, Unix milliseconds.
        proposed_ms: u64,
    },
    /// A target shard has committed outbox records. Answer: [`OutboxAcked`].
    ///
    /// [`OutboxAcked`]: crate::reply::Reply::OutboxAcked
    OutboxAcked {
        /// The shard that has them.
        target: ShardId,
        /// The last one it has.
        through: u64,
    },
    /// Ends a membership against the member's will. Answer: [`Fenced`].
    ///
    /// [`Fenced`]: crate::reply::Reply::Fenced
    Kick {
        /// The app.
        app: AppId,
        /// The group.
        group: GroupId,
        /// Who is kicked.
        user: UserId,
        /// That user's number.
        number: UserNumber,
        /// Who asks; `None` for the app itself.
        by: Option<UserNumber>,
        /// The version at which the membership began that is to end; `None` for whichever there is.
        since: Option<u64>,
        /// The leader's clock when it proposed this, Unix milliseconds.
        proposed_ms: u64,
    },
    /// Takes the right to send away, or gives it back. Answer: [`Fenced`].
    ///
    /// [`Fenced`]: crate::reply::Reply::Fenced
    Mute {
        /// The app.
        app: AppId,
        /// The group.
        group: GroupId,
        /// Who is muted.
        user: UserId,
        /// That user's number.
        number: UserNumber,
        /// Until when, Unix milliseconds; 0 gives the right back.
        until_ms: u64,
        /// Who asks; `None` for the app itself.
        by: Option<UserNumber>,
        /// The leader's clock when it proposed this, Unix milliseconds.
        proposed_ms: u64,
    },
    /// Makes many users members. Answer: [`Joined`].
    ///
    /// [`Joined`]: crate::reply::Reply::Joined
    JoinAll {
        /// The app.
        app: AppId,
        /// The group.
        group: GroupId,
        /// The users with their numbers.
        members: Vec<(UserId, UserNumber)>,
        /// The leader's clock when it proposed this, Unix milliseconds; 0 on the first level.
        #[serde(with = "Since::<2>")]
        proposed_ms: u64,
    },
    /// Ends writing to a channel by members, or lets it go on. Answer: [`Fenced`].
    ///
    /// [`Fenced`]: crate::reply::Reply::Fenced
    ArchiveChannel {
        /// The app.
        app: AppId,
        /// The group.
        group: GroupId,
        /// The channel.
        channel: ChannelId,
        /// Whether it is to be archived.
        archived: bool,
        /// The member who asks, with the permission `manage`; `None` for the app itself.
        by: Option<UserNumber>,
    },
    /// Changes the roles of a group. Answer: [`Fenced`].
    ///
    /// [`Fenced`]: crate::reply::Reply::Fenced
    Roles {
        /// The app.
        app: AppId,
        /// The group.
        group: GroupId,
        /// What changes.
        change: RoleChange,
    },
    /// Says how long the entries of a channel are kept. Answer: [`Fenced`].
    ///
    /// [`Fenced`]: crate::reply::Reply::Fenced
    SetRetention(SetRetention),
    /// Changes who gets into channels of a group. Answer: [`Fenced`].
    ///
    /// [`Fenced`]: crate::reply::Reply::Fenced
    Access {
        /// The app.
        app: AppId,
        /// The group.
        group: GroupId,
        /// What changes.
        #[serde(with = "encoding::AccessChange")]
        change: AccessChange,
        /// The leader's clock when it proposed this, Unix milliseconds.
        proposed_ms: u64,
        /// The member who asks, with the permission `manage`; `None` for the app itself.
        by: Option<UserNumber>,
    },
    /// Removes some of what was deleted before. Answer: [`Purged`].
    ///
    /// [`Purged`]: crate::reply::Reply::Purged
    Purge,
    /// Sets all limits of a group. Answer: [`Fenced`].
    ///
    /// [`Fenced`]: crate::reply::Reply::Fenced
    SetLimits {
        /// The app.
        app: AppId,
        /// The group.
        group: GroupId,
        /// The limits.
        #[serde(with = "encoding::GroupLimits")]
        limits: GroupLimits,
    },
    /// Updates a user's profile. Answer: [`Profile`](crate::reply::Reply::Profile).
    SetProfile(SetProfile),
    /// Updates the title and topic of a group or a channel. Answer: [`Profile`](crate::reply::Reply::Profile).
    SetHeading(SetHeading),
    /// Sets or removes the default notification level of a group or a channel. Answer: `Done`.
    SetNotifyDefault(SetNotifyDefault),
    /// Changes the progress of push, or a group's push policy. Answer: [`Push`](crate::reply::Reply::Push).
    Push(PushCommand),
    /// Sets the interval between a group's list updates. Answer: [`Fenced`](crate::reply::Reply::Fenced).
    SetListInterval {
        /// The app.
        app: AppId,
        /// The group.
        group: GroupId,
        /// The interval.
        seconds: u8,
    },
    /// Replaces the delivery settings of a group or a channel. Answer: `Done`.
    SetDelivery(SetDelivery),
    /// Sets whether a group's members may query each other's presence. Answer: `Done`.
    SetPresence {
        /// The app.
        app: AppId,
        /// The group.
        group: GroupId,
        /// Whether they may.
        visible: bool,
    },
    /// `RegisterUser` for many users: all get a number, or none. Answer: [`Users`](crate::reply::Reply::Users).
    RegisterUsers {
        /// The app.
        app: AppId,
        /// The users, at most [`MEMBERS_PAGE_MAX`](throng_protocol::cluster::MEMBERS_PAGE_MAX).
        users: Vec<UserId>,
    },
    /// Kicks many members, all or none. Answer: [`Removed`](crate::reply::Reply::Removed).
    Remove(RemoveMembers),
    /// Changes a cap, a direct chat or a block.
    Capped(CappedCommand),
}

/// A bulk removal by the app. Users who are not members are ignored.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RemoveMembers {
    /// The app.
    pub app: AppId,
    /// The group.
    pub group: GroupId,
    /// At most [`MEMBERS_PAGE_MAX`](throng_protocol::cluster::MEMBERS_PAGE_MAX) users, with their numbers.
    pub members: Vec<(UserId, UserNumber)>,
    /// Only members who joined after this time, Unix milliseconds.
    pub joined_after_ms: Option<u64>,
    /// The leader's clock when it proposed this, Unix milliseconds.
    pub proposed_ms: u64,
}

/// New delivery settings of a group or a channel.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SetDelivery {
    /// The app.
    pub app: AppId,
    /// The group.
    pub group: GroupId,
    /// The channel; `None` for the group.
    pub channel: Option<ChannelId>,
    /// The settings.
    pub settings: DeliverySettings,
}

/// An update of a user's profile, on the shard of the user's directory entry.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SetProfile {
    /// The app.
    pub app: AppId,
    /// The user.
    pub user: UserId,
    /// The user's number; the directory must still have it under that name.
    pub number: UserNumber,
    /// The update.
    pub update: UserProfileUpdate,
}

/// An update of the title and topic of a group or a channel.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SetHeading {
    /// The app.
    pub app: AppId,
    /// The group.
    pub group: GroupId,
    /// The channel; `None` for the group.
    pub channel: Option<ChannelId>,
    /// The member who writes, with the permission `manage`; `None` for the app itself.
    pub by: Option<UserNumber>,
    /// The update.
    pub update: HeadingUpdate,
}

/// How long the entries of a channel are to be kept.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SetRetention {
    /// The app.
    pub app: AppId,
    /// The group.
    pub group: GroupId,
    /// The channel.
    pub channel: ChannelId,
    /// How long.
    #[serde(with = "encoding::Retention")]
    pub retention: Retention,
    /// The member who asks, with the permission `manage`; `None` for the app itself.
    pub by: Option<UserNumber>,
}

/// A change of the roles of a group.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum RoleChange {
    /// Makes a role, or gives it other permissions.
    Put {
        /// The role.
        role: RoleId,
        /// What it lets do.
        #[serde(with = "encoding::Permissions")]
        permissions: Permissions,
    },
    /// Removes a role.
    Remove {
        /// The role.
        role: RoleId,
        /// The leader's clock when it proposed this, Unix milliseconds.
        proposed_ms: u64,
    },
    /// Gives a member these roles and no others.
    Assign {
        /// The member.
        user: UserId,
        /// The member's number.
        number: UserNumber,
        /// The roles.
        roles: Vec<RoleId>,
        /// The leader's clock when it proposed this, Unix milliseconds.
        proposed_ms: u64,
    },
}

/// A command to a message shard.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum MessageCommand {
    /// An outbox record of another shard. Answer: `Done`, also for one seen before; [`OutOfOrder`]
    /// for one that comes too early.
    ///
    /// [`OutOfOrder`]: crate::reply::Reply::OutOfOrder
    Deliver {
        /// The shard whose outbox it is from.
        source: ShardId,
        /// Its number there, among those for this shard.
        number: u64,
        /// What it says.
        delivery: Delivery,
    },
    /// Appends a message to a channel's log. Answer: [`Appended`].
    ///
    /// [`Appended`]: crate::reply::Reply::Appended
    Append(AppendMessage),
    /// Appends a change to a message of a channel's log, and makes it. Answer: [`Changed`].
    ///
    /// [`Changed`]: crate::reply::Reply::Changed
    Change(ChangeMessage),
    /// A target shard has committed outbox records. Answer: [`OutboxAcked`].
    ///
    /// [`OutboxAcked`]: crate::reply::Reply::OutboxAcked
    OutboxAcked {
        /// The shard that has them.
        target: ShardId,
        /// The last one it has.
        through: u64,
    },
    /// Removes what channels keep no longer. Answer: `Done`.
    Sweep {
        /// The channels, at most [`SWEPT_CHANNELS_MAX`](crate::limits::SWEPT_CHANNELS_MAX).
        channels: Vec<ChannelNumber>,
        /// The leader's clock when it proposed this, Unix milliseconds.
        proposed_ms: u64,
    },
    /// Removes some of what was deleted before. Answer: [`Purged`].
    ///
    /// [`Purged`]: crate::reply::Reply::Purged
    Purge,
    /// Removes the next journal records. Answer: [`Purged`](crate::reply::Reply::Purged).
    TrimJournal {
        /// All session shards have the references up to here.
        through: throng_protocol::cluster::inbox::JournalPosition,
    },
}

/// A message to append, with what the leader knows of it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AppendMessage {
    /// The channel.
    pub channel: ChannelNumber,
    /// What the sender's grant says; the leader has verified its seal and age.
    #[serde(with = "encoding::GrantClaims")]
    pub claims: GrantClaims,
    /// The sender's key.
    pub client_message_id: ClientMessageId,
    /// When the sender first tried, Unix milliseconds of the server's clock as the sender knows it.
    pub first_attempt_ms: u64,
    /// The leader's clock when it proposed this, Unix milliseconds.
    pub proposed_ms: u64,
    /// The body, opaque.
    pub body: Bytes,
    /// What it is beside its body.
    #[serde(with = "As::<encoding::MessageOptions>")]
    pub qualities: Option<Box<KeptQualities>>,
    /// The expansion it begins with.
    pub expansion: Vec<(String, String)>,
}

/// A change to append, with what the leader knows of whoever makes it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChangeMessage {
    /// The channel.
    pub channel: ChannelNumber,
    /// As of a message; the leader makes those of the app itself.
    #[serde(with = "encoding::GrantClaims")]
    pub claims: GrantClaims,
    /// The sender's key.
    pub client_message_id: ClientMessageId,
    /// As of a message.
    pub first_attempt_ms: u64,
    /// As of a message.
    pub proposed_ms: u64,
    /// The message to change.
    pub target: Position,
    /// What becomes of it; the leader has checked its limits.
    #[serde(with = "As::<encoding::Change>")]
    pub change: KeptChange,
}
