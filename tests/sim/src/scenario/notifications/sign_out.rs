//! Users whom the back end signs out: their devices go, sessions with an older token end, and a newer token works.

use std::time::Duration;

use anyhow::{Result, bail};
use futures_util::future::try_join_all;
use rand::RngExt as _;
use throng_client::{Client as Sdk, CloseReason, Code, ConnectError, State};
use throng_protocol::cluster::{DeviceOperation, DeviceReply, Reply};
use tokio::join;
use tokio::time::timeout;

use super::devices::{CHANGING, Devices, Slot, Token};
use super::{Env, PROPAGATION};
use crate::history::User;
use crate::host::EPOCH_MS;
use crate::net::Us;
use crate::requests;
use crate::run::LATE_US;
use crate::scenario::kit::{SECOND, wait};
use crate::token;

/// A time of issue that precedes the run on every clock, in Unix seconds.
pub(super) const BEFORE_THE_RUN_S: u64 = EPOCH_MS / 1_000 - 60;

/// The time after the faults by which revoked sessions must have ended: links are replaced, and leaders elected.
const RECOVERY: Us = 15_000_000;

/// Signs users out at random times, while they use their devices.
pub(super) async fn under_faults(env: &Env, devices: &Devices, end: Us) -> Result<()> {
    let users = [User(4), User(5), User(6)].map(async |user| {
        let due = env.random_of("sign-out", user).random_range(env.now()..end);
        let session = env.sign_in(user).await?;
        let ((), returned) = join!(devices.use_devices(user, &session, due + SECOND / 2), async {
            wait(due.saturating_sub(env.now())).await;
            sign_out(env, devices, (user, &session), end + RECOVERY).await
        });
        devices.use_devices(user, &returned?, end).await;
        anyhow::Ok(())
    });
    try_join_all(users).await.map(drop)
}

/// Signs out one more user, whose sessions must end in time.
pub(super) async fn without_faults(env: &Env, devices: &Devices) -> Result<()> {
    let user = User(7);
    let session = env.sign_in(user).await?;
    devices
        .register(&session, Slot { user, name: 0 }, Token(0))
        .await?;
    sign_out(env, devices, (user, &session), 0).await.map(drop)
}

/// Signs a user out, and returns a session with a new token. Revoked sessions may last until `tolerated`.
async fn sign_out(env: &Env, devices: &Devices, (user, session): (User, &Sdk), tolerated: Us) -> Result<Sdk> {
    let at_ms = revoke(env, devices, user).await?;
    let later = async {
        match env.sign_in(user).await {
            Ok(later) => {
                let (registered, ()) = join!(
                    devices.register(&later, Slot { user, name: CHANGING }, Token(0)),
                    expect_end(env, user, &later, tolerated)
                );
                env.check("registrations with a revoked token", registered.is_err(), || {
                    format!("{user} has succeeded")
                });
            }
            Err(error) => {
                let is_refused = matches!(error.downcast_ref(), Some(ConnectError::Closed(reason)) if is_revocation(reason));
                env.check("ends of revoked sessions", is_refused, || {
                    format!("{user} cannot connect: {error}")
                });
            }
        }
    };
    let renewed = async {
        // The Server API answers a sign-out when the next second has begun.
        wait(SECOND).await;
        env.connect_with(user, token::issued_at(user, at_ms / 1_000 + 1))
            .await
    };
    let ((), (), renewed) = join!(expect_end(env, user, session, tolerated), later, renewed);
    let renewed = renewed?;
    // Its last list of devices fails if it has been ended too.
    devices.returned.lock().push((user, renewed.clone()));
    Ok(renewed)
}

/// Repeats a sign-out until it is acked, and returns its time.
async fn revoke(env: &Env, devices: &Devices, user: User) -> Result<u64> {
    let member = env.register(&[user]).await?.remove(0);
    let request = requests::devices(member, DeviceOperation::SignOut);
    let slots: Vec<Slot> = (0..CHANGING).map(|name| Slot { user, name }).collect();
    loop {
        match devices
            .tokens
            .write(env, (&slots, None), env.back_end.ask(&request))
            .await
        {
            Ok(Reply::Devices(DeviceReply::SignedOut { at_ms })) => return Ok(at_ms),
            Ok(other) => bail!("expected the time of a sign-out, got {other:?}"),
            // If this attempt arrived after the next one, it would rightly revoke the new token too.
            Err(_) => wait(LATE_US).await,
        }
    }
}

async fn expect_end(env: &Env, user: User, session: &Sdk, tolerated: Us) {
    let limit = Duration::from_micros(tolerated.saturating_sub(env.now()).max(PROPAGATION));
    let mut states = session.state();
    let closed = states.wait_for(|state| matches!(state, State::Closed(_)));
    let _ = timeout(limit, closed).await;
    let state = states.borrow().clone();
    let has_ended = matches!(&state, State::Closed(reason) if is_revocation(reason));
    env.check("ends of revoked sessions", has_ended, || {
        format!("a session of {user} is {state:?}")
    });
}

fn is_revocation(reason: &CloseReason) -> bool {
    matches!(
        reason,
        CloseReason::Refused {
            code: Some(Code::TokenInvalid),
            ..
        }
    )
}
