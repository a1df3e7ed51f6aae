//! Live views for user interfaces: one channel, and the channel list. Both work offline from the local store.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use throng_client::{ChannelList, Class, Direction, Epoch, GroupId, LastMessage, ListRow, Seq};
use tokio::sync::watch;

use crate::client::Session;
use crate::failure::Failure;
use crate::inside::inside;
use crate::types::{Entry, Place};

/// Between two attempts to read the list when it cannot be read for the moment.
const AGAIN: Duration = Duration::from_secs(1);

/// A row of a channel view.
#[derive(Debug, Clone, PartialEq, Eq, uniffi::Enum)]
pub enum Row {
    /// A message in its current state.
    Message {
        /// The message.
        entry: Entry,
    },
    /// A gap that may contain messages; [`Chat::load`] fills it.
    NotLoaded {
        /// The sequence number before the gap; 0 at the start of the log.
        after: u64,
        /// The sequence number after the gap.
        before: u64,
    },
}

/// A live view of a channel.
#[derive(Debug, uniffi::Object)]
pub struct Chat {
    /// Nothing once it is closed.
    chat: watch::Sender<Option<Arc<throng_client::Chat>>>,
    _session: Arc<Session>,
}

/// A snapshot of a channel view.
#[derive(Debug, Clone, uniffi::Record)]
pub struct Shown {
    /// Grows with every update.
    pub version: u64,
    /// The rows, oldest first.
    pub rows: Vec<Row>,
}

impl Chat {
    pub(crate) fn new(chat: throng_client::Chat, session: Arc<Session>) -> Self {
        Self {
            _session: session,
            chat: watch::Sender::new(Some(Arc::new(chat))),
        }
    }

    fn chat(&self) -> Result<Arc<throng_client::Chat>, Failure> {
        self.chat.borrow().clone().ok_or_else(closed)
    }
}

fn closed() -> Failure {
    Failure::Closed {
        code: None,
        detail: "the chat is closed".to_owned(),
    }
}

#[uniffi::export]
impl Chat {
    /// Returns the current snapshot. Fails once the view is closed.
    pub fn shown(&self) -> Result<Shown, Failure> {
        let chat = self.chat()?;
        let version = chat.version();
        let rows = chat.show(|timeline| {
            let epoch = timeline.epoch();
            let row = |row: throng_client::Row<'_>| match row {
                throng_client::Row::Message(entry) => Row::Message {
                    entry: Entry::new(epoch, entry.clone()),
                },
                throng_client::Row::NotLoaded(gap) => Row::NotLoaded {
                    after: gap.after.0,
                    before: gap.before.0,
                },
            };
            timeline.rows().map(row).collect()
        });
        Ok(Shown { version, rows })
    }

    /// Waits until the view differs from the snapshot `version`. An error is final.
    pub async fn changed(&self, version: u64) -> Result<(), Failure> {
        let (chat, mut open) = (self.chat()?, self.chat.subscribe());
        tokio::select! {
            biased;
            _ = open.wait_for(Option::is_none) => Err(closed()),
            changed = chat.changed_since(version) => Ok(changed.map(drop)?),
        }
    }

    /// Loads a page before or after `anchor`.
    pub async fn load(&self, anchor: u64, after: bool) -> Result<(), Failure> {
        let direction = if after {
            Direction::After
        } else {
            Direction::Before
        };
        Ok(self.chat()?.load(Seq(anchor), direction).await?)
    }

    /// Hides a message from this user on all devices. This cannot be undone.
    pub async fn hide(&self, target: Place) -> Result<(), Failure> {
        let (epoch, seqs) = (Epoch(target.epoch), vec![Seq(target.seq)]);
        Ok(self.chat()?.hide(epoch, seqs).await?)
    }

    /// Whether the view is closed.
    pub fn is_closed(&self) -> bool {
        self.chat.borrow().is_none()
    }

    /// Closes the view, and fails any pending `changed`.
    pub fn end(&self) {
        self.chat.send_replace(None);
    }
}

