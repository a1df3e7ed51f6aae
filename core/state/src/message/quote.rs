//! Quotes (replies). A quote stores only the position of the original, so editing the original costs no write
//! per quote.
//!
//! Subscribers already see changes to messages of their own channel. For a cross-channel quote, the quoting
//! channel registers once with the original's shard through the outbox. That shard then notifies the channel
//! of every change, which appends one `Quoted` entry regardless of the number of quotes.

use std::collections::BTreeMap;

use throng_planted::injected_bug;
use throng_protocol::code::Code;
use throng_protocol::ids::{
    AppId, ChannelNumber, ClientMessageId, GroupId, Position, Seq, ShardId, Ts, UserId, UserNumber,
};
use throng_protocol::model::{EntryKind, Quote, StoredOptions, StoredQuote};

use super::ApplyContext;
use crate::effect::Effects;
use crate::error::ApplyError;
use crate::keys;
use crate::limits::{QUOTED_CHANNELS_MAX, QUOTES_PENDING_MAX};
use crate::outbox::{self, Delivery, Slot};
use crate::outcome::{EarlyExit, Outcome};
use crate::record::{
    ChangeStateRecord, EntryRecord, JournalRecord, LogRecord, QuotedByRecord, QuotesRecord, Record,
    TailRecord, key_part, read, read_present,
};
use crate::view::View;

/// Handles the quote of a new message. It validates an original in the same channel, and otherwise registers the quoting channel at the
/// original's shard.
pub(super) fn resolve_quote(
    view: &dyn View,
    (log, tail): (&LogRecord, &TailRecord),
    StoredQuote { said: quote, shard }: &StoredQuote,
    sender: UserNumber,
    effects: &mut Effects,
) -> Outcome<()> {
    let info = &log.info;
    if quote.channel.is_none() || quote.number == info.number {
        return check_same_channel(view, (log, tail), quote.position, sender);
    }
    if quote.number == ChannelNumber(0) {
        // The edge found no such channel that the sender can access. Deduplication comes first, so a retry still gets its ack.
        let text = "the channel of the quoted message does not exist";
        return Err(EarlyExit::refused(Code::TargetUnknown, text));
    }
    let key = keys::quotes(info.number, quote.number, quote.position);
    let record = QuotesRecord {
        last: tail.head.next(),
        shard: *shard,
    };
    if read::<QuotesRecord>(view, &key)?.is_some() {
        effects.put(key, &record);
        return Ok(());
    }
    // The bound is high, so that a long outage of that shard delays notices about the original but does not block the message.
    let Some(slot) = outbox::reserve_within(view, *shard, QUOTES_PENDING_MAX)? else {
        let text = format!("{QUOTES_PENDING_MAX} records wait for shard {shard}");
        return Err(EarlyExit::refused(Code::Unavailable, text));
    };
    effects.put(key, &record);
    let delivery = Delivery::Quotes {
        app: info.app.clone(),
        group: info.group.clone(),
        original: (quote.number, quote.position),
        channel: info.number,
        shard: info.shard,
    };
    slot.fill(delivery, effects);
    Ok(())
}

/// Checks that an original in the same channel is a retained message that `sender` may read.
fn check_same_channel(
    view: &dyn View,
    (log, tail): (&LogRecord, &TailRecord),
    original: Position,
    sender: UserNumber,
) -> Outcome<()> {
    let unknown = |text: String| Err(EarlyExit::refused(Code::TargetUnknown, text));
    let Position { epoch, seq } = original;
    if epoch != log.epoch {
        return unknown(format!("the log is of epoch {}, not {epoch}", log.epoch));
    }
    if seq < tail.oldest || seq > tail.head {
        return unknown(format!("the log has no entry {seq}"));
    }
    let entry: EntryRecord = read_present(view, &keys::entry(log.info.number, seq))?;
    match entry.kind {
        EntryKind::Message if entry.is_visible_to(sender) => Ok(()),
        EntryKind::Message => unknown(format!("entry {seq} is for others")),
        _ => unknown(format!("entry {seq} is not a message")),
    }
}

