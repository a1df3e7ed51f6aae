//! The search for the end of a run of entries that show no message.

use throng_protocol::cluster::Direction::{After, Before};
use throng_protocol::ids::{ChannelNumber, Seq};
use throng_protocol::model::Change;
use throng_state::limits::REMOVED_RUN_SCAN_MAX;
use throng_state::query::removed_runs::RunSearch;

use crate::changes::command;
use crate::support::*;

#[test]
fn a_run_is_crossed_in_bounded_steps_and_keeps_a_placeholder_near_its_end() {
    // A message, 300 deleted ones, their deletions, and a message.
    let shard = &mut message_shard_at(1, 5);
    (1..=301).for_each(|id| appends(shard, &message(2, id, "text")));
    (2..=301).for_each(|seq| applies_change(shard, &command(&moderation(seq, seq, Change::Delete.into()))));
    appends(shard, &message(2, 602, "text"));
    for (direction, anchor, end, page_anchor) in [
        (Before, 602, 2, 3),
        (After, 1, 601, 601),
        // The page makes progress rather than keeping a placeholder.
        (Before, 3, 2, 2),
        (Before, 2, 2, 2),
        (Before, 1, 1, 1),
        (After, 602, 602, 602),
    ] {
        let anchor = Seq(anchor);
        let mut search = RunSearch {
            channel: ChannelNumber(1),
            direction,
            skips_replies: false,
            anchor,
            end: anchor,
        };
        let unfinished = (0..9)
            .take_while(|_| !search.step(shard).expect("readable"))
            .count();
        assert_eq!(unfinished, anchor.0.abs_diff(end) as usize / REMOVED_RUN_SCAN_MAX);
        assert_eq!(
            [search.end, search.page_anchor(shard).expect("readable")],
            [end, page_anchor].map(Seq)
        );
    }
}
