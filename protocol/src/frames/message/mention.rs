//! Frames for querying the user's mentions.

use super::RequestId;
use super::codec::{Bounded, Decoded, Text, list};
use super::fields::Fields;
use crate::frames::wire::v1;
use crate::model::Mention;
use crate::model::ids::GroupId;
use crate::model::limits::{MENTIONS_CURSOR_BYTES_MAX, MENTIONS_PAGE_MAX};

macro_rules! mention {
    ($($listed:tt)*) => {
        list! { $($listed)*
            /// Client: where the user was mentioned.
            ReadMentions = 38 asks Mentioned of group,
            /// Server: the mentions.
            Mentioned = 39 answers request,
        }
    };
}

const MENTIONS: Bounded = list(MENTIONS_PAGE_MAX as usize).of("mentions");

tables! {
    /// See [`Message::ReadMentions`](super::Message::ReadMentions).
    #[derive(Debug, Clone, PartialEq, Eq)]
    pub struct ReadMentions: Request<ReadMentionsArgs> where check_limit {
        /// Answered with it.
        pub request: RequestId,
        /// The group.
        pub group: GroupId,
        /// The `next` of an answer before; empty for the newest mentions.
        pub since: String = Text(MENTIONS_CURSOR_BYTES_MAX),
        /// Only what came after the first answer that `since` goes back to.
        pub newer: bool,
        /// Most mentions; 0 leaves it to the server.
        pub limit: u32,
    }

    /// See [`Message::Mentioned`](super::Message::Mentioned).
    #[derive(Debug, Clone, PartialEq, Eq)]
    pub struct Mentioned: Response<MentionedArgs> {
        /// The request it answers.
        pub request: RequestId,
        /// The mentions, the newest first.
        pub mentions: Vec<Mention> = MENTIONS,
        /// What to ask with for those that follow.
        pub next: String = Text(MENTIONS_CURSOR_BYTES_MAX),
        /// Whether there may be more now.
        pub more: bool,
        /// Parts of the cluster that did not answer; what they hold comes with `next`.
        pub missing: u32,
    }
}

table! {
    Mention: Element<MentionArgs> {
        channel,
        number,
        position as (epoch, seq),
        ts,
        sender,
        sender_number,
        how as (all, role, user_group, user),
    }
}

fn check_limit(fields: &Fields<'_>, t: &v1::ReadMentions<'_>) -> Decoded<()> {
    fields.at_most("limit", t.limit() as usize, MENTIONS_PAGE_MAX as usize)
}
