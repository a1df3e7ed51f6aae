//! A CPU quota without cgroups or privileges: a token bucket that pauses a process with SIGSTOP whenever it has used more than its share.
//!
//! Start the process in its own process group. If this program dies during a pause, the kernel then resumes the orphaned group.

use std::ffi::c_int;
use std::hint::black_box;
use std::path::Path;
use std::sync::Arc;
use std::sync::mpsc::{self, Receiver, RecvTimeoutError, SyncSender};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use parking_lot::Mutex;
use rustix::process::{Pid, Signal, kill_process};
use rustix::time::{ClockId, Timespec};

/// How long the process runs between two readings of its CPU time.
const SLICE: Duration = Duration::from_micros(1_500);

/// The longest pause, and the longest time for which an idle process saves up its share. It equals a cgroup's default period.
const PERIOD_S: f64 = 0.1;

/// The samples that define the machine's nominal speed, and its current one: about 3 s and 0.1 s at a tenth of a core.
const NOMINAL_SAMPLES: u32 = 200;
const RECENT_SAMPLES: u32 = 8;

/// The largest factor by which CPU time is corrected, in either direction.
const CORRECTION_MAX: f64 = 1.5;

/// How the CPU time of a process counts against its share.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Accounting {
    CpuTime,
    /// Weighted by the machine's current speed, which on a virtual machine varies with its neighbours. The process then gets the same
    /// computing power in every phase of a benchmark.
    ConstantSpeed,
}

/// The CPU seconds of a throttled process.
#[derive(Debug, Clone, Copy, Default)]
pub struct Usage {
    actual_s: f64,
    pub charged_s: f64,
}

/// The machine's speed, in runs of a fixed reference workload per CPU second.
#[derive(Default)]
struct Speed {
    samples: u32,
    nominal: f64,
    recent: f64,
}

/// Holds a process to a share of one core until it is dropped.
#[derive(Debug)]
pub struct Throttle {
    stop: SyncSender<()>,
    usage: Arc<Mutex<Usage>>,
    thread: Option<JoinHandle<()>>,
}

impl Throttle {
    pub fn start(pid: u32, share: f64, accounting: Accounting) -> Result<Self> {
        ensure!(share > 0.0, "a CPU share must be above 0");
        let pid = Pid::from_raw(pid.try_into()?).context("0 is not a process id")?;
        let used_s = cpu_s(pid).context("reading the CPU clock of a process, which needs 64-bit Linux")?;
        let (stop, stopped) = mpsc::sync_channel(1);
        let usage = Arc::<Mutex<Usage>>::default();
        let shared = Arc::clone(&usage);
        let thread = Some(thread::spawn(move || {
            enforce(pid, share, accounting, used_s, &shared, &stopped)
        }));
        Ok(Self { stop, usage, thread })
    }

    /// The usage since the last call.
    pub fn take_usage(&self) -> Usage {
        std::mem::take(&mut self.usage.lock())
    }
}

impl Usage {
    /// The machine's mean speed meanwhile, relative to the nominal one.
    pub fn speed(self) -> f64 {
        if self.actual_s > 0.0 {
            self.charged_s / self.actual_s
        } else {
            1.0
        }
    }
}

impl Speed {
    /// Adds a sample, and returns the current speed relative to the nominal one.
    fn update(&mut self, sample: f64) -> f64 {
        self.samples = self.samples.saturating_add(1);
        if self.samples <= NOMINAL_SAMPLES {
            self.nominal += (sample - self.nominal) / f64::from(self.samples);
        }
        self.recent += (sample - self.recent) / f64::from(self.samples.min(RECENT_SAMPLES));
        (self.recent / self.nominal).clamp(CORRECTION_MAX.recip(), CORRECTION_MAX)
    }
}

/// The CPU seconds of the reference workload: about 100 µs of allocations, comparisons and system calls.
fn reference_s() -> f64 {
    let now_s = || seconds(rustix::time::clock_gettime(ClockId::ThreadCPUTime));
    let began_s = now_s();
    let mut keys = Vec::from_iter((0..200u32).map(|key| key.wrapping_mul(0x9e37_79b9).to_string()));
    keys.sort_unstable();
    drop(black_box(keys));
    for _ in 0..20 {
        black_box(Path::new("/dev/null").exists());
    }
    (now_s() - began_s).max(1e-6)
}

impl Drop for Throttle {
    fn drop(&mut self) {
        // The thread has already ended if the process has.
        let _ = self.stop.send(());
        let _ = self.thread.take().map(JoinHandle::join);
    }
}

fn enforce(
    pid: Pid,
    share: f64,
    accounting: Accounting,
    mut used_s: f64,
    usage: &Mutex<Usage>,
    stopped: &Receiver<()>,
) {
    let (mut credit_s, mut read_at) = (0.0, Instant::now());
    let (mut speed, mut weight) = (Speed::default(), 1.0);
    while stopped.recv_timeout(SLICE) == Err(RecvTimeoutError::Timeout)
        && let Some(total_s) = cpu_s(pid)
    {
        let (now, actual_s) = (Instant::now(), total_s - used_s);
        credit_s += (now - read_at).as_secs_f64() * share - actual_s * weight;
        let mut usage = usage.lock();
        usage.actual_s += actual_s;
        usage.charged_s += actual_s * weight;
        drop(usage);
        (credit_s, read_at, used_s) = (f64::min(credit_s, share * PERIOD_S), now, total_s);
        if credit_s < 0.0 && kill_process(pid, Signal::STOP).is_ok() {
            thread::sleep(Duration::from_secs_f64(PERIOD_S.min(-credit_s / share)));
            if accounting == Accounting::ConstantSpeed {
                weight = speed.update(reference_s().recip());
            }
            let _ = kill_process(pid, Signal::CONT);
        }
    }
}

#[expect(
    unsafe_code,
    reason = "rustix cannot read another process's CPU clock, and /proc counts in steps of 10 ms"
)]
pub(crate) fn cpu_s(pid: Pid) -> Option<f64> {
    unsafe extern "C" {
        fn clock_gettime(clock: c_int, time: *mut Timespec) -> c_int;
    }
    if !cfg!(all(target_os = "linux", target_pointer_width = "64")) {
        return None;
    }
    // The id that `clock_getcpuclockid` returns on Linux.
    let clock = (!pid.as_raw_nonzero().get() << 3) | 2;
    let mut time = Timespec::default();
    // SAFETY: `time` is writable, and has the layout of C's `timespec` on 64-bit Linux.
    let status = unsafe { clock_gettime(clock, &raw mut time) };
    (status == 0).then(|| seconds(time))
}

fn seconds(time: Timespec) -> f64 {
    time.tv_sec as f64 + time.tv_nsec as f64 / 1e9
}
