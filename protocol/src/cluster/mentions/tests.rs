use std::collections::BTreeSet;

use proptest::prelude::*;

use super::*;
use crate::model::MentionFlags;
use crate::model::ids::{ChannelId, ChannelNumber, Epoch, Position, Seq, Ts, UserId, UserNumber};

const SHARDS: [ShardId; 3] = [ShardId(101), ShardId(102), ShardId(201)];

/// The maximum number of records that a shard scans per response.
const LOOKED_MAX: usize = 4;

/// The shards' records by log index, each with the number of its mention if it mentions the reader.
#[derive(Debug, Default)]
struct Shards {
    records: BTreeMap<ShardId, BTreeMap<u64, Option<u64>>>,
    made: u64,
}

impl Shards {
    fn add(&mut self, shard: ShardId, place_step: u64, mentions: bool) {
        let records = self.records.entry(shard).or_default();
        let last = records.last_key_value().map_or(0, |(place, _)| *place);
        self.made += 1;
        records.insert(last + place_step, mentions.then_some(self.made));
    }

    fn all(&self) -> BTreeSet<u64> {
        let records = self.records.values().flat_map(BTreeMap::values);
        records.copied().flatten().collect()
    }

    fn answer(&self, ask: &ShardMentionsQuery, limit: u32) -> MentionsPage {
        let none = BTreeMap::new();
        let records = self.records.get(&ask.shard).unwrap_or(&none);
        let within: Vec<_> = records
            .iter()
            .rev()
            .filter(|(place, _)| **place > ask.after && **place < ask.before)
            .collect();
        let mut page = MentionsPage {
            mentions: Vec::new(),
            newest: within.first().map_or(ask.after, |(place, _)| **place),
            looked: ask.before,
            more: false,
        };
        for (looked, (place, made)) in within.into_iter().enumerate() {
            if looked == LOOKED_MAX || page.mentions.len() == limit as usize {
                page.more = true;
                break;
            }
            page.looked = *place;
            page.mentions.extend(made.map(|made| (*place, mention(made))));
        }
        page
    }

    /// Reads a page while the shards in `away` do not respond.
    fn read(&self, text: &str, newer: bool, away: &[ShardId], limit: u32) -> MergedPage {
        let cursor = Cursor::parse(text, &SHARDS, newer).expect("a cursor");
        let answer = |ask: ShardMentionsQuery| {
            let answers = !away.contains(&ask.shard);
            (ask.shard, answers.then(|| self.answer(&ask, limit)))
        };
        let answers = cursor.queries().into_iter().map(answer).collect();
        cursor.merge(answers, limit)
    }
}

/// The mention with this number. Timestamps are slightly out of order, to simulate clock skew.
fn mention(made: u64) -> Mention {
    Mention {
        channel: ChannelId::new("c").expect("valid"),
        number: ChannelNumber(1),
        position: Position {
            epoch: Epoch(1),
            seq: Seq(made),
        },
        ts: Ts(made ^ 3),
        sender: UserId::new("u").expect("valid"),
        sender_number: UserNumber(1),
        how: MentionFlags {
            all: true,
            ..MentionFlags::default()
        },
    }
}

fn seqs(digest: &MergedPage) -> Vec<u64> {
    digest.mentions.iter().map(|m| m.position.seq.0).collect()
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(throng_tools::cases(256)))]

    /// The property must hold for any records and any outages of shards.
    #[test]
    fn every_mention_is_returned_exactly_once(
        steps in proptest::collection::vec((0_usize..3, 1_u64..4, any::<bool>(), 0_usize..4, 1_u32..6), 1..80),
    ) {
        let (mut shards, mut text, mut seen) = (Shards::default(), String::new(), BTreeSet::new());
        for (shard, step, mentions, away, limit) in steps {
            shards.add(SHARDS[shard], step, mentions);
            shards.add(SHARDS[(shard + 1) % 3], 1, !mentions);
            // Read a page after some of the steps.
            if step % 2 == 0 {
                let digest = shards.read(&text, false, &SHARDS[away.min(3)..], limit);
                prop_assert!(digest.mentions.len() <= limit as usize);
                for made in seqs(&digest) {
                    prop_assert!(seen.insert(made), "{} was returned twice", made);
                }
                text = digest.next;
            }
        }
        let mut quiet = 0;
        // Drain the remaining pages, and then once more for the mentions added since.
        while quiet < 2 {
            let digest = shards.read(&text, false, &[], 5);
            for made in seqs(&digest) {
                prop_assert!(seen.insert(made), "{} was returned twice", made);
            }
            quiet += usize::from(!digest.more);
            text = digest.next;
        }
        prop_assert_eq!(seen, shards.all());
    }

    #[test]
    fn no_text_makes_reading_a_cursor_panic(text in "\\PC{0,40}", hex in "(01)?[0-9a-f]{0,60}") {
        for text in [text, hex] {
            if let Ok(cursor) = Cursor::parse(&text, &SHARDS, false) {
                let digest = cursor.merge(Vec::new(), 1);
                prop_assert!(Cursor::parse(&digest.next, &SHARDS, false).is_ok());
            }
        }
    }
}

#[test]
fn newer_returns_new_mentions_and_skips_the_remaining_old_ones() {
    let mut shards = Shards::default();
    for _ in 0..6 {
        shards.add(SHARDS[0], 1, true);
    }
    let first = shards.read("", false, &[], 2);
    assert_eq!(first.mentions.len(), 2);
    assert!(first.more);
    let nothing = shards.read(&first.next, true, &[], 2);
    assert_eq!((seqs(&nothing), nothing.more), (Vec::new(), false));
    shards.add(SHARDS[2], 1, true);
    assert_eq!(seqs(&shards.read(&nothing.next, true, &[], 2)), [7]);
    assert_eq!(seqs(&shards.read(&first.next, true, &[], 2)), [7]);
    // Without `newer`, the cursor continues with the older mentions.
    assert_eq!(shards.read(&first.next, false, &[], 4).mentions.len(), 4);
}

#[test]
fn the_mentions_of_an_unavailable_shard_are_returned_when_it_recovers() {
    let mut shards = Shards::default();
    shards.add(SHARDS[0], 1, true);
    shards.add(SHARDS[1], 1, true);
    let first = shards.read("", false, &SHARDS[1..2], 9);
    assert_eq!((seqs(&first), first.missing, first.more), (vec![1], 1, true));
    for newer in [false, true] {
        let second = shards.read(&first.next, newer, &[], 9);
        assert_eq!((seqs(&second), second.missing, second.more), (vec![2], 0, false));
    }
}

#[test]
fn a_cursor_of_another_incarnation_counts_as_empty() {
    let after = |issued, read| {
        let page = MentionsPage {
            mentions: Vec::new(),
            newest: 9,
            looked: 0,
            more: false,
        };
        let first = Cursor::parse_in(issued, "", &SHARDS[..1], false).expect("a cursor");
        let next = first.merge(vec![(SHARDS[0], Some(page))], 1).next;
        let cursor = Cursor::parse_in(read, &next, &SHARDS[..1], false).expect("a cursor");
        cursor.queries()[0].after
    };
    assert_eq!([after(1, 1), after(7, 7)], [9, 9]);
    assert_eq!([after(1, 7), after(7, 8)], [0, 0]);
}
