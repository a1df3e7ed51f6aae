//! A live view of one channel, for user interfaces. It works offline from the local store.

mod rows;

use std::sync::Arc;

use throng_client::{AnnotatedEntry, Epoch, Seq};
use tokio::sync::watch;

use crate::client::{Client, Session, open_view};
use crate::execute::direction;
use crate::failure::Failure;
use crate::log::LogEntry;
use crate::presence::Audience;
use crate::runtime::on_runtime;
use crate::types::{Entry, Place, convert};

pub use rows::{KeyedRow, RowContent, RowDiff, RowReader, RowSplice};

// The messages that a [`Chat`] shows.
#[derive(Debug, Clone, Copy, uniffi::Enum)]
#[non_exhaustive]
pub enum ViewKind {
    // The channel's messages. `hide_replies` omits the replies that are only in their threads.
    Messages { allow_skip: bool, hide_replies: bool },
    // A root and its replies.
    Replies { root: Place },
    // The pinned messages, latest pin first.
    Pins,
}

// A snapshot of a channel view.
#[derive(Debug, Clone, uniffi::Record)]
#[non_exhaustive]
pub struct ChatView {
    // Grows with every update.
    pub version: u64,
    // The rows, oldest first.
    pub rows: Vec<ChatRow>,
}

// A row of a channel view.
#[derive(Debug, Clone, PartialEq, Eq, uniffi::Enum)]
#[non_exhaustive]
#[expect(
    clippy::large_enum_variant,
    reason = "UniFFI has no boxes, and most rows are messages"
)]
pub enum ChatRow {
    // A message in its current state.
    Loaded { entry: LogEntry },
    // The range between two sequence numbers may contain messages; [`Chat::load`] fills it.
    // The edge has `skipped` about this many of them.
    Gap { after: u64, before: u64, skipped: u64 },
}

// A row of [`Shown`].
#[derive(Debug, Clone, PartialEq, Eq, uniffi::Enum)]
pub enum Row {
    // A message in its current state.
    Message {
        // The message.
        entry: Entry,
    },
    // A gap that may contain messages; [`Chat::load`] fills it.
    NotLoaded {
        // The sequence number before the gap; 0 at the start of the log.
        after: u64,
        // The sequence number after the gap.
        before: u64,
    },
}

// A live view of a channel.
#[derive(Debug, uniffi::Object)]
pub struct Chat {
    // Nothing once it is closed.
    chat: watch::Sender<Option<Arc<throng_client::Chat>>>,
    session: Arc<Session>,
}

// A snapshot of a channel view. [`ChatView`] supersedes it.
#[derive(Debug, Clone, uniffi::Record)]
pub struct Shown {
    // Grows with every update.
    pub version: u64,
    // The rows, oldest first.
    pub rows: Vec<Row>,
}

impl Chat {
    pub(crate) fn new(chat: throng_client::Chat, session: Arc<Session>) -> Self {
        Self {
            session,
            chat: watch::Sender::new(Some(Arc::new(chat))),
        }
    }

    fn chat(&self) -> Result<Arc<throng_client::Chat>, Failure> {
        self.chat.borrow().clone().ok_or_else(|| Failure::closed("chat"))
    }

    fn view(&self) -> Result<ChatView, Failure> {
        let chat = self.chat()?;
        let me = self.session.user();
        let version = chat.version();
        let rows = chat.with_timeline(|timeline| {
            let row = |row: throng_client::Row<'_>| match row {
                throng_client::Row::Message(entry) => {
                    let annotations = timeline.annotations(entry.seq).cloned().unwrap_or_default();
                    let message = AnnotatedEntry::new(timeline.epoch(), entry.clone(), annotations);
                    let entry = LogEntry {
                        shown_reactions: convert(timeline.reactions(entry.seq)),
                        ..LogEntry::new(message, me.as_ref())
                    };
                    ChatRow::Loaded { entry }
                }
                throng_client::Row::NotLoaded(gap) => ChatRow::Gap {
                    after: gap.after.0,
                    before: gap.before.0,
                    skipped: timeline.skipped(gap).unwrap_or(0),
                },
            };
            timeline.rows().map(row).collect()
        });
        Ok(ChatView { version, rows })
    }
}

