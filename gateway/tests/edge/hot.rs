//! Hot channels: coalescing, notices and notify-then-pull, and faults inside a skipped range.

use bytes::Bytes;
use futures_util::future::join_all;
use throng_protocol::cluster::{FeedEvent, FenceTable};
use throng_protocol::ids::{ChannelNumber, Epoch, Position, Seq};
use throng_protocol::message::{Deliver, Message, SkipReason, Skipped, SubscribeOptions};
use throng_protocol::session::STREAM_LIVE;
use throng_transport::FrameReader;
use tokio::time::{Duration, advance, sleep};

use crate::client::{Client, in_time};
use crate::frames::expect_frame;
use crate::metrics::metric;
use crate::stand_in::{EPOCH, Edge, group};

const CHANNEL: u64 = 1;

pub const SKIPPING: SubscribeOptions = SubscribeOptions {
    allow_skip: true,
    audience: false,
};

/// A client that allows skipping, and reads its live lane only when the test does.
pub struct Screen {
    client: Client,
    lane: Option<FrameReader>,
}

impl Screen {
    pub async fn open(edge: &Edge, user: &str) -> Self {
        let mut client = Client::silent(edge, user).await;
        client
            .subscribe_with(CHANNEL, Position::default(), SKIPPING)
            .await;
        Self { client, lane: None }
    }

    pub async fn next(&mut self) -> Message {
        if self.lane.is_none() {
            let mut half = in_time("a lane", self.client.link.accept_uni()).await.unwrap();
            assert_eq!(half.read_chunk(1).await.unwrap().unwrap()[0], STREAM_LIVE);
            self.lane = Some(FrameReader::new(half));
        }
        let frame = in_time("a frame", self.lane.as_mut().unwrap().next()).await;
        Message::decode(&frame.unwrap().unwrap()).unwrap().unwrap()
    }

    async fn delivery(&mut self) -> Deliver {
        expect_frame!(Deliver, self.next().await)
    }

    /// Reads the entries in (`position`, `last`] and returns the skips among them. The frames must tile that range.
    pub async fn read(&mut self, mut position: u64, last: u64) -> Vec<Skipped> {
        let mut skips = Vec::new();
        while position < last {
            let (prev, end) = match self.next().await {
                Message::Deliver(deliver) => (deliver.prev, deliver.entries.last().unwrap().seq),
                Message::Skipped(skipped) => {
                    skips.push(skipped.clone());
                    (skipped.prev, skipped.seq)
                }
                other => panic!("unexpected {other:?}"),
            };
            assert_eq!(prev.0, position);
            position = end.0;
        }
        assert_eq!(position, last);
        skips
    }

    /// Reads one notice, which must cover (`position`, `last`].
    async fn notice(&mut self, position: u64, last: u64) -> Skipped {
        let [skipped] = <[Skipped; 1]>::try_from(self.read(position, last).await).unwrap();
        skipped
    }
}

pub fn burst(edge: &Edge, count: u64) {
    for key in 0..count {
        edge.core.append(CHANNEL, key, Bytes::from_static(b"x"));
    }
}

/// Makes the channel hot: the screens have had their first notice, up to entry 100.
pub async fn heat(edge: &Edge, screens: &mut [&mut Screen]) {
    burst(edge, 100);
    for screen in screens {
        let skipped = screen.notice(0, 100).await;
        assert_eq!(
            (skipped.seq, skipped.reason, skipped.messages),
            (Seq(75), SkipReason::Busy, 75)
        );
    }
}

