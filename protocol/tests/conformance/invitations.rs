//! Closed groups, hand-over and invitations: their vectors, and the client's rules for them.

use serde_json::{Value as Json, json};
use throng_protocol::ids::UserId;
use throng_protocol::limits::{
    INVITATION_CODE_BYTES_MAX, INVITATION_LIFETIME_S_MAX, INVITATIONS_MAX, NAME_BYTES_MAX, TITLE_BYTES_MAX,
};
use throng_protocol::message::{
    AcceptInvitation, Capabilities, CreateGroupWithPolicy, CreateInvitation, Done, HandOver, Invitation,
    InvitationPreview, Invitations, JoinPolicy, Message, PreviewInvitation, ReadInvitations, ReadJoinPolicy,
    RevokeInvitation, SetJoinPolicy, UNSENT,
};
use throng_protocol::session::client::CommandError;

use super::capabilities::connect;
use super::json::long;
use super::malformed::{Malformed, field};
use super::raw::{Value, text};
use super::samples::{Sample, group, user};
use super::support::{Client, read};

const CODE: &str = "5f1c9a7be3d24c6880a1f04d9b27e6c3";

#[rustfmt::skip]
fn invitation(code: &str, inviter: Option<UserId>, uses: u32, uses_max: u32) -> Invitation {
    Invitation { code: code.to_owned(), inviter, expires_ms: 1_796_083_200_000, uses, uses_max }
}

#[rustfmt::skip]
pub fn samples() -> Vec<Sample> {
    let (request, last, longest) = (93, u64::MAX, "c".repeat(INVITATION_CODE_BYTES_MAX));
    let create = |key, lifetime_s, uses_max| CreateInvitation { request, group: group(), key, lifetime_s, uses_max };
    let invitations = vec![invitation(CODE, Some(user("ann")), 2, 50), invitation(&longest, None, 0, 0)];
    vec![
        ("create_a_private_group", CreateGroupWithPolicy { request, group: group(), closed: true }.into()),
        ("create_an_open_group", CreateGroupWithPolicy { request, group: group(), closed: false }.into()),
        ("close_a_group", SetJoinPolicy { request, group: group(), closed: true }.into()),
        ("open_a_group", SetJoinPolicy { request, group: group(), closed: false }.into()),
        ("read_join_policy", ReadJoinPolicy { request, group: group() }.into()),
        ("read_join_policy_with_the_last_id", ReadJoinPolicy { request: last, group: group() }.into()),
        ("join_policy_private_for_its_creator", JoinPolicy { request, closed: true, locked: false, is_creator: true }.into()),
        ("join_policy_locked", JoinPolicy { request, closed: true, locked: true, is_creator: false }.into()),
        ("hand_over", HandOver { request, group: group(), user: user("bob") }.into()),
        ("hand_over_to_a_cyrillic_name", HandOver { request, group: group(), user: user("жора") }.into()),
        ("create_invitation", create(7, 0, 0).into()),
        ("create_invitation_for_a_year", create(u64::MAX, INVITATION_LIFETIME_S_MAX, 50).into()),
        ("read_invitations", ReadInvitations { request, group: group() }.into()),
        ("read_invitations_with_the_last_id", ReadInvitations { request: last, group: group() }.into()),
        ("invitations_of_a_member_and_the_app", Invitations { request, invitations }.into()),
        ("no_invitations", Invitations { request, invitations: Vec::new() }.into()),
        ("revoke_invitation", RevokeInvitation { request, group: group(), code: CODE.into() }.into()),
        ("revoke_the_longest_code", RevokeInvitation { request, group: group(), code: longest.clone() }.into()),
        ("preview_invitation", PreviewInvitation { request, group: group(), code: CODE.into() }.into()),
        ("preview_an_empty_code", PreviewInvitation { request, group: group(), code: String::new() }.into()),
        ("invitation_preview", InvitationPreview { request, title: "Семья".into(), members: 4, is_member: false }.into()),
        ("invitation_preview_for_a_member", InvitationPreview { request, title: String::new(), members: 1 << 33, is_member: true }.into()),
        ("accept_invitation", AcceptInvitation { request, group: group(), code: CODE.into() }.into()),
        ("accept_the_longest_code", AcceptInvitation { request, group: group(), code: longest }.into()),
    ]
}

