//! A wire-level subscriber that fails over between two edges, with the SDK's pings, acks and backoff.
//!
//! After a `Drain` it keeps its session until it has the next one. Unlike the SDK it dials one edge at a time, and waits out the whole
//! pong timeout before it leaves a silent edge.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, anyhow, bail};
use futures_util::stream::{self, BoxStream, SelectAll};
use futures_util::{StreamExt as _, TryStreamExt as _};
use parking_lot::Mutex;
use throng_protocol::ids::{ChannelNumber, Epoch, SessionId, Ts};
use throng_protocol::message::{ClientAck, Message, Ping, Subscribe, SubscribeOptions};
use throng_protocol::session::client::{AckPace, HANDSHAKE_TIMEOUT_MS};
use throng_transport::{FrameReader, FrameWriter, Link, RecvHalf};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, sleep, timeout, timeout_at};

use super::tally::{Cursor, Tally};
use crate::fanout::load::throng::Factory;
use crate::fanout::load::wire::{Control, Place};

/// The SDK's backoff doubles from the first of these to the second. The upper half of each delay is jitter.
const BACKOFF_MIN: Duration = Duration::from_millis(50);
const BACKOFF_MAX: Duration = Duration::from_secs(2);

/// The SDK's timeout of a ping.
const PONG_WAIT: Duration = Duration::from_secs(8);

/// The state that all subscribers share.
pub struct Crowd {
    pub factory: Factory,
    pub place: Place,
    pub ping_interval: Duration,
    /// Held from a dial until the response to `Subscribe`.
    pub dials: Arc<Semaphore>,
    pub tally: Mutex<Tally>,
}

struct Session {
    link: Arc<dyn Link>,
    writer: FrameWriter,
    events: SelectAll<BoxStream<'static, Result<Event>>>,
    dial: Option<OwnedSemaphorePermit>,
    channel: ChannelNumber,
    request: u64,
    subscribe_at: Option<Instant>,
    ack_delay: Duration,
    ack_at: Option<Instant>,
    ping_at: Instant,
    /// When the edge counts as dead, unless a frame arrives.
    dead_at: Option<Instant>,
}

enum Event {
    /// A message, and the index of its stream in the [`Cursor`].
    Frame(usize, Option<Message>),
    Stream(Box<dyn RecvHalf>),
}

/// Follows the channel until dropped, starting at the edge `number % 2`.
pub async fn follow(crowd: Arc<Crowd>, number: usize, user: String) {
    let (mut cursor, mut edge) = (Cursor::default(), number % 2);
    let mut draining: Option<Session> = None;
    loop {
        // Boxed to keep the task of a connected subscriber small.
        let mut session = Box::pin(async {
            let mut next = pin!(connect(&crowd, number, &user, &mut edge));
            if let Some(mut old) = draining.take() {
                tokio::select! {
                    session = &mut next => return session,
                    _ = old.serve(&crowd, &mut cursor) => {}
                }
            }
            next.await
        })
        .await;
        cursor.restart();
        let reason = match session.serve(&crowd, &mut cursor).await {
            Ok(()) => {
                (session.dial, session.subscribe_at) = (None, None);
                draining = Some(session);
                "drain notice".to_owned()
            }
            Err(error) => {
                drop(session);
                sleep(backoff(0)).await;
                format!("{error:#}")
            }
        };
        crowd.tally.lock().fail(reason);
        edge = 1 - edge;
    }
}

/// Tries the edges in turn, starting at `edge`, until one opens a session.
async fn connect(crowd: &Crowd, number: usize, user: &str, edge: &mut usize) -> Session {
    let mut failures = 0;
    loop {
        let dial = Arc::clone(&crowd.dials).acquire_owned().await.ok();
        let login = Box::pin(async {
            let (factory, token) = (&crowd.factory, crowd.factory.token(user)?);
            let open = Control::open(factory.endpoint(number), &factory.edges()[*edge], token);
            timeout(Duration::from_millis(HANDSHAKE_TIMEOUT_MS), Box::pin(open)).await?
        });
        match login.await {
            Ok((link, control)) => return Session::new(link, control, dial, crowd.ping_interval),
            Err(error) => crowd.tally.lock().fail(format!("dial: {error:#}")),
        }
        drop(dial);
        (*edge, failures) = (1 - *edge, failures + 1);
        sleep(backoff(failures)).await;
    }
}

fn backoff(failures: u64) -> Duration {
    let full = (BACKOFF_MIN * (1 << failures.min(10))).min(BACKOFF_MAX);
    full.mul_f64(rand::random_range(0.5..=1.0))
}

impl Session {
    fn new(
        link: Arc<dyn Link>,
        control: Control,
        dial: Option<OwnedSemaphorePermit>,
        ping: Duration,
    ) -> Self {
        let ((writer, reader), now) = (control.split(), Instant::now());
        Self {
            link,
            writer,
            events: stream::select_all([frames(reader, 0)]),
            dial,
            channel: ChannelNumber(0),
            request: 0,
            subscribe_at: Some(now),
            ack_delay: Duration::from_millis(AckPace::of(SessionId(rand::random())).delay_ms),
            ack_at: None,
            ping_at: now + ping,
            dead_at: None,
        }
    }

