//! The embedded specification: its clauses, its tables of frame types, errors and limits, and its vectors.
use std::collections::BTreeMap;
use std::sync::LazyLock;

const SPEC: &str = include_str!("../../protocol/SPEC.md");
/// The directory, file stem and text of each vector file.
const VECTORS: &[(&str, &str, &str)] = include!(concat!(env!("OUT_DIR"), "/vectors.rs"));

/// A row of §2.2.
#[derive(Debug)]
pub struct FrameType {
    pub kind: u8,
    pub name: &'static str,
    /// `client`, `edge` or `either`.
    pub sender: &'static str,
    /// The frame that completes it, if it is a request.
    pub response: &'static str,
}

/// A row of §8.
#[derive(Debug)]
pub struct ErrorCode {
    pub number: u32,
    pub name: &'static str,
    /// As the schema spells it.
    pub class: &'static str,
}

/// The text of each clause, by id.
pub fn clauses() -> &'static BTreeMap<&'static str, String> {
    static CLAUSES: LazyLock<BTreeMap<&str, String>> = LazyLock::new(|| {
        let clause = |item: &'static str| {
            let (id, rest) = item.split_once("]**")?;
            let lines: Vec<_> = rest
                .lines()
                .take_while(|line| line.starts_with(' '))
                .map(str::trim)
                .collect();
            Some((id, lines.join(" ")))
        };
        SPEC.split("**[").skip(1).filter_map(clause).collect()
    });
    &CLAUSES
}

pub fn is_must(clause: &str) -> bool {
    clause.contains("-M")
}

pub fn is_should(clause: &str) -> bool {
    clause.contains("-S")
}

pub fn frame_types() -> &'static [FrameType] {
    static TYPES: LazyLock<Vec<FrameType>> = LazyLock::new(|| {
        let parse = |row: Vec<&'static str>| match row[..] {
            [kind, name, sender, response, ..] if !sender.is_empty() => Some(FrameType {
                kind: kind.parse().ok()?,
                name,
                sender,
                response: response.rsplit('`').next()?,
            }),
            _ => None,
        };
        rows("| Type | Name | Sent by").filter_map(parse).collect()
    });
    &TYPES
}

pub fn frame_type(name: &str) -> Option<&'static FrameType> {
    frame_types().iter().find(|known| known.name == name)
}

pub fn errors() -> &'static [ErrorCode] {
    static ERRORS: LazyLock<Vec<ErrorCode>> = LazyLock::new(|| {
        let parse = |row: Vec<&'static str>| {
            let [number, name, class, ..] = row[..] else {
                return None;
            };
            let class = ["Retryable", "Redirect", "Fatal"]
                .into_iter()
                .find(|known| known.eq_ignore_ascii_case(class))?;
            Some(ErrorCode {
                number: number.parse().ok()?,
                name,
                class,
            })
        };
        rows("| Code | Name | Class").filter_map(parse).collect()
    });
    &ERRORS
}

pub fn error(number: u32) -> Option<&'static ErrorCode> {
    errors().iter().find(|error| error.number == number)
}

/// The number of an error code that a case names.
#[track_caller]
pub fn code(name: &str) -> u32 {
    errors()
        .iter()
        .find(|error| error.name == name)
        .expect("§8 has this code")
        .number
}

/// The value of a limit that a case names.
#[track_caller]
pub fn limit(name: &str) -> u64 {
    static LIMITS: LazyLock<BTreeMap<&str, u64>> = LazyLock::new(|| {
        rows("| Name | Value | Meaning")
            .filter_map(|row| Some((*row.first()?, row.get(1)?.parse().ok()?)))
            .collect()
    });
    *LIMITS.get(name).expect("§9 has this limit")
}

/// Each vector of a directory, with the stem of its file.
pub fn vectors(directory: &str) -> Vec<(&'static str, serde_json::Value)> {
    let mut all = Vec::new();
    for (_, stem, text) in VECTORS.iter().filter(|file| file.0 == directory) {
        let Ok(serde_json::Value::Array(vectors)) = text.parse() else {
            panic!("the embedded {directory}/{stem}.json is not a JSON array");
        };
        all.extend(vectors.into_iter().map(|vector| (*stem, vector)));
    }
    all
}

/// The cells of the Markdown table with this header.
fn rows(header: &'static str) -> impl Iterator<Item = Vec<&'static str>> {
    let lines = SPEC.lines().skip_while(move |line| !line.starts_with(header));
    lines.map_while(|line| {
        Some(
            line.strip_prefix('|')?
                .split('|')
                .map(|cell| cell.trim_matches([' ', '`']))
                .collect(),
        )
    })
}
