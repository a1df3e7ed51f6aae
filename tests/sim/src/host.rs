//! A host: a runtime of its own that stands still unless it is its turn, and dies in a crash.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use std::time::Duration;

use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use throng_core::Clock;
use throng_protocol::steady::Steady;
use tokio::runtime::{Builder, Runtime};
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep_until};

use crate::net::{HostId, Network, Us};

/// The wall clock of the world when a run begins, Unix milliseconds.
pub const EPOCH_MS: u64 = 1_750_000_000_000;

/// Starts a task on the host that runs the caller. Unlike `tokio::spawn`, it shares its code among all tasks.
pub fn spawn(task: impl Future<Output = ()> + Send + 'static) -> JoinHandle<()> {
    tokio::spawn(erased(task))
}

/// Tokio instantiates over a hundred functions for each type of task, so all of ours have one type.
fn erased(task: impl Future<Output = ()> + Send + 'static) -> BoxFuture<'static, ()> {
    Box::pin(task)
}

/// The wall clock of a host: it may be wrong, run at another rate, and jump.
#[derive(Debug, Clone)]
pub struct WallClock {
    began: Instant,
    /// What it said at `began`; jumps move it.
    ms: Arc<AtomicI64>,
    /// By how much more it is wrong for a moment.
    leap_ms: Arc<AtomicI64>,
    /// What the processes of the host take for the time.
    steady: Arc<Mutex<Steady>>,
}

impl WallClock {
    /// Moves the clock.
    pub fn jump(&self, ms: i64) {
        self.ms.fetch_add(ms, Ordering::Relaxed);
    }
}

impl Clock for WallClock {
    fn now_ms(&self) -> u64 {
        let passed = u64::try_from(self.began.elapsed().as_millis()).unwrap_or(u64::MAX);
        let wrong = self.ms.load(Ordering::Relaxed) + self.leap_ms.load(Ordering::Relaxed);
        let now = wrong.saturating_add_unsigned(passed);
        self.steady
            .lock()
            .now(u64::try_from(now).unwrap_or_default(), passed)
    }
}

/// A host of a run. It is down until it is booted.
#[derive(Debug)]
pub struct Host {
    /// Its place in the network.
    pub id: HostId,
    net: Network,
    running: Option<Running>,
    /// By how much its wall clock is wrong when it boots.
    pub wrong_ms: i64,
    /// Parts in a million by which all its clocks are fast.
    pub fast_ppm: i64,
    /// A thread was started: what runs on it depends on no seed.
    threads: Arc<AtomicBool>,
}

#[derive(Debug)]
struct Running {
    runtime: Runtime,
    /// Where the next window begins, by the host's own clock.
    local: Instant,
    wall: WallClock,
}

impl Host {
    /// A host of a network, down.
    pub fn new(net: &Network) -> Self {
        Self {
            id: net.add_host(),
            net: net.clone(),
            running: None,
            wrong_ms: 0,
            fast_ppm: 0,
            threads: Arc::default(),
        }
    }

    /// Whether it is up.
    pub fn is_up(&self) -> bool {
        self.running.is_some()
    }

    /// Whether something on it has started a thread.
    pub fn has_started_threads(&self) -> bool {
        self.threads.load(Ordering::Relaxed)
    }

    /// Boots the host at a time of the world.
    pub fn boot(&mut self, now: Us) -> std::io::Result<WallClock> {
        let threads = Arc::clone(&self.threads);
        let runtime = Builder::new_current_thread()
            .enable_time()
            .start_paused(true)
            .on_thread_start(move || threads.store(true, Ordering::Relaxed))
            .build()?;
        let local = runtime.block_on(async { Instant::now() });
        let ms = i64::try_from(EPOCH_MS + now / 1_000).unwrap_or(i64::MAX) + self.wrong_ms;
        let wall = WallClock {
            began: local,
            ms: Arc::new(AtomicI64::new(ms)),
            leap_ms: Arc::default(),
            steady: Arc::new(Mutex::new(Steady::start(ms.unsigned_abs(), 0))),
        };
        self.net.start(self.id);
        self.running = Some(Running {
            runtime,
            local,
            wall: wall.clone(),
        });
        Ok(wall)
    }

    /// Starts a task on a host that is up; it runs when the host has its turn.
    pub fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        if let Some(running) = &self.running {
            running.runtime.spawn(erased(task));
        }
    }

    /// Asks something that runs on the host and looks at a clock: at the host's, which stands still between its turns.
    pub fn ask<T>(&self, question: impl FnOnce() -> T) -> T {
        let _clock = self.running.as_ref().map(|running| running.runtime.enter());
        question()
    }

    /// Moves the wall clock, for good: it is as wrong after the next boot.
    pub fn jump(&mut self, ms: i64) {
        self.wrong_ms += ms;
        if let Some(running) = &self.running {
            running.wall.jump(ms);
        }
    }

    /// Makes the wall clock wrong by so much until it is told otherwise, or boots.
    pub fn leap(&self, ms: i64) {
        if let Some(running) = &self.running {
            running.wall.leap_ms.store(ms, Ordering::Relaxed);
        }
    }

    /// Lets the host run through a window.
    pub fn run(&mut self, start: Us, width: Us) {
        let (id, net, fast_ppm) = (self.id, self.net.clone(), self.fast_ppm);
        let Some(running) = &mut self.running else { return };
        let began = running.local;
        let local = |passed: Us| began + stretched(passed, fast_ppm);
        let end = local(width);
        running.runtime.block_on(async {
            net.enter(start, width, began, fast_ppm);
            while let Some(at) = net.next_arrival(id, start + width) {
                sleep_until(local(at.saturating_sub(start))).await;
                net.arrive(id);
            }
            sleep_until(end).await;
        });
        running.local = end;
    }

    /// The host is gone at once: nothing that is dropped with it reaches anybody.
    pub fn crash(&mut self) {
        self.net.crash(self.id);
        self.running = None;
    }
}

/// A stretch of the world's time as a clock sees it that is fast by some parts in a million.
fn stretched(us: Us, fast_ppm: i64) -> Duration {
    let ppm = 1_000_000_u64.saturating_add_signed(fast_ppm);
    Duration::from_nanos(us * ppm / 1_000)
}
