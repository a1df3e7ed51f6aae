//! `throng chat`: a line-based terminal client.

mod channel_list;
mod commands;
mod event_loop;
mod execute;
mod files;
mod history;
mod input;
mod lines;
mod names;
mod notifications;
mod open_channel;
mod presence;
mod render;
mod search;
mod skips;
mod stall;
mod threads;

use std::fmt;
use std::io::IsTerminal;
use std::path::PathBuf;
use std::sync::LazyLock;
use std::time::Duration;

use futures_util::future::LocalBoxFuture;
use throng_admin::cluster_file::ClusterFile;
use throng_admin::ids;
use throng_client::{ChannelId, Client, ConnectError, DeviceId, GroupId};
use throng_output::failure::{Exit, Failure};
use throng_output::output;
use throng_output::signals::Signals;

use crate::sdk::Sdk;
use event_loop::EventLoop;
use open_channel::{Target, open};
use stall::StallReporter;

/// How long the first connection and each retryable request are retried before chat reports a failure.
const RETRY_TIMEOUT: Duration = Duration::from_secs(120);

/// The content type of the typing indicator signal.
const TYPING: &str = "typing";

/// The arguments of `throng chat`.
#[derive(Debug, Clone, clap::Args)]
pub struct ChatArgs {
    /// Directory that contains cluster.json
    #[arg(long, value_name = "DIR")]
    cluster: PathBuf,
    /// User name to sign in as
    #[arg(long)]
    user: String,
    /// Group to join; created if missing
    #[arg(long, required_unless_present = "with")]
    group: Option<String>,
    /// Open the direct chat with this user instead of a group
    #[arg(long, value_name = "USER", conflicts_with_all = ["group", "channel"])]
    with: Option<String>,
    /// Channel to open; created if missing. Default: the group's default channel
    #[arg(long)]
    channel: Option<String>,
    /// Use this token instead of signing one with the app secret
    #[arg(long)]
    token: Option<String>,
    /// Print every message of a busy channel. Default: skip some in a terminal
    #[arg(long)]
    no_skip: bool,
}

/// The channel that the chat is in.
#[derive(Debug, Clone)]
struct Room {
    group: GroupId,
    channel: ChannelId,
}

/// Runs the chat until the input or the subscription ends, or the process is interrupted.
pub fn run(args: ChatArgs) -> LocalBoxFuture<'static, Result<Exit, Failure>> {
    Box::pin(run_chat(args))
}

async fn run_chat(args: ChatArgs) -> Result<Exit, Failure> {
    let mut signals = Signals::listen(false)?;
    let user = ids::user(&args.user)?;
    let target = match &args.with {
        Some(peer) => Target::Direct(ids::user(peer)?),
        None => Target::Group(
            ids::group(args.group.as_deref().unwrap_or_default())?,
            args.channel.as_deref().map(ids::channel).transpose()?,
        ),
    };
    let file = ClusterFile::read(&args.cluster)?;
    let sdk = Sdk::new(&args.cluster, &file, RETRY_TIMEOUT)?.with_fallback();
    let client = sdk.start(user.as_str(), args.token.as_deref(), &device_name())?;
    let mut reporter = StallReporter::new(&client, &file.edges);
    let allow_skip = is_interactive() && !args.no_skip;
    let startup = async {
        // The requests are queued until the session opens. If it never does, `open` reports the reason.
        let opened = async { Ok::<_, Failure>(open(&client, target, allow_skip).await) };
        let ((), opened) = tokio::try_join!(wait_for_session(&client, &sdk, &file.edges), opened)?;
        EventLoop::start(&client, opened?).await
    };
    let event_loop = tokio::select! {
        event_loop = reporter.report_during(startup) => event_loop,
        () = signals.next() => return Ok(Exit::Holds),
    };
    let outcome = match event_loop {
        Ok(event_loop) => {
            if event_loop.user() != &user {
                note(format_args!(
                    "signed in as {}, the user in the token",
                    names::token(event_loop.user().as_str())
                ));
            }
            event_loop.run_until_end(&mut reporter, &mut signals).await
        }
        Err(failure) => Err(failure),
    };
    client.close().await;
    outcome.map(|()| Exit::Holds)
}

/// `chat-HOST`, which distinguishes a user's terminals in the logs. Chat receives no pushes, so it registers no device.
fn device_name() -> String {
    let host = std::fs::read_to_string("/proc/sys/kernel/hostname").unwrap_or_default();
    let name = format!("chat-{}", host.trim());
    match !host.is_empty() && DeviceId::new(&name).is_ok() {
        true => name,
        false => "chat".to_owned(),
    }
}

/// Waits until an edge has accepted the session.
async fn wait_for_session(client: &Client, sdk: &Sdk, edges: &[String]) -> Result<(), Failure> {
    match tokio::time::timeout(RETRY_TIMEOUT, client.opened()).await {
        Ok(opened) => opened.map_err(|reason| sdk.connect_failure(&ConnectError::Closed(reason))),
        Err(_) => Err(sdk.connect_failure(&ConnectError::Unreachable {
            edges: edges.join(", "),
            seconds: RETRY_TIMEOUT.as_secs(),
            last: match &*client.stall_reason().borrow() {
                Some(problem) => problem.why.to_string(),
                None => "nothing".to_owned(),
            },
        })),
    }
}

/// Whether a person is reading. Only then may messages be skipped: a pipe or a script gets all of them.
fn is_interactive() -> bool {
    std::io::stdin().is_terminal() && std::io::stdout().is_terminal()
}

/// Whether to use ANSI styles: the stream is a terminal, `TERM` is set and not `dumb`, and `NO_COLOR` is empty or unset.
fn is_styled(stream: &impl IsTerminal) -> bool {
    let plain = std::env::var_os("NO_COLOR").is_some_and(|set| !set.is_empty());
    let dumb = std::env::var_os("TERM").is_none_or(|term| term == "dumb");
    stream.is_terminal() && !plain && !dumb
}

/// Prints a status line on stderr. If styles are in use, it is dimmed, so that a wrapped message cannot imitate it.
fn note(line: impl fmt::Display) {
    static STYLED: LazyLock<bool> = LazyLock::new(|| is_styled(&std::io::stderr()));
    if *STYLED {
        output::note(format_args!("\x1b[2m{line}\x1b[0m"))
    } else {
        output::note(line)
    }
}

/// Prints an entry on stdout, after its number.
fn print_entry(number: impl fmt::Display, line: impl fmt::Display) {
    static STYLED: LazyLock<bool> = LazyLock::new(|| is_styled(&std::io::stdout()));
    if *STYLED {
        output::print(format_args!("\x1b[1m{number:>6}\x1b[0m  {line}"))
    } else {
        output::print(format_args!("{number:>6}  {line}"))
    }
}
