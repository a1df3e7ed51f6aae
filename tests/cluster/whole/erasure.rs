//! Erasing a connected user through the Server API, while the coordinator's node is killed.
//!
//! `THRONG_ERASURE_SIZE=MESSAGES,CHANNELS` sets the size of the user's history; `.ci/release` runs `10000,30`.
//! `THRONG_ERASURE_SCALE_OUT=1` uses six nodes with three replicas, and an added shard that moves during the erasure.

mod stage;

use std::path::Path;
use std::time::Duration;

use futures_util::{StreamExt as _, stream};
use serde_json::Value;
use throng_client::{
    ChannelId, Client, Direction, Entry, EntryKind, From, GroupId, Hole, OutgoingMessage, Position,
    ProfileUpdate, Seq, State, UserId, reactions,
};
use throng_cluster::sdk::connect;
use throng_cluster::status::Status;
use throng_cluster::system::blocking;
use tokio::time::{interval, timeout};

use self::stage::Stage;
use crate::{START, throng};

/// The user whose messages are deleted too, and the text of those.
const NAME: &str = "zebedee-quux";
const TEXT: &str = "words of the first erased user";

/// The user whose messages stay.
const KEPT_NAME: &str = "yolanda-quux";

fn size() -> (usize, usize) {
    let size = std::env::var("THRONG_ERASURE_SIZE").unwrap_or_else(|_| "150,3".to_owned());
    let (messages, channels) = size.split_once(',').expect("MESSAGES,CHANNELS");
    (
        messages.parse().expect("a number"),
        channels.parse().expect("a number"),
    )
}

/// The response of the Server API, also if it is an error.
fn api(cluster: &Path, method: &str, path: &str) -> Value {
    let cluster = cluster.display().to_string();
    let output = blocking(|| throng().run(["ctl", "api", "--cluster", &cluster, method, path]));
    serde_json::from_slice(&output.expect("runs").stdout).unwrap_or_default()
}

async fn until_done(cluster: &Path, user: &str) {
    let polls = async {
        let mut ticks = interval(Duration::from_millis(100));
        while api(cluster, "GET", &format!("/v1/users/{user}/erasure"))["done"] != true {
            ticks.tick().await;
        }
    };
    timeout(START, polls).await.expect("the erasure ends");
}

/// Whether a new backup contains each of some texts.
fn in_backup<const N: usize>(system: &Stage, texts: [&str; N]) -> [bool; N] {
    let (cluster, target) = (
        system.cluster().display().to_string(),
        tempfile::tempdir().expect("a directory"),
    );
    let backup = target.path().join("backup").display().to_string();
    let args = ["ctl", "backup", "--cluster", &cluster]
        .into_iter()
        .chain(system.backup_node());
    let output = blocking(|| throng().run(args.chain([backup.as_str()]))).expect("runs");
    assert!(output.status.success(), "{output:?}");
    texts.map(|text| {
        let grep = std::process::Command::new("grep")
            .args(["-raqF", text, &backup])
            .status();
        grep.expect("grep runs").success()
    })
}

async fn history(client: &Client, group: &GroupId, channel: &ChannelId) -> Vec<Entry> {
    let mut entries: Vec<Entry> = Vec::new();
    loop {
        let after = entries.last().map_or(Seq(0), |last| last.seq);
        let page = client
            .history(group, channel, after, Direction::After, 100)
            .await
            .expect("a page");
        if page.entries.is_empty() {
            return entries;
        }
        entries.extend(page.entries);
    }
}

/// Each channel gets one message of ann and of `kept`, and its share of those of `gone`.
async fn converse([ann, kept, gone]: [&Client; 3], group: &GroupId, channels: &[ChannelId]) {
    let name = |name| UserId::new(name).expect("valid");
    for channel in channels {
        let greeting = OutgoingMessage::new("hello").mention_users([name(NAME), name(KEPT_NAME)]);
        let ack = ann.send_message(group, channel, greeting).await.expect("stored");
        let target = Position {
            epoch: ack.epoch,
            seq: ack.seq,
        };
        let like = vec![reactions::set("👍", NAME)];
        gone.expand(group, channel, target, like, Vec::new())
            .await
            .expect("stored");
        let reply = OutgoingMessage::new("words that stay").mention_users([name("ann")]);
        kept.send_message(group, channel, reply).await.expect("stored");
        gone.keep_draft(group, channel, TEXT).await.expect("stored");
    }
    let sends = stream::iter(channels.iter().cycle().take(size().0).enumerate());
    sends
        .for_each_concurrent(32, |(number, channel)| async move {
            // Each mention costs a commit on the session shard, and so does its removal.
            let message = match number % 50 {
                0 => OutgoingMessage::new(TEXT).mention_users([name("ann")]),
                _ => OutgoingMessage::new(TEXT),
            };
            gone.send_message(group, channel, message).await.expect("stored");
        })
        .await;
}

/// Puts [`TEXT`] into a profile too.
async fn set_profile(cluster: &Path, client: &Client) {
    let cluster = cluster.display().to_string();
    let allow = r#"{"clients_set_profiles": true}"#;
    blocking(|| {
        throng().run([
            "ctl",
            "api",
            "--cluster",
            &cluster,
            "PATCH",
            "/v1/settings",
            allow,
        ])
    })
    .expect("runs");
    client
        .set_profile(ProfileUpdate::default().data(TEXT))
        .await
        .expect("stored");
}

