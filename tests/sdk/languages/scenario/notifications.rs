//! Notification levels, quiet hours and the badge count.

use std::time::{SystemTime, UNIX_EPOCH};

use serde_json::{Value, json};

use super::lists::listed;
use super::messages::send;
use super::peer::Peer;
use super::{Cast, TOWN, matches, with};

const HOUR_MS: u64 = 3_600_000;

fn now_ms() -> u64 {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).expect("a clock");
    now.as_secs() * 1_000
}

fn inbox(peer: &Peer) -> Value {
    json!({"group": TOWN, "channel": format!("inbox-{}", peer.user)})
}

/// Each rule overrides the one before it, and the list follows. All peers set their levels before any list is checked, because list
/// updates take a second or two.
pub fn set_levels(cast: &Cast) {
    let town = json!({"group": TOWN});
    for (peer, next) in cast.pairs() {
        let inbox = inbox(next);
        next.call("mark_all_read", &json!({}));
        let unset = json!({"level": "all", "rule": "small_group", "until_ms": null, "channel": null});
        next.expect("notifications", &inbox, &unset);
        peer.call(
            "set_default_notifications",
            &with(&inbox, json!({"level": "named"})),
        );
        let default = json!({"level": "named", "rule": "channel_default", "channel_default": "named"});
        next.poll("notifications", &inbox, |found| matches(found, &default));

        next.call("set_notifications", &with(&town, json!({"level": "none"})));
        let muted =
            json!({"level": "none", "rule": "group_setting", "group": {"level": "none", "until_ms": null}});
        next.expect("notifications", &inbox, &muted);

        let before_ms = now_ms();
        next.call(
            "set_notifications",
            &with(&inbox, json!({"level": "mentions", "seconds": 3_600})),
        );
        let found = next.call("notifications", &inbox);
        let own = json!({"level": "mentions", "until_ms": found["until_ms"]});
        assert!(
            matches(&found, &json!({"rule": "channel_setting", "channel": own})),
            "{}: {found}",
            next.user
        );
        // A client's estimate of the cluster's clock lags by the delay of its welcome.
        let expected = before_ms + HOUR_MS - 60_000..now_ms() + HOUR_MS + 60_000;
        assert!(
            expected.contains(&found["until_ms"].as_u64().expect("a time")),
            "{}: {found}",
            next.user
        );
        let expired = with(&inbox, json!({"level": "all", "until_ms": before_ms - HOUR_MS}));
        next.refused("set_notifications", &expired, "invalid_field");

        send(peer, &inbox, json!({"text": "four"}));
        send(
            peer,
            &inbox,
            json!({"text": "five", "mentions": {"users": [next.user]}}),
        );
    }
    let row = json!({"unread": 2, "level": "mentions", "rule": "channel_setting", "badge": 1});
    for peer in &cast.peers {
        listed(peer, &with(&inbox(peer), row.clone()));
        peer.poll("badge", &json!({}), |badge| *badge == 1);
        peer.poll("is_list_truncated", &json!({}), |is_cut| *is_cut == false);
        peer.poll("is_list_partial", &json!({}), |is_partial| *is_partial == false);
    }
}

/// The global level and quiet hours lower the result, and can be removed.
pub fn lower(cast: &Cast) {
    let global = json!({});
    for peer in &cast.peers {
        let named = json!({"level": "named", "until_ms": now_ms() + HOUR_MS});
        peer.call("set_notifications", &named);
        let lowered = with(&named, json!({"rule": "global_level", "global": named}));
        peer.expect("notifications", &inbox(peer), &lowered);

        let nights =
            json!({"days": [0, 2, 6], "start": 1_350, "end": 425, "zone": "Asia/Tokyo", "level": "named"});
        peer.call("set_quiet_hours", &json!({"hours": nights}));
        peer.expect("notifications", &global, &json!({"quiet_hours": nights}));
        let always = with(
            &nights,
            json!({"days": [0, 1, 2, 3, 4, 5, 6], "start": 425, "level": "none"}),
        );
        peer.call("set_quiet_hours", &json!({"hours": always}));
        peer.expect(
            "notifications",
            &global,
            &json!({"level": "none", "rule": "quiet_hours"}),
        );
        for invalid in [json!({"zone": "Mars/Olympus"}), json!({"days": []})] {
            peer.refused(
                "set_quiet_hours",
                &json!({"hours": with(&nights, invalid)}),
                "invalid_field",
            );
        }

        peer.call("set_quiet_hours", &global);
        peer.call("set_notifications", &global);
        peer.call("set_default_notifications", &inbox(peer));
        let removed =
            json!({"rule": "channel_setting", "global": null, "quiet_hours": null, "channel_default": null});
        peer.poll("notifications", &inbox(peer), |found| matches(found, &removed));
    }
}

/// An edge of `524a827` has neither settings nor devices, but activity reports and sign-outs do not fail.
pub fn are_not_supported(cast: &Cast) {
    for peer in &cast.peers {
        for op in ["notifications", "set_notifications", "set_quiet_hours", "devices"] {
            peer.refused(op, &json!({}), "not_supported");
        }
        peer.call("set_active", &json!({"active": true}));
        peer.call("sign_out", &json!({}));
    }
}
