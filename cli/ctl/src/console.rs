//! `throng ctl console`: issues a staff token, and prints the console's link for it.

use std::path::PathBuf;

use hyper::Method;
use serde::Deserialize;
use serde_json::json;
use throng_admin::api_client;
use throng_admin::cluster_file::ClusterFile;
use throng_output::failure::{Exit, Failure};
use throng_output::output;
use throng_server_api::staff::{Role, STAFF_SECONDS_MAX};

use super::members::{refused, unexpected_response};

const TOKENS: &str = "/v1/staff-tokens";

/// The arguments of `throng ctl console`.
#[derive(Debug, Clone, clap::Args)]
pub struct ConsoleArgs {
    /// Directory that contains cluster.json
    #[arg(long, value_name = "DIR")]
    cluster: PathBuf,
    /// The employee, whom sanctions and the audit log name
    #[arg(long)]
    name: String,
    /// viewer, moderator or admin
    #[arg(long)]
    role: Role,
    /// Lifetime of the link in seconds, at most eight hours
    #[arg(long, default_value_t = STAFF_SECONDS_MAX, value_parser = clap::value_parser!(u64).range(1..=STAFF_SECONDS_MAX))]
    seconds: u64,
    /// Print the link, the token and its expiry time as JSON
    #[arg(long)]
    json: bool,
}

#[derive(Deserialize)]
struct Issued {
    token: String,
    expires_s: u64,
}

pub async fn run(args: ConsoleArgs) -> Result<Exit, Failure> {
    let file = ClusterFile::read(&args.cluster)?;
    let body = json!({ "name": args.name, "role": args.role, "seconds": args.seconds });
    let (status, response) = api_client::call(&file, Method::POST, TOKENS, body.to_string()).await?;
    if !status.is_success() {
        return Err(refused(&response, TOKENS));
    }
    let Issued { token, expires_s } =
        serde_json::from_slice(&response).map_err(|error| unexpected_response(&error, TOKENS))?;
    let (status, _) = api_client::call(&file, Method::GET, "/console/", String::new()).await?;
    if !status.is_success() {
        output::note("the console is off; the link works once the core node has `console = true`");
    }
    let api = file
        .server_api
        .as_deref()
        .unwrap_or_default()
        .trim_end_matches('/');
    let link = format!("{api}/console/#token={token}");
    if args.json {
        output::print(json!({ "link": link, "token": token, "expires_s": expires_s }));
    } else {
        output::print(link);
    }
    Ok(Exit::Holds)
}
