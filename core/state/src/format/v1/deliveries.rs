//! What shards of the first release tell each other.

use serde::{Deserialize, Serialize};
use throng_protocol::encoding::{self as words, As};
use throng_protocol::ids::{
    AppId, Badge, ChannelNumber, Epoch, GroupId, Position, Seq, ShardId, UserId, UserNumber,
};
use throng_protocol::{model, shape_of};

use super::MentionRecord;
use crate::{outbox, record};

#[derive(Serialize, Deserialize)]
#[serde(remote = "outbox::Delivery")]
pub(crate) enum Delivery {
    OpenChannel {
        #[serde(with = "words::ChannelInfo")]
        info: model::ChannelInfo,
        epoch: Epoch,
        floor: u64,
        private: u64,
    },
    Fence {
        app: AppId,
        group: GroupId,
        #[serde(with = "words::Fence")]
        fence: model::Fence,
        user: UserId,
        at_ms: u64,
    },
    Archive {
        app: AppId,
        group: GroupId,
        channel: ChannelNumber,
        archived: bool,
        version: u64,
    },
    Rights {
        app: AppId,
        group: GroupId,
        version: u64,
    },
    Quotes {
        app: AppId,
        group: GroupId,
        original: (ChannelNumber, Position),
        channel: ChannelNumber,
        shard: ShardId,
    },
    Quoted {
        app: AppId,
        group: GroupId,
        #[serde(with = "As::<words::Quote>")]
        original: model::KeptQuote,
        version: Seq,
        at_ms: u64,
        channels: Vec<ChannelNumber>,
    },
    Retain {
        app: AppId,
        group: GroupId,
        channel: ChannelNumber,
        #[serde(with = "words::Retention")]
        retention: model::Retention,
        version: u64,
    },
    Mention {
        app: AppId,
        group: GroupId,
        #[serde(with = "As::<Box<MentionRecord>>")]
        mention: Box<record::MentionRecord>,
        users: Vec<UserId>,
        no_longer: Vec<UserId>,
    },
    Unmention {
        app: AppId,
        group: GroupId,
        message: (ChannelNumber, Position),
        users: Vec<UserId>,
    },
    Access {
        app: AppId,
        group: GroupId,
        channel: ChannelNumber,
        private: u64,
        badges: Vec<Badge>,
        version: u64,
        loses: bool,
        at_ms: u64,
    },
    LetIn {
        app: AppId,
        group: GroupId,
        channel: ChannelNumber,
        members: Vec<(UserNumber, u64)>,
        version: u64,
    },
    PutOut {
        app: AppId,
        group: GroupId,
        channel: ChannelNumber,
        #[serde(with = "words::Fence")]
        fence: model::Fence,
        user: UserId,
        at_ms: u64,
    },
    Delete {
        app: AppId,
        group: GroupId,
        channel: ChannelNumber,
        version: u64,
    },
    Unquotes {
        quotes: Vec<(ChannelNumber, ChannelNumber, Position)>,
    },
    DeleteGroup {
        app: AppId,
        group: GroupId,
        channels: Vec<ChannelNumber>,
        version: u64,
    },
}

shape_of! {
    Delivery => outbox::Delivery;
}
