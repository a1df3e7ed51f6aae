//! A live view of the channel list, for user interfaces. It works offline from the local store.

use std::sync::Arc;

use parking_lot::Mutex;
use throng_client::{LastMessage, ListItem, LiveList, Position};
use tokio::sync::watch;

use crate::client::Session;
use crate::failure::Failure;
use crate::notifications::EffectiveLevel;
use crate::runtime::on_runtime;
use crate::types::{Place, read_position};

// A snapshot of the channel list.
#[derive(Debug, Clone, uniffi::Record)]
#[non_exhaustive]
pub struct ListView {
    // Grows with every update.
    pub version: u64,
    // The visible channels, pinned ones first and then by their last message, newest first. The hidden ones follow.
    pub rows: Vec<ListRow>,
    // Whether the list is cut at a limit, so that some channels are missing.
    pub is_truncated: bool,
    // Whether part of the cluster is down, so that rows may be stale and groups may be missing.
    pub is_partial: bool,
}

// A row of the channel list.
#[derive(Debug, Clone, PartialEq, Eq, uniffi::Record)]
#[non_exhaustive]
pub struct ListRow {
    // The group of the channel.
    pub group: String,
    // The channel's name.
    pub channel: String,
    // The group's title; empty if it has none.
    pub group_title: String,
    // The channel's title; empty if it has none.
    pub title: String,
    // The number of unread messages.
    pub unread: u64,
    // The number of unread messages that mention the user.
    pub mentions: u64,
    // Whether the channel is restricted to its access list.
    pub is_private: bool,
    // Whether the user has pinned the channel.
    pub is_pinned: bool,
    // Whether the user has hidden the channel until its next message.
    pub is_hidden: bool,
    // Whether the user has a saved draft.
    pub has_draft: bool,
    // The last entry included in the counts.
    pub head: Place,
    // The read position; seq 0 if nothing was read.
    pub read: Place,
    // The last message, if there is one.
    pub last: Option<Preview>,
    // The notification level, without quiet hours.
    pub notifications: EffectiveLevel,
    // The channel's share of the badge count.
    pub badge: u64,
    // Whether a shard is down, so that the row has its last known values, or none.
    pub is_stale: bool,
    // The other user, if this is a direct chat.
    pub peer: Option<String>,
}

impl From<ListItem<'_>> for ListRow {
    fn from(item: ListItem<'_>) -> Self {
        let row = item.row;
        let epoch = item.row.epoch;
        Self {
            group: item.group.as_str().to_owned(),
            channel: row.channel.as_str().to_owned(),
            group_title: item.group_title.to_owned(),
            title: item.title.to_owned(),
            unread: row.unread,
            mentions: row.mentions,
            is_private: row.private,
            is_pinned: row.pinned,
            is_hidden: row.hidden,
            has_draft: row.draft,
            head: Position { epoch, seq: row.head }.into(),
            read: read_position(epoch, row.read),
            last: row.last.as_ref().map(Preview::from),
            notifications: item.level.into(),
            badge: item.badge,
            peer: item.peer.map(|peer| peer.as_str().to_owned()),
            is_stale: item.stale,
        }
    }
}

// A channel's last message. Only short messages in the top rows have a sender, a content type and a body.
#[derive(Debug, Clone, PartialEq, Eq, uniffi::Record)]
#[non_exhaustive]
pub struct Preview {
    // The sequence number.
    pub seq: u64,
    // The timestamp, in Unix seconds.
    pub at_s: u64,
    // Whether it was recalled or deleted.
    pub is_gone: bool,
    // The sender's name.
    pub sender: Option<String>,
    // The application-defined content type.
    pub content_type: Option<String>,
    // The body.
    pub body: Option<Vec<u8>>,
}

impl From<&LastMessage> for Preview {
    fn from(last: &LastMessage) -> Self {
        let content = last.content.as_ref();
        Self {
            seq: last.seq.0,
            at_s: last.at_s,
            is_gone: last.gone,
            sender: content.map(|content| content.sender.as_str().to_owned()),
            content_type: content.map(|content| content.content_type.clone()),
            body: content.map(|content| content.body.to_vec()),
        }
    }
}

