//! `throng replay`: plays a trace of real chat as one group through a running cluster, every user a
//! session of its own over QUIC, and audits every delivery to every observer.

mod audit;
mod changes;
mod chaos;
mod error;
mod fences;
mod gate;
mod host;
mod kicks;
mod members;
mod observers;
mod outsiders;
mod readers;
mod record;
mod report;
mod senders;
mod stage;

mod trace;

use std::collections::BTreeMap;
use std::io::IsTerminal;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use futures_util::{StreamExt, TryStreamExt, stream};
use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};
use throng_client::{Client, GroupId, State};
use tokio::task::JoinSet;

use self::audit::{ChannelTruth, Verdict, Watched};
pub use self::error::Error;
pub use self::host::{Fenced, Host, Login, Node};
use self::members::{Given, Member};
use self::observers::Seen;
use self::outsiders::{Outsider, Outsiders};
use self::readers::scene::Scene;
use self::record::Record;
pub use self::record::{as_text, hash};
pub use self::report::Report;
use self::report::{KickReport, Percentiles};
use self::stage::{Setting, Stage};
pub use self::trace::{Line, Trace};

/// Clients that connect or ask at once while the stage is set.
const SETTING_AT_ONCE: usize = 64;

/// The workload and the faults of a replay, as flags of `throng replay`.
#[derive(Debug, Clone, clap::Args)]
pub struct Options {
    /// Messages a second, or max
    #[arg(long, default_value = "max", value_parser = rate)]
    rate: Rate,
    /// Clients that watch all channels
    #[arg(long, default_value_t = 10)]
    observers: usize,
    /// Programs of your own that watch all channels as well, in any language
    #[arg(long = "observer", value_name = "COMMAND=COUNT", value_parser = outsiders::parse, conflicts_with = "changes")]
    outsiders: Vec<Outsiders>,
    /// Chooses habits of observers and times of faults
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// Write what crossed the SDK's delivery boundary into this folder
    #[arg(long)]
    record: Option<PathBuf>,
    /// How long one send, or the last deliveries, may take: 120s, 2m, 1500ms
    #[arg(long, default_value = "120s", value_parser = duration)]
    pub patience: Duration,
    /// Faults: leader-kill, edge-kill, core-restart, client-drop, client-rebind, client-freeze, observer-freeze, observer-kill
    #[arg(long, value_name = "KIND=COUNT")]
    chaos: Vec<chaos::Order>,
    /// Kick members while they send, and let them in again
    #[arg(long, value_name = "COUNT", default_value_t = 0)]
    kicks: usize,
    /// After each message, with this probability, somebody changes an earlier one
    #[arg(long, value_name = "PROBABILITY", default_value_t = 0.0, value_parser = probability, conflicts_with = "record")]
    changes: f64,
    /// Add private, targeted, uncounted and hidden messages, retention, leaving and coming back, and check what is unread
    #[arg(long)]
    unread_cases: bool,
}

#[derive(Debug, Clone, Copy)]
struct Rate(Option<u32>);

fn rate(text: &str) -> Result<Rate, String> {
    match text {
        "max" => Ok(Rate(None)),
        other => match other.parse::<u32>() {
            Ok(rate) if rate > 0 => Ok(Rate(Some(rate))),
            _ => Err("messages a second, or max".to_owned()),
        },
    }
}

fn probability(text: &str) -> Result<f64, String> {
    match text.parse() {
        Ok(chance) if (0.0..=1.0).contains(&chance) => Ok(chance),
        _ => Err("a number from 0 to 1".to_owned()),
    }
}

fn duration(text: &str) -> Result<Duration, String> {
    let split = text.find(|c: char| !c.is_ascii_digit()).unwrap_or(text.len());
    let number: u64 = text[..split]
        .parse()
        .map_err(|_| "a number and ms, s or m".to_owned())?;
    match &text[split..] {
        "ms" => Ok(Duration::from_millis(number)),
        "" | "s" => Ok(Duration::from_secs(number)),
        "m" => Ok(Duration::from_secs(number * 60)),
        _ => Err("a number and ms, s or m".to_owned()),
    }
}

