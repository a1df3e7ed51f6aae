//! Queries of reactions.

use throng_protocol::cluster::reactions::{OwnReactionSet, OwnReactionsPage, ReactorPage};
use throng_protocol::code::Code;
use throng_protocol::ids::{ChannelNumber, Epoch, Position, Seq, UserNumber};
use throng_protocol::limits::{PAGE_BYTES_TARGET, PAGE_ENTRIES_MAX, REACTIONS_MAX, REACTORS_LISTED_MAX};
use throng_protocol::model::ReactionName;

use super::message::is_hidden_from;
use crate::command::ReactCommand;
use crate::effect::Effects;
use crate::error::ApplyError;
use crate::keys::{self, Reactor};
use crate::limits::{
    PUBLICATIONS_PER_SECOND_MAX, PUBLISHED_MAX, UNPUBLISHED_CHANNELS_SCAN_MAX, UNPUBLISHED_SCAN_MAX,
};
use crate::message::page::prev_seq;
use crate::message::publication::Publication;
use crate::message::reaction::{self, ReactionForecast};
use crate::message::target;
use crate::outcome::{EarlyExit, Outcome, Verdict, verdict};
use crate::record::{AnnotationsRecord, LogRecord, ReactorRecord, Record as _, read, read_present};
use crate::tombstone::redact_erased;
use crate::view::View;

/// Moves the anchor of a backward page to the first of the publications that directly precede it, if there are any.
pub fn skip_publications(view: &dyn View, channel: ChannelNumber, anchor: Seq) -> Result<Seq, ApplyError> {
    Ok(Publication::at(view, channel, prev_seq(anchor))?
        .map_or(anchor, |pointers| pointers.last_entry.next()))
}

/// A dry run of a command: its result, or its refusal.
pub fn forecast_reaction(
    view: &dyn View,
    command: &ReactCommand,
) -> Result<Verdict<ReactionForecast>, ApplyError> {
    verdict(reaction::react(
        view,
        0,
        command,
        &mut Effects::at(crate::cluster_version::read(view)?),
    ))
}

/// A query for a page of the reactors of one reaction.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReactorsQuery {
    /// The message.
    pub position: Position,
    pub reaction: ReactionName,
    /// The exclusive start.
    pub after: UserNumber,
    /// The page size, capped at `REACTORS_LISTED_MAX`; 0 for that maximum.
    pub limit: u32,
    /// `None` for the app.
    pub reader: Option<UserNumber>,
}

/// A page of reactors, ascending by number. The caller checks the right to the channel.
pub fn reactors(
    view: &dyn View,
    channel: ChannelNumber,
    query: &ReactorsQuery,
) -> Result<Verdict<ReactorPage>, ApplyError> {
    verdict(reactor_page(view, channel, query))
}

fn reactor_page(view: &dyn View, channel: ChannelNumber, query: &ReactorsQuery) -> Outcome<ReactorPage> {
    let log = read::<LogRecord>(view, &keys::log(channel))?
        .ok_or_else(|| EarlyExit::refused(Code::ChannelUnknown, "the channel is not on this shard"))?;
    target::visible_message(view, &log, query.position, query.reader.unwrap_or_default())?;
    let seq = query.position.seq;
    let mut page = ReactorPage::default();
    target::require_content(view, channel, seq)?;
    let record: AnnotationsRecord = read(view, &keys::annotations(channel, seq))?.unwrap_or_default();
    let Some(live) = record.find(&query.reaction) else {
        return Ok(page);
    };
    let limit = match query.limit {
        0 => REACTORS_LISTED_MAX,
        limit => REACTORS_LISTED_MAX.min(limit as usize),
    };
    let (from, to) = Reactor::new(channel, seq, live.generation, query.after).successors();
    let found = view.scan(&from, &to, limit + 1)?;
    for (key, value) in found.iter().take(limit) {
        let number = UserNumber(keys::last_number(key).unwrap_or_default());
        let ReactorRecord { user, .. } = ReactorRecord::decode(key, value)?;
        page.users.push(redact_erased(view, user, number)?);
        if found.len() > limit {
            page.next = number;
        }
    }
    page.count = live.count;
    Ok(page)
}

