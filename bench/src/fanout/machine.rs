//! CPU affinity, and the kernel's counters in `/proc`: CPU time and memory of processes, and the machine's busy time and packets.

use std::fs;

use anyhow::{Context, Result, bail};
use throng_harness::process::memory_bytes;

/// Clock ticks per second in `/proc`: `USER_HZ`, which does not depend on the kernel's configuration.
const TICKS_PER_S: f64 = 100.0;

/// Disjoint sets of cores for the servers and for the load.
#[derive(Debug, Clone)]
pub struct Halves {
    pub servers: Vec<usize>,
    pub load: Vec<usize>,
}

/// The cores this thread may use.
#[cfg(target_os = "linux")]
pub fn all() -> Result<Vec<usize>> {
    use rustix::thread::{CpuSet, sched_getaffinity};

    let set = sched_getaffinity(None).context("reading the CPU affinity")?;
    Ok((0..CpuSet::MAX_CPU).filter(|cpu| set.is_set(*cpu)).collect())
}

#[cfg(target_os = "linux")]
fn pin(cpus: &[usize]) -> Result<()> {
    let mut set = rustix::thread::CpuSet::new();
    cpus.iter().for_each(|cpu| set.set(*cpu));
    rustix::thread::sched_setaffinity(None, &set).context("setting the CPU affinity")
}

/// The cores this thread may use, which only Linux reports.
#[cfg(not(target_os = "linux"))]
pub fn all() -> Result<Vec<usize>> {
    bail!("this benchmark needs Linux: it pins processes to cores and reads /proc")
}

#[cfg(not(target_os = "linux"))]
fn pin(_: &[usize]) -> Result<()> {
    all().map(drop)
}

impl Halves {
    /// Splits the cores that this thread may use in half. Fails with fewer than two.
    pub fn of_this_machine() -> Result<Self> {
        let all = all()?;
        if all.len() < 2 {
            bail!("the servers and the load need a core each, but only one is available");
        }
        let (servers, load) = all.split_at(all.len() / 2);
        Ok(Self {
            servers: servers.to_vec(),
            load: load.to_vec(),
        })
    }
}

/// Runs `work` with this thread pinned to `cpus`. Processes that it starts inherit that affinity.
pub fn on<R>(cpus: &[usize], work: impl FnOnce() -> Result<R>) -> Result<R> {
    let before = all()?;
    pin(cpus)?;
    let done = work();
    pin(&before)?;
    done
}

/// The user and system CPU time of these processes, in seconds.
pub fn cpu_s(pids: &[u32]) -> Result<f64> {
    let mut ticks = 0;
    for pid in pids {
        ticks += process_ticks(&read(&format!("/proc/{pid}/stat"))?)
            .with_context(|| format!("reading the CPU time of process {pid}"))?;
    }
    Ok(ticks as f64 / TICKS_PER_S)
}

fn process_ticks(stat: &str) -> Option<u64> {
    // The command name in parentheses may contain spaces.
    let (_, fields) = stat.rsplit_once(')')?;
    let mut fields = fields.split_whitespace().skip(11);
    Some(fields.next()?.parse::<u64>().ok()? + fields.next()?.parse::<u64>().ok()?)
}

/// The bytes that a process has passed to `write` and its variants. Datagrams are not among them.
pub fn written_bytes(pid: u32) -> Result<u64> {
    written_by(&format!("/proc/{pid}"))
}

/// [`written_bytes`] of the threads with these names.
pub fn written_by_threads(pid: u32, names: &[&str]) -> Result<u64> {
    let mut bytes = 0;
    for task in fs::read_dir(format!("/proc/{pid}/task")).context("listing a server's threads")? {
        let task = task?.path().display().to_string();
        // Another thread may have exited since it was listed.
        if read(&format!("{task}/comm")).is_ok_and(|name| names.contains(&name.trim_end())) {
            bytes += written_by(&task)?;
        }
    }
    Ok(bytes)
}

fn written_by(task: &str) -> Result<u64> {
    let io = read(&format!("{task}/io"))?;
    let bytes = io
        .lines()
        .find_map(|line| line.strip_prefix("wchar: ")?.parse().ok());
    bytes.with_context(|| format!("reading the writes of {task}"))
}

/// Resident bytes of processes.
pub fn rss(pids: &[u32]) -> Result<u64> {
    memory(pids, "VmRSS:")
}

/// The most resident bytes that each process has had, summed.
pub fn peak_rss(pids: &[u32]) -> Result<u64> {
    memory(pids, "VmHWM:")
}