#[tokio::test]
async fn a_screen_gets_notices_while_a_released_client_gets_every_entry() {
    let edge = Edge::start().await;
    let mut screen = Screen::open(&edge, "ann").await;
    let mut released = Client::open(&edge, "bob").await;
    released.subscribe(CHANNEL, None).await;
    heat(&edge, &mut [&mut screen]).await;
    edge.core.recall(CHANNEL, 90);
    burst(&edge, 99);
    // No entry follows, so only the timer can release this notice.
    let skipped = screen.notice(100, 200).await;
    assert_eq!((skipped.changed, skipped.revalidate), (vec![Seq(90)], false));
    released.take(CHANNEL, 0, 200).await;
    let metrics = edge.metrics().await;
    let labels = r#"{app="app",group="GROUP",channel="1",mode="notice"}"#.replace("GROUP", group().as_str());
    for (name, value) in [
        (r#"deliveries_by_mode_total{mode="notice"}"#, 2.0),
        (r#"skips_total{reason="busy"}"#, 2.0),
        ("skipped_entries_total", 150.0),
        ("overloaded", 0.0),
        (&format!("busy_channel_subscribers{labels}"), 2.0),
    ] {
        assert_eq!(
            metric(&metrics, &format!("throng_gateway_{name}")),
            value,
            "{name}"
        );
    }
}

#[tokio::test]
async fn a_large_audience_gets_every_entry_in_batches() {
    let edge = Edge::start().await;
    let subscriber = async |number| {
        let mut client = Client::open(&edge, &format!("user-{number}")).await;
        client.subscribe(CHANNEL, None).await;
        client
    };
    let mut clients = Vec::new();
    for first in (0..104).step_by(8) {
        clients.extend(join_all((first..first + 8).map(&subscriber)).await);
    }
    for (prev, head) in [(0, 40), (40, 45)] {
        burst(&edge, head - prev);
        for client in &mut clients {
            assert_eq!(client.take(CHANNEL, prev, head).await, [STREAM_LIVE], "one frame");
        }
    }
    let coalesced = r#"throng_gateway_deliveries_by_mode_total{mode="coalesced"}"#;
    assert_eq!(metric(&edge.metrics().await, coalesced), 2.0 * 104.0);
}

#[tokio::test]
async fn a_kick_between_two_notices_delivers_every_entry_before_it() {
    let edge = Edge::start().await;
    let (mut ann, mut bob) = (Screen::open(&edge, "ann").await, Screen::open(&edge, "bob").await);
    heat(&edge, &mut [&mut ann, &mut bob]).await;
    burst(&edge, 60);
    edge.core.kick("bob");
    burst(&edge, 60);
    assert_eq!(bob.read(100, 160).await, []);
    assert!(matches!(bob.next().await, Message::Ended(ended) if ended.position.seq == Seq(160)));
    assert_eq!(ann.notice(100, 220).await.seq, Seq(195));
}

#[tokio::test]
async fn retention_in_a_skipped_range_asks_for_revalidation() {
    let edge = Edge::start().await;
    let mut screen = Screen::open(&edge, "ann").await;
    heat(&edge, &mut [&mut screen]).await;
    burst(&edge, 100);
    edge.core.keep_from(CHANNEL, 150);
    let skipped = screen.notice(100, 200).await;
    assert_eq!((skipped.seq, skipped.revalidate), (Seq(175), true));
}

#[tokio::test]
async fn a_new_epoch_between_two_notices_starts_over() {
    let edge = Edge::start().await;
    let mut screen = Screen::open(&edge, "ann").await;
    let mut released = Client::open(&edge, "bob").await;
    released.subscribe(CHANNEL, None).await;
    heat(&edge, &mut [&mut screen]).await;
    burst(&edge, 100);
    released.take(CHANNEL, 0, 200).await;
    let (channel, epoch) = (ChannelNumber(CHANNEL), Epoch(EPOCH.0 + 1));
    edge.core.inject(FeedEvent::Reset {
        channel,
        epoch,
        head: Seq(3),
        fences: FenceTable::default(),
    });
    edge.core.inject(FeedEvent::Batch {
        channel,
        epoch,
        prev: Seq(3),
        entries: vec![edge.core.entry(CHANNEL, 4)],
        oldest: Seq(1),
    });
    let deliver = screen.delivery().await;
    assert_eq!(
        (deliver.epoch, deliver.prev, deliver.entries.len()),
        (epoch, Seq(3), 1)
    );
}

#[tokio::test]
async fn only_its_reader_learns_that_a_targeted_message_changed_in_a_skipped_range() {
    let edge = Edge::start().await;
    let (mut bob, mut cat) = (Screen::open(&edge, "bob").await, Screen::open(&edge, "cat").await);
    heat(&edge, &mut [&mut bob, &mut cat]).await;
    edge.core.append_for(CHANNEL, "bob");
    burst(&edge, 59);
    for screen in [&mut bob, &mut cat] {
        assert_eq!(screen.notice(100, 160).await.messages, 34);
    }
    edge.core.recall(CHANNEL, 101);
    burst(&edge, 59);
    let (of_bob, of_cat) = (bob.notice(160, 220).await, cat.notice(160, 220).await);
    assert_eq!(of_bob.changed, [Seq(101)]);
    assert_eq!((of_cat.changed, of_cat.revalidate), (Vec::new(), false));
}

#[tokio::test]
async fn a_screen_that_stops_reading_is_moved_to_the_head_without_pages() {
    let edge = Edge::start().await;
    let mut screen = Screen::open(&edge, "ann").await;
    let mut released = Client::open(&edge, "bob").await;
    released.subscribe(CHANNEL, None).await;
    // Far below the allowed rate, and more than the stream's window and the ring hold together.
    for key in 1..=16 {
        edge.core.append(CHANNEL, key, Bytes::from(vec![0; 100_000]));
        released.take(CHANNEL, key - 1, key).await;
    }
    let skipped = screen.notice(0, 16).await;
    assert_eq!(
        (skipped.seq, skipped.reason, skipped.revalidate),
        (Seq(16), SkipReason::Slow, true)
    );
    burst(&edge, 1);
    assert_eq!(screen.read(16, 17).await, []);
    let metrics = edge.metrics().await;
    assert_eq!(
        metric(&metrics, r#"throng_gateway_skips_total{reason="slow"}"#),
        1.0
    );
    assert_eq!(metric(&metrics, "throng_gateway_catch_up_pages_total"), 0.0);
}

#[tokio::test]
async fn a_late_round_halves_the_allowed_rate_until_the_edge_has_caught_up() {
    let edge = Edge::start().await;
    let others = CHANNEL + 1..=CHANNEL + 100;
    let mut bot = Client::open(&edge, "bot").await;
    for other in others.clone() {
        bot.subscribe(other, None).await;
    }
    let mut screen = Screen::open(&edge, "ann").await;

    // The worker serves one round per turn of the scheduler, so most are still queued when the first delivery arrives.
    for other in others.clone() {
        edge.core.append(other, 1, Bytes::from_static(b"x"));
    }
    bot.delivery().await;
    advance(Duration::from_secs(1)).await;
    for _ in others.skip(1) {
        bot.delivery().await;
    }

    // Between the halved rate of 25 entries per second, of which a notice carries 12, and the allowed rate of 50.
    burst(&edge, 40);
    let skipped = screen.notice(0, 40).await;
    assert_eq!((skipped.seq, skipped.reason), (Seq(28), SkipReason::Overload));

    // The overload and the window of the rate both last a second.
    sleep(Duration::from_millis(1_100)).await;
    burst(&edge, 40);
    assert_eq!(screen.read(40, 80).await, []);
}
