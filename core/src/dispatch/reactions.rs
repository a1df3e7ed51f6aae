//! Reactions on their message shard: changes, and the reads of reactors and of a member's own reactions.
//!
//! A change appends no entry to the channel: `shard::publications` publishes the counts.

use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};

use throng_protocol::cluster::blocks::BlockPair;
use throng_protocol::cluster::reactions::{
    ReactionOperation, ReactionState, ReactionsReply, ReactionsRequest,
};
use throng_protocol::cluster::spec::Feature;
use throng_protocol::cluster::{PeerId, ReactionNotice, Refusal, Reply, ReplyResult, Requester};
use throng_protocol::code::Code;
use throng_protocol::ids::{ClientMessageId, GroupRef, UserNumber};
use throng_protocol::limits::PAGE_ENTRIES_MAX;
use throng_protocol::model::{ReactionAction, ReactionName};
use throng_protocol::placement::Plane;
use throng_protocol::rate_limit::Kind;
use throng_state::command::{Command, MessageCommand, ReactCommand};
use throng_state::query::{self, ReactorsQuery};

use super::authorization::{claims, writer};
use super::message::{self, ShardChannel};
use super::moderation::{self, blocked_word, names};
use super::{Context, allowed_reactions, blocks, list_notifier, upgrade};
use crate::cluster::rate_limits::{AdmissionRequest, Outcome};
use crate::refusal::{denied, refused};
use crate::reply::{self, extract};
use crate::shard::replica::Replica;

pub(super) async fn execute(ctx: &Context, peer: PeerId, request: ReactionsRequest) -> ReplyResult {
    let shard = request.shard;
    let channel = request.channel;
    let actor = request.by;
    let replica = ctx.cluster.replica_of(shard, Plane::Message)?;
    replica.require_leader()?;
    upgrade::require(ctx, &replica, Feature::REACTIONS)?;
    let log = ShardChannel { shard, channel };
    let grant = match &actor {
        Requester::Member(grant) => Some(grant),
        Requester::App { .. } => None,
    };
    let reply = match request.operation {
        ReactionOperation::Change {
            position,
            reaction,
            action,
        } => {
            let proposed_ms = ctx.cluster.now_ms();
            let command = ReactCommand {
                channel,
                position,
                claims: match (&actor, action) {
                    // The app removes a reaction as its user, who may be suspended.
                    (Requester::Member(grant), ReactionAction::Remove) => claims(ctx, grant, proposed_ms)?,
                    _ => writer(ctx, actor.clone(), proposed_ms)?,
                },
                proposed_ms,
                reaction,
                action,
            };
            ReactionsReply::Change(change(ctx, peer, &replica, &actor, &command).await?)
        }
        ReactionOperation::Reactors {
            position,
            reaction,
            after,
            limit,
        } => {
            let page = message::read(ctx, log, grant, |view, reader| {
                let query = ReactorsQuery {
                    position,
                    reaction: reaction.clone(),
                    after,
                    limit,
                    reader,
                };
                query::reactors(view, channel, &query)
            });
            ReactionsReply::Reactors(page.await?.map_err(denied)?)
        }
        ReactionOperation::Own { epoch, seqs } => {
            if seqs.len() > PAGE_ENTRIES_MAX as usize || !seqs.is_sorted() {
                let text = format!("expected at most {PAGE_ENTRIES_MAX} messages, ascending");
                return Err(refused(Code::InvalidField, text));
            }
            // The app, number 0, has no reactions.
            let page = message::read(ctx, log, grant, |view, reader| {
                query::own_reactions(view, channel, epoch, &seqs, reader.unwrap_or(UserNumber(0)))
            });
            ReactionsReply::Own(page.await?)
        }
    };
    Ok(Reply::Reactions(reply))
}

/// Proposes a change only if a dry run has an effect, so that retries and refusals cost neither a log entry nor a token.
async fn change(
    ctx: &Context,
    peer: PeerId,
    replica: &Replica,
    actor: &Requester,
    command: &ReactCommand,
) -> Result<ReactionState, Refusal> {
    // The channel's bucket is left out. It bounds fan-out, which publications bound already, and a crowd would empty it for edits and recalls.
    let admission = AdmissionRequest::granted(&command.claims, None, Kind::Change);
    // An attempt that its edge has given up may still wait for a block lookup or for the lease. Later calls must not overtake it.
    let subject = (command.channel, command.position, &command.reaction);
    let key = BuildHasherDefault::<DefaultHasher>::default().hash_one(subject);
    let _attempt = ctx.attempts.begin(&admission, ClientMessageId(key)).await?;
    let dry_run = || replica.read(|view| query::forecast_reaction(view, command));
    let predicted = match dry_run().await? {
        Ok(predicted) if predicted.changed => predicted,
        // The applied state may lack an acknowledged call. A proposal is ordered after that one, but an answer needs a barrier.
        _ => {
            replica.linearize().await?;
            dry_run().await?.map_err(denied)?
        }
    };
    if !predicted.changed {
        return Ok(predicted.state);
    }
    if command.action == ReactionAction::Clear {
        return commit(ctx, replica, command).await;
    }
    let ticket = ctx.cluster.rate_limits.admit(&admission)?;
    let committing = async {
        if command.action == ReactionAction::Add {
            check_name(ctx, peer, actor, command)?;
            let sender = predicted.sender.as_ref().map(|(_, number)| *number);
            check_blocks(ctx, replica, command, sender).await?;
            Box::pin(moderation::reactions::review(ctx, peer, replica, actor, command)).await?;
        }
        commit(ctx, replica, command).await
    };
    let result = committing.await;
    ticket.settle(
        result
            .as_ref()
            .map_or_else(Outcome::from_keyless_refusal, |_| Outcome::Done),
    );
    result
}

