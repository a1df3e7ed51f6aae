//! Open-loop peaks against models of receivers, in virtual time.

use futures_util::future::{BoxFuture, join, join_all};
use prometheus_client::encoding::text::encode;
use prometheus_client::registry::Registry;
use throng_protocol::cluster::moderation::Content;
use throng_protocol::ids::{AppId, ChannelId, GroupId, UserId};
use throng_protocol::model::Mentions;
use throng_transport::RetryPacer;
use tokio::sync::Semaphore;
use tokio::time::sleep;

use super::*;

const TIMEOUT: Duration = Duration::from_secs(1);

/// It rejects every message, so an allowed one is unreviewed. It hangs for the groups `hung-N`, and for the sender `eve`.
#[derive(Debug)]
struct Receiver {
    workers: Arc<Semaphore>,
    service: Duration,
    /// The calls that it holds at once, and the failure of a further one.
    room: Arc<Semaphore>,
    overflow: FailureKind,
}

impl HookClient for Receiver {
    fn call<'a>(&'a self, _: &'a Hook, review: &'a Review) -> BoxFuture<'a, Result<Verdict, HookFailure>> {
        Box::pin(async move {
            let hangs = review.scope().as_str().starts_with("hung") || review.sender.as_str() == "eve";
            let place = match Arc::clone(&self.room).try_acquire_owned() {
                Ok(place) if !hangs => place,
                Err(_) if self.overflow != FailureKind::Timeout => {
                    return Err(self.overflow.with_text("full"));
                }
                _ => return std::future::pending().await,
            };
            let workers = Arc::clone(&self.workers);
            let service = self.service;
            // It also works on abandoned calls.
            let work = tokio::spawn(async move {
                let _held = (place, workers.acquire().await);
                sleep(service).await;
            });
            work.await.unwrap();
            Ok(Verdict::Reject(String::new()))
        })
    }
}

/// Core nodes with one receiver.
struct Nodes(Vec<(Arc<Hooks>, Arc<LoadedHook>, Counters)>);

impl Nodes {
    fn new(count: usize, workers: u32, service_ms: u32, (room, overflow): (usize, FailureKind)) -> Self {
        let receiver: Arc<dyn HookClient> = Arc::new(Receiver {
            workers: Arc::new(Semaphore::new(workers as usize)),
            service: Duration::from_millis(service_ms.into()),
            room: Arc::new(Semaphore::new(room)),
            overflow,
        });
        let node = |number: usize| {
            let hooks = Arc::new(Hooks::default());
            hooks.client.set(Arc::clone(&receiver)).unwrap();
            let hook = LoadedHook::new(Hook {
                name: "review".to_owned(),
                url: String::new(),
                secret: String::new(),
                timeout_ms: TIMEOUT.as_millis() as u32,
                fails_open: true,
                reviews_names: false,
            });
            hook.window.lock().retries = RetryPacer::seeded((number as u64) << 32);
            (hooks, Arc::new(hook), Counters::default())
        };
        Self((0..count).map(node).collect())
    }

    fn report_failure(&self) -> bool {
        let (mut registry, mut text) = (Registry::default(), String::new());
        self.0[0].2.moderation.register(&mut registry);
        encode(&mut text, &registry).unwrap();
        text.contains("hook_failing{app=\"app\"} 1")
    }

    /// Retries a message until it has a verdict.
    async fn send(&self, number: u32, group: &str, sender: &str) -> Verdict {
        let (hooks, hook, counters) = &self.0[number as usize % self.0.len()];
        let id = group
            .bytes()
            .fold(u128::from(number), |id, byte| (id << 8) | u128::from(byte));
        loop {
            let review = Review {
                id,
                at_ms: 0,
                kind: ReviewKind::Send,
                app: AppId::new("app").unwrap(),
                group: GroupId::new(group).ok(),
                channel: ChannelId::new("hall").ok(),
                sender: UserId::new(sender).unwrap(),
                roles: Vec::new(),
                content_type: String::new(),
                targets: Vec::new(),
                thread: None,
                mentions: Mentions::default(),
                content: Content::default(),
                file_urls: Vec::new(),
            };
            let deadline = Instant::now() + TIMEOUT / 2;
            let wait_ms = match hooks
                .review(hook, review, GroupLimits::default(), counters, deadline)
                .await
            {
                Ok(verdict) => return verdict,
                Err(Refusal::Overloaded {
                    retry_after_ms: wait_ms @ 1..,
                    ..
                }) => wait_ms,
                Err(Refusal::Code {
                    code: Code::UnderReview,
                    ..
                }) => 100,
                Err(other) => panic!("{other:?}"),
            };
            sleep(Duration::from_millis(wait_ms.into())).await;
        }
    }

