//! Record keys of the message plane.

use throng_protocol::model::Level;

use super::*;

/// A channel whose log is on this shard.
pub fn log(channel: ChannelNumber) -> Key {
    Parts::new(LOG).u64(channel.0).done()
}

/// The end of a channel's log.
pub fn tail(channel: ChannelNumber) -> Key {
    Parts::new(TAIL).u64(channel.0).done()
}

/// The tails of all channels with a greater number, as a range.
pub fn tails_after(channel: ChannelNumber) -> (Bytes, Bytes) {
    let from = [&tail(channel)[..], &[0]].concat();
    (Bytes::from(from), Parts::new(TAIL + 1).bytes())
}

/// The channel of a key of [`tail`]; `None` for any other key.
pub fn tail_channel(key: &[u8]) -> Option<ChannelNumber> {
    match key {
        [TAIL, number @ ..] => Some(ChannelNumber(u64::from_be_bytes(number.try_into().ok()?))),
        _ => None,
    }
}

/// The head of a channel's log when its shard was upgraded to cluster version 2.
pub fn upgraded(channel: ChannelNumber) -> Key {
    Parts::new(UPGRADED).u64(channel.0).done()
}

/// The backfill progress of the unread index.
pub fn recount() -> Key {
    Parts::new(RECOUNT).done()
}

/// An entry of a channel's log.
pub fn entry(channel: ChannelNumber, seq: Seq) -> Key {
    Parts::new(ENTRY).u64(channel.0).u64(seq.0).done()
}

/// Whether a key is one of [`entry`].
pub(crate) fn is_entry(key: &[u8]) -> bool {
    key.first() == Some(&ENTRY)
}

/// The idempotency record of a sent message.
pub fn sent(channel: ChannelNumber, sender: UserNumber, id: ClientMessageId) -> Key {
    Parts::new(SENT).u64(channel.0).u64(sender.0).u64(id.0).done()
}

/// The bounds of a group's fence history.
pub fn fences(app: &AppId, group: &GroupId) -> Key {
    Parts::of_group(FENCES, app, group).done()
}

/// A fence of a group.
pub fn fence(app: &AppId, group: &GroupId, version: u64) -> Key {
    Parts::of_group(FENCE, app, group).u64(version).done()
}

/// The last fences of a user of a group.
pub fn fenced_user(app: &AppId, group: &GroupId, number: UserNumber) -> Key {
    Parts::of_group(FENCED_USER, app, group).u64(number.0).done()
}

/// The change state of a message: its last change, whether it was recalled or deleted, and its number of extensions.
pub fn changed(channel: ChannelNumber, seq: Seq) -> Key {
    Parts::new(CHANGED).u64(channel.0).u64(seq.0).done()
}

/// One key-value extension of a message.
pub fn expansion(channel: ChannelNumber, seq: Seq, key: &str) -> Key {
    Parts::new(EXPANSION).u64(channel.0).u64(seq.0).name(key).done()
}

/// A message's extensions with keys after `after` in byte order, as a range; all of them if `after` is empty.
pub fn expansion_after(channel: ChannelNumber, seq: Seq, after: &str) -> (Bytes, Bytes) {
    let start = Parts::new(EXPANSION).u64(channel.0).u64(seq.0);
    // No key begins with 0xff, which is not valid UTF-8.
    let to = [&start.0[..], &[0xff]].concat();
    let from = match after {
        "" => start.bytes(),
        after => Bytes::from([&start.name(after).0[..], &[0]].concat()),
    };
    (from, Bytes::from(to))
}

/// A message of another channel that a channel quotes.
pub fn quotes(channel: ChannelNumber, of: ChannelNumber, original: Position) -> Key {
    let start = Parts::new(QUOTES).u64(channel.0).u64(of.0);
    start.u32(original.epoch.0).u64(original.seq.0).done()
}

/// The quoting channel, the original's channel and the original's position in a key of [`quotes`]; `None` for any other key.
pub(crate) fn unquoted(key: &[u8]) -> Option<(ChannelNumber, ChannelNumber, Position)> {
    let parts = key.strip_prefix(&[QUOTES]).filter(|parts| parts.len() == 28)?;
    let number = |at: usize| Some(u64::from_be_bytes(parts.get(at..at + 8)?.try_into().ok()?));
    let epoch = Epoch(u32::from_be_bytes(parts.get(16..20)?.try_into().ok()?));
    let seq = Seq(number(20)?);
    let original = Position { epoch, seq };
    Some((ChannelNumber(number(0)?), ChannelNumber(number(8)?), original))
}

