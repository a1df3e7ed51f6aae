//! A live view of one channel, for user interfaces.

mod paging;
mod state;
mod view;
mod window;

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};

use throng_protocol::ids::{ChannelId, Epoch, GroupId, Position, Seq};
use throng_protocol::message::Direction;
use throng_protocol::model::MessageIndex;
use throng_protocol::session::client::Audience;
use throng_protocol::timeline::{Gap, Timeline};
use tokio::sync::watch;
use tokio_util::task::AbortOnDropHandle;

use crate::PendingMessage;
use crate::client::Client;
use crate::error::RequestError;
use crate::store::StoreError;
use crate::subscription::SubscribeOptions;

use state::ChatState;
use window::{WINDOW_MIN, Window};

pub use view::{ChatDiff, ChatItem, ChatItemContent, ChatItemKey, ChatSplice, ChatView};

/// A live view of a channel: its messages in their current state, including edits and hides from other devices.
///
/// [`Self::next_diff`] yields its rows as diffs, with the user's pending messages, and [`Self::set_window`] bounds them.
/// Alternatively, [`Self::with_timeline`] reads the timeline at any time, and [`Self::changed`] waits for the next update. Several `Chat`s
/// of one channel share a subscription, which ends when the last one is dropped.
///
/// In a channel that is too busy to read, the view has the newest messages and gaps between them: see
/// [`Timeline::skipped`]. The messages that it shows are kept current all the same.
#[derive(Debug)]
pub struct Chat {
    shared: Arc<SharedChat>,
    /// The version that the application has last seen.
    seen_version: AtomicU64,
    window: watch::Sender<Window>,
}

/// A channel's shared state and its update task, which is aborted when the channel's last [`Chat`] is dropped.
#[derive(Debug)]
pub(crate) struct SharedChat {
    state: Arc<ChatState>,
    _task: AbortOnDropHandle<()>,
    /// For a view of an index: the channel, whose subscription it needs.
    channel: Option<Chat>,
}

impl SharedChat {
    /// The user's own message was acknowledged. It is shown even if its range is skipped.
    ///
    /// Call it before the message leaves the outbox: its pending row then stays until the timeline has the entry.
    pub(crate) fn record_sent(&self, position: Position, message: &PendingMessage) {
        self.state.record_sent(position, message);
    }

    /// Changes the timelines of the channel and of its indexes, and redraws those for which `update` returns `true`.
    pub(crate) fn update(&self, update: &dyn Fn(&mut Timeline) -> bool) {
        self.state.for_each(&|state| {
            let has_changed = update(&mut state.timeline.lock());
            if has_changed {
                state.redraw();
            }
        });
    }
}

impl Client {
    /// Opens a live view of a channel. Entries in the local store are available immediately, and the rest once the
    /// client is connected. Like [`Self::start`], it must be called within a tokio runtime.
    pub fn chat(&self, group: &GroupId, channel: &ChannelId) -> Result<Chat, StoreError> {
        self.chat_with(group, channel, SubscribeOptions::interactive())
    }

    /// Like [`Self::chat`], which uses [`SubscribeOptions::interactive`], with other options. Once a `Chat` disallows
    /// skipping or requests the audience, that holds for all `Chat`s of the channel until the last one is dropped.
    pub fn chat_with(
        &self,
        group: &GroupId,
        channel: &ChannelId,
        options: SubscribeOptions,
    ) -> Result<Chat, StoreError> {
        let mut chats = self.shared.chats.lock();
        chats.retain(|_, shared| shared.strong_count() > 0);
        let key = (group.clone(), channel.clone());
        let existing = chats.get(&key).and_then(Weak::upgrade);
        if let Some(shared) = existing.filter(|shared| shared.state.versions.borrow().1.is_none()) {
            shared.state.merge_options(options);
            return Ok(Chat::from_shared(shared, options.hide_replies));
        }
        let mut timeline = Timeline::default();
        self.load_stored(group, channel, &mut timeline, Seq(0))?;
        let state = Arc::new(ChatState::new(self.clone(), key.clone(), timeline, options));
        let task = tokio::spawn(Arc::clone(&state).run_with_retries());
        let shared = Arc::new(SharedChat {
            state,
            _task: AbortOnDropHandle::new(task),
            channel: None,
        });
        chats.insert(key, Arc::downgrade(&shared));
        drop(chats);
        self.start_reconciler();
        Ok(Chat::from_shared(shared, options.hide_replies))
    }

