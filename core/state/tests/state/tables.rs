//! The declarations of tables against real commands: no record survives its owner, unless its declaration gives a reason.

use std::collections::{BTreeMap, BTreeSet};
use std::io::Write as _;
use std::process::{self, Stdio};

use bytes::Bytes;
use throng_protocol::cluster::inbox::JournalPosition;
use throng_protocol::cluster::{AppChange, AppSettingsUpdate, ChannelPrefsChange, ErasurePhase};
use throng_protocol::ids::{ChannelNumber, ShardId, UserNumber};
use throng_protocol::model::{
    AccessChange, Change, InboxState, Permissions, Quote, ReactionAction, StoredOptions, StoredQuote,
};
use throng_protocol::notify::NotifyLevel;
use throng_protocol::placement::{META_SHARD, Plane};
use throng_protocol::push::RoundKind;
use throng_protocol::rate_limit::Kind;
use throng_state::command::*;
use throng_state::devices::{DeviceChange, DeviceCommand};
use throng_state::erasure::{Checkpoint, JobCommand, Step, Task};
use throng_state::events::Stream;
use throng_state::files::{Queue, due};
use throng_state::keys::TABLES;
use throng_state::keys::schema::{Cleanup, Owner, Table, Users};
use throng_state::testing::MapView;
use throng_state::{Reply, query};

use crate::support::*;
use crate::{
    apps, bans, capped, changes, devices, direct, events, files, hidden, inbox, invitations, moderation,
    names, notification_settings, profiles, push_state, rate_limits, reactions, rebuild, reports,
    suspensions, threads,
};

/// The users, with numbers that no record contains by chance.
const USERS: [u64; 3] = [0x5a_6b7c_0001, 0x5a_6b7c_0002, 0x5a_6b7c_0003];
const ANN: u64 = USERS[0];
const BOB: u64 = USERS[1];
const BANNED: u64 = USERS[2];
const SESSION: ShardId = devices::SHARDS[0];
/// The channels `a` and `b` of group `g`.
const A: ChannelNumber = ChannelNumber(3 << 40 | 1);
const B: ChannelNumber = ChannelNumber(3 << 40 | 2);

#[derive(Clone)]
struct Cluster {
    shards: BTreeMap<ShardId, MapView>,
    /// The tables that have had a record since this was last cleared.
    populated: BTreeSet<u8>,
}

impl Cluster {
    /// Records in every table that has an owner. A new table needs a command in one of the `populate` methods.
    fn new(is_capped: bool) -> Self {
        let planes = [
            (META_SHARD, Plane::Meta),
            (MANAGEMENT, Plane::Management),
            (MESSAGE, Plane::Message),
        ];
        let planes = planes
            .into_iter()
            .chain(devices::SHARDS.map(|id| (id, Plane::Session)));
        let mut cluster = Self {
            shards: planes.map(|(id, plane)| (id, MapView::new(plane))).collect(),
            populated: BTreeSet::new(),
        };
        cluster.run_all(MANAGEMENT, [add_range(ANN, ANN + 100), create_group("g", ANN)]);
        cluster.run_all(MANAGEMENT, ["a", "b"].map(|name| create_channel("g", name, ANN)));
        cluster.deliver();
        cluster.run(MESSAGE, append(&cluster.message(ANN, 1)));
        for shard in cluster.shards.values_mut() {
            raise(shard, ClusterVersion::NEWEST.number());
        }
        cluster.purge();
        cluster.populate_meta();
        cluster.populate_management(is_capped);
        cluster.populate_messages();
        cluster.populate_annotations();
        cluster.populate_sessions();
        cluster.populate_suspensions();
        let mut ban = bans::terms(&[BANNED], Some(ANN));
        (ban.until_ms, ban.delete_messages_s) = (NOW + 60_000, 60);
        cluster.manage(bans::ban_at(NOW, ban));
        cluster.deliver();
        // Leaves records in an outbox.
        cluster.manage(mute("g", BOB, NOW + 60_000, Some(ANN)));
        cluster
    }

