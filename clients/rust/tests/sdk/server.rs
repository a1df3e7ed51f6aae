//! A fake server with in-memory logs, any number of edges and fault injection. It speaks the client protocol over any `Link`.

#[path = "server/inbox.rs"]
mod inbox;
#[path = "server/reactions.rs"]
mod reactions;
#[path = "server/sends.rs"]
mod sends;
#[path = "server/skips.rs"]
mod skips;
#[path = "server/threads.rs"]
mod threads;

use std::collections::{BTreeMap, HashMap};
use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use throng_protocol::code::{CLOSE_NORMAL, Code};
use throng_protocol::ids::*;
use throng_protocol::message::*;
use throng_protocol::session::STREAM_LIVE;
use throng_transport::dev_ca::DevCa;
use throng_transport::{FrameReader, FrameWriter, Limits, Link, ServerEndpoint, ServerTls, Trust};
use tokio::sync::watch;

pub const TOKEN: &str = "good";
const EPOCH: Epoch = Epoch(1);
/// The maximum number of entries in a page of history.
pub const PAGE: usize = 10;

#[derive(Default)]
struct Logs {
    numbers: BTreeMap<(GroupId, ChannelId), ChannelNumber>,
    logs: BTreeMap<ChannelNumber, Vec<Entry>>,
    sends: HashMap<(ChannelNumber, ClientMessageId), Seq>,
    annotations: AnnotationMap,
}

pub struct World {
    logs: Mutex<Logs>,
    changed: watch::Sender<u64>,
    /// The number of upcoming sends that are stored, but whose connection closes before the ack.
    pub lose_acks: AtomicU32,
    /// The number of upcoming sends that are refused as unavailable.
    pub refuse_sends: AtomicU32,
    pub sends: Mutex<sends::Sends>,
    /// Entries handed to the transport.
    pub written: AtomicU64,
    /// The idempotency key and `first_attempt_ms` of every received send.
    pub attempts: Mutex<Vec<(ClientMessageId, u64)>>,
    /// Set while the user is kicked from all groups: each channel's head at the kick, after which nothing is delivered.
    kicked: watch::Sender<Option<BTreeMap<ChannelNumber, Seq>>>,
    /// The client's kicks and mutes: the user, and the expiry of a mute.
    pub taken: Mutex<Vec<(UserId, Option<u64>)>>,
    /// The channels that responses to kicks and mutes list as pending.
    pub pending: Mutex<Vec<ChannelId>>,
    /// The user's read position, the same in all channels.
    pub read: Mutex<throng_client::ReadUpTo>,
    /// The user's hidden messages, the same in all channels.
    pub hidden: Mutex<Vec<Seq>>,
    /// The number of reads of the channel list. Each response reports the channel of `names()` as changed.
    pub list_reads: watch::Sender<u32>,
    /// The requests of those reads.
    pub list_requests: Mutex<Vec<ReadList>>,
    /// If not 0, reads of the channel list are refused as rate-limited, with this `retry_after_ms`.
    pub lists_limited_ms: AtomicU32,
    /// While set, each list response has its group marked as capped, and `more` set as if another page followed.
    pub pages_lists: AtomicBool,
    /// While it is set, reads of the list are refused as unavailable.
    pub refuses_lists: AtomicBool,
    /// While it is set, reads of hidden messages are refused as unavailable.
    pub refuses_hidden: AtomicBool,
    /// The error for reads of the inbox.
    pub refuses_inbox: Mutex<Option<Code>>,
    /// The `live` field of each read of the inbox.
    pub inbox_reads: watch::Sender<Vec<bool>>,
    /// Whether edges send `Capabilities`. If not, they appear to be of an older release.
    pub has_capabilities: AtomicBool,
    /// Display names and titles, by the name of the user, group or channel. A channel without one is unknown.
    display_names: Mutex<HashMap<String, String>>,
    /// The number of users or channels in each read of profiles.
    pub profile_reads: Mutex<Vec<usize>>,
    /// The `watch` field of each read of receipts.
    pub receipt_reads: watch::Sender<Vec<bool>>,
    pub own_reads: Mutex<Vec<Vec<Seq>>>,
    /// The user's threads.
    pub threads: Mutex<Vec<UserThread>>,
    /// The number of channels that each read of them has named.
    pub thread_reads: Mutex<Vec<usize>>,
    /// The activity reports of all connections.
    pub activity: watch::Sender<Vec<bool>>,
    /// The options of the last subscription.
    pub options: watch::Sender<SubscribeOptions>,
    /// While it is set, nothing is delivered.
    is_held: AtomicBool,
    /// Set once the channel is hot: subscribers that allow it skip a backlog of more than a page.
    skip_reason: Mutex<Option<SkipReason>>,
    /// Whether edges serve `skip_removed`. If not, they ignore it.
    pub skips_removed: AtomicBool,
    /// The number of reads of history.
    pub history_reads: AtomicU32,
    /// The number of `Skipped` frames, each counted once the entries after it are written.
    pub skips: watch::Sender<u32>,
    /// The last broadcast: an edge's name, and the frame that it sends to all its clients.
    notice: watch::Sender<Option<(String, Message)>>,
    dir: tempfile::TempDir,
}