#[uniffi::export]
impl Client {
    // Like `view`, but reads the local store on the library's thread. With a `window`, the view keeps at most this many messages.
    pub async fn open_chat(
        &self,
        group: String,
        channel: String,
        kind: ViewKind,
        window: Option<u32>,
    ) -> Result<Chat, Failure> {
        let client = self.session.client.clone();
        let opened = on_runtime(async move {
            let chat = open_view(&client, &group, &channel, kind)?;
            if let Some(messages) = window {
                chat.set_window(messages as usize);
            }
            Ok::<_, Failure>(chat)
        });
        Ok(Chat::new(opened.await??, Arc::clone(&self.session)))
    }
}

#[uniffi::export]
impl Chat {
    // Returns the current snapshot as soon as it differs from `version`. An error is final. Cancel-safe.
    pub async fn next(&self, version: Option<u64>) -> Result<ChatView, Failure> {
        if let Some(version) = version {
            self.changed(version).await?;
        }
        self.view()
    }

    // Returns the current snapshot. Fails once the view is closed.
    pub fn shown(&self) -> Result<Shown, Failure> {
        let ChatView { version, rows } = self.view()?;
        let rows = rows.into_iter().map(|row| match row {
            ChatRow::Loaded { entry } => Row::Message { entry: entry.into() },
            ChatRow::Gap { after, before, .. } => Row::NotLoaded { after, before },
        });
        Ok(Shown {
            version,
            rows: rows.collect(),
        })
    }

    // Waits until the view differs from the snapshot `version`. An error is final.
    pub async fn changed(&self, version: u64) -> Result<(), Failure> {
        let (chat, mut open) = (self.chat()?, self.chat.subscribe());
        tokio::select! {
            biased;
            _ = open.wait_for(Option::is_none) => Err(Failure::closed("chat")),
            changed = chat.changed_since(version) => Ok(changed.map(drop)?),
        }
    }

    // Returns the typists and viewers as soon as they differ from `last`. An error is final. Cancel-safe.
    pub async fn audience(&self, last: Option<Audience>) -> Result<Audience, Failure> {
        let mut audience = self.chat()?.audience();
        loop {
            let current = Audience::from(&*audience.borrow_and_update());
            if last.as_ref() != Some(&current) {
                return Ok(current);
            }
            let version = self.chat()?.version();
            tokio::select! {
                Ok(()) = audience.changed() => {}
                // Only the rows report the end of the view. The empty audience precedes it (AU-6.9-M4).
                changed = self.changed(version) => {
                    if !audience.borrow().has_changed() {
                        changed?;
                    }
                }
            }
        }
    }

    // Loads a page before or after `anchor`.
    pub async fn load(&self, anchor: u64, after: bool) -> Result<(), Failure> {
        let chat = self.chat()?;
        Ok(on_runtime(async move { chat.load(Seq(anchor), direction(after)).await }).await??)
    }

    // Centres the window on a message that the user is reading; without one, it follows the newest message. Does not block.
    pub fn set_window_anchor(&self, seq: Option<u64>) {
        if let Ok(chat) = self.chat() {
            chat.set_window_anchor(seq.map(Seq));
        }
    }

    // Hides a message from this user on all devices. This cannot be undone.
    pub async fn hide(&self, target: Place) -> Result<(), Failure> {
        let epoch = Epoch(target.epoch);
        let seqs = vec![Seq(target.seq)];
        let chat = self.chat()?;
        Ok(on_runtime(async move { chat.hide(epoch, seqs).await }).await??)
    }

    // Whether the view is closed.
    pub fn is_closed(&self) -> bool {
        self.chat.borrow().is_none()
    }

    // Closes the view, and fails any pending `next`, `changed` or `audience`.
    pub fn end(&self) {
        self.chat.send_replace(None);
    }
}
