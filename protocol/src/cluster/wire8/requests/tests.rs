//! Golden bytes of the first release's requests.

use bytes::Bytes;

use crate::cluster::sanctions::Note;
use crate::cluster::*;
use crate::model::ids::*;

/// The first release's encoding of each of [`requests`], in hexadecimal.
const WRITTEN: [&str; 50] = [
    "00",
    "0103617070",
    "020361707000",
    "030361707003616e6e",
    "040361707004746f776e03616e6eac02",
    "050361707004746f776e0468616c6c01ac0201",
    "060361707004746f776e03616e6eac02",
    "070361707004746f776eac02",
    "080361707004746f776e03616e6eac02",
    "090361707004746f776e0468616c6c",
    "0a65bc05010361707004746f776e09030268690000",
    "0b65bc0500050032010106636c61696d73070707070707070707070707070707070707070707070707070707070707070700",
    "0c",
    "0d6501040164",
    "0e650802",
    "0f",
    "100361707004746f776e03616e6eac02000106",
    "110361707004746f776e03616e6eac02e80701ac02",
    "1203617070016b0303030303030303030303030303030303030303030303030303030303030303",
    "1303617070016b",
    "1465036170700104746f776e0a",
    "150361707004746f776e",
    "160361707004746f776eac020a",
    "170361707004746f776e000a",
    "180361707004746f776e0103616e6eac02",
    "1903617070",
    "1a0361707003616e6e",
    "1b65bc05010361707004746f776e0903010501",
    "1c65bc05010509040106636c61696d730707070707070707070707070707070707070707070707070707070707070707",
    "1d65bc050105016100",
    "1e65bc05090106636c61696d730707070707070707070707070707070707070707070707070707070707070707",
    "1f65bc050102010200",
    "200361707004746f776e0468616c6c0100",
    "210361707004746f776e036d6f64ffffffff0f",
    "220361707004746f776e036d6f64",
    "230361707004746f776e03616e6eac0201036d6f64",
    "240361707004746f776e",
    "25650101bc05010361707004746f776e0006747970696e670000",
    "260361707004746f776e0468616c6c00000000",
    "270361707004746f776e0103616e6e",
    "28650109050106636c61696d730707070707070707070707070707070707070707070707070707070707070707",
    "290361707004746f776e080000",
    "2a0361707004746f776e02",
    "2b65bc05010509040106636c61696d730707070707070707070707070707070707070707070707070707070707070707",
    "2c0106636c61696d730707070707070707070707070707070707070707070707070707070707070707bc05010101",
    "2d0106636c61696d730707070707070707070707070707070707070707070707070707070707070707bc050101",
    "2e0361707004746f776e000000000000",
    "2f0361707004746f776eac02010468616c6c",
    "300361707004746f776eac0200",
    "310361707004746f776e01ac02",
];