/// Resident bytes of processes without mapped files, such as the store.
pub fn anonymous(pids: &[u32]) -> Result<u64> {
    memory(pids, "RssAnon:")
}

/// A reading of the memory of processes.
#[derive(Debug, Clone, Copy)]
pub struct Memory {
    rss: u64,
    anonymous: u64,
}

impl Memory {
    pub fn read(pids: &[u32]) -> Result<Self> {
        Ok(Self {
            rss: rss(pids)?,
            anonymous: anonymous(pids)?,
        })
    }

    /// The growth of resident bytes, but at least that of the anonymous ones: the kernel may evict mapped files between two readings.
    pub fn growth_since(self, before: Self) -> f64 {
        (self.rss as f64 - before.rss as f64).max(self.anonymous as f64 - before.anonymous as f64)
    }
}

fn memory(pids: &[u32], field: &str) -> Result<u64> {
    pids.iter().map(|pid| memory_bytes(*pid, field)).sum()
}

/// Machine-wide counters since boot.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub struct Totals {
    /// User, system and steal time of all cores.
    pub busy_s: f64,
    /// UDP datagrams and TCP segments sent, loopback included.
    pub packets: u64,
}

/// Reads the machine's counters.
pub fn totals() -> Result<Totals> {
    let busy = busy_ticks(&read("/proc/stat")?).context("reading /proc/stat")?;
    let packets = counter(&read("/proc/net/snmp")?, "Udp:", "OutDatagrams")
        .zip(counter(&read("/proc/net/snmp")?, "Tcp:", "OutSegs"))
        .map(|(udp, tcp)| udp + tcp)
        .context("reading /proc/net/snmp")?;
    let six = read("/proc/net/snmp6").unwrap_or_default();
    let six = six
        .lines()
        .find_map(|line| line.strip_prefix("Udp6OutDatagrams")?.trim().parse::<u64>().ok())
        .unwrap_or(0);
    Ok(Totals {
        busy_s: busy as f64 / TICKS_PER_S,
        packets: packets + six,
    })
}

fn busy_ticks(stat: &str) -> Option<u64> {
    let line = stat.lines().find_map(|line| line.strip_prefix("cpu "))?;
    let fields: Vec<u64> = line
        .split_whitespace()
        .filter_map(|field| field.parse().ok())
        .collect();
    // user, nice, system, idle, iowait, irq, softirq, steal
    Some(fields.first()? + fields.get(1)? + fields.get(2)? + fields.get(7)?)
}

/// Reads a counter from `/proc/net/snmp`, where each protocol has a line of names and then a line of values.
fn counter(table: &str, protocol: &str, name: &str) -> Option<u64> {
    let mut lines = table.lines().filter_map(|line| line.strip_prefix(protocol));
    let place = lines.next()?.split_whitespace().position(|field| field == name)?;
    lines.next()?.split_whitespace().nth(place)?.parse().ok()
}

fn read(path: &str) -> Result<String> {
    fs::read_to_string(path).with_context(|| format!("reading {path}"))
}

#[cfg(test)]
#[cfg(target_os = "linux")]
mod tests {
    use super::*;

    #[test]
    fn cpu_time_is_parsed_after_any_command_name() {
        let stat = "7 (a ) b) S 1 7 7 0 -1 4194560 1 2 3 4 250 130 0 0 20 0 1 0 5 6 7";
        assert_eq!(process_ticks(stat), Some(380));
        assert!(cpu_s(&[std::process::id()]).unwrap() >= 0.0);
        assert!(rss(&[std::process::id()]).unwrap() > 0);
    }

    #[test]
    fn counters_are_found_by_name() {
        let table =
            "Udp: InDatagrams OutDatagrams\nUdp: 5 7\nUdpLite: InDatagrams OutDatagrams\nUdpLite: 1 2\n";
        assert_eq!(counter(table, "Udp:", "OutDatagrams"), Some(7));
        assert_eq!(counter(table, "Udp:", "Absent"), None);
        assert_eq!(busy_ticks("cpu  10 20 30 40 50 60 70 80 0 0\n"), Some(140));
        assert!(totals().unwrap().busy_s > 0.0);
    }

    #[test]
    fn pinning_applies_during_the_work_and_is_undone_afterwards() {
        let before = all().unwrap();
        assert_eq!(on(&before[..1], all).unwrap(), before[..1]);
        assert_eq!(all().unwrap(), before);
    }
}
