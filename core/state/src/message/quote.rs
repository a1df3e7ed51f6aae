//! Quotes (replies). A quote stores only the position of the original, so editing the original costs no write
//! per quote.
//!
//! Subscribers already see changes to messages of their own channel. For a cross-channel quote, the quoting
//! channel registers once with the original's shard through the outbox. That shard then notifies the channel
//! of every change, which appends one `Quoted` entry regardless of the number of quotes.

use std::collections::BTreeMap;

use throng_planted::planted;
use throng_protocol::code::Code;
use throng_protocol::ids::{
    AppId, ChannelNumber, ClientMessageId, GroupId, Position, Seq, ShardId, Ts, UserId, UserNumber,
};
use throng_protocol::model::{EntryKind, KeptQualities, KeptQuote, Quote};

use super::At;
use super::admit::NextEntry;
use crate::effect::Effects;
use crate::limits::{QUOTED_CHANNELS_MAX, QUOTES_PENDING_MAX};
use crate::outbox::{self, Delivery, Slot};
use crate::outcome::{Outcome, Stop};
use crate::record::{
    ChangedRecord, EntryRecord, JournalRecord, LogRecord, QuotedByRecord, QuotesRecord, Record, TailRecord,
    corrupt, read, read_present,
};
use crate::{ApplyError, View, keys};

/// A message that is to be quoted: judges it if it is of the same channel, and makes its shard known of the
/// channel that quotes it otherwise.
pub(super) fn refer(
    view: &dyn View,
    place: &NextEntry,
    KeptQuote { said: quote, shard }: &KeptQuote,
    by: UserNumber,
    effects: &mut Effects,
) -> Outcome<()> {
    let of = &place.log.info;
    if quote.channel.is_none() || quote.number == of.number {
        return within(view, place, quote.position, by);
    }
    if quote.number == ChannelNumber(0) {
        // The edge found none that the sender is in. A message that was stored before is answered before this.
        let text = "the channel of the quoted message is not there";
        return Err(Stop::refused(Code::TargetUnknown, text));
    }
    let key = keys::quotes(of.number, quote.number, quote.position);
    let noted = QuotesRecord {
        last: place.head().next(),
        shard: *shard,
    };
    if read::<QuotesRecord>(view, &key)?.is_some() {
        effects.put(key, &noted);
        return Ok(());
    }
    // The shard may be away for long: that delays news of the original, and not the message.
    let Some(slot) = outbox::reserve_within(view, *shard, QUOTES_PENDING_MAX)? else {
        let text = format!("{QUOTES_PENDING_MAX} records wait for shard {shard}");
        return Err(Stop::refused(Code::Unavailable, text));
    };
    effects.put(key, &noted);
    let delivery = Delivery::Quotes {
        app: of.app.clone(),
        group: of.group.clone(),
        original: (quote.number, quote.position),
        channel: of.number,
        shard: of.shard,
    };
    slot.fill(delivery, effects);
    Ok(())
}

/// Whether a message of the same channel can be quoted.
fn within(view: &dyn View, place: &NextEntry, original: Position, by: UserNumber) -> Outcome<()> {
    let unknown = |text: String| Err(Stop::refused(Code::TargetUnknown, text));
    let Position { epoch, seq } = original;
    if epoch != place.log.epoch {
        return unknown(format!("the log is of epoch {}, not {epoch}", place.log.epoch));
    }
    if seq < place.oldest() || seq > place.head() {
        return unknown(format!("the log has no entry {seq}"));
    }
    let entry: EntryRecord = read_present(view, &keys::entry(place.log.info.number, seq))?;
    match entry.kind {
        EntryKind::Message if entry.is_for(by) => Ok(()),
        EntryKind::Message => unknown(format!("entry {seq} is for others")),
        _ => unknown(format!("entry {seq} is no message")),
    }
}

/// A channel that quotes a message, and the shard that is told of the message's changes.
pub(super) struct QuotingChannel {
    pub(super) channel: ChannelNumber,
    pub(super) shard: ShardId,
}

/// Takes note that another channel quotes a message of this shard. What can be no message of that group is not noted:
/// whoever reads it is told so.
pub(super) fn note(
    at: &At<'_>,
    app: &AppId,
    group: &GroupId,
    channel: ChannelNumber,
    position: Position,
    by: QuotingChannel,
    effects: &mut Effects,
) -> Result<(), ApplyError> {
    let log = read::<LogRecord>(at.view, &keys::log(channel))?;
    let of_group = |log: &LogRecord| log.info.app == *app && log.info.group == *group;
    let Some(log) = log.filter(|log| of_group(log) && log.epoch == position.epoch) else {
        return Ok(());
    };
    // A place that has no entry yet is noted as well: this channel speaks of it once, and a message may come there.
    let tail: TailRecord = read_present(at.view, &keys::tail(channel))?;
    let entry = read::<EntryRecord>(at.view, &keys::entry(channel, position.seq))?;
    // Nor is one that is for some alone: nobody else hears of its changes.
    let can_be_told = |entry: EntryRecord| entry.kind == EntryKind::Message && !entry.is_for_some();
    if position.seq < tail.oldest || !entry.is_none_or(can_be_told) {
        return Ok(());
    }
    let (from, to) = keys::quoted_by(channel, position.seq);
    if at.view.scan(&from, &to, QUOTED_CHANNELS_MAX)?.len() >= QUOTED_CHANNELS_MAX {
        return Ok(());
    }
    let shard = by.shard;
    let key = keys::quoted_by_channel(channel, position.seq, by.channel);
    effects.put(key, &QuotedByRecord { shard });
    // What changed before this was told to nobody there.
    let changed = read::<ChangedRecord>(at.view, &keys::changed(channel, position.seq))?;
    if let Some(changed) = changed.filter(|changed| changed.version != Seq(0))
        && !planted!("quote_misses_earlier_change")
    {
        // Beyond the bound if need be: the shard has just spoken, and each record it sent brings one at most.
        let Some(slot) = outbox::reserve_within(at.view, shard, u64::MAX)? else {
            return Ok(());
        };
        let original = original(&log, position);
        tell(
            slot,
            &log,
            &original,
            changed.version,
            0,
            vec![by.channel],
            effects,
        );
    }
    Ok(())
}

