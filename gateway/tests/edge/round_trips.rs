//! Round trips to the core until a channel is open. An edge may be on another continent, so independent requests must be concurrent.

use std::collections::BTreeSet;

use bytes::Bytes;
use throng_protocol::cluster::FenceKind;
use throng_protocol::code::Code;
use throng_protocol::ids::{Position, Seq};
use throng_protocol::message::{Direction, Intent, Message, ReadChannels, ReadHidden};

use crate::client::{Client, token};
use crate::frames;
use crate::stand_in::{Edge, channel, group, user};

impl Client {
    /// Logs in with the intent to open channel 1. `rounds` lists the requests expected in each round trip before the `Welcome`.
    async fn arrive(edge: &Edge, user: &str, rounds: &[&[&str]]) -> Self {
        let mut client = Self::greet(edge).await;
        let opens = vec![Intent {
            group: group(),
            channel: Some(channel(1)),
        }];
        let answered = async {
            for round in rounds {
                edge.core.rounds.next(round.to_vec()).await;
            }
        };
        let (answer, ()) = tokio::join!(client.authenticate_for(token(user), opens), answered);
        assert!(matches!(answer, Message::Welcome(_)), "{answer:?}");
        client
    }

    async fn ask_for_page(&mut self) {
        let request = self.next_request();
        self.write_frame(frames::history(request, 1, 0, Direction::Before, 100))
            .await;
    }

    /// Sends the three requests with which a client opens a channel.
    async fn ask_for_channel(&mut self) {
        let request = self.next_request();
        self.write_frame(frames::subscribe(request, 1, Position::default()))
            .await;
        self.ask_for_page().await;
        let request = self.next_request();
        self.write_frame(ReadHidden {
            request,
            group: group(),
            channel: channel(1),
            after: Seq(0),
        })
        .await;
    }

    /// Expects the responses to those requests, in any order.
    async fn expect_channel(&mut self) {
        let mut kinds = BTreeSet::new();
        for _ in 0..3 {
            kinds.insert(match self.recv_frame().await {
                Message::Subscribed(_) => "subscribed",
                Message::Page(page) => {
                    assert_eq!(page.entries.len(), 1);
                    "page"
                }
                Message::Hidden(_) => "hidden",
                other => panic!("{other:?}"),
            });
        }
        assert_eq!(kinds.len(), 3, "{kinds:?}");
    }
}

/// The edge's concurrent requests when a user opens a channel for which the edge has no feed yet.
const OPENED: [&str; 4] = ["follow", "page", "page", "hidden"];

async fn start() -> Edge {
    let edge = Edge::start().await;
    edge.core.append(1, 1, Bytes::from_static(b"x"));
    edge
}

#[tokio::test]
async fn a_cached_user_opens_a_channel_in_one_core_round_trip() {
    let edge = start().await;
    let mut before = Client::open(&edge, "ann").await;
    assert!(matches!(before.send(1, 2, "y").await, Message::Ack(_)));
    edge.core.keep_from(1, 2);
    edge.core.rounds.hold();
    let mut ann = Client::arrive(&edge, "ann", &[]).await;
    ann.ask_for_channel().await;
    edge.core.rounds.next(OPENED.to_vec()).await;
    ann.expect_channel().await;
}

#[tokio::test]
async fn an_uncached_user_opens_a_channel_in_two_core_round_trips() {
    let edge = start().await;
    let bob = user("bob");
    edge.core.number_of(&bob);
    let _other = Client::open(&edge, "ann").await;
    edge.core.rounds.hold();
    let mut client = Client::arrive(&edge, "bob", &[&["arrive"]]).await;
    client.ask_for_channel().await;
    edge.core.rounds.next(OPENED.to_vec()).await;
    client.expect_channel().await;
}

#[tokio::test]
async fn the_first_login_fetches_keys_and_user_concurrently() {
    let edge = start().await;
    edge.core.number_of(&user("bob"));
    edge.core.rounds.hold();
    let mut client = Client::arrive(&edge, "bob", &[&["app", "arrive"]]).await;
    client.ask_for_channel().await;
    edge.core.rounds.next(OPENED.to_vec()).await;
    client.expect_channel().await;
}

#[tokio::test]
async fn without_an_intent_grant_and_channel_are_fetched_concurrently() {
    let edge = start().await;
    let mut client = Client::open(&edge, "bob").await;
    edge.core.rounds.hold();
    client.ask_for_page().await;
    edge.core.rounds.next(vec!["grant", "channel"]).await;
    edge.core.rounds.next(vec!["page"]).await;
    let received = client.recv_frame().await;
    assert!(matches!(received, Message::Page(_)), "{received:?}");
}

#[tokio::test]
async fn a_private_channel_costs_no_extra_round_trip() {
    let edge = start().await;
    edge.core.close(1, &["bob"]);
    let _other = Client::open(&edge, "ann").await;
    edge.core.rounds.hold();
    let mut client = Client::arrive(&edge, "bob", &[&["arrive"]]).await;
    client.ask_for_channel().await;
    let asked = [&OPENED[..], &["page"]].concat();
    edge.core.rounds.next(asked).await;
    client.expect_channel().await;
}

#[tokio::test]
async fn a_channel_opens_in_one_round_trip_after_listing_the_channels() {
    let edge = start().await;
    let mut client = Client::open(&edge, "bob").await;
    edge.core.rounds.hold();
    let request = client.next_request();
    client
        .write_frame(ReadChannels {
            request,
            group: group(),
            after: None,
        })
        .await;
    edge.core.rounds.next(vec!["channels", "grant"]).await;
    let received = client.recv_frame().await;
    assert!(
        matches!(&received, Message::Channels(found) if found.channels.len() == 1),
        "{received:?}"
    );
    client.ask_for_channel().await;
    edge.core.rounds.next(OPENED.to_vec()).await;
    client.expect_channel().await;
}

#[tokio::test]
async fn an_older_core_gets_separate_requests_instead_of_arrive() {
    let edge = Edge::of_an_older_core().await;
    edge.core.append(1, 1, Bytes::from_static(b"x"));
    edge.gateway().ready().await;
    let _other = Client::open(&edge, "ann").await;
    edge.core.rounds.hold();
    let mut client = Client::arrive(&edge, "bob", &[&["user"]]).await;
    // The login's prefetch hint triggers these requests; the client has not opened the channel yet.
    edge.core.rounds.next(vec!["grant", "channel"]).await;
    edge.core.rounds.release();
    client.ask_for_channel().await;
    client.expect_channel().await;
    edge.core.rounds.hold();
    // The unsupported `Arrive` is not tried again at later logins.
    let _eve = Client::arrive(&edge, "eve", &[&["user"]]).await;
}

#[tokio::test]
async fn an_intent_gives_a_kicked_user_no_access() {
    let edge = start().await;
    let (bob, eve) = (user("bob"), user("eve"));
    edge.core.fence(&bob, FenceKind::Kick);
    let mut kicked = Client::arrive(&edge, "bob", &[]).await;
    // Eve is a member at login, but no longer when she opens the channel.
    let mut late = Client::arrive(&edge, "eve", &[]).await;
    edge.core.fence(&eve, FenceKind::Kick);
    for client in [&mut kicked, &mut late] {
        client.ask_for_channel().await;
        for _ in 0..3 {
            let received = client.recv_frame().await;
            let code = Code::NotMember.number();
            assert!(
                matches!(&received, Message::Error(error) if error.code == code),
                "{received:?}"
            );
        }
    }
}
