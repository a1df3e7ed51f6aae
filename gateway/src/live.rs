//! Live state: the feeds, lanes and polls that follow the core, and the sessions that they notify.

pub(crate) mod channels;
pub(crate) mod erasures;
pub(crate) mod inbox;
pub(crate) mod lists;
pub(crate) mod member;
pub(crate) mod page;
pub(crate) mod presence;
pub(crate) mod profiles;
