//! An incrementally updated channel list converges to a fresh one.

use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use serde_json::json;
use throng_client::{ChannelId, ChannelList, Client, Draft, Position, ReadUpTo, Seq};
use throng_protocol::cluster::ListVersion;
use throng_protocol::message::MarkAllRead;
use tokio::time::timeout;

use crate::shards::add_only_open_shard;
use crate::support::{Cluster, LiveList, Room, TempCluster, channel, fresh_list, user};

/// The list as stored by an SDK that does not flag rows known only from list updates, so that only the cluster can correct it.
fn without_flags(list: &ChannelList) -> ChannelList {
    let stored = serde_json::to_string(list).expect("serializable");
    let stored = stored.replace(&format!("\"counted\":{}", u64::MAX), "\"counted\":0");
    serde_json::from_str(&stored).expect("a list")
}

/// A group of Ann, and a member with two devices.
struct Town {
    hall: Room,
    ann: Client,
    laptop: LiveList,
    /// Never requests live updates.
    phone: Client,
}

impl Town {
    async fn start(cluster: &Cluster, group: &str, member: &str) -> Self {
        let mut this = Self {
            hall: Room::hall(group),
            ann: cluster.connect("ann", 1).await,
            laptop: LiveList::new(&cluster.connect(member, 2).await),
            phone: cluster.phone(member).await,
        };
        this.ann.create_group(&this.hall.group).await.expect("created");
        this.phone.join(&this.hall.group).await.expect("joined");
        this.create("hall").await;
        this.settle().await;
        this
    }

    async fn create(&mut self, name: &str) -> Room {
        let room = self.hall.add(&self.ann, name).await;
        self.laptop.until_row(&room, |_| true).await;
        room
    }

    async fn fresh(&self) -> ChannelList {
        fresh_list(&self.phone).await
    }

    /// Sends messages until one reaches the live list without a list request. After that, no pending `ListChanged` can cause a request
    /// that would hide a missed update.
    async fn settle(&mut self) {
        for _ in 0..10 {
            let version = self.laptop.list.version().clone();
            let sent = self.hall.send(&self.ann, "ping").await;
            self.laptop
                .until_row(&self.hall, |row| row.head == sent.seq)
                .await;
            if *self.laptop.list.version() == version {
                return;
            }
        }
        panic!("every message causes a list request");
    }

    async fn converges(&mut self) {
        self.laptop.converge(&self.phone, "a stale list", |_| true).await;
    }

