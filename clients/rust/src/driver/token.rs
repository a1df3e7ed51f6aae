//! Fetches the next session's token concurrently with the handshake.

use std::future::pending;

use futures_util::future::BoxFuture;

use crate::config::{TokenError, TokenSource};

#[derive(Default)]
pub(super) enum Token {
    #[default]
    None,
    Fetching(BoxFuture<'static, Result<String, TokenError>>),
    Ready(Result<String, TokenError>),
}

impl Token {
    /// Starts a fetch, unless a token is ready or being fetched. An earlier failure is retried: the network may have been down.
    pub(super) fn fetch(&mut self, tokens: &dyn TokenSource) {
        if matches!(self, Self::None | Self::Ready(Err(_))) {
            *self = Self::Fetching(tokens.token());
        }
    }

    /// Waits for the running fetch; never returns if there is none. Cancel-safe.
    pub(super) async fn fetched(&mut self) {
        match self {
            Self::Fetching(fetching) => *self = Self::Ready(fetching.await),
            Self::None | Self::Ready(_) => pending().await,
        }
    }

    /// Takes the result of a finished fetch, so that each session uses a new token.
    pub(super) fn take(&mut self) -> Option<Result<String, TokenError>> {
        match std::mem::take(self) {
            Self::Ready(token) => Some(token),
            other => {
                *self = other;
                None
            }
        }
    }
}
