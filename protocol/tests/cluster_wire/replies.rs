//! A sample of every reply and refusal.

use throng_protocol::block::{Block, BlockVersions, ChangedBlock};
use throng_protocol::cluster::*;
use throng_protocol::ids::*;
use throng_protocol::listing::{LastContent, LastMessage, RowUpdate, UpdateItem};
use throng_protocol::model::{DeliveryMode, DeliveryPolicy};
use throng_protocol::placement::{ClusterMap, NodeInfo, Plane, ShardInfo};
use throng_protocol::rate_limit::Subject;

use super::sample::Samples;
use super::values::*;

fn shed() -> RecentlyShed {
    RecentlyShed {
        queue: "commit".to_owned(),
        target: "shard 101".to_owned(),
        app: "app".to_owned(),
        count: 300,
    }
}

fn overloaded() -> Refusal {
    Refusal::Overloaded {
        text: "busy".to_owned(),
        retry_after_ms: 300,
    }
}

#[test]
fn older_wires_carry_an_overload_as_its_code_wherever_it_is_nested() {
    use throng_protocol::cluster::{FeedEvent, VERSIONS, encode_reply};

    let (code, text) = (throng_protocol::code::Code::Overloaded, "busy".to_owned());
    let older = Refusal::Code { code, text };
    for &version in VERSIONS {
        let encodings = |refusal: Refusal| {
            [
                encode_reply(&Err(refusal.clone()), version),
                encode_reply(&Ok(Reply::Pages(vec![Err(refusal.clone())])), version),
                FeedEvent::Refused {
                    channel: CHANNEL,
                    refusal,
                }
                .encode(version),
            ]
        };
        for (new, old) in encodings(overloaded()).into_iter().zip(encodings(older.clone())) {
            assert_eq!(new == old, version < 13, "wire {version}");
        }
    }
}

pub fn add(samples: &mut Samples) {
    let refusals = vec![
        Refusal::NotLeader {
            leader: Some(NodeId(3)),
        },
        refusal(),
        Refusal::GrantStale,
        Refusal::NoAccess,
        super::rate_limits::rate_limited(Subject::App),
        overloaded(),
    ];
    samples.answers(refusals, Err);
    let replies = [
        meta(),
        node(),
        management(),
        members(),
        writes(),
        log_reads(),
        sessions(),
        list_updates(),
        delivery_and_presence(),
        vec![Reply::Erasure(ErasureReply::Step(None))],
        vec![Reply::Profile(ProfileReply::Heading(DisplayInfo::default()))],
        vec![Reply::Inventory(InventoryReply::Deleted(None))],
        vec![Reply::Limits(LimitsReply::Changed)],
        vec![bans::BanReply::Lifted { existed: true }.into()],
        vec![moderation::ModerationReply::Done.into()],
        vec![Reply::Directory {
            users: vec![(user(), NUMBER)],
            next: Some(user()),
        }],
        vec![Reply::Notify(Box::new(NotifyReply::AppDefaults {
            index: 1,
            levels: Vec::new(),
        }))],
        vec![Reply::Devices(DeviceReply::SignedOut { at_ms: 1 })],
        vec![push::PushReply::Saved { superseded: false }.into()],
        vec![events::EventsReply::Ahead.into()],
        vec![super::reports::reply(), Reply::Anchor(POSITION), content_page()],
        vec![suspensions::SuspensionReply::Set(true).into()],
        vec![invitations::InvitationReply::List(Vec::new()).into()],
        vec![names::NamesReply::DisplayNames(Vec::new()).into()],
        vec![super::receipts::reply(
            receipts::ReceiptsReply::Blocks(Vec::new()),
        )],
        vec![Reply::Files(Box::new(files::FilesReply::Upload(None)))],
        vec![Reply::Search(Box::new(search::SearchReply::Status(Vec::new())))],
        vec![Reply::Import(import::ImportReply::Imported(POSITION))],
        vec![import::ImporterReply::Records(Vec::new()).into()],
        vec![Reply::Audit(vec![super::audit::entry()])],
        super::slow_log::replies(),
        vec![Reply::Reactions(super::reactions::changed())],
        vec![Reply::Indexed(Box::new(threads::IndexedPage {
            page: page(),
            next: Seq(7),
        }))],
    ];
    samples.answers(replies.concat(), Ok);
    samples.answers(access(), |answer| Ok(Reply::Access(answer)));
    samples.answers(unread_counts(), |count| {
        Ok(Reply::Unread {
            index: 20,
            counts: vec![count],
        })
    });
    samples.answers(erasures(), |reply| Ok(Reply::Erasure(reply)));
    samples.answers(upgrades(), |reply| Ok(Reply::Upgrade(reply)));
    samples.answers(nodes(), |reply| Ok(Reply::Nodes(reply)));
    samples.answers(digests(), |reply| Ok(Reply::Digest(reply)));
}

