//! Client sessions without the SDK: they send on a schedule, never retry a measured request, and ignore `retry_after_ms`.

use std::collections::{BTreeMap, HashMap};
use std::fmt::{self, Display};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use anyhow::{Context, Result, bail, ensure};
use bytes::Bytes;
use futures_util::TryStreamExt as _;
use futures_util::stream::FuturesOrdered;
use serde::Serialize;
use throng_protocol::cluster::Direction;
use throng_protocol::code::{Class, Code};
use throng_protocol::ids::{ChannelId, ClientMessageId, GroupId, Seq, Ts};
use throng_protocol::limits::REQUESTS_IN_FLIGHT_MAX;
use throng_protocol::message::{self, CreateChannel, CreateGroup, History, Join, Message};
use throng_transport::{FrameReader, FrameWriter, Link};
use tokio::time::{sleep, sleep_until, timeout};

use super::cluster::App;
use crate::fanout::load::throng::Factory;
use crate::fanout::load::wire::{Control, RetryableLogin};

/// How long a response may take. An edge answers `unavailable` long before.
const RESPONSE_TIME_MAX: Duration = Duration::from_secs(60);

/// Between two attempts of a request that prepares a measurement.
const RETRY_PAUSE: Duration = Duration::from_millis(100);

/// The body of messages and signals, as large as in the other benchmarks.
pub const BODY: Bytes = Bytes::from_static(&[b'x'; 256]);

/// A user's connection to one edge, for the requests of one channel.
#[derive(Debug)]
pub struct Session {
    pub user: String,
    pub place: Place,
    writer: FrameWriter,
    reader: FrameReader,
    last_request: u64,
    _link: Arc<dyn Link>,
}

/// A channel, and the requests to it.
#[derive(Debug, Clone)]
pub struct Place {
    pub group: GroupId,
    pub channel: ChannelId,
}

/// When a session sends.
#[derive(Debug, Clone, Copy)]
pub struct Schedule<'a> {
    pub start: Instant,
    /// Zero for a closed loop.
    pub interval: Duration,
    /// Most requests in flight. A request that is due waits for a free slot.
    pub window: usize,
    /// The end of the load, which may be set while it runs.
    pub end: &'a OnceLock<Instant>,
}

/// A request and its response.
#[derive(Debug, Clone, Copy)]
pub struct Outcome {
    /// The request id.
    pub request: u64,
    pub sent: Instant,
    pub answered: Instant,
    /// The seq of a message (0 for other requests), or the error code.
    pub result: Result<u64, u16>,
}

/// Requests by result.
#[derive(Debug, Default, Serialize)]
pub struct Tally {
    pub offered: u64,
    pub acked: u64,
    /// By the name of the error code.
    pub refused: BTreeMap<&'static str, u64>,
}

impl Session {
    /// Connects, and creates the app's group and channels.
    pub async fn owner(factory: &Factory, app: &App) -> Result<Self> {
        let mut owner = Self::connect(factory, app, "owner".to_owned(), 0, 0).await?;
        owner.create_group(&app.group).await?;
        for channel in &app.channels {
            let create = |_: &Place, request| {
                let (group, channel) = (app.group.clone(), channel.clone());
                CreateChannel {
                    request,
                    group,
                    channel,
                }
                .into()
            };
            owner.call(create).await?;
        }
        Ok(owner)
    }

    /// Connects a member to an edge, for the app's channel with this index.
    pub async fn member(
        factory: &Factory,
        app: &App,
        user: String,
        edge: usize,
        channel: usize,
    ) -> Result<Self> {
        let mut member = Self::connect(factory, app, user, edge, channel).await?;
        member
            .call(|place, request| {
                let group = place.group.clone();
                Join { request, group }.into()
            })
            .await?;
        // The edge now holds the grant and the channel, so the first measured request costs the same as the others.
        member
            .call(|place, request| place.history(request, Seq(0), 1))
            .await?;
        Ok(member)
    }

    /// One member for each combination of an edge and one of these channels.
    pub async fn grid(factory: &Factory, app: &App, channels: &[usize]) -> Result<Vec<Self>> {
        let mut members = Vec::new();
        for channel in channels {
            for edge in 0..factory.edges().len() {
                let user = format!("user-{}", members.len());
                members.push(Self::member(factory, app, user, edge, *channel).await?);
            }
        }
        Ok(members)
    }

    async fn connect(
        factory: &Factory,
        app: &App,
        user: String,
        edge: usize,
        channel: usize,
    ) -> Result<Self> {
        let address = factory.edges().get(edge).context("an edge is missing")?;
        let endpoint = factory.endpoint(rand::random::<u16>().into());
        let deadline = Instant::now() + RESPONSE_TIME_MAX;
        let (link, control) = loop {
            match Control::open(endpoint, address, factory.token(&user)?).await {
                Err(error) if error.is::<RetryableLogin>() && Instant::now() < deadline => {
                    sleep(RETRY_PAUSE).await
                }
                opened => break opened?,
            }
        };
        let (writer, reader) = control.split();
        let place = Place {
            group: app.group.clone(),
            channel: app.channels.get(channel).context("a shard is missing")?.clone(),
        };
        Ok(Self {
            user,
            place,
            writer,
            reader,
            last_request: 0,
            _link: link,
        })
    }

    pub async fn create_group(&mut self, group: &GroupId) -> Result<()> {
        self.call(|_, request| {
            let group = group.clone();
            CreateGroup { request, group }.into()
        })
        .await
    }

