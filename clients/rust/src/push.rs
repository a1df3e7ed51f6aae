//! The review of shown push notifications (SPEC §5.13).

use futures_util::stream::{FuturesUnordered, StreamExt};
use throng_protocol::channel_list::ChannelList;
use throng_protocol::code::Code;
use throng_protocol::ids::{ChannelId, GroupId, Position, Seq};

use crate::client::Client;
use crate::error::RequestError;
use crate::thread_list::UserThread;

/// Phones show at most 100 notifications of an app.
const SHOWN_MAX: usize = 300;

/// Concurrent lookups. They leave half of the session's requests in flight to the application.
const LOOKUPS_MAX: usize = 32;

/// The message of a push notification.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct PushedMessage {
    /// The message's group.
    pub group: GroupId,
    /// Its channel.
    pub channel: ChannelId,
    /// Its position.
    pub position: Position,
}

/// The result of [`Client::review_notifications`].
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct NotificationReview {
    /// The indexes of the notifications to remove, ascending.
    pub obsolete: Vec<usize>,
    /// The number for the app's icon, without [`ThreadList::badge`](crate::ThreadList::badge).
    pub badge: u64,
}

impl PushedMessage {
    /// The message that a push payload names.
    pub fn new(group: GroupId, channel: ChannelId, position: Position) -> Self {
        Self {
            group,
            channel,
            position,
        }
    }

    /// Whether the message lies among the unread replies of a thread. A push does not name its thread.
    fn may_be_unread_in(&self, thread: &UserThread) -> bool {
        let seq = self.position.seq;
        let is_in_range = thread
            .first_unread
            .is_some_and(|first| first <= seq && seq <= thread.last_reply);
        is_in_range && thread.is_in(&self.group, &self.channel)
    }

    /// `None` if the list does not decide. A missing row proves nothing, because a list can be truncated.
    fn is_obsolete_by(&self, list: &ChannelList) -> Option<bool> {
        let Position { epoch, seq } = self.position;
        let row = list.get(&self.group, &self.channel)?;
        if row.epoch != epoch || seq > row.head {
            return None;
        }
        if seq <= row.read.position.seq || row.unread == 0 || row.hidden {
            return Some(true);
        }
        let last = row.last.as_ref()?;
        (last.seq == seq).then_some(last.gone)
    }
}

impl Client {
    /// Finds the shown notifications whose message is read, hidden, removed or no longer accessible, and reads the badge
    /// count. Call it at each start, with at most 300 messages. It fails if the state of any is unknown.
    pub async fn review_notifications(
        &self,
        shown: &[PushedMessage],
    ) -> Result<NotificationReview, RequestError> {
        if shown.len() > SHOWN_MAX {
            let text = format!("at most {SHOWN_MAX} notifications can be reviewed in one call");
            return Err(RequestError::refused(Code::InvalidField, text));
        }
        // Without the stored list, the response has all rows.
        let mut list = self.stored_list().unwrap_or_default();
        self.refresh_list(&mut list).await?;
        // Reading a channel does not read its threads.
        let mut threads = Vec::new();
        if shown
            .iter()
            .any(|message| message.is_obsolete_by(&list) != Some(false))
        {
            match self.read_threads(&[], false).await {
                Err(error) if error.code == Some(Code::NotSupported) => {}
                read => threads = read?,
            }
        }
        let threads = &threads;

        let mut is_obsolete = vec![false; shown.len()];
        let mut lookups = FuturesUnordered::new();
        let mut waiting = shown.iter().enumerate();
        loop {
            while lookups.len() < LOOKUPS_MAX
                && let Some((index, message)) = waiting.next()
            {
                match message.is_obsolete_by(&list) {
                    Some(verdict) if !threads.iter().any(|thread| message.may_be_unread_in(thread)) => {
                        is_obsolete[index] = verdict;
                    }
                    verdict => {
                        let lookup = self.look_up(message, threads, verdict == Some(true));
                        lookups.push(async move { (index, lookup.await) });
                    }
                }
            }
            let Some((index, outcome)) = lookups.next().await else {
                break;
            };
            is_obsolete[index] = match outcome {
                Err(error) if is_inaccessible(&error) => true,
                outcome => outcome?,
            };
        }
        Ok(NotificationReview {
            obsolete: (0..shown.len()).filter(|index| is_obsolete[*index]).collect(),
            badge: list.badge(),
        })
    }

    /// Whether a message is removed, hidden or read. `is_read` does not apply to a reply that is only in one of `threads`.
    async fn look_up(
        &self,
        message: &PushedMessage,
        threads: &[UserThread],
        mut is_read: bool,
    ) -> Result<bool, RequestError> {
        let group = &message.group;
        let channel = &message.channel;
        let Position { epoch, seq } = message.position;
        let read = self.messages_annotated(group, channel, epoch, vec![seq]).await?;
        let Some(entry) = read.page.entries.first().filter(|entry| entry.hole == 0) else {
            return Ok(true);
        };
        let is_uncounted = entry.qualities.as_ref().is_some_and(|options| options.uncounted);
        let root = read.annotations.get(seq).and_then(|all| all.thread_root);
        for thread in threads {
            if is_uncounted && root == Some(thread.root.seq) && thread.is_in(group, channel) {
                is_read = !message.may_be_unread_in(thread);
            }
        }
        if is_read {
            return Ok(true);
        }
        let hidden = self.hidden(group, channel, Seq(seq.0.saturating_sub(1))).await?;
        Ok(hidden.seqs.first() == Some(&seq))
    }
}

fn is_inaccessible(error: &RequestError) -> bool {
    matches!(
        error.code,
        Some(Code::GroupUnknown | Code::ChannelUnknown | Code::NotMember | Code::TargetUnknown)
    )
}
