//! The outbox.

use serde_json::json;

use super::{Cast, contains, each, with};

/// Two messages of a muted user fail and stay in the outbox. One is cancelled, and the other retried.
pub fn retry_and_cancel(cast: &Cast) {
    for (owner, guest) in cast.pairs() {
        let group = json!({"group": format!("post-{}", owner.user)});
        let at = with(&group, json!({"channel": "desk"}));
        owner.call("create_group", &group);
        owner.call("create_channel", &at);
        guest.call("join", &group);
        let of_guest = with(&group, json!({"user": guest.user, "seconds": 600}));
        owner.call("mute", &of_guest);

        let [cancelled, retried] = ["cancelled", "retried"].map(|text| {
            let id = guest.call("enqueue", &with(&at, json!({"text": text})));
            let failed = json!({"id": id, "text": text, "status": "failed", "code": "muted"});
            guest.poll("outbox", &json!({}), |outbox| contains(outbox, &failed));
            json!({"id": id})
        });
        owner.call("unmute", &of_guest);
        guest.call("cancel_send", &cancelled);
        guest.call("retry_send", &retried);
        guest.expect("flush", &json!({"timeout_ms": 40_000}), &json!(0));
        assert_eq!(each(&owner.call("history", &at), "text"), json!(["retried"]));
        let outbox = guest.call("outbox", &json!({}));
        assert!(!contains(&outbox, &cancelled), "{}: {outbox}", guest.user);
        owner.call("leave", &group);
        guest.call("leave", &group);
    }
}
