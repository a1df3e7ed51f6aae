//! Finds and masks the words of an app's lists with Aho-Corasick automatons over normalized text. Pure, and linear in the text.
//!
//! An entry matches only as a whole word, except at a wildcard and in scripts without spaces. Overlapping matches all count, because the
//! longest one may fail that test or belong to a list that the group has not selected. Only a text with a match is searched for exceptions.

#[cfg(test)]
mod tests;

use std::cell::LazyCell;
use std::collections::BTreeMap;
use std::iter::repeat_n;
use std::ops::Range;

use aho_corasick::{AhoCorasick, AhoCorasickKind};
use throng_protocol::cluster::moderation::{WordAction, WordList};
use throng_search::text::{BARRIER, CapitalI, FoldedText, Source, is_ignored, is_mark};

/// A selection of an app's word lists: one bit for each, by its position.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct ListSet(u64);

impl ListSet {
    /// Adds the list at a position.
    pub fn with(self, position: usize) -> Self {
        let bit = u32::try_from(position)
            .ok()
            .and_then(|shift| 1_u64.checked_shl(shift));
        Self(self.0 | bit.unwrap_or(0))
    }

    pub fn is_empty(self) -> bool {
        self.0 == 0
    }
}

/// The result of filtering a text.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum FilterResult {
    Clean,
    /// The masked text, which is never longer than the original, and is valid UTF-8 or JSON if that was.
    Masked(Vec<u8>),
    Rejected,
}

/// All word lists of an app.
#[derive(Debug)]
pub(super) struct Matcher {
    words: Patterns,
    exceptions: Patterns,
    rejecting: ListSet,
    /// A text's `I` is read in two ways only if that can make a difference.
    capital_i: CapitalI,
}

/// Whether the literal text of an entry can occur in a normalized text.
pub(crate) fn is_matchable(literal: &str) -> bool {
    normalized(literal).next().is_some()
}

/// The normalized forms of an entry's literal text.
fn normalized(literal: &str) -> impl Iterator<Item = String> {
    FoldedText::readings(Source::plain(literal.as_bytes()), CapitalI::Either)
        .map(|folded| folded.text.trim().to_owned())
        .filter(|form| !form.is_empty() && !form.contains(BARRIER))
}

impl Matcher {
    /// Compiles the lists, in time proportional to their size.
    pub fn new(lists: &[WordList]) -> Self {
        let words = Patterns::new(lists, |list| &list.words);
        let exceptions = Patterns::new(lists, |list| &list.exceptions);
        let rejecting = (0..lists.len()).filter(|position| lists[*position].action == WordAction::Reject);
        Self {
            rejecting: rejecting.fold(ListSet::default(), ListSet::with),
            capital_i: if words.has_dotless_i || exceptions.has_dotless_i {
                CapitalI::Either
            } else {
                CapitalI::Dotted
            },
            words,
            exceptions,
        }
    }

    /// Applies some of the lists to a text, which need not be valid UTF-8.
    pub fn filter(&self, selected: ListSet, text: &[u8]) -> FilterResult {
        if selected.is_empty() {
            return FilterResult::Clean;
        }
        let source = Source::detect(text);
        let allowed = [false, true]
            .map(|is_spaced| LazyCell::new(move || self.find_exceptions(selected, source, is_spaced)));
        // Whether each byte is in a match; empty until there is one.
        let mut is_matched = Vec::new();
        for folded in FoldedText::readings(source, self.capital_i) {
            let offsets = LazyCell::new(|| SourceMap::new(&folded));
            let mut masks = Vec::new();
            for mut found in self.words.find(selected, &folded.text) {
                if let Some(allowed) = &*allowed[usize::from(folded.is_spaced())] {
                    found.lists &= !allowed.lists_covering(offsets.translate(&found.range));
                }
                if found.lists & self.rejecting.0 != 0 {
                    return FilterResult::Rejected;
                }
                if found.lists != 0 {
                    add_mask(&mut masks, &folded.text, &found);
                }
            }
            if !masks.is_empty() {
                is_matched.resize(text.len(), false);
                for range in folded.in_source(&masks) {
                    is_matched[range].fill(true);
                }
            }
        }
        if is_matched.is_empty() {
            return FilterResult::Clean;
        }
        let mut masked = Vec::with_capacity(text.len());
        source.for_each(&mut |character, range| {
            if !is_matched[range.start] {
                masked.extend_from_slice(&text[range]);
            } else if !is_ignored(character) {
                masked.push(b'*');
            }
        });
        FilterResult::Masked(masked)
    }

