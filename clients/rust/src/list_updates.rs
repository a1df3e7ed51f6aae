//! The buffer of list updates that a client has received. Each `ChannelList` has its own cursor into it, so an
//! application's lists are updated independently.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use rand::RngExt;
use throng_protocol::channel_list::{ChannelList, Refresh};
use throng_protocol::limits::LIST_GROUPS_MAX;
use throng_protocol::message::{ChannelName, ListNews as News, ListRead};
use tokio::sync::watch;
use tokio::time::Instant;

use crate::client::Client;
use crate::driver::Shared;
use crate::error::RequestError;

/// The number of updates that are kept regardless of their age: a minute's worth for one busy group. A list that has missed an update
/// sends a general request.
const RETAINED_MIN: usize = 64;

/// Further updates are kept for this long, which outlasts a request that waits for the edge's budget.
const RETAIN_FOR: Duration = Duration::from_secs(30);

/// The maximum number of kept updates. Each busy group sends an update per second, and those of all groups arrive together.
const RETAINED_MAX: usize = 4 * LIST_GROUPS_MAX;

/// The time over which a group's members spread their requests after retention has removed unread messages.
const REFRESH_SPREAD: Duration = Duration::from_secs(60);

/// An input of live lists.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Update {
    /// Anything may have changed, also while there was no session.
    Changed,
    Rows(Vec<ChannelName>),
    Group(News),
    Read(ListRead),
    /// The user's threads may have changed in these channels; in any if there are none.
    Threads(Vec<ChannelName>),
}

/// Passes updates from the driver to the lists.
#[derive(Debug)]
pub(crate) struct ListUpdates {
    /// The sequence number of the last update; 0 when the client is closed.
    last: watch::Sender<u64>,
    /// The last updates with their arrival times, oldest first.
    recent: Mutex<VecDeque<(Instant, Arc<Update>)>>,
    /// Whether the timer of [`refresh_soon`] runs.
    is_due_soon: AtomicBool,
}

impl Default for ListUpdates {
    fn default() -> Self {
        // Random, so that a cursor from another client matches nothing.
        let first = rand::random::<u64>() >> 1 | 1;
        Self {
            last: watch::Sender::new(first),
            recent: Mutex::default(),
            is_due_soon: AtomicBool::new(false),
        }
    }
}

impl ListUpdates {
    pub(crate) fn push(&self, update: Update) {
        let mut recent = self.recent.lock();
        let now = Instant::now();
        recent.push_back((now, Arc::new(update)));
        while recent.len() > RETAINED_MAX || recent.len() > RETAINED_MIN && now - recent[0].0 > RETAIN_FOR {
            recent.pop_front();
        }
        self.last.send_if_modified(|last| {
            let is_open = *last > 0;
            *last += u64::from(is_open);
            is_open
        });
    }

    pub(crate) fn close(&self) {
        self.last.send_replace(0);
    }

    /// Waits for updates after a cursor, and returns them with the new cursor; `None` when the client is closed. Cancel-safe.
    pub(crate) async fn after(&self, cursor: u64) -> Option<(u64, Vec<Arc<Update>>)> {
        let mut changes = self.last.subscribe();
        changes
            .wait_for(|last| *last != cursor || *last == 0)
            .await
            .ok()?;
        let recent = self.recent.lock();
        let last = *self.last.borrow();
        if last == 0 {
            return None;
        }
        let missed = usize::try_from(last.wrapping_sub(cursor)).unwrap_or(usize::MAX);
        let mut updates = Vec::new();
        match recent.len().checked_sub(missed) {
            Some(first) => {
                for (_, update) in recent.range(first..) {
                    updates.push(Arc::clone(update));
                }
            }
            None => updates.push(Arc::new(Update::Changed)),
        }
        Some((last, updates))
    }
}

impl Shared {
    /// Passes an update to the lists, and to the task that reconciles removals.
    pub(crate) fn list_updated(&self, update: Update) {
        match &update {
            Update::Changed => self.removals.mark_changed(),
            // Row updates need no reconciling: hiding a message causes an `Update::Changed` instead.
            Update::Rows(_) | Update::Threads(_) => {}
            Update::Group(incoming) => self.removals.record_update(incoming),
            Update::Read(read) => self.removals.record_read(read),
        }
        self.list_updates.push(update);
    }
}

/// Makes the lists refresh at a random time within a minute. There is one timer, because retention can remove messages every second.
fn refresh_soon(shared: &Arc<Shared>) {
    if shared.list_updates.is_due_soon.swap(true, Ordering::SeqCst) {
        return;
    }
    let shared = Arc::downgrade(shared);
    let wait = rand::rng().random_range(Duration::ZERO..REFRESH_SPREAD);
    tokio::spawn(async move {
        tokio::time::sleep(wait).await;
        if let Some(shared) = shared.upgrade() {
            shared.list_updates.is_due_soon.store(false, Ordering::SeqCst);
            shared.list_updates.push(Update::Changed);
        }
    });
}

