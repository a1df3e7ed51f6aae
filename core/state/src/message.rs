//! State machine of message shards: channel logs and the fences of their groups. Every check that decides
//! whether an entry is appended runs when the command is applied, so log order alone decides the outcome.

pub(crate) mod access;
mod admit;
pub(crate) mod append;
pub(crate) mod append_batch;
pub(crate) mod ban_scan;
pub(crate) mod change;
pub(crate) mod changes;
pub(crate) mod dedupe;
mod deliver;
pub(crate) mod erase;
pub(crate) mod evidence;
mod extension;
pub(crate) mod fence;
pub(crate) mod fence_order;
pub mod files;
pub(crate) mod follow;
mod import;
pub(crate) mod journal;
pub(crate) mod last;
pub(crate) mod mention;
pub(crate) mod mention_history;
pub(crate) mod open;
pub(crate) mod page;
pub(crate) mod pin;
pub(crate) mod publication;
mod purge;
mod quote;
pub(crate) mod reaction;
pub(crate) mod recovery;
pub(crate) mod report;
pub(crate) mod retention;
pub(crate) mod rewritten;
pub(crate) mod rights;
mod roster;
pub(crate) mod search;
pub(crate) mod shard_clock;
pub(crate) mod signal;
mod sums;
pub(crate) mod target;
pub(crate) mod thread;
pub(crate) mod thread_mentions;
pub(crate) mod unquote;
pub(crate) mod unread;
pub(crate) mod unread_backfill;
pub(crate) mod unread_mentions;
pub(crate) mod versions;

use throng_protocol::ids::GroupRef;
use throng_protocol::model::ClusterVersion;

use self::ban_scan::Scope;
use crate::command::MessageCommand;
use crate::effect::Effects;
use crate::limits::Bounds;
use crate::outbox;
use crate::outcome::Outcome;
use crate::reply::Reply;
use crate::view::View;

/// The context in which a command is applied.
#[derive(Clone, Copy)]
pub(crate) struct ApplyContext<'a> {
    /// The state before the command.
    pub(crate) view: &'a dyn View,
    /// The command's Raft log index.
    pub(crate) index: u64,
    pub(crate) bounds: &'a Bounds,
    /// The shard's cluster version.
    pub(crate) level: ClusterVersion,
}

/// Applies a command to a message shard.
pub(crate) fn apply(cx: &ApplyContext<'_>, command: &MessageCommand, effects: &mut Effects) -> Outcome {
    match command {
        MessageCommand::Deliver {
            source,
            number,
            delivery,
        } => deliver::deliver(cx, *source, *number, delivery, effects),
        MessageCommand::Append(message) => append::append(cx, message, effects),
        MessageCommand::Change(change) => change::change(cx, change, effects),
        MessageCommand::Report(command) => report::apply(cx.view, cx.index, command, effects),
        MessageCommand::React(command) => {
            let reaction::ReactionForecast { state, changed, .. } =
                reaction::react(cx.view, cx.index, command, effects)?;
            Ok(Reply::Reacted { state, changed })
        }
        MessageCommand::Pin(command) => pin::pin(cx.view, cx.index, command, effects).map(|_| Reply::Done),
        MessageCommand::UpdateThread(command) => {
            follow::update(cx.view, cx.index, command, effects).map(|_| Reply::Done)
        }
        MessageCommand::Files(command) => files::apply(cx.view, command, effects),
        MessageCommand::Import(command) => import::import(cx, command, effects),
        MessageCommand::Publish {
            messages,
            proposed_ms,
        } => publication::publish(cx, messages, *proposed_ms, effects),
        MessageCommand::Rewritten(write) => rewritten::apply(cx, write, effects),
        MessageCommand::TrimJournal { through } => journal::trim(cx.view, *through, effects),
        MessageCommand::Purge => purge::purge(cx, effects),
        MessageCommand::ScanMessages {
            app,
            group,
            proposed_ms,
        } => ban_scan::step(cx, Scope::Group(GroupRef { app, group }), *proposed_ms, effects),
        MessageCommand::ScanApp { app, proposed_ms } => {
            ban_scan::step(cx, Scope::App(app), *proposed_ms, effects)
        }
        MessageCommand::QueueCleanup(cleanup) => ban_scan::enqueue_suspension(cx, cleanup, effects),
        MessageCommand::ExpireEvidence {
            app,
            before_ms,
            proposed_ms,
        } => report::expire_evidence(cx.view, app, *before_ms, *proposed_ms, effects),
        MessageCommand::OutboxAcked { target, through } => {
            outbox::acknowledge(cx.view, *target, *through, effects)
        }
        MessageCommand::Sweep {
            channels,
            proposed_ms,
        } => retention::run_pass(cx, channels, *proposed_ms, effects),
    }
}
