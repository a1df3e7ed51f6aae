//! The results of the phases, and their pass criteria.

use serde::Serialize;

use super::Phase;
use crate::figures::Gaps;

/// The audit of the background traffic.
#[derive(Debug, Default, Serialize)]
pub struct TrafficAudit {
    pub acked: u64,
    /// Deliveries to all subscribers.
    pub delivered: u64,
    /// Acked messages that are missing or altered in the log, or missing at a subscriber.
    pub lost: u64,
    /// Messages stored, acked or delivered twice.
    pub duplicated: u64,
    /// Messages that were delivered after a later one.
    pub reordered: u64,
    #[serde(skip)]
    pub failures: Vec<String>,
}

impl TrafficAudit {
    fn holds(&self) -> bool {
        self.acked > 0 && self.delivered >= self.acked && self.lost + self.duplicated + self.reordered == 0
    }
}

/// The result of [`Phase::Rolling`].
#[derive(Debug, Default, Serialize)]
pub struct Rolling {
    /// Processes that were restarted with the other build.
    pub restarts: u64,
    #[serde(flatten)]
    pub traffic: TrafficAudit,
    /// Self-auditing replays that ran meanwhile, alternating between the builds.
    pub replayed: u64,
    /// Per restart, the longest time that any one channel went without an ack.
    pub gap_ms: Gaps,
    /// Pairs of states compared at the end, each at the same applied entry.
    pub states: u64,
    /// Entries and states that differ between replicas, and inconsistent replicas.
    pub divergent: u64,
}

/// The result of [`Phase::Records`].
#[derive(Debug, Default, Serialize)]
pub struct Records {
    /// Kinds of command in the logs.
    pub kinds: u64,
    /// Shards led by the released build at the start of the first workload.
    pub led_by_old: u64,
    /// Shards led by the new build at the start of the second workload.
    pub led_by_new: u64,
    pub shards: u64,
    /// Pairs of states compared: with three nodes, three per shard.
    pub states: u64,
    /// Entries and states that differ between replicas, and inconsistent replicas.
    pub divergent: u64,
}

/// The result of [`Phase::Killed`].
#[derive(Debug, Default, Serialize)]
pub struct Killed {
    #[serde(flatten)]
    pub traffic: TrafficAudit,
    /// Shards for which the lagging node installed a snapshot, over the store that the released build had left.
    pub snapshots_to_new: u64,
    /// Shards for which the node that was rolled back installed a snapshot.
    pub snapshots_to_old: u64,
    /// Entries and states that differ between replicas, and inconsistent replicas.
    pub divergent: u64,
}

/// The result of [`Phase::Clients`].
#[derive(Debug, Default, Serialize)]
pub struct Clients {
    /// Whether the released chat receives and sends, also after publications and a reply in a thread.
    pub chat: bool,
    /// Whether the released tools work, and the new ones print all of their fields.
    pub tools: bool,
    /// Whether the released Python client passed. It is skipped without an interpreter.
    pub python: bool,
    /// Whether the released chat shows the reason of a rejection, and completes a send under a slow hook.
    pub moderation: bool,
}

/// The result of [`Phase::Limits`].
#[derive(Debug, Default, Serialize)]
pub struct Limits {
    /// Clients of the released SDK.
    pub clients: u64,
    /// Clients whose messages are all in the log, once and in order.
    pub clients_in_order: u64,
    /// Messages of all clients.
    pub sent: u64,
    /// Messages in the log.
    pub stored: u64,
    /// Recent refusals at the leader, which show that the limit was reached.
    pub refused_per_s: f64,
    /// The duration of the replay.
    pub seconds: f64,
}

/// The result of [`Phase::Programs`].
#[derive(Debug, Default, Serialize)]
pub struct Programs {
    /// The number of the released SDK's examples, all of which compiled against the new SDK.
    pub examples: u64,
    /// The number of entries in the released SDK's `tests` directory, all of whose tests passed.
    pub tests: u64,
}

/// The result of [`Phase::Finish`].
#[derive(Debug, Default, Serialize)]
pub struct Finish {
    /// How many checks after a restart found that `upgrade finish` was refused and named the blocking nodes.
    pub held_back: u64,
    /// The final cluster version.
    pub level: u64,
    /// Whether the released build then refuses a core node's data directory.
    pub refused_at_folder: bool,
    /// Whether core nodes refuse an edge of the released build, which logs the reason.
    pub refused_by_nodes: bool,
    /// Whether nodes of the released build rejoin instead, because it supports the new cluster version.
    pub readmitted: bool,
    #[serde(flatten)]
    pub traffic: TrafficAudit,
    /// Self-auditing replays that ran meanwhile, alternating between the builds.
    pub replayed: u64,
    /// Entries and states that differ between replicas, and inconsistent replicas.
    pub divergent: u64,
}

/// The result of an upgrade test. Its serialized field names are a stable interface. A phase that did not run is `null`.
#[derive(Debug, Default, Serialize)]
pub struct Report {
    pub seed: u64,
    /// The commit of the released build.
    pub released: &'static str,
    pub rolling: Option<Rolling>,
    pub records: Option<Records>,
    pub killed: Option<Killed>,
    pub clients: Option<Clients>,
    pub limits: Option<Limits>,
    pub programs: Option<Programs>,
    pub finish: Option<Finish>,
    /// The duration of the run.
    pub wall_s: f64,
    pub failures: Vec<String>,
}

