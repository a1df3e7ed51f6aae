//! Sans-IO logic of the client protocol: both ends of a session, and the client's caches.

pub mod channel_list;
pub mod inbox;
pub mod originals;
pub mod session;
pub mod timeline;
