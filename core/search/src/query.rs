//! The query language.

use throng_protocol::limits::{SEARCH_PREFIX_CHARS_MIN, SEARCH_QUERY_BYTES_MAX, SEARCH_WORDS_MAX};

use crate::text::fold;
use crate::tokenizer::{is_hebrew_letter, is_standalone, joined, terms, tokenize};

const QUOTES: [char; 5] = ['"', '“', '”', '„', '＂'];

/// A parsed query. A message matches if it has all phrases and prefixes. Terms contain no ASCII but lower-case letters and digits.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Query {
    /// Each is one or more consecutive terms.
    pub phrases: Vec<Vec<String>>,
    /// Each is the beginning of a term.
    pub prefixes: Vec<String>,
}

/// Why a text is not a query.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum QueryError {
    #[error("a query has at most {SEARCH_QUERY_BYTES_MAX} bytes")]
    TooLong,
    #[error("a query has at most {SEARCH_WORDS_MAX} words")]
    TooManyWords,
    #[error("a prefix needs at least {SEARCH_PREFIX_CHARS_MIN} characters before the `*`")]
    ShortPrefix,
    #[error("a query needs a letter, a digit or an emoji")]
    NoTerms,
}

impl Query {
    /// Parses words, `"quoted phrases"` and `prefixes*`. A blank text is the empty query.
    pub fn parse(text: &str) -> Result<Self, QueryError> {
        if text.len() > SEARCH_QUERY_BYTES_MAX {
            return Err(QueryError::TooLong);
        }
        let parts = split_at_quotes(text);
        if parts.iter().flat_map(|part| part.split_whitespace()).count() > SEARCH_WORDS_MAX {
            return Err(QueryError::TooManyWords);
        }
        let mut query = Self::default();
        for (part, is_quoted) in parts.into_iter().zip([false, true].into_iter().cycle()) {
            for word in part.split(|character: char| !is_quoted && character.is_whitespace()) {
                // A message has the joined form of a Persian word as a variant, which cannot be part of a longer phrase.
                let compound = joined(fold(word).trim_matches(is_separator));
                let terms = compound.unwrap_or_else(|| tokenize(word));
                let mut phrase: Vec<String> = terms.split_whitespace().map(str::to_owned).collect();
                let has_star = !is_quoted && word.ends_with(['*', '＊']);
                if let Some(prefix) = phrase.pop_if(|last| has_star && !last.starts_with(is_standalone)) {
                    if prefix.chars().count() < SEARCH_PREFIX_CHARS_MIN {
                        return Err(QueryError::ShortPrefix);
                    }
                    query.prefixes.push(prefix);
                }
                if !phrase.is_empty() {
                    query.phrases.push(phrase);
                }
            }
        }
        if query.is_empty() && !text.trim().is_empty() {
            Err(QueryError::NoTerms)
        } else {
            Ok(query)
        }
    }

    /// Whether it matches every message.
    pub fn is_empty(&self) -> bool {
        self.phrases.is_empty() && self.prefixes.is_empty()
    }

    /// Whether a message with these texts matches, as an engine would decide it.
    pub fn matches(&self, texts: &[String]) -> bool {
        let terms = format!(" {} ", terms(texts));
        let phrases = self
            .phrases
            .iter()
            .map(|phrase| format!(" {} ", phrase.join(" ")));
        let prefixes = self.prefixes.iter().map(|prefix| format!(" {prefix}"));
        phrases.chain(prefixes).all(|needle| terms.contains(&needle))
    }
}

/// Punctuation and white space. An emoji is a term.
fn is_separator(character: char) -> bool {
    !character.is_alphanumeric() && !is_standalone(character)
}

/// The parts between quotes. A quote between two Hebrew letters stands for the gershayim, and belongs to its word.
fn split_at_quotes(text: &str) -> Vec<&str> {
    let mut parts = Vec::new();
    let mut start = 0;
    for (at, quote) in text.match_indices(QUOTES) {
        let end = at + quote.len();
        if !(text[..at].ends_with(is_hebrew_letter) && text[end..].starts_with(is_hebrew_letter)) {
            parts.push(&text[start..at]);
            start = end;
        }
    }
    parts.push(&text[start..]);
    parts
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_message_needs_all_words_phrases_and_prefixes() {
        let texts = ["Lunch or dinner near 北京大学", "menu_v2.pdf"].map(str::to_owned);
        let matches = |text: &str| Query::parse(text).unwrap().matches(&texts);
        let hits = " |DINNER lunch|“lunch or”|\"or dinner|din*|北京|大*|menu_v2|-lunch OR NEAR(|^menu: *";
        for text in hits.split('|') {
            assert!(matches(text), "{text}");
        }
        let misses = "din|inner*|\"din*\"|＂dinner lunch＂|京北|\"大学 menu\"|lunch OR tea|v2.menu";
        for text in misses.split('|') {
            assert!(!matches(text), "{text}");
        }
    }

    #[test]
    fn a_bad_query_is_refused() {
        assert!(Query::parse(&"fifteen_letters ".repeat(16)).is_ok());
        assert_eq!(Query::parse(&"a".repeat(257)), Err(QueryError::TooLong));
        assert_eq!(Query::parse(&"a ".repeat(17)), Err(QueryError::TooManyWords));
        assert_eq!(Query::parse("menu_яя*"), Err(QueryError::ShortPrefix));
        assert_eq!(Query::parse("\"\" * ¶"), Err(QueryError::NoTerms));
    }
}
