//! Loads history, at the start and for `/history`: the newest messages up to a position that are visible to the user.

use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

use throng_client::{
    AnnotatedEntry, AnnotatedPage, ChannelId, Client, Epoch, GroupId, Hidden, Position, Seq,
};
use throng_output::failure::Failure;
use throng_protocol::limits::PAGE_ENTRIES_MAX;

use super::note;
use super::render::is_message;
use crate::sdk;

/// The maximum number of messages shown at once: about one screen.
pub(super) const MESSAGES: usize = 20;

/// The search for those messages stops after this many entries, which bounds the wait in a log of mostly changes or hidden messages.
const ENTRIES_MAX: usize = 10_000;

/// Entries in the first history request, which usually has enough messages.
pub(super) const PAGE: u32 = 100;

/// Timeout for reading the user's hidden messages. If it expires, the history is shown anyway and may include them.
pub(super) const HIDDEN_TIMEOUT: Duration = Duration::from_secs(5);

/// History that was prefetched before the subscription's start position was known. It may end before or after that position, or
/// belong to another epoch.
#[derive(Debug, Default)]
pub(super) struct PrefetchedHistory {
    /// The newest page of the log.
    newest: Option<AnnotatedPage>,
    /// The first page of the user's hidden messages, or the error of that request.
    hidden: Option<Result<Hidden, String>>,
}

impl PrefetchedHistory {
    pub(super) fn new(newest: Option<AnnotatedPage>, hidden: Result<Hidden, String>) -> Self {
        Self {
            newest,
            hidden: Some(hidden),
        }
    }

    /// Takes the prefetched page, truncated at `start`; `None` if it does not cover `start`. A page that ends earlier is useless,
    /// because the entries in between may have changed its messages.
    fn take_up_to(&mut self, start: Position) -> Option<AnnotatedPage> {
        let covers = |AnnotatedPage { page, .. }: &AnnotatedPage| {
            let first = page.entries.first().map_or(Seq(0), |entry| entry.seq);
            page.epoch == start.epoch && first <= start.seq && page.head >= start.seq
        };
        let mut newest = self.newest.take().filter(covers)?;
        // Later entries arrive through the subscription.
        newest.page.entries.retain(|entry| entry.seq <= start.seq);
        Some(newest)
    }

    /// The result of prefetching the hidden messages. `None` if nothing was prefetched, or if the list belongs to another epoch or may lack
    /// hidden messages before `to`.
    fn prefetched_hidden(&self, epoch: Epoch, to: Seq) -> Option<Result<Vec<Seq>, String>> {
        let page = match self.hidden.as_ref()? {
            Ok(page) => page,
            Err(reason) => return Some(Err(reason.clone())),
        };
        let is_complete = !page.more || page.seqs.last().is_some_and(|last| last.next() >= to);
        (page.epoch == epoch && is_complete).then(|| Ok(page.seqs.clone()))
    }
}

/// A part of a log, up to and including a position.
#[derive(Debug, Default)]
pub(super) struct History {
    /// Entries in ascending order, including the changes between the messages, except for the runs that the edge has skipped.
    pub(super) entries: VecDeque<AnnotatedEntry>,
    /// The seqs of the hidden messages among `entries`, and possibly of hidden messages outside that range.
    pub(super) hidden: BTreeSet<Seq>,
    /// Where the search has stopped because of [`ENTRIES_MAX`].
    pub(super) stopped_at: Option<Seq>,
}

