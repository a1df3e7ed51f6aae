//! The index of users by the terms of their names, its backfill, and the event of a changed profile.

use std::collections::{BTreeMap, BTreeSet};

use throng_protocol::cluster::events::{EventFilter, EventStart};
use throng_protocol::cluster::names::TermPosition;
use throng_protocol::cluster::{UserProfileUpdate, erased_user};
use throng_protocol::ids::{UserId, UserNumber};
use throng_protocol::placement::Plane;
use throng_state::command::{ManagementCommand, SetProfile};
use throng_state::erasure::Task;
use throng_state::query::names;
use throng_state::testing::MapView;
use throng_state::{Command, Reply};

use crate::decoding::Random;
use crate::events::{self, caused};
use crate::profiles::set_profile;
use crate::support::*;

type User = (UserId, UserNumber);

/// The terms that a leader computes, with lower case in place of the search normalizer.
fn terms(user: &UserId, display_name: &str) -> Vec<String> {
    let words = Vec::from_iter(display_name.split_whitespace().map(str::to_lowercase));
    let own = (!user.as_str().is_ascii()).then(|| user.as_str().to_lowercase());
    Vec::from_iter((0..words.len()).map(|first| words[first..].join(" ")).chain(own))
}

fn directory(level: u16) -> MapView {
    let mut shard = shard_at(Plane::Management, level);
    shard.reply(&add_range(1, 1_000));
    shard
}

fn register_name(shard: &mut MapView, name: &str, has_term: bool) -> User {
    let user = UserId::new(name).expect("valid");
    let (app, users) = (app(), vec![user.clone()]);
    let terms = Vec::from_iter(has_term.then(|| name.to_lowercase()));
    match shard.reply(&Command::Management(ManagementCommand::RegisterUsers {
        app,
        users,
        terms,
    })) {
        Reply::Users(numbers) => (user, numbers[0]),
        other => panic!("{other:?}"),
    }
}

fn rename((user, number): &User, display_name: &str) -> Command {
    Command::Management(ManagementCommand::SetProfile(SetProfile {
        app: app(),
        user: user.clone(),
        number: *number,
        update: UserProfileUpdate {
            display_name: Some(display_name.to_owned()),
            ..UserProfileUpdate::default()
        },
        terms: Some(terms(user, display_name)),
    }))
}

/// A rename as a leader proposes it just before cluster version 5.
pub fn without_terms(mut command: Command) -> Command {
    if let Command::Management(ManagementCommand::SetProfile(set)) = &mut command {
        set.terms = None;
    }
    command
}

fn erase_name(shard: &mut MapView, (user, number): &User, tasks: &[Task]) {
    for task in tasks {
        let mut step = erasure(*task, &[number.0], false);
        step.subjects[0].user = user.clone();
        assert_eq!(shard.reply(&Command::Erase(step)), Reply::Erased { next: None });
    }
}

/// The leader's next step of the backfill.
fn next_step(shard: &MapView) -> Option<Command> {
    let mut step = names::unindexed_names(shard).expect("readable")?;
    for named in &mut step.users {
        named.terms = terms(&named.user, &named.display_name);
    }
    Some(Command::Management(ManagementCommand::IndexNames(Box::new(step))))
}

fn finish_backfill(shard: &mut MapView) {
    while let Some(step) = next_step(shard) {
        assert!(!is_complete(shard));
        assert!(!shard.run(&step).1.is_empty(), "the backfill makes no progress");
    }
    assert!(is_complete(shard));
}

fn is_complete(shard: &MapView) -> bool {
    names::terms(shard, &app(), "a", None, 9)
        .expect("readable")
        .is_complete
}

/// All entries with a prefix, read in pages that must not overlap.
fn entries(shard: &MapView, prefix: &str, limit: usize) -> BTreeSet<(TermPosition, UserId)> {
    let (mut found, mut after) = (BTreeSet::new(), None);
    loop {
        let page = names::terms(shard, &app(), prefix, after.as_ref(), limit).expect("readable");
        for (position, _) in &page.entries {
            assert!(
                Some(position) > after.as_ref() && page.next.as_ref().is_none_or(|next| position <= next)
            );
        }
        found.extend(page.entries);
        if page.next.is_none() {
            return found;
        }
        assert!(page.next > after, "a page makes no progress");
        after = page.next;
    }
}

fn indexed(shard: &MapView) -> Vec<String> {
    Vec::from_iter(entries(shard, "", 9).into_iter().map(|((term, _), _)| term))
}

/// Random registrations, renames, erasures and steps of the backfill around the upgrade. Returns each user's display name.
fn random_history(shard: &mut MapView, random: &mut Random) -> BTreeMap<User, String> {
    let word = |random: &mut Random| {
        String::from_iter((0..=random.below(2)).map(|_| ['a', 'b', 'A', 'É'][random.below(4)]))
    };
    let (mut users, mut step) = (BTreeMap::<User, String>::new(), None);
    for round in 0..80 {
        if round == 20 {
            raise(shard, 5);
        }
        let has_terms = round > 50 || random.below(4) > 0;
        let user = register_name(shard, &word(random), has_terms);
        let display_name = users.entry(user.clone()).or_default();
        match random.below(8) {
            0 => {
                erase_name(shard, &user, &[Task::Mark, Task::Release]);
                users.remove(&user);
            }
            1 => step = next_step(shard),
            2 => drop(step.take().map(|step| shard.reply(&step))),
            _ => {
                *display_name = Vec::from_iter((0..random.below(3)).map(|_| word(random))).join(" ");
                let command = rename(&user, display_name);
                shard.reply(&if has_terms {
                    command
                } else {
                    without_terms(command)
                });
            }
        }
    }
    users
}

