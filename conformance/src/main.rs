//! The conformance suite of the throng protocol (docs/conformance.md).
//!
//! It depends on no other throng package, so it shares no bug with the server or the SDKs. A `case` judges a `server` or a `client`
//! over a connection of `net`; `runner` grades it, and `report` presents the verdicts.
use std::io::{ErrorKind, Write as _};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::Arc;

use anyhow::Result;
use clap::Parser;

use crate::case::Role;
use crate::runner::Subject;
use crate::suite::Implementation;
use crate::target::Target;

mod case;
mod client;
mod coverage;
mod fixture;
mod frame;
mod net;
mod prelude;
mod proxy;
mod report;
mod rewrite;
mod rows;
mod runner;
mod self_test;
mod server;
mod spec;
mod suite;
mod table;
mod target;
mod text_file;
mod value;
mod wire_log;

/// Judge a server or a client against the throng protocol specification.
///
/// Exit codes: 0 success, 1 a case failed or a threshold was missed, 2 usage or configuration error.
#[derive(Parser)]
#[command(name = "throng-conformance", version)]
enum Command {
    /// Judge a server; this leaves users, groups and messages on it
    Server {
        /// A target file, or the cluster.json of `throng up`
        #[arg(long, value_name = "FILE")]
        target: PathBuf,
        #[command(flatten)]
        options: suite::Options,
    },
    /// Judge a client library through its adapter
    Client {
        #[command(flatten)]
        options: suite::Options,
        /// The adapter and its arguments
        #[arg(last = true, required = true)]
        command: Vec<String>,
    },
    /// List the cases
    List(suite::Selection),
    /// Show how many clauses the cases judge, and why the others cannot be judged
    Coverage(coverage::Args),
    /// Check that injected faults fail their clauses, and that lawful variations pass
    SelfTest(self_test::Args),
    /// Print a Markdown table of implementations
    Table {
        /// Reports written with --json
        #[arg(required = true)]
        reports: Vec<PathBuf>,
    },
    /// Act as the fixture of a throng cluster; `server` starts it
    Fixture(fixture::Args),
}

fn main() -> ExitCode {
    let passed = match Command::parse() {
        Command::Server { target, options } => suite::run(|| server(&target), &options),
        Command::Client { options, command } => suite::run(|| client(&command), &options),
        Command::List(selection) => suite::list(&selection),
        Command::Coverage(args) => coverage::run(&args),
        Command::SelfTest(args) => self_test::run(&args),
        Command::Table { reports } => table::run(&reports),
        Command::Fixture(args) => fixture::run(&args),
    };
    match passed {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::FAILURE,
        Err(error) => {
            eprintln!("error: {}", wire_log::printable(&format!("{error:#}")));
            ExitCode::from(2)
        }
    }
}

fn server(path: &Path) -> Result<Implementation> {
    let target = Target::load(path)?;
    Ok(Implementation {
        name: target.name.clone(),
        role: Role::Server,
        transports: target.addresses.keys().copied().collect(),
        features: target.features.clone().unwrap_or_default(),
        subject: Subject::Server(Arc::new(target)),
        arguments: vec!["--target".to_owned(), path.display().to_string()],
    })
}

fn client(command: &[String]) -> Result<Implementation> {
    let declaration = client::declaration(command).map_err(anyhow::Error::msg)?;
    let features = declaration["features"].to_json();
    let features = features.as_array();
    let declared = |transport: &net::Transport| {
        declaration
            .list("transports")
            .iter()
            .any(|name| name == transport.name())
    };
    Ok(Implementation {
        name: declaration.str("name").to_owned(),
        role: Role::Client,
        transports: net::Transport::ALL.into_iter().filter(declared).collect(),
        features: features
            .into_iter()
            .flatten()
            .filter_map(|name| Some(name.as_str()?.to_owned()))
            .collect(),
        subject: Subject::Client(command.into()),
        arguments: [&["--".to_owned()], command].concat(),
    })
}

/// Prints a line. Unlike `println!`, it tolerates a reader that has left, such as `head`.
fn print(line: &str) -> std::io::Result<()> {
    match writeln!(std::io::stdout().lock(), "{line}") {
        Err(error) if error.kind() == ErrorKind::BrokenPipe => Ok(()),
        other => other,
    }
}