impl World {
    pub fn new() -> Arc<Self> {
        Arc::new(Self {
            logs: Mutex::default(),
            changed: watch::Sender::new(0),
            lose_acks: AtomicU32::new(0),
            refuse_sends: AtomicU32::new(0),
            sends: Mutex::default(),
            written: AtomicU64::new(0),
            attempts: Mutex::default(),
            kicked: watch::Sender::new(None),
            taken: Mutex::default(),
            pending: Mutex::default(),
            read: Mutex::default(),
            hidden: Mutex::default(),
            list_reads: watch::Sender::new(0),
            list_requests: Mutex::default(),
            lists_limited_ms: AtomicU32::new(0),
            pages_lists: AtomicBool::new(false),
            refuses_hidden: AtomicBool::new(false),
            refuses_inbox: Mutex::default(),
            inbox_reads: watch::Sender::default(),
            refuses_lists: AtomicBool::new(false),
            has_capabilities: AtomicBool::new(false),
            display_names: Mutex::default(),
            profile_reads: Mutex::default(),
            receipt_reads: watch::Sender::default(),
            own_reads: Mutex::default(),
            threads: Mutex::default(),
            thread_reads: Mutex::default(),
            activity: watch::Sender::default(),
            options: watch::Sender::default(),
            is_held: AtomicBool::new(false),
            skip_reason: Mutex::default(),
            skips_removed: AtomicBool::new(false),
            history_reads: AtomicU32::new(0),
            skips: watch::Sender::new(0),
            notice: watch::Sender::new(None),
            dir: tempfile::tempdir().unwrap(),
        })
    }

    pub fn ca_file(&self) -> PathBuf {
        DevCa::open(self.dir.path()).unwrap().ca_file()
    }

    pub fn trust(&self) -> Trust {
        Trust::ca_file(&self.ca_file()).unwrap()
    }

    /// Starts an edge on a QUIC socket, and returns its address.
    pub fn edge(self: &Arc<Self>, name: &str) -> String {
        let names = ["localhost".to_owned()];
        let files = DevCa::open(self.dir.path())
            .unwrap()
            .server(name, &names)
            .unwrap();
        let tls = ServerTls::load(&files.cert, &files.key).unwrap();
        let addr = SocketAddr::from((Ipv4Addr::LOCALHOST, 0));
        let endpoint = ServerEndpoint::bind(addr, &tls, Limits::default()).unwrap();
        let port = endpoint.local_addr().unwrap().port();
        let (world, name) = (self.clone(), name.to_owned());
        tokio::spawn(async move {
            while let Some(handshake) = endpoint.accept().await {
                let (world, name) = (world.clone(), name.clone());
                tokio::spawn(async move {
                    if let Ok(link) = handshake.finish(Duration::from_secs(5)).await {
                        world.serve(name, link).await;
                    }
                });
            }
        });
        format!("127.0.0.1:{port}")
    }

