//! The SDKs of other languages against whole systems.

mod example;
mod kotlin;
mod python;
mod rust;
mod stage;
mod swift;
mod typescript;
