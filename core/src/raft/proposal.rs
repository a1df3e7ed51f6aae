//! What a proposer asks to commit, and how consecutive proposals become log entries.

use std::sync::Arc;

use bytes::Bytes;
use throng_protocol::code::Code;
use throng_protocol::ids::AppId;
use throng_raft_store::{CommandBytes, ReplyBytes};
use throng_state::Reply;
use throng_state::command::{AppendBatch, HashedMessage};

use crate::limits::{ENTRY_BYTES_MAX, ENTRY_MESSAGES_MAX};

/// One or more commands. They are committed together, and each has a reply.
#[derive(Debug, Clone)]
pub(crate) enum Proposal {
    /// An encoded command, which gets a log entry of its own.
    Command(Bytes),
    /// Messages with their approximate size. They share an entry with those of the proposals next to them.
    Messages(Arc<[HashedMessage]>, usize),
}

impl Proposal {
    /// The proposal of one message.
    pub fn message(hashed: HashedMessage) -> Self {
        if hashed.message.is_batchable() {
            let bytes = hashed.message.size();
            Self::Messages(Arc::new([hashed]), bytes)
        } else {
            Self::Command(AppendBatch::encode(&[&hashed]))
        }
    }

    /// The number of commands.
    pub fn count(&self) -> usize {
        self.messages().len().max(1)
    }

    /// The size in the log, in bytes.
    pub fn size(&self) -> usize {
        match self {
            Self::Command(bytes) => bytes.len(),
            Self::Messages(_, bytes) => *bytes,
        }
    }

    /// The app for which it records events. A proposal has at most one.
    fn event_app(&self) -> Option<&AppId> {
        let recorded = self.messages().iter().find(|hashed| hashed.records_event);
        recorded.map(|hashed| &hashed.message.claims.app)
    }

    fn messages(&self) -> &[HashedMessage] {
        match self {
            Self::Command(_) => &[],
            Self::Messages(messages, _) => messages,
        }
    }
}

/// Splits proposals into the runs that share an entry. The order stays, so no message passes a fence or any other command.
/// An entry records the events of only one app, because an event's id is its log index and its offset in the app's record.
pub(super) fn entries<'a>(mut proposals: &'a [Proposal]) -> impl Iterator<Item = &'a [Proposal]> {
    std::iter::from_fn(move || {
        let (mut messages, mut bytes) = (0, 0);
        let mut event_app = None;
        let fits = |proposal: &&'a Proposal| {
            (messages, bytes) = (messages + proposal.count(), bytes + proposal.size());
            matches!(proposal, Proposal::Messages(..))
                && messages <= ENTRY_MESSAGES_MAX
                && bytes <= ENTRY_BYTES_MAX
                && proposal
                    .event_app()
                    .is_none_or(|app| *event_app.get_or_insert(app) == app)
        };
        let count = proposals.iter().take_while(fits).count();
        proposals.split_off(..count.max(1))
    })
}

/// The payload of one of the [`entries`].
pub(super) fn encode(entry: &[Proposal]) -> CommandBytes {
    CommandBytes(match entry {
        [Proposal::Command(bytes)] => bytes.clone(),
        _ => AppendBatch::encode(&Vec::from_iter(entry.iter().flat_map(Proposal::messages))),
    })
}

/// The replies to an entry with this number of commands.
pub(super) fn decode(reply: &ReplyBytes, count: usize) -> Vec<Reply> {
    let text = match Reply::decode_all(&reply.0) {
        Ok(replies) if replies.len() == count => return replies,
        Ok(replies) => format!(
            "the state machine has {} replies to {count} commands",
            replies.len()
        ),
        Err(error) => format!("the state machine's reply cannot be decoded: {error}"),
    };
    let code = Code::Internal;
    vec![Reply::Refused { code, text }; count]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_consecutive_messages_within_the_size_limit_share_an_entry() {
        let messages = |bytes| Proposal::Messages(Arc::new([]), bytes);
        let fence = Proposal::Command(Bytes::from_static(b"fence"));
        let large = ENTRY_BYTES_MAX - 3;
        let proposals = [
            messages(1),
            messages(2),
            fence.clone(),
            fence,
            messages(3),
            messages(large),
            messages(4),
            messages(2 * large),
        ];
        let sizes = |entry: &[Proposal]| Vec::from_iter(entry.iter().map(Proposal::size));
        let expected = [&[1, 2][..], &[5], &[5], &[3, large], &[4], &[2 * large]];
        assert_eq!(Vec::from_iter(entries(&proposals).map(sizes)), expected);
        let many = vec![messages(1); ENTRY_MESSAGES_MAX + 1];
        assert_eq!(
            Vec::from_iter(entries(&many).map(<[_]>::len)),
            [ENTRY_MESSAGES_MAX, 1]
        );
    }
}
