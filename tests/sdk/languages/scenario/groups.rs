//! Groups, channels, permissions, kicks and mutes.

use serde_json::json;

use super::{Cast, TOWN, contains, each, with};

/// All peers join the shared group, with a role and a user group.
pub fn join(cast: &Cast) {
    let town = json!({"group": TOWN});
    cast.back_end("PUT", "", &json!({"creator": "mayor"}));
    let permissions = json!({"permissions": ["mention_all", "delete_messages"]});
    cast.back_end("PUT", "/roles/regulars", &permissions);
    cast.back_end("PUT", "/user-groups/crew", &json!({}));
    for channel in ["attic", "hall", "council?private=true"] {
        cast.channel(channel);
    }
    cast.back_end("PUT", "/default-channel", &json!({"channel": "hall"}));
    cast.back_end("PUT", "/channels/attic/archive", &json!({}));

    for peer in &cast.peers {
        let user = peer.user;
        peer.expect("state", &json!({}), &json!("open"));
        peer.refused("rights", &town, "not_member");
        peer.refused("join", &json!({"group": "nowhere"}), "group_unknown");
        peer.refused("join", &json!({"group": "x".repeat(65)}), "invalid_field");
        peer.call("join", &town);
        peer.expect("groups", &json!({}), &json!([TOWN]));
        cast.back_end(
            "PUT",
            &format!("/members/{user}/roles"),
            &json!({"roles": ["regulars"]}),
        );
        cast.back_end("POST", "/user-groups/crew/members", &json!({"users": [user]}));
        peer.expect("rights", &town, &json!({"roles": ["regulars"], "muted": false}));
        let permissions = &peer.call("rights", &town)["permissions"];
        assert!(contains(permissions, &json!("mention_all")), "{permissions}");
        assert!(!contains(permissions, &json!("kick")), "{permissions}");

        cast.back_end(
            "POST",
            "/channels/council/access/members",
            &json!({"users": [user]}),
        );
        let channels = json!([
            {"channel": "attic", "private": false, "archived": true, "default": false},
            {"channel": "council", "private": true, "archived": false, "default": false},
            {"channel": "hall", "private": false, "archived": false, "default": true},
        ]);
        peer.expect("group_channels", &town, &channels);
        cast.back_end(
            "DELETE",
            &format!("/channels/council/access/members/{user}"),
            &json!({}),
        );
        let archived = with(&town, json!({"channel": "attic", "text": "dust"}));
        peer.refused("send", &archived, "channel_archived");
    }
}

/// Each peer creates a group, and mutes and kicks its neighbour there.
pub fn moderate(cast: &Cast) {
    for (owner, guest) in cast.pairs() {
        let name = format!("club-{}", owner.user);
        let group = json!({"group": name});
        let bar = with(&group, json!({"channel": "bar"}));
        let hello = with(&bar, json!({"text": "hello"}));
        let of_guest = with(&group, json!({"user": guest.user}));
        owner.call("create_group", &group);
        owner.call("create_channel", &bar);
        guest.refused("create_group", &group, "already_exists");
        guest.call("join", &group);
        guest.call("subscribe", &with(&bar, json!({"from": "head"})));
        guest.refused("kick", &with(&group, json!({"user": owner.user})), "forbidden");

        owner.call("mute", &with(&of_guest, json!({"seconds": 600})));
        guest.expect("rights", &group, &json!({"muted": true}));
        guest.refused("send", &hello, "muted");
        owner.call("unmute", &of_guest);
        guest.call("send", &hello);
        let history = owner.call("history", &with(&bar, json!({"limit": 10})));
        assert_eq!(each(&history, "sender"), json!([guest.user]));

        owner.call("kick", &of_guest);
        guest.event(&with(&bar, json!({"event": "ended", "code": "not_member"})));
        guest.refused("send", &hello, "not_member");
        owner.call("leave", &group);
        owner.expect("groups", &json!({}), &json!([TOWN]));
    }
}
