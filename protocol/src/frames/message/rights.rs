//! Frames for permissions: kick and mute, the end of a subscription, and the user's current rights.

use super::codec::OptionalText;
use super::codec::{Bounded, Codec, Text, list, names, optional_vector};
use super::table::{Builder, Payload, Table, strings};
use super::{DecodeError, RequestId};
use crate::frames::wire::v1;
use crate::model::code::Code;
use crate::model::ids::{ChannelId, ChannelNumber, GroupId, Position, RoleId, UserId};
use crate::model::limits::SANCTION_REASON_BYTES_MAX;
use crate::model::limits::{NAME_BYTES_MAX, REACTIONS_MAX, TEXT_BYTES_MAX};
use crate::model::{MEMBER_ROLES_MAX, PENDING_CHANNELS_MAX, ReactionName};

macro_rules! rights {
    ($($listed:tt)*) => {
        list! { $($listed)*
            /// Client: removes a member from a group.
            Kick = 25 request Fenced in group,
            /// Client: revokes a member's right to send for a time, or restores it.
            Mute = 26 request Fenced in group,
            /// Server: the result of a kick or mute, with the channels in which it is still pending.
            Fenced = 27 response request,
            /// Server: a subscription has ended.
            Ended = 28,
            /// Client: fetches the user's permissions in a group.
            ReadRights = 48 request Rights in group,
            /// Server: the user's permissions, roles and mute.
            Rights = 49 response request,
        }
    };
}

/// The maximum number of permissions in a [`Rights`]: one per bit of the permission mask.
const PERMISSIONS_MAX: usize = 32;

const PENDING: Bounded = list(PENDING_CHANNELS_MAX).with_noun("channels");

tables! {
    /// See [`Message::Kick`](super::Message::Kick).
    #[derive(Debug, Clone, PartialEq, Eq)]
    pub struct Kick: Request<KickArgs> {
        /// The request id, which the response echoes.
        pub request: RequestId,
        /// The group's name.
        pub group: GroupId,
        /// The member to remove.
        pub user: UserId,
        /// The reason, for the app and the group's moderators; empty for none.
        pub reason: String = OptionalText(SANCTION_REASON_BYTES_MAX),
    }

    /// See [`Message::Mute`](super::Message::Mute).
    #[derive(Debug, Clone, PartialEq, Eq)]
    pub struct Mute: Request<MuteArgs> {
        /// The request id, which the response echoes.
        pub request: RequestId,
        /// The group's name.
        pub group: GroupId,
        /// The member to mute.
        pub user: UserId,
        /// The end of the mute, in Unix milliseconds on the server's clock; 0 unmutes.
        pub until_ms: u64,
        /// The reason, for the app and the group's moderators; empty for none.
        pub reason: String = OptionalText(SANCTION_REASON_BYTES_MAX),
    }

    /// See [`Message::Fenced`](super::Message::Fenced).
    #[derive(Debug, Clone, PartialEq, Eq)]
    pub struct Fenced: Response<FencedArgs> {
        /// The id of the request that this answers.
        pub request: RequestId,
        /// The group version that the change created; an existing version if the request changed nothing.
        pub version: u64,
        /// The channels in which the change is not in effect yet; empty if it is in effect everywhere.
        pub pending: Vec<ChannelId> = PENDING,
        /// The number of further pending channels that are not listed.
        pub more: u32,
    }

    /// See [`Message::Ended`](super::Message::Ended).
    #[derive(Debug, Clone, PartialEq, Eq)]
    pub struct Ended: Notice<EndedArgs> {
        /// The `Subscribe` or `Resume` that started the subscription, so that a late `Ended` is not applied to a later one.
        pub request: RequestId,
        /// The channel's numeric id.
        pub channel: ChannelNumber,
        /// The last position of the subscription. Entries up to it may still be in flight on another stream.
        pub position: Position as (epoch, seq),
        /// The reason, as the number of an error [`Code`].
        pub code: u16,
        /// A human-readable reason.
        pub message: String = Text(TEXT_BYTES_MAX),
    }

    /// See [`Message::ReadRights`](super::Message::ReadRights).
    #[derive(Debug, Clone, PartialEq, Eq)]
    pub struct ReadRights: Request<ReadRightsArgs> {
        /// The request id, which the response echoes.
        pub request: RequestId,
        /// The group's name.
        pub group: GroupId,
    }
}

impl Ended {
    /// The code, if this build knows it.
    pub fn known_code(&self) -> Option<Code> {
        Code::from_number(self.code)
    }
}

/// See [`Message::Rights`](super::Message::Rights).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Rights {
    /// The id of the request that this answers.
    pub request: RequestId,
    /// The user's permissions, by their names in the Server API.
    pub permissions: Vec<String>,
    /// The user's roles in the group.
    pub roles: Vec<RoleId>,
    /// The end of the user's mute, in Unix milliseconds on the server's clock; 0 if not muted.
    pub muted_until_ms: u64,
    /// The only reactions that the group allows; `None` if it allows all.
    pub reactions: Option<Vec<ReactionName>>,
}

impl Table for Rights {
    fn read(payload: &Payload<'_>) -> Result<Self, DecodeError> {
        let t = payload.table::<v1::Rights<'_>>()?;
        let fields = payload.fields(t.request());
        let count = t.permissions().map_or(0, |permissions| permissions.len());
        fields.count("permissions", count, "permissions", PERMISSIONS_MAX)?;
        let reactions = names(REACTIONS_MAX).read(&fields, "reactions", t.reactions())?;
        Ok(Self {
            request: t.request(),
            permissions: fields.texts("permissions", t.permissions(), NAME_BYTES_MAX)?,
            roles: names(MEMBER_ROLES_MAX).read(&fields, "roles", t.roles())?,
            muted_until_ms: t.muted_until_ms(),
            reactions: t.restricts_reactions().then_some(reactions),
        })
    }

    fn build(&self, b: &mut Builder<'_>) {
        let permissions = strings(b, self.permissions.iter().map(String::as_str));
        let roles = optional_vector(b, &self.roles);
        let reactions = optional_vector(b, self.reactions.as_deref().unwrap_or_default());
        let args = v1::RightsArgs {
            request: self.request,
            permissions,
            roles,
            muted_until_ms: self.muted_until_ms,
            restricts_reactions: self.reactions.is_some(),
            reactions,
        };
        let table = v1::Rights::create(b, &args);
        b.finish_minimal(table);
    }
}
