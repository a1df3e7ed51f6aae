//! The integration tests of throng-protocol, in one executable to save build time.

mod cluster_wire;
mod conformance;
