//! The tokenizer of all engines. Indexes store its output, so a change to it needs a new index format in each engine.

use std::collections::BTreeSet;

use crate::text::{HALF_SPACE, fold, is_arabic_letter, is_mark};

/// Longer terms are cut, in messages and queries alike.
const TERM_CHARS_MAX: usize = 64;

/// The term for punctuation between two standalone characters, which keeps a word from spanning it.
const BREAK: &str = " ·";

/// The forms of the Arabic article, and the particles that Hebrew joins to a word.
#[rustfmt::skip]
const PROCLITICS: [&str; 28] = [
    "ال", "وال", "بال", "كال", "فال", "لل", "ولل", "وبال",
    "ה", "ו", "ב", "כ", "ל", "מ", "ש", "וה", "וב", "ול", "ומ", "וש", "שה", "שב", "של", "שמ", "מה", "ומה", "כש", "כשה",
];

/// The Persian affixes that people often set apart with a space instead of a half-space, folded.
const PERSIAN_PREFIXES: [&str; 2] = ["مي", "نمي"];
const PERSIAN_SUFFIXES: [&str; 5] = ["ها", "هاي", "هايي", "تر", "ترين"];

/// What keyboards offer for the Hebrew geresh and gershayim, folded.
const GERESH_FORMS: [char; 4] = ['\'', '"', '“', '”'];

/// Shorter terms have no stem, and shorter stems do not count: most would be unrelated words.
const STEMMED_CHARS_MIN: usize = 4;
const STEM_CHARS_MIN: usize = 2;

/// The terms of some texts and then their variants, joined by spaces. The term `¶`, which no query has, keeps a phrase within one text.
///
/// A variant is a word without its proclitic, or written in one piece. It only adds to the term as written, so a wrong guess cannot hide
/// a message.
pub fn terms(texts: &[String]) -> String {
    let mut each = Vec::new();
    let mut variants = BTreeSet::new();
    for text in texts {
        let folded = fold(text);
        let terms = split(&folded);
        if !folded.is_ascii() {
            add_variants(&folded, &terms, &mut variants);
        }
        each.push(terms);
    }
    each.extend(variants);
    each.retain(|terms| !terms.is_empty());
    each.join(" ¶ ")
}

fn add_variants(folded: &str, terms: &str, variants: &mut BTreeSet<String>) {
    for term in terms.split(' ') {
        for (proclitic, stem) in stems(term) {
            variants.insert(stem.to_owned());
            if proclitic != "ال" && proclitic.starts_with(is_arabic_letter) {
                variants.insert(format!("ال{stem}"));
            }
            // This form also absorbs the first letter of a word that begins with lam.
            if proclitic.ends_with("لل") {
                variants.insert(format!("الل{stem}"));
            }
        }
    }
    for (first, second) in terms.split(' ').zip(terms.split(' ').skip(1)) {
        if PERSIAN_PREFIXES.contains(&first) || PERSIAN_SUFFIXES.contains(&second) {
            variants.extend(joined(&format!("{first}{HALF_SPACE}{second}")));
        }
    }
    let words = folded.split(|character| !is_in_compound(character));
    variants.extend(words.filter_map(joined));
    let words = folded.split(|character| !is_hebrew_letter(character) && !GERESH_FORMS.contains(&character));
    for word in words.filter(|word| word.contains(GERESH_FORMS)).map(split) {
        variants.extend(stems(&word).map(|(_, stem)| stem.trim_start().to_owned()));
    }
}

/// The single term of a folded word without its half-spaces, if it has some and is otherwise of Arabic letters.
pub(crate) fn joined(word: &str) -> Option<String> {
    let is_compound = word.contains(HALF_SPACE) && word.chars().all(is_in_compound);
    is_compound.then(|| split(&word.replace(HALF_SPACE, "")))
}

fn is_in_compound(character: char) -> bool {
    character == HALF_SPACE || is_arabic_letter(character)
}

