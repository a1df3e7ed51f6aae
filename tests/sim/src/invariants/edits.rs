//! Derives the mentions of edited messages from the final logs and the requests.

use std::collections::BTreeMap;

use throng_protocol::ids::{ClientMessageId, Seq};

use super::{Violation, log};
use crate::changes::Deed;
use crate::history::{Channel, User};
use crate::run::{Key, Run};
use crate::world;

/// An edit that replaces its message's mentions.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Edit {
    pub seq: Seq,
    pub by: User,
    pub key: ClientMessageId,
    /// The only users whom the message mentions afterwards.
    pub users: Vec<User>,
}

/// The edits that replace mentions, by message and in log order.
pub(super) struct Edits(BTreeMap<(Channel, Seq), Vec<Edit>>);

impl Edits {
    pub fn of(run: &Run) -> Result<Self, Violation> {
        let asked: BTreeMap<Key, _> = run.changes().map(|(key, change, _)| (key, change.deed)).collect();
        let mut edits: BTreeMap<_, Vec<Edit>> = BTreeMap::new();
        for channel in world::channels() {
            for stored in &log(run, channel)?.entries {
                let (by, key) = (stored.seen.sender, stored.seen.key);
                let deed = asked.get(&(channel, by, key)).copied();
                let Some(users) = deed.and_then(Deed::mentions).filter(|_| stored.shown.kind == 2) else {
                    continue;
                };
                let edit = Edit {
                    seq: stored.seen.seq,
                    by,
                    key,
                    users,
                };
                let message = (channel, stored.shown.target);
                edits.entry(message).or_default().push(edit);
            }
        }
        Ok(Self(edits))
    }

    pub fn of_message(&self, channel: Channel, seq: Seq) -> &[Edit] {
        self.0.get(&(channel, seq)).map_or(&[], Vec::as_slice)
    }

    /// The users whom a message mentions at a version; `None` if it still has its original mentions.
    pub fn users(&self, channel: Channel, seq: Seq, version: Seq) -> Option<&[User]> {
        let edits = self.of_message(channel, seq);
        let last = edits.iter().rfind(|edit| edit.seq <= version)?;
        Some(&last.users)
    }
}
