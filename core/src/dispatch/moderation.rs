//! Word lists and pre-send hooks: the requests that read and change an app's configuration, and its application to members' requests.

pub(super) mod names;
pub(super) mod reactions;
pub(super) mod writes;

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{join, join_all};
use sha2::{Digest as _, Sha256};
use throng_protocol::cluster::moderation::{
    HookStatus, ModerationChange, ModerationReply, ModerationRequest, Review, Verdict, WordAction, WordList,
};
use throng_protocol::cluster::spec::Feature;
use throng_protocol::cluster::{GroupLimits, Refusal, Reply, ReplyResult, Request};
use throng_protocol::code::Code;
use throng_protocol::ids::AppId;
use throng_protocol::placement::META_SHARD;
use throng_state::command::{Command, MetaCommand};
use throng_state::query::moderation as stored;
use tokio::time::Instant;

use super::{Context, upgrade};
use crate::cluster::moderation::{FilterResult, LoadedHook, Rules, is_matchable};
use crate::refusal::refused;

/// How long a request waits for a verdict. An edge gives an attempt as little as 900 ms, including its commit.
const VERDICT_TIMEOUT: Duration = Duration::from_millis(500);

/// How long a change or a status waits for the other nodes. It leaves time for the commit within a back end's attempt.
const PEERS_TIMEOUT: Duration = Duration::from_millis(2_500);

pub(super) async fn execute(ctx: &Context, request: ModerationRequest) -> ReplyResult {
    let policies = &ctx.cluster.moderation.policies;
    let reply = match request {
        ModerationRequest::Read { app, group } => {
            let meta = ctx.cluster.replica(META_SHARD)?;
            meta.linearize().await?;
            meta.read(|view| {
                let group_policy = group.as_ref().map(|group| stored::of_group(view, &app, group));
                Ok(ModerationReply::Read {
                    app: stored::of_app(view, &app)?
                        .map(|record| record.config)
                        .unwrap_or_default(),
                    group: group_policy.transpose()?.flatten(),
                })
            })
            .await?
        }
        ModerationRequest::Words { app, name } => {
            let meta = ctx.cluster.replica(META_SHARD)?;
            meta.linearize().await?;
            meta.read(|view| {
                let lists = stored::of_app(view, &app)?.map(|record| record.config.word_lists);
                let list = lists.into_iter().flatten().find(|list| list.name == name);
                let list = list.map(|info| stored::word_list(view, &app, &info));
                Ok(ModerationReply::Words(list.transpose()?))
            })
            .await?
        }
        ModerationRequest::Change { app, change } => {
            commit(ctx, app, change).await?;
            ModerationReply::Done
        }
        ModerationRequest::Check { app, group, mut text } => {
            Feature::MODERATION.check(ctx.cluster.state()?.level)?;
            let rules = policies.rules(&app, group.as_ref());
            let action = rules.and_then(|rules| filter_text(&rules, &mut text));
            ModerationReply::Checked { action, text }
        }
        ModerationRequest::HookStatus { app } => ModerationReply::HookStatus(hook_status(ctx, app).await),
        ModerationRequest::NodeHookStatus { app } => ModerationReply::HookStatus(policies.hook_status(&app)),
        ModerationRequest::AwaitVersion { version } => {
            policies.await_version(version, PEERS_TIMEOUT).await;
            ModerationReply::Done
        }
    };
    Ok(reply.into())
}

/// Commits a change, and waits for the live nodes to load it. A retry waits too, because the first attempt may not have.
async fn commit(ctx: &Context, app: AppId, change: ModerationChange) -> Result<(), Refusal> {
    let meta = ctx.cluster.replica(META_SHARD)?;
    meta.require_leader()?;
    if let ModerationChange::PutWordList { list, .. } = &change {
        check_entries(list)?;
    }
    let feature = change.feature();
    let command = Command::Meta(MetaCommand::ChangeModeration { app, change });
    upgrade::commit(ctx, &meta, feature, command).await?;
    let version = meta.read(stored::version).await?;
    let local = ctx
        .cluster
        .moderation
        .policies
        .await_version(version, PEERS_TIMEOUT);
    join(
        local,
        query_peers(ctx, ModerationRequest::AwaitVersion { version }),
    )
    .await;
    Ok(())
}

