//! Clients that speak the protocol without the SDK. They are as light as those of the peers, so measured latency is the server's.
//!
//! They authenticate, read their lanes, ack and ping as the specification requires, and pull the newest page after a `Skipped` for
//! slowness. They do not cache, reorder or reconnect.

use std::fmt::{self, Display};
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use anyhow::{Context, Result, bail};
use bytes::{Buf as _, Bytes, BytesMut};
use parking_lot::Mutex;
use throng_protocol::code::Class;
use throng_protocol::frame;
use throng_protocol::ids::{
    ChannelId, ChannelNumber, ClientMessageId, DeviceId, GroupId, Position, Seq, SessionId, Ts,
};
use throng_protocol::limits::PING_INTERVAL_MS;
use throng_protocol::message::{
    self, Authenticate, ClientAck, Direction, Hello, History, Join, Message, Ping, Signal, SkipReason,
    Subscribe, SubscribeOptions,
};
use throng_protocol::session::client::AckPace;
use throng_transport::{ClientEndpoint, FrameReader, FrameWriter, Link, RecvHalf};
use tokio::sync::{Notify, mpsc};
use tokio::time::{Instant, sleep_until};

/// Bytes read at once.
const READ_BYTES: usize = 64 * 1024;

/// The maximum number of requests that wait to be written. A client with a longer backlog cannot generate the intended load.
const QUEUE_MAX: usize = 1_024;

/// Entries of the page that a client pulls: a screenful.
const SCREEN_ENTRIES: u32 = 50;

const PING_INTERVAL: Duration = Duration::from_millis(PING_INTERVAL_MS as u64);

/// The receiver of a client's frames after its setup.
pub trait Sink: Send + Sync + 'static {
    /// A frame has arrived on any stream or in a datagram; `bytes` includes its header.
    fn frame(&self, message: &Message, bytes: usize);
}

/// A channel of a group.
#[derive(Debug, Clone)]
pub struct Place {
    pub group: GroupId,
    pub channel: ChannelId,
}

/// A request to the client's channel.
#[derive(Debug)]
pub enum Request {
    Send(Bytes),
    Typing,
    /// The page that ends with this entry.
    Pull(Seq),
}

/// A member of a group. Its tasks run until the connection or the runtime ends.
#[derive(Debug)]
pub struct Client {
    queue: mpsc::Sender<Request>,
}

/// The state that a client's lanes share with its control stream.
struct Shared {
    sink: Arc<dyn Sink>,
    pace: AckPace,
    /// The position that the client has reached, and the number of entries received since its last ack.
    progress: Mutex<(Position, u32)>,
    ack_due: Notify,
    queue: mpsc::Sender<Request>,
}

impl Client {
    /// Connects and joins. With options it also subscribes at the head.
    pub async fn connect(
        endpoint: &ClientEndpoint,
        edge: &str,
        token: String,
        place: Place,
        options: Option<SubscribeOptions>,
        sink: Arc<dyn Sink>,
    ) -> Result<Self> {
        let (link, mut control) = Control::open(endpoint, edge, token).await?;
        control.join(&place.group).await?;
        let (channel, position) = match options {
            Some(options) => control.subscribe(&place.group, &place.channel, options).await?,
            None => (control.open_channel(&place).await?, Position::default()),
        };
        let (queue, requests) = mpsc::channel(QUEUE_MAX);
        let shared = Arc::new(Shared {
            sink,
            pace: AckPace::for_session(control.session),
            progress: Mutex::new((position, 0)),
            ack_due: Notify::new(),
            queue: queue.clone(),
        });
        tokio::spawn(read(Arc::clone(&link), Arc::clone(&shared)));
        tokio::spawn(read_datagrams(link, Arc::clone(&shared)));
        tokio::spawn(async move {
            if let Err(error) = control.serve(&place, channel, &shared, requests).await {
                eprintln!("a client has lost its session: {error:#}");
            }
        });
        Ok(Self { queue })
    }

    /// Queues a request. Its response goes to the sink.
    pub fn request(&self, request: Request) -> Result<()> {
        let queued = self.queue.try_send(request);
        queued.context("a client cannot send")
    }
}

impl Shared {
    /// Handles all complete frames of a buffer.
    fn drain(&self, buffer: &mut BytesMut) {
        let mut left = buffer.len();
        while let Ok(Some(frame)) = frame::decode(buffer) {
            if let Ok(Some(message)) = Message::decode(&frame) {
                self.received(&message, left - buffer.len());
            }
            left = buffer.len();
        }
    }

