//! The vectors of a user's permissions: `ReadRights` and `Rights`.

use serde_json::{Value as Json, json};
use throng_protocol::ids::{GroupId, RoleId};
use throng_protocol::message::{Message, ReadRights, Rights};

use super::malformed::{Malformed, field};
use super::raw::Value;
use super::samples::{Sample, group};

pub fn samples() -> Vec<Sample> {
    let rights = |permissions: &[&str], roles: &[&str], muted_until_ms| Rights {
        request: 23,
        permissions: permissions.iter().map(|name| (*name).to_owned()).collect(),
        roles: roles
            .iter()
            .map(|role| RoleId::new(role).expect("valid"))
            .collect(),
        muted_until_ms,
        reactions: None,
    };
    let allowing = |names: &[&str]| Rights {
        reactions: Some(names.iter().copied().map(super::reactions::name).collect()),
        ..rights(&["expand"], &[], 0)
    };
    let read = |group| ReadRights { request: 23, group };
    let other = GroupId::new("général ☕").expect("valid");
    vec![
        ("read_rights", read(group()).into()),
        ("read_rights_elsewhere", read(other).into()),
        (
            "rights",
            rights(&["send", "kick"], &["moderator"], 1_795_478_400_000).into(),
        ),
        ("no_rights", rights(&[], &[], 0).into()),
        ("rights_with_two_reactions", allowing(&["👍", ":party:"]).into()),
        ("rights_without_reactions", allowing(&[]).into()),
    ]
}

pub fn fields(message: &Message) -> Option<Json> {
    Some(match message {
        Message::ReadRights(m) => json!({"request": m.request.to_string(), "group": m.group.as_str()}),
        Message::Rights(m) => json!({
            "request": m.request.to_string(), "permissions": m.permissions,
            "roles": m.roles.iter().map(RoleId::as_str).collect::<Vec<_>>(),
            "muted_until_ms": m.muted_until_ms.to_string(), "restricts_reactions": m.reactions.is_some(),
            "reactions": m.reactions.clone().unwrap_or_default(),
        }),
        _ => return None,
    })
}

pub fn malformed() -> Vec<Malformed> {
    let names = |count: usize| Value::Texts((0..count).map(|number| format!("r{number}")).collect());
    vec![
        field("read_rights_without_a_group", 48, 8, &vec![(0, Value::U64(8))]),
        field("rights_33", 49, 8, &vec![(0, Value::U64(8)), (1, names(33))]),
        field(
            "rights_of_33_roles",
            49,
            8,
            &vec![(0, Value::U64(8)), (2, names(33))],
        ),
    ]
}
