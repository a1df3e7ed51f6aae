//! User erasure across all planes: after any history no record has the name, and unread counts equal a recount.

mod index;

use bytes::Bytes;
use proptest::prelude::*;
use throng_protocol::cluster::push::MessageSelection;
use throng_protocol::cluster::{
    Anchor, ChannelPrefsChange, Direction, ERASED_NAME, Entry, ErasurePhase, UnreadQuery, erased_user,
};
use throng_protocol::code::Code;
use throng_protocol::ids::{ChannelNumber, Seq, ShardId, UserNumber};
use throng_protocol::model::{
    AccessChange, Change, ChannelInfo, EntryKind, Hole, Permissions, StoredOptions,
};
use throng_protocol::placement::Plane;
use throng_state::command::{AppendMessage, ManagementCommand, MessageCommand, MetaCommand};
use throng_state::erasure::{Checkpoint, JobCommand, Step, Task};
use throng_state::testing::MapView;
use throng_state::{Command, Reply, query};

use crate::changes::{command, expand};
use crate::support::*;

const SESSION: ShardId = ShardId(201);

/// The user to erase. Users 1 to 3 stay.
const GONE: u64 = 4;

/// The number of the next user with the name of [`GONE`].
const SUCCESSOR: UserNumber = UserNumber(5);

/// One shard of each plane at level 3 with events on, and a group `g` of users 1 to 4 with two channels.
struct World {
    meta: MapView,
    management: MapView,
    message: MapView,
    session: MapView,
    channels: Vec<ChannelInfo>,
    ids: u64,
    now_ms: u64,
}

impl World {
    fn new() -> Self {
        let mut world = Self {
            meta: shard_at(Plane::Meta, 3),
            management: shard_at(Plane::Management, 3),
            message: shard_at(Plane::Message, 3),
            session: shard_at(Plane::Session, 3),
            channels: Vec::new(),
            ids: 0,
            now_ms: NOW,
        };
        world.meta.reply(&bootstrap(1));
        world.manage(&add_range(1, 100));
        for number in 1..=GONE {
            assert_eq!(world.manage(&register(number)), Reply::User(UserNumber(number)));
        }
        world.manage(&create_group("g", GONE));
        world.manage(&join_all("g", &[1, 2, 3]));
        world.manage(&put_user_group("staff"));
        for name in ["a", "b"] {
            let Reply::Channel { info, .. } = world.manage(&create_channel_by("g", name, None)) else {
                panic!("no channel");
            };
            world.channels.push(info);
        }
        world
    }

    fn manage(&mut self, command: &Command) -> Reply {
        let reply = self.management.reply(&recorded(command));
        self.deliver();
        reply
    }

    /// Delivers all outbox records.
    fn deliver(&mut self) {
        deliver_outbox(&mut self.management, &mut self.message, usize::MAX);
        for record in query::outbox_pending(&self.message, SESSION, 0, usize::MAX).expect("readable") {
            let deliver = delivered_to_session(MESSAGE, record.number, record.delivery);
            assert_eq!(self.session.reply(&deliver), Reply::Done);
            let (target, through) = (SESSION, record.number);
            self.message
                .reply(&Command::Message(MessageCommand::OutboxAcked { target, through }));
        }
    }

    /// Sends a message, if the sender is a member. Its mentions stay in the outbox until the next delivery.
    fn send(&mut self, sender: u64, channel: usize, mut qualities: StoredOptions) {
        let Some(claims) = grant_now(&self.management, sender) else {
            return;
        };
        self.ids += 1;
        qualities.found.inboxes = vec![SESSION; qualities.said.mentions.users.len()];
        let message = AppendMessage {
            channel: self.channels[channel].number,
            claims,
            qualities: qualities.boxed(),
            ..at(
                self.now_ms,
                message(sender, self.ids, &format!("text of {sender}")),
            )
        };
        self.message.reply(&recorded(&append(&message)));
    }

    fn change(&mut self, by: u64, channel: usize, seq: u64, change: Change) {
        let Some(claims) = grant_now(&self.management, by) else {
            return;
        };
        self.ids += 1;
        let mut sent = at(self.now_ms, message(by, self.ids, ""));
        (sent.channel, sent.claims) = (self.channels[channel].number, claims);
        self.message
            .reply(&command(&changing(sent, at_seq(seq), change.into())));
    }

