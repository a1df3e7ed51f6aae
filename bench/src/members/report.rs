//! The report and its thresholds.

use std::fmt;

use serde::Serialize;

use super::delivery::{Delivery, ONLINE};
use super::records::Records;
use super::{BASELINE, MILLION};
use crate::report::Findings;

/// The import rate at a million members, relative to the baseline's. Above that size it must be at least the baseline's.
const SPEEDUP_MIN: f64 = 2.5;
const ENTRIES_PER_MEMBER_MAX: f64 = 0.02;
const DISK_BYTES_PER_MEMBER_MAX: f64 = 300.0;

/// Anonymous memory at the end, relative to that at a million members.
const MEMORY_RATIO_MAX: f64 = 1.5;

/// The groups may differ by this many records: read caches and background work are not the same on their shards.
const RECORDS_TOLERANCE: u64 = 10;

#[derive(Debug, Serialize)]
pub struct Report {
    pub members: u64,
    /// Whether the group's count and listing equal the input.
    pub exact: bool,
    /// The end of the import; before it, the first million of a larger group.
    pub stages: Vec<Stage>,
    pub records: Vec<Records>,
    pub delivery: Delivery,
    /// The missed thresholds.
    pub broken: Vec<String>,
    /// The thresholds that do not apply to this run, and why.
    pub not_judged: Vec<String>,
}

/// The totals of the import up to a size.
#[derive(Debug, Serialize)]
pub struct Stage {
    pub members: u64,
    pub import_s: f64,
    pub baseline_import_s: Option<f64>,
    pub entries_per_member: f64,
    /// Of the node with the most, as is the memory.
    pub disk_bytes_per_member: f64,
    pub anonymous_bytes: u64,
}

impl Report {
    /// Fills `broken` and `not_judged`.
    pub fn evaluate(&mut self) {
        let (delivery, mut findings) = (&self.delivery, Findings::default());
        findings.check(self.exact, "the group's members differ from the input");
        findings.check(
            delivery.received == ONLINE,
            "@all did not reach each connected member once",
        );
        findings.check(
            [delivery.devices_once, delivery.pushes] == [delivery.devices; 2],
            "@all did not reach each device once",
        );
        for records in &self.records {
            let (name, max) = (
                format!("records of {}", records.operation),
                records.small + RECORDS_TOLERANCE,
            );
            findings.at_most(&name, records.large as f64, max as f64);
        }
        self.stages.iter().for_each(|stage| stage.evaluate(&mut findings));
        if let [million, end] = self.stages.as_slice() {
            let max = MEMORY_RATIO_MAX * million.anonymous_bytes as f64;
            findings.at_most("bytes of anonymous memory", end.anonymous_bytes as f64, max);
        }
        self.broken = findings.missed;
        let exemptions = [
            (
                self.members < MILLION,
                "rate, disk and memory: fewer than a million members",
            ),
            (
                self.members == MILLION,
                "memory: a million members is the reference",
            ),
            (
                self.stages.iter().any(|stage| stage.baseline_import_s.is_none()),
                "rate: no baseline",
            ),
        ];
        let exempt = exemptions.into_iter().filter(|(applies, _)| *applies);
        self.not_judged = exempt.map(|(_, reason)| reason.to_owned()).collect();
    }
}

impl Stage {
    fn speedup(&self) -> Option<f64> {
        self.baseline_import_s
            .map(|baseline_s| baseline_s / self.import_s)
    }

    fn evaluate(&self, findings: &mut Findings) {
        let name = |figure: &str| format!("{} members: {figure}", self.members);
        findings.at_most(
            &name("Raft entries each"),
            self.entries_per_member,
            ENTRIES_PER_MEMBER_MAX,
        );
        if self.members < MILLION {
            return;
        }
        findings.at_most(
            &name("bytes of disk each"),
            self.disk_bytes_per_member,
            DISK_BYTES_PER_MEMBER_MAX,
        );
        if let Some(speedup) = self.speedup() {
            let min = if self.members == MILLION { SPEEDUP_MIN } else { 1.0 };
            findings.at_least(&name("import rate relative to the baseline"), speedup, min);
        }
    }
}

impl fmt::Display for Stage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let rate = self.members as f64 / self.import_s;
        write!(
            f,
            "{} members in {:.1} s, {rate:.0}/s",
            self.members, self.import_s
        )?;
        if let Some(speedup) = self.speedup() {
            write!(f, ", {speedup:.2} times the rate of {BASELINE}")?;
        }
        write!(
            f,
            "; {:.4} Raft entries and {:.0} bytes of disk each; {} MiB of anonymous memory",
            self.entries_per_member,
            self.disk_bytes_per_member,
            self.anonymous_bytes >> 20
        )
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for stage in &self.stages {
            writeln!(f, "import       {stage}")?;
        }
        writeln!(f, "exact        {}", self.exact)?;
        for Records {
            operation,
            large,
            small,
        } in &self.records
        {
            writeln!(f, "{operation:<12} {large} records, {small} in the small group")?;
        }
        let Delivery {
            received,
            devices,
            devices_once,
            pushes,
        } = self.delivery;
        writeln!(f, "received     {received} of {ONLINE} connected members")?;
        write!(
            f,
            "pushes       {pushes}; {devices_once} of {devices} devices got exactly one"
        )?;
        for reason in &self.not_judged {
            write!(f, "\nnot judged   {reason}")?;
        }

        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The number of missed thresholds after a change to a report that just meets them all.
    fn missed(change: fn(&mut Report)) -> usize {
        let stage = |members, baseline_s, anonymous_bytes| Stage {
            members,
            import_s: 10.0,
            baseline_import_s: Some(baseline_s),
            entries_per_member: 0.02,
            disk_bytes_per_member: 300.0,
            anonymous_bytes,
        };
        let mut report = Report {
            members: 10 * MILLION,
            exact: true,
            stages: vec![stage(MILLION, 25.0, 100), stage(10 * MILLION, 10.0, 150)],
            records: vec![Records {
                operation: "kick",
                large: 30,
                small: 20,
            }],
            delivery: Delivery {
                received: ONLINE,
                devices: 5,
                devices_once: 5,
                pushes: 5,
            },
            broken: Vec::new(),
            not_judged: Vec::new(),
        };
        change(&mut report);
        report.evaluate();
        report.broken.len()
    }

    #[test]
    fn each_threshold_fails_a_run_by_itself() {
        assert_eq!(missed(|_| {}), 0);
        let changes: [fn(&mut Report); 10] = [
            |report| report.exact = false,
            |report| report.stages[0].import_s = 10.1,
            |report| report.stages[1].import_s = 10.1,
            |report| report.stages[1].entries_per_member = 0.021,
            |report| report.stages[1].disk_bytes_per_member = 301.0,
            |report| report.stages[1].anonymous_bytes = 151,
            |report| report.records[0].large = 31,
            |report| report.delivery.received -= 1,
            |report| report.delivery.devices_once = 4,
            |report| report.delivery.pushes = 6,
        ];
        assert_eq!(changes.map(missed), [1; 10]);
    }
}
