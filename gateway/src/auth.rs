//! Client authentication with short-lived JWTs, signed by the app's back end and verified once per
//! connection.
//!
//! This module fetches and caches the signing keys; [`crate::token`] validates tokens.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::{StreamExt, stream};
use parking_lot::Mutex;
use throng_protocol::cluster::{AppKey, MetaRequest, Reply, Request};
use throng_protocol::code::Code;
use throng_protocol::ids::{AppId, UserId};
use tokio::time::{Instant, sleep, sleep_until, timeout_at};

use crate::cache::{Cache, Coalesce};
use crate::limits::{
    APP_KEYS_FRESH, APP_KEYS_INTERVAL_MIN, APP_KEYS_LOOK, APP_KEYS_READS_MAX, APP_KEYS_TTL, APP_USED_LAST,
    APPS_MAX,
};
use crate::refused::Refused;
use crate::token::{Token, Verified, key_of};
use crate::upstream::{Deadline, Upstream};

#[derive(Debug, Clone)]
struct HeldKeys {
    keys: Arc<[AppKey]>,
    /// When they were asked for.
    read: Instant,
}

/// When keys were asked for, and what they are; `None` for an app that there is not.
type ReadKeys = (Instant, Option<Arc<[AppKey]>>);

/// Apps whose clients have come lately, and when the last one did.
#[derive(Debug, Default)]
struct InUse(HashMap<AppId, Instant>);

impl InUse {
    /// A client of an app has come. Beyond as many apps as keys are held of, clients wait for theirs.
    fn note(&mut self, app: &AppId, now: Instant) {
        if let Some(last) = self.0.get_mut(app) {
            *last = now;
        } else if self.0.len() < APPS_MAX {
            self.0.insert(app.clone(), now);
        }
    }

    /// Those that are in use still.
    fn apps(&mut self, now: Instant) -> Vec<AppId> {
        self.0
            .retain(|_, last| now.saturating_duration_since(*last) < APP_USED_LAST);
        self.0.keys().cloned().collect()
    }
}

/// Verifies tokens with the keys of their apps.
#[derive(Debug)]
pub(crate) struct Auth {
    upstream: Arc<Upstream>,
    apps: Cache<AppId, HeldKeys>,
    /// Apps that were not known, and when that was asked.
    unknown: Cache<AppId, Instant>,
    asked: Coalesce<AppId, Result<ReadKeys, Refused>>,
    in_use: Mutex<InUse>,
}

impl Auth {
    pub fn new(upstream: Arc<Upstream>) -> Self {
        Self {
            upstream,
            apps: Cache::new(APPS_MAX),
            unknown: Cache::new(APPS_MAX),
            asked: Coalesce::default(),
            in_use: Mutex::default(),
        }
    }

    /// Reads the keys of apps that are in use again before they run out, for ever: nobody waits for them.
    pub async fn keep_keys(&self) {
        loop {
            sleep(APP_KEYS_LOOK).await;
            let now = Instant::now();
            let apps = self.in_use.lock().apps(now);
            let grows_old = |app: &AppId| {
                let held = self.apps.get(app);
                held.is_some_and(|held| held.read + APP_KEYS_FRESH <= now)
            };
            let due: Vec<AppId> = apps.into_iter().filter(grows_old).collect();
            let read = |app: AppId| async move {
                if let Err(error) = self.read(&app).await {
                    tracing::debug!(%app, %error, "cannot refresh the app's keys yet");
                }
            };
            stream::iter(due)
                .for_each_concurrent(APP_KEYS_READS_MAX, read)
                .await;
        }
    }

    /// Whom a token claims to be of, if the keys that could verify it have to be asked for.
    pub fn claimed_without_keys(&self, token: &str) -> Option<(AppId, UserId)> {
        let Token { app, user, .. } = Token::read(token).ok()?;
        let now = Instant::now();
        let held = self.apps.get(&app);
        let is_held = held.is_some_and(|held| held.read + APP_KEYS_TTL >= now);
        // An app that was unknown a moment ago has no users.
        let is_missed = self
            .unknown
            .get(&app)
            .is_some_and(|read| read + APP_KEYS_INTERVAL_MIN >= now);
        (!is_held && !is_missed).then_some((app, user))
    }