/// A row of the channel list.
#[derive(Debug, Clone, PartialEq, Eq, uniffi::Record)]
pub struct Listed {
    /// The group of the channel.
    pub group: String,
    /// The channel's name.
    pub channel: String,
    /// The unread count.
    pub unread: u64,
    /// The number of unread messages that mention the user.
    pub mentions: u64,
    /// Whether the channel is restricted to its access list.
    pub is_private: bool,
    /// Whether the user has pinned the channel.
    pub is_pinned: bool,
    /// Whether the user has a saved draft.
    pub has_draft: bool,
    /// The last message, if there is one.
    pub last: Option<Last>,
}

/// The preview of a channel's last message.
#[derive(Debug, Clone, PartialEq, Eq, uniffi::Record)]
pub struct Last {
    /// The sequence number.
    pub seq: u64,
    /// The timestamp, in Unix seconds.
    pub at_s: u64,
    /// Whether it was recalled or deleted.
    pub is_gone: bool,
    /// The sender, if the row includes the content.
    pub sender: Option<String>,
    /// The body, if the row includes the content. Long messages are omitted.
    pub body: Option<Vec<u8>>,
}

impl From<&LastMessage> for Last {
    fn from(last: &LastMessage) -> Self {
        let content = last.content.as_ref();
        Self {
            seq: last.seq.0,
            at_s: last.at_s,
            is_gone: last.gone,
            sender: content.map(|content| content.sender.as_str().to_owned()),
            body: content.map(|content| content.body.to_vec()),
        }
    }
}

fn listed(group: &GroupId, row: &ListRow) -> Listed {
    Listed {
        group: group.as_str().to_owned(),
        channel: row.channel.as_str().to_owned(),
        unread: row.unread,
        mentions: row.mentions,
        is_private: row.private,
        is_pinned: row.pinned,
        has_draft: row.draft,
        last: row.last.as_ref().map(Last::from),
    }
}

/// A live view of the user's channel list, for one reader.
#[derive(Debug, uniffi::Object)]
pub struct Channels {
    session: Arc<Session>,
    list: Mutex<ChannelList>,
    /// As any reader knows it last.
    newest: Arc<Mutex<ChannelList>>,
    closed: watch::Sender<bool>,
}

impl Channels {
    pub(crate) fn new(session: Arc<Session>, newest: Arc<Mutex<ChannelList>>) -> Self {
        let list = newest.lock().clone();
        Self {
            session,
            list: Mutex::new(list),
            newest,
            closed: watch::Sender::new(false),
        }
    }

    fn keep(&self, list: ChannelList) {
        (*self.newest.lock(), *self.list.lock()) = (list.clone(), list);
    }
}

#[uniffi::export]
impl Channels {
    /// Returns the visible channels in display order: pinned ones first, then by their last message, newest first.
    pub fn rows(&self) -> Vec<Listed> {
        let list = self.list.lock();
        let shown = list.shown().into_iter();
        shown.map(|(group, row)| listed(group, row)).collect()
    }

    /// Waits until the list changes; the first call loads it. Fails once the client or the view is closed.
    pub async fn changed(self: Arc<Self>) -> Result<(), Failure> {
        let mut closed = self.closed.subscribe();
        let followed = async move {
            loop {
                let mut list = self.list.lock().clone();
                match self.session.client.list_changed(&mut list).await {
                    Ok(()) => {
                        self.keep(list);
                        return Ok(());
                    }
                    Err(error) if error.class == Class::Retryable => tokio::time::sleep(AGAIN).await,
                    Err(error) => return Err(error),
                }
            }
        };
        tokio::select! {
            biased;
            _ = closed.wait_for(|closed| *closed) => Err(Failure::Closed {
                code: None,
                detail: "the list is closed".to_owned(),
            }),
            followed = inside(followed) => Ok(followed??),
        }
    }

    /// Syncs the list with the cluster now.
    pub async fn refresh(&self) -> Result<(), Failure> {
        let mut list = self.list.lock().clone();
        self.session.client.refresh_list(&mut list).await?;
        self.keep(list);
        Ok(())
    }

    /// Closes the view, and fails any pending `changed`.
    pub fn end(&self) {
        self.closed.send_replace(true);
    }
}
