//! A sample of every request.

use throng_protocol::block::Block;
use throng_protocol::cluster::sanctions::Note;
use throng_protocol::cluster::*;
use throng_protocol::ids::*;
use throng_protocol::model::DeliveryMode;

use super::sample::Samples;
use super::values::*;

pub fn add(samples: &mut Samples) {
    let of_group = |request: GroupRequest| request.for_group(&app(), &group());
    let of_node = |request| Request::Node(NodeRequest::Nodes(request));
    samples.requests(meta(), Request::Meta);
    apps(samples);
    let groups = [groups(), delivery_and_presence(), super::invitations::of_groups()];
    samples.requests(groups.concat(), of_group);
    samples.requests(member_queries(), |query| {
        of_group(GroupRequest::ListMembers { by: NUMBER, query })
    });
    samples.requests(access_questions(), |question| {
        of_group(GroupRequest::ReadAccess { question })
    });
    let fences = [
        fences(),
        access_changes(),
        noted_fences(),
        super::invitations::fences(),
    ];
    samples.requests(fences.concat(), |request| request.for_group(&app(), &group()));
    samples.requests(channels(), |request| request.for_channel(SHARD, CHANNEL));
    samples.requests([writes(), shard_reads(), noted_changes()].concat(), |request| {
        request.to(SHARD)
    });
    samples.requests(users(), Request::User);
    samples.requests(erasures(), Request::Erasure);
    let changes = vec![
        ChannelPrefsChange::Pin(true),
        ChannelPrefsChange::Hide(POSITION),
        ChannelPrefsChange::Draft(body()),
    ];
    samples.requests(changes, |change| {
        UserRequest::Keep {
            grant: grant(),
            channel: CHANNEL,
            change,
            name: None,
        }
        .into()
    });
    samples.requests(node(), Request::Node);
    samples.requests(upgrades(), |request| NodeRequest::Upgrade(request).into());
    samples.requests(nodes(), of_node);
    let new = || NewNode {
        node: NodeId(4),
        address: "core-4:7600".into(),
    };
    let changes = vec![
        NodesChange::Add(new()),
        NodesChange::Replace {
            old: NodeId(2),
            new: new(),
        },
        NodesChange::Remove(NodeId(2)),
    ];
    samples.requests(changes, |change| {
        of_node(NodesRequest::Change {
            change,
            dry_run: false,
            force: true,
        })
    });
}

fn erasures() -> Vec<ErasureRequest> {
    vec![
        ErasureRequest::Begin {
            app: app(),
            user: user(),
            number: Some(NUMBER),
            messages: true,
        },
        ErasureRequest::Status {
            app: app(),
            user: user(),
        },
        ErasureRequest::Notices { after: 300 },
        ErasureRequest::Step {
            shard: SHARD,
            command: body(),
        },
        ErasureRequest::LogReleased { shard: SHARD },
    ]
}

fn meta() -> Vec<MetaRequest> {
    vec![
        MetaRequest::Map,
        MetaRequest::App { app: app() },
        MetaRequest::PutApp {
            app: app(),
            keys: vec![app_key()],
        },
        MetaRequest::AddApiKey {
            app: app(),
            key: api_key(),
        },
        MetaRequest::RemoveApiKey {
            app: app(),
            kid: "two".into(),
        },
        MetaRequest::ApiKeys { app: app() },
        MetaRequest::Apps(AppsRequest::List { after: None }),
    ]
}

fn apps(samples: &mut Samples) {
    let change = |change| AppsRequest::Change { app: app(), change };
    let requests = vec![
        AppsRequest::TokenKeys { apps: vec![app()] },
        AppsRequest::List { after: Some(app()) },
        change(AppChange::Delete),
    ];
    samples.requests(requests, |request| MetaRequest::Apps(request).into());
    let changes = vec![
        AppChange::Create {
            key: app_key(),
            restore_data: true,
        },
        AppChange::Delete,
        AppChange::AddKey(app_key()),
        AppChange::RemoveKey {
            kid: "one".into(),
            even_last: true,
        },
        AppChange::RemoveApiKey { kid: "two".into() },
    ];
    samples.requests(changes, |one| MetaRequest::Apps(change(one)).into());
}

