//! The parts that all reports share: medians, thresholds, the output and the verdict.

use std::fmt::{self, Display};
use std::io::Write as _;

use anyhow::{Context, Result, ensure};
use serde::Serialize;

/// The result of a benchmark.
#[derive(Debug)]
pub struct Outcome {
    json: String,
    text: String,
    findings: Findings,
}

/// The failed checks of a run, in sentences.
#[derive(Debug, Clone, Default, Serialize)]
pub struct Findings {
    /// Thresholds that the system missed.
    pub missed: Vec<String>,
    /// Measurements whose conditions were not met.
    pub invalid: Vec<String>,
    /// Requested peers that could not run. Reports list them under their own key.
    #[serde(skip)]
    pub skipped: Vec<String>,
}

/// The median and the range of repeated measurements; zeros if there are none.
#[derive(Debug, Clone, Copy, Default, Serialize)]
pub struct Spread {
    pub median: f64,
    pub min: f64,
    pub max: f64,
}

impl Outcome {
    pub fn new(report: &(impl Serialize + Display), findings: Findings) -> Result<Self> {
        Ok(Self {
            json: serde_json::to_string(report)?,
            text: report.to_string(),
            findings,
        })
    }

    /// Prints the report, and returns [`Findings::verdict`].
    pub fn conclude(&self, json: bool) -> Result<bool> {
        let text = if json { &self.json } else { self.text.trim_end() };
        writeln!(std::io::stdout().lock(), "{text}").context("printing")?;
        self.findings.verdict()
    }
}

impl Findings {
    /// The findings of a report that lists its missed thresholds.
    pub fn of(missed: &[String]) -> Self {
        Self {
            missed: missed.to_vec(),
            ..Self::default()
        }
    }

    pub fn check(&mut self, holds: bool, otherwise: impl Display) {
        if !holds {
            self.missed.push(otherwise.to_string());
        }
    }

    /// NaN misses the threshold.
    pub fn at_most(&mut self, name: &str, value: f64, max: f64) {
        self.check(value <= max, format!("{name}: {value:.3}, of at most {max}"));
    }

    /// NaN misses the threshold.
    pub fn at_least(&mut self, name: &str, value: f64, min: f64) {
        self.check(value >= min, format!("{name}: {value:.3}, of at least {min}"));
    }

    /// Records a condition of a measurement, and returns whether it is met.
    pub fn require(&mut self, met: bool, otherwise: impl Display) -> bool {
        if !met {
            self.invalid.push(otherwise.to_string());
        }
        met
    }

    /// `false` if a threshold is missed; otherwise an error if a peer was skipped or a measurement is invalid.
    pub fn verdict(&self) -> Result<bool> {
        self.missed
            .iter()
            .for_each(|missed| eprintln!("FAILED: {missed}"));
        ensure!(
            !self.missed.is_empty() || self.skipped.is_empty(),
            "{}",
            self.skipped.join("; ")
        );
        ensure!(
            !self.missed.is_empty() || self.invalid.is_empty(),
            "could not measure: {}; use an idle machine or a lower load",
            self.invalid.join("; ")
        );
        Ok(self.missed.is_empty())
    }
}

impl Display for Findings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (missed, invalid) = (self.missed.len(), self.invalid.len());
        write!(f, "{missed} thresholds missed, {invalid} measurements invalid")
    }
}

impl Display for Spread {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (Self { median, min, max }, digits) = (self, f.precision().unwrap_or(2));
        write!(f, "{median:.digits$} ({min:.digits$} to {max:.digits$})")
    }
}

/// Of an even number of values, the median is the upper middle one.
pub fn spread(mut values: Vec<f64>) -> Spread {
    values.sort_by(f64::total_cmp);
    match values[..] {
        [] => Spread::default(),
        _ => Spread {
            median: values[values.len() / 2],
            min: values[0],
            max: values[values.len() - 1],
        },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_skipped_peer_is_an_error_unless_a_threshold_is_missed() {
        let mut findings = Findings::default();
        findings.skipped.push("skipped etcd".to_owned());
        assert_eq!(findings.verdict().unwrap_err().to_string(), "skipped etcd");
        findings.check(false, "too slow");
        assert!(!findings.verdict().unwrap());
    }

    #[test]
    fn a_spread_has_median_and_ends() {
        assert_eq!(format!("{:.1}", spread(vec![3.0, 1.0, 2.0])), "2.0 (1.0 to 3.0)");
        assert_eq!(spread(Vec::new()).median, 0.0);
    }
}
