//! The bounded log of a case's frames in both directions. Frames are decoded only if the log is displayed.
use std::collections::VecDeque;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::frame::Frame;
use crate::net::Event;
use crate::value::ToValue as _;

/// The newest records are kept, because a case ends at its failure.
const RECORDS_MAX: usize = 300;
const LINE_CHARS_MAX: usize = 2000;

pub struct WireLog {
    started: Instant,
    records: Mutex<VecDeque<Record>>,
}

struct Record {
    index: usize,
    at: Duration,
    text: String,
    frame: Option<Vec<u8>>,
}

impl WireLog {
    pub fn new() -> Self {
        Self {
            started: Instant::now(),
            records: Mutex::default(),
        }
    }

    pub fn note(&self, text: &str) {
        self.push(text[..text.floor_char_boundary(LINE_CHARS_MAX)].to_owned(), None);
    }

    pub fn frame(&self, route: String, bytes: &[u8]) {
        self.push(route, Some(bytes.to_vec()));
    }

    pub fn event(&self, peer: &str, event: &Event) {
        let text = match event {
            Event::Frame(stream, bytes) => return self.frame(format!("{peer} ← {stream}"), bytes),
            Event::Opened(stream) => format!("{stream} opened"),
            Event::Finished(stream) => format!("{stream} finished"),
            Event::Violation { clause, text } => format!("violation of {clause}: {text}"),
            Event::Closed(close) => format!("{close:?}"),
        };
        self.note(&format!("{peer} ← {text}"));
    }

    pub fn lines(&self) -> Vec<String> {
        let records = self.records.lock();
        let omitted = records.front().filter(|first| first.index > 0);
        let omitted = omitted.map(|first| format!("({} earlier lines omitted)", first.index));
        omitted
            .into_iter()
            .chain(records.iter().map(Record::line))
            .collect()
    }

    fn push(&self, text: String, frame: Option<Vec<u8>>) {
        let mut records = self.records.lock();
        let index = records.back().map_or(0, |last| last.index + 1);
        if records.len() == RECORDS_MAX {
            records.pop_front();
        }
        records.push_back(Record {
            index,
            at: self.started.elapsed(),
            text,
            frame,
        });
    }
}

impl Record {
    fn line(&self) -> String {
        let frame = self.frame.as_ref().map(|bytes| match Frame::decode(bytes) {
            // Reports get published, and a token outlives its case.
            Ok(frame) if frame.is("Authenticate") => {
                let redacted = format!("({} bytes)", frame.str("token").len());
                format!(" {}", frame.with("token", redacted))
            }
            Ok(frame) => format!(" {frame}"),
            Err(why) => format!(" {} ({why})", bytes.to_value()),
        });
        printable(&format!(
            "{:7.3} {}{}",
            self.at.as_secs_f64(),
            self.text,
            frame.unwrap_or_default()
        ))
    }
}

/// One bounded line without the characters that a terminal would interpret or XML forbids.
pub fn printable(text: &str) -> String {
    let mut line = String::new();
    let mut characters = text.chars();
    for character in characters.by_ref().take(LINE_CHARS_MAX) {
        if character.is_control() || matches!(character, '\u{fffe}' | '\u{ffff}') {
            line.extend(character.escape_default());
        } else {
            line.push(character);
        }
    }
    line.extend(characters.next().map(|_| '…'));
    line
}