fn groups() -> Vec<GroupRequest> {
    let (number, after) = (NUMBER, || Some(channel()));
    vec![
        GroupRequest::CreateGroup { user: user(), number },
        GroupRequest::CreateChannel {
            channel: channel(),
            by: Some(number),
            private: true,
        },
        GroupRequest::Join { user: user(), number },
        GroupRequest::Leave { number },
        GroupRequest::Grant { user: user(), number },
        GroupRequest::Channel { channel: channel() },
        GroupRequest::Info,
        GroupRequest::Members {
            after: number,
            limit: 10,
        },
        GroupRequest::Channels {
            after: after(),
            limit: 10,
        },
        GroupRequest::JoinAll {
            members: vec![(user(), number)],
        },
        GroupRequest::Roles,
        GroupRequest::Extent { user: Some(user()) },
        GroupRequest::ReadAccess {
            question: AccessQuery::UserGroups,
        },
        GroupRequest::Accessible {
            number,
            channels: vec![channel()],
        },
        GroupRequest::MemberChannels {
            number,
            after: after(),
        },
        GroupRequest::MembersAmong {
            users: vec![number, OTHER],
        },
        GroupRequest::Membership {
            number,
            after: after(),
        },
        GroupRequest::ListMembers {
            by: number,
            query: MemberQuery::Find(Vec::new()),
        },
        GroupRequest::Departed {
            users: vec![(number, 7), (OTHER, 300)],
        },
    ]
}

fn delivery_and_presence() -> Vec<GroupRequest> {
    vec![
        GroupRequest::Delivery {
            channel: Some(channel()),
        },
        GroupRequest::SetDelivery {
            channel: Some(channel()),
            settings: DeliverySettings {
                mode: Some(DeliveryMode::Direct),
                max_rate: Some(300),
            },
        },
        GroupRequest::Capped(Box::new(CappedRequest::SetCap(None))),
        GroupRequest::Bans(super::bans::unban()),
        GroupRequest::SetPresence { visible: true },
        GroupRequest::VisibleMembers {
            by: NUMBER,
            users: vec![OTHER],
        },
    ]
}

fn member_queries() -> Vec<MemberQuery> {
    vec![
        MemberQuery::Page {
            channel: Some(channel()),
            cursor: Some("next".to_owned()),
            limit: 10,
        },
        MemberQuery::Find(vec![NUMBER, OTHER]),
    ]
}

fn access_questions() -> Vec<AccessQuery> {
    let (after, limit) = (NUMBER, 10);
    vec![
        AccessQuery::List { channel: channel() },
        AccessQuery::Listed {
            channel: channel(),
            after,
            limit,
        },
        AccessQuery::UserGroups,
        AccessQuery::UserGroup {
            user_group: user_group(),
            after,
            limit,
        },
        AccessQuery::Channel { channel: channel() },
    ]
}

fn fences() -> Vec<FenceRequest> {
    let (number, by) = (NUMBER, Some(OTHER));
    vec![
        FenceRequest::Kick {
            user: user(),
            number,
            by,
            since: Some(6),
            note: Note::default(),
        },
        FenceRequest::Mute {
            user: user(),
            number,
            until_ms: NOW_MS,
            by,
            note: Note::default(),
        },
        FenceRequest::ArchiveChannel {
            channel: channel(),
            archived: true,
            by,
        },
        FenceRequest::PutRole {
            role: role(),
            permissions: Permissions(5),
        },
        FenceRequest::RemoveRole { role: role() },
        FenceRequest::AssignRoles {
            user: user(),
            number,
            roles: vec![role()],
        },
        FenceRequest::SetRetention {
            channel: channel(),
            retention: retention(),
            by,
        },
        FenceRequest::SetLimits { limits: limits() },
        FenceRequest::SetListInterval { seconds: 30 },
        FenceRequest::SetReactions {
            allowed: Some(vec![super::reactions::name()]),
        },
        FenceRequest::Remove {
            members: vec![(user(), NUMBER)],
            joined_after_ms: Some(NOW_MS),
            note: Note::default(),
        },
    ]
}