/// Another channel that quotes a message.
pub fn quoted_by_channel(channel: ChannelNumber, seq: Seq, by: ChannelNumber) -> Key {
    Parts::new(QUOTED_BY).u64(channel.0).u64(seq.0).u64(by.0).done()
}

/// All other channels that quote a message, as a range.
pub fn quoted_by(channel: ChannelNumber, seq: Seq) -> (Bytes, Bytes) {
    let start = |seq: u64| Parts::new(QUOTED_BY).u64(channel.0).u64(seq).bytes();
    (start(seq.0), start(seq.0.saturating_add(1)))
}

/// The quoting channel of a key of [`quoted_by_channel`]; `None` for any other key.
pub fn quoting_channel(key: &[u8]) -> Option<ChannelNumber> {
    match key {
        [QUOTED_BY, parts @ ..] if parts.len() == 24 => {
            Some(ChannelNumber(u64::from_be_bytes(*parts.last_chunk()?)))
        }
        _ => None,
    }
}

/// Marks a channel that retention passes must examine.
pub fn retained(channel: ChannelNumber) -> Key {
    Parts::new(RETAINED).u64(channel.0).done()
}

/// The [`retained`] keys of the channels with a number above `channel`, as a range.
pub fn retained_after(channel: ChannelNumber) -> (Bytes, Bytes) {
    let from = [&retained(channel)[..], &[0]].concat();
    (Bytes::from(from), Parts::new(RETAINED + 1).bytes())
}

/// The channel of a key of [`retained`]; `None` for any other key.
pub fn retained_channel(key: &[u8]) -> Option<ChannelNumber> {
    match key {
        [RETAINED, number @ ..] => Some(ChannelNumber(u64::from_be_bytes(number.try_into().ok()?))),
        _ => None,
    }
}

/// A mention that is stored on the message shard instead of in inboxes, keyed by the log index that wrote it.
pub fn mention(app: &AppId, group: &GroupId, index: u64) -> Key {
    Parts::of_group(MENTION, app, group).u64(index).done()
}

/// The side tables: those with per-message records whose keys, like an entry's, begin with the channel number and the seq.
pub(crate) const SIDE_TABLES: [u8; 3] = [CHANGED, EXPANSION, QUOTED_BY];

/// The records of the messages `from..to` in one side table, as a range.
pub(crate) fn side_table(table: u8, channel: ChannelNumber, from: Seq, to: Seq) -> (Bytes, Bytes) {
    let start = |seq: Seq| Parts::new(table).u64(channel.0).u64(seq.0).bytes();
    (start(from), start(to))
}

/// The seq in a key of a side table; `None` for any other key.
pub(crate) fn side_table_seq(key: &[u8]) -> Option<Seq> {
    let of_table = SIDE_TABLES.contains(key.first()?);
    let seq = key.get(9..17).filter(|_| of_table)?;
    Some(Seq(u64::from_be_bytes(seq.try_into().ok()?)))
}

/// A block of a channel's log in which messages have changed.
pub fn block(channel: ChannelNumber, block: Block) -> Key {
    Parts::new(BLOCK).u64(channel.0).u64(block.0).done()
}

/// The block of a key of [`block`]; `None` for any other key.
pub fn block_number(key: &[u8]) -> Option<Block> {
    match key {
        [BLOCK, parts @ ..] if parts.len() == 16 => Some(Block(u64::from_be_bytes(*parts.last_chunk()?))),
        _ => None,
    }
}

/// An entry of a channel's access list, on the message shard.
pub fn let_in(channel: ChannelNumber, number: UserNumber) -> Key {
    Parts::new(LET_IN).u64(channel.0).u64(number.0).done()
}

/// The purge queue's record for a deleted channel.
pub fn doomed_log(channel: ChannelNumber) -> Key {
    Parts::new(DOOMED_LOG).u64(channel.0).done()
}