    /// Offers messages for 10 s. Returns the share of unreviewed ones, and the longest wait.
    async fn offer(&self, rate: u32, name: &str, groups: u32) -> (f64, Duration) {
        let sends = (0..10 * rate).map(|number| async move {
            sleep(Duration::from_secs(number.into()) / rate).await;
            let began = Instant::now();
            (
                self.send(
                    number,
                    &format!("{name}-{}", number % groups),
                    &format!("user-{number}"),
                )
                .await,
                began.elapsed(),
            )
        });
        let results = timeout(Duration::from_secs(300), join_all(sends)).await.unwrap();
        let unreviewed = results.iter().filter(|(verdict, _)| *verdict == Verdict::Allow);
        let longest = results.iter().map(|(_, wait)| *wait).max().unwrap();
        (unreviewed.count() as f64 / results.len() as f64, longest)
    }
}

const QUEUES: (usize, FailureKind) = (10_000, FailureKind::Timeout);

#[tokio::test(start_paused = true)]
async fn five_times_a_hooks_capacity_is_reviewed_at_nearly_that_capacity() {
    let mut misses = Vec::new();
    let cases = [
        (1, 1, 4, 100, QUEUES),
        (1, 200, 4, 100, QUEUES),
        (3, 1, 4, 100, QUEUES),
        (3, 10, 1, 100, QUEUES),
        (1, 1, 1, 500, QUEUES),
        (1, 1, 40, 800, QUEUES),
        (1, 1, 4, 100, (8, FailureKind::Busy)),
        (1, 1, 4, 100, (8, FailureKind::Timeout)),
        (1, 1, 4, 100, (8, FailureKind::Unreachable)),
    ];
    let count = throng_tools::cases(cases.len() as u32) as usize;
    for case @ (nodes, groups, workers, service_ms, room) in cases.into_iter().take(count) {
        let (nodes, began) = (Nodes::new(nodes, workers, service_ms, room), Instant::now());
        let (unreviewed, _) = nodes
            .offer(5 * workers * 1_000 / service_ms, "town", groups)
            .await;
        let goodput = (1.0 - unreviewed) * 50.0 / began.elapsed().as_secs_f64();
        println!("{case:?}: {unreviewed:.3} unreviewed, goodput {goodput:.2}");
        misses.extend((unreviewed > 0.05 || goodput < 0.8).then_some(case));
    }
    assert_eq!(misses, []);
}

#[tokio::test(start_paused = true)]
async fn a_hung_or_dead_hook_triggers_on_failure_under_any_load() {
    for failure in [
        FailureKind::Timeout,
        FailureKind::Unreachable,
        FailureKind::Busy,
        FailureKind::Throttled,
    ] {
        for (rate, groups, timeouts) in [(1, 1, 1), (200, 1, 8), (200, 200, 8)] {
            let nodes = Nodes::new(1, 0, 0, (0, failure));
            let (unreviewed, longest) = nodes.offer(rate, "town", groups).await;
            assert!(nodes.report_failure(), "{failure:?} {rate} {groups}");
            assert!(
                unreviewed >= 1.0 && longest <= timeouts * TIMEOUT,
                "{failure:?} {rate} {groups}: {longest:?}"
            );
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_group_is_reviewed_in_time_beside_a_flooding_or_a_hanging_one() {
    for (other, expected, wait_max) in [("town", 0.0, TIMEOUT), ("hung", 1.0, TIMEOUT / 10)] {
        let nodes = Nodes::new(1, 4, 100, QUEUES);
        let (loud, quiet) = join(nodes.offer(200, other, 1), nodes.offer(5, "quiet", 1)).await;
        assert_eq!((loud.0, quiet.0), (expected, 0.0), "{other}");
        assert!(
            other == "hung" || !nodes.report_failure(),
            "an overrun hook does not fail"
        );
        assert!(quiet.1 <= wait_max, "{other}: {quiet:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn one_sender_cannot_fill_the_window_of_a_slow_hook() {
    let nodes = &Nodes::new(1, 100, 900, QUEUES);
    let flood = join_all((0..100).map(|number| nodes.send(number, "town", "bob")));
    let other = async {
        sleep(Duration::from_millis(10)).await;
        let started = Instant::now();
        nodes.send(100, "town", "ann").await;
        started.elapsed()
    };
    let (_, waited) = join(flood, other).await;
    assert!(waited <= TIMEOUT, "{waited:?}");
}

#[tokio::test(start_paused = true)]
async fn one_member_whose_calls_hang_does_not_stop_the_reviews_of_others() {
    let nodes = &Nodes::new(1, 4, 100, QUEUES);
    let flood = join_all((0..200).map(|number| async move {
        sleep(Duration::from_millis(50) * number).await;
        nodes.send(1_000 + number, "town-0", "eve").await
    }));
    let others = async {
        sleep(5 * TIMEOUT).await;
        assert_eq!(nodes.0[0].1.status().open_breakers, 0);
        nodes.offer(2, "town", 1).await
    };
    let (_, (unreviewed, longest)) = join(flood, others).await;
    assert!(
        unreviewed <= 0.0 && longest <= TIMEOUT,
        "{unreviewed} {longest:?}"
    );
}
