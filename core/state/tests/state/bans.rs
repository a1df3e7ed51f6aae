//! Bans, and the scans that delete the messages of banned users.

mod attribution;
mod cleanup;

use std::cell::Cell;

use bytes::Bytes;
use throng_protocol::cluster::bans::BanUsers;
use throng_protocol::cluster::sanctions::Note;
use throng_protocol::code::Code;
use throng_protocol::ids::{ChannelNumber, GroupRef, Seq, UserNumber};
use throng_protocol::model::Permissions;
use throng_protocol::placement::Plane;
use throng_state::command::{
    AppendMessage, BanCommand, BanOutcome, CappedChange, ManagementCommand, MessageCommand,
};
use throng_state::erasure::Task;
use throng_state::limits::ERASURE_WRITES_MAX;
use throng_state::outbox::{Delivery, MessageDeletion};
use throng_state::record::{EntryRecord, read};
use throng_state::testing::MapView;
use throng_state::{Command, Reply, View, ViewError, apply, keys, query};

use crate::events::caused;
use crate::support::*;

/// The terms of a permanent ban by a member, or with `None` by the app.
pub fn terms(numbers: &[u64], by: Option<u64>) -> BanUsers {
    BanUsers {
        users: numbers
            .iter()
            .map(|number| (user(*number), UserNumber(*number)))
            .collect(),
        by: by.map(UserNumber),
        ..BanUsers::default()
    }
}

fn command(command: BanCommand) -> Command {
    Command::Management(ManagementCommand::Bans(command))
}

pub fn ban_at(proposed_ms: u64, request: BanUsers) -> Command {
    command(BanCommand::Ban {
        app: app(),
        group: group("g"),
        request,
        proposed_ms,
    })
}

fn ban(number: u64, by: Option<u64>) -> Command {
    ban_at(NOW, terms(&[number], by))
}

fn ban_until(number: u64, until_ms: u64) -> Command {
    let terms = terms(&[number], Some(1));
    ban_at(NOW, BanUsers { until_ms, ..terms })
}

/// A ban that deletes the messages of the last minute.
fn ban_deleting(number: u64, by: Option<u64>, now_ms: u64) -> Command {
    let mut request = terms(&[number], by);
    request.delete_messages_s = 60;
    ban_at(now_ms, request)
}

fn unban(number: u64, by: Option<u64>) -> Command {
    command(BanCommand::Unban {
        app: app(),
        group: group("g"),
        number: UserNumber(number),
        by: by.map(UserNumber),
        proposed_ms: NOW,
        note: Note::default(),
    })
}

pub fn scan_step() -> Command {
    Command::Message(MessageCommand::ScanMessages {
        app: app(),
        group: group("g"),
        proposed_ms: NOW,
    })
}

/// Runs a ban that must succeed. Returns the number of new or changed bans, and of removed members.
#[track_caller]
fn bans(shard: &mut MapView, command: &Command) -> (u32, u32) {
    match shard.reply(command) {
        Reply::Bans(BanOutcome::Banned { banned, removed, .. }) => (banned, removed),
        other => panic!("{other:?}"),
    }
}

fn listed(shard: &MapView, now_ms: u64) -> Vec<(u64, u64)> {
    let (app, group) = (&app(), &group("g"));
    let page = query::bans(shard, GroupRef { app, group }, None, UserNumber(0), 9, now_ms);
    let bans = page.expect("readable").expect("allowed").bans;
    bans.iter().map(|ban| (ban.number.0, ban.until_ms)).collect()
}

/// The number of records in the tables of bans and their scans.
fn stored(shard: &MapView) -> usize {
    shard.scan(&[0xc8], &[0xce], usize::MAX).expect("readable").len()
}

/// The group `g` of users 1 to `members`, with the channel `hall`.
fn town(members: u64) -> MapView {
    let mut shard = shard_at(Plane::Management, 4);
    shard.reply(&create_group("g", 1));
    shard.reply(&create_channel("g", "hall", 1));
    for numbers in (2..=members).collect::<Vec<_>>().chunks(500) {
        shard.reply(&join_all("g", numbers));
    }
    shard
}

/// A [`town`] with its message shard.
struct World {
    management: MapView,
    message: MapView,
    ids: u64,
}

impl World {
    fn new(members: u64) -> Self {
        let mut world = Self {
            management: town(members),
            message: shard_at(Plane::Message, 4),
            ids: 0,
        };
        world.deliver(usize::MAX);
        world
    }

    fn deliver(&mut self, most: usize) {
        deliver_outbox(&mut self.management, &mut self.message, most);
    }

