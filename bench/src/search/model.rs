//! The history as the acks describe it, random queries, and the naive scan that answers them.

use rand::RngExt as _;
use rand::rngs::StdRng;
use throng_client::{ChannelNumber, Position, Seq, Ts};

use super::text::terms;

/// The channels with traffic. The first is private, and the last has a retention.
pub const CHANNELS: [&str; 9] = ["staff", "a", "b", "c", "d", "e", "f", "g", "short"];
pub const PRIVATE: usize = 0;
pub const PUBLIC: usize = 1;
pub const SHORT: usize = 8;

/// Users have numbers. Those below `INSIDERS` can access the private channel.
pub const WRITERS: usize = 64;
pub const INSIDERS: usize = 32;
pub const INSIDER: usize = 1;
pub const OUTSIDER: usize = 40;
pub const KICKED: usize = WRITERS - 1;
pub const ERASED: usize = WRITERS;

/// The pages that are read of each query.
pub const PAGES: usize = 4;

/// A hit: its channel, its seq, and the terms of its text.
pub type Shown = (String, Seq, String);

/// A message, or the former text of one.
#[derive(Clone)]
pub struct Row {
    pub order: (Ts, ChannelNumber),
    pub channel: usize,
    pub position: Position,
    pub sender: usize,
    /// Those of the body and, after a `|`, of the file's name.
    pub terms: String,
    /// Whether no search may find it.
    pub is_gone: bool,
    /// Whether [`INSIDER`] has hidden it.
    pub is_hidden: bool,
}

#[derive(Debug, Default)]
pub struct Question {
    pub reader: usize,
    pub text: String,
    /// The substrings of [`Row::terms`] that `text` stands for.
    pub needles: Vec<String>,
    pub channel: Option<usize>,
    pub sender: Option<usize>,
    pub time_ms: Option<(u64, u64)>,
    pub has_attachment: bool,
    pub limit: usize,
}

impl Question {
    pub fn words(reader: usize, text: &str) -> Self {
        Self {
            reader,
            text: text.to_owned(),
            needles: text.split(' ').map(terms).collect(),
            limit: 20,
            ..Self::default()
        }
    }

    /// Words, a phrase, a prefix or filters that match a row, unless it is out of the reader's sight.
    pub fn about(row: &Row, random: &mut StdRng) -> Self {
        let reader = [INSIDER, INSIDER + 1, OUTSIDER][random.random_range(0..3_usize)];
        let text = row.terms.rsplit('|').next().unwrap_or_default();
        let all: Vec<&str> = text.split_whitespace().collect();
        let [first, second] = [(); 2].map(|()| &all[random.random_range(0..all.len())..]);
        // A Chinese word is two characters.
        let word = |from: &[&str]| match from {
            [one, two, ..] if !one.is_ascii() && !two.is_ascii() => [*one, *two].concat(),
            _ => from[0].to_owned(),
        };
        let (mut question, kind) = (Self::words(reader, &word(first)), random.random_range(0..6));
        match kind {
            0 => (question.text, question.needles) = Default::default(),
            1 => question = Self::words(reader, &format!("{} {}", word(first), word(second))),
            2 => {
                question.text = format!("\"{}\"", first[..first.len().min(3)].join(" "));
                question.needles = vec![terms(&question.text)];
            }
            3 if first[0].is_ascii() && first[0].len() >= 3 => {
                let prefix = &first[0][..random.random_range(3..=first[0].len())];
                (question.text, question.needles) = (format!("{prefix}*"), vec![format!(" {prefix}")]);
            }
            _ => {}
        }
        let (sent_ms, span_ms) = (row.order.0.millis(), random.random_range(1..10_000_u64));
        let can_access = row.channel != PRIVATE || reader < INSIDERS;
        question.channel = (can_access && random.random_ratio(1, 5)).then_some(row.channel);
        question.sender = random.random_ratio(1, 5).then_some(row.sender);
        question.has_attachment = row.terms.contains('|') && random.random();
        let needs_filter = kind == 0 && question.sender.is_none() && !question.has_attachment;
        let time_ms = (sent_ms - span_ms / 2, sent_ms + span_ms);
        question.time_ms = (needs_filter || random.random_ratio(1, 5)).then_some(time_ms);
        question.limit = random.random_range(3..=50);
        question
    }

    pub fn is_of_whole_words(&self) -> bool {
        !self.text.is_empty() && !self.text.contains(['"', '*'])
    }

    /// The first [`PAGES`] pages, each with whether another follows. `rows` are sorted from the newest.
    pub fn scan(&self, rows: &[Row]) -> Vec<(Vec<Shown>, bool)> {
        let matches = rows.iter().filter(|row| self.matches(row));
        let shown = matches.map(|row| {
            (
                CHANNELS[row.channel].to_owned(),
                row.position.seq,
                row.terms.clone(),
            )
        });
        let (mut shown, mut pages) = (shown.peekable(), Vec::new());
        loop {
            let page = shown.by_ref().take(self.limit).collect();
            let more = shown.peek().is_some();
            pages.push((page, more));
            if !more || pages.len() == PAGES {
                return pages;
            }
        }
    }

    fn matches(&self, row: &Row) -> bool {
        let is_unseen = row.is_gone || (row.is_hidden && self.reader == INSIDER);
        let sent_ms = row.order.0.millis();
        !is_unseen
            && (row.channel != PRIVATE || self.reader < INSIDERS)
            && self.channel.is_none_or(|channel| channel == row.channel)
            && self.sender.is_none_or(|sender| sender == row.sender)
            && self
                .time_ms
                .is_none_or(|(since, until)| (since..until).contains(&sent_ms))
            && (!self.has_attachment || row.terms.contains('|'))
            && self.needles.iter().all(|needle| row.terms.contains(needle))
    }
}
