//! Session setup, from a token to a resolved user. Independent lookups run concurrently to save round trips
//! to the core.

use throng_protocol::code::Code;
use throng_protocol::ids::DeviceId;

use super::Context;
use crate::cache::auth::{KeyWatch, check_served};
use crate::cache::directory::{Identity, PrefetchList};
use crate::cache::rate_limits::ConnectionSlot;
use crate::live::lists::Revocation;
use crate::live::member::Login;
use crate::rejection::Rejection;
use crate::token::{Token, VerifiedClaims};
use crate::upstream::Deadline;

/// A client whose session may open.
pub(super) struct AuthenticatedClient {
    pub identity: Identity,
    pub login: Login,
    pub token_expires_ms: u64,
    pub key: KeyWatch,
    pub slot: ConnectionSlot,
}

/// Verifies a token, resolves its user and applies the cap on connections. It never waits for a session shard.
pub(super) async fn authenticate(
    context: &Context,
    token: &str,
    device: DeviceId,
    prefetch: PrefetchList,
    now_ms: u64,
) -> Result<Box<AuthenticatedClient>, Rejection> {
    let caches = &context.caches;
    let deadline = Deadline::start();
    let parsed = Token::read(token)?;
    check_served(&context.settings.borrow(), &parsed.app)?;
    let claimed = caches.auth.claimed_without_keys(&parsed);
    // If the keys must be fetched, look up the user and the rate limits concurrently.
    let early = async {
        Ok::<_, Rejection>(match claimed {
            Some((app, user)) => {
                let number = caches.directory.look_up_early(&app, &user, &prefetch, deadline);
                let (number, limits) = tokio::join!(number, caches.rate_limits.for_app(&app, deadline));
                (number, limits.ok())
            }
            None => (None, None),
        })
    };
    let verified = caches.auth.verify(parsed, now_ms, deadline);
    // Holding the limits keeps them cached until the app is known to be in use.
    let ((verified, issued_ms, key), (early, _limits)) = tokio::try_join!(verified, early)?;
    // Check that the app is still served: a reload of the settings may have removed it before the key was watched.
    check_served(&context.settings.borrow(), &verified.app)?;
    caches.revoked_tokens.check(token, deadline).await?;
    let VerifiedClaims {
        app,
        user,
        expires_ms,
    } = verified;
    let number = async {
        match early {
            Some(number) => Ok(number),
            None => {
                caches
                    .directory
                    .resolve_and_prefetch(&app, &user, prefetch, deadline)
                    .await
            }
        }
    };
    let (number, limits) = tokio::try_join!(number, caches.rate_limits.for_app(&app, deadline))?;
    caches.suspensions.check(number, now_ms, deadline).await?;
    let identity = Identity { app, user, number };
    let login = Login { device, issued_ms };
    if context
        .live
        .presence
        .signed_out_ms(&identity)
        .is_some_and(|at_ms| login.predates(at_ms))
    {
        return Err(Rejection::new(Code::TokenInvalid, Revocation::SignedOut.text()));
    }
    Ok(Box::new(AuthenticatedClient {
        slot: limits.connect(&identity)?,
        identity,
        login,
        token_expires_ms: expires_ms,
        key,
    }))
}