    fn populate_meta(&mut self) {
        let rules = [
            rate_limits::of_user(BOB, Kind::HistoryBytes),
            rate_limits::of_channel("g", "a", A.0),
        ];
        let update = AppSettingsUpdate {
            search: Some(true),
            ..AppSettingsUpdate::default()
        };
        self.run_all(
            META_SHARD,
            [
                bootstrap(1),
                put_app(vec![app_key("1", 32)]),
                add_api_key("1", 1),
                Command::Meta(MetaCommand::SetAppSettings { app: app(), update }),
                rate_limits::set(&rules),
                push_state::pause(None, true),
                moderation::put_list("a", vec!["word".to_owned()]),
                moderation::set_policy(Some("g"), Some(Default::default())),
            ],
        );
    }

    fn populate_management(&mut self, is_capped: bool) {
        self.run_all(MANAGEMENT, USERS.map(register));
        self.manage(join_all("g", &[BOB, BANNED]));
        self.run(MANAGEMENT, trim_events());
        self.run_all(MANAGEMENT, is_capped.then(|| capped::set_cap("g", Some(10))));
        let rounds = [push_state::stored("g", RoundKind::ALL[0], "fcm", 1)];
        for command in [
            put_role("admin", Permissions::ALL),
            assign(ANN, &["admin"]),
            assign(BOB, &["admin"]),
            put_user_group("staff"),
            fill("staff", &[ANN, BOB]),
            set_list("b", true, &[], &["staff"]),
            let_in("b", &[ANN]),
            take_out("staff", BOB),
            set_retention("a", last_entries(1_000)),
            set_heading(Some("a"), None, Some("title"), None),
            set_notify_default(None, None, Some(NotifyLevel::None)),
            profiles::set_profile(ANN, Some("Ann"), None),
            names::without_terms(profiles::set_profile(BOB, Some("Bob"), None)),
            invitations::invite(1, Some(ANN), 0),
            crate::import::record(ANN, "value"),
            crate::audit::write(NOW, ANN),
            bans::ban_at(NOW, bans::terms(&[8], Some(ANN))),
            direct::open([ANN, BOB]),
            direct::set_block([ANN, BOB], true),
            push_state::group_policy(push_state::no_previews()),
            Command::Management(ManagementCommand::Push(PushCommand::Claim)),
            push_state::save([1, 1], &rounds, &[], None),
            events::webhook_command("w", events::put_webhook("https://example.com/")),
        ] {
            self.manage(command);
        }
        self.deliver();
    }

    fn populate_messages(&mut self) {
        let mut mention = kept(Default::default());
        mention.said.mentions = mentions_of(true, &[], &[ANN]);
        mention.found.inboxes = vec![SESSION];
        let mut by_name = mention.clone();
        by_name.said.mentions.all = false;
        for (id, options) in [(2, mention), (3, by_name), (4, kept(for_users(&[ANN])))] {
            let qualities = options.boxed();
            self.send(MessageCommand::Append(AppendMessage {
                qualities,
                ..self.message(BOB, id)
            }));
        }
        let mut quoting = AppendMessage {
            channel: B,
            ..self.message(ANN, 5)
        };
        let said = Quote {
            channel: Some(channel("a")),
            position: at_seq(2),
            number: A,
            ..Quote::default()
        };
        quoting.qualities = StoredOptions::quoting(StoredQuote { said, shard: MESSAGE }).boxed();
        self.send(MessageCommand::Append(quoting));
    }

