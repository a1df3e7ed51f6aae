//! The engine of `throng replay`: replays a trace of real chat through a running cluster, and audits every delivery.
//!
//! The trace is played into one group. Each of its users is a separate SDK session over QUIC. Observers subscribe to all channels, and
//! the audit compares their deliveries with the acks: none may be lost, duplicated or reordered.
//!
//! The crate depends on the client SDK and the protocol only, never on gateway or core, so the audit shares no logic with the servers
//! that it checks. The `throng` binary reads the [`Trace`], implements [`Host`] and prints the [`Report`].
//!
//! # A run
//!
//! 1. [`Replay::new`] validates the [`Options`] and schedules the faults from the seed.
//! 2. [`Replay::run`] connects the users, creates the group and its channels, and starts the observers and readers.
//! 3. The senders play the trace while faults and kicks are injected.
//! 4. Once every send is acked or abandoned, the observers catch up and the checkers run.
//!
//! # Modules
//!
//! | subject | workload | pure checker |
//! |---|---|---|
//! | delivery | `senders`, `observers`, `external` | `audit` |
//! | faults (`--chaos`) | `chaos`, `gate` | `audit` |
//! | key rotation (`--chaos key-rotation`) | `rotation` | `audit` |
//! | placement (`--replicas`, `--chaos shard-move`, `shard-add`) | `shards` | `shards::verdict` |
//! | kicks (`--kicks`) | `kicks`, `members` | `fences` |
//! | edits, recalls, deletions and quotes (`--changes`) | `changes` | `changes::model` |
//! | sealed history (`--sealing`) | `sealing` | `changes::model` |
//! | capped groups (`--group-kind capped`) | `topics` | `audit`, `fences`, `readers::recount` |
//! | threads (`--threads`) | `threads` | `threads::model` |
//! | skipping (`--skipping`) | `screens` | `screens::verdict`, `fences` |
//! | unread counts (`--unread-cases` adds edge cases) | `readers` | `readers::recount` |
//! | notification levels and badges (`--notify-cases`) | `readers::notify` | `readers::notify::{model, verdict}` |
//! | offline push (`--push`, `--offline`) | `push`, `offline`, [`relay`] | `push::audit` |
//! | the event stream and webhooks (`--events`) | `events` | `events::audit` |
//! | the pre-send hook (`--moderation`) | `moderation`, `hook` | `moderation` |
//!
//! `context` is the state that these tasks share, and `record` writes the history for an independent checker. `docs/develop/replay.md`
//! describes the command and the trace format.

mod audit;
mod changes;
mod chaos;
mod collect;
mod compat;
mod context;
mod error;
mod events;
mod external;
mod fences;
mod gate;
#[doc(hidden)]
pub mod hook;
mod host;
mod kicks;
mod loopback;
mod members;
mod moderation;
mod observers;
mod offline;
mod options;
mod push;
mod readers;
mod record;
pub mod relay;
mod report;
mod rotation;
mod screens;
mod sealing;
mod senders;
mod shards;
mod threads;
mod topics;
mod trace;

use std::collections::BTreeMap;
use std::io::IsTerminal;
use std::sync::Arc;

use futures_util::future::{LocalBoxFuture, OptionFuture};
use futures_util::{StreamExt, TryStreamExt, stream};
use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};
use throng_client::{Client, GroupId, State};
use tokio::task::JoinSet;

use self::audit::{ChannelHistory, DeliveryLog, Verdict};
use self::context::{Context, Setup};
pub use self::error::Error;
use self::events::Consumers;
use self::external::ExternalObserver;
pub use self::host::{FenceResult, Host, Login, Node, UnreadTotals};
use self::members::{DeviceLog, Member};
use self::observers::Observations;
use self::offline::OfflineUsers;
pub use self::options::Options;
use self::readers::scenario::Scenario;
use self::record::Record;
pub use self::record::{as_text, hash};
use self::relay::Relay;
pub use self::report::Report;
use self::report::{KickReport, Percentiles};
use self::screens::Screens;
use self::topics::inboxes::Inboxes;
use self::topics::lists::Lists;
use self::topics::{GroupKind, TopicReport, Topics};
pub use self::trace::{Line, Trace};
#[doc(hidden)]
pub use crate::compat::root::*;

