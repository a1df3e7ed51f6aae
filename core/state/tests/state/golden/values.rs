//! Samples of the domain types that commands, records and deliveries contain, mostly with values other than the defaults.

use bytes::Bytes;
use throng_protocol::cluster::DeliverySettings;
use throng_protocol::cluster::reports::Stamp;
use throng_protocol::cluster::sanctions::Attribution;
use throng_protocol::ids::{
    ChannelNumber, Epoch, NodeId, Position, PrincipalId, Seq, ShardId, UserGroupId, UserNumber,
};
use throng_protocol::model::{
    ApiKey, AppKey, ChannelInfo, DeliveryMode, Fence, FenceKind, GrantClaims, GroupLimits, MemberPrincipal,
    Mentions, MessageOptions, Permissions, Quote, ResolvedMentions, Retention, StoredMentions, StoredOptions,
    StoredQuote, TokenAlgorithm,
};
use throng_protocol::placement::{ClusterMap, NodeInfo, Plane, ShardInfo};
use throng_state::command::ClusterKey;

use crate::support::{NOW, app, channel, group, note, role, user};

pub fn user_group() -> UserGroupId {
    UserGroupId::new("staff").expect("valid")
}

pub fn position() -> Position {
    Position {
        epoch: Epoch(2),
        seq: Seq(300),
    }
}

pub fn info() -> ChannelInfo {
    ChannelInfo {
        app: app(),
        group: group("g"),
        channel: channel("hall"),
        number: ChannelNumber(70_000),
        shard: ShardId(101),
    }
}

pub fn map() -> ClusterMap {
    let shard = |id, plane| ShardInfo {
        id: ShardId(id),
        plane,
        voters: vec![NodeId(2), NodeId(1)],
    };
    ClusterMap {
        version: 3,
        nodes: vec![NodeInfo {
            id: NodeId(1),
            address: "core-1:7600".to_owned(),
        }],
        shards: vec![
            shard(0, Plane::Meta),
            shard(1, Plane::Management),
            shard(101, Plane::Message),
            shard(201, Plane::Session),
        ],
    }
}

pub fn cluster_key() -> ClusterKey {
    ClusterKey {
        id: 4,
        secret: [5; 32],
    }
}

pub fn app_key() -> AppKey {
    AppKey {
        kid: "one".to_owned(),
        algorithm: TokenAlgorithm::Hs256,
        material: Bytes::from_static(b"0123456789abcdef0123456789abcdef"),
    }
}

pub fn api_key() -> ApiKey {
    ApiKey {
        kid: "two".to_owned(),
        digest: [6; 32],
    }
}

pub fn limits() -> GroupLimits {
    GroupLimits {
        body_bytes: Some(1_000),
        expansion_keys: Some(2),
        expansion_value_bytes: Some(3),
        targets: Some(4),
        mentions: None,
        channels: Some(6),
    }
}

pub fn retention() -> Retention {
    Retention {
        max_age_ms: Some(60_000),
        max_entries: None,
        max_bytes: Some(1 << 20),
    }
}

pub fn quote() -> StoredQuote {
    StoredQuote {
        said: Quote {
            channel: Some(channel("other")),
            position: position(),
            number: ChannelNumber(71_000),
            ..Quote::default()
        },
        shard: ShardId(102),
    }
}

pub fn mentions() -> StoredMentions {
    StoredMentions {
        said: Mentions {
            all: true,
            roles: vec![role("helper")],
            user_groups: vec![user_group()],
            users: vec![user(3), user(4)],
            ..Mentions::default()
        },
        found: ResolvedMentions {
            as_of: 12,
            inboxes: vec![ShardId(201), ShardId(202)],
            place: 13,
        },
    }
}

pub fn qualities() -> Option<Box<StoredOptions>> {
    Some(Box::new(StoredOptions {
        said: MessageOptions {
            content_type: "text".to_owned(),
            quote: Some(quote().said),
            mentions: mentions().said,
            uncounted: true,
            targets: vec![user(5)],
            low: true,
            ..MessageOptions::default()
        },
        quoted: quote().shard,
        found: mentions().found,
        target_numbers: vec![UserNumber(5)],
        push_text: "ping".to_owned(),
        silent: true,
        ..StoredOptions::default()
    }))
}

pub fn expansion() -> Vec<(String, String)> {
    vec![("key".to_owned(), "value".to_owned())]
}

pub fn fence(kind: FenceKind) -> Fence {
    Fence {
        version: 14,
        number: UserNumber(5),
        kind,
    }
}

pub fn allowed_reactions() -> Vec<throng_protocol::model::ReactionName> {
    vec![throng_protocol::model::ReactionName::new("👍").expect("valid")]
}

pub fn claims() -> GrantClaims {
    GrantClaims {
        app: app(),
        group: group("g"),
        user: user(2),
        number: UserNumber(2),
        version: 9,
        since: 3,
        issued_ms: 1_700_000_000_000,
        muted_until: 1_700_000_060_000,
        fenced: 7,
        permissions: Permissions::EVERYONE,
        roles: vec![MemberPrincipal {
            name: role("helper"),
            badge: PrincipalId(11),
            since: 5,
        }],
        user_groups: vec![MemberPrincipal {
            name: user_group(),
            badge: PrincipalId(12),
            since: 6,
        }],
        limits: Some(limits()),
    }
}

pub fn delivery() -> DeliverySettings {
    DeliverySettings {
        mode: Some(DeliveryMode::Complete),
        max_rate: Some(300),
    }
}

pub const STAMP: Stamp = Stamp {
    index: 301,
    at_ms: NOW,
};

pub fn attribution() -> Attribution {
    Attribution {
        by: Some((user(2), UserNumber(2))),
        note: note(),
    }
}
