//! The profile of word lists. It keeps the diacritics that compose to a letter, except in Greek and `ё`, and has single spaces.
//!
//! It works by *clusters*, a character with its combining marks, because normalization changes lengths only within one. The offset map
//! has an entry for each.

use std::iter::once;
use std::ops::Range;

use unicode_normalization::UnicodeNormalization as _;

use super::{
    BARRIER, HALF_SPACE, HAN_FIRST, HAN_LAST, Source, composes, decompose, fold_common, is_arabic_letter,
    is_diacritic, is_invisible, is_point,
};

/// What the capital `I` stands for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CapitalI {
    /// Only `i`.
    Dotted,
    /// Also the Turkish `ı`, in a further reading.
    Either,
}

/// How to read the ambiguous characters.
#[derive(Debug, Clone, Copy)]
struct Reading {
    /// Blanks are spaces instead of nothing. Some fonts display them as a gap.
    is_spaced: bool,
    /// `I` is `ı` instead of `i`.
    is_dotless: bool,
}

/// One reading of a text, normalized.
#[derive(Debug)]
pub struct FoldedText<'a> {
    /// It begins with a space, so that every mark has a cluster.
    pub text: String,
    source: Source<'a>,
    reading: Reading,
    has_blank: bool,
    has_capital_i: bool,
    /// The offset of the last cluster.
    last: usize,
    /// Whether that cluster has marks, and so is not composed yet.
    has_marks: bool,
    /// The offset map: each cluster's offset in `text`, and its bytes in the source. Only a mask needs it.
    clusters: Option<Vec<(usize, Range<usize>)>>,
}

impl<'a> FoldedText<'a> {
    /// Each way to read a text: one for most, and at most four. The first drops blanks, and reads `I` as `i`.
    pub fn readings(source: Source<'a>, capital_i: CapitalI) -> impl Iterator<Item = Self> {
        let read = move |(is_spaced, is_dotless)| {
            Self::build(
                source,
                Reading {
                    is_spaced,
                    is_dotless,
                },
                None,
            )
        };
        let first = read((false, false));
        let may_be_spaced = first.has_blank;
        let may_be_dotless = first.has_capital_i && capital_i == CapitalI::Either;
        let others = [(true, false), (false, true), (true, true)].into_iter().filter(
            move |(is_spaced, is_dotless)| (may_be_spaced || !is_spaced) && (may_be_dotless || !is_dotless),
        );
        once(first).chain(others.map(read))
    }

    /// Whether this reading takes blanks for spaces.
    pub fn is_spaced(&self) -> bool {
        self.reading.is_spaced
    }

    /// Translates non-empty ranges of the normalized text to the source, widened to whole clusters. It normalizes the source again.
    pub fn in_source(&self, ranges: &[Range<usize>]) -> Vec<Range<usize>> {
        let clusters = Self::build(self.source, self.reading, Some(Vec::new()))
            .clusters
            .unwrap_or_default();
        // The first cluster has the offset 0, so every offset is in one.
        let bytes_at = |offset: usize| {
            clusters[clusters.partition_point(|(start, _)| *start <= offset) - 1]
                .1
                .clone()
        };
        let translate = |range: &Range<usize>| bytes_at(range.start).start..bytes_at(range.end - 1).end;
        ranges.iter().map(translate).collect()
    }

    fn build(source: Source<'a>, reading: Reading, clusters: Option<Vec<(usize, Range<usize>)>>) -> Self {
        let mut folded = Self {
            text: String::with_capacity(source.bytes.len() + 1),
            source,
            reading,
            has_blank: false,
            has_capital_i: false,
            last: 0,
            has_marks: false,
            clusters,
        };
        folded.begin(' ', &(0..0));
        for (character, bytes) in source.characters() {
            if character == 'I' {
                folded.has_capital_i = true;
                folded.begin(if reading.is_dotless { 'ı' } else { 'i' }, &bytes);
            } else if let Some(common) = fold_common(character) {
                folded.begin(common, &bytes);
            } else if character == BARRIER {
                folded.begin(BARRIER, &bytes);
            } else if is_blank(character)
                || character == HALF_SPACE && folded.text.ends_with(is_arabic_letter)
            {
                folded.has_blank = true;
                if reading.is_spaced {
                    folded.begin(' ', &bytes);
                }
            } else {
                decompose(character, |part| folded.push(part, &bytes));
            }
        }
        if folded.has_marks {
            folded.compose();
        }
        folded
    }

    /// Adds a decomposed character.
    fn push(&mut self, character: char, bytes: &Range<usize>) {
        if character.is_whitespace() {
            self.begin(' ', bytes);
        } else if composes(character) {
            self.mark(character, bytes);
        } else {
            self.begin(character, bytes);
        }
    }

    /// Begins a cluster. Chinese has no spaces, so one between two Han characters would only hide a word.
    #[inline]
    fn begin(&mut self, character: char, bytes: &Range<usize>) {
        if self.has_marks {
            self.compose();
        }
        if self.text.as_bytes().last() == Some(&b' ') {
            if character == ' ' {
                return;
            }
            if is_han(character) && self.text.trim_end().ends_with(is_han) {
                self.text.pop();
                self.clusters.as_mut().and_then(Vec::pop);
            }
        }
        self.last = self.text.len();
        self.text.push(character);
        if let Some(clusters) = &mut self.clusters {
            clusters.push((self.last, bytes.clone()));
        }
    }

    /// Extends the last cluster.
    fn mark(&mut self, mark: char, bytes: &Range<usize>) {
        if let Some((_, last)) = self.clusters.as_mut().and_then(|clusters| clusters.last_mut()) {
            last.end = bytes.end;
        }
        // Greek capitals have no accents, and Russian is mostly written with `е` for `ё`.
        let is_optional =
            self.text[self.last..].starts_with(|base| matches!(base, '\u{370}'..='\u{3ff}' | '\u{435}'));
        if !(is_point(mark) || is_optional && is_diacritic(mark)) {
            self.text.push(mark);
            self.has_marks = true;
        }
    }

    /// A diacritic that composes to no letter is decoration, such as a stress mark or a strike-through.
    fn compose(&mut self) {
        self.has_marks = false;
        let cluster = self.text.split_off(self.last);
        let composed = cluster.chars().nfc();
        self.text
            .extend(composed.filter(|character| !is_diacritic(*character)));
    }
}

/// Whether a character counts for nothing within a word.
pub fn is_ignored(character: char) -> bool {
    is_blank(character) || is_invisible(character) || is_diacritic(character) || is_point(character)
}

/// Control characters, the Hangul fillers and the empty Braille pattern.
fn is_blank(character: char) -> bool {
    (character.is_control() && !character.is_whitespace())
        || matches!(
            character,
            '\u{115f}' | '\u{1160}' | '\u{2800}' | '\u{3164}' | '\u{ffa0}'
        )
}

fn is_han(character: char) -> bool {
    matches!(character, '\u{3400}'..='\u{4dbf}' | HAN_FIRST..=HAN_LAST | '\u{20000}'..='\u{3ffff}')
}
