//! The frame that an edge sends in place of a range of entries, to subscribers that allow skipping.

use super::DecodeError;
use super::table::{Builder, Payload, Table};
use crate::frames::wire::v1;
use crate::model::ids::{ChannelNumber, Epoch, Seq};
use crate::model::limits::SKIPPED_CHANGES_MAX;

macro_rules! skipped {
    ($($listed:tt)*) => {
        list! { $($listed)*
            /// Server: a range of entries is not delivered.
            Skipped = 87,
        }
    };
}

/// Why an edge has skipped entries.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum SkipReason {
    /// The channel is over its allowed rate.
    Busy,
    /// The subscriber has fallen behind the edge's buffer of the channel's newest entries (its hot ring).
    Slow,
    /// The edge is overloaded, and has lowered the allowed rate.
    Overload,
    /// A reason that this build does not know.
    Other(u8),
}

impl SkipReason {
    /// The value on the wire.
    pub fn number(self) -> u8 {
        match self {
            Self::Busy => 1,
            Self::Slow => 2,
            Self::Overload => 3,
            Self::Other(number) => number,
        }
    }

    /// From the value on the wire.
    pub fn from_number(number: u8) -> Self {
        match number {
            1 => Self::Busy,
            2 => Self::Slow,
            3 => Self::Overload,
            other => Self::Other(other),
        }
    }

    /// The name in the SPEC and in metrics.
    pub fn name(self) -> &'static str {
        match self {
            Self::Busy => "busy",
            Self::Slow => "slow",
            Self::Overload => "overload",
            Self::Other(_) => "other",
        }
    }
}

/// See [`Message::Skipped`](super::Message::Skipped).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Skipped {
    /// The channel's numeric id.
    pub channel: ChannelNumber,
    /// The epoch of the channel's log.
    pub epoch: Epoch,
    /// The entry before the skipped range.
    pub prev: Seq,
    /// The last skipped entry; after `prev`.
    pub seq: Seq,
    /// The reason.
    pub reason: SkipReason,
    /// The number of messages among the skipped entries. If `revalidate` is set, it is only an upper bound.
    pub messages: u32,
    /// The messages up to `prev` that skipped entries have changed: ascending, at most `SKIPPED_CHANGES_MAX`.
    pub changed: Vec<Seq>,
    /// Whether any message up to `prev` may have changed.
    pub revalidate: bool,
}

impl Table for Skipped {
    fn read(payload: &Payload<'_>) -> Result<Self, DecodeError> {
        let t = payload.table::<v1::Skipped<'_>>()?;
        let fields = payload.fields(0);
        let (prev, seq) = (Seq(t.prev()), Seq(t.seq()));
        if seq <= prev {
            return Err(fields.error("seq", "must be after prev"));
        }
        let count = t.changed().map_or(0, |changed| changed.len());
        fields.at_most("changed", count, SKIPPED_CHANGES_MAX)?;
        let changed: Vec<Seq> = t.changed().iter().flatten().map(Seq).collect();
        let ascends = changed.is_sorted_by(|one, next| one < next);
        if !ascends || changed.first() == Some(&Seq(0)) || changed.last() > Some(&prev) {
            return Err(fields.error("changed", "must be ascending, from 1 to prev"));
        }
        Ok(Self {
            channel: ChannelNumber(t.channel()),
            epoch: Epoch(t.epoch()),
            prev,
            seq,
            reason: SkipReason::from_number(t.reason()),
            messages: t.messages(),
            changed,
            revalidate: t.revalidate(),
        })
    }

    fn build(&self, b: &mut Builder<'_>) {
        let changed: Vec<u64> = self.changed.iter().map(|seq| seq.0).collect();
        let args = v1::SkippedArgs {
            channel: self.channel.0,
            epoch: self.epoch.0,
            prev: self.prev.0,
            seq: self.seq.0,
            reason: self.reason.number(),
            messages: self.messages,
            changed: (!changed.is_empty()).then(|| b.create_vector(&changed)),
            revalidate: self.revalidate,
        };
        let table = v1::Skipped::create(b, &args);
        b.finish_minimal(table);
    }
}