/// The number of concurrent connects or requests during setup.
const SETUP_CONCURRENCY: usize = 64;

/// The device name of a sender that is not kicked.
const SENDER_DEVICE: &str = "replay";

/// A replay whose options fit its trace, ready to run.
#[derive(Debug)]
pub struct Replay {
    options: Options,
    trace: Trace,
    plan: chaos::Plan,
    scenario: Scenario,
    relay: Option<Relay>,
}

impl Replay {
    /// Checks the options against the trace and schedules the faults. Needs no cluster, so a usage error is reported before one starts.
    pub fn new(options: Options, trace: Trace) -> Result<Self, Error> {
        let trace = match options.group_kind {
            GroupKind::Super if options.threads => trace.with_threads(),
            GroupKind::Super => trace,
            GroupKind::Capped => topics::prepare(&options, trace)?,
        };
        let plan = chaos::Plan::new(&options.chaos, trace.lines.len(), options.seed)?;
        if plan.targets_external() && options.programs.is_empty() {
            let message = "observer faults need an external observer";
            return Err(Error::usage(message, "--chaos", "add one with --observer"));
        }
        if plan.rotates_keys() && !options.programs.is_empty() {
            let message = "an external observer has one fixed token, which a key rotation revokes";
            return Err(Error::usage(
                message,
                "--chaos",
                "omit --observer or key-rotation",
            ));
        }
        shards::check_options(&options)?;
        if options.kicks > 0 && trace.users().len() < 2 {
            let message = "no member can be kicked: the group's owner is the only user";
            return Err(Error::usage(message, "--kicks", "use a trace with more users"));
        }
        let scenario = Scenario::new(options.unread_cases.then_some(options.seed), &trace.channels())?;
        let relay = options.push.then(Relay::start).transpose().map_err(|error| {
            let message = format!("the push relay cannot listen on loopback: {error}");
            Error::new(message, "--push", "free a TCP port and try again")
        })?;
        Ok(Self {
            options,
            trace,
            plan,
            scenario,
            relay,
        })
    }

    /// The relay of `--push`, to which the cluster must send as the provider `relay`.
    pub fn relay(&self) -> Option<&Relay> {
        self.relay.as_ref()
    }

    /// Replays the trace into `group` and audits the result. The caller fills in [`Report::wall_s`].
    pub fn run(self, host: Arc<dyn Host>, group: GroupId) -> LocalBoxFuture<'static, Result<Report, Error>> {
        // The future is boxed, so that its body is compiled here and not in the caller's crate.
        Box::pin(self.run_unboxed(host, group))
    }

    async fn run_unboxed(self, host: Arc<dyn Host>, group: GroupId) -> Result<Report, Error> {
        let Self {
            options,
            trace,
            plan,
            scenario,
            relay,
        } = self;
        let record = options.record.as_deref().map(Record::create).transpose()?;
        let watchers = watcher_names(&options);
        let is_capped = options.group_kind == GroupKind::Capped;
        let topics = is_capped.then(|| Topics::new(&group, &trace)).transpose()?;
        let consumers = OptionFuture::from(options.events.then(|| Consumers::start(&host)));
        let consumers = consumers.await.transpose()?;
        let mut participants = connect(&*host, &trace, &options).await?;
        match &topics {
            Some(topics) => {
                topics
                    .create(&*host, &trace, &participants, &watchers, &options)
                    .await?
            }
            None => enroll(&*host, &trace, &group, &participants, &watchers, &options).await?,
        }
        let (push, offline) = match relay {
            Some(relay) => {
                let prepare =
                    push::Workload::prepare(relay, &*host, &options, &trace, &group, &mut participants);
                prepare.await.map(|(push, offline)| (Some(push), offline))?
            }
            None => (None, OfflineUsers::default()),
        };
        let kick_indices = kicks::indices(options.kicks, trace.lines.len(), options.seed);
        let gate = gate::Gate::new(plan.indices().first().copied(), trace.lines.len());
        let kick_gate = gate::Gate::new(kick_indices.first().copied(), trace.lines.len());
        let setup = Setup {
            moderation: moderation::start(&*host, &trace, &options).await?,
            threads: threads::Workload::new(&options, &trace),
            host,
            trace,
            group,
            topics,
            timeout: options.patience,
            senders: participants.senders,
            members: participants.members,
            offline,
            owner: participants.owner,
            changes: changes::Changes::new(options.changes, options.seed),
            scenario,
            notify_cases: options.notify_cases,
            push,
            has_webhook: options.events,
            is_sealing: options.sealing,
        };
        let context = Arc::new(Context::new(setup, gate, kick_gate));
        if context.changes.is_enabled() || options.push {
            changes::allow_mentions(&context).await?;
        }
        if let Some(consumers) = &consumers {
            consumers.schedule_outage(&context);
        }
        let mut report = match options.group_kind {
            GroupKind::Super => play(&options, context.clone(), plan, kick_indices, record).await?,
            GroupKind::Capped => play_topics(&options, &context, plan, kick_indices).await?,
        };
        let events = OptionFuture::from(consumers.map(|consumers| consumers.check(&context, &watchers)));
        report.events = events.await.transpose()?;
        conclude(&context, &options, report).await
    }
}

