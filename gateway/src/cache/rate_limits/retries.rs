//! A session's allowance for bypassing the refusal cache.

use std::collections::VecDeque;

use throng_protocol::rate::Bucket;

use crate::limits::{RETRIES_RATE, UNSTORED_MAX, UNSTORED_TTL_MS};

/// Lets a session's retries bypass the refusal cache. Only the leader knows whether a request was executed already, and other
/// sessions can keep the cache filled indefinitely.
#[derive(Debug, Default)]
pub(crate) struct Retries {
    bypasses: Bucket,
    /// The fingerprints and times of requests that a leader has refused. They were not executed, so they need no bypass.
    unstored: VecDeque<(u64, u64)>,
}

impl Retries {
    pub fn bypass(&mut self, fingerprint: u64, now_ms: u64) -> bool {
        let is_recent =
            |&(refused, at_ms): &(u64, u64)| refused == fingerprint && now_ms < at_ms + UNSTORED_TTL_MS;
        !self.unstored.iter().any(is_recent) && self.bypasses.take(RETRIES_RATE, now_ms)
    }

    pub fn note_unstored(&mut self, fingerprint: u64, now_ms: u64) {
        self.unstored.retain(|(refused, _)| *refused != fingerprint);
        if self.unstored.len() >= UNSTORED_MAX {
            self.unstored.pop_front();
        }
        self.unstored.push_back((fingerprint, now_ms));
    }
}
