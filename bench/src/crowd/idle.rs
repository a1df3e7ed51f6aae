//! `throng-bench idle`: the memory of an idle connection, as the slope of memory over the number of connections.

use std::fmt;
use std::time::Duration;

use anyhow::{Result, ensure};
use serde::Serialize;

use super::member::{Member, Stats};
use super::{connect_members, groups};
use crate::cluster::{Pids, Program};
use crate::fanout::machine;
use crate::report::{Findings, Outcome};

/// The idle time before memory is read, so that handshake keys are discarded and the allocator releases the memory that handshakes used.
const REST: Duration = Duration::from_secs(10);

/// The highest allowed resident memory of the edge, in bytes per connection.
const EDGE_BYTES_MAX: f64 = 18_000.0;
/// The highest allowed anonymous memory of all core nodes together, in bytes per connection.
const CORE_ANONYMOUS_BYTES_MAX: f64 = 3_000.0;

/// The arguments of `throng-bench idle`.
#[derive(Debug, clap::Args)]
pub struct IdleArgs {
    /// Numbers of connections at which memory is read, ascending
    #[arg(long, value_delimiter = ',', default_value = "1000,5000", value_parser = clap::value_parser!(u32).range(1..=100_000))]
    connections: Vec<u32>,
    /// Groups to which each connection subscribes
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u32).range(1..=100))]
    groups: u32,
    #[command(flatten)]
    program: Program,
}

#[derive(Debug, Serialize)]
struct Row {
    connections: usize,
    edge_rss_bytes: u64,
    edge_anonymous_bytes: u64,
    core_rss_bytes: u64,
    core_anonymous_bytes: u64,
}

#[derive(Debug, Serialize)]
struct Report {
    groups: u32,
    rows: Vec<Row>,
    /// Resident bytes of the edge per additional connection. At least the anonymous ones, since the kernel may evict mapped files.
    bytes_per_connection: f64,
    /// Resident bytes of all core nodes per additional connection, including mapped pages of the store.
    core_bytes_per_connection: f64,
    /// The same without mapped files.
    core_anonymous_bytes_per_connection: f64,
}

pub async fn run(args: IdleArgs) -> Result<Outcome> {
    let sizes: Vec<usize> = args.connections.iter().map(|size| *size as usize).collect();
    ensure!(
        sizes.len() >= 2 && sizes.is_sorted_by(|one, other| one < other),
        "--connections needs two sizes at least, ascending"
    );
    let cluster = args.program.start(&[])?;
    let most = sizes.last().copied().unwrap_or_default();
    let factory = std::sync::Arc::new(cluster.factory(most)?);
    let names = std::sync::Arc::new(groups(&factory, args.groups as usize).await?);
    let stats = Stats::new(1)?;
    let (mut crowd, mut rows): (Vec<Member>, Vec<Row>) = (Vec::new(), Vec::new());
    for size in sizes {
        connect_members(&mut crowd, size, |number| {
            let (factory, names, stats) = (factory.clone(), names.clone(), stats.clone());
            async move { Member::connect(&factory, number, &names, 0, &stats).await }
        })
        .await?;
        tokio::time::sleep(REST).await;
        for member in &mut crowd {
            member.ping().await?;
        }
        tokio::time::sleep(REST).await;
        ensure!(crowd.iter().all(Member::is_open), "a connection was closed");
        let Pids { edges, cores } = cluster.pids()?;
        rows.push(Row {
            connections: size,
            edge_rss_bytes: machine::rss(&edges)?,
            edge_anonymous_bytes: machine::anonymous(&edges)?,
            core_rss_bytes: machine::rss(&cores)?,
            core_anonymous_bytes: machine::anonymous(&cores)?,
        });
    }
    let slope = |bytes: fn(&Row) -> u64| match (rows.first(), rows.last()) {
        (Some(first), Some(last)) => {
            (bytes(last) as f64 - bytes(first) as f64) / (last.connections - first.connections) as f64
        }
        _ => 0.0,
    };
    let report = Report {
        groups: args.groups,
        bytes_per_connection: slope(|row| row.edge_rss_bytes).max(slope(|row| row.edge_anonymous_bytes)),
        core_bytes_per_connection: slope(|row| row.core_rss_bytes),
        core_anonymous_bytes_per_connection: slope(|row| row.core_anonymous_bytes),
        rows,
    };
    let mut findings = Findings::default();
    let (edge, core) = (
        report.bytes_per_connection,
        report.core_anonymous_bytes_per_connection,
    );
    findings.at_most("bytes per connection at the edge", edge, EDGE_BYTES_MAX);
    findings.at_most("bytes per connection at the core", core, CORE_ANONYMOUS_BYTES_MAX);
    Outcome::new(&report, findings)
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for row in &self.rows {
            writeln!(
                f,
                "{:>7} connections: edge {:.1} MiB ({:.1} MiB anonymous), core nodes {:.1} MiB",
                row.connections,
                row.edge_rss_bytes as f64 / 1_048_576.0,
                row.edge_anonymous_bytes as f64 / 1_048_576.0,
                row.core_rss_bytes as f64 / 1_048_576.0
            )?;
        }
        writeln!(
            f,
            "{:.1} KiB per connection at the edge, {:.1} KiB at all core nodes, of which {:.1} KiB is anonymous",
            self.bytes_per_connection / 1_024.0,
            self.core_bytes_per_connection / 1_024.0,
            self.core_anonymous_bytes_per_connection / 1_024.0
        )
    }
}
