//! The rows of a chat as diffs, so that an update moves only the changed rows across the FFI.

use std::sync::Arc;

use throng_client::{ChatDiff, ChatItem, ChatView, UserId};
use tokio::sync::Mutex;

use super::Chat;
use crate::PendingMessage;
use crate::failure::Failure;
use crate::log::LogEntry;
use crate::runtime::on_runtime;
use crate::types::convert;

// One reader of a chat's rows.
#[derive(Debug, uniffi::Object)]
pub struct RowReader {
    chat: Arc<Chat>,
    state: Arc<Mutex<State>>,
}

#[derive(Debug, Default)]
struct State {
    view: ChatView,
    /// The last diff and its number. It is returned again if a cancelled caller has missed it.
    last: ChatDiff,
    number: u64,
}

// The changes to a reader's rows.
#[derive(Debug, Clone, uniffi::Record)]
#[non_exhaustive]
pub struct RowDiff {
    // The ordinal, starting at 1.
    pub number: u64,
    // Ascending. Apply all of them in this order before drawing.
    pub splices: Vec<RowSplice>,
}

// The replacement of a range of rows.
#[derive(Debug, Clone, uniffi::Record)]
#[non_exhaustive]
pub struct RowSplice {
    // The start of the range, after the earlier splices of the diff.
    pub index: u32,
    // The length of the range.
    pub removed: u32,
    // The rows that take its place.
    pub inserted: Vec<KeyedRow>,
}

// A row with its identity.
#[derive(Debug, Clone, uniffi::Record)]
#[non_exhaustive]
pub struct KeyedRow {
    // Unique among the rows. A pending message passes it on to its stored message.
    pub key: String,
    // What to display.
    pub content: RowContent,
}

// The content of a [`KeyedRow`].
#[derive(Debug, Clone, uniffi::Enum)]
#[non_exhaustive]
#[expect(
    clippy::large_enum_variant,
    reason = "UniFFI has no boxes, and most rows are messages"
)]
pub enum RowContent {
    // A stored message in its current state.
    Message { entry: LogEntry },
    // The range between two sequence numbers may contain messages; [`Chat::load`] fills it.
    // The edge has `skipped` about this many of them.
    Gap { after: u64, before: u64, skipped: u64 },
    // A message of the user that is on its way, or has failed.
    Pending { message: PendingMessage },
}

#[uniffi::export]
impl Chat {
    // Creates a reader of the rows. With `pending`, they end with the user's pending and failed messages.
    pub fn reader(self: Arc<Self>, pending: bool) -> RowReader {
        let mut state = State::default();
        if !pending {
            state.view = ChatView::without_pending();
        }
        RowReader {
            chat: self,
            state: Arc::new(Mutex::new(state)),
        }
    }
}

#[uniffi::export]
impl RowReader {
    // Returns the diff after number `applied`. For 0 it returns at once, with the difference from an empty list.
    // An error is final. Cancel-safe.
    pub async fn next(&self, applied: u64) -> Result<RowDiff, Failure> {
        let chat = self.chat.chat()?;
        let mut open = self.chat.chat.subscribe();
        let state = Arc::clone(&self.state);
        // A load holds the timeline while it reads the disk, and the caller's thread must not wait for that.
        let next = on_runtime(async move { state.lock().await.next(&chat, applied).await });
        let diff = tokio::select! {
            biased;
            _ = open.wait_for(Option::is_none) => return Err(Failure::closed("chat")),
            diff = next => diff??,
        };
        let me = self.chat.session.user();
        let count = |rows: usize| u32::try_from(rows).unwrap_or(u32::MAX);
        let splices = diff.splices.iter().map(|splice| RowSplice {
            index: count(splice.index),
            removed: count(splice.removed),
            inserted: splice
                .inserted
                .iter()
                .map(|row| KeyedRow::new(row, me.as_ref()))
                .collect(),
        });
        Ok(RowDiff {
            number: applied + 1,
            splices: splices.collect(),
        })
    }
}

impl State {
    async fn next(&mut self, chat: &throng_client::Chat, applied: u64) -> Result<ChatDiff, Failure> {
        if applied == self.number {
            self.last = chat.next_diff(&mut self.view).await?;
            self.number += 1;
        } else if self.number.checked_sub(1) != Some(applied) {
            return Err(Failure::invalid(
                "applied: not the number of this reader's last diff",
            ));
        }
        Ok(self.last.clone())
    }
}

impl KeyedRow {
    fn new(row: &ChatItem, me: Option<&UserId>) -> Self {
        use throng_client::ChatItemContent as Native;
        let gap = |after, before, skipped| RowContent::Gap {
            after,
            before,
            skipped,
        };
        let content = match &row.content {
            Native::Message {
                message, reactions, ..
            } => {
                let mut entry = LogEntry::new(message.clone(), me);
                entry.shown_reactions = convert(reactions.clone());
                RowContent::Message { entry }
            }
            Native::Gap {
                gap: range, skipped, ..
            } => gap(range.after.0, range.before.0, skipped.unwrap_or(0)),
            Native::Pending(message) => RowContent::Pending {
                message: message.into(),
            },
            // This library is built with the SDK of its own release, which has no other rows.
            _ => gap(0, 0, 0),
        };
        Self {
            key: row.key.to_string(),
            content,
        }
    }
}