/// A user's reactions to the messages at ascending `seqs`, as far as they fit into a frame. The caller checks the right to the channel.
pub fn own_reactions(
    view: &dyn View,
    channel: ChannelNumber,
    epoch: Epoch,
    seqs: &[Seq],
    user: UserNumber,
) -> Result<OwnReactionsPage, ApplyError> {
    /// Upper bounds of the bytes in a frame: of a message's table, and around a name.
    const OVERHEAD: (usize, usize) = (48, 12);
    let has_log = read::<LogRecord>(view, &keys::log(channel))?.is_some_and(|log| log.epoch == epoch);
    let mut page = OwnReactionsPage::default();
    let mut bytes = 0;
    for &seq in seqs.iter().take(PAGE_ENTRIES_MAX as usize) {
        if has_log
            && let Some(record) = read::<AnnotationsRecord>(view, &keys::annotations(channel, seq))?
            && record.revision > 0
            && !is_hidden_from(view, channel, seq, user)?
        {
            let key = |generation| Reactor::new(channel, seq, generation, user).index_key();
            let found = view.scan(&key(0), &key(u64::MAX), REACTIONS_MAX)?;
            let mut reactions = Vec::new();
            for live in record.counts {
                let key = key(live.generation);
                // Cleared reactions that await the purge may have filled the scan.
                if found.iter().any(|(stored_key, _)| stored_key[..] == key[..])
                    || (found.len() == REACTIONS_MAX && view.get(&key)?.is_some())
                {
                    bytes += live.reaction.as_str().len() + OVERHEAD.1;
                    reactions.push(live.reaction);
                }
            }
            bytes += OVERHEAD.0;
            if bytes > PAGE_BYTES_TARGET {
                break;
            }
            page.messages.push(OwnReactionSet {
                seq,
                revision: record.revision,
                reactions,
            });
        }
        page.through = seq;
    }
    Ok(page)
}

/// One step of a round robin over the channels with unpublished annotations.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct DuePublications {
    /// The messages of one `Publish`. Those of a channel are in the order of their marks.
    pub messages: Vec<(ChannelNumber, Seq)>,
    /// The `after` of the next step; `None` at the end of the round.
    pub next: Option<ChannelNumber>,
    /// Whether the step has seen a mark, due or not.
    pub has_marks: bool,
}

/// The due messages of the next channels after `after`, at most `allowance` of each.
pub fn publications_due(
    view: &dyn View,
    mut after: ChannelNumber,
    now_ms: u64,
    allowance: &dyn Fn(ChannelNumber) -> usize,
) -> Result<DuePublications, ApplyError> {
    let mut due = DuePublications::default();
    for _ in 0..UNPUBLISHED_CHANNELS_SCAN_MAX {
        if due.messages.len() + PUBLICATIONS_PER_SECOND_MAX > PUBLISHED_MAX {
            break;
        }
        let (from, to) = keys::unpublished_after(after);
        let first = view.scan(&from, &to, 1)?.pop();
        let Some((channel, _)) = first.and_then(|(key, _)| keys::parse_unpublished(&key)) else {
            return Ok(due);
        };
        after = channel;
        // The marks of a deleted channel await the purge.
        if view.get(&keys::log(channel))?.is_none() {
            continue;
        }
        due.has_marks = true;
        let end = due.messages.len() + allowance(channel).min(PUBLICATIONS_PER_SECOND_MAX);
        let unpublished = view.scan(&from, &keys::unpublished_after(channel).0, UNPUBLISHED_SCAN_MAX)?;
        for (_, seq) in unpublished
            .iter()
            .filter_map(|(key, _)| keys::parse_unpublished(key))
        {
            if due.messages.len() < end
                && read_present::<AnnotationsRecord>(view, &keys::annotations(channel, seq))?.is_due(now_ms)
            {
                due.messages.push((channel, seq));
            }
        }
    }
    due.next = Some(after);
    Ok(due)
}