/// Runs the last audits, which are the same for every kind of group, and closes the clients.
async fn conclude(context: &Context, options: &Options, mut report: Report) -> Result<Report, Error> {
    report.moderation = moderation::check(context).await?;
    report.sealing = sealing::check(context).await?;
    report.placement = shards::check(&*context.host, options).await?;
    report.resumes += close(context).await;
    Ok(report)
}

/// The built-in observers and the external ones.
fn watcher_names(args: &Options) -> Vec<String> {
    let external = external::all(&args.programs).into_iter().map(|spec| spec.name);
    observer_names(args).into_iter().chain(external).collect()
}

fn observer_names(args: &Options) -> Vec<String> {
    (1..=args.observers).map(|n| format!("observer-{n:03}")).collect()
}

async fn play(
    args: &Options,
    context: Arc<Context>,
    plan: chaos::Plan,
    kick_indices: Vec<usize>,
    record: Option<Record>,
) -> Result<Report, Error> {
    let record = record.map(Arc::new);
    let behaviors = observers::behaviors(args.observers, context.trace.lines.len(), args.seed);
    let names = observer_names(args);
    let programs = external::all(&args.programs);
    let mut watchers = watch(&context, &names, &behaviors, record.as_ref(), programs).await?;
    let members = watch_members(&context, record.as_ref()).await?;
    let screens = if args.skipping > 0.0 {
        Some(Screens::start(&context, args.skipping, args.rate.0, args.seed).await?)
    } else {
        None
    };
    let viewers = OptionFuture::from(args.threads.then(|| threads::Viewers::start(&context, &names)));
    let viewers = viewers.await.transpose()?;
    let readers = readers::start(&context, args.seed).await?;
    let RunResults {
        ack_times,
        chaos,
        kicked,
    } = drive(args, &context, plan, kick_indices, record.clone()).await?;

    let mut observed = Vec::new();
    while let Some(result) = watchers.join_next().await {
        observed.push(result.map_err(|error| task_failed(&error))??);
    }
    let received = members.finish().await?;
    if let Some(record) = &record {
        record.finish()?;
    }
    let mut report = summary(&context, &observed, &received, &ack_times);
    // Before the recount, which needs the seqs of the publications.
    if let Some(viewers) = viewers {
        report.threads = Some(viewers.check(&context).await?);
    }
    if let Some(readers) = readers {
        report.unread = Some(readers.check(&context).await?);
    }
    if let Some(push) = &context.push {
        report.push = Some(
            push.check(&context, &kicked, chaos::push_failovers(&chaos))
                .await?,
        );
    }
    let mut screen_logs = BTreeMap::new();
    if let Some(screens) = screens {
        let (skipping, memberships) = screens.check(&context).await?;
        report.skipping = Some(skipping);
        screen_logs = memberships;
    }
    report.chaos = chaos;
    if args.kicks > 0 {
        report.kicks = Some(check_kicks(args, &context, &kicked, &received, &screen_logs).await?);
    }
    Ok(report)
}

