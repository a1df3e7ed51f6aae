//! The events of each scene, and the row that they must produce in every list.

use std::cell::Cell;
use std::fmt::{self, Display};
use std::time::Duration;

use anyhow::{Context, Result, bail};
use clap::ValueEnum;
use http::Method;
use serde::Serialize;
use serde_json::Value;
use throng_client::{ChannelId, OutgoingMessage, Position, ReadUpTo, RoleId, Seq};
use tokio::task::JoinSet;
use tokio::time::{Instant, MissedTickBehavior, interval, sleep_until};

use super::ListsArgs;
use super::crowd::View;
use super::stage::{self, BODY, GROUP, OLD_MESSAGES, OTHERS, ROLE, Stage};

/// Messages/s of the scene `calm`.
pub const CALM_RATE: u32 = 20;

/// Messages/s of the scene `private`.
const PRIVATE_RATE: u32 = 10;

/// Messages/s that accompany the other events of a scene.
const BACKGROUND_RATE: u32 = 2;

const READ_INTERVAL: Duration = Duration::from_secs(5);
const MENTIONS: u32 = 10;
const DELETIONS: u32 = 10;
const WRITERS: usize = 50;

/// The interval at which the writers wake up and send the messages that have become due.
const WRITE_TICK: Duration = Duration::from_millis(10);

/// The maximum number of unacknowledged messages of all writers, so that a slow cluster lowers the rate instead of building a backlog.
const IN_FLIGHT_MAX: usize = 1_500;

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Scene {
    /// All clients read to the head every 5 s, while messages arrive
    Reading,
    /// 10 messages/s in a private channel that all clients can read
    Private,
    /// A role of all clients is mentioned 10 times
    Role,
    /// A mention of everyone, then 10 deletions of unread messages
    Deletions,
    /// 20 messages/s from 50 of the clients; the reference for the bytes of `busy`
    Calm,
    /// 1,500 messages/s from 50 of the clients
    Busy,
    /// 1,000 other members are kicked, while messages arrive
    Kicks,
    /// A member leaves, then messages arrive in the group's first channel on a shard
    NewChannel,
    /// With a budget of 200 list requests/s, a session leader is killed
    Budget,
}

/// The result of a scene's events, computed from their acks.
#[derive(Debug)]
pub struct Expected {
    /// The number of the events that the scene is named after.
    pub events: u64,
    /// How long those events took, if that differs from the scene's duration.
    pub took: Option<Duration>,
    channel: ChannelId,
    head: Seq,
    /// The expected unread count of each client.
    unread: Vec<u64>,
    mentions: u64,
}

/// A scene in progress.
struct Play<'a> {
    stage: &'a Stage,
    channel: ChannelId,
    seconds: u32,
    start: Instant,
    duration: Duration,
}

impl Scene {
    pub async fn play(self, args: &ListsArgs, stage: &Stage) -> Result<Expected> {
        let play = Play {
            stage,
            channel: stage.channel(self)?,
            seconds: args.seconds,
            start: Instant::now(),
            duration: args.duration(),
        };
        match self {
            Self::Reading => play.reading().await,
            Self::Private => play.messages(PRIVATE_RATE).await,
            Self::Role => play.role().await,
            Self::Deletions => play.deletions().await,
            Self::Calm => play.writers(CALM_RATE).await,
            Self::Busy => play.writers(args.rate).await,
            Self::Kicks => play.kicks().await,
            Self::NewChannel => play.new_channel().await,
            Self::Budget => bail!("this scene needs its own cluster"),
        }
    }
}

impl Display for Scene {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.to_possible_value().ok_or(fmt::Error)?.get_name())
    }
}

impl Expected {
    /// Every client has `unread` messages without mentions.
    pub fn plain(stage: &Stage, channel: &ChannelId, head: Seq, unread: u64) -> Self {
        Self {
            events: unread,
            took: None,
            channel: channel.clone(),
            head,
            unread: vec![unread; stage.crowd.0.len()],
            mentions: 0,
        }
    }

    /// Checks the list of the client with this number.
    pub fn is_in(&self, number: usize, view: &View) -> Result<(), String> {
        let found = view
            .row(&self.channel)
            .map(|row| (row.head.0, row.unread, row.mentions));
        let wanted = (self.head.0, self.unread[number], self.mentions);
        match found == Some(wanted) {
            true => Ok(()),
            false => Err(format!(
                "(head, unread, mentions) is {found:?} instead of {wanted:?}"
            )),
        }
    }
}

