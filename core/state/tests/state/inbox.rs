//! Users' inboxes on a session shard.

use std::ops::Range;

use proptest::collection::vec;
use proptest::prelude::{ProptestConfig, any, prop_assert_eq, proptest};
use proptest::sample::select;
use throng_protocol::cluster::ChannelPrefsChange;
use throng_protocol::cluster::inbox::InboxState::{Active, Removed, Uncapped};
use throng_protocol::cluster::inbox::{
    ChannelReferences, INBOX_TOMBSTONE_MS, InboxChannel, InboxPage, InboxRange, InboxState, JournalPosition,
    Reference, ReferenceBatch,
};
use throng_protocol::ids::{ChannelNumber, Epoch, Position, Seq, ShardId, UserNumber};
use throng_protocol::notify::NotifyLevel;
use throng_state::command::{InboxCommand, SessionCommand, UserRead};
use throng_state::erasure::Task;
use throng_state::limits::INBOX_BLOCK_ROWS;
use throng_state::testing::MapView;
use throng_state::{Command, Effect, Reply, keys, query};

use crate::notification_settings::{session_shard, set};
use crate::support::{NOW, app, channel, erase, group, user};

pub const SOURCE: ShardId = ShardId(101);
const ANN: u64 = 255;
const BOB: u64 = 256;

pub fn position(index: u64) -> JournalPosition {
    JournalPosition { index, channel: 0 }
}

pub fn chat(number: u64) -> InboxChannel {
    InboxChannel {
        group: group("g"),
        name: channel(&format!("c{number}")),
        number: ChannelNumber(number),
        shard: SOURCE,
        epoch: Epoch(1),
    }
}

pub fn refer(user: u64, channel: u64, seqs: Range<u64>, state: InboxState) -> ChannelReferences {
    let reference = Reference {
        user: UserNumber(user),
        prev: Seq(seqs.start),
        head: Seq(seqs.end),
        state,
    };
    ChannelReferences {
        app: app(),
        channel: chat(channel),
        references: vec![reference],
    }
}

pub fn batch(after: u64, channels: Vec<ChannelReferences>) -> Command {
    let batch = ReferenceBatch {
        source: SOURCE,
        expected: position(after),
        to: position(after + 1),
        channels,
    };
    Command::Session(SessionCommand::Inbox(InboxCommand::Store {
        batch,
        proposed_ms: NOW,
    }))
}

pub fn expire(proposed_ms: u64) -> Command {
    Command::Session(SessionCommand::Inbox(InboxCommand::Expire { proposed_ms }))
}

/// Applies the next batch, and returns the number of its writes.
fn store(shard: &mut MapView, channels: impl IntoIterator<Item = ChannelReferences>) -> usize {
    let after = page(shard, ANN).watermarks.get(&SOURCE).map_or(0, |at| at.index);
    let (_, effects) = shard.run(&batch(after, channels.into_iter().collect()));
    effects
        .iter()
        .filter(|effect| !matches!(effect, Effect::Inbox(_)))
        .count()
}

fn page(shard: &MapView, user: u64) -> InboxPage {
    let all = InboxRange {
        after: 0,
        before: u64::MAX,
        newest_first: false,
        limit: u32::MAX,
    };
    query::inbox_page(shard, UserNumber(user), all).expect("readable")
}

/// The version and channel of each row.
fn order(page: &InboxPage) -> Vec<(u64, u64)> {
    page.rows
        .iter()
        .map(|row| (row.version, row.channel.number.0))
        .collect()
}

/// The versions before and after each published change of a command.
fn published(shard: &mut MapView, command: &Command) -> Vec<(u64, u64)> {
    let users = shard.run(command).1.into_iter().flat_map(|effect| match effect {
        Effect::Inbox(update) => update.users,
        _ => Vec::new(),
    });
    users.map(|user| (user.after, user.version)).collect()
}

#[test]
fn a_batch_is_applied_only_at_its_watermark() {
    let mut shard = session_shard();
    let after = |index| {
        batch(
            index,
            vec![refer(ANN, 1, 0..1, Active), refer(ANN, 2, 0..1, Active)],
        )
    };
    assert_eq!(shard.run(&after(1)).1, []);
    assert_eq!(published(&mut shard, &after(0)), [(0, 2)]);
    assert_eq!(shard.run(&after(0)).1, []);
    assert_eq!(published(&mut shard, &after(1)), [(2, 4)]);
    assert_eq!(page(&shard, ANN).watermarks[&SOURCE], position(2));
}

