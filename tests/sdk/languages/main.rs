//! The SDKs of other languages against whole systems.

mod conformance;
mod example;
mod kotlin;
mod python;
mod replay;
mod rust;
mod scenario;
mod stage;
mod swift;
mod typescript;