    /// A message under the sender's current grant.
    fn draft(&mut self, sender: u64, channel: &str, text: &str, at_ms: u64) -> AppendMessage {
        self.ids += 1;
        AppendMessage {
            channel: channel_number(&self.management, channel).expect("a channel"),
            claims: grant_now(&self.management, sender).expect("a member"),
            ..at(at_ms, message(sender, self.ids, text))
        }
    }

    fn send(&mut self, sender: u64, channel: &str, text: &str, at_ms: u64) {
        let message = self.draft(sender, channel, text, at_ms);
        appends(&mut self.message, &message);
    }

    fn is_deleting(&self) -> bool {
        let of =
            |shard: &MapView| query::is_deleting(shard, &app(), &group("g"), u64::MAX).expect("readable");
        of(&self.management) || of(&self.message)
    }

    /// Delivers the outbox and completes all scans. Returns the number of messages that each step deleted.
    fn finish(&mut self) -> Vec<u32> {
        self.deliver(usize::MAX);
        let mut steps = Vec::new();
        while self.is_deleting() {
            match self.message.reply(&scan_step()) {
                Reply::Bans(BanOutcome::Scanned { deleted }) => steps.push(deleted),
                other => panic!("{other:?}"),
            }
            assert!(steps.len() < 1_000, "the scans do not end");
        }
        assert_eq!(stored(&self.message), 0);
        steps
    }
}

#[test]
fn a_ban_is_a_kick_that_holds_on_every_way_in() {
    for cap in [None, Some(9)] {
        let mut shard = town(3);
        let capped = crate::capped::command("g", CappedChange::SetCap(cap));
        assert_eq!(shard.reply(&capped), Reply::Done);
        let (_, of_kick) = shard.clone().run(&kick("g", 2, Some(1)));
        let (_, effects) = shard.run(&ban(2, Some(1)));
        assert_eq!(effects[..effects.len() - 1], of_kick[..]);
        assert_eq!(shard.run(&ban(2, Some(1))).1, [], "a retry has effects");
        assert_eq!(bans(&mut shard, &ban(9, Some(1))), (1, 0));
        assert_eq!(bans(&mut shard, &ban(1, None)), (1, 1));

        for number in [1, 2, 9] {
            refused(&mut shard, &join("g", number), Code::Forbidden);
        }
        let skipped = BanOutcome::Joined { joined: 1, banned: 2 };
        assert_eq!(
            shard.reply(&join_all("g", &[2, 3, 4, 9, 2])),
            Reply::Bans(skipped)
        );
        shard.reply(&create_group("g", 1));
        assert_eq!(grant_now(&shard, 1), None);

        for existed in [true, false] {
            assert_eq!(
                shard.reply(&unban(2, None)),
                Reply::Bans(BanOutcome::Lifted { existed })
            );
        }
        assert_eq!(grant_now(&shard, 2), None);
        shard.reply(&join("g", 2));
        assert!(grant_now(&shard, 2).is_some());
    }
}

#[test]
fn only_a_user_whom_the_caller_could_kick_is_banned() {
    let mut shard = town(4);
    for command in [
        put_role("mod", Permissions::KICK),
        assign(2, &["mod"]),
        assign(3, &["mod"]),
    ] {
        decides(&mut shard, &command);
    }
    // The creator keeps that protection after leaving.
    shard.reply(&leave("g", 1));
    for (command, code) in [
        (ban(1, Some(2)), Code::Forbidden),
        (ban(2, Some(2)), Code::Forbidden),
        (ban(3, Some(2)), Code::Forbidden),
        (ban(9, Some(4)), Code::Forbidden),
        (unban(9, Some(4)), Code::Forbidden),
        (ban_deleting(4, Some(2), NOW), Code::Forbidden),
        (ban(4, Some(9)), Code::NotMember),
        (ban(0, None), Code::InvalidField),
        (ban_at(NOW, terms(&[4; 501], None)), Code::InvalidField),
    ] {
        refused(&mut shard, &command, code);
    }
    assert_eq!(bans(&mut shard, &ban(4, Some(2))), (1, 1));
}