    fn populate_annotations(&mut self) {
        let AppendMessage { channel, claims, .. } = self.message(ANN, 0);
        let claims = || claims.clone();
        for id in [1, 2] {
            let upload = Upload {
                channel,
                claims: claims(),
                ..files::upload(ANN, id)
            };
            self.send(MessageCommand::Files(FileCommand::Record(upload)));
        }
        let mut reply = threads::reply(ANN, 6, 2);
        threads::options(&mut reply).said.mentions = mentions_of(false, &[], &[BOB]);
        self.send(MessageCommand::Append(AppendMessage {
            channel,
            claims: claims(),
            ..reply
        }));
        let extension = changes::expand(&[(&format!("like/{}", user(ANN)), "")], &[]);
        self.send(MessageCommand::Change(changing(
            self.message(ANN, 7),
            at_seq(2),
            extension.into(),
        )));
        self.send(MessageCommand::Pin(PinCommand {
            channel,
            claims: claims(),
            ..threads::pin(ANN, 2, true)
        }));
        let report = reports::report_command(ANN, (channel.0, 2), reports::SPAM);
        let report = ReportCommand {
            claims: claims(),
            ..report
        };
        self.send(MessageCommand::Report(report));
        reactions::publish(self.shard(MESSAGE), NOW + 60_000);
        let reaction = reactions::reaction(ANN, 2, "like", ReactionAction::Add);
        self.send(MessageCommand::React(ReactCommand {
            channel,
            claims: claims(),
            ..reaction
        }));
        // A message that loses its mention.
        let mut recalled = self.message(BOB, 9);
        threads::options(&mut recalled).said.mentions = mentions_of(false, &[], &[ANN]);
        let Reply::Appended { seq, .. } = self.run(MESSAGE, append(&recalled)) else {
            panic!("not appended")
        };
        let recall = changing(self.message(BOB, 10), at_seq(seq.0), Change::Recall.into());
        self.send(MessageCommand::Change(recall));
        // An erasure rewrites the entries of a fourth user in place.
        self.manage(join("g", 9));
        self.deliver();
        self.send(MessageCommand::Append(self.message(9, 8)));
        self.run(MESSAGE, erase(Task::Scrub, 9));
    }

    fn populate_suspensions(&mut self) {
        self.run(META_SHARD, suspensions::suspend(BANNED, NOW + 60_000, 60, NOW));
        let (announcement, cleanup) = suspensions::follow_ups(self.shard(META_SHARD)).remove(0);
        self.manage(announcement);
        self.run_all(MESSAGE, [cleanup.expect("a cleanup"), suspensions::scan_step()]);
    }

    fn populate_sessions(&mut self) {
        let device = |number, change| {
            let user = UserNumber(number);
            SessionCommand::Device(DeviceCommand {
                app: app(),
                user,
                proposed_ms: NOW,
                change,
            })
        };
        let read = UserRead {
            app: app(),
            user: user(ANN),
            channel: A,
            position: at_seq(1),
            generation: 0,
            back: false,
            inbox: None,
            head: at_seq(0).seq,
        };
        let commands = [
            device(ANN, devices::register("phone", "token")),
            device(BOB, DeviceChange::SignOut),
            SessionCommand::Read { reads: vec![read] },
            SessionCommand::ReadAll {
                app: app(),
                user: user(BOB),
                shards: vec![(MESSAGE, 1)],
            },
            SessionCommand::ShareReceipts {
                app: app(),
                number: UserNumber(ANN),
                sharing: false,
            },
        ];
        self.run_all(SESSION, commands.map(Command::Session));
        let refer = |channel, state| inbox::refer(ANN, channel, 0..1, state);
        self.run_all(
            SESSION,
            [
                hidden::hide(ANN, A.0, 1, &[1]),
                keep_for(ANN, A, ChannelPrefsChange::Draft(Bytes::from_static(b"draft"))),
                notification_settings::set(ANN, ("g", 1), None, Some(NotifyLevel::All)),
                inbox::batch(
                    0,
                    vec![refer(A.0, InboxState::Active), refer(B.0, InboxState::Active)],
                ),
                inbox::batch(1, vec![refer(B.0, InboxState::Removed)]),
                inbox::expire(u64::MAX),
                inbox::batch(
                    2,
                    vec![refer(A.0, InboxState::Removed), refer(7, InboxState::Active)],
                ),
            ],
        );
    }

    /// A message of a member to channel `a`.
    fn message(&self, sender: u64, id: u64) -> AppendMessage {
        let claims = grant_now(&self.shards[&MANAGEMENT], sender).expect("a member");
        AppendMessage {
            channel: A,
            claims,
            ..message(sender, id, "text")
        }
    }

    fn shard(&mut self, id: ShardId) -> &mut MapView {
        self.shards.get_mut(&id).expect("a shard")
    }

