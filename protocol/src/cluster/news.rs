//! Channel list updates on the cluster wire. An edge receives each update once per group, regardless of how
//! many members are connected to it.

use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use crate::frames::listing::NewsRow;
use crate::model::ids::{Badge, ChannelNumber, GroupId, Seq, UserNumber};

/// The update of one group for edges of wire 10, and from shards below level 3. Others use [`GroupUpdate`](super::GroupUpdate).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct GroupNews {
    /// Its [mark](super::group_mark).
    pub mark: u64,
    /// Its name.
    pub group: GroupId,
    /// Its public channels that have some, ascending by the bytes of their names.
    pub rows: Vec<NewsRow>,
    /// Who is concerned in a way that these do not tell, and asks: by their [marks](Whom::mark).
    pub ask: Vec<u64>,
    /// Whether all members ask.
    pub all_ask: bool,
    /// Who may read the group no longer.
    pub gone: Gone,
}

/// Who may read a group no longer. They are told nothing more, and ask.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Gone {
    /// These, whose rights were those of an earlier version of the group than the one named.
    Users(Vec<(UserNumber, u64)>),
    /// Perhaps anybody.
    All,
}

/// Somebody whom news concern.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Whom<'a> {
    /// A user.
    User(UserNumber),
    /// Whoever a message mentions by this, as [`Whom::role`], [`Whom::user_group`] and names of users say it.
    Named(&'a str),
    /// Whoever has a role or is in a user group, as access lists name them.
    Badge(Badge),
    /// Whoever gets into a private channel.
    Channel(ChannelNumber),
    /// A member from before cluster version 2, whose join has no recorded time.
    Undated,
}

impl Whom<'_> {
    /// A role, as messages mention it.
    pub fn role(role: &str) -> String {
        // Names have no control characters.
        format!("\u{1}{role}")
    }

    /// A user group, as messages mention it.
    pub fn user_group(user_group: &str) -> String {
        format!("\u{2}{user_group}")
    }

    /// The marks of users who have hidden these messages of a channel, one for each message.
    pub fn hiding(channel: ChannelNumber, messages: &[Seq]) -> Vec<u64> {
        if messages.is_empty() {
            return Vec::new();
        }
        let base = Self::Channel(channel).mark();
        messages.iter().map(|seq| base.wrapping_add(seq.0)).collect()
    }

    /// A short mark, the same on every node. Who has the mark of somebody else asks once too often, and nothing else.
    pub fn mark(self) -> u64 {
        let mut hash = Sha256::new();
        match self {
            Self::User(number) => {
                hash.update(b"user");
                hash.update(number.0.to_be_bytes());
            }
            Self::Named(name) => {
                hash.update(b"name");
                hash.update(name);
            }
            Self::Badge(badge) => {
                hash.update(b"badge");
                hash.update(badge.0.to_be_bytes());
            }
            Self::Channel(number) => {
                hash.update(b"channel");
                hash.update(number.0.to_be_bytes());
            }
            Self::Undated => hash.update(b"undated"),
        }
        let [a, b, c, d, e, f, g, h, ..] = <[u8; 32]>::from(hash.finalize());
        u64::from_be_bytes([a, b, c, d, e, f, g, h])
    }
}
