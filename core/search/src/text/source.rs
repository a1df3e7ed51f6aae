//! Decodes a body into the characters that a client may display, each with its bytes in the body.
//!
//! Apps often send JSON, whose escapes would hide a word and whose syntax a mask must not touch. So only the strings of a JSON document
//! count. `\uXXXX` is decoded in any text, because lenient parsers accept more than valid JSON.

use std::ops::Range;

use serde::de::IgnoredAny;

/// Stands for invalid UTF-8, as in clients, and for JSON's syntax. No word has it, so no match includes it.
pub const BARRIER: char = char::REPLACEMENT_CHARACTER;

/// The length of `\uXXXX`.
const UNIT_BYTES: usize = 6;

/// A body and its format.
#[derive(Debug, Clone, Copy)]
pub struct Source<'a> {
    pub bytes: &'a [u8],
    is_json: bool,
}

impl<'a> Source<'a> {
    /// A text that is not read as JSON.
    pub fn plain(bytes: &'a [u8]) -> Self {
        Self {
            bytes,
            is_json: false,
        }
    }

    /// A JSON object, array or string, or else plain text. A bare number or `true` is plain text.
    pub fn detect(bytes: &'a [u8]) -> Self {
        let document = bytes.strip_prefix("\u{feff}".as_bytes()).unwrap_or(bytes);
        let is_json = matches!(document.trim_ascii_start().first(), Some(b'{' | b'[' | b'"'))
            && serde_json::from_slice::<IgnoredAny>(document).is_ok();
        Self { bytes, is_json }
    }

    /// Visits the characters in order. Their ranges cover all bytes.
    pub fn for_each(self, visit: &mut dyn FnMut(char, Range<usize>)) {
        self.characters()
            .for_each(|(character, bytes)| visit(character, bytes));
    }

    /// The strings in the first `bytes_max` bytes of a JSON document, without its keys. Plain text has none.
    pub(crate) fn string_values(self, bytes_max: usize) -> Vec<String> {
        let mut values = Vec::new();
        let mut open: Option<String> = None;
        for (character, bytes) in self
            .characters()
            .take_while(|(_, bytes)| self.is_json && bytes.end <= bytes_max)
        {
            match (self.bytes[bytes.start], &mut open) {
                (b'"', None) => open = Some(String::new()),
                (b'"', Some(_)) => values.extend(open.take()),
                (_, Some(value)) => value.push(character),
                (b':', None) => drop(values.pop()),
                (_, None) => {}
            }
        }
        values.extend(open);
        values
    }

    pub(super) fn characters(self) -> impl Iterator<Item = (char, Range<usize>)> {
        let (mut at, mut is_text) = (0, !self.is_json);
        std::iter::from_fn(move || {
            let byte = *self.bytes.get(at)?;
            let rest = &self.bytes[at..];
            let (character, length) = match byte {
                b'"' if self.is_json => {
                    is_text = !is_text;
                    (BARRIER, 1)
                }
                _ if !is_text => (BARRIER, 1),
                b'\\' => self.escape(rest),
                0..=0x7f => (char::from(byte), 1),
                _ => utf8(rest),
            };
            at += length;
            Some((character, at - length..at))
        })
    }

    /// The character at a backslash, and its length.
    fn escape(self, rest: &[u8]) -> (char, usize) {
        if let Some(unit) = code_unit(rest) {
            let units = std::iter::once(unit).chain(code_unit(&rest[UNIT_BYTES..]));
            return match char::decode_utf16(units).next() {
                Some(Ok(character)) => (character, character.len_utf16() * UNIT_BYTES),
                _ => (BARRIER, UNIT_BYTES),
            };
        }
        match rest.get(1).filter(|_| self.is_json) {
            None => ('\\', 1),
            Some(b'n' | b'r' | b'f') => ('\n', 2),
            Some(b't') => ('\t', 2),
            Some(b'b') => ('\u{8}', 2),
            Some(other) => (char::from(*other), 2),
        }
    }
}

/// The value of a leading `\uXXXX`.
fn code_unit(bytes: &[u8]) -> Option<u16> {
    let mut digits = bytes.strip_prefix(b"\\u")?.get(..4)?.iter();
    let value = digits.try_fold(0_u32, |value, digit| {
        Some(value * 16 + char::from(*digit).to_digit(16)?)
    })?;
    u16::try_from(value).ok()
}

/// The first character and its length.
fn utf8(bytes: &[u8]) -> (char, usize) {
    let length = bytes.first().map_or(0, |lead| lead.leading_ones() as usize);
    let text = bytes.get(..length).and_then(|bytes| str::from_utf8(bytes).ok());
    match text.and_then(|text| text.chars().next()) {
        Some(character) => (character, length),
        None => (BARRIER, 1),
    }
}
