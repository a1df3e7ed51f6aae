//! Tests of all five SDKs against real clusters.

mod conformance;
mod example;
mod fallback;
mod kotlin;
mod logs;
mod python;
mod replay;
mod rust;
mod scenario;
mod stage;
mod swift;
mod typescript;
mod views;
