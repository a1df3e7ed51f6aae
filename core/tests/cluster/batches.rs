//! Batches: the messages of one request share a log entry, and each has its own reply.

use throng_protocol::cluster::{Mentions, MessageOptions, Reply, Request, WORK_LANE, decode_reply};
use throng_protocol::code::Code;
use throng_protocol::model::StoredOptions;
use throng_transport::{RpcClient, work};
use tokio::time::{Duration, Instant};

use crate::support::{TestCluster, append, code_of, edit_append, until, user};

/// Sends requests in one turn of the runtime. Returns the seq of each message and whether it is a repeat, or its refusal.
async fn send(client: &RpcClient, requests: &[Request]) -> Vec<Result<(u64, bool), Code>> {
    let sending = async {
        let mut calls = Vec::new();
        for request in requests {
            let (payload, batch) = (request.encode(client.version()).unwrap(), request.batch_shard());
            let deadline = Instant::now() + Duration::from_secs(60);
            let call = work::send(client, payload, batch.map(|shard| shard.0), deadline, None);
            calls.push(call.await.unwrap());
        }
        calls
    };
    let mut replies = Vec::new();
    for mut call in tokio::task::unconstrained(sending).await {
        let reply = decode_reply(&call.response().await.unwrap(), client.version()).unwrap();
        replies.push(reply.map_err(code_of).map(|reply| match reply {
            Reply::Appended { seq, repeat, .. } => (seq.0, repeat),
            other => panic!("{other:?}"),
        }));
    }
    replies
}

#[tokio::test]
async fn a_batch_takes_one_log_entry_and_each_message_has_its_own_verdict() {
    let cluster = TestCluster::start().await;
    let edge = cluster.edge();
    let (_, hall, grant) = edge.town().await;
    edge.append(&hall, &grant, 1, "first").await.unwrap();
    let leader = cluster.leader_of(hall.shard).await;
    let (writer, reader) = edge.lane(leader, WORK_LANE).await;
    let client = RpcClient::new(writer, reader);
    let mut forged = grant.clone();
    forged.seal[0] ^= 1;
    let mut requests = vec![
        append(&hall, &grant, 2, "second"),
        append(&hall, &forged, 3, "forged"),
        append(&hall, &grant, 1, "first"),
        append(&hall, &grant, 2, "conflict"),
    ];
    requests.extend((10..50).map(|id| append(&hall, &grant, id, "more")));
    let before = cluster.applied(leader, hall.shard);
    let replies = send(&client, &requests).await;
    let expected = [
        Ok((2, false)),
        Err(Code::Forbidden),
        Ok((1, true)),
        Err(Code::IdempotencyConflict),
    ];
    assert_eq!(replies[..4], expected);
    assert!(
        replies[4..]
            .iter()
            .copied()
            .eq((3..43).map(|seq| Ok((seq, false))))
    );
    // The shard's own commands may come in between.
    assert!(cluster.applied(leader, hall.shard) - before < 8);

    let mention = edit_append(append(&hall, &grant, 4, "mention"), |append| {
        let mentions = Mentions {
            users: vec![user("bob")],
            ..Mentions::default()
        };
        let options = MessageOptions {
            mentions,
            ..MessageOptions::default()
        };
        append.qualities = StoredOptions::from(options).boxed();
    });
    let mixed = [
        append(&hall, &grant, 5, "before"),
        mention,
        append(&hall, &grant, 6, "after"),
    ];
    assert!(send(&client, &mixed).await.iter().all(Result::is_ok));
    assert_eq!(edge.history(&hall).await.len(), 45);
}

#[tokio::test]
async fn the_log_of_batches_is_purged_long_before_it_has_that_many_entries() {
    purge_batches(200).await;
}

#[tokio::test]
async fn with_retention_for_lagging_replicas_a_replicated_burst_is_not_kept() {
    purge_batches(2_000).await;
}

/// Commits 40 entries of 60 messages, and waits until most of them are purged.
async fn purge_batches(log_keep: u64) {
    let cluster = TestCluster::start_with(|config| {
        (config.storage.snapshot_every, config.storage.log_keep) = (1_000, log_keep);
    })
    .await;
    let edge = cluster.edge();
    let (_, hall, grant) = edge.town().await;
    edge.append(&hall, &grant, 1, "first").await.unwrap();
    let leader = cluster.leader_of(hall.shard).await;
    let (writer, reader) = edge.lane(leader, WORK_LANE).await;
    let (client, body) = (RpcClient::new(writer, reader), "x".repeat(1_000));
    for round in 1..=40 {
        let requests = Vec::from_iter((0..60).map(|id| append(&hall, &grant, 100 * round + id, &body)));
        assert!(send(&client, &requests).await.iter().all(Result::is_ok));
    }
    let purged = |index| {
        let mut replicas = cluster.node(index).progress().into_iter();
        replicas
            .find(|replica| replica.shard == hall.shard)
            .unwrap()
            .purged
    };
    let applied = cluster.applied(leader, hall.shard);
    assert!(applied < 1_000);
    until("the log is purged", || purged(leader) + 25 > applied).await;
}
