//! The engines of search: an embedded index in SQLite, and OpenSearch.

mod opensearch;
mod sqlite;
#[cfg(test)]
mod tests;

pub use opensearch::OpenSearch;
pub use sqlite::Sqlite;
