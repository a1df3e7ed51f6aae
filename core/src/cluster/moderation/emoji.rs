//! Recognizes a single emoji (UTS 51), which a pre-send hook need not review.
//!
//! Unicode's grammar is too wide for that: it can join any pictographs, including letters, and hide any text in tags. So flags and the
//! parts of ZWJ sequences are listed. A newer emoji is merely reviewed.

use icu_properties::props::{BinaryProperty as _, Emoji, EmojiModifier, EmojiModifierBase};

const ZWJ: char = '\u{200d}';

/// The most elements of a ZWJ sequence, as in a family.
const ELEMENTS_MAX: usize = 4;

/// The characters that follow a ZWJ in recommended sequences, besides people and hands.
const JOINABLE: &str =
    "❤💋♀♂⚕⚖✈➡🌾🍳🍼🎄🎓🎤🎨🏫🏭💻💼🔧🔬🚀🚒🦯🦼🦽🦰🦱🦲🦳🦺⬛❄🔥🟩🟫💥🩹🌈⚧☠🗨🌫💨💫↔↕🩰🐰\u{1faef}";

/// The second letters of the regions with a flag, for each first letter. Other pairs are displayed as letters.
const REGIONS: [&str; 26] = [
    "CDEFGILMOQRSTUWXZ",
    "ABDEFGHIJLMNOQRSTVWYZ",
    "ACDFGHIKLMNOPQRUVWXYZ",
    "EGJKMOZ",
    "ACEGHRSTU",
    "IJKMOR",
    "ABDEFGHILMNPQRSTUWY",
    "KMNRTU",
    "CDELMNOQRST",
    "EMOP",
    "EGHIMNPRWYZ",
    "ABCIKRSTUVY",
    "ACDEFGHKLMNOPQRSTUVWXYZ",
    "ACEFGILOPRUZ",
    "M",
    "AEFGHKLMNRSTWY",
    "A",
    "EOSUW",
    "ABCDEGHIJKLMNORSTVXYZ",
    "ACDFGHJKLMNORTVWZ",
    "AGMNSYZ",
    "ACEGINU",
    "FS",
    "K",
    "ET",
    "AMW",
];

/// The flags of England, Scotland and Wales: the only recommended tag sequences.
const SUBDIVISION_FLAGS: [&str; 3] = [
    "🏴\u{e0067}\u{e0062}\u{e0065}\u{e006e}\u{e0067}\u{e007f}",
    "🏴\u{e0067}\u{e0062}\u{e0073}\u{e0063}\u{e0074}\u{e007f}",
    "🏴\u{e0067}\u{e0062}\u{e0077}\u{e006c}\u{e0073}\u{e007f}",
];

/// Whether a text is exactly one emoji, with or without its variation selectors.
pub(crate) fn is_single_emoji(text: &str) -> bool {
    if is_flag(text) || is_keycap(text) {
        return true;
    }
    text.split(ZWJ).enumerate().all(|(index, element)| {
        let is_joinable =
            |base| index < ELEMENTS_MAX && (JOINABLE.contains(base) || EmojiModifierBase::for_char(base));
        base_of(element).is_some_and(|base| index == 0 || is_joinable(base))
    })
}

/// The pictograph of an element, which may also have a skin tone or a variation selector.
fn base_of(element: &str) -> Option<char> {
    let mut characters = without_selector(element).chars();
    let base = characters.next()?;
    let has_valid_tone = characters
        .next()
        .is_none_or(|tone| EmojiModifier::for_char(tone) && EmojiModifierBase::for_char(base));
    let is_pictograph = Emoji::for_char(base) && !base.is_ascii() && regional_letter(base).is_none();
    (is_pictograph && has_valid_tone && characters.next().is_none()).then_some(base)
}

fn is_flag(text: &str) -> bool {
    let mut letters = text.chars().map(regional_letter);
    match (letters.next(), letters.next(), letters.next()) {
        (Some(Some(first)), Some(Some(second)), None) => {
            REGIONS[usize::from(first)].contains(char::from(b'A' + second))
        }
        _ => SUBDIVISION_FLAGS.contains(&text),
    }
}

fn is_keycap(text: &str) -> bool {
    let key = text.strip_suffix('\u{20e3}').map(without_selector);
    key.is_some_and(|key| matches!(key.as_bytes(), [b'0'..=b'9' | b'#' | b'*']))
}

/// The letter of a regional indicator, from 0 for A.
fn regional_letter(character: char) -> Option<u8> {
    let offset = u32::from(character).checked_sub(0x1f1e6)?;
    u8::try_from(offset).ok().filter(|letter| *letter < 26)
}

fn without_selector(text: &str) -> &str {
    text.strip_suffix(['\u{fe0e}', '\u{fe0f}']).unwrap_or(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Splits samples at spaces. `+` stands for a ZWJ, and `~` for the emoji variation selector.
    fn samples(text: &str) -> impl Iterator<Item = String> {
        text.split(' ')
            .map(|sample| sample.replace('+', "\u{200d}").replace('~', "\u{fe0f}"))
    }

    #[test]
    fn one_emoji_is_recognized_and_no_spelling_in_emoji_is() {
        let emoji = samples(
            "👍 👍🏽 ❤ ❤~ 🅰~ 🇺🇦 🇿🇼 7~\u{20e3} #\u{20e3} 👩🏿+💻 👨+👩+👧+👦 🏳~+🌈 👩🏻+❤~+💋+👨🏼 🫱🏻+🫲🏿 🙂+↔~",
        );
        for text in emoji.chain(SUBDIVISION_FLAGS.map(str::to_owned)) {
            assert!(is_single_emoji(&text), "{text:?}");
        }
        let spellings = samples(
            "a 7 好 👍a 👍👍 👍+ +👍 ❤~~ 🍕🏽 🇦 🇫🇺 🇺🇸🇺🇸 🇺🇸+🇺🇸 1\u{20e3}2\u{20e3} a\u{20e3} 🅱+🅰 👨+👨+👨+👨+👨",
        );
        for text in spellings.chain(["🏴\u{e0068}\u{e0069}\u{e007f}".to_owned()]) {
            assert!(!is_single_emoji(&text), "{text:?}");
        }
    }
}
