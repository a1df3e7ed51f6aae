//! Deduplication of sends by idempotency key (sender and client message id).
//!
//! [`KeyTime`] defines how long a record is valid, and only [`lookup`] decides by it. [`expire`] merely
//! reclaims space: each append removes a bounded number of records by walking the log from its oldest entry.
//! An entry contains its key, so no index by time is needed; an entry already removed by retention leaves a
//! tombstone with the key.
//!
//! An expired record that is still stored is treated as absent, so no reply depends on the progress of
//! expiry. Reusing its key overwrites it; when expiry reaches the old entry, it sees that the record belongs
//! to another entry and keeps it.

use bytes::Bytes;
use ring::digest::{Context, SHA256};
use sha2::{Digest, Sha256};
use throng_planted::injected_bug;
use throng_protocol::encoding::{self, encoded};
use throng_protocol::ids::{ChannelNumber, Position, Seq, Ts};
use throng_protocol::model::ClusterVersion;
use throng_protocol::model::{Change, EntryKind, MessageOptions, StoredOptions};

use super::shard_clock::KeyTime;
use crate::command::{AppendMessage, Hashes};
use crate::error::ApplyError;
use crate::keys::{self, Key};
use crate::record::{EntryRecord, IdempotencyRecord, Record as _, TailRecord, read, read_present};
use crate::view::View;

/// The result of looking up an idempotency key.
pub(super) enum KeyLookup {
    /// The key is unused or has expired.
    Miss,
    /// The key was used for this entry, by the same request.
    Duplicate { seq: Seq, ts: Ts },
    /// The key was used for this entry, by a request with other content.
    Conflict { seq: Seq },
}

/// The hashes of a message.
pub(super) fn hash(message: &AppendMessage, level: ClusterVersion) -> Hashes {
    let options = message.qualities.as_deref();
    let Some(options) = options.filter(|options| options.has_push_options()) else {
        return hash_content(message, options).into();
    };
    let others = Box::new(options.clone()).without_push_options();
    let without_push = hash_content(message, others.as_deref());
    if !level.stores_push_options() {
        return without_push.into();
    }
    // Domain separation: no entry kind has the number 255, and no other hash input begins with it.
    let digest = Sha256::new()
        .chain_update([u8::MAX, u8::from(options.silent)])
        .chain_update(without_push)
        .chain_update(&options.push_text)
        .finalize();
    Hashes {
        all: std::array::from_fn(|index| digest[index]),
        without_push: Some(without_push),
    }
}

/// The hash over a message's body, its expansion and these options.
fn hash_content(message: &AppendMessage, options: Option<&StoredOptions>) -> [u8; 16] {
    // ring has assembly for ARM, and for x86 without the SHA extensions, where sha2 has none.
    let mut hash = Context::new(&SHA256);
    if let Some(stored) = options.filter(|stored| !stored.attachments.is_empty()) {
        // Domain separation: no entry kind has the number 253. The encoding delimits itself.
        hash.update(&encoding::encode(
            &[u8::MAX - 2],
            &stored.attachments,
            ClusterVersion::V4,
        ));
    }
    if let Some(root) = options.and_then(|stored| stored.thread) {
        // Domain separation: no entry kind has the number 254, and no other hash input begins with it.
        hash.update(&[u8::MAX - 1]);
        hash.update(&root.epoch.0.to_be_bytes());
        hash.update(&root.seq.0.to_be_bytes());
    }
    if options.is_none() && message.expansion.is_empty() {
        hash.update(&[EntryKind::Message.number()]);
    } else {
        // Domain separation: no entry kind has the number 0, so the body of a plain message cannot produce the same input.
        hash.update(&[0]);
        for part in [
            encode_input(options.map(|stored| &stored.said)),
            encode_extensions(&message.expansion),
        ] {
            hash.update(&(part.len() as u64).to_be_bytes());
            hash.update(&part);
        }
    }
    hash.update(&message.body);
    let digest = hash.finish();
    std::array::from_fn(|index| digest.as_ref()[index])
}

/// Encodes the options that the sender set, without the fields that the server fills in. Always uses the encoding of cluster version 1:
/// the hash is stored, and must match a retry after an upgrade.
fn encode_input(options: Option<&MessageOptions>) -> Bytes {
    let input = options.cloned().map(|mut input| {
        input.mentions = input.mentions.canonical();
        if let Some(quote) = &mut input.quote {
            quote.number = ChannelNumber(0);
        }
        StoredOptions::from(input)
    });
    encoding::encode(
        &[],
        &encoded::<Option<encoding::ReaderOptions>, _>(&input),
        ClusterVersion::V1,
    )
}

/// Encodes extensions in sorted order, so that the hash does not depend on the sender's order.
fn encode_extensions(pairs: &[(String, String)]) -> Bytes {
    let mut pairs: Vec<_> = pairs.iter().collect();
    pairs.sort_unstable();
    encoding::encode(&[], &pairs, ClusterVersion::V1)
}