/// A channel that quotes a message, with its shard, which is notified of the message's changes.
pub(super) struct QuotingChannel {
    pub(super) channel: ChannelNumber,
    pub(super) shard: ShardId,
}

/// Registers a channel that quotes a message of this shard. Does nothing if the original is invalid or targeted, or already has
/// [`QUOTED_CHANNELS_MAX`] quoting channels. A reader gets the error for an invalid original when fetching it.
pub(super) fn register(
    cx: &ApplyContext<'_>,
    app: &AppId,
    group: &GroupId,
    channel: ChannelNumber,
    position: Position,
    quoting: QuotingChannel,
    effects: &mut Effects,
) -> Result<(), ApplyError> {
    let log = read::<LogRecord>(cx.view, &keys::log(channel))?;
    let is_in_group = |log: &LogRecord| log.info.app == *app && log.info.group == *group;
    let Some(log) = log.filter(|log| is_in_group(log) && log.epoch == position.epoch) else {
        return Ok(());
    };
    // A seq without an entry yet is registered too: the quoting channel registers only once, and a message may arrive there.
    let tail: TailRecord = read_present(cx.view, &keys::tail(channel))?;
    let entry = read::<EntryRecord>(cx.view, &keys::entry(channel, position.seq))?;
    // Ignore targeted messages, whose changes must not be revealed to other members.
    let is_public_message = |entry: EntryRecord| entry.kind == EntryKind::Message && !entry.is_targeted();
    if position.seq < tail.oldest || !entry.is_none_or(is_public_message) {
        return Ok(());
    }
    let (from, to) = keys::quoted_by(channel, position.seq);
    if cx.view.scan(&from, &to, QUOTED_CHANNELS_MAX)?.len() >= QUOTED_CHANNELS_MAX {
        return Ok(());
    }
    let shard = quoting.shard;
    let key = keys::quoted_by_channel(channel, position.seq, quoting.channel);
    effects.put(key, &QuotedByRecord { shard });
    // The quoting channel has missed the changes before its registration, so notify it of the last one.
    let change_state = read::<ChangeStateRecord>(cx.view, &keys::change_state(channel, position.seq))?;
    if let Some(change_state) = change_state.filter(|change_state| change_state.version != Seq(0))
        && super::publication::last_change(cx.view, channel, change_state.version)? != Seq(0)
        && !injected_bug!("quote_misses_earlier_change")
    {
        // No bound is needed: that shard has just sent a record, and each of its records causes at most one in return.
        let Some(slot) = outbox::reserve_within(cx.view, shard, u64::MAX)? else {
            return Ok(());
        };
        let original = original(&log, position);
        notify(
            slot,
            &log,
            &original,
            change_state.version,
            0,
            vec![quoting.channel],
            effects,
        );
    }
    Ok(())
}

/// An outbox slot to a shard, with the quoting channels on that shard.
pub(super) type NoticeSlot = (Slot, Vec<ChannelNumber>);

/// Reserves the outbox slots for notifying quoting channels of a change; `None` if an outbox is full. A targeted message needs none.
pub(super) fn reserve(
    view: &dyn View,
    channel: ChannelNumber,
    seq: Seq,
    entry: &EntryRecord,
    kind: EntryKind,
) -> Result<Option<Vec<NoticeSlot>>, ApplyError> {
    if entry.is_targeted() {
        return Ok(Some(Vec::new()));
    }
    // A recall or deletion is never blocked. Other changes use the high bound of quotes, whose records alone can exceed the regular one.
    let max = match kind {
        EntryKind::Recall | EntryKind::Delete => u64::MAX,
        _ => QUOTES_PENDING_MAX,
    };
    let (from, to) = keys::quoted_by(channel, seq);
    let mut by_shard: BTreeMap<ShardId, Vec<ChannelNumber>> = BTreeMap::new();
    for (key, value) in view.scan(&from, &to, QUOTED_CHANNELS_MAX)? {
        let quoting = key_part(&key, keys::quoting_channel, "channel")?;
        let shard = QuotedByRecord::decode(&key, &value)?.shard;
        by_shard.entry(shard).or_default().push(quoting);
    }
    let mut slots = Vec::with_capacity(by_shard.len());
    for (shard, channels) in by_shard {
        match outbox::reserve_within(view, shard, max)? {
            Some(slot) => slots.push((slot, channels)),
            None => return Ok(None),
        }
    }
    Ok(Some(slots))
}

