//! Starts the deliveries of new subscriptions once their responses are written.
//!
//! A subscription from an old position replays the hot ring, which counts as history. While the user's history limit is
//! exceeded, its start is delayed; shared limits delay only older pages. A subscription at the head always starts at once.

use std::collections::BTreeMap;
use std::sync::Arc;

use throng_protocol::ids::ChannelNumber;
use throng_protocol::rate_limit::Limited;
use tokio::time::{Duration, Instant};

use super::member::Member;
use crate::channels::{Channel, Receiver};

/// The subscriptions of a session whose deliveries have not started.
#[derive(Debug, Default)]
pub(super) struct Attaching {
    ready: Vec<Arc<Channel>>,
    /// Bounded by the session's subscriptions and those that ended since the last retry.
    delayed: BTreeMap<ChannelNumber, Arc<Channel>>,
    retry_at: Option<Instant>,
}

impl Attaching {
    pub fn push(&mut self, channel: Arc<Channel>) {
        self.delayed.remove(&channel.info().number);
        self.ready.push(channel);
    }

    /// When [`Self::wake`] has work.
    pub fn retry_at(&self) -> Option<Instant> {
        self.retry_at
    }

    /// Makes the delayed subscriptions ready if their retry is due.
    pub fn wake(&mut self) {
        if self.retry_at.take_if(|at| *at <= Instant::now()).is_some() {
            self.ready.extend(std::mem::take(&mut self.delayed).into_values());
        }
    }

    /// Starts or delays the subscriptions that are ready.
    pub fn start(&mut self, member: &Member) {
        for channel in self.ready.drain(..) {
            match charge_replay(member, &channel) {
                Ok(()) => {
                    let outbox: Arc<dyn Receiver> = member.outbox.clone();
                    channel.attach(member.seat, outbox);
                }
                Err(limited) => {
                    let wait_ms = limited.cached_retry_after_ms(rand::random());
                    let at = Instant::now() + Duration::from_millis(wait_ms.into());
                    self.retry_at = Some(self.retry_at.map_or(at, |earlier| earlier.min(at)));
                    self.delayed.insert(channel.info().number, channel);
                }
            }
        }
    }
}

/// Charges the part of a subscription's history that the ring holds. Older parts are charged page by page.
fn charge_replay(member: &Member, channel: &Channel) -> Result<(), Limited> {
    if let Some(allowance) = member.admit_replay(channel)? {
        let bytes = channel.unsent_bytes(member.seat, member.history_until(channel));
        allowance.debit(bytes as u64);
    }
    Ok(())
}
