//! Clients of the released SDK, which knows no rate limits, exceed one on a new cluster. Every message is stored once and in order.
//!
//! The clients are those of the released `throng replay`, whose default patience equals the SDK's default deadline.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::path::Path;
use std::time::Instant;

use anyhow::{Context, Result};
use serde::Deserialize;

use super::report::{Limits, Report};
use super::{Orders, PATIENCE};
use crate::ctl::Ctl;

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
pub async fn run(orders: &Orders, root: &Path, report: &mut Report) -> Result<()> {
    let (dir, trace) = (root.join("data"), root.join("trace.jsonl"));
    let (old, new) = (
        Ctl::new(&orders.released.binary, &dir),
        Ctl::new(&orders.binary, &dir),
    );
    let expected = write_trace(&trace)?;
    let mut up = orders.binary.up(&dir, &["--edges", "2"])?;
    let limit = format!("ctl limits set --scope channel --kind message --rate {RATE} --burst {RATE}");
    new.tool(&Vec::from_iter(limit.split(' ')))?;
    let trace = trace.display().to_string();

    let start = Instant::now();
    // It fails unless every message is acked, and reaches every observer once and in order.
    old.tool(&["replay", &trace, "--group", "paced", "--observers", "2", "--json"])?;
    let seconds = start.elapsed().as_secs_f64();
    let mut stored: BTreeMap<String, Vec<u64>> = BTreeMap::new();
    let export = new.tool(&["export", "--group", "paced", "--channel", "general"])?;
    for line in export.lines() {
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
        refused_per_s: refused_per_s(&new)?,
        seconds,
    });
    up.stop_cleanly(PATIENCE).context("stopping `throng up`")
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
fn refused_per_s(ctl: &Ctl) -> Result<f64> {
    let top: serde_json::Value = serde_json::from_str(&ctl.tool(&["ctl", "limits", "top", "--json"])?)?;
    let rows = top["most_refused"]
        .as_array()
        .context("reading `ctl limits top`")?;
    Ok(rows
        .first()
        .and_then(|row| row["refused_per_second"].as_f64())
        .unwrap_or(0.0))
}
