//! Authorization of signals: a user needs the same rights as for sending a message.

use throng_protocol::code::Code;
use throng_protocol::ids::{ChannelNumber, UserNumber};
use throng_protocol::model::{FenceKind, GrantClaims, Permissions};
use throng_state::testing::MapView;
use throng_state::{Reply, query};

use crate::support::*;

const CHANNEL: Option<ChannelNumber> = Some(ChannelNumber(1));

/// A member's default grant.
fn claims(number: u64) -> GrantClaims {
    message(number, 1, "x").claims
}

fn authorized(shard: &MapView, channel: Option<ChannelNumber>, claims: &GrantClaims) -> Result<u64, Reply> {
    query::signal(shard, channel, claims, 1_000).expect("readable")
}

fn code(result: Result<u64, Reply>) -> Code {
    match result {
        Err(Reply::Refused { code, .. }) => code,
        other => panic!("{other:?}"),
    }
}

#[test]
fn a_member_who_may_send_may_signal_in_a_channel_and_to_the_group() {
    let shard = message_shard(1);
    assert_eq!(authorized(&shard, CHANNEL, &claims(1)), Ok(0));
    assert_eq!(authorized(&shard, None, &claims(1)), Ok(0));
    let nowhere = Some(ChannelNumber(99));
    assert_eq!(
        code(authorized(&shard, nowhere, &claims(1))),
        Code::ChannelUnknown
    );
    let mut stranger = claims(1);
    stranger.group = group("other");
    assert_eq!(code(authorized(&shard, CHANNEL, &stranger)), Code::Forbidden);
}

#[test]
fn a_member_who_is_muted_or_lacks_the_send_permission_cannot_signal() {
    let shard = message_shard(1);
    let mut muted = claims(1);
    muted.muted_until = 1_001;
    let mut silent = claims(1);
    silent.permissions = Permissions::NONE;
    for channel in [CHANNEL, None] {
        assert_eq!(code(authorized(&shard, channel, &muted)), Code::Muted);
        assert_eq!(code(authorized(&shard, channel, &silent)), Code::Forbidden);
    }
    muted.muted_until = 1_000;
    assert_eq!(authorized(&shard, CHANNEL, &muted), Ok(0), "the mute is over");
}

#[test]
fn a_fence_stops_its_users_signals_and_others_signals_carry_its_version() {
    let mut shard = message_shard(1);
    let (kicked, other) = (claims(1), claims(2));
    let version = kicked.version + 1;
    take(&mut shard, fence(version, 1, FenceKind::Kick));
    assert_eq!(authorized(&shard, CHANNEL, &kicked), Err(Reply::GrantStale));
    assert_eq!(authorized(&shard, None, &kicked), Err(Reply::GrantStale));
    assert_eq!(authorized(&shard, CHANNEL, &other), Ok(version));
    // `signal_by_grant` is the check for a group that no edge follows. If the shard knows nothing of the group, it allows the signal.
    let by_grant = |claims| query::signal_by_grant(&shard, claims, 1_000).expect("readable");
    assert_eq!(by_grant(&kicked), Err(Reply::GrantStale));
    let elsewhere = GrantClaims {
        group: group("elsewhere"),
        fenced: 7,
        ..claims(1)
    };
    assert_eq!((by_grant(&other), by_grant(&elsewhere)), (Ok(()), Ok(())));
}

#[test]
fn an_archived_channel_accepts_signals_only_from_the_app() {
    let mut shard = message_shard(1);
    take(&mut shard, archive_delivery(ChannelNumber(1), true, 9));
    assert_eq!(
        code(authorized(&shard, CHANNEL, &claims(1))),
        Code::ChannelArchived
    );
    assert!(
        authorized(&shard, None, &claims(1)).is_ok(),
        "the group is not archived"
    );
    let mut app = claims(1);
    (app.number, app.version) = (UserNumber(0), u64::MAX);
    assert!(authorized(&shard, CHANNEL, &app).is_ok());
}
