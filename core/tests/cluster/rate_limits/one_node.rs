//! Scopes, kinds, exemptions, refunds and retries. On one node the leader never changes, so every count is exact.

use bytes::Bytes;
use futures_util::future::join_all;
use throng_protocol::cluster::{
    Change, FenceRequest, GroupRequest, LimitsRequest, Mentions, MessageOptions, Refusal, Reply,
};
use throng_protocol::code::Code;
use throng_protocol::ids::{Epoch, Position, Seq};
use throng_protocol::model::StoredOptions;
use throng_protocol::rate_limit::{Kind, Limit, SLOW_MODE_SECONDS_MAX, Scope, Target};
use throng_protocol::rpc;

use super::town::{Town, burst, limit_of, new_key};
use crate::support::{TestCluster, app, append, channel, group, http, join, metric, now_ms, user};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_enforces_the_limits_of_each_scope_and_kind() {
    let mut cluster = TestCluster::prepare();
    cluster.configs.truncate(1);
    cluster.configs[0].peers.clear();
    cluster.configs[0].shards.replicas = 1;
    cluster.start_node(0).await;
    cluster.ready().await;
    usage_is_reported_and_count_only_refuses_nothing(Town::create(&cluster, "usage").await).await;
    each_scope_limits_messages(Town::create(&cluster, "scopes").await).await;
    slow_mode_spares_retries_and_managers(Town::create(&cluster, "slow").await).await;
    a_failed_message_costs_only_its_sender(Town::create(&cluster, "refunds").await).await;
    changes_are_limited_but_moderation_is_not(Town::create(&cluster, "changes").await).await;
    mass_mentions_and_signals_have_their_own_limits(Town::create(&cluster, "loud").await).await;
    joins_are_limited_but_leaving_is_not(Town::create(&cluster, "joins").await).await;
    creations_count_as_joins(Town::create(&cluster, "founders").await).await;

    // The rules are loaded before the first request.
    let town = Town::create(&cluster, "restart").await;
    town.set(town.group(), Kind::ApiCall, burst(1)).await;
    // The commit index becomes durable with the next entry.
    town.set(town.group(), Kind::Join, burst(1)).await;
    drop(town);
    cluster.kill(0).await;
    cluster.start_node(0).await;
    let call = || {
        cluster
            .node(0)
            .back_ends()
            .admit_call(&app(), Some(&group("restart")))
    };
    assert!(call().is_ok() && call().is_err());
}

fn log_length(town: &Town<'_>) -> u64 {
    let status = town.cluster.node(0).status().shards;
    let shard = status.iter().find(|status| status.shard == town.hall.shard);
    shard.unwrap().last_log
}

async fn usage_is_reported_and_count_only_refuses_nothing(town: Town<'_>) {
    assert_eq!(town.limit(town.message(&town.eve)).await, None);
    let counted = Limit {
        count_only: true,
        ..burst(1)
    };
    town.set(town.channel(), Kind::Message, counted).await;
    town.set(Target::User(town.bob.number), Kind::Message, burst(3))
        .await;
    for refused in [None, None, None, Some((Scope::User, Kind::Message))] {
        assert_eq!(town.limit(town.message(&town.bob)).await, refused);
    }
    let top = rpc!(LimitsRequest::Top { app: Some(app()) });
    let (_, rows) = town.admin.call(top).await.unwrap();
    let rows = rows.iter().filter(|row| row.kind == Kind::Message);
    let rows: Vec<_> = rows
        .map(|row| {
            (
                row.scope,
                row.name.as_str(),
                row.limit,
                [row.admitted, row.refused, row.over],
            )
        })
        .collect();
    let expected = [
        (Scope::App, "", None, [4, 0, 0]),
        (Scope::Group, "usage", None, [4, 0, 0]),
        (Scope::Channel, "usage/hall", Some(counted), [4, 0, 2]),
        (Scope::User, "usage-bob", Some(burst(3)), [3, 1, 0]),
        (Scope::User, "usage-eve", None, [1, 0, 0]),
    ];
    assert_eq!(rows.len(), expected.len(), "{rows:?}");
    assert!(expected.iter().all(|row| rows.contains(row)), "{rows:?}");

    let address = town.cluster.observed(0);
    let (_, metrics) = http(address, "/metrics").await;
    for line in [
        r#"throng_core_rate_limit_admitted_total{app="app",kind="message"} 4"#,
        r#"throng_core_rate_limit_refused_total{app="app",kind="message",scope="user"} 1"#,
        r#"throng_core_rate_limit_excess_total{app="app",kind="message",scope="channel"} 2"#,
    ] {
        assert!(metrics.lines().any(|found| found == line), "{line} in {metrics}");
    }
    // The channel, the user and two probes.
    assert_eq!(metric(address, "throng_core_rate_limit_buckets").await, 4);
}

