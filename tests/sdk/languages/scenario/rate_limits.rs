//! Rate limits: a send waits and reports why, and a signal fails.

use std::time::{SystemTime, UNIX_EPOCH};

use serde_json::{Value, json};

use super::{Cast, contains, matches, with};

/// Below the deadline of a send, and above the time that a busy machine takes for two.
const SLOW_MODE_S: u64 = 100;

pub fn wait(cast: &Cast) {
    // In the shared group the peers have `manage`, which exempts them from slow mode.
    let back_end =
        |method: &str, path: &str, body: Value| cast.stage.call(method, &format!("groups/shop{path}"), &body);
    let users: Vec<&str> = cast.peers.iter().map(|peer| peer.user).collect();
    back_end("PUT", "", json!({"creator": "mayor"}));
    back_end("PUT", "/channels/queue", json!({}));
    back_end("POST", "/members", json!({"users": users}));
    let queue = &json!({"group": "shop", "channel": "queue"});
    let limits = json!({"slow_mode": {"seconds": SLOW_MODE_S}, "signal": {"rate": 1, "per_seconds": 3_600}});
    back_end("PATCH", "/channels/queue/rate-limits", limits);
    let message = with(queue, json!({"text": "me too"}));
    let signal = with(queue, json!({"content_type": "wave", "text": ""}));
    for peer in &cast.peers {
        // The first refusal also shows that the limits have reached the channel's leader.
        let error = peer.until_refused("signal", &signal);
        assert_eq!(error["code"], "rate_limited", "{}", peer.user);
        let limit = &error["rate_limit"];
        assert!(
            matches(limit, &json!({"scope": "channel", "kind": "signal"})),
            "{}: {limit}",
            peer.user
        );
        let now_s = SystemTime::now()
            .duration_since(UNIX_EPOCH)
            .expect("a clock")
            .as_secs();
        let until_s = limit["until_ms"].as_u64().expect("a time") / 1_000;
        assert!(
            (now_s + 3_000..=now_s + 3_601).contains(&until_s),
            "{}: {limit}",
            peer.user
        );

        peer.expect("rate_limits", &json!({}), &json!([]));
        peer.call("send", &message);
        peer.call("send_cancelled", &message);
        let slow_mode = with(queue, json!({"scope": "channel", "kind": "slow_mode"}));
        peer.poll("rate_limits", &json!({}), |limits| contains(limits, &slow_mode));
        peer.expect("state", &json!({}), &json!("open"));
    }
}