    /// Verifies a token at a time.
    pub async fn verify(&self, token: &str, now_ms: u64, by: Deadline) -> Result<Verified, Refused> {
        let came = Instant::now();
        let token = Token::read(token)?;
        let mut held = self.keys(&token.app, came, APP_KEYS_TTL, by).await?;
        if !held.keys.iter().any(|key| key.kid == token.kid) {
            // A key that was added a moment ago.
            held = self.keys(&token.app, came, Duration::ZERO, by).await?;
        }
        let key = key_of(&held.keys, &token)?;
        let verified = token.judge(key, now_ms)?;
        self.in_use.lock().note(&verified.app, came);
        Ok(verified)
    }

    /// An app's keys as they were when a client came with its token, or at most so long before. That there is no such app
    /// is no answer from before it came: it may have been made since.
    async fn keys(
        &self,
        app: &AppId,
        came: Instant,
        age_max: Duration,
        by: Deadline,
    ) -> Result<HeldKeys, Refused> {
        loop {
            let (held, missed) = (self.apps.get(app), self.unknown.get(app));
            if let Some(held) = held.as_ref().filter(|held| held.read + age_max >= came) {
                return Ok(held.clone());
            }
            if missed.is_some_and(|read| read >= came) {
                return Err(unknown(app));
            }
            let last = held.map(|held| held.read).max(missed);
            let due = last.map(|last| last + APP_KEYS_INTERVAL_MIN);
            let later = async {
                match due.filter(|due| *due > Instant::now()) {
                    // Others may have read them by then.
                    Some(due) => {
                        sleep_until(due).await;
                        Ok(())
                    }
                    None => self.read(app).await,
                }
            };
            timeout_at(by.at(), later).await.unwrap_or_else(|_| Err(late()))?;
        }
    }

    /// Reads an app's keys, or waits with others who do.
    async fn read(&self, app: &AppId) -> Result<(), Refused> {
        let (upstream, asked_app) = (Arc::clone(&self.upstream), app.clone());
        let asked = self.asked.ask(app.clone(), || async move {
            // Before the question: what is added while it is answered counts as added later.
            let read = Instant::now();
            let request = Request::Meta(MetaRequest::App { app: asked_app });
            match upstream.call_any(&request, Deadline::start()).await? {
                Reply::App(keys) => Ok((read, keys.map(Arc::from))),
                other => Err(Refused::unexpected(&other)),
            }
        });
        match asked.await.unwrap_or_else(|| Err(late()))? {
            (read, Some(keys)) => self.apps.insert(app.clone(), HeldKeys { keys, read }),
            (read, None) => {
                self.apps.remove(app);
                self.unknown.insert(app.clone(), read);
            }
        }
        Ok(())
    }
}

fn late() -> Refused {
    Refused::unavailable("the app's keys could not be read in time")
}

fn unknown(app: &AppId) -> Refused {
    let text = format!(
        "this cluster has no app {app}: the token's app claim must be the id under which the app's secret was registered"
    );
    Refused::new(Code::AppUnknown, text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_app_is_in_use_for_a_while_after_its_last_client() {
        let (a, b) = (AppId::new("a").unwrap(), AppId::new("b").unwrap());
        let (mut in_use, start) = (InUse::default(), Instant::now());
        in_use.note(&a, start);
        in_use.note(&b, start);
        in_use.note(&a, start + APP_USED_LAST / 2);
        let mut apps = in_use.apps(start + APP_USED_LAST / 2);
        apps.sort();
        assert_eq!(apps, [a.clone(), b]);
        assert_eq!(in_use.apps(start + APP_USED_LAST), std::slice::from_ref(&a));
        for n in 0..2 * APPS_MAX {
            in_use.note(&AppId::new(&format!("app-{n}")).unwrap(), start + APP_USED_LAST);
        }
        let apps = in_use.apps(start + APP_USED_LAST);
        assert_eq!(apps.len(), APPS_MAX);
        assert!(apps.contains(&a));
    }
}
