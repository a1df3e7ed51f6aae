//! Frames for presence: a channel's typists and viewers, and whether users are online.

use super::table::{Builder, Payload, Table, strings};
use super::{DecodeError, RequestId};
use crate::frames::wire::v1;
use crate::model::OnlineState;
use crate::model::ids::{ChannelNumber, GroupId, UserId, UserNumber};
use crate::model::limits::{ONLINE_USERS_MAX, TYPISTS_NAMED_MAX};

macro_rules! presence {
    ($($listed:tt)*) => {
        list! { $($listed)*
            /// Server: the typists and viewers of a channel.
            Audience = 88,
            /// Client: whether members of a group are online.
            ReadOnline = 89 asks Online of group,
            /// Server: the state of each user.
            Online = 91 answers request,
        }
    };
}

/// A user who is typing.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Typist {
    /// The user's name.
    pub user: UserId,
    /// The user's numeric id.
    pub user_number: UserNumber,
    /// When the cluster accepted the user's last typing signal, Unix milliseconds.
    pub sent_ms: u64,
}

/// See [`Message::Audience`](super::Message::Audience).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Audience {
    /// The channel.
    pub channel: ChannelNumber,
    /// At most `TYPISTS_NAMED_MAX` of the typists. They may include the recipient.
    pub typists: Vec<Typist>,
    /// The approximate number of typists, including the named ones.
    pub typing: u32,
    /// The approximate number of subscribed sessions.
    pub viewers: u32,
}

/// See [`Message::ReadOnline`](super::Message::ReadOnline).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReadOnline {
    /// The request id.
    pub request: RequestId,
    /// The group whose policy applies, and whose members the users are.
    pub group: GroupId,
    /// 1 to `ONLINE_USERS_MAX` users.
    pub users: Vec<UserId>,
}

/// See [`Message::Online`](super::Message::Online).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Online {
    /// The request that it answers.
    pub request: RequestId,
    /// One for each user, in the order of the request.
    pub states: Vec<OnlineState>,
}

impl Table for Audience {
    fn read(payload: &Payload<'_>) -> Result<Self, DecodeError> {
        let t = payload.table::<v1::Audience<'_>>()?;
        let fields = payload.fields(0);
        let count = t.typists().map_or(0, |typists| typists.len());
        fields.at_most("typists", count, TYPISTS_NAMED_MAX)?;
        let mut typists = Vec::with_capacity(count);
        for typist in t.typists().iter().flatten() {
            typists.push(Typist {
                user: fields.name("user", typist.user(), UserId::new)?,
                user_number: UserNumber(typist.user_number()),
                sent_ms: typist.sent_ms(),
            });
        }
        Ok(Self {
            channel: ChannelNumber(t.channel()),
            typists,
            typing: t.typing(),
            viewers: t.viewers(),
        })
    }

    fn build(&self, b: &mut Builder<'_>) {
        let mut typists = Vec::with_capacity(self.typists.len());
        for typist in &self.typists {
            let args = v1::TypistArgs {
                user: Some(b.create_string(typist.user.as_str())),
                user_number: typist.user_number.0,
                sent_ms: typist.sent_ms,
            };
            typists.push(v1::Typist::create(b, &args));
        }
        let args = v1::AudienceArgs {
            channel: self.channel.0,
            typists: (!typists.is_empty()).then(|| b.create_vector(&typists)),
            typing: self.typing,
            viewers: self.viewers,
        };
        let table = v1::Audience::create(b, &args);
        b.finish_minimal(table);
    }
}

impl Table for ReadOnline {
    fn read(payload: &Payload<'_>) -> Result<Self, DecodeError> {
        let t = payload.table::<v1::ReadOnline<'_>>()?;
        let fields = payload.request(t.request())?;
        let count = t.users().map_or(0, |users| users.len());
        if !(1..=ONLINE_USERS_MAX).contains(&count) {
            let reason = format!("got {count} users, expected 1 to {ONLINE_USERS_MAX}");
            return Err(fields.error("users", reason));
        }
        let name = |user| fields.name("users", Some(user), UserId::new);
        Ok(Self {
            request: t.request(),
            group: fields.name("group", t.group(), GroupId::new)?,
            users: t.users().iter().flatten().map(name).collect::<Result<_, _>>()?,
        })
    }

    fn build(&self, b: &mut Builder<'_>) {
        let args = v1::ReadOnlineArgs {
            request: self.request,
            group: Some(b.create_string(self.group.as_str())),
            users: strings(b, self.users.iter().map(UserId::as_str)),
        };
        let table = v1::ReadOnline::create(b, &args);
        b.finish_minimal(table);
    }
}

impl Table for Online {
    fn read(payload: &Payload<'_>) -> Result<Self, DecodeError> {
        let t = payload.table::<v1::Online<'_>>()?;
        let states = t.states().map(|states| states.bytes()).unwrap_or_default();
        let fields = payload.fields(t.request());
        fields.at_most("states", states.len(), ONLINE_USERS_MAX)?;
        Ok(Self {
            request: t.request(),
            states: states.iter().copied().map(OnlineState::from_number).collect(),
        })
    }

    fn build(&self, b: &mut Builder<'_>) {
        let states: Vec<u8> = self.states.iter().map(|state| state.number()).collect();
        let args = v1::OnlineArgs {
            request: self.request,
            states: Some(b.create_vector(&states)),
        };
        let table = v1::Online::create(b, &args);
        b.finish_minimal(table);
    }
}