async fn each_scope_limits_messages(town: Town<'_>) {
    let targets = [
        Target::User(town.bob.number),
        town.channel(),
        town.group(),
        Target::Operator(Scope::App),
    ];
    for target in targets {
        let refused = Some((target.scope(), Kind::Message));
        town.set(target.clone(), Kind::Message, burst(2)).await;
        for expected in [None, None, refused] {
            assert_eq!(town.limit(town.message(&town.bob)).await, expected);
        }
        let of_others = refused.filter(|(scope, _)| *scope != Scope::User);
        assert_eq!(town.limit(town.message(&town.eve)).await, of_others);
        assert_eq!(town.limit(town.message_of_app()).await, of_others);
        town.remove(target).await;
        assert_eq!(town.limit(town.message(&town.bob)).await, None);
    }
    town.set(Target::Each(Scope::User), Kind::Message, burst(1)).await;
    for _ in 0..2 {
        assert_eq!(
            town.limit(town.message_of_app()).await,
            None,
            "the app is no user"
        );
    }
    town.remove(Target::Each(Scope::User)).await;
}

async fn slow_mode_spares_retries_and_managers(town: Town<'_>) {
    let six_hours = Limit::slow_mode(SLOW_MODE_SECONDS_MAX);
    town.set(town.channel(), Kind::SlowMode, six_hours).await;
    // All but one of these find the first attempt in flight, or stored.
    let key = new_key();
    let first = append(&town.hall, &town.bob.grant, key, "first");
    let acks = join_all((0..50).map(|_| town.edge.ask_leader(&first))).await;
    let is_new = |ack: &&Result<Reply, Refusal>| match ack {
        Ok(Reply::Appended {
            seq: Seq(1), repeat, ..
        }) => !repeat,
        other => panic!("{other:?}"),
    };
    assert_eq!(acks.iter().filter(is_new).count(), 1);

    let Err(Refusal::RateLimited(limited)) = town.edge.ask_leader(&town.message(&town.bob)).await else {
        panic!("slow mode admits a second message");
    };
    assert_eq!(limited.kind, Kind::SlowMode);
    assert!((5 * 3_600_000..=6 * 3_600_000).contains(&limited.wait_ms));
    let before = log_length(&town);
    for _ in 0..20 {
        let ack = town.edge.append(&town.hall, &town.bob.grant, key, "first").await;
        assert_eq!(ack.map(|ack| (ack.seq, ack.repeat)), Ok((Seq(1), true)));
    }
    assert!(log_length(&town) < before + 20, "a retry costs no proposal");
    let conflict = town.edge.append(&town.hall, &town.bob.grant, key, "other").await;
    assert_eq!(conflict, Err(Code::IdempotencyConflict));

    assert_eq!(town.limit(town.message(&town.eve)).await, None);
    for _ in 0..2 {
        assert_eq!(town.limit(town.message(&town.ann)).await, None);
        assert_eq!(town.limit(town.message_of_app()).await, None);
    }
}

