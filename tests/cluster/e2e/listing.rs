//! The channel list, on two devices at two edges.

use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use serde_json::json;
use throng_client::{Change, ChannelList, Client, Code, Draft, ListRow, Position};

use crate::support::{
    Cluster, LiveList, Room, TempCluster, assert_refused, fresh_list, mention_all, mention_of, read_at,
};

fn has_preview(row: &ListRow, text: &str) -> bool {
    let content = row.last.as_ref().and_then(|last| last.content.as_ref());
    content.is_some_and(|content| content.body == text)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_list_stays_current_on_every_device() {
    let cluster = TempCluster::up(2);
    a_read_position_reaches_the_other_device_before_it_is_stored(&cluster).await;
    changes_on_one_device_reach_the_other(&cluster).await;
    new_and_deleted_channels_need_no_request(&cluster).await;
}

async fn changes_on_one_device_reach_the_other(cluster: &Cluster) {
    let ([phone, laptop], bob) = (cluster.devices("ann").await, cluster.connect("bob", 1).await);
    let mut laptop = LiveList::new(&laptop);
    laptop.changed().await;
    assert_eq!(laptop.list.rows().count(), 0);

    // The phone joins a group, which then gets a channel.
    let hall @ Room { group, channel } = &Room::hall("town");
    bob.create_group(group).await.expect("created");
    phone.join(group).await.expect("joined");
    hall.add(&bob, "hall").await;
    laptop.until_row(hall, |_| true).await;
    hall.send(&bob, Draft::from("hello").mentioning(mention_of("ann")))
        .await;
    let end = hall.send(&bob, "ann?").await;
    laptop.until_row(hall, |row| row.unread == 2).await;
    let row = laptop.list.get(group, channel).expect("listed");
    assert!(has_preview(row, "ann?"), "{row:?}");
    assert_eq!((row.mentions, laptop.list.unread()), (1, (2, 1)));

    phone.has_left(group, channel, read_at(end));
    laptop.until_row(hall, |row| row.unread == 0).await;
    phone.pin(group, channel, true).await.expect("pinned");
    phone.keep_draft(group, channel, "What if").await.expect("kept");
    phone.hide_channel(group, channel, end).await.expect("hidden");
    laptop
        .until_row(hall, |row| row.pinned && row.draft && row.hidden)
        .await;
    assert!(laptop.list.visible_rows().is_empty());
    assert_eq!(
        laptop.client.draft(group, channel).await.expect("read"),
        "What if"
    );
    phone.keep_draft(group, channel, "").await.expect("kept");
    laptop.until_row(hall, |row| !row.draft).await;
    hall.send(&bob, "again").await;
    laptop.until_row(hall, |row| !row.hidden).await;

    // `mark_all_read` covers everything that the given list shows, and nothing newer.
    let mut stored = fresh_list(&phone).await;
    hall.send(&bob, "later").await;
    phone.mark_all_read(&stored).await.expect("read");
    laptop
        .until_row(hall, |row| has_preview(row, "later") && row.unread == 1)
        .await;
    let never_read = ChannelList::default();
    assert_refused(phone.mark_all_read(&never_read).await, Code::InvalidField, "");

    hall.send(&bob, "news").await;
    phone.refresh_list(&mut stored).await.expect("answered");
    assert_eq!(stored.get(group, channel).map(|row| row.unread), Some(2));
    phone.leave(group).await.expect("left");
    laptop.until_removed(hall).await;
    phone.refresh_list(&mut stored).await.expect("answered");
    assert_eq!(stored.rows().count(), 0);
}

async fn a_read_position_reaches_the_other_device_before_it_is_stored(cluster: &Cluster) {
    let ([phone, laptop], dan) = (cluster.devices("cat").await, cluster.connect("dan", 1).await);
    let hall = &Room::create("club", &dan, &[&phone]).await;
    let mut laptop = LiveList::new(&laptop);
    laptop.until_row(hall, |_| true).await;
    // The first read position is sent to the session shard at once. Later ones are delayed by up to a second.
    for text in ["one", "two", "three"] {
        let position = hall.send(&dan, text).await;
        laptop.until_row(hall, |row| row.unread == 1).await;
        let stored = phone.mark_read(&hall.group, &hall.channel, read_at(position));
        let seen = laptop.until_row(hall, |row| row.unread == 0);
        tokio::pin!(stored, seen);
        let first = tokio::select! {
            biased;
            () = &mut seen => "seen",
            held = &mut stored => {
                assert_eq!(held.expect("read").position, position);
                "stored"
            }
        };
        match (text, first) {
            ("one", "stored") => seen.await,
            (_, "seen") => drop(stored.await.expect("read")),
            _ => panic!("{text} was stored before the other device knew that it is read"),
        }
    }
}

async fn new_and_deleted_channels_need_no_request(cluster: &Cluster) {
    let (eve, fay) = (cluster.connect("eve", 1).await, cluster.connect("fay", 1).await);
    let hall = Room::create("house", &eve, &[&fay]).await;
    let mut live = LiveList::new(&fay);
    live.until_row(&hall, |_| true).await;
    // The notification of Fay's join may arrive after the first list response and cause another request, so wait for a later update.
    live.until_row(&hall.add(&eve, "porch").await, |_| true).await;
    // Every list response changes the version, so an unchanged version shows that no request was made.
    let version = live.list.version().clone();
    let attic @ Room { group, channel } = &hall.add(&eve, "attic").await;
    live.until_row(attic, |_| true).await;
    attic.send(&eve, "up here").await;
    live.until_row(attic, |row| row.unread == 1).await;
    assert_eq!(live.list.version(), &version);
    assert_eq!(
        live.list.get(group, channel),
        fresh_list(&fay).await.get(group, channel)
    );
    cluster.done("DELETE", "groups/house/channels/attic", json!({}));
    live.until_removed(attic).await;
    assert_eq!(live.list.version(), &version);
}

/// Sends or changes a random message.
async fn random_step(clients: &[Client], hall: &Room, random: &mut StdRng, sent: &mut Vec<Position>) {
    let client = clients.choose(random).expect("there are some");
    let draft = Draft::from(format!("message {}", sent.len()));
    let old = sent.choose(random).copied();
    let change = match random.random_range(0..12) {
        0..6 => None,
        // Only the creator may mention everybody.
        6 => return sent.push(hall.send(&clients[0], draft.mentioning(mention_all())).await),
        7 => return sent.push(hall.send(client, draft.mentioning(mention_of("ann"))).await),
        8 => return sent.push(hall.send(client, draft.uncounted()).await),
        9 => Some(Change::Recall),
        10 => Some(Change::Modify {
            body: "edited".into(),
            mentions: None,
        }),
        _ => Some(Change::Modify {
            body: "for ann".into(),
            mentions: Some(Box::new(mention_of("ann"))),
        }),
    };
    match (change, old) {
        // The change may be refused, for example if the message was recalled, which is fine.
        (Some(change), Some(target)) => drop(client.change(&hall.group, &hall.channel, target, change).await),
        _ => sent.push(hall.send(client, draft).await),
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_live_list_equals_a_fresh_one_after_random_messages() {
    let seed = rand::random();
    println!("seed {seed}");
    let mut random = StdRng::seed_from_u64(seed);
    let cluster = TempCluster::up(1);
    let connect = async |name| cluster.connect(name, 1).await;
    let clients = [connect("ann").await, connect("bob").await, connect("cy").await];
    let hall = Room::create("town", &clients[0], &[&clients[1], &clients[2]]).await;
    let (mut lists, mut sent) = (clients.each_ref().map(LiveList::new), Vec::new());
    for _ in 0..15 {
        for _ in 0..8 {
            random_step(&clients, &hall, &mut random, &mut sent).await;
        }
        for live in &mut lists {
            let fresh = fresh_list(&live.client).await;
            live.until(|list| list.rows().eq(fresh.rows())).await;
        }
    }
    // `mark_all_read` also covers messages that arrived as list updates.
    hall.send(&clients[0], "last").await;
    let bobs = &mut lists[1];
    bobs.until_row(&hall, |row| has_preview(row, "last")).await;
    bobs.client.mark_all_read(&bobs.list).await.expect("read");
    assert_eq!(fresh_list(&bobs.client).await.unread(), (0, 0));
}
