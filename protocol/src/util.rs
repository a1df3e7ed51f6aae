//! General-purpose utilities, independent of the protocol.

pub mod compact;
pub mod hex;
pub mod rate;
pub mod settings;
pub mod sort;
pub mod steady;
#[doc(hidden)]
pub mod vec_map;
