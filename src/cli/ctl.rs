//! `throng ctl`: cluster administration.

mod adopt;
mod api;
mod backup;
mod edge;
mod fetch;
mod leaders;
mod members;
mod node;
mod status;
mod upgrade;
mod user;
mod verify;

use std::path::PathBuf;

use clap::Subcommand;

use super::admin::Admin;
use super::cluster_file::ClusterFile;
use super::failure::{Exit, Failure};
use super::{nodes, server_api, tell};

pub(super) use status::look;
pub(super) use verify::{Counts, whole_store};

/// The subcommands of `throng ctl`.
#[derive(Debug, Clone, Subcommand)]
pub enum CtlCommand {
    /// Show cluster health, suggested fixes and the state of each process
    Status(status::StatusArgs),
    /// Show whether a user is online, and at which edges
    User(user::UserArgs),
    /// Show each edge's clients and history cache statistics
    Edge(edge::EdgeArgs),
    /// Show or transfer shard leadership
    Leaders(leaders::LeadersArgs),
    /// List, add, replace, remove or drain core nodes
    #[command(subcommand)]
    Node(node::NodeCommand),
    /// Show the progress of a rolling upgrade, or finish it
    Upgrade(upgrade::UpgradeArgs),
    /// Back up a running core node to a directory or an S3-compatible store
    Backup(backup::BackupArgs),
    /// Download a backup from an S3-compatible store and verify it
    Fetch(fetch::FetchArgs),
    /// Check the integrity of a backup or of a stopped node's data, or compare the replicas of a running cluster
    Verify(verify::VerifyArgs),
    /// Disaster recovery: create a single-node cluster from a backup or from a surviving core node
    Recover(nodes::RecoverArgs),
    /// Remove a member from a group, which ends their sending and receiving
    Kick(members::MemberArgs),
    /// Temporarily stop a member from sending in a group
    Mute {
        #[command(flatten)]
        member: members::MemberArgs,
        /// Duration in seconds; 0 unmutes
        #[arg(long)]
        seconds: u64,
    },
    /// Send a request to the Server API
    Api(api::ApiArgs),
    /// Manage an app's Server API keys
    #[command(subcommand)]
    ApiKey(ApiKeyCommand),
    /// Write cluster.json for manually started nodes, and register an app
    Adopt(adopt::AdoptArgs),
}

/// Server API key management. To rotate a key, add a new one, deploy it to the back end, and remove the old one.
#[derive(Debug, Clone, Subcommand)]
pub enum ApiKeyCommand {
    /// Create a key and print it; it is shown only once
    Add {
        /// Directory that contains cluster.json
        #[arg(long, value_name = "DIR")]
        cluster: PathBuf,
        /// Key id, unique within the app: letters, digits, - and _
        id: String,
    },
    /// Revoke a key; takes effect within moments
    Remove {
        /// Directory that contains cluster.json
        #[arg(long, value_name = "DIR")]
        cluster: PathBuf,
        /// Key id
        id: String,
    },
    /// List the key ids
    List {
        /// Directory that contains cluster.json
        #[arg(long, value_name = "DIR")]
        cluster: PathBuf,
    },
}

async fn api_key(command: ApiKeyCommand) -> Result<Exit, Failure> {
    let (ApiKeyCommand::Add { cluster, .. }
    | ApiKeyCommand::Remove { cluster, .. }
    | ApiKeyCommand::List { cluster }) = &command;
    let file = ClusterFile::read(cluster)?;
    let admin = Admin::connect(&file).await?;
    let keys = admin.api_keys(&file.app_id).await?;
    let known = |id: &str| keys.iter().any(|key| key.kid == id);
    match &command {
        ApiKeyCommand::Add { id, .. } => {
            if known(id) {
                return Err(Failure::usage(
                    format!("the app already has a key {id:?}"),
                    "the id",
                    "choose another id, or remove that key first",
                ));
            }
            if tell::is_thrown_away() {
                return Err(Failure::usage(
                    "no key was created: it is shown only once, and stdout is closed or /dev/null",
                    "stdout",
                    "print it to a terminal, or redirect it to a private file",
                ));
            }
            let key = server_api::new_key(&file.app_id, id)?;
            admin.add_api_key(&file.app_id, key.kept()).await?;
            tell::say(key.reveal());
            if let Err(lost) = tell::said() {
                return Err(take_back(&admin, &file.app_id, id, &lost).await);
            }
        }
        ApiKeyCommand::Remove { id, .. } => {
            if !known(id) {
                return Err(Failure::usage(
                    format!("the app has no key {id:?}"),
                    "the id",
                    "`throng ctl api-key list` lists the keys",
                ));
            }
            admin.remove_api_key(&file.app_id, id).await?;
        }
        ApiKeyCommand::List { .. } => keys.iter().for_each(|key| tell::say(&key.kid)),
    }
    Ok(Exit::Holds)
}

/// Removes a key whose secret nobody has seen.
async fn take_back(admin: &Admin, app: &str, id: &str, lost: &Failure) -> Failure {
    let why = &lost.what;
    match admin.remove_api_key(app, id).await {
        Ok(()) => Failure::new(
            format!("the key could not be printed, so it was removed: {why}"),
            &lost.place,
            "redirect the output to a writable destination, and add the key again",
        ),
        Err(error) => Failure::new(
            format!("the key could not be printed ({why}) or removed: {}", error.what),
            &lost.place,
            format!(
                "its secret is lost: run `throng ctl api-key remove --cluster DIR {id}`, and add it again"
            ),
        ),
    }
}

/// Does it.
pub async fn run(command: CtlCommand) -> Result<Exit, Failure> {
    match command {
        CtlCommand::Status(args) => status::run(args).await,
        CtlCommand::User(args) => user::run(args).await,
        CtlCommand::Edge(args) => edge::run(args).await,
        CtlCommand::Leaders(args) => leaders::run(args).await,
        CtlCommand::Node(command) => node::run(command).await,
        CtlCommand::Upgrade(args) => upgrade::run(args).await,
        CtlCommand::Backup(args) => backup::run(args).await,
        CtlCommand::Fetch(args) => fetch::run(args).await,
        CtlCommand::Verify(args) => verify::run(&args).await,
        CtlCommand::Recover(args) => nodes::recover::run(args).await,
        CtlCommand::ApiKey(command) => api_key(command).await,
        CtlCommand::Api(args) => api::run(args).await,
        CtlCommand::Kick(member) => members::kick(member).await,
        CtlCommand::Mute { member, seconds } => members::mute(member, seconds).await,
        CtlCommand::Adopt(args) => adopt::run(args).await,
    }
}
