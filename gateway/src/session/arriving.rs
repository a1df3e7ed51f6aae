//! Session setup, from a token to a resolved user. Independent lookups run concurrently to save round trips
//! to the core.

use crate::auth::KeyWatch;
use crate::directory::{Identity, Opens};
use crate::rate_limits::ConnectionSlot;
use crate::refused::Refused;
use crate::shared::Shared;
use crate::token::Verified;
use crate::upstream::Deadline;

/// A client whose session may open.
pub(super) struct Arrived {
    pub who: Identity,
    pub token_expires_ms: u64,
    pub key: KeyWatch,
    pub slot: ConnectionSlot,
}

/// Verifies a token, resolves its user and applies the cap on connections.
pub(super) async fn arrive(
    shared: &Shared,
    token: &str,
    opens: Opens,
    now_ms: u64,
) -> Result<Box<Arrived>, Refused> {
    let by = Deadline::start();
    // Where the keys have to be asked for, the user and the rate limits are read meanwhile.
    let early = async {
        Ok::<_, Refused>(match shared.auth.claimed_without_keys(token) {
            Some((app, user)) => {
                let number = shared.directory.look_up_early(&app, &user, &opens, by);
                let (number, limits) = tokio::join!(number, shared.rate_limits.of_app(&app, by));
                (number, limits.ok())
            }
            None => (None, None),
        })
    };
    let verified = shared.auth.verify(token, now_ms, by);
    // Holding the limits keeps them cached until the app is known to be in use.
    let ((verified, key), (early, _limits)) = tokio::try_join!(verified, early)?;
    shared.revoked_tokens.check(token, by).await?;
    let Verified {
        app,
        user,
        expires_ms,
    } = verified;
    let number = async {
        match early {
            Some(number) => Ok(number),
            None => shared.directory.arrive(&app, &user, opens, by).await,
        }
    };
    let (number, limits) = tokio::try_join!(number, shared.rate_limits.of_app(&app, by))?;
    let who = Identity { app, user, number };
    Ok(Box::new(Arrived {
        slot: limits.connect(&who)?,
        who,
        token_expires_ms: expires_ms,
        key,
    }))
}
