//! The limit on bytes of history, whose cost is known only after the read.
//!
//! A response is admitted while its buckets are not empty, and its size is debited then, so a bucket's debt is at most one
//! response. A [`Reservation`] before the read bounds the number of concurrent reads whose responses would be discarded.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use throng_protocol::ids::{ChannelNumber, UserNumber};
use throng_protocol::limits::PAGE_BYTES_TARGET;
use throng_protocol::rate_limit::{Charge, Kind, Limited, Subject, Verdict};

use super::{AppLimits, Origin};
use crate::limits::HISTORY_READS_PER_BURST_MIN;
use crate::metrics::LimitOutcome;

/// The estimated cost of a read in progress. It stays charged if the client disconnects.
#[derive(Debug)]
pub(crate) struct Reservation(Vec<Charge>);

/// The permission to send one response, and the buckets that pay for it.
#[derive(Debug)]
pub(crate) struct Allowance {
    limits: Arc<AppLimits>,
    charged: Vec<Charge>,
}

fn charge(subject: Subject, cost: u32) -> Charge {
    let kind = Kind::HistoryBytes;
    Charge { subject, kind, cost }
}

impl AppLimits {
    /// Whether any rule limits history.
    pub fn limits_history(&self) -> bool {
        self.limits_history.load(Ordering::Relaxed)
    }

    /// Reserves a page for a read. Access is not verified yet, so the buckets of the group and the channel are left alone.
    pub fn reserve_history(&self, user: UserNumber) -> Result<Reservation, Limited> {
        let policy = self.policy();
        let page = u32::try_from(PAGE_BYTES_TARGET).unwrap_or(u32::MAX);
        let charges = [Subject::User(user), Subject::App].map(|subject| {
            let burst = policy
                .limit(&subject, Kind::HistoryBytes)
                .map_or(0, |limit| limit.burst);
            charge(subject, (burst / HISTORY_READS_PER_BURST_MIN).clamp(1, page))
        });
        let now_ms = self.now_ms();
        match self
            .tables
            .buckets
            .lock()
            .admit(&self.app, &policy, &charges, now_ms)
        {
            Verdict::Admitted { charged, .. } => Ok(Reservation(charged)),
            Verdict::Refused(limited) => Err(limited),
        }
    }

    /// Returns a reservation after its read.
    pub fn release_history(&self, reservation: &Reservation) {
        for charge in &reservation.0 {
            self.tables.buckets.lock().refund(&self.app, charge);
        }
    }

    /// Admits one response to a user who has access to the group and the channel.
    pub fn admit_history(
        self: &Arc<Self>,
        origin: Origin<'_>,
        channel: Option<ChannelNumber>,
    ) -> Result<Allowance, Limited> {
        let subjects = [
            Some(Subject::User(origin.who.number)),
            channel.map(Subject::Channel),
            origin.group.cloned().map(Subject::Group),
            Some(Subject::App),
        ];
        let charges: Vec<Charge> = subjects
            .into_iter()
            .flatten()
            .map(|subject| charge(subject, 1))
            .collect();
        let (policy, now_ms) = (self.policy(), self.now_ms());
        let verdict = self
            .tables
            .buckets
            .lock()
            .admit(&self.app, &policy, &charges, now_ms);
        match verdict {
            Verdict::Admitted { charged, over } => {
                for charge in over {
                    self.count(origin, &charge.subject, charge.kind, LimitOutcome::Excess);
                }
                let limits = Arc::clone(self);
                Ok(Allowance { limits, charged })
            }
            Verdict::Refused(limited) => Err(limited),
        }
    }
}

impl Allowance {
    /// Charges the size of the response.
    pub fn debit(self, bytes: u64) {
        let Self { limits, charged } = self;
        let (policy, now_ms) = (limits.policy(), limits.now_ms());
        limits
            .tables
            .metrics
            .rate_limits
            .admitted(&limits.app, Kind::HistoryBytes, bytes);
        let mut buckets = limits.tables.buckets.lock();
        for taken in charged {
            let rest = u32::try_from(bytes)
                .unwrap_or(u32::MAX)
                .saturating_sub(taken.cost);
            buckets.debit(&limits.app, &policy, &charge(taken.subject, rest), now_ms);
        }
    }
}