impl Report {
    /// Whether all of `phases` passed, and no failure was recorded.
    pub fn holds(&self, phases: &[Phase]) -> bool {
        self.failures.is_empty() && phases.iter().all(|phase| self.has_passed(*phase))
    }

    fn has_passed(&self, phase: Phase) -> bool {
        match phase {
            Phase::Rolling => self.rolling.as_ref().is_some_and(|rolling| {
                let both_replayed = rolling.replayed >= 2;
                rolling.traffic.holds() && rolling.restarts > 0 && both_replayed && rolling.divergent == 0
            }),
            Phase::Records => self.records.as_ref().is_some_and(|records| {
                let all = records.shards > 0 && records.states == 3 * records.shards;
                let led = [records.led_by_old, records.led_by_new];
                all && led == [records.shards; 2] && records.divergent == 0
            }),
            Phase::Killed => self.killed.as_ref().is_some_and(|killed| {
                let snapshots = killed.snapshots_to_new > 0 && killed.snapshots_to_old > 0;
                killed.traffic.holds() && snapshots && killed.divergent == 0
            }),
            Phase::Clients => self
                .clients
                .as_ref()
                .is_some_and(|clients| clients.chat && clients.tools && clients.moderation),
            Phase::Limits => self.limits.as_ref().is_some_and(|limits| {
                limits.refused_per_s > 0.0
                    && (limits.stored, limits.clients_in_order) == (limits.sent, limits.clients)
            }),
            Phase::Programs => self.programs.as_ref().is_some_and(|programs| programs.tests > 0),
            Phase::Finish => self.finish.as_ref().is_some_and(|finish| {
                let settled = finish.readmitted || (finish.refused_at_folder && finish.refused_by_nodes);
                let raised = finish.held_back > 0 && finish.level > 1;
                raised && settled && finish.traffic.holds() && finish.replayed >= 2 && finish.divergent == 0
            }),
        }
    }

    /// A one-line summary of a phase.
    pub fn line(&self, phase: Phase) -> String {
        let figures = match phase {
            Phase::Rolling => serde_json::to_string(&self.rolling),
            Phase::Records => serde_json::to_string(&self.records),
            Phase::Killed => serde_json::to_string(&self.killed),
            Phase::Clients => serde_json::to_string(&self.clients),
            Phase::Limits => serde_json::to_string(&self.limits),
            Phase::Programs => serde_json::to_string(&self.programs),
            Phase::Finish => serde_json::to_string(&self.finish),
        };
        let verdict = if self.has_passed(phase) {
            "holds"
        } else {
            "DOES NOT HOLD"
        };
        format!("{verdict}, {}", figures.unwrap_or_default())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn traffic() -> TrafficAudit {
        TrafficAudit {
            acked: 9,
            delivered: 27,
            ..TrafficAudit::default()
        }
    }

    fn report() -> Report {
        Report {
            rolling: Some(Rolling {
                restarts: 5,
                traffic: traffic(),
                replayed: 2,
                ..Rolling::default()
            }),
            records: Some(Records {
                shards: 6,
                led_by_old: 6,
                led_by_new: 6,
                states: 18,
                ..Records::default()
            }),
            killed: Some(Killed {
                traffic: traffic(),
                snapshots_to_new: 1,
                snapshots_to_old: 1,
                divergent: 0,
            }),
            clients: Some(Clients {
                chat: true,
                tools: true,
                python: false,
                moderation: true,
            }),
            limits: Some(Limits {
                clients: 2,
                clients_in_order: 2,
                sent: 20,
                stored: 20,
                refused_per_s: 3.0,
                seconds: 1.0,
            }),
            programs: Some(Programs {
                examples: 1,
                tests: 2,
            }),
            finish: Some(Finish {
                held_back: 2,
                level: 2,
                refused_at_folder: true,
                refused_by_nodes: true,
                readmitted: false,
                traffic: traffic(),
                replayed: 2,
                divergent: 0,
            }),
            ..Report::default()
        }
    }

    #[test]
    fn a_report_fails_on_a_missing_or_failed_phase() {
        assert!(report().holds(&Phase::ALL));
        assert!(Report::default().holds(&[]));
        for phase in Phase::ALL {
            assert!(!Report::default().holds(&[phase]), "{phase:?}");
        }
        let broken: [fn(&mut Report); 10] = [
            |report| report.failures.push("it".to_owned()),
            |report| report.rolling.as_mut().unwrap().traffic.lost = 1,
            |report| report.rolling.as_mut().unwrap().replayed = 1,
            |report| report.records.as_mut().unwrap().states = 17,
            |report| report.records.as_mut().unwrap().led_by_new = 5,
            |report| report.killed.as_mut().unwrap().snapshots_to_old = 0,
            |report| report.clients.as_mut().unwrap().tools = false,
            |report| report.limits.as_mut().unwrap().clients_in_order = 1,
            |report| report.limits.as_mut().unwrap().refused_per_s = 0.0,
            |report| report.finish.as_mut().unwrap().refused_by_nodes = false,
        ];
        for (case, breakage) in broken.iter().enumerate() {
            let mut report = report();
            breakage(&mut report);
            assert!(!report.holds(&Phase::ALL), "case {case}");
        }
    }
}