/// Why a well-formed name cannot be added: readers could not see it, or a back end could not address it to clear it.
fn invalid_name_reason(reaction: &ReactionName) -> Option<&'static str> {
    let name = reaction.canonical();
    let is_invisible = |character: char| {
        character.is_whitespace() || matches!(character, '\u{200b}'..='\u{200f}' | '\u{2060}' | '\u{feff}')
    };
    if matches!(name.as_str(), "." | "..") {
        Some("a reaction must not be `.` or `..`, which URLs cannot contain")
    } else if name
        .contains(|character| matches!(character, '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}'))
    {
        Some("a reaction must not contain line separators or bidirectional controls")
    } else {
        name.chars()
            .all(is_invisible)
            .then_some("a reaction must have a visible character")
    }
}

/// Checks a name to add: against the group's allowed set and, for clients, the word lists.
fn check_name(ctx: &Context, peer: PeerId, actor: &Requester, command: &ReactCommand) -> Result<(), Refusal> {
    if let Some(text) = invalid_name_reason(&command.reaction) {
        return Err(refused(Code::InvalidField, text));
    }
    allowed_reactions::check(actor, &command.reaction)?;
    let group = GroupRef {
        app: &command.claims.app,
        group: &command.claims.group,
    };
    if matches!(peer, PeerId::Edge(_)) && names::is_blocked(ctx, group, command.reaction.as_str()) {
        Err(blocked_word(ctx))
    } else {
        Ok(())
    }
}

/// Refuses a reactor whom the message's sender has blocked or, if the message is targeted, any of its readers.
async fn check_blocks(
    ctx: &Context,
    replica: &Replica,
    command: &ReactCommand,
    sender: Option<UserNumber>,
) -> Result<(), Refusal> {
    let (app, blocked) = (&command.claims.app, command.claims.number);
    let readers = replica
        .read(|view| query::targeted_readers(view, command.channel, command.position.seq, blocked))
        .await?;
    if !readers.is_empty() {
        let checked = blocks::refuse_blocked(ctx, app, blocked, &readers).await;
        return checked.map_err(|refusal| match refusal {
            Refusal::Code {
                code: code @ Code::Forbidden,
                ..
            } => refused(code, "a reader of the message has blocked the user"),
            other => other,
        });
    }
    let Some(blocker) = sender.filter(|sender| *sender != blocked) else {
        return Ok(());
    };
    match blocks::is_blocked(ctx, app, BlockPair { blocker, blocked }).await? {
        true => Err(refused(
            Code::Forbidden,
            "the message's sender has blocked the user",
        )),
        false => Ok(()),
    }
}

/// Commits a change, and notifies the devices of a reactor.
async fn commit(ctx: &Context, replica: &Replica, command: &ReactCommand) -> Result<ReactionState, Refusal> {
    let proposal = Command::Message(MessageCommand::React(command.clone()));
    let reply::Reacted(state, changed) = extract(replica.propose(proposal).await?)?;
    ctx.cluster.counters().reactions.inc_by(u64::from(changed));
    if changed
        && command.action != ReactionAction::Clear
        && let Ok(Some(info)) = replica.read(|view| query::channel(view, command.channel)).await
    {
        let notice = ReactionNotice {
            user: command.claims.number,
            group: info.group,
            channel: info.channel,
            position: command.position,
            reaction: command.reaction.clone(),
            own: command.action == ReactionAction::Add,
            revision: state.revision,
            count: state.count,
        };
        list_notifier::notify_reaction(ctx, &command.claims.app, &command.claims.user, notice);
    }
    Ok(state)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn invisible_and_unaddressable_names_cannot_be_added() {
        let is_usable = |text| invalid_name_reason(&ReactionName::new(text).unwrap()).is_none();
        for text in [
            ".",
            "..",
            "\u{200b}",
            "\u{200d}\u{a0}",
            "\u{202e}ab",
            "a\u{2028}b",
        ] {
            assert!(!is_usable(text), "{text:?}");
        }
        assert!(["...", "a b", "👩\u{200d}💻"].into_iter().all(is_usable));
    }
}
