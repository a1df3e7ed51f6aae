//! Archived channels: the management command, and its enforcement on the message shard.

use throng_protocol::cluster::{Anchor, Direction};
use throng_protocol::code::Code;
use throng_protocol::ids::{ChannelNumber, Ts, UserNumber};
use throng_protocol::model::Change;
use throng_protocol::placement::Plane;
use throng_state::Reply;
use throng_state::query;
use throng_state::testing::MapView;

use crate::changes::{change, command, modify};
use crate::support::*;

/// Group `g` of user 1 with channel `c`, at version 2.
fn one_channel() -> MapView {
    let mut shard = MapView::new(Plane::Management);
    shard.reply(&create_group("g", 1));
    shard.reply(&create_channel("g", "c", 1));
    shard
}

fn decided(version: u64, changed: bool, sent: &[u64]) -> Reply {
    let sent: Vec<_> = sent.iter().map(|number| (MESSAGE, *number)).collect();
    fenced(version, changed, &sent)
}

fn is_archived(shard: &MapView) -> bool {
    query::channels(shard, &app(), &group("g"), None, 9).expect("readable")[0].archived
}

#[test]
fn archiving_sends_one_ordered_record_to_the_channels_shard() {
    let mut shard = one_channel();
    assert!(!is_archived(&shard));
    unchanged(&mut shard, &archive("c", false), &decided(0, false, &[]));
    assert_eq!(shard.reply(&archive("c", true)), decided(3, true, &[2]));
    assert!(is_archived(&shard));
    unchanged(&mut shard, &archive("c", true), &decided(3, false, &[]));
    let waits = query::fence_waits(&shard, &app(), &group("g"), 3).expect("readable");
    assert_eq!(waits, [outgoing(MESSAGE, 2)]);
    assert_eq!(shard.reply(&archive("c", false)), decided(4, true, &[3]));
    assert!(!is_archived(&shard));
    let records = query::outbox_pending(&shard, MESSAGE, 1, 9).expect("readable");
    let records: Vec<_> = records.into_iter().map(|pending| pending.delivery).collect();
    let number = ChannelNumber(3 << 40 | 1);
    assert_eq!(
        records,
        [
            archive_delivery(number, true, 3),
            archive_delivery(number, false, 4)
        ]
    );
    // Creating it again returns the existing channel.
    assert!(!creates(&mut shard, &create_channel("g", "c", 1)));
}

#[test]
fn archiving_is_refused_for_an_unknown_channel_or_a_full_outbox() {
    let mut none = MapView::new(Plane::Management);
    refused(&mut none, &archive("c", true), Code::GroupUnknown);
    let mut shard = one_channel();
    refused(&mut shard, &archive("d", true), Code::ChannelUnknown);
    fill_outbox(&mut shard, MESSAGE, 0);
    refused(&mut shard, &archive("c", true), Code::Unavailable);
}

/// A message shard whose channel 1 has a message of user 1 and is archived.
fn archived() -> MapView {
    let mut shard = message_shard(2);
    shard.reply(&append(&message(1, 1, "before")));
    take(&mut shard, archive_delivery(ChannelNumber(1), true, 3));
    shard
}

#[test]
fn members_cannot_write_to_an_archived_channel_until_it_is_unarchived() {
    let mut shard = archived();
    refused(&mut shard, &append(&message(1, 2, "late")), Code::ChannelArchived);
    for late in [modify("late"), Change::Recall] {
        refused(
            &mut shard,
            &command(&change(1, 3, 1, late)),
            Code::ChannelArchived,
        );
    }
    let mut elsewhere = message(1, 2, "another channel");
    elsewhere.channel = ChannelNumber(2);
    appends(&mut shard, &elsewhere);
    let mut by_app = message(1, 4, "closed");
    by_app.claims.number = UserNumber(0);
    appends(&mut shard, &by_app);
    // A duplicate of the record that opened the channel does not unarchive it.
    assert_eq!(shard.reply(&deliver(1, info(1))), Reply::Done);
    refused(&mut shard, &append(&message(1, 2, "late")), Code::ChannelArchived);
    take(&mut shard, archive_delivery(ChannelNumber(1), false, 4));
    appends(&mut shard, &message(1, 2, "late"));
}

#[test]
fn an_archived_channel_is_readable_and_acks_retries_of_stored_messages() {
    let mut shard = archived();
    assert_eq!(
        shard.reply(&append(&message(1, 1, "before"))),
        appended(1, Ts::from_millis(NOW), true)
    );
    let wanted = entries_at(
        Anchor::Seq(throng_protocol::ids::Seq(0)),
        Direction::After,
        9,
        usize::MAX,
    );
    let page = query::page(&shard, ChannelNumber(1), &wanted).expect("readable");
    assert_eq!(page.expect("it is there").entries.len(), 1);
}

#[test]
fn a_record_for_an_unopened_channel_blocks_the_outbox() {
    let mut shard = message_shard(1);
    let record = delivered(2, archive_delivery(ChannelNumber(9), true, 3));
    refused(&mut shard, &record, Code::Internal);
}