/// Like [`play`], for capped groups.
async fn play_topics(
    args: &Options,
    context: &Arc<Context>,
    plan: chaos::Plan,
    kick_indices: Vec<usize>,
) -> Result<Report, Error> {
    let behaviors = observers::behaviors(args.observers, context.trace.lines.len(), args.seed);
    let names = observer_names(args);
    let inboxes = Inboxes::start(context, &names, &behaviors).await?;
    let lists = Lists::start(context, &names).await?;
    let results = drive(args, context, plan, kick_indices, None).await?;
    let mut all = inboxes.finish().await?;
    let violations = topics::kicks::check(context, &results.kicked, &mut all.received).await?;
    let topics = TopicReport {
        capped_groups: context.trace.channels().len(),
        inbox_wrong: all.unexpected,
        lists: lists.check(context).await?,
    };
    Ok(Report {
        chaos: results.chaos,
        kicks: (args.kicks > 0).then(|| results.kicked.report(args.kicks, violations)),
        topics: Some(topics),
        ..summary(context, &all.observed, &all.received, &results.ack_times)
    })
}

/// The results of the senders, the faults and the kicks.
struct RunResults {
    ack_times: hdrhistogram::Histogram<u64>,
    chaos: BTreeMap<String, report::Chaos>,
    kicked: kicks::Outcome,
}

/// Sends the trace under faults and kicks, and publishes the final heads.
async fn drive(
    args: &Options,
    context: &Arc<Context>,
    plan: chaos::Plan,
    kick_indices: Vec<usize>,
    record: Option<Arc<Record>>,
) -> Result<RunResults, Error> {
    let faults = tokio::spawn(chaos::run(context.clone(), plan, args.seed));
    let kick_task = tokio::spawn(kicks::run(
        context.clone(),
        context.owner.clone(),
        kick_indices,
        args.seed,
        record.clone(),
    ));
    let bar = bar(context.trace.lines.len() as u64);
    // Senders wait for faults and kicks, so a failure of those must end the replay.
    let all = tokio::try_join!(
        senders::run(context.clone(), record, args.rate.0, bar.clone()),
        async { faults.await.map_err(|error| task_failed(&error))? },
        async { kick_task.await.map_err(|error| task_failed(&error))? },
    );
    bar.finish_and_clear();
    let (ack_times, chaos, kicked) = all?;
    context.finish(context.heads());
    Ok(RunResults {
        ack_times,
        chaos,
        kicked,
    })
}

/// Closes the senders' clients, and returns their number of session resumes.
async fn close(context: &Context) -> u64 {
    let resumes = context.clients().map(resumes).sum();
    stream::iter(context.clients())
        .for_each_concurrent(SETUP_CONCURRENCY, Client::close)
        .await;
    resumes
}

/// The number of times a client has resumed its session.
fn resumes(client: &Client) -> u64 {
    match &*client.state().borrow() {
        State::Open { connection, .. } => u64::from(connection.saturating_sub(1)),
        State::Connecting { .. } | State::Closed(_) => 0,
    }
}

/// The clients that send.
struct Participants {
    owner_name: String,
    owner: Client,
    senders: BTreeMap<String, Client>,
    members: BTreeMap<String, Arc<Member>>,
}

/// Connects all users.
async fn connect(host: &dyn Host, trace: &Trace, args: &Options) -> Result<Participants, Error> {
    let mut users = trace.users();
    // A trace has at least one message.
    let owner = users.keys().next().cloned().unwrap_or_default();
    let chosen = kicks::members(&users, &owner, args.kicks, args.seed);
    users.retain(|user, _| !chosen.contains(user));
    let connect = |user: String| async move { Ok((user.clone(), host.connect(&user, SENDER_DEVICE).await?)) };
    let clients: BTreeMap<String, Client> = stream::iter(users.into_keys())
        .map(connect)
        .buffer_unordered(SETUP_CONCURRENCY)
        .try_collect()
        .await?;
    let member = |user: String| async move {
        let devices = [
            host.connect_at(0, &user, &members::device_name(0)).await?,
            host.connect_at(1, &user, &members::device_name(1)).await?,
        ];
        Ok::<_, Error>((user.clone(), Arc::new(Member::new(user, devices))))
    };
    let members = stream::iter(chosen)
        .map(member)
        .buffer_unordered(SETUP_CONCURRENCY)
        .try_collect()
        .await?;
    Ok(Participants {
        owner: clients[&owner].clone(),
        owner_name: owner,
        senders: clients,
        members,
    })
}

