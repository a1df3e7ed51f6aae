//! Session setup, from a token to a resolved user. Independent lookups run concurrently to save round trips
//! to the core.

use throng_protocol::code::Code;
use throng_protocol::ids::DeviceId;

use super::Context;
use crate::cache::auth::{KeyWatch, check_served};
use crate::cache::directory::{Identity, Opens};
use crate::cache::rate_limits::ConnectionSlot;
use crate::live::lists::Revocation;
use crate::live::member::Login;
use crate::refused::Refused;
use crate::token::{Token, Verified};
use crate::upstream::Deadline;

/// A client whose session may open.
pub(super) struct Arrived {
    pub who: Identity,
    pub login: Login,
    pub token_expires_ms: u64,
    pub key: KeyWatch,
    pub slot: ConnectionSlot,
}

/// Verifies a token, resolves its user and applies the cap on connections. It never waits for a session shard.
pub(super) async fn arrive(
    context: &Context,
    token: &str,
    device: DeviceId,
    opens: Opens,
    now_ms: u64,
) -> Result<Box<Arrived>, Refused> {
    let (caches, by) = (&context.caches, Deadline::start());
    let parsed = Token::read(token)?;
    check_served(&context.settings.borrow(), &parsed.app)?;
    let claimed = caches.auth.claimed_without_keys(&parsed);
    // If the keys must be fetched, look up the user and the rate limits concurrently.
    let early = async {
        Ok::<_, Refused>(match claimed {
            Some((app, user)) => {
                let number = caches.directory.look_up_early(&app, &user, &opens, by);
                let (number, limits) = tokio::join!(number, caches.rate_limits.of_app(&app, by));
                (number, limits.ok())
            }
            None => (None, None),
        })
    };
    let verified = caches.auth.verify(parsed, now_ms, by);
    // Holding the limits keeps them cached until the app is known to be in use.
    let ((verified, issued_ms, key), (early, _limits)) = tokio::try_join!(verified, early)?;
    // Check that the app is still served: a reload of the settings may have removed it before the key was watched.
    check_served(&context.settings.borrow(), &verified.app)?;
    caches.revoked_tokens.check(token, by).await?;
    let Verified {
        app,
        user,
        expires_ms,
    } = verified;
    let number = async {
        match early {
            Some(number) => Ok(number),
            None => caches.directory.arrive(&app, &user, opens, by).await,
        }
    };
    let (number, limits) = tokio::try_join!(number, caches.rate_limits.of_app(&app, by))?;
    let who = Identity { app, user, number };
    let login = Login { device, issued_ms };
    if context
        .live
        .presence
        .signed_out_ms(&who)
        .is_some_and(|at_ms| login.predates(at_ms))
    {
        return Err(Refused::new(Code::TokenInvalid, Revocation::SignedOut.text()));
    }
    Ok(Box::new(Arrived {
        slot: limits.connect(&who)?,
        who,
        login,
        token_expires_ms: expires_ms,
        key,
    }))
}