    /// Returns at a `Drain`, and fails when the session is lost.
    async fn serve(&mut self, crowd: &Crowd, cursor: &mut Cursor) -> Result<()> {
        loop {
            let timers = [self.subscribe_at, self.ack_at, self.dead_at].into_iter();
            let wake = timers.flatten().fold(self.ping_at, Instant::min);
            let Ok(event) = timeout_at(wake, self.events.next()).await else {
                let frame = self.handle_timeout(crowd, cursor)?.encode();
                self.writer.write_one(frame).await?;
                continue;
            };
            self.dead_at = None;
            match event.context("the edge has finished")?? {
                Event::Frame(_, Some(Message::Drain(_))) => return Ok(()),
                Event::Frame(stream, Some(message)) => self.handle(crowd, cursor, stream, message)?,
                Event::Frame(_, None) => {}
                Event::Stream(half) => self.events.push(deliveries(half, cursor.add_stream())),
            }
        }
    }

    /// The frame that is due.
    fn handle_timeout(&mut self, crowd: &Crowd, cursor: &Cursor) -> Result<Message> {
        let (now, position) = (Instant::now(), cursor.position);
        if self.subscribe_at.take_if(|at| *at <= now).is_some() {
            self.request += 1;
            return Ok(Message::from(Subscribe {
                request: self.request,
                group: crowd.place.group.clone(),
                channel: crowd.place.channel.clone(),
                position,
                ts: Ts(0),
                options: SubscribeOptions::default(),
            }));
        }
        if self.ack_at.take_if(|at| *at <= now).is_some() {
            let channel = self.channel;
            return Ok(ClientAck { channel, position }.into());
        }
        if self.dead_at.is_some_and(|at| at <= now) {
            bail!("no pong");
        }
        self.ping_at = now + crowd.ping_interval;
        self.dead_at.get_or_insert(now + PONG_WAIT);
        Ok(Ping { nonce: 1 }.into())
    }

    fn handle(&mut self, crowd: &Crowd, cursor: &mut Cursor, stream: usize, message: Message) -> Result<()> {
        match message {
            Message::Deliver(deliver) => {
                let (mut prev, mut tally) = (deliver.prev, crowd.tally.lock());
                for entry in &deliver.entries {
                    cursor.receive(stream, prev, entry.seq, &mut tally);
                    prev = entry.seq;
                }
                self.ack_at.get_or_insert(Instant::now() + self.ack_delay);
            }
            Message::Subscribed(subscribed) => {
                if cursor.position.epoch == Epoch(0) {
                    cursor.position = subscribed.position;
                    crowd.tally.lock().first_subscribes += 1;
                } else if subscribed.position != cursor.position {
                    bail!("not resumed: {:?}", subscribed.start);
                }
                (self.channel, self.dial) = (subscribed.channel, None);
                // Not earlier, since a delivery can overtake this response.
                self.events.push(streams(Arc::clone(&self.link)));
                crowd.tally.lock().subscribes += 1;
            }
            Message::Error(error) if error.request == 0 => bail!("closed: {}", error.message),
            Message::Error(error) => {
                let wait = backoff(self.request).max(Duration::from_millis(error.retry_after_ms.into()));
                (self.subscribe_at, self.dial) = (Some(Instant::now() + wait), None);
                crowd.tally.lock().fail(format!("subscribe: {}", error.message));
            }
            Message::Ended(ended) => bail!("subscription ended: {}", ended.message),
            Message::Service(service) if !service.serves => bail!("not served: {}", service.reason),
            _ => {}
        }
        Ok(())
    }
}

/// The streams that the edge opens.
fn streams(link: Arc<dyn Link>) -> BoxStream<'static, Result<Event>> {
    let accept = |link: Arc<dyn Link>| async move {
        let half = link.accept_uni().await?;
        Ok(Some((Event::Stream(half), link)))
    };
    stream::try_unfold(link, accept).boxed()
}

/// The frames after the stream type.
fn deliveries(mut half: Box<dyn RecvHalf>, index: usize) -> BoxStream<'static, Result<Event>> {
    let start = async move {
        half.read_chunk(1).await?;
        anyhow::Ok(frames(FrameReader::new(half), index))
    };
    stream::once(start).try_flatten().boxed()
}

fn frames(reader: FrameReader, index: usize) -> BoxStream<'static, Result<Event>> {
    let read = move |mut reader: FrameReader| async move {
        let frame = reader
            .next()
            .await?
            .ok_or_else(|| anyhow!("the edge has finished"))?;
        Ok(Some((Event::Frame(index, Message::decode(&frame)?), reader)))
    };
    stream::try_unfold(reader, read).boxed()
}
