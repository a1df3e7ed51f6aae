//! A group with a channel and members, and the rules of its app.

use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use throng_protocol::cluster::{
    Append, AppendChange, Change, ChannelInfo, ChannelNames, Grant, LimitsRequest, MessageOptions, NamedRule,
    PeerId, Refusal, ReplyResult, Request, Requester, RuleChange, ShardRequest, Signal, SignalContent,
};
use throng_protocol::ids::{ClientMessageId, Epoch, Position, Seq, UserNumber};
use throng_protocol::model::StoredOptions;
use throng_protocol::rate_limit::{Kind, Limit, Rule, Scope, Target};
use throng_protocol::rpc;

use crate::support::{TestCluster, TestPeer, app, append, edit_append, group, join, now_ms, put_app, until};

/// A limit that does not refill during a test.
pub fn burst(burst: u32) -> Limit {
    Limit {
        per_seconds: 86_400,
        ..Limit::per_second(1, burst)
    }
}

/// The limit that refused a request; `None` if it succeeded.
pub fn limit_of(answer: ReplyResult) -> Option<(Scope, Kind)> {
    match answer {
        Ok(_) => None,
        Err(Refusal::RateLimited(limited)) => Some((limited.subject.scope(), limited.kind)),
        Err(other) => panic!("{other:?}"),
    }
}

pub fn new_key() -> u64 {
    static NEXT: AtomicU64 = AtomicU64::new(1);
    NEXT.fetch_add(1, Ordering::Relaxed)
}

pub struct Member {
    pub name: String,
    pub number: UserNumber,
    pub grant: Grant,
}

/// Its users are named after it, so that towns of one cluster share only the app's buckets.
pub struct Town<'a> {
    pub cluster: &'a TestCluster,
    pub edge: TestPeer,
    pub admin: TestPeer,
    pub name: &'static str,
    pub hall: ChannelInfo,
    /// The creator, who has all permissions.
    pub ann: Member,
    pub bob: Member,
    pub eve: Member,
}

impl<'a> Town<'a> {
    pub async fn create(cluster: &'a TestCluster, name: &'static str) -> Self {
        let (edge, admin) = (cluster.edge(), cluster.peer(PeerId::Admin));
        admin.ask(&put_app()).await.unwrap();
        let creator = edge.create_group(name, &format!("{name}-ann")).await;
        let hall = edge.create_channel(name, "hall", creator).await;
        let member = async |member: &str| {
            let member = format!("{name}-{member}");
            let number = edge.user(&member).await;
            edge.ask(&join(name, &member, number)).await.unwrap();
            Member {
                grant: edge.grant(name, &member, number).await.unwrap(),
                name: member,
                number,
            }
        };
        let (ann, bob, eve) = (member("ann").await, member("bob").await, member("eve").await);
        Self {
            cluster,
            edge,
            admin,
            name,
            hall,
            ann,
            bob,
            eve,
        }
    }

    pub fn group(&self) -> Target {
        Target::Group(group(self.name))
    }

    pub fn channel(&self) -> Target {
        Target::Channel(self.hall.number)
    }

    pub async fn set(&self, target: Target, kind: Kind, limit: Limit) {
        let names = matches!(target, Target::Channel(_)).then(|| ChannelNames {
            group: self.hall.group.clone(),
            channel: self.hall.channel.clone(),
        });
        let rule = Rule { target, kind, limit };
        self.change(RuleChange::Set(NamedRule { rule, names })).await;
    }

    pub async fn remove(&self, target: Target) {
        self.change(RuleChange::Remove { target, kind: None }).await;
    }

    /// Changes a rule and waits until every node enforces it. A probe that is set in the same command reveals that.
    async fn change(&self, change: RuleChange) {
        let probe = group(&format!("probe-{}", new_key()));
        let rule = Rule {
            target: Target::Group(probe.clone()),
            kind: Kind::ApiCall,
            limit: burst(1),
        };
        let changes = vec![change, RuleChange::Set(NamedRule { rule, names: None })];
        let request = rpc!(LimitsRequest::Change { app: app(), changes });
        self.admin.call(request).await.unwrap();
        for node in self.cluster.nodes.iter().flatten() {
            let is_limited = || node.back_ends().admit_call(&app(), Some(&probe)).is_err();
            until("a node enforces a change", is_limited).await;
        }
    }

    /// The limit that refuses a request, if any.
    pub async fn limit(&self, request: Request) -> Option<(Scope, Kind)> {
        limit_of(self.admin.ask_leader(&request).await)
    }

    pub fn message(&self, from: &Member) -> Request {
        append(&self.hall, &from.grant, new_key(), "hello")
    }

    pub fn message_of_app(&self) -> Request {
        self.custom_message(&self.ann, |append| {
            append.by = Requester::App {
                app: app(),
                group: group(self.name),
            };
        })
    }

    pub fn mass_mention(&self, from: &Member) -> Request {
        let mut said = MessageOptions::default();
        said.mentions.all = true;
        self.custom_message(from, |append| {
            append.qualities = StoredOptions::from(said).boxed()
        })
    }

    pub fn custom_message(&self, from: &Member, change: impl FnOnce(&mut Append)) -> Request {
        edit_append(self.message(from), change)
    }

    pub fn change_of(&self, by: &Member, seq: u64, change: Change) -> Request {
        let target = Position {
            epoch: Epoch(1),
            seq: Seq(seq),
        };
        ShardRequest::Change(AppendChange {
            channel: self.hall.number,
            by: Requester::Member(by.grant.clone()),
            client_message_id: ClientMessageId(new_key()),
            first_attempt_ms: now_ms(),
            target,
            change: change.into(),
            note: Default::default(),
            lock: None,
            notify: false,
        })
        .to(self.hall.shard)
    }

    /// A signal to the channel, or to the whole group.
    pub fn signal(&self, from: &Member, channel: Option<&ChannelInfo>, is_copy: bool) -> Request {
        ShardRequest::Signal(Signal {
            id: new_key(),
            channel: channel.map(|info| info.number),
            by: Requester::Member(from.grant.clone()),
            content: SignalContent {
                users: Vec::new(),
                content_type: String::new(),
                low: false,
                body: Bytes::new(),
            },
            is_copy,
        })
        .to(self.hall.shard)
    }
}