/// A place in the outbox towards a shard, and the channels of it that are told.
pub(super) type ToldOfQuotes = (Slot, Vec<ChannelNumber>);

/// The places in outboxes that it takes to tell of a change to a message, with the channels each is for; `None` while
/// one has none left. Nobody is told of a message that is for some alone.
pub(super) fn reserve(
    view: &dyn View,
    channel: ChannelNumber,
    seq: Seq,
    entry: &EntryRecord,
    kind: EntryKind,
) -> Result<Option<Vec<ToldOfQuotes>>, ApplyError> {
    if entry.is_for_some() {
        return Ok(Some(Vec::new()));
    }
    // What takes a message away waits for nobody. The others have as much room as quotes do, which come first.
    let most = match kind {
        EntryKind::Recall | EntryKind::Delete => u64::MAX,
        _ => QUOTES_PENDING_MAX,
    };
    let (from, to) = keys::quoted_by(channel, seq);
    let mut by_shard: BTreeMap<ShardId, Vec<ChannelNumber>> = BTreeMap::new();
    for (key, value) in view.scan(&from, &to, QUOTED_CHANNELS_MAX)? {
        let quoting = keys::quoting_channel(&key)
            .ok_or_else(|| corrupt(&key, "the key has no valid channel".to_owned()))?;
        let shard = QuotedByRecord::decode(&key, &value)?.shard;
        by_shard.entry(shard).or_default().push(quoting);
    }
    let mut slots = Vec::with_capacity(by_shard.len());
    for (shard, channels) in by_shard {
        match outbox::reserve_within(view, shard, most)? {
            Some(slot) => slots.push((slot, channels)),
            None => return Ok(None),
        }
    }
    Ok(Some(slots))
}

/// Tells the channels that quote a message of its change.
pub(super) fn tell_all(
    slots: Vec<ToldOfQuotes>,
    log: &LogRecord,
    seq: Seq,
    version: Seq,
    at_ms: u64,
    effects: &mut Effects,
) {
    let position = Position {
        epoch: log.epoch,
        seq,
    };
    let original = original(log, position);
    for (slot, channels) in slots {
        if !planted!("quote_not_told") {
            tell(slot, log, &original, version, at_ms, channels, effects);
        }
    }
}

fn original(log: &LogRecord, position: Position) -> KeptQuote {
    KeptQuote {
        said: Quote {
            channel: Some(log.info.channel.clone()),
            position,
            number: log.info.number,
            ..Quote::default()
        },
        shard: log.info.shard,
    }
}

fn tell(
    slot: Slot,
    log: &LogRecord,
    original: &KeptQuote,
    version: Seq,
    at_ms: u64,
    channels: Vec<ChannelNumber>,
    effects: &mut Effects,
) {
    let delivery = Delivery::Quoted {
        app: log.info.app.clone(),
        group: log.info.group.clone(),
        original: original.clone(),
        version,
        at_ms,
        channels,
    };
    slot.fill(delivery, effects);
}

/// An original of another channel has changed.
pub(super) struct News<'a> {
    pub group: (&'a AppId, &'a GroupId),
    pub original: &'a KeptQuote,
    /// Its last change.
    pub version: Seq,
    /// When that was proposed, Unix milliseconds.
    pub at_ms: u64,
}

impl News<'_> {
    /// Appends it to the channels that quote the original.
    pub(super) fn take(&self, at: &At<'_>, channels: &[ChannelNumber], effects: &mut Effects) -> Outcome<()> {
        let (app, group) = self.group;
        let sender = match UserId::new(app.as_str()) {
            Ok(sender) => sender,
            Err(error) => return Err(Stop::refused(Code::Internal, error.to_string())),
        };
        for &channel in channels {
            let log = read::<LogRecord>(at.view, &keys::log(channel))?;
            let Some(log) = log.filter(|log| log.info.app == *app && log.info.group == *group) else {
                continue;
            };
            let mut tail: TailRecord = read_present(at.view, &keys::tail(channel))?;
            let entry = EntryRecord {
                ts: tail.last_ts.advance(Ts::from_millis(self.at_ms)),
                index: at.index,
                kind: EntryKind::Quoted,
                target: Seq(0),
                before: self.version,
                sender_number: UserNumber(0),
                sender: sender.clone(),
                client_message_id: ClientMessageId(0),
                counted: 0,
                qualities: Some(Box::new(KeptQualities::quoting(self.original.clone()))),
                body: bytes::Bytes::new(),
            };
            if log.capped {
                JournalRecord::of_entry(tail.head, &entry).write(at.view, at.index, channel, effects)?;
            }
            tail.append(channel, entry, 0, effects);
        }
        Ok(())
    }
}
