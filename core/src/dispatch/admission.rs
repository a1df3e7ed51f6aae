//! Admission of messages and changes at the shard's leader: idempotency first, then rate limits, then moderation, then the proposal.
//!
//! A retry is never charged twice. If its key is stored, it is answered from the applied state; if an earlier attempt is in flight,
//! it waits for that one. A request to which no limit applies is only counted.
//!
//! A request that the state refuses costs no shared token, so it is answered without a proposal: no limit would bound those.

mod attempts;

use std::sync::Arc;

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use throng_planted::planted;
use throng_protocol::cluster::{Change, PeerId, Permissions, Refusal};
use throng_protocol::code::Code;
use throng_protocol::ids::ClientMessageId;
use throng_protocol::rate_limit::Kind;
use throng_state::Reply as StateReply;
use throng_state::command::{Command, MessageCommand};
use throng_state::query::{self, Forecast};
use tokio::time::Instant;

pub(crate) use attempts::Attempts;

use super::Context;
use super::moderation::{self, writes};
use crate::cluster::rate_limits::{Demand, Outcome};
use crate::refusal::accepted;
use crate::shard::replica::{Encoded, Replica};

/// A message or change on its way to the log.
pub(super) enum Submission<'a> {
    /// No limit applies, it needs no review, and the shard commits quickly.
    Unlimited(Encoded),
    /// Checks, admits and commits it. Boxed to keep the future of an unlimited message small.
    Limited(BoxFuture<'a, Result<StateReply, Refusal>>),
}

/// Prepares a message or change for its shard. Only clients are moderated: a back end is exempt even if it writes as a member.
///
/// `review_by` is the deadline of a review, if the request has already waited for something else.
pub(super) fn submit<'a>(
    ctx: &'a Context,
    peer: PeerId,
    replica: &Arc<Replica>,
    command: MessageCommand,
    review_by: Option<Instant>,
) -> Result<Submission<'a>, Refusal> {
    let needs_review = matches!(peer, PeerId::Edge(_)) && writes::needs_review(ctx, &command);
    let (limits, command) = (&ctx.cluster.rate_limits, Command::Message(command));
    if let Some((demand, _)) = describe(&command) {
        // A slow commit outlasts its caller, whose retry must then be answered from the applied state.
        if needs_review || limits.applies(&demand) || replica.handle().commits_slowly() {
            let review_by = needs_review.then(|| review_by.unwrap_or_else(moderation::deadline));
            let limited = admit_and_commit(ctx, Arc::clone(replica), command, review_by);
            return Ok(Submission::Limited(limited.boxed()));
        }
        limits.count(&demand);
    }
    replica.encode(&command).map(Submission::Unlimited)
}

/// The demand and the idempotency key of a message or change; `None` for other commands.
fn describe(command: &Command) -> Option<(Demand<'_>, ClientMessageId)> {
    match command {
        Command::Message(MessageCommand::Append(message)) => {
            let qualities = message.qualities.as_deref();
            let demand = Demand {
                is_mass_mention: qualities.is_some_and(|kept| kept.said.mentions.is_wide()),
                obeys_slow_mode: !message.claims.permissions.has(Permissions::MANAGE),
                ..Demand::granted(&message.claims, Some(message.channel), Kind::Message)
            };
            Some((demand, message.client_message_id))
        }
        Command::Message(MessageCommand::Change(change)) => {
            let demand = Demand {
                is_mass_mention: matches!(
                    &change.change.said,
                    Change::Modify { mentions: Some(mentions), .. } if mentions.is_wide()
                ),
                ..Demand::granted(&change.claims, Some(change.channel), Kind::Change)
            };
            Some((demand, change.client_message_id))
        }
        _ => None,
    }
}

/// `review_by` is the deadline of the write's review, if it needs one.
async fn admit_and_commit(
    ctx: &Context,
    replica: Arc<Replica>,
    command: Command,
    review_by: Option<Instant>,
) -> Result<StateReply, Refusal> {
    let (Some((mut demand, id)), Command::Message(write)) = (describe(&command), &command) else {
        return replica.propose(command).await;
    };
    // Before the state is read: an earlier attempt is then either applied or recorded as unresolved.
    let mut attempt = ctx.attempts.begin(&demand, id).await?;
    let is_free = match replica.read(|view| query::forecast(view, write))? {
        Forecast::Stored(_) if planted!("limit_before_dedupe") => false,
        Forecast::Stored(reply) => {
            attempt.is_paid = false;
            return accepted(reply);
        }
        Forecast::Moderation => true,
        Forecast::Accepted => attempt.is_paid,
        Forecast::Refused(_) => {
            demand.is_expected_to_fail = true;
            false
        }
    };
    let was_paid = attempt.is_paid;
    demand.has_user_paid = attempt.previous_payment.is_some_and(|paid| paid.covers(&demand));
    let payment = (!is_free && !demand.has_user_paid).then(|| attempts::Payment::new(&demand));
    let ticket = match is_free {
        true => None,
        false => {
            let ticket = ctx.cluster.rate_limits.admit(&demand)?;
            attempt.is_paid |= !demand.is_expected_to_fail;
            Some(ticket)
        }
    };
    // An unresolved attempt may still be in the log, and only a proposal is ordered after it. But no proposal may precede a
    // review, and a refused write gets none.
    let refusal = match demand.is_expected_to_fail && (!was_paid || review_by.is_some()) {
        true => confirm_refusal(&replica, write).await,
        false => Ok(()),
    };
    let result = match refusal {
        Ok(()) => commit(ctx, &replica, command, review_by).await,
        Err(refusal) => Err(refusal),
    };
    let outcome = match &result {
        Ok(StateReply::Appended { repeat: true, .. } | StateReply::Changed { repeat: true, .. }) => {
            Outcome::Void
        }
        Ok(_) => Outcome::Done,
        Err(refusal) => Outcome::of_refusal(refusal),
    };
    match &result {
        _ if outcome == Outcome::Unknown => {}
        // The client will retry, and an earlier attempt's payment still stands.
        Err(
            Refusal::NotLeader { .. }
            | Refusal::GrantStale
            | Refusal::Overloaded { .. }
            | Refusal::Code {
                code: Code::Overloaded,
                ..
            },
        ) => attempt.is_paid = was_paid,
        _ => attempt.is_paid = false,
    }
    attempt.refused_payment = payment.filter(|_| outcome == Outcome::Failed);
    if let Some(ticket) = ticket {
        ticket.settle(outcome);
    }
    result
}

async fn commit(
    ctx: &Context,
    replica: &Replica,
    command: Command,
    review_by: Option<Instant>,
) -> Result<StateReply, Refusal> {
    let encoded = match (command, review_by) {
        (Command::Message(write), Some(deadline)) => {
            return writes::commit(ctx, replica, write, deadline).boxed().await;
        }
        (command, _) => replica.encode(&command)?,
    };
    replica.commit(encoded).await
}

/// Returns the refusal of a write if a linearizable read confirms it.
async fn confirm_refusal(replica: &Replica, write: &MessageCommand) -> Result<(), Refusal> {
    replica.linearize().await?;
    match replica.read(|view| query::forecast(view, write))? {
        Forecast::Refused(reply) => accepted(reply).map(drop),
        _ => Ok(()),
    }
}