/// Creates the group and its channels, and joins the users and observers to it.
async fn enroll(
    host: &dyn Host,
    trace: &Trace,
    group: &GroupId,
    participants: &Participants,
    observers: &[String],
    args: &Options,
) -> Result<(), Error> {
    let owner = &participants.owner;
    let refused =
        |action: &str, error: &throng_client::RequestError| Error::refused(action, group.as_str(), error);
    host.create_or_join(owner, group).await?;
    if chaos::requested(&args.chaos, chaos::Kind::ShardAdd) > 0 {
        shards::create_on_added_shard(host, owner, group, trace, args.patience).await?;
    }
    for channel in trace.channels() {
        owner
            .create_channel(group, &channel)
            .await
            .map_err(|error| refused("cannot create a channel", &error))?;
    }
    let members = participants.members.values().map(|member| &member.devices[0]);
    stream::iter(participants.senders.values().chain(members))
        .map(|client| async move { client.join(group).await })
        .buffer_unordered(SETUP_CONCURRENCY)
        .try_collect::<Vec<()>>()
        .await
        .map_err(|error| refused("a user cannot join", &error))?;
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
        .buffer_unordered(SETUP_CONCURRENCY)
        .try_collect::<Vec<()>>()
        .await?;
    Ok(())
}

/// Starts the observers, and waits until all but the late ones have subscribed.
async fn watch(
    context: &Arc<Context>,
    names: &[String],
    behaviors: &[observers::Behavior],
    record: Option<&Arc<Record>>,
    programs: Vec<ExternalObserver>,
) -> Result<JoinSet<Result<Observations, Error>>, Error> {
    let index_of = context.trace.index_of();
    let mut watchers = JoinSet::new();
    let mut joins = Vec::new();
    for (name, behavior) in names.iter().zip(behaviors) {
        let (joined, has_joined) = tokio::sync::oneshot::channel();
        joins.push(has_joined);
        let context = context.clone();
        let index_of = index_of.clone();
        let name = name.clone();
        let behavior = *behavior;
        let record = record.cloned();
        watchers.spawn(observers::watch(
            context, name, behavior, record, index_of, joined,
        ));
    }
    for program in programs {
        let (joined, has_joined) = tokio::sync::oneshot::channel();
        joins.push(has_joined);
        let index_of = index_of.clone();
        watchers.spawn(external::watch(context.clone(), program, index_of, joined));
    }
    for join in joins {
        if join.await.is_err() {
            // The observer failed before it subscribed; its task has the error.
            if let Some(ended) = watchers.join_next().await {
                ended.map_err(|error| task_failed(&error))??;
            }
        }
    }
    Ok(watchers)
}

/// The tasks of the members' devices, each with its user.
struct Watchers(Vec<(String, tokio::task::JoinHandle<Result<DeviceLog, Error>>)>);

/// Starts the members' devices and waits until all have subscribed.
async fn watch_members(context: &Arc<Context>, record: Option<&Arc<Record>>) -> Result<Watchers, Error> {
    let index_of = context.trace.index_of();
    let mut tasks = Vec::new();
    for member in context.members.values() {
        for device in 0..members::DEVICES {
            let (context, record) = (context.clone(), record.cloned());
            let watchers = members::watch(context, member.clone(), device, record, index_of.clone());
            tasks.push((member.user.clone(), tokio::spawn(watchers)));
        }
    }
    let subscribed =
        futures_util::future::join_all(context.members.values().map(|member| member.await_subscribed()));
    if tokio::time::timeout(context.timeout, subscribed).await.is_err() {
        // Prefer the error of a failed device to the timeout.
        for (_, task) in tasks.into_iter().filter(|(_, task)| task.is_finished()) {
            task.await.map_err(|error| task_failed(&error))??;
        }
        let message = "the members' devices timed out while subscribing";
        return Err(Error::new(message, "replay", "check the edges' logs"));
    }
    Ok(Watchers(tasks))
}

