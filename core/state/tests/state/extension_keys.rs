//! The protection of the app's extension keys, from cluster version 5.

use throng_protocol::code::Code;
use throng_protocol::model::{Change, Permissions};
use throng_state::Reply;
use throng_state::testing::MapView;

use crate::changes::{change, command, expand};
use crate::support::*;

const APP: u64 = 0;
const MODERATOR: u64 = 1;
const MEMBER: u64 = 2;

/// Whether a change is accepted; otherwise it must be forbidden.
fn attempt(shard: &mut MapView, by: u64, what: Change, lock: Option<bool>) -> bool {
    let mut change = change(by, 100 + shard.index, 1, what);
    change.lock = lock;
    if by != MEMBER {
        change.claims.permissions = Permissions::ALL;
    }
    let reply = shard.reply(&command(&change));
    assert!(
        matches!(reply, Reply::Changed { .. }) || is_refused(&reply, Code::Forbidden),
        "{reply:?}"
    );
    matches!(reply, Reply::Changed { .. })
}

fn set(shard: &mut MapView, by: u64, key: &str, lock: Option<bool>) {
    assert!(attempt(shard, by, expand(&[(key, "value")], &[]), lock));
}

/// Those who may overwrite a key, who must also be those who may remove it.
fn writers(shard: &MapView, key: &str) -> Vec<u64> {
    let [set, remove] = [expand(&[(key, "forged")], &[]), expand(&[], &[key])].map(|what| {
        Vec::from_iter(
            [APP, MODERATOR, MEMBER]
                .into_iter()
                .filter(|by| attempt(&mut shard.clone(), *by, what.clone(), None)),
        )
    });
    assert_eq!(set, remove);
    set
}

/// A shard with a message that was sent with the key `initial`.
fn with_message(level: u16, sender: u64) -> MapView {
    let (mut shard, mut sent) = (message_shard_at(1, level), message(sender, 1, "pay here"));
    sent.expansion = vec![("initial".into(), "value".into())];
    appends(&mut shard, &sent);
    shard
}

#[test]
fn members_cannot_change_the_apps_keys_on_a_system_message_even_from_version_4() {
    for level in [4, 5] {
        let shard = &mut with_message(level, APP);
        for (by, key) in [(MEMBER, "later"), (APP, "later"), (MEMBER, "vote")] {
            set(shard, by, key, None);
        }
        assert_eq!(writers(shard, "initial").contains(&MEMBER), level == 4);
        raise(shard, 5);
        for key in ["initial", "later"] {
            assert_eq!(writers(shard, key), [APP, MODERATOR], "{key} of version {level}");
        }
        for key in ["vote", "new"] {
            assert_eq!(
                writers(shard, key),
                [APP, MODERATOR, MEMBER],
                "{key} of version {level}"
            );
        }
        set(shard, MODERATOR, "initial", None);
        assert_eq!(writers(shard, "initial"), [APP, MODERATOR]);
    }
}

#[test]
fn a_lock_holds_against_all_members_until_the_app_unlocks_the_key() {
    let shard = &mut with_message(5, MEMBER);
    for (by, lock, is_locked) in [
        (MEMBER, Some(true), false),
        (APP, None, false),
        (APP, Some(true), true),
        (APP, None, true),
        (APP, Some(false), false),
    ] {
        set(shard, by, "initial", lock);
        assert_eq!(
            writers(shard, "initial").len(),
            if is_locked { 1 } else { 3 },
            "{by} {lock:?}"
        );
    }
}