    /// Opens a live view of a thread. Its rows are the root, a gap while older replies are not loaded, and the replies.
    ///
    /// It shares the subscription of the channel's chats, but is empty until the client is connected, and has no audience.
    pub fn thread_view(
        &self,
        group: &GroupId,
        channel: &ChannelId,
        root: Position,
    ) -> Result<Chat, StoreError> {
        self.index_view(group, channel, MessageIndex::Replies(root))
    }

    /// Like [`Self::thread_view`], for all pinned messages of a channel. Its rows have the latest pin first.
    pub fn pins_view(&self, group: &GroupId, channel: &ChannelId) -> Result<Chat, StoreError> {
        self.index_view(group, channel, MessageIndex::Pins)
    }

    fn index_view(
        &self,
        group: &GroupId,
        channel: &ChannelId,
        index: MessageIndex,
    ) -> Result<Chat, StoreError> {
        // These options change nothing for the other chats.
        let options = SubscribeOptions::default().allow_skip(true);
        let chat = self.chat_with(group, channel, options)?;
        let channel = Arc::clone(&chat.shared.state);
        let state = channel.add_index(index);
        let task = tokio::spawn(Arc::clone(&state).sync_index(index, channel));
        let shared = SharedChat {
            state,
            _task: AbortOnDropHandle::new(task),
            channel: Some(chat),
        };
        Ok(Chat::from_shared(Arc::new(shared), false))
    }

    /// The chat of a channel, if one is open.
    pub(crate) fn open_chat(&self, group: &GroupId, channel: &ChannelId) -> Option<Arc<SharedChat>> {
        let chats = self.shared.chats.lock();
        chats.get(&(group.clone(), channel.clone()))?.upgrade()
    }

    /// Removes messages from the chat of a channel, if one is open. It is redrawn only if it showed any of them.
    pub(crate) fn remove_from_chat(
        &self,
        group: &GroupId,
        channel: &ChannelId,
        remove: impl Fn(&mut Timeline),
    ) {
        let Some(shared) = self.open_chat(group, channel) else {
            return;
        };
        shared.update(&|timeline| {
            let before = timeline.rows().count();
            remove(timeline);
            timeline.rows().count() != before
        });
    }
}

impl Chat {
    fn from_shared(shared: Arc<SharedChat>, hides_replies: bool) -> Self {
        let seen_version = AtomicU64::new(shared.state.versions.borrow().0);
        let window = watch::Sender::new(Window {
            hides_replies,
            ..Window::default()
        });
        shared.state.windows.lock().push(window.subscribe());
        Self {
            shared,
            seen_version,
            window,
        }
    }

    /// Bounds the chat to this many messages, and at least 8: the newest quarter, and the rest around [`Self::set_window_anchor`].
    /// The others become gaps, which load again. Choose many screens, such as 1,000. Pins are never evicted.
    ///
    /// The chats of a channel share their messages, so memory is freed only while each of them has a window.
    pub fn set_window(&self, messages: usize) {
        self.window
            .send_modify(|window| window.messages = Some(messages.max(WINDOW_MIN)));
        self.shared.state.redraw();
        if let Some(channel) = &self.shared.channel {
            channel.set_window(messages);
        }
    }

    /// Centres the window on a message that the user is reading, so that new messages do not evict it. `None`, the default, follows
    /// the newest message. [`Self::load`] sets the position to its anchor.
    pub fn set_window_anchor(&self, seq: Option<Seq>) {
        self.window.send_if_modified(|window| {
            std::mem::replace(&mut window.position, seq) != seq && window.messages.is_some()
        });
    }

