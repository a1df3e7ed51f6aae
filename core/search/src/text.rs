//! The text normalizer of search and word lists. `vectors.json` has its examples, which also hold the web app's highlighting.
//!
//! Both profiles decompose for compatibility, fold case, drop invisible characters and vowel points, and unify the forms of a letter.
//! The search profile, [`fold`], also drops all diacritics. That of word lists, [`FoldedText`], keeps those that make another word.
//!
//! Search indexes store the result, so a change to it needs a new format in each engine.

mod source;
mod word_list;

use std::iter::once;
use std::sync::LazyLock;

use caseless::Caseless as _;
use icu_properties::props::{BinaryProperty as _, DefaultIgnorableCodePoint};
use unicode_normalization::UnicodeNormalization as _;
use unicode_normalization::char::decompose_compatible;
pub use unicode_normalization::char::is_combining_mark as is_mark;

pub use self::source::{BARRIER, Source};
pub use self::word_list::{CapitalI, FoldedText, is_ignored};

/// The zero-width non-joiner. After an Arabic letter it is the Persian half-space, for which people also type a space, or nothing.
pub(crate) const HALF_SPACE: char = '\u{200c}';

/// The main block of Han characters.
const HAN_FIRST: char = '\u{4e00}';
const HAN_LAST: char = '\u{9fff}';

/// The simplified form of each character of that block.
static SIMPLIFIED: LazyLock<Vec<char>> = LazyLock::new(|| {
    let mut table: Vec<char> = (HAN_FIRST..=HAN_LAST).collect();
    let lines = include_str!("text/simplified.txt").lines();
    for pair in lines
        .filter(|line| !line.starts_with('#'))
        .flat_map(str::split_whitespace)
    {
        let mut characters = pair.chars();
        if let Some((traditional, simplified)) = characters.next().zip(characters.next()) {
            table[traditional as usize - HAN_FIRST as usize] = simplified;
        }
    }
    table
});

/// A text in the search profile. It keeps its punctuation, white space and Persian half-spaces.
pub fn fold(text: &str) -> String {
    if text.is_ascii() {
        return text.to_ascii_lowercase();
    }
    let mut folded = String::with_capacity(text.len());
    let mut may_compose = false;
    for character in text.chars() {
        if let Some(common) = fold_common(character) {
            folded.push(common);
            continue;
        }
        match character {
            // Its decomposition, `TM`, would join the word before it.
            '™' => folded.push(' '),
            HALF_SPACE if folded.ends_with(is_arabic_letter) => folded.push(HALF_SPACE),
            _ => decompose(character, |part| match part {
                'æ' => folded.push_str("ae"),
                'œ' => folded.push_str("oe"),
                'ø' => folded.push('o'),
                'ł' => folded.push('l'),
                'đ' => folded.push('d'),
                'ı' => folded.push('i'),
                _ if is_diacritic(part) || is_point(part) => {}
                _ => {
                    may_compose = may_compose || composes(part);
                    folded.push(part);
                }
            }),
        }
    }
    match may_compose {
        true => folded.chars().nfc().collect(),
        false => folded,
    }
}

/// The fast path of both profiles: the form of a printable ASCII character or a common letter, which needs none of Unicode's tables.
#[inline]
fn fold_common(character: char) -> Option<char> {
    match character {
        ' '..='~' => Some(character.to_ascii_lowercase()),
        // Lower-case Cyrillic without `й`, and Hangul syllables.
        '\u{430}'..='\u{438}' | '\u{43a}'..='\u{44f}' | '\u{ac00}'..='\u{d7a3}' => Some(character),
        // Hiragana, katakana and Han.
        '\u{3041}'..='\u{3096}' | '\u{30a1}'..='\u{30f6}' | HAN_FIRST..=HAN_LAST => Some(unify(character)),
        _ => None,
    }
}

/// The steps that both profiles share. It yields no invisible character, but still all marks.
fn decompose(character: char, mut emit: impl FnMut(char)) {
    decompose_compatible(character, |part| {
        if !is_invisible(part) {
            once(part).default_case_fold().map(unify).for_each(&mut emit);
        }
    });
}

/// One form for the characters that keyboards, regions or positions in a word exchange.
fn unify(character: char) -> char {
    let shifted = |from: char, to: char| char::from_u32(character as u32 - from as u32 + to as u32);
    let unified = match character {
        HAN_FIRST..=HAN_LAST => Some(SIMPLIFIED[character as usize - HAN_FIRST as usize]),
        // Curly quotes, the modifier apostrophe, and the Hebrew geresh and gershayim.
        '\u{2018}' | '\u{2019}' | '\u{2bc}' | '\u{5f3}' => Some('\''),
        '\u{5f4}' => Some('"'),
        // Each final letter of Hebrew precedes its ordinary form.
        '\u{5da}' | '\u{5dd}' | '\u{5df}' | '\u{5e3}' | '\u{5e5}' => shifted('\u{5da}', '\u{5db}'),
        // The forms of alef, kaf, yeh and heh, with teh marbuta. A hamza or madda is a point after decomposition.
        '\u{671}' => Some('\u{627}'),
        '\u{6a9}' => Some('\u{643}'),
        '\u{649}' | '\u{6cc}' => Some('\u{64a}'),
        '\u{629}' | '\u{6c1}' | '\u{6d5}' => Some('\u{647}'),
        // Arabic and Persian digits.
        '\u{660}'..='\u{669}' => shifted('\u{660}', '0'),
        '\u{6f0}'..='\u{6f9}' => shifted('\u{6f0}', '0'),
        // Katakana become hiragana.
        '\u{30a1}'..='\u{30f6}' | '\u{30fd}' => shifted('\u{30a1}', '\u{3041}'),
        _ => None,
    };
    unified.unwrap_or(character)
}

/// Whether a character may compose with the one before it. The vowels and final consonants of Hangul do so like marks.
fn composes(character: char) -> bool {
    is_mark(character) || matches!(character, '\u{1161}'..='\u{11c2}')
}

pub(crate) fn is_arabic_letter(character: char) -> bool {
    matches!(character, '\u{600}'..='\u{6ff}') && character.is_alphabetic()
}

/// The soft hyphen, zero-width characters, bidirectional controls, variation selectors and the like, and the Arabic tatweel.
fn is_invisible(character: char) -> bool {
    character == '\u{640}' || DefaultIgnorableCodePoint::for_char(character)
}

/// The marks that writers use or omit at will: those of Cyrillic, Hebrew and Arabic, and the nukta of Devanagari.
fn is_point(character: char) -> bool {
    matches!(character, '\u{483}'..='\u{6ff}' | '\u{93c}') && is_mark(character)
}

/// The combining marks of no particular script.
fn is_diacritic(character: char) -> bool {
    matches!(
        character,
        '\u{300}'..='\u{36f}' | '\u{1ab0}'..='\u{1aff}' | '\u{1dc0}'..='\u{1dff}' | '\u{20d0}'..='\u{20ff}' | '\u{fe20}'..='\u{fe2f}'
    )
}
