//! Hidden and expired messages leave the screen and the local store, although no delivery announces them.

use std::io::Write;
use std::net::UdpSocket;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use serde_json::json;
use throng_client::{Chat, Client, Direction, Draft, LocalStore, Mentions, Seq, Timeline};
use throng_client_sqlite::SqliteStore;
use throng_cluster::sdk::connect;
use throng_cluster::system::blocking;
use tokio::time::{interval, timeout};

use crate::back_end::BackEnd;
use crate::chat::Heard;
use crate::offline::App;
use crate::screen::until;
use crate::{START, throng, up};

fn seqs(timeline: &Timeline) -> Vec<u64> {
    timeline.messages().map(|message| message.seq.0).collect()
}

/// The messages that the application shows when it starts without a network.
async fn offline(app: &App) -> Vec<u64> {
    let silent = UdpSocket::bind("127.0.0.1:0").expect("a socket");
    let mut app = app.reopened();
    app.go_through(silent.local_addr().expect("bound"));
    let client = app.start();
    let shown = client
        .chat(&app.group, &app.channel)
        .expect("a screen")
        .show(seqs);
    client.close().await;
    shown
}

/// Waits until the first message on the screen is the wanted one.
async fn until_first(chat: &Chat, wanted: impl Fn(u64) -> bool) {
    let follows = async {
        while !chat.show(seqs).first().copied().is_some_and(&wanted) {
            chat.changed().await.expect("it goes on");
        }
    };
    assert!(timeout(START, follows).await.is_ok(), "{:?}", chat.show(seqs));
}

/// The same for the store, whose changes have no event.
async fn until_first_stored(client: &Client, app: &App, wanted: impl Fn(u64) -> bool) {
    let polls = async {
        let mut ticks = interval(Duration::from_millis(50));
        loop {
            let mut timeline = Timeline::default();
            client
                .stored(&app.group, &app.channel, &mut timeline, Seq(0))
                .expect("read");
            if seqs(&timeline).first().copied().is_some_and(&wanted) {
                return;
            }
            ticks.tick().await;
        }
    };
    timeout(START, polls).await.expect("in time");
}

async fn laptop(cluster: &Path, app: &App) -> Client {
    let laptop = connect(&throng(), cluster, "ann", 0).await.expect("connected");
    laptop.create_group(&app.group).await.expect("made");
    laptop
        .create_channel(&app.group, &app.channel)
        .await
        .expect("made");
    laptop
}

/// `throng chat` of the same user, ready for input, and its notes.
fn terminal(cluster: &Path, app: &App) -> (Child, Heard) {
    let mut terminal = Command::new(throng().path());
    terminal.args(["chat", "--user", "ann", "--group", app.group.as_str()]);
    terminal.args(["--channel", app.channel.as_str()]);
    terminal.arg("--cluster").arg(cluster);
    let terminal = terminal
        .stdin(Stdio::piped())
        .stdout(Stdio::null())
        .stderr(Stdio::piped());
    let mut terminal = terminal.spawn().expect("it runs");
    let notes = Heard::of(terminal.stderr.take().expect("piped"));
    blocking(|| notes.wait_for("/help lists the commands"));
    (terminal, notes)
}