/// A replay whose options fit its trace, ready to run.
#[derive(Debug)]
pub struct Replay {
    options: Options,
    trace: Trace,
    plan: chaos::Plan,
    scene: Scene,
}

impl Replay {
    /// Checks the options against the trace and schedules the faults. Needs no cluster, so a usage error is reported before one starts.
    pub fn new(options: Options, trace: Trace) -> Result<Self, Error> {
        let plan = chaos::Plan::new(&options.chaos, trace.lines.len(), options.seed)?;
        if plan.strikes_programs() && options.outsiders.is_empty() {
            let what = "there is no program to strike";
            return Err(Error::usage(what, "--chaos", "name one with --observer"));
        }
        if options.kicks > 0 && trace.users().len() < 2 {
            let what = "there is nobody to kick: the founder of the group is the only user";
            return Err(Error::usage(what, "--kicks", "give a trace with more users"));
        }
        let scene = Scene::new(options.unread_cases.then_some(options.seed), &trace.channels())?;
        Ok(Self {
            options,
            trace,
            plan,
            scene,
        })
    }

    /// Replays the trace into `group` and audits the result. The caller fills in [`Report::wall_s`].
    pub async fn run(self, host: Arc<dyn Host>, group: GroupId) -> Result<Report, Error> {
        play(&self.options, self.trace, self.plan, self.scene, host, group).await
    }
}

async fn play(
    args: &Options,
    trace: Trace,
    plan: chaos::Plan,
    scene: Scene,
    host: Arc<dyn Host>,
    group: GroupId,
) -> Result<Report, Error> {
    let record = args.record.as_deref().map(Record::create).transpose()?;
    let record = record.map(Arc::new);
    let habits = observers::habits(args.observers, trace.lines.len(), args.seed);
    let names: Vec<String> = (1..=args.observers).map(|n| format!("observer-{n:03}")).collect();

    let kick_places = kicks::places(args.kicks, trace.lines.len(), args.seed);
    let outsiders = outsiders::all(&args.outsiders);
    let watchers = names.iter().chain(outsiders.iter().map(|one| &one.name));
    let watchers: Vec<String> = watchers.cloned().collect();
    let cast = set(&*host, &trace, &group, &watchers, args).await?;
    let gate = gate::Gate::new(plan.places().first().copied(), trace.lines.len());
    let kick_gate = gate::Gate::new(kick_places.first().copied(), trace.lines.len());
    let setting = Setting {
        host,
        trace,
        group,
        patience: args.patience,
        senders: cast.senders,
        members: cast.members,
        founder: cast.founder.clone(),
        changes: changes::Changes::new(args.changes, args.seed),
        scene,
    };
    let stage = Arc::new(Stage::new(setting, gate, kick_gate));

    if stage.changes.any() {
        changes::let_mention(&stage).await?;
    }
    let mut watching = watch(&stage, &names, &habits, record.as_ref(), outsiders).await?;
    let members = watch_members(&stage, record.as_ref()).await?;
    let readers = readers::start(&stage, args.seed).await?;
    let faults = tokio::spawn(chaos::run(stage.clone(), plan, args.seed));
    let kicking = kicks::run(
        stage.clone(),
        cast.founder,
        kick_places,
        args.seed,
        record.clone(),
    );
    let kicking = tokio::spawn(kicking);
    let bar = bar(stage.trace.lines.len() as u64);
    let ack_times = senders::run(stage.clone(), record.clone(), args.rate.0, bar.clone()).await?;
    bar.finish_and_clear();
    let chaos = faults.await.map_err(|error| died(&error))??;
    let kicked = kicking.await.map_err(|error| died(&error))??;
    stage.finish(stage.heads());

    let mut seen = Vec::new();
    while let Some(one) = watching.join_next().await {
        seen.push(one.map_err(|error| died(&error))??);
    }
    let given = members.finish().await?;
    if let Some(record) = &record {
        record.finish()?;
    }
    let mut report = summary(&stage, &seen, &given, &ack_times);
    if let Some(readers) = readers {
        report.unread = Some(readers.judged(&stage).await?);
    }
    report.chaos = chaos;
    if args.kicks > 0 {
        report.kicks = Some(judge_kicks(args, &stage, &kicked, &given).await?);
    }
    report.resumes += close(&stage).await;
    Ok(report)
}