    /// The parts of a text that exceptions cover in any of its readings: `sıkıntı` also allows `SIKINTI` when that is read with `i`. Only
    /// readings with the same spaces count, or a blank could join a word to letters that make it an exception.
    fn find_exceptions(&self, selected: ListSet, source: Source<'_>, is_spaced: bool) -> Option<Coverage> {
        if self.exceptions.lists.0 & selected.0 == 0 {
            return None;
        }
        let mut coverage = None;
        for folded in
            FoldedText::readings(source, self.capital_i).filter(|folded| folded.is_spaced() == is_spaced)
        {
            let offsets = LazyCell::new(|| SourceMap::new(&folded));
            for found in self.exceptions.find(selected, &folded.text) {
                coverage
                    .get_or_insert_with(|| Coverage::new(source.bytes.len()))
                    .add(offsets.translate(&found.range), found.lists);
            }
        }
        coverage
    }
}

/// The words, or the exceptions, of all lists.
#[derive(Debug)]
struct Patterns {
    automaton: AhoCorasick,
    /// By pattern.
    owners: Vec<Owners>,
    /// The lists with any pattern.
    lists: ListSet,
    has_dotless_i: bool,
}

/// The lists that have a pattern, by the wildcards around it.
#[derive(Debug, Default)]
struct Owners {
    all: u64,
    leading: u64,
    trailing: u64,
    both: u64,
}

/// An occurrence of a pattern in a normalized text.
#[derive(Debug)]
struct Match<'a> {
    /// The literal text, without the letters that wildcards stand for.
    range: Range<usize>,
    /// The lists for which it counts.
    lists: u64,
    owners: &'a Owners,
}

impl Patterns {
    fn new(all: &[WordList], entries: fn(&WordList) -> &Vec<String>) -> Self {
        let mut patterns: BTreeMap<String, Owners> = BTreeMap::new();
        let mut lists = ListSet::default();
        for (position, list) in all.iter().enumerate() {
            let bit_if = |condition: bool| u64::from(condition) * ListSet::default().with(position).0;
            for entry in entries(list) {
                let pattern = list.pattern(entry);
                lists = lists.with(position);
                for form in normalized(pattern.literal) {
                    let owners = patterns.entry(form).or_default();
                    owners.all |= bit_if(true);
                    owners.leading |= bit_if(pattern.has_leading_wildcard);
                    owners.trailing |= bit_if(pattern.has_trailing_wildcard);
                    owners.both |= bit_if(pattern.has_leading_wildcard && pattern.has_trailing_wildcard);
                }
            }
        }
        // A DFA of 20,000 Chinese words would take a hundred megabytes.
        let built = AhoCorasick::builder()
            .kind(Some(AhoCorasickKind::ContiguousNFA))
            .build(patterns.keys());
        Self {
            automaton: built.expect("the limits of word lists are far below those of the automaton"),
            has_dotless_i: patterns.keys().any(|form| form.contains('ı')),
            owners: patterns.into_values().collect(),
            lists,
        }
    }