async fn a_failed_message_costs_only_its_sender(town: Town<'_>) {
    town.set(town.channel(), Kind::SlowMode, Limit::slow_mode(3_600))
        .await;
    town.set(town.channel(), Kind::Message, burst(1)).await;
    town.set(Target::User(town.eve.number), Kind::Message, burst(2))
        .await;
    let mut said = MessageOptions::default();
    said.quote.get_or_insert_default().position = Position {
        epoch: Epoch(1),
        seq: Seq(9),
    };
    let quoting = town.custom_message(&town.bob, |append| {
        append.qualities = StoredOptions::from(said).boxed()
    });

    let outsider = Town::create(town.cluster, "outsiders").await.bob;
    for (request, code) in [
        (quoting, Code::TargetUnknown),
        (town.message(&outsider), Code::Forbidden),
    ] {
        let before = log_length(&town);
        for _ in 0..20 {
            assert_eq!(town.edge.ask(&request).await, Err(code));
        }
        assert!(log_length(&town) < before + 20, "{code:?} costs no proposal");
    }

    let mute_until = |until_ms| {
        FenceRequest::Mute {
            user: user(&town.eve.name),
            number: town.eve.number,
            until_ms,
            by: None,
            note: Default::default(),
        }
        .for_group(&app(), &group(town.name))
    };
    let mute = mute_until(now_ms() + 3_600_000);
    while !matches!(town.admin.ask(&mute).await.unwrap(), Reply::Fenced { pending, .. } if pending.is_empty())
    {
    }
    for _ in 0..3 {
        let stale = town.edge.ask_leader(&town.message(&town.eve)).await;
        assert_eq!(stale, Err(Refusal::GrantStale));
    }
    let grant = town
        .edge
        .grant(town.name, &town.eve.name, town.eve.number)
        .await
        .unwrap();
    let muted = || append(&town.hall, &grant, new_key(), "hello");
    assert_eq!(town.edge.ask(&muted()).await, Err(Code::Muted));
    assert_eq!(town.limit(town.message(&town.bob)).await, None);
    // The channel's bucket is empty now, which a refused sender does not learn.
    let key = new_key();
    let last = |grant| append(&town.hall, grant, key, "hello");
    assert_eq!(town.edge.ask(&last(&grant)).await, Err(Code::Muted));
    assert_eq!(town.limit(muted()).await, Some((Scope::User, Kind::Message)));

    // The repeat under a fresh grant has paid for the user's bucket.
    town.admin.ask(&mute_until(0)).await.unwrap();
    let fresh = town
        .edge
        .grant(town.name, &town.eve.name, town.eve.number)
        .await
        .unwrap();
    town.remove(town.channel()).await;
    assert_eq!(town.limit(last(&fresh)).await, None);
}

async fn changes_are_limited_but_moderation_is_not(town: Town<'_>) {
    for from in [&town.bob, &town.bob, &town.ann] {
        assert_eq!(town.limit(town.message(from)).await, None);
    }
    town.set(town.group(), Kind::Change, burst(1)).await;
    let edit = || Change::Modify {
        body: Bytes::from_static(b"edited"),
        mentions: None,
    };
    let (first, refused) = (
        town.change_of(&town.bob, 1, edit()),
        Some((Scope::Group, Kind::Change)),
    );
    for (request, expected) in [
        (first.clone(), None),
        (first, None),
        (town.change_of(&town.bob, 1, edit()), refused),
        (town.change_of(&town.bob, 1, Change::Recall), refused),
        (town.change_of(&town.ann, 3, Change::Delete), refused),
        (town.change_of(&town.ann, 1, Change::Recall), None),
        (town.change_of(&town.ann, 2, Change::Delete), None),
        (town.message(&town.bob), None),
    ] {
        assert_eq!(town.limit(request.clone()).await, expected, "{request:?}");
    }
}