/// Polls for a state that has no event.
async fn poll(is_reached: impl AsyncFn() -> bool) {
    let polls = async {
        let mut ticks = interval(Duration::from_millis(50));
        while !is_reached().await {
            ticks.tick().await;
        }
    };
    timeout(START, polls).await.expect("in time");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_message_hidden_earlier_leaves_a_new_store_and_the_mentions_of_the_terminal() {
    let folder = tempfile::tempdir().expect("a folder");
    let cluster = folder.path().join("cluster");
    let _system = up(&cluster, 1);
    let app = App::install(&cluster, &folder.path().join("ann.db"), "ann");
    let (group, channel) = (&app.group, &app.channel);
    let laptop = laptop(&cluster, &app).await;
    let bob = connect(&throng(), &cluster, "bob", 0).await.expect("connected");
    bob.join(group).await.expect("joined");
    let mentions = Mentions {
        users: vec![app.user.clone()],
        ..Mentions::default()
    };
    let sends =
        ["1", "2"].map(|text| bob.send(group, channel, Draft::from(text).mentioning(mentions.clone())));
    let epoch = futures_util::future::try_join_all(sends).await.expect("stored")[0].epoch;
    poll(async || laptop.mentions(group, "", 0).await.expect("read").mentions.len() == 2).await;
    laptop
        .hide(group, channel, epoch, vec![Seq(1)])
        .await
        .expect("hidden");

    let (mut terminal, notes) = terminal(&cluster, &app);
    let mut input = terminal.stdin.take().expect("piped");
    writeln!(input, "/mentions").expect("written");
    let oldest = blocking(|| notes.wait_for("mentioned you in"));
    assert!(oldest.ends_with("general: 2"), "{oldest}");
    drop(input);
    assert!(terminal.wait().expect("it ends").success());

    for restarts in [false, true] {
        let file = folder.path().join(format!("{restarts}.db"));
        let app = App::install(&cluster, &file, "ann");
        let store = SqliteStore::open(&file, &app.user).expect("opened");
        let mut phone = app.start();
        poll(async || !store.load_checkpoint().expect("read").is_empty()).await;
        let page = phone.history(group, channel, Seq(0), Direction::After, 0);
        assert_eq!(page.await.expect("read").entries.len(), 2);
        if restarts {
            phone.close().await;
            phone = app.start();
        }
        until_first_stored(&phone, &app, |first| first == 2).await;
        phone.close().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_message_hidden_on_another_device_leaves_the_screen_and_the_store() {
    let folder = tempfile::tempdir().expect("a folder");
    let cluster = folder.path().join("cluster");
    let _system = up(&cluster, 1);
    let app = App::install(&cluster, &folder.path().join("ann.db"), "ann");
    let (group, channel) = (&app.group, &app.channel);
    let laptop = laptop(&cluster, &app).await;
    let sends = ["1", "2", "3", "4", "5", "6"].map(|text| laptop.send(group, channel, text));
    let epoch = futures_util::future::try_join_all(sends).await.expect("stored")[0].epoch;
    let hide = async |seq| {
        laptop
            .hide(group, channel, epoch, vec![Seq(seq)])
            .await
            .expect("hidden")
    };

    let phone = app.start();
    let chat = phone.chat(group, channel).expect("a screen");
    until(&chat, &["1", "2", "3", "4", "5", "6"]).await;
    // While it is connected, while it is away, while the channel is not open, and while it does not run.
    hide(1).await;
    until_first(&chat, |first| first == 2).await;
    phone.background().await;
    hide(2).await;
    phone.foreground().await.expect("back");
    until_first(&chat, |first| first == 3).await;
    drop(chat);
    hide(3).await;
    until_first_stored(&phone, &app, |first| first == 4).await;
    phone.close().await;
    hide(4).await;
    let phone = app.reopened().start();
    until_first_stored(&phone, &app, |first| first == 5).await;
    phone.close().await;
    assert_eq!(offline(&app).await, [5, 6]);

    let (mut terminal, notes) = terminal(&cluster, &app);
    hide(5).await;
    blocking(|| notes.wait_for("5 is hidden from you"));
    // A quote does not bring a hidden message back.
    let position = throng_client::Position { epoch, seq: Seq(1) };
    let quote = Draft::from("see").quoting(position);
    laptop.send(group, channel, quote).await.expect("stored");
    blocking(|| notes.wait_for("1 in general is hidden from you"));
    drop(terminal.stdin.take());
    assert!(terminal.wait().expect("it ends").success());
}

#[tokio::test(flavor = "multi_thread")]
async fn messages_that_retention_removes_leave_the_screen_and_the_store_of_a_client_at_the_head() {
    let folder = tempfile::tempdir().expect("a folder");
    let cluster = folder.path().join("cluster");
    let _system = up(&cluster, 1);
    let Some(back_end) = BackEnd::of(&cluster) else {
        return;
    };
    let app = App::install(&cluster, &folder.path().join("ann.db"), "ann");
    let (group, channel) = (&app.group, &app.channel);
    let laptop = laptop(&cluster, &app).await;
    let phone = app.start();
    let (on_phone, on_laptop) = (phone.chat(group, channel), laptop.chat(group, channel));
    let (on_phone, on_laptop) = (on_phone.expect("a screen"), on_laptop.expect("a screen"));
    let body = "x".repeat(120_000);
    let mut expected = Vec::new();
    for _ in 0..10 {
        laptop.send(group, channel, body.clone()).await.expect("stored");
        expected.push(body.as_str());
        until(&on_phone, &expected).await;
        until(&on_laptop, &expected).await;
    }
    let mut held = on_phone.show(Timeline::clone);
    phone.close().await;

    // Eight of them fit.
    let path = format!("{group}/channels/{channel}/retention");
    let answer = back_end.call("PUT", &path, &json!({"max_bytes": 1 << 20}));
    assert_eq!(answer["done"], true, "{answer}");
    until_first(&on_laptop, |first| first == 3).await;

    let phone = app.reopened().start();
    until_first_stored(&phone, &app, |first| first == 3).await;
    phone.close().await;
    assert_eq!(offline(&app).await, (3..=10).collect::<Vec<_>>());

    let plain = connect(&throng(), &cluster, "ann", 0).await.expect("connected");
    let resumed = plain.resume(group, channel, &mut held).await.expect("resumed");
    assert_eq!((resumed.start().seq, seqs(&held)), (Seq(10), (3..=10).collect()));
}