// A row of the channel list. [`ListRow`] supersedes it.
#[derive(Debug, Clone, PartialEq, Eq, uniffi::Record)]
pub struct Listed {
    // The group of the channel.
    pub group: String,
    // The channel's name.
    pub channel: String,
    // The unread count.
    pub unread: u64,
    // The number of unread messages that mention the user.
    pub mentions: u64,
    // Whether the channel is restricted to its access list.
    pub is_private: bool,
    // Whether the user has pinned the channel.
    pub is_pinned: bool,
    // Whether the user has a saved draft.
    pub has_draft: bool,
    // The last message, if there is one.
    pub last: Option<Last>,
}

// The preview of a channel's last message.
#[derive(Debug, Clone, PartialEq, Eq, uniffi::Record)]
pub struct Last {
    // The sequence number.
    pub seq: u64,
    // The timestamp, in Unix seconds.
    pub at_s: u64,
    // Whether it was recalled or deleted.
    pub is_gone: bool,
    // The sender, if the row includes the content.
    pub sender: Option<String>,
    // The body, if the row includes the content. Long messages are omitted.
    pub body: Option<Vec<u8>>,
}

impl From<ListRow> for Listed {
    fn from(row: ListRow) -> Self {
        Self {
            group: row.group,
            channel: row.channel,
            unread: row.unread,
            mentions: row.mentions,
            is_private: row.is_private,
            is_pinned: row.is_pinned,
            has_draft: row.has_draft,
            last: row.last.map(|last| Last {
                seq: last.seq,
                at_s: last.at_s,
                is_gone: last.is_gone,
                sender: last.sender,
                body: last.body,
            }),
        }
    }
}

// A live view of the user's channel list, for one reader.
#[derive(Debug, uniffi::Object)]
pub struct Channels {
    session: Arc<Session>,
    // The list and its version. An update works on a copy, so that the list stays readable.
    list: Mutex<(LiveList, u64)>,
    closed: watch::Sender<bool>,
}

impl Channels {
    pub(crate) fn new(session: Arc<Session>) -> Self {
        let list = session.newest_list.lock().clone();
        Self {
            session,
            list: Mutex::new((list, 0)),
            closed: watch::Sender::new(false),
        }
    }

    fn replace(&self, list: LiveList) {
        *self.session.newest_list.lock() = list.clone();
        let mut current = self.list.lock();
        *current = (list, current.1 + 1);
    }

    fn view(&self) -> ListView {
        let (list, version) = &*self.list.lock();
        let rows = list.rows().into_iter().chain(list.hidden_rows());
        ListView {
            version: *version,
            rows: rows.map(ListRow::from).collect(),
            is_truncated: list.is_truncated(),
            is_partial: list.is_partial(),
        }
    }
}

#[uniffi::export]
impl Channels {
    // Returns the current snapshot as soon as it differs from `version`. The first wait loads the list. Fails once the
    // client or the view is closed. Cancel-safe.
    pub async fn next(self: Arc<Self>, version: Option<u64>) -> Result<ListView, Failure> {
        let current = self.list.lock().1;
        if version == Some(current) {
            Arc::clone(&self).changed().await?;
        }
        Ok(self.view())
    }

    // Returns the visible channels in display order: pinned ones first, then by their last message, newest first.
    pub fn rows(&self) -> Vec<Listed> {
        let visible = self.view().rows.into_iter().filter(|row| !row.is_hidden);
        visible.map(Listed::from).collect()
    }

    // Waits until the list changes; the first call loads it. Fails once the client or the view is closed.
    pub async fn changed(self: Arc<Self>) -> Result<(), Failure> {
        let mut closed = self.closed.subscribe();
        // On the runtime, because every update writes to the local store.
        let updated = async move {
            let mut list = self.list.lock().0.clone();
            list.changed().await?;
            self.replace(list);
            Ok(())
        };
        tokio::select! {
            biased;
            _ = closed.wait_for(|closed| *closed) => Err(Failure::closed("list")),
            updated = on_runtime(updated) => updated?,
        }
    }

    // Syncs the list with the cluster now.
    pub async fn refresh(&self) -> Result<(), Failure> {
        let mut list = self.list.lock().0.clone();
        let refreshed = on_runtime(async move { list.refresh().await.map(|()| list) });
        self.replace(refreshed.await??);
        Ok(())
    }

    // Closes the view, and fails any pending `next` or `changed`.
    pub fn end(&self) {
        self.closed.send_replace(true);
    }
}
