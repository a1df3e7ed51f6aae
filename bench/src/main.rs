//! `throng-bench`: throng's benchmarks. Many measure it against a baseline in the same run.
//!
//! Speeds are mostly compared as ratios, because absolute figures mean little on shared machines. A run fails unless throng really
//! stored or delivered every counted message.
//!
//! Exit codes: 0 all thresholds are met, 1 a threshold is missed, 2 usage error, 3 could not run.

mod changes;
mod cluster;
mod commit;
mod crowd;
mod fanout;
mod feeds;
mod growth;
mod history;
mod hot;
mod inbox;
mod kernels;
mod limits;
mod list;
mod lists;
mod members;
mod moderation;
mod operator;
mod peak;
mod push;
mod push_model;
mod reactions;
mod readers;
mod receipts;
mod report;
mod scale;
mod search;
mod storm;
mod trace;
mod unread;

use std::process::ExitCode;

use clap::{Parser, Subcommand};

// The same allocator as an edge's, so that the comparison with the bare quinn server is fair.
#[global_allocator]
static ALLOCATOR: throng_allocator::Allocator = throng_allocator::Allocator;

/// The exit code for a missed threshold.
const DOES_NOT_HOLD: u8 = 1;

/// The exit code for a run without a valid result.
const COULD_NOT_RUN: u8 = 3;

#[derive(Debug, Parser)]
#[command(name = "throng-bench", version)]
struct Cli {
    #[command(subcommand)]
    command: Command,
    /// One JSON object on stdout
    #[arg(long, global = true)]
    json: bool,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// The cost of @all in a very large group and of editing a much-quoted message, relative to a baseline
    Changes(changes::ChangesArgs),
    /// Write throughput, relative to appends with fdatasync on the same disk
    Commit(commit::CommitArgs),
    /// Delivery to very many subscribers of one channel, and their failover when an edge is drained or killed
    Crowd(crowd::channel::CrowdArgs),
    /// CPU time, memory and latency of fan-out, compared with other servers
    Fanout(fanout::FanoutArgs),
    /// Egress and CPU time of the core per edge and message
    Feeds(feeds::FeedsArgs),
    /// Bytes per subscriber and the age of the newest message on screens that allow skipping, at rising message rates
    Firehose(hot::firehose::FirehoseArgs),
    /// The cost of a delivery by audience, groups and rate, with a projection to ten million clients
    Growth(growth::GrowthArgs),
    /// The core's cost of serving many history readers at one edge, with and without the cache
    History(history::HistoryArgs),
    /// The costs of direct chats and capped groups: returning, a new device, delivery, records per message
    Inbox(inbox::InboxArgs),
    /// The accuracy of rate limits, and another app's latency under floods and overload
    Limits(limits::LimitsArgs),
    /// The cost of refreshing the channel list after an absence, by the number of missed messages
    List(list::ListArgs),
    /// The list requests that ordinary events cause among live conversation lists, compared with a release
    Lists(lists::ListsArgs),
    /// The import of a very large group compared with a release, and the cost of serving it
    Members(members::MembersArgs),
    /// The peak memory of an edge whose rings and send buffers would need several times its budget
    Memory(crowd::memory::MemoryArgs),
    /// The costs and the isolation of pre-send hooks, word lists, reports and bans
    Moderation(moderation::ModerationArgs),
    /// Goodput and recovery under an open-loop load above the capacity of a small core or link
    Peak(peak::PeakArgs),
    /// The cost of push rounds in a very large group: records read, CPU time per device, delay of mentions
    Push(push::PushArgs),
    /// Compares the push scheduler and decision with an independent model, over a trace in its own time
    PushModel(push_model::PushModelArgs),
    /// A crowd reacts to one message: the accuracy and rate of updates, records per reaction, and the cost of the recall
    Reactions(reactions::ReactionsArgs),
    /// The commands on session shards that many readers of a busy channel cause
    Readers(readers::ReadersArgs),
    /// The delay, the frames and the Raft entries of live read receipts in a full capped group
    Receipts(receipts::ReceiptsArgs),
    /// The cost of a message, and the busiest node's share of it, as core nodes are added
    Scale(scale::ScaleArgs),
    /// Searches of a long history compared with a naive scan, their latency, and the cost of indexing
    Search(search::SearchArgs),
    /// The return of SDK clients to an edge that restarts with a small CPU quota
    Storm(storm::StormArgs),
    /// Memory per idle connection, as the slope between two connection counts
    Idle(crowd::idle::IdleArgs),
    /// Very many concurrent connections, each with one message per minute
    Hold(crowd::hold::HoldArgs),
    /// The frames that viewers receive, and the accuracy of their counts, while many users type
    Typing(hot::typing::TypingArgs),
    /// The cost of counting unread messages in a long channel, relative to a short one
    Unread(unread::UnreadArgs),
    /// Runs a hot kernel for some rounds (started by the test that counts its instructions)
    #[command(hide = true)]
    Kernel(kernels::KernelArgs),
    /// The load of a run (started by `fanout`)
    #[command(hide = true)]
    Load(fanout::load::LoadArgs),
    /// Bare quinn as a server (started by `fanout`)
    #[command(hide = true)]
    BareQuinn(fanout::bare::BareArgs),
}

