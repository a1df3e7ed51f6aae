//! The command `table`: a Markdown table of implementations, from their JSON reports.
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result};
use serde_json::Value as Json;

/// Each heading, and its field in a report.
const COLUMNS: [(&str, &str); 9] = [
    ("implementation", "implementation"),
    ("role", "role"),
    ("transports", "transports"),
    ("cases", "cases"),
    ("passed", "passed"),
    ("failed", "failed"),
    ("known failures", "known_failures"),
    ("SHOULD not met", "should_not_met"),
    ("skipped", "skipped"),
];

pub fn run(reports: &[PathBuf]) -> Result<bool> {
    let mut rows = vec![
        COLUMNS.map(|column| column.0).join(" | "),
        COLUMNS.map(|_| "---").join(" | "),
    ];
    for path in reports {
        rows.push(row(path).with_context(|| format!("{} is not a report of --json", path.display()))?);
    }
    crate::print(&format!("| {} |", rows.join(" |\n| ")))?;
    Ok(true)
}

fn row(path: &Path) -> Result<String> {
    let report: Json = crate::text_file::read(path)?.parse()?;
    let cells = COLUMNS.iter().map(|(_, field)| {
        report
            .get(field)
            .map(cell)
            .with_context(|| format!("it lacks `{field}`"))
    });
    Ok(cells.collect::<Result<Vec<_>>>()?.join(" | "))
}

fn cell(value: &Json) -> String {
    match value {
        Json::Array(items) => items.iter().map(cell).collect::<Vec<_>>().join(", "),
        Json::String(text) => text.replace('|', "\\|").replace('<', "&lt;"),
        other => other.to_string(),
    }
}
