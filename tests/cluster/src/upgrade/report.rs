//! What was shown, and whether it is what users are promised.

use serde::Serialize;

use super::Phase;
use crate::figures::Gaps;

/// What became of messages.
#[derive(Debug, Default, Serialize)]
pub struct Talked {
    /// Messages acked.
    pub acked: u64,
    /// Messages handed to readers.
    pub delivered: u64,
    /// Acked messages that are not stored as they were acked, or that a reader did not get.
    pub lost: u64,
    /// Messages stored, acked or handed to a reader twice.
    pub duplicated: u64,
    /// Messages that a reader got after a later one.
    pub reordered: u64,
    /// What is wrong, for people.
    #[serde(skip)]
    pub failures: Vec<String>,
}

impl Talked {
    fn holds(&self) -> bool {
        self.acked > 0 && self.delivered >= self.acked && self.lost + self.duplicated + self.reordered == 0
    }
}

/// What came of [`Phase::Rolling`].
#[derive(Debug, Default, Serialize)]
pub struct Rolling {
    /// Processes that went to the other build.
    pub restarts: u64,
    /// Messages of those who talked from the first to the last.
    #[serde(flatten)]
    pub talked: Talked,
    /// Replays meanwhile, by clients of either build by turns; each audits itself.
    pub replayed: u64,
    /// For how long a channel was not served, at each change.
    pub gap_ms: Gaps,
    /// Pairs of states of one entry compared at the end.
    pub states: u64,
    /// Entries and states that differ and must not.
    pub divergent: u64,
}

/// What came of [`Phase::Records`].
#[derive(Debug, Default, Serialize)]
pub struct Records {
    /// Kinds of commands that were applied.
    pub kinds: u64,
    /// Shards led by the released build while everything happened for the first time.
    pub led_by_old: u64,
    /// Shards led by the new build while it happened for the second time.
    pub led_by_new: u64,
    /// Shards.
    pub shards: u64,
    /// Pairs of states of one entry compared: three nodes make three for each shard.
    pub states: u64,
    /// Entries and states that differ and must not.
    pub divergent: u64,
}

/// What came of [`Phase::Killed`].
#[derive(Debug, Default, Serialize)]
pub struct Killed {
    /// Messages.
    #[serde(flatten)]
    pub talked: Talked,
    /// Shards that a node of the new build had to take over by snapshot, on what the released one had left.
    pub snapshots_to_new: u64,
    /// The same for a node that went back to the released build.
    pub snapshots_to_old: u64,
    /// Entries and states that differ and must not.
    pub divergent: u64,
}

/// What came of [`Phase::Clients`].
#[derive(Debug, Default, Serialize)]
pub struct Clients {
    /// Whether the released chat shows what is said, and says something.
    pub chat: bool,
    /// Whether the released tools work, and the new ones say what they said.
    pub tools: bool,
    /// Whether the released Python client works; it is left out without an interpreter.
    pub python: bool,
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

/// What came of [`Phase::Programs`].
#[derive(Debug, Default, Serialize)]
pub struct Programs {
    /// Examples of the released SDK that are built with the new one.
    pub examples: u64,
    /// Its files of tests that pass.
    pub tests: u64,
}

/// What came of [`Phase::Finish`].
#[derive(Debug, Default, Serialize)]
pub struct Finish {
    /// How often the level did not rise, and those were named who held it back.
    pub held_back: u64,
    /// The level that the cluster has at the end.
    pub level: u64,
    /// Whether the released build refuses the folder of a core node from then on.
    pub refused_at_folder: bool,
    /// Whether core nodes refuse an edge of the released build, which says why.
    pub refused_by_nodes: bool,
    /// Whether nodes of the released build rejoin instead, because it supports the new level.
    pub readmitted: bool,
    /// Messages of those who talked from the first to the last.
    #[serde(flatten)]
    pub talked: Talked,
    /// Replays meanwhile, by clients of either build by turns; each audits itself.
    pub replayed: u64,
    /// Entries and states that differ and must not.
    pub divergent: u64,
}

/// The report, its fields stable. What was not asked for is `null`.
#[derive(Debug, Default, Serialize)]
pub struct Report {
    /// The seed.
    pub seed: u64,
    /// The commit of the released build.
    pub released: &'static str,
    /// Node by node to the new build and back.
    pub rolling: Option<Rolling>,
    /// One log, applied by both builds.
    pub records: Option<Records>,
    /// What killed nodes left, opened by the new build.
    pub killed: Option<Killed>,
    /// Clients and tools of the released build.
    pub clients: Option<Clients>,
    /// Clients of the released SDK under a rate limit.
    pub limits: Option<Limits>,
    /// Programs written for the released SDK.
    pub programs: Option<Programs>,
    /// The end of an upgrade.
    pub finish: Option<Finish>,
    /// Seconds.
    pub wall_s: f64,
    /// What is wrong, for people.
    pub failures: Vec<String>,
}

impl Report {
    /// Whether everything was shown that was asked for, and nothing is wrong.
    pub fn holds(&self, phases: &[Phase]) -> bool {
        self.failures.is_empty() && phases.iter().all(|phase| self.has_shown(*phase))
    }

