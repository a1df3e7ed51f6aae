//! The fixed steps after the trace, which produce every case. After each, all lists and the Server API must converge on the model.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::try_join_all;
use throng_client::{ChannelList, Client};
use tokio::sync::watch;
use tokio::time::{Instant, sleep, sleep_until, timeout_at};

use super::model::{CLOCK_SKEW_US, Key, Level, Scope};
use super::moderator::{Moderator, role_members};
use super::verdict::{BadgeReport, Check, Checker};
use super::view::ListView;
use crate::Error;
use crate::context::Context;
use crate::readers::name;
use crate::readers::reader::Reader;
use crate::readers::recount::MentionTarget;
use crate::readers::verdict::Logs;

/// The pause between two requests for a result that has not settled.
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// The lifetime of the expiring level: longer than a change takes to reach a live list, so that the expiry needs an update of its own.
const EXPIRES_AFTER: Duration = Duration::from_secs(4);

/// A reader's third device, which follows its live list through the whole replay and never requests it otherwise.
#[derive(Debug)]
pub struct LiveDevice {
    client: Client,
    list: watch::Receiver<ChannelList>,
}

impl LiveDevice {
    /// Connects the device, and follows its list until it is closed.
    pub async fn connect(context: &Context, user: &str) -> Result<Self, Error> {
        let client = context.host.connect(user, "device-live").await?;
        let opened = client.channel_list();
        let mut live = opened.map_err(|error| Error::new(error.to_string(), user, "report this as a bug"))?;
        let (latest, list) = watch::channel(ChannelList::default());
        tokio::spawn(async move {
            while live.changed().await.is_ok() {
                // The checks wait for a complete list.
                if !live.is_partial() {
                    latest.send_replace(live.list().clone());
                }
            }
        });
        Ok(Self { client, list })
    }
}

/// One run of the script.
struct Script<'a> {
    context: Arc<Context>,
    moderator: &'a Moderator,
    readers: &'a mut [Reader],
    has_api: bool,
    report: BadgeReport,
}

impl Moderator {
    /// Runs the script, and then checks every list that the readers have fetched. Everything must be acked.
    pub async fn finish(self, readers: &mut [Reader]) -> Result<BadgeReport, Error> {
        let (context, host) = (&self.context, &self.context.host);
        let has_api = host.is_embedded() || {
            let probe = host.unread_totals(&name(0)).await;
            let note = |error: &Error| host.note(&format!("the Server API's badge is not checked: {error}"));
            probe.inspect_err(note).is_ok()
        };
        let mut script = Script {
            context: context.clone(),
            moderator: &self,
            readers,
            has_api,
            report: BadgeReport::new(host.is_embedded(), has_api),
        };
        script.run().await?;
        for device in &self.live {
            device.client.close().await;
        }

        let Script {
            readers, mut report, ..
        } = script;
        let (logs, history) = (context.ledger.logs(context), context.settings.lock());
        for poll in readers.iter().flat_map(|reader| &reader.polls) {
            let checker = Checker {
                user: &poll.user,
                logs: &logs,
                history: &history,
                is_settled: false,
            };
            for view in &poll.views {
                report.add(&poll.user, "fetched_list", checker.list(view));
            }
        }
        Ok(report)
    }
}

impl Script<'_> {
    async fn run(&mut self) -> Result<(), Error> {
        let moderator = self.moderator;
        let channels = super::channels();
        for reader in self.readers.iter_mut().filter(|reader| !reader.state.is_member) {
            reader.join().await?;
        }
        self.await_convergence().await?;

        self.set_levels().await?;
        self.await_convergence().await?;

        let first = name(0);
        let mut sent = Vec::new();
        for channel in &channels {
            for mentioned in [
                MentionTarget::User(first.clone()),
                MentionTarget::Role(role_members()),
                MentionTarget::All,
                MentionTarget::AllAndUser(first.clone()),
                MentionTarget::AllAndUser(name(2)),
            ] {
                moderator.send(channel, mentioned).await?;
            }
            let plain = moderator.send(channel, MentionTarget::None).await?;
            let named = moderator
                .send(channel, MentionTarget::User(first.clone()))
                .await?;
            let mixed = moderator
                .send(channel, MentionTarget::AllAndUser(first.clone()))
                .await?;
            sent.push((channel, plain, named, mixed));
        }
        self.await_convergence().await?;

        // One change per channel, so that two cannot cancel out in a badge.
        for (index, (channel, plain, named, mixed)) in sent.into_iter().enumerate() {
            match index {
                0 => moderator.edit(channel, mixed, MentionTarget::All).await?,
                1 => {
                    moderator
                        .edit(channel, plain, MentionTarget::User(name(2)))
                        .await?
                }
                _ => moderator.recall(channel, named).await?,
            }
        }
        self.await_convergence().await?;

        self.readers[0].hide_row(&channels[2]).await?;
        moderator.set_default(Key::AppDefault, Some(Level::Named)).await?;
        self.await_convergence().await?;

        moderator.send(&channels[2], MentionTarget::None).await?;
        moderator
            .set_default(Key::GroupDefault, Some(Level::None))
            .await?;
        self.await_convergence().await?;

        let scope = Scope::Channel(channels[0].clone());
        let expiry = self.readers[0].set_for(scope, Level::All, EXPIRES_AFTER).await?;
        self.await_convergence().await?;
        sleep_until(self.context.origin + Duration::from_micros(expiry.replay_us + CLOCK_SKEW_US + 1)).await;
        self.await_convergence().await
    }

    /// Replaces the random settings of the moderator's channels. The first reader keeps none, and so sees each default.
    async fn set_levels(&self) -> Result<(), Error> {
        let channels = super::channels();
        let defaults = [Some(Level::Named), None, Some(Level::Mentions)];
        for (channel, level) in channels.iter().zip(defaults) {
            self.moderator
                .set_default(Key::ChannelDefault(channel.clone()), level)
                .await?;
        }
        self.moderator.set_default(Key::GroupDefault, None).await?;
        self.moderator.set_default(Key::AppDefault, None).await?;
        for reader in &*self.readers {
            reader.clear_global_settings().await?;
            for scope in channels
                .clone()
                .map(Scope::Channel)
                .into_iter()
                .chain([Scope::Group])
            {
                reader.set(scope, None).await?;
            }
        }
        for (reader, scope, level) in [
            (1, Scope::Group, Level::Mentions),
            (1, Scope::Global, Level::All),
            (1, Scope::Channel(channels[1].clone()), Level::None),
            (2, Scope::Group, Level::All),
            (2, Scope::Global, Level::Named),
            (3, Scope::Channel(channels[1].clone()), Level::All),
            (3, Scope::QuietHours, Level::None),
        ] {
            self.readers[reader].set(scope, Some(level)).await?;
        }
        Ok(())
    }

    /// Lets the readers poll, and waits until their lists and the Server API agree with the model.
    async fn await_convergence(&mut self) -> Result<(), Error> {
        let started = Instant::now();
        try_join_all(self.readers.iter_mut().map(Reader::poll_counts)).await?;
        let logs = self.context.ledger.logs(&self.context);
        // After a mismatch the run has failed, and each further step would wait for the whole timeout.
        let deadline = match self.report.wrong {
            0 => Instant::now() + self.context.timeout,
            _ => return Ok(()),
        };
        let waits = self
            .readers
            .iter()
            .zip(&self.moderator.live)
            .map(|(reader, live)| {
                let waits = Convergence {
                    reader,
                    logs: &logs,
                    deadline,
                };
                waits.checks(live, self.has_api)
            });
        let results = try_join_all(waits).await?;
        let elapsed_ms = started.elapsed().as_millis() as u64;
        self.report.settled_ms_max = self.report.settled_ms_max.max(elapsed_ms);
        for (reader, sources) in self.readers.iter().zip(results) {
            for (source, checks) in sources {
                self.report.add(&reader.name, source, checks);
            }
        }
        Ok(())
    }
}

