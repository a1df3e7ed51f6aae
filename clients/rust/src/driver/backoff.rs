//! Reconnect backoff with full jitter, and the reasons that shorten it.
//!
//! A client cannot tell a broken network from an edge that sheds a reconnect storm. So it dials often only while the application waits for
//! a response or its first session, and briefly after an event that makes success likely: a network change or a drain.

use std::time::Duration;

use rand::RngExt;
use rand::rngs::StdRng;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, sleep_until, timeout_at};

/// The first ceiling of the backoff. It then equals the duration of the outage, which makes it grow exponentially, up to [`PLATEAU`].
const CEILING_MIN: Duration = Duration::from_millis(50);
/// The ceiling during a short outage, such as a restart, and whenever the client has a reason to hurry.
const PLATEAU: Duration = Duration::from_secs(2);
/// In a longer outage, the ceiling is its duration divided by this, up to [`CEILING_MAX`].
const OUTAGE_PER_CEILING: u32 = 8;
const CEILING_MAX: Duration = Duration::from_secs(30);
/// How long an event is a reason to hurry.
const FAST_RETRY_WINDOW: Duration = Duration::from_secs(5);
/// The initial interval for redialling silent edges, which costs about 8 KB/s. A client on another continent is then served within a
/// second and two round trips after an outage ends. If all edges are silent, `silence` soon takes over.
const REDIAL_MIN: Duration = Duration::from_millis(300);
/// The maximum redial interval: the longest that a user should wait once the network is back.
const REDIAL_MAX: Duration = Duration::from_secs(5);
/// The duration of an outage per doubling of the redial interval.
const REDIAL_DOUBLES_AFTER_S: u64 = 90;

#[derive(Debug)]
pub(super) struct Backoff {
    /// The start of the outage; `None` while a session is open.
    since: Option<Instant>,
    /// The end of the wait that an edge has asked for. Nothing shortens it.
    pub(super) not_before: Instant,
    /// The start of the last race.
    last_race_at: Option<Instant>,
    reasons: watch::Sender<WakeReasons>,
}

/// The reasons to hurry.
#[derive(Debug)]
struct WakeReasons {
    has_waiters: bool,
    event_at: Instant,
}

/// The schedule for redialling silent edges within a race.
#[derive(Debug)]
pub(super) struct Redials {
    interval: Duration,
    /// The interval without a reason to hurry; `None` in a long outage, where QUIC's retransmissions suffice.
    idle_interval: Option<Duration>,
    last: Instant,
    reasons: watch::Receiver<WakeReasons>,
}

impl Backoff {
    pub(super) fn new() -> Self {
        Self {
            since: None,
            not_before: Instant::now(),
            last_race_at: None,
            reasons: watch::Sender::new(WakeReasons {
                has_waiters: false,
                event_at: Instant::now(),
            }),
        }
    }

    pub(super) fn reset(&mut self) {
        self.since = None;
        self.last_race_at = None;
    }

    /// Notes an event that is a reason to hurry.
    pub(super) fn expedite(&self) {
        self.reasons
            .send_modify(|reasons| reasons.event_at = Instant::now());
    }

    /// Sets whether the application waits for a response.
    pub(super) fn set_has_waiters(&self, has_waiters: bool) {
        self.reasons.send_if_modified(|reasons| {
            std::mem::replace(&mut reasons.has_waiters, has_waiters) != has_waiters
        });
    }

    /// The wait before the next race. With a reason to hurry, the duration of the last race counts towards it.
    pub(super) fn wait(&mut self, random: &mut StdRng) -> impl Future<Output = ()> + use<> {
        let outage = self.outage();
        let jitter = random.random::<f64>();
        let short = outage.clamp(CEILING_MIN, PLATEAU);
        let long = (outage / OUTAGE_PER_CEILING).clamp(short, CEILING_MAX);
        let soonest = self.last_race_at.unwrap_or_else(Instant::now) + short.mul_f64(jitter);
        let mut reasons = self.reasons.subscribe();
        async move {
            tokio::select! {
                biased;
                () = sleep(long.mul_f64(jitter)) => {}
                () = wait_wake_reason(soonest, &mut reasons) => {}
            }
        }
    }

    /// Notes the start of a race, and returns its schedule.
    pub(super) fn begin_race(&mut self, random: &mut StdRng) -> Redials {
        self.last_race_at = Some(Instant::now());
        let doublings = (self.outage().as_secs() / REDIAL_DOUBLES_AFTER_S).min(10);
        let interval = REDIAL_MIN.saturating_mul(1 << doublings).min(REDIAL_MAX);
        Redials {
            interval,
            idle_interval: (self.outage() < PLATEAU * OUTAGE_PER_CEILING)
                .then(|| random.random_range(PLATEAU / 2..PLATEAU)),
            last: Instant::now(),
            reasons: self.reasons.subscribe(),
        }
    }

    fn outage(&mut self) -> Duration {
        self.since.get_or_insert_with(Instant::now).elapsed()
    }
}

impl Redials {
    /// Waits until a redial is due. Cancel-safe.
    pub(super) async fn due(&mut self) {
        let expedited = wait_wake_reason(self.last + self.interval, &mut self.reasons);
        match self.idle_interval {
            Some(interval) => drop(timeout_at(self.last + interval, expedited).await),
            None => expedited.await,
        }
        self.last = Instant::now();
    }
}

/// Waits until `at`, and then for a reason to hurry.
async fn wait_wake_reason(at: Instant, reasons: &mut watch::Receiver<WakeReasons>) {
    sleep_until(at).await;
    let applies =
        |reasons: &WakeReasons| reasons.has_waiters || reasons.event_at.elapsed() < FAST_RETRY_WINDOW;
    // Cannot fail: the driver owns both the sender and this future.
    let _ = reasons.wait_for(applies).await;
}
