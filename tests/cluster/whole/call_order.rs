//! Calls of the SDK that are not awaited one by one take effect in call order.

use std::net::UdpSocket;

use futures_util::FutureExt;
use futures_util::future::try_join_all;
use throng_client::{Client, ClientMessageId, Direction, Position, ReadUpTo, Seq};
use tokio::time::timeout;

use crate::offline::App;
use crate::{START, up};

#[tokio::test(flavor = "multi_thread")]
async fn calls_that_are_not_awaited_take_effect_in_call_order() {
    let folder = tempfile::tempdir().expect("a folder");
    let cluster = folder.path().join("cluster");
    let _system = up(&cluster, 1);
    let app = App::install(&cluster, &folder.path().join("ann.db"), "ann");
    let client = app.start();
    client.create_group(&app.group).await.expect("made");
    client
        .create_channel(&app.group, &app.channel)
        .await
        .expect("made");
    let sends = (0..100).map(|number| client.send(&app.group, &app.channel, number.to_string()));
    let epoch = try_join_all(sends).await.expect("stored")[0].epoch;
    client.close().await;

    queue_offline(&app, 100..200).await;
    let client = app.reopened().start();
    client
        .send(&app.group, &app.channel, "200")
        .await
        .expect("stored");
    let page = client.history(&app.group, &app.channel, Seq(0), Direction::After, 300);
    let entries = page.await.expect("read").entries;
    let stored: Vec<_> = entries
        .iter()
        .map(|entry| String::from_utf8_lossy(&entry.body))
        .collect();
    assert_eq!(
        stored,
        (0..=200).map(|number| number.to_string()).collect::<Vec<_>>()
    );

    let at = |seq| Position { epoch, seq: Seq(seq) };
    the_last_draft_pin_and_hide_win(&client, &app, at(201)).await;
    let tablet = App::install(&cluster, &folder.path().join("tablet.db"), "ann").start();
    the_last_read_position_wins(&client, &tablet, &app, at).await;
}

/// A run without a network that sends and closes at once. Its ids descend, as they do when the clock steps back.
async fn queue_offline(app: &App, numbers: std::ops::Range<u64>) {
    let silent = UdpSocket::bind("127.0.0.1:0").expect("a socket");
    let mut offline = app.reopened();
    offline.go_through(silent.local_addr().expect("bound"));
    let client = offline.start();
    for number in numbers {
        let id = ClientMessageId(1_000 - number);
        let send = client.send_with_id(&app.group, &app.channel, id, number.to_string());
        assert!(send.now_or_never().is_none());
    }
    client.close().await;
}

async fn the_last_draft_pin_and_hide_win(client: &Client, App { group, channel, .. }: &App, head: Position) {
    let drafts = (0..=20).map(|number| client.keep_draft(group, channel, number.to_string()));
    let pins = (0..=20).map(|number| client.pin(group, channel, number == 20));
    let hides = (0..=20).map(|number| {
        let up_to = if number == 20 { head } else { Position::default() };
        client.hide_channel(group, channel, up_to)
    });
    let all = futures_util::future::try_join3(try_join_all(drafts), try_join_all(pins), try_join_all(hides));
    let (done, _) = tokio::join!(all, client.drop_connection());
    done.expect("stored");
    assert_eq!(client.draft(group, channel).await.expect("read"), "20");
    let mut list = throng_client::ChannelList::default();
    client.refresh_list(&mut list).await.expect("read");
    let row = list.get(group, channel).expect("listed");
    assert!(row.pinned && row.hidden, "{row:?}");
}

async fn the_last_read_position_wins(
    phone: &Client,
    tablet: &Client,
    app: &App,
    at: impl Fn(u64) -> Position,
) {
    let App { group, channel, .. } = app;
    let read = |generation, seq| ReadUpTo {
        position: at(seq),
        generation,
    };
    let until = async |wanted: ReadUpTo| {
        let mut list = throng_client::ChannelList::default();
        let follows = async {
            while list.get(group, channel).is_none_or(|row| row.read != wanted) {
                tablet.list_changed(&mut list).await.expect("read");
            }
        };
        assert!(timeout(START, follows).await.is_ok(), "{list:?}");
    };
    let (first, second) = futures_util::future::join(
        phone.mark_unread(group, channel, read(0, 50)),
        phone.mark_unread(group, channel, read(0, 30)),
    )
    .await;
    assert_eq!(
        (first.expect("marked"), second.expect("marked")),
        (read(1, 50), read(2, 30))
    );
    // The application has not seen the new generation yet.
    phone.has_left(group, channel, read(0, 201));
    until(read(2, 201)).await;
    // Another device moves it back, and the user reads it again in an SDK that passes no generation.
    tablet
        .mark_unread(group, channel, read(2, 10))
        .await
        .expect("marked");
    phone.has_read_in_any_generation(group, channel, read(0, 201));
    until(read(3, 201)).await;
}
