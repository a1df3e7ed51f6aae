//! The edge's budget of list requests, as a client and an operator see it.

use std::time::Duration;

use throng_protocol::code::Code;
use throng_protocol::message::Message;

use crate::client::{Client, WAIT_MAX};
use crate::frames;
use crate::metrics::metric;
use crate::stand_in::Edge;

async fn request_list(client: &mut Client) -> Message {
    let read = frames::read_list(client.next_request());
    client.ask(read).await
}

#[tokio::test]
async fn a_list_request_above_the_budget_is_refused_with_a_time_to_retry() {
    let edge = Edge::start().await;
    let mut settings = edge.config.settings();
    let mut reload = |per_second| {
        settings.list_requests_per_second = per_second;
        let gateway = edge.gateway();
        gateway.reload(&settings, edge.config.cores.clone(), Vec::new())
    };
    let invalid = reload(0).unwrap_err().to_string();
    assert!(
        invalid.contains("list_requests_per_second must be 1 or more"),
        "{invalid}"
    );
    reload(1).unwrap();

    let mut ann = Client::open(&edge, "ann").await;
    assert!(matches!(request_list(&mut ann).await, Message::List(_)));
    // A request is admitted if this task was stalled until the next turn.
    let mut admitted = 1.0;
    let error = loop {
        match request_list(&mut ann).await {
            Message::Error(error) => break error,
            _ => admitted += 1.0,
        }
        assert!(admitted < 5.0, "the budget refuses nothing");
    };
    assert_eq!((error.known_code(), error.limit), (Some(Code::RateLimited), None));
    assert!((1..=1_000).contains(&error.retry_after_ms), "{error:?}");
    tokio::time::sleep(Duration::from_millis(error.retry_after_ms.into())).await;
    assert!(matches!(request_list(&mut ann).await, Message::List(_)));

    let metrics = edge.metrics().await;
    for (name, count) in [
        (
            r#"throng_gateway_list_reads_total{cause="connect",scope="list"}"#,
            1.0,
        ),
        (
            r#"throng_gateway_list_reads_total{cause="client",scope="list"}"#,
            admitted,
        ),
        ("throng_gateway_list_reads_refused_total", 1.0),
    ] {
        assert_eq!(metric(&metrics, name), count, "{name}");
    }
}

#[tokio::test]
async fn an_edge_without_live_lists_still_advances_its_update_cursor() {
    let edge = Edge::start().await;
    let mut since = edge.core.polled_since.subscribe();
    let advanced = tokio::time::timeout(WAIT_MAX, since.wait_for(|since| *since > 0));
    assert!(advanced.await.is_ok());
}
