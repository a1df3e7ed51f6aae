//! What the cleanup of a ban removes from cluster version 5, besides the messages of its period.

use throng_protocol::ids::Epoch;
use throng_protocol::limits::MESSAGE_CHANGES_MAX;
use throng_protocol::model::{Change, ReactionAction};
use throng_state::command::{ReactCommand, ReportCommand};
use throng_state::limits::RECORDED_REPORTERS_MAX;

use super::*;
use crate::changes::{expand, modify};
use crate::{changes, reactions, reports};

/// A time before the period of a ban at [`NOW`].
const EARLIER: u64 = NOW - 70_000;

impl World {
    fn at(level: u16, members: u64) -> Self {
        let mut world = Self::new(members);
        raise(&mut world.management, level);
        raise(&mut world.message, level);
        world
    }

    fn change(&mut self, by: u64, seq: u64, change: Change, at_ms: u64) {
        let change = changing(self.draft(by, "hall", "", at_ms), at_seq(seq), change.into());
        applies_change(&mut self.message, &changes::command(&change));
    }

    fn react(&mut self, by: u64, seq: u64) {
        let AppendMessage { channel, claims, .. } = self.draft(by, "hall", "", NOW);
        let reaction = reactions::reaction(by, seq, "like", ReactionAction::Add);
        let reaction = ReactCommand {
            channel,
            claims,
            proposed_ms: EARLIER,
            ..reaction
        };
        self.message
            .reply(&Command::Message(MessageCommand::React(reaction)));
    }

    fn has_reacted(&self, by: u64, seq: u64) -> bool {
        let hall = channel_number(&self.management, "hall").expect("a channel");
        let own = query::own_reactions(&self.message, hall, Epoch(1), &[Seq(seq)], UserNumber(by));
        let sets = own.expect("readable").messages;
        sets.iter().any(|set| !set.reactions.is_empty())
    }

    fn report(&mut self, by: u64, seq: u64) {
        let AppendMessage { channel, claims, .. } = self.draft(by, "hall", "", NOW);
        let report = ReportCommand {
            claims,
            ..reports::report_command(by, (channel.0, seq), reports::SPAM)
        };
        assert_eq!(
            self.message
                .reply(&Command::Message(MessageCommand::Report(report))),
            Reply::Done
        );
    }

    /// The seqs of the reported messages, each with its listed reporters.
    fn queue(&self) -> Vec<(u64, Vec<u64>)> {
        let queue = reports::open(&self.message).into_iter();
        Vec::from_iter(queue.map(|report| {
            (
                report.position.seq.0,
                Vec::from_iter(report.reporters.iter().map(|by| by.number.0)),
            )
        }))
    }

    fn appoint_moderator(&mut self, number: u64) {
        let rights = Permissions::KICK.with(Permissions::DELETE);
        self.management.reply(&put_role("mod", rights));
        self.management.reply(&assign(number, &["mod"]));
        self.deliver(usize::MAX);
    }

    fn ban(&mut self, numbers: impl IntoIterator<Item = u64>, by: Option<u64>) {
        for number in numbers {
            bans(&mut self.management, &ban_deleting(number, by, NOW));
        }
        self.deliver(usize::MAX);
    }
}

#[test]
fn a_ban_removes_edited_messages_keys_reactions_and_reports_from_version_5() {
    for (written_at, banned_at) in [(4, 4), (4, 5), (5, 5)] {
        let mut world = World::at(written_at, 3);
        for (sender, text) in [(3, "honest"), (2, "harmless"), (2, "untouched")] {
            world.send(sender, "hall", text, EARLIER);
        }
        world.change(2, 1, expand(&[("old", "old value")], &[]), EARLIER);
        world.change(2, 2, modify("edited spam"), NOW);
        world.change(2, 1, expand(&[("a", "key spam"), ("b", "lost")], &[]), NOW);
        world.change(3, 1, expand(&[("b", "overwritten")], &[]), NOW);
        [2, 3].into_iter().for_each(|by| world.react(by, 1));
        world.report(2, 1);
        raise(&mut world.management, banned_at);
        raise(&mut world.message, banned_at);
        world.ban([2], Some(1));
        let events = caused(&mut world.message, &scan_step()).join(", ");
        world.finish();

        let has = |text| has_text(&world.message, text);
        assert_eq!(
            ["honest", "untouched", "old value", "overwritten"].map(has),
            [true; 4]
        );
        assert!(world.has_reacted(3, 1));
        let left = [
            has("edited spam"),
            has("key spam"),
            world.has_reacted(2, 1),
            !world.queue().is_empty(),
        ];
        assert_eq!(left, [banned_at == 4; 4], "written at version {written_at}");
        let expected = "message.expanded hall 8 of 1, message.deleted hall 9 of 2, report.closed hall 1, reaction.removed hall 1";
        assert_eq!(events, if banned_at == 4 { "" } else { expected });
    }
}