/// The requests that need wire 13 for one of their fields.
fn noted_fences() -> Vec<FenceRequest> {
    let noted = |mut request| {
        match &mut request {
            FenceRequest::Kick { by, note: field, .. } | FenceRequest::Mute { by, note: field, .. } => {
                (*by, *field) = (None, note())
            }
            FenceRequest::Remove { note: field, .. } => *field = note(),
            FenceRequest::PutRole { permissions, .. } => *permissions = Permissions::REACT,
            _ => return None,
        }
        Some(request)
    };
    fences().into_iter().filter_map(noted).collect()
}

fn access_changes() -> Vec<FenceRequest> {
    let (number, members) = (NUMBER, || vec![(user(), NUMBER)]);
    let changes = [
        AccessChange::SetList {
            channel: channel(),
            private: true,
            roles: vec![role()],
            user_groups: vec![user_group()],
        },
        AccessChange::LetIn {
            channel: channel(),
            members: members(),
        },
        AccessChange::PutOut {
            channel: channel(),
            user: user(),
            number,
        },
        AccessChange::PutUserGroup {
            user_group: user_group(),
        },
        AccessChange::RemoveUserGroup {
            user_group: user_group(),
        },
        AccessChange::Fill {
            user_group: user_group(),
            members: members(),
        },
        AccessChange::TakeOut {
            user_group: user_group(),
            user: user(),
            number,
        },
        AccessChange::DeleteChannel {
            channel: channel(),
            number: CHANNEL,
        },
        AccessChange::SetDefault {
            channel: Some(channel()),
        },
        AccessChange::SetClosed { closed: true },
        AccessChange::DeleteGroup { since: 6 },
    ];
    let by = Some(OTHER);
    changes
        .map(|change| FenceRequest::ChangeAccess { change, by })
        .into()
}

fn channels() -> Vec<ChannelRequest> {
    let (from, to, since) = (POSITION, Seq(500), Seq(450));
    let page = |anchor, direction, grant: Option<Grant>| ChannelRequest::Page {
        anchor,
        direction,
        limit: 50,
        fences: grant.is_none(),
        grant,
    };
    vec![
        page(Anchor::Seq(Seq(5)), Direction::After, Some(grant())),
        page(Anchor::Ts(Ts(5_000)), Direction::Before, None),
        ChannelRequest::Changes {
            from,
            to,
            since,
            grant: grant(),
        },
        ChannelRequest::Expansion {
            target: POSITION,
            after: "key".into(),
            grant: Some(grant()),
        },
        ChannelRequest::Sent {
            client_message_id: ClientMessageId(9),
            grant: grant(),
        },
        ChannelRequest::Messages {
            epoch: EPOCH,
            seqs: vec![since, to],
            grant: Some(grant()),
        },
        ChannelRequest::Versions {
            from,
            to,
            since,
            grant: grant(),
        },
        ChannelRequest::PageBeforePublications {
            anchor: to,
            limit: 50,
            skip_replies: true,
        },
        ChannelRequest::SkipRemoved {
            anchor: to,
            direction: Direction::Before,
            skip_replies: true,
        },
        ChannelRequest::CompactPage {
            anchor: Anchor::Seq(to),
            direction: Direction::Before,
            limit: 50,
            grant: Some(grant()),
        },
        ChannelRequest::Stretch {
            epoch: EPOCH,
            from: since,
            to,
        },
    ]
}

/// The changes that need wire 13 for one of their fields.
fn noted_changes() -> Vec<ShardRequest> {
    let noted = |request| {
        let ShardRequest::Change(mut change) = request else {
            return None;
        };
        match change.change.said {
            Change::Modify { .. } => change.notify = true,
            Change::Delete => change.note = note(),
            Change::Expand { .. } => change.lock = Some(true),
            Change::Recall => return None,
        }
        Some(ShardRequest::Change(change))
    };
    writes().into_iter().filter_map(noted).collect()
}