#[rustfmt::skip]
pub fn fields(message: &Message) -> Option<Json> {
    Some(match message {
        Message::CreateGroupWithPolicy(CreateGroupWithPolicy { request, group, closed })
        | Message::SetJoinPolicy(SetJoinPolicy { request, group, closed }) => json!({"request": long(*request), "group": group, "closed": closed}),
        Message::ReadJoinPolicy(ReadJoinPolicy { request, group })
        | Message::ReadInvitations(ReadInvitations { request, group }) => json!({"request": long(*request), "group": group}),
        Message::RevokeInvitation(RevokeInvitation { request, group, code })
        | Message::PreviewInvitation(PreviewInvitation { request, group, code })
        | Message::AcceptInvitation(AcceptInvitation { request, group, code }) => json!({"request": long(*request), "group": group, "code": code}),
        Message::JoinPolicy(m) => json!({"request": long(m.request), "closed": m.closed, "locked": m.locked, "is_creator": m.is_creator}),
        Message::HandOver(m) => json!({"request": long(m.request), "group": m.group, "user": m.user}),
        Message::CreateInvitation(m) => json!({
            "request": long(m.request), "group": m.group, "key": long(m.key), "lifetime_s": m.lifetime_s, "uses_max": m.uses_max,
        }),
        Message::Invitations(m) => json!({
            "request": long(m.request),
            "invitations": m.invitations.iter().map(|m| json!({
                "code": m.code, "inviter": m.inviter.as_ref().map_or("", UserId::as_str), "expires_ms": long(m.expires_ms),
                "uses": m.uses, "uses_max": m.uses_max,
            })).collect::<Json>(),
        }),
        Message::InvitationPreview(m) => json!({"request": long(m.request), "title": m.title, "members": long(m.members), "is_member": m.is_member}),
        _ => return None,
    })
}

#[rustfmt::skip]
pub fn malformed() -> Vec<Malformed> {
    let of_group = |name, kind, slot, value| field(name, kind, 8, &vec![(0, Value::U64(8)), (1, text("g")), (slot, value)]);
    let with = |name, kind, value| field(name, kind, 8, &vec![(0, Value::U64(8)), (1, value)]);
    let code = || text("c".repeat(INVITATION_CODE_BYTES_MAX + 1));
    vec![
        with("create_with_policy_without_a_group", 139, text("")),
        of_group("hand_over_to_nobody", 143, 2, text("")),
        of_group("create_invitation_beyond_a_year", 144, 3, Value::U32(INVITATION_LIFETIME_S_MAX + 1)),
        of_group("revoke_invitation_code_65", 147, 2, code()),
        of_group("preview_invitation_code_65", 148, 2, code()),
        of_group("accept_invitation_code_65", 150, 2, code()),
        with("invitations_1001", 146, Value::Tables(vec![Vec::new(); INVITATIONS_MAX + 1])),
        with("invitation_code_65", 146, Value::Tables(vec![vec![(0, code())]])),
        with("invitation_with_an_invalid_inviter", 146, Value::Tables(vec![vec![(0, text("c")), (1, text("a\nb"))]])),
        with("invitation_preview_title_257", 149, text("t".repeat(TITLE_BYTES_MAX + 1))),
    ]
}

#[test]
fn the_largest_list_of_invitations_fits_in_a_frame() {
    let largest = |number| {
        let inviter = user(&format!("{number:0NAME_BYTES_MAX$}"));
        invitation(
            &format!("{number:0INVITATION_CODE_BYTES_MAX$}"),
            Some(inviter),
            1,
            2,
        )
    };
    let invitations = (0..INVITATIONS_MAX).map(largest).collect();
    let list = Message::from(Invitations {
        request: 1,
        invitations,
    });
    assert_eq!(read(&list.encode()), list);
}

#[test]
#[rustfmt::skip]
fn a_long_code_or_lifetime_is_refused_locally() {
    let (mut machine, request) = (Client::new().machine, UNSENT);
    let code = || "c".repeat(INVITATION_CODE_BYTES_MAX + 1);
    for outcome in [
        machine.call(0, CreateInvitation { request, group: group(), key: 1, lifetime_s: INVITATION_LIFETIME_S_MAX + 1, uses_max: 0 }),
        machine.call(0, RevokeInvitation { request, group: group(), code: code() }),
        machine.call(0, PreviewInvitation { request, group: group(), code: code() }),
        machine.call(0, AcceptInvitation { request, group: group(), code: code() }),
    ] {
        assert!(matches!(outcome, Err(CommandError::Count { .. })), "{outcome:?}");
    }
}

#[test]
#[rustfmt::skip]
fn creating_accepting_opening_and_handing_over_are_sent_in_call_order() {
    let (mut client, request) = (Client::new(), UNSENT);
    let machine = &mut client.machine;
    machine.call(0, CreateGroupWithPolicy { request, group: group(), closed: true }).expect("taken");
    machine.call(0, AcceptInvitation { request, group: group(), code: CODE.into() }).expect("taken");
    machine.call(0, SetJoinPolicy { request, group: group(), closed: false }).expect("taken");
    machine.call(0, HandOver { request, group: group(), user: user("bob") }).expect("taken");
    connect(&mut client, Some(Capabilities::all()));
    for kind in [139, 150, 140] {
        let sent = client.transmitted();
        assert_eq!(Vec::from_iter(sent.iter().map(Message::kind)), [kind]);
        let request = fields(&sent[0]).and_then(|fields| fields["request"].as_str()?.parse().ok());
        client.feed(0, Done { request: request.expect("a request id") });
    }
    assert!(matches!(client.transmitted()[..], [Message::HandOver(_)]));
}