fn digests() -> Vec<DigestReply> {
    vec![
        DigestReply::Started(20),
        DigestReply::Behind(19),
        DigestReply::Running,
        DigestReply::Done {
            records: 3,
            hash: [7; 32],
        },
        DigestReply::Missed("why".to_owned()),
    ]
}

fn erasures() -> Vec<ErasureReply> {
    let revoked = ErasureNotice::Revoked {
        number: NUMBER,
        digest: NameDigest([2; 16]),
        requested_ms: 5_000,
    };
    vec![
        ErasureReply::Status(ErasureStatus {
            phase: ErasurePhase::Done,
            messages: true,
            requested_ms: 5_000,
            finished_ms: 6_000,
        }),
        ErasureReply::Notices(ErasureNotices {
            salt: [1; 16],
            notices: vec![revoked, ErasureNotice::Scrubbed],
            through: 300,
            last: 301,
        }),
        ErasureReply::Step(Some(body())),
    ]
}

fn meta() -> Vec<Reply> {
    let shard = |(id, plane)| ShardInfo {
        id: ShardId(id),
        plane,
        voters: vec![NodeId(2), NodeId(1)],
    };
    let planes = [
        (0, Plane::Meta),
        (1, Plane::Management),
        (101, Plane::Message),
        (201, Plane::Session),
    ];
    let nodes = vec![NodeInfo {
        id: NodeId(1),
        address: "core-1:7600".into(),
    }];
    vec![
        Reply::Map(ClusterMap {
            version: 3,
            nodes,
            shards: planes.map(shard).into(),
        }),
        Reply::App(Some(vec![app_key()])),
        Reply::ApiKeys(vec![api_key()]),
        Reply::Apps(AppsReply::TokenKeys(vec![Some(vec![app_key()]), None])),
        Reply::Apps(AppsReply::List(vec![AppSummary::new(app())])),
        Reply::Apps(AppsReply::Outcome(AppOutcome::LastKey)),
        Reply::Leased { start: 10, end: 20 },
        Reply::Done,
    ]
}

fn node() -> Vec<Reply> {
    let shard = ShardStatus {
        shard: SHARD,
        leader: Some(NodeId(2)),
        term: 3,
        last_log: 5,
        applied: 4,
        failed: Some("why".into()),
    };
    let too_far = RttWarning {
        node: NodeId(2),
        round_trip_ms: 90,
        round_trip_ms_max: 50,
        heartbeat_ms: 100,
        election_min_ms: 500,
        election_max_ms: 1_000,
    };
    let leader = LeaderNode {
        node: NodeId(1),
        region: edge_place().region,
        rank: Some(2),
        round_trip_ms: Some(3),
    };
    vec![
        Reply::Status(NodeStatus {
            node: NodeId(1),
            shards: vec![shard],
            recently_shed: vec![shed()],
            snapshot: Some(SnapshotProgress {
                shard: SHARD,
                from: NodeId(2),
                received_bytes: 300,
                total_bytes: Some(900),
                installing: true,
                waiting: 4,
            }),
        }),
        Reply::DeliverFrom { expected: 4 },
        Reply::Delivered { count: 2 },
        super::capped::direct(),
        Reply::Blocks(vec![(NUMBER, user())]),
        Reply::Blocked(vec![super::capped::BLOCK]),
        Reply::GrantLifetime { seconds: 3_600 },
        recovery::RecoveryReply::Done.into(),
        Reply::Inbox(Box::new(super::inbox::watermark())),
        Reply::Removed {
            removed: 2,
            version: 9,
            pending: vec![channel()],
            more: 1,
        },
        Reply::Clock(NOW_MS),
        Reply::Leads(vec![SHARD]),
        Reply::Leaders(LeadersStatus {
            nodes: vec![leader],
            shards: vec![(SHARD, Some(NodeId(1)))],
            kept: vec![(SHARD, "why".into())],
            too_far: Some(too_far),
        }),
        Reply::Upgrade(UpgradeReply::Held),
        Reply::Nodes(NodesReply::MapVersion(3)),
        Reply::Digest(DigestReply::Running),
    ]
}

