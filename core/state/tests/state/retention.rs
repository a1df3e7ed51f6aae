//! Retention: the management command, the records that retention passes (sweeps) remove, and those that outlive an entry.

use throng_protocol::cluster::{Anchor, Direction, Page};
use throng_protocol::code::Code;
use throng_protocol::ids::{ChannelNumber, Epoch, Seq, ShardId, Ts, UserNumber};
use throng_protocol::limits::{EXPANSION_KEYS_MAX, IDEMPOTENCY_WINDOW_MS};
use throng_protocol::model::{Change, Hole, Quote, Retention, StoredOptions, StoredQuote};
use throng_protocol::placement::Plane;
use throng_state::command::MessageCommand;
use throng_state::limits::{IDEMPOTENCY_TTL_V1_MS, RETENTION_ENTRIES_MAX};
use throng_state::query::{self, ChangesQuery};
use throng_state::record::{ExtensionRecord, QuotedByRecord};
use throng_state::testing::MapView;
use throng_state::{Command, Effect, Reply, keys};

use crate::changes::{change, command, expand, modify};
use crate::mentions::{mentioning, stored_mentions, to_all};
use crate::support::*;

const C: ChannelNumber = ChannelNumber(1);
const HOUR_MS: u64 = 3_600_000;

fn keep(max_age_ms: Option<u64>, max_entries: Option<u64>) -> Retention {
    Retention {
        max_age_ms,
        max_entries,
        max_bytes: None,
    }
}

/// Channel 1 with `count` messages a millisecond apart, and a policy that keeps the last `kept`.
fn shard(count: u64, kept: u64) -> MapView {
    let mut shard = message_shard(1);
    for id in 1..=count {
        shard.reply(&append(&at(NOW + id, message(1, id, "text"))));
    }
    take(&mut shard, retention_delivery(C, keep(None, Some(kept)), 9));
    shard
}

fn page(shard: &MapView, anchor: u64, direction: Direction) -> Page {
    let wanted = entries_at(Anchor::Seq(Seq(anchor)), direction, 300, usize::MAX);
    query::page(shard, C, &wanted).present()
}

fn seqs(page: &Page) -> Vec<u64> {
    page.entries.iter().map(|entry| entry.seq.0).collect()
}

/// The number of records in the table with this key tag.
fn count(shard: &MapView, tag: u8) -> usize {
    shard
        .records
        .keys()
        .filter(|key| key.first() == Some(&tag))
        .count()
}

#[test]
fn a_retention_change_sends_one_record_to_the_channels_shard() {
    let mut shard = MapView::new(Plane::Management);
    let month = keep(Some(30 * 24 * HOUR_MS), None);
    refused(&mut shard, &set_retention("c", month), Code::GroupUnknown);
    shard.reply(&create_group("g", 1));
    refused(&mut shard, &set_retention("c", month), Code::ChannelUnknown);
    shard.reply(&create_channel("g", "c", 1));
    refused(
        &mut shard,
        &set_retention("c", keep(Some(59_999), None)),
        Code::InvalidField,
    );
    refused(
        &mut shard,
        &set_retention("c", keep(None, Some(0))),
        Code::InvalidField,
    );
    let listed = |shard: &MapView| {
        let channels = query::channels(shard, &app(), &group("g"), None, 9).expect("readable");
        channels[0].retention
    };
    assert_eq!(listed(&shard), Retention::FOREVER);
    assert_eq!(
        shard.reply(&set_retention("c", month)),
        fenced(3, true, &[(MESSAGE, 2)])
    );
    assert_eq!(listed(&shard), month);
    unchanged(&mut shard, &set_retention("c", month), &fenced(3, false, &[]));
    let waits = query::fence_waits(&shard, &app(), &group("g"), 3).expect("readable");
    assert_eq!(
        waits,
        [outgoing(MESSAGE, 2)],
        "a repeat waits for the same record"
    );
    let pending = query::outbox_pending(&shard, MESSAGE, 1, 9).expect("readable");
    assert_eq!(
        pending[0].delivery,
        retention_delivery(ChannelNumber(3 << 40 | 1), month, 3)
    );
    fill_outbox(&mut shard, MESSAGE, 0);
    refused(
        &mut shard,
        &set_retention("c", Retention::FOREVER),
        Code::Unavailable,
    );
}

#[test]
fn a_record_for_an_unopened_channel_blocks_the_outbox() {
    let mut shard = message_shard(1);
    let record = delivered(2, retention_delivery(ChannelNumber(9), keep(None, Some(1)), 3));
    refused(&mut shard, &record, Code::Internal);
}

