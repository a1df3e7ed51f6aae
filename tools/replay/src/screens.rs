//! `--skipping SHARE`: that share of the users follow all channels with the SDK's screen loop, which allows skipping.
//!
//! During the trace a screen scrolls back now and then, and is checked against the acked changes. Afterwards it is compared with the
//! export twice: as it is, and after scrolling through all gaps. A kicked member's screen is a third device, checked against the fences.

mod verdict;

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{TryFutureExt as _, try_join_all};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use throng_client::{ChannelId, Chat, Class, Client, Code, RequestError, Seq, Timeline};
use throng_protocol::sort;
use tokio::task::JoinSet;
use tokio::time::{Instant, MissedTickBehavior, interval, timeout, timeout_at};

use self::verdict::Export;
pub use self::verdict::SkipReport;
use super::audit::{DeliveryLog, DeliveryRecord};
use super::context::Context;
use super::fences::MembershipLog;
use super::members::{Member, SCREEN};
use super::trace::Trace;
use crate::{Error, task_failed};

/// Each screen holds and scrolls through the whole trace, so more would only measure the replay's own CPU time.
const SCREENS_MAX: usize = 24;

/// Between two turns in which a screen checks a channel.
const CHECK_INTERVAL: Duration = Duration::from_millis(250);

/// One turn in this many also scrolls back.
const SCROLLS_ONE_IN: u32 = 4;

/// The changes of a channel that a turn checks: those that the latest skips may have lost.
const RECENT_CHANGES: usize = 500;

/// A channel with fewer messages, or a lower rate, is not over the default `max_rate` of 50/s for long enough.
const HOT_MESSAGES: usize = 10_000;
const HOT_RATE: usize = 100;

/// The group's `max_rate` if no channel is that hot: two entries per notice.
const LOW_MAX_RATE: u32 = 4;

/// The screens while the trace plays.
pub struct Screens {
    tasks: JoinSet<Result<Screen, Error>>,
    lowered_max_rate: Option<u32>,
}

/// One device with a `Chat` for each channel.
struct Screen {
    context: Arc<Context>,
    user: String,
    client: Client,
    member: Option<Arc<Member>>,
    chats: BTreeMap<ChannelId, Chat>,
    /// For each membership that a kick has ended, the last entry that was loaded or skipped.
    memberships: Vec<MembershipLog>,
    report: SkipReport,
}

impl Screens {
    /// Opens the screens, and waits until all have subscribed.
    pub async fn start(
        context: &Arc<Context>,
        share: f64,
        rate: Option<u32>,
        seed: u64,
    ) -> Result<Self, Error> {
        let lowered_max_rate = (!is_hot(&context.trace, rate)).then_some(LOW_MAX_RATE);
        if let Some(max_rate) = lowered_max_rate {
            context.host.set_max_rate(&context.group, max_rate).await?;
            let note =
                format!("no channel of the trace is hot for long, so the group's max_rate is now {max_rate}");
            context.host.note(&note);
        }
        let users = choose(
            &context.trace.users(),
            |user| context.members.contains_key(user),
            share,
        );
        let mut tasks = JoinSet::new();
        for (number, user) in users.into_iter().enumerate() {
            let screen = Screen::connect(context, user, number).await?;
            let member = screen.member.clone();
            let running = screen.run(StdRng::seed_from_u64(seed ^ 0x5c2e_0000 ^ number as u64));
            tasks.spawn(running.inspect_err(move |_| {
                if let Some(member) = member {
                    member.remove_screen();
                }
            }));
        }
        Ok(Self {
            tasks,
            lowered_max_rate,
        })
    }

    /// After the trace, compares all screens with the export. Also returns the stays of the kicked members' screens.
    pub async fn check(
        mut self,
        context: &Context,
    ) -> Result<(SkipReport, BTreeMap<String, Vec<MembershipLog>>), Error> {
        let mut exports = BTreeMap::new();
        for channel in context.trace.channels() {
            let log = context.host.export(&context.group, &channel).await?;
            exports.insert(channel, Export::new(log));
        }
        let mut report = SkipReport {
            lowered_max_rate: self.lowered_max_rate,
            ..SkipReport::default()
        };
        let mut memberships = BTreeMap::new();
        let deadline = Instant::now() + context.timeout;
        // One at a time, so that only one holds the whole trace.
        while let Some(screen) = self.tasks.join_next().await {
            let mut screen = screen.map_err(|error| task_failed(&error))??;
            screen.compare(&exports, deadline).await?;
            if screen.member.is_some() {
                screen.client.close().await;
            }
            report.add(&screen.report);
            memberships.insert(screen.user, screen.memberships);
        }
        Ok((report, memberships))
    }
}

