//! Search of a group's messages.

use crate::client::Session;
use crate::command::Reply;
use crate::execute::Outcome;
use crate::log::LogEntry;
use crate::types::{parse, parse_name};

// The words and filters of a search.
#[derive(Debug, Clone, PartialEq, Eq, uniffi::Record)]
#[non_exhaustive]
pub struct SearchQuery {
    pub text: String,
    pub channels: Vec<String>,
    pub sender: Option<String>,
    pub since_ms: Option<u64>,
    pub until_ms: Option<u64>,
    pub has_attachment: bool,
    pub cursor: Option<String>,
    pub limit: u32,
}

// A message that a search has found.
#[derive(Debug, Clone, uniffi::Record)]
#[non_exhaustive]
pub struct SearchHit {
    // The message's channel.
    pub channel: String,
    // The message in its current state.
    pub message: LogEntry,
}

pub(crate) async fn page(session: &Session, group: &str, input: SearchQuery) -> Outcome {
    let mut query = throng_client::SearchQuery::new(input.text);
    query.channels = parse("channels", &input.channels)?;
    query.sender = input.sender.map(|name| parse_name("sender", &name)).transpose()?;
    query.since_ms = input.since_ms;
    query.until_ms = input.until_ms;
    query.has_attachment = input.has_attachment;
    query.cursor = input.cursor;
    query.limit = input.limit;
    let results = session
        .client
        .search(&parse_name("group", group)?, &query)
        .await?;
    let me = session.user();
    let hits = results.hits.into_iter().map(|hit| SearchHit {
        channel: hit.channel.as_str().to_owned(),
        message: LogEntry::new(hit.message, me.as_ref()),
    });
    Ok(Reply::FoundHits {
        hits: hits.collect(),
        next: results.next,
        missing: results.missing,
        unindexed: results.unindexed,
    })
}
