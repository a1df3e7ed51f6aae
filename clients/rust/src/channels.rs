//! Listing the user's channels in a group.

use throng_protocol::ids::{ChannelId, GroupId};
use throng_protocol::message::{ListedChannel, ReadChannels, UNSENT};

use crate::client::Client;
use crate::error::RequestError;

/// A page of the channels of a group that the user can access.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Channels {
    /// The channels, in byte order of their names.
    pub channels: Vec<ListedChannel>,
    /// The channel to open first; `None` if the group has no default or the user cannot access it.
    pub default_channel: Option<ChannelId>,
    /// Whether another page follows.
    pub more: bool,
}

impl Client {
    /// Lists the channels of a group that the user can access. Pass `None` for the first page, then the last name
    /// returned while `more` is set.
    pub async fn channels(
        &self,
        group: &GroupId,
        after: Option<&ChannelId>,
    ) -> Result<Channels, RequestError> {
        let read = ReadChannels {
            request: UNSENT,
            group: group.clone(),
            after: after.cloned(),
        };
        let found = self.ask(read).await?;
        Ok(Channels {
            channels: found.channels,
            default_channel: found.default_channel,
            more: found.more,
        })
    }
}
