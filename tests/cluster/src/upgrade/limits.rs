//! Clients of the released SDK, which knows no rate limits, exceed one on a new cluster. Every message is stored once and in order.
//!
//! The clients are those of the released `throng replay`, whose default patience equals the SDK's default deadline.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::path::Path;
use std::time::Instant;

use anyhow::{Context, Result, ensure};
use rustix::process::Signal;
use serde::Deserialize;

use super::clients::SERVES;
use super::report::{Limits, Report};
use super::{Orders, PATIENCE};
use crate::process::Binary;
use crate::system::blocking;

const CLIENTS: u64 = 200;
const MESSAGES_PER_CLIENT: u64 = 10;
/// The channel's limit in messages/s, and its burst.
const RATE: u64 = 100;

/// A line of `throng export`.
#[derive(Debug, Deserialize)]
struct Stored {
    sender: String,
    client_id: u64,
}

/// Plays the messages into a channel with a limit, and audits its log.
pub async fn run(orders: &Orders, folder: &Path, report: &mut Report) -> Result<()> {
    let (old, new) = (&orders.released.binary, &orders.binary);
    let [dir, trace] = ["data", "trace.jsonl"].map(|name| folder.join(name).display().to_string());
    let expected = write_trace(Path::new(&trace))?;
    let mut up = new.start(["up", "--dir", &dir, "--edges", "2"])?;
    blocking(|| up.wait_for_line(SERVES, PATIENCE)).context("`throng up`")?;
    let limit = format!("ctl limits set --scope channel --kind message --rate {RATE} --burst {RATE}");
    stdout(new, &limit, &[], &dir)?;

    let start = Instant::now();
    // It fails unless every message is acked, and reaches every observer once and in order.
    stdout(old, "replay --group paced --observers 2 --json", &[&trace], &dir)?;
    let seconds = start.elapsed().as_secs_f64();
    let mut stored: BTreeMap<String, Vec<u64>> = BTreeMap::new();
    for line in stdout(new, "export --group paced --channel general", &[], &dir)?.lines() {
        let entry: Stored = serde_json::from_str(line).context("reading the export")?;
        stored.entry(entry.sender).or_default().push(entry.client_id);
    }
    let in_order = expected
        .iter()
        .filter(|(user, keys)| stored.get(*user) == Some(keys));
    report.limits = Some(Limits {
        clients: CLIENTS,
        clients_in_order: in_order.count() as u64,
        sent: CLIENTS * MESSAGES_PER_CLIENT,
        stored: stored.values().map(|keys| keys.len() as u64).sum(),
        refused_per_s: refused_per_s(new, &dir)?,
        seconds,
    });
    up.signal(Signal::TERM)?;
    let ended = blocking(|| up.wait(PATIENCE))?;
    ensure!(ended.success(), "`throng up` ended with {ended}");
    Ok(())
}

/// Writes the trace, and returns each user's idempotency keys in order.
fn write_trace(path: &Path) -> Result<BTreeMap<String, Vec<u64>>> {
    let (mut text, mut keys) = (String::new(), BTreeMap::<String, Vec<u64>>::new());
    for n in 0..CLIENTS * MESSAGES_PER_CLIENT {
        let user = format!("user-{}", n % CLIENTS);
        writeln!(
            text,
            r#"{{"n":{n},"t":0,"ch":"general","topic":0,"u":"{user}","len":256}}"#
        )?;
        keys.entry(user).or_default().push(n);
    }
    std::fs::write(path, text).context("writing the trace")?;
    Ok(keys)
}

/// The recent refusal rate of the most refused scope.
fn refused_per_s(build: &Binary, dir: &str) -> Result<f64> {
    let top: serde_json::Value = serde_json::from_str(&stdout(build, "ctl limits top --json", &[], dir)?)?;
    let rows = top["most_refused"]
        .as_array()
        .context("reading `ctl limits top`")?;
    Ok(rows
        .first()
        .and_then(|row| row["refused_per_second"].as_f64())
        .unwrap_or(0.0))
}

/// The output of a command that must succeed.
fn stdout(build: &Binary, words: &str, paths: &[&str], dir: &str) -> Result<String> {
    let args = words
        .split(' ')
        .chain(paths.iter().copied())
        .chain(["--cluster", dir]);
    let output = blocking(|| build.run(args))?;
    let [stdout, stderr] = [&output.stdout, &output.stderr].map(|text| String::from_utf8_lossy(text));
    ensure!(
        output.status.success(),
        "`throng {words}` failed: {stdout}{stderr}"
    );
    Ok(stdout.into_owned())
}