/// Closes all clients that have sent; gives how often they came back to their sessions.
async fn close(stage: &Stage) -> u64 {
    let resumes = stage.clients().map(resumes).sum();
    stream::iter(stage.clients())
        .for_each_concurrent(SETTING_AT_ONCE, Client::close)
        .await;
    resumes
}

/// How often a client came back to its session.
fn resumes(client: &Client) -> u64 {
    match &*client.state().borrow() {
        State::Open { connection, .. } => u64::from(connection.saturating_sub(1)),
        State::Connecting { .. } | State::Closed(_) => 0,
    }
}

/// Who plays.
struct Cast {
    founder: Client,
    senders: BTreeMap<String, Client>,
    members: BTreeMap<String, Arc<Member>>,
}

/// Connects everybody, makes the group and its channels, and makes everybody a member.
async fn set(
    host: &dyn Host,
    trace: &Trace,
    group: &GroupId,
    observers: &[String],
    args: &Options,
) -> Result<Cast, Error> {
    let mut users = trace.users();
    // A trace has a message at least.
    let founder = users.keys().next().cloned().unwrap_or_default();
    let chosen = kicks::members(&users, &founder, args.kicks, args.seed);
    users.retain(|user, _| !chosen.contains(user));
    let connect = |user: String| async move { Ok((user.clone(), host.connect(&user, "replay").await?)) };
    let clients: BTreeMap<String, Client> = stream::iter(users.into_keys())
        .map(connect)
        .buffer_unordered(SETTING_AT_ONCE)
        .try_collect()
        .await?;
    let founder = &clients[&founder];
    let refused =
        |what: &str, error: &throng_client::RequestError| Error::refused(what, group.as_str(), error);
    host.create_or_join(founder, group).await?;
    for channel in trace.channels() {
        founder
            .create_channel(group, &channel)
            .await
            .map_err(|error| refused("a channel cannot be made", &error))?;
    }
    stream::iter(clients.values())
        .map(|client| async move { client.join(group).await })
        .buffer_unordered(SETTING_AT_ONCE)
        .try_collect::<Vec<()>>()
        .await
        .map_err(|error| refused("a user cannot join", &error))?;
    let member = |user: String| async move {
        let devices = [
            host.connect_at(0, &user, "device-1").await?,
            host.connect_at(1, &user, "device-2").await?,
        ];
        let joined = devices[0].join(group).await;
        joined.map_err(|error| refused("a user cannot join", &error))?;
        Ok::<_, Error>((user.clone(), Arc::new(Member::new(user, devices))))
    };
    let members: BTreeMap<String, Arc<Member>> = stream::iter(chosen)
        .map(member)
        .buffer_unordered(SETTING_AT_ONCE)
        .try_collect()
        .await?;
    let enrol = |user: &String| {
        let user = user.clone();
        async move {
            let client = host.connect(&user, "enrolment").await?;
            let joined = client.join(group).await;
            client.close().await;
            joined.map_err(|error| refused("an observer cannot join", &error))
        }
    };
    stream::iter(observers)
        .map(enrol)
        .buffer_unordered(SETTING_AT_ONCE)
        .try_collect::<Vec<()>>()
        .await?;
    Ok(Cast {
        founder: founder.clone(),
        senders: clients,
        members,
    })
}