#[test]
fn a_timed_ban_ends_on_time_and_is_then_removed() {
    let (mut shard, end) = (town(3), NOW + 5_000);
    refused(&mut shard, &ban_until(2, NOW), Code::InvalidField);
    for (number, until_ms) in [(2, 0), (2, end), (3, end - 1), (3, 0), (9, end)] {
        assert_eq!(bans(&mut shard, &ban_until(number, until_ms)).0, 1);
    }
    let early = shard.reply(&proposed_at(end - 1, join("g", 2)));
    let text = format!("user-2 is banned from g until {end} (Unix milliseconds)");
    let code = Code::Forbidden;
    assert_eq!(early, Reply::Refused { code, text });
    assert_eq!(listed(&shard, end - 1), [(2, end), (3, 0), (9, end)]);
    assert_eq!(listed(&shard, end), [(3, 0)]);
    shard.reply(&proposed_at(end, join("g", 2)));
    assert!(grant_now(&shard, 2).is_some());

    let is_due = |shard: &MapView, now_ms| query::has_expired_bans(shard, now_ms).expect("readable");
    assert!(!is_due(&shard, end - 1) && is_due(&shard, end));
    shard.reply(&command(BanCommand::Expire { proposed_ms: end }));
    // The permanent ban, and the counts.
    assert_eq!((stored(&shard), listed(&shard, NOW)), (2, vec![(3, 0)]));
}

#[test]
fn members_can_ban_only_ten_thousand_non_members() {
    let mut shard = town(2);
    for numbers in (100..10_100).collect::<Vec<u64>>().chunks(500) {
        bans(&mut shard, &ban_at(NOW, terms(numbers, Some(1))));
    }
    for numbers in [&[9_u64][..], &[]] {
        refused(
            &mut shard,
            &ban_at(NOW, terms(numbers, Some(1))),
            Code::GroupLimit,
        );
    }
    for allowed in [ban(2, Some(1)), ban(8, None), ban_until(100, NOW + 1)] {
        assert_eq!(bans(&mut shard, &allowed).0, 1);
    }
    shard.reply(&unban(100, Some(1)));
    bans(&mut shard, &ban(9, Some(1)));
    refused(&mut shard, &ban(7, Some(1)), Code::GroupLimit);
}

#[test]
fn members_can_register_only_ten_thousand_names_even_if_they_unban_them() {
    let (mut shard, admit_name) = (town(1), ban_at(NOW, terms(&[], Some(1))));
    for _ in 0..10_000 {
        bans(&mut shard, &admit_name);
    }
    bans(&mut shard, &ban(9, Some(1)));
    shard.reply(&unban(9, Some(1)));
    refused(&mut shard, &admit_name, Code::GroupLimit);
    bans(&mut shard, &ban_at(NOW, terms(&[], None)));
}

/// A view that counts the records read from it.
pub struct Counting<'a>(pub &'a MapView, pub Cell<usize>);

impl Counting<'_> {
    fn count(&self, found: Vec<(Bytes, Bytes)>) -> Vec<(Bytes, Bytes)> {
        self.1.set(self.1.get() + found.len());
        found
    }
}

impl View for Counting<'_> {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, ViewError> {
        self.1.set(self.1.get() + 1);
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
fn a_ban_touches_as_many_records_among_100_000_members_as_among_1_000() {
    let [small, large] = [1_000, 100_000].map(|members| {
        let shard = town(members);
        let (view, ban) = (Counting(&shard, Cell::new(0)), ban_deleting(2, Some(1), NOW));
        let effects = apply(
            Plane::Management,
            &view,
            shard.index + 1,
            &ban.encode(ClusterVersion::V4),
        );
        (view.1.get(), effects.expect("applies").len())
    });
    assert!(small == large && small.1 > 5, "{small:?} and {large:?}");
}

#[test]
fn a_ban_deletes_the_recent_messages_of_the_ended_membership_in_all_channels() {
    let mut world = World::new(3);
    for command in [
        create_private("g", "vault", true),
        let_in("vault", &[2]),
        create_channel("g", "attic", 1),
    ] {
        world.management.reply(&command);
    }
    world.deliver(usize::MAX);
    world.send(2, "hall", "too old", NOW - 60_001);
    for channel in ["hall", "vault", "attic"] {
        world.send(2, channel, "spam", NOW - 60_000);
    }
    world.send(3, "hall", "of another", NOW);
    let mut targeted = world.draft(2, "hall", "spam", NOW);
    targeted.qualities = kept(for_users(&[3])).boxed();
    appends(&mut world.message, &targeted);
    decides(&mut world.management, &archive("attic", true));
    world.deliver(usize::MAX);

    let in_flight = world.draft(2, "hall", "spam", NOW + 1);
    bans(&mut world.management, &ban_deleting(2, Some(1), NOW));
    assert!(world.is_deleting());
    appends(&mut world.message, &in_flight);
    // The shard gets the fence, but the deletion only after the user is back.
    world.deliver(1);
    world.management.reply(&unban(2, None));
    world.management.reply(&join("g", 2));
    world.send(2, "hall", "after the rejoin", NOW + 2);
    // A second ban's range does not reach back to the first one's.
    world.send(2, "hall", "spam", NOW + 100_000);
    bans(&mut world.management, &ban_deleting(2, None, NOW + 100_000));

    assert_eq!(world.finish(), [5, 1]);
    let left =
        ["spam", "too old", "of another", "after the rejoin"].map(|text| has_text(&world.message, text));
    assert_eq!(left, [false, true, true, true]);
}

