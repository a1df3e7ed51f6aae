//! Blocks against messages and changes that name users.
//!
//! The result of the check travels in the command, outside the fields of the idempotency hash. Only `apply` is ordered after an earlier
//! attempt that is still in flight, so only it can refuse a retry.

use std::sync::Arc;

use futures_util::FutureExt as _;
use futures_util::future::join;
use throng_protocol::cluster::{Change, PeerId, Permissions, Refusal};
use throng_protocol::code::Code;
use throng_protocol::ids::{UserId, UserNumber};
use throng_state::Reply as StateReply;
use throng_state::command::MessageCommand;
use throng_state::query::{self, Forecast};

use super::{blockers_by_name, blocks_of, is_enforced, lookup, refuse_blocked};
use crate::dispatch::admission::{self, Submission};
use crate::dispatch::{Context, moderation};
use crate::refusal::accepted;
use crate::shard::replica::Replica;

/// The users whom a member's message or change addresses in particular.
enum Addressees {
    /// The readers of a targeted message. Its mentions reach only them, and need no check of their own.
    Readers(Vec<UserNumber>),
    /// The users that an untargeted message mentions by name, and those whom `apply` will add because it is a reply. For the edit of a
    /// reply, `named` ends with those whom it has added.
    Mentioned {
        named: Vec<UserId>,
        added: Vec<UserNumber>,
    },
}

/// [`admission::submit`], after a check of the blocks of the users that the command names.
pub(in crate::dispatch) fn submit<'a>(
    ctx: &'a Context,
    peer: PeerId,
    replica: &Arc<Replica>,
    command: MessageCommand,
) -> Result<Submission<'a>, Refusal> {
    match addressees(replica, &command)? {
        Some(recipients) if is_enforced(ctx) => {
            let checked = check_and_commit(ctx, peer, Arc::clone(replica), command, recipients);
            Ok(Submission::Limited(checked.boxed()))
        }
        _ => admission::submit(ctx, peer, replica, command, None),
    }
}

fn addressees(replica: &Replica, command: &MessageCommand) -> Result<Option<Addressees>, Refusal> {
    let mut added = Vec::new();
    let mut previous_mentions = Vec::new();
    let (readers, mentions) = match command {
        MessageCommand::Append(message) => match message.qualities.as_deref() {
            Some(stored) if message.claims.number != UserNumber(0) => {
                if let Some(root) = stored.thread {
                    let users = replica
                        .read_blocking(|view| query::reply_recipients(view, message.channel, root.seq))?;
                    added.extend(users.into_iter().map(|(_, number)| number));
                    added.retain(|number: &UserNumber| *number != message.claims.number);
                }
                (stored.target_numbers.clone(), Some(&stored.said.mentions))
            }
            _ => return Ok(None),
        },
        MessageCommand::Change(change) if change.claims.number != UserNumber(0) => {
            let mentions = match &change.change.said {
                Change::Modify { mentions, .. } => mentions.as_deref(),
                Change::Expand { .. } => None,
                Change::Recall | Change::Delete => return Ok(None),
            };
            let channel = change.channel;
            let seq = change.target.seq;
            let actor = change.claims.number;
            let readers = replica.read_blocking(|view| query::targeted_readers(view, channel, seq, actor))?;
            if mentions.is_some() {
                previous_mentions =
                    replica.read_blocking(|view| query::added_mentions(view, channel, seq))?;
            }
            (readers, mentions)
        }
        _ => return Ok(None),
    };
    if !readers.is_empty() {
        return Ok(Some(Addressees::Readers(readers)));
    }
    let mut named = mentions.map_or_else(Vec::new, |mentions| mentions.users.clone());
    named.extend(previous_mentions);
    let needs_check = !named.is_empty() || !added.is_empty();
    Ok(needs_check.then_some(Addressees::Mentioned { named, added }))
}

async fn check_and_commit(
    ctx: &Context,
    peer: PeerId,
    replica: Arc<Replica>,
    mut command: MessageCommand,
    recipients: Addressees,
) -> Result<StateReply, Refusal> {
    // The lookup counts toward the wait for a review, so that both fit into one attempt of the edge.
    let review_deadline = moderation::deadline();
    let blocked = match check(ctx, &mut command, recipients).await {
        Ok(blocked) => blocked,
        // The retry of a stored message needs no check, and an inaccessible channel must look nonexistent.
        Err(refusal) => {
            return match replica.read(|view| query::forecast(view, &command)).await? {
                Forecast::Stored(reply) => accepted(reply),
                Forecast::Refused(StateReply::NoAccess) => Err(Refusal::NoAccess),
                _ => Err(refusal),
            };
        }
    };
    let submission = admission::submit(ctx, peer, &replica, command, Some(review_deadline))?;
    let result = match submission {
        Submission::Unlimited(command) => replica.commit(command).await,
        Submission::Limited(commit) => commit.await,
    };
    result.map_err(|refusal| blocked.filter(|_| is_forbidden(&refusal)).unwrap_or(refusal))
}

/// Writes the result of the check into the command. If a reader has blocked the sender, that takes all permissions, as in their direct
/// chat, and returns the refusal to report in place of the one for a missing permission.
async fn check(
    ctx: &Context,
    command: &mut MessageCommand,
    recipients: Addressees,
) -> Result<Option<Refusal>, Refusal> {
    let (claims, resolved_mentions, reply_info) = match command {
        MessageCommand::Append(message) => {
            let stored = message.qualities.as_deref_mut();
            let (resolved_mentions, reply_info) = stored
                .map(|stored| (&mut stored.found, &mut stored.replying))
                .unzip();
            (&mut message.claims, resolved_mentions, reply_info)
        }
        MessageCommand::Change(change) => (&mut change.claims, Some(&mut change.change.found), None),
        _ => return Ok(None),
    };
    match recipients {
        Addressees::Readers(readers) => {
            let checked = refuse_blocked(ctx, &claims.app, claims.number, &readers).await;
            match checked {
                Err(refusal) if is_forbidden(&refusal) => {
                    claims.permissions = Permissions::NONE;
                    Ok(Some(refusal))
                }
                other => other.map(|()| None),
            }
        }
        Addressees::Mentioned { named, added } => {
            let named_blocks = blockers_by_name(ctx, &claims.app, claims.number, &named);
            let added_blocks = lookup(ctx, &claims.app, blocks_of(claims.number, &added));
            let (named_blocks, added_blocks) = join(named_blocks, added_blocks).await;
            if let Some(resolved_mentions) = resolved_mentions {
                resolved_mentions.mark_blockers(&named, &named_blocks);
            }
            // Like the other lookup, it fails open.
            if let (Some(reply_info), Ok(added_blocks)) = (reply_info, added_blocks) {
                reply_info.blockers = added_blocks.blocks.iter().map(|pair| pair.blocker).collect();
            }
            Ok(None)
        }
    }
}

fn is_forbidden(refusal: &Refusal) -> bool {
    matches!(refusal, Refusal::Code { code, .. } if *code == Code::Forbidden)
}