#[test]
fn a_ban_frees_a_message_that_raiders_took_to_its_bound_on_changes() {
    let mut world = World::at(5, 3);
    world.send(3, "hall", "a poll", EARLIER);
    for _ in 0..MESSAGE_CHANGES_MAX {
        world.change(2, 1, expand(&[("vote", "spam")], &[]), NOW);
    }
    world.ban([2], None);
    world.finish();
    let hall = channel_number(&world.management, "hall").expect("a channel");
    take(&mut world.message, retention_delivery(hall, last_entries(100), 2));
    world.change(3, 1, expand(&[("vote", "honest")], &[]), NOW);
}

#[test]
fn a_ban_withdraws_only_the_reports_that_raiders_provably_made_alone() {
    let last_raider = 4 + RECORDED_REPORTERS_MAX as u64;
    let mut world = World::at(5, last_raider);
    world.appoint_moderator(2);
    for sender in [1, 1, 1, 2] {
        world.send(sender, "hall", "honest", NOW);
    }
    world.send(4, "hall", "recalled spam", NOW);
    for raider in 4..54 {
        (1..=2).for_each(|seq| world.report(raider, seq));
    }
    (4..=last_raider).for_each(|raider| world.report(raider, 3));
    // An honest reporter who is not listed; a report of the banning moderator's message; one that outlives a recall.
    for (by, seq) in [(3, 2), (4, 4), (3, 5)] {
        world.report(by, seq);
    }
    world.change(4, 5, Change::Recall, NOW);
    world.ban(4..=last_raider, Some(2));
    world.finish();
    assert_eq!(
        world.queue(),
        [(2, vec![3]), (3, Vec::from_iter(4..24)), (4, vec![4])]
    );
    assert!(!has_text(&world.message, "spam"));
    // The creator's ban also withdraws reports of the creator's messages.
    world.ban([3], Some(1));
    world.finish();
    assert_eq!(world.queue(), [(3, Vec::from_iter(4..24)), (4, vec![4])]);
}

#[test]
fn only_the_app_and_the_creator_withdraw_reports_in_a_private_channel() {
    for (by, open) in [(None, 0), (Some(1), 0), (Some(2), 1)] {
        let mut world = World::at(5, 4);
        world.appoint_moderator(2);
        world.send(3, "hall", "a threat", NOW);
        world.report(4, 1);
        world.management.reply(&set_list("hall", true, &[], &[]));
        world.ban([4], by);
        world.finish();
        assert_eq!(world.queue().len(), open, "{by:?}");
    }
}

#[test]
fn writes_after_a_rejoin_stay() {
    let mut world = World::at(5, 3);
    world.send(3, "hall", "honest", EARLIER);
    world.send(2, "hall", "harmless", EARLIER);
    world.ban([2], None);
    world.management.reply(&unban(2, None));
    world.management.reply(&join("g", 2));
    world.change(2, 2, modify("new edit"), NOW);
    world.change(2, 1, expand(&[("key", "new value")], &[]), NOW);
    world.react(2, 1);
    world.report(2, 1);
    assert_eq!(world.finish(), [0]);
    assert!(has_text(&world.message, "new edit") && has_text(&world.message, "new value"));
    assert_eq!(
        (world.has_reacted(2, 1), world.queue()),
        (true, vec![(1, vec![2])])
    );
}

#[test]
fn a_full_queue_of_scans_drops_no_cleanup() {
    let mut world = World::at(5, 2);
    for now_ms in (0..20).map(|round| NOW + round * 100_000) {
        world.send(2, "hall", "spam", now_ms);
        for command in [ban_deleting(2, None, now_ms), unban(2, None), join("g", 2)] {
            world.management.reply(&command);
        }
        world.deliver(usize::MAX);
    }
    assert_eq!(world.finish()[14..], [1, 5]);
    assert!(!has_text(&world.message, "spam"));
}