/// The hash of a change: its kind, its target, and each part of its content with a length prefix.
pub(super) fn hash_change(target: Position, change: &Change) -> [u8; 16] {
    let mut hash = Sha256::new()
        .chain_update([change.kind().number()])
        .chain_update(target.epoch.0.to_be_bytes())
        .chain_update(target.seq.0.to_be_bytes());
    let mut part = |bytes: &[u8]| {
        hash.update((bytes.len() as u64).to_be_bytes());
        hash.update(bytes);
    };
    match change {
        Change::Modify { body, mentions } => {
            part(body);
            if let Some(mentions) = mentions {
                let options = MessageOptions {
                    mentions: (**mentions).clone(),
                    ..MessageOptions::default()
                };
                part(&encode_input(Some(&options)));
            }
        }
        Change::Recall | Change::Delete => {}
        Change::Expand { set, remove } => {
            // Sort the keys, because a retry may list them in another order.
            let mut set = set.iter().collect::<Vec<_>>();
            let mut remove = remove.iter().collect::<Vec<_>>();
            set.sort_unstable();
            remove.sort_unstable();
            for (key, value) in set {
                part(key.as_bytes());
                part(value.as_bytes());
            }
            // No key is empty, so an empty part separates the set keys from the removed ones.
            part(&[]);
            remove.into_iter().for_each(|key| part(key.as_bytes()));
        }
    }
    let digest = hash.finalize();
    std::array::from_fn(|index| digest[index])
}

/// Looks up an idempotency key, and compares the stored hash with the request's.
pub(super) fn lookup(
    view: &dyn View,
    idempotency_key: &[u8],
    hashes: &dyn Fn() -> Hashes,
    now: KeyTime,
) -> Result<KeyLookup, ApplyError> {
    let record = view.get_monotonic(idempotency_key)?;
    let record = record
        .map(|record| IdempotencyRecord::decode(idempotency_key, &record))
        .transpose()?;
    let Some(IdempotencyRecord { seq, ts, fields, .. }) = record.filter(|record| !now.is_expired(record))
    else {
        return Ok(KeyLookup::Miss);
    };
    let hashes = hashes();
    let is_same = fields == hashes.all || Some(fields) == hashes.without_push;
    Ok(match is_same || injected_bug!("conflict_not_checked") {
        true => KeyLookup::Duplicate { seq, ts },
        false => KeyLookup::Conflict { seq },
    })
}

/// The seq and timestamp of the entry that used an idempotency key; `None` if the key is unused or has expired.
pub(crate) fn find_entry(
    view: &dyn View,
    tail: &TailRecord,
    idempotency_key: &[u8],
) -> Result<Option<(Seq, Ts)>, ApplyError> {
    let now = KeyTime::last(view, tail.last_ts)?;
    let record = read::<IdempotencyRecord>(view, idempotency_key)?;
    let record = record.filter(|record| !now.is_expired(record));
    Ok(record.map(|record| (record.seq, record.ts)))
}

/// Advances the log's expiry cursor over at most `max` entries whose idempotency keys have expired. Returns the keys of the records to
/// delete: idempotency records, and tombstones of removed entries.
pub(super) fn expire(
    view: &dyn View,
    channel: ChannelNumber,
    tail: &mut TailRecord,
    now: KeyTime,
    max: u32,
) -> Result<Vec<Key>, ApplyError> {
    let mut removed = Vec::new();
    let mut ahead: Option<UsedKey> = None;
    for _ in 0..max {
        if tail.expired >= tail.head || !now.is_due(tail) {
            break;
        }
        let seq = tail.expired.next();
        let used = match ahead.take() {
            Some(used) => used,
            None => UsedKey::read(view, channel, seq)?,
        };
        if used.record.is_some() {
            removed.push(used.key);
        }
        if seq < tail.oldest {
            removed.push(keys::entry(channel, seq));
        }
        debug_assert!(seq <= tail.head, "the expiry cursor passes the head");
        tail.expired = seq;
        if seq < tail.head {
            let next = UsedKey::read(view, channel, seq.next())?;
            tail.due = next.ts;
            // An entry may have no idempotency record of its own, for example if its key was reused. Treat it as written at shard
            // clock 0, so that it expires as early as possible.
            tail.due_lived_ms = next.record.as_ref().map_or(0, |record| record.lived_ms);
            ahead = Some(next);
        }
    }
    Ok(removed)
}

/// The idempotency key of a stored entry.
struct UsedKey {
    key: Key,
    /// The entry's timestamp.
    ts: Ts,
    /// The idempotency record, unless it is missing or belongs to another entry.
    record: Option<IdempotencyRecord>,
}

impl UsedKey {
    fn read(view: &dyn View, channel: ChannelNumber, seq: Seq) -> Result<Self, ApplyError> {
        let entry: EntryRecord = read_present(view, &keys::entry(channel, seq))?;
        let key = keys::idempotency(channel, entry.sender_number, entry.client_message_id);
        let record = read::<IdempotencyRecord>(view, &key)?.filter(|record| record.seq == seq);
        let ts = entry.ts;
        Ok(Self { key, ts, record })
    }
}