/// Only the messages of ann and of the anonymous sender are left, and ann's unread counts equal a recount.
async fn check_channels(ann: &Client, group: &GroupId, channels: &[ChannelId]) {
    let unread = ann.unread(group, None).await.expect("answered").channels;
    assert_eq!(unread.len(), channels.len());
    for counted in unread {
        let entries = history(ann, group, &counted.channel).await;
        let is_live =
            |entry: &&Entry| entry.kind == EntryKind::Message.number() && entry.hole == Hole::None.number();
        let senders: Vec<&str> = entries
            .iter()
            .filter(is_live)
            .map(|entry| entry.sender.as_str())
            .collect();
        assert_eq!(senders, ["ann", "(erased user)"]);
        let recount = senders.iter().filter(|sender| **sender != "ann").count();
        assert_eq!(counted.unread, recount as u64);
        assert!(!format!("{entries:?}").contains("quux"), "{entries:?}");
    }
}

/// Requests both erasures, and kills their coordinator as soon as the users' clients are disconnected.
async fn erase_across_a_leader_change(system: &mut Stage, clients: [&Client; 2]) {
    let (cluster, binary) = (system.cluster(), throng());
    let coordinator = Status::ask(&binary, &cluster)
        .expect("a status")
        .leader(0)
        .expect("a leader") as usize;
    let moving = system.start_move();
    let requests = [
        format!("/v1/users/{NAME}?messages=true"),
        format!("/v1/users/{KEPT_NAME}"),
    ]
    .map(|path| {
        let cluster = cluster.clone();
        tokio::task::spawn_blocking(move || {
            throng().run([
                "ctl",
                "api",
                "--cluster",
                &cluster.display().to_string(),
                "DELETE",
                &path,
            ])
        })
    });
    // The SDK reconnects with its old token, is refused, and gives up.
    for client in clients {
        let mut state = client.state();
        let closed = timeout(START, state.wait_for(|state| matches!(state, State::Closed(_)))).await;
        assert!(closed.is_ok(), "the client stays connected");
    }
    system.kill_and_restart(coordinator);
    for request in requests {
        request.await.expect("joined").expect("runs");
    }
    if let Some(moving) = moving {
        moving.finish(&cluster);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_erased_user_is_disconnected_and_in_no_backup_and_the_name_is_free() {
    let folder = tempfile::tempdir().expect("a directory");
    let mut system = Stage::start(folder.path()).await;
    let (cluster, binary) = (system.cluster(), throng());
    let login = async |user: &str| connect(&binary, &cluster, user, 0).await.expect("connected");
    let (ann, kept, gone) = (login("ann").await, login(KEPT_NAME).await, login(NAME).await);
    let group = GroupId::new("town").expect("valid");
    gone.create_group(&group).await.expect("created");
    ann.join(&group).await.expect("joined");
    kept.join(&group).await.expect("joined");
    let channels: Vec<_> = (0..size().1)
        .map(|number| ChannelId::new(&format!("c{number}")).expect("valid"))
        .collect();
    for (number, channel) in channels.iter().enumerate() {
        if number == channels.len() / 2 {
            system.add_shard();
        }
        gone.create_channel(&group, channel).await.expect("created");
    }
    // Fills the edge's hot ring, and below its history cache.
    let _live = kept
        .subscribe(&group, &channels[0], From::Head)
        .await
        .expect("subscribed");
    converse([&ann, &kept, &gone], &group, &channels).await;
    for _ in 0..3 {
        history(&ann, &group, &channels[0]).await;
    }
    set_profile(&cluster, &gone).await;
    assert_eq!(in_backup(&system, [NAME, KEPT_NAME, TEXT]), [true; 3]);
    let old_number = gone.user().expect("a user").1;

    assert_eq!(
        api(&cluster, "DELETE", "/v1/users/nobody")["error"]["name"],
        "target_unknown"
    );
    erase_across_a_leader_change(&mut system, [&gone, &kept]).await;
    until_done(&cluster, NAME).await;
    until_done(&cluster, KEPT_NAME).await;
    assert_eq!(
        api(&cluster, "DELETE", &format!("/v1/users/{KEPT_NAME}"))["done"],
        true,
        "idempotent"
    );

    check_channels(&ann, &group, &channels).await;
    // A follower may not have applied the last steps yet.
    let clean = async {
        while in_backup(&system, [NAME, KEPT_NAME, TEXT, "words that stay"]) != [false, false, false, true] {
            tokio::task::yield_now().await;
        }
    };
    timeout(START, clean)
        .await
        .expect("a backup without the erased users");

    let successor = login(NAME).await;
    assert_ne!(successor.user().expect("a user").1, old_number);
    assert!(successor.groups(None).await.expect("answered").groups.is_empty());
    successor.join(&group).await.expect("joined");
    assert!(!successor.rights(&group).await.expect("answered").may("kick"));
    assert!(
        successor
            .draft(&group, &channels[0])
            .await
            .expect("answered")
            .is_empty()
    );
}
