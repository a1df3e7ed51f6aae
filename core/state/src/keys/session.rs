//! Record keys of the session plane.

use super::*;

/// How often a user was mentioned by name in a group.
pub fn user_mentions(app: &AppId, user: &UserId, group: &GroupId) -> Key {
    Parts::of_user(USER_MENTIONS, app, user)
        .name(group.as_str())
        .done()
}

/// A message that mentions a user by name, by the log index at which the user's shard heard of it.
pub fn user_mention(app: &AppId, user: &UserId, group: &GroupId, index: u64) -> Key {
    let of_user = Parts::of_user(USER_MENTION, app, user);
    of_user.name(group.as_str()).u64(index).done()
}

/// The same by its place.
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

/// How many blocks of a channel have messages that a user has hidden.
pub fn hidden_blocks(app: &AppId, user: &UserId, channel: ChannelNumber) -> Key {
    Parts::of_user(HIDDEN_BLOCKS, app, user).u64(channel.0).done()
}

/// All that a user has hidden of a channel, in the order of its logs, as a range.
pub fn hidden_of(app: &AppId, user: &UserId, channel: ChannelNumber) -> (Bytes, Bytes) {
    let key = |epoch, block| Bytes::copy_from_slice(&hidden(app, user, channel, Epoch(epoch), block));
    (key(0, 0), key(u32::MAX, u64::MAX))
}

/// The incarnation of the log of a key of [`hidden`]; `None` for any other key.
pub fn hidden_epoch(key: &[u8]) -> Option<Epoch> {
    match key {
        [HIDDEN, parts @ ..] => {
            let [a, b, c, d, ..] = *parts.last_chunk::<12>()?;
            Some(Epoch(u32::from_be_bytes([a, b, c, d])))
        }
        _ => None,
    }
}

/// Up to where a user has read a channel.
pub fn read_up_to(app: &AppId, user: &UserId, channel: ChannelNumber) -> Key {
    Parts::of_user(READ, app, user).u64(channel.0).done()
}

/// That a user has read everything.
pub fn read_all(app: &AppId, user: &UserId) -> Key {
    Parts::of_user(READ_ALL, app, user).done()
}

/// What a user keeps of a channel in the list of all channels.
pub fn kept_channel(app: &AppId, user: &UserId, channel: ChannelNumber) -> Key {
    Parts::of_user(KEPT_CHANNEL, app, user).u64(channel.0).done()
}
