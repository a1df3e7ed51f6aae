//! Erased users: polls the meta shard's notices, ends the users' sessions, refuses their old tokens and invalidates caches.

use std::collections::{BTreeMap, BTreeSet};

use parking_lot::Mutex;
use throng_protocol::cluster::{
    ErasureNotice, ErasureNotices, ErasureReply, ErasureRequest, NameDigest, Reply, Request,
};
use throng_protocol::code::Code;
use throng_protocol::ids::UserNumber;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout_at};

use crate::limits::{ERASED_NAMES_MAX, ERASURE_POLL, ERASURE_REPEAT, TOKEN_LIFETIME_MAX_S};
use crate::node::state::Shared;
use crate::refused::Refused;
use crate::token::Token;
use crate::upstream::Deadline;

/// The deny list of tokens that were issued before their user was erased. Without it, a device of the erased user could register the
/// name again, or log in as the name's next user.
#[derive(Debug, Default)]
pub(crate) struct RevokedTokens {
    names: Mutex<Names>,
    /// Whether the edge has caught up with the notices since it started.
    loaded: watch::Sender<bool>,
}

#[derive(Debug, Default)]
struct Names {
    salt: [u8; 16],
    /// The time of the last erasure under each name, Unix milliseconds.
    erased_ms: BTreeMap<NameDigest, u64>,
}

impl RevokedTokens {
    /// Whether the list has been read. Until then no login succeeds.
    pub fn is_loaded(&self) -> bool {
        *self.loaded.borrow()
    }

    /// Waits until the list has been read.
    pub async fn until_loaded(&self) {
        // Fails only if the sender is gone, which `self` rules out.
        let _ = self.loaded.subscribe().wait_for(|loaded| *loaded).await;
    }

    /// Refuses a verified token that predates an erasure of its user. On an edge that has just started, it first waits for the list.
    pub async fn check(&self, token: &str, by: Deadline) -> Result<(), Refused> {
        if !self.is_loaded() && timeout_at(by.at(), self.until_loaded()).await.is_err() {
            return Err(Refused::unavailable(
                "the list of erased users could not be read in time",
            ));
        }
        if self.names.lock().erased_ms.is_empty() {
            return Ok(());
        }
        let Token { app, user, iat, .. } = Token::read(token)?;
        let names = self.names.lock();
        match names.erased_ms.get(&NameDigest::of(&names.salt, &app, &user)) {
            Some(erased_ms) if iat.unix_ms() <= *erased_ms => Err(Refused::new(
                Code::TokenInvalid,
                "the user was erased after the token was issued; a new user of this name needs a new token",
            )),
            _ => Ok(()),
        }
    }

    /// Adds the names of a page, and drops those whose old tokens have all expired.
    fn update(&self, page: &ErasureNotices, now_ms: u64) {
        let mut names = self.names.lock();
        if std::mem::replace(&mut names.salt, page.salt) != page.salt {
            names.erased_ms.clear();
        }
        for notice in &page.notices {
            if let ErasureNotice::Revoked {
                digest, requested_ms, ..
            } = *notice
                && (names.erased_ms.len() < ERASED_NAMES_MAX || names.erased_ms.contains_key(&digest))
            {
                names.erased_ms.insert(digest, requested_ms);
            }
        }
        // One more second, because `iat` may be rounded down.
        let oldest_ms = now_ms.saturating_sub((TOKEN_LIFETIME_MAX_S + 1) * 1_000);
        names.erased_ms.retain(|_, erased_ms| *erased_ms >= oldest_ms);
    }
}

/// Follows the notices until dropped.
pub(crate) async fn follow(shared: &Shared) {
    // Lookups and logins that were in flight at a notice end later, so its users are evicted repeatedly for a while.
    let mut recent = BTreeMap::<UserNumber, Instant>::new();
    let mut after = 0;
    loop {
        let page = poll(shared, after).await;
        // A cluster with nodes of an older release has erased no user.
        let is_known = page.as_ref().err().is_none_or(|refused| refused.older);
        let mut has_more = false;
        if let Ok(page) = page {
            (after, has_more) = (page.through, page.through < page.last && !page.notices.is_empty());
            if !page.notices.is_empty() {
                shared.revoked_tokens.update(&page, shared.clock.now_ms());
            }
            for notice in &page.notices {
                if let ErasureNotice::Revoked { number, .. } = notice {
                    recent.insert(*number, Instant::now());
                }
            }
            if page.notices.contains(&ErasureNotice::Scrubbed) {
                shared.channels.clear_rings();
            }
        }
        if has_more {
            continue;
        }
        if is_known {
            shared.revoked_tokens.loaded.send_replace(true);
        }
        if !recent.is_empty() {
            let users: BTreeSet<UserNumber> = recent.keys().copied().collect();
            shared.directory.forget_users(&users);
            shared.presence.end_sessions(&users);
            recent.retain(|_, noticed| noticed.elapsed() < ERASURE_REPEAT);
        }
        sleep(ERASURE_POLL).await;
    }
}

/// The next page. Fails if no core node answers, or all run an older release.
async fn poll(shared: &Shared, after: u64) -> Result<ErasureNotices, Refused> {
    let request = Request::Erasure(ErasureRequest::Notices { after });
    match shared.upstream.call_any(&request, Deadline::start()).await {
        Ok(Reply::Erasure(ErasureReply::Notices(page))) => Ok(page),
        Ok(other) => Err(Refused::unexpected(&other)),
        Err(error) => {
            tracing::trace!(%error, "cannot poll for erased users");
            Err(error)
        }
    }
}

#[cfg(test)]
mod tests {
    use base64::Engine as _;
    use base64::engine::general_purpose::URL_SAFE_NO_PAD;
    use throng_protocol::ids::{AppId, UserId};

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn only_tokens_from_before_the_erasure_of_their_user_are_refused() {
        let (salt, now_s) = ([7; 16], 1_700_000_000_u64);
        let (app, user) = (
            AppId::new("app").expect("valid"),
            UserId::new("ann").expect("valid"),
        );
        let notice = ErasureNotice::Revoked {
            number: UserNumber(1),
            digest: NameDigest::of(&salt, &app, &user),
            requested_ms: now_s * 1_000 + 500,
        };
        let page = ErasureNotices {
            salt,
            notices: vec![notice],
            through: 1,
            last: 1,
        };
        let revoked = RevokedTokens::default();
        let check = async |app: &str, user: &str, iat: u64| {
            let header = URL_SAFE_NO_PAD.encode(r#"{"alg":"HS256","kid":"1"}"#);
            let claims = format!(
                r#"{{"app":"{app}","sub":"{user}","iat":{iat},"exp":{}}}"#,
                iat + 60
            );
            let token = format!("{header}.{}.c2ln", URL_SAFE_NO_PAD.encode(claims));
            let checked = revoked.check(&token, Deadline::start()).await;
            checked.map_err(|refused| refused.code)
        };
        // Until the list is loaded, no token passes.
        assert_eq!(check("app", "ann", now_s).await, Err(Code::Unavailable));
        let load = async {
            tokio::task::yield_now().await;
            revoked.update(&page, now_s * 1_000);
            revoked.loaded.send_replace(true);
        };
        let (early, ()) = tokio::join!(check("app", "ann", now_s), load);
        assert_eq!(early, Err(Code::TokenInvalid));
        assert_eq!(check("app", "ann", now_s).await, Err(Code::TokenInvalid));
        assert_eq!(check("app", "ann", now_s + 1).await, Ok(()));
        assert_eq!(check("app", "bob", now_s).await, Ok(()));
        assert_eq!(check("other", "ann", now_s).await, Ok(()));
    }
}
