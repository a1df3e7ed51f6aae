//! The FFI's diffs of a long chat: their size, and the window over a real store. Also the bytes that a view downloads.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::try_join_all;
use serde_json::json;
use throng_client::{ChannelId, ClientConfig, DeviceId, GroupId, Position, Seq, StaticToken, Trust};
use throng_ffi::{
    ChannelCommand, Chat, Client, Command, Config, Failure, KeyedRow, LogEntry, NoToken, Outgoing, Request,
    RowContent, RowDiff, RowReader, StartOptions, Tokens, UniFfiTag, ViewKind,
};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use uniffi::Lower;

use crate::stage::Stage;

/// How long the test may take on a busy machine.
const TIMEOUT: Duration = Duration::from_secs(240);

const MESSAGES: usize = 5_000;

/// Each waits for its acks, so many fill the channel faster than one.
const SENDERS: usize = 25;

/// An old message, whose edit is among the newest entries.
const EDITED: Seq = Seq(1_000);

struct Token(String);

impl Tokens for Token {
    fn token(&self) -> Result<String, NoToken> {
        Ok(self.0.clone())
    }
}

/// A chat whose rows are built from its diffs, as in a language's layer.
struct Screen {
    chat: Arc<Chat>,
    reader: RowReader,
    applied: u64,
    rows: Vec<KeyedRow>,
}

impl Screen {
    async fn open(client: &Client, window: usize) -> Self {
        let kind = ViewKind::Messages {
            allow_skip: false,
            hide_replies: false,
        };
        let chat = client.open_chat("town".into(), "hall".into(), kind, window.try_into().ok());
        let chat = Arc::new(chat.await.expect("a chat"));
        let mut screen = Self {
            reader: Arc::clone(&chat).reader(true),
            chat,
            applied: 0,
            rows: Vec::new(),
        };
        while screen.messages().next().is_none() {
            screen.next().await;
        }
        screen
    }

    /// Applies the next diff, and returns its size on the FFI.
    async fn next(&mut self) -> usize {
        // Neither a cancelled wait nor a lost result may lose a diff.
        drop(self.reader.next(self.applied).now_or_never());
        drop(self.reader.next(self.applied).await);
        let diff = self.reader.next(self.applied).await.expect("a diff");
        self.applied = diff.number;
        for splice in diff.splices.clone() {
            let (index, removed) = (splice.index as usize, splice.removed as usize);
            self.rows.splice(index..index + removed, splice.inserted);
        }
        let buffer = <RowDiff as Lower<UniFfiTag>>::lower(diff);
        buffer.destroy_into_vec().len()
    }

    fn messages(&self) -> impl Iterator<Item = &LogEntry> {
        self.rows.iter().filter_map(|row| match &row.content {
            RowContent::Message { entry } => Some(entry),
            _ => None,
        })
    }

    /// Scrolls up into the gap at the top, or down into the one in the middle; `false` if there is none.
    async fn scroll(&mut self, down: bool) -> bool {
        let mut gaps = self
            .rows
            .iter()
            .enumerate()
            .filter(|(index, _)| (*index > 0) == down);
        let anchor = gaps.find_map(|(_, row)| match row.content {
            RowContent::Gap { after, before, .. } => Some(if down { after } else { before }),
            _ => None,
        });
        let Some(anchor) = anchor else { return false };
        self.chat.load(anchor, down).await.expect("a page");
        self.next().await;
        true
    }
}

fn names() -> (GroupId, ChannelId) {
    (
        GroupId::new("town").expect("a name"),
        ChannelId::new("hall").expect("a name"),
    )
}

/// A client of Ann's, who has this token.
fn writer(stage: &Stage, token: &str, number: usize) -> throng_client::Client {
    let trust = Trust::ca_file(Path::new(&stage.ca)).expect("the CA");
    let device = DeviceId::new(&format!("d{number}")).expect("a name");
    let token = Arc::new(StaticToken(token.to_owned()));
    let config = ClientConfig::new(vec![stage.edge.clone()], trust, token, device);
    throng_client::Client::start(config).expect("a client")
}