async fn mass_mentions_and_signals_have_their_own_limits(town: Town<'_>) {
    town.set(town.channel(), Kind::MassMention, burst(1)).await;
    town.set(town.channel(), Kind::Signal, burst(1)).await;
    town.set(town.group(), Kind::Signal, burst(2)).await;
    let (ann, hall) = (&town.ann, Some(&town.hall));
    let wide = Mentions {
        all: true,
        ..Mentions::default()
    };
    let edit = Change::Modify {
        body: Bytes::from_static(b"all"),
        mentions: Some(Box::new(wide)),
    };
    for (request, expected) in [
        (town.mass_mention(ann), None),
        (town.mass_mention(ann), Some((Scope::Channel, Kind::MassMention))),
        (town.message(ann), None),
        (
            town.change_of(ann, 2, edit),
            Some((Scope::Channel, Kind::MassMention)),
        ),
        (town.signal(ann, hall, false), None),
        (
            town.signal(ann, hall, false),
            Some((Scope::Channel, Kind::Signal)),
        ),
        (town.signal(ann, None, true), None),
        (town.signal(ann, None, false), None),
        (town.signal(ann, None, false), Some((Scope::Group, Kind::Signal))),
        (town.signal(ann, None, true), None),
    ] {
        assert_eq!(town.limit(request.clone()).await, expected, "{request:?}");
    }
}

async fn joins_are_limited_but_leaving_is_not(town: Town<'_>) {
    town.set(town.group(), Kind::Join, burst(2)).await;
    let mut users = Vec::new();
    for name in ["one", "two", "three", "four"] {
        users.push((user(name), town.edge.user(name).await));
    }
    let of_town = |request: GroupRequest| request.for_group(&app(), &group(town.name));
    let add = |count: usize| {
        let members = users[..count].to_vec();
        of_town(GroupRequest::JoinAll { members })
    };
    let (bob, refused) = (&town.bob, Some((Scope::Group, Kind::Join)));
    for (request, expected) in [
        // A batch above the burst leaves a debt.
        (add(3), None),
        (add(3), None),
        (add(4), refused),
        (join(town.name, &bob.name, bob.number), None),
        (of_town(GroupRequest::Leave { number: bob.number }), None),
        (join(town.name, &bob.name, bob.number), refused),
    ] {
        assert_eq!(town.limit(request.clone()).await, expected, "{request:?}");
    }
    let entries = || -> u64 {
        let shards = town.cluster.node(0).status().shards;
        shards.iter().map(|status| status.last_log).sum()
    };
    let before = entries();
    for _ in 0..200 {
        let leave = of_town(GroupRequest::Leave { number: bob.number });
        assert_eq!(town.limit(leave).await, None);
        let leave = GroupRequest::Leave { number: bob.number }.for_group(&app(), &group("nowhere"));
        assert_eq!(town.edge.ask(&leave).await, Err(Code::GroupUnknown));
    }
    assert!(entries() < before + 200, "a repeated leave costs no proposal");
}

async fn creations_count_as_joins(town: Town<'_>) {
    let bob = &town.bob;
    town.set(Target::User(bob.number), Kind::Join, burst(2)).await;
    let new_group = |name| {
        let (user, number) = (user(&bob.name), bob.number);
        GroupRequest::CreateGroup { user, number }.for_group(&app(), &group(name))
    };
    let new_channel = |name, by| {
        let (channel, private) = (channel(name), false);
        GroupRequest::CreateChannel { channel, by, private }.for_group(&app(), &group(town.name))
    };
    let refused = Some((Scope::User, Kind::Join));
    for (peer, request, expected) in [
        (&town.edge, new_group("first"), None),
        (&town.edge, new_channel("first", Some(bob.number)), None),
        (&town.edge, new_group("second"), refused),
        (&town.edge, new_channel("second", Some(bob.number)), refused),
        (&town.admin, new_group("second"), None),
        (&town.admin, new_channel("second", None), None),
    ] {
        assert_eq!(limit_of(peer.ask_leader(&request).await), expected, "{request:?}");
    }
    // A creation without effect is refunded to the group.
    town.set(town.group(), Kind::Join, burst(1)).await;
    let refused = Some((Scope::Group, Kind::Join));
    for (name, expected) in [
        ("hall", None),
        ("hall", None),
        ("third", None),
        ("fourth", refused),
    ] {
        let request = new_channel(name, Some(town.ann.number));
        assert_eq!(limit_of(town.edge.ask_leader(&request).await), expected, "{name}");
    }
}