fn listed_channel() -> ListedChannel {
    ListedChannel {
        info: info(),
        archived: true,
        retention: retention(),
        private: false,
    }
}

fn member() -> MemberInfo {
    MemberInfo {
        user: user(),
        number: NUMBER,
        since: 6,
        muted_until: NOW_MS,
        roles: vec![role()],
        joined_at_ms: NOW_MS,
        muted_by: Some(Box::new(attribution())),
    }
}

fn management() -> Vec<Reply> {
    vec![
        Reply::Channel {
            info: info(),
            private: true,
        },
        Reply::Fenced {
            version: 9,
            pending: vec![channel()],
            more: 2,
        },
        Reply::Group(GroupInfo {
            since: 1,
            version: 9,
            creator: Some(user()),
            members: 30,
            channels: 4,
            default_channel: Some(channel()),
            limits: limits(),
            closed: true,
            accepts_invitations: true,
            list_interval_s: 30,
            presence_visible: true,
            allowed_reactions: Some(vec![super::reactions::name()]),
            kind: GroupKind::Capped(300),
        }),
        Reply::Groups(vec![group()]),
        Reply::Channels(vec![listed_channel()]),
        Reply::Roles(vec![RoleInfo {
            role: role(),
            permissions: Permissions(5),
        }]),
        Reply::Extent {
            version: 9,
            shards: vec![SHARD],
        },
        Reply::Access(AccessReply::UserGroups(Vec::new())),
        Reply::Accessible(vec![info()]),
        Reply::MemberChannels {
            channels: vec![listed_channel()],
            default_channel: Some(channel()),
            more: true,
        },
    ]
}

fn members() -> Vec<Reply> {
    let place = ChannelLocation {
        channel: channel(),
        number: CHANNEL,
        shard: SHARD,
        private: true,
        since_ms: 5,
        title: "Hall".to_owned(),
    };
    let open = Some(GroupAccess {
        grant: grant(),
        channels: vec![place],
        title: "Town".to_owned(),
        defaults: super::notifications::defaults(),
        list_interval_s: 30,
        kind: GroupKind::Direct,
        peer: Some(user()),
    });
    let found = ResolvedChannel {
        info: info(),
        private: true,
    };
    vec![
        Reply::User(NUMBER),
        Reply::KnownUser(Some(NUMBER)),
        Reply::Grant(grant()),
        Reply::Members(vec![member()]),
        Reply::Departed(vec![NUMBER, OTHER]),
        group_changes(),
        Reply::Typing(vec![Ok(()), Err(Refusal::GrantStale)]),
        Reply::Users(vec![UserNumber(7), UserNumber(10_007)]),
        Reply::MemberPage(MemberPage {
            members: vec![ListedMember {
                user: user(),
                number: NUMBER,
                roles: member().roles,
            }],
            next: Some("next".to_owned()),
            count: 7,
        }),
        Reply::Joined { joined: 2 },
        Reply::MembersAmong {
            version: 9,
            members: vec![NUMBER, UserNumber(0)],
        },
        Reply::Arrived(UserPrefetch {
            number: Some(NUMBER),
            grants: vec![grant()],
            channels: vec![found],
        }),
        Reply::Memberships(Memberships {
            groups: vec![Membership {
                group: group(),
                since_ms: NOW_MS,
                open,
            }],
            more: true,
        }),
    ]
}

