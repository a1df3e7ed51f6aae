//! The user index and the timers of retention, with the full scans as their oracles.

use std::cell::Cell;

use proptest::test_runner::RngSeed;
use sha2::{Digest as _, Sha256};
use throng_protocol::cluster::user_content::{Content, ContentKind, ContentQuery};
use throng_protocol::ids::AppId;
use throng_protocol::limits::BLOCK_ENTRIES;
use throng_protocol::model::{ReactionAction, Retention};
use throng_state::command::{FileCommand, PinCommand, ReactCommand, ReportCommand, Upload};
use throng_state::limits::{CLOCK_STEP_MS_MAX, IDEMPOTENCY_TTL_MS, INDEX_BACKFILL_RECORDS_MAX};
use throng_state::{Effect, View, ViewError};

use super::*;
use crate::{bans, direct, files, import, reactions, reports, threads};

const HOUR_MS: u64 = CLOCK_STEP_MS_MAX;

impl World {
    fn shards(&mut self) -> [&mut MapView; 3] {
        [&mut self.management, &mut self.message, &mut self.session]
    }

    fn upgrade(&mut self) {
        self.shards().into_iter().for_each(|shard| raise(shard, 5));
    }

    fn upgraded() -> Self {
        let mut world = Self::new();
        world.upgrade();
        world
    }

    fn fill(&mut self, sender: u64, channel: usize, count: u64) {
        (0..count).for_each(|_| self.send(sender, channel, StoredOptions::default()));
    }

    fn head(&self, channel: usize) -> u64 {
        let head = query::channel_head(&self.message, self.channels[channel].number);
        head.expect("readable").map_or(0, |head| head.head.0)
    }

    /// Runs retention passes after each of some hours.
    fn wait(&mut self, hours: u64) {
        for hour in 0..=hours {
            self.now_ms += hour.min(1) * HOUR_MS;
            run_sweeps(&mut self.message, self.now_ms);
            let (channels, proposed_ms) = (Vec::new(), self.now_ms);
            self.message.reply(&Command::Message(MessageCommand::Sweep {
                channels,
                proposed_ms,
            }));
        }
    }

    /// The records of the user index under the name of [`GONE`].
    fn indexed_under_name(&mut self) -> usize {
        let hash = Sha256::digest(user(GONE).as_str());
        let keys = self.shards().into_iter().flat_map(|shard| shard.records.keys());
        keys.filter(|key| key.windows(16).any(|part| *part == hash[..16]))
            .count()
    }

    /// A batch of two messages for one recipient.
    fn targeted_import(&self, by: u64, target: u64, place: usize) -> MessageCommand {
        let mut old = import::annotated();
        (old.at_ms, old.sender, old.sender_number) = (self.now_ms, Some(user(by)), UserNumber(by));
        (old.attachments, old.edited_ms, old.pinned_ms) = (Vec::new(), None, None);
        old.qualities = kept(for_users(&[target])).boxed();
        let Command::Message(MessageCommand::Import(mut batch)) =
            import::batch(self.head(place), vec![old; 2])
        else {
            panic!("not an import")
        };
        (batch.request.channel, batch.proposed_ms) = (self.channels[place].number, self.now_ms);
        MessageCommand::Import(batch)
    }

    /// A command of cluster version 5, or one that may be refused. `back` is the distance of its message from the head.
    fn perform_any(&mut self, (kind, by, other, channel, back): (u8, u64, u64, usize, u64)) {
        let Some(claims) = grant_now(&self.management, by) else {
            return;
        };
        self.ids += 1;
        let (id, seq) = (self.ids, self.head(channel).saturating_sub(back).max(1));
        let (place, name, channel) = (channel, ["a", "b"][channel], self.channels[channel].number);
        let command = match kind {
            0 | 1 => {
                let mut reply = at(self.now_ms, threads::reply(by, id, seq));
                threads::options(&mut reply).said.mentions = mentions_of(false, &[], &[other]);
                MessageCommand::Append(AppendMessage {
                    channel,
                    claims,
                    ..reply
                })
            }
            2 | 3 => {
                let report = reports::report_command(by, (channel.0, seq), reports::SPAM);
                MessageCommand::Report(ReportCommand { claims, ..report })
            }
            4 => {
                let reaction = reactions::reaction(by, seq, "like", ReactionAction::Add);
                MessageCommand::React(ReactCommand {
                    channel,
                    claims,
                    ..reaction
                })
            }
            5 => MessageCommand::Pin(PinCommand {
                channel,
                claims,
                ..threads::pin(by, seq, true)
            }),
            6 => MessageCommand::Files(FileCommand::Record(Upload {
                channel,
                claims,
                ..files::upload(by, id)
            })),
            7 => self.targeted_import(by, other, place),
            8 => return self.perform(&Action::Edit(by, place, seq, Some(other))),
            9 => return self.perform(&Action::Recall(by, place, seq)),
            10 => return self.fill(by, place, BLOCK_ENTRIES - back),
            11 => return drop(self.manage(&bans::ban_at(NOW, bans::terms(&[8 + other], Some(by))))),
            12 => return drop(self.manage(&direct::set_block([by, other], true))),
            13 => {
                reactions::publish(&mut self.message, self.now_ms + 60_000);
                return;
            }
            14 => return drop(self.message.reply(&Command::Message(MessageCommand::Purge))),
            15 | 16 => {
                let retention = Retention {
                    max_age_ms: (other == 1).then_some(back * HOUR_MS),
                    max_entries: (other == 2).then_some(back * back),
                    max_bytes: (other == 3).then_some(back * 20),
                };
                return drop(self.manage(&set_retention(name, retention)));
            }
            _ => return self.wait(back * other * other / 2),
        };
        self.message.reply(&recorded(&Command::Message(command)));
    }
}

