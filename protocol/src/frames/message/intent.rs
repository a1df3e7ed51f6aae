//! Prefetch hints that a client sends while opening its session.

use super::codec::Decoded;
use super::fields::Fields;
use crate::frames::wire::v1;
use crate::model::ids::{ChannelId, GroupId};

tables! {
    /// A group, or a channel of it, that a client is about to ask for.
    #[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
    pub struct Intent: Element<IntentArgs> where check_channel {
        /// The group.
        pub group: GroupId,
        /// The channel; `None` for the group alone.
        pub channel: Option<ChannelId>,
    }
}

/// An error in the channel takes precedence.
fn check_channel(fields: &Fields<'_>, t: &v1::Intent<'_>) -> Decoded<()> {
    fields
        .optional_name::<ChannelId>("channel", t.channel())
        .map(drop)
}
