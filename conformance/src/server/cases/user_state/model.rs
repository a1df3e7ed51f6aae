//! Model-based testing of unread counts and the channel list (SPEC §5.9, §5.10).
//!
//! Seeded random steps change both the target and a reference model. After each round, `Unread`, `Totals` and three lists must equal
//! the model: a fresh one, a stored one that polls, and a live one that is absent for some rounds and returns on a new connection.
use super::list_client::{ListClient, key, mismatch};
use super::replica::Replica;
use super::scene::*;
use crate::prelude::*;

mod world;

use world::World;

/// Connections of the live client, each after an absence.
const VISITS: u64 = 3;
const STEPS_WHILE_ABSENT: u64 = 15;
/// The rounds of a visit. A step that causes a refresh masks wrong updates, so most rounds have one such step at most.
const ROUNDS: [Round; 5] = [
    Round::Steps(8),
    Round::Steps(1),
    Round::Traffic,
    Round::Traffic,
    Round::Steps(1),
];
/// Rounds wait for live updates, which take seconds on a loaded target.
const DEADLINE_S: u64 = 240;

enum Round {
    Steps(u64),
    /// Only messages that `ListNews` conveys by itself.
    Traffic,
}

#[derive(Clone, Copy, PartialEq)]
enum Scope {
    /// Only steps that the client protocol offers.
    Public,
    /// Also private and deleted channels.
    Access,
    /// The same, with one capped group.
    Inbox,
}

pub fn cases(cases: &mut Cases) {
    let variants = [
        ("base-updates", false, Scope::Public),
        ("personal-updates", true, Scope::Public),
        ("base-updates-and-access", false, Scope::Access),
        ("personal-updates-and-access", true, Scope::Access),
        ("capped-groups", true, Scope::Inbox),
    ];
    for ((name, personal, scope), variant) in variants.into_iter().zip(0_u64..) {
        cases
            .server(format!("LI-5.10-M13/model-of-{name}"), move |t| {
                t.note(format_args!("seed {}", t.seed));
                let s = Scene::new(t)?;
                run(
                    &s,
                    World::new(&s, scope, t.seed ^ variant.reverse_bits())?,
                    personal,
                )
            })
            .also(&["UN-5.9-M1", "UN-5.9-M6", "LI-5.10-M1"])
            .deadline(DEADLINE_S);
    }
}

fn run(s: &Scene, mut world: World<'_>, personal: bool) -> Check {
    let (t, inbox) = (&s.t, world.scope == Scope::Inbox);
    let mut stored = s.list_with(table! { inbox })?;
    let mut replica = Replica::default();
    for visit in 0..=VISITS {
        world.steps(STEPS_WHILE_ABSENT)?;
        let session = t.user("bob")?;
        let mut live = ListClient::resume(t, &session, table! { live: true, personal, inbox }, replica)?;
        live.until("LI-5.10-M1", &|list| difference(&world, list, "returned"))?;
        for round in ROUNDS.into_iter().filter(|_| visit < VISITS) {
            match round {
                Round::Steps(count) => world.steps(count)?,
                Round::Traffic => world.traffic(&mut live)?,
            }
            check_counts(s, &world)?;
            s.list()?
                .until("LI-5.10-M1", &|list| difference(&world, list, "fresh"))?;
            stored.refresh()?;
            stored.until("LI-5.10-M1", &|list| difference(&world, list, "stored"))?;
            live.until(THIS, &|list| difference(&world, list, "live"))?;
        }
        replica = live.replica;
    }
    Ok(())
}

fn check_counts(s: &Scene, world: &World<'_>) -> Check {
    let mut sums = Vec::new();
    for group in world.joined() {
        let rows = Vec::from_iter(
            world
                .rows()
                .filter(|(room, _)| room.group == group.group)
                .map(|(_, row)| row),
        );
        let counts = rows.iter().map(|row| {
            let fields = ["channel", "epoch", "head", "unread", "read_seq", "generation"];
            Value::table(&mut fields.map(|field| (field, row[field].clone())))
        });
        s.t.fields(
            "UN-5.9-M1",
            &unread(&s.bob, group)?.to_value(),
            Vec::from_iter(counts).to_value(),
        )?;
        let unread: u64 = rows
            .iter()
            .filter(|row| !row.bool("hidden"))
            .map(|row| row.u64("unread"))
            .sum();
        sums.push(table! { group: group.group, unread });
    }
    s.t.fields("UN-5.9-M6", &totals(&s.bob)?.to_value(), sums.to_value())
}

fn difference(world: &World<'_>, list: &ListClient<'_>, kind: &str) -> Option<String> {
    if let Some((group, channel)) = list
        .replica
        .rows
        .keys()
        .find(|listed| world.rows().all(|(room, _)| key(room) != **listed))
    {
        return Some(format!(
            "the {kind} list keeps {group}/{channel}, which the user is not in"
        ));
    }
    world.rows().find_map(|(room, mut expected)| {
        let actual = list.row(room);
        // The `head` in a capped group may omit entries that are targeted at others.
        if list.group(room).bool("capped")
            && (expected.u64("last")..expected.u64("head")).contains(&actual.u64("head"))
        {
            expected.set("head", &actual["head"]);
        }
        // No clause requires content in `ListNews`.
        if list.options.bool("live") && actual["content"].is_null() {
            expected.set("content", Value::Null);
        }
        mismatch(
            &format!("{}/{} in the {kind} list", room.group, room.channel),
            &actual,
            &expected,
        )
    })
}
