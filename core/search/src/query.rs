//! The query language.

/// A parsed query. A message matches if it has all phrases and prefixes. Terms contain no ASCII but lower-case letters and digits.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Query {
    /// Each is one or more consecutive terms.
    pub phrases: Vec<Vec<String>>,
    /// Each is the beginning of a term.
    pub prefixes: Vec<String>,
}
