//! Batches of messages: one command has the effects and the replies of its messages in sequence.

#![expect(clippy::unwrap_used, reason = "helpers of tests fail like tests")]

use proptest::prelude::Rng as _;
use proptest::test_runner::{RngAlgorithm, TestRng};
use throng_protocol::cluster::events::{EventFilter, EventPosition, EventStart};
use throng_protocol::code::Code;
use throng_protocol::ids::ChannelNumber;
use throng_protocol::model::{FenceKind, MessageOptions, StoredOptions};
use throng_state::command::{AppendBatch, AppendMessage, HashedMessage};
use throng_state::limits::CLOCK_STEP_MS_MAX;
use throng_state::testing::MapView;
use throng_state::{Effect, Reply, apply_shared, keys};

use crate::support::*;

const LEVEL: ClusterVersion = ClusterVersion::NEWEST;

fn apply_batch(shard: &mut MapView, messages: &[AppendMessage], records_events: bool) -> Vec<Reply> {
    let hashed = |message: &AppendMessage| HashedMessage::new(message.clone(), LEVEL, records_events);
    let messages: Vec<_> = messages.iter().map(hashed).collect();
    let command = AppendBatch::encode(&Vec::from_iter(&messages));
    assert_eq!(AppendBatch::count(&command), messages.len());
    let shared = apply_shared(&shard.bounds, shard.plane, shard, shard.index + 1, &command);
    let effects = shard.apply(&command).unwrap();
    assert_eq!(shared.unwrap(), effects);
    let Some(Effect::Reply(replies)) = effects.last() else {
        panic!("{effects:?}")
    };
    Reply::decode_all(replies).unwrap()
}

fn below(random: &mut TestRng, end: u64) -> u64 {
    random.next_u64() % end
}

/// Few keys, so that there are retries and conflicts. User 3 is kicked, and channel 9 does not exist.
fn random_message(random: &mut TestRng, now_ms: u64) -> AppendMessage {
    let body = if below(random, 4) == 0 { "other" } else { "one" };
    let mut message = at(now_ms, message(1 + below(random, 3), below(random, 60), body));
    message.channel = ChannelNumber(1 + below(random, 9));
    if below(random, 8) == 0 {
        let mut options = StoredOptions::from(MessageOptions {
            uncounted: below(random, 2) == 0,
            ..MessageOptions::default()
        });
        options.silent = below(random, 2) == 0;
        message.qualities = options.boxed();
    }
    if below(random, 8) == 0 {
        message.expansion = vec![("key".to_owned(), "value".to_owned())];
    }
    message
}

#[test]
fn a_batch_equals_its_messages_in_sequence() {
    let mut kinds = std::collections::BTreeSet::new();
    for seed in 0..8 {
        let random = &mut TestRng::from_seed(RngAlgorithm::ChaCha, &[seed; 32]);
        let mut batched = message_shard_at(8, LEVEL.number());
        take(&mut batched, fence(2, 3, FenceKind::Kick));
        let (mut single, mut now_ms) = (batched.clone(), NOW);
        // Long enough for idempotency keys to expire.
        for _ in 0..120 {
            let count = 1 + below(random, 12);
            let next = |_| {
                now_ms += if below(random, 8) == 0 {
                    CLOCK_STEP_MS_MAX
                } else {
                    1
                };
                random_message(random, now_ms)
            };
            let messages: Vec<_> = (0..count).map(next).collect();
            let index = batched.index;
            let at_same_index = |message| {
                single.index = index;
                single.reply(&append(message))
            };
            let expected: Vec<Reply> = messages.iter().map(at_same_index).collect();
            assert_eq!(
                apply_batch(&mut batched, &messages, false),
                expected,
                "seed {seed}"
            );
            assert!(batched == single, "seed {seed}, index {index}");
            kinds.extend(expected.iter().map(|reply| match reply {
                Reply::Appended { repeat, .. } => format!("repeat {repeat}"),
                Reply::Refused { code, .. } => format!("{code:?}"),
                other => format!("{other:?}"),
            }));
        }
    }
    let expected = [
        "ChannelUnknown",
        "GrantStale",
        "IdempotencyConflict",
        "repeat false",
        "repeat true",
    ];
    assert!(kinds.iter().eq(expected), "{kinds:?}");
}

#[test]
fn each_new_message_of_a_batch_has_one_event() {
    let mut batched = message_shard_at(1, LEVEL.number());
    let mut single = batched.clone();
    let messages =
        [(1, "a"), (2, "b"), (1, "a"), (2, "conflict"), (3, "c")].map(|(id, body)| message(1, id, body));
    apply_batch(&mut batched, &messages, true);
    for message in &messages {
        single.reply(&recorded(&append(message)));
    }
    let subjects = |shard| {
        let start = EventStart::At(EventPosition { index: 0, offset: 0 });
        let events = crate::events::all(shard, start, &EventFilter::default(), 2);
        Vec::from_iter(events.into_iter().map(|event| (event.kind, event.subject)))
    };
    assert_eq!(subjects(&batched).len(), 3);
    assert_eq!(subjects(&batched), subjects(&single));
}

#[test]
fn a_message_whose_records_are_keyed_by_the_log_index_must_be_alone() {
    let mut shard = message_shard_at(1, LEVEL.number());
    let mut mention = message(1, 1, "all");
    let options = MessageOptions {
        mentions: mentions_of(false, &[], &[2]),
        ..MessageOptions::default()
    };
    mention.qualities = kept(options).boxed();
    let replies = apply_batch(&mut shard, &[mention.clone(), message(1, 2, "plain")], false);
    assert!(
        matches!(
            replies[0],
            Reply::Refused {
                code: Code::Internal,
                ..
            }
        ),
        "{replies:?}"
    );
    assert_eq!(replies[1], appended(1, stamp(1), false));
    assert_eq!(
        apply_batch(&mut shard, &[mention], false),
        [appended(2, stamp(2), false)]
    );
    assert!(
        shard
            .records
            .contains_key(&keys::mention(&app(), &group("g"), shard.index))
    );
}
