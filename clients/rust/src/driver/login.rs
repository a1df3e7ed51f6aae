//! Failures that would close a client if they were certain to last: no token, an expired one, or an untrusted certificate.
//!
//! A back end can be down, and a captive portal presents its own certificate. So the client retries, and only the callers that wait for the
//! first session get the error.

use throng_protocol::code::Code;

use super::Driver;
use crate::error::CloseReason;

/// After this many failures in a row, a waiting application no longer shortens the backoff: each costs a handshake or a token request.
const HURRIED_MAX: u32 = 8;
/// A token source that returns the same expired token this many times, which takes about half a minute, cannot renew it.
const SAME_TOKEN_MAX: u32 = 30;

#[derive(Default)]
pub(super) struct Login {
    /// Consecutive attempts that have failed in this way.
    pub(super) failures: u32,
    token: String,
    /// How often that token was refused as expired.
    refusals: u32,
}

impl Login {
    pub(super) fn may_hurry(&self) -> bool {
        self.failures < HURRIED_MAX
    }

    pub(super) fn present(&mut self, token: &str) {
        if self.token != token {
            (self.token, self.refusals) = (token.to_owned(), 0);
        }
    }
}

impl Driver {
    /// Notes a failure and returns true, if the client retries after it.
    pub(super) fn retries_after(&mut self, reason: &CloseReason) -> bool {
        match reason {
            CloseReason::Token(_) | CloseReason::Untrusted(_) => {}
            CloseReason::Refused {
                code: Some(Code::TokenExpired),
                ..
            } if self.login.refusals < SAME_TOKEN_MAX => self.login.refusals += 1,
            _ => return false,
        }
        // Only the code is logged: the error of a token source is the application's text, and may quote a token.
        tracing::warn!(code = reason.code_name(), "cannot open a session; retrying");
        self.login.failures = self.login.failures.saturating_add(1);
        self.welcomed = false;
        self.failure = Some(reason.to_string());
        if !self.ever_welcomed {
            let failure = Some((reason.clone(), self.login.failures));
            self.watched.login_failure.send_replace(failure);
        }
        true
    }
}
