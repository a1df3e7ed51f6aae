//! Frames for permissions: kick and mute, the end of a subscription, and the user's current rights.

use super::codec::{Bounded, Codec, Text, list, names, optional_vector};
use super::table::{Builder, Payload, Table, strings};
use super::{DecodeError, RequestId};
use crate::frames::wire::v1;
use crate::model::code::Code;
use crate::model::ids::{ChannelId, ChannelNumber, GroupId, Position, RoleId, UserId};
use crate::model::limits::{NAME_BYTES_MAX, TEXT_BYTES_MAX};
use crate::model::{MEMBER_ROLES_MAX, PENDING_CHANNELS_MAX};

macro_rules! rights {
    ($($listed:tt)*) => {
        list! { $($listed)*
            /// Client: end a membership.
            Kick = 25 asks Fenced of group,
            /// Client: take the right to send away for a while.
            Mute = 26 asks Fenced of group,
            /// Server: a right has been taken, and where it may still hold.
            Fenced = 27 answers request,
            /// Server: a subscription is over.
            Ended = 28,
            /// Client: what the user may do in a group.
            ReadRights = 48 asks Rights of group,
            /// Server: what the user may do.
            Rights = 49 answers request,
        }
    };
}

/// Most permissions that [`Rights`] names: as many as there are numbers for.
const PERMISSIONS_MAX: usize = 32;

const PENDING: Bounded = list(PENDING_CHANNELS_MAX).of("channels");

tables! {
    /// See [`Message::Kick`](super::Message::Kick).
    #[derive(Debug, Clone, PartialEq, Eq)]
    pub struct Kick: Request<KickArgs> {
        /// Answered with it.
        pub request: RequestId,
        /// The group.
        pub group: GroupId,
        /// Whose membership ends.
        pub user: UserId,
    }

    /// See [`Message::Mute`](super::Message::Mute).
    #[derive(Debug, Clone, PartialEq, Eq)]
    pub struct Mute: Request<MuteArgs> {
        /// Answered with it.
        pub request: RequestId,
        /// The group.
        pub group: GroupId,
        /// Who may not send.
        pub user: UserId,
        /// Until when, server time, Unix milliseconds; 0 gives the right back.
        pub until_ms: u64,
    }

    /// See [`Message::Fenced`](super::Message::Fenced).
    #[derive(Debug, Clone, PartialEq, Eq)]
    pub struct Fenced: Response<FencedArgs> {
        /// The kick or mute it answers.
        pub request: RequestId,
        /// The version of the group that the change made.
        pub version: u64,
        /// Channels in which it does not hold yet; empty when it holds everywhere.
        pub pending: Vec<ChannelId> = PENDING,
        /// Further such channels that are not named.
        pub more: u32,
    }

    /// See [`Message::Ended`](super::Message::Ended).
    #[derive(Debug, Clone, PartialEq, Eq)]
    pub struct Ended: Notice<EndedArgs> {
        /// The subscribe or resume that began the subscription, so that a late end is not taken for that of a later one.
        pub request: RequestId,
        /// The channel.
        pub channel: ChannelNumber,
        /// No entry after it comes; entries up to it may still be on their way on another stream.
        pub position: Position as (epoch, seq),
        /// Why: a code's number, as in an error.
        pub code: u16,
        /// Why, for people.
        pub message: String = Text(TEXT_BYTES_MAX),
    }

    /// See [`Message::ReadRights`](super::Message::ReadRights).
    #[derive(Debug, Clone, PartialEq, Eq)]
    pub struct ReadRights: Request<ReadRightsArgs> {
        /// Answered with it.
        pub request: RequestId,
        /// The group.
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
    /// The request it answers.
    pub request: RequestId,
    /// What the user may do, by the names of the Server API.
    pub permissions: Vec<String>,
    /// The user's roles.
    pub roles: Vec<RoleId>,
    /// Until when the user may not write, server time, Unix milliseconds; 0 for a user who is not muted.
    pub muted_until_ms: u64,
}

impl Table for Rights {
    fn read(payload: &Payload<'_>) -> Result<Self, DecodeError> {
        let t = payload.table::<v1::Rights<'_>>()?;
        let fields = payload.fields(t.request());
        let count = t.permissions().map_or(0, |permissions| permissions.len());
        fields.count("permissions", count, "permissions", PERMISSIONS_MAX)?;
        Ok(Self {
            request: t.request(),
            permissions: fields.texts("permissions", t.permissions(), NAME_BYTES_MAX)?,
            roles: names(MEMBER_ROLES_MAX).read(&fields, "roles", t.roles())?,
            muted_until_ms: t.muted_until_ms(),
        })
    }

    fn build(&self, b: &mut Builder<'_>) {
        let permissions = strings(b, self.permissions.iter().map(String::as_str));
        let roles = optional_vector(b, &self.roles);
        let args = v1::RightsArgs {
            request: self.request,
            permissions,
            roles,
            muted_until_ms: self.muted_until_ms,
        };
        let table = v1::Rights::create(b, &args);
        b.finish_minimal(table);
    }
}