/// A Hebrew letter, or its vowel point.
pub(crate) fn is_hebrew_letter(character: char) -> bool {
    matches!(character, '\u{5b0}'..='\u{5ea}') && character.is_alphabetic()
}

/// The terms of one text, joined by spaces, without variants.
pub fn tokenize(text: &str) -> String {
    split(&fold(text))
}

fn split(folded: &str) -> String {
    let mut terms = String::with_capacity(folded.len());
    // The characters of the current term, and whether a letter continues it.
    let mut length = 0;
    let mut is_word = false;
    // Whether the last term is standalone, and whether more than spaces have followed it.
    let mut was_single = false;
    let mut has_break = false;
    let mut characters = folded.chars();
    while let Some(character) = characters.next() {
        if character.is_ascii() || !is_mark(character) {
            let is_single = is_standalone(character);
            let is_letter = !is_single && character.is_alphanumeric();
            if !(is_word && is_letter) {
                length = 0;
            }
            is_word = is_letter;
            if !is_single && !is_letter {
                has_break |= character != ' ';
                continue;
            }
            if was_single && has_break && is_single {
                terms.push_str(BREAK);
            }
            (was_single, has_break) = (is_single, false);
        } else if length == 0 {
            continue;
        }
        if length == 0 && !terms.is_empty() {
            terms.push(' ');
        }
        length += 1;
        if length <= TERM_CHARS_MAX {
            terms.push(character);
        }
        if is_word {
            // The fast path: ASCII letters and digits only continue the word.
            let rest = characters.as_str();
            let (letters, rest) = rest.split_at(rest.bytes().take_while(u8::is_ascii_alphanumeric).count());
            terms.push_str(&letters[..letters.len().min(TERM_CHARS_MAX.saturating_sub(length))]);
            length += letters.len();
            characters = rest.chars();
        }
    }
    terms
}

/// Each proclitic that a word may begin with, and the rest. The word is one term, or the terms around a geresh.
fn stems(word: &str) -> impl Iterator<Item = (&str, &str)> {
    let letters = |text: &str| text.chars().filter(|character| *character != ' ').count();
    let may_have_stem = word.starts_with(|first| matches!(first, '\u{5d0}'..='\u{6ff}'))
        && letters(word) >= STEMMED_CHARS_MIN;
    let proclitics = if may_have_stem { PROCLITICS.as_slice() } else { &[] };
    let stems = proclitics
        .iter()
        .filter_map(move |proclitic| Some((*proclitic, word.strip_prefix(proclitic)?)));
    stems.filter(move |(_, stem)| letters(stem) >= STEM_CHARS_MIN)
}

/// Whether a character is a term of its own: an emoji, or a letter of a script that needs a dictionary to find its words.
pub(crate) fn is_standalone(character: char) -> bool {
    match u32::from(character) {
        // Han, Hangul syllables, and the blocks of emoji.
        0x4e00..=0x9fff | 0xac00..=0xd7a3 => true,
        0x231a..=0x23ff | 0x2600..=0x27bf | 0x2b00..=0x2bff | 0x1f000..=0x1faff => true,
        // Thai, Lao, Myanmar, Hangul jamo, Khmer, kana and rare Han, without their punctuation.
        0xe00..=0xeff | 0x1000..=0x109f | 0x1100..=0x11ff | 0x1780..=0x17ff => character.is_alphanumeric(),
        0x3000..=0x4dbf | 0xf900..=0xfaff | 0x20000..=0x3ffff => character.is_alphanumeric(),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_character_yields_the_syntax_of_an_engine() {
        let terms = tokenize(&('\0'..='\u{1ffff}').collect::<String>());
        let is_syntax = |c: char| matches!(c, '\0'..='/' | ':'..='`' | '{'..='\x7f' | '¶' | '§');
        assert!(
            terms
                .split(' ')
                .all(|term| !term.is_empty() && !term.contains(is_syntax))
        );
    }
}
