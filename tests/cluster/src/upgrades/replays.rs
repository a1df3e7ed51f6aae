//! Runs short self-auditing replays in the background, so that clients of both builds keep connecting and disconnecting.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use anyhow::{Context, Result, ensure};
use serde::Deserialize;
use tokio::task::{JoinHandle, spawn_blocking};

use crate::process::Binary;
use crate::trace;

/// The number of messages per replay. At the rate below, a replay lasts as long as several node restarts.
const REPLAYED: u64 = 120;
/// The rate of a replay in messages/s.
const REPLAYED_A_SECOND: &str = "20";

/// A sequence of replays that alternates between two builds.
#[derive(Debug)]
pub struct Replays {
    stop: Arc<AtomicBool>,
    work: JoinHandle<Result<u64>>,
}

/// The checked fields of `throng replay --json`.
#[derive(Debug, Deserialize)]
struct Replayed {
    sent: u64,
    acked: u64,
    expected: u64,
    delivered: u64,
    lost: u64,
    duplicated: u64,
    reordered: u64,
    holes: u64,
}

impl Replays {
    /// Starts the sequence with the first build.
    pub fn start(builds: [&Binary; 2], cluster: &Path, dir: &Path, seed: u64) -> Result<Self> {
        let path = dir.join("trace.jsonl");
        trace::write(&path, REPLAYED, seed)?;
        let texts = [path, cluster.to_owned()].map(|path| path.display().to_string());
        let (stop, builds) = (Arc::new(AtomicBool::new(false)), builds.map(Binary::clone));
        let stopped = Arc::clone(&stop);
        let work = spawn_blocking(move || {
            let mut played = 0;
            // Each build runs at least once.
            while played < 2 || !stopped.load(Ordering::Relaxed) {
                replay(&builds[played as usize % 2], &texts, played)?;
                played += 1;
            }
            Ok(played)
        });
        Ok(Self { stop, work })
    }

    /// Ends the sequence after the current replay, but not before each build has run once. Returns the number of replays.
    pub async fn finish(self) -> Result<u64> {
        self.stop.store(true, Ordering::Relaxed);
        self.work.await.context("joining the replays")?
    }
}

fn replay(build: &Binary, [trace, cluster]: &[String; 2], number: u64) -> Result<()> {
    let group = format!("replay-{number}");
    let args = ["replay", trace, "--cluster", cluster, "--group", &group, "--json"];
    let pace = ["--rate", REPLAYED_A_SECOND, "--observers", "4"];
    let output = build.run(args.iter().chain(&pace))?;
    let printed = [output.stdout.as_slice(), &output.stderr].map(String::from_utf8_lossy);
    let report: Replayed = serde_json::from_slice(&output.stdout)
        .with_context(|| format!("replay {number} by {}: {printed:?}", build.path().display()))?;
    let wrong = report.lost + report.duplicated + report.reordered + report.holes;
    let all = (report.acked, report.delivered) == (report.sent, report.expected);
    ensure!(
        output.status.success() && all && wrong == 0,
        "replay {number} by {}: {report:?}",
        build.path().display()
    );
    Ok(())
}