fn writes() -> Vec<ShardRequest> {
    let append = |by, qualities| {
        ShardRequest::Append(Append {
            channel: CHANNEL,
            by,
            client_message_id: ClientMessageId(9),
            first_attempt_ms: NOW_MS,
            body: body(),
            qualities,
            expansion: expansion(),
        })
    };
    let change = |change| {
        ShardRequest::Change(AppendChange {
            channel: CHANNEL,
            by: Requester::Member(grant()),
            client_message_id: ClientMessageId(9),
            first_attempt_ms: NOW_MS,
            target: POSITION,
            change,
            lock: None,
            notify: false,
            note: Note::default(),
        })
    };
    let modify = Change::Modify {
        body: body(),
        mentions: Some(Box::new(mentions())),
    };
    let expand = Change::Expand {
        set: expansion(),
        remove: vec!["old".into()],
    };
    vec![
        append(Requester::Member(grant()), qualities()),
        append(
            Requester::App {
                app: app(),
                group: group(),
            },
            None,
        ),
        change(StoredChange {
            said: modify,
            found: found(),
        }),
        change(Change::Recall.into()),
        change(Change::Delete.into()),
        change(expand.into()),
        ShardRequest::Signal(Signal {
            id: 8,
            channel: Some(CHANNEL),
            by: Requester::Member(grant()),
            content: signal_content(),
            is_copy: true,
        }),
        ShardRequest::Read { reads: vec![read()] },
        ShardRequest::Listed { users: vec![NUMBER] },
        ShardRequest::Reacted {
            notices: super::reactions::notices(),
        },
        ShardRequest::RowChanged(row_change()),
        content_query(user_content::ContentKind::Messages),
        content_query(user_content::ContentKind::Reactions),
    ]
}

fn content_query(kind: user_content::ContentKind) -> ShardRequest {
    ShardRequest::UserContent(user_content::ContentQuery {
        app: app(),
        number: NUMBER,
        kind,
        from: (CHANNEL, POSITION.seq),
        limit: 300,
    })
}

fn read() -> UserRead {
    UserRead {
        app: app(),
        user: user(),
        number: NUMBER,
        channel: CHANNEL,
        read: READ,
        back: true,
        name: Some((group(), channel())),
        head: Seq(450),
    }
}

fn row_change() -> RowChange {
    RowChange {
        user: NUMBER,
        channel: (group(), channel()),
        read: None,
    }
}

fn unread_ask() -> UnreadQuery {
    UnreadQuery {
        channel: CHANNEL,
        position: Some(POSITION),
        again: true,
        all: 4,
        since_ms: NOW_MS,
        hidden_epoch: EPOCH,
        hidden: vec![Seq(5)],
        hidden_last: vec![Seq(6)],
        known: 7,
        last: false,
        threads: true,
        threads_all: 302,
        head_when_read: Seq(450),
    }
}

fn shard_reads() -> Vec<ShardRequest> {
    let page = RevalidationQuery {
        channel: CHANNEL,
        anchor: Anchor::Seq(Seq(5)),
        direction: Direction::Before,
        limit: 50,
        beside: vec![Block(3)],
        readers: vec![Some(grant()), None],
    };
    vec![
        ShardRequest::Groups {
            app: app(),
            after: Some(group()),
            limit: 10,
        },
        ShardRequest::Mentions {
            after: 1,
            before: 9,
            limit: 5,
            grant: grant(),
        },
        ShardRequest::Memberships {
            app: app(),
            number: NUMBER,
            after: Some(group()),
            limit: 10,
            open: true,
            titles: true,
            only: Some([(group(), [channel()].into())].into()),
            select: Selection::Named([group()].into()),
        },
        ShardRequest::Unread {
            groups: vec![GroupUnreadQuery {
                grant: grant(),
                channels: vec![unread_ask()],
            }],
        },
        ShardRequest::News { since: 20 },
        ShardRequest::GroupChanges { since: 20 },
        ShardRequest::Presence { users: vec![NUMBER] },
        ShardRequest::Typing(typing_report()),
        ShardRequest::GroupNews {
            since: 20,
            groups: vec![21],
            until: 30,
        },
        ShardRequest::Pages {
            questions: vec![page],
        },
        super::capped::read_blocks(),
        super::capped::check_blocks(),
        ShardRequest::Directory {
            app: app(),
            after: Some(user()),
            limit: 10,
            number: Some(NUMBER),
        },
        ShardRequest::Inventory(InventoryRequest::Issued),
        ShardRequest::Inbox(Box::new(super::inbox::read())),
        ShardRequest::Deletion {
            app: app(),
            group: group(),
            forgotten: 20,
        },
    ]
}