    /// Serves one connection until it ends.
    pub async fn serve(self: &Arc<Self>, edge: String, link: Arc<dyn Link>) {
        Connection::run(self.clone(), edge, link).await;
    }

    /// The number of open connections.
    pub fn sessions(&self) -> usize {
        self.notice.receiver_count()
    }

    /// Ends the user's memberships.
    pub fn kick(&self) {
        let logs = self.logs.lock().unwrap();
        let heads = logs
            .logs
            .iter()
            .map(|(number, log)| (*number, Seq(log.len() as u64)));
        let places = heads.collect();
        drop(logs);
        self.kicked.send_replace(Some(places));
        self.changed.send_modify(|version| *version += 1);
    }

    fn is_out(&self) -> bool {
        self.kicked.borrow().is_some()
    }

    fn cap(&self, number: ChannelNumber) -> Option<Seq> {
        let kicked = self.kicked.borrow();
        kicked
            .as_ref()
            .map(|places| places.get(&number).copied().unwrap_or_default())
    }

    /// The last entry at or before a timestamp. In this server, an entry's timestamp equals its seq. A time of its clock before the first
    /// session precedes all entries.
    fn by_ts(&self, number: ChannelNumber, ts: Ts) -> Seq {
        if (1..welcome().server_time_ms).contains(&ts.millis()) {
            return Seq(0);
        }
        Seq(ts.0.min(self.head(number).0))
    }

    /// Sends a `Drain` to the clients of an edge.
    pub fn drain(&self, edge: &str, edges: Vec<String>) {
        let (deadline_ms, reason) = (5_000, "deploy".to_owned());
        let drain = Drain {
            deadline_ms,
            reason,
            edges,
        };
        self.broadcast(edge, drain);
    }

    /// Sends a frame to all clients of an edge.
    pub fn broadcast(&self, edge: &str, message: impl Into<Message>) {
        self.notice.send_replace(Some((edge.to_owned(), message.into())));
    }

    /// Sets a display name or a title, without a notification.
    pub fn set_name(&self, of: &str, name: &str) {
        self.display_names
            .lock()
            .unwrap()
            .insert(of.to_owned(), name.to_owned());
    }

    fn name(&self, of: &str) -> Option<String> {
        self.display_names.lock().unwrap().get(of).cloned()
    }

    /// The response to a request about profiles; `None` for any other frame.
    fn profiles(&self, message: &Message) -> Option<Message> {
        Some(match message {
            Message::ReadProfiles(read) if read.watch => {
                self.profile_reads.lock().unwrap().push(read.users.len());
                let profile = |user: &UserId| {
                    Some(Profile {
                        user: user.clone(),
                        display_name: self.name(user.as_str())?,
                        avatar_url: String::new(),
                        data: String::new(),
                    })
                };
                let (request, profiles) = (read.request, read.users.iter().filter_map(profile).collect());
                Profiles { request, profiles }.into()
            }
            Message::ReadGroupProfile(read) if read.watch => {
                self.profile_reads.lock().unwrap().push(read.channels.len());
                let profile = |channel: &ChannelId| {
                    Some(ChannelProfile {
                        channel: channel.clone(),
                        title: self.name(channel.as_str())?,
                        topic: String::new(),
                    })
                };
                Message::from(GroupProfile {
                    request: read.request,
                    title: self.name(read.group.as_str()).unwrap_or_default(),
                    topic: String::new(),
                    channels: read.channels.iter().filter_map(profile).collect(),
                })
            }
            Message::ReadOwnReactions(read) => self.own_reactions(read).into(),
            Message::ReadIndexed(read) => self.indexed(read),
            Message::ReadThreads(read) => self.user_threads(read).into(),
            Message::ReadReceipts(read) => self.receipts(read).into(),
            Message::React(call) => reactions::ack(call).into(),
            Message::SetProfile(set) => {
                self.set_name("me", set.display_name.as_ref()?);
                Done { request: set.request }.into()
            }
            Message::SetGroupProfile(set) => {
                self.set_name(set.channel.as_ref()?.as_str(), set.title.as_ref()?);
                Done { request: set.request }.into()
            }
            _ => return None,
        })
    }

