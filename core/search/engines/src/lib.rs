//! The engines of search: embedded SQLite FTS5, and OpenSearch.

mod opensearch;
mod sqlite;
#[cfg(test)]
mod tests;

pub use opensearch::OpenSearch;
pub use sqlite::Sqlite;
