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
    /// Asks for one, unless there is one or it is on its way. A failure is no answer: the network may have been away.
    pub(super) fn ask(&mut self, tokens: &dyn TokenSource) {
        if matches!(self, Self::None | Self::Here(Err(_))) {
            *self = Self::Coming(tokens.token());
        }
    }

    /// Waits until what was asked for is here; for ever if nothing was. Cancel-safe.
    pub(super) async fn come(&mut self) {
        match self {
            Self::Coming(coming) => *self = Self::Here(coming.await),
            Self::None | Self::Here(_) => pending().await,
        }
    }

    /// Takes what is here; each session has a token of its own.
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
