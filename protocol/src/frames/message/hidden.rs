//! Frames for hiding messages ("delete for me").

use super::change::places;
use super::table::{Builder, Payload, Table};
use super::{DecodeError, RequestId};
use crate::frames::wire::v1;
use crate::model::ids::{ChannelId, ChannelNumber, Epoch, GroupId, Seq};
use crate::model::limits::HIDDEN_SEQS_MAX;

macro_rules! hidden {
    ($($listed:tt)*) => {
        list! { $($listed)*
            /// Client: hide messages from the user.
            Hide = 40 asks Done of channel,
            /// Client: what the user has hidden.
            ReadHidden = 41 asks Hidden of channel,
            /// Server: the hidden messages.
            Hidden = 42 answers request,
        }
    };
}

/// See [`Message::Hide`](super::Message::Hide).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Hide {
    /// Answered with it.
    pub request: RequestId,
    /// The group.
    pub group: GroupId,
    /// The channel.
    pub channel: ChannelId,
    /// The incarnation of its log.
    pub epoch: Epoch,
    /// The messages, ascending; 1 to `HIDDEN_SEQS_MAX`.
    pub seqs: Vec<Seq>,
}

/// See [`Message::ReadHidden`](super::Message::ReadHidden).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReadHidden {
    /// Answered with it.
    pub request: RequestId,
    /// The group.
    pub group: GroupId,
    /// The channel.
    pub channel: ChannelId,
    /// Messages after this place; 0 for the first.
    pub after: Seq,
}

/// See [`Message::Hidden`](super::Message::Hidden).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Hidden {
    /// The request it answers.
    pub request: RequestId,
    /// The channel.
    pub channel: ChannelNumber,
    /// The incarnation of its log, of which the places are.
    pub epoch: Epoch,
    /// The messages, ascending; at most `HIDDEN_SEQS_MAX`.
    pub seqs: Vec<Seq>,
    /// Whether there are more after the last.
    pub more: bool,
}

impl Table for Hide {
    fn read(payload: &Payload<'_>) -> Result<Self, DecodeError> {
        let t = payload.table::<v1::Hide<'_>>()?;
        let fields = payload.request(t.request())?;
        if t.epoch() == 0 {
            return Err(fields.error("epoch", "the epoch must not be 0"));
        }
        Ok(Self {
            request: t.request(),
            group: fields.name("group", t.group(), GroupId::new)?,
            channel: fields.name("channel", t.channel(), ChannelId::new)?,
            epoch: Epoch(t.epoch()),
            seqs: places(&fields, t.seqs().iter().flatten(), 1..=HIDDEN_SEQS_MAX)?,
        })
    }

    fn build(&self, b: &mut Builder<'_>) {
        let group = Some(b.create_string(self.group.as_str()));
        let channel = Some(b.create_string(self.channel.as_str()));
        let seqs = Some(b.create_vector(&self.seqs.iter().map(|seq| seq.0).collect::<Vec<u64>>()));
        let args = v1::HideArgs {
            request: self.request,
            group,
            channel,
            epoch: self.epoch.0,
            seqs,
        };
        let table = v1::Hide::create(b, &args);
        b.finish_minimal(table);
    }
}

impl Table for ReadHidden {
    fn read(payload: &Payload<'_>) -> Result<Self, DecodeError> {
        let t = payload.table::<v1::ReadHidden<'_>>()?;
        let fields = payload.request(t.request())?;
        Ok(Self {
            request: t.request(),
            group: fields.name("group", t.group(), GroupId::new)?,
            channel: fields.name("channel", t.channel(), ChannelId::new)?,
            after: Seq(t.after()),
        })
    }

    fn build(&self, b: &mut Builder<'_>) {
        let group = Some(b.create_string(self.group.as_str()));
        let channel = Some(b.create_string(self.channel.as_str()));
        let args = v1::ReadHiddenArgs {
            request: self.request,
            group,
            channel,
            after: self.after.0,
        };
        let table = v1::ReadHidden::create(b, &args);
        b.finish_minimal(table);
    }
}

impl Table for Hidden {
    fn read(payload: &Payload<'_>) -> Result<Self, DecodeError> {
        let t = payload.table::<v1::Hidden<'_>>()?;
        let fields = payload.fields(t.request());
        Ok(Self {
            request: t.request(),
            channel: ChannelNumber(t.channel()),
            epoch: Epoch(t.epoch()),
            seqs: places(&fields, t.seqs().iter().flatten(), 0..=HIDDEN_SEQS_MAX)?,
            more: t.more(),
        })
    }

    fn build(&self, b: &mut Builder<'_>) {
        let seqs = Some(b.create_vector(&self.seqs.iter().map(|seq| seq.0).collect::<Vec<u64>>()));
        let args = v1::HiddenArgs {
            request: self.request,
            channel: self.channel.0,
            epoch: self.epoch.0,
            seqs,
            more: self.more,
        };
        let table = v1::Hidden::create(b, &args);
        b.finish_minimal(table);
    }
}
