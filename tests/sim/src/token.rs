//! The simulated app's signing key and tokens.

use std::sync::Arc;

use bytes::Bytes;
use throng_client::{TokenError, TokenSource, token_fn};
use throng_protocol::cluster::{AppKey, TokenAlgorithm};
use throng_protocol::ids::AppId;

use crate::history::User;
use crate::host::EPOCH_MS;
use crate::net::Network;
use crate::world::VALID_NAME;

pub const APP: &str = "sim";
const KEY_ID: &str = "1";
const SECRET: &[u8] = b"the secret of the simulated app, known to all";
/// The number of seconds by which tokens are backdated, so that an edge whose clock is behind accepts them.
const ISSUED_BEFORE_S: u64 = 60;
/// The lifetime of a token in seconds, which is longer than a run of the standard workload.
const LIFETIME_S: u64 = 3_600;

pub fn app() -> AppId {
    AppId::new(APP).expect(VALID_NAME)
}

pub fn key() -> AppKey {
    AppKey {
        kid: KEY_ID.to_owned(),
        algorithm: TokenAlgorithm::Hs256,
        material: Bytes::from_static(SECRET),
    }
}

/// A source of fresh tokens for a user of the standard app.
pub fn source(net: &Network, user: User) -> Arc<dyn TokenSource> {
    source_in(APP, net, user)
}

/// Like [`source`], for another app. All apps have the same signing key.
pub fn source_in(app: &'static str, net: &Network, user: User) -> Arc<dyn TokenSource> {
    let net = net.clone();
    token_fn(move || {
        let iat = (EPOCH_MS + net.now() / 1_000) / 1_000 - ISSUED_BEFORE_S;
        std::future::ready(sign(app, user, iat))
    })
}

/// A source that always returns the token issued at `iat`, in Unix seconds.
pub fn issued_at(user: User, iat: u64) -> Arc<dyn TokenSource> {
    token_fn(move || std::future::ready(sign(APP, user, iat)))
}

fn sign(app: &'static str, user: User, iat: u64) -> Result<String, TokenError> {
    let app = AppId::new(app).expect(VALID_NAME);

    throng_server_api::token::sign(&key(), &app, &user.id(), iat, iat + LIFETIME_S).map_err(TokenError)
}
