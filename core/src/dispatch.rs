//! Request dispatch for edges, operators and other core nodes.
//!
//! A request is first authorized by the kind of its peer, and then routed to its handler. Only a shard's leader executes writes
//! and linearizable reads; any other node redirects to the leader it knows.

mod access;
pub(crate) mod admission;
mod allowed_reactions;
mod apps;
mod audit;
mod authorization;
mod bans;
pub(crate) mod batch;
pub(crate) mod blocks;
mod capped;
mod changes;
mod channel;
mod context;
mod deletion;
mod delivery;
mod devices;
mod digest;
pub(crate) mod erasure;
pub(crate) mod events;
mod fences;
mod file_ownership;
pub(crate) mod files;
pub(crate) mod forward;
mod grant;
mod group;
mod hidden;
mod history_cache;
mod import;
mod inbox;
mod incarnation;
mod invitations;
mod joins;
mod leaders;
pub(crate) mod list_notifier;
mod list_updates;
mod login;
mod management;
mod members;
mod memberships;
mod mentions;
mod message;
mod meta;
mod missed;
mod moderation;
mod name_search;
mod node;
mod notifications;
mod online;
pub(crate) mod outage;
mod preferences;
mod profiles;
pub(crate) mod push;
mod rate_limits;
mod reactions;
mod receipts;
pub(crate) mod recovery;
mod removed_runs;
mod reports;
mod search;
mod signal;
mod slow_log;
mod suspensions;
mod threads;
mod typing;
mod unread;
mod upgrade;
mod user;
mod user_content;
mod user_numbers;

use std::future::ready;

use futures_util::FutureExt as _;
use futures_util::future::{BoxFuture, Either};
use throng_protocol::cluster::{GroupRequest, PeerId, ReplyResult, Request, ShardRequest};
use throng_protocol::code::Code;
use throng_protocol::ids::ShardId;
use throng_protocol::limits::MENTIONS_PAGE_MAX;
use throng_state::query::MentionPageQuery;

pub(crate) use context::Context;
use message::ShardChannel;

use crate::refusal::refused;
use crate::shard::cold_reads;

/// Whether a request is a client's creation of a group, which `clients_create_groups` can forbid.
fn is_new_group_of_client(peer: PeerId, request: &Request) -> bool {
    let creates = matches!(
        request,
        Request::Group {
            request: GroupRequest::CreateGroup { .. } | GroupRequest::CreateWithPolicy { .. },
            ..
        }
    );
    creates && matches!(peer, PeerId::Edge(_))
}

/// Authorizes and executes a request. The future is moved several times before it runs, so it holds only what the reply needs.
pub(crate) fn handle(
    ctx: &Context,
    peer: PeerId,
    request: Request,
) -> impl Future<Output = ReplyResult> + Send {
    let clients_create = || ctx.cluster.settings().borrow().clients_create_groups;
    let reply = if is_new_group_of_client(peer, &request) && !clients_create() {
        let text = "only the app's back end may create groups";
        Either::Left(ready(Err(refused(Code::Forbidden, text))))
    } else if let Some(reason) = ctx.cluster.shards.halted()
        && !matches!(request, Request::Node(_))
    {
        let text = format!("core node {} has stopped serving: {reason}", ctx.cluster.id());
        Either::Left(ready(Err(refused(Code::StoreFailed, text))))
    } else if !ctx.cluster.identity.is_confirmed() && !matches!(request, Request::Node(_)) {
        let text = "the node has not confirmed its cluster identity yet; see its /readyz";
        Either::Left(ready(Err(refused(Code::Unavailable, text))))
    } else if request.spec().peers.contains(peer) {
        Either::Right(execute(ctx, peer, request))
    } else {
        let text = format!("{peer} is not permitted to make this request");
        Either::Left(ready(Err(refused(Code::Forbidden, text))))
    };
    reply.inspect(|reply| ctx.cluster.counters().count_refusal(reply))
}

fn execute(ctx: &Context, peer: PeerId, request: Request) -> impl Future<Output = ReplyResult> {
    match request {
        Request::Shard {
            shard,
            request: ShardRequest::Append(append),
        } if append
            .qualities
            .as_deref()
            .is_none_or(|options| options.thread.is_none()) =>
        {
            Either::Left(message::append(ctx, peer, shard, append))
        }
        // Boxed, so that the future of an append is not as large as the largest of these.
        request => Either::Right(execute_charged(ctx, peer, request)),
    }
}

fn execute_charged(ctx: &Context, peer: PeerId, request: Request) -> BoxFuture<'_, ReplyResult> {
    let spec = request.spec();
    cold_reads::charged_to(spec.flow(), spec.is_harmless, execute_other(ctx, peer, request)).boxed()
}

