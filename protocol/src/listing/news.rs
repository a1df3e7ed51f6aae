//! Packed encoding of list updates (`ListNews`). An update is identical for all members of a group, so it is
//! encoded once; each client derives the effect for its own user.

use serde::{Deserialize, Serialize};

use super::{LastMessage, Reader, RowsError, put, put_flags, put_last, put_name};
use crate::ids::{ChannelId, Epoch, Seq, UserNumber};
use crate::limits::{LIST_ROWS_MAX, NEWS_ITEMS_MAX};

const REMOVES: u64 = 1;
const MENTIONS_ALL: u64 = 1 << 1;
const UNCOUNTED: u64 = 1 << 2;
/// The sender stands above the flags.
const SENDER_SHIFT: u32 = 3;

const LAST: u64 = 1;
const CONTENT: u64 = 1 << 1;
const GONE: u64 = 1 << 2;
/// The channel itself.
const CHANNEL_GONE: u64 = 1 << 3;

/// The flags that every client can read; frozen like those of list rows (LI-5.10-M18).
const BASE_FLAGS: u64 = 0x0f;

/// What has come to a channel, or that it is gone.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NewsRow {
    /// The channel; it is no private one.
    pub channel: ChannelId,
    /// The incarnation of its log.
    pub epoch: Epoch,
    /// The news are all that came after this entry.
    pub from: Seq,
    /// The last entry that they know of.
    pub head: Seq,
    /// The oldest entry that there is.
    pub oldest: Seq,
    /// What changes counts, in the order of the log.
    pub items: Vec<NewsItem>,
    /// The last message of the channel that is for everybody, if it is new or was changed.
    pub last: Option<LastMessage>,
    /// Whether the channel was deleted. Then nothing else is said.
    pub gone: bool,
}

impl NewsRow {
    /// Says that a channel was deleted.
    pub fn gone(channel: ChannelId, epoch: Epoch) -> Self {
        Self {
            channel,
            epoch,
            from: Seq(0),
            head: Seq(0),
            oldest: Seq(0),
            items: Vec::new(),
            last: None,
            gone: true,
        }
    }
}

/// A message, or that one was recalled or deleted. Both are for everybody.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct NewsItem {
    /// The entry.
    pub seq: Seq,
    /// The message that it removes; 0 for a message.
    pub removes: Seq,
    /// Who sent the message.
    pub sender: UserNumber,
    /// Whether the message mentions everybody; never said of one that was removed.
    pub mentions_all: bool,
    /// Whether the message counts for nobody.
    pub uncounted: bool,
}

/// Packs rows, which ascend by the bytes of their names.
pub fn pack_news(rows: &[NewsRow], now_s: u64) -> Vec<u8> {
    let (mut out, mut before) = (Vec::with_capacity(rows.len() * 32), "");
    for row in rows {
        put_name(&mut out, before, row.channel.as_str());
        before = row.channel.as_str();
        put(&mut out, u64::from(row.epoch.0));
        put(&mut out, row.from.0);
        put(&mut out, row.head.0.saturating_sub(row.from.0));
        put(&mut out, row.oldest.0);
        put(&mut out, row.items.len() as u64);
        let mut seq = row.from;
        for item in &row.items {
            let flag = |is: bool, flag: u64| if is { flag } else { 0 };
            put(&mut out, item.seq.0.saturating_sub(seq.0));
            seq = item.seq;
            let removes = item.removes > Seq(0);
            let flags = flag(removes, REMOVES)
                | flag(item.mentions_all, MENTIONS_ALL)
                | flag(item.uncounted, UNCOUNTED);
            put(&mut out, item.sender.0 << SENDER_SHIFT | flags);
            if removes {
                put(&mut out, item.seq.0.saturating_sub(item.removes.0));
            }
        }
        let Some(last) = &row.last else {
            put_flags(&mut out, if row.gone { CHANNEL_GONE } else { 0 }, BASE_FLAGS);
            continue;
        };
        let content = if last.content.is_some() { CONTENT } else { 0 };
        let gone = if last.gone { GONE } else { 0 };
        put_flags(&mut out, LAST | content | gone, BASE_FLAGS);
        put_last(&mut out, row.head, last, now_s);
    }
    out
}

/// Reads what [`pack_news`] has written.
pub fn unpack_news(bytes: &bytes::Bytes, now_s: u64) -> Result<Vec<NewsRow>, RowsError> {
    let mut reader = Reader { bytes, at: 0 };
    let mut rows: Vec<NewsRow> = Vec::new();
    while reader.at < bytes.len() {
        if rows.len() == LIST_ROWS_MAX {
            return Err(RowsError::Many);
        }
        let row = reader.news(rows.last().map(|row| &row.channel), now_s)?;
        rows.push(row);
    }
    Ok(rows)
}

