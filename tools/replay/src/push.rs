//! `--push`: registers devices, adds mentions to the trace, and records the pushes at a [`Relay`] for the [`audit`].
//!
//! The group's default level is `mentions`, and its policy has one notification per channel, so that each push identifies exactly the
//! messages that it stands for.

pub mod audit;

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::{StreamExt, TryStreamExt, stream};
use rand::rngs::StdRng;
use rand::seq::SliceRandom;
use rand::{RngExt, SeedableRng};
use serde::Serialize;
use throng_client::{Client, Device, GroupId, Mentions, NotifyLevel, NotifyScope, UserId};
use throng_protocol::cluster::push::{WorkerState, WorkerStatus};
use throng_protocol::push::{Grouping, PushPolicy};
use tokio::time::Instant;

use self::audit::{Audit, Findings, Message, User};
use crate::context::Context;
use crate::offline::OfflineUsers;
use crate::readers::recount::MentionTarget;
use crate::relay::{ReceivedPush, Relay};
use crate::{Error, Host, Options, Participants, SENDER_DEVICE, SETUP_CONCURRENCY, Trace, kicks, members};

/// The provider that `throng up --push-relay` configures.
const PROVIDER: &str = "relay";

/// The minimum interval between a device's pushes for a channel in wide (@all) rounds, and likewise in ordinary ones. It exceeds the
/// workers' poll interval of 1 s; otherwise a worker that ignored it would go unnoticed.
const WINDOW: Duration = Duration::from_secs(3);

/// The number of repeated pushes that is tolerated per fault that may have interrupted the push worker, such as a node's crash.
const REPEATS_PER_KILL_MAX: u64 = 2_000;

/// A run fails as inconclusive unless its pushes exceed this number or a twentieth of its messages, whichever is smaller.
const SENT_MIN: u64 = 1_000;

/// One message in this many mentions @all.
const MENTION_ALL_ONE_IN: u32 = 500;

/// One message in this many mentions the sender of one of the [`RECENT`] messages before it.
const NAME_ONE_IN: u32 = 20;

/// The number of preceding messages whose senders a message may mention; see [`NAME_ONE_IN`].
const RECENT: usize = 200;

/// The interval of status requests while the workers start or finish.
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// The push workload of a replay.
#[derive(Debug)]
pub struct Workload {
    relay: Relay,
    /// The users with devices.
    users: BTreeMap<String, User>,
    /// The mention of each message, by trace index.
    mentions: Vec<Option<MentionTarget>>,
}

/// The result of the push audit.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub struct PushReport {
    #[serde(flatten)]
    pub findings: Findings,
    /// Requests that the relay refused for their signature or body.
    pub push_invalid: u64,
    /// The maximum tolerated value of `push_repeated`, given the number of kills in this run.
    pub push_repeated_max: u64,
    /// Whether a worker still had rounds or was failing at the end.
    #[serde(skip)]
    pub is_unfinished: bool,
}

impl Workload {
    /// Sets the group's policy, registers the devices, and disconnects the offline users.
    pub async fn prepare(
        relay: Relay,
        host: &dyn Host,
        options: &Options,
        trace: &Trace,
        group: &GroupId,
        participants: &mut Participants,
    ) -> Result<(Self, OfflineUsers), Error> {
        configure(host, group, &participants.owner).await?;
        let mut random = StdRng::seed_from_u64(options.seed ^ 0x0ff1_19e0);
        // The first sender owns the group, and stays connected to kick.
        let mut offline: Vec<String> = participants.senders.keys().skip(1).cloned().collect();
        offline.shuffle(&mut random);
        offline.truncate((offline.len() as f64 * options.offline.unwrap_or(0.0)).ceil() as usize);
        let mut enrolments = Vec::new();
        for (i, name) in offline.iter().enumerate() {
            let level = match i % 20 {
                0 | 10 => NotifyLevel::All,
                1 | 11 => NotifyLevel::Named,
                2 => NotifyLevel::None,
                _ => NotifyLevel::Mentions,
            };
            let client = participants.senders.remove(name);
            let devices = client.map(|client| (SENDER_DEVICE.to_owned(), client));
            enrolments.push((name.clone(), level, Vec::from_iter(devices)));
        }
        // The members to be kicked stay connected, but are idle. Most get the level `All`, so that messages sent while they are out of
        // the group would otherwise cause a push.
        for (i, (name, member)) in participants.members.iter().enumerate() {
            let level = match i % 4 {
                3 => NotifyLevel::Mentions,
                _ => NotifyLevel::All,
            };
            let devices = (0..).map(members::device_name).zip(member.devices.clone());
            enrolments.push((name.clone(), level, devices.collect()));
        }
        let kicked = &participants.members;
        let enroll = |(name, level, devices): (String, NotifyLevel, Vec<(String, Client)>)| async move {
            let user = register(&name, group, level, &devices).await?;
            for (_, client) in devices.iter().filter(|_| !kicked.contains_key(&name)) {
                client.close().await;
            }
            Ok::<_, Error>((name, user))
        };
        let users = stream::iter(enrolments).map(enroll);
        let users = users.buffer_unordered(SETUP_CONCURRENCY).try_collect().await?;
        // A worker's first start begins at the head of the logs. Wait for the workers, since earlier messages would not be pushed.
        if !await_workers(host, Instant::now() + options.patience).await? {
            let location = host.log_dir().display().to_string();
            let next = "check the core nodes' logs";
            return Err(Error::new("the push workers have not started", location, next));
        }
        let mentions = (0..trace.lines.len()).map(|index| mention(trace, index, &mut random));
        let workload = Self {
            relay,
            users,
            mentions: mentions.collect(),
        };
        Ok((workload, OfflineUsers::new(offline)))
    }

