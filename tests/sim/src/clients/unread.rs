//! Read positions, unread counts and channel lists.

use std::sync::Arc;

use throng_client::{ChannelList, Client as Sdk, Code, ListRow, ReadUpTo, RequestError};
use throng_protocol::ids::{Epoch, Position, Seq};
use tokio::sync::watch;
use tokio::time::sleep;

use super::asks::unnamed;
use super::{AGAIN, Driver};
use crate::history::{Answer, Channel};
use crate::world::SECRET;

/// The channel list that a device refreshes on demand. It survives restarts.
pub(super) type List = Arc<tokio::sync::Mutex<ChannelList>>;

/// The channel list that live updates keep current while the device runs.
pub(super) type Live = Arc<watch::Sender<ChannelList>>;

/// The last row for [`SECRET`] that has ever appeared in a device's live list. It survives restarts. The next `List` response removes
/// a leaked row, so checking only the current list would miss the leak.
pub(super) type Leak = Arc<parking_lot::Mutex<Option<Answer>>>;

impl Driver {
    /// Applies live updates to the channel list for as long as the client runs.
    pub(super) async fn keep_live(self, sdk: Sdk) {
        let mut list = ChannelList::default();
        loop {
            match sdk.list_changed(&mut list).await {
                Ok(()) => {
                    if let Some(row) = list.get(&SECRET.group().id(), &SECRET.id()) {
                        *self.leak.lock() = Some(row_answer(row));
                    }
                    self.live.send_replace(list.clone());
                }
                Err(_) => sleep(AGAIN).await,
            }
        }
    }

    /// Waits until the live list's row has reached `head` and `read`, and returns it. Does not wait if `head` is 0. For [`SECRET`], returns
    /// the last row that the list has ever had, if any.
    pub(super) async fn live(&self, channel: Channel, head: Seq, read: Seq) -> Answer {
        if let Some(leaked) = self.leak.lock().clone().filter(|_| channel == SECRET) {
            return leaked;
        }
        let (group, id) = channel.names();
        let mut lists = self.live.subscribe();
        let knows = |list: &ChannelList| {
            let row = list.get(&group, &id);
            head == Seq(0) || row.is_some_and(|row| row.head >= head && row.read.position.seq >= read)
        };
        let Ok(list) = lists.wait_for(knows).await else {
            return unnamed();
        };
        // No request was sent, so a missing row has no error code.
        list.get(&group, &id).map_or(Answer::ABANDONED, row_answer)
    }

    /// Refreshes the list, and returns a channel's row.
    pub(super) async fn listed(&self, sdk: &Sdk, channel: Channel) -> Result<Answer, RequestError> {
        let (group, id) = channel.names();
        let mut list = self.list.lock().await;
        sdk.refresh_list(&mut list).await?;
        let missing = match list.rows().any(|(other, _)| *other == group) {
            true => Code::ChannelUnknown,
            false => Code::NotMember,
        };
        Ok(list.get(&group, &id).map_or(Answer::refused(missing), row_answer))
    }
}

fn row_answer(row: &ListRow) -> Answer {
    Answer::Unread {
        read: row.read.position.seq,
        head: row.head,
        count: row.unread,
    }
}

/// Marks a channel as read up to `upto` or, with `unread`, as unread after it. Read positions are sent in generation 0, so the cluster
/// ignores them as outdated once the user has marked the channel as unread.
pub(super) async fn mark(
    sdk: &Sdk,
    channel: Channel,
    upto: Seq,
    unread: bool,
) -> Result<Answer, RequestError> {
    let (group, id) = channel.names();
    let position = Position {
        epoch: Epoch(1),
        seq: upto,
    };
    let read = ReadUpTo {
        position,
        // A mark as unread names a generation that was never issued. The cluster treats that as the current one, but the SDK does
        // not adopt the result. Later read positions thus stay in generation 0, like those of a device that has missed the mark.
        generation: if unread { 1_000_000 } else { 0 },
    };
    let holds = match unread {
        true => sdk.mark_unread(&group, &id, read).await?,
        false => sdk.mark_read(&group, &id, read).await?,
    };
    Ok(Answer::ReadUpTo(holds.position.seq))
}

pub(super) async fn unread(sdk: &Sdk, channel: Channel) -> Result<Answer, RequestError> {
    let (group, id) = channel.names();
    let found = sdk.unread(&group, None).await?;
    let found = found.channels.into_iter().find(|row| row.channel == id);
    Ok(found.map_or_else(unnamed, |row| Answer::Unread {
        read: row.read.position.seq,
        head: row.head,
        count: row.unread,
    }))
}