impl Play<'_> {
    /// Waits for the time of an event. `count` events are spread evenly, and the last is at the end of the scene.
    async fn turn(&self, number: u32, count: u32) {
        sleep_until(self.start + self.duration * (number + 1) / count).await;
    }

    async fn send(&self) -> Result<Position> {
        self.stage.send(&self.channel, OutgoingMessage::new(BODY)).await
    }

    fn expected(&self, head: Position, unread: u32) -> Expected {
        Expected::plain(self.stage, &self.channel, head.seq, unread.into())
    }

    /// Sends `rate` messages/s as the owner, and stores the position of each in `head`. Returns the number of messages.
    async fn write(&self, rate: u32, head: &Cell<Position>) -> Result<u32> {
        let count = rate * self.seconds;
        for number in 0..count {
            self.turn(number, count).await;
            head.set(self.send().await?);
        }
        Ok(count)
    }

    async fn messages(&self, rate: u32) -> Result<Expected> {
        let head = Cell::default();
        let count = self.write(rate, &head).await?;
        Ok(self.expected(head.get(), count))
    }

    /// Clients with even numbers read up to the channel's head, as if they had it open. The others read up to the head in their list row,
    /// which lags behind.
    async fn reading(&self) -> Result<Expected> {
        let members = &self.stage.crowd.0;
        let head = Cell::new(self.send().await?);
        let (mut read, mut reports) = (vec![Seq(0); members.len()], 0);
        let turns = members.len() as f64 * self.duration.div_duration_f64(READ_INTERVAL);
        let turns = turns.ceil() as u32;
        let readers = async {
            for (turn, (number, member)) in (0..turns).zip(members.iter().enumerate().cycle()) {
                self.turn(turn, turns).await;
                let view = member.view.borrow();
                let row = view.row(&self.channel).context("a list lacks the channel")?;
                let mut position = head.get();
                if number % 2 == 1 {
                    position.seq = row.head;
                }
                if position.seq > read[number] {
                    let generation = row.read.generation;
                    // Unlike `has_read`, this reports at once.
                    member.client.has_left(
                        &self.stage.group,
                        &self.channel,
                        ReadUpTo { position, generation },
                    );
                    (read[number], reports) = (position.seq, reports + 1);
                }
            }
            anyhow::Ok(())
        };
        tokio::try_join!(self.write(BACKGROUND_RATE, &head), readers)?;
        Ok(Expected {
            events: reports,
            unread: read.iter().map(|read| head.get().seq.0 - read.0).collect(),
            ..self.expected(head.get(), 0)
        })
    }

    async fn role(&self) -> Result<Expected> {
        let mut head = Position::default();
        for number in 0..MENTIONS {
            self.turn(number, MENTIONS).await;
            let message = OutgoingMessage::new(BODY).mention_roles([RoleId::new(ROLE)?]);
            head = self.stage.send(&self.channel, message).await?;
        }
        Ok(Expected {
            mentions: MENTIONS.into(),
            ..self.expected(head, MENTIONS)
        })
    }

    /// Deletes messages, alternating between one sent before the clients' last list request and one sent after it.
    async fn deletions(&self) -> Result<Expected> {
        let mention = OutgoingMessage::new(BODY).mention_all();
        let mut head = self.stage.send(&self.channel, mention).await?;
        let mut targets = Vec::new();
        for old in self.stage.old_messages.iter().take(DELETIONS as usize / 2) {
            targets.extend([*old, self.send().await?]);
        }
        for (number, target) in (0..DELETIONS).zip(targets) {
            self.turn(number, DELETIONS).await;
            let deleted = self
                .stage
                .owner
                .delete(&self.stage.group, &self.channel, target)
                .await;
            head = deleted.context("deleting")?.position;
        }
        Ok(Expected {
            events: DELETIONS.into(),
            mentions: 1,
            ..self.expected(head, OLD_MESSAGES as u32 - DELETIONS / 2 + 1)
        })
    }

    /// An open loop, in which the first clients send in turns.
    async fn writers(&self, rate: u32) -> Result<Expected> {
        let members = &self.stage.crowd.0;
        let writers = WRITERS.min(members.len() - 1);
        let (mut own, mut sent, mut head) = (vec![0; members.len()], 0, Position::default());
        let mut sending = JoinSet::<Result<Position>>::new();
        let mut ticks = interval(WRITE_TICK);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Skip);
        let mut elapsed = Duration::ZERO;
        while elapsed < self.duration {
            ticks.tick().await;
            while let Some(acked) = sending.try_join_next() {
                head = head.max(acked??);
            }
            elapsed = self.start.elapsed().min(self.duration);
            let due = (elapsed.as_secs_f64() * f64::from(rate)) as usize;
            while sent < due && sending.len() < IN_FLIGHT_MAX {
                let client = members[sent % writers].client.clone();
                let (group, channel) = (self.stage.group.clone(), self.channel.clone());
                sending.spawn(async move {
                    stage::send(&client, &group, &channel, OutgoingMessage::new(BODY)).await
                });
                own[sent % writers] += 1;
                sent += 1;
            }
        }
        while let Some(acked) = sending.join_next().await {
            head = head.max(acked??);
        }
        Ok(Expected {
            events: sent as u64,
            unread: own.iter().map(|own| sent as u64 - own).collect(),
            ..self.expected(head, 0)
        })
    }

    async fn kicks(&self) -> Result<Expected> {
        let kicks = async { self.stage.kick_others().await.map(|()| self.start.elapsed()) };
        let head = Cell::default();
        let (took, count) = tokio::try_join!(kicks, self.write(BACKGROUND_RATE, &head))?;
        // The kicks may outlast the background messages, so send one more message after them.
        let head = self.send().await?;
        Ok(Expected {
            events: OTHERS as u64,
            took: Some(took),
            ..self.expected(head, count + 1)
        })
    }

    async fn new_channel(&self) -> Result<Expected> {
        self.stage
            .leaver
            .leave(&self.stage.group)
            .await
            .context("leaving")?;
        let path = format!("{GROUP}/channels/{}", self.channel);
        self.stage
            .cluster
            .api
            .call(Method::PUT, &path, Value::Null)
            .await?;
        self.messages(BACKGROUND_RATE).await
    }
}