    /// Appends `count` messages of `bytes` bytes from another user.
    pub fn append(&self, group: &GroupId, channel: &ChannelId, count: usize, bytes: usize) {
        let number = self.number(group, channel);
        for _ in 0..count {
            self.store(
                number,
                "somebody",
                ClientMessageId(0),
                Bytes::from(vec![7; bytes]),
            );
        }
        self.changed.send_modify(|version| *version += 1);
    }

    pub fn log(&self, group: &GroupId, channel: &ChannelId) -> Vec<Entry> {
        let number = self.number(group, channel);
        self.logs.lock().unwrap().logs[&number].clone()
    }

    fn number(&self, group: &GroupId, channel: &ChannelId) -> ChannelNumber {
        let mut logs = self.logs.lock().unwrap();
        let next = ChannelNumber(logs.numbers.len() as u64 + 1);
        let number = *logs
            .numbers
            .entry((group.clone(), channel.clone()))
            .or_insert(next);
        logs.logs.entry(number).or_default();
        number
    }

    fn store(&self, number: ChannelNumber, sender: &str, id: ClientMessageId, body: Bytes) -> Seq {
        let mut logs = self.logs.lock().unwrap();
        let log = logs.logs.get_mut(&number).unwrap();
        let seq = Seq(log.len() as u64 + 1);
        log.push(Entry {
            seq,
            ts: Ts(seq.0),
            kind: 1,
            sender: UserId::new(sender).unwrap(),
            sender_number: UserNumber(1),
            client_message_id: id,
            body,
            target: Seq(0),
            version: Seq(0),
            hole: 0,
            expansion: Vec::new(),
            removed: Vec::new(),
            keys_elsewhere: false,
            counted: 0,
            qualities: None,
        });
        seq
    }

    fn head(&self, number: ChannelNumber) -> Seq {
        Seq(self.logs.lock().unwrap().logs[&number].len() as u64)
    }

    fn behind(&self, number: ChannelNumber, seq: Seq, count: usize) -> Vec<Entry> {
        let logs = self.logs.lock().unwrap();
        logs.logs[&number]
            .iter()
            .skip(seq.0 as usize)
            .take(count)
            .cloned()
            .collect()
    }
}

/// Consumes one injected fault; `false` if none is left.
pub fn take(counter: &AtomicU32) -> bool {
    counter
        .try_update(Ordering::SeqCst, Ordering::SeqCst, |left| left.checked_sub(1))
        .is_ok()
}

struct Connection {
    world: Arc<World>,
    edge: String,
    link: Arc<dyn Link>,
    control: FrameWriter,
}

impl Connection {
    async fn run(world: Arc<World>, edge: String, link: Arc<dyn Link>) {
        let Ok((send, recv)) = link.accept_bi().await else {
            return;
        };
        let control = FrameWriter::new(send);
        let mut notice = world.notice.subscribe();
        let mut connection = Self {
            world,
            edge,
            link,
            control,
        };
        let mut frames = FrameReader::new(recv);
        loop {
            tokio::select! {
                frame = frames.next() => {
                    let Ok(Some(frame)) = frame else { return };
                    let message = Message::decode(&frame).unwrap().unwrap();
                    if connection.handle(message).await.is_none() {
                        return;
                    }
                }
                Ok(()) = notice.changed() => {
                    let latest = notice.borrow_and_update().clone();
                    if let Some((edge, message)) = latest && edge == connection.edge {
                        connection.answer(message).await;
                    }
                }
            }
        }
    }

