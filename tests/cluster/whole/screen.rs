//! A channel on the screen of an application, which is there before the network and follows what others do.

use std::time::Duration;

use throng_client::{ChannelId, Chat, Client, Code, Direction, Row, Seq};
use throng_cluster::process::Running;
use tokio::time::timeout;

use crate::offline::App;
use crate::{START, up};

/// Waits until the screen shows what is expected.
pub async fn until(chat: &Chat, expected: &[&str]) {
    let shown = || {
        chat.show(|timeline| {
            let text = |row: Row<'_>| match row {
                Row::Message(message) if message.hole != 0 => "gone".to_owned(),
                Row::Message(message) => String::from_utf8_lossy(&message.body).into_owned(),
                Row::NotLoaded(_) => "…".to_owned(),
            };
            timeline.rows().map(text).collect::<Vec<_>>()
        })
    };
    let follows = async {
        while shown() != expected {
            chat.changed().await.expect("it goes on");
        }
    };
    let in_time = timeout(START, follows).await;
    assert!(in_time.is_ok(), "{:?} and not {expected:?}", shown());
}

async fn send(client: &Client, app: &App, texts: &[&'static str]) -> Vec<throng_client::Position> {
    let mut places = Vec::new();
    for text in texts {
        let ack = client
            .send(&app.group, &app.channel, *text)
            .await
            .expect("stored");
        places.push(throng_client::Position {
            epoch: ack.epoch,
            seq: ack.seq,
        });
    }
    places
}

/// Two people and their phones. Ann has made a group, and Bob is in it.
struct Friends {
    folder: tempfile::TempDir,
    ann: App,
    bob: App,
    _system: Running,
}

impl Friends {
    async fn meet() -> Self {
        let folder = tempfile::tempdir().expect("a folder");
        let cluster = folder.path().join("cluster");
        let system = up(&cluster, 1);
        let install = |user: &str| App::install(&cluster, &folder.path().join(format!("{user}.db")), user);
        let (ann, bob) = (install("ann"), install("bob"));
        let client = ann.start();
        client.create_group(&ann.group).await.expect("made");
        client
            .create_channel(&ann.group, &ann.channel)
            .await
            .expect("made");
        client.close().await;
        let other = bob.start();
        other.join(&bob.group).await.expect("in");
        other.close().await;
        Self {
            folder,
            ann,
            bob,
            _system: system,
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_screen_shows_what_the_device_has_and_then_what_others_did() {
    let Friends { ann, bob, .. } = &Friends::meet().await;
    let client = ann.start();
    let chat = client.chat(&ann.group, &ann.channel).expect("a screen");
    let places = send(&client, ann, &["one", "two", "three"]).await;
    until(&chat, &["one", "two", "three"]).await;
    drop(chat);
    client.close().await;

    // While the phone is off, somebody writes, and what it has is changed on another device.
    let other = bob.start();
    send(&other, bob, &["four"]).await;
    let tablet = ann.reopened().start();
    let modified = tablet.modify(&ann.group, &ann.channel, places[0], "first");
    modified.await.expect("changed");
    let recalled = tablet.recall(&ann.group, &ann.channel, places[1]);
    recalled.await.expect("recalled");
    tablet.close().await;

    let phone = ann.reopened().start();
    let chat = phone.chat(&ann.group, &ann.channel).expect("a screen");
    let held = chat.show(|timeline| timeline.messages().count());
    assert_eq!(held, 3, "before anything was asked");
    until(&chat, &["first", "gone", "three", "four"]).await;
    let hidden = chat.hide(places[2].epoch, vec![places[2].seq]);
    hidden.await.expect("hidden");
    until(&chat, &["first", "gone", "four"]).await;
    chat.load(Seq(1), Direction::Before)
        .await
        .expect("nothing before it");

    // The background and back: the screen goes on.
    phone.background().await;
    send(&other, bob, &["five"]).await;
    phone.foreground().await.expect("back");
    until(&chat, &["first", "gone", "four", "five"]).await;

    let theirs = other.chat(&bob.group, &bob.channel).expect("a screen");
    until(&theirs, &["first", "gone", "three", "four", "five"]).await;
    phone.kick(&ann.group, &bob.user).await.expect("out");
    let ended = timeout(Duration::from_secs(60), async {
        loop {
            if let Err(error) = theirs.changed().await {
                break error;
            }
        }
    });
    assert_eq!(ended.await.expect("told").code, Some(Code::NotMember));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_channel_may_be_on_several_screens_and_one_that_nobody_draws_holds_up_no_other_channel() {
    let friends = Friends::meet().await;
    let (ann, bob) = (&friends.ann, &friends.bob);
    let other = bob.start();
    let places = send(&other, bob, &["one", "two"]).await;
    let phone = ann.start();
    let first = phone.chat(&ann.group, &ann.channel).expect("a screen");
    until(&first, &["one", "two"]).await;
    let hidden = first.hide(places[0].epoch, vec![places[0].seq]);
    hidden.await.expect("hidden");
    let second = phone.chat(&ann.group, &ann.channel).expect("a screen");
    until(&second, &["two"]).await;
    drop((first, second));
    let again = phone
        .chat(&ann.group, &ann.channel)
        .expect("opened again at once");
    until(&again, &["two"]).await;

    let busy = ChannelId::new("busy").expect("valid");
    other.create_channel(&bob.group, &busy).await.expect("made");
    let undrawn = phone.chat(&ann.group, &busy).expect("a screen");
    other.send(&bob.group, &busy, "x").await.expect("stored");
    until(&undrawn, &["x"]).await;
    let sends = (0..800).map(|_| other.send(&bob.group, &busy, "x"));
    futures_util::future::try_join_all(sends).await.expect("stored");
    send(&other, bob, &["hear me"]).await;
    until(&again, &["two", "hear me"]).await;

    // A bot may have the channel as soon as the last screen is gone.
    drop(undrawn);
    let from = throng_client::From::Head;
    let bot = phone.subscribe(&ann.group, &busy, from).await;
    drop(bot.expect("live"));

    // Another device that has kept nothing of it.
    let tablet = App::install(
        &friends.folder.path().join("cluster"),
        &friends.folder.path().join("tablet.db"),
        "ann",
    );
    let tablet = tablet.start();
    let fresh = tablet.chat(&ann.group, &ann.channel).expect("a screen");
    until(&fresh, &["two", "hear me"]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_newest_messages_after_a_long_absence_come_whatever_the_user_scrolls_to() {
    let friends = Friends::meet().await;
    let (ann, bob) = (&friends.ann, &friends.bob);
    let other = bob.start();
    send(&other, bob, &["x"; 50]).await;
    let phone = ann.start();
    let chat = phone.chat(&ann.group, &ann.channel).expect("a screen");
    until(&chat, &["x"; 50]).await;
    phone.background().await;
    let missed = (0..400).map(|_| other.send(&bob.group, &bob.channel, "x"));
    futures_util::future::try_join_all(missed).await.expect("stored");
    send(&other, bob, &["the last"]).await;
    phone.foreground().await.expect("back");
    let is_there = || {
        let last =
            |timeline: &throng_client::Timeline| timeline.messages().last().map(|last| last.body.clone());
        chat.show(last).is_some_and(|body| &body[..] == b"the last")
    };
    let scrolls = async {
        while !is_there() {
            chat.load(Seq(20), Direction::Before).await.expect("it has them");
            tokio::task::yield_now().await;
        }
    };
    timeout(START, scrolls).await.expect("in time");
}