#[test]
fn a_shard_whose_channels_keep_everything_has_nothing_to_sweep() {
    let mut shard = message_shard(3);
    shard.reply(&append(&message(1, 1, "text")));
    let far = u64::MAX;
    assert_eq!(
        query::retention_due(&shard, ChannelNumber(0), far, 9).expect("readable"),
        (vec![], None)
    );
    // A sweep that is not due has no effect either.
    let sweep = MessageCommand::Sweep {
        channels: vec![C, ChannelNumber(77)],
        proposed_ms: far,
    };
    unchanged(&mut shard, &Command::Message(sweep), &Reply::Done);
}

#[test]
fn pages_begin_at_the_oldest_retained_entry_and_report_it() {
    let mut shard = shard(9, 4);
    assert_eq!(run_sweeps(&mut shard, NOW).len(), 1);
    for (anchor, direction, prev, found) in [
        (0, Direction::After, 5, &[6, 7, 8, 9][..]),
        (7, Direction::After, 7, &[8, 9]),
        (9, Direction::After, 9, &[]),
        (8, Direction::Before, 5, &[6, 7]),
        (3, Direction::Before, 2, &[]),
    ] {
        let page = page(&shard, anchor, direction);
        assert_eq!(
            (page.prev.0, seqs(&page)),
            (prev, found.to_vec()),
            "{anchor} {direction:?}"
        );
        assert_eq!((page.oldest, page.head), (Seq(6), Seq(9)));
    }
    let by_ts = entries_at(
        Anchor::Ts(Ts::from_millis(NOW + 2)),
        Direction::After,
        9,
        usize::MAX,
    );
    let page = query::page(&shard, C, &by_ts).present();
    assert_eq!((page.prev, page.entries.len()), (Seq(5), 4));
}

#[test]
fn a_log_emptied_by_retention_continues_at_its_next_seq() {
    let mut shard = shard(3, 9);
    take(&mut shard, retention_delivery(C, keep(Some(HOUR_MS), None), 10));
    assert_eq!(run_sweeps(&mut shard, NOW + HOUR_MS).len(), 0);
    assert_eq!(run_sweeps(&mut shard, NOW + HOUR_MS + 9).len(), 1);
    let empty = page(&shard, 0, Direction::After);
    assert_eq!(
        (empty.prev, empty.oldest, empty.head, empty.entries.len()),
        (Seq(3), Seq(4), Seq(3), 0)
    );
    let table = query::fence_table(&shard, C, Seq(1)).present();
    assert_eq!(table.oldest, Seq(4));
    let reply = shard.reply(&append(&at(NOW + 2 * HOUR_MS, message(1, 4, "next"))));
    assert_eq!(reply, appended(4, Ts::from_millis(NOW + 2 * HOUR_MS), false));
    assert_eq!(seqs(&page(&shard, 0, Direction::After)), [4]);
}

#[test]
fn a_retry_is_recognised_for_the_whole_window_however_short_the_retention() {
    let mut shard = shard(3, 0);
    shard.reply(&command(&change(1, 7, 3, modify("better"))));
    run_sweeps(&mut shard, NOW + 60_000);
    let entry_tag = keys::entry(C, Seq(1))[0];
    assert_eq!(count(&shard, entry_tag), 4, "tombstones");
    assert!(!has_text(&shard, "text"));
    let mut retry = at(NOW + 1, message(1, 1, "text"));
    retry.proposed_ms = NOW + IDEMPOTENCY_WINDOW_MS;
    assert_eq!(
        shard.reply(&append(&retry)),
        appended(1, Ts::from_millis(NOW + 1), true)
    );
    let repeated = shard.reply(&command(&change(1, 7, 3, modify("better"))));
    assert!(
        matches!(
            repeated,
            Reply::Changed {
                seq: Seq(4),
                repeat: true,
                ..
            }
        ),
        "{repeated:?}"
    );
    // After the idempotency window, the tombstones and keys are removed, and the retry is too old.
    let late = NOW + IDEMPOTENCY_TTL_V1_MS + 10;
    assert!(!run_sweeps(&mut shard, late).is_empty());
    for table in [
        entry_tag,
        keys::idempotency(C, UserNumber(1), message(1, 1, "").client_message_id)[0],
    ] {
        assert_eq!(count(&shard, table), 0);
    }
    retry.proposed_ms = late;
    refused(&mut shard, &append(&retry), Code::RetryTooOld);
    // A leader whose clock is behind that of the sweep refuses it too.
    retry.proposed_ms = NOW + 2;
    refused(&mut shard, &append(&retry), Code::RetryTooOld);
}