    /// The mention of the message at a trace index. With `--push`, it is used instead of the mention of a reader.
    pub fn mentioned(&self, index: usize) -> Option<MentionTarget> {
        self.mentions[index].clone()
    }

    /// [`Self::mentioned`], converted to the form in which it is sent.
    pub fn mentions(&self, index: usize) -> Option<Mentions> {
        let (all, user) = parts(self.mentions[index].as_ref()?);
        Some(Mentions {
            all,
            users: Vec::from_iter(user.and_then(|user| UserId::new(user).ok())),
            ..Mentions::default()
        })
    }

    /// The pushes that the relay has received.
    pub fn pushes(&self) -> Vec<ReceivedPush> {
        self.relay.pushes()
    }

    /// Waits until no push is missing and the workers are idle, or until `--patience` runs out. Then returns the audit of the pushes.
    pub async fn check(
        &self,
        context: &Context,
        kicked: &kicks::Outcome,
        kills: u64,
    ) -> Result<PushReport, Error> {
        let messages = context.trace.lines.iter().enumerate();
        let messages = messages.filter_map(|(index, line)| {
            let (mentions_all, named) = self.mentions[index].as_ref().map(parts).unwrap_or_default();
            Some(Message {
                line,
                seq: context.ack(index)?.seq,
                sent: context.span(index),
                mentions_all,
                named,
            })
        });
        let messages: Vec<Message<'_>> = messages.collect();
        let origin = context.origin.into_std();
        let audit = Audit::new(&self.users, &kicked.absences, &messages, WINDOW, origin);
        let deadline = Instant::now() + context.timeout;
        loop {
            let is_idle = await_workers(&*context.host, deadline).await?;
            let mut findings = audit.check(&self.relay.pushes());
            // Idle workers may not have polled the last messages yet, so keep waiting while pushes are missing.
            if findings.push_missed > 0 && Instant::now() < deadline {
                tokio::time::sleep(4 * POLL_INTERVAL).await;
                continue;
            }
            let invalid = self.relay.invalid();
            findings.examples.extend(invalid.first().cloned());
            return Ok(PushReport {
                findings,
                push_invalid: invalid.len() as u64,
                push_repeated_max: kills * REPEATS_PER_KILL_MAX,
                is_unfinished: !is_idle,
            });
        }
    }
}

impl PushReport {
    /// Describes the failed check, if any. `messages` is the number of messages in the run.
    pub fn failure(&self, messages: u64) -> Option<String> {
        let findings = &self.findings;
        let mismatches =
            findings.push_missed + findings.push_forbidden + findings.push_over_window + self.push_invalid;
        if mismatches > 0 || findings.push_repeated > self.push_repeated_max {
            return Some(format!("{}: {}", self.line(), findings.examples.join("; ")));
        }
        if self.is_unfinished {
            return Some("push: the workers have not finished their rounds within --patience".to_owned());
        }
        let sent = findings.push_sent;
        let min = SENT_MIN.min(messages / 20);
        (sent <= min).then(|| {
            format!("push: {sent} pushes prove too little, more than {min} are needed; raise --offline")
        })
    }

