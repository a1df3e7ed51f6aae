//! `throng replay`: the command around [`throng_replay`]. Reads the trace, starts or finds the cluster and prints the report.

mod host;
mod system;
mod trace;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Instant;

use futures_util::future::LocalBoxFuture;
use throng_admin::cluster_file::ClusterFile;
use throng_admin::{diagnosis, ids};
use throng_output::failure::{Exit, Failure};
use throng_output::output;
use throng_replay::{Options, Replay, Report};

use self::host::{ClusterHost, to_failure};
use self::system::System;

/// The arguments of `throng replay`.
#[derive(Debug, Clone, clap::Args)]
pub struct ReplayArgs {
    /// Trace file: JSON lines, plain or gzip
    trace: PathBuf,
    /// Directory of a running cluster
    #[arg(
        long,
        conflicts_with_all = ["embedded", "push", "events", "moderation", "sealing", "core_nodes", "replicas"],
        required_unless_present = "embedded",
        value_name = "DIR"
    )]
    cluster: Option<PathBuf>,
    /// Start a temporary cluster for this replay
    #[arg(long)]
    embedded: bool,
    /// Number of edges of the embedded cluster
    #[arg(long, value_name = "COUNT", default_value_t = 2, requires = "embedded", value_parser = clap::value_parser!(u8).range(1..=16))]
    edges: u8,
    /// Number of relays of the embedded cluster; this version supports only 0
    #[arg(long, default_value_t = 0, requires = "embedded", value_parser = clap::value_parser!(u8).range(0..=0))]
    relays: u8,
    /// Replay at most this many messages
    #[arg(long)]
    limit: Option<usize>,
    #[command(flatten)]
    options: Options,
    /// Group to replay into
    #[arg(long, default_value = "community")]
    group: String,
    /// Print the report as one JSON object
    #[arg(long)]
    json: bool,
}

/// Runs the replay and prints its report.
pub fn run(args: ReplayArgs) -> LocalBoxFuture<'static, Result<Exit, Failure>> {
    Box::pin(run_replay(args))
}

async fn run_replay(args: ReplayArgs) -> Result<Exit, Failure> {
    let started = Instant::now();
    let replay =
        Replay::new(args.options.clone(), trace::read(&args.trace, args.limit)?).map_err(to_failure)?;
    let system = match &args.cluster {
        Some(dir) => System::Running(dir.clone()),
        None => System::embedded(args.edges, &args.options, replay.relay()).await?,
    };
    let outcome = play(&args, replay, system.dir()).await;
    system.stop().await;
    let mut report = outcome?;
    report.wall_s = started.elapsed().as_secs_f64();
    print(&report, args.json);
    Ok(if report.passed() {
        Exit::Holds
    } else {
        Exit::Broken
    })
}

async fn play(args: &ReplayArgs, replay: Replay, dir: &Path) -> Result<Report, Failure> {
    let file = ClusterFile::read(dir)?;
    let host = ClusterHost::new(dir, &file, args.options.patience, args.embedded).await?;
    let running = replay.run(Arc::new(host), ids::group(&args.group)?);
    diagnosis::with_diagnosis(&file, running)
        .await
        .map_err(to_failure)
}

/// A replay may have taken hours, so the report goes to stderr if stdout cannot be written.
fn print(report: &Report, json: bool) {
    let text = if json {
        report.to_json()
    } else {
        report.to_string()
    };
    output::print(&text);
    if output::check_stdout().is_err() {
        output::note(text);
    }
    for failure in report.failures() {
        output::note(format_args!("check failed: {failure}"));
    }
}
