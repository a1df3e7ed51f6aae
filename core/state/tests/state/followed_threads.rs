//! Followed threads: who follows, the counts and their bounds, pushes, removed roots, and the pages of an often edited message.

use throng_protocol::cluster::push::{Candidate, MessageSelection};
use throng_protocol::cluster::threads::{ThreadUnread, ThreadUpdate};
use throng_protocol::cluster::{Anchor, Direction, UnreadQuery, UpdateTarget, direct_channel, direct_group};
use throng_protocol::code::Code;
use throng_protocol::ids::{ChannelNumber, Seq, UserNumber};
use throng_protocol::model::{Change, Hole, MessageIndex, Permissions};
use throng_protocol::push::RoundKind::{self, Named, Ordinary, Wide};
use throng_state::command::{AppendMessage, MessageCommand, ThreadCommand};
use throng_state::erasure::Task;
use throng_state::limits::{THREADS_EXAMINED_MAX, THREADS_LISTED_MAX};
use throng_state::query::removed_runs::RunSearch;
use throng_state::query::{IndexQuery, PushMessages};
use throng_state::testing::MapView;
use throng_state::{Command, Effect, ListChange, Reply, query};

use crate::changes::{change, command};
use crate::reactions::{filled, publish, update};
use crate::support::*;
use crate::threads::{options, reply};
use crate::unread::ask;

const C: ChannelNumber = ChannelNumber(1);

pub fn updating(by: u64, root: u64, follow: Option<bool>, read: u64) -> ThreadCommand {
    let (root, read) = (at_seq(root), Seq(read));
    ThreadCommand {
        channel: C,
        claims: message(by, 0, "").claims,
        update: ThreadUpdate { root, follow, read },
    }
}

fn run(shard: &mut MapView, command: ThreadCommand) -> Result<(), Code> {
    match shard.reply(&Command::Message(MessageCommand::UpdateThread(command))) {
        Reply::Refused { code, .. } => Err(code),
        _ => Ok(()),
    }
}

/// A channel with some messages of user 1.
fn with_roots(count: u64) -> MapView {
    let mut shard = message_shard_at(2, 5);
    (1..=count).for_each(|id| appends(&mut shard, &message(1, id, "root")));
    shard
}

/// A reply that mentions these users, or everybody for 0.
fn mentioning(shard: &MapView, by: u64, root: u64, users: &[u64]) -> AppendMessage {
    let mut reply = reply(by, 10_000 + shard.index, root);
    let named = Vec::from_iter(users.iter().copied().filter(|user| *user > 0));
    options(&mut reply).said.mentions = mentions_of(users.contains(&0), &[], &named);
    reply.claims.permissions = Permissions::ALL;
    reply
}

fn send(shard: &mut MapView, by: u64, root: u64, users: &[u64]) {
    let reply = mentioning(shard, by, root, users);
    appends(shard, &reply);
}

fn apply(shard: &mut MapView, target: u64, said: Change) {
    applies_change(
        shard,
        &command(&moderation(20_000 + shard.index, target, said.into())),
    );
}

fn threads_with(shard: &MapView, user: u64, query: UnreadQuery) -> Vec<ThreadUnread> {
    let mut claims = message(user, 0, "").claims;
    claims.group = query::channel(shard, C).present().group;
    let query = UnreadQuery {
        threads: true,
        ..query
    };
    query::unread(shard, &query, &claims, NOW).present().threads
}

fn threads(shard: &MapView, user: u64) -> Vec<ThreadUnread> {
    threads_with(shard, user, ask(C, None))
}

/// Whether a user follows their first thread, its unread replies, and the mentions among them.
fn first(shard: &MapView, user: u64) -> Option<(bool, u32, u32)> {
    let thread = threads(shard, user).into_iter().next()?;
    Some((thread.following, thread.unread, thread.counts.mentions))
}

fn due(shard: &MapView, kind: RoundKind, after: u64) -> Vec<Candidate> {
    let (after, through) = (Seq(after), Seq(u64::MAX));
    let range = MessageSelection::Range {
        kind,
        after,
        through,
        since_ms: 0,
        limit: 9,
    };
    let mut messages = PushMessages::new(vec![(C, range)]);
    while messages.step(shard).expect("readable") {}
    messages.finish().remove(0).expect("exists").messages
}

