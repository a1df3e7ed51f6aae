//! A live view of the user's threads, for user interfaces.

use throng_protocol::channel_list::ChannelList;
use throng_protocol::ids::{ChannelId, GroupId, Position, Seq};
use throng_protocol::limits::LIST_NAMED_MAX;
use throng_protocol::message::{self, ChannelName, ReadThreads, UNSENT};
use throng_protocol::sort::sort_by;

use crate::client::Client;
use crate::error::RequestError;
use crate::list_updates::Update;

/// A thread that the user follows, or that has an unread mention of the user.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct UserThread {
    /// The group of the channel.
    pub group: GroupId,
    /// The channel's name.
    pub channel: ChannelId,
    /// The thread's root, which may have been removed. [`Client::messages_annotated`] reads it.
    pub root: Position,
    /// Whether the user follows the thread.
    pub following: bool,
    /// The last reply.
    pub last_reply: Seq,
    /// The time of the last reply, in Unix milliseconds.
    pub last_reply_ms: u64,
    /// The oldest unread reply, if there is one.
    pub first_unread: Option<Seq>,
    /// The number of unread replies.
    pub unread: u64,
    /// The number of unread replies that mention the user and are only in the thread.
    pub mentions: u64,
    /// The thread's share of [`ThreadList::badge`].
    pub badge: u64,
}

impl UserThread {
    pub(crate) fn is_in(&self, group: &GroupId, channel: &ChannelId) -> bool {
        self.group == *group && self.channel == *channel
    }
}

impl From<message::UserThread> for UserThread {
    fn from(thread: message::UserThread) -> Self {
        Self {
            group: thread.group,
            channel: thread.channel,
            root: thread.root,
            following: thread.following,
            last_reply: thread.last_reply,
            last_reply_ms: thread.last_reply_ms,
            first_unread: (thread.first_unread != Seq(0)).then_some(thread.first_unread),
            unread: thread.unread.into(),
            mentions: thread.mentions.into(),
            badge: thread.badge.into(),
        }
    }
}

/// The user's threads, which [`Self::changed`] keeps current. Clones are updated independently.
#[derive(Debug, Clone)]
pub struct ThreadList {
    client: Client,
    /// An edge reports changes of threads only to a connection with a live channel list.
    channels: ChannelList,
    threads: Vec<UserThread>,
    /// The last list update that `threads` reflects; 0 before the first load.
    cursor: u64,
}

impl Client {
    /// Opens a live view of the user's threads. It is empty until the first [`ThreadList::changed`]. It keeps a channel list of
    /// its own current, and so makes the requests of a [`LiveList`](crate::LiveList) too.
    pub fn thread_list(&self) -> ThreadList {
        ThreadList {
            client: self.clone(),
            channels: ChannelList::default(),
            threads: Vec::new(),
            cursor: 0,
        }
    }

    /// Reads the user's threads in the channels `only`; in all channels if it is empty.
    pub(crate) async fn read_threads(
        &self,
        only: &[ChannelName],
        live: bool,
    ) -> Result<Vec<UserThread>, RequestError> {
        let (mut threads, mut after) = (Vec::new(), None);
        loop {
            let read = ReadThreads {
                request: UNSENT,
                after: after.clone(),
                only: only.to_vec(),
                live,
            };
            let page = self.call(read).await?;
            for thread in page.threads {
                threads.push(thread.into());
            }
            // A page without progress is the last, so that a faulty edge cannot cause an endless loop.
            if page.next <= after {
                return Ok(threads);
            }
            after = page.next;
        }
    }
}

impl ThreadList {
    /// The threads, latest reply first.
    pub fn threads(&self) -> &[UserThread] {
        &self.threads
    }

    /// The number of unread replies in all threads.
    pub fn unread(&self) -> u64 {
        self.threads.iter().map(|thread| thread.unread).sum()
    }

    /// The number of unread mentions in all threads.
    pub fn mentions(&self) -> u64 {
        self.threads.iter().map(|thread| thread.mentions).sum()
    }

    /// The threads' share of the number for the app's icon. Add it to [`LiveList::badge`](crate::LiveList::badge).
    pub fn badge(&self) -> u64 {
        self.threads.iter().map(|thread| thread.badge).sum()
    }

    /// Waits until the threads change; the first call loads them. While offline or rate-limited, it keeps waiting. Cancel-safe.
    ///
    /// It fails if the client is closed, and with `NotSupported` at an edge without followed threads.
    pub async fn changed(&mut self) -> Result<(), RequestError> {
        loop {
            match self.update().await {
                Ok(true) => return Ok(()),
                Ok(false) => {}
                Err(error) => tokio::time::sleep(error.retry_backoff().ok_or(error)?).await,
            }
        }
    }

    /// Waits for list updates, and reads the threads that they concern. Returns whether there is a change to report.
    async fn update(&mut self) -> Result<bool, RequestError> {
        let updates = self.client.shared.list_updates.after(self.cursor).await;
        let (cursor, updates) = updates.ok_or_else(RequestError::closed)?;
        let (mut only, mut reads_all) = (Vec::<ChannelName>::new(), false);
        for update in updates {
            match &*update {
                Update::Changed => reads_all = true,
                Update::Threads(channels) => {
                    reads_all |= channels.is_empty();
                    for channel in channels {
                        if only.len() <= LIST_NAMED_MAX && !only.contains(channel) {
                            only.push(channel.clone());
                        }
                    }
                }
                Update::Rows(_) | Update::Group(_) | Update::Read(_) => {}
            }
        }
        if self.cursor == 0 && self.channels.last_update() == 0 {
            // The stored list only saves bytes.
            self.channels = self.client.stored_list().unwrap_or_default();
            self.channels.set_last_update(0);
            self.channels.accept_partial(true);
        }
        while self.channels.last_update() < cursor {
            self.client.apply_list_updates(&mut self.channels).await?;
        }
        let mut is_changed = self.cursor == 0;
        if reads_all || !only.is_empty() {
            if reads_all || only.len() > LIST_NAMED_MAX {
                only.clear();
            }
            let mut threads = self.client.read_threads(&only, true).await?;
            for thread in &self.threads {
                let is_read = |(group, channel): &ChannelName| thread.is_in(group, channel);
                if !only.is_empty() && !only.iter().any(is_read) {
                    threads.push(thread.clone());
                }
            }
            sort_by(&mut threads, |a, b| sort_key(b).cmp(&sort_key(a)));
            is_changed |= threads != self.threads;
            self.threads = threads;
        }
        // Advance the cursor last, so that the next call repeats the read after an error or a cancellation.
        self.cursor = cursor;
        Ok(is_changed)
    }
}

/// A total order, so that reading the same threads again changes nothing.
fn sort_key(thread: &UserThread) -> (u64, Seq, &GroupId, &ChannelId) {
    (
        thread.last_reply_ms,
        thread.last_reply,
        &thread.group,
        &thread.channel,
    )
}