/// One reader's wait for the results of a step.
struct Convergence<'a> {
    reader: &'a Reader,
    logs: &'a Logs,
    deadline: Instant,
}

impl Convergence<'_> {
    /// The checks of each source: of its first correct result, or of the last one before the deadline.
    async fn checks(
        self,
        live: &LiveDevice,
        has_api: bool,
    ) -> Result<Vec<(&'static str, Vec<Check>)>, Error> {
        let mut sources = vec![("live_list", self.live(live).await?)];
        loop {
            let is_last = Instant::now() >= self.deadline;
            match self.fetch(has_api).await {
                Ok(fetched) if is_last || fetched.iter().all(|(_, checks)| passed(checks)) => {
                    sources.extend(fetched);
                    return Ok(sources);
                }
                Err(error) if is_last => return Err(error),
                _ => sleep(POLL_INTERVAL).await,
            }
        }
    }

    async fn live(&self, live: &LiveDevice) -> Result<Vec<Check>, Error> {
        let context = &self.reader.context;
        let mut list = live.list.clone();
        let mut public = context.trace.channels();
        public.extend(super::channels());
        loop {
            let view = self.view(&list.borrow_and_update(), context.now_us());
            let mut checks = self.with_checker(|checker| checker.list(&view));
            let has_row = |channel| view.rows.iter().any(|row| row.sample.actual.channel == channel);
            let missing = public.iter().filter(|channel| !has_row((*channel).clone()));
            checks.extend(missing.map(|channel| Err(format!("got no row for {channel}"))));
            if passed(&checks) {
                return Ok(checks);
            }
            match timeout_at(self.deadline, list.changed()).await {
                Ok(Ok(())) => {}
                Ok(Err(_)) => {
                    let message = "a live list ended with an error";
                    return Err(Error::new(message, &self.reader.name, "check the edges' logs"));
                }
                Err(_) => return Ok(checks),
            }
        }
    }

    /// Checks a list that is loaded in full, and the Server API.
    async fn fetch(&self, has_api: bool) -> Result<Vec<(&'static str, Vec<Check>)>, Error> {
        let reader = self.reader;
        let context = &self.reader.context;
        let mut list = ChannelList::default();
        let start_us = context.now_us();
        let loaded = reader.client()?.refresh_list(&mut list).await;
        loaded.map_err(|error| reader.refused("load the channel list", &error))?;
        let badge = if has_api {
            Some(context.host.unread_totals(&reader.name).await?.badge)
        } else {
            None
        };
        let view = self.view(&list, start_us);
        let mut sources = vec![("fetched_list", self.with_checker(|checker| checker.list(&view)))];
        sources.extend(badge.map(|badge| {
            (
                "server_api",
                self.with_checker(|checker| vec![checker.total(&view, badge)]),
            )
        }));
        Ok(sources)
    }

    fn view(&self, list: &ChannelList, start_us: u64) -> ListView {
        let context = &self.reader.context;
        ListView::new(list, &context.group, context.since(start_us), &self.reader.state)
    }

    fn with_checker(&self, check: impl FnOnce(&Checker<'_>) -> Vec<Check>) -> Vec<Check> {
        check(&Checker {
            user: &self.reader.name,
            logs: self.logs,
            history: &self.reader.context.settings.lock(),
            is_settled: true,
        })
    }
}

fn passed(checks: &[Check]) -> bool {
    checks.iter().all(Result::is_ok)
}