    /// Refreshes a stored list, which must then equal a fresh one.
    async fn catches_up(&self, mut stored: ChannelList) {
        let wait = async {
            loop {
                self.phone.refresh_list(&mut stored).await.expect("answered");
                if self.fresh().await.rows().eq(stored.rows()) {
                    return;
                }
            }
        };
        if timeout(self.laptop.patience, wait).await.is_err() {
            panic!("stored {stored:#?}, fresh {:#?}", self.fresh().await);
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn old_list_versions_yield_exactly_the_changes() {
    let cluster = TempCluster::up(1);
    a_mark_with_an_old_version_and_newer_updates_reaches_other_lists(&cluster).await;
    a_join_does_not_resend_the_group_to_a_live_list(&cluster).await;
    // This scenario runs last, because it closes all message shards except the one that it adds.
    a_version_from_before_an_added_shard_gets_its_channels_and_marks_none_as_read(&cluster).await;
}

async fn a_join_does_not_resend_the_group_to_a_live_list(cluster: &Cluster) {
    let Town { hall, laptop, .. } = &mut Town::start(cluster, "club", "cat").await;
    laptop
        .client
        .refresh_list(&mut laptop.list)
        .await
        .expect("answered");
    let newcomer = cluster.connect("dan", 4).await;
    newcomer.join(&hall.group).await.expect("joined");
    let answer = laptop.client.call(laptop.list.next_live_request()).await;
    let answer = answer.expect("answered");
    assert_eq!((answer.groups, answer.others), (Vec::new(), false));
}

async fn a_mark_with_an_old_version_and_newer_updates_reaches_other_lists(cluster: &Cluster) {
    let mut town = Town::start(cluster, "town", "bob").await;
    let mut rooms = Vec::new();
    for name in ["a", "b", "c", "d", "e", "f", "g", "h"] {
        let room = town.hall.add(&town.ann, name).await;
        room.send(&town.ann, "one").await;
        rooms.push(room);
    }
    let old = town.fresh().await;
    for room in &rooms {
        room.send(&town.ann, "two").await;
    }
    town.phone.mark_all_read(&town.fresh().await).await.expect("read");
    for room in &rooms {
        room.send(&town.ann, "three").await;
    }
    town.converges().await;
    let before = town.fresh().await;
    let shards = ListVersion::decode(before.version()).expect("a version").shards;
    assert!(shards.len() > 1, "{shards:?}");
    // A second mark-all-read, with the version of `old`. For all shards but one, it also claims list updates that are newer than the first
    // mark-all-read. For the remaining shard, it only has that older version.
    let mark = MarkAllRead {
        news: shards.into_iter().skip(1).collect(),
        ..old.mark_all_read()
    };
    town.phone.call(mark).await.expect("read");
    assert!(town.fresh().await.unread() < before.unread());
    town.catches_up(before).await;
    town.converges().await;
}

async fn a_version_from_before_an_added_shard_gets_its_channels_and_marks_none_as_read(cluster: &Cluster) {
    let mut town = Town::start(cluster, "city", "eve").await;
    let old = town.fresh().await;
    let added = add_only_open_shard(cluster);
    let annex = town.create("annex").await;
    annex.send(&town.ann, "one").await;
    town.converges().await;
    let version = ListVersion::decode(town.fresh().await.version()).expect("a version");
    assert!(
        version.shards.keys().any(|shard| u64::from(shard.0) == added),
        "{version:?}"
    );
    town.catches_up(old.clone()).await;

    town.phone.mark_all_read(&old).await.expect("read");
    annex.send(&town.ann, "two").await;
    let unread = |list: &ChannelList, room: &Room| list.get(&room.group, &room.channel).map(|row| row.unread);
    let is_marked =
        |list: &ChannelList| [unread(list, &town.hall), unread(list, &annex)] == [Some(0), Some(2)];
    town.laptop.until(is_marked).await;
    town.converges().await;
    town.catches_up(old).await;
}

/// A random change to the messages of a channel. It is refused if the channel is gone or closed, which changes nothing.
async fn change_messages(town: &Town, name: &ChannelId, random: &mut StdRng) {
    let (group, ann, bob) = (&town.hall.group, &town.ann, &town.phone);
    let draft = Draft::from(format!("text {}", random.random::<u16>()));
    let fresh = town.fresh().await;
    let last = fresh.get(group, name).and_then(|row| {
        let (epoch, seq) = (row.epoch, row.last.as_ref()?.seq);
        Some((Position { epoch, seq }, row.read.generation))
    });
    match (random.random_range(0..12), last) {
        (0..3 | 8, Some((last, _))) => drop(ann.modify(group, name, last, draft.body).await),
        (3, Some((last, _))) => drop(ann.recall(group, name, last).await),
        (4 | 5 | 9, Some((last, _))) if last.seq > Seq(1) => {
            drop(bob.hide(group, name, last.epoch, vec![last.seq]).await)
        }
        (6, Some((position, generation))) => drop(
            bob.mark_read(group, name, ReadUpTo { position, generation })
                .await,
        ),
        (7, _) => {
            let target = user(["ann", "bob"].choose(random).expect("two"));
            drop(ann.send(group, name, draft.only_for(vec![target])).await);
        }
        _ => {
            drop(ann.send(group, name, draft.clone()).await);
            drop(ann.send(group, name, draft).await);
        }
    }
}

/// A random change to the channels or members of the group, which may be refused as well.
async fn change_group(town: &Town, cluster: &Cluster, name: &ChannelId, random: &mut StdRng) {
    let (group, path) = (&town.hall.group, format!("groups/town/channels/{name}"));
    let (access, members) = (format!("{path}/access"), format!("{path}/access/members"));
    let call = |method, path: &str, body| drop(cluster.request(method, path, body));
    match random.random_range(0..20) {
        0..8 => call("DELETE", &path, json!({})),
        8..13 => call("PUT", &access, json!({"private": true})),
        13 | 14 => call("PUT", &access, json!({"private": false})),
        15 | 16 => call("POST", &members, json!({"users": ["ann", "bob"]})),
        17 => drop(town.phone.leave(group).await),
        18 => drop(town.ann.kick(group, &user("bob")).await),
        _ => {
            call("DELETE", "groups/town", json!({}));
            call("PUT", "groups/town", json!({"creator": "ann"}));
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn after_random_changes_live_and_stored_lists_equal_a_fresh_one() {
    let seed = rand::random();
    println!("seed {seed}");
    let mut random = StdRng::seed_from_u64(seed);
    let cluster = TempCluster::up(1);
    let mut town = Town::start(&cluster, "town", "bob").await;
    let (group, names) = (town.hall.group.clone(), ["hall", "attic", "porch"].map(channel));
    for _ in 0..40 {
        let stored = without_flags(&town.laptop.list);
        if stored.rows().count() == 0 {
            cluster.request("PUT", "groups/town", json!({"creator": "ann"}));
            cluster.request("POST", "groups/town/members", json!({"users": ["bob"]}));
            drop(town.ann.create_channel(&group, &names[0]).await);
        }
        // Usually take only one step, because a step that causes a list request would hide an update missed in the steps before it.
        for _ in 0..*[1, 1, 1, 5].choose(&mut random).expect("four") {
            let name = names.choose(&mut random).expect("three");
            let is_listed = town.laptop.list.get(&group, name).is_some();
            if !is_listed && town.ann.create_channel(&group, name).await.is_ok() {
                continue;
            }
            // The first channel gets most of the messages, and the others are mostly created and deleted.
            match random.random_ratio(if *name == names[0] && is_listed { 1 } else { 8 }, 10) {
                true => change_group(&town, &cluster, name, &mut random).await,
                false => change_messages(&town, name, &mut random).await,
            }
        }
        town.converges().await;
        town.catches_up(stored).await;
    }
}