    async fn answer(&mut self, message: impl Into<Message>) {
        let _ = self.control.write_one(message.into().encode()).await;
    }

    async fn refuse(&mut self, code: Code) -> Option<()> {
        let mut error = Error::new(0, code, "not this one");
        error.retry_after_ms = 20_000 * u32::from(code == Code::Overloaded);
        self.answer(error).await;
        self.link.close(u32::from(code.number()), "not this one");
        None
    }

    async fn handle(&mut self, message: Message) -> Option<()> {
        match message {
            Message::Hello(_) => {
                let edge = self.edge.clone();
                self.answer(HelloOk {
                    version: 1,
                    edge,
                    server_time_ms: 1_000_000,
                })
                .await;
            }
            Message::Authenticate(m) if m.token != TOKEN => return self.refuse(Code::TokenInvalid).await,
            Message::Authenticate(_) if self.edge == "restricted" => {
                return self.refuse(Code::AppUnknown).await;
            }
            Message::Authenticate(_) if self.edge == "full" => return self.refuse(Code::Overloaded).await,
            Message::Authenticate(_) => self.open_session().await,
            Message::Send(m) => return self.send(m).await,
            Message::QuerySend(m) => self.answer(self.world.query_send(&m)).await,
            Message::PrepareUpload(m) => self.answer(self.world.prepare_upload(&m)).await,
            Message::Subscribe(m) => {
                let place = Place {
                    group: m.group,
                    channel: m.channel,
                    position: m.position,
                    ts: m.ts,
                };
                self.subscribe(m.request, place, m.options).await;
            }
            Message::Resume(m) => {
                for place in m.places {
                    self.subscribe(m.request, place, m.options).await;
                }
                self.answer(Done { request: m.request }).await;
            }
            Message::History(m) => self.history(m).await,
            Message::Sync(m) => self.sync(m).await,
            Message::Kick(m) => self.fenced(m.request, m.user, None).await,
            Message::Mute(m) => self.fenced(m.request, m.user, Some(m.until_ms)).await,
            Message::Join(Join { request, .. }) => {
                self.world.kicked.send_replace(None);
                self.answer(Done { request }).await;
            }
            Message::Ping(m) => {
                let nonce = m.nonce;
                self.answer(Pong { nonce, time_ms: 0 }).await;
            }
            Message::CreateGroup(CreateGroup { request, .. })
            | Message::CreateChannel(CreateChannel { request, .. })
            | Message::Leave(Leave { request, .. })
            | Message::Unsubscribe(Unsubscribe { request, .. }) => self.answer(Done { request }).await,
            Message::MarkRead(m) => self.mark_read(m).await,
            Message::ReadList(m) => self.list(m).await,
            Message::ReadInbox(m) => self.answer(self.world.inbox(&m)).await,
            Message::ReadHidden(m) => self.hidden(m).await,
            Message::ReadMessages(m) => self.messages(m).await,
            Message::Changes(m) => self.changes(m).await,
            Message::SetActivity(m) => self.set_activity(m).await,
            Message::ClientAck(_) => {}
            other => self.profiles(other).await,
        }
        Some(())
    }

    async fn profiles(&mut self, message: Message) {
        match self.world.profiles(&message) {
            Some(response) => self.answer(response).await,
            None => panic!("the client sent {message:?}"),
        }
    }

    async fn sync(&mut self, m: Sync) {
        if self.world.is_out() {
            return self.answer(Error::new(m.request, Code::NotMember, "out")).await;
        }
        self.page(m.request, m.group, m.channel, m.position.seq, m.ts)
            .await;
    }

    async fn set_activity(&mut self, set: SetActivity) {
        self.world
            .activity
            .send_modify(|reports| reports.push(set.active));
        self.answer(Done { request: set.request }).await;
    }

    async fn open_session(&mut self) {
        if self.world.has_capabilities.load(Ordering::SeqCst) {
            self.answer(Capabilities::all()).await;
        }
        let mut welcome = welcome();
        welcome.server_time_ms += self.world.sends.lock().unwrap().skipped_ms;
        self.answer(welcome).await;
    }