#[test]
fn a_removed_message_refuses_changes_and_its_earlier_changes_become_holes() {
    let mut shard = shard(3, 9);
    shard.reply(&command(&change(1, 10, 1, modify("better"))));
    shard.reply(&command(&change(2, 11, 1, expand(&[("likes", "1")], &["none"]))));
    shard.reply(&command(&change(1, 12, 1, Change::Recall)));
    take(&mut shard, retention_delivery(C, keep(None, Some(4)), 10));
    run_sweeps(&mut shard, NOW);
    let page = page(&shard, 0, Direction::After);
    assert_eq!(seqs(&page), [3, 4, 5, 6]);
    for entry in &page.entries[1..] {
        assert_eq!((entry.target, entry.hole), (Seq(1), Hole::Retention));
        assert!(entry.body.is_empty() && entry.expansion.is_empty() && entry.removed.is_empty());
    }
    for target in [1, 2] {
        refused(
            &mut shard,
            &command(&change(1, 20, target, modify("late"))),
            Code::TargetUnknown,
        );
    }
    assert_eq!(
        query::extensions(&shard, C, at_seq(2), "", None).expect("readable"),
        None
    );
    let wanted = ChangesQuery {
        from: at_seq(1),
        to: Seq(6),
        since: Seq(0),
        reader: None,
    };
    let changes = query::changes(&shard, C, &wanted).present();
    assert_eq!((changes.entries.len(), changes.oldest), (0, Seq(3)));
    let places = [Seq(2), Seq(3)];
    let messages = query::messages(&shard, C, Epoch(1), &places, None).present();
    assert_eq!((seqs(&messages), messages.oldest), (vec![3], Seq(3)));
}

#[test]
fn the_side_records_of_a_message_are_removed_with_it_in_bounded_steps() {
    let mut shard = message_shard(1);
    let full: Vec<(String, String)> = (0..20).map(|key| (format!("k{key}"), "v".to_owned())).collect();
    for id in 1..=8 {
        let mut sent = message(1, id, "text");
        sent.expansion.clone_from(&full);
        shard.reply(&append(&sent));
        // Simulate many extension keys and many quoting channels.
        for key in 20..EXPANSION_KEYS_MAX {
            let record = ExtensionRecord {
                value: "v".to_owned(),
                origin: None,
            };
            let key = keys::extension(C, Seq(id), &format!("k{key}"));
            overwrite(&mut shard, key, &record);
        }
        for by in 0..100 {
            let record = QuotedByRecord { shard: ShardId(102) };
            overwrite(
                &mut shard,
                keys::quoted_by_channel(C, Seq(id), ChannelNumber(50 + by)),
                &record,
            );
        }
    }
    take(&mut shard, retention_delivery(C, keep(None, Some(1)), 9));
    let sweeps = run_sweeps(&mut shard, NOW);
    assert!((3..=7).contains(&sweeps.len()), "{}", sweeps.len());
    for (table, left) in side_tables().into_iter().zip([1, EXPANSION_KEYS_MAX, 100]) {
        assert_eq!(count(&shard, table), left, "{table:x}");
    }
}

fn side_tables() -> [u8; 3] {
    let quoted = keys::quoted_by_channel(C, Seq(1), C);
    [
        keys::change_state(C, Seq(1))[0],
        keys::extension(C, Seq(1), "k")[0],
        quoted[0],
    ]
}

#[test]
fn a_backlog_does_not_starve_later_channels_from_cluster_version_4_on() {
    let later = ChannelNumber(2);
    for (level, still_due) in [(3, vec![C, later]), (4, vec![C])] {
        let mut shard = message_shard_at(2, level);
        for (number, sent) in [(C, u64::from(RETENTION_ENTRIES_MAX) + 10), (later, 10)] {
            for id in 1..=sent {
                let mut next = message(1, id, "text");
                next.channel = number;
                appends(&mut shard, &next);
            }
            take(&mut shard, retention_delivery(number, keep(None, Some(5)), 9));
        }
        let second = Command::Message(MessageCommand::Sweep {
            channels: still_due,
            proposed_ms: NOW,
        });
        assert_eq!(run_sweeps(&mut shard, NOW)[1], second);
    }
}