impl History {
    /// Reads backwards from `start`. Stops at [`MESSAGES`] visible messages, at the start of the log, or after [`ENTRIES_MAX`] entries.
    pub(super) async fn read(
        client: &Client,
        group: &GroupId,
        channel: &ChannelId,
        start: Position,
        mut prefetched: PrefetchedHistory,
    ) -> Result<Self, Failure> {
        let mut history = Self::default();
        let mut before = Seq(start.seq.0.saturating_add(1));
        let mut should_fetch_hidden = true;
        while history.messages().count() < MESSAGES {
            if history.entries.len() >= ENTRIES_MAX {
                history.stopped_at = Some(before);
                break;
            }
            let limit = if history.entries.is_empty() {
                PAGE
            } else {
                PAGE_ENTRIES_MAX
            };
            let annotated = match prefetched.take_up_to(start) {
                Some(page) => page,
                None => client
                    .history_skipping_superseded(group, channel, before, limit)
                    .await
                    .map_err(|error| {
                        sdk::request_failure("the channel cannot be read", channel.as_str(), &error)
                    })?,
            };
            let page = &annotated.page;
            let Some(first) = page.entries.first() else { break };
            if should_fetch_hidden {
                let from = Position {
                    epoch: page.epoch,
                    seq: first.seq,
                };
                let result = match prefetched.prefetched_hidden(page.epoch, before) {
                    Some(prefetched_result) => prefetched_result,
                    None => hidden(client, group, channel, from, before).await,
                };
                match result {
                    Ok(hidden) => history.hidden.extend(hidden),
                    Err(reason) => {
                        should_fetch_hidden = false;
                        note(format_args!("hidden messages may be shown: {reason}"));
                    }
                }
            }
            before = first.seq;
            let is_complete = before <= page.oldest.max(Seq(1));
            let entries: Vec<AnnotatedEntry> = annotated.into_entries().collect();
            for entry in entries.into_iter().rev() {
                history.entries.push_front(entry);
            }
            if is_complete {
                break;
            }
        }
        Ok(history)
    }

    /// The visible messages, newest first.
    fn messages(&self) -> impl Iterator<Item = &AnnotatedEntry> {
        let newest = self.entries.iter().rev();
        // The placeholder of a removed root leads to its replies.
        let is_root = |of: &AnnotatedEntry| of.entry.target == Seq(0) && of.annotations.replies.count != 0;
        newest.filter(move |annotated| {
            (is_message(&annotated.entry) || is_root(annotated))
                && !self.hidden.contains(&annotated.entry.seq)
        })
    }

    /// The messages to print, oldest first.
    pub(super) fn visible(&self) -> Vec<&AnnotatedEntry> {
        let mut shown: Vec<&AnnotatedEntry> = self.messages().take(MESSAGES).collect();
        shown.reverse();
        shown
    }
}

/// Reads the user's hidden messages in the range `from..to`.
pub(super) async fn hidden(
    client: &Client,
    group: &GroupId,
    channel: &ChannelId,
    from: Position,
    to: Seq,
) -> Result<Vec<Seq>, String> {
    let read = async {
        let mut hidden = Vec::new();
        let mut after = Seq(from.seq.0.saturating_sub(1));
        loop {
            let page = client.hidden(group, channel, after).await;
            let page = page.map_err(|error| error.to_string())?;
            // Ignore the response if the epoch has changed: its numbers refer to another log.
            let last = page.seqs.last().copied().filter(|_| page.epoch == from.epoch);
            hidden.extend(page.seqs.into_iter().filter(|seq| last.is_some() && *seq < to));
            match last {
                Some(last) if page.more && last < to => after = last,
                _ => return Ok(hidden),
            }
        }
    };
    tokio::time::timeout(HIDDEN_TIMEOUT, read)
        .await
        .unwrap_or_else(|_| Err(timeout_text()))
}

/// The error text for a timeout of the request for hidden messages.
pub(super) fn timeout_text() -> String {
    format!("no response within {} s", HIDDEN_TIMEOUT.as_secs())
}

#[cfg(test)]
mod tests {
    use throng_client::{
        AnnotationMap, ChannelNumber, ClientMessageId, Entry, EntryKind, Page, Ts, UserId, UserNumber,
    };

    use super::*;

    const EPOCH: Epoch = Epoch(3);