/// Scrubs a shard for [`GONE`]. All steps have the same log index, so that their number leaves no trace. User 3 shares the steps only if they
/// delete no messages: a scan and a walk take two users in different orders, which shows in the logs that they append to.
fn scrub_shard(shard: &mut MapView, messages: bool) {
    let users: &[u64] = if messages { &[GONE] } else { &[GONE, 3] };
    let (index, mut next) = (shard.index, Some(Bytes::new()));
    while let Some(cursor) = next {
        let step = Step {
            cursor,
            ..erasure(Task::Scrub, users, messages)
        };
        shard.index = index;
        let Reply::Erased { next: after } = shard.reply(&Command::Erase(step)) else {
            panic!("refused")
        };
        next = after;
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: throng_tools::cases(400), rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn an_indexed_erasure_leaves_the_same_records_as_a_full_scan(
        older in proptest::collection::vec(action(), 0..20),
        has_backfill in proptest::bool::weighted(0.15),
        steps in proptest::collection::vec((action(), (0..19_u8, 1..=GONE, 1..=GONE, 0..2_usize, 0..8_u64)), 1..50),
        extended in any::<bool>(),
    ) {
        let mut world = World::new();
        world.shards().into_iter().for_each(|shard| shard.bounds.short_retentions = true);
        world.fill(1, 1, u64::from(has_backfill) * INDEX_BACKFILL_RECORDS_MAX as u64);
        older.iter().for_each(|action| world.perform(action));
        world.manage(&set_retention("a", last_entries(30)));
        world.upgrade();
        for (number, (action, any)) in steps.iter().enumerate() {
            world.perform(action);
            world.perform_any(*any);
            if number == 10 {
                backfill(&mut world.message);
            }
        }
        world.revoke();
        world.message.reply(&Command::Erase(erasure(Task::Mark, &[3], false)));
        for shard in world.shards() {
            backfill(shard);
            assert_indexed(shard);
            let mut scanned = without_index(shard);
            for messages in [false, true].into_iter().skip(usize::from(!extended)) {
                scrub_shard(shard, messages);
                scrub_shard(&mut scanned, messages);
                let [indexed, scanned] = [&*shard, &scanned].map(|shard| without_index(shard).records);
                let differs = indexed.keys().chain(scanned.keys()).find(|key| indexed.get(*key) != scanned.get(*key));
                prop_assert_eq!(differs, None);
                assert_indexed(shard);
            }
        }
        prop_assert_eq!(world.indexed_under_name(), 0);
    }
}

#[test]
fn an_erasure_during_the_backfill_scans_and_also_clears_the_index() {
    let mut world = World::new();
    let mention = Action::Send(1, 0, Some(GONE), None, false);
    world.perform(&mention);
    world.fill(1, 0, INDEX_BACKFILL_RECORDS_MAX as u64);
    world.perform(&mention);
    world.fill(GONE, 1, 1);
    world.upgrade();
    assert!(query::has_pending_backfill(&world.message).expect("readable"));
    assert_eq!(world.indexed_under_name(), 1);
    world.revoke();
    world.scrub(true);
    assert_eq!(
        (world.grep("user-4"), world.indexed_under_name()),
        (Vec::new(), 0)
    );
    backfill(&mut world.message);
    assert_indexed(&world.message);
}

#[test]
fn a_mention_of_the_next_user_stays_indexed_although_the_walk_has_passed_its_message() {
    let mut world = World::upgraded();
    (0..200).for_each(|_| world.perform(&Action::Send(1, 0, Some(GONE), None, false)));
    world.revoke();
    let mut step = erasure(Task::Scrub, &[GONE], false);
    let Reply::Erased { next: Some(next) } = world.message.reply(&Command::Erase(step.clone())) else {
        panic!("the block takes two steps")
    };
    world.perform(&Action::Edit(1, 0, 1, Some(GONE)));
    step.cursor = next;
    assert_eq!(
        world.message.reply(&Command::Erase(step)),
        Reply::Erased { next: None }
    );
    assert_eq!(
        world
            .grep("user-4")
            .iter()
            .filter(|key| key.starts_with('B'))
            .count(),
        1
    );
    assert_indexed(&world.message);
}

#[test]
fn retention_removes_the_index_with_the_entries() {
    let mut world = World::upgraded();
    world.perform(&Action::Send(1, 0, Some(GONE), Some(GONE), false));
    world.perform(&Action::Edit(1, 0, 1, None));
    world.fill(2, 0, BLOCK_ENTRIES);
    let max_age_ms = Some(HOUR_MS);
    world.manage(&set_retention(
        "a",
        Retention {
            max_age_ms,
            ..Retention::FOREVER
        },
    ));
    let blocks = |world: &World| table_len(&world.message, "USER_BLOCK");
    assert_eq!(blocks(&world), 4);
    world.wait(IDEMPOTENCY_TTL_MS / HOUR_MS + 1);
    assert_eq!((blocks(&world), table_len(&world.message, "FORMER_USER")), (0, 0));
    assert_eq!(table_len(&world.message, "RETENTION_TIMER"), 0);
}

#[test]
fn only_a_senders_first_message_in_a_block_writes_to_the_index() {
    let mut shard = message_shard_at(1, 5);
    take(
        &mut shard,
        retention_delivery(ChannelNumber(1), last_entries(1_000), 9),
    );
    appends(&mut shard, &message(2, 1, "starts the shard clock"));
    let mut writes = |id| {
        let (_, effects) = shard.run(&append(&message(1, id, "text")));
        effects
            .iter()
            .filter(|effect| matches!(effect, Effect::Put { .. }))
            .count()
    };
    let more = Vec::from_iter(
        (2..=2 * BLOCK_ENTRIES)
            .map(|seq| (seq, writes(seq)))
            .filter(|(_, writes)| *writes != 4),
    );
    assert_eq!(more, [(2, 5), (BLOCK_ENTRIES + 1, 5)]);
}

/// Counts the records that are read, as a node's metric does.
struct Counting<'a>(&'a MapView, Cell<usize>);