/// One request of each variant that the first release has, in its order.
#[expect(clippy::too_many_lines, reason = "a list")]
fn requests() -> Vec<Request> {
    let (app, group) = (AppId::new("app").unwrap(), GroupId::new("town").unwrap());
    let (user, number) = (UserId::new("ann").unwrap(), UserNumber(300));
    let channel = ChannelId::new("hall").unwrap();
    let (shard, log) = (ShardId(101), ChannelNumber(700));
    let grant = Grant {
        key_id: 1,
        claims: Bytes::from_static(b"claims"),
        seal: [7; 32],
    };
    let by = Requester::App {
        app: app.clone(),
        group: group.clone(),
    };
    let (from, id) = (
        Position {
            epoch: Epoch(1),
            seq: Seq(5),
        },
        ClientMessageId(9),
    );
    let role = RoleId::new("mod").unwrap();
    vec![
        Request::Meta(MetaRequest::Map),
        Request::Meta(MetaRequest::App { app: app.clone() }),
        Request::Meta(MetaRequest::PutApp {
            app: app.clone(),
            keys: Vec::new(),
        }),
        Request::User(UserRequest::Number {
            app: app.clone(),
            user: user.clone(),
        }),
        GroupRequest::CreateGroup {
            user: user.clone(),
            number,
        }
        .for_group(&app, &group),
        GroupRequest::CreateChannel {
            channel: channel.clone(),
            by: Some(number),
            private: true,
        }
        .for_group(&app, &group),
        GroupRequest::Join {
            user: user.clone(),
            number,
        }
        .for_group(&app, &group),
        GroupRequest::Leave { number }.for_group(&app, &group),
        GroupRequest::Grant {
            user: user.clone(),
            number,
        }
        .for_group(&app, &group),
        GroupRequest::Channel {
            channel: channel.clone(),
        }
        .for_group(&app, &group),
        ShardRequest::Append(Append {
            channel: log,
            by: by.clone(),
            client_message_id: id,
            first_attempt_ms: 3,
            body: Bytes::from_static(b"hi"),
            qualities: None,
            expansion: Vec::new(),
        })
        .to(shard),
        ChannelRequest::Page {
            anchor: Anchor::Seq(Seq(5)),
            direction: Direction::After,
            limit: 50,
            grant: Some(grant.clone()),
            fences: false,
        }
        .for_channel(shard, log),
        Request::Node(NodeRequest::Status),
        Request::Node(NodeRequest::Deliver {
            shard,
            source: ShardId(1),
            number: 4,
            delivery: Bytes::from_static(b"d"),
        }),
        Request::Node(NodeRequest::LeaseNumbers {
            shard,
            count: 8,
            request: 2,
        }),
        Request::Node(NodeRequest::Clock),
        FenceRequest::Kick {
            user: user.clone(),
            number,
            by: None,
            since: Some(6),
            note: Note::default(),
        }
        .for_group(&app, &group),
        FenceRequest::Mute {
            user: user.clone(),
            number,
            until_ms: 1_000,
            by: Some(number),
            note: Note::default(),
        }
        .for_group(&app, &group),
        Request::Meta(MetaRequest::AddApiKey {
            app: app.clone(),
            key: ApiKey {
                kid: "k".to_owned(),
                digest: [3; 32],
            },
        }),
        Request::Meta(MetaRequest::RemoveApiKey {
            app: app.clone(),
            kid: "k".to_owned(),
        }),
        ShardRequest::Groups {
            app: app.clone(),
            after: Some(group.clone()),
            limit: 10,
        }
        .to(shard),
        GroupRequest::Info.for_group(&app, &group),
        GroupRequest::Members {
            after: number,
            limit: 10,
        }
        .for_group(&app, &group),
        GroupRequest::Channels {
            after: None,
            limit: 10,
        }
        .for_group(&app, &group),
        GroupRequest::JoinAll {
            members: vec![(user.clone(), number)],
        }
        .for_group(&app, &group),
        Request::Meta(MetaRequest::ApiKeys { app: app.clone() }),
        Request::User(UserRequest::KnownNumber {
            app: app.clone(),
            user: user.clone(),
        }),
        ShardRequest::Change(AppendChange {
            channel: log,
            by: by.clone(),
            client_message_id: id,
            first_attempt_ms: 3,
            target: from,
            change: Change::Recall.into(),
            lock: None,
            notify: false,
            note: Note::default(),
        })
        .to(shard),
        ChannelRequest::Changes {
            from,
            to: Seq(9),
            since: Seq(4),
            grant: grant.clone(),
        }
        .for_channel(shard, log),
        ChannelRequest::Expansion {
            target: from,
            after: "a".to_owned(),
            grant: None,
        }
        .for_channel(shard, log),
        ChannelRequest::Sent {
            client_message_id: id,
            grant: grant.clone(),
        }
        .for_channel(shard, log),
        ChannelRequest::Messages {
            epoch: Epoch(1),
            seqs: vec![Seq(1), Seq(2)],
            grant: None,
        }
        .for_channel(shard, log),
        FenceRequest::ArchiveChannel {
            channel: channel.clone(),
            archived: true,
            by: None,
        }
        .for_group(&app, &group),
        FenceRequest::PutRole {
            role: role.clone(),
            permissions: Permissions::ALL,
        }
        .for_group(&app, &group),
        FenceRequest::RemoveRole { role: role.clone() }.for_group(&app, &group),
        FenceRequest::AssignRoles {
            user: user.clone(),
            number,
            roles: vec![role],
        }
        .for_group(&app, &group),
        GroupRequest::Roles.for_group(&app, &group),
        ShardRequest::Signal(Signal {
            id: 1,
            channel: Some(log),
            by,
            content: SignalContent {
                users: Vec::new(),
                content_type: "typing".to_owned(),
                low: false,
                body: Bytes::new(),
            },
            is_copy: false,
        })
        .to(shard),
        FenceRequest::SetRetention {
            channel: channel.clone(),
            retention: Retention::default(),
            by: None,
        }
        .for_group(&app, &group),
        GroupRequest::Extent { user: Some(user) }.for_group(&app, &group),
        ShardRequest::Mentions {
            after: 1,
            before: 9,
            limit: 5,
            grant: grant.clone(),
        }
        .to(shard),
        FenceRequest::ChangeAccess {
            change: AccessChange::SetDefault { channel: None },
            by: None,
        }
        .for_group(&app, &group),
        GroupRequest::ReadAccess {
            question: AccessQuery::UserGroups,
        }
        .for_group(&app, &group),
        ChannelRequest::Versions {
            from,
            to: Seq(9),
            since: Seq(4),
            grant: grant.clone(),
        }
        .for_channel(shard, log),
        Request::User(UserRequest::Hide {
            grant: grant.clone(),
            channel: log,
            epoch: Epoch(1),
            seqs: vec![Seq(1)],
        }),
        Request::User(UserRequest::Hidden {
            grant,
            channel: log,
            epoch: Epoch(1),
            after: Seq(1),
        }),
        FenceRequest::SetLimits {
            limits: GroupLimits::default(),
        }
        .for_group(&app, &group),
        GroupRequest::Accessible {
            number,
            channels: vec![channel],
        }
        .for_group(&app, &group),
        GroupRequest::MemberChannels { number, after: None }.for_group(&app, &group),
        GroupRequest::MembersAmong { users: vec![number] }.for_group(&app, &group),
    ]
}

