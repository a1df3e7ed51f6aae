//! Matches responses against the JSON in the pages, in which `…` is a wildcard.

use serde_json::Value;

const WILDCARD: char = '…';

/// Parses the JSON of a page. A bare `…` becomes the string `"…"`.
pub fn read(shown: &str) -> Value {
    let (mut json, mut in_text, mut escaped) = (String::new(), false, false);
    for character in shown.chars() {
        match character {
            WILDCARD if !in_text => json.push_str("\"…\""),
            _ => json.push(character),
        }
        in_text ^= character == '"' && !escaped;
        escaped = character == '\\' && !escaped;
    }
    serde_json::from_str(&json).unwrap_or_else(|error| panic!("the page shows no JSON: {error}: {shown}"))
}

/// Whether a response matches the pattern `shown`.
pub fn is_match(shown: &Value, answer: &Value) -> bool {
    match (shown, answer) {
        (Value::String(shown), _) if shown == "…" => true,
        (Value::String(shown), Value::String(answer)) => {
            let mut parts = shown.split(WILDCARD);
            let Some(rest) = answer.strip_prefix(parts.next().unwrap_or_default()) else {
                return false;
            };
            let last = parts.next_back();
            let rest = parts.try_fold(rest, |rest, part| rest.split_once(part).map(|(_, rest)| rest));
            last.map_or(rest == Some(""), |last| {
                rest.is_some_and(|rest| rest.ends_with(last))
            })
        }
        (Value::Array(shown), Value::Array(answer)) => {
            shown.len() == answer.len()
                && shown
                    .iter()
                    .zip(answer)
                    .all(|(shown, answer)| is_match(shown, answer))
        }
        (Value::Object(shown), Value::Object(answer)) => {
            let same = |(name, shown): (&String, &Value)| {
                answer.get(name).is_some_and(|value| is_match(shown, value))
            };
            shown.len() == answer.len() && shown.iter().all(same)
        }
        _ => shown == answer,
    }
}

#[test]
fn a_wildcard_matches_anything_and_the_rest_must_be_equal() {
    let shown = read(r#"{"at": …, "list": ["a \" … z", …], "none": null}"#);
    let with = |text: &str, none| serde_json::json!({"at": 7, "list": [text, {}], "none": none});
    assert!(is_match(&shown, &with("a \" to z", Value::Null)));
    assert!(!is_match(&shown, &with("a \" to y", Value::Null)));
    assert!(!is_match(&shown, &with("a \" to z", Value::from(0))));
    assert!(!is_match(&shown, &Value::Null));
    assert!(!is_match(&read(r#"{"a": 1}"#), &read(r#"{"a": 1, "b": 2}"#)));
}
