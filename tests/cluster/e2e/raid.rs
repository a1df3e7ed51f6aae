//! A raid on an open group, and its clean-up with bans.

use std::time::Duration;

use futures_util::future::join_all;
use serde_json::json;
use throng_client::{BanOptions, ChannelList, Client, Code, Draft, Fenced, RequestError};
use throng_cluster::sdk::connect_with;
use throng_protocol::cluster::{AppKey, TokenAlgorithm};
use throng_protocol::ids::AppId;
use throng_server_api::token;

use crate::observed::processes;
use crate::support::{Cluster, LiveList, Room, TempCluster, assert_refused, mention_of, until, user};

const RAIDERS: usize = 200;

/// The last raiders, whom the moderator leaves to an operator.
const OVERLOOKED: usize = 10;

/// Concurrent connects and bans.
const AT_ONCE: usize = 20;

fn raider(number: usize) -> String {
    format!("raider-{number}")
}

/// Connects the raiders. It signs their tokens itself, which saves a process for each.
async fn connect_raiders(cluster: &Cluster) -> Vec<Client> {
    let file = cluster.file();
    let field = |name: &str| file[name].as_str().expect("a text").to_owned();
    let key = AppKey {
        kid: field("app_key_id"),
        algorithm: TokenAlgorithm::Hs256,
        material: field("app_secret").into(),
    };
    let app = AppId::new(&field("app_id")).expect("valid");
    let now_s = throng_transport::clock::now_ms() / 1_000;
    let mut raiders = Vec::new();
    for first in (0..RAIDERS).step_by(AT_ONCE) {
        let connects = (first..first + AT_ONCE).map(|number| {
            let token = token::sign(&key, &app, &user(&raider(number)), now_s, now_s + 3_600);
            connect_with(&cluster.dir, token.expect("signed"), number)
        });
        let connected = join_all(connects).await;
        raiders.extend(connected.into_iter().map(|client| client.expect("connected")));
    }
    raiders
}

/// A member's unread messages and mentions in all channels of the group.
async fn unread(member: &Client, hall: &Room) -> (u64, u64) {
    let channels = member.unread(&hall.group, None).await.expect("answered").channels;
    let messages = channels.iter().map(|channel| channel.unread).sum();
    (messages, channels.iter().map(|channel| channel.mentions).sum())
}

/// The same in a channel list.
fn listed(list: &ChannelList, hall: &Room) -> (u64, u64) {
    let rows = list.rows().filter(|(group, _)| **group == hall.group);
    rows.fold((0, 0), |sum, (_, row)| (sum.0 + row.unread, sum.1 + row.mentions))
}

/// The sum of a counter over the core nodes.
fn counted(cluster: &Cluster, name: &str) -> u64 {
    let prefix = format!("throng_core_{name}_total ");
    let of_node = |(_, metrics): (u16, String)| {
        let value = metrics.lines().find_map(|line| line.strip_prefix(&prefix))?;
        value.parse::<u64>().ok()
    };
    let nodes = processes(&cluster.dir);
    nodes
        .iter()
        .filter_map(|node| of_node(node.get("/metrics")?))
        .sum()
}

async fn ban(moderator: &Client, hall: &Room, name: &str) -> Result<Fenced, RequestError> {
    let options = BanOptions::default().delete_messages(Duration::from_secs(3_600));
    moderator.ban(&hall.group, &user(name), options).await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_raid_is_undone_and_no_raider_gets_back_in() {
    let cluster = &TempCluster::up(1);
    let (ann, bob) = (cluster.connect("ann", 0).await, cluster.connect("bob", 0).await);
    let hall = &Room::create("town", &ann, &[&bob]).await;
    let market = &hall.add(&ann, "market").await;
    let permissions = json!({"permissions": ["kick", "delete_messages"]});
    cluster.done("PUT", "groups/town/roles/moderator", permissions);
    cluster.done(
        "PUT",
        "groups/town/members/bob/roles",
        json!({"roles": ["moderator"]}),
    );
    hall.send(&bob, Draft::from("hello").mentioning(mention_of("ann")))
        .await;
    assert_eq!(
        [unread(&ann, hall).await, unread(&bob, hall).await],
        [(1, 1), (0, 0)]
    );

    let raiders = connect_raiders(cluster).await;
    join_all(raiders.iter().map(|raider| async move {
        raider.join(&hall.group).await.expect("joined");
        hall.send(raider, "spam").await;
        market
            .send(raider, Draft::from("spam").mentioning(mention_of("ann")))
            .await;
    }))
    .await;
    assert_eq!(unread(&ann, hall).await, (401, 201));
    let mut live = LiveList::new(&ann);
    live.until(|list| listed(list, hall) == (401, 201)).await;

    cluster.done("PUT", "groups/town/policy", json!({"join": "closed"}));
    assert_refused(ban(&bob, hall, "ann").await, Code::Forbidden, "created");
    let names: Vec<String> = (0..RAIDERS - OVERLOOKED).map(raider).collect();
    for names in names.chunks(AT_ONCE) {
        for banned in join_all(names.iter().map(|name| ban(&bob, hall, name))).await {
            banned.expect("banned");
        }
    }
    let cutoff = &cluster.get("groups/town/members/bob")["joined_at_ms"];
    let rest = format!(
        "members remove --group town --joined-after {cutoff} --ban --ban-for 1d --delete-messages 1h --json"
    );
    assert_eq!(cluster.ctl(&rest).exits(0).json()["removed"], OVERLOOKED);
    until(
        || cluster.get("groups/town/deletion"),
        |status| status["done"] == true,
    );
    assert_eq!(
        [unread(&ann, hall).await, unread(&bob, hall).await],
        [(1, 1), (0, 0)]
    );
    live.until(|list| listed(list, hall) == (1, 1)).await;
    let counts = || ["bans", "ban_deleted_messages", "ban_scan_steps"].map(|name| counted(cluster, name));
    until(counts, |[bans, deleted, steps]| {
        (*bans, *deleted) == (200, 400) && *steps > 0
    });

    cluster.done("PUT", "groups/town/policy", json!({"join": "open"}));
    for joined in join_all(raiders.iter().map(|raider| raider.join(&hall.group))).await {
        assert_refused(joined, Code::Forbidden, "banned");
    }
    an_operator_lists_and_lifts_bans_and_an_import_skips_them(cluster);
    join_all(raiders.iter().chain([&ann, &bob]).map(Client::close)).await;
}

fn an_operator_lists_and_lifts_bans_and_an_import_skips_them(cluster: &Cluster) {
    let bans = cluster.ctl("members bans --group town").ok();
    let permanent = bans.lines().filter(|line| line.ends_with("\tpermanent")).count();
    assert_eq!((bans.lines().count(), permanent), (RAIDERS, RAIDERS - OVERLOOKED));
    let file = cluster.dir.join("users.txt");
    std::fs::write(&file, "raider-1\n").expect("written");
    let import = || {
        let path = file.to_str().expect("UTF-8");
        let report = cluster.ctl_with("members import --group town --lines --json", &[path]);
        let report = report.exits(0).json();
        json!([report["joined"], report["banned"], report["unchanged"]])
    };
    assert_eq!(import(), json!([0, 1, 0]));
    let unban = "members unban --group town --user raider-1";
    cluster.ctl(unban).prints(0, "no longer banned");
    assert_eq!(import(), json!([1, 0, 0]));
}