/// Starts the observers and waits until those that are there from the start have subscribed.
async fn watch(
    stage: &Arc<Stage>,

    names: &[String],
    habits: &[observers::Habit],
    record: Option<&Arc<Record>>,
    outsiders: Vec<Outsider>,
) -> Result<JoinSet<Result<Seen, Error>>, Error> {
    let place_of = stage.trace.place_of();
    let mut watching = JoinSet::new();
    let mut joins = Vec::new();
    for (name, habit) in names.iter().zip(habits) {
        let (joined, has_joined) = tokio::sync::oneshot::channel();
        joins.push(has_joined);
        let (stage, place_of) = (stage.clone(), place_of.clone());
        let (name, habit, record) = (name.clone(), *habit, record.cloned());
        watching.spawn(observers::watch(stage, name, habit, record, place_of, joined));
    }
    for outsider in outsiders {
        let (joined, has_joined) = tokio::sync::oneshot::channel();
        joins.push(has_joined);
        let place_of = place_of.clone();
        watching.spawn(outsiders::watch(stage.clone(), outsider, place_of, joined));
    }
    for join in joins {
        if join.await.is_err() {
            // The observer failed before it stood; its own failure says why.
            if let Some(ended) = watching.join_next().await {
                ended.map_err(|error| died(&error))??;
            }
        }
    }
    Ok(watching)
}

/// The members' devices at work.
struct Watchers(Vec<(String, tokio::task::JoinHandle<Result<Given, Error>>)>);

/// Starts the members' devices and waits until all have subscribed.
async fn watch_members(stage: &Arc<Stage>, record: Option<&Arc<Record>>) -> Result<Watchers, Error> {
    let place_of = stage.trace.place_of();
    let mut tasks = Vec::new();
    for member in stage.members.values() {
        for device in 0..members::DEVICES {
            let (stage, record) = (stage.clone(), record.cloned());
            let watching = members::watch(stage, member.clone(), device, record, place_of.clone());
            tasks.push((member.user.clone(), tokio::spawn(watching)));
        }
    }
    let standing = futures_util::future::join_all(stage.members.values().map(|member| member.standing()));
    if tokio::time::timeout(stage.patience, standing).await.is_err() {
        // A device that failed says why.
        for (_, task) in tasks.into_iter().filter(|(_, task)| task.is_finished()) {
            task.await.map_err(|error| died(&error))??;
        }
        let what = "the devices of members could not subscribe in time";
        return Err(Error::new(what, "replay", "look into the edges' logs"));
    }
    Ok(Watchers(tasks))
}

impl Watchers {
    /// What each member's devices were given.
    async fn finish(self) -> Result<BTreeMap<String, Vec<Given>>, Error> {
        let mut given: BTreeMap<String, Vec<Given>> = BTreeMap::new();
        for (user, task) in self.0 {
            let one = task.await.map_err(|error| died(&error))??;
            given.entry(user).or_default().push(one);
        }
        Ok(given)
    }
}

/// The verdict over all kicks, against the fences that the committed logs have.
async fn judge_kicks(
    args: &Options,
    stage: &Stage,
    kicked: &kicks::Outcome,
    given: &BTreeMap<String, Vec<Given>>,
) -> Result<KickReport, Error> {
    let places = kicks::exported(stage).await?;
    let mut violations = 0;
    for (user, kicks) in &kicked.kicks {
        let of = |(_, line): &(usize, &Line)| line.u == *user;
        let messages = stage.trace.lines.iter().enumerate().filter(of);
        let stored = messages.filter_map(|(place, line)| {
            Some(fences::Stored {
                channel: line.ch.clone(),
                seq: stage.ack(place)?.seq,
                acked_us: stage.acked_us(place),
            })
        });
        let stored: Vec<fences::Stored> = stored.collect();
        let devices = given.get(user).map(Vec::as_slice).unwrap_or_default();
        let stays: Vec<&[fences::Stay]> = devices.iter().map(|device| device.stays.as_slice()).collect();
        violations += fences::violations(kicks, &places, &stored, &stays);
    }
    Ok(KickReport {
        asked: args.kicks as u64,
        kicks: kicked.count(),
        kicks_inflight: kicked.inflight,
        kicks_pending: kicked.pending,
        fence_violations: violations,
    })
}

