//! Reads the messages of a round from the channels' entries. The mention inboxes would not do: they lack private channels.

use std::collections::VecDeque;

use throng_protocol::cluster::push::{Candidate, ChannelMessages, MessageSelection};
use throng_protocol::ids::{ChannelNumber, Seq};
use throng_protocol::limits::NAME_BYTES_MAX;
use throng_protocol::model::EntryKind;

use super::entries::{Log, Message, ThreadUsers};
use crate::error::ApplyError;
use crate::limits::{PUSH_MESSAGES_BYTES_MAX, PUSH_READS_PER_REQUEST_MAX, PUSH_READS_PER_VIEW_MAX};
use crate::view::View;

/// The longest encoding of an integer.
const INTEGER_BYTES: usize = 10;

/// The reply to a request for messages.
#[derive(Debug, Clone)]
pub struct PushMessages {
    /// The rest of the request. Listed positions are ascending, and taken from the end.
    pending: VecDeque<(ChannelNumber, MessageSelection)>,
    /// The messages so far of the first pending channel, if it was begun.
    current: Option<ChannelMessages>,
    /// The users of its threads, which are read once per request.
    thread_users: ThreadUsers,
    results: Vec<Option<ChannelMessages>>,
    reads: usize,
    bytes: usize,
}

impl PushMessages {
    /// Starts with the first of these channels.
    pub fn new(mut channels: Vec<(ChannelNumber, MessageSelection)>) -> Self {
        for (_, selection) in &mut channels {
            match selection {
                MessageSelection::Range { limit, .. } => *limit = (*limit).max(1),
                MessageSelection::Listed(seqs) => {
                    seqs.sort_unstable();
                    seqs.dedup();
                }
            }
        }
        Self {
            pending: channels.into(),
            current: None,
            thread_users: ThreadUsers::new(),
            results: Vec::new(),
            reads: 0,
            bytes: 0,
        }
    }

    /// Reads some entries. Returns whether another step is needed.
    pub fn step(&mut self, view: &dyn View) -> Result<bool, ApplyError> {
        let reads_max = PUSH_READS_PER_REQUEST_MAX.min(self.reads + PUSH_READS_PER_VIEW_MAX);
        while self.has_room(reads_max) {
            let Some((channel, mut selection)) = self.pending.pop_front() else {
                return Ok(false);
            };
            let thread_users = std::mem::take(&mut self.thread_users);
            let Some(mut log) = Log::open(view, channel)? else {
                self.current = None;
                self.reads += 1;
                self.results.push(None);
                continue;
            };
            log.thread_users = thread_users;
            let read = self.read(&mut log, &mut selection, reads_max)?;
            self.reads += log.reads;
            if read.next.is_none() {
                self.results.push(Some(read));
                continue;
            }
            self.current = Some(read);
            self.thread_users = log.thread_users;
            if is_at_limit(&selection) {
                return Ok(false);
            }
            self.pending.push_front((channel, selection));
        }
        Ok(self.has_room(PUSH_READS_PER_REQUEST_MAX))
    }

    /// The messages of a prefix of the channels. Only the last may be incomplete.
    pub fn finish(mut self) -> Vec<Option<ChannelMessages>> {
        self.results.extend(self.current.map(Some));
        self.results
    }

    fn has_room(&self, reads_max: usize) -> bool {
        self.reads < reads_max && self.bytes < PUSH_MESSAGES_BYTES_MAX
    }

    /// Continues a channel with at least one entry, and removes the examined entries from the selection.
    fn read(
        &mut self,
        log: &mut Log<'_>,
        selection: &mut MessageSelection,
        reads_max: usize,
    ) -> Result<ChannelMessages, ApplyError> {
        let mut messages = self.current.take().map(|read| read.messages).unwrap_or_default();
        self.bytes += NAME_BYTES_MAX + 4 * INTEGER_BYTES;
        while let Some(seq) = next(log, selection) {
            if let Some(message) = examine(log, selection, seq)? {
                let candidate = log.candidate(message)?;
                self.bytes += size(&candidate);
                messages.push(candidate);
            }
            if is_at_limit(selection) || !self.has_room(reads_max.saturating_sub(log.reads)) {
                break;
            }
        }
        Ok(ChannelMessages {
            channel: log.record.info.channel.clone(),
            epoch: log.record.epoch,
            messages,
            next: next(log, selection),
        })
    }
}

/// The newest entry of a selection.
fn next(log: &Log<'_>, selection: &MessageSelection) -> Option<Seq> {
    match selection {
        MessageSelection::Range { after, through, .. } => {
            Some(log.tail.head.min(*through)).filter(|seq| *seq > log.start().max(*after))
        }
        MessageSelection::Listed(seqs) => seqs.last().copied(),
    }
}

fn is_at_limit(selection: &MessageSelection) -> bool {
    matches!(selection, MessageSelection::Range { limit: 0, .. })
}

/// Takes the newest entry, `seq`, out of a selection. Returns the message that it selects.
fn examine(
    log: &mut Log<'_>,
    selection: &mut MessageSelection,
    seq: Seq,
) -> Result<Option<Message>, ApplyError> {
    let entry = log.entry(seq)?;
    match selection {
        MessageSelection::Range {
            kind,
            after,
            through,
            since_ms,
            limit,
        } => {
            let Some(entry) = entry.filter(|entry| entry.ts.millis() >= *since_ms) else {
                *through = *after;
                return Ok(None);
            };
            let message = log
                .message(seq, entry)?
                .filter(|message| message.is_due(seq, *kind));
            *through = Seq(seq.0 - 1);
            *limit -= u32::from(message.is_some());
            Ok(message)
        }
        MessageSelection::Listed(seqs) => {
            seqs.pop();
            let entry = entry.filter(|entry| entry.kind == EntryKind::Message);
            entry.map_or(Ok(None), |entry| log.message(seq, entry))
        }
    }
}

/// An upper bound of a candidate's encoded size.
fn size(candidate: &Candidate) -> usize {
    let texts = candidate.sender.as_str().len() + candidate.content_type.len() + candidate.text.len();
    let mentions = candidate.mentions.len() * (NAME_BYTES_MAX + 3 * INTEGER_BYTES);
    let threads = candidate.thread.iter();
    let users = threads.flat_map(|thread| thread.followers.iter().chain(&thread.readers));
    let users: usize = users.map(|user| user.as_str().len() + 1).sum();
    texts + mentions + users + (candidate.targets.len() + 12) * INTEGER_BYTES
}