    fn received(&self, message: &Message, bytes: usize) {
        self.sink.frame(message, bytes);
        let (epoch, seq, entries) = match message {
            Message::Deliver(deliver) => {
                let seq = deliver.entries.last().map_or(deliver.prev, |entry| entry.seq);
                (deliver.epoch, seq, deliver.entries.len() as u32)
            }
            Message::Skipped(skipped) => {
                if skipped.reason == SkipReason::Slow {
                    // If a full queue drops the pull, the client does not get the newest page, and the report shows its screen as outdated.
                    let _ = self.queue.try_send(Request::Pull(skipped.seq));
                }
                (skipped.epoch, skipped.seq, 1)
            }
            _ => return,
        };
        let mut progress = self.progress.lock();
        let seq = seq.max(progress.0.seq);
        *progress = (Position { epoch, seq }, progress.1 + entries);
        if progress.1 >= self.pace.entries {
            self.ack_due.notify_one();
        }
    }

    /// The ack for the entries since the last one, if there are any.
    fn take_ack(&self, channel: ChannelNumber) -> Option<Message> {
        let mut progress = self.progress.lock();
        let position = progress.0;
        (std::mem::take(&mut progress.1) > 0).then(|| ClientAck { channel, position }.into())
    }
}

impl Place {
    fn frame(&self, request: u64, kind: Request) -> Message {
        let (group, channel) = (self.group.clone(), self.channel.clone());
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        match kind {
            Request::Send(body) => Message::from(message::Send {
                request,
                group,
                channel,
                client_message_id: ClientMessageId(request),
                first_attempt_ms: now.as_millis() as u64,
                body,
                qualities: None,
                expansion: Vec::new(),
                push_text: String::new(),
                silent: false,
                thread: None,
                attachments: Vec::new(),
            }),
            Request::Typing => Message::from(Signal {
                request,
                group,
                channel: Some(channel),
                users: Vec::new(),
                content_type: "typing".to_owned(),
                low: false,
                body: Bytes::new(),
            }),
            Request::Pull(last) => Message::from(History {
                request,
                group,
                channel,
                anchor: Seq(last.0 + 1),
                direction: Direction::Before,
                limit: SCREEN_ENTRIES,
                ts: Ts(0),
                skip_publications: false,
                skip_replies: false,
                skip_removed: false,
                skip_superseded: false,
            }),
        }
    }
}

/// A control stream.
pub struct Control {
    pub writer: FrameWriter,
    reader: FrameReader,
    request: u64,
    session: SessionId,
}

/// A refusal of a login that may succeed later, as after an election.
#[derive(Debug)]
pub struct RetryableLogin(message::Error);

impl Display for RetryableLogin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "login refused: {:?}", self.0)
    }
}

impl Control {
    /// Connects and authenticates.
    pub async fn open(endpoint: &ClientEndpoint, edge: &str, token: String) -> Result<(Arc<dyn Link>, Self)> {
        let mut addresses = tokio::net::lookup_host(edge)
            .await
            .context("looking the edge up")?;
        let address = addresses.next().context("the edge has no address")?;
        let name = edge.rsplit_once(':').map_or(edge, |(name, _)| name);
        let link = endpoint.connect(address, name).await?;
        let (send, receive) = link.open_bi().await?;
        let mut control = Self {
            writer: FrameWriter::new(send),
            reader: FrameReader::new(receive),
            request: 0,
            session: SessionId(0),
        };
        let hello = Hello {
            versions: vec![1],
            client: "throng-bench".to_owned(),
        };
        control.write_message(hello).await?;
        let device = DeviceId::new("bench")?;
        let opens = Vec::new();
        let authenticate = Authenticate {
            token,
            device,
            opens,
            capabilities: false,
        };
        control.write_message(authenticate).await?;
        loop {
            match control.read_message().await? {
                Message::HelloOk(_) => {}
                Message::Welcome(welcome) => {
                    control.session = welcome.session;
                    return Ok((link, control));
                }
                Message::Error(error) if error.class == Class::Retryable => bail!(RetryableLogin(error)),
                other => bail!("login failed: {other:?}"),
            }
        }
    }

    /// Returns the stream's halves, for callers that drive the session themselves.
    pub fn split(self) -> (FrameWriter, FrameReader) {
        (self.writer, self.reader)
    }

