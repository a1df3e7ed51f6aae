//! Listing a user's groups across management shards.

use throng_protocol::code::Code;
use throng_protocol::ids::{GroupId, ShardId};
use throng_protocol::message::{Message, ReadGroups};

use crate::client::Client;
use crate::frames::expect_frame;
use crate::stand_in::Edge;

impl Client {
    async fn read_groups(&mut self, after: Option<GroupId>) -> Message {
        let request = self.next_request();
        self.ask(ReadGroups { request, after }).await
    }
}

#[tokio::test]
async fn the_groups_of_all_shards_are_merged_into_one_paged_list() {
    let edge = Edge::start().await;
    let mut ann = Client::open(&edge, "ann").await;
    let (mut read, mut after) = (Vec::new(), None);
    loop {
        let page = expect_frame!(Groups, ann.read_groups(after).await);
        assert!(page.groups.len() == 100 || !page.more, "{}", page.groups.len());
        read.extend(page.groups.iter().map(ToString::to_string));
        after = page.groups.last().cloned();
        if !page.more {
            break;
        }
    }
    let all: Vec<String> = (0..150).map(|number| format!("g{number:03}")).collect();
    assert_eq!(read, all);
}

#[tokio::test]
async fn listing_groups_fails_if_any_shard_is_unavailable() {
    let edge = Edge::start().await;
    let mut ann = Client::open(&edge, "ann").await;
    for shard in [1, 2].map(ShardId) {
        *edge.core.upgrading.lock() = Some(shard);
        let error = expect_frame!(Error, ann.read_groups(None).await);
        assert_eq!(error.code, Code::Unavailable.number());
    }
    *edge.core.upgrading.lock() = None;
    assert!(matches!(ann.read_groups(None).await, Message::Groups(_)));
}
