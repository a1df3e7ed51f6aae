//! Parses the rates and bursts of the command line.

/// A count per period.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Rate {
    pub count: u32,
    pub per_seconds: u32,
}

const COUNT_UNITS: [(&str, u32); 8] = [
    ("", 1),
    ("b", 1),
    ("kb", 1_000),
    ("mb", 1_000_000),
    ("gb", 1_000_000_000),
    ("kib", 1 << 10),
    ("mib", 1 << 20),
    ("gib", 1 << 30),
];

const PERIOD_UNITS: [(&str, u32); 9] = [
    ("s", 1),
    ("sec", 1),
    ("second", 1),
    ("m", 60),
    ("min", 60),
    ("minute", 60),
    ("h", 3_600),
    ("hour", 3_600),
    ("day", 86_400),
];

/// A number, optionally of bytes: `30` or `8MiB`.
pub fn count(text: &str) -> Result<u32, String> {
    scaled(text, &COUNT_UNITS, None)
        .ok_or_else(|| format!("expected a whole number up to {}, such as 30 or 8MiB", u32::MAX))
}

/// A count, and a period that defaults to one second: `100`, `6/min` or `1/30s`.
pub fn rate(text: &str) -> Result<Rate, String> {
    let (amount, period) = text.split_once('/').unwrap_or((text, "s"));
    let count = count(amount).map_err(|why| format!("{why}; write a slow rate as 1/5s or 6/min"))?;
    let per_seconds = scaled(period, &PERIOD_UNITS, Some(1));
    let per_seconds = per_seconds.ok_or("expected a period such as /s, /30s, /min, /h or /day")?;
    Ok(Rate { count, per_seconds })
}

/// Digits followed by a unit. `default` stands for missing digits.
fn scaled(text: &str, units: &[(&str, u32)], default: Option<u32>) -> Option<u32> {
    let text = text.trim();
    let unit = text.trim_start_matches(|c: char| c.is_ascii_digit());
    let number = match text.strip_suffix(unit)? {
        "" => default?,
        digits => digits.parse().ok()?,
    };
    let (_, factor) = units
        .iter()
        .find(|(name, _)| name.eq_ignore_ascii_case(unit.trim()))?;
    number.checked_mul(*factor)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rates_have_optional_units_and_periods() {
        for (text, count, per_seconds) in [
            ("100", 100, 1),
            ("6/min", 6, 60),
            ("1/30s", 1, 30),
            ("1 MiB / S", 1 << 20, 1),
            ("5kB/2h", 5_000, 7_200),
        ] {
            assert_eq!(rate(text), Ok(Rate { count, per_seconds }), "{text}");
        }
        for text in ["", "-1", "0.5", "/s", "5/", "5/30", "5/week", "4GiB", "1e3", "五"] {
            assert!(rate(text).is_err(), "{text}");
        }
    }
}