/// Whether the busiest channel of a trace is over the default `max_rate` for long.
fn is_hot(trace: &Trace, rate: Option<u32>) -> bool {
    let count = |channel: &ChannelId| trace.lines.iter().filter(|line| line.ch == *channel).count();
    let busiest = trace.channels().iter().map(count).max().unwrap_or_default();
    busiest >= HOT_MESSAGES && rate.is_none_or(|rate| rate as usize * busiest >= HOT_RATE * trace.lines.len())
}

/// The users with a screen: that share of the kicked members and of the others, the most active first.
fn choose(users: &BTreeMap<String, usize>, is_member: impl Fn(&str) -> bool, share: f64) -> Vec<String> {
    let mut ranked: Vec<(&String, &usize)> = users.iter().collect();
    sort::sort_by_key(&mut ranked, |(_, messages)| Reverse(**messages));
    let names = ranked.into_iter().map(|(user, _)| user.clone());
    let (mut members, mut others): (Vec<String>, Vec<String>) = names.partition(|user| is_member(user));
    let part = |total: usize| (total as f64 * share).ceil() as usize;
    members.truncate(part(members.len()).min(SCREENS_MAX / 2));
    others.truncate(part(others.len()).min(SCREENS_MAX - members.len()));
    members.extend(others);
    members
}

impl Screen {
    async fn connect(context: &Arc<Context>, user: String, number: usize) -> Result<Self, Error> {
        let member = context.members.get(&user).cloned();
        // A sender's screen shares its connection, so its own messages fall into skipped ranges.
        let client = match context.senders.get(&user) {
            Some(sender) => sender.clone(),
            None => context.host.connect_at(number, &user, "screen").await?,
        };
        let mut screen = Self {
            context: Arc::clone(context),
            user,
            client,
            member,
            chats: BTreeMap::new(),
            memberships: Vec::new(),
            report: SkipReport {
                screens: 1,
                ..SkipReport::default()
            },
        };
        if let Some(member) = &screen.member {
            member.add_screen();
        }
        screen.open().await?;
        Ok(screen)
    }

    /// Opens all channels, and waits until each has subscribed.
    async fn open(&mut self) -> Result<(), Error> {
        for channel in self.context.trace.channels() {
            let chat = self.client.chat(&self.context.group, &channel);
            let chat = chat.map_err(|error| self.failed(&format!("cannot open {channel}: {error}")))?;
            self.chats.insert(channel, chat);
        }
        let loaded = try_join_all(self.chats.values().map(|chat| chat.changed_since(0)));
        let loaded = timeout(self.context.timeout, loaded).await;
        let loaded = loaded.map_err(|_| self.failed("timed out while subscribing"))?;
        loaded.map_err(|error| Error::refused("a screen cannot subscribe", &self.user, &error))?;
        if let Some(member) = &self.member {
            member.mark_subscribed(SCREEN, self.memberships.len() + 1);
        }
        Ok(())
    }

    /// Follows the channels through every kick, until the trace has ended.
    async fn run(mut self, mut random: StdRng) -> Result<Self, Error> {
        let mut finished = self.context.finished();
        loop {
            let ended = tokio::select! {
                _ = finished.wait_for(Option::is_some) => None,
                ended = try_join_all(self.chats.values().map(kicked)) => Some(ended),
                never = browse(&self.context, &self.chats, &mut self.report, &mut random) => match never {},
            };
            let Some(ended) = ended else {
                return Ok(self);
            };
            ended.map_err(|error| Error::refused("a screen has lost a channel", &self.user, &error))?;
            let member = self.member.clone();
            let member = member.ok_or_else(|| self.failed("has lost its membership without a kick"))?;
            self.end_membership();
            member.mark_notified(SCREEN);
            member.await_rejoin(self.memberships.len() + 1).await;
            self.open().await?;
        }
    }

    fn end_membership(&mut self) {
        let mut membership = MembershipLog::new();
        for (channel, chat) in std::mem::take(&mut self.chats) {
            self.report.skipped_ranges += chat.skips();
            let head = DeliveryRecord {
                seq: chat.with_timeline(Timeline::head).0,
                client_id: 0,
                intact: true,
            };
            membership.insert(
                channel,
                DeliveryLog {
                    delivered: vec![head],
                    ..DeliveryLog::default()
                },
            );
        }
        self.memberships.push(membership);
    }