#[test]
fn a_large_backlog_is_removed_in_bounded_steps_and_its_tombstones_later() {
    let many = u64::from(RETENTION_ENTRIES_MAX) * 2 + 10;
    let mut shard = shard(many, 5);
    let sweeps = run_sweeps(&mut shard, NOW);
    assert_eq!(sweeps.len(), 3);
    assert_eq!(seqs(&page(&shard, 0, Direction::After)).len(), 5);
    // Even with retention off, a later sweep removes the expired tombstones and the record that schedules the channel's sweeps.
    take(&mut shard, retention_delivery(C, Retention::FOREVER, 10));
    assert_eq!(run_sweeps(&mut shard, NOW).len(), 0);
    assert!(!run_sweeps(&mut shard, NOW + IDEMPOTENCY_TTL_V1_MS + HOUR_MS).is_empty());
    assert_eq!(count(&shard, keys::retained(C)[0]), 0);
    assert_eq!(count(&shard, keys::entry(C, Seq(1))[0]), 5);
}

#[test]
fn a_sweep_wakes_the_feeds_and_is_idempotent() {
    let mut shard = shard(5, 2);
    let sweep = run_sweeps(&mut shard.clone(), NOW).remove(0);
    let (_, effects) = shard.run(&sweep);
    assert!(effects.contains(&Effect::Advanced {
        channel: C,
        head: Seq(5)
    }));
    unchanged(&mut shard, &sweep, &Reply::Done);
}

#[test]
fn a_clock_that_was_briefly_ahead_expires_no_entry() {
    let mut shard = shard(3, 9);
    shard.reply(&append(&at(
        NOW + 9_000 * HOUR_MS,
        message(1, 9, "of a year to come"),
    )));
    take(&mut shard, retention_delivery(C, keep(Some(HOUR_MS), None), 10));
    assert_eq!(run_sweeps(&mut shard, NOW + 10).len(), 0);
    assert_eq!(seqs(&page(&shard, 0, Direction::After)), [1, 2, 3, 4]);
}

#[test]
fn removing_the_last_quote_of_a_message_removes_its_quotes_record() {
    let mut shard = message_shard(2);
    let said = Quote {
        channel: Some(channel("c2")),
        position: at_seq(1),
        number: ChannelNumber(2),
        ..Quote::default()
    };
    let quote = StoredQuote { said, shard: MESSAGE };
    for id in 1..=3 {
        let mut quoting = message(1, id, "look");
        let qualities = (id < 3).then(|| StoredOptions::quoting(quote.clone()));
        quoting.qualities = Some(Box::new(qualities.unwrap_or_default()));
        appends(&mut shard, &quoting);
    }
    let key = keys::quotes(C, ChannelNumber(2), quote.said.position);
    for (kept, noted) in [(2, true), (1, false)] {
        take(&mut shard, retention_delivery(C, keep(None, Some(kept)), 9));
        run_sweeps(&mut shard, NOW);
        assert_eq!(shard.records.contains_key(&key), noted, "{kept} are kept");
    }
}

#[test]
fn retention_removes_the_mentions_of_everyone_with_their_messages() {
    let mut shard = message_shard(1);
    for id in 1..=3 {
        shard.reply(&append(&mentioning(1, id, to_all())));
    }
    take(&mut shard, retention_delivery(C, keep(None, Some(1)), 9));
    let mentioned = |shard: &MapView| stored_mentions(shard, 2);
    assert_eq!(mentioned(&shard), [3, 2, 1]);
    run_sweeps(&mut shard, NOW + 9);
    assert_eq!(mentioned(&shard), [3]);
}

#[test]
fn recalls_and_edits_free_room_under_the_byte_limit() {
    for (recalled, kept) in [(false, 3), (true, 1)] {
        let mut shard = message_shard(1);
        for id in 1..=4 {
            shard.reply(&append(&message(1, id, "ten bytes.")));
        }
        if recalled {
            shard.reply(&command(&change(1, 9, 2, Change::Recall)));
            shard.reply(&command(&change(1, 10, 3, modify("ten bytes, and ten more"))));
            shard.reply(&command(&change(1, 11, 3, modify(""))));
        }
        let bytes = Retention {
            max_bytes: Some(20),
            ..Retention::FOREVER
        };
        take(&mut shard, retention_delivery(C, bytes, 9));
        run_sweeps(&mut shard, NOW);
        assert_eq!(page(&shard, 0, Direction::After).oldest, Seq(kept), "{recalled}");
    }
}
