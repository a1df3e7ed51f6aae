//! The vectors of a user's memberships: `ReadGroups` and `Groups`.

use serde_json::{Value as Json, json};
use throng_protocol::ids::GroupId;
use throng_protocol::limits::GROUPS_LISTED_MAX;
use throng_protocol::message::{Groups, Message, ReadGroups};

use super::malformed::{Malformed, field};
use super::raw::{Value, text};
use super::samples::Sample;

fn named(name: &str) -> GroupId {
    GroupId::new(name).expect("valid")
}

pub fn samples() -> Vec<Sample> {
    let read = |after: Option<&str>| ReadGroups {
        request: 24,
        after: after.map(named),
    };
    let groups = |groups: Vec<GroupId>, more| Groups {
        request: 24,
        groups,
        more,
    };
    let most = (0..GROUPS_LISTED_MAX).map(|number| named(&format!("g{number:02}")));
    vec![
        ("read_groups", read(None).into()),
        ("read_more_groups", read(Some("général ☕")).into()),
        ("groups", groups(vec![named("crew"), named("town")], false).into()),
        ("no_groups", groups(Vec::new(), false).into()),
        ("most_groups", groups(most.collect(), true).into()),
    ]
}

pub fn fields(message: &Message) -> Option<Json> {
    Some(match message {
        Message::ReadGroups(m) => json!({
            "request": m.request.to_string(), "after_name": m.after.as_ref().map_or("", GroupId::as_str),
        }),
        Message::Groups(m) => json!({
            "request": m.request.to_string(), "groups": m.groups.iter().map(GroupId::as_str).collect::<Vec<_>>(),
            "more": m.more,
        }),
        _ => return None,
    })
}

pub fn malformed() -> Vec<Malformed> {
    let groups = |names: Vec<String>| vec![(0, Value::U64(8)), (1, Value::Texts(names))];
    let names = |names: &[&str]| groups(names.iter().map(|name| (*name).to_owned()).collect());
    let many = (0..=GROUPS_LISTED_MAX).map(|number| format!("g{number:03}"));
    let long = text("x".repeat(65));
    vec![
        field(
            "read_groups_after_no_name",
            50,
            8,
            &vec![(0, Value::U64(8)), (1, long)],
        ),
        field("groups_101", 51, 8, &groups(many.collect())),
        field("groups_backwards", 51, 8, &names(&["b", "a"])),
        field("groups_one_twice", 51, 8, &names(&["a", "a"])),
        field("groups_without_a_name", 51, 8, &names(&[""])),
    ]
}
