//! The data that an edge fetches, in one response, when a user first connects to it.

use serde::{Deserialize, Serialize};

use super::{ChannelInfo, Grant};
use crate::cluster::encoding;
use crate::model::ids::UserNumber;

/// A channel by its name, as management knows it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FoundChannel {
    /// The channel.
    #[serde(with = "encoding::ChannelInfo")]
    pub info: ChannelInfo,
    /// Whether only members on its access list get in.
    pub private: bool,
}

/// Who a user is, and what there is of the places that the user is about to open.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Arrival {
    /// The user's number; `None` for a name that nobody has.
    pub number: Option<UserNumber>,
    /// Grants for the groups that the user is a member of. That one is missing says nothing: whoever wants to know asks for
    /// it.
    pub grants: Vec<Grant>,
    /// The channels that there are, whether or not the user gets in. That one is missing says nothing either.
    pub channels: Vec<FoundChannel>,
}