async fn execute_other(ctx: &Context, peer: PeerId, request: Request) -> ReplyResult {
    if matches!(peer, PeerId::Edge(_)) {
        capped::hide_from_non_participant(ctx, &request).await?;
    }
    suspensions::refuse_request(ctx, peer, &request)?;
    match request {
        Request::Meta(request) => meta::execute(ctx, request).await,
        Request::Group { app, group, request } => group::execute(ctx, peer, app, group, request).await,
        Request::Fence { app, group, request } => fences::execute(ctx, app, group, request).await,
        Request::Channel {
            shard,
            channel,
            request,
        } => channel::read(ctx, ShardChannel { shard, channel }, request).await,
        Request::Shard { shard, request } => by_shard(ctx, peer, shard, request).await,
        Request::User(request) => user::execute(ctx, request).await,
        Request::Erasure(request) => erasure::execute(ctx, request).await,
        Request::Profile(request) => profiles::execute(ctx, peer, request).await,
        Request::Limits(request) => rate_limits::execute(ctx, request).await,
        Request::Moderation(request) => moderation::execute(ctx, *request).await,
        Request::Notify(request) => notifications::execute(ctx, request).await,
        Request::Devices(request) => devices::execute(ctx, *request).await,
        Request::Push(request) => push::execute(ctx, *request).await,
        Request::Events(request) => events::execute(ctx, *request).await,
        Request::Reports(request) => reports::execute(ctx, *request).await,
        Request::Receipts(request) => receipts::execute(ctx, *request).await,
        Request::Reactions(request) => reactions::execute(ctx, peer, *request).await,
        Request::Threads(request) => threads::execute(ctx, *request).await,
        Request::Files(request) => files::execute(ctx, *request).await,
        Request::Search(request) => search::execute(ctx, *request).await,
        Request::Suspensions(request) => suspensions::execute(ctx, *request).await,
        Request::Import(request) => import::execute(ctx, *request).await,
        Request::Importer(request) => import::serve_importer(ctx, *request).await,
        Request::Audit(request) => audit::execute(ctx, *request).await,
        Request::Names(request) => name_search::execute(ctx, *request).await,
        Request::Node(request) => node::execute(ctx, request).await,
    }
}

async fn by_shard(ctx: &Context, peer: PeerId, shard: ShardId, request: ShardRequest) -> ReplyResult {
    match request {
        ShardRequest::Append(append) => message::reply(ctx, peer, shard, append).await,
        ShardRequest::Change(change) => changes::append(ctx, peer, shard, change).await,
        ShardRequest::Signal(signal) => signal::forward(ctx, shard, signal).await,
        ShardRequest::Typing(report) => typing::report(ctx, shard, report).await,
        ShardRequest::Groups { app, after, limit } => {
            management::groups(ctx, shard, &app, after.as_ref(), limit).await
        }
        ShardRequest::Memberships {
            app,
            number,
            after,
            limit,
            open,
            titles,
            only,
            select,
        } => {
            let params = memberships::MembershipsQuery {
                app,
                number,
                after,
                limit,
                with_access: open,
                titles,
                only,
                select,
            };
            memberships::read_shard(ctx, shard, params).await
        }
        ShardRequest::Directory {
            app,
            after,
            limit,
            number,
        } => user_numbers::directory(ctx, shard, &app, after.as_ref(), limit, number).await,
        ShardRequest::Blocks(query) => capped::blocks(ctx, shard, &query).await,
        ShardRequest::UserContent(query) => user_content::read(ctx, shard, &query).await,
        ShardRequest::CheckBlocks(check) => blocks::handle_lookup(ctx, shard, check).await,
        ShardRequest::Read { reads } => unread::mark_read(ctx, shard, reads).await,
        ShardRequest::Presence { users } => online::states(ctx, shard, &users).await,
        ShardRequest::Unread { groups } => unread::count(ctx, shard, groups).await,
        ShardRequest::News { since } => list_updates::changed_since(ctx, shard, since).await,
        ShardRequest::GroupChanges { since } => memberships::changes(ctx, shard, since).await,
        ShardRequest::GroupNews { since, groups, until } => {
            list_updates::group_updates(ctx, shard, since, until, groups).await
        }
        ShardRequest::Listed { users } => list_updates::notify(ctx, shard, users).await,
        ShardRequest::RowChanged(change) => list_updates::notify_row(ctx, shard, change).await,
        ShardRequest::Reacted { notices } => list_notifier::forward_reactions(ctx, shard, &notices).await,
        ShardRequest::Pages { questions: queries } => history_cache::revalidate(ctx, shard, queries).await,
        ShardRequest::Inbox(request) => inbox::execute(ctx, shard, *request).await,
        ShardRequest::Inventory(request) => deletion::inventory(ctx, shard, request).await,
        ShardRequest::Deletion {
            app,
            group,
            forgotten,
        } => deletion::progress(ctx, shard, &app, &group, forgotten).await,
        ShardRequest::Mentions {
            after,
            before,
            limit,
            grant,
        } => {
            let limit = limit.clamp(1, MENTIONS_PAGE_MAX) as usize;
            mentions::read_shard(ctx, shard, &MentionPageQuery { after, before, limit }, &grant).await
        }
    }
}

/// Executes a request that a handler sends to a shard which this node leads.
fn handle_leaf(ctx: &Context, request: Request) -> BoxFuture<'_, ReplyResult> {
    if request.spec().is_leaf {
        execute_charged(ctx, PeerId::Core(ctx.cluster.id()), request)
    } else {
        ready(Err(refused(Code::Internal, "not a request between core nodes"))).boxed()
    }
}

#[cfg(test)]
mod tests {
    use throng_protocol::cluster::MetaRequest;
    use throng_protocol::ids::{AppId, EdgeId, GroupId, NodeId, UserId, UserNumber};

    use super::*;

    #[test]
    fn only_a_group_creation_from_an_edge_counts_as_a_clients() {
        let found = GroupRequest::CreateGroup {
            user: UserId::new("ann").unwrap(),
            number: UserNumber(1),
        }
        .for_group(&AppId::new("app").unwrap(), &GroupId::new("group").unwrap());
        let peers = [PeerId::Edge(EdgeId(1)), PeerId::Core(NodeId(1)), PeerId::Admin];
        let by_client = peers.map(|peer| is_new_group_of_client(peer, &found));
        assert_eq!(by_client, [true, false, false]);
        assert!(!is_new_group_of_client(
            PeerId::Edge(EdgeId(1)),
            &Request::Meta(MetaRequest::Map)
        ));
    }
}
