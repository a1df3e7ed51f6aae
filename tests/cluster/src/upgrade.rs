//! What upgrade tests and benchmarks share. The binary's module `upgrades` has the tests.

pub mod released;