/// The records of followers and of mentions in threads.
fn stored(shard: &MapView) -> usize {
    shard
        .records
        .keys()
        .filter(|key| (0x59..=0x5b).contains(&key[0]))
        .count()
}

#[test]
fn writing_and_being_named_follow_a_thread_and_only_reading_the_thread_reads_it() {
    let shard = &mut with_roots(1);
    send(shard, 2, 1, &[]);
    send(shard, 1, 1, &[3]);
    send(shard, 1, 1, &[]);
    let expected = [Some((true, 1, 0)), Some((true, 2, 0)), Some((true, 2, 1)), None];
    assert_eq!([1, 2, 3, 4].map(|user| first(shard, user)), expected);
    let row = query::unread(shard, &ask(C, Some(at_seq(1))), &message(3, 0, "").claims, NOW).present();
    assert_eq!((row.count, row.mentions), (0, 0));
    let channel_read = UnreadQuery {
        head_when_read: Seq(3),
        ..ask(C, Some(at_seq(3)))
    };
    let thread = threads_with(shard, 2, channel_read).remove(0);
    assert_eq!(
        (
            thread.first_unread,
            thread.counts.replies,
            thread.since_channel_read.replies
        ),
        (Seq(3), 2, 1)
    );
    for read in [3, 2] {
        assert_eq!(run(shard, updating(3, 1, None, read)), Ok(()));
        assert_eq!(first(shard, 3), Some((true, 1, 0)));
    }
    let all_read = UnreadQuery {
        threads_all: shard.index,
        ..ask(C, None)
    };
    assert_eq!(threads_with(shard, 2, all_read)[0].unread, 0);
    let pushed = due(shard, Named, 0);
    assert_eq!(pushed[0].followers(), [user(2), user(3)]);
    assert_eq!(
        [0, 1].map(|index| pushed[index].is_read_in_thread(&user(3))),
        [false, true]
    );
    apply(shard, 4, Change::Recall);
    assert_eq!(first(shard, 2), Some((true, 1, 0)));
    let marks = [1, 2, 3].map(|number| UpdateTarget::Named(user(number).as_str()).hash_users());
    assert_eq!(
        update(shard, shard.index - 1).expect("changed").threads,
        marks.into()
    );
    for (root, read, code) in [
        (2, 0, Code::InvalidField),
        (9, 0, Code::TargetUnknown),
        (1, 9, Code::TargetUnknown),
    ] {
        assert_eq!(run(shard, updating(3, root, None, read)), Err(code));
    }
}

#[test]
fn after_an_unfollow_only_a_mention_by_name_follows_again() {
    let shard = &mut with_roots(1);
    assert_eq!(run(shard, updating(1, 1, Some(false), 0)), Ok(()));
    send(shard, 2, 1, &[]);
    assert_eq!(first(shard, 1), None);
    let pushed = due(shard, Named, 1).remove(0);
    assert!(pushed.mentions.is_empty() && pushed.followers().is_empty());
    let mentions = Some(Box::new(mentions_of(false, &[], &[1])));
    let mut edit = change(
        2,
        1,
        2,
        Change::Modify {
            body: "edited".into(),
            mentions,
        },
    );
    edit.change.found.as_of = 1;
    applies_change(shard, &command(&edit));
    assert_eq!(first(shard, 1), Some((true, 1, 1)));
}

#[test]
fn a_reply_writes_nothing_per_follower_or_member_and_a_mention_of_everybody_counts_until_it_is_read() {
    let writes = [2, 200].map(|followers| {
        let shard = &mut with_roots(1);
        (10..10 + followers).for_each(|user| run(shard, updating(user, 1, Some(true), 0)).expect("accepted"));
        let (_, effects) = shard.run(&append(&mentioning(shard, 2, 1, &[0])));
        assert_eq!(
            [2, 3, 10].map(|user| first(shard, user)),
            [Some((true, 0, 0)), Some((false, 1, 1)), Some((true, 1, 1))]
        );
        assert_eq!(due(shard, Wide, 1).len(), 1);
        assert_eq!(run(shard, updating(3, 1, None, 2)), Ok(()));
        assert_eq!(first(shard, 3), None);
        apply(shard, 2, Change::Recall);
        assert!(
            first(shard, 4).is_none()
                && update(shard, shard.index - 1)
                    .expect("changed")
                    .threads
                    .contains(&0)
        );
        effects.len()
    });
    assert_eq!(writes[0], writes[1]);
}