    fn draft(&mut self, name: u64, text: &str) {
        self.session.reply(&keep_for(
            name,
            self.channels[0].number,
            ChannelPrefsChange::Draft(Bytes::copy_from_slice(text.as_bytes())),
        ));
    }

    /// Completes a task on the shard of a plane. Every step is applied twice, as after a lost reply. Returns the number of steps.
    fn complete(&mut self, task: Task, plane: Plane, messages: bool) -> usize {
        let (mut next, mut steps) = (Some(Bytes::new()), 0);
        while let Some(cursor) = next {
            let step = Command::Erase(Step {
                cursor,
                ..erasure(task, &[GONE], messages)
            });
            let step = recorded(&step);
            let shard = match plane {
                Plane::Management => &mut self.management,
                Plane::Message => &mut self.message,
                _ => &mut self.session,
            };
            let Reply::Erased { next: after } = shard.reply(&step) else {
                panic!("{step:?} was refused")
            };
            shard.reply(&step);
            if task == Task::Flush && after.is_some() {
                self.deliver();
            }
            (next, steps) = (after, steps + 1);
            assert!(steps < 100, "{task:?} does not end");
        }
        steps
    }

    fn revoke(&mut self) {
        for (task, plane) in [
            (Task::Leave, Plane::Management),
            (Task::Flush, Plane::Management),
            (Task::Mark, Plane::Message),
            (Task::Flush, Plane::Message),
            (Task::Release, Plane::Session),
            (Task::Release, Plane::Management),
        ] {
            self.complete(task, plane, false);
        }
    }

    fn scrub(&mut self, messages: bool) {
        for (task, plane) in [
            (Task::Scrub, Plane::Management),
            (Task::Scrub, Plane::Message),
            (Task::Flush, Plane::Message),
            (Task::Scrub, Plane::Session),
        ] {
            self.complete(task, plane, messages);
        }
    }

    /// The keys of all records whose key or value contains a text.
    fn grep(&self, text: &str) -> Vec<String> {
        let has = |bytes: &[u8]| bytes.windows(text.len()).any(|part| part == text.as_bytes());
        let shards = [&self.meta, &self.management, &self.message, &self.session];
        let records = shards.into_iter().flat_map(|shard| &shard.records);
        let found = records.filter(|(key, value)| has(key) || has(value));
        found.map(|(key, _)| key.escape_ascii().to_string()).collect()
    }

    fn entries(&self, channel: ChannelNumber) -> Vec<Entry> {
        let mut entries: Vec<Entry> = Vec::new();
        loop {
            let after = Anchor::Seq(entries.last().map_or(Seq(0), |last| last.seq));
            let page = query::page(
                &self.message,
                channel,
                &entries_at(after, Direction::After, 100, usize::MAX),
            );
            match page.expect("readable") {
                Some(page) if !page.entries.is_empty() => entries.extend(page.entries),
                _ => return entries,
            }
        }
    }

    /// A member's unread messages and mentions in a channel; `None` if either is gone.
    fn unread(&self, number: u64, channel: ChannelNumber) -> Option<(u64, u64)> {
        let ask = UnreadQuery {
            again: false,
            last: false,
            ..crate::unread::ask(channel, None)
        };
        let unread = query::unread(&self.message, &ask, &grant_now(&self.management, number)?, NOW);
        unread
            .expect("readable")
            .map(|unread| (unread.count, unread.mentions))
    }

    fn perform(&mut self, action: &Action) {
        match action.clone() {
            Action::Send(sender, channel, mentions, targets, all) => {
                let mut options = for_users(targets.as_slice());
                options.mentions = mentions_of(all, &[], mentions.as_slice());
                self.send(sender, channel, kept(options));
            }
            Action::Edit(by, channel, seq, mentions) => {
                let mentions = Some(Box::new(mentions_of(false, &[], mentions.as_slice())));
                let body = Bytes::from_static(b"edited");
                self.change(by, channel, seq, Change::Modify { body, mentions });
            }
            Action::Recall(by, channel, seq) => self.change(by, channel, seq, Change::Recall),
            Action::React(by, channel, seq) => {
                let key = format!("like/{}", user(by));
                self.change(by, channel, seq, expand(&[(&key, "")], &[]));
            }
            Action::Draft(name) => self.draft(name, &format!("text of {name}")),
            Action::Hide(name) => {
                let hide = crate::hidden::hide(name, self.channels[0].number.0, 1, &[1]);
                self.session.reply(&hide);
            }
            Action::Manage(command) => drop(self.manage(&command)),
            Action::DeleteChannel => {
                let (channel, number) = (channel("b"), self.channels[1].number);
                self.manage(&access(AccessChange::DeleteChannel { channel, number }));
            }
        }
    }
}

