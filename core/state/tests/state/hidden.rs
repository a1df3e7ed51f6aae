//! Messages that users have hidden for themselves.

use std::collections::BTreeSet;

use proptest::prelude::*;
use throng_protocol::ids::{ChannelNumber, Epoch, Seq, UserRef};
use throng_protocol::placement::Plane;
use throng_state::command::SessionCommand;
use throng_state::limits::HIDDEN_BLOCK_SEQS;
use throng_state::testing::MapView;
use throng_state::{Command, Reply, query};

use crate::support::*;

/// Hides messages of a channel for one user.
pub fn hide(number: u64, channel: u64, epoch: u32, seqs: &[u64]) -> Command {
    Command::Session(SessionCommand::Hide {
        app: app(),
        user: user(number),
        channel: ChannelNumber(channel),
        epoch: Epoch(epoch),
        seqs: seqs.iter().copied().map(Seq).collect(),
        inbox: None,
    })
}

/// A user's hidden messages, read in pages of `limit`.
fn hidden(shard: &MapView, number: u64, channel: u64, epoch: u32, limit: usize) -> Vec<u64> {
    let (channel, epoch) = (ChannelNumber(channel), Epoch(epoch));
    let (mut all, mut after) = (Vec::new(), Seq(0));
    loop {
        let page = query::hidden(shard, &app(), &user(number), channel, epoch, after, limit);
        let (seqs, more) = page.expect("readable");
        assert!(
            seqs.len() == limit || !more,
            "a page is full unless it is the last"
        );
        after = seqs.last().copied().unwrap_or(after);
        all.extend(seqs.into_iter().map(|seq| seq.0));
        if !more {
            return all;
        }
    }
}

#[test]
fn hiding_is_idempotent_and_affects_only_its_user_channel_and_epoch() {
    let mut shard = MapView::new(Plane::Session);
    let first = hide(2, 1, 1, &[3, 1_023, 1_024, 5_000]);
    assert_eq!(shard.reply(&first), Reply::Done);
    assert_eq!(hidden(&shard, 2, 1, 1, 300), [3, 1_023, 1_024, 5_000]);
    unchanged(&mut shard, &first, &Reply::Done);
    unchanged(&mut shard, &hide(2, 1, 1, &[1_024]), &Reply::Done);
    assert_eq!(shard.reply(&hide(2, 1, 1, &[4, 5_000])), Reply::Done);
    assert_eq!(hidden(&shard, 2, 1, 1, 300), [3, 4, 1_023, 1_024, 5_000]);
    // Other users, other channels and other epochs are not affected.
    for (number, channel, epoch) in [(3, 1, 1), (2, 2, 1), (2, 1, 2)] {
        assert_eq!(hidden(&shard, number, channel, epoch, 300), [0; 0]);
    }
}

#[test]
fn the_newest_hidden_messages_are_returned_for_counts_and_the_last_message() {
    let mut shard = MapView::new(Plane::Session);
    let seqs: Vec<u64> = (900..1_100).collect();
    assert_eq!(shard.reply(&hide(2, 1, 1, &seqs)), Reply::Done);
    let read = |limit| {
        let (app, user) = (app(), user(2));
        let of = UserRef {
            app: &app,
            user: &user,
        };
        let all = query::read_all(&shard, of).expect("readable");
        let read = query::channel_read(&shard, of, &all, ChannelNumber(1), limit);
        let read = read.expect("readable");
        let numbers = |seqs: Vec<Seq>| seqs.into_iter().map(|seq| seq.0).collect::<Vec<_>>();
        (numbers(read.hidden), numbers(read.hidden_last))
    };
    // The hidden messages span two blocks.
    let last: Vec<u64> = (1_000..1_100).collect();
    assert_eq!(read(300), (seqs, last.clone()));
    assert_eq!(read(5), ((1_095..1_100).collect(), last.clone()));
    assert_eq!(read(0), (Vec::new(), last));
}

#[test]
fn the_oldest_blocks_are_evicted_except_those_being_written() {
    let mut shard = MapView::new(Plane::Session);
    shard.bounds.hidden_blocks = 3;
    let place = |block: u64| block * HIDDEN_BLOCK_SEQS + 7;
    shard.reply(&hide(2, 1, 1, &[place(9)]));
    shard.reply(&hide(2, 1, 2, &[place(4), place(5)]));
    shard.reply(&hide(2, 2, 1, &[place(0)]));
    assert_eq!(hidden(&shard, 2, 1, 1, 300), [place(9)]);
    // Blocks of an earlier epoch are evicted first, regardless of their positions.
    shard.reply(&hide(2, 1, 2, &[place(6)]));
    assert_eq!(hidden(&shard, 2, 1, 1, 300), [0; 0]);
    assert_eq!(hidden(&shard, 2, 1, 2, 300), [place(4), place(5), place(6)]);
    // A new block is stored even if it is the oldest. The next oldest is evicted instead.
    shard.reply(&hide(2, 1, 2, &[place(1)]));
    assert_eq!(hidden(&shard, 2, 1, 2, 300), [place(1), place(5), place(6)]);
    // Hiding more in an existing block evicts nothing, and other channels have their own limit.
    shard.reply(&hide(2, 1, 2, &[place(5) + 1]));
    assert_eq!(
        hidden(&shard, 2, 1, 2, 300),
        [place(1), place(5), place(5) + 1, place(6)]
    );
    assert_eq!(hidden(&shard, 2, 2, 1, 300), [place(0)]);
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(throng_tools::cases(256)))]

    #[test]
    fn hidden_messages_behave_as_a_set_for_any_batches_and_page_sizes(
        said in prop::collection::vec(prop::collection::vec(1_u64..5_000, 1..20), 1..12),
        limit in 1_usize..40,
    ) {
        let mut shard = MapView::new(Plane::Session);
        for seqs in &said {
            prop_assert_eq!(shard.reply(&hide(2, 1, 1, seqs)), Reply::Done);
        }
        let all: BTreeSet<u64> = said.into_iter().flatten().collect();
        prop_assert_eq!(hidden(&shard, 2, 1, 1, limit), all.into_iter().collect::<Vec<_>>());
    }
}