    fn entry(seq: u64) -> Entry {
        Entry {
            seq: Seq(seq),
            ts: Ts(seq),
            kind: EntryKind::Message.number(),
            sender: UserId::new("ann").unwrap(),
            sender_number: UserNumber(1),
            client_message_id: ClientMessageId(seq),
            body: bytes::Bytes::new(),
            target: Seq(0),
            version: Seq(0),
            hole: 0,
            expansion: Vec::new(),
            removed: Vec::new(),
            keys_elsewhere: false,
            counted: 0,
            qualities: None,
        }
    }

    /// The seqs that are taken from a prefetched page with `entries` and `head`, for a subscription that starts at the position `start`.
    fn visible_seqs(entries: std::ops::Range<u64>, head: u64, start: (Epoch, u64)) -> Option<Vec<u64>> {
        let page = Page {
            channel: ChannelNumber(1),
            epoch: EPOCH,
            prev: Seq(entries.start - 1),
            head: Seq(head),
            entries: entries.map(entry).collect(),
            oldest: Seq(1),
        };
        let mut prefetched = PrefetchedHistory {
            newest: Some(AnnotatedPage::new(page, AnnotationMap::default())),
            hidden: None,
        };
        let start = Position {
            epoch: start.0,
            seq: Seq(start.1),
        };
        let page = prefetched.take_up_to(start);
        assert!(prefetched.take_up_to(start).is_none(), "it is used once");
        page.map(|page| page.page.entries.iter().map(|entry| entry.seq.0).collect())
    }

    #[test]
    fn a_prefetched_page_is_used_only_up_to_the_start_of_the_subscription() {
        assert_eq!(visible_seqs(5..8, 7, (EPOCH, 7)), Some(vec![5, 6, 7]));
        assert_eq!(
            visible_seqs(5..8, 7, (EPOCH, 5)),
            Some(vec![5]),
            "the others are delivered"
        );
        assert_eq!(
            visible_seqs(5..8, 7, (EPOCH, 8)),
            None,
            "8 may have changed one of them"
        );
        assert_eq!(visible_seqs(5..8, 7, (EPOCH, 4)), None, "4 is not among them");
        assert_eq!(visible_seqs(5..8, 7, (Epoch(4), 7)), None, "another log");
        // Empty pages: a new log, and then one whose entries retention has removed.
        assert_eq!(visible_seqs(1..1, 0, (EPOCH, 0)), Some(vec![]));
        assert_eq!(visible_seqs(10..10, 9, (EPOCH, 9)), Some(vec![]));
        assert_eq!(visible_seqs(1..1, 0, (EPOCH, 1)), None);
    }

    #[test]
    fn prefetched_hidden_messages_are_used_only_if_complete_and_of_the_same_epoch() {
        let hidden = |seqs: &[u64], more| {
            let hidden = Hidden {
                epoch: EPOCH,
                seqs: seqs.iter().copied().map(Seq).collect(),
                more,
            };
            PrefetchedHistory::new(None, Ok(hidden))
        };
        let known = Some(Ok(vec![Seq(3), Seq(8)]));
        assert_eq!(hidden(&[3, 8], false).prefetched_hidden(EPOCH, Seq(100)), known);
        assert_eq!(hidden(&[3, 8], true).prefetched_hidden(EPOCH, Seq(9)), known);
        assert_eq!(hidden(&[3, 8], true).prefetched_hidden(EPOCH, Seq(10)), None);
        assert_eq!(hidden(&[3, 8], false).prefetched_hidden(Epoch(4), Seq(9)), None);
        assert_eq!(
            PrefetchedHistory::default().prefetched_hidden(EPOCH, Seq(9)),
            None
        );
        let refused = PrefetchedHistory::new(None, Err("it is away".to_owned()));
        assert_eq!(
            refused.prefetched_hidden(EPOCH, Seq(9)),
            Some(Err("it is away".to_owned()))
        );
    }
}