/// Queues the notices of a change for all channels that quote the message.
pub(super) fn notify_all(
    slots: Vec<NoticeSlot>,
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
        if !injected_bug!("quote_not_told") {
            notify(slot, log, &original, version, at_ms, channels, effects);
        }
    }
}

fn original(log: &LogRecord, position: Position) -> StoredQuote {
    StoredQuote {
        said: Quote {
            channel: Some(log.info.channel.clone()),
            position,
            number: log.info.number,
            ..Quote::default()
        },
        shard: log.info.shard,
    }
}

fn notify(
    slot: Slot,
    log: &LogRecord,
    original: &StoredQuote,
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

/// A notice that a quoted message in another channel has changed.
pub(super) struct QuoteNotice<'a> {
    pub group: (&'a AppId, &'a GroupId),
    pub original: &'a StoredQuote,
    /// The seq of that change.
    pub version: Seq,
    /// The time of the change, Unix milliseconds; 0 if the change preceded the quoting channel's registration.
    pub at_ms: u64,
}

impl QuoteNotice<'_> {
    /// Appends a `Quoted` entry to each of these channels that exists.
    pub(super) fn append(
        &self,
        cx: &ApplyContext<'_>,
        channels: &[ChannelNumber],
        effects: &mut Effects,
    ) -> Outcome<()> {
        let (app, group) = self.group;
        let sender = match UserId::new(app.as_str()) {
            Ok(sender) => sender,
            Err(error) => return Err(EarlyExit::refused(Code::Internal, error.to_string())),
        };
        for &channel in channels {
            let log = read::<LogRecord>(cx.view, &keys::log(channel))?;
            let Some(log) = log.filter(|log| log.info.app == *app && log.info.group == *group) else {
                continue;
            };
            let mut tail: TailRecord = read_present(cx.view, &keys::tail(channel))?;
            // The import may still be running, and the current time would end it.
            let keeps_time = cx.level.imports_history() && self.is_for_import(cx.view, channel)?;
            let keeps_time = keeps_time || tail.is_importing(&log);
            tail.has_imported_time &= keeps_time;
            let at_ms = if keeps_time { 0 } else { self.at_ms };
            let entry = EntryRecord {
                ts: tail.last_ts.advance(Ts::from_millis(at_ms)),
                index: cx.index,
                kind: EntryKind::Quoted,
                target: Seq(0),
                before: self.version,
                sender_number: UserNumber(0),
                sender: sender.clone(),
                client_message_id: ClientMessageId(0),
                counted: 0,
                qualities: Some(Box::new(StoredOptions::quoting(self.original.clone()))),
                body: bytes::Bytes::new(),
            };
            if log.capped {
                JournalRecord::from_entry(tail.head, &entry).write(cx.view, cx.index, channel, effects)?;
            }
            tail.append(cx.view, &log, entry, 0, effects)?;
        }
        Ok(())
    }

    /// Whether the channel's last quote of the original was imported.
    fn is_for_import(&self, view: &dyn View, channel: ChannelNumber) -> Result<bool, ApplyError> {
        let key = keys::quotes(channel, self.original.said.number, self.original.said.position);
        let last = read::<QuotesRecord>(view, &key)?.map_or(Seq(0), |quotes| quotes.last);
        let options =
            read::<EntryRecord>(view, &keys::entry(channel, last))?.and_then(|entry| entry.qualities);
        Ok(options.is_some_and(|stored| stored.replying.is_imported))
    }
}
