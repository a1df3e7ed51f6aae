//! One user's messages and reactions on a message shard, from the indexes by user.
//!
//! The index of entries lists blocks, so a message costs at most one block of reads, however long its log is.

use throng_protocol::block::Block;
use throng_protocol::cluster::user_content::{
    Content, ContentItem, ContentKind, ContentPage, ContentPosition, ContentQuery,
};
use throng_protocol::ids::{ChannelNumber, Seq};
use throng_protocol::limits::{PAGE_BYTES_TARGET, PAGE_ENTRIES_MAX};
use throng_protocol::model::EntryKind;

use crate::backfill;
use crate::error::ApplyError;
use crate::keys::{self, Reactor, UserRef};
use crate::limits::{PAGE_SCAN_ENTRIES, USER_CONTENT_SCAN_BYTES_MAX, USER_CONTENT_SCAN_MAX};
use crate::message::changes::render;
use crate::record::{
    AnnotationsRecord, ChangeStateRecord, EntryRecord, LogRecord, Record as _, TailRecord, UserBlockRecord,
    key_part, read, read_present,
};
use crate::view::View;

/// A page of a user's content; `None` until the backfill has completed the index of entries.
pub fn user_content(view: &dyn View, query: &ContentQuery) -> Result<Option<ContentPage>, ApplyError> {
    if query.kind == ContentKind::Messages && !backfill::is_done(view)? {
        return Ok(None);
    }
    let mut walk = Walk {
        view,
        query,
        items: Vec::new(),
        item_bytes: 0,
        records: 0,
        bytes: 0,
    };
    let mut next = Some(query.from);
    while let Some(from) = next.filter(|_| !walk.is_done()) {
        next = walk.step(from)?;
    }
    let items = walk.items;
    Ok(Some(ContentPage { items, next }))
}

/// One page, with the records and bytes that it has read.
struct Walk<'a> {
    view: &'a dyn View,
    query: &'a ContentQuery,
    items: Vec<ContentItem>,
    item_bytes: usize,
    records: usize,
    bytes: usize,
}

impl Walk<'_> {
    fn is_done(&self) -> bool {
        self.items.len() >= self.query.limit.clamp(1, PAGE_ENTRIES_MAX) as usize
            || self.item_bytes >= PAGE_BYTES_TARGET
            || self.records >= USER_CONTENT_SCAN_MAX
            || self.bytes >= USER_CONTENT_SCAN_BYTES_MAX
    }

    /// Visits the first index record from a position on. Returns the next position, or `None` at the end.
    fn step(&mut self, from: ContentPosition) -> Result<Option<ContentPosition>, ApplyError> {
        let Some((channel, first)) = self.seek(from)? else {
            return Ok(None);
        };
        let log = read::<LogRecord>(self.view, &keys::log(channel))?;
        // The index of a deleted channel awaits its purge.
        let Some(log) = log.filter(|log| log.info.app == self.query.app) else {
            self.records += 1;
            return Ok(channel.0.checked_add(1).map(|next| (ChannelNumber(next), Seq(0))));
        };
        let tail: TailRecord = read_present(self.view, &keys::tail(channel))?;
        let next = match self.query.kind {
            _ if first < tail.oldest => tail.oldest,
            ContentKind::Messages => self.messages(&log, first)?,
            ContentKind::Reactions => self.reactions(&log, first)?,
        };
        // Only now, so that the first step of a page always advances.
        self.records += 4;
        Ok(Some((channel, next)))
    }

    /// The first position from `(channel, seq)` on at which the index allows content.
    fn seek(&self, (channel, seq): ContentPosition) -> Result<Option<ContentPosition>, ApplyError> {
        let number = self.query.number;
        if self.query.kind == ContentKind::Reactions {
            let from = Reactor::new(channel, seq, 0, number).index_key();
            let found = self.view.scan(&from, &keys::user_reactions(number).1, 1)?.pop();
            let reactor = found.map(|(key, _)| key_part(&key, Reactor::from_key, "reaction"));
            return Ok(reactor.transpose()?.map(|found| (found.channel, found.seq)));
        }
        let user = UserRef::Number(number);
        let [(_, end), _] = keys::indexed_under(&user);
        let from = keys::user_block(&user, channel, Block::containing(seq));
        let Some((key, value)) = self.view.scan(&from, &end, 1)?.pop() else {
            return Ok(None);
        };
        let (found, _) = key_part(&key, keys::user_block_position, "block")?;
        let UserBlockRecord { first } = UserBlockRecord::decode(&key, &value)?;
        Ok(Some((found, first).max((channel, seq))))
    }

    /// Adds the user's messages from `from` to the end of its block. Returns the first seq that it has not read.
    fn messages(&mut self, log: &LogRecord, mut from: Seq) -> Result<Seq, ApplyError> {
        let (channel, end) = (log.info.number, Block::containing(from).next().first());
        loop {
            let [start, to] = [from, end].map(|seq| keys::entry(channel, seq));
            let page = self.view.scan(&start, &to, PAGE_SCAN_ENTRIES)?;
            for (key, value) in &page {
                let seq = key_part(key, keys::entry_seq, "position")?;
                if self.is_done() {
                    return Ok(seq);
                }
                (self.records, self.bytes, from) = (self.records + 1, self.bytes + value.len(), seq.next());
                let record = EntryRecord::decode(key, value)?;
                if record.kind == EntryKind::Message && record.sender_number == self.query.number {
                    let state = read::<ChangeStateRecord>(self.view, &keys::change_state(channel, seq))?;
                    let entry = render(self.view, channel, seq, record, state.as_ref())?;
                    self.push(log, entry.size(), Content::Message(Box::new(entry)));
                }
            }
            if page.len() < PAGE_SCAN_ENTRIES {
                return Ok(end);
            }
        }
    }

    /// Adds the user's reactions to one message, without the cleared ones that await their purge. Returns the next seq.
    fn reactions(&mut self, log: &LogRecord, seq: Seq) -> Result<Seq, ApplyError> {
        let (channel, user) = (log.info.number, self.query.number);
        let record = read::<AnnotationsRecord>(self.view, &keys::annotations(channel, seq))?;
        let (mut reactions, mut bytes) = (Vec::new(), 0);
        for live in record.unwrap_or_default().counts {
            self.records += 1;
            let key = Reactor::new(channel, seq, live.generation, user).index_key();
            if self.view.get(&key)?.is_some() {
                bytes += live.reaction.as_str().len();
                reactions.push(live.reaction);
            }
        }
        if !reactions.is_empty() {
            self.push(log, bytes, Content::Reactions(seq, reactions));
        }
        Ok(seq.next())
    }

    fn push(&mut self, log: &LogRecord, bytes: usize, content: Content) {
        let (group, channel) = (log.info.group.clone(), log.info.channel.clone());
        self.item_bytes += bytes + group.as_str().len() + channel.as_str().len();
        self.items.push(ContentItem {
            group,
            channel,
            epoch: log.epoch,
            content,
        });
    }
}