#[test]
fn a_reference_writes_one_record_for_a_recent_channel_and_at_most_three() {
    let (mut shard, last) = (session_shard(), 2 * INBOX_BLOCK_ROWS as u64);
    let mut beside_watermark = |channel| store(&mut shard, [refer(ANN, channel, 0..1, Active)]) - 1;
    assert!((1..=last).all(|channel| beside_watermark(channel) == 2));
    assert_eq!(
        [last - 1, last, 1, 2, 3, 4, 1, 2].map(&mut beside_watermark),
        [1, 1, 2, 2, 2, 3, 1, 1]
    );
    let rotation: usize = (0..400).map(|turn| beside_watermark(1 + turn % 50)).sum();
    assert!(rotation <= 900, "{rotation} writes are over 2.25 per reference");
    assert!(
        shard.records.len() < 65,
        "50 pointers, and no block of only stale rows"
    );
}

#[test]
fn the_floor_restarts_after_an_end_and_an_ended_row_stays_until_its_purge() {
    let mut shard = session_shard();
    for (seqs, state, floor) in [
        (3..4, Active, 3),
        (4..5, Uncapped, 3),
        (7..7, Active, 7),
        (7..8, Removed, 7),
        (12..13, Active, 12),
    ] {
        store(&mut shard, [refer(ANN, 1, seqs.clone(), state)]);
        let row = page(&shard, ANN).rows.pop().unwrap();
        assert_eq!((row.floor.0, row.head.0, row.state), (floor, seqs.end, state));
    }
    assert_eq!(order(&page(&shard, ANN)), [(2, 1), (4, 1), (5, 1)]);
    shard.reply(&expire(u64::MAX));
    assert_eq!(published(&mut shard, &own_changes(ANN, 1)[0]), [(5, 6)]);
    assert_eq!(order(&page(&shard, ANN)), [(6, 1)]);
}

#[test]
fn joining_and_leaving_without_entries_keeps_one_row() {
    let mut shard = session_shard();
    for state in [Active, Removed].repeat(20) {
        store(&mut shard, [refer(ANN, 1, 3..3, state)]);
    }
    assert_eq!(order(&page(&shard, ANN)), [(40, 1)]);
}

/// Each kind of change that a user makes to a row.
fn own_changes(number: u64, channel: u64) -> [Command; 5] {
    let (inbox, channel) = (|| Some((UserNumber(number), group("g"))), ChannelNumber(channel));
    let (epoch, seq) = (Epoch(1), Seq(1));
    let read = UserRead {
        app: app(),
        user: user(number),
        channel,
        position: Position { epoch, seq },
        generation: 0,
        back: false,
        inbox: inbox(),
        head: Seq(0),
    };
    [
        Command::Session(SessionCommand::Hide {
            app: app(),
            user: user(number),
            channel,
            epoch,
            seqs: vec![seq],
            inbox: inbox(),
        }),
        Command::Session(SessionCommand::Read {
            reads: vec![read.clone(), read],
        }),
        Command::Session(SessionCommand::Keep {
            app: app(),
            user: user(number),
            channel,
            change: ChannelPrefsChange::Pin(true),
            inbox: inbox(),
        }),
        set(number, ("g", 1), Some(channel.0), Some(NotifyLevel::None)),
        set(number, ("g", 1), None, Some(NotifyLevel::None)),
    ]
}

#[test]
fn own_changes_bump_only_an_existing_active_row() {
    let mut shard = session_shard();
    store(
        &mut shard,
        [(1, Uncapped), (2, Active), (3, Active)].map(|(channel, state)| refer(ANN, channel, 0..1, state)),
    );
    for (change, version) in own_changes(ANN, 2).iter().zip(3..) {
        assert_eq!(published(&mut shard, change), [(version, version + 1)]);
    }
    let repeats = own_changes(ANN, 2).into_iter().skip(1);
    for change in repeats.chain(
        [(ANN, 1), (ANN, 4), (BOB, 2)]
            .into_iter()
            .flat_map(|(user, channel)| own_changes(user, channel)),
    ) {
        assert_eq!(published(&mut shard, &change), [], "{change:?}");
    }
    assert_eq!(order(&page(&shard, ANN)), [(1, 1), (3, 3), (8, 2)]);
    assert_eq!(page(&shard, BOB).version, 0);
}

