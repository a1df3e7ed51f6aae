//! The engines of search.
