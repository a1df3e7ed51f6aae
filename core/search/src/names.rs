//! The terms of user names and display names, for the search by prefix.
//!
//! Management shards store them. After a change here, their backfill of names must run again.

use throng_protocol::cluster::names::TERM_BYTES_MAX;

use crate::text::{fold, is_mark};
use crate::tokenizer::is_standalone;

/// The term of a user name, or the form in which a query is compared with terms.
pub fn term(text: &str) -> String {
    cut(&normalize(text)).to_owned()
}

/// The terms of a display name: its text from the start, and from each word on. So a query can have several words, and needs no
/// dictionary to find a Chinese given name.
pub fn display_terms(display_name: &str) -> Vec<String> {
    let text = normalize(display_name);
    let mut terms = Vec::new();
    let mut is_in_word = false;
    for (start, character) in text.char_indices().filter(|(_, character)| !is_mark(*character)) {
        let is_single = is_standalone(character);
        let is_letter = !is_single && character.is_alphanumeric();
        if start == 0 || is_single || (is_letter && !is_in_word) {
            terms.push(cut(&text[start..]).to_owned());
        }
        is_in_word = is_letter;
    }
    terms
}

fn normalize(text: &str) -> String {
    // Phones type the apostrophe as U+2019.
    let folded = fold(text).replace('\u{2019}', "'");
    let words = folded.split(|character: char| character.is_whitespace() || character.is_control());
    words
        .filter(|word| !word.is_empty())
        .collect::<Vec<_>>()
        .join(" ")
}

fn cut(text: &str) -> &str {
    &text[..text.floor_char_boundary(TERM_BYTES_MAX)]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_query_matches_a_display_name_from_the_start_of_any_word() {
        let long = format!("x {}", "é".repeat(100));
        for (name, query, is_match) in [
            ("John  Smith", "SMI", true),
            ("John  Smith", " john sm ", true),
            ("John Smith", "mith", false),
            ("John Smith", "smith j", false),
            ("Anne-Marie", "marie", true),
            ("O’Brien", "o'b", true),
            ("José Müller", "mull", true),
            ("Jose", "ＪＯＳÉ", true),
            ("王小明", "小明", true),
            ("張偉", "张", true),
            ("王小明", "王明", false),
            ("小明Bob", "bo", true),
            ("[mod] Eve", "[mo", true),
            ("किरण", "रण", false),
            (&long, &long[2..], true),
        ] {
            let query = term(query);
            let found = display_terms(name).iter().any(|term| term.starts_with(&query));
            assert_eq!(found, is_match, "{query} in {name}");
        }
        assert_eq!(term(" \u{200b}\0"), "");
    }
}
