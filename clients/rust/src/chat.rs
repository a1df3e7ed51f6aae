//! A live view of one channel, for user interfaces.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use futures_util::future::{BoxFuture, FutureExt, join};
use parking_lot::Mutex;
use throng_protocol::code::Class;
use throng_protocol::ids::{ChannelId, Epoch, GroupId, Seq};
use throng_protocol::message::Direction;
use throng_protocol::timeline::{NotLoaded, Timeline};
use tokio::sync::{Notify, watch};
use tokio_util::task::AbortOnDropHandle;

use crate::client::Client;
use crate::error::RequestError;
use crate::store::StoreError;
use crate::subscription::{Event, Reader, Subscription};

/// Events that are taken in together: a screen is drawn once for all of them.
const TOGETHER_MAX: usize = 300;

/// Between two attempts at something that cannot be done for the moment. Each of them has waited for long already, unless too much else is
/// asked for.
const AGAIN: Duration = Duration::from_secs(1);

/// A live view of a channel: its messages in their current state, including edits and hides from other devices.
///
/// [`Self::show`] reads the view at any time, and [`Self::changed`] waits for the next update. Several `Chat`s of one
/// channel share a subscription, which ends when the last one is dropped.
#[derive(Debug)]
pub struct Chat {
    followed: Arc<Followed>,
    /// The version that was shown last.
    shown: AtomicU64,
}

/// A channel that is kept current, for all its screens.
#[derive(Debug)]
pub(crate) struct Followed {
    screen: Arc<Screen>,
    _task: AbortOnDropHandle<()>,
}

/// What the task of a channel and its screens share.
#[derive(Debug)]
struct Screen {
    client: Client,
    group: GroupId,
    channel: ChannelId,
    timeline: Mutex<Timeline>,
    /// Counts changes to what is shown, and says why there are none any more.
    versions: watch::Sender<(u64, Option<RequestError>)>,
    /// Entries were left out: what is newest before this one is to be loaded.
    newest: Mutex<Option<Seq>>,
    /// Older messages were put into the timeline that may have changed since.
    filled: Notify,
}

impl Client {
    /// Opens a live view of a channel. Entries in the local store are available immediately, and the rest once the
    /// client is connected. Like [`Self::start`], it must be called within a tokio runtime.
    pub fn chat(&self, group: &GroupId, channel: &ChannelId) -> Result<Chat, StoreError> {
        let mut chats = self.shared.chats.lock();
        chats.retain(|_, followed| followed.strong_count() > 0);
        let key = (group.clone(), channel.clone());
        let present = chats.get(&key).and_then(Weak::upgrade);
        if let Some(followed) = present.filter(|followed| followed.screen.versions.borrow().1.is_none()) {
            return Ok(Chat::on(followed));
        }
        let mut timeline = Timeline::default();
        self.stored(group, channel, &mut timeline, Seq(0))?;
        let screen = Arc::new(Screen {
            client: self.clone(),
            group: group.clone(),
            channel: channel.clone(),
            timeline: Mutex::new(timeline),
            versions: watch::Sender::new((0, None)),
            newest: Mutex::default(),
            filled: Notify::new(),
        });
        let task = tokio::spawn(follow(Arc::clone(&screen)));
        let followed = Arc::new(Followed {
            screen,
            _task: AbortOnDropHandle::new(task),
        });
        chats.insert(key, Arc::downgrade(&followed));
        drop(chats);
        self.follow_removals();
        Ok(Chat::on(followed))
    }

    /// The chat of a channel, if one is open.
    pub(crate) fn followed(&self, group: &GroupId, channel: &ChannelId) -> Option<Arc<Followed>> {
        let chats = self.shared.chats.lock();
        chats.get(&(group.clone(), channel.clone()))?.upgrade()
    }

    /// Removes messages from the chat of a channel, if one is open. It is redrawn only if it showed any of them.
    pub(crate) fn remove_from_chat(
        &self,
        group: &GroupId,
        channel: &ChannelId,
        remove: impl FnOnce(&mut Timeline),
    ) {
        let Some(followed) = self.followed(group, channel) else {
            return;
        };
        let mut timeline = followed.screen.timeline.lock();
        let before = timeline.rows().count();
        remove(&mut timeline);
        let has_changed = timeline.rows().count() != before;
        drop(timeline);
        if has_changed {
            followed.screen.redraw();
        }
    }
}

