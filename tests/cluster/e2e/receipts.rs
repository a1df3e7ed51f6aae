//! A watcher follows the read receipts of members at another edge. These steps share the cluster of `profiles`.

use serde_json::json;
use throng_client::{Client, Code, LiveReceipts, Position};

use crate::support::{Cluster, Room, assert_refused, eventually, fresh_list, read_at, user};

/// Waits until the receipts are exactly these.
async fn shows(live: &LiveReceipts, expected: &[(&str, Position)]) {
    let expected: Vec<_> = expected.iter().map(|(name, at)| (user(name), at.seq)).collect();
    eventually(async || live.current().read, |read| *read == expected).await;
}

async fn ends(live: &LiveReceipts) {
    let code = async || live.error().and_then(|error| error.code);
    eventually(code, |code| *code == Some(Code::ReceiptsUnavailable)).await;
}

pub async fn watch(cluster: &Cluster) {
    let vera = cluster.connect("vera", 0).await;
    let connect = async |name: &str| cluster.connect(name, 1).await;
    let (rob, sam, tia, uma) = tokio::join!(connect("rob"), connect("sam"), connect("tia"), connect("uma"));
    let room @ Room { group, channel } = &Room::create("readers", &vera, &[&rob, &sam, &tia, &uma]).await;
    let (one, two) = (room.send(&vera, "one").await, room.send(&vera, "two").await);
    let read = async |client: &Client, at: Position| {
        client
            .mark_read(group, channel, read_at(at))
            .await
            .expect("stored");
    };
    let enable = |is_on: bool| cluster.api("PATCH", "settings", json!({"read_receipts": is_on}));
    assert_refused(
        vera.receipts(group, channel).await,
        Code::ReceiptsUnavailable,
        "are off",
    );
    enable(true);
    assert_refused(
        vera.receipts(group, channel).await,
        Code::ReceiptsUnavailable,
        "capped",
    );
    cluster.api("PATCH", "groups/readers", json!({"members_max": 9}));

    let (live, sams) = (
        vera.live_receipts(group, channel),
        sam.live_receipts(group, channel),
    );
    tokio::join!(
        read(&vera, two),
        read(&sam, one),
        read(&tia, one),
        read(&uma, one)
    );
    shows(&live, &[("sam", one), ("tia", one), ("uma", one)]).await;
    // The list of a capped group follows its messages asynchronously.
    let read_all = async || {
        rob.mark_all_read(&fresh_list(&rob).await).await.expect("marked");
        live.current().read
    };
    eventually(read_all, |read| read.contains(&(user("rob"), two.seq))).await;
    rob.mark_unread(group, channel, read_at(one))
        .await
        .expect("marked");
    tia.leave(group).await.expect("left");
    let access = "groups/readers/channels/hall/access";
    cluster.done(
        "POST",
        &format!("{access}/members"),
        json!({"users": ["vera", "rob", "sam"]}),
    );
    shows(&live, &[("rob", one), ("sam", one), ("uma", one)]).await;

    // A block has no notice, but the next read for any reason sees it.
    rob.block(&user("sam")).await.expect("blocked");
    cluster.done("PUT", access, json!({"private": true}));
    read(&sam, two).await;
    shows(&live, &[("rob", one), ("sam", two)]).await;
    shows(&sams, &[("vera", two)]).await;
    let robs = rob.receipts(group, channel).await.expect("read");
    assert_eq!(robs.read, [(user("vera"), two.seq)]);

    let sharing = sam.share_receipts(false).await.expect("stored");
    assert_eq!((sharing.enabled, sharing.sharing), (true, false));
    shows(&live, &[("rob", one)]).await;
    ends(&sams).await;
    enable(false);
    read(&vera, two).await;
    ends(&live).await;
}
