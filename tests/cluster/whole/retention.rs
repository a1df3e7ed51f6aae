//! Retention through a running system: a back end says how much is kept, and clients are told what is gone.

use std::time::{Duration, Instant};

use serde_json::json;
use throng_client::{
    ChannelId, Client, Delivery, Direction, Epoch, Event, From, GroupId, Position, Seq, Shown, Start,
    Timeline,
};
use throng_cluster::sdk::connect;
use tokio::task::JoinSet;

use crate::back_end::BackEnd;
use crate::{pause, throng, up};

/// As few as a channel may keep.
const KEPT: u64 = 1_000;

/// How long what is kept no longer may stay: two sweeps, on a busy machine.
const PATIENCE: Duration = Duration::from_secs(90);

/// Members who send at once: one waits for each of its acks.
const SENDERS: usize = 8;

/// Has several members send until the log has so many entries.
async fn fill(members: &[Client], group: &GroupId, channel: &ChannelId, count: u64) {
    let mut sending = JoinSet::new();
    for member in members {
        let (member, group, channel) = (member.clone(), group.clone(), channel.clone());
        sending.spawn(async move {
            while member.send(&group, &channel, "text").await.expect("stored").seq.0 < count {}
        });
    }
    while let Some(sent) = sending.join_next().await {
        sent.expect("all are stored");
    }
}

/// Sends on until the first entries are gone; the oldest that is kept.
async fn until_swept(client: &Client, group: &GroupId, channel: &ChannelId) -> Seq {
    let deadline = Instant::now() + PATIENCE;
    loop {
        client.send(group, channel, "text").await.expect("stored");
        let page = client
            .history(group, channel, Seq(0), Direction::After, 1)
            .await
            .expect("read");
        assert_eq!(
            page.prev.next(),
            page.oldest,
            "a page begins with the oldest entry"
        );
        if page.oldest > Seq(1) {
            return page.oldest;
        }
        assert!(Instant::now() < deadline, "nothing is removed");
        pause();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn what_a_channel_keeps_no_longer_is_gone_for_everybody_and_never_asked_for_again() {
    let folder = tempfile::tempdir().expect("a folder");
    let _system = up(folder.path(), 2);
    let Some(back_end) = BackEnd::of(folder.path()) else {
        return;
    };
    let (group, channel) = (
        GroupId::new("town").expect("valid"),
        ChannelId::new("hall").expect("valid"),
    );
    let mut members = Vec::new();
    for turn in 0..SENDERS {
        let user = format!("user-{turn}");
        let member = connect(&throng(), folder.path(), &user, turn)
            .await
            .expect("connected");
        match turn {
            0 => member.create_group(&group).await.expect("made"),
            _ => member.join(&group).await.expect("in"),
        }
        members.push(member);
    }
    let [ann, bob, ..] = &members[..] else { return };
    ann.create_channel(&group, &channel).await.expect("made");
    fill(&members, &group, &channel, KEPT + 100).await;
    let kept = json!({"max_entries": KEPT});
    let answer = back_end.call("PUT", "town/channels/hall/retention", &kept);
    assert_eq!(answer["done"], true, "{answer}");
    let oldest = until_swept(ann, &group, &channel).await;

    // Whoever held a position from before goes on with the oldest entry, at any edge.
    let position = Position {
        epoch: Epoch(1),
        seq: Seq(5),
    };
    let mut live = bob
        .subscribe(&group, &channel, From::Position(position))
        .await
        .expect("begins");
    let mut timeline = Timeline::new(Epoch(1));
    if live.start_reason() == Start::FullRetention {
        assert!(live.start().seq.next() >= oldest);
        timeline.kept_from(Epoch(1), live.start().seq.next());
    }
    let last = ann.send(&group, &channel, "last").await.expect("stored").seq;
    while live.position().seq < last {
        match live.recv_event().await.expect("the subscription goes on") {
            Event::Delivery(delivery) => take(&mut timeline, &delivery),
            Event::Gone { to, .. } => timeline.kept_from(to.epoch, to.seq.next()),
            other => panic!("{other:?}"),
        }
    }
    assert_eq!(timeline.get(Seq(5)), Shown::Gone);
    assert_eq!(timeline.gaps(Seq(1), last), [], "nothing is left to ask for");
    let messages = back_end.call("GET", "town/channels/hall/messages?after=0&limit=1", &json!({}));
    assert!(messages["oldest"].as_u64() >= Some(oldest.0), "{messages}");
}

fn take(timeline: &mut Timeline, delivery: &Delivery) {
    timeline.deliver(delivery.epoch, delivery.prev, &[delivery.entry()]);
}
