//! `throng ctl api`: sends one request to the Server API.

use std::path::PathBuf;

use hyper::Method;

use crate::cli::cluster_file::ClusterFile;
use crate::cli::failure::{Exit, Failure};
use crate::cli::{api_client, tell};

/// The arguments of `throng ctl api`.
#[derive(Debug, Clone, clap::Args)]
pub struct ApiArgs {
    /// Directory that contains cluster.json
    #[arg(long, value_name = "DIR")]
    cluster: PathBuf,
    /// HTTP method: GET, POST, PUT, PATCH or DELETE
    method: Method,
    /// Request path, such as /v1/groups/town; `GET /openapi.json` lists the routes
    path: String,
    /// JSON request body
    body: Option<String>,
    /// Idempotency key: a repeated send or change is deduplicated for 48 hours
    #[arg(long, value_name = "KEY")]
    idempotency_key: Option<String>,
}

/// Asks, and prints the answer. An answer that is an error is a failure.
pub async fn run(args: ApiArgs) -> Result<Exit, Failure> {
    let file = ClusterFile::read(&args.cluster)?;
    let body = args.body.unwrap_or_default();
    let (status, body) =
        api_client::ask_once(&file, args.method, &args.path, body, args.idempotency_key).await?;
    tell::say(String::from_utf8_lossy(&body));
    match status.is_success() {
        true => Ok(Exit::Holds),
        false => Ok(Exit::Broken),
    }
}
