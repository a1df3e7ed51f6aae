//! The flags of `throng replay` that select its workload and its faults.

use std::path::PathBuf;
use std::time::Duration;

use crate::chaos;
use crate::external::{self, ExternalSpec};
use crate::topics::GroupKind;

/// The workload and the faults of a replay, as flags of `throng replay`.
#[derive(Debug, Clone, clap::Args)]
pub struct Options {
    /// Number of core nodes of the embedded cluster
    #[arg(long, value_name = "COUNT", default_value_t = 3, value_parser = clap::value_parser!(u8).range(1..=9))]
    pub core_nodes: u8,
    /// Keep each shard of the embedded cluster on this many nodes, and check the placement [default: on all nodes]
    #[arg(long, value_name = "COUNT", value_parser = clap::value_parser!(u8).range(3..=9))]
    pub replicas: Option<u8>,
    /// Kind of the groups to replay into
    #[arg(long, value_name = "KIND", value_enum, default_value_t = GroupKind::Super)]
    pub(crate) group_kind: GroupKind,
    /// Send rate in messages per second, or max
    #[arg(long, default_value = "max", value_parser = rate)]
    pub(crate) rate: Rate,
    /// Number of in-process observers, each of which receives all channels
    #[arg(long, default_value_t = 10)]
    pub(crate) observers: usize,
    /// External programs, in any language, that also observe all channels
    #[arg(long = "observer", value_name = "COMMAND=COUNT", value_parser = external::parse)]
    pub(crate) programs: Vec<ExternalSpec>,
    /// Seed for the behavior of observers and the schedule of faults
    #[arg(long, default_value_t = 1)]
    pub(crate) seed: u64,
    /// Write joins, acks, deliveries and kicks as JSON lines into this directory
    #[arg(long)]
    pub(crate) record: Option<PathBuf>,
    /// Timeout for one send, and for the last deliveries: 120s, 2m, 1500ms
    #[arg(long, default_value = "120s", value_parser = duration)]
    pub patience: Duration,
    /// Inject faults: leader-kill, edge-kill, core-restart, client-drop, client-rebind, client-freeze, observer-freeze, observer-kill,
    /// key-rotation, shard-move, shard-add
    #[arg(long, value_name = "KIND=COUNT")]
    pub(crate) chaos: Vec<chaos::FaultSpec>,
    /// Kick members while they send, and let them rejoin
    #[arg(long, value_name = "COUNT", default_value_t = 0)]
    pub(crate) kicks: usize,
    /// After each message, change or quote an earlier one with this probability
    #[arg(long, value_name = "PROBABILITY", default_value_t = 0.0, value_parser = probability, conflicts_with = "record")]
    pub(crate) changes: f64,
    /// The share of the users who follow all channels with the SDK's screen loop, which allows skipping: from 0 to 1
    #[arg(long, value_name = "SHARE", default_value_t = 0.0, value_parser = probability, conflicts_with = "push")]
    pub(crate) skipping: f64,
    /// Also check unread counts with private, targeted, uncounted and hidden messages, retention, leaving and rejoining
    #[arg(long)]
    pub(crate) unread_cases: bool,
    /// Also check notification levels and badge counts while settings, defaults and mentions change
    #[arg(long)]
    pub(crate) notify_cases: bool,
    /// With --push: the share of the users who are connected only while they send, from 0 to 1
    #[arg(long, value_name = "SHARE", value_parser = probability, requires = "push")]
    pub(crate) offline: Option<f64>,
    /// Register devices for the offline users, and audit their pushes at a relay on loopback; needs --embedded and --offline
    #[arg(long, requires = "offline", conflicts_with_all = ["changes", "unread_cases", "notify_cases"])]
    pub(crate) push: bool,
    /// Audit the event stream, and a webhook whose receiver on loopback refuses during the middle third; needs --embedded
    #[arg(long, conflicts_with_all = ["unread_cases", "notify_cases"])]
    pub(crate) events: bool,
    /// Let a pre-send hook on loopback reject a tenth of the messages and rewrite a tenth, and audit the result; needs --embedded
    #[arg(long, conflicts_with = "record")]
    pub(crate) moderation: bool,
    /// Play each topic as a thread, and audit the summaries, the pages of replies, and users' followed threads, counts and badges
    #[arg(long, conflicts_with_all = ["programs", "record", "skipping", "unread_cases", "notify_cases"])]
    #[arg(conflicts_with_all = ["push", "events", "moderation"])]
    pub(crate) threads: bool,
    /// With --changes: seal every message at once, and require that changes, reads and retries hit sealed ones; needs --embedded
    #[arg(long, requires = "changes", conflicts_with = "unread_cases")]
    pub sealing: bool,
}

#[derive(Debug, Clone, Copy)]
pub(crate) struct Rate(pub(crate) Option<u32>);

fn rate(text: &str) -> Result<Rate, String> {
    match text {
        "max" => Ok(Rate(None)),
        other => match other.parse::<u32>() {
            Ok(rate) if rate > 0 => Ok(Rate(Some(rate))),
            _ => Err("expected messages per second, or max".to_owned()),
        },
    }
}

fn probability(text: &str) -> Result<f64, String> {
    match text.parse() {
        Ok(chance) if (0.0..=1.0).contains(&chance) => Ok(chance),
        _ => Err("expected a number from 0 to 1".to_owned()),
    }
}

fn duration(text: &str) -> Result<Duration, String> {
    let split = text.find(|c: char| !c.is_ascii_digit()).unwrap_or(text.len());
    let number: u64 = text[..split]
        .parse()
        .map_err(|_| "expected a number followed by ms, s or m".to_owned())?;
    match &text[split..] {
        "ms" => Ok(Duration::from_millis(number)),
        "" | "s" => Ok(Duration::from_secs(number)),
        "m" => Ok(Duration::from_secs(number * 60)),
        _ => Err("expected a number followed by ms, s or m".to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rates_probabilities_and_durations_are_parsed() {
        assert_eq!(rate("max").map(|rate| rate.0), Ok(None));
        assert_eq!(rate("50").map(|rate| rate.0), Ok(Some(50)));
        assert_eq!(probability("0.2"), Ok(0.2));
        assert!(probability("1.1").is_err() && probability("often").is_err());
        assert!(rate("0").is_err() && rate("fast").is_err());
        assert_eq!(duration("120s"), Ok(Duration::from_secs(120)));
        assert_eq!(duration("2m"), Ok(Duration::from_secs(120)));
        assert_eq!(duration("1500ms"), Ok(Duration::from_millis(1_500)));
        assert!(duration("soon").is_err() && duration("3 h").is_err());
    }
}