impl Watchers {
    /// The deliveries to each member's devices.
    async fn finish(self) -> Result<BTreeMap<String, Vec<DeviceLog>>, Error> {
        let mut received: BTreeMap<String, Vec<DeviceLog>> = BTreeMap::new();
        for (user, task) in self.0 {
            let device = task.await.map_err(|error| task_failed(&error))??;
            received.entry(user).or_default().push(device);
        }
        Ok(received)
    }
}

/// Checks all kicks against the fences in the committed logs.
async fn check_kicks(
    args: &Options,
    context: &Context,
    kicked: &kicks::Outcome,
    received: &BTreeMap<String, Vec<DeviceLog>>,
    screen_logs: &BTreeMap<String, Vec<fences::MembershipLog>>,
) -> Result<KickReport, Error> {
    let positions = kicks::exported(context, context.trace.channels()).await?;
    let mut violations = 0;
    for (user, kicks) in &kicked.kicks {
        let stored = kicks::stored(context, user);
        let devices = received.get(user).map(Vec::as_slice).unwrap_or_default();
        let memberships = devices
            .iter()
            .map(|device| &device.memberships)
            .chain(screen_logs.get(user));
        let memberships: Vec<&[fences::MembershipLog]> = memberships.map(Vec::as_slice).collect();
        violations += fences::violations(kicks, &positions, &stored, &memberships);
    }
    Ok(kicked.report(args.kicks, violations))
}

fn summary(
    context: &Context,
    observed: &[Observations],
    received: &BTreeMap<String, Vec<DeviceLog>>,
    ack_times: &hdrhistogram::Histogram<u64>,
) -> Report {
    let mut times = senders::histogram();
    let mut verdict = Verdict::default();
    for observed in observed {
        // Adding cannot fail, because both histograms have the same bounds.
        let _ = times.add(&observed.times);
    }
    for channel in context.trace.channels() {
        let mut history = ChannelHistory::default();
        for (index, line) in context.trace.in_channel(&channel) {
            history.messages.push((line.n, &line.u, context.ack(index)));
        }
        history.changes = context.changes.in_channel(&channel);
        history.changes.extend(context.topic_kicks.probes(&channel));
        let memberships = received.values().flatten().flat_map(|device| &device.memberships);
        let log: Vec<&DeliveryLog> = observed
            .iter()
            .map(|observed| &observed.channels)
            .chain(memberships)
            .filter_map(|channels| channels.get(&channel))
            .collect();
        verdict += audit::check(&history, &log);
    }
    let acked = (0..context.trace.lines.len())
        .filter(|index| context.ack(*index).is_some())
        .count() as u64;
    let mut report = Report {
        group: context.group.to_string(),
        sent: context.trace.lines.len() as u64,
        acked,
        ack_ms: Percentiles::from_histogram(ack_times),
        observers: observed.len(),
        expected: 0,
        delivered: 0,
        lost: 0,
        duplicated: 0,
        reordered: 0,
        delivery_ms: Percentiles::from_histogram(&times),
        holes: observed.iter().map(|observed| observed.lagging).sum::<u64>()
            + received
                .values()
                .flatten()
                .map(|device| device.lagging)
                .sum::<u64>(),
        resumes: observed.iter().map(|observed| observed.resumes).sum(),
        chaos: BTreeMap::new(),
        kicks: None,
        rotations: *context.rotations.lock(),
        changes: context
            .changes
            .is_enabled()
            .then(|| context.changes.check(context, observed)),
        unread: None,
        push: None,
        events: None,
        moderation: None,
        skipping: None,
        topics: None,
        threads: None,
        sealing: None,
        placement: None,
        wall_s: 0.0,
    };
    report.set_verdict(verdict);
    report
}

fn task_failed(error: &tokio::task::JoinError) -> Error {
    Error::new(
        format!("a replay task failed: {error}"),
        "replay",
        "report this as a bug, with the log above",
    )
}

/// A progress bar on stderr, if that is a terminal.
fn bar(length: u64) -> ProgressBar {
    if !std::io::stderr().is_terminal() {
        return ProgressBar::hidden();
    }
    let bar = ProgressBar::with_draw_target(Some(length), ProgressDrawTarget::stderr());
    let style = ProgressStyle::with_template("{wide_bar} {pos}/{len} acked, {per_sec}, {eta} left");
    bar.set_style(style.unwrap_or_else(|_| ProgressStyle::default_bar()));
    bar
}