#[test]
fn mentions_of_many_names_do_not_displace_a_participant() {
    let shard = &mut with_roots(1);
    assert_eq!(run(shard, updating(3, 1, Some(true), 0)), Ok(()));
    (1..=12).for_each(|batch| send(shard, 2, 1, &Vec::from_iter(batch * 100..batch * 100 + 98)));
    assert!(due(shard, Named, 12)[0].followers().contains(&user(3)));
}

#[test]
fn every_reply_in_a_direct_chat_counts_and_is_pushed() {
    let (shard, mut chat) = (&mut message_shard_at(0, 5), info(1));
    (chat.group, chat.channel) = (direct_group([1, 2].map(UserNumber)), direct_channel());
    take(shard, open_channel(chat.clone(), 0));
    let mut unfollow = updating(2, 1, Some(false), 0);
    let mut messages = [message(1, 1, "root"), reply(1, 2, 1), reply(1, 3, 1)];
    for claims in messages
        .iter_mut()
        .map(|message| &mut message.claims)
        .chain([&mut unfollow.claims])
    {
        claims.group.clone_from(&chat.group);
    }
    messages[..2].iter().for_each(|message| appends(shard, message));
    assert_eq!(
        (first(shard, 2), due(shard, Ordinary, 1).len()),
        (Some((true, 1, 0)), 1)
    );
    assert_eq!((run(shard, unfollow), first(shard, 2)), (Ok(()), None));
    appends(shard, &messages[2]);
    assert_eq!(first(shard, 2), Some((true, 1, 0)));
}

#[test]
fn replies_from_before_the_upgrade_add_nothing() {
    let shard = &mut filled(1);
    send(shard, 2, 1, &[0, 3]);
    assert_eq!(stored(shard), 0);
    raise(shard, 5);
    assert!(threads(shard, 3).is_empty() && due(shard, Wide, 0).is_empty());
    send(shard, 4, 1, &[]);
    assert_eq!(
        [1, 2, 3].map(|user| first(shard, user)),
        [Some((true, 1, 0)), Some((true, 1, 0)), None]
    );
}

#[test]
fn an_unread_thread_is_listed_however_many_newer_ones_the_user_has_written_in() {
    let roots = THREADS_EXAMINED_MAX as u64 + 1;
    let shard = &mut with_roots(roots);
    (1..=roots).for_each(|root| send(shard, 2, root, &[]));
    send(shard, 3, 1, &[]);
    (2..=THREADS_LISTED_MAX as u64 + 2).for_each(|root| send(shard, 2, root, &[]));
    while publish(shard, NOW + 60_000) > 0 {}
    let listed = threads(shard, 2);
    assert_eq!(
        (listed.len(), listed[0].root, listed[0].unread),
        (THREADS_LISTED_MAX, Seq(1), 1)
    );
}

