//! A list of channels that is maintained incrementally ends up equal to a fresh one.

use std::time::Duration;

use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{Rng, SeedableRng};
use serde_json::json;
use tempfile::TempDir;
use throng_client::{
    ChannelId, ChannelList, Client, Draft, GroupId, ListRow, Position, ReadUpTo, Seq, UserId,
};
use throng_cluster::process::Running;
use throng_cluster::sdk::{connect, visit};
use throng_protocol::cluster::ListVersion;
use throng_protocol::message::MarkAllRead;
use tokio::time::timeout;

use crate::back_end::BackEnd;
use crate::shards::Cluster;
use crate::{throng, up};

/// How long a list may take to converge on a busy machine.
const PATIENCE: Duration = Duration::from_secs(30);

/// After this time without an update the fresh list is read again: the first one may have missed a channel that was still being created.
const RECHECK: Duration = Duration::from_secs(2);

fn town() -> GroupId {
    GroupId::new("town").expect("valid")
}

fn channel(name: &str) -> ChannelId {
    ChannelId::new(name).expect("valid")
}

fn user(name: &str) -> UserId {
    UserId::new(name).expect("valid")
}

fn rows(list: &ChannelList) -> Vec<(&GroupId, &ListRow)> {
    list.rows().collect()
}

/// The list as an SDK stores it that does not flag rows known from news alone: only the cluster can correct it.
fn without_flags(list: &ChannelList) -> ChannelList {
    let stored = serde_json::to_string(list).expect("serializable");
    let stored = stored.replace(&format!("\"counted\":{}", u64::MAX), "\"counted\":0");
    serde_json::from_str(&stored).expect("a list")
}

/// Ann's group `town` with the channel `hall`. Bob is a member with two devices.
struct Town {
    ann: Client,
    /// Keeps `list` live.
    laptop: Client,
    list: ChannelList,
    /// Never asks for live updates.
    phone: Client,
    _system: Running,
    folder: TempDir,
}

impl Town {
    async fn start() -> Self {
        let folder = tempfile::tempdir().expect("a folder");
        let system = up(folder.path(), 1);
        let (binary, path) = (throng(), folder.path());
        let mut this = Self {
            ann: connect(&binary, path, "ann", 1).await.expect("connected"),
            laptop: connect(&binary, path, "bob", 2).await.expect("connected"),
            list: ChannelList::default(),
            phone: visit(&binary, path, "bob", 3).await.expect("connected"),
            _system: system,
            folder,
        };
        this.ann.create_group(&town()).await.expect("created");
        this.phone.join(&town()).await.expect("joined");
        this.create("hall").await;
        this.settle().await;
        this
    }

    async fn create(&mut self, name: &str) {
        self.ann
            .create_channel(&town(), &channel(name))
            .await
            .expect("created");
        self.until(|list| list.get(&town(), &channel(name)).is_some())
            .await;
    }

    async fn send(&self, name: &str, draft: impl Into<Draft>) -> Position {
        let ack = self
            .ann
            .send(&town(), &channel(name), draft.into())
            .await
            .expect("stored");
        Position {
            epoch: ack.epoch,
            seq: ack.seq,
        }
    }

    async fn fresh(&self) -> ChannelList {
        let mut fresh = ChannelList::default();
        self.phone.refresh_list(&mut fresh).await.expect("answered");
        fresh
    }

    async fn until(&mut self, is: impl Fn(&ChannelList) -> bool) {
        let wait = async {
            while !is(&self.list) {
                self.laptop.list_changed(&mut self.list).await.expect("answered");
            }
        };
        assert!(timeout(PATIENCE, wait).await.is_ok(), "{:#?}", self.list);
    }

    /// Waits until a message reaches the live list without a request: no `ListChanged` is pending then that could mask a missed update.
    async fn settle(&mut self) {
        for _ in 0..10 {
            let version = self.list.version().clone();
            let sent = self.send("hall", "ping").await;
            let hall = channel("hall");
            self.until(|list| list.get(&town(), &hall).is_some_and(|row| row.head == sent.seq))
                .await;
            if *self.list.version() == version {
                return;
            }
        }
        panic!("every message makes the client ask");
    }

    /// Waits until the live list equals a fresh one.
    async fn converges(&mut self) {
        let wait = async {
            while rows(&self.fresh().await) != rows(&self.list) {
                if let Ok(changed) = timeout(RECHECK, self.laptop.list_changed(&mut self.list)).await {
                    changed.expect("answered");
                }
            }
        };
        if timeout(PATIENCE, wait).await.is_err() {
            assert_eq!(
                rows(&self.list),
                rows(&self.fresh().await),
                "the live list is stale"
            );
        }
    }