/// Fills the channel, and returns one of its writers.
async fn fill(stage: &Stage) -> throng_client::Client {
    let ((group, channel), token) = (&names(), stage.token("ann"));
    let mut senders: Vec<_> = (0..SENDERS).map(|number| writer(stage, &token, number)).collect();
    senders[0].create_group(group).await.expect("a group");
    senders[0]
        .create_channel(group, channel)
        .await
        .expect("a channel");
    let sends = senders
        .iter()
        .flat_map(|one| (0..MESSAGES / SENDERS).map(move |_| one.send(group, channel, "old")));
    try_join_all(sends).await.expect("sent");
    senders.swap_remove(0)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_diff_does_not_grow_with_the_rows_and_evicted_rows_return_from_the_store() {
    let stage = Stage::set();
    let checks = async {
        let ann = fill(&stage).await;
        let config = Config {
            edges: vec![stage.edge.clone()],
            ca: stage.ca.clone(),
            server_name: None,
            device: "phone".to_owned(),
            store: Some(stage.dir().join("bob.db").display().to_string()),
            user: Some("bob".to_owned()),
            sends_wait_s: None,
        };
        let token = Arc::new(Token(stage.token("bob")));
        let phone = Client::start(config.clone(), token.clone()).expect("a client");
        let join = Request::Join { group: "town".into() };
        phone.request(join).await.expect("joined");
        diffs_have_one_size(&ann, &phone).await;
        evicted_rows_return_offline(&phone).await;
        let mut options = StartOptions::default();
        options.in_background = true;
        let restart = || Client::open(config, options, token).expect("a client");
        a_stored_message_is_not_pending_before_the_first_session(&phone, restart).await;
    };
    tokio::time::timeout(TIMEOUT, checks).await.expect("in time");
}

async fn diffs_have_one_size(ann: &throng_client::Client, phone: &Client) {
    let (group, channel) = &names();
    let (mut short, mut long) = (Screen::open(phone, 50).await, Screen::open(phone, MESSAGES).await);
    while long.scroll(false).await {}
    long.chat.set_window_anchor(None);
    let mut compare = async |change: &str| {
        let sizes = (short.next().await, long.next().await);
        println!("{change}: {sizes:?} bytes");
        assert!(sizes.0 == sizes.1 && sizes.0 < 500, "{change}: {sizes:?} bytes");
        assert_eq!(
            (short.messages().count(), long.messages().count()),
            (50, MESSAGES)
        );
    };
    let ack = ann.send(group, channel, "new").await.expect("sent");
    compare("a message").await;
    let at = |seq| Position {
        epoch: ack.epoch,
        seq,
    };
    ann.modify(group, channel, at(ack.seq), "newer")
        .await
        .expect("edited");
    compare("an edit").await;
    ann.add_reaction(group, channel, at(ack.seq), "👍")
        .await
        .expect("reacted");
    compare("a reaction").await;

    ann.modify(group, channel, at(EDITED), "edited")
        .await
        .expect("edited");
    long.next().await;
    long.chat.end();
    assert!(matches!(
        long.reader.next(long.applied).await,
        Err(Failure::Closed { .. })
    ));
}

async fn evicted_rows_return_offline(phone: &Client) {
    const WINDOW: usize = 800;
    let mut screen = Screen::open(phone, WINDOW).await;
    phone.background().await;
    for down in [false, true] {
        let mut seen = BTreeSet::new();
        loop {
            assert!(screen.messages().count() <= WINDOW);
            for entry in screen.messages() {
                assert_eq!(entry.body == b"edited", entry.place.seq == EDITED.0);
                seen.insert(entry.place.seq);
            }
            if !screen.scroll(down).await {
                break;
            }
        }
        assert_eq!(seen.len(), MESSAGES + 1);
    }
}

/// As after a kill between a message's delivery and its ack, both the store's log and the outbox have the message.
async fn a_stored_message_is_not_pending_before_the_first_session(
    phone: &Client,
    restart: impl FnOnce() -> Client,
) {
    let enqueue = async |phone: &Client, id| {
        let mut outgoing = Outgoing::default();
        (outgoing.id, outgoing.body) = (Some(id), b"own".to_vec());
        let (group, channel, files) = ("town".into(), "hall".into(), Vec::new());
        let command = ChannelCommand::Enqueue { outgoing, files };
        let call = phone.submit(Command::InChannel {
            group,
            channel,
            command,
        });
        call.reply().await.expect("enqueued");
    };
    phone.foreground().await.expect("a socket");
    let mut screen = Screen::open(phone, 50).await;
    enqueue(phone, 7).await;
    while screen.messages().all(|entry| entry.id != 7) {
        screen.next().await;
    }
    phone.disconnect().await;

    let phone = restart();
    enqueue(&phone, 7).await;
    enqueue(&phone, 8).await;
    let rows = Screen::open(&phone, 50).await.rows;
    let last = [&rows[rows.len() - 2].content, &rows[rows.len() - 1].content];
    assert!(
        matches!(last, [RowContent::Message { entry }, RowContent::Pending { message }] if (entry.id, message.id) == (7, 8)),
        "{last:?}"
    );
}

/// Forwards connections to the edge's WebSocket. Returns its own URL, and the number of bytes that it has passed to clients.
async fn meter(stage: &Stage) -> (String, Arc<AtomicUsize>) {
    let addresses = stage.addresses();
    let (_, edge) = addresses.split_once("ws://").expect("a URL");
    let edge = edge.trim_end_matches('/').to_owned();
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let url = format!("ws://{}/", listener.local_addr().expect("bound"));
    let bytes = Arc::new(AtomicUsize::new(0));
    let counter = Arc::clone(&bytes);
    tokio::spawn(async move {
        while let Ok((client, _)) = listener.accept().await {
            let (mut from_client, mut to_client) = client.into_split();
            let (mut from_edge, mut to_edge) =
                TcpStream::connect(&edge).await.expect("the edge").into_split();
            tokio::spawn(async move { tokio::io::copy(&mut from_client, &mut to_edge).await });
            let counter = Arc::clone(&counter);
            tokio::spawn(async move {
                let mut buffer = vec![0; 4_096];
                while let Ok(length @ 1..) = from_edge.read(&mut buffer).await {
                    counter.fetch_add(length, Ordering::SeqCst);
                    let _ = to_client.write_all(&buffer[..length]).await;
                }
            });
        }
    });
    (url, bytes)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_view_downloads_a_streamed_answer_once_with_an_empty_or_an_outdated_store() {
    const EDITS: usize = 150;
    let (stage, (group, channel)) = (Stage::set(), &names());
    stage.call("PUT", "groups/town", &json!({"creator": "bob"}));
    stage.call("PUT", "groups/town/channels/hall", &json!({}));
    stage.call("POST", "groups/town/members", &json!({"users": ["ann"]}));
    let (url, bytes) = meter(&stage).await;
    let token = Arc::new(Token(stage.token("bob")));
    // Opens the chat and scrolls until it has this many messages, and returns the body of the second and the bytes that it took.
    let open = async |store: &str, in_background, messages| {
        let config = Config {
            edges: vec![url.clone()],
            ca: stage.ca.clone(),
            server_name: None,
            device: "phone".to_owned(),
            store: Some(stage.dir().join(store).display().to_string()),
            user: Some("bob".to_owned()),
            sends_wait_s: None,
        };
        let mut options = StartOptions::default();
        options.in_background = in_background;
        bytes.store(0, Ordering::SeqCst);
        let phone = Client::open(config, options, token.clone()).expect("a client");
        let mut screen = Screen::open(&phone, 1_000).await;
        while screen.messages().count() < messages {
            if !screen.scroll(false).await {
                screen.next().await;
            }
        }
        // Scrolling skips runs of changes, and the store does not remember those.
        let may_have_gap = in_background && store == "empty.db";
        assert!(screen.rows.len() == messages || may_have_gap, "{store} has a gap");
        phone.disconnect().await;
        let body = screen.messages().nth(1).expect("the answer").body.clone();
        (body, bytes.load(Ordering::SeqCst))
    };
    let checks = async {
        let bot = writer(&stage, &stage.token("ann"), 0);
        bot.send(group, channel, "the question").await.expect("sent");
        let ack = bot.send(group, channel, "…").await.expect("sent");
        open("outdated.db", false, 2).await;
        let (answer, epoch, seq) = ("word ".repeat(1_200), ack.epoch, ack.seq);
        for edit in 1..=EDITS {
            let text = answer[..edit * answer.len() / EDITS].to_owned();
            bot.modify(group, channel, Position { epoch, seq }, text)
                .await
                .expect("edited");
            if edit % 15 == 0 {
                bot.send(group, channel, "meanwhile").await.expect("sent");
            }
        }
        for store in ["empty.db", "outdated.db"] {
            let (body, bytes) = open(store, false, 12).await;
            println!("{store}: {bytes} bytes");
            assert!(
                body == answer.as_bytes() && bytes <= 30 * 1_024,
                "{store}: {bytes} bytes"
            );
            assert_eq!(open(store, true, 12).await, (body, 0), "{store}, offline");
        }
    };
    tokio::time::timeout(TIMEOUT, checks).await.expect("in time");
}
