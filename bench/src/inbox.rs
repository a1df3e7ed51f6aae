//! `throng-bench inbox`: the costs of half-write diffusion, for a user with many direct chats and for the members of capped groups.
//!
//! It runs `throng up` and uses only the SDK, the Server API and the nodes' metrics. `docs/develop/benchmarks.md` has the method.

mod chats;
mod groups;
mod report;
mod returning;
mod stage;

use anyhow::Result;
use clap::value_parser;

use self::chats::Seller;
use self::report::{Chats, Report};
use self::stage::Stage;
use crate::cluster::Program;
use crate::report::{Findings, Outcome};

/// The arguments of `throng-bench inbox`.
#[derive(Debug, clap::Args)]
pub struct InboxArgs {
    /// Numbers of direct chats, one user for each; the costs of returning are compared with those of the smallest
    #[arg(long, value_delimiter = ',', default_value = "50,5000", value_parser = value_parser!(u32).range(1..=100_000))]
    chats: Vec<u32>,
    /// Chats that get a message while the user is away; at most the smallest of --chats
    #[arg(long, default_value_t = 3)]
    changed: u32,
    /// Absences per user, of which the cheapest counts
    #[arg(long, default_value_t = 7, value_parser = value_parser!(u32).range(1..=100))]
    absences: u32,
    /// Sizes of the groups whose writes are counted
    #[arg(long, value_delimiter = ',', default_value = "2,20,500", value_parser = value_parser!(u32).range(1..=500))]
    members: Vec<u32>,
    /// Single messages per group size, and samples of latency
    #[arg(long, default_value_t = 100, value_parser = value_parser!(u32).range(1..=10_000))]
    messages: u32,
    #[command(flatten)]
    program: Program,
}

pub async fn run(mut args: InboxArgs) -> Result<Outcome> {
    for sizes in [&mut args.chats, &mut args.members] {
        sizes.sort_unstable();
        sizes.dedup();
    }
    if args.chats.iter().any(|chats| *chats < args.changed) {
        let text = "--changed must not exceed the smallest of --chats\n";
        clap::Error::raw(clap::error::ErrorKind::ValueValidation, text).exit();
    }
    let stage = Stage::start(&args.program.path()?).await?;
    let mut report = Report::default();
    (report.super_group, report.capped_groups) = groups::writes(&stage, &args.members, args.messages).await?;
    let mut placements = Vec::new();
    for &chats in &args.chats {
        eprintln!("opening {chats} direct chats");
        let seller = Seller::open(&stage, chats).await?;
        let connected = seller.connected().await?;
        let (new_device, list) = seller.new_device().await?;
        let changed = returning::choose(&seller, args.changed as usize, &mut placements);
        let (list_return, inbox_return) = returning::measure(&seller, &changed, list, args.absences).await?;
        report.chats.push(Chats {
            chats,
            changed: changed.len(),
            connected,
            new_device,
            list_return,
            inbox_return,
        });
    }
    // Last, because a feed outlives its subscription.
    report.latency = groups::latency(&stage, args.messages).await?;
    report.evaluate();
    Outcome::new(&report, Findings::of(&report.broken))
}
