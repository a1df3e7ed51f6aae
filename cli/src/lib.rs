//! Parses the command line, and dispatches to the package of each command.
//!
//! Command names, flags, JSON output and exit codes are a stable interface.

mod manual;

use std::io::Write;
use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::LazyLock;
use std::time::Duration;

use clap::{CommandFactory, Parser, Subcommand};
use throng_admin::token;
use throng_dev::{chat, export, replay, up};
use throng_output::failure::{Exit, Failure};
use throng_output::{log, output, threads};
use throng_server::{build, config, nodes};

/// The start of `--version`: the release, and the newest wire version and cluster version that it supports.
const VERSION: &str = concat!(env!("CARGO_PKG_VERSION"), " (wire 13, level 5)");

/// The commit comes last, because released tools parse the text before it.
static VERSION_AND_COMMIT: LazyLock<String> =
    LazyLock::new(|| format!("{VERSION} commit {}", build::commit()));

/// Group chat without a member limit.
///
/// Exit codes: 0 success, 1 a check failed, 2 usage or configuration error, 3 could not run.
#[derive(Debug, Parser)]
#[command(name = "throng", version = VERSION_AND_COMMIT.as_str(), propagate_version = true)]
struct Cli {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Run a complete cluster on this machine
    Up {
        #[command(flatten)]
        args: up::UpArgs,
        #[command(flatten)]
        log: log::LogArgs,
    },
    /// Run a core node
    Core {
        #[command(flatten)]
        args: nodes::NodeArgs,
        #[command(flatten)]
        log: log::LogArgs,
    },
    /// Run an edge
    Gateway {
        #[command(flatten)]
        args: nodes::NodeArgs,
        #[command(flatten)]
        log: log::LogArgs,
    },
    /// Print an example configuration, or check one
    #[command(subcommand)]
    Config(config::ConfigCommand),
    /// Generate man pages and shell completions
    Manual {
        /// Output directory, laid out like /usr/share, such as ~/.local/share
        dir: PathBuf,
    },
    /// Operate a cluster
    #[command(subcommand)]
    Ctl(throng_ctl::CtlCommand),
    /// Sign and print a token for a user
    Token {
        /// Directory that contains cluster.json
        #[arg(long, value_name = "DIR")]
        cluster: PathBuf,
        /// User name
        #[arg(long)]
        user: String,
        /// Token lifetime in seconds
        #[arg(long, default_value_t = token::LIFETIME.as_secs())]
        seconds: u64,
    },
    /// Chat in a channel from the terminal
    Chat(chat::ChatArgs),
    /// Print a channel's committed log as JSON lines, using quorum reads
    Export(export::ExportArgs),
    /// Replay a chat trace against a cluster and audit every delivery
    Replay(Box<replay::ReplayArgs>),
}

/// Tokio gives work to its blocking threads in turn, so with its default of 10 s a little work keeps all the threads of a peak alive.
/// Each has a heap of its own.
const BLOCKING_THREAD_IDLE_MAX: Duration = Duration::from_millis(200);

/// Parses the command line and runs it. A node first calls `tune_allocator`, because the binary chooses the allocator.
pub fn run(commit: &'static str, tune_allocator: fn()) -> ExitCode {
    build::set_commit(commit);
    let cli = match Cli::try_parse() {
        Ok(cli) => cli,
        Err(clap_error) => return exit_code(print_clap_error(&clap_error)),
    };
    log::to_stderr(match &cli.command {
        Command::Up { log, .. } | Command::Core { log, .. } | Command::Gateway { log, .. } => log.log_format,
        _ => log::Format::Text,
    });
    let is_node = matches!(cli.command, Command::Core { .. } | Command::Gateway { .. });
    if is_node {
        tune_allocator();
    }
    let mut runtime = match threads::configured() {
        // With one thread, the current-thread scheduler avoids the overhead of work stealing.
        Ok(Some(1)) if is_node => tokio::runtime::Builder::new_current_thread(),
        Ok(_) => tokio::runtime::Builder::new_multi_thread(),
        Err(failure) => return exit_code(Err(failure)),
    };
    runtime.enable_all().thread_keep_alive(BLOCKING_THREAD_IDLE_MAX);
    let runtime = match runtime.build() {
        Ok(runtime) => runtime,
        Err(error) => {
            output::note(format_args!("error: cannot start the runtime: {error}"));
            return ExitCode::from(Exit::CouldNotRun as u8);
        }
    };
    let outcome = runtime.block_on(dispatch(cli.command));
    // Remaining tasks, such as those sending a closed connection's last packets, must not delay the exit.
    runtime.shutdown_background();
    exit_code(outcome)
}

/// Prints clap's help, version or usage error. A failed write of help or version fails the command, like any other output.
fn print_clap_error(clap_error: &clap::Error) -> Result<Exit, Failure> {
    let printed = clap_error.print().and_then(|()| std::io::stdout().flush());
    match printed {
        _ if clap_error.use_stderr() => Ok(Exit::Usage),
        Ok(()) => Ok(Exit::Holds),
        Err(error) => Err(output::record_write_error(&error)),
    }
}

fn exit_code(outcome: Result<Exit, Failure>) -> ExitCode {
    match output::outcome(outcome) {
        Ok(exit) => ExitCode::from(exit as u8),
        Err(failure) => {
            output::failure(&failure);
            ExitCode::from(failure.exit as u8)
        }
    }
}

async fn dispatch(command: Command) -> Result<Exit, Failure> {
    match command {
        Command::Up { args, .. } => up::run(args).await,
        Command::Core { args, .. } => nodes::core(args).await,
        Command::Gateway { args, .. } => nodes::gateway(args).await,
        Command::Config(command) => config::run(command),
        Command::Manual { dir } => manual::run(&dir, Cli::command()).map(|()| Exit::Holds),
        Command::Ctl(command) => throng_ctl::run(command).await,
        Command::Token {
            cluster,
            user,
            seconds,
        } => token::run(&cluster, &user, seconds).map(|()| Exit::Holds),
        Command::Chat(args) => chat::run(args).await,
        Command::Export(args) => export::run(args).await,
        Command::Replay(args) => replay::run(*args).await,
    }
}

#[cfg(test)]
mod tests {
    use throng_protocol::cluster::{BUILD, NEWEST_VERSION};
    use throng_protocol::model::ClusterVersion;

    use super::*;

    #[test]
    fn the_version_string_has_the_newest_wire_and_cluster_version() {
        let known = format!(
            "{BUILD} (wire {NEWEST_VERSION}, level {})",
            ClusterVersion::NEWEST
        );
        assert_eq!(VERSION, known);
    }

    #[test]
    fn value_names_in_the_help_describe_one_value() {
        let mut commands = vec![Cli::command()];
        while let Some(command) = commands.pop() {
            for name in command
                .get_arguments()
                .filter_map(clap::Arg::get_value_names)
                .flatten()
            {
                let is_misleading =
                    ["CLUSTER", "FOLDER", "CORES", "EDGES", "SERVER_APIS"].contains(&name.as_str());
                assert!(!is_misleading, "<{name}> of `{}`", command.get_name());
            }
            commands.extend(command.get_subcommands().cloned());
        }
    }
}
