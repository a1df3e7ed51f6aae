//! The requests that live lists send. The clock is paused.

use futures_util::FutureExt;
use throng_client::{Epoch, ReadUpTo};
use throng_protocol::message::{ListChanged, ListRead, Message, ThreadsChanged, UserThread};
use tokio::time::{Instant, sleep, timeout};

use super::failover::simulated;
use super::*;

/// Sends a frame and lets it arrive.
async fn deliver(world: &World, frame: impl Into<Message>) {
    world.broadcast("edge-1", frame.into());
    sleep(Duration::from_secs(1)).await;
}

/// The number of rows that each request since the last call has named; 0 for a general one.
fn requests(world: &World) -> Vec<usize> {
    let requests = std::mem::take(&mut *world.list_requests.lock().unwrap());
    assert!(requests.iter().all(|read| read.personal == read.only.is_empty()));
    requests.iter().map(|read| read.only.len()).collect()
}

#[tokio::test(start_paused = true)]
async fn each_list_requests_only_its_changed_rows_also_after_a_cancellation() {
    let (world, (group, channel)) = (World::new(), names());
    world.append(&group, &channel, 3, 10);
    let client = Client::connect(simulated(&world)).await.unwrap();
    let mut first = client.channel_list().unwrap();
    first.changed().await.unwrap();
    let mut second = first.clone();
    assert_eq!(requests(&world), [0]);

    world.append(&group, &channel, 1, 10);
    for _ in 0..3 {
        let channels = vec![names()];
        deliver(&world, ListChanged { channels }).await;
    }
    first.changed().await.unwrap();
    assert_eq!(requests(&world), [1], "three notifications, one request");
    assert_eq!(second.changed().now_or_never(), None);
    second.changed().await.unwrap();
    assert!(requests(&world).iter().all(|rows| *rows == 1));

    let (epoch, seq) = (Epoch(1), Seq(4));
    let read = ReadUpTo {
        position: Position { epoch, seq },
        generation: 0,
    };
    deliver(
        &world,
        ListRead {
            group,
            channel,
            read,
            stored: true,
        },
    )
    .await;
    for list in [&mut first, &mut second] {
        list.changed().await.unwrap();
        let row = list.rows()[0].row;
        assert_eq!((row.head, row.read), (seq, read));
    }
    assert_eq!(requests(&world), [0; 0], "reading needs no request");
}

#[tokio::test(start_paused = true)]
async fn a_live_list_waits_out_the_budget_even_beyond_the_request_deadline() {
    let (world, (group, channel)) = (World::new(), names());
    world.append(&group, &channel, 3, 10);
    let mut config = simulated(&world);
    config.request_deadline = Duration::from_secs(2);
    let client = Client::connect(config).await.unwrap();
    world.lists_limited_ms.store(8_000, Ordering::SeqCst);
    let (mut list, began) = (client.channel_list().unwrap(), Instant::now());
    {
        let mut changed = std::pin::pin!(list.changed());
        assert!(timeout(Duration::from_secs(1), &mut changed).await.is_err());
        world.lists_limited_ms.store(0, Ordering::SeqCst);
        changed.await.unwrap();
    }
    assert!(began.elapsed() >= Duration::from_secs(8));
    assert_eq!((requests(&world), list.rows().len()), (vec![0, 0], 1));
}

#[tokio::test(start_paused = true)]
async fn a_live_list_shows_each_page_of_capped_groups() {
    let (world, (group, channel)) = (World::new(), names());
    world.append(&group, &channel, 3, 10);
    let client = Client::connect(simulated(&world)).await.unwrap();
    let (mut list, limit) = (client.channel_list().unwrap(), Duration::from_secs(1));
    for more in [true, true, false] {
        world.pages_lists.store(more, Ordering::SeqCst);
        timeout(limit, list.changed()).await.unwrap().unwrap();
        assert_eq!((list.rows().len(), requests(&world)), (1, vec![0]));
    }
    assert!(timeout(limit, list.changed()).await.is_err());
}

fn thread(group: &str, last_reply: u64, unread: u32) -> UserThread {
    let (epoch, seq) = (Epoch(1), Seq(1));
    UserThread {
        group: GroupId::new(group).unwrap(),
        channel: names().1,
        root: Position { epoch, seq },
        following: true,
        last_reply: Seq(last_reply),
        last_reply_ms: last_reply,
        first_unread: Seq(0),
        unread,
        mentions: 0,
        badge: unread,
    }
}

#[tokio::test(start_paused = true)]
async fn a_thread_list_reads_the_changed_channels_once_and_everything_after_a_reconnect() {
    let world = World::new();
    world.has_capabilities.store(true, Ordering::SeqCst);
    let set = |threads: &[UserThread]| *world.threads.lock().unwrap() = threads.to_vec();
    let reads = || std::mem::take(&mut *world.thread_reads.lock().unwrap());
    set(&[thread("a", 2, 1), thread("group", 3, 2)]);
    let client = Client::connect(simulated(&world)).await.unwrap();
    let (mut list, mut channels) = (client.thread_list(), client.channel_list().unwrap());
    list.changed().await.unwrap();
    channels.changed().await.unwrap();
    assert_eq!(
        (list.threads()[0].last_reply, list.badge(), reads()),
        (Seq(3), 3, vec![0, 0])
    );

    set(&[thread("a", 2, 1)]);
    for _ in 0..3 {
        let channels = vec![names()];
        deliver(&world, ThreadsChanged { channels }).await;
    }
    list.changed().await.unwrap();
    assert_eq!((list.unread(), reads()), (1, vec![1]));
    assert_eq!(channels.changed().now_or_never(), None);

    deliver(&world, ThreadsChanged::default()).await;
    assert!(timeout(Duration::from_secs(5), list.changed()).await.is_err());
    assert_eq!(reads(), [0], "the same threads are no change");

    set(&[thread("a", 4, 7)]);
    client.drop_connection().await;
    assert_eq!(list.changed().now_or_never(), None);
    list.changed().await.unwrap();
    assert_eq!(list.unread(), 7);

    world.has_capabilities.store(false, Ordering::SeqCst);
    client.drop_connection().await;
    assert_eq!(list.changed().await.unwrap_err().code, Some(Code::NotSupported));
}