impl Client {
    /// Waits for a change to the channel list and applies it to `list`: new messages, read positions from any
    /// device, groups and channels gained or lost. Cancel-safe.
    ///
    /// The first call with a given list does not wait for a change. Updates are batched per second and arrive within
    /// two seconds, unless the group has a longer update interval. Capped groups come in pages, newest first: a call
    /// returns after each page, and the next call continues at once.
    pub async fn list_changed(&self, list: &mut ChannelList) -> Result<(), RequestError> {
        while !self.apply_list_updates(list).await? {}
        Ok(())
    }

    /// Waits for updates and applies them. Returns `false` if they concern only threads.
    pub(crate) async fn apply_list_updates(&self, list: &mut ChannelList) -> Result<bool, RequestError> {
        let Some((cursor, updates)) = self.shared.list_updates.after(list.last_update()).await else {
            return Err(RequestError::closed());
        };
        let user = self.user().map(|(_, number)| number);
        let mut refresh = Refresh::default();
        if updates
            .iter()
            .all(|update| matches!(**update, Update::Threads(_)))
        {
            list.set_last_update(cursor);
            return Ok(false);
        }
        for update in updates {
            match (&*update, user) {
                (Update::Changed, _) | (Update::Group(_), None) => refresh.add_all(),
                (Update::Rows(rows), _) => rows.iter().for_each(|row| refresh.add_row(row.clone())),
                (Update::Group(incoming), Some(user)) => list.apply_update(incoming, user, &mut refresh),
                (Update::Read(read), _) => list.apply_read(read, &mut refresh),
                (Update::Threads(_), _) => {}
            }
        }
        if refresh.is_due_soon() {
            refresh_soon(&self.shared);
        }
        while let Some(request) = list.request(&std::mem::take(&mut refresh)) {
            let is_general = request.only.is_empty();
            let response = self.call(request).await?;
            let has_capped = response.groups.iter().any(|group| group.capped);
            if !is_general {
                list.apply_rows(response);
            } else if list.apply(response) {
                if has_capped {
                    // This cursor matches no update, so the next call sends a general request.
                    list.set_last_update(0);
                    return Ok(true);
                }
                refresh.add_all();
            }
        }
        // Advance the cursor last, so that the next call repeats the updates and their request after an error or a cancellation.
        list.set_last_update(cursor);
        self.cache_list(list);
        Ok(true)
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;
    use throng_protocol::ids::{GroupId, ShardId};

    use super::*;

    fn update_at(index: u64) -> Update {
        Update::Group(News {
            group: GroupId::new("town").unwrap(),
            now_s: 0,
            shard: ShardId(1),
            index,
            rows: Vec::new(),
            personal: true,
        })
    }

    /// The indexes of the updates after a cursor; `None` if they call for a general request.
    async fn indexes(buffer: &ListUpdates, cursor: u64) -> Option<Vec<u64>> {
        let index = |update: &Arc<Update>| match &**update {
            Update::Group(incoming) => Some(incoming.index),
            _ => None,
        };
        buffer.after(cursor).await.unwrap().1.iter().map(index).collect()
    }

    #[tokio::test]
    async fn each_list_gets_the_updates_after_its_cursor() {
        let buffer = ListUpdates::default();
        assert_eq!(indexes(&buffer, 0).await, None, "a new list sends a request");
        let first = buffer.after(0).await.unwrap().0;
        assert_eq!(buffer.after(first).now_or_never(), None, "nothing has changed");
        buffer.push(update_at(1));
        buffer.push(update_at(2));
        assert_eq!(indexes(&buffer, first).await, Some(vec![1, 2]));
        assert_eq!(indexes(&buffer, first + 1).await, Some(vec![2]));
        assert_eq!(
            indexes(&buffer, first + 3).await,
            None,
            "a cursor of another client"
        );
        buffer.close();
        buffer.push(Update::Changed);
        assert_eq!(
            buffer.after(first).await,
            None,
            "a late update does not reopen it"
        );
        assert_eq!(buffer.after(0).await, None, "nor does a new list wait");
    }

    #[tokio::test(start_paused = true)]
    async fn a_burst_from_every_group_is_kept_for_a_while_and_within_a_bound() {
        let buffer = ListUpdates::default();
        let first = buffer.after(0).await.unwrap().0;
        let burst: Vec<u64> = (0..LIST_GROUPS_MAX as u64).collect();
        burst.iter().for_each(|index| buffer.push(update_at(*index)));
        assert_eq!(indexes(&buffer, first).await, Some(burst));
        (0..RETAINED_MAX).for_each(|_| buffer.push(update_at(0)));
        assert_eq!(buffer.recent.lock().len(), RETAINED_MAX);
        assert_eq!(indexes(&buffer, first).await, None);
        tokio::time::advance(RETAIN_FOR * 2).await;
        buffer.push(update_at(0));
        assert_eq!(buffer.recent.lock().len(), RETAINED_MIN);
    }
}