impl Counting<'_> {
    fn count(&self, found: Vec<(Bytes, Bytes)>) -> Vec<(Bytes, Bytes)> {
        self.1.set(self.1.get() + found.len().max(1));
        found
    }
}

impl View for Counting<'_> {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, ViewError> {
        self.count(Vec::new());
        self.0.get(key)
    }

    fn scan(&self, from: &[u8], to: &[u8], limit: usize) -> Result<Vec<(Bytes, Bytes)>, ViewError> {
        Ok(self.count(self.0.scan(from, to, limit)?))
    }

    fn scan_back(&self, from: &[u8], to: &[u8], limit: usize) -> Result<Vec<(Bytes, Bytes)>, ViewError> {
        Ok(self.count(self.0.scan_back(from, to, limit)?))
    }
}

#[test]
fn the_reads_of_an_erasure_do_not_depend_on_the_data_of_others() {
    let reads = |others: u64| {
        let mut world = World::upgraded();
        for number in 10..10 + others {
            world.perform(&Action::Send(1, 0, Some(2), None, number % 2 == 0));
            world.manage(&join("g", number));
            world.manage(&mute("g", number, NOW + 1, None));
            world.perform_any((6, 1, 1, 0, 0));
        }
        world.perform(&Action::Send(GONE, 0, Some(2), None, false));
        world.revoke();
        let step = Command::Erase(erasure(Task::Scrub, &[GONE], true)).encode(ClusterVersion::V5);
        world.shards().map(|shard| {
            let view = Counting(shard, Cell::new(0));
            throng_state::apply(shard.plane, &view, shard.index + 1, &step).expect("applies");
            view.1.get()
        })
    };
    // A deletion updates one more level in two of the channel's segment trees.
    let [management, message, session] = reads(10);
    assert_eq!(reads(200), [management, message + 2, session]);
}

