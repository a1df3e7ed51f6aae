//! Devices, activity and sign-out.

use std::time::Instant;

use serde_json::{Value, json};

use super::peer::{Peer, TIMEOUT};
use super::{Cast, each, matches, with};
use crate::rust;

/// A valid public key: the generator of P-256, uncompressed.
const GENERATOR: &str = "046b17d1f2e12c4247f8bce6e563a440f277037d812deb33a0f4a13945d898c296\
                         4fe342e2fe1a7f9b8ee7eb4a7c0f9e162bce33576b315ececbb6406837bf51f5";

fn registration(token: &str) -> Value {
    let byte = |at| u8::from_str_radix(&GENERATOR[at..at + 2], 16).expect("hexadecimal");
    let key: Vec<u8> = (0..GENERATOR.len()).step_by(2).map(byte).collect();
    json!({"provider": "fcm", "token": token, "language": "de-CH", "hide_previews": true, "thread_badge": true, "p256dh": key, "auth": vec![200; 16]})
}

/// Waits until the back end sees this state of a user's devices.
#[track_caller]
fn back_end_sees(cast: &Cast, peer: &Peer, wanted: &Value) {
    let deadline = Instant::now() + TIMEOUT;
    loop {
        let found = cast
            .stage
            .call("GET", &format!("users/{}/devices", peer.user), &json!({}));
        if matches(&found, wanted) {
            return;
        }
        assert!(
            Instant::now() < deadline,
            "{}: still {found}, not {wanted}",
            peer.user
        );
    }
}

/// The peers register the same push token in turn, and it must have only one owner at a time. Each then registers its own device.
pub fn register(cast: &Cast) {
    let (none, resold) = (json!({}), registration("a-phone-that-is-resold-1234"));
    cast.peers[0].call("register_device", &resold);
    for (peer, next) in cast.pairs() {
        next.call("register_device", &resold);
        let listed = json!({"name": next.user, "provider": "fcm", "token_hint": "1234", "language": "de-CH", "hide_previews": true});
        next.expect("devices", &none, &json!([listed]));
        peer.expect("devices", &none, &json!([]));
    }
    for peer in &cast.peers {
        let own = registration(&format!("the-phone-of-{}", peer.user));
        let mut off_curve = own.clone();
        off_curve["p256dh"][64] = json!(0);
        for invalid in [off_curve, with(&own, json!({"token": "x".repeat(5_000)}))] {
            peer.refused("register_device", &invalid, "invalid_field");
        }
        peer.call("register_device", &own);
        let tablet = format!("users/{}/devices/a-tablet", peer.user);
        cast.stage.call("PUT", &tablet, &json!({"language": "en"}));
        assert_eq!(
            each(&peer.call("devices", &none), "name"),
            json!(["a-tablet", peer.user])
        );
        peer.call("remove_device", &json!({"name": "a-tablet"}));
        peer.expect("devices", &none, &json!([{"name": peer.user}]));
    }
}

/// Activity reports reach the session leader.
pub fn report_activity(cast: &Cast) {
    for active in [true, false] {
        let state = json!({"active": active});
        for peer in &cast.peers {
            peer.call("set_active", &state);
        }
        for peer in &cast.peers {
            back_end_sees(cast, peer, &state);
        }
    }
}

/// A sign-out by the back end closes a client permanently. Only Rust and TypeScript are tested: the other SDKs wrap the Rust SDK's session.
pub fn are_signed_out(cast: &Cast) {
    let drivers = [rust::driver(), cast.network.typescript()].into_iter().flatten();
    let peers: Vec<Peer> = drivers
        .map(|driver| Peer::start("zoe", driver, &cast.stage))
        .collect();
    cast.stage.call("POST", "users/zoe/sign-out", &json!({}));
    for peer in peers {
        peer.poll("state", &json!({}), |state| state == "closed");
        peer.finish();
    }
}

/// Each peer removes its device and closes. This must be the last step.
pub fn sign_out(cast: &Cast) {
    for peer in &cast.peers {
        peer.call("sign_out", &json!({}));
        peer.expect("state", &json!({}), &json!("closed"));
        peer.call("sign_out_locally", &json!({}));
        back_end_sees(cast, peer, &json!({"devices": []}));
    }
}