    /// Repeats a request until it succeeds.
    pub async fn call(&mut self, request: impl Fn(&Place, u64) -> Message) -> Result<()> {
        let deadline = Instant::now() + RESPONSE_TIME_MAX;
        loop {
            self.last_request += 1;
            let frame = request(&self.place, self.last_request).encode();
            self.writer.write_one(frame).await?;
            let response = timeout(RESPONSE_TIME_MAX, self.response()).await;
            let (_, Message::Error(error)) = response.context("a request got no response")?? else {
                return Ok(());
            };
            let may_retry = error.class == Class::Retryable && Instant::now() < deadline;
            ensure!(may_retry, "preparing the load: {error:?}");
            sleep(RETRY_PAUSE).await;
        }
    }

    /// Sends requests on a schedule and awaits all responses. `request` gets the request id and the outcomes so far.
    pub async fn offer(
        &mut self,
        schedule: Schedule<'_>,
        mut request: impl FnMut(&Place, u64, &[Outcome]) -> Message,
    ) -> Result<Vec<Outcome>> {
        let (mut pending, mut outcomes) = (HashMap::new(), Vec::new());
        let mut due = schedule.start;
        loop {
            let now = Instant::now();
            let ended = schedule.end.get().is_some_and(|end| now.max(due) >= *end);
            if ended && pending.is_empty() {
                return Ok(outcomes);
            }
            let may_send = !ended && pending.len() < schedule.window;
            if may_send && due <= now {
                self.last_request += 1;
                let frame = request(&self.place, self.last_request, &outcomes).encode();
                pending.insert(self.last_request, now);
                self.writer.write_one(frame).await?;
                due += schedule.interval;
                continue;
            }
            let wake = if may_send { due } else { now + RESPONSE_TIME_MAX };
            tokio::select! {
                biased;
                response = self.response() => {
                    let (request, response) = response?;
                    let sent = pending.remove(&request).context("a response matches no request")?;
                    let result = match response {
                        Message::Ack(ack) => Ok(ack.seq.0),
                        Message::Error(error) => Err(error.code),
                        _ => Ok(0),
                    };
                    outcomes.push(Outcome { request, sent, answered: Instant::now(), result });
                }
                () = sleep_until(wake.into()) => ensure!(may_send, "{} requests got no response", pending.len()),
            }
        }
    }

    /// The next response and its request id. Cancel-safe.
    async fn response(&mut self) -> Result<(u64, Message)> {
        loop {
            let frame = self.reader.next().await?.context("the edge closed the session")?;
            match Message::decode(&frame)? {
                Some(Message::Error(error)) if error.request == 0 => bail!("the session ended: {error:?}"),
                Some(Message::Error(error)) => return Ok((error.request, error.into())),
                Some(message) => {
                    if let Some(request) = message.answers() {
                        return Ok((request, message));
                    }
                }
                None => {}
            }
        }
    }
}

/// Offers `rate` requests/s, evenly spaced over all sessions. `requests` makes the request source of each session by index.
pub async fn offer_all<R: FnMut(&Place, u64, &[Outcome]) -> Message>(
    sessions: &mut [Session],
    rate: u32,
    end: &OnceLock<Instant>,
    requests: impl Fn(usize) -> R,
) -> Result<Vec<Vec<Outcome>>> {
    let (start, gap, count) = (
        Instant::now(),
        Duration::from_secs(1) / rate,
        sessions.len() as u32,
    );
    let loads = sessions.iter_mut().enumerate().map(|(index, session)| {
        let schedule = Schedule {
            start: start + gap * index as u32,
            interval: gap * count,
            window: REQUESTS_IN_FLIGHT_MAX,
            end,
        };
        session.offer(schedule, requests(index))
    });
    loads.collect::<FuturesOrdered<_>>().try_collect().await
}

/// A request source of new messages.
pub fn sends(place: &Place, request: u64, _: &[Outcome]) -> Message {
    place.send(request)
}

impl Place {
    /// A message whose idempotency key is the request id.
    pub fn send(&self, request: u64) -> Message {
        self.send_as(request, ClientMessageId(request))
    }

    pub fn send_as(&self, request: u64, client_message_id: ClientMessageId) -> Message {
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        Message::from(message::Send {
            request,
            group: self.group.clone(),
            channel: self.channel.clone(),
            client_message_id,
            first_attempt_ms: now.as_millis() as u64,
            body: BODY,
            qualities: None,
            expansion: Vec::new(),
            push_text: String::new(),
            silent: false,
            thread: None,
            attachments: Vec::new(),
        })
    }

    /// Reads up to `limit` entries after `anchor`.
    pub fn history(&self, request: u64, anchor: Seq, limit: u32) -> Message {
        Message::from(History {
            request,
            group: self.group.clone(),
            channel: self.channel.clone(),
            anchor,
            direction: Direction::After,
            limit,
            ts: Ts(0),
            skip_publications: false,
            skip_replies: false,
            skip_removed: false,
            skip_superseded: false,
        })
    }
}

impl Outcome {
    pub fn latency(&self) -> Duration {
        self.answered - self.sent
    }

    pub fn is_rate_limited(&self) -> bool {
        self.result == Err(Code::RateLimited.number())
    }
}

impl Tally {
    pub fn of<'a>(outcomes: impl IntoIterator<Item = &'a Outcome>) -> Self {
        let mut tally = Self::default();
        for outcome in outcomes {
            tally.offered += 1;
            match outcome.result.map_err(Code::from_number) {
                Ok(_) => tally.acked += 1,
                Err(code) => {
                    *tally
                        .refused
                        .entry(code.map_or("unknown", Code::name))
                        .or_default() += 1
                }
            }
        }
        tally
    }
}

impl Display for Tally {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} offered, {} acked", self.offered, self.acked)?;
        self.refused
            .iter()
            .try_for_each(|(code, count)| write!(f, ", {count} {code}"))
    }
}