#[test]
fn two_hundred_bans_share_two_scans_of_bounded_steps() {
    let mut world = World::new(201);
    for sender in [1; 5_000].into_iter().chain(2..=201) {
        world.send(sender, "hall", if sender == 1 { "talk" } else { "spam" }, NOW);
    }
    // A raider who has left is no member.
    world.management.reply(&leave("g", 201));
    for raider in 2..=201 {
        bans(&mut world.management, &ban_deleting(raider, Some(1), NOW));
        world.deliver(usize::MAX);
        if raider == 2 {
            let first = BanOutcome::Scanned { deleted: 1 };
            assert_eq!(world.message.reply(&scan_step()), Reply::Bans(first));
        }
    }
    let full = ERASURE_WRITES_MAX as u32;
    assert_eq!(world.finish(), [0, 0, full, 199 - full, 0, 0]);
    assert!(!has_text(&world.message, "spam"));

    bans(&mut world.management, &ban_deleting(2, Some(1), NOW));
    assert_eq!(world.finish(), [0, 0, 0], "a retry finds nothing");
}

#[test]
fn a_full_queue_of_scans_deletes_no_message_between_two_bans() {
    let mut world = World::new(2);
    for now_ms in (0..20).map(|round| NOW + round * 100_000) {
        world.send(2, "hall", "too old", now_ms - 70_000);
        for command in [ban_deleting(2, None, now_ms), unban(2, None), join("g", 2)] {
            world.management.reply(&command);
        }
        world.deliver(usize::MAX);
    }
    assert_eq!(world.finish(), [0; 16]);
}

#[test]
fn the_scans_of_groups_take_turns() {
    let mut shard = shard_at(Plane::Message, 4);
    for name in ["a", "b"] {
        let deletion = MessageDeletion {
            app: app(),
            group: group(name),
            version: 1,
            users: vec![(UserNumber(2), 1)],
            from_ms: NOW,
            channels: vec![ChannelNumber(1)],
        };
        take(&mut shard, Delivery::DeleteMessages(Box::new(deletion)));
    }
    let mut turn = None;
    for name in ["a", "b", "a"] {
        turn = query::next_message_scan(&shard, turn.as_ref()).expect("readable");
        assert_eq!(turn, Some((app(), group(name))));
    }
}

#[test]
fn bans_and_their_deletions_have_events_once() {
    let mut world = World::new(3);
    world.send(2, "hall", "spam", NOW);
    let removed = "member.removed user-2, member.banned user-2";
    for (command, expected) in [
        (ban_deleting(2, Some(1), NOW), removed),
        (ban_until(2, NOW + 1), "member.banned user-2"),
        (ban(9, None), "member.banned user-9"),
        (unban(9, None), "member.unbanned user-9"),
        (command(BanCommand::Expire { proposed_ms: NOW + 1 }), ""),
    ] {
        assert_eq!(caused(&mut world.management, &command).join(", "), expected);
    }
    world.deliver(usize::MAX);
    assert_eq!(
        caused(&mut world.message, &scan_step()),
        ["message.deleted hall 2 of 1"]
    );
    // With an erasure's key, a recovery would delete all messages of a user who is erased later without them.
    let hall = channel_number(&world.management, "hall").expect("a channel");
    let deletion = read::<EntryRecord>(&world.message, &keys::entry(hall, Seq(2))).present();
    assert_ne!(deletion.client_message_id.0, u64::MAX - 1);
}

#[test]
fn an_erasure_removes_the_users_bans() {
    let mut world = World::new(3);
    world.send(2, "hall", "spam", NOW);
    bans(&mut world.management, &ban_deleting(2, Some(1), NOW));
    for stranger in [8, 9] {
        bans(&mut world.management, &ban_until(stranger, NOW + 1));
    }
    world.deliver(usize::MAX);
    // Three bans, two index entries and the count; a scan and its target.
    assert_eq!([stored(&world.management), stored(&world.message)], [6, 2]);
    for shard in [&mut world.management, &mut world.message] {
        let scrub = Command::Erase(erasure(Task::Scrub, &[2, 9], false));
        assert_eq!(shard.reply(&scrub), Reply::Erased { next: None });
    }
    assert_eq!([stored(&world.management), stored(&world.message)], [3, 2]);
    assert_eq!(world.finish(), [1], "the ban still deletes the messages");
    refused(&mut world.management, &ban(9, None), Code::Forbidden);
}
