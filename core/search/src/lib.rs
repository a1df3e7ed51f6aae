//! The text normalizer, the tokenizer and the query language of search, and the interface of its engines. The crate is pure.
//!
//! An index only proposes positions. The shard rereads each message and matches it again, so a stale index can miss a message, but cannot
//! show a removed one.

mod document;
mod engine;
#[doc(hidden)]
pub mod names;
mod query;
#[cfg(test)]
mod tests;
pub mod text;
mod tokenizer;

pub use engine::{
    Batch, Call, Candidate, Document, Engine, EngineError, Lookup, Scope, Selection, Update, Usage,
};
pub use query::{Query, QueryError};
pub use tokenizer::{terms, tokenize};
