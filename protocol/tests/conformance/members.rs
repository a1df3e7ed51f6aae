//! The vectors about the members of a group.

use serde_json::{Value as Json, json};
use throng_protocol::cluster::{MEMBER_ROLES_MAX, ROLES_MAX};
use throng_protocol::ids::{ChannelId, RoleId, UserNumber};
use throng_protocol::limits::{DISPLAY_NAME_BYTES_MAX, MEMBERS_CURSOR_BYTES_MAX, MEMBERS_MAX};
use throng_protocol::message::{
    FindMembers, Member, MemberMatch, MemberMatches, Members, Message, ReadMembers, SearchMembers,
};
use throng_protocol::session::client::CommandError;

use super::json::long;
use super::malformed::{Malformed, field};
use super::raw::{Value, text};
use super::samples::{Sample, channel, group, user};
use super::support::{Client, read};

fn member(name: &str, number: u64, roles: &[&str]) -> Member {
    Member {
        user: user(name),
        number: UserNumber(number),
        roles: roles
            .iter()
            .map(|role| RoleId::new(role).expect("valid"))
            .collect(),
    }
}

fn search(channel: Option<ChannelId>, prefix: &str, limit: u32) -> SearchMembers {
    SearchMembers {
        request: 40,
        group: group(),
        channel,
        prefix: prefix.to_owned(),
        limit,
    }
}

fn matches(members: &[Member], display_names: &[&str], incomplete: bool) -> Message {
    let named = members
        .iter()
        .zip(display_names)
        .map(|(member, name)| MemberMatch {
            member: member.clone(),
            display_name: (*name).to_owned(),
        });
    Message::from(MemberMatches {
        request: 40,
        members: named.collect(),
        incomplete,
    })
}

pub fn samples() -> Vec<Sample> {
    let read = |channel, cursor: &str, limit| ReadMembers {
        request: 40,
        group: group(),
        channel,
        cursor: cursor.to_owned(),
        limit,
    };
    let find = |users| FindMembers {
        request: 40,
        group: group(),
        users,
    };
    let page = |members, next: &str, count| Members {
        request: 40,
        members,
        next: next.to_owned(),
        count,
    };
    let members = vec![
        member("ann", 3, &["helper", "moderator"]),
        member("bob", 4, &[]),
        member("жора", 1 << 40, &["helper"]),
    ];
    vec![
        ("read_members", read(None, "", 0).into()),
        (
            "read_more_members_of_a_channel",
            read(Some(channel()), "opaque", 100).into(),
        ),
        ("find_members", find(vec![user("ann"), user("жора")]).into()),
        ("count_members", find(Vec::new()).into()),
        ("search_members", search(None, "小明", 0).into()),
        (
            "search_members_of_a_channel",
            search(Some(channel()), &"é".repeat(128), 100).into(),
        ),
        (
            "member_matches",
            matches(&members, &["Ann Brown", "", "Жора B."], false),
        ),
        ("member_matches_empty_but_incomplete", matches(&[], &[], true)),
        ("members", page(members, "", 3).into()),
        (
            "members_empty_but_not_last",
            page(Vec::new(), "opaque", 1 << 33).into(),
        ),
    ]
}

pub fn fields(message: &Message) -> Option<Json> {
    Some(match message {
        Message::ReadMembers(m) => json!({
            "request": long(m.request), "group": m.group, "channel": m.channel.as_ref().map_or("", ChannelId::as_str),
            "cursor": m.cursor, "limit": m.limit,
        }),
        Message::FindMembers(m) => json!({"request": long(m.request), "group": m.group, "users": m.users}),
        Message::Members(m) => {
            let member = |m: &Member| json!({"user": m.user, "number": long(m.number.0), "roles": m.roles});
            json!({
                "request": long(m.request), "members": m.members.iter().map(member).collect::<Json>(),
                "next": m.next, "count": long(m.count),
            })
        }
        Message::SearchMembers(m) => json!({
            "request": long(m.request), "group": m.group, "channel": m.channel.as_ref().map_or("", ChannelId::as_str),
            "prefix": m.prefix, "limit": m.limit,
        }),
        Message::MemberMatches(m) => json!({
            "request": long(m.request), "incomplete": m.incomplete,
            "members": m.members.iter().map(|MemberMatch { member, display_name }| json!({
                "user": member.user, "number": long(member.number.0), "display_name": display_name, "roles": member.roles,
            })).collect::<Json>(),
        }),
        _ => return None,
    })
}

pub fn malformed() -> Vec<Malformed> {
    let of_group = |slot, value| vec![(0, Value::U64(8)), (1, text("g")), (slot, value)];
    let page = |members| vec![(0, Value::U64(8)), (1, Value::Tables(members))];
    let many = Value::Texts(vec!["u".to_owned(); MEMBERS_MAX + 1]);
    let name = || text("n".repeat(DISPLAY_NAME_BYTES_MAX + 1));
    let cursor = text("c".repeat(MEMBERS_CURSOR_BYTES_MAX + 1));
    vec![
        field("read_members_limit_101", 68, 8, &of_group(4, Value::U32(101))),
        field("read_members_cursor_513", 68, 8, &of_group(3, cursor)),
        field("read_members_of_no_channel", 68, 8, &of_group(2, text("a\nb"))),
        field("find_members_101", 70, 8, &of_group(2, many)),
        field(
            "members_101",
            69,
            8,
            &page(vec![vec![(0, text("u"))]; MEMBERS_MAX + 1]),
        ),
        field("member_without_a_name", 69, 8, &page(vec![Vec::new()])),
        field("search_members_prefix_257", 151, 8, &of_group(3, name())),
        field("search_members_limit_101", 151, 8, &of_group(4, Value::U32(101))),
        field(
            "member_matches_101",
            152,
            8,
            &page(vec![vec![(0, text("u"))]; MEMBERS_MAX + 1]),
        ),
        field("member_match_without_a_name", 152, 8, &page(vec![Vec::new()])),
        field(
            "member_match_display_name_257",
            152,
            8,
            &page(vec![vec![(0, text("u")), (2, name())]]),
        ),
    ]
}

#[test]
fn the_largest_pages_of_members_and_matches_fit_in_a_frame() {
    let roles: Vec<_> = (0..ROLES_MAX).map(|role| format!("{role:064}")).collect();
    let members = (0..MEMBERS_MAX).map(|number| {
        let held = roles.iter().cycle().skip(3 * number).take(MEMBER_ROLES_MAX);
        member(
            &format!("{number:064}"),
            u64::MAX,
            &held.map(String::as_str).collect::<Vec<_>>(),
        )
    });
    let (members, name) = (Vec::from_iter(members), "n".repeat(DISPLAY_NAME_BYTES_MAX));
    let found = matches(&members, &[name.as_str(); MEMBERS_MAX], true);
    assert_eq!(read(&found.encode()), found);
    let page = Message::from(Members {
        request: 1,
        members,
        next: "c".repeat(MEMBERS_CURSOR_BYTES_MAX),
        count: u64::MAX,
    });
    assert_eq!(read(&page.encode()), page);
}

#[test]
fn a_search_beyond_the_limits_is_refused_locally() {
    let (mut client, prefix) = (Client::new(), "p".repeat(DISPLAY_NAME_BYTES_MAX + 1));
    for request in [search(None, &prefix, 0), search(None, "p", 101)] {
        assert!(matches!(
            client.machine.call(0, request),
            Err(CommandError::Count { .. })
        ));
    }
    assert!(client.machine.call(0, search(None, &prefix[1..], 100)).is_ok());
}
