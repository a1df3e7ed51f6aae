//! Read positions and unread counts.

use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::join_all;
use throng_protocol::cluster::ReadUpTo as Read;
use throng_protocol::code::Code;
use throng_protocol::ids::{Epoch, Position, Seq};
use throng_protocol::message::{MarkRead, Message, ReadList, ReadUnread};
use tokio::time::Instant;

use crate::client::Client;
use crate::frames::{self, expect_frame};
use crate::stand_in::{EPOCH, Edge, channel, group};

impl Client {
    async fn mark_read(&mut self, epoch: Epoch, seq: u64) -> Message {
        self.send_read(epoch, seq).await;
        self.recv_frame().await
    }

    async fn send_read(&mut self, epoch: Epoch, seq: u64) {
        let request = self.next_request();
        let position = Position { epoch, seq: Seq(seq) };
        self.write_frame(MarkRead {
            request,
            group: group(),
            channel: channel(1),
            read: Read {
                position,
                generation: 0,
            },
            back: false,
        })
        .await;
    }

    /// The unread count of channel 1.
    async fn unread(&mut self) -> u64 {
        self.unread_in(1).await.expect("the channel is listed")
    }

    /// The unread count of a channel; `None` if the response does not list it.
    async fn unread_in(&mut self, number: u64) -> Option<u64> {
        let request = self.next_request();
        self.write_frame(ReadUnread {
            request,
            group: group(),
            after: None,
        })
        .await;
        match self.recv_frame().await {
            Message::Unread(unread) => {
                let row = unread.channels.iter().find(|row| row.channel == channel(number));
                row.map(|row| row.unread)
            }
            other => panic!("expected counts, got {other:?}"),
        }
    }
}

#[tokio::test]
async fn a_read_position_applies_to_all_devices_of_its_user() {
    let edge = Edge::start().await;
    edge.core.fill(1, 1..=5);
    let mut phone = Client::open(&edge, "ann").await;
    let mut laptop = Client::open(&edge, "ann").await;
    let mut bob = Client::open(&edge, "bob").await;
    assert_eq!(laptop.unread().await, 5);
    assert!(matches!(phone.mark_read(EPOCH, 3).await, Message::ReadUpTo(_)));
    assert_eq!(laptop.unread().await, 2);
    assert_eq!(bob.unread().await, 5);
    // Positions beyond the head or of another epoch are refused.
    for (epoch, seq) in [(EPOCH, 6), (EPOCH, u64::MAX), (Epoch(9), 3)] {
        let error = expect_frame!(Error, phone.mark_read(epoch, seq).await);
        assert_eq!(error.code, Code::TargetUnknown.number());
    }
    assert_eq!(laptop.unread().await, 2);
}

#[tokio::test]
async fn the_edge_filters_the_rows_of_a_node_that_ignores_the_named_channels() {
    let edge = Edge::start().await;
    for number in 1..=3 {
        edge.core.append(number, 1, Bytes::from_static(b"x"));
    }
    let mut ann = Client::open(&edge, "ann").await;
    let request = ann.next_request();
    ann.write_frame(ReadList {
        only: vec![(group(), channel(2))],
        ..frames::read_list(request)
    })
    .await;
    let list = expect_frame!(List, ann.recv_frame().await);
    let rows = list.groups.iter().flat_map(|group| &group.rows);
    let rows: Vec<_> = rows.map(|row| (row.channel.clone(), row.unread)).collect();
    assert_eq!(rows, [(channel(2), 1)]);
}

#[tokio::test]
async fn a_read_position_is_stored_although_the_client_closes_immediately() {
    let edge = Edge::start().await;
    edge.core.fill(1, 1..=5);
    for seq in 1..=5 {
        let mut phone = Client::open(&edge, "ann").await;
        phone.send_read(EPOCH, seq).await;
        // The last frame and the end of the stream arrive together.
        phone.writer.finish();
        phone.link.closed().await;
    }
    let mut laptop = Client::open(&edge, "ann").await;
    let all_read = async { while laptop.unread().await > 0 {} };
    tokio::time::timeout(Duration::from_secs(10), all_read)
        .await
        .expect("all was read");
}

#[tokio::test]
async fn read_positions_of_many_users_are_batched_into_one_command_per_second() {
    let edge = Edge::start().await;
    edge.core.append(1, 1, Bytes::from_static(b"x"));
    let names: Vec<String> = (0..20).map(|number| format!("user {number}")).collect();
    let mut clients = join_all(names.iter().map(|name| Client::open(&edge, name))).await;
    let began = Instant::now();
    for _ in 0..3 {
        let marked = join_all(clients.iter_mut().map(|client| client.mark_read(EPOCH, 1))).await;
        let read = |message: &Message| matches!(message, Message::ReadUpTo(_));
        assert!(marked.iter().all(read));
    }
    let commands = edge.core.read_commands.load(Ordering::SeqCst);
    let seconds = began.elapsed().div_duration_f64(Duration::from_secs(1));
    assert!(
        commands as f64 <= seconds + 1.0,
        "{commands} commands in {seconds} s"
    );
}

#[tokio::test]
async fn unread_counts_follow_changes_of_channel_access_immediately() {
    let edge = Edge::start().await;
    for number in [1, 2] {
        edge.core.append(number, 1, Bytes::from_static(b"x"));
    }
    edge.core.close(2, &["ann"]);
    let mut bob = Client::open(&edge, "bob").await;
    assert_eq!((bob.unread_in(1).await, bob.unread_in(2).await), (Some(1), None));
    edge.core.give_access(2, "bob");
    assert_eq!(bob.unread_in(2).await, Some(1));
    // A channel that is no longer accessible is omitted, and each request fetches a fresh grant.
    edge.core.revoke_access(2, "bob");
    assert_eq!(bob.unread_in(2).await, None);
    let grants = edge.core.grants.load(Ordering::SeqCst);
    assert_eq!(bob.unread_in(2).await, None);
    assert!(edge.core.grants.load(Ordering::SeqCst) > grants);
}
