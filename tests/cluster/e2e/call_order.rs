//! Calls of the SDK that are not awaited one by one take effect in call order.

use futures_util::FutureExt;
use futures_util::future::try_join_all;
use throng_client::{Client, ClientMessageId, Position, ReadUpTo, Seq};

use crate::support::{App, LiveList, Room, TempCluster, fresh_list};

#[tokio::test(flavor = "multi_thread")]
async fn calls_that_are_not_awaited_take_effect_in_call_order() {
    let cluster = TempCluster::up(1);
    let app = App::install(&cluster, "ann", "phone");
    let client = app.start();
    let hall @ Room { group, channel } = &Room::create("town", &client, &[]).await;
    let sends = (0..100).map(|number| client.send(group, channel, number.to_string()));
    let epoch = try_join_all(sends).await.expect("stored")[0].epoch;
    client.close().await;

    queue_offline(&app, hall, 100..200).await;
    let client = app.reopened().start();
    hall.send(&client, "200").await;
    let entries = hall.first_page(&client, 300).await.entries;
    let stored = Vec::from_iter(entries.iter().map(|entry| String::from_utf8_lossy(&entry.body)));
    assert_eq!(stored, Vec::from_iter((0..=200).map(|number| number.to_string())));

    let at = |seq| Position { epoch, seq: Seq(seq) };
    the_last_draft_pin_and_hide_win(&client, hall, at(201)).await;
    let tablet = App::install(&cluster, "ann", "tablet").start();
    the_last_read_position_wins(&client, &tablet, hall, at).await;
}

/// A run without a network that sends and closes at once. Its ids descend, as they do when the clock steps back.
async fn queue_offline(app: &App, Room { group, channel }: &Room, numbers: std::ops::Range<u64>) {
    let (client, _socket) = app.start_offline();
    for number in numbers {
        let id = ClientMessageId(1_000 - number);
        let send = client.send_with_id(group, channel, id, number.to_string());
        assert!(send.now_or_never().is_none());
    }
    client.close().await;
}

async fn the_last_draft_pin_and_hide_win(client: &Client, Room { group, channel }: &Room, head: Position) {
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
    let list = fresh_list(client).await;
    let row = list.get(group, channel).expect("listed");
    assert!(row.pinned && row.hidden, "{row:?}");
}

async fn the_last_read_position_wins(
    phone: &Client,
    tablet: &Client,
    hall: &Room,
    at: impl Fn(u64) -> Position,
) {
    let Room { group, channel } = hall;
    let read = |generation, seq| ReadUpTo {
        position: at(seq),
        generation,
    };
    let until = async |wanted| {
        LiveList::new(tablet)
            .until_row(hall, |row| row.read == wanted)
            .await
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