fn summary(
    stage: &Stage,
    seen: &[Seen],
    given: &BTreeMap<String, Vec<Given>>,
    ack_times: &hdrhistogram::Histogram<u64>,
) -> Report {
    let mut times = senders::histogram();
    let mut verdict = Verdict::default();
    for seen in seen {
        // Both histograms have the same bounds.
        let _ = times.add(&seen.times);
    }
    for channel in stage.trace.channels() {
        let mut truth = ChannelTruth::default();
        for (place, line) in stage
            .trace
            .lines
            .iter()
            .enumerate()
            .filter(|(_, line)| line.ch == channel)
        {
            truth.messages.push((line.n, &line.u, stage.ack(place)));
        }
        truth.changes = stage.changes.in_channel(&channel);
        let stays = given.values().flatten().flat_map(|device| &device.stays);
        let watched: Vec<&Watched> = seen
            .iter()
            .map(|seen| &seen.channels)
            .chain(stays)
            .filter_map(|channels| channels.get(&channel))
            .collect();
        verdict += audit::judge(&truth, &watched);
    }
    let acked = (0..stage.trace.lines.len())
        .filter(|place| stage.ack(*place).is_some())
        .count() as u64;
    let mut report = Report {
        group: stage.group.to_string(),
        sent: stage.trace.lines.len() as u64,
        acked,
        ack_ms: Percentiles::of(ack_times),
        observers: seen.len(),
        expected: 0,
        delivered: 0,
        lost: 0,
        duplicated: 0,
        reordered: 0,
        delivery_ms: Percentiles::of(&times),
        holes: seen.iter().map(|seen| seen.behind).sum::<u64>()
            + given.values().flatten().map(|device| device.behind).sum::<u64>(),
        resumes: seen.iter().map(|seen| seen.resumes).sum(),
        chaos: BTreeMap::new(),
        kicks: None,
        changes: stage.changes.any().then(|| stage.changes.judge(stage, seen)),
        unread: None,
        wall_s: 0.0,
    };
    report.judge(verdict);
    report
}

fn died(error: &tokio::task::JoinError) -> Error {
    Error::new(
        format!("a part of the replay died: {error}"),
        "replay",
        "report it with the lines above",
    )
}

/// Progress on stderr, when somebody looks.
fn bar(length: u64) -> ProgressBar {
    if !std::io::stderr().is_terminal() {
        return ProgressBar::hidden();
    }
    let bar = ProgressBar::with_draw_target(Some(length), ProgressDrawTarget::stderr());
    let style = ProgressStyle::with_template("{wide_bar} {pos}/{len} acked, {per_sec}, {eta} left");
    bar.set_style(style.unwrap_or_else(|_| ProgressStyle::default_bar()));
    bar
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rates_and_durations_are_read_as_people_write_them() {
        assert_eq!(rate("max").map(|rate| rate.0), Ok(None));
        assert_eq!(rate("50").map(|rate| rate.0), Ok(Some(50)));
        assert_eq!(probability("0.2"), Ok(0.2));
        assert!(probability("1.1").is_err() && probability("often").is_err());
        assert!(rate("0").is_err() && rate("fast").is_err());
        assert_eq!(duration("120s"), Ok(Duration::from_secs(120)));
        assert_eq!(duration("2m"), Ok(Duration::from_secs(120)));
        assert_eq!(duration("1500ms"), Ok(Duration::from_millis(1_500)));
        assert!(duration("soon").is_err() && duration("3 h").is_err());
    }
}
