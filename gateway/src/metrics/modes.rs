//! Metrics of delivery modes, skipping and the busiest channels.

use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use throng_fanout::{Deliveries, Mode};
use throng_protocol::cluster::ChannelInfo;
use throng_protocol::message::SkipReason;

use super::{gauge, metrics};

type Counters = Family<[(&'static str, &'static str); 1], Counter>;
type ChannelGauges = Family<[(&'static str, String); 4], Gauge>;

/// One of the busiest channels.
#[derive(Debug)]
pub(crate) struct BusyChannel<'a> {
    pub info: &'a ChannelInfo,
    pub rate: u32,
    pub subscribers: usize,
    pub mode: Mode,
}

metrics! {
    #[derive(Debug, Clone)]
    pub(crate) struct ModeCounts {
        /// Writes to one subscriber, by delivery mode: direct, coalesced, notice or pull.
        by_mode: Counters = "deliveries_by_mode",
        /// Skipped frames sent to subscribers, by reason: busy, slow or overload.
        by_reason: Counters = "skips",
        /// Entries in skipped ranges, summed over subscribers.
        skipped_entries: Counter = "skipped_entries",
        /// 1 while the fan-out is a second late and the allowed rates are halved.
        pub overloaded: Gauge = "overloaded",
        /// Entries in the last second, for the busiest channels.
        busy_rate: ChannelGauges = "busy_channel_rate",
        /// Subscribers at this edge, for the busiest channels.
        busy_subscribers: ChannelGauges = "busy_channel_subscribers",
        /// The series of both families, resolved once because workers update them in every step.
        modes: [Counter; 4],
        reasons: [Counter; 3],
    }
}

impl Default for ModeCounts {
    fn default() -> Self {
        let (by_mode, by_reason) = (Counters::default(), Counters::default());
        let modes = [Mode::Direct, Mode::Coalesced, Mode::Notice, Mode::Pull];
        let reasons = [SkipReason::Busy, SkipReason::Slow, SkipReason::Overload];
        Self {
            modes: modes.map(|mode| by_mode.get_or_create(&[("mode", mode.name())]).clone()),
            reasons: reasons.map(|reason| by_reason.get_or_create(&[("reason", reason.name())]).clone()),
            by_mode,
            by_reason,
            skipped_entries: Counter::default(),
            overloaded: Gauge::default(),
            busy_rate: Family::default(),
            busy_subscribers: Family::default(),
        }
    }
}

impl ModeCounts {
    pub fn add(&self, deliveries: Deliveries) {
        let ([direct, coalesced, notice, pull], [busy, slow, overload]) = (&self.modes, &self.reasons);
        let counts = [
            (direct, deliveries.direct),
            (coalesced, deliveries.coalesced),
            (notice, deliveries.notices),
            (pull, deliveries.pulls),
            (busy, deliveries.busy_skips),
            (slow, deliveries.pulls),
            (overload, deliveries.overload_skips),
            (&self.skipped_entries, deliveries.skipped_entries),
        ];
        for (counter, count) in counts {
            if count > 0 {
                counter.inc_by(count);
            }
        }
    }

    /// Replaces the series of the busiest channels.
    pub fn set_busiest(&self, channels: &[BusyChannel<'_>]) {
        self.busy_rate.clear();
        self.busy_subscribers.clear();
        for channel in channels {
            let labels = [
                ("app", channel.info.app.to_string()),
                ("group", channel.info.group.to_string()),
                ("channel", channel.info.channel.to_string()),
                ("mode", channel.mode.name().to_owned()),
            ];
            self.busy_rate.get_or_create(&labels).set(channel.rate.into());
            self.busy_subscribers
                .get_or_create(&labels)
                .set(gauge(channel.subscribers));
        }
    }
}
