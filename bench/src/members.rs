//! `throng-bench members`: imports a very large group into three core nodes, and checks its cost and that it works.
//!
//! docs/develop/benchmarks.md describes the method.

mod delivery;
pub mod import;
pub mod names;
pub mod nodes;
mod records;
mod report;

use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use clap::value_parser;
use http::Method;
use serde_json::{Value, json};
use throng_client::{ChannelId, GroupId};
use throng_cluster::upgrade::released::{Release, Released};

use self::names::Names;
use self::nodes::Nodes;
use self::report::{Report, Stage};
use crate::cluster::{Cluster, Program};
use crate::crowd::on_own_runtime;
use crate::fanout::load::wire::Place;
use crate::push::received::Received;
use crate::report::{Findings, Outcome};

/// The last release without bulk import.
const BASELINE: &str = "524a827";

/// The size from which the thresholds for rate, disk and memory apply. A larger import pauses here for the reference figures.
const MILLION: u64 = 1_000_000;

/// The imported group.
const GROUP: &str = "large";

/// The only channel of each group.
const CHANNEL: &str = "hall";

/// The arguments of `throng-bench members`.
#[derive(Debug, clap::Args)]
pub struct MembersArgs {
    /// Members of the group
    #[arg(long, default_value_t = MILLION, value_parser = value_parser!(u64).range(2_000..=100_000_000))]
    members: u64,
    /// The seed of the names and their order
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// The `throng` binary of 524a827 [default: built from the git history once with the profile `dist`, and kept in target/released]
    #[arg(long, value_name = "BINARY")]
    baseline: Option<PathBuf>,
    /// Measure only this build, and do not check the import rate
    #[arg(long, conflicts_with = "baseline")]
    no_baseline: bool,
    #[command(flatten)]
    program: Program,
}

pub fn run(args: &MembersArgs) -> Result<Outcome> {
    let (program, names) = (args.program.path()?, Names::new(args.seed, args.members));
    // First, so that a missing baseline does not waste a long run.
    let baseline = args
        .released()
        .context("getting the baseline; --no-baseline runs without it")?;
    let mut report = on_own_runtime(measure(&program, names))?;
    if let Some(old) = baseline {
        let measured = on_own_runtime(measure_baseline(old.binary.path(), names, &mut report.stages));
        measured.context("measuring the baseline")?;
    }
    report.evaluate();
    Outcome::new(&report, Findings::of(&report.broken))
}

impl MembersArgs {
    fn released(&self) -> Result<Option<Released>> {
        let release: Release = BASELINE.parse().map_err(anyhow::Error::msg)?;
        match &self.baseline {
            Some(path) => Released::with(release, path).map(Some),
            None if self.no_baseline => Ok(None),
            None => Released::optimised(release).map(Some),
        }
    }
}

/// Imports a group for another benchmark, waits until the cluster is idle again, and returns the group's channel.
pub async fn import_group(cluster: &Cluster, names: Names) -> Result<Place> {
    create_group(cluster, GROUP, names).await?;
    import::by_command(cluster, names, 0..names.count).await?;
    Nodes(cluster).await_quiet().await?;
    Ok(Place {
        group: GroupId::new(GROUP)?,
        channel: ChannelId::new(CHANNEL)?,
    })
}

async fn measure(program: &Path, names: Names) -> Result<Report> {
    let received = Received::start()?;
    let cluster = Cluster::start(program, &["--push-relay", received.relay().url()])?;
    let secret = std::fs::read_to_string(cluster.dir().join("push-relay.secret"));
    received
        .relay()
        .trust(&secret.context("reading the relay's secret")?)?;
    create_group(&cluster, GROUP, names).await?;
    let stages = measure_import(&cluster, names).await?;
    let exact = import::is_exact(&cluster, names).await?;
    eprintln!("listed the members; exact: {exact}");
    Ok(Report {
        members: names.count,
        exact,
        stages,
        records: records::compare(&cluster, names).await?,
        delivery: delivery::check(&cluster, &received, names).await?,
        broken: Vec::new(),
        not_judged: Vec::new(),
    })
}

async fn measure_import(cluster: &Cluster, names: Names) -> Result<Vec<Stage>> {
    let mut sizes = vec![names.count.min(MILLION), names.count];
    sizes.dedup();
    let nodes = Nodes(cluster);
    let empty = nodes.usage().await?;
    let (mut stages, mut imported, mut import_s) = (Vec::new(), 0, 0.0);
    for members in sizes {
        import_s += import::by_command(cluster, names, imported..members)
            .await?
            .as_secs_f64();
        imported = members;
        eprintln!("imported {members} members in {import_s:.1} s");
        nodes.await_quiet().await?;
        let usage = nodes.usage().await?;
        stages.push(Stage {
            members,
            import_s,
            baseline_import_s: None,
            entries_per_member: usage.entries.saturating_sub(empty.entries) as f64 / members as f64,
            disk_bytes_per_member: usage.disk_growth(&empty) as f64 / members as f64,
            anonymous_bytes: usage.anonymous_bytes,
        });
    }
    Ok(stages)
}

/// Imports the same names into a release, with the same pauses.
async fn measure_baseline(program: &Path, names: Names, stages: &mut [Stage]) -> Result<()> {
    let cluster = Cluster::start(program, &[])?;
    create_group(&cluster, GROUP, names).await?;
    let (mut imported, mut import_s) = (0, 0.0);
    for stage in stages {
        let took = import::by_calls(&cluster, GROUP, names, imported..stage.members).await?;
        import_s += took.as_secs_f64();
        imported = stage.members;
        eprintln!("{BASELINE} imported {imported} members in {import_s:.1} s");
        stage.baseline_import_s = Some(import_s);
        Nodes(&cluster).await_quiet().await?;
    }
    Ok(())
}

/// Creates a group and its channel. The creator is the first of `names`, so that the group has no member besides the imported ones.
async fn create_group(cluster: &Cluster, group: &str, names: Names) -> Result<()> {
    let api = &cluster.api;
    api.call(Method::PUT, group, json!({"creator": names.name(0)}))
        .await?;
    api.call(Method::PUT, &format!("{group}/channels/{CHANNEL}"), Value::Null)
        .await
}

/// Sends an @all message as the app. A silent one causes no push.
async fn mention_all(cluster: &Cluster, group: &str, silent: bool) -> Result<()> {
    let message = json!({"text": "to everybody", "qualities": {"mentions": {"all": true}}, "silent": silent});
    let path = format!("{group}/channels/{CHANNEL}/messages");
    cluster.api.call(Method::POST, &path, message).await
}