fn users() -> Vec<UserRequest> {
    let (number, epoch) = (NUMBER, EPOCH);
    vec![
        UserRequest::Number {
            app: app(),
            user: user(),
        },
        UserRequest::KnownNumber {
            app: app(),
            user: user(),
        },
        UserRequest::Hide {
            grant: grant(),
            channel: CHANNEL,
            epoch,
            seqs: vec![Seq(5)],
        },
        UserRequest::Hidden {
            grant: grant(),
            channel: CHANNEL,
            epoch,
            after: Seq(5),
        },
        UserRequest::Online {
            app: app(),
            user: user(),
            number,
        },
        UserRequest::Arrive {
            app: app(),
            user: user(),
            registers: true,
            opens: vec![(group(), Some(channel())), (group(), None)],
        },
        UserRequest::Reads {
            app: app(),
            user: user(),
            channels: vec![CHANNEL],
            settings: Some((NUMBER, vec![group()])),
        },
        UserRequest::ReadAll {
            app: app(),
            user: user(),
            number,
            shards: vec![(SHARD, 20)],
        },
        UserRequest::Keep {
            grant: grant(),
            channel: CHANNEL,
            change: ChannelPrefsChange::Pin(false),
            name: Some(channel()),
        },
        UserRequest::Draft {
            grant: grant(),
            channel: CHANNEL,
        },
        UserRequest::Numbers {
            app: app(),
            users: vec![user()],
        },
    ]
}

fn node() -> Vec<NodeRequest> {
    vec![
        NodeRequest::Status,
        NodeRequest::Deliver {
            shard: SHARD,
            source: ShardId(1),
            number: 4,
            delivery: body(),
        },
        NodeRequest::LeaseNumbers {
            shard: ShardId(1),
            count: 8,
            request: 2,
        },
        NodeRequest::Clock,
        NodeRequest::Leads,
        NodeRequest::Leaders {
            hand_over: Some((vec![SHARD], NodeId(2))),
        },
        NodeRequest::Upgrade(UpgradeRequest::Level),
        NodeRequest::Nodes(NodesRequest::Look),
        NodeRequest::StartDigest { shard: SHARD },
        NodeRequest::Digest {
            shard: SHARD,
            index: 20,
        },
        NodeRequest::RecordBackup,
        NodeRequest::GrantLifetime,
        NodeRequest::SlowLog,
        NodeRequest::ChannelNames {
            channels: vec![(SHARD, CHANNEL)],
        },
        NodeRequest::Recovery(Box::new(recovery::RecoveryRequest::Status)),
        NodeRequest::DeliverBatch {
            shard: SHARD,
            source: ShardId(1),
            records: vec![(4, body()), (5, body())],
        },
    ]
}

fn upgrades() -> Vec<UpgradeRequest> {
    let without = || vec![EdgeId(7)];
    vec![
        UpgradeRequest::Level,
        UpgradeRequest::Look,
        UpgradeRequest::Hold { level: 2 },
        UpgradeRequest::Survey { without: without() },
        UpgradeRequest::Finish { without: without() },
        UpgradeRequest::FinishWithout {
            edges: without(),
            cores: vec![NodeId(3)],
        },
    ]
}

fn nodes() -> Vec<NodesRequest> {
    vec![
        NodesRequest::Look,
        NodesRequest::MapVersion,
        NodesRequest::Drain,
        NodesRequest::DrainUnchecked,
        NodesRequest::Survey,
        NodesRequest::Change {
            change: NodesChange::Remove(NodeId(2)),
            dry_run: true,
            force: false,
        },
        NodesRequest::Directory,
        NodesRequest::Placement,
        NodesRequest::Shards {
            change: None,
            dry_run: false,
        },
        NodesRequest::NextGeneration {
            shard: SHARD,
            node: NodeId(4),
        },
        NodesRequest::MayForm(SHARD),
        NodesRequest::MayDelete {
            shard: SHARD,
            node: NodeId(2),
        },
    ]
}

fn typing_report() -> TypingReport {
    let typist = |number, grant| ReportedTypist {
        number,
        signal: 8,
        age_ms: 900,
        grant,
    };
    TypingReport {
        channel: CHANNEL,
        typists: vec![typist(NUMBER, Some(grant())), typist(OTHER, None)],
    }
}