    async fn subscribe(&mut self, request: RequestId, place: Place, options: SubscribeOptions) {
        self.world.options.send_replace(options);
        let channel = self.world.number(&place.group, &place.channel);
        if self.world.is_out() {
            return self
                .answer(Error::new(request, Code::NotMember, "not a member"))
                .await;
        }
        let head = self.world.head(channel);
        let (seq, start) = match place.position.epoch {
            _ if place.ts != Ts(0) => (self.world.by_ts(channel, place.ts), Start::Resumed),
            Epoch(0) => (head, Start::Head),
            _ => (place.position.seq, Start::Resumed),
        };
        self.answer(Subscribed {
            request,
            group: place.group,
            channel_name: place.channel,
            channel,
            position: Position { epoch: EPOCH, seq },
            head,
            start,
            ts: Ts(seq.0),
        })
        .await;
        tokio::spawn(deliver(
            self.world.clone(),
            self.link.clone(),
            request,
            channel,
            seq,
            options.allow_skip,
        ));
    }

    async fn mark_read(&mut self, mark: MarkRead) {
        let read = {
            let mut stored = self.world.read.lock().unwrap();
            if mark.read.generation >= stored.generation
                && (mark.back || mark.read.position > stored.position)
            {
                stored.position = mark.read.position;
                stored.generation += u32::from(mark.back);
            }
            *stored
        };
        let request = mark.request;
        self.answer(ReadUpTo { request, read }).await;
    }

    async fn unavailable(&mut self, request: RequestId) {
        self.answer(Error::new(request, Code::Unavailable, "no leader"))
            .await;
    }

    async fn list(&mut self, read: ReadList) {
        let request = read.request;
        self.world.list_requests.lock().unwrap().push(read);
        self.world.list_reads.send_modify(|reads| *reads += 1);
        if self.world.refuses_lists.load(Ordering::SeqCst) {
            return self.unavailable(request).await;
        }
        let mut limited = Error::new(request, Code::RateLimited, "too many list requests");
        limited.retry_after_ms = self.world.lists_limited_ms.load(Ordering::SeqCst);
        if limited.retry_after_ms > 0 {
            return self.answer(limited).await;
        }
        let (group, channel) = super::names();
        let read = *self.world.read.lock().unwrap();
        let row = throng_client::ListRow {
            head: self.world.head(self.world.number(&group, &channel)),
            channel,
            epoch: EPOCH,
            oldest: Seq(1),
            read,
            unread: 0,
            mentions: 0,
            private: true,
            pinned: false,
            hidden: false,
            draft: false,
            last: None,
        };
        let mut group = ListGroup::new(group, false, vec![row]);
        group.capped = self.world.pages_lists.load(Ordering::SeqCst);
        self.answer(List {
            request,
            version: Bytes::from_static(b"1"),
            now_s: 0,
            others: false,
            all: Vec::new(),
            more: group.capped,
            groups: vec![group],
            truncated: false,
            partial: false,
            removed: Vec::new(),
            reset: false,
        })
        .await;
    }

    async fn hidden(&mut self, read: ReadHidden) {
        if self.world.refuses_hidden.load(Ordering::SeqCst) {
            return self.unavailable(read.request).await;
        }
        let seqs = self.world.hidden.lock().unwrap().clone();
        self.answer(Hidden {
            request: read.request,
            channel: self.world.number(&read.group, &read.channel),
            epoch: EPOCH,
            seqs,
            more: false,
        })
        .await;
    }

    async fn fenced(&mut self, request: RequestId, user: UserId, until_ms: Option<u64>) {
        self.world.taken.lock().unwrap().push((user, until_ms));
        let pending = self.world.pending.lock().unwrap().clone();
        self.answer(Fenced {
            request,
            version: 4,
            pending,
            more: 0,
        })
        .await;
    }