impl Reader<'_> {
    fn news(&mut self, before: Option<&ChannelId>, now_s: u64) -> Result<NewsRow, RowsError> {
        let channel = self.name(before)?;
        let epoch = Epoch(u32::try_from(self.number()?).map_err(|_| RowsError::Field)?);
        let from = Seq(self.number()?);
        let head = self.later(from)?;
        let oldest = Seq(self.number()?);
        let count = usize::try_from(self.number()?).unwrap_or(usize::MAX);
        if count > NEWS_ITEMS_MAX {
            return Err(RowsError::Field);
        }
        let (mut items, mut seq) = (Vec::with_capacity(count), from);
        for _ in 0..count {
            let item = self.item(seq)?;
            if item.seq <= seq || item.seq > head {
                return Err(RowsError::Field);
            }
            seq = item.seq;
            items.push(item);
        }
        let flags = self.number()?;
        let last = match flags & LAST != 0 {
            true => Some(self.last_message(flags & GONE != 0, flags & CONTENT != 0, head, now_s)?),
            false => None,
        };
        Ok(NewsRow {
            channel,
            epoch,
            from,
            head,
            oldest,
            items,
            last,
            gone: flags & CHANNEL_GONE != 0,
        })
    }

    fn item(&mut self, after: Seq) -> Result<NewsItem, RowsError> {
        let seq = self.later(after)?;
        let said = self.number()?;
        let removes = match said & REMOVES != 0 {
            true => {
                let behind = self.number()?;
                self.before(seq, behind)?
            }
            false => Seq(0),
        };
        Ok(NewsItem {
            seq,
            removes,
            sender: UserNumber(said >> SENDER_SHIFT),
            mentions_all: said & MENTIONS_ALL != 0,
            uncounted: said & UNCOUNTED != 0,
        })
    }

    /// The place that lies so far after another one.
    fn later(&mut self, than: Seq) -> Result<Seq, RowsError> {
        let after = self.number()?;
        than.0.checked_add(after).map(Seq).ok_or(RowsError::Field)
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use proptest::prelude::*;

    use super::*;
    use crate::ids::UserId;
    use crate::listing::LastContent;

    const NOW_S: u64 = 1_800_000_000;

    prop_compose! {
        fn any_row()(
            name in "[a-c]{1,6}", from in 0..1_000_u64, oldest in 0..900_u64, at in 0..90_u64,
            steps in prop::collection::vec((1..9_u64, 0..3_u64, 0..1_u64 << 40, any::<[bool; 2]>()), 0..20),
            last in prop::option::of((any::<bool>(), prop::option::of("[a-z]{0,9}"))),
        ) -> NewsRow {
            let mut seq = from;
            let items = steps.into_iter().map(|(step, removes, sender, [mentions_all, uncounted])| {
                seq += step;
                let removes = Seq(if removes < seq { removes } else { 0 });
                NewsItem { seq: Seq(seq), removes, sender: UserNumber(sender), mentions_all, uncounted }
            });
            let items = items.collect();
            let last = last.map(|(gone, body)| LastMessage {
                seq: Seq(seq.saturating_sub(at)),
                at_s: NOW_S - at,
                gone,
                content: body.map(|body| LastContent {
                    sender: UserId::new("ann").unwrap(),
                    content_type: "text".to_owned(),
                    body: body.into(),
                }),
            });
            NewsRow {
                channel: ChannelId::new(&name).unwrap(), epoch: Epoch(2), from: Seq(from), head: Seq(seq),
                oldest: Seq(oldest), items, last, gone: false,
            }
        }
    }

    proptest! {
        #[test]
        fn news_come_out_as_they_went_in(rows in prop::collection::vec(any_row(), 0..9)) {
            let mut rows = rows;
            rows.sort_by(|one, other| one.channel.cmp(&other.channel));
            rows.dedup_by(|one, other| one.channel == other.channel);
            rows.push(NewsRow::gone(ChannelId::new("d").unwrap(), Epoch(3)));
            let packed = Bytes::from(pack_news(&rows, NOW_S));
            prop_assert_eq!(unpack_news(&packed, NOW_S), Ok(rows));
            for end in 0..packed.len() {
                let _ = unpack_news(&packed.slice(..end), NOW_S);
            }
        }

        #[test]
        fn no_bytes_make_the_reader_panic(bytes in prop::collection::vec(any::<u8>(), 0..64)) {
            let _ = unpack_news(&Bytes::from(bytes), NOW_S);
        }
    }

    #[test]
    fn what_is_no_news_is_refused() {
        let of = |bytes: &[u8]| unpack_news(&Bytes::copy_from_slice(bytes), NOW_S).map(|rows| rows.len());
        let row = |items: &[u8]| [&[0, 1, b'a', 1, 9, 3, 1], items, &[0]].concat();
        assert_eq!(of(&row(&[0])), Ok(1));
        assert_eq!(of(&row(&[2, 1, 8, 2, 8])), Ok(1));
        // Twice the same entry, one after the end, one that removes what never was, and one too few.
        for items in [&[2, 1, 8, 0, 8][..], &[1, 4, 8], &[1, 1, 1, 99], &[2, 1, 8]] {
            assert!(of(&row(items)).is_err(), "{items:?}");
        }
    }
}
