//! A delivery of each kind.

use throng_protocol::ids::{ChannelNumber, Epoch, PrincipalId, Seq, ShardId, UserNumber};
use throng_protocol::model::FenceKind;
use throng_state::outbox::Delivery;

use super::records::mention;
use super::values::{fence, info, position, quote, retention};
use crate::support::{NOW, app, group, user};

/// The name of a delivery in the golden files. A new delivery needs a name here and a sample below.
fn name(delivery: &Delivery) -> &'static str {
    match delivery {
        Delivery::OpenChannel { .. } => "open channel",
        Delivery::Fence { .. } => "fence",
        Delivery::Archive { .. } => "archive",
        Delivery::Rights { .. } => "rights",
        Delivery::Quotes { .. } => "quotes",
        Delivery::Quoted { .. } => "quoted",
        Delivery::Retain { .. } => "retain",
        Delivery::Mention { .. } => "mention",
        Delivery::Unmention { .. } => "unmention",
        Delivery::Access { .. } => "access",
        Delivery::LetIn { .. } => "let in",
        Delivery::PutOut { .. } => "put out",
        Delivery::Delete { .. } => "delete",
        Delivery::Unquotes { .. } => "unquotes",
        Delivery::DeleteGroup { .. } => "delete group",
        Delivery::DeleteMessages(_) => "delete messages",
        Delivery::DeleteMessagesBy(..) => "delete messages by",
        Delivery::Tokens(_) => "tokens",
        Delivery::Resync(resync) => super::recovery::resync_name(resync),
        Delivery::Roster(update) => super::capped::roster_name(&update.change),
    }
}

pub fn all() -> Vec<(&'static str, Delivery)> {
    let deliveries = about_rights().into_iter().chain(about_messages());
    let deliveries = deliveries
        .chain([super::devices::delivery()])
        .chain(super::bans::deliveries());
    let deliveries = deliveries.chain(super::capped::deliveries());
    let deliveries = deliveries.chain(super::recovery::deliveries());
    deliveries.map(|delivery| (name(&delivery), delivery)).collect()
}

fn about_rights() -> [Delivery; 9] {
    let (app, group, channel, version) = (app(), group("g"), ChannelNumber(70_000), 15);
    [
        Delivery::OpenChannel {
            info: info(),
            epoch: Epoch(2),
            floor: 3,
            private: 4,
        },
        Delivery::Fence {
            app: app.clone(),
            group: group.clone(),
            fence: fence(FenceKind::Mute),
            user: user(5),
            at_ms: NOW,
        },
        Delivery::Archive {
            app: app.clone(),
            group: group.clone(),
            channel,
            archived: true,
            version,
        },
        Delivery::Rights {
            app: app.clone(),
            group: group.clone(),
            version,
        },
        Delivery::Access {
            app: app.clone(),
            group: group.clone(),
            channel,
            private: 16,
            badges: vec![PrincipalId(11), PrincipalId(12)],
            version,
            loses: true,
            at_ms: NOW,
        },
        Delivery::LetIn {
            app: app.clone(),
            group: group.clone(),
            channel,
            members: vec![(UserNumber(2), 3)],
            version,
        },
        Delivery::PutOut {
            app: app.clone(),
            group: group.clone(),
            channel,
            fence: fence(FenceKind::Channel(channel)),
            user: user(5),
            at_ms: NOW,
        },
        Delivery::Delete {
            app: app.clone(),
            group: group.clone(),
            channel,
            version,
        },
        Delivery::DeleteGroup {
            app,
            group,
            channels: vec![channel],
            version,
        },
    ]
}

fn about_messages() -> [Delivery; 6] {
    let (app, group, channel) = (app(), group("g"), ChannelNumber(70_000));
    [
        Delivery::Quotes {
            app: app.clone(),
            group: group.clone(),
            original: (ChannelNumber(71_000), position()),
            channel,
            shard: ShardId(101),
        },
        Delivery::Quoted {
            app: app.clone(),
            group: group.clone(),
            original: quote(),
            version: Seq(301),
            at_ms: NOW,
            channels: vec![channel],
        },
        Delivery::Retain {
            app: app.clone(),
            group: group.clone(),
            channel,
            retention: retention(),
            version: 15,
        },
        Delivery::Mention {
            app: app.clone(),
            group: group.clone(),
            mention: Box::new(mention()),
            users: vec![user(3)],
            no_longer: vec![user(4)],
        },
        Delivery::Unmention {
            app,
            group,
            message: (channel, position()),
            users: vec![user(3)],
        },
        Delivery::Unquotes {
            quotes: vec![(channel, ChannelNumber(71_000), position())],
        },
    ]
}