#[derive(Debug, Clone)]
enum Action {
    /// Sends a message. Fields: the sender, the channel's index, a mentioned user, its only recipient if it is a targeted message, and
    /// whether it mentions everyone.
    Send(u64, usize, Option<u64>, Option<u64>, bool),
    Edit(u64, usize, u64, Option<u64>),
    Recall(u64, usize, u64),
    React(u64, usize, u64),
    Draft(u64),
    Hide(u64),
    Manage(Box<Command>),
    DeleteChannel,
}

fn action() -> impl Strategy<Value = Action> {
    let who = || prop_oneof![1..GONE, Just(GONE)];
    let maybe = || proptest::option::weighted(0.4, who());
    let place = || (who(), 0..2_usize, 1..12_u64);
    let commands = vec![
        leave("g", GONE),
        join("g", GONE),
        kick("g", GONE, None),
        mute("g", GONE, 1, None),
        fill("staff", &[GONE]),
        let_in("b", &[1, 2, 3, GONE]),
        put_out("b", GONE),
        set_list("b", true, &[], &[]),
        archive("a", true),
    ];
    prop_oneof![
        20 => (who(), 0..2_usize, maybe(), maybe(), proptest::bool::weighted(0.1))
            .prop_map(|(sender, channel, mention, target, all)| Action::Send(sender, channel, mention, target, all)),
        5 => (place(), maybe()).prop_map(|((by, channel, seq), mention)| Action::Edit(by, channel, seq, mention)),
        3 => place().prop_map(|(by, channel, seq)| Action::Recall(by, channel, seq)),
        4 => place().prop_map(|(by, channel, seq)| Action::React(by, channel, seq)),
        2 => who().prop_map(Action::Draft),
        1 => who().prop_map(Action::Hide),
        6 => proptest::sample::select(commands).prop_map(|command| Action::Manage(Box::new(command))),
        1 => Just(Action::DeleteChannel),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig { cases: throng_tools::cases(150), failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn no_record_has_the_name_and_unread_counts_equal_a_recount(
        actions in proptest::collection::vec(action(), 1..60),
        messages in any::<bool>(),
    ) {
        let mut world = World::new();
        actions.iter().for_each(|action| world.perform(action));
        let channels: Vec<ChannelNumber> = world.channels.iter().map(|info| info.number).collect();
        let before: Vec<_> = channels.iter().map(|channel| world.entries(*channel)).collect();
        let counts = |world: &World| -> Vec<_> {
            channels.iter().flat_map(|channel| (1..GONE).map(|number| world.unread(number, *channel))).collect()
        };
        let counts_before = counts(&world);
        world.revoke();
        world.scrub(messages);

        prop_assert_eq!(world.grep("user-4"), Vec::<String>::new());
        match messages {
            true => prop_assert_eq!(world.grep("text of 4"), Vec::<String>::new()),
            false => prop_assert_eq!(counts(&world), counts_before),
        }
        for (channel, before) in channels.iter().zip(before) {
            let after = world.entries(*channel);
            for (before, after) in before.iter().zip(&after).filter(|(entry, _)| entry.kind == EntryKind::Message) {
                let is_own = before.sender_number == UserNumber(GONE);
                prop_assert_eq!(&after.sender, &if is_own { erased_user() } else { before.sender.clone() });
                prop_assert_eq!(&after.body[..], if is_own && messages { &[][..] } else { &before.body[..] });
                for reader in (1..GONE).map(UserNumber) {
                    prop_assert_eq!(after.is_visible_to(reader), before.is_visible_to(reader));
                }
            }
            for number in 1..GONE {
                let reader = UserNumber(number);
                let is_live = |entry: &&Entry| entry.kind == EntryKind::Message && entry.hole == Hole::None;
                let unread = after.iter().filter(is_live).filter(|entry| entry.sender_number != reader && entry.is_visible_to(reader));
                let recount = unread.count() as u64;
                prop_assert_eq!(world.unread(number, *channel).map_or(0, |(count, _)| count), recount);
            }
        }
    }
}

#[test]
fn a_shard_that_was_added_after_the_revocation_keeps_mentions_of_the_next_user() {
    let mut world = World::new();
    world.perform(&Action::Send(1, 0, Some(GONE), None, false));
    let channel = world.channels[0].number;
    let before = world.entries(channel);
    assert_eq!(before.len(), 1);
    world.complete(Task::Scrub, Plane::Message, true);
    assert_eq!(world.entries(channel), before);
}

#[test]
fn the_next_user_of_the_name_loses_nothing_to_the_job() {
    let mut world = World::new();
    let mention = Action::Send(1, 0, Some(GONE), None, false);
    world.perform(&mention);
    world.draft(GONE, "old draft");
    world.complete(Task::Mark, Plane::Management, false);
    assert_eq!(
        query::user_number(&world.management, &app(), &user(GONE)).expect("readable"),
        None
    );
    refused(&mut world.management, &register(GONE), Code::Unavailable);
    world.revoke();
    refused(&mut world.management, &join("g", GONE), Code::Forbidden);
    refused(&mut world.management, &create_group("h", GONE), Code::Forbidden);
    assert_eq!(world.manage(&join_all("g", &[GONE])), Reply::Joined { joined: 0 });

    assert_eq!(world.manage(&register(GONE)), Reply::User(SUCCESSOR));
    world.manage(&Command::Management(ManagementCommand::Join {
        app: app(),
        group: group("g"),
        user: user(GONE),
        number: SUCCESSOR,
        proposed_ms: NOW,
    }));
    let claims = grant_now(&world.management, SUCCESSOR.0).expect("a member");
    assert_eq!(
        claims.permissions,
        Permissions::EVERYONE,
        "the creator's rights are not inherited"
    );
    world.perform(&mention);
    world.send(SUCCESSOR.0, 0, StoredOptions::default());
    world.draft(GONE, "new draft");
    // A new coordinator repeats the whole phase.
    world.revoke();
    world.scrub(true);

    assert_eq!(world.manage(&register(GONE)), Reply::User(SUCCESSOR));
    assert_eq!(
        (world.grep("old draft").len(), world.grep("new draft").len()),
        (0, 1)
    );
    let channel = world.channels[0].number;
    let [old, new, own] = &world.entries(channel)[..] else {
        panic!("three entries")
    };
    let mentioned = |entry: &Entry| {
        entry
            .qualities
            .as_ref()
            .expect("mentions")
            .said
            .mentions
            .users
            .clone()
    };
    assert_eq!(
        (mentioned(old), mentioned(new)),
        (vec![erased_user()], vec![user(GONE)])
    );
    assert_eq!((&own.sender, own.hole), (&user(GONE), Hole::None));
    assert_eq!(
        world.unread(SUCCESSOR.0, channel).map(|(_, mentions)| mentions),
        Some(1)
    );
}

#[test]
fn a_push_text_is_erased_even_if_its_message_stays() {
    for messages in [false, true] {
        let mut world = World::new();
        for (sender, push_text) in [(GONE, "erased note"), (1, "other note")] {
            let options = StoredOptions {
                push_text: push_text.to_owned(),
                ..StoredOptions::default()
            };
            world.send(sender, 0, options);
        }
        world.revoke();
        world.scrub(messages);
        let left = ["erased note", "other note"].map(|text| world.grep(text).len());
        assert_eq!(left, [0, 1]);
        // Notifications must not fall back to the body.
        let listed = MessageSelection::Listed(vec![Seq(1)]);
        let mut read = query::PushMessages::new(vec![(world.channels[0].number, listed)]);
        while read.step(&world.message).expect("readable") {}
        let found = read.finish().remove(0).expect("a log");
        assert_eq!(found.messages[0].text.trim(), "");
    }
}

#[test]
fn a_long_history_takes_several_steps_and_outdates_cached_pages() {
    let mut world = World::new();
    (0..600).for_each(|_| world.send(GONE, 0, StoredOptions::default()));
    let channel = world.channels[0].number;
    let blocks = |world: &World| {
        let wanted = entries_at(Anchor::Seq(Seq(0)), Direction::After, 10, 0);
        let place = query::page_range(&world.message, channel, &wanted, &[]).expect("readable");
        place.expect("a log").blocks
    };
    let (cached, listed) = (blocks(&world), world.message.index);
    world.revoke();
    assert!(world.complete(Task::Scrub, Plane::Message, false) >= 3);
    assert_ne!(blocks(&world), cached);
    assert!(query::has_changed(&world.message, channel, listed).expect("readable"));
    assert_eq!(world.unread(1, channel), Some((600, 0)));
    world.complete(Task::Scrub, Plane::Message, true);
    assert_eq!(world.unread(1, channel), Some((0, 0)));
    assert_eq!(
        world.entries(channel).len(),
        1_200,
        "one deletion for each message"
    );
}

#[test]
fn a_finished_job_has_a_status_but_no_name() {
    let mut world = World::new();
    let job = |command| Command::Meta(MetaCommand::Erasure(command));
    let begin = |number, messages| {
        job(JobCommand::Begin {
            app: app(),
            user: user(9),
            number,
            messages,
            proposed_ms: NOW,
        })
    };
    let phase = |meta: &MapView| {
        query::erasure_status(meta, &app(), &user(9))
            .expect("readable")
            .map(|status| status.phase)
    };
    let advance = |meta: &mut MapView, to| {
        let running = query::erasure_jobs(meta).expect("readable").remove(0);
        let (jobs, to) = (vec![running.job_ref()], Checkpoint::start_of(to));
        let advance = job(JobCommand::Advance {
            jobs,
            from: running.checkpoint,
            to,
            proposed_ms: NOW,
        });
        assert_eq!(meta.reply(&advance), Reply::Done);
        unchanged(meta, &advance, &Reply::Done);
    };
    refused(&mut world.meta, &begin(None, false), Code::TargetUnknown);
    world.meta.reply(&begin(Some(UserNumber(9)), false));
    for to in [
        ErasurePhase::Revoking,
        ErasurePhase::Scrubbing,
        ErasurePhase::Done,
    ] {
        assert_eq!(world.grep("user-9").len(), 1);
        advance(&mut world.meta, to);
        assert_eq!(phase(&world.meta), Some(to));
        unchanged(&mut world.meta, &begin(None, false), &Reply::Done);
    }
    assert_eq!(world.grep("user-9"), Vec::<String>::new());
    let notices = |after| {
        query::erasure_notices(&world.meta, after)
            .expect("readable")
            .notices
            .len()
    };
    assert_eq!([0, 1, 2, 3].map(notices), [2, 1, 0, 2]);
    world.meta.reply(&begin(None, true));
    assert_eq!(
        phase(&world.meta),
        Some(ErasurePhase::Scrubbing),
        "extended to messages"
    );
    raise(&mut world.meta, 4);
    world.meta.reply(&begin(Some(UserNumber(10)), false));
    let kept = throng_state::recovery::erasures(&world.meta, &[])
        .expect("readable")
        .items;
    let kept: Vec<_> = kept.iter().map(|kept| (kept.number.0, kept.messages)).collect();
    assert_eq!(
        kept,
        [(9, true), (10, false)],
        "a recovery needs the earlier choice too"
    );
}

#[test]
fn no_user_registers_under_the_anonymous_name() {
    let register = ManagementCommand::RegisterUser {
        app: app(),
        user: erased_user(),
    };
    assert_eq!(erased_user().as_str(), ERASED_NAME);
    refused(
        &mut World::new().management,
        &Command::Management(register),
        Code::InvalidField,
    );
}

#[test]
fn a_kicked_creator_returns_as_an_ordinary_member_from_level_3_on() {
    for (level, after_kick) in [(2, Permissions::ALL), (3, Permissions::EVERYONE)] {
        let mut management = shard_at(Plane::Management, level);
        management.reply(&create_group("g", 1));
        let mut rejoin_after = |removal: Command| {
            management.reply(&removal);
            management.reply(&join("g", 1));
            grant_now(&management, 1).expect("a member").permissions
        };
        assert_eq!(rejoin_after(leave("g", 1)), Permissions::ALL);
        assert_eq!(rejoin_after(kick("g", 1, None)), after_kick);
        assert_eq!(rejoin_after(leave("g", 1)), after_kick);
        management.reply(&join("g", 2));
        let kicks = matches!(management.reply(&kick("g", 2, Some(1))), Reply::Fenced { .. });
        assert_eq!(kicks, level == 2);
        let info = query::group_info(&management, &app(), &group("g")).expect("readable");
        assert_eq!(info.expect("a group").creator.is_some(), level == 2);
    }
}
