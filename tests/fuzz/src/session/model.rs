//! A model of the cluster behind the edge, and constructors of its responses.

use bytes::Bytes;
use throng_protocol::ids::{
    ChannelId, ChannelNumber, ClientMessageId, DeviceId, Epoch, GroupId, Position, Seq, SessionId, Ts,
    UserId, UserNumber,
};
use throng_protocol::limits::REQUESTS_IN_FLIGHT_MAX;
use throng_protocol::message::{
    Ack, Audience, Deliver, Entry, Page, SkipReason, Skipped, Start, Subscribed, Typist, Welcome,
};

/// The number of channels, all in one group.
pub const CHANNELS: usize = 3;
/// The only epoch, since no log is ever rebuilt here.
pub const EPOCH: Epoch = Epoch(1);
/// Other users stop appending at this log length, so that every input finishes quickly.
const LOG_MAX: usize = 2_000;

/// The channels' logs, as client message ids; 0 is a message of another user.
#[derive(Debug, Default)]
pub struct Cluster {
    pub logs: [Vec<u64>; CHANNELS],
}

impl Cluster {
    pub fn head(&self, channel: usize) -> u64 {
        self.logs[channel].len() as u64
    }

    pub fn append_others(&mut self, channel: usize) {
        if self.logs[channel].len() < LOG_MAX {
            self.logs[channel].push(0);
        }
    }

    /// Stores a message idempotently; returns its seq and whether it was a duplicate.
    pub fn store(&mut self, channel: usize, id: u64) -> (u64, bool) {
        let log = &mut self.logs[channel];
        let known = log.iter().position(|other| *other == id);
        let place = known.unwrap_or_else(|| {
            log.push(id);
            log.len() - 1
        });
        (place as u64 + 1, known.is_some())
    }

    pub fn entries(&self, channel: usize, after: u64, count: usize) -> Vec<Entry> {
        let from = usize::try_from(after).unwrap_or(usize::MAX);
        let rest = self.logs[channel].iter().enumerate().skip(from).take(count);
        rest.map(|(place, id)| entry(place as u64 + 1, *id)).collect()
    }

    pub fn before(&self, channel: usize, anchor: u64, count: usize) -> Vec<Entry> {
        let end = match anchor {
            0 => self.head(channel),
            anchor => self.head(channel).min(anchor - 1),
        };
        let from = end.saturating_sub(count as u64);
        self.entries(channel, from, usize::try_from(end - from).unwrap_or(0))
    }

    pub fn page(&self, request: u64, channel: usize, anchor: u64, entries: Vec<Entry>) -> Page {
        Page {
            oldest: Seq(1),
            request,
            channel: number(channel),
            epoch: EPOCH,
            prev: entries.first().map_or(Seq(anchor), |first| Seq(first.seq.0 - 1)),
            head: Seq(self.head(channel)),
            entries,
        }
    }

    /// For a subscription that requests `position`: the seq after which delivery begins, and the kind of start.
    pub fn begin(&self, channel: usize, position: Position) -> (u64, Start) {
        let head = self.head(channel);
        match position {
            Position { epoch: Epoch(0), .. } => (head, Start::Head),
            Position { epoch, .. } if epoch != EPOCH => (head, Start::FullEpoch),
            Position { seq, .. } if seq.0 > head => (head, Start::FullAhead),
            Position { seq, .. } => (seq.0, Start::Resumed),
        }
    }
}

fn entry(seq: u64, id: u64) -> Entry {
    Entry {
        seq: Seq(seq),
        ts: Ts(seq),
        kind: 1,
        sender: UserId::new("bob").unwrap(),
        sender_number: UserNumber(2),
        client_message_id: ClientMessageId(id),
        body: Bytes::from_static(b"hi"),
        target: Seq(0),
        version: Seq(0),
        hole: 0,
        expansion: Vec::new(),
        removed: Vec::new(),
        keys_elsewhere: false,
        counted: 0,
        qualities: None,
    }
}

pub fn ack(request: u64, channel: usize, seq: u64, repeat: bool) -> Ack {
    Ack {
        request,
        channel: number(channel),
        epoch: EPOCH,
        seq: Seq(seq),
        ts: Ts(seq),
        repeat,
        before: Seq(0),
    }
}

pub fn subscribed(request: u64, channel: usize, (seq, start): (u64, Start), head: u64) -> Subscribed {
    Subscribed {
        request,
        group: group(),
        channel_name: name(channel),
        channel: number(channel),
        position: at(seq),
        head: Seq(head),
        start,
        ts: Ts(seq),
    }
}

pub fn deliver(channel: usize, prev: u64, entries: Vec<Entry>) -> Deliver {
    Deliver {
        oldest: Seq(1),
        channel: number(channel),
        epoch: EPOCH,
        prev: Seq(prev),
        entries,
    }
}

pub fn welcome(now_ms: u64) -> Welcome {
    Welcome {
        session: SessionId(1),
        user: UserId::new("ann").unwrap(),
        user_number: UserNumber(1),
        server_time_ms: now_ms,
        token_expires_ms: now_ms + 600_000,
        idempotency_window_ms: 1_000_000,
        ping_interval_ms: 25_000,
        body_bytes_max: 131_072,
        requests_in_flight_max: REQUESTS_IN_FLIGHT_MAX as u32,
        subscriptions_max: 1_000,
    }
}

pub fn at(seq: u64) -> Position {
    Position {
        epoch: EPOCH,
        seq: Seq(seq),
    }
}

pub fn group() -> GroupId {
    GroupId::new("group").unwrap()
}

pub fn device() -> DeviceId {
    DeviceId::new("device").unwrap()
}

pub fn name(channel: usize) -> ChannelId {
    ChannelId::new(&channel.to_string()).unwrap()
}

/// The index of the channel with this name, if the model has it.
pub fn of_name(name: &ChannelId) -> Option<usize> {
    name.as_str().parse().ok().filter(|channel| *channel < CHANNELS)
}

pub fn number(channel: usize) -> ChannelNumber {
    ChannelNumber(channel as u64)
}

/// The index of the channel with this number, if the model has it.
pub fn of_number(number: ChannelNumber) -> Option<usize> {
    usize::try_from(number.0)
        .ok()
        .filter(|channel| *channel < CHANNELS)
}

pub fn skipped(channel: usize, prev: u64, seq: u64) -> Skipped {
    Skipped {
        channel: number(channel),
        epoch: EPOCH,
        prev: Seq(prev),
        seq: Seq(seq),
        reason: SkipReason::Busy,
        messages: u32::try_from(seq - prev).unwrap_or(u32::MAX),
        changed: Vec::new(),
        revalidate: false,
    }
}

/// An audience frame in which the sender of an entry is typing.
pub fn audience(channel: usize, seq: u64) -> Audience {
    let Entry {
        sender,
        sender_number,
        ..
    } = entry(seq, 0);
    Audience {
        channel: number(channel),
        typists: vec![Typist {
            user: sender,
            user_number: sender_number,
            sent_ms: seq % 2,
        }],
        typing: 1,
        viewers: 2,
    }
}
