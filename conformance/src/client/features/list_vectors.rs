//! Plays `vectors/lists` to a live list, and judges its rows and requests after each step (SPEC §5.10).
use super::list_script::ListScript;
use super::{case_name, decimal, frame_of, vectors};
use crate::client::Edge;
use crate::prelude::*;

pub fn cases(cases: &mut Cases) {
    for (file, vector) in vectors("lists") {
        let options: &[&str] = match file {
            "personal" => &["personal", "levels"],
            "capped" => &["inbox"],
            _ => &[],
        };
        cases
            .client(case_name(clause_of(file, &vector), &vector), move |e| {
                play(e, &vector, options)
            })
            .needs("list");
    }
}

fn clause_of(file: &str, vector: &Value) -> &'static str {
    let has = |field: &str, value: &str| vector.list("steps").iter().any(|step| step.str(field) == value);
    let is_about = |words: &str| vector.str("name").contains(words);
    match file {
        "capped" => "LI-5.10-M42",
        "personal" if has("type", "ListRead") => "LI-5.10-M33",
        "personal" if has("type", "ListChanged") => "LI-5.10-M26",
        "personal" if is_about("row_response") => "LI-5.10-M27",
        "personal" if has("known.ask", "rows") && !is_about("a_gap_needs") => "LI-5.10-M30",
        "personal" => "LI-5.10-M29",
        _ if has("type", "ListRead") => "LI-5.10-M9",
        _ if is_about("a_row_from_news") => "LI-5.10-M10",
        _ if is_about("bring_back_a_group") => "LI-5.10-M17",
        _ if is_about("bring_back") => "LI-5.10-M11",
        _ => "LI-5.10-M8",
    }
}

fn play(e: &Edge, vector: &Value, options: &[&str]) -> Check {
    e.defaults().welcome.set(
        "user_number",
        decimal(&vector["user"]).unwrap_or_else(|| vector.u64("user")),
    );
    let mut script = ListScript::open(e, options)?;
    let mut steps = vector.list("steps").iter().peekable();
    let (mut is_refreshing, mut row_request, mut names) = (false, None, Vec::new());
    while let Some(step) = steps.next() {
        let frame = frame_of(step)?;
        let expected = Value::List(step.list("known.rows").iter().map(expected_row).collect());
        if !frame.is("List") {
            e.send(&frame);
        } else if frame.bytes("version").is_empty() {
            let request = row_request.take().map_or_else(
                || {
                    e.send(&frame!(ListChanged { channels: names }));
                    script.expect_rows(&names)
                },
                Ok,
            )?;
            e.reply(&request, frame.clone());
            script.settles(&expected)?;
        } else {
            if !is_refreshing {
                e.send(&frame!(ListChanged));
            }
            script.publish(frame.clone());
        }
        names = step
            .list("known.rows")
            .iter()
            .map(|row| table! { group: row["group"], channel: row["channel"] })
            .collect();
        is_refreshing = step["known.ask"] == "now" || frame.bool("more");
        if is_refreshing {
            script.expect_refresh()?;
        } else if step["known.ask"] == "rows" {
            row_request = Some(script.expect_rows(step.list("known.only"))?);
        }
        // A client need not show its rows during a request. If the vector has no response, an empty one reveals them.
        if (is_refreshing || row_request.is_some()) && steps.peek().is_some_and(|next| next["type"] == "List")
        {
            continue;
        }
        if std::mem::take(&mut is_refreshing) {
            script.publish(frame!(List));
        } else if let Some(request) = row_request.take() {
            e.reply(&request, frame!(List));
        }
        e.fields(THIS, &script.rows()?, expected)?;
    }
    Ok(())
}

/// The parts of a vector's row that an adapter reports.
fn expected_row(known: &Value) -> Value {
    let text = Some(unhex(known.str("last.body"))).filter(|text| !text.is_empty());
    let mut row =
        table! { group: known["group"], channel: known["channel"], hidden: known["hidden"], last_text: text };
    for (field, reported) in [
        ("head", "head"),
        ("unread", "unread"),
        ("mentions", "mentions"),
        ("badge", "badge"),
        ("read", "read_seq"),
    ] {
        if let Some(number) = decimal(known.get(field)) {
            row.set(reported, number);
        }
    }
    row
}
