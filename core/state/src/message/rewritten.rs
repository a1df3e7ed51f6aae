//! Messages and changes whose content a word list or a pre-send hook has replaced before the proposal.
//!
//! A retry repeats the original, and may get another verdict. So the idempotency record holds the hash of the original.

use throng_protocol::model::ClusterVersion;

use super::{ApplyContext, append, change, dedupe};
use crate::command::{MessageCommand, RewrittenCommand, RewrittenWrite};
use crate::effect::Effects;
use crate::outcome::Outcome;

pub(super) fn apply(cx: &ApplyContext<'_>, rewritten: &RewrittenCommand, effects: &mut Effects) -> Outcome {
    let original = Some(rewritten.original);
    match &rewritten.write {
        RewrittenWrite::Append(message) => {
            append::append_as(cx, message, &|| rewritten.original.into(), effects)
        }
        RewrittenWrite::Change(message) => change::change_with_original(cx, message, original, effects),
    }
}

/// The hash that a shard at `level` stores under the idempotency key of a message or change; `None` for other commands.
#[doc(hidden)]
pub fn idempotency_hash(level: ClusterVersion, command: &MessageCommand) -> Option<[u8; 16]> {
    match command {
        MessageCommand::Append(message) => Some(dedupe::hash(message, level).all),
        MessageCommand::Change(message) => Some(dedupe::hash_change(message.target, &message.change.said)),
        _ => None,
    }
}