fn writes() -> Vec<Reply> {
    let (epoch, seq, ts) = (EPOCH, Seq(401), Ts(5_000));
    vec![
        Reply::Appended {
            epoch,
            seq,
            ts,
            repeat: true,
        },
        Reply::Changed {
            epoch,
            seq,
            ts,
            repeat: true,
            before: Seq(7),
        },
    ]
}

fn page() -> Page {
    let fence = |kind| FenceAt {
        after: Seq(400),
        version: 8,
        number: NUMBER,
        user: user(),
        kind,
        at_ms: NOW_MS,
    };
    let kinds = [
        FenceKind::Kick,
        FenceKind::Left,
        FenceKind::Mute,
        FenceKind::Rights,
        FenceKind::Access,
        FenceKind::Channel(CHANNEL),
    ];
    Page {
        epoch: EPOCH,
        prev: Seq(400),
        entries: entries(),
        head: Seq(500),
        fenced: 9,
        fences: kinds.map(fence).into(),
        oldest: Seq(3),
    }
}

fn log_reads() -> Vec<Reply> {
    let (epoch, head, oldest, version) = (EPOCH, Seq(500), Seq(3), Seq(7));
    let blocks = || {
        vec![BlockState {
            block: Block(4),
            version,
            ts: Ts(5_000),
        }]
    };
    let place = PageState {
        epoch,
        head,
        oldest,
        fenced: 9,
        from: Seq(400),
        to: Seq(450),
        last: vec![(Seq(449), Ts(5_000))],
        blocks: blocks(),
    };
    let how = MentionFlags {
        all: true,
        role: false,
        user_group: true,
        user: true,
    };
    let mention = Mention {
        channel: channel(),
        number: CHANNEL,
        position: POSITION,
        ts: Ts(5_000),
        sender: user(),
        sender_number: NUMBER,
        how,
    };
    let changed = vec![ChangedBlock {
        block: Block(4),
        version,
    }];
    let refusals = vec![None, Some(Refusal::NoAccess)];
    vec![
        Reply::Page(page()),
        Reply::Expansion {
            epoch,
            version,
            expansion: expansion(),
            more: true,
        },
        Reply::Mentions(MentionsPage {
            mentions: vec![(4, mention)],
            newest: 6,
            looked: 5,
            more: true,
        }),
        Reply::Versions(BlockVersions {
            epoch,
            head,
            oldest,
            through: Seq(450),
            changed,
        }),
        Reply::Stretch(EntryRange {
            page: page(),
            blocks: blocks(),
        }),
        Reply::Pages(vec![Ok(RevalidationReply { place, refusals }), Err(refusal())]),
        Reply::Deletion {
            pending: true,
            forgotten: vec![(SHARD, 20)],
        },
    ]
}

fn sessions() -> Vec<Reply> {
    let kept = ChannelPrefs {
        pinned: true,
        hidden: POSITION,
        draft: false,
    };
    let read = ChannelRead {
        read: Some(READ),
        all: true,
        hidden_epoch: EPOCH,
        hidden: vec![Seq(5)],
        hidden_last: vec![Seq(6)],
        kept,
        changed: 19,
        head_when_read: Seq(450),
    };
    vec![
        Reply::Hidden {
            seqs: vec![Seq(5)],
            more: true,
        },
        Reply::Online(Some(vec![OnlineEdge {
            edge: EdgeId(7),
            place: Some(edge_place()),
        }])),
        Reply::Read(vec![READ]),
        Reply::Reads(UserReads {
            index: 20,
            all: vec![(SHARD, 21)],
            channels: vec![read],
            has_inbox: true,
            all_changed: 19,
            settings: Box::new(super::notifications::settings()),
        }),
        Reply::Unread {
            index: 20,
            counts: Vec::new(),
        },
        Reply::Draft(body()),
    ]
}

