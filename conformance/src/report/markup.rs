//! The JUnit and HTML reports. All text is escaped, because much of it comes from the implementation under test.
use super::{Report, Row};
use crate::runner::Verdict;
use crate::spec;
use crate::wire_log::printable;

const HEAD: &str = r#"<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width">
<meta http-equiv="Content-Security-Policy" content="default-src 'none'; style-src 'unsafe-inline'">
<style>
:root { color-scheme: light dark; font: 15px/1.5 system-ui, sans-serif }
body { max-width: 72rem; margin: 2rem auto; padding: 0 1rem }
table { border-collapse: collapse; width: 100% }
td, th { border-bottom: 1px solid #8884; padding: .2rem .6rem; text-align: left }
th[colspan] { font-weight: normal; padding-top: 1.2rem }
pre { overflow-x: auto; background: #8881; padding: .6rem }
.Pass { background: #2a43 } .Fail { background: #e335 } .ShouldNotMet { background: #ea25 } .Skipped { background: #8883 }
</style>"#;

impl Report {
    /// JUnit has no warnings, so an unmet SHOULD and a known failure appear as skipped.
    pub fn junit(&self) -> String {
        let name = escape(&self.implementation);
        let mut lines = vec![format!(
            "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<testsuites>\n\
             <testsuite name=\"{name}\" tests=\"{}\" failures=\"{}\" errors=\"0\" skipped=\"{}\" time=\"{:.3}\">",
            self.results.len(),
            self.failed,
            self.results.len() - self.passed - self.failed,
            self.seconds
        )];
        for row @ Row { outcome, .. } in &self.results {
            let element = |tag| {
                format!(
                    "<{tag} message=\"{}: {}\">{}</{tag}>",
                    row.label(),
                    escape(&outcome.reason),
                    details(row)
                )
            };
            let content = match outcome.verdict {
                Verdict::Pass => String::new(),
                Verdict::Fail if !row.known => element("failure"),
                _ => element("skipped"),
            };
            lines.push(format!(
                "<testcase classname=\"{name}.{}\" name=\"{}\" time=\"{:.3}\">{content}</testcase>",
                outcome.transport,
                escape(&outcome.case),
                outcome.milliseconds as f64 / 1000.0
            ));
        }
        lines.join("\n") + "\n</testsuite>\n</testsuites>\n"
    }

    /// One self-contained page: the failures, and then a matrix of cases and transports.
    pub fn html(&self) -> String {
        let title = format!("throng conformance: {}", escape(&self.implementation));
        let mut lines = vec![format!(
            "{HEAD}\n<title>{title}</title>\n<h1>{title}</h1>\n<p>{}</p>",
            escape(&self.summary())
        )];
        for row in self.results.iter().filter(|row| has_details(row)) {
            let (id, label) = (anchor(row), row.label());
            lines.push(format!(
                "<details><summary>{label}: {id}</summary><pre id=\"{id}\">{}</pre></details>",
                details(row)
            ));
        }
        lines.push("<table><tr><th>case".to_owned());
        lines.extend(self.transports.iter().map(|transport| format!("<th>{transport}")));
        let mut last_clause = "";
        for rows in self.results.chunk_by(|a, b| a.outcome.case == b.outcome.case) {
            let (clause, name) = rows[0].outcome.case.split_once('/').unwrap_or_default();
            if std::mem::replace(&mut last_clause, clause) != clause {
                let text = escape(spec::clauses().get(clause).map_or("", String::as_str));
                lines.push(format!(
                    "<tr><th colspan=\"{}\"><b>{clause}</b> {text}",
                    self.transports.len() + 1
                ));
            }
            lines.push(format!("<tr><td>{}", escape(name)));
            for transport in &self.transports {
                lines.push(
                    rows.iter()
                        .find(|row| row.outcome.transport == *transport)
                        .map_or_else(|| "<td>".to_owned(), cell),
                );
            }
        }
        lines.join("\n") + "\n</table>\n</html>\n"
    }
}

fn cell(row: &Row) -> String {
    let label = row.label();
    let content = if has_details(row) {
        format!("<a href=\"#{}\">{label}</a>", anchor(row))
    } else {
        label.to_owned()
    };
    format!(
        "<td class=\"{:?}\" title=\"{}\">{content}",
        row.outcome.verdict,
        escape(&row.outcome.reason)
    )
}

fn has_details(row: &Row) -> bool {
    row.outcome.is_violation() || !row.outcome.wire.is_empty()
}

fn anchor(row: &Row) -> String {
    format!("{}@{}", escape(&row.outcome.case), row.outcome.transport)
}

fn details(row: &Row) -> String {
    row.details(usize::MAX)
        .iter()
        .map(|line| escape(line) + "\n")
        .collect()
}

fn escape(text: &str) -> String {
    printable(text)
        .replace('&', "&amp;")
        .replace('<', "&lt;")
        .replace('>', "&gt;")
        .replace('"', "&quot;")
}
