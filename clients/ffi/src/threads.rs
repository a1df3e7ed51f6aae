//! Threads and pinned messages.

use throng_client::{AnnotatedEntry, Seq};

use crate::client::Session;
use crate::command::Reply;
use crate::execute::Outcome;
use crate::log::LogEntry;
use crate::types::Place;

// The published summary of a message's replies.
#[derive(Debug, Clone, Copy, PartialEq, Eq, uniffi::Record)]
#[non_exhaustive]
pub struct ThreadSummary {
    // The number of replies, without recalled and deleted ones.
    pub count: u64,
    // The sequence number of the last reply.
    pub last: u64,
    // The time of the last reply, in Unix milliseconds.
    pub last_ms: u64,
}

impl ThreadSummary {
    pub(crate) fn new(summary: throng_client::ThreadSummary) -> Option<Self> {
        let count = summary.count;
        let last = summary.last.0;
        let last_ms = summary.last_ms;
        (count != 0).then_some(Self { count, last, last_ms })
    }
}

pub(crate) fn page(session: &Session, messages: Vec<AnnotatedEntry>, next: Option<Seq>) -> Reply {
    let me = session.user();
    let messages = messages
        .into_iter()
        .map(|message| LogEntry::new(message, me.as_ref()));
    Reply::FoundIndexed {
        messages: messages.collect(),
        next: next.map(|seq| seq.0),
    }
}

// A thread that the user follows, or that has an unread mention of the user. The fields are those of the Rust SDK's type.
#[derive(Debug, Clone, PartialEq, Eq, uniffi::Record)]
#[non_exhaustive]
pub struct UserThread {
    pub group: String,
    pub channel: String,
    pub root: Place,
    pub following: bool,
    pub last_reply: u64,
    pub last_reply_ms: u64,
    pub first_unread: Option<u64>,
    pub unread: u64,
    pub mentions: u64,
    pub badge: u64,
}

/// Waits for threads of another version than `known`. An update works on a copy, so that other readers get the list at once.
pub(crate) async fn next(session: &Session, known: u64) -> Outcome {
    let (mut list, mut version) = session.newest_threads.lock().clone();
    if version == known {
        list.changed().await?;
        let mut newest = session.newest_threads.lock();
        version = newest.1 + 1;
        *newest = (list.clone(), version);
    }
    let mut threads = Vec::new();
    for thread in list.threads() {
        threads.push(UserThread {
            group: thread.group.as_str().to_owned(),
            channel: thread.channel.as_str().to_owned(),
            root: thread.root.into(),
            following: thread.following,
            last_reply: thread.last_reply.0,
            last_reply_ms: thread.last_reply_ms,
            first_unread: thread.first_unread.map(|seq| seq.0),
            unread: thread.unread,
            mentions: thread.mentions,
            badge: thread.badge,
        });
    }
    Ok(Reply::FoundThreads { version, threads })
}