    /// The seq that precedes the requested page. Near the start of the log, a `Before` page starts at seq 1 and can extend past its anchor.
    fn prev(&self, history: &History) -> Seq {
        let head = self
            .world
            .head(self.world.number(&history.group, &history.channel));
        match (history.direction, history.anchor) {
            (Direction::After, anchor) => anchor,
            (Direction::Before, Seq(0)) => Seq(head.0.saturating_sub(PAGE as u64)),
            (Direction::Before, anchor) => Seq((anchor.0 - 1).min(head.0).saturating_sub(PAGE as u64)),
        }
    }

    async fn page(&mut self, request: RequestId, group: GroupId, channel: ChannelId, prev: Seq, ts: Ts) {
        let channel = self.world.number(&group, &channel);
        let prev = match ts {
            Ts(0) => prev,
            ts => self.world.by_ts(channel, ts),
        };
        let (head, entries) = (self.world.head(channel), self.world.behind(channel, prev, PAGE));
        let page = self.world.annotated(Page {
            oldest: Seq(1),
            request,
            channel,
            epoch: EPOCH,
            prev,
            head,
            entries,
        });
        self.answer(Message::AnnotatedPage(page)).await;
    }
}

/// Delivers one subscription on its own stream.
async fn deliver(
    world: Arc<World>,
    link: Arc<dyn Link>,
    request: RequestId,
    channel: ChannelNumber,
    mut cursor: Seq,
    allow_skip: bool,
) {
    // First open a stream of an unknown kind, which clients must ignore.
    let Ok(half) = link.open_uni().await else { return };
    let mut later = FrameWriter::new(half);
    if later
        .write_one(Bytes::from_static(&[99, 0xff, 0xff, 0xff, 0xff]))
        .await
        .is_err()
    {
        return;
    }
    later.finish();
    let Ok(half) = link.open_uni().await else { return };
    let mut lane = FrameWriter::new(half);
    if lane.write_one(Bytes::from_static(&[STREAM_LIVE])).await.is_err() {
        return;
    }
    let mut changed = world.changed.subscribe();
    loop {
        changed.borrow_and_update();
        while !world.is_held.load(Ordering::SeqCst) {
            if allow_skip && let Some(last) = skips::write_skip(&world, &mut lane, channel, cursor).await {
                cursor = last;
                continue;
            }
            let mut entries = world.behind(channel, cursor, 5);
            let cap = world.cap(channel);
            entries.retain(|entry| cap.is_none_or(|cap| entry.seq <= cap));
            if let Some(cap) = cap.filter(|cap| *cap <= cursor) {
                let ended = Ended {
                    request,
                    channel,
                    position: Position {
                        epoch: EPOCH,
                        seq: cap,
                    },
                    code: Code::NotMember.number(),
                    message: "the membership has ended".to_owned(),
                };
                let _ = lane.write_one(Message::from(ended).encode()).await;
                // Keep the stream open until the link closes.
                let _ = link.closed().await;
                return;
            }
            let Some(last) = entries.last().map(|entry| entry.seq) else {
                break;
            };
            let count = entries.len() as u64;
            let frame = world.annotated(Deliver {
                oldest: Seq(1),
                channel,
                epoch: EPOCH,
                prev: cursor,
                entries,
            });
            if lane.write_one(frame.encode()).await.is_err() {
                return;
            }
            world.written.fetch_add(count, Ordering::SeqCst);
            cursor = last;
        }
        if changed.changed().await.is_err() {
            return;
        }
    }
}

fn welcome() -> Welcome {
    Welcome {
        session: SessionId(1),
        user: UserId::new("me").unwrap(),
        user_number: UserNumber(1),
        server_time_ms: 1_000_000,
        token_expires_ms: u64::MAX,
        idempotency_window_ms: 1_000_000_000,
        ping_interval_ms: 25_000,
        body_bytes_max: 131_072,
        requests_in_flight_max: 64,
        subscriptions_max: 1_000,
    }
}