    /// Compares each channel as the screen shows it by itself, and again after scrolling.
    async fn compare(
        &mut self,
        exports: &BTreeMap<ChannelId, Export>,
        deadline: Instant,
    ) -> Result<(), Error> {
        let scroll_deadline = Instant::now() + self.context.timeout;
        let refused = |error| Error::refused("a screen cannot read a channel", &self.user, &error);
        for (channel, export) in exports {
            let Some(chat) = self.chats.remove(channel) else {
                continue;
            };
            let screen = format!("{} in {channel}", self.user);
            let settled = timeout_at(deadline, await_head(&chat, export.head())).await;
            let is_settled = settled.ok().transpose().map_err(refused)?.is_some();
            chat.with_timeline(|timeline| self.report.compare_visible(&screen, timeline, export));
            self.report.skipped_ranges += chat.skips();
            let is_scrolled = is_settled && {
                let scrolled = timeout_at(scroll_deadline, scroll(&chat, export.head())).await;
                scrolled.ok().transpose().map_err(refused)?.is_some()
            };
            if !is_scrolled {
                tracing::error!(screen, is_settled, "a screen does not become current");
                self.report.screens_behind += 1;
            }
            chat.with_timeline(|timeline| self.report.compare_scrolled(&screen, timeline, export));
        }
        Ok(())
    }

    fn failed(&self, action: &str) -> Error {
        Error::new(
            format!("a screen {action}"),
            self.user.clone(),
            "check the edges' logs",
        )
    }
}

/// Waits until a kick ends a chat. Any other end is an error.
async fn kicked(chat: &Chat) -> Result<(), RequestError> {
    loop {
        match chat.changed().await {
            Ok(()) => {}
            Err(error) if error.code == Some(Code::NotMember) => return Ok(()),
            Err(error) => return Err(error),
        }
    }
}

/// Keeps checking and scrolling channels, chosen by their share of the trace.
async fn browse(
    context: &Context,
    chats: &BTreeMap<ChannelId, Chat>,
    report: &mut SkipReport,
    random: &mut StdRng,
) -> Infallible {
    let mut ticks = interval(CHECK_INTERVAL);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        ticks.tick().await;
        let channel = &context.trace.lines[random.random_range(0..context.trace.lines.len())].ch;
        let Some(chat) = chats.get(channel) else {
            continue;
        };
        let changes = context.changes.recent(channel, RECENT_CHANGES);
        chat.with_timeline(|timeline| report.compare_live(channel.as_str(), timeline, &changes));
        if random.random_ratio(1, SCROLLS_ONE_IN)
            && let Some(gap) = chat.with_timeline(|timeline| timeline.unloaded_gaps().pop())
            && let Err(error) = chat.load_older(gap).await
        {
            // Expected during a kick or a fault. The gap stays, and is filled after the trace.
            tracing::debug!(%channel, %error, "a screen cannot scroll");
        }
    }
}

/// Waits until a chat has reached `head` and considers itself current.
async fn await_head(chat: &Chat, head: Seq) -> Result<(), RequestError> {
    while chat.with_timeline(Timeline::head) < head || !chat.is_current() {
        chat.changed().await?;
    }
    Ok(())
}

/// Fills all gaps, from the newest to the oldest.
async fn scroll(chat: &Chat, head: Seq) -> Result<(), RequestError> {
    while let Some(gap) = chat.with_timeline(|timeline| timeline.unloaded_gaps().pop()) {
        match chat.load_older(gap).await {
            Err(error) if error.class != Class::Retryable => return Err(error),
            // A load from the local store does not yield, and the caller's timeout must get its turn.
            _ => tokio::task::yield_now().await,
        }
    }
    await_head(chat, head).await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_share_applies_to_kicked_members_and_to_the_others() {
        let users = |count: usize| (0..count).map(|n| (format!("u{n:03}"), n)).collect();
        let is_member = |user: &str| user < "u004";
        assert_eq!(
            choose(&users(8), is_member, 0.5),
            ["u003", "u002", "u007", "u006"]
        );
        assert_eq!(choose(&users(8), |_| false, 0.01), ["u007"]);
        let many = choose(&users(500), |user| user < "u024", 1.0);
        assert_eq!(
            (many.len(), many[11].as_str(), many[12].as_str()),
            (SCREENS_MAX, "u012", "u499")
        );
    }
}
