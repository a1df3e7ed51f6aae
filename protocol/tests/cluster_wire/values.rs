//! Values that several samples share. Neighbouring fields differ, so that swapping two of them changes the bytes.

use bytes::Bytes;
use throng_protocol::cluster::sanctions::{Attribution, Note};
use throng_protocol::cluster::*;
use throng_protocol::code::Code;
use throng_protocol::ids::*;

pub const NUMBER: UserNumber = UserNumber(300);
pub const OTHER: UserNumber = UserNumber(301);
pub const CHANNEL: ChannelNumber = ChannelNumber(70_000);
pub const SHARD: ShardId = ShardId(101);
pub const EPOCH: Epoch = Epoch(2);
pub const NOW_MS: u64 = 1_700_000_000_000;
pub const POSITION: Position = Position {
    epoch: EPOCH,
    seq: Seq(400),
};
pub const READ: ReadUpTo = ReadUpTo {
    position: POSITION,
    generation: 3,
};

pub fn app() -> AppId {
    AppId::new("app").unwrap()
}

pub fn group() -> GroupId {
    GroupId::new("town").unwrap()
}

pub fn channel() -> ChannelId {
    ChannelId::new("hall").unwrap()
}

pub fn user() -> UserId {
    UserId::new("ann").unwrap()
}

pub fn role() -> RoleId {
    RoleId::new("mod").unwrap()
}

pub fn user_group() -> UserGroupId {
    UserGroupId::new("staff").unwrap()
}

pub fn body() -> Bytes {
    Bytes::from_static(b"hi")
}

pub fn expansion() -> Vec<(String, String)> {
    vec![("key".into(), "value".into())]
}

pub fn grant() -> Grant {
    Grant {
        key_id: 1,
        claims: Bytes::from_static(b"claims"),
        seal: [7; 32],
    }
}

pub fn info() -> ChannelInfo {
    ChannelInfo {
        app: app(),
        group: group(),
        channel: channel(),
        number: CHANNEL,
        shard: SHARD,
    }
}

pub fn app_key() -> AppKey {
    AppKey {
        kid: "one".into(),
        algorithm: TokenAlgorithm::Hs256,
        material: Bytes::from_static(b"secret"),
    }
}

pub fn api_key() -> ApiKey {
    ApiKey {
        kid: "two".into(),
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

pub fn mentions() -> Mentions {
    Mentions {
        all: true,
        roles: vec![role()],
        user_groups: vec![user_group()],
        users: vec![user()],
        ..Mentions::default()
    }
}

pub fn found() -> ResolvedMentions {
    ResolvedMentions {
        as_of: 12,
        inboxes: vec![ShardId(201)],
        place: 13,
    }
}

pub fn qualities() -> Option<Box<StoredOptions>> {
    let quote = Quote {
        channel: Some(channel()),
        position: POSITION,
        number: CHANNEL,
        ..Quote::default()
    };
    let said = MessageOptions {
        content_type: "text".into(),
        quote: Some(quote),
        mentions: mentions(),
        uncounted: true,
        targets: vec![user()],
        ..MessageOptions::default()
    };
    Some(Box::new(StoredOptions {
        said,
        quoted: ShardId(102),
        found: found(),
        target_numbers: vec![OTHER],
        ..StoredOptions::default()
    }))
}

pub fn attachments() -> Vec<throng_protocol::model::Attachment> {
    let mut file = throng_protocol::model::Attachment::new(FileId::new(5), "a.mp4", "video/mp4", 900);
    (file.width, file.height, file.duration_ms, file.thumbnail) = (4, 3, 2, Some(FileId::new(6)));
    vec![file]
}

/// One entry of each kind, and with each reason for missing content.
fn annotations() -> Option<Box<throng_protocol::model::Annotations>> {
    let mut annotations = throng_protocol::model::Annotations::default();
    (annotations.edited_ms, annotations.attachments) = (6_000, attachments());
    (annotations.thread_root, annotations.pinned_ms) = (Some(Seq(4)), 7_000);
    annotations.replies = throng_protocol::model::ThreadSummary::new(2, Seq(402), 8_000);
    let reactions = &mut annotations.reactions;
    reactions.counts = vec![(throng_protocol::model::ReactionName::new("👍").unwrap(), 3)];
    (reactions.revision, reactions.cleared) = (5, 2);
    annotations.boxed()
}

pub fn entries() -> Vec<Entry> {
    let kinds = [
        (EntryKind::Message, Hole::None),
        (EntryKind::Modify, Hole::Targeted),
        (EntryKind::Recall, Hole::Recalled),
        (EntryKind::Delete, Hole::Deleted),
        (EntryKind::Expand, Hole::Retention),
        (EntryKind::Quoted, Hole::NoPermission),
    ];
    let entry = |(kind, hole)| Entry {
        seq: Seq(401),
        ts: Ts(5_000),
        kind,
        sender_number: NUMBER,
        sender: user(),
        client_message_id: ClientMessageId(9),
        body: body(),
        target: Seq(10),
        version: Seq(11),
        hole,
        expansion: expansion(),
        removed: vec!["old".into()],
        keys_elsewhere: true,
        counted: 12,
        qualities: qualities().filter(|_| kind == EntryKind::Message),
        annotations: annotations().filter(|_| kind == EntryKind::Message),
    };
    kinds.map(entry).into()
}

pub fn signal_content() -> SignalContent {
    SignalContent {
        users: vec![OTHER],
        content_type: "typing".into(),
        low: true,
        body: body(),
    }
}

pub fn refusal() -> Refusal {
    Refusal::Code {
        code: Code::ChannelUnknown,
        text: "why".into(),
    }
}

pub fn edge_place() -> EdgeLocation {
    EdgeLocation {
        region: Some(Region::new("eu").unwrap()),
        address: Some("edge:443".into()),
    }
}

pub fn note() -> Note {
    Note {
        staff: "eve".into(),
        reason: "spam".into(),
    }
}

pub fn attribution() -> Attribution {
    Attribution {
        by: Some((user(), OTHER)),
        note: note(),
    }
}
