//! Frames for subscribing to channels and resuming from a position.

use flatbuffers::WIPOffset;

use super::fields::{Fields, position};
use super::table::{Builder, Payload, Table};
use super::{DecodeError, RequestId};
use crate::frames::wire::v1;
use crate::model::ids::{ChannelId, ChannelNumber, GroupId, Position, Seq, Ts};
use crate::model::limits::RESUME_POSITIONS_MAX;

macro_rules! subscription {
    ($($listed:tt)*) => {
        list! { $($listed)*
            /// Client: deliver a channel.
            Subscribe = 12 follows Subscribed,
            /// Server: deliveries of the channel begin.
            Subscribed = 13 answers request,
            /// Client: stop delivering a channel.
            Unsubscribe = 14 follows Done,
            /// Client: subscribe to many channels after positions held.
            Resume = 24 follows Done,
        }
    };
}

/// The optional behaviour that a subscriber requests. The default is every entry, and typing as signals.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub struct SubscribeOptions {
    /// The edge may send [`Skipped`](super::Skipped) instead of entries.
    pub allow_skip: bool,
    /// The edge sends [`Audience`](super::Audience) instead of typing signals.
    pub audience: bool,
}

/// See [`Message::Subscribe`](super::Message::Subscribe).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Subscribe {
    /// Answered with it.
    pub request: RequestId,
    /// The group.
    pub group: GroupId,
    /// The channel.
    pub channel: ChannelId,
    /// The position held; epoch 0 starts after the head.
    pub position: Position,
    /// Not 0: begins after the last entry whose time stamp is not later, whatever the position.
    pub ts: Ts,
    /// The optional behaviour.
    pub options: SubscribeOptions,
}

/// Where a subscription's deliveries start, and why.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Start {
    /// After the requested position.
    Resumed,
    /// After the head; no position was given.
    Head,
    /// After the head; the position belongs to another epoch.
    FullEpoch,
    /// After the head; the position was beyond it.
    FullAhead,
    /// After the head; the user's membership was interrupted since that position.
    FullFence,
    /// At the oldest retained entry; retention has removed the entries after the position.
    FullRetention,
}

/// See [`Message::Subscribed`](super::Message::Subscribed).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Subscribed {
    /// The subscribe or resume it answers.
    pub request: RequestId,
    /// The group.
    pub group: GroupId,
    /// The channel's name.
    pub channel_name: ChannelId,
    /// The channel's number, used by deliveries.
    pub channel: ChannelNumber,
    /// Deliveries begin after it.
    pub position: Position,
    /// The last entry of the log now.
    pub head: Seq,
    /// Why deliveries begin there.
    pub start: Start,
    /// The time stamp of the entry at the position; 0 if there is none or the edge does not hold it.
    pub ts: Ts,
}

/// See [`Message::Unsubscribe`](super::Message::Unsubscribe).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Unsubscribe {
    /// Answered with it.
    pub request: RequestId,
    /// The channel.
    pub channel: ChannelNumber,
}

/// See [`Message::Resume`](super::Message::Resume).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Resume {
    /// Answered with it, once per place and with a final `Done`.
    pub request: RequestId,
    /// The channels; 1 to `RESUME_POSITIONS_MAX`.
    pub places: Vec<Place>,
    /// The optional behaviour, for all places.
    pub options: SubscribeOptions,
}

/// One channel of a [`Resume`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Place {
    /// The group's name.
    pub group: GroupId,
    /// The channel's name.
    pub channel: ChannelId,
    /// The client's position; epoch 0 starts after the head.
    pub position: Position,
    /// As in [`Subscribe`].
    pub ts: Ts,
}

impl Table for Subscribe {
    fn read(payload: &Payload<'_>) -> Result<Self, DecodeError> {
        let t = payload.table::<v1::Subscribe<'_>>()?;
        let fields = payload.request(t.request())?;
        Ok(Self {
            request: t.request(),
            group: fields.name("group", t.group(), GroupId::new)?,
            channel: fields.name("channel", t.channel(), ChannelId::new)?,
            position: position(t.epoch(), t.seq()),
            ts: fields.one_place(t.epoch() != 0 || t.seq() != 0, t.ts())?,
            options: SubscribeOptions {
                allow_skip: t.allow_skip(),
                audience: t.audience(),
            },
        })
    }

    fn build(&self, b: &mut Builder<'_>) {
        let group = Some(b.create_string(self.group.as_str()));
        let channel = Some(b.create_string(self.channel.as_str()));
        let (epoch, seq) = (self.position.epoch.0, self.position.seq.0);
        let args = v1::SubscribeArgs {
            request: self.request,
            group,
            channel,
            epoch,
            seq,
            ts: self.ts.0,
            allow_skip: self.options.allow_skip,
            audience: self.options.audience,
        };
        let table = v1::Subscribe::create(b, &args);
        b.finish_minimal(table);
    }
}