    /// The line of the text report.
    pub fn line(&self) -> String {
        let Findings {
            push_sent,
            push_expected,
            push_missed,
            push_forbidden,
            push_over_window,
            push_repeated,
            ..
        } = &self.findings;
        format!(
            "push: {push_sent} sent for {push_expected} due messages, {push_missed} missed, {push_forbidden} forbidden, \
             {push_over_window} within a window, {push_repeated} repeated (at most {}), {} invalid requests",
            self.push_repeated_max, self.push_invalid
        )
    }
}

async fn configure(host: &dyn Host, group: &GroupId, owner: &Client) -> Result<(), Error> {
    let window_s = Some(WINDOW.as_secs() as u32);
    let policy = PushPolicy {
        wide_window_s: window_s,
        ordinary_window_s: window_s,
        grouping: Some(Grouping::Channel),
        ..PushPolicy::default()
    };
    host.set_push_policy(group, policy).await?;
    let default = owner.set_default_notifications(group, None, Some(NotifyLevel::Mentions));
    let refused = |error| Error::refused("cannot set the default level", group.as_str(), &error);
    default.await.map_err(refused)
}

/// Registers a user's devices, and sets the user's notification level unless it is the group's default.
async fn register(
    name: &str,
    group: &GroupId,
    level: NotifyLevel,
    devices: &[(String, Client)],
) -> Result<User, Error> {
    let mut tokens = BTreeMap::new();
    for (device, client) in devices {
        let token = crate::hash(format!("{device}/{name}").as_bytes());
        let registered = client.register_device(Device::new(PROVIDER, &token)).await;
        registered.map_err(|error| Error::refused("cannot register a device", name, &error))?;
        tokens.insert(device.clone(), token);
    }
    if let Some((_, client)) = devices.first().filter(|_| level != NotifyLevel::Mentions) {
        let set = client.set_notifications(NotifyScope::Group(group), Some(level.into()));
        let refused = |error| Error::refused("cannot set a notification level", name, &error);
        set.await.map_err(refused)?;
    }
    Ok(User { level, tokens })
}

/// Waits until every worker runs and has no rounds; `false` at the deadline.
async fn await_workers(host: &dyn Host, deadline: Instant) -> Result<bool, Error> {
    let is_idle = |worker: &WorkerStatus| {
        let mut providers = worker.providers.iter();
        worker.state == WorkerState::Running
            && providers.all(|provider| provider.running + provider.waiting == 0)
    };
    while !host.push_status().await?.iter().all(is_idle) {
        if Instant::now() >= deadline {
            return Ok(false);
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    Ok(true)
}

/// Draws the mention of the message at a trace index. A quote mentions the quoted sender, and other messages sometimes mention a recent
/// sender. Independently of that, a message sometimes mentions everybody.
fn mention(trace: &Trace, index: usize, random: &mut StdRng) -> Option<MentionTarget> {
    let recent = random.random_range(index.saturating_sub(RECENT)..=index);
    let named = trace.quoted[index].or(random.random_ratio(1, NAME_ONE_IN).then_some(recent));
    let named = named.map(|earlier| trace.lines[earlier].u.clone());
    match (random.random_ratio(1, MENTION_ALL_ONE_IN), named) {
        (true, Some(user)) => Some(MentionTarget::AllAndUser(user)),
        (true, None) => Some(MentionTarget::All),
        (false, named) => named.map(MentionTarget::User),
    }
}

/// Splits a mention into its @all flag and its named user.
fn parts(mentioned: &MentionTarget) -> (bool, Option<&str>) {
    match mentioned {
        MentionTarget::All => (true, None),
        MentionTarget::AllAndUser(user) => (true, Some(user)),
        MentionTarget::User(user) => (false, Some(user)),
        MentionTarget::None | MentionTarget::Role(_) => (false, None),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_report_passes_only_within_every_threshold() {
        let passes = |change: fn(&mut PushReport)| {
            let mut report = PushReport::default();
            (report.findings.push_sent, report.push_repeated_max) = (1_001, 2_000);
            change(&mut report);
            report.failure(140_000).is_none()
        };
        assert!(passes(|report| report.findings.push_repeated = 2_000));
        assert!(!passes(|report| report.findings.push_repeated = 2_001));
        assert!(!passes(|report| report.findings.push_sent = 1_000));
        assert!(!passes(|report| report.findings.push_missed = 1));
        assert!(!passes(|report| report.findings.push_forbidden = 1));
        assert!(!passes(|report| report.findings.push_over_window = 1));
        assert!(!passes(|report| report.push_invalid = 1));
        assert!(!passes(|report| report.is_unfinished = true));
    }
}