    fn run(&mut self, shard: ShardId, command: Command) -> Reply {
        let shard = self.shards.get_mut(&shard).expect("a shard");
        self.populated.extend(shard.records.keys().map(|key| key[0]));
        let reply = shard.reply(&command);
        assert!(!matches!(reply, Reply::Refused { .. }), "{command:?}: {reply:?}");
        self.populated.extend(shard.records.keys().map(|key| key[0]));
        reply
    }

    fn run_all(&mut self, shard: ShardId, commands: impl IntoIterator<Item = Command>) {
        for command in commands {
            self.run(shard, command);
        }
    }

    fn manage(&mut self, command: Command) {
        self.run(MANAGEMENT, recorded(&command));
    }

    fn send(&mut self, command: MessageCommand) {
        self.run(MESSAGE, recorded(&Command::Message(command)));
    }

    /// Delivers and acknowledges outbox records until none is left.
    fn deliver(&mut self) {
        let ids = Vec::from_iter(self.shards.keys().copied());
        let pairs = Vec::from_iter(
            ids.iter()
                .flat_map(|source| ids.iter().map(|target| (*source, *target))),
        );
        while let Some((source, target, record)) = pairs.iter().find_map(|&(source, target)| {
            let mut pending = query::outbox_pending(&self.shards[&source], target, 0, 1).expect("readable");
            Some((source, target, pending.pop()?))
        }) {
            let through = record.number;
            self.run(
                target,
                match target {
                    MESSAGE => delivered_from(source, through, record.delivery),
                    _ => delivered_to_session(source, through, record.delivery),
                },
            );
            self.run(
                source,
                match source {
                    MANAGEMENT => acked(through),
                    MESSAGE => Command::Message(MessageCommand::OutboxAcked { target, through }),
                    _ => Command::Session(SessionCommand::OutboxAcked { target, through }),
                },
            );
        }
    }

    /// Runs the background tasks that follow any deletion: deliveries, purges, scans and the removal of files.
    fn purge(&mut self) {
        self.deliver();
        for shard in [MANAGEMENT, MESSAGE] {
            purge(self.shard(shard));
        }
        self.deliver();
        self.run(MESSAGE, bans::scan_step());
        for queue in [Queue::FirstDeletion, Queue::SecondDeletion] {
            let due = due(&self.shards[&MESSAGE], queue, None, u64::MAX, 9).expect("readable");
            let files = due.into_iter().map(|(_, file)| file).collect();
            self.send(MessageCommand::Files(FileCommand::Advance {
                queue,
                files,
                proposed_ms: NOW,
            }));
        }
    }

    fn records(&self) -> impl Iterator<Item = (&'static Table, &[u8], &[u8])> {
        self.shards.values().flat_map(|shard| {
            shard.records.iter().map(|(key, value)| {
                let table = Table::of(key).expect("a declared table");
                assert!(
                    table.planes.contains(&shard.plane),
                    "{} is on {:?}",
                    table.name,
                    shard.plane
                );
                (table, &key[..], &value[..])
            })
        })
    }

    fn delete_app(&mut self) {
        self.run(META_SHARD, apps::command(AppChange::Delete));
    }

    fn delete_groups(&mut self) {
        self.delete_direct_chat();
        self.manage(delete_group(1));
        self.finish_deletions();
    }

    fn delete_channels(&mut self) {
        self.delete_direct_chat();
        self.manage(delete_channel("a", A));
        self.manage(delete_channel("b", B));
        self.finish_deletions();
    }

    fn delete_direct_chat(&mut self) {
        self.manage(Command::Management(ManagementCommand::Access {
            app: app(),
            group: group(&format!("~direct~{ANN}~{BOB}")),
            change: AccessChange::DeleteGroup { since: 1 },
            proposed_ms: NOW,
            by: None,
        }));
    }

    fn finish_deletions(&mut self) {
        self.purge();
        let through = JournalPosition {
            index: u64::MAX,
            channel: 0,
        };
        self.send(MessageCommand::TrimJournal { through });
        self.run(MESSAGE, trim_events());
        let forget = DraftCleanupStep::Channels {
            channels: vec![A, B],
            source: None,
        };
        self.run(SESSION, Command::Session(SessionCommand::Forget(forget)));
    }

