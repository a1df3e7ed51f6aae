//! Load shedding: expired requests, and a shard's commit queue.

use bytes::Bytes;
use futures_util::future::join_all;
use throng_protocol::cluster::{
    ChannelInfo, Grant, MessageOptions, Refusal, ReplyResult, Request, WORK_LANE, decode_reply,
};
use throng_protocol::code::Code;
use throng_protocol::limits::BODY_BYTES_MAX;
use throng_protocol::model::StoredOptions;
use throng_transport::{RpcClient, work};
use tokio::time::{Duration, Instant};

use crate::slow_motion::{self, slowed};
use crate::support::{TestCluster, append, edit_append, metric, until_async};

/// The number of maximum-size messages in the flood. They total about twice the 4 MiB that a shard commits at once, so about half wait.
const FLOOD: u64 = 70;

fn large(hall: &ChannelInfo, grant: &Grant, id: u64) -> Request {
    edit_append(append(hall, grant, id, ""), |append| {
        append.body = Bytes::from(vec![7; BODY_BYTES_MAX]);
    })
}

fn low(hall: &ChannelInfo, grant: &Grant, id: u64) -> Request {
    edit_append(append(hall, grant, id, "like"), |append| {
        let said = MessageOptions {
            low: true,
            ..MessageOptions::default()
        };
        append.qualities = StoredOptions::from(said).boxed();
    })
}

#[tokio::test]
async fn an_expired_request_is_refused_without_being_executed() {
    let cluster = TestCluster::start().await;
    let edge = cluster.edge();
    let (_, hall, grant) = edge.town().await;
    edge.append(&hall, &grant, 1, "first").await.unwrap();
    let (writer, reader) = edge.lane(cluster.leader_of(hall.shard).await, WORK_LANE).await;
    let client = RpcClient::new(writer, reader);
    for (id, seconds, text) in [(2, 0, "expired"), (3, 60, "in time")] {
        let request = append(&hall, &grant, id, text).encode(client.version()).unwrap();
        let call = work::send(
            &client,
            request,
            None,
            Instant::now() + Duration::from_secs(seconds),
            None,
        )
        .await;
        let answer = decode_reply(&call.unwrap().response().await.unwrap(), client.version()).unwrap();
        assert_eq!(answer.is_err_and(|refusal| refusal.is_overloaded()), seconds == 0);
    }
    assert_eq!(edge.history(&hall).await, ["first", "in time"]);
}

/// Sends a request that must wait in a full queue for as long as an admitted one may.
async fn send_with_deadline(client: RpcClient, request: Request) -> Option<ReplyResult> {
    let (began, request) = (Instant::now(), request.encode(client.version()).unwrap());
    let call = work::send(&client, request, None, began + Duration::from_secs(60), None).await;
    let answer = call.unwrap().response().await.unwrap();
    assert!(
        began.elapsed() >= Duration::from_millis(750),
        "a deadline allows a longer wait"
    );
    decode_reply(&answer, client.version()).ok()
}

#[tokio::test]
async fn a_full_commit_queue_sheds_the_flooding_groups_low_priority_messages_first() {
    slow_motion::start();
    let mut cluster = TestCluster::start().await;
    let edge = cluster.edge();
    let (_, hall, grant) = edge.town().await;
    let bob = edge.create_group("village", "bob").await;
    let mut inn = edge.create_channel("village", "inn", bob).await;
    while inn.shard != hall.shard {
        inn = edge
            .create_channel("village", &format!("after-{}", inn.number), bob)
            .await;
    }
    let quiet = edge.grant("village", "bob", bob).await.unwrap();
    // Without overload, a low-priority message is accepted.
    edge.ask(&low(&hall, &grant, 1)).await.unwrap();

    // Without a quorum nothing commits, so the commit queue fills up.
    let leader = cluster.leader_of(hall.shard).await;
    for index in (0..3).filter(|index| *index != leader) {
        cluster.kill(index).await;
    }
    let observed = cluster.observed(leader);
    let proposals = || metric(observed, "throng_core_proposals_total");
    let before = proposals().await;
    let send = |requests: Vec<Request>| {
        let edge = edge.clone();
        tokio::spawn(
            async move { join_all(requests.iter().map(|request| edge.ask_node(leader, request))).await },
        )
    };
    let flood = (0..FLOOD).map(|n| large(&hall, &grant, 10 + n)).collect();
    let probes = vec![
        low(&hall, &grant, 2),
        append(&hall, &grant, 3, "help"),
        low(&inn, &quiet, 4),
        append(&inn, &quiet, 5, "hello"),
    ];
    let (writer, reader) = edge.lane(leader, WORK_LANE).await;
    let client = RpcClient::new(writer, reader);
    let admitted = append(&hall, &grant, 6, "admitted");
    let sending = async {
        let flood = send(flood);
        until_async("the flood waits", async || proposals().await >= before + FLOOD).await;
        let probes = send(probes);
        let admitted = tokio::spawn(send_with_deadline(client, admitted));
        until_async("the probes wait", async || {
            proposals().await >= before + FLOOD + 5
        })
        .await;
        (flood, probes, admitted)
    };
    // The flood and the probes must all arrive within 3 s, when the first proposal times out and makes room in the queue.
    let (flood, probes, admitted) = slowed(10, sending).await;
    let refusal = |answer| match answer {
        Some(Err(Refusal::Code { code, text })) => (code, text.contains("low-priority")),
        other => panic!("{other:?}"),
    };
    let refusals: Vec<_> = probes.await.unwrap().into_iter().map(refusal).collect();
    assert_eq!(refusals[0], (Code::Overloaded, true));
    assert!(!refusals[1].1, "a normal message joins its group's backlog");
    // The other group's messages are proposed, and fail only for lack of a quorum.
    assert_eq!(refusals[2..], [(Code::Unavailable, false); 2]);

    let flood = flood.await.unwrap().into_iter().map(refusal);
    let shed = flood
        .chain(refusals)
        .chain([refusal(admitted.await.unwrap())])
        .filter(|(code, _)| *code == Code::Overloaded);
    let shed = shed.count() as u64;
    assert!(shed > 2, "the backlog is refused after its wait");
    let series = r#"throng_core_shed_requests_total{queue="commit"}"#;
    assert_eq!(metric(observed, series).await, shed);
    let recent = cluster.node(leader).status().recently_shed;
    let commits = recent.iter().find(|shed| shed.queue == "commit").unwrap();
    assert_eq!(commits.target, format!("shard {}", hall.shard));
    assert_eq!(commits.app, crate::support::app().as_str());
}
