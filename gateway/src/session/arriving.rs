//! Session setup, from a token to a resolved user. Independent lookups run concurrently to save round trips
//! to the core.

use crate::auth::KeyWatch;
use crate::directory::{Identity, Opens};
use crate::refused::Refused;
use crate::shared::Shared;
use crate::token::Verified;
use crate::upstream::Deadline;

/// Verifies a token, and finds out who its user is. Also returns the token's expiry and the watch on its key.
pub(super) async fn arrive(
    shared: &Shared,
    token: &str,
    opens: Opens,
    now_ms: u64,
) -> Result<Box<(u64, Identity, KeyWatch)>, Refused> {
    let by = Deadline::start();
    // Where the keys have to be asked for, the user is looked up meanwhile.
    let early = async {
        Ok::<_, Refused>(match shared.auth.claimed_without_keys(token) {
            Some((app, user)) => shared.directory.look_up_early(&app, &user, &opens, by).await,
            None => None,
        })
    };
    let verified = shared.auth.verify(token, now_ms, by);
    let ((verified, key), early) = tokio::try_join!(verified, early)?;
    shared.revoked_tokens.check(token, by).await?;
    let Verified {
        app,
        user,
        expires_ms,
    } = verified;
    let number = match early {
        Some(number) => number,
        None => shared.directory.arrive(&app, &user, opens, by).await?,
    };
    Ok(Box::new((expires_ms, Identity { app, user, number }, key)))
}
