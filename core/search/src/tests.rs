//! The examples of `vectors.json`. The web app's tests read the same file.

use serde::de::DeserializeOwned;

use crate::document::body_texts;
use crate::text::{CapitalI, FoldedText, Source};
use crate::{Query, tokenize};

fn vectors<T: DeserializeOwned>(name: &str) -> Vec<T> {
    let mut all: serde_json::Value = serde_json::from_str(include_str!("../vectors.json")).unwrap();
    serde_json::from_value(all[name]["rows"].take()).unwrap()
}

#[test]
fn texts_are_folded_and_split() {
    for (text, terms) in vectors::<(String, String)>("terms") {
        assert_eq!(tokenize(&text), terms);
    }
}

#[test]
fn a_query_finds_other_spellings() {
    for (query, text, marked) in vectors::<(String, String, String)>("queries") {
        let is_found = Query::parse(&query).unwrap().matches(std::slice::from_ref(&text));
        assert_eq!(is_found, !marked.is_empty(), "{query} in {text}");
    }
}

#[test]
fn a_body_has_its_text_or_its_json_strings() {
    for (content_type, body, texts) in vectors::<(String, String, Vec<String>)>("bodies") {
        assert_eq!(body_texts(&content_type, body.as_bytes()), texts, "{body}");
    }
}

#[test]
fn a_listed_word_is_located_in_other_spellings_but_not_in_other_words() {
    fn readings(text: &str) -> impl Iterator<Item = FoldedText<'_>> {
        FoldedText::readings(Source::plain(text.as_bytes()), CapitalI::Either)
    }
    for (entry, text, expected) in vectors::<(String, String, String)>("word_lists") {
        let locate = |folded: FoldedText<'_>| {
            let mut patterns = readings(&entry).map(|pattern| pattern.text.trim().to_owned());
            let found =
                patterns.find_map(|pattern| folded.text.find(&pattern).map(|at| at..at + pattern.len()))?;
            folded.in_source(&[found]).pop()
        };
        let found = readings(&text).find_map(locate);
        assert_eq!(&text[found.unwrap_or_default()], expected, "{entry} in {text}");
    }
}
