//! `throng ctl members`: bulk import, export and removal of a group's members, and its bans, through the Server API. `throng ctl words`
//! shares its file readers.

mod artifact;
mod bans;
mod cell;
pub(crate) mod client;
mod export;
mod import;
pub(crate) mod layout;
pub(crate) mod progress;
mod reader;
mod records;
mod refused;
mod remove;
pub mod word_file;

use std::path::PathBuf;
use std::time::Duration;

use throng_admin::cluster_file::ClusterFile;
use throng_admin::{datetime, diagnosis};
use throng_output::failure::{Exit, Failure};
use throng_protocol::cluster::MEMBERS_PAGE_MAX;
use throng_protocol::ids::GroupId;

use self::client::Client;

/// Users per request.
const BATCH_USERS: usize = MEMBERS_PAGE_MAX as usize;

/// The subcommands of `throng ctl members`.
#[derive(Debug, Clone, clap::Subcommand)]
pub enum MembersCommand {
    /// Add the users in a list or CSV file to a group; safe to rerun after an interruption
    Import(import::ImportArgs),
    /// Write a group's members as CSV
    Export(export::ExportArgs),
    /// Remove, and optionally ban, all members who joined after a given time
    Remove(remove::RemoveArgs),
    /// List a group's bans
    Bans(bans::BansArgs),
    /// Lift a user's ban from a group
    Unban(bans::UnbanArgs),
}

/// The arguments that all subcommands share.
#[derive(Debug, Clone, clap::Args)]
pub struct GroupArgs {
    /// Directory that contains cluster.json
    #[arg(long, value_name = "DIR")]
    cluster: PathBuf,
    /// Group name
    #[arg(long, value_parser = GroupId::new)]
    group: GroupId,
    /// How long a failing request is retried, such as 30s or 10m
    #[arg(long, value_name = "DURATION", default_value = "2m", value_parser = datetime::parse_duration)]
    patience: Duration,
    /// Print the result as one JSON object
    #[arg(long)]
    json: bool,
}

/// The actor and the reason of a sanction.
#[derive(Debug, Clone, clap::Args)]
struct NoteArgs {
    /// The employee to record as the actor, who need not be a user
    #[arg(long, value_name = "NAME")]
    staff: Option<String>,
    /// The reason to record
    #[arg(long, value_name = "TEXT")]
    reason: Option<String>,
}

impl NoteArgs {
    /// The Server API's fields. Unset ones are omitted, because an older release refuses them.
    fn fields(&self) -> impl Iterator<Item = (&'static str, &str)> {
        let fields = [("staff", &self.staff), ("reason", &self.reason)];
        fields
            .into_iter()
            .filter_map(|(name, value)| Some((name, value.as_deref()?)))
    }
}

pub async fn run(command: MembersCommand) -> Result<Exit, Failure> {
    let common = match &command {
        MembersCommand::Import(args) => &args.common,
        MembersCommand::Export(args) => &args.common,
        MembersCommand::Remove(args) => &args.common,
        MembersCommand::Bans(args) => &args.common,
        MembersCommand::Unban(args) => &args.common,
    };
    let file = ClusterFile::read(&common.cluster)?;
    let client = Client::connect(&file, common).await?;
    let work = async {
        match &command {
            MembersCommand::Import(args) => import::run(&client, args).await,
            MembersCommand::Export(args) => export::run(&client, args).await,
            MembersCommand::Remove(args) => remove::run(&client, args).await,
            MembersCommand::Bans(args) => bans::list(&client, args).await,
            MembersCommand::Unban(args) => bans::unban(&client, args).await,
        }
    };
    diagnosis::with_diagnosis(&file, Box::pin(work)).await
}
