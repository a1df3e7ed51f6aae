//! Signals on the cluster wire: from an edge to the leader of a message shard, and from there to edges
//! through feeds.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::By;
use crate::cluster::encoding::Since;
use crate::frames::message::TYPING;
use crate::model::code::Code;
use crate::model::ids::{ChannelNumber, UserId, UserNumber};
use crate::model::limits::{CONTENT_TYPE_BYTES_MAX, SIGNAL_BODY_BYTES_MAX, TARGETS_MAX};

/// A signal to whoever is online. It is judged as a message would be, and never stored.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Signal {
    /// Chosen by chance. A session that hears of the same one again, from another shard or by another attempt,
    /// tells its client nothing.
    pub id: u64,
    /// The channel whose subscribers get it; `None` for those of all channels of the group on the shard. A session shard,
    /// which has no channels, passes it on to the users that it names, wherever they are online.
    pub channel: Option<ChannelNumber>,
    /// By which right.
    pub by: By,
    /// What it says.
    pub content: SignalContent,
    /// Whether another shard has admitted this signal. A signal for several shards goes to one first, which charges its rate
    /// limits. The copies for the others are never limited, so no limit causes a partial delivery.
    #[serde(with = "Since::<3>")]
    pub is_copy: bool,
}

/// What a signal says, and to whom.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SignalContent {
    /// Whom it is for; empty for everybody. 0 stands for a name that nobody has.
    pub users: Vec<UserNumber>,
    /// What it is, for applications.
    pub content_type: String,
    /// Whether it is dropped before others.
    pub low: bool,
    /// The body, opaque.
    pub body: Bytes,
}

impl SignalContent {
    /// A typing signal, which is dropped before other signals.
    pub fn typing() -> Self {
        Self {
            users: Vec::new(),
            content_type: TYPING.to_owned(),
            low: true,
            body: Bytes::new(),
        }
    }

    /// Whether a signal to a channel with this content is aggregated (SPEC §6.9).
    pub fn is_typing(&self) -> bool {
        self.content_type == TYPING && self.users.is_empty() && self.body.is_empty()
    }

    /// Why it cannot be a signal.
    pub fn check(&self) -> Result<(), (Code, &'static str)> {
        if self.users.len() > TARGETS_MAX {
            return Err((Code::InvalidField, "a signal names too many users"));
        }
        if self.content_type.len() > CONTENT_TYPE_BYTES_MAX {
            return Err((Code::InvalidField, "the content type of a signal is too long"));
        }
        if self.body.len() > SIGNAL_BODY_BYTES_MAX {
            return Err((Code::MessageTooLarge, "the body of a signal is too long"));
        }
        Ok(())
    }
}

/// A signal that a shard has let through, as its feeds bring it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FedSignal {
    /// As in [`Signal`].
    pub id: u64,
    /// Whether it is for the whole group.
    pub to_group: bool,
    /// Who sent it.
    pub sender: UserId,
    /// Who sent it, by number; 0 for the app itself.
    pub sender_number: UserNumber,
    /// When it was let through, Unix milliseconds.
    pub sent_ms: u64,
    /// The version of the last fence the shard knew of then. Who has not been told of it cannot say who may hear
    /// the signal.
    pub fenced: u64,
    /// What it says.
    pub content: SignalContent,
}