/// Refuses an entry that no text can contain. This is not in `apply`, because it depends on this build's Unicode tables.
fn check_entries(list: &WordList) -> Result<(), Refusal> {
    for (field, entries) in list.fields() {
        let is_unmatchable = |entry: &String| !is_matchable(list.pattern(entry).literal);
        if let Some(at) = entries.iter().position(is_unmatchable) {
            let text = format!(
                "`{field}[{at}]`: the word is blank or invisible, or has U+FFFD from a wrong encoding"
            );
            return Err(refused(Code::InvalidField, text));
        }
    }
    Ok(())
}

async fn hook_status(ctx: &Context, app: AppId) -> Vec<(String, HookStatus)> {
    let mut hooks = ctx.cluster.moderation.policies.hook_status(&app);
    for reply in query_peers(ctx, ModerationRequest::NodeHookStatus { app }).await {
        let ModerationReply::HookStatus(statuses) = reply else {
            continue;
        };
        for (name, part) in statuses {
            let Some((_, sum)) = hooks.iter_mut().find(|(hook_name, _)| *hook_name == name) else {
                continue;
            };
            sum.calls += part.calls;
            sum.failures += part.failures;
            sum.open_breakers += part.open_breakers;
            let errors = sum.last_error.take().into_iter().chain(part.last_error);
            sum.last_error = errors.max_by_key(|error| error.at_ms);
        }
    }
    hooks
}

/// The replies of the other live nodes that respond in time.
async fn query_peers(ctx: &Context, request: ModerationRequest) -> Vec<ModerationReply> {
    let cluster = &ctx.cluster;
    let request = Request::from(request);
    let mut calls = Vec::new();
    for node in cluster.other_nodes() {
        if cluster.peers.is_alive(node, cluster.peer_timeout) {
            calls.push(cluster.peers.request(node, &request, PEERS_TIMEOUT));
        }
    }
    let responses = join_all(calls).await.into_iter();
    let replies = responses.filter_map(|response| match response {
        Ok(Ok(Reply::Moderation(reply))) => Some(*reply),
        _ => None,
    });
    replies.collect()
}

/// The end of the wait of a request that arrives now.
pub(super) fn deadline() -> Instant {
    Instant::now() + VERDICT_TIMEOUT
}

/// The id of a review: a hash of the concatenated parts.
fn review_id(parts: &[&[u8]]) -> u128 {
    let digest = Sha256::digest(parts.concat());
    u128::from_be_bytes(std::array::from_fn(|at| digest[at]))
}

/// Refuses a text that cannot be rewritten, unless the hook allows it.
async fn require_allowed(ctx: &Context, hook: &Arc<LoadedHook>, review: Review) -> Result<(), Refusal> {
    let (hooks, counters) = (&ctx.cluster.moderation.hooks, ctx.cluster.counters());
    match hooks
        .review(hook, review, GroupLimits::default(), counters, deadline())
        .await?
    {
        Verdict::Allow => Ok(()),
        Verdict::Reject(reason) => Err(refused(Code::Rejected, reason)),
        Verdict::Rewrite { .. } => Err(refused(Code::Rejected, "the text was rejected")),
    }
}

/// Masks a text in place. Returns the action of the lists that it matches.
fn filter_text(rules: &Rules, text: &mut String) -> Option<WordAction> {
    match rules.filter(text.as_bytes()) {
        FilterResult::Clean => None,
        FilterResult::Masked(masked) => {
            // A mask replaces whole characters, so nothing is lost.
            *text = String::from_utf8_lossy(&masked).into_owned();
            Some(WordAction::Mask)
        }
        FilterResult::Rejected => Some(WordAction::Reject),
    }
}

/// Counts a rejection by a word list, and returns its refusal.
pub(super) fn blocked_word(ctx: &Context) -> Refusal {
    ctx.cluster.counters().moderation.rejected.inc();
    refused(Code::Rejected, "the text contains a blocked word")
}