/// All pages of the content of [`GONE`], as pairs of a channel and a seq, with the most records that one page has read, and their sum.
fn content(world: &World, app: &AppId, kind: ContentKind, limit: u32) -> (Vec<(String, u64)>, [usize; 2]) {
    let (mut found, mut reads, mut next) = (Vec::new(), [0, 0], Some((ChannelNumber(0), Seq(0))));
    while let Some(from) = next {
        let (view, app, number) = (
            Counting(&world.message, Cell::new(0)),
            app.clone(),
            UserNumber(GONE),
        );
        let page = query::user_content(
            &view,
            &ContentQuery {
                app,
                number,
                kind,
                from,
                limit,
            },
        );
        let page = page.expect("readable").expect("indexed");
        assert!(page.items.len() <= limit as usize);
        for item in page.items {
            let seq = match item.content {
                Content::Message(entry) => entry.seq,
                Content::Reactions(seq, _) => seq,
            };
            found.push((item.channel.to_string(), seq.0));
        }
        (reads, next) = ([reads[0].max(view.1.get()), reads[1] + view.1.get()], page.next);
    }
    (found, reads)
}

#[test]
fn a_users_content_has_nothing_of_others_and_its_reads_do_not_depend_on_them() {
    let reads = |blocks: u64| {
        let mut world = World::upgraded();
        world.perform(&Action::Send(GONE, 0, None, Some(2), false));
        world.perform(&Action::Send(1, 0, Some(GONE), Some(GONE), false));
        world.perform(&Action::Edit(GONE, 0, 1, None));
        world.fill(1, 0, blocks * BLOCK_ENTRIES);
        world.fill(GONE, 1, 2);
        world.fill(2, 1, blocks * BLOCK_ENTRIES);
        (0..blocks).for_each(|back| world.perform_any((4, 1, 1, 0, back)));
        world.perform_any((4, GONE, 1, 0, 0));
        let at = |channel: &str, seq: u64| (channel.to_owned(), seq);
        let (messages, reactions) = (
            vec![at("a", 1), at("b", 1), at("b", 2)],
            vec![at("a", world.head(0))],
        );
        [
            (ContentKind::Messages, messages),
            (ContentKind::Reactions, reactions),
        ]
        .map(|(kind, due)| {
            let other_app = AppId::new("other").expect("valid");
            assert_eq!(content(&world, &other_app, kind, 300).0, []);
            assert_eq!(content(&world, &app(), kind, 1).0, due);
            let (found, [_, reads]) = content(&world, &app(), kind, 300);
            assert_eq!(found, due);
            reads
        })
    };
    assert_eq!(reads(1), reads(5));
}

#[test]
fn a_users_older_messages_are_listed_after_the_backfill_in_pages_of_bounded_reads() {
    let mut world = World::new();
    let blocks = INDEX_BACKFILL_RECORDS_MAX as u64 / BLOCK_ENTRIES + 2;
    for _ in 0..blocks {
        world.fill(GONE, 0, 1);
        world.fill(1, 0, BLOCK_ENTRIES - 1);
    }
    world.upgrade();
    let (number, kind, from) = (
        UserNumber(GONE),
        ContentKind::Messages,
        (ChannelNumber(0), Seq(0)),
    );
    let early = query::user_content(
        &world.message,
        &ContentQuery {
            app: app(),
            number,
            kind,
            from,
            limit: 1,
        },
    );
    assert_eq!(early.expect("readable"), None);
    backfill(&mut world.message);
    let (found, [most, sum]) = content(&world, &app(), kind, 300);
    assert_eq!(found.len() as u64, blocks);
    assert!(most < 1_100 && most < sum, "{most} of {sum}");

    world.management.bounds.short_retentions = true;
    world.message.bounds.short_retentions = true;
    world.manage(&set_retention("a", last_entries(BLOCK_ENTRIES + 1)));
    world.wait(1);
    assert_eq!(content(&world, &app(), kind, 300).0, found[found.len() - 1..]);
}

#[test]
fn idle_channels_with_retention_are_not_read_after_the_backfill() {
    let reads = |channels: u64, level| {
        let mut shard = message_shard_at(channels, 4);
        for channel in (1..=channels).map(ChannelNumber) {
            let max_age_ms = Some(HOUR_MS);
            take(
                &mut shard,
                retention_delivery(
                    channel,
                    Retention {
                        max_age_ms,
                        ..Retention::FOREVER
                    },
                    9,
                ),
            );
            appends(
                &mut shard,
                &AppendMessage {
                    channel,
                    ..message(1, 1, "text")
                },
            );
        }
        raise(&mut shard, level);
        backfill(&mut shard);
        let view = Counting(&shard, Cell::new(0));
        let due = |now_ms| {
            query::due_channels(&view, &[], now_ms, usize::MAX)
                .expect("readable")
                .0
                .len()
        };
        assert_eq!(due(NOW + HOUR_MS), 0);
        let reads = view.1.get();
        assert_eq!(due(NOW + HOUR_MS + 1), channels as usize);
        reads
    };
    assert!(reads(1_000, 4) > 7_000);
    assert_eq!(reads(1_000, 5), reads(1, 5));
}