    /// Joins a group and subscribes to a channel of it.
    pub async fn enter(&mut self, group: &GroupId, channel: &ChannelId) -> Result<(ChannelNumber, Position)> {
        self.join(group).await?;
        self.subscribe(group, channel, SubscribeOptions::default()).await
    }

    async fn join(&mut self, group: &GroupId) -> Result<()> {
        let (request, group) = (self.next(), group.clone());
        self.write_message(Join { request, group }).await?;
        match self.read_message().await? {
            Message::Done(_) => Ok(()),
            other => bail!("not a member: {other:?}"),
        }
    }

    async fn subscribe(
        &mut self,
        group: &GroupId,
        channel: &ChannelId,
        options: SubscribeOptions,
    ) -> Result<(ChannelNumber, Position)> {
        let subscribe = Subscribe {
            request: self.next(),
            group: group.clone(),
            channel: channel.clone(),
            position: Position::default(),
            ts: Ts(0),
            options,
        };
        self.write_message(subscribe).await?;
        match self.read_message().await? {
            Message::Subscribed(subscribed) => Ok((subscribed.channel, subscribed.position)),
            other => bail!("not subscribed: {other:?}"),
        }
    }

    /// Reads a page, so that the edge holds the grant and the channel before the first measured request.
    async fn open_channel(&mut self, place: &Place) -> Result<ChannelNumber> {
        let pull = place.frame(self.next(), Request::Pull(Seq(0)));
        self.write_message(pull).await?;
        match self.read_message().await? {
            Message::Page(page) => Ok(page.channel),
            other => bail!("cannot read the channel: {other:?}"),
        }
    }

    /// Writes requests, acks and pings, and reads the responses.
    async fn serve(
        &mut self,
        place: &Place,
        channel: ChannelNumber,
        shared: &Shared,
        mut requests: mpsc::Receiver<Request>,
    ) -> Result<()> {
        let delay = Duration::from_millis(shared.pace.delay_ms);
        let (mut written, mut ack_at) = (Instant::now(), Instant::now() + delay);
        loop {
            let message = tokio::select! {
                frame = self.reader.next() => {
                    let frame = frame?.context("the edge has closed the control stream")?;
                    if let Some(message) = Message::decode(&frame)? {
                        shared.received(&message, frame::HEADER_BYTES_MAX + frame.payload.len());
                    }
                    None
                }
                Some(request) = requests.recv() => Some(place.frame(self.next(), request)),
                () = shared.ack_due.notified() => {
                    ack_at = Instant::now() + delay;
                    shared.take_ack(channel)
                }
                () = sleep_until(ack_at) => {
                    ack_at = Instant::now() + delay;
                    let ping = (written.elapsed() >= PING_INTERVAL).then(|| Ping { nonce: 1 }.into());
                    shared.take_ack(channel).or(ping)
                }
            };
            if let Some(message) = message {
                self.write_message(message).await?;
                written = Instant::now();
            }
        }
    }

    fn next(&mut self) -> u64 {
        self.request += 1;
        self.request
    }

    async fn write_message(&mut self, message: impl Into<Message>) -> Result<()> {
        let message = message.into().encode();
        self.writer.write_one(message).await.context("writing")
    }

    async fn read_message(&mut self) -> Result<Message> {
        let frame = self.reader.next().await?.context("the edge has finished")?;
        Message::decode(&frame)?.context("an unknown message")
    }
}

/// Reads every stream that the edge opens.
async fn read(link: Arc<dyn Link>, shared: Arc<Shared>) {
    while let Ok(lane) = link.accept_uni().await {
        tokio::spawn(read_lane(lane, Arc::clone(&shared)));
    }
}

async fn read_lane(mut lane: Box<dyn RecvHalf>, shared: Arc<Shared>) {
    let (mut buffer, mut begun) = (BytesMut::new(), false);
    while let Ok(true) = lane.read(&mut buffer, READ_BYTES).await {
        if !begun && !buffer.is_empty() {
            // Skip the stream type.
            buffer.advance(1);
            begun = true;
        }
        shared.drain(&mut buffer);
    }
}

async fn read_datagrams(link: Arc<dyn Link>, shared: Arc<Shared>) {
    while let Ok(datagram) = link.recv_datagram().await {
        shared.drain(&mut BytesMut::from(&datagram[..]));
    }
}