impl Table for Subscribed {
    fn read(payload: &Payload<'_>) -> Result<Self, DecodeError> {
        let t = payload.table::<v1::Subscribed<'_>>()?;
        let fields = payload.fields(t.request());
        Ok(Self {
            request: t.request(),
            group: fields.name("group", t.group(), GroupId::new)?,
            channel_name: fields.name("channel_name", t.channel_name(), ChannelId::new)?,
            channel: ChannelNumber(t.channel()),
            position: position(t.epoch(), t.seq()),
            head: Seq(t.head()),
            start: start(&fields, t.start())?,
            ts: Ts(t.ts()),
        })
    }

    fn build(&self, b: &mut Builder<'_>) {
        let group = Some(b.create_string(self.group.as_str()));
        let channel_name = Some(b.create_string(self.channel_name.as_str()));
        let args = v1::SubscribedArgs {
            request: self.request,
            group,
            channel_name,
            channel: self.channel.0,
            epoch: self.position.epoch.0,
            seq: self.position.seq.0,
            head: self.head.0,
            start: start_number(self.start),
            ts: self.ts.0,
        };
        let table = v1::Subscribed::create(b, &args);
        b.finish_minimal(table);
    }
}

impl Table for Unsubscribe {
    fn read(payload: &Payload<'_>) -> Result<Self, DecodeError> {
        let t = payload.table::<v1::Unsubscribe<'_>>()?;
        payload.request(t.request())?;
        Ok(Self {
            request: t.request(),
            channel: ChannelNumber(t.channel()),
        })
    }

    fn build(&self, b: &mut Builder<'_>) {
        let args = v1::UnsubscribeArgs {
            request: self.request,
            channel: self.channel.0,
        };
        let table = v1::Unsubscribe::create(b, &args);
        b.finish_minimal(table);
    }
}

impl Table for Resume {
    fn read(payload: &Payload<'_>) -> Result<Self, DecodeError> {
        let t = payload.table::<v1::Resume<'_>>()?;
        let fields = payload.request(t.request())?;
        let count = t.places().map_or(0, |places| places.len());
        if count == 0 || count > RESUME_POSITIONS_MAX {
            return Err(fields.error(
                "places",
                format!("got {count} places, expected 1 to {RESUME_POSITIONS_MAX}"),
            ));
        }
        let mut places = Vec::with_capacity(count);
        for place in t.places().iter().flatten() {
            places.push(Place {
                group: fields.name("group", place.group(), GroupId::new)?,
                channel: fields.name("channel", place.channel(), ChannelId::new)?,
                position: position(place.epoch(), place.seq()),
                ts: fields.one_place(place.epoch() != 0 || place.seq() != 0, place.ts())?,
            });
        }
        Ok(Self {
            request: t.request(),
            places,
            options: SubscribeOptions {
                allow_skip: t.allow_skip(),
                audience: t.audience(),
            },
        })
    }

    fn build(&self, b: &mut Builder<'_>) {
        let places: Vec<_> = self.places.iter().map(|each| place(b, each)).collect();
        let places = Some(b.create_vector(&places));
        let table = v1::Resume::create(
            b,
            &v1::ResumeArgs {
                request: self.request,
                places,
                allow_skip: self.options.allow_skip,
                audience: self.options.audience,
            },
        );
        b.finish_minimal(table);
    }
}

fn place<'a>(b: &mut Builder<'a>, place: &Place) -> WIPOffset<v1::Place<'a>> {
    let group = Some(b.create_string(place.group.as_str()));
    let channel = Some(b.create_string(place.channel.as_str()));
    let args = v1::PlaceArgs {
        group,
        channel,
        epoch: place.position.epoch.0,
        seq: place.position.seq.0,
        ts: place.ts.0,
    };
    v1::Place::create(b, &args)
}

fn start_number(start: Start) -> v1::Start {
    match start {
        Start::Resumed => v1::Start::Resumed,
        Start::Head => v1::Start::Head,
        Start::FullEpoch => v1::Start::FullEpoch,
        Start::FullAhead => v1::Start::FullAhead,
        Start::FullFence => v1::Start::FullFence,
        Start::FullRetention => v1::Start::FullRetention,
    }
}

fn start(fields: &Fields<'_>, start: v1::Start) -> Result<Start, DecodeError> {
    match start {
        v1::Start::Resumed => Ok(Start::Resumed),
        v1::Start::Head => Ok(Start::Head),
        v1::Start::FullEpoch => Ok(Start::FullEpoch),
        v1::Start::FullAhead => Ok(Start::FullAhead),
        v1::Start::FullFence => Ok(Start::FullFence),
        v1::Start::FullRetention => Ok(Start::FullRetention),
        v1::Start(other) => Err(fields.error("start", format!("{other} is unknown"))),
    }
}
