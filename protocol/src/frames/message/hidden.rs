//! Frames for hiding messages ("delete for me").

use super::RequestId;
use super::codec::{Decoded, Seqs};
use super::fields::Fields;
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

tables! {
    /// See [`Message::Hide`](super::Message::Hide).
    #[derive(Debug, Clone, PartialEq, Eq)]
    pub struct Hide: Request<HideArgs> where check_epoch {
        /// Answered with it.
        pub request: RequestId,
        /// The group.
        pub group: GroupId,
        /// The channel.
        pub channel: ChannelId,
        /// The incarnation of its log.
        pub epoch: Epoch,
        /// The messages, ascending; 1 to `HIDDEN_SEQS_MAX`.
        pub seqs: Vec<Seq> = Seqs(1, HIDDEN_SEQS_MAX),
    }

    /// See [`Message::ReadHidden`](super::Message::ReadHidden).
    #[derive(Debug, Clone, PartialEq, Eq)]
    pub struct ReadHidden: Request<ReadHiddenArgs> {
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
    pub struct Hidden: Response<HiddenArgs> {
        /// The request it answers.
        pub request: RequestId,
        /// The channel.
        pub channel: ChannelNumber,
        /// The incarnation of its log, of which the places are.
        pub epoch: Epoch,
        /// The messages, ascending; at most `HIDDEN_SEQS_MAX`.
        pub seqs: Vec<Seq> = Seqs(0, HIDDEN_SEQS_MAX),
        /// Whether there are more after the last.
        pub more: bool,
    }
}

fn check_epoch(fields: &Fields<'_>, t: &v1::Hide<'_>) -> Decoded<()> {
    fields.epoch_given(t.epoch())
}