    /// The matches of the selected lists, in the order of their ends.
    fn find<'a>(&'a self, selected: ListSet, text: &'a str) -> impl Iterator<Item = Match<'a>> {
        self.automaton
            .find_overlapping_iter(text)
            .filter_map(move |found| {
                let (owners, range) = (&self.owners[found.pattern().as_usize()], found.range());
                let lists = match (is_within_word(text, range.start), is_within_word(text, range.end)) {
                    (false, false) => owners.all,
                    (true, false) => owners.leading,
                    (false, true) => owners.trailing,
                    (true, true) => owners.both,
                } & selected.0;
                (lists != 0).then_some(Match { range, lists, owners })
            })
    }
}

/// The source bytes of each byte of a normalized text.
#[derive(Debug)]
struct SourceMap(Vec<Range<usize>>);

impl SourceMap {
    fn new(folded: &FoldedText<'_>) -> Self {
        let characters = folded.text.char_indices();
        let bytes = characters
            .flat_map(|(at, character)| repeat_n(at..at + character.len_utf8(), character.len_utf8()));
        Self(folded.in_source(&Vec::from_iter(bytes)))
    }

    fn translate(&self, range: &Range<usize>) -> Range<usize> {
        self.0[range.start].start..self.0[range.end - 1].end
    }
}

/// The lists whose exceptions cover each byte of a text, and each gap between two bytes. Adjacent exceptions leave a gap, so they do not
/// allow a word that spans both.
#[derive(Debug)]
struct Coverage(Vec<u64>);

impl Coverage {
    fn new(bytes: usize) -> Self {
        Self(vec![0; 2 * bytes])
    }

    fn slots(bytes: Range<usize>) -> Range<usize> {
        2 * bytes.start..(2 * bytes.end).saturating_sub(1)
    }

    fn add(&mut self, bytes: Range<usize>, lists: u64) {
        for slot in self.0.get_mut(Self::slots(bytes)).unwrap_or_default() {
            *slot |= lists;
        }
    }

    fn lists_covering(&self, bytes: Range<usize>) -> u64 {
        let slots = self.0.get(Self::slots(bytes)).unwrap_or_default();
        slots.iter().copied().reduce(|all, slot| all & slot).unwrap_or(0)
    }
}

/// Adds a match, with the letters that its wildcards stand for, to sorted and disjoint ranges. No letter is scanned twice.
fn add_mask(masks: &mut Vec<Range<usize>>, text: &str, found: &Match<'_>) {
    let mut mask = found.range.clone();
    while let Some(overlapping) = masks.pop_if(|last| last.end >= mask.start) {
        mask = mask.start.min(overlapping.start)..mask.end.max(overlapping.end);
    }
    if found.lists & found.owners.leading != 0 && mask.start == found.range.start {
        let unmasked = masks.last().map_or(0, |last| last.end);
        mask.start = unmasked + text[unmasked..mask.start].trim_end_matches(is_letter).len();
    }
    if found.lists & found.owners.trailing != 0 && mask.end == found.range.end {
        mask.end = text.len() - text[mask.end..].trim_start_matches(is_letter).len();
    }
    masks.push(mask);
}

/// Whether an offset lies between two characters of a word.
fn is_within_word(text: &str, offset: usize) -> bool {
    text[..offset].ends_with(is_letter) && text[offset..].starts_with(is_letter)
}

/// Whether a character is part of a word, in a script that separates its words.
fn is_letter(character: char) -> bool {
    (character.is_alphanumeric() || is_mark(character)) && !is_unspaced(character)
}

/// Whether a character's script marks no word boundaries. Korean counts, because it attaches its particles to the word.
fn is_unspaced(character: char) -> bool {
    matches!(
        character,
        // Thai, Lao, Tibetan and Myanmar; Hangul jamo; Khmer.
        '\u{0e00}'..='\u{109f}'
            | '\u{1100}'..='\u{11ff}'
            | '\u{1780}'..='\u{17ff}'
            // Radicals, kana, Bopomofo, Han and Yi; Hangul syllables; further Han.
            | '\u{2e80}'..='\u{a4cf}'
            | '\u{ac00}'..='\u{d7ff}'
            | '\u{f900}'..='\u{faff}'
            | '\u{20000}'..='\u{3ffff}'
    )
}
