//! Hiding messages for one user.

use bytes::Bytes;
use throng_protocol::code::Code;
use throng_protocol::ids::{ChannelNumber, Epoch, Seq};
use throng_protocol::message::{Hidden, Hide, Message, ReadHidden};

use crate::client::Client;
use crate::stand_in::{EPOCH, Edge, channel, group};

impl Client {
    async fn ask_to_hide(&mut self, epoch: Epoch, seqs: &[u64]) {
        let request = self.next_request();
        self.write_frame(Hide {
            request,
            group: group(),
            channel: channel(1),
            epoch,
            seqs: seqs.iter().copied().map(Seq).collect(),
        })
        .await;
    }

    async fn hide(&mut self, seqs: &[u64]) {
        self.ask_to_hide(EPOCH, seqs).await;
        let received = self.recv_frame().await;
        assert!(matches!(received, Message::Done(_)), "{received:?}");
    }

    async fn ask_hidden(&mut self, after: u64) {
        let request = self.next_request();
        self.write_frame(ReadHidden {
            request,
            group: group(),
            channel: channel(1),
            after: Seq(after),
        })
        .await;
    }

    async fn hidden(&mut self, after: u64) -> Vec<u64> {
        self.ask_hidden(after).await;
        match self.recv_frame().await {
            Message::Hidden(Hidden {
                channel: ChannelNumber(1),
                epoch: EPOCH,
                seqs,
                more: false,
                ..
            }) => seqs.into_iter().map(|seq| seq.0).collect(),
            other => panic!("expected hidden messages, got {other:?}"),
        }
    }
}

#[tokio::test]
async fn a_member_hides_existing_messages_on_all_own_devices_only() {
    let edge = Edge::start().await;
    edge.core.fill(1, 1..=5);
    let mut phone = Client::open(&edge, "ann").await;
    let mut laptop = Client::open(&edge, "ann").await;
    let mut bob = Client::open(&edge, "bob").await;
    phone.hide(&[2, 5]).await;
    phone.hide(&[2]).await;
    assert_eq!(laptop.hidden(0).await, [2, 5]);
    assert_eq!(laptop.hidden(2).await, [5]);
    assert_eq!(bob.hidden(0).await, [0; 0]);
    // Only existing entries can be hidden, so that a client cannot fill a shard with arbitrary positions.
    phone.ask_to_hide(EPOCH, &[5, 6]).await;
    phone.expect_refusal(Code::TargetUnknown.number()).await;
    phone.ask_to_hide(Epoch(EPOCH.0 + 1), &[1]).await;
    phone.expect_refusal(Code::TargetUnknown.number()).await;
    phone.ask_to_hide(EPOCH, &[]).await;
    phone.expect_refusal(Code::InvalidField.number()).await;
    assert_eq!(phone.hidden(0).await, [2, 5]);
    // Bob is kicked through another edge, so the grant that this edge has cached is stale.
    edge.core.kick("bob");
    bob.ask_to_hide(EPOCH, &[1]).await;
    bob.expect_refusal(Code::NotMember.number()).await;
    bob.ask_hidden(0).await;
    bob.expect_refusal(Code::NotMember.number()).await;
}

#[tokio::test]
async fn a_cluster_without_session_shards_refuses_hiding_as_forbidden() {
    let edge = Edge::without_session_shards().await;
    edge.core.append(1, 1, Bytes::from_static(b"x"));
    let mut ann = Client::open(&edge, "ann").await;
    ann.ask_to_hide(EPOCH, &[1]).await;
    ann.expect_refusal(Code::Forbidden.number()).await;
    ann.ask_hidden(0).await;
    ann.expect_refusal(Code::Forbidden.number()).await;
}