fn list_updates() -> Vec<Reply> {
    let item = UpdateItem {
        seq: Seq(401),
        removes: Seq(5),
        sender: NUMBER,
        mentions_all: true,
        uncounted: false,
        named: false,
        more: 0,
    };
    let content = Some(LastContent {
        sender: user(),
        content_type: "text".into(),
        body: body(),
    });
    let last = Some(LastMessage {
        seq: Seq(401),
        at_s: 1_700_000_000,
        gone: false,
        content,
    });
    let row = RowUpdate {
        channel: channel(),
        epoch: EPOCH,
        from: Seq(400),
        head: Seq(500),
        oldest: Seq(3),
        items: vec![item],
        last,
        gone: true,
        busy: false,
    };
    let update = |gone| LegacyGroupUpdate {
        mark: 21,
        group: group(),
        rows: vec![row.clone()],
        ask: vec![22],
        all_ask: true,
        gone,
    };
    let updates = vec![
        update(RevokedUsers::Users(vec![(NUMBER, 9)])),
        update(RevokedUsers::All),
    ];
    vec![
        Reply::News {
            index: 20,
            groups: Some(vec![21]),
        },
        Reply::GroupNews {
            index: 20,
            groups: Some(updates),
        },
        Reply::ListUpdates {
            index: 20,
            groups: vec![group_update(row.last)],
        },
    ]
}

fn delivery_and_presence() -> Vec<Reply> {
    let own = DeliverySettings {
        mode: Some(DeliveryMode::Complete),
        max_rate: None,
    };
    let effective = own.merged_over(DeliveryPolicy::default());
    vec![
        Reply::Delivery { own, effective },
        Reply::Presence(vec![(NUMBER, true), (OTHER, false)]),
    ]
}

fn group_changes() -> Reply {
    let (number, badge, version) = (NUMBER, PrincipalId(3), 9);
    let affected = [
        AffectedMembers::Newcomer(number),
        AffectedMembers::Member { number, version },
        AffectedMembers::Holders { badge, version },
        AffectedMembers::All { version },
        AffectedMembers::Details,
    ];
    let changes = affected.map(|affected| GroupChange { mark: 21, affected });
    Reply::GroupChanges {
        index: 20,
        changes: Some(changes.to_vec()),
    }
}

fn group_update(last: Option<LastMessage>) -> GroupUpdate {
    let mentioned = MentionHashes {
        as_of: 9,
        everybody: true,
        audiences: vec![23],
        users: vec![24],
    };
    let entry = UpdateEntry {
        seq: Seq(401),
        removes: Seq(5),
        sender: NUMBER,
        at_ms: 1_700_000_000_000,
        uncounted: false,
        mentioned: Some(Box::new(mentioned)),
    };
    let update = ChannelUpdate {
        private: true,
        from: Seq(400),
        oldest: Seq(3),
        truncated: true,
        entries: vec![entry],
        last,
        ask: [22].into(),
        threads: [23].into(),
        ..ChannelUpdate::empty(channel(), ChannelNumber(6), EPOCH, Seq(500))
    };
    let kinds = [
        LossScope::Membership,
        LossScope::PrivateChannels,
        LossScope::Channel(ChannelNumber(6)),
    ];
    let recent = kinds
        .map(|of| AccessLoss {
            version: 9,
            user: NUMBER,
            of,
        })
        .to_vec();
    GroupUpdate {
        app: app(),
        group: group(),
        channels: vec![update, ChannelUpdate::deleted(channel(), EPOCH)],
        ask: [25].into(),
        all_ask: true,
        losses: AccessLosses {
            floor: 2,
            newest: 9,
            recent,
        },
    }
}

fn access() -> Vec<AccessReply> {
    vec![
        AccessReply::List(AccessList {
            private: true,
            roles: vec![role()],
            user_groups: vec![user_group()],
        }),
        AccessReply::Members {
            members: vec![member()],
            next: Some(OTHER),
        },
        AccessReply::UserGroups(vec![UserGroupInfo {
            user_group: user_group(),
            members: 30,
        }]),
        AccessReply::Channel(listed_channel()),
    ]
}