    fn has_shown(&self, phase: Phase) -> bool {
        match phase {
            Phase::Rolling => self.rolling.as_ref().is_some_and(|rolling| {
                let both_replayed = rolling.replayed >= 2;
                rolling.talked.holds() && rolling.restarts > 0 && both_replayed && rolling.divergent == 0
            }),
            Phase::Records => self.records.as_ref().is_some_and(|records| {
                let all = records.shards > 0 && records.states == 3 * records.shards;
                let led = [records.led_by_old, records.led_by_new];
                all && led == [records.shards; 2] && records.divergent == 0
            }),
            Phase::Killed => self.killed.as_ref().is_some_and(|killed| {
                let snapshots = killed.snapshots_to_new > 0 && killed.snapshots_to_old > 0;
                killed.talked.holds() && snapshots && killed.divergent == 0
            }),
            Phase::Clients => self
                .clients
                .as_ref()
                .is_some_and(|clients| clients.chat && clients.tools),
            Phase::Limits => self.limits.as_ref().is_some_and(|limits| {
                limits.refused_per_s > 0.0
                    && (limits.stored, limits.clients_in_order) == (limits.sent, limits.clients)
            }),
            Phase::Programs => self.programs.as_ref().is_some_and(|programs| programs.tests > 0),
            Phase::Finish => self.finish.as_ref().is_some_and(|finish| {
                let settled = finish.readmitted || (finish.refused_at_folder && finish.refused_by_nodes);
                let raised = finish.held_back > 0 && finish.level > 1;
                raised && settled && finish.talked.holds() && finish.replayed >= 2 && finish.divergent == 0
            }),
        }
    }

    /// What came of a phase, in a line for people.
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
        let verdict = if self.has_shown(phase) {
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

    fn talked() -> Talked {
        Talked {
            acked: 9,
            delivered: 27,
            ..Talked::default()
        }
    }

    fn report() -> Report {
        Report {
            rolling: Some(Rolling {
                restarts: 5,
                talked: talked(),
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
                talked: talked(),
                snapshots_to_new: 1,
                snapshots_to_old: 1,
                divergent: 0,
            }),
            clients: Some(Clients {
                chat: true,
                tools: true,
                python: false,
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
                talked: talked(),
                replayed: 2,
                divergent: 0,
            }),
            ..Report::default()
        }
    }

    #[test]
    fn a_report_holds_only_if_everything_was_shown_and_nothing_is_wrong() {
        assert!(report().holds(&Phase::ALL));
        assert!(Report::default().holds(&[]));
        for phase in Phase::ALL {
            assert!(!Report::default().holds(&[phase]), "{phase:?}");
        }
        let broken: [fn(&mut Report); 10] = [
            |report| report.failures.push("it".to_owned()),
            |report| report.rolling.as_mut().unwrap().talked.lost = 1,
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
