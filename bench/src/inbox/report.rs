//! The figures of `throng-bench inbox` and their thresholds.

use std::fmt;
use std::time::Duration;

use serde::Serialize;

/// A return's cost, relative to that with the fewest chats.
const RETURN_RATIO_MAX: f64 = 1.2;

/// The records of a message in a capped group: a fixed part, and a part for each member.
const RECORDS_FIXED_MAX: u32 = 8;
const RECORDS_PER_MEMBER_MAX: u32 = 3;

/// A message in a super group writes 4.02 records, and periodic tasks add a few to a run.
const SUPER_RECORDS_MAX: f64 = 4.1;

/// A burst's references, relative to those of as many single messages.
const BURST_RATIO_MAX: f64 = 0.2;

#[derive(Debug, Default, Serialize)]
pub struct Report {
    /// Ascending.
    pub chats: Vec<Chats>,
    /// The highest ratio of any cost of a return.
    pub return_ratio: f64,
    pub capped_groups: Vec<CappedGroup>,
    pub super_group: Writes,
    pub latency: Latency,
    /// The missed thresholds.
    pub broken: Vec<String>,
}

/// The figures of one seller.
#[derive(Debug, Default, Serialize)]
pub struct Chats {
    pub chats: u32,
    pub changed: usize,
    pub connected: Connected,
    pub new_device: NewDevice,
    pub list_return: Cost,
    pub inbox_return: Cost,
}

#[derive(Debug, Default, Serialize)]
pub struct Connected {
    pub sent: u64,
    pub delivered: u64,
    pub lost: u64,
    pub duplicated: u64,
    pub reordered: u64,
    pub seconds: f64,
    /// The highest samples of the edge's gauges.
    pub subscriptions_max: u64,
    pub feeds_max: u64,
    /// The core's counter, which would also show a feed between two samples.
    pub feed_entries: u64,
}

#[derive(Debug, Default, Serialize)]
pub struct NewDevice {
    pub newest: usize,
    pub newest_in_first: usize,
    pub first_rows: usize,
    pub first_ms: f64,
    /// The chats in the complete list.
    pub rows: usize,
    pub answers: usize,
    pub bytes: usize,
    pub all_ms: f64,
}

/// The cost of a return.
#[derive(Debug, Default, Serialize)]
pub struct Cost {
    /// From the client to the edge.
    pub requests: u64,
    /// From the edge to the core.
    pub core_requests: u64,
    /// On all core nodes.
    pub records_read: u64,
    /// In the most expensive absence, including periodic tasks.
    pub records_read_max: u64,
    /// While connecting, before the first request.
    pub connect_records_read: u64,
    /// The UDP payload to the client.
    pub bytes: u64,
    /// Returns that did not bring exactly the missed messages.
    pub wrong: u64,
}

#[derive(Debug, Default, Serialize)]
pub struct Writes {
    pub records_per_message: f64,
    pub references_per_message: f64,
}

#[derive(Debug, Serialize)]
pub struct CappedGroup {
    members: u32,
    records_per_message_max: u32,
    /// One message at a time, in one group.
    single: Writes,
    /// The same, each in the group that has been quiet for longest.
    rotating: Writes,
    burst: Writes,
    burst_ratio: f64,
}

#[derive(Debug, Default, Serialize)]
pub struct Latency {
    pub inbox_ms: Percentiles,
    pub subscription_ms: Percentiles,
    /// The edge's gauges with this one subscription: the control for [`Connected`].
    pub subscriptions: u64,
    pub feeds: u64,
}

#[derive(Debug, Default, Serialize)]
pub struct Percentiles {
    p50: f64,
    p99: f64,
}

impl Percentiles {
    pub fn of(mut samples: Vec<Duration>) -> Self {
        samples.sort_unstable();
        let ms = |percent: usize| {
            let sample = samples.get((samples.len() * percent).div_ceil(100).saturating_sub(1));
            sample.map_or(0.0, |sample| sample.as_secs_f64() * 1_000.0)
        };
        Self {
            p50: ms(50),
            p99: ms(99),
        }
    }
}

impl Cost {
    pub fn minimum(all: &[Self]) -> Self {
        let least = |figure: fn(&Self) -> u64| all.iter().map(figure).min().unwrap_or_default();
        Self {
            requests: least(|cost| cost.requests),
            core_requests: least(|cost| cost.core_requests),
            records_read: least(|cost| cost.records_read),
            records_read_max: all.iter().map(|cost| cost.records_read).max().unwrap_or_default(),
            connect_records_read: least(|cost| cost.connect_records_read),
            bytes: least(|cost| cost.bytes),
            wrong: all.iter().map(|cost| cost.wrong).sum(),
        }
    }

    /// The highest ratio of a figure to that of `base`.
    fn ratio(&self, base: &Self) -> f64 {
        let figures = |cost: &Self| [cost.requests, cost.core_requests, cost.records_read, cost.bytes];
        let pairs = figures(self).into_iter().zip(figures(base));
        pairs
            .map(|(figure, base)| figure as f64 / base.max(1) as f64)
            .fold(0.0, f64::max)
    }
}

impl CappedGroup {
    pub fn new(members: u32, single: Writes, rotating: Writes, burst: Writes) -> Self {
        Self {
            members,
            records_per_message_max: RECORDS_FIXED_MAX + RECORDS_PER_MEMBER_MAX * members,
            burst_ratio: burst.references_per_message / single.references_per_message,
            single,
            rotating,
            burst,
        }
    }
}