fn unread_counts() -> Vec<UnreadResult> {
    let last = Some(LastEntry {
        seq: Seq(499),
        ts: Ts(5_000),
        sender: user(),
        content_type: "text".into(),
        gone: false,
        body: Some(body()),
    });
    let unread = ChannelUnread {
        epoch: EPOCH,
        head: Seq(500),
        oldest: Seq(3),
        read: Seq(400),
        count: 90,
        mentions: 4,
        last,
        named: 2,
        threads: vec![super::threads::unread()],
    };
    vec![
        UnreadResult::Closed,
        UnreadResult::Same,
        UnreadResult::Unread(Box::new(unread)),
    ]
}

fn upgrades() -> Vec<UpgradeReply> {
    let edge = EdgeVersions {
        edge: EdgeId(7),
        build: Some("0.1.0".into()),
        wire: 9,
        connected: true,
    };
    let known = |peer, holds_back| PeerVersions {
        peer,
        build: Some("0.1.0".into()),
        wire: Some(10),
        format: Some(2),
        level: Some(1),
        holds_back,
    };
    let nodes = vec![
        known(PeerId::Core(NodeId(1)), Some(UpgradeBlocker::Older)),
        known(PeerId::Edge(EdgeId(7)), Some(UpgradeBlocker::Away)),
        known(PeerId::Admin, None),
    ];
    vec![
        UpgradeReply::Level(2),
        UpgradeReply::Node(NodeVersions {
            node: NodeId(4),
            build: "0.1.0".into(),
            wire: 10,
            newest: 3,
            format: 2,
            level: 1,
            edges: vec![edge],
        }),
        UpgradeReply::Held,
        UpgradeReply::Cluster(ClusterVersions {
            level: 1,
            newest: 2,
            nodes,
        }),
    ]
}

fn nodes() -> Vec<NodesReply> {
    let group = GroupMembers {
        shard: SHARD,
        term: 3,
        leads: true,
        voters: vec![NodeId(1), NodeId(2)],
        is_changing: false,
    };
    let node = NodeParticipation {
        node: NodeId(1),
        address: Some("core-1:7600".into()),
        answers: true,
        takes_part: false,
        votes: 7,
        leads: 2,
    };
    let mut directory = NodeDirectory::default();
    directory.version = 3;
    directory.nodes = vec![(NodeId(1), "core-1:7600".into())];
    directory.past = Some(vec![NodeId(1), NodeId(2)]);
    directory.observe = Some("0.0.0.0:7201".into());
    directory.server_api = Some("core-1:7401".into());
    directory.is_drained = true;
    let overview = directory.overview.insert(Default::default());
    (overview.state, overview.level) = (NodeState::Drained, 4);
    overview.move_seconds.insert(SHARD, 5);
    overview.lagging.insert(SHARD);
    overview.shard_bytes.insert(SHARD, 70_000);
    (overview.erasures, overview.oldest_erasure_seconds) = (6, 7);
    vec![
        NodesReply::Directory(directory),
        NodesReply::Node(NodeGroups {
            holds: true,
            takes_part: false,
            groups: vec![group],
            zone: Some(super::shards::zone()),
            shards: vec![ShardId(1), SHARD],
            formed: vec![ShardId(102)],
            role: placement::NodeRole::Pool(super::shards::pool()),
            unchecked: true,
            sizes: super::shards::sizes(),
        }),
        NodesReply::MapVersion(3),
        NodesReply::Drained(vec![SHARD]),
        NodesReply::Cluster(ClusterNodes {
            version: 3,
            shards: 7,
            nodes: vec![node],
            placed: Some(super::shards::report()),
        }),
        NodesReply::Shards(super::shards::report()),
        NodesReply::Generation(3_000),
        NodesReply::Allowed(true),
        NodesReply::Hindered(PreconditionFailure {
            what: "cause".into(),
            next: "advice".into(),
        }),
    ]
}

fn content_page() -> Reply {
    use user_content::{Content, ContentItem, ContentPage};
    let like = throng_protocol::model::ReactionName::new("like").expect("valid");
    let message = Content::Message(Box::new(entries().remove(0)));
    let items = [message, Content::Reactions(POSITION.seq, vec![like])].map(|content| ContentItem {
        group: group(),
        channel: channel(),
        epoch: EPOCH,
        content,
    });
    Reply::UserContent(ContentPage {
        items: items.into(),
        next: Some((CHANNEL, POSITION.seq)),
    })
}