#[test]
fn tombstones_are_purged_when_due_and_the_version_never_falls() {
    let (mut shard, due_ms) = (session_shard(), NOW + INBOX_TOMBSTONE_MS);
    store(&mut shard, [refer(ANN, 1, 0..0, Removed)]);
    store(
        &mut shard,
        [refer(ANN, 1, 0..0, Active), refer(ANN, 2, 0..0, Removed)],
    );
    assert_eq!(query::inbox_expiry_ms(&shard).unwrap(), Some(due_ms));
    assert_eq!(
        shard.run(&expire(due_ms - 1)),
        (Reply::Purged { more: false }, Vec::new())
    );
    shard.reply(&expire(due_ms));
    let left = page(&shard, ANN);
    assert_eq!((order(&left), left.version, left.purged), (vec![(2, 1)], 3, 3));
    assert!(!shard.records.contains_key(&keys::inbox_pointer(
        UserNumber(ANN),
        &group("g"),
        ChannelNumber(2)
    )));
    assert_eq!(query::inbox_expiry_ms(&shard).unwrap(), None);
}

#[test]
fn erasure_removes_an_inbox_and_late_references_do_not_restore_it() {
    let (mut shard, purge) = (session_shard(), expire(u64::MAX));
    store(&mut shard, [refer(BOB, 1, 0..1, Active)]);
    let others: Vec<_> = shard.records.keys().cloned().collect();
    store(
        &mut shard,
        (1..=300).map(|channel| refer(ANN, channel, 0..1, Active)),
    );
    store(&mut shard, [refer(ANN, 1, 1..1, Removed)]);
    shard.reply(&purge);
    store(&mut shard, [refer(ANN, 2, 1..1, Removed)]);
    let release = erase(Task::Release, ANN);
    let mut is_done = false;
    while !is_done {
        is_done = shard.reply(&release) == Reply::Erased { next: None };
        assert_eq!(
            store(&mut shard, [refer(ANN, 299, 1..1, Removed)]),
            1,
            "only the watermark"
        );
        shard.reply(&purge);
    }
    shard.records.remove(&keys::erased(UserNumber(ANN)));
    assert!(shard.records.keys().eq(&others));
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(throng_tools::cases(64)))]

    #[test]
    fn every_range_matches_a_move_to_front_list(
        steps in vec((vec((1..60u64, select(vec![Active, Active, Uncapped, Removed])), 1..12), 0..5u8, (0..150u64, 0..300u64, any::<bool>(), 1..30u32)), 1..40),
    ) {
        let (mut shard, mut model, mut version) = (session_shard(), Vec::<(u64, u64, InboxState)>::new(), 0);
        for (references, dice, (after, before, newest_first, limit)) in steps {
            store(&mut shard, references.iter().map(|(channel, state)| refer(ANN, *channel, 0..channel % 2, *state)));
            for (channel, state) in references {
                version += 1;
                model.retain(|row| row.1 != channel || row.2 == Uncapped || (row.2 == Removed && channel % 2 == 1));
                model.push((version, channel, state));
            }
            while dice == 0 && shard.reply(&expire(u64::MAX)) == (Reply::Purged { more: true }) {
                model.retain(|row| row.2 == Active);
            }
            let mut rows: Vec<_> = model.iter().map(|row| (row.0, row.1)).collect();
            prop_assert_eq!(&order(&page(&shard, ANN)), &rows);
            rows.retain(|row| after < row.0 && row.0 < before);
            if newest_first {
                rows.reverse();
            }
            let more = rows.len() > limit as usize;
            rows.truncate(limit as usize);
            let found = query::inbox_page(&shard, UserNumber(ANN), InboxRange { after, before, newest_first, limit }).unwrap();
            prop_assert_eq!((order(&found), found.more, found.version), (rows, more, version));
        }
    }
}