    fn erase_users(&mut self) {
        self.run_all(META_SHARD, USERS.map(|number| begin_erasure(number, true)));
        let sessions = || devices::SHARDS.into_iter();
        let all = || [MANAGEMENT, MESSAGE].into_iter().chain(sessions());
        let steps = all()
            .map(|shard| (Task::Mark, shard))
            .chain([(Task::Leave, MANAGEMENT)]);
        let steps = steps.chain(sessions().chain([MANAGEMENT]).map(|shard| (Task::Release, shard)));
        for (task, shard) in steps.chain(all().map(|shard| (Task::Scrub, shard))) {
            let mut next = Some(Bytes::new());
            while let Some(cursor) = next {
                let step = Command::Erase(Step {
                    cursor,
                    ..erasure(task, &USERS, true)
                });
                let Reply::Erased { next: after } = self.run(shard, recorded(&step)) else {
                    panic!("{step:?}")
                };
                next = after;
                self.deliver();
            }
        }
        self.purge();
        self.finish_jobs();
    }

    fn finish_jobs(&mut self) {
        for job in query::erasure_jobs(&self.shards[&META_SHARD]).expect("readable") {
            let advance = JobCommand::Advance {
                jobs: vec![job.job_ref()],
                from: job.checkpoint,
                to: Checkpoint::start_of(ErasurePhase::Done),
                proposed_ms: NOW,
            };
            self.run(META_SHARD, Command::Meta(MetaCommand::Erasure(advance)));
        }
    }
}

fn trim_events() -> Command {
    Command::Events(EventsCommand::Trim {
        stream: Stream::of(&app()),
        before_ms: u64::MAX,
    })
}

fn contains(bytes: &[u8], part: &[u8]) -> bool {
    bytes.windows(part.len()).any(|window| window == part)
}

/// Whether bytes contain the name of one of the [`USERS`].
fn has_name(bytes: &[u8]) -> bool {
    USERS
        .iter()
        .any(|number| contains(bytes, user(*number).as_str().as_bytes()))
}

/// Whether a record has the name of one of the [`USERS`], or its key has the number.
fn identifies_user(key: &[u8], value: &[u8]) -> bool {
    has_name(key) || has_name(value) || USERS.iter().any(|number| contains(key, &number.to_be_bytes()))
}

/// Deletes all owners of a kind. `cleanup` is a table's cleanup in that deletion, and `belongs` selects the records that must go.
fn assert_no_survivors(
    delete: fn(&mut Cluster),
    cleanup: fn(&Table) -> Option<Cleanup>,
    belongs: fn(&Table, &[u8], &[u8]) -> bool,
) {
    let mut populated = BTreeSet::new();
    for is_capped in [false, true] {
        let mut cluster = Cluster::new(is_capped);
        cluster.populated = cluster.records().map(|(table, ..)| table.tag).collect();
        cluster.shards.values().skip(1).for_each(assert_indexed);
        delete(&mut cluster);
        cluster.shards.values().skip(1).for_each(assert_indexed);
        let survivors = cluster.records().filter(|(table, key, value)| {
            belongs(table, key, value) && !matches!(cleanup(table), Some(Cleanup::Retained(_)))
        });
        let survivors = BTreeSet::from_iter(survivors.map(|(table, ..)| table.name));
        assert!(
            survivors.is_empty(),
            "records survive in {survivors:?}; with `Scan`, the key must begin with the owner"
        );
        populated.extend(cluster.populated);
    }
    let untested = TABLES
        .iter()
        .filter(|table| cleanup(table).is_some() && !populated.contains(&table.tag));
    let untested = Vec::from_iter(untested.map(|table| table.name));
    assert!(untested.is_empty(), "no command populates {untested:?}");
}

#[test]
fn nothing_survives_its_app() {
    let cleanup = |table: &Table| match table.owner {
        Owner::App(cleanup) => Some(cleanup),
        _ => None,
    };
    assert_no_survivors(Cluster::delete_app, cleanup, |table, key, _| {
        matches!(table.owner, Owner::App(_)) || table.owner == Owner::Shard && contains(key, b"app\0")
    });
}