impl Chat {
    fn on(followed: Arc<Followed>) -> Self {
        let shown = AtomicU64::new(followed.screen.versions.borrow().0);
        Self { followed, shown }
    }

    /// Calls `read` with the current timeline; see [`Timeline::rows`]. Updates are blocked during the call, so keep it
    /// short.
    pub fn show<T>(&self, read: impl FnOnce(&Timeline) -> T) -> T {
        let timeline = self.followed.screen.timeline.lock();
        self.shown.store(self.version(), Ordering::SeqCst);
        read(&timeline)
    }

    /// A counter that grows with every update, for several readers of one `Chat`. Read it before [`Self::show`].
    pub fn version(&self) -> u64 {
        self.followed.screen.versions.borrow().0
    }

    /// Waits for the next update; while offline, it keeps waiting. Cancel-safe.
    ///
    /// An error is final: the user has lost access to the channel, the client has a separate subscription to it, or the
    /// client is closed.
    pub async fn changed(&self) -> Result<(), RequestError> {
        let version = self.changed_since(self.shown.load(Ordering::SeqCst)).await?;
        self.shown.store(version, Ordering::SeqCst);
        Ok(())
    }

    /// Like [`Self::changed`], relative to a given [`Self::version`]. Returns the current version.
    pub async fn changed_since(&self, shown: u64) -> Result<u64, RequestError> {
        let mut versions = self.followed.screen.versions.subscribe();
        let news = versions.wait_for(|(version, ended)| *version != shown || ended.is_some());
        // The other end lives as long as this.
        let (version, ended) = news.await.map_err(|_| RequestError::closed())?.clone();
        if version == shown
            && let Some(error) = ended
        {
            return Err(error);
        }
        Ok(version)
    }

    /// Loads up to 300 entries before or after `anchor`, typically when the user scrolls to a
    /// [`Row::NotLoaded`](crate::Row::NotLoaded). Older entries that the local store has are loaded without the
    /// network.
    pub async fn load(&self, anchor: Seq, direction: Direction) -> Result<(), RequestError> {
        let screen = &self.followed.screen;
        if direction == Direction::Before {
            let known = screen.client.stored(
                &screen.group,
                &screen.channel,
                &mut screen.timeline.lock(),
                anchor,
            );
            crate::kept::noted(known);
            screen.redraw();
            screen.filled.notify_one();
            let next = Seq(anchor.0.saturating_sub(1));
            if screen.timeline.lock().gaps(next, next).is_empty() {
                return Ok(());
            }
        }
        screen.load(anchor, direction).await?;
        screen.redraw();
        Ok(())
    }

    /// Loads the newest entries of a gap, when the user scrolls up to it.
    pub async fn load_older(&self, gap: NotLoaded) -> Result<(), RequestError> {
        self.load(gap.before, Direction::Before).await
    }

    /// Loads the oldest entries of a gap, when the user scrolls down to it.
    pub async fn load_newer(&self, gap: NotLoaded) -> Result<(), RequestError> {
        self.load(gap.after, Direction::After).await
    }

    /// Hides messages from this user on all devices. This cannot be undone.
    pub async fn hide(&self, epoch: Epoch, seqs: Vec<Seq>) -> Result<(), RequestError> {
        let screen = &self.followed.screen;
        screen
            .client
            .hide(&screen.group, &screen.channel, epoch, seqs)
            .await
    }
}

/// Keeps a channel current until nothing comes any more.
async fn follow(screen: Arc<Screen>) {
    let error = match open(&screen).await {
        Ok(entries) => receive(&screen, entries).await,
        Err(error) => error,
    };
    screen.versions.send_modify(|(_, ended)| *ended = Some(error));
}

/// Subscribes, and reads what the user has hidden meanwhile.
async fn open(screen: &Screen) -> Result<Subscription, RequestError> {
    loop {
        let mut held = &screen.timeline;
        let resumed = screen
            .client
            .resume_held(&screen.group, &screen.channel, &mut held, Reader::Chat);
        let (entries, hidden) = join(resumed, screen.hidden()).await;
        // Once more: the timeline and the store may have held another epoch when these answers came.
        for (epoch, seqs) in hidden {
            screen
                .client
                .keep_hidden(&screen.group, &screen.channel, epoch, &seqs);
        }
        match entries {
            Ok(entries) => return Ok(entries),
            Err(error) if error.class == Class::Retryable => tokio::time::sleep(AGAIN).await,
            Err(error) => return Err(error),
        }
    }
}