    fn hides_replies(&self) -> bool {
        self.window.borrow().hides_replies
    }

    /// Calls `read` with the current timeline; see [`Timeline::rows`] and [`Timeline::reactions`].
    /// Updates are blocked during the call, so keep it short.
    pub fn with_timeline<T>(&self, read: impl FnOnce(&Timeline) -> T) -> T {
        self.shared.state.read(self.hides_replies(), |timeline| {
            self.seen_version.store(self.version(), Ordering::SeqCst);
            read(timeline)
        })
    }

    /// A counter that grows with every update, for several readers of one `Chat`. Read it before [`Self::with_timeline`].
    pub fn version(&self) -> u64 {
        self.shared.state.versions.borrow().0
    }

    /// Whether the view is up to date with everything received so far: the newest page and the user's own messages are
    /// loaded, and no message is stale. Becoming current is an update.
    pub fn is_current(&self) -> bool {
        self.shared.state.is_current()
    }

    /// The number of ranges that the edge has skipped since the view was opened.
    pub fn skips(&self) -> u64 {
        self.shared.state.skips.load(Ordering::SeqCst)
    }

    /// Watches the channel's typists and viewers. Their changes are not updates of the view.
    pub fn audience(&self) -> watch::Receiver<Audience> {
        self.shared.state.audience.subscribe()
    }

    /// Waits for the next update; while offline, it keeps waiting. Cancel-safe.
    ///
    /// An error is final: the user has lost access to the channel, the client has a separate subscription to it, or the
    /// client is closed.
    pub async fn changed(&self) -> Result<(), RequestError> {
        let version = self
            .changed_since(self.seen_version.load(Ordering::SeqCst))
            .await?;
        self.seen_version.store(version, Ordering::SeqCst);
        Ok(())
    }

    /// Like [`Self::changed`], relative to a given [`Self::version`]. Returns the current version.
    pub async fn changed_since(&self, seen_version: u64) -> Result<u64, RequestError> {
        let mut versions = self.shared.state.versions.subscribe();
        let changed = versions.wait_for(|(version, ended)| *version != seen_version || ended.is_some());
        // Cannot fail: `self` keeps the sender alive.
        let (version, ended) = changed.await.map_err(|_| RequestError::closed())?.clone();
        if version == seen_version
            && let Some(error) = ended
        {
            return Err(error);
        }
        Ok(version)
    }

    /// Loads a page of up to 300 entries before or after `anchor`, typically when the user scrolls to a
    /// [`Row::NotLoaded`](crate::Row::NotLoaded), and up to 32 more while they have no message to show. Older entries
    /// that the local store has are loaded without the network, and with a window also newer ones.
    ///
    /// A long run of recalled or deleted messages is skipped: it leaves no gap, and only some of its placeholders. One that has
    /// replies is never skipped.
    pub async fn load(&self, anchor: Seq, direction: Direction) -> Result<(), RequestError> {
        let state = &self.shared.state;
        let is_newest = (anchor, direction) == (Seq(0), Direction::Before);
        self.set_window_anchor((!is_newest).then_some(anchor));
        if let Some(index) = state.index {
            return state.load_indexed(index, anchor, direction).await.map(drop);
        }
        state.scroll(anchor, direction, self.hides_replies()).await?;
        state.search(anchor, direction, self.hides_replies()).await
    }

    /// Loads the newest entries of a gap, when the user scrolls up to it.
    pub async fn load_older(&self, gap: Gap) -> Result<(), RequestError> {
        self.load(gap.before, Direction::Before).await
    }

    /// Loads the oldest entries of a gap, when the user scrolls down to it.
    pub async fn load_newer(&self, gap: Gap) -> Result<(), RequestError> {
        self.load(gap.after, Direction::After).await
    }

    /// Hides messages from this user on all devices. This cannot be undone.
    pub async fn hide(&self, epoch: Epoch, seqs: Vec<Seq>) -> Result<(), RequestError> {
        let state = &self.shared.state;
        state.client.hide(&state.group, &state.channel, epoch, seqs).await
    }
}
