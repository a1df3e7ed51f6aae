//! `throng ctl`: cluster administration.

mod adopt;
mod api;
mod api_key;
mod app;
mod backup;
mod backups;
mod bulk;
mod certs;
mod compact;
mod console;
mod edge;
mod events;
mod fetch;
mod files;
#[cfg(test)]
#[path = "../../admin/src/fixtures.rs"]
mod fixtures;
mod history;
mod leaders;
mod limits;
mod members;
mod node;
mod pools;
mod push;
mod repository;
mod roles;
mod s3;
mod search;
mod shards;
mod status;
mod upgrade;
mod user;
mod verify;
mod web_sockets;
mod why;
mod words;

use clap::Subcommand;
use futures_util::future::LocalBoxFuture;
use throng_output::failure::{Exit, Failure};
use throng_server::nodes;

/// The subcommands of `throng ctl`.
#[derive(Debug, Clone, Subcommand)]
pub enum CtlCommand {
    /// Show cluster health, suggested fixes and the state of each process
    Status(status::StatusArgs),
    /// Show where a user is online, manage their notification settings and devices, or sign them out
    User(user::UserArgs),
    /// Show each edge's clients, history cache statistics and busiest channels
    Edge(edge::EdgeArgs),
    /// Explain why a message was late, or list the slowest recent messages
    Why(why::WhyArgs),
    /// Show or transfer shard leadership
    Leaders(leaders::LeadersArgs),
    /// List, add, replace, remove or drain core nodes
    #[command(subcommand)]
    Node(node::NodeCommand),
    /// List, balance, move, add or close shards
    #[command(subcommand)]
    Shards(shards::ShardsCommand),
    /// List pools of dedicated core nodes, and assign apps or groups to them
    #[command(subcommand)]
    Pools(pools::PoolsCommand),
    /// Show the progress of a rolling upgrade, or finish it
    Upgrade(upgrade::UpgradeArgs),
    /// Back up a running cluster to a directory or an S3-compatible store
    Backup(backup::BackupArgs),
    /// List, verify or prune the incremental backups in a repository
    #[command(subcommand)]
    Backups(backups::BackupsCommand),
    /// Download a backup from an S3-compatible store or a repository of incremental backups, and verify it
    Fetch(fetch::FetchArgs),
    /// Check the integrity of a backup or of a stopped node's data, or compare the replicas of a running cluster
    Verify(verify::VerifyArgs),
    /// Shrink the LMDB file of a stopped core node, and drop the deleted bytes in it
    ///
    /// Raft logs and segments are kept as they are. To remove deleted text from them too, follow "Rewrite the stores" in
    /// docs/operate/deleted-data.md.
    Compact(compact::CompactArgs),
    /// Recover shards that have lost their quorum (--shard), or the whole cluster from a backup or a surviving core node
    Recover(nodes::RecoverArgs),
    /// Check the store of attachments, or let a restored cluster delete from it
    #[command(subcommand)]
    Files(files::FilesCommand),
    /// Show the progress of the search indexes, or rebuild them
    Search(search::SearchArgs),
    /// Remove a member from a group, which ends their sending and receiving
    Kick(members::MemberArgs),
    /// Temporarily stop a member from sending in a group
    Mute {
        #[command(flatten)]
        #[expect(missing_docs, reason = "clap would take a doc comment for help text")]
        member: members::MemberArgs,
        /// Duration in seconds; 0 unmutes
        #[arg(long)]
        seconds: u64,
    },
    /// Import or export a group's members, remove or ban those who joined after a given time, or list and lift bans
    #[command(subcommand)]
    Members(bulk::MembersCommand),
    /// Import groups and messages from another service or cluster, or export them
    #[command(subcommand)]
    History(history::HistoryCommand),
    /// Send a request to the Server API
    Api(api::ApiArgs),
    /// Manage an app's Server API keys
    #[command(subcommand)]
    ApiKey(api_key::ApiKeyCommand),
    /// Issue a staff token, and print the console's link for it
    Console(console::ConsoleArgs),
    /// List, create or delete apps, and rotate their token keys
    #[command(subcommand)]
    App(app::AppCommand),
    /// Show or change an app's rate limits, and show the busiest groups, channels and users
    #[command(subcommand)]
    Limits(limits::LimitsCommand),
    /// Load, show, select or remove an app's word lists
    #[command(subcommand)]
    Words(words::WordsCommand),
    /// Show the state of offline push, pause or resume it, send a test notification, or explain a decision
    #[command(subcommand)]
    Push(push::PushCommand),
    /// Follow an app's events, turn them on or off, or show the state of its webhooks
    #[command(subcommand)]
    Events(events::EventsCommand),
    /// Create a cluster's CA, and issue or renew the certificates of its nodes and its operator
    Certs(certs::CertsArgs),
    /// Write cluster.json for manually started nodes, and register an app
    Adopt(adopt::AdoptArgs),
}

/// Runs a subcommand.
pub fn run(command: CtlCommand) -> LocalBoxFuture<'static, Result<Exit, Failure>> {
    Box::pin(dispatch(command))
}

async fn dispatch(command: CtlCommand) -> Result<Exit, Failure> {
    match command {
        CtlCommand::Status(args) => status::run(args).await,
        CtlCommand::User(args) => user::run(args).await,
        CtlCommand::Edge(args) => edge::run(args).await,
        CtlCommand::Why(args) => why::run(args).await,
        CtlCommand::Leaders(args) => leaders::run(args).await,
        CtlCommand::Node(command) => node::run(command).await,
        CtlCommand::Shards(command) => shards::run(command).await,
        CtlCommand::Pools(command) => pools::run(command).await,
        CtlCommand::Upgrade(args) => upgrade::run(args).await,
        CtlCommand::Backup(args) => backup::run(args).await,
        CtlCommand::Backups(command) => backups::run(command).await,
        CtlCommand::Fetch(args) => fetch::run(args).await,
        CtlCommand::Verify(args) => verify::run(&args).await,
        CtlCommand::Compact(args) => compact::run(&args),
        CtlCommand::Recover(args) => nodes::recover::run(args).await,
        CtlCommand::Files(command) => files::run(command).await,
        CtlCommand::Search(args) => search::run(args).await,
        CtlCommand::ApiKey(command) => api_key::run(command).await,
        CtlCommand::Console(args) => console::run(args).await,
        CtlCommand::App(command) => app::run(command).await,
        CtlCommand::Limits(command) => limits::run(command).await,
        CtlCommand::Words(command) => words::run(command).await,
        CtlCommand::Push(command) => push::run(command).await,
        CtlCommand::Events(command) => events::run(command).await,
        CtlCommand::Api(args) => api::run(args).await,
        CtlCommand::Kick(member) => members::kick(member).await,
        CtlCommand::Mute { member, seconds } => members::mute(member, seconds).await,
        CtlCommand::Members(command) => bulk::run(command).await,
        CtlCommand::History(command) => Box::pin(history::run(command)).await,
        CtlCommand::Certs(args) => certs::run(&args),
        CtlCommand::Adopt(args) => adopt::run(args).await,
    }
}
