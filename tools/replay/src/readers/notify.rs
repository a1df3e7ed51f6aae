//! `--notify-cases`: the workload for notification levels and badge counts.
//!
//! During the trace, readers change their settings at random, and a [`Moderator`] changes the defaults and sends, edits and recalls
//! mentions in three channels of its own. Every list that a reader fetches is checked. After the trace a [`script`] produces each case
//! once, so that coverage depends on neither seed nor speed, and also checks the live lists and the Server API.

mod model;
mod moderator;
mod script;
mod verdict;
mod view;
mod writes;

use throng_client::{ChannelId, ChannelList};

pub use self::model::History;
pub use self::moderator::Moderator;
pub use self::verdict::BadgeReport;
pub use self::view::ListView;
use crate::Error;
use crate::context::Context;

/// The moderator's channels. Its messages stay out of the trace's channels, whose deliveries are audited.
fn channels() -> [ChannelId; 3] {
    ["notify-1", "notify-2", "notify-3"]
        .map(|name| ChannelId::new(name).expect("invariant: the names are valid constants"))
}

/// Creates the moderator's channels. If one exists, the group may have settings of an earlier run, which the model would not know.
pub async fn create_channels(context: &Context) -> Result<(), Error> {
    let (owner, group) = (&context.owner, &context.group);
    let mut list = ChannelList::default();
    let listed = owner.refresh_list(&mut list).await;
    listed.map_err(|error| Error::refused("cannot list the channels", group.as_str(), &error))?;
    for channel in channels() {
        if list.get(group, &channel).is_some() {
            return Err(Error::usage(
                format!("the group or the trace already has a channel `{channel}`"),
                "--notify-cases",
                "choose a new --group, or rename the channel in the trace",
            ));
        }
        let created = owner.create_channel(group, &channel).await;
        created.map_err(|error| Error::refused("cannot create a channel", channel.as_str(), &error))?;
    }
    Ok(())
}
