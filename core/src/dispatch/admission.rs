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
use throng_planted::injected_bug;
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
use crate::cluster::rate_limits::{AdmissionRequest, Outcome};
use crate::refusal::accepted;
use crate::shard::cold_reads::charged_to;
use crate::shard::replica::{EncodedCommand, Replica};

/// A message or change on its way to the log.
pub(super) enum Submission<'a> {
    /// No limit applies, it needs no review, and the shard commits quickly.
    Unlimited(EncodedCommand),
    /// Checks, admits and commits it. Boxed to keep the future of an unlimited message small.
    Limited(BoxFuture<'a, Result<StateReply, Refusal>>),
}

/// Prepares a message or change for its shard. Only clients are moderated: a back end is exempt even if it writes as a member.
///
/// `review_deadline` is set if the request has already waited for something else.
pub(super) fn submit<'a>(
    ctx: &'a Context,
    peer: PeerId,
    replica: &Arc<Replica>,
    command: MessageCommand,
    review_deadline: Option<Instant>,
) -> Result<Submission<'a>, Refusal> {
    let needs_review = needs_review(ctx, peer, &command);
    let limits = &ctx.cluster.rate_limits;
    if let Some((admission, _)) = describe(&command) {
        // A slow commit outlasts its caller, whose retry must then be answered from the applied state.
        if needs_review || limits.applies(&admission) || replica.handle().commits_slowly() {
            let review_deadline = needs_review.then(|| review_deadline.unwrap_or_else(moderation::deadline));
            let command = Command::Message(command);
            let flow = command.flow();
            let limited = admit_and_commit(ctx, Arc::clone(replica), command, review_deadline);
            return Ok(Submission::Limited(charged_to(flow, false, limited).boxed()));
        }
        limits.count(&admission);
    }
    replica
        .encode(&Command::Message(command))
        .map(Submission::Unlimited)
}

/// Admits a message to which no limit applies and that needs no review, if `reserve` then finds room for it.
pub(super) fn try_admit(
    ctx: &Context,
    peer: PeerId,
    command: &MessageCommand,
    reserve: impl FnOnce() -> bool,
) -> bool {
    let limits = &ctx.cluster.rate_limits;
    let admitted = describe(command).filter(|(admission, _)| {
        !needs_review(ctx, peer, command) && !limits.applies(admission) && reserve()
    });
    admitted.map(|(admission, _)| limits.count(&admission)).is_some()
}

fn needs_review(ctx: &Context, peer: PeerId, command: &MessageCommand) -> bool {
    matches!(peer, PeerId::Edge(_)) && writes::needs_review(ctx, command)
}

/// The demand and the idempotency key of a message or change; `None` for other commands.
fn describe(command: &MessageCommand) -> Option<(AdmissionRequest<'_>, ClientMessageId)> {
    match command {
        MessageCommand::Append(message) => {
            let options = message.qualities.as_deref();
            let admission = AdmissionRequest {
                is_mass_mention: options.is_some_and(|stored| stored.said.mentions.is_broadcast()),
                obeys_slow_mode: !message.claims.permissions.has(Permissions::MANAGE),
                ..AdmissionRequest::granted(&message.claims, Some(message.channel), Kind::Message)
            };
            Some((admission, message.client_message_id))
        }
        MessageCommand::Change(change) => {
            let admission = AdmissionRequest {
                is_mass_mention: matches!(
                    &change.change.said,
                    Change::Modify { mentions: Some(mentions), .. } if mentions.is_broadcast()
                ),
                ..AdmissionRequest::granted(&change.claims, Some(change.channel), Kind::Change)
            };
            Some((admission, change.client_message_id))
        }
        _ => None,
    }
}

/// `review_deadline` applies if the write needs a review.
async fn admit_and_commit(
    ctx: &Context,
    replica: Arc<Replica>,
    command: Command,
    review_deadline: Option<Instant>,
) -> Result<StateReply, Refusal> {
    let Command::Message(write) = &command else {
        return replica.propose(command).await;
    };
    let Some((mut admission, id)) = describe(write) else {
        return replica.propose(command).await;
    };
    // Before the state is read: an earlier attempt is then either applied or recorded as unresolved.
    let mut attempt = ctx.attempts.begin(&admission, id).await?;
    let is_free = match replica.read(|view| query::forecast(view, write)).await? {
        Forecast::Stored(_) if injected_bug!("limit_before_dedupe") => false,
        Forecast::Stored(reply) => {
            attempt.is_charged = false;
            return accepted(reply);
        }
        Forecast::Moderation => true,
        Forecast::Accepted => attempt.is_charged,
        Forecast::Refused(_) => {
            admission.is_expected_to_fail = true;
            false
        }
    };
    let was_charged = attempt.is_charged;
    admission.is_user_charged = attempt
        .previous_charge
        .is_some_and(|charged| charged.covers(&admission));
    let charge = (!is_free && !admission.is_user_charged).then(|| attempts::PriorCharge::new(&admission));
    let ticket = if is_free {
        None
    } else {
        let ticket = ctx.cluster.rate_limits.admit(&admission)?;
        attempt.is_charged |= !admission.is_expected_to_fail;
        Some(ticket)
    };
    // An unresolved attempt may still be in the log, and only a proposal is ordered after it. But no proposal may precede a
    // review, and a refused write gets none.
    let refusal = if admission.is_expected_to_fail && (!was_charged || review_deadline.is_some()) {
        confirm_refusal(&replica, write).await
    } else {
        Ok(())
    };
    let result = match refusal {
        Ok(()) => commit(ctx, &replica, command, review_deadline).await,
        Err(refusal) => Err(refusal),
    };
    let outcome = match &result {
        Ok(StateReply::Appended { repeat: true, .. } | StateReply::Changed { repeat: true, .. }) => {
            Outcome::Void
        }
        Ok(_) => Outcome::Done,
        Err(refusal) => Outcome::from_refusal(refusal),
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
        ) => attempt.is_charged = was_charged,
        _ => attempt.is_charged = false,
    }
    attempt.refused_charge = charge.filter(|_| outcome == Outcome::Failed);
    if let Some(ticket) = ticket {
        ticket.settle(outcome);
    }
    result
}

async fn commit(
    ctx: &Context,
    replica: &Replica,
    command: Command,
    review_deadline: Option<Instant>,
) -> Result<StateReply, Refusal> {
    let encoded = match (command, review_deadline) {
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
    match replica.read(|view| query::forecast(view, write)).await? {
        Forecast::Refused(reply) => accepted(reply).map(drop),
        _ => Ok(()),
    }
}
