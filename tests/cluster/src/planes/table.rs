//! The manual's outage table, as the expected outcomes of the probes.

use anyhow::{Context, Result, ensure};

use super::Outage;
use super::probe::Probe;

pub const MANUAL: &str = include_str!("../../../../docs/operate/isolation.md");

/// Marks a cell that applies only to the channels of the failed shard, while the others work.
const FAILED_SHARD_ONLY: char = '¹';

/// The rows in the manual's order, each with a probe for every operation that it names.
const ROWS: &[(&str, &[Probe])] = &[
    ("Reconnect to the same edge", &[Probe::Reconnect]),
    ("Connect to an edge for the first time", &[Probe::NewEdge]),
    (
        "Subscribe, send and receive, also after a reconnect",
        &[Probe::Chat, Probe::ChatAfterReconnect],
    ),
    (
        "Edit, recall, react, signal in a channel",
        &[Probe::Edit, Probe::Recall, Probe::React, Probe::Signal],
    ),
    ("Mention a user whom the edge knows", &[Probe::Mention]),
    ("Read history", &[Probe::History]),
    ("Send through the Server API", &[Probe::ApiSend]),
    (
        "Create a group, join, leave, list members, set a title",
        &[
            Probe::CreateGroup,
            Probe::Join,
            Probe::Leave,
            Probe::Members,
            Probe::Title,
        ],
    ),
    ("Create a channel", &[Probe::CreateChannel]),
    ("Kick, mute", &[Probe::Kick, Probe::Mute]),
    ("Load the channel list", &[Probe::List]),
    ("See a new message in an open list", &[Probe::ListUpdate]),
    ("Store a read position", &[Probe::ReadPosition]),
    ("Pin a channel, save a draft", &[Probe::Pin, Probe::Draft]),
    ("Register a device", &[Probe::Device]),
    ("Query online status", &[Probe::Online]),
    ("Push a new message to offline members", &[Probe::Push]),
];

pub struct Row {
    pub probes: &'static [Probe],
    label: &'static str,
    /// In the order of [`Outage::ALL`].
    cells: Vec<String>,
}

/// Fails unless every cell of the table has a probe and an outage.
pub fn parse(manual: &str) -> Result<Vec<Row>> {
    let lines = manual
        .lines()
        .skip_while(|line| !line.starts_with("| operation |"));
    let mut lines = lines
        .take_while(|line| line.starts_with('|'))
        .map(|line| Vec::from_iter(line.trim_matches('|').split('|').map(str::trim)));
    let header = lines.next().context("the manual has no outage table")?;
    ensure!(
        header.len() == Outage::ALL.len(),
        "the columns {header:?} are not the outages of the run"
    );
    let lines: Vec<Vec<&str>> = lines.skip(1).collect();
    ensure!(
        lines.len() == ROWS.len(),
        "the manual has {} rows, and {} are probed",
        lines.len(),
        ROWS.len()
    );
    let mut rows = Vec::new();
    for (line, &(label, probes)) in lines.iter().zip(ROWS) {
        ensure!(
            line[0] == label,
            "the manual's row `{}` is probed as `{label}`",
            line[0]
        );
        let mut cells = vec!["yes".to_owned()];
        for name in Outage::ALL[1..].iter().map(|outage| outage.name()) {
            let cell = header.iter().zip(line).find(|(heading, _)| **heading == name);
            let (_, cell) = cell.with_context(|| format!("the row `{label}` has no cell for `{name}`"))?;
            cells.push((*cell).to_owned());
        }
        rows.push(Row { probes, label, cells });
    }
    Ok(rows)
}

impl Row {
    /// Compares a cell with the outcomes of its probes on both message shards, and describes any difference.
    pub fn mismatch<'a>(
        &self,
        outage: Outage,
        outcome: impl Fn(Probe, usize) -> Option<&'a str>,
    ) -> Option<String> {
        let cell = self.cells[outage as usize].as_str();
        let expected = cell
            .strip_suffix(FAILED_SHARD_ONLY)
            .map_or([cell; 2], |failed| ["yes", failed]);
        let wrong = self.probes.iter().filter_map(|probe| {
            let found = [0, 1].map(|shard| outcome(*probe, shard).unwrap_or("not probed"));
            (found != expected).then(|| format!("{probe:?} found {found:?}"))
        });
        let wrong = Vec::from_iter(wrong).join(", ");
        (!wrong.is_empty()).then(|| format!("{}: the manual has `{cell}`, but {wrong}", self.label))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_cell_of_the_manual_has_a_probe() {
        parse(MANUAL).unwrap();
        for (old, new) in [
            ("| Read history |", "| Search |"),
            (
                "| Read history |",
                "| Search | no | no | no | no |\n| Read history |",
            ),
            ("| no sessions |", "| no meta |"),
            ("| no sessions |", "| no sessions | no meta |"),
        ] {
            assert!(parse(&MANUAL.replace(old, new)).is_err(), "{new}");
        }
    }

    #[test]
    fn a_marked_cell_requires_that_the_other_shard_works() {
        let rows = parse(MANUAL).unwrap();
        let row = rows.iter().find(|row| row.probes == [Probe::History]).unwrap();
        let differs = |found: [&'static str; 2]| {
            row.mismatch(Outage::OneMessageShard, |_, shard| Some(found[shard]))
                .is_some()
        };
        assert!(!differs(["yes", "no"]));
        assert!(differs(["no", "no"]) && differs(["yes", "yes"]));
    }
}
