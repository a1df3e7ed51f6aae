//! The memory budget, as clients and an operator see it.

use std::sync::atomic::Ordering;

use bytes::Bytes;
use throng_gateway::Gateway;
use throng_protocol::code::Code;
use throng_protocol::ids::ClientMessageId;
use throng_protocol::message::{self, Message};
use throng_protocol::model::Change;

use crate::client::{Client, in_time};
use crate::frames;
use crate::metrics::metric;
use crate::stand_in::{Edge, at, channel, group};

const BUDGET: usize = 1 << 20;
const BODY: Bytes = Bytes::from_static(&[b'x'; 30_000]);
const MESSAGES: u64 = 20;

async fn small_edge() -> Edge {
    let mut edge = Edge::threaded().await;
    let mut settings = edge.config.settings();
    settings.memory_budget_bytes = Some(BUDGET);
    settings.pages.memory_bytes = 0;
    edge.core.short_pages.store(true, Ordering::SeqCst);
    edge.set_gateway(
        Gateway::start_with_settings(edge.config.clone(), settings)
            .await
            .unwrap(),
    );
    edge.ready().await;
    edge
}

async fn wait_for(edge: &Edge, name: &str, holds: impl Fn(usize) -> bool) {
    in_time(name, async {
        while !holds(metric(&edge.metrics().await, name) as usize) {}
    })
    .await;
}

#[tokio::test]
async fn rings_share_the_budget_and_evicted_entries_come_from_pages() {
    let edge = small_edge().await;
    let mut ann = Client::open(&edge, "ann").await;
    for channel in 1..=4 {
        ann.subscribe(channel, None).await;
        (1..=MESSAGES).for_each(|key| _ = edge.core.append(channel, key, BODY));
        ann.take(channel, 0, MESSAGES).await;
    }
    wait_for(&edge, "throng_gateway_ring_bytes", |bytes| bytes < BUDGET / 2).await;
    ann.subscribe(1, Some(0)).await;
    ann.take(1, 0, MESSAGES).await;
}

#[tokio::test]
async fn a_large_send_or_edit_counts_towards_the_budget_while_it_is_in_progress() {
    let send = message::Send {
        body: BODY,
        ..frames::send(1, 1, 1)
    };
    let edit = message::Change {
        request: 1,
        group: group(),
        channel: channel(1),
        client_message_id: ClientMessageId(1),
        first_attempt_ms: 1,
        target: at(1),
        change: Change::Modify {
            body: BODY,
            mentions: None,
        },
    };
    for request in [Message::from(send), edit.into()] {
        let edge = Edge::start().await;
        let mut ann = Client::open(&edge, "ann").await;
        let mut held = edge.core.hold_grant.arm();
        ann.write_frame(request).await;
        held.reached().await;
        wait_for(&edge, "throng_gateway_memory_used_bytes", |bytes| {
            bytes > BODY.len()
        })
        .await;
        held.release();
        wait_for(&edge, "throng_gateway_memory_used_bytes", |bytes| {
            bytes < BODY.len()
        })
        .await;
    }
}

#[tokio::test]
async fn stalled_readers_that_fill_the_budget_are_disconnected_and_others_get_every_message() {
    let edge = small_edge().await;
    let (mut ann, mut stalled) = (Client::open(&edge, "ann").await, Vec::new());
    // Each will hold one page beyond its stream's flow control window.
    for number in 0..BUDGET / throng_fanout::footprint(1, BODY.len()) {
        stalled.push(Client::silent(&edge, &format!("stalled-{number}")).await);
    }
    (1..=MESSAGES).for_each(|key| _ = edge.core.append(1, key, BODY));
    for client in &mut stalled {
        client.subscribe(1, Some(0)).await;
    }
    let (endpoint, addr) = (edge.client_endpoint(), edge.addr);
    in_time("a refusal", async {
        while endpoint.connect(addr, "localhost").await.is_ok() {}
    })
    .await;
    assert!(metric(&edge.metrics().await, "throng_gateway_memory_used_bytes") as usize <= BUDGET);
    in_time("a counted refusal", async {
        while !edge
            .metrics()
            .await
            .contains(r#"shed_requests_total{queue="memory"}"#)
        {}
    })
    .await;
    ann.subscribe(1, Some(0)).await;
    let closes = stalled
        .iter()
        .map(|client| Box::pin(client.expect_closed(Code::Timeout.number())));
    futures_util::future::select_all(closes).await;
    stalled.iter().for_each(|client| client.link.close(0, ""));
    ann.take(1, 0, MESSAGES).await;
    wait_for(&edge, "throng_gateway_memory_used_bytes", |bytes| bytes == 0).await;
    in_time("an admission", async {
        while endpoint.connect(addr, "localhost").await.is_err() {}
    })
    .await;
}
