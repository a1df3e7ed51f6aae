//! Streams the lines of a history file, whatever its compression and encoding, and parses them.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, BufRead, BufReader, Read as _};
use std::path::Path;

use flate2::bufread::MultiGzDecoder;
use serde::Deserialize as _;
use serde::de::DeserializeOwned;
use serde::de::value::MapDeserializer;
use serde_json::value::RawValue;
use serde_json::{Map, Value};
use throng_output::failure::Failure;
use throng_output::text;

use super::format::{Line, Message};

/// Enough for the largest message, even if JSON escapes all of it.
pub const LINE_BYTES_MAX: usize = 8 * 1024 * 1024;

/// The format's deepest values are the path of a thumbnail, and a reactor.
const DEPTH_MAX: u8 = 4;

/// Calls `visit` with every non-empty line and its number, and returns their count. An overlong line is cut after the limit.
pub fn read(path: &Path, mut visit: impl FnMut(u64, &[u8]) -> Result<(), Failure>) -> Result<u64, Failure> {
    let location = || path.display().to_string();
    let failed =
        |error: io::Error| Failure::usage(format!("reading failed: {error}"), location(), "check the file");
    let mut input = open(path).map_err(failed)?;
    let mut bytes = Vec::new();
    let mut count = 0;
    for number in 1.. {
        bytes.clear();
        let mut bounded = input.by_ref().take(LINE_BYTES_MAX as u64 + 1);
        if bounded.read_until(b'\n', &mut bytes).map_err(failed)? == 0 {
            break;
        }
        // Concatenated files have further byte order marks.
        let mut line = bytes.strip_prefix(b"\xef\xbb\xbf").unwrap_or(&bytes).trim_ascii();
        if bytes.len() > LINE_BYTES_MAX && !bytes.ends_with(b"\n") {
            input.skip_until(b'\n').map_err(failed)?;
            line = &bytes;
        }
        let problem = match line {
            [] => continue,
            _ if count > 0 => None,
            [b'P', b'K', 3, 4, ..] => Some("a ZIP archive"),
            [b'[', ..] => Some("a JSON array"),
            [b'{'] => Some("indented JSON"),
            [b'{', ..] => None,
            _ => Some("CSV or another format"),
        };
        if let Some(kind) = problem {
            let next = "write one JSON object per line; tools/convert converts the exports of other services";
            return Err(Failure::usage(
                format!("the file is {kind}, not JSON Lines"),
                location(),
                next,
            ));
        }
        count += 1;
        visit(number, line)?;
    }
    match count {
        0 => Err(Failure::usage(
            "the file is empty",
            location(),
            "check the export that produced it",
        )),
        _ => Ok(count),
    }
}

fn open(path: &Path) -> io::Result<Box<dyn BufRead>> {
    let mut input = BufReader::new(File::open(path)?);
    match input.fill_buf()?.starts_with(b"\x1f\x8b") {
        true => text::utf8(BufReader::new(MultiGzDecoder::new(input))),
        false => text::utf8(input),
    }
}

/// The fast path for a well-formed message: the result of [`json`] and [`parse`], without their tree of values and their error paths.
pub fn message(line: &[u8]) -> Option<Message> {
    let line = str::from_utf8(line)
        .ok()
        .filter(|line| line.len() <= LINE_BYTES_MAX)?;
    let raw: BTreeMap<&str, &RawValue> = serde_json::from_str(line).ok()?;
    raw.get("type").filter(|kind| kind.get() == r#""message""#)?;
    let mut fields = Vec::with_capacity(raw.len());
    for (&name, field) in &raw {
        if name != "type" && field.get() != "null" {
            fields.push((name, normalize(field, name, DEPTH_MAX - 1).ok()?));
        }
    }
    Message::deserialize(MapDeserializer::new(fields.into_iter())).ok()
}

/// The JSON of a line, without null fields. A number in place of a text, such as an id, becomes a string with all its digits.
pub fn json(line: &[u8]) -> Result<Value, String> {
    if line.len() > LINE_BYTES_MAX {
        return Err(format!("a line has at most {LINE_BYTES_MAX} bytes"));
    }
    let line = str::from_utf8(line).map_err(|_| "the line is not UTF-8")?;
    let value = serde_json::from_str(line).and_then(|raw: &RawValue| normalize(raw, "", DEPTH_MAX));
    value.map_err(|error| format!("the line is not valid JSON: {error}"))
}

fn normalize(raw: &RawValue, key: &str, depth: u8) -> serde_json::Result<Value> {
    let is_numeric = || key.ends_with("_ms") || matches!(key, "members_max" | "count" | "width" | "height");
    match raw.get().as_bytes() {
        // The value of a setting is the body of a request, in which numbers and nulls count.
        [b'{', ..] if key == "value" && depth == DEPTH_MAX - 1 => serde_json::from_str(raw.get()),
        [b'{', ..] if depth > 0 => {
            let mut fields = Map::new();
            for (name, field) in serde_json::from_str::<BTreeMap<String, &RawValue>>(raw.get())? {
                let value = normalize(field, if key == "expansion" { "" } else { &name }, depth - 1)?;
                fields.extend((!value.is_null()).then_some((name, value)));
            }
            Ok(Value::Object(fields))
        }
        [b'[', ..] if depth > 0 => {
            let items: Vec<&RawValue> = serde_json::from_str(raw.get())?;
            items
                .into_iter()
                .map(|item| normalize(item, "", depth - 1))
                .collect()
        }
        [b'-' | b'0'..=b'9', ..] if !is_numeric() => Ok(raw.get().into()),
        // As a text, or with a fraction, as spreadsheets and other languages write numbers.
        _ if key.ends_with("_ms") && milliseconds(raw.get()).is_some() => Ok(milliseconds(raw.get()).into()),
        _ => serde_json::from_str(raw.get()),
    }
}

fn milliseconds(json: &str) -> Option<u64> {
    let number = json.trim_matches('"');
    let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
    whole
        .parse()
        .ok()
        .filter(|_| fraction.bytes().all(|byte| byte.is_ascii_digit()))
}

/// Unlike the derived parser of a tagged enum, this one names the field at fault.
pub fn parse(json: &Value) -> Result<Line, String> {
    fn fields<T: DeserializeOwned>(json: &Value) -> Result<T, String> {
        let mut fields = json.as_object().cloned().unwrap_or_default();
        fields.remove("type");
        serde_path_to_error::deserialize(Value::Object(fields)).map_err(|error| {
            match error.path().iter().next() {
                Some(_) => error.to_string(),
                None => error.inner().to_string(),
            }
        })
    }
    match json["type"]
        .as_str()
        .ok_or("a line must be an object with a `type`")?
    {
        "unreadable" => Err("the converter has set input aside; see its unreadable.jsonl".to_owned()),
        "source" => fields(json).map(Line::Source),
        "complete" => fields(json).map(Line::Complete),
        "settings" => fields(json).map(Line::Settings),
        "user" => fields(json).map(Line::User),
        "group" => fields(json).map(Line::Group),
        "role" => fields(json).map(Line::Role),
        "member" => fields(json).map(Line::Member),
        "user_group" => fields(json).map(Line::UserGroup),
        "ban" => fields(json).map(Line::Ban),
        "channel" => fields(json).map(Line::Channel),
        "access" => fields(json).map(Line::Access),
        "direct" => fields(json).map(Line::Direct),
        "message" => fields(json).map(Line::Message),
        other => Err(format!("unknown type `{other}`")),
    }
}