#[test]
fn the_pages_of_a_prefix_have_exactly_the_terms_of_the_current_names() {
    for seed in 0..30 {
        println!("seed {seed}");
        let shard = &mut directory(4);
        let users = random_history(shard, &mut Random(seed));
        finish_backfill(shard);
        let mut all = BTreeSet::new();
        for ((user, number), display_name) in users {
            let terms = terms(&user, &display_name)
                .into_iter()
                .chain([user.as_str().to_lowercase()]);
            all.extend(terms.map(|term| ((term, number), user.clone())));
        }
        for prefix in ["", "a", "ab", "a ", "b", "é", "z"] {
            let mut expected = all.clone();
            expected.retain(|((term, _), _)| term.starts_with(prefix));
            for limit in [1, 3, 999] {
                assert_eq!(entries(shard, prefix, limit), expected, "{prefix:?} by {limit}");
            }
        }
    }
}

#[test]
fn the_backfill_keeps_a_concurrent_rename_and_restarts_after_a_write_without_terms() {
    assert!(is_complete(&directory(5)) && !is_complete(&directory(4)));
    let shard = &mut directory(4);
    let [ann, bob] = ["Ann", "bob"].map(|name| register_name(shard, name, true));
    shard.reply(&rename(&ann, "Old"));
    shard.reply(&rename(&bob, "Robert Roe"));
    raise(shard, 5);
    let first = next_step(shard).expect("a backfill");
    shard.reply(&rename(&ann, "New"));
    shard.reply(&first);
    assert_eq!(indexed(shard), ["ann", "bob", "new", "robert roe", "roe"]);
    unchanged(shard, &first, &Reply::Purged { more: true });

    let last = next_step(shard).expect("a backfill");
    shard.reply(&without_terms(rename(&ann, "Late")));
    for stale in [first, last] {
        unchanged(shard, &stale, &Reply::Purged { more: true });
    }
    finish_backfill(shard);
    assert_eq!(indexed(shard), ["ann", "bob", "late", "robert roe", "roe"]);
}

#[test]
fn a_display_name_that_is_cleared_without_terms_leaves_the_index() {
    let shard = &mut directory(5);
    let bob = register_name(shard, "bob", true);
    shard.reply(&rename(&bob, "Robert"));
    shard.reply(&without_terms(rename(&bob, "")));
    finish_backfill(shard);
    assert_eq!(indexed(shard), ["bob"]);
}

#[test]
fn a_rename_writes_nothing_per_membership() {
    let [few, many] = [1, 100].map(|groups| {
        let shard = &mut directory(5);
        shard.reply(&register(1));
        for name in 0..groups {
            shard.reply(&create_group(&format!("g{name}"), 1));
        }
        shard.reply(&set_profile(1, Some("Old"), None));
        shard.run(&set_profile(1, Some("New"), None)).1
    });
    assert!(few == many && !few.is_empty(), "{few:?} and {many:?}");
}

#[test]
fn an_erasure_leaves_no_name_in_the_index_or_in_events() {
    for name in ["Zebedee", "Ébedee"] {
        let shard = &mut directory(5);
        let user = register_name(shard, name, true);
        shard.reply(&recorded(&rename(&user, "Quincy Adams")));
        assert_eq!(indexed(shard).len(), 3);
        erase_name(shard, &user, &[Task::Mark]);
        assert_eq!(table_len(shard, "NAME_TERM") + table_len(shard, "USER_TERMS"), 0);
        assert_eq!(names::display_names(shard, &[user.1]).expect("readable"), [None]);
        assert_eq!(
            shown_events(shard),
            [format!("user.profile_changed {} ", erased_user())]
        );
        erase_name(shard, &user, &[Task::Leave, Task::Release, Task::Scrub]);
        assert!(!has_text(shard, "bedee") && !has_text(shard, "uincy"));
    }
}

fn shown_events(shard: &MapView) -> Vec<String> {
    let events = events::all(shard, EventStart::Time(0), &EventFilter::default(), 9);
    events.iter().map(events::describe).collect()
}

#[test]
fn from_version_5_a_changed_profile_has_an_event_that_shows_the_current_one() {
    let shard = &mut directory(4);
    shard.reply(&register(1));
    assert!(caused(shard, &set_profile(1, Some("Old"), None)).is_empty());
    raise(shard, 5);
    let changed = caused(shard, &set_profile(1, None, Some("{}")));
    assert_eq!(changed, ["user.profile_changed user-1 Old"]);
    caused(shard, &set_profile(1, Some("New"), None));
    assert_eq!(shown_events(shard), ["user.profile_changed user-1 New"; 2]);
}
