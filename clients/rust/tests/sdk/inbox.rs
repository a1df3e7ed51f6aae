//! The inbox loop under cancellations, outages and failovers. The clock is paused.

use throng_client::{Inbox, InboxEvent, InboxStart};
use throng_protocol::message::InboxNews;
use tokio::time::timeout;

use super::failover::client_of;
use super::net::{Net, TestEdge};
use super::*;

/// Several request deadlines.
const OUTAGE: Duration = Duration::from_secs(600);

/// A client on the nearer of two edges, and its inbox after the first cursor.
async fn start() -> (Arc<World>, Arc<TestEdge>, Client, Inbox) {
    let world = World::new();
    world.has_capabilities.store(true, Ordering::SeqCst);
    let net = Net::new(&world);
    let ((near, edge), (far, _)) = (net.edge("near", 20), net.edge("far", 200));
    let client = Client::connect(client_of(&net, &[&near, &far], 7)).await.unwrap();
    let mut inbox = client.inbox(InboxStart::Now).await.unwrap();
    assert!(until_cursor(&mut inbox).await.is_empty());
    (world, edge, client, inbox)
}

/// Appends entries, and sends a hint from the nearer edge.
fn publish(world: &World, count: usize) {
    let (group, channel) = names();
    world.append(&group, &channel, count, 10);
    let version = world.log(&group, &channel).len() as u64;
    let hint = InboxNews {
        after: version,
        version,
        ..InboxNews::default()
    };
    world.broadcast("near", hint);
}

/// The entries before the next cursor. Every wait is cancelled before a response can arrive.
async fn until_cursor(inbox: &mut Inbox) -> Vec<u64> {
    let mut seqs = Vec::new();
    let read = async {
        loop {
            match timeout(Duration::from_millis(15), inbox.next()).await {
                Ok(Ok(InboxEvent::Entry { entry, .. })) => seqs.push(entry.seq.0),
                Ok(Ok(InboxEvent::Cursor(_))) => break,
                Ok(other) => panic!("{other:?}"),
                Err(_) => {}
            }
        }
    };
    timeout(OUTAGE, read).await.expect("a cursor");
    seqs
}

#[tokio::test(start_paused = true)]
async fn cancelled_waits_lose_no_entry_and_repeat_no_request() {
    let (world, _, _client, mut inbox) = start().await;
    publish(&world, 25);
    assert_eq!(until_cursor(&mut inbox).await, Vec::from_iter(1..=25));
    assert!(timeout(OUTAGE, inbox.next()).await.is_err());
    assert_eq!(*world.inbox_reads.borrow(), [true, true]);
}

#[tokio::test(start_paused = true)]
async fn the_loop_outlasts_outages_rate_limits_and_its_edge() {
    let (world, edge, _client, mut inbox) = start().await;
    for (code, seq) in [(Code::Unavailable, 1), (Code::RateLimited, 2)] {
        *world.refuses_inbox.lock().unwrap() = Some(code);
        publish(&world, 1);
        assert!(timeout(OUTAGE, inbox.next()).await.is_err());
        *world.refuses_inbox.lock().unwrap() = None;
        assert_eq!(until_cursor(&mut inbox).await, [seq]);
    }
    edge.kill();
    publish(&world, 2);
    assert_eq!(until_cursor(&mut inbox).await, [3, 4]);
}

#[tokio::test(start_paused = true)]
async fn an_invalid_cursor_or_a_closed_client_ends_the_loop() {
    let (world, _, client, mut inbox) = start().await;
    *world.refuses_inbox.lock().unwrap() = Some(Code::InvalidField);
    client.drop_connection().await;
    assert_eq!(inbox.next().await.unwrap_err().code_name(), "invalid_field");

    let (_, _, client, mut inbox) = start().await;
    let (waiting, ()) = tokio::join!(inbox.next(), client.close());
    assert_eq!(waiting.unwrap_err().code_name(), "closed");
}

#[tokio::test(start_paused = true)]
async fn entries_are_gone_after_a_refused_sync_but_not_after_a_close() {
    let (world, _, client, mut inbox) = start().await;
    publish(&world, 2);
    world.kick();
    assert!(matches!(inbox.next().await, Ok(InboxEvent::Gone { to, .. }) if to.seq == Seq(2)));

    let mut inbox = client
        .inbox(InboxStart::After("00".parse().unwrap()))
        .await
        .unwrap();
    client.background().await;
    assert!(timeout(Duration::from_secs(1), inbox.next()).await.is_err());
    client.close().await;
    assert_eq!(inbox.next().await.unwrap_err().code_name(), "closed");
}

#[tokio::test(start_paused = true)]
async fn inboxes_are_independent_and_the_last_one_stops_the_updates() {
    let (world, _, client, mut first) = start().await;
    let mut second = client.inbox(InboxStart::Now).await.unwrap();
    publish(&world, 1);
    assert_eq!(until_cursor(&mut first).await, [1]);
    drop(first);
    assert!(until_cursor(&mut second).await.is_empty());
    assert_eq!(until_cursor(&mut second).await, [1]);
    drop(second);
    let _third = client.inbox(InboxStart::Now).await.unwrap();
    assert_eq!(*world.inbox_reads.borrow(), [true, true, true, true, false, true]);
}
