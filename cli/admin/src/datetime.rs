//! Human-readable durations and timestamps.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

#[doc(hidden)]
pub use crate::compat::datetime::*;
use throng_server_api::UNIX_MS_MIN;
use time::{Date, Month, OffsetDateTime};

/// The suffix that follows a timestamp in the cluster's error texts.
const UNIX: &str = " (Unix milliseconds)";

/// Units of time, and how many seconds each has.
const UNITS: [(&str, u64); 4] = [("day", 86_400), ("hour", 3_600), ("minute", 60), ("second", 1)];

/// Formats a duration in its largest unit and the next one: `1 hour 5 minutes`.
pub fn format_duration(span: Duration) -> String {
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

/// Formats Unix milliseconds as `2026-12-20 10:31:26 UTC`. A value beyond the calendar's range stays a number.
pub fn timestamp(unix_ms: u64) -> String {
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

/// [`timestamp`] with milliseconds, which [`parse_time`] reads back unchanged.
pub fn exact_timestamp(unix_ms: u64) -> String {
    timestamp(unix_ms).replace(" UTC", &format!(".{:03} UTC", unix_ms % 1_000))
}

/// Rewrites the timestamps in a text from the cluster as UTC times. Those in the future are followed by the time that remains.
pub fn humanize(text: &str) -> String {
    humanize_at(text, now_ms())
}

/// The current time in Unix milliseconds.
pub fn now_ms() -> u64 {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    u64::try_from(now.as_millis()).unwrap_or(u64::MAX)
}

fn humanize_at(text: &str, now_ms: u64) -> String {
    let mut formatted = String::new();
    let mut rest = text;
    while let Some((before, after)) = rest.split_once(UNIX) {
        let words = before.trim_end_matches(|c: char| c.is_ascii_digit());
        formatted.push_str(words);
        match before[words.len()..].parse::<u64>() {
            Ok(unix_ms) if unix_ms > now_ms => {
                let left = format_duration(Duration::from_millis(unix_ms - now_ms));
                formatted.push_str(&format!("{} (for {left} more)", timestamp(unix_ms)));
            }
            Ok(unix_ms) => formatted.push_str(&timestamp(unix_ms)),
            Err(_) => formatted.push_str(&format!("{}{UNIX}", &before[words.len()..])),
        }
        rest = after;
    }
    formatted + rest
}

/// Parses a duration such as `90s`, `15m`, `2h` or `1d`.
pub fn parse_duration(text: &str) -> Result<Duration, String> {
    let seconds = UNITS.iter().find_map(|(name, unit)| {
        let count: u32 = text.strip_suffix(name.get(..1)?)?.parse().ok()?;
        Some(u64::from(count) * unit)
    });
    let span = seconds.map(Duration::from_secs);
    span.ok_or_else(|| "expected a number followed by s, m, h or d".to_owned())
}

/// Parses a time into Unix milliseconds: the output of [`timestamp`], RFC 3339, Unix milliseconds, or a duration before now.
pub fn parse_time(text: &str) -> Result<u64, String> {
    parse_time_at(text.trim(), now_ms())
}

fn parse_time_at(text: &str, now_ms: u64) -> Result<u64, String> {
    if let Ok(ago) = parse_duration(text) {
        return Ok(now_ms.saturating_sub(ago.as_secs() * 1_000));
    }
    match text.parse::<u64>() {
        Ok(unix_ms) if unix_ms >= UNIX_MS_MIN => Ok(unix_ms),
        Ok(_) => Err("Unix time must be in milliseconds (13 digits), and a duration needs a unit, as in 30m".to_owned()),
        Err(_) => parse_date_time(&text.to_ascii_uppercase()).ok_or_else(|| {
            "expected a date, time and zone (\"2026-12-20 10:31 UTC\", 2026-12-20T11:31:00+01:00), Unix milliseconds, \
             or a duration before now (30m, 2h)"
                .to_owned()
        }),
    }
}

/// Parses a date and time into Unix milliseconds. The zone is required: assuming one would silently shift the time by hours.
fn parse_date_time(text: &str) -> Option<u64> {
    let (date, rest) = text.split_once([' ', 'T'])?;
    let (clock, zone) = rest.split_at(rest.find([' ', 'Z', 'U', 'G', '+', '-'])?);
    let (clock, fraction) = clock.split_once(['.', ',']).unwrap_or((clock, "0"));
    let milli: u16 = format!("{fraction:0<3}").get(..3)?.parse().ok()?;
    let (year, month_and_day) = date.split_once(['-', '/']).filter(|(year, _)| year.len() == 4)?;
    let (month, day) = month_and_day.split_once(['-', '/'])?;
    let month = Month::try_from(month.parse::<u8>().ok()?).ok()?;
    let date = Date::from_calendar_date(year.parse().ok()?, month, day.parse().ok()?).ok()?;
    let (hour, minute, second) = parse_clock(clock)?;
    let local = date.with_hms(hour, minute, second).ok()?;
    let zone = zone.trim_start();
    let zone = match zone.strip_prefix("UTC").or(zone.strip_prefix("GMT")) {
        Some("") => "Z",
        offset => offset.unwrap_or(zone),
    };
    let offset = match zone.split_at_checked(1)? {
        ("Z", "") => 0,
        (sign @ ("+" | "-"), offset) => {
            let offset = match offset.len() {
                _ if offset.contains(':') => offset.to_owned(),
                4 => format!("{}:{}", offset.get(..2)?, offset.get(2..)?),
                _ => format!("{offset}:00"),
            };
            let (hours, minutes, _) = parse_clock(&offset).filter(|clock| clock.0 < 24 && clock.1 < 60)?;
            let seconds = i64::from(hours) * 3_600 + i64::from(minutes) * 60;
            if sign == "+" { seconds } else { -seconds }
        }
        _ => return None,
    };
    let seconds = u64::try_from(local.assume_utc().unix_timestamp() - offset).ok()?;
    Some(seconds * 1_000 + u64::from(milli))
}

/// `HH:MM` or `HH:MM:SS`.
fn parse_clock(text: &str) -> Option<(u8, u8, u8)> {
    let (hour, rest) = text.split_once(':')?;
    let (minute, second) = rest.split_once(':').unwrap_or((rest, "0"));
    Some((hour.parse().ok()?, minute.parse().ok()?, second.parse().ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_parsed_only_if_they_are_unambiguous() {
        let at = 1_797_754_486_000;
        let now = at + 7_200_000;
        for (text, expected) in [
            (timestamp(at).as_str(), at),
            ("2026-12-20 08:14 utc", at - 46_000),
            ("2026-12-20T08:14:46.5Z", at + 500),
            ("2026-12-20T09:44:46.118999+01:30", at + 118),
            ("2026-12-20 03:14:46 -05:00", at),
            ("2026-12-20T16:14:46,5+0800", at + 500),
            ("2026/12/20 16:14:46 GMT+8", at),
            ("1797754486000", at),
            ("2h", at),
            ("120m", at),
        ] {
            assert_eq!(parse_time_at(text, now), Ok(expected), "{text}");
        }
        for text in [
            "",
            "30",
            "1797754486",
            "2026-12-20",
            "2026-12-20 08:14:46",
            "2026-12-20 08:14 CET",
            "2026-02-30 08:14 UTC",
            "01/02/2026 08:14 UTC",
        ] {
            assert!(parse_time_at(text, now).is_err(), "{text}");
        }
    }

    #[test]
    fn a_duration_is_formatted_in_its_two_largest_units() {
        for (seconds, formatted) in [
            (0, "0 seconds"),
            (1, "1 second"),
            (600, "10 minutes"),
            (3_900, "1 hour 5 minutes"),
            (3_601, "1 hour"),
            (200_000, "2 days 7 hours"),
        ] {
            assert_eq!(format_duration(Duration::from_secs(seconds)), formatted);
        }
    }

    #[test]
    fn timestamps_in_error_texts_are_made_readable() {
        let muted = "bob is muted in g until 1797754486118 (Unix milliseconds) (muted)";
        assert_eq!(
            humanize_at(muted, 1_797_753_886_000),
            "bob is muted in g until 2026-12-20 08:14:46 UTC (for 10 minutes more) (muted)"
        );
        let ended = "from 1797754486118 (Unix milliseconds) to 7 (Unix milliseconds)";
        assert_eq!(
            humanize_at(ended, u64::MAX),
            "from 2026-12-20 08:14:46 UTC to 1970-01-01 00:00:00 UTC"
        );
        let far = "until 18446744073709551615 (Unix milliseconds)";
        assert_eq!(timestamp(u64::MAX), &far[6..]);
        for same in ["", "no moment", "until soon (Unix milliseconds)"] {
            assert_eq!(humanize_at(same, 0), same);
        }
    }

    #[test]
    fn a_timestamp_with_milliseconds_round_trips() {
        for unix_ms in [1_797_762_686_000, 1_797_762_686_007, 1_797_762_686_999] {
            assert_eq!(parse_time(&exact_timestamp(unix_ms)), Ok(unix_ms));
        }
    }
}