/// A channel's key ranges in the tables that a purge must clear. Which tables exist depends on the cluster version.
pub fn of_channel(channel: ChannelNumber, level: Level) -> Vec<(Bytes, Bytes)> {
    let first: &[u8] = &[ENTRY, SENT, EXPANSION, CHANGED, QUOTES, QUOTED_BY, LET_IN, BLOCK];
    let later: &[u8] = match level.counts_unread() {
        true => &[EXCEPTION, SUMS, MENTIONING, UPGRADED],
        false => &[],
    };
    let start = |table: u8, channel: u64| Parts::new(table).u64(channel).bytes();
    let range = |table: &u8| {
        (
            start(*table, channel.0),
            start(*table, channel.0.saturating_add(1)),
        )
    };
    let reports = level.stores_reports().then_some(&REPORT);
    let reactions = [LIVE, REACTOR, UNPUBLISHED];
    let reactions = reactions.iter().filter(|_| level.stores_annotations());
    let threads = [REPLY, THREAD, PIN];
    let threads = threads.iter().filter(|_| level.indexes_threads());
    first
        .iter()
        .chain(later)
        .chain(reports)
        .chain(reactions)
        .chain(threads)
        .map(range)
        .collect()
}

/// The fences of a group up to a version, as a range.
pub fn fences_through(app: &AppId, group: &GroupId, version: u64) -> (Bytes, Bytes) {
    let start = |version| Parts::of_group(FENCE, app, group).u64(version).bytes();
    (start(0), start(version.saturating_add(1)))
}

/// The monotonic shard clock.
pub fn clock() -> Key {
    Key::from_slice(&[CLOCK])
}

/// The version of a key of [`fence`]; `None` for any other key.
pub fn fence_version(key: &[u8]) -> Option<u64> {
    match key {
        [FENCE, parts @ ..] => Some(u64::from_be_bytes(*parts.last_chunk()?)),
        _ => None,
    }
}

/// The extension's name in a key of [`expansion`]; `None` for any other key.
pub fn expansion_key(key: &[u8]) -> Option<&str> {
    match key {
        [EXPANSION, parts @ .., 0] => std::str::from_utf8(parts.get(16..)?).ok(),
        _ => None,
    }
}

/// The seq in a key of [`entry`] or [`changed`]; `None` for any other key.
pub fn entry_seq(key: &[u8]) -> Option<Seq> {
    match key {
        [ENTRY | CHANGED, parts @ ..] if parts.len() == 16 => {
            Some(Seq(u64::from_be_bytes(parts[8..].try_into().ok()?)))
        }
        _ => None,
    }
}

/// An exception: the correction that one message makes to one user's unread count.
pub fn exception(channel: ChannelNumber, user: UserNumber, seq: Seq) -> Key {
    Parts::new(EXCEPTION).u64(channel.0).u64(user.0).u64(seq.0).done()
}

/// The key prefix of a user's exceptions in a channel; only the seq follows it.
pub fn exceptions(channel: ChannelNumber, user: UserNumber) -> Key {
    Parts::new(EXCEPTION).u64(channel.0).u64(user.0).done()
}

/// A user's exceptions after a seq, as a range.
pub fn exceptions_after(channel: ChannelNumber, user: UserNumber, after: Seq) -> (Bytes, Bytes) {
    behind(
        &exception(channel, user, after),
        &exception(channel, user, Seq(u64::MAX)),
    )
}

/// The seq in a key of [`exception`]; `None` for any other key.
pub fn exception_seq(key: &[u8]) -> Option<Seq> {
    match key {
        [EXCEPTION, parts @ ..] => Some(Seq(u64::from_be_bytes(*parts.last_chunk()?))),
        _ => None,
    }
}

/// A node of a channel's segment tree: `user` selects the tree, `level` is the height, and `stretch` the node's index at that height.
pub fn sums(channel: ChannelNumber, user: UserNumber, level: u8, stretch: u64) -> Key {
    let of_user = Parts::new(SUMS).u64(channel.0).u64(user.0);
    of_user.u8(level).u64(stretch).done()
}

/// An entry of the index of unread mentions. `under` names the mentioned user, role or user group.
pub fn mentioning(channel: ChannelNumber, under: &str, seq: Seq) -> Key {
    Parts::new(MENTIONING)
        .u64(channel.0)
        .name(under)
        .u64(seq.0)
        .done()
}

/// The index entries under a name after the seq `after`, up to and including `last`, as a range.
pub fn mentioning_after(channel: ChannelNumber, under: &str, after: Seq, last: Seq) -> (Bytes, Bytes) {
    behind(
        &mentioning(channel, under, after),
        &mentioning(channel, under, last),
    )
}

/// The seq in a key of [`mentioning`]; `None` for any other key.
pub fn mentioning_seq(key: &[u8]) -> Option<Seq> {
    match key {
        [MENTIONING, parts @ ..] => Some(Seq(u64::from_be_bytes(*parts.last_chunk()?))),
        _ => None,
    }
}
