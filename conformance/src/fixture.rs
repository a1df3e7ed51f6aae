//! The fixture of a throng cluster: it arranges what the client protocol cannot, through the Server API and `throng ctl`.
//!
//! It runs as a separate process, like the fixture of any other server; [`Program`] is the calling side.
use std::collections::BTreeMap;
use std::fmt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;

use anyhow::{Context as _, Result, ensure};
use parking_lot::Mutex;
use serde::Deserialize;
use serde_json::{Value as Json, json};

mod api;
mod edge;
mod hook;
mod operations;
mod program;
mod scratch;

use self::api::Api;
use self::edge::Edge;
pub use self::program::Program;
use self::scratch::Scratch;

#[derive(clap::Args)]
pub struct Args {
    /// The cluster.json of `throng up` or `throng ctl adopt`
    file: PathBuf,
    /// The throng binary [default: the one beside this program, or on the PATH]
    #[arg(long)]
    binary: Option<PathBuf>,
}

/// The parts of `cluster.json` that the suite uses.
#[derive(Deserialize)]
pub struct Cluster {
    pub edges: Vec<String>,
    #[serde(default)]
    pub web_sockets: Vec<String>,
    pub page: Option<String>,
    pub ca_cert: PathBuf,
    pub app_id: String,
    pub app_key_id: Option<String>,
    pub app_secret: String,
    server_api: Option<String>,
    api_key: Option<String>,
}

/// An error that skips the case instead of failing it.
#[derive(Debug)]
struct Unsupported(&'static str);

impl fmt::Display for Unsupported {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(self.0)
    }
}

struct Fixture {
    directory: PathBuf,
    binary: Option<PathBuf>,
    api: Option<Api>,
    /// By app.
    api_keys: Mutex<BTreeMap<String, String>>,
    edges: Mutex<BTreeMap<u64, Edge>>,
    clusters: Mutex<BTreeMap<u64, Arc<Mutex<Scratch>>>>,
}

/// Serves requests concurrently until stdin ends.
pub fn run(args: &Args) -> Result<bool> {
    let fixture = &Fixture::open(args).with_context(|| format!("cannot use {}", args.file.display()))?;
    std::thread::scope(|scope| {
        for line in std::io::stdin().lines() {
            let request: Json = line?.parse().context("a request is not JSON")?;
            scope.spawn(move || {
                let (key, value) = match fixture.route(request.clone()) {
                    Ok(result) => ("ok", result),
                    Err(error) if error.is::<Unsupported>() => ("unsupported", json!(error.to_string())),
                    Err(error) => ("error", json!(format!("{error:#}"))),
                };
                crate::print(&json!({ "id": request["id"], key: value }).to_string())
            });
        }
        Ok(true)
    })
}

impl Fixture {
    fn open(args: &Args) -> Result<Self> {
        let cluster: Cluster = serde_json::from_value(std::fs::read_to_string(&args.file)?.parse()?)?;
        let directory = std::path::absolute(&args.file)?.with_file_name("");
        let ca_pem = std::fs::read_to_string(directory.join(&cluster.ca_cert))?;
        let mut candidates = vec![std::env::current_exe()?.with_file_name("throng")];
        candidates.extend(
            std::env::split_paths(&std::env::var_os("PATH").unwrap_or_default())
                .map(|path| path.join("throng")),
        );
        Ok(Self {
            directory,
            binary: args
                .binary
                .clone()
                .or_else(|| candidates.into_iter().find(|path| path.is_file())),
            api: cluster.server_api.map(|url| Api::new(url, &ca_pem)).transpose()?,
            api_keys: Mutex::new(
                cluster
                    .api_key
                    .map(|key| (cluster.app_id, key))
                    .into_iter()
                    .collect(),
            ),
            edges: Mutex::default(),
            clusters: Mutex::default(),
        })
    }

