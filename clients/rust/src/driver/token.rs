//! Fetches the next session's token concurrently with the handshake.

use std::future::pending;

use futures_util::future::BoxFuture;

use crate::config::{TokenError, TokenSource};

#[derive(Default)]
pub(super) enum Token {
    #[default]
    None,
    Coming(BoxFuture<'static, Result<String, TokenError>>),
    Here(Result<String, TokenError>),
}

impl Token {
    /// Starts a fetch, unless a token is ready or being fetched. An earlier failure is retried: the network may have been down.
    pub(super) fn ask(&mut self, tokens: &dyn TokenSource) {
        if matches!(self, Self::None | Self::Here(Err(_))) {
            *self = Self::Coming(tokens.token());
        }
    }

    /// Waits for the running fetch; never returns if there is none. Cancel-safe.
    pub(super) async fn come(&mut self) {
        match self {
            Self::Coming(coming) => *self = Self::Here(coming.await),
            Self::None | Self::Here(_) => pending().await,
        }
    }

    /// Takes the result of a finished fetch, so that each session uses a new token.
    pub(super) fn take(&mut self) -> Option<Result<String, TokenError>> {
        match std::mem::take(self) {
            Self::Here(token) => Some(token),
            other => {
                *self = other;
                None
            }
        }
    }
}
