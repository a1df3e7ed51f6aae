//! `History.skip_removed` in a cluster of mixed releases.

use throng_protocol::message::{Direction, History};

use crate::client::Client;
use crate::frames::{self, expect_frame};
use crate::stand_in::Edge;

#[tokio::test]
async fn with_a_core_of_wire_12_a_run_is_returned_in_both_directions() {
    let edge = Edge::speaking(&[12]).await;
    edge.core.fill(1, 1..=3);
    (2..=3).for_each(|target| edge.core.recall(1, target));
    let mut client = Client::open(&edge, "ann").await;
    for (anchor, direction, seq) in [(6, Direction::Before, 5), (1, Direction::After, 2)] {
        let history = History {
            skip_removed: true,
            skip_superseded: false,
            ..frames::history(client.next_request(), 1, anchor, direction, 1)
        };
        assert_eq!(
            expect_frame!(Page, client.ask(history).await).entries[0].seq.0,
            seq
        );
    }
}