#[test]
fn a_removed_root_leads_to_its_replies_until_they_expire_with_their_followers() {
    let shard = &mut with_roots(1);
    let listed = |shard: &mut MapView| {
        publish(shard, NOW + shard.index * 1_000);
        let query = IndexQuery {
            index: MessageIndex::Threads,
            anchor: Seq(0),
            direction: Direction::Before,
            limit: 9,
        };
        let root = query::indexed(shard, C, &query)
            .expect("readable")
            .expect("accepted")
            .page
            .entries
            .pop()?;
        Some((root.hole, root.annotations?.replies.count))
    };
    (2..=4).for_each(|by| send(shard, by, 1, &[5]));
    (10..400).for_each(|user| run(shard, updating(user, 1, Some(true), 0)).expect("accepted"));
    apply(shard, 1, Change::Recall);
    assert_eq!(listed(shard), Some((Hole::Recalled, 3)));
    apply(shard, 2, Change::Recall);
    apply(shard, 1, Change::Delete);
    assert_eq!(listed(shard), Some((Hole::Deleted, 2)));
    let anchor = query::channel_head(shard, C).present().head.next();
    let mut run = RunSearch {
        channel: C,
        direction: Direction::Before,
        skips_replies: true,
        anchor,
        end: anchor,
    };
    assert_eq!((run.step(shard).ok(), run.end), (Some(true), Seq(2)));
    take(shard, retention_delivery(C, last_entries(1), 2));
    run_sweeps(shard, NOW);
    assert_eq!(
        (listed(shard), first(shard, 5)),
        (Some((Hole::Retention, 1)), Some((true, 1, 1)))
    );
    appends(shard, &message(1, 2, "later"));
    run_sweeps(shard, NOW);
    assert_eq!((listed(shard), stored(shard)), (None, 0));
}

#[test]
fn retention_notifies_the_followers_of_an_expired_reply() {
    let shard = &mut with_roots(1);
    send(shard, 2, 1, &[]);
    appends(shard, &message(1, 2, "later"));
    take(shard, retention_delivery(C, last_entries(1), 2));
    let (channels, proposed_ms) = (vec![C], NOW);
    let (_, effects) = shard.run(&Command::Message(MessageCommand::Sweep {
        channels,
        proposed_ms,
    }));
    let mark = UpdateTarget::Named(user(1).as_str()).hash_users();
    let is_notice = |effect: &Effect| matches!(effect, Effect::Listed { change: ListChange::For(marks), .. } if marks.contains(&mark));
    assert!(effects.iter().any(is_notice));
}

#[test]
fn the_reply_of_a_blocked_user_does_not_make_the_blocker_follow() {
    let (shard, mut blocked) = (&mut with_roots(1), reply(2, 1, 1));
    options(&mut blocked).replying.blockers.push(UserNumber(1));
    appends(shard, &blocked);
    assert_eq!(first(shard, 1), None);
}

#[test]
fn an_erasure_ends_the_follows_and_mentions_of_a_name() {
    let shard = &mut with_roots(1);
    send(shard, 2, 1, &[3]);
    let mut root = message(1, 2, "root");
    options(&mut root).said.mentions = mentions_of(false, &[], &[3]);
    appends(shard, &root);
    shard.reply(&erase(Task::Mark, 3));
    send(shard, 2, 3, &[]);
    assert_eq!(run(shard, updating(3, 1, None, 2)), Err(Code::NotMember));
    shard.reply(&erase(Task::Scrub, 3));
    assert_eq!((first(shard, 3), stored(shard)), (None, 8));
}

#[test]
fn a_compact_page_has_the_body_of_an_often_edited_message_once_and_its_last_edit_can_push() {
    let (shard, mut placeholder) = (&mut with_roots(1), message(2, 1, "..."));
    options(&mut placeholder).silent = true;
    appends(shard, &placeholder);
    for id in 2..=152 {
        let body = "x".repeat(6_000).into();
        let mut edit = changing(
            at(NOW + id, message(2, id, "")),
            at_seq(2),
            Change::Modify { body, mentions: None }.into(),
        );
        edit.notify = id > 150;
        applies_change(shard, &command(&edit));
    }
    let page = |anchor, direction, limit| {
        let query = entries_at(Anchor::Seq(Seq(anchor)), direction, limit, 50_000);
        let entries = query::compact_page(shard, C, &query).present().entries;
        let with_body = entries.iter().filter(|entry| entry.body.len() == 6_000);
        (entries.len(), Vec::from_iter(with_body.map(|entry| entry.seq.0)))
    };
    assert_eq!(page(u64::MAX, Direction::Before, 300), (153, vec![2]));
    assert_eq!(page(0, Direction::After, 300), (153, vec![2]));
    assert_eq!(page(2, Direction::After, 300), (151, vec![153]));
    let pushed = Vec::from_iter(
        due(shard, Ordinary, 1)
            .into_iter()
            .map(|message| (message.seq, message.due().0)),
    );
    assert_eq!(pushed, [(Seq(2), Seq(152))]);
}