impl Report {
    /// Fills in `return_ratio` and `broken`.
    pub fn evaluate(&mut self) {
        let mut require = |holds: bool, failure: String| self.broken.extend((!holds).then_some(failure));
        for seller in &self.chats {
            let Chats {
                chats,
                connected,
                new_device,
                ..
            } = seller;
            let faults = connected.lost + connected.duplicated + connected.reordered;
            let state = connected.subscriptions_max + connected.feeds_max + connected.feed_entries;
            require(
                faults + state == 0,
                format!("connected, {chats} chats: {connected}"),
            );
            require(
                new_device.newest_in_first == new_device.newest && new_device.rows == *chats as usize,
                format!("new device, {chats} chats: {new_device}"),
            );
            let base = &self.chats[0];
            for (name, cost, base) in [
                ("list", &seller.list_return, &base.list_return),
                ("inbox", &seller.inbox_return, &base.inbox_return),
            ] {
                let ratio = cost.ratio(base);
                self.return_ratio = self.return_ratio.max(ratio);
                require(
                    cost.wrong == 0,
                    format!("{name}, {chats} chats: {} returns were wrong", cost.wrong),
                );
                require(
                    ratio <= RETURN_RATIO_MAX,
                    format!("{name}, {chats} chats: {cost} is over {RETURN_RATIO_MAX} times {base}"),
                );
            }
        }
        for group in &self.capped_groups {
            require(
                group
                    .single
                    .records_per_message
                    .max(group.rotating.records_per_message)
                    <= f64::from(group.records_per_message_max),
                format!("records: {group}"),
            );
            require(group.burst_ratio <= BURST_RATIO_MAX, format!("burst: {group}"));
        }
        let writes = &self.super_group;
        require(
            writes.records_per_message <= SUPER_RECORDS_MAX && writes.references_per_message == 0.0,
            format!("records: a super group writes {writes}"),
        );
        require(
            self.latency.subscriptions > 0 && self.latency.feeds > 0,
            "the edge's gauges do not show a subscription and its feed".to_owned(),
        );
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for seller in &self.chats {
            writeln!(f, "{} chats, {} changed", seller.chats, seller.changed)?;
            writeln!(f, "  connected     {}", seller.connected)?;
            writeln!(f, "  new device    {}", seller.new_device)?;
            writeln!(f, "  list return   {}", seller.list_return)?;
            writeln!(f, "  inbox return  {}", seller.inbox_return)?;
        }
        writeln!(
            f,
            "return ratio {:.2} (at most {RETURN_RATIO_MAX})",
            self.return_ratio
        )?;
        for group in &self.capped_groups {
            writeln!(f, "{group}")?;
        }
        writeln!(f, "super group: {}", self.super_group)?;
        for (name, ms) in [
            ("inbox", &self.latency.inbox_ms),
            ("subscription", &self.latency.subscription_ms),
        ] {
            writeln!(f, "{name} latency: p50 {:.1} ms, p99 {:.1} ms", ms.p50, ms.p99)?;
        }
        Ok(())
    }
}

impl fmt::Display for Connected {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            out,
            "{} of {} delivered, {} duplicated, {} reordered; {} subscriptions, {} feeds, {} feed entries",
            self.delivered,
            self.sent,
            self.duplicated,
            self.reordered,
            self.subscriptions_max,
            self.feeds_max,
            self.feed_entries
        )
    }
}

impl fmt::Display for NewDevice {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            out,
            "{} of the {} newest in the first answer, {} rows in {} answers",
            self.newest_in_first, self.newest, self.rows, self.answers
        )
    }
}

impl fmt::Display for Cost {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            out,
            "{} requests, {} to the core, {} records read, {} bytes",
            self.requests, self.core_requests, self.records_read, self.bytes
        )
    }
}

impl fmt::Display for Writes {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            out,
            "{:.2} references and {:.2} records per message",
            self.references_per_message, self.records_per_message
        )
    }
}

impl fmt::Display for CappedGroup {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            out,
            "{} members: {}, {:.2} in rotation (at most {}), burst ratio {:.2} (at most {BURST_RATIO_MAX})",
            self.members,
            self.single,
            self.rotating.records_per_message,
            self.records_per_message_max,
            self.burst_ratio
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn failures(change: fn(&mut Report)) -> usize {
        let writes = |references_per_message| Writes {
            records_per_message: 14.0,
            references_per_message,
        };
        let mut report = Report {
            chats: vec![Chats::default(), Chats::default()],
            capped_groups: vec![CappedGroup::new(2, writes(2.0), writes(2.0), writes(0.4))],
            ..Report::default()
        };
        (report.latency.subscriptions, report.latency.feeds) = (1, 1);
        report.chats[0].list_return.bytes = 100;
        change(&mut report);
        report.evaluate();
        report.broken.len()
    }

    #[test]
    fn each_missed_threshold_is_reported() {
        assert_eq!(failures(|report| report.chats[1].list_return.bytes = 120), 0);
        let misses: [fn(&mut Report); 11] = [
            |report| report.chats[1].list_return.bytes = 121,
            |report| report.chats[1].inbox_return.records_read = 2,
            |report| report.chats[0].inbox_return.wrong = 1,
            |report| report.chats[1].connected.duplicated = 1,
            |report| report.chats[1].connected.feeds_max = 1,
            |report| report.chats[1].new_device.newest = 1,
            |report| report.chats[1].chats = 1,
            |report| report.capped_groups[0].rotating.records_per_message = 14.01,
            |report| report.capped_groups[0].burst_ratio = f64::NAN,
            |report| report.super_group.records_per_message = 5.0,
            |report| report.latency.feeds = 0,
        ];
        assert_eq!(misses.map(failures), [1; 11]);
    }
}
