//! Private groups, invitations and member search.

use serde_json::{Value, json};

use super::{Cast, TOWN, with};

/// The methods that no release up to 0.2 can serve.
pub const METHODS: [&str; 10] = [
    "create_group_with_policy",
    "set_join_policy",
    "join_policy",
    "hand_over",
    "create_invitation",
    "invitations",
    "revoke_invitation",
    "preview_invitation",
    "accept_invitation",
    "search_members",
];

const HOUR_MS: u64 = 3_600_000;

/// Each peer creates a private group, invites its neighbour, and hands the group over.
pub fn invite_and_hand_over(cast: &Cast) {
    for (owner, guest) in cast.pairs() {
        let name = format!("family-{}", owner.user);
        let group = json!({"group": name});
        let policy = |closed: bool, locked: bool, is_creator: bool| json!({"closed": closed, "locked": locked, "is_creator": is_creator});
        owner.call("create_group_with_policy", &with(&group, json!({"closed": true})));
        owner.call("set_group_profile", &with(&group, json!({"title": "Family"})));
        owner.expect("join_policy", &group, &policy(true, false, true));
        guest.refused("join", &group, "forbidden");

        let unusable = with(&group, json!({"uses_max": 0}));
        owner.refused("create_invitation", &unusable, "invalid_field");
        let terms = with(&group, json!({"lifetime_ms": HOUR_MS, "uses_max": 2}));
        let (limited, default) = (
            owner.call("create_invitation", &terms),
            owner.call("create_invitation", &group),
        );
        let end = |invitation: &Value| invitation["expires_ms"].as_u64().expect("a time");
        let hours = (end(&default) - end(&limited)) / HOUR_MS;
        assert_eq!(hours, 7 * 24 - 1, "{}: {limited} {default}", owner.user);
        let code = |invitation: &Value| with(&group, json!({"code": invitation["code"]}));
        owner.call("revoke_invitation", &code(&default));
        guest.refused("preview_invitation", &code(&default), "forbidden");

        let preview = json!({"title": "Family", "members": 1, "is_member": false});
        guest.expect("preview_invitation", &code(&limited), &preview);
        guest.call("accept_invitation", &code(&limited));
        let preview = json!({"members": 2, "is_member": true});
        guest.expect("preview_invitation", &code(&limited), &preview);
        let used = with(&limited, json!({"inviter": owner.user, "uses": 1, "uses_max": 2}));
        owner.expect("invitations", &group, &json!([used]));

        // The old creator loses `invite`, and so only the app's code is left.
        owner.call("hand_over", &with(&group, json!({"user": guest.user})));
        let path = format!("groups/{name}/invitations");
        let of_app = cast.stage.call("POST", &path, &json!({"seconds": 3_600}));
        let listed = json!([{"code": of_app["code"], "inviter": null, "expires_ms": of_app["expires_ms"], "uses_max": null}]);
        guest.expect("invitations", &group, &listed);

        for closed in [false, true] {
            guest.call("set_join_policy", &with(&group, json!({"closed": closed})));
            owner.expect("join_policy", &group, &policy(closed, false, false));
        }
        let path = format!("groups/{name}/policy");
        cast.stage.call("PUT", &path, &json!({"join": "closed"}));
        guest.expect("join_policy", &group, &policy(true, true, true));
    }
}

/// Each peer finds its neighbour. It needs the role and the display names of the steps in `people`.
pub fn search_members(cast: &Cast) {
    for (peer, next) in cast.pairs() {
        let by_name = json!({"group": TOWN, "prefix": next.user.to_uppercase()});
        // A result is incomplete until every shard has built its index.
        let found = peer.poll("search_members", &by_name, |found| found["incomplete"] == false);
        let member = json!({"user": next.user, "display_name": "renamed", "roles": ["regulars"]});
        assert_eq!(found["members"], json!([member]), "{}", peer.user);

        let by_display_name = json!({"group": TOWN, "prefix": "rén"});
        let one = json!({"members": [{"display_name": "renamed"}], "incomplete": true});
        peer.expect(
            "search_members",
            &with(&by_display_name, json!({"limit": 1})),
            &one,
        );

        let access = "/channels/council/access/members";
        cast.back_end("POST", access, &json!({"users": [peer.user]}));
        let in_council = with(&by_display_name, json!({"channel": "council"}));
        peer.expect(
            "search_members",
            &in_council,
            &json!({"members": [{"user": peer.user}]}),
        );
        cast.back_end("DELETE", &format!("{access}/{}", peer.user), &json!({}));
    }
}

/// No SDK falls back to creating an open group.
pub fn are_not_supported(cast: &Cast) {
    let args = json!({"group": "family", "closed": true, "user": "mayor", "code": "0", "prefix": "m"});
    for peer in &cast.peers {
        for op in METHODS {
            peer.refused(op, &args, "not_supported");
        }
        peer.refused("join", &args, "group_unknown");
    }
}
