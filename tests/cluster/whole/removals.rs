//! Hidden and expired messages leave the screen and the local store, although no delivery announces them.

use std::net::UdpSocket;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use serde_json::json;
use throng_client::{Chat, Client, Seq, Timeline};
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

    let mut terminal = Command::new(throng().path());
    terminal.args([
        "chat",
        "--user",
        "ann",
        "--group",
        group.as_str(),
        "--channel",
        channel.as_str(),
    ]);
    terminal.arg("--cluster").arg(&cluster);
    let terminal = terminal
        .stdin(Stdio::piped())
        .stdout(Stdio::null())
        .stderr(Stdio::piped());
    let mut terminal = terminal.spawn().expect("it runs");
    let notes = Heard::of(terminal.stderr.take().expect("piped"));
    blocking(|| notes.wait_for("/help lists the commands"));
    hide(5).await;
    blocking(|| notes.wait_for("5 is hidden from you"));
    // A quote does not bring a hidden message back.
    let position = throng_client::Position { epoch, seq: Seq(1) };
    let quote = throng_client::Draft::from("see").quoting(position);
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