    /// Refreshes a stored list, which must then equal a fresh one.
    async fn catches_up(&self, device: &Client, mut stored: ChannelList) {
        let wait = async {
            loop {
                device.refresh_list(&mut stored).await.expect("answered");
                if rows(&self.fresh().await) == rows(&stored) {
                    return;
                }
            }
        };
        if timeout(PATIENCE, wait).await.is_err() {
            assert_eq!(
                rows(&stored),
                rows(&self.fresh().await),
                "the stored list is stale"
            );
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_channel_known_from_news_alone_leaves_live_and_stored_lists() {
    let mut town = Town::start().await;
    let Some(back_end) = BackEnd::of(town.folder.path()) else {
        return;
    };
    for (name, method, path, body) in [
        (
            "attic",
            "PUT",
            "town/channels/attic/access",
            json!({"private": true}),
        ),
        ("porch", "DELETE", "town/channels/porch", json!({})),
        ("cellar", "DELETE", "town", json!({})),
    ] {
        town.settle().await;
        town.create(name).await;
        let stored = without_flags(&town.list);
        let answer = back_end.call(method, path, &body);
        assert_eq!(answer["done"], true, "{answer}");
        town.catches_up(&town.laptop, stored.clone()).await;
        town.catches_up(&town.phone, stored).await;
        town.converges().await;
        assert!(town.list.rows().all(|(_, row)| row.channel.as_str() != name));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_join_does_not_resend_the_group_to_a_live_list() {
    let mut town = Town::start().await;
    town.laptop.refresh_list(&mut town.list).await.expect("answered");
    let cy = connect(&throng(), town.folder.path(), "cy", 4)
        .await
        .expect("connected");
    cy.join(&self::town()).await.expect("joined");
    let answer = town
        .laptop
        .ask(town.list.live_question())
        .await
        .expect("answered");
    assert_eq!((answer.groups, answer.others), (Vec::new(), false));
}

#[tokio::test(flavor = "multi_thread")]
async fn marking_all_read_with_an_old_version_and_newer_news_reaches_other_lists() {
    let mut town = Town::start().await;
    let names = ["a", "b", "c", "d", "e", "f", "g", "h"];
    for name in names {
        town.ann
            .create_channel(&self::town(), &channel(name))
            .await
            .expect("created");
        town.send(name, "one").await;
    }
    let old = town.fresh().await;
    for name in names {
        town.send(name, "two").await;
    }
    town.phone.mark_all_read(&town.fresh().await).await.expect("read");
    for name in names {
        town.send(name, "three").await;
    }
    town.converges().await;
    let before = town.fresh().await;
    let shards = ListVersion::decode(before.version()).expect("a version").shards;
    assert!(shards.len() > 1, "{shards:?}");
    // The news of one shard are newer than the first mark; for the others the version is older.
    let news = shards.into_iter().skip(1).collect();
    town.phone
        .ask(MarkAllRead {
            news,
            ..old.mark_all_read()
        })
        .await
        .expect("read");
    assert!(town.fresh().await.unread() < before.unread());
    town.catches_up(&town.phone, before).await;
    town.converges().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_device_is_notified_of_its_own_changes_and_they_outlast_a_membership() {
    let mut town = Town::start().await;
    let (group, hall) = (self::town(), channel("hall"));
    let position = town.send("hall", "read").await;
    let read = ReadUpTo {
        position,
        generation: 0,
    };
    town.laptop.mark_read(&group, &hall, read).await.expect("read");
    town.laptop.pin(&group, &hall, true).await.expect("pinned");
    town.laptop
        .keep_draft(&group, &hall, "draft")
        .await
        .expect("kept");
    let is_kept = |list: &ChannelList| {
        let row = list.get(&group, &hall);
        row.is_some_and(|row| row.pinned && row.draft && row.read == read && row.unread == 0)
    };
    town.until(is_kept).await;
    town.laptop.leave(&group).await.expect("left");
    town.until(|list| list.rows().count() == 0).await;
    town.send("hall", "in between").await;
    town.laptop.join(&group).await.expect("joined");
    town.until(is_kept).await;
}

/// A random change to the messages of a channel. It is refused if the channel is gone or closed, which changes nothing.
async fn change_messages(town: &Town, name: &ChannelId, random: &mut StdRng) {
    let (group, ann, bob) = (self::town(), &town.ann, &town.phone);
    let draft = Draft::from(format!("text {}", random.random::<u16>()));
    let fresh = town.fresh().await;
    let last = fresh.get(&group, name).and_then(|row| {
        let seq = row.last.as_ref()?.seq;
        Some((
            Position {
                epoch: row.epoch,
                seq,
            },
            row.read.generation,
        ))
    });
    match (random.random_range(0..12), last) {
        (0..3 | 8, Some((last, _))) => drop(ann.modify(&group, name, last, draft.body).await),
        (3, Some((last, _))) => drop(ann.recall(&group, name, last).await),
        (4 | 5 | 9, Some((last, _))) if last.seq > Seq(1) => {
            drop(bob.hide(&group, name, last.epoch, vec![last.seq]).await)
        }
        (6, Some((position, generation))) => drop(
            bob.mark_read(&group, name, ReadUpTo { position, generation })
                .await,
        ),
        (7, _) => {
            let target = user(["ann", "bob"].choose(random).expect("two"));
            drop(ann.send(&group, name, draft.only_for(vec![target])).await);
        }
        _ => {
            drop(ann.send(&group, name, draft.clone()).await);
            drop(ann.send(&group, name, draft).await);
        }
    }
}

/// A random change to the channels or members of the group, which may be refused as well.
async fn change_group(town: &Town, back_end: &BackEnd, name: &ChannelId, random: &mut StdRng) {
    let (group, path) = (self::town(), format!("town/channels/{name}"));
    let access = format!("{path}/access");
    let call = |method, path: &str, body| drop(back_end.call(method, path, &body));
    match random.random_range(0..20) {
        0..8 => call("DELETE", &path, json!({})),
        8..13 => call("PUT", &access, json!({"private": true})),
        13 | 14 => call("PUT", &access, json!({"private": false})),
        15 | 16 => call(
            "POST",
            &format!("{access}/members"),
            json!({"users": ["ann", "bob"]}),
        ),
        17 => drop(town.phone.leave(&group).await),
        18 => drop(town.ann.kick(&group, &user("bob")).await),
        _ => {
            call("DELETE", "town", json!({}));
            call("PUT", "town", json!({"creator": "ann"}));
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn after_random_changes_live_and_stored_lists_equal_a_fresh_one() {
    let seed = rand::random();
    println!("seed {seed}");
    let mut random = StdRng::seed_from_u64(seed);
    let mut town = Town::start().await;
    let Some(back_end) = BackEnd::of(town.folder.path()) else {
        return;
    };
    let names = ["hall", "attic", "porch"].map(channel);
    for _ in 0..40 {
        let stored = without_flags(&town.list);
        if stored.rows().count() == 0 {
            back_end.call("PUT", "town", &json!({"creator": "ann"}));
            back_end.call("POST", "town/members", &json!({"users": ["bob"]}));
            drop(town.ann.create_channel(&self::town(), &names[0]).await);
        }
        // Mostly single steps: a step that makes the client ask hides a missed update of the steps before it.
        for _ in 0..*[1, 1, 1, 5].choose(&mut random).expect("four") {
            let name = names.choose(&mut random).expect("three");
            let is_listed = town.list.get(&self::town(), name).is_some();
            if !is_listed && town.ann.create_channel(&self::town(), name).await.is_ok() {
                continue;
            }
            // The first channel gets most of the messages, the others come and go.
            match random.random_ratio(if *name == names[0] && is_listed { 1 } else { 8 }, 10) {
                true => change_group(&town, &back_end, name, &mut random).await,
                false => change_messages(&town, name, &mut random).await,
            }
        }
        town.converges().await;
        town.catches_up(&town.phone, stored).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_version_from_before_an_added_shard_gets_its_channels_and_marks_none_of_them_read() {
    let mut town = Town::start().await;
    let old = town.fresh().await;
    let added = Cluster(town.folder.path()).add_only_open_shard();
    town.create("annex").await;
    town.send("annex", "one").await;
    town.converges().await;
    let version = ListVersion::decode(town.fresh().await.version()).expect("a version");
    assert!(
        version.shards.keys().any(|shard| u64::from(shard.0) == added),
        "{version:?}"
    );
    town.catches_up(&town.phone, old.clone()).await;

    town.phone.mark_all_read(&old).await.expect("read");
    town.send("annex", "two").await;
    let unread = |list: &ChannelList, name| list.get(&self::town(), &channel(name)).map(|row| row.unread);
    town.until(|list| unread(list, "hall") == Some(0) && unread(list, "annex") == Some(2))
        .await;
    town.converges().await;
    town.catches_up(&town.phone, old).await;
}