#[test]
fn nothing_survives_its_group() {
    let cleanup = |table: &Table| match table.owner {
        Owner::Group(cleanup) | Owner::Channel(cleanup) => Some(cleanup),
        _ => None,
    };
    assert_no_survivors(Cluster::delete_groups, cleanup, |table, _, _| {
        matches!(table.owner, Owner::Group(_) | Owner::Channel(_))
    });
}

#[test]
fn nothing_survives_its_channel() {
    let cleanup = |table: &Table| match table.owner {
        Owner::Channel(cleanup) => Some(cleanup),
        _ => None,
    };
    assert_no_survivors(Cluster::delete_channels, cleanup, |table, key, _| {
        matches!(table.owner, Owner::Channel(_))
            || table.owner == Owner::Shard && contains(key, &A.0.to_be_bytes())
    });
}

#[test]
fn nothing_survives_its_user_and_no_record_identifies_an_erased_one() {
    let cleanup = |table: &Table| match table.owner {
        Owner::UserName(cleanup) | Owner::UserNumber(cleanup) => Some(cleanup),
        _ => table.users.cleanup(),
    };
    assert_no_survivors(Cluster::erase_users, cleanup, |table, key, value| {
        assert!(
            !has_name(key) && !has_name(value),
            "{} retains a name",
            table.name
        );
        let is_owned = matches!(
            table.owner,
            Owner::UserName(_) | Owner::UserNumber(_) | Owner::User
        );
        // The index also has the users who are not erased.
        is_owned && table.name != "USER_RECORD" || identifies_user(key, value)
    });
}

/// The recovery of the tests checks the indexes that it leaves.
#[test]
fn an_offline_recovery_keeps_the_indexes_complete_also_if_a_log_starts_again() {
    for deletes in [false, true] {
        let mut cluster = Cluster::new(false);
        let management = cluster.shards[&MANAGEMENT].clone();
        if deletes {
            cluster.manage(delete_channel("a", A));
            cluster.deliver();
        }
        cluster.shards.insert(MANAGEMENT, management);
        rebuild::rebuild(&mut Vec::from_iter(
            cluster.shards.iter_mut().map(|(id, shard)| (*id, shard)),
        ));
        assert_eq!(
            query::has_pending_backfill(&cluster.shards[&MESSAGE]).ok(),
            Some(false)
        );
        let due = query::due_channels(&cluster.shards[&MESSAGE], &[], NOW, 9).expect("readable");
        assert_eq!(due.0, [A]);
    }
}

#[test]
fn a_table_that_refers_to_users_declares_it() {
    let cluster = Cluster::new(true);
    let has_number = |value| {
        USERS
            .iter()
            .any(|number| contains(value, &throng_state::recovery::encode(number)))
    };
    let undeclared = cluster.records().filter(|(table, key, value)| {
        matches!(table.users, Users::Nobody) && (identifies_user(key, value) || has_number(*value))
    });
    let undeclared = BTreeSet::from_iter(undeclared.map(|(table, ..)| table.name));
    assert!(undeclared.is_empty(), "{undeclared:?}");
}

/// Whether `rustc` accepts the syntax of a declaration with these clauses. Its types are not in scope, so it never compiles fully.
fn is_accepted(clauses: &str) -> bool {
    let macros = include_str!("../../src/keys/declare.rs");
    let table = format!("#[doc = \"\"] T = 1: fn t() -> R, on Meta, since FIRST{clauses};");
    let mut rustc = process::Command::new("rustc");
    rustc.args([
        "--edition=2024",
        "--crate-type=lib",
        "--emit=metadata",
        "--out-dir",
        env!("CARGO_TARGET_TMPDIR"),
        "-",
    ]);
    let mut rustc = rustc
        .stdin(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .expect("rustc runs");
    write!(
        rustc.stdin.take().expect("piped"),
        "{macros} tables! {{ {table} }}"
    )
    .expect("rustc runs");
    !contains(
        &rustc.wait_with_output().expect("rustc runs").stderr,
        b"no rules expected",
    )
}

#[test]
fn a_table_without_an_owner_or_its_references_to_users_does_not_compile() {
    assert!(is_accepted(", owner Shard, users Nobody"));
    assert!(!is_accepted(", owner Shard"));
    assert!(!is_accepted(", users Nobody"));
}