    /// Serves a request on the temporary cluster that it names, or else on the target.
    fn route(&self, mut request: Json) -> Result<Json> {
        if request["op"] == "start_cluster" {
            let id = request["id"].as_u64().context("`id` is missing")?;
            let scratch = Scratch::start(self.binary()?)?;
            let started = scratch.describe(id)?;
            self.clusters.lock().insert(id, Arc::new(Mutex::new(scratch)));
            return Ok(started);
        }
        let named = request
            .as_object_mut()
            .and_then(|fields| fields.remove("cluster")?.as_u64());
        let Some(id) = named else {
            return self.serve(&request);
        };
        let scratch = self
            .clusters
            .lock()
            .get(&id)
            .cloned()
            .context("there is no such cluster")?;
        if request["op"] == "stop_cluster" {
            self.clusters.lock().remove(&id);
            return Ok(Json::Null);
        }
        scratch.lock().serve(&request)
    }

    fn serve(&self, request: &Json) -> Result<Json> {
        let text = |field: &str| {
            request[field]
                .as_str()
                .with_context(|| format!("`{field}` is missing"))
        };
        let key = |printed: Json| json!({ "key_id": printed["kid"], "secret": printed["secret"] });
        let edge = request["edge"].as_u64().unwrap_or_default();
        match text("op")? {
            "create_app" => self.ctl("app create", &[text("app")?]).map(key),
            "delete_app" => self.ctl("app delete --yes", &[text("app")?]),
            "add_key" => self.ctl("app key add --app", &[text("app")?]).map(key),
            "remove_key" => self.ctl("app key remove --force --app", &[text("app")?, text("key_id")?]),
            "set_connection_cap" => self.ctl(
                "limits set --scope user --kind connection --app",
                &[text("app")?, "--max", &request["max"].to_string()],
            ),
            "start_edge" => {
                let edge = Edge::start(self.binary()?, &self.directory, request)?;
                let started = json!({ "edge": edge.id, "addresses": edge.addresses });
                self.edges.lock().insert(edge.id, edge);
                Ok(started)
            }
            "drain_edge" => {
                self.edges
                    .lock()
                    .get(&edge)
                    .context("there is no such edge")?
                    .drain()?;
                Ok(Json::Null)
            }
            "stop_edge" => {
                // Stopping takes time, so it happens outside the lock.
                let stopped = self.edges.lock().remove(&edge);
                drop(stopped);
                Ok(Json::Null)
            }
            operation => {
                let route = operations::ROUTES.iter().find(|route| route.0 == operation);
                let (_, method, path) = route.context(Unsupported("the operation is unknown"))?;
                let api = self
                    .api
                    .as_ref()
                    .context(Unsupported("cluster.json names no Server API"))?;
                let api_key = self.api_key(text("app")?)?;
                if operation != "set_hook" {
                    return api.call(&api_key, method, path, request);
                }
                ensure!(
                    api.is_local(),
                    Unsupported("only a cluster on this machine reaches the hook")
                );
                api.call(&api_key, method, path, &hook::start(request)?)
            }
        }
    }

    fn api_key(&self, app: &str) -> Result<String> {
        if let Some(key) = self.api_keys.lock().get(app) {
            return Ok(key.clone());
        }
        let added = self.ctl(
            "api-key add --app",
            &[app, &format!("conformance-{:x}", rand::random::<u32>())],
        )?;
        let key = added["key"].as_str().context("`throng ctl` printed no API key")?;
        self.api_keys.lock().insert(app.to_owned(), key.to_owned());
        Ok(key.to_owned())
    }

    fn binary(&self) -> Result<&Path> {
        self.binary
            .as_deref()
            .context(Unsupported("put `throng` on the PATH"))
    }

    fn ctl(&self, command: &str, arguments: &[&str]) -> Result<Json> {
        let mut ctl = Command::new(self.binary()?);
        ctl.arg("ctl")
            .args(command.split(' '))
            .args(arguments)
            .args(["--json", "--cluster"])
            .arg(&self.directory);
        let output = ctl.output().context("cannot run `throng ctl`")?;
        ensure!(
            output.status.success(),
            "throng ctl {command}: {}",
            String::from_utf8_lossy(&output.stderr).trim()
        );
        Ok(String::from_utf8_lossy(&output.stdout).parse()?)
    }
}
