//! The buffer of list updates that a client has received. Each `ChannelList` has its own cursor into it, so an
//! application's lists are updated independently.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use rand::Rng;
use throng_protocol::channel_list::{ChannelList, Taken};
use throng_protocol::message::{ListNews as News, ListRead};
use tokio::sync::watch;

use crate::client::Client;
use crate::driver::Shared;
use crate::error::RequestError;

/// News that are kept for lists that have not taken them in: a minute's in a lively group. Whoever has missed more asks.
const KEPT_MAX: usize = 64;

/// Within this time a list is brought up to date of which some messages are gone: all members of the group ask then.
const SOON: Duration = Duration::from_secs(60);

/// Something that a list takes in.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Come {
    /// What has come to channels of a group.
    News(News),
    /// What another device has read.
    Read(ListRead),
}

/// Between the driver, which hears, and whoever waits.
#[derive(Debug)]
pub(crate) struct ListNews {
    /// The number of the last thing that was heard; 0 when the client is closed.
    last: watch::Sender<u64>,
    /// The last ones, oldest first; `None` for something that is to be asked.
    kept: Mutex<VecDeque<Option<Arc<Come>>>>,
}

/// What a list has not taken in.
#[derive(Debug, PartialEq, Eq)]
struct Heard {
    last: u64,
    /// The news, in order; `None` if it has to ask.
    news: Option<Vec<Arc<Come>>>,
}

impl Default for ListNews {
    fn default() -> Self {
        // Another one than that of any other client.
        let first = rand::random::<u64>() >> 1 | 1;
        Self {
            last: watch::Sender::new(first),
            kept: Mutex::default(),
        }
    }
}

impl ListNews {
    /// Something has changed, or may have while there was no session.
    pub(crate) fn note(&self) {
        self.push(None);
    }

    /// Something has come that lists take in by themselves.
    pub(crate) fn hear(&self, come: Come) {
        self.push(Some(Arc::new(come)));
    }

    fn push(&self, heard: Option<Arc<Come>>) {
        let mut kept = self.kept.lock();
        kept.push_back(heard);
        if kept.len() > KEPT_MAX {
            kept.pop_front();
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

    /// What a list has not taken in that has heard up to a place; `None` when the client is closed. Cancel-safe.
    async fn after(&self, heard: u64) -> Option<Heard> {
        let mut changes = self.last.subscribe();
        // Its other end lives as long as this.
        changes.wait_for(|last| *last != heard || *last == 0).await.ok()?;
        let kept = self.kept.lock();
        let last = *self.last.borrow();
        if last == 0 {
            return None;
        }
        let missed = last
            .checked_sub(heard)
            .and_then(|missed| usize::try_from(missed).ok());
        let first = missed.and_then(|missed| kept.len().checked_sub(missed));
        let news = first.and_then(|first| kept.range(first..).cloned().collect());
        Some(Heard { last, news })
    }
}

/// Lets lists ask within a minute, at another time than other clients.
fn note_soon(shared: &Arc<Shared>) {
    let shared = Arc::downgrade(shared);
    let wait = rand::rng().random_range(Duration::ZERO..SOON);
    tokio::spawn(async move {
        tokio::time::sleep(wait).await;
        if let Some(shared) = shared.upgrade() {
            shared.list_news.note();
        }
    });
}

impl Client {
    /// Waits for a change to the channel list and applies it to `list`: new messages, read positions from other
    /// devices, groups and channels gained or lost. Cancel-safe.
    ///
    /// The first call with a given list does not wait for a change. Updates are batched per second and arrive one to
    /// two seconds after the change.
    pub async fn list_changed(&self, list: &mut ChannelList) -> Result<(), RequestError> {
        let Some(heard) = self.shared.list_news.after(list.heard()).await else {
            return Err(RequestError::closed());
        };
        let user = self.user().map(|(_, number)| number);
        let taken = match (heard.news, user) {
            (Some(news), Some(user)) => {
                let take = |come: &Arc<Come>| match &**come {
                    Come::News(news) => list.take(news, user),
                    Come::Read(read) => {
                        list.has_read(read);
                        Taken::Current
                    }
                };
                news.iter().map(take).max()
            }
            _ => None,
        };
        match taken {
            Some(Taken::Current) => {}
            Some(Taken::StaleSoon) => note_soon(&self.shared),
            Some(Taken::Stale) | None => while list.apply(self.ask(list.live_question()).await?) {},
        }
        list.has_heard(heard.last);
        self.keep_list(list);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;
    use throng_protocol::ids::{GroupId, ShardId};

    use super::*;

    fn news(index: u64) -> Come {
        Come::News(News {
            group: GroupId::new("town").unwrap(),
            now_s: 0,
            shard: ShardId(1),
            index,
            rows: Vec::new(),
        })
    }

    #[tokio::test]
    async fn each_list_takes_in_all_news() {
        let heard = ListNews::default();
        let first = heard.after(0).await.unwrap();
        assert_eq!(first.news, None, "a new list asks");
        assert_eq!(
            heard.after(first.last).now_or_never(),
            None,
            "nothing has changed"
        );
        heard.hear(news(1));
        heard.hear(news(2));
        let indexes = |heard: Heard| {
            let news = heard.news?;
            let index = |come: &Arc<Come>| match &**come {
                Come::News(news) => news.index,
                Come::Read(read) => panic!("{read:?} was not told"),
            };
            Some(news.iter().map(index).collect::<Vec<_>>())
        };
        let second = heard.after(first.last).await.unwrap();
        assert_eq!((second.last, indexes(second)), (first.last + 2, Some(vec![1, 2])));
        let one_less = heard.after(first.last + 1).await.unwrap();
        assert_eq!(indexes(one_less), Some(vec![2]));
        heard.note();
        assert_eq!(indexes(heard.after(first.last + 1).await.unwrap()), None);
        heard.hear(news(3));
        assert_eq!(indexes(heard.after(first.last + 3).await.unwrap()), Some(vec![3]));
        // Whoever has missed too many asks.
        (0..=KEPT_MAX as u64).for_each(|index| heard.hear(news(index)));
        assert_eq!(indexes(heard.after(first.last + 4).await.unwrap()), None);
        heard.close();
        // What is told late does not open it again.
        heard.note();
        assert_eq!(heard.after(first.last).await, None);
        assert_eq!(heard.after(0).await, None, "nor does a new list wait");
    }
}
