//! A CPU quota without cgroups or privileges: a token bucket that pauses a process with SIGSTOP whenever it has used more than its share.
//!
//! Start the process in its own process group. If this program dies during a pause, the kernel then resumes the orphaned group.

use std::ffi::c_int;
use std::sync::mpsc::{self, Receiver, RecvTimeoutError, SyncSender};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use rustix::process::{Pid, Signal, kill_process};
use rustix::time::Timespec;

/// How long the process runs between two readings of its CPU time.
const SLICE: Duration = Duration::from_micros(1_500);

/// The longest pause, and the longest time for which an idle process saves up its share. It equals a cgroup's default period.
const PERIOD_S: f64 = 0.1;

/// Holds a process to a share of one core until it is dropped.
#[derive(Debug)]
pub struct Throttle {
    stop: SyncSender<()>,
    thread: Option<JoinHandle<()>>,
}

impl Throttle {
    pub fn start(pid: u32, share: f64) -> Result<Self> {
        ensure!(share > 0.0, "a CPU share must be above 0");
        let pid = Pid::from_raw(pid.try_into()?).context("0 is not a process id")?;
        let used_s = cpu_s(pid).context("reading the CPU clock of a process, which needs 64-bit Linux")?;
        let (stop, stopped) = mpsc::sync_channel(1);
        let thread = Some(thread::spawn(move || enforce(pid, share, used_s, &stopped)));
        Ok(Self { stop, thread })
    }
}

impl Drop for Throttle {
    fn drop(&mut self) {
        // The thread has already ended if the process has.
        let _ = self.stop.send(());
        let _ = self.thread.take().map(JoinHandle::join);
    }
}

fn enforce(pid: Pid, share: f64, mut used_s: f64, stopped: &Receiver<()>) {
    let (mut credit_s, mut read_at) = (0.0, Instant::now());
    while stopped.recv_timeout(SLICE) == Err(RecvTimeoutError::Timeout)
        && let Some(total_s) = cpu_s(pid)
    {
        let now = Instant::now();
        credit_s += (now - read_at).as_secs_f64() * share - (total_s - used_s);
        (credit_s, read_at, used_s) = (f64::min(credit_s, share * PERIOD_S), now, total_s);
        if credit_s < 0.0 && kill_process(pid, Signal::STOP).is_ok() {
            thread::sleep(Duration::from_secs_f64(PERIOD_S.min(-credit_s / share)));
            let _ = kill_process(pid, Signal::CONT);
        }
    }
}

#[expect(
    unsafe_code,
    reason = "rustix cannot read another process's CPU clock, and /proc counts in steps of 10 ms"
)]
fn cpu_s(pid: Pid) -> Option<f64> {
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
    (status == 0).then(|| time.tv_sec as f64 + time.tv_nsec as f64 / 1e9)
}