#[test]
fn first_release_requests_match_their_golden_bytes() {
    let requests = requests();
    assert_eq!(requests.len(), WRITTEN.len());
    for (request, written) in requests.into_iter().zip(WRITTEN) {
        let bytes = request.encode(FIRST_VERSION).expect("the first release knows it");
        let digits: String = bytes.iter().map(|byte| format!("{byte:02x}")).collect();
        assert_eq!(digits, written, "{request:?}");
        assert_eq!(Request::decode(&bytes, FIRST_VERSION), Ok(request.clone()));
        assert_eq!(request.since(), FIRST_VERSION);
        let bytes = request.encode(NEWEST_VERSION).expect("this one does");
        assert_eq!(Request::decode(&bytes, NEWEST_VERSION), Ok(request));
    }
}

#[test]
fn newer_requests_are_not_encoded_for_the_first_release() {
    for request in [
        NodeRequest::Leads,
        NodeRequest::Leaders { hand_over: None },
        NodeRequest::Upgrade(UpgradeRequest::Level),
    ] {
        let request = Request::Node(request);
        assert_eq!(request.encode(FIRST_VERSION), Err(OlderNode), "{request:?}");
        assert!(request.since() > FIRST_VERSION && request.encode(NEWEST_VERSION).is_ok());
    }
    for bytes in [&[][..], &[50], &[200], &[4, 3, b'a']] {
        assert!(Request::decode(bytes, FIRST_VERSION).is_err(), "{bytes:?}");
    }
}