/// Takes in what comes, and looks for changes to older messages meanwhile. Gives why it has ended.
async fn receive(screen: &Arc<Screen>, mut entries: Subscription) -> RequestError {
    screen.redraw();
    let mut catching_up = Some(catch_up(Arc::clone(screen)));
    // Something else is to be caught up with, after what is under way: a user who scrolls must not begin that anew again and again.
    let mut again = false;
    loop {
        let caught_up = async {
            match &mut catching_up {
                Some(catching_up) => catching_up.await,
                None => std::future::pending().await,
            }
        };
        tokio::select! {
            event = entries.recv_event() => {
                let Some(first) = event else {
                    return entries.ended().cloned().unwrap_or_else(RequestError::closed);
                };
                let mut timeline = screen.timeline.lock();
                let further = std::iter::from_fn(|| entries.recv_event().now_or_never().flatten());
                for event in std::iter::once(first).chain(further.take(TOGETHER_MAX)) {
                    match event {
                        Event::Delivery(entry) => timeline.deliver(entry.epoch, entry.prev, &[entry.entry()]),
                        Event::Gone { to, .. } => timeline.kept_from(to.epoch, to.seq.next()),
                        Event::Reset { to, .. } => {
                            *screen.newest.lock() = Some(to.seq.next());
                            again = true;
                        }
                    }
                }
                drop(timeline);
                screen.redraw();
            }
            () = caught_up => catching_up = None,
            () = screen.filled.notified() => again = true,
        }
        if again && catching_up.is_none() {
            (catching_up, again) = (Some(catch_up(Arc::clone(screen))), false);
        }
    }
}

/// Loads the newest page before an entry, if entries were left out, and then the changes to what is held.
fn catch_up(screen: Arc<Screen>) -> BoxFuture<'static, ()> {
    async move {
        let newest = *screen.newest.lock();
        if let Some(anchor) = newest {
            while screen.is_to_repeat(screen.load(anchor, Direction::Before).await) {
                tokio::time::sleep(AGAIN).await;
            }
            // Entries may have been left out again meanwhile.
            screen.newest.lock().take_if(|newest| *newest == anchor);
            screen.redraw();
        }
        let head = screen.timeline.lock().last().map_or(Seq(0), |last| last.seq);
        if screen.timeline.lock().stale(head).is_empty() {
            return;
        }
        while screen.is_to_repeat(screen.refresh(head).await) {
            tokio::time::sleep(AGAIN).await;
        }
        screen.redraw();
    }
    .boxed()
}

impl Screen {
    /// What is shown has changed.
    fn redraw(&self) {
        self.versions.send_modify(|(version, _)| *version += 1);
    }

    fn is_to_repeat(&self, done: Result<(), RequestError>) -> bool {
        let Err(error) = done else { return false };
        tracing::debug!(%error, channel = %self.channel, "cannot refresh a chat");
        error.class == Class::Retryable
    }

    async fn load(&self, anchor: Seq, direction: Direction) -> Result<(), RequestError> {
        let mut held = &self.timeline;
        self.client
            .load_held(&self.group, &self.channel, &mut held, anchor, direction)
            .await
    }

    async fn refresh(&self, head: Seq) -> Result<(), RequestError> {
        let mut held = &self.timeline;
        self.client
            .refresh_held(&self.group, &self.channel, &mut held, head)
            .await
    }

    /// What the user has hidden. A cluster that cannot hide messages has none.
    async fn hidden(&self) -> Vec<(Epoch, Vec<Seq>)> {
        let (mut all, mut after) = (Vec::new(), Some(Seq(0)));
        while let Some(place) = after
            && let Ok(hidden) = self.client.hidden(&self.group, &self.channel, place).await
        {
            after = hidden.seqs.last().copied().filter(|_| hidden.more);
            all.push((hidden.epoch, hidden.seqs));
        }
        all
    }
}
