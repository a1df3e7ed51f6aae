//! Record keys of the session plane.

use super::*;

/// The number of mentions in a user's inbox for a group.
pub fn user_mentions(app: &AppId, user: &UserId, group: &GroupId) -> Key {
    Parts::of_user(USER_MENTIONS, app, user)
        .name(group.as_str())
        .done()
}

/// A mention of a user by name, by the log index at which the session shard stored it.
pub fn user_mention(app: &AppId, user: &UserId, group: &GroupId, index: u64) -> Key {
    let of_user = Parts::of_user(USER_MENTION, app, user);
    of_user.name(group.as_str()).u64(index).done()
}

/// An entry of the index of a user's mentions by name, keyed by the message's position.
pub fn user_mentioned(app: &AppId, user: &UserId, channel: ChannelNumber, at: Position) -> Key {
    let of_user = Parts::of_user(USER_MENTIONED, app, user);
    of_user.u64(channel.0).u32(at.epoch.0).u64(at.seq.0).done()
}

/// Messages of one block of a log that a user has hidden.
pub fn hidden(app: &AppId, user: &UserId, channel: ChannelNumber, epoch: Epoch, block: u64) -> Key {
    let of_user = Parts::of_user(HIDDEN, app, user);
    of_user.u64(channel.0).u32(epoch.0).u64(block).done()
}

/// The block of a key of [`hidden`]; `None` for any other key.
pub fn hidden_block(key: &[u8]) -> Option<u64> {
    match key {
        [HIDDEN, parts @ ..] => Some(u64::from_be_bytes(*parts.last_chunk()?)),
        _ => None,
    }
}

/// The number of a channel's blocks in which a user has hidden messages.
pub fn hidden_blocks(app: &AppId, user: &UserId, channel: ChannelNumber) -> Key {
    Parts::of_user(HIDDEN_BLOCKS, app, user).u64(channel.0).done()
}

/// All of a user's blocks of hidden messages in a channel, ordered by epoch and block, as a range.
pub fn hidden_of(app: &AppId, user: &UserId, channel: ChannelNumber) -> (Bytes, Bytes) {
    let key = |epoch, block| Bytes::copy_from_slice(&hidden(app, user, channel, Epoch(epoch), block));
    (key(0, 0), key(u32::MAX, u64::MAX))
}

/// The epoch in a key of [`hidden`]; `None` for any other key.
pub fn hidden_epoch(key: &[u8]) -> Option<Epoch> {
    match key {
        [HIDDEN, parts @ ..] => {
            let [a, b, c, d, ..] = *parts.last_chunk::<12>()?;
            Some(Epoch(u32::from_be_bytes([a, b, c, d])))
        }
        _ => None,
    }
}

/// A user's read position in a channel.
pub fn read_up_to(app: &AppId, user: &UserId, channel: ChannelNumber) -> Key {
    Parts::of_user(READ, app, user).u64(channel.0).done()
}

/// A user's "mark all as read" positions.
pub fn read_all(app: &AppId, user: &UserId) -> Key {
    Parts::of_user(READ_ALL, app, user).done()
}

/// A user's pin, hidden flag and draft for a channel.
pub fn kept_channel(app: &AppId, user: &UserId, channel: ChannelNumber) -> Key {
    Parts::of_user(KEPT_CHANNEL, app, user).u64(channel.0).done()
}
