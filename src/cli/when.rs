//! Human-readable durations and timestamps.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use time::OffsetDateTime;

/// What the cluster writes after a moment that programs read.
const UNIX: &str = " (Unix milliseconds)";

/// Units of time, and how many seconds each has.
const UNITS: [(&str, u64); 4] = [("day", 86_400), ("hour", 3_600), ("minute", 60), ("second", 1)];

/// A span in its largest unit and the next one: `1 hour 5 minutes`.
pub fn span(span: Duration) -> String {
    let seconds = span.as_secs();
    let first = UNITS.iter().position(|(_, unit)| seconds >= *unit);
    let first = first.unwrap_or(UNITS.len() - 1);
    let mut left = seconds;
    let mut parts = Vec::new();
    for (name, unit) in UNITS.iter().skip(first).take(2) {
        let count = left / unit;
        left %= unit;
        if count > 0 || parts.is_empty() {
            let plural = if count == 1 { "" } else { "s" };
            parts.push(format!("{count} {name}{plural}"));
        }
    }
    parts.join(" ")
}

/// A moment, Unix milliseconds: `2026-12-20 10:31:26 UTC`; one that no calendar has stays a number.
pub fn moment(unix_ms: u64) -> String {
    let seconds = i64::try_from(unix_ms / 1_000).ok();
    match seconds.and_then(|seconds| OffsetDateTime::from_unix_timestamp(seconds).ok()) {
        None => format!("{unix_ms}{UNIX}"),
        Some(at) => format!(
            "{:04}-{:02}-{:02} {:02}:{:02}:{:02} UTC",
            at.year(),
            u8::from(at.month()),
            at.day(),
            at.hour(),
            at.minute(),
            at.second()
        ),
    }
}

/// What the cluster says, with its moments for people: how far off they are, and by the clock.
pub fn readable(text: &str) -> String {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    readable_at(text, u64::try_from(now.as_millis()).unwrap_or(u64::MAX))
}

fn readable_at(text: &str, now_ms: u64) -> String {
    let mut said = String::new();
    let mut rest = text;
    while let Some((before, after)) = rest.split_once(UNIX) {
        let words = before.trim_end_matches(|c: char| c.is_ascii_digit());
        said.push_str(words);
        match before[words.len()..].parse::<u64>() {
            Ok(unix_ms) if unix_ms > now_ms => {
                let left = span(Duration::from_millis(unix_ms - now_ms));
                said.push_str(&format!("{} (for {left} more)", moment(unix_ms)));
            }
            Ok(unix_ms) => said.push_str(&moment(unix_ms)),
            Err(_) => said.push_str(&format!("{}{UNIX}", &before[words.len()..])),
        }
        rest = after;
    }
    said + rest
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn spans_have_the_two_units_that_matter() {
        for (seconds, said) in [
            (0, "0 seconds"),
            (1, "1 second"),
            (600, "10 minutes"),
            (3_900, "1 hour 5 minutes"),
            (3_601, "1 hour"),
            (200_000, "2 days 7 hours"),
        ] {
            assert_eq!(span(Duration::from_secs(seconds)), said);
        }
    }

    #[test]
    fn moments_in_what_the_cluster_says_are_for_people() {
        let muted = "bob is muted in g until 1797754486118 (Unix milliseconds) (muted)";
        assert_eq!(
            readable_at(muted, 1_797_753_886_000),
            "bob is muted in g until 2026-12-20 08:14:46 UTC (for 10 minutes more) (muted)"
        );
        let ended = "from 1797754486118 (Unix milliseconds) to 7 (Unix milliseconds)";
        assert_eq!(
            readable_at(ended, u64::MAX),
            "from 2026-12-20 08:14:46 UTC to 1970-01-01 00:00:00 UTC"
        );
        let far = "until 18446744073709551615 (Unix milliseconds)";
        assert_eq!(moment(u64::MAX), &far[6..]);
        for same in ["", "no moment", "until soon (Unix milliseconds)"] {
            assert_eq!(readable_at(same, 0), same);
        }
    }
}