fn main() -> ExitCode {
    match run(Cli::parse()) {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::from(DOES_NOT_HOLD),
        Err(error) => {
            eprintln!("{error:#}");
            ExitCode::from(COULD_NOT_RUN)
        }
    }
}

/// `false` if a threshold is missed.
fn run(cli: Cli) -> anyhow::Result<bool> {
    let outcome = match cli.command {
        Command::Changes(args) => on_tokio(changes::run(args)),
        Command::Commit(args) => on_one_thread(commit::run(args)),
        Command::Crowd(args) => on_tokio(crowd::channel::run(args)),
        Command::History(args) => on_tokio(history::run(args)),
        Command::Inbox(args) => on_tokio(inbox::run(args)),
        Command::Limits(args) => limits::run(&args),
        Command::List(args) => on_tokio(list::run(args)),
        Command::Lists(args) => lists::run(&args),
        Command::Members(args) => members::run(&args),
        Command::Memory(args) => crowd::memory::run(&args),
        Command::Moderation(args) => moderation::run(&args),
        Command::Peak(args) => peak::run(&args),
        Command::Push(args) => on_tokio(push::run(args)),
        Command::PushModel(args) => push_model::run(&args),
        Command::Reactions(args) => on_tokio(reactions::run(args)),
        Command::Readers(args) => on_tokio(readers::run(args)),
        Command::Receipts(args) => on_tokio(receipts::run(args)),
        Command::Scale(args) => scale::run(&args),
        Command::Search(args) => on_tokio(search::run(args)),
        Command::Storm(args) => on_tokio(storm::run(args)),
        Command::Idle(args) => on_tokio(crowd::idle::run(args)),
        Command::Hold(args) => on_one_thread(crowd::hold::run(args)),
        Command::Fanout(args) => fanout::run(&args),
        Command::Feeds(args) => feeds::run(&args),
        Command::Firehose(args) => hot::firehose::run(&args),
        Command::Typing(args) => hot::typing::run(&args),
        Command::Growth(args) => growth::run(&args),
        Command::Unread(args) => on_tokio(unread::run(args)),
        Command::Kernel(args) => return kernels::run(&args).map(|()| true),
        Command::Load(args) => return fanout::load::run(&args).map(|()| true),
        Command::BareQuinn(args) => return fanout::bare::run(&args).map(|()| true),
    };
    outcome?.conclude(cli.json)
}

fn on_tokio<T>(work: impl Future<Output = anyhow::Result<T>>) -> anyhow::Result<T> {
    tokio::runtime::Runtime::new()?.block_on(work)
}

/// For a load that shares the cores with its servers, from which work stealing would take CPU time.
fn on_one_thread<T>(work: impl Future<Output = anyhow::Result<T>>) -> anyhow::Result<T> {
    tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?
        .block_on(work)
}
