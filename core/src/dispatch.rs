//! Request dispatch for edges, operators and other core nodes.
//!
//! A request is first authorized by the kind of its peer, and then routed to its handler. Only a shard's leader executes writes
//! and linearizable reads; any other node redirects to the leader it knows.

mod access;
pub(crate) mod admission;
mod apps;
mod authorization;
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
pub(crate) mod forward;
mod grant;
mod group;
mod hidden;
mod history_cache;
mod inbox;
mod incarnation;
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
mod node;
mod notifications;
mod online;
pub(crate) mod outage;
mod preferences;
mod profiles;
pub(crate) mod push;
mod rate_limits;
mod signal;
mod typing;
mod unread;
mod upgrade;
mod user;
mod user_numbers;

use std::future::ready;

use futures_util::FutureExt as _;
use futures_util::future::Either;
use throng_protocol::cluster::inbox::InboxRequest;
use throng_protocol::cluster::push::PushRequest;
use throng_protocol::cluster::{
    Answer, Append, AppendChange, By, CappedRequest, ChannelRequest, ErasureRequest, FenceRequest,
    GroupRequest, MetaRequest, NodeRequest, NodesRequest, PeerId, ProfileRequest, Refusal, Request,
    ShardRequest, Signal, UserRequest,
};
use throng_protocol::code::Code;
use throng_protocol::ids::ShardId;
use throng_protocol::limits::MENTIONS_PAGE_MAX;
use throng_state::query::MentionsWanted;

pub(crate) use context::Context;
use message::ShardChannel;

use crate::refusal::refused;

/// Whether a kind of peer may make a request.
fn permitted(peer: PeerId, request: &Request) -> bool {
    match request {
        Request::Meta(
            MetaRequest::PutApp { .. } | MetaRequest::AddApiKey { .. } | MetaRequest::RemoveApiKey { .. },
        )
        | Request::User(UserRequest::Online { .. })
        | Request::Node(NodeRequest::Status | NodeRequest::Leaders { .. }) => peer == PeerId::Admin,
        Request::Meta(MetaRequest::Apps(request)) => apps::permitted(peer, request),
        Request::Node(NodeRequest::Upgrade(request)) => upgrade::permitted(peer, request),
        Request::Node(NodeRequest::Nodes(NodesRequest::Look)) => !matches!(peer, PeerId::Edge(_)),
        Request::Node(NodeRequest::Nodes(
            NodesRequest::MapVersion
            | NodesRequest::NextGeneration { .. }
            | NodesRequest::MayForm(_)
            | NodesRequest::MayDelete { .. },
        )) => {
            matches!(peer, PeerId::Core(_))
        }
        Request::Node(NodeRequest::Nodes(_)) => peer == PeerId::Admin,
        Request::Node(
            NodeRequest::StartDigest { .. } | NodeRequest::Digest { .. } | NodeRequest::RecordBackup,
        ) => peer == PeerId::Admin,
        Request::Shard {
            request: ShardRequest::Inbox(request),
            ..
        } if matches!(**request, InboxRequest::Store { .. }) => matches!(peer, PeerId::Core(_)),
        Request::Erasure(request) => erasure::permitted(peer, request),
        Request::Profile(request) => profiles::permitted(peer, request),
        Request::Limits(request) => rate_limits::permitted(peer, request),
        Request::Notify(request) => notifications::permitted(peer, request),
        Request::Devices(request) => devices::permitted(peer, request),
        // An edge is ready when it reaches who leads.
        Request::Node(NodeRequest::Leads | NodeRequest::GrantLifetime) => !matches!(peer, PeerId::Core(_)),
        // Core nodes and edges compare their clocks.
        Request::Node(NodeRequest::Clock) => peer != PeerId::Admin,
        Request::Node(
            NodeRequest::Deliver { .. } | NodeRequest::DeliverBatch { .. } | NodeRequest::LeaseNumbers { .. },
        ) => {
            matches!(peer, PeerId::Core(_))
        }
        request => !matches!(peer, PeerId::Edge(_)) || is_for_users(request),
    }
}

/// Whether an edge may make a request. Edges act for users, who need their own permission in the group; the app itself uses the
/// Server API of a core node. Anything not listed here is denied.
fn is_for_users(request: &Request) -> bool {
    match request {
        Request::Meta(request) => matches!(request, MetaRequest::Map | MetaRequest::App { .. }),
        Request::Group { request, .. } => match request {
            GroupRequest::CreateChannel { by, private, .. } => by.is_some() && !private,
            GroupRequest::Capped(request) => matches!(
                **request,
                CappedRequest::OpenDirect(_) | CappedRequest::SetBlock { .. }
            ),
            GroupRequest::CreateGroup { .. }
            | GroupRequest::Join { .. }
            | GroupRequest::Leave { .. }
            | GroupRequest::Grant { .. }
            | GroupRequest::Channel { .. }
            | GroupRequest::Extent { .. }
            | GroupRequest::Accessible { .. }
            | GroupRequest::MemberChannels { .. }
            | GroupRequest::MembersAmong { .. }
            | GroupRequest::ListMembers { .. }
            | GroupRequest::Departed { .. }
            | GroupRequest::Delivery { .. }
            | GroupRequest::VisibleMembers { .. }
            | GroupRequest::Membership { .. } => true,
            _ => false,
        },
        Request::Fence { request, .. } => matches!(
            request,
            FenceRequest::Kick { by: Some(_), .. } | FenceRequest::Mute { by: Some(_), .. }
        ),
        Request::Channel { request, .. } => match request {
            ChannelRequest::Expansion { grant, .. } | ChannelRequest::Messages { grant, .. } => {
                grant.is_some()
            }
            // Edges repair gaps in feeds by pages, and judge for whom these are. The others always name a grant.
            ChannelRequest::Page { .. }
            | ChannelRequest::Changes { .. }
            | ChannelRequest::Versions { .. }
            | ChannelRequest::Sent { .. }
            | ChannelRequest::Stretch { .. } => true,
        },
        Request::Shard { request, .. } => match request {
            ShardRequest::Append(Append { by, .. })
            | ShardRequest::Change(AppendChange { by, .. })
            | ShardRequest::Signal(Signal { by, .. }) => matches!(by, By::Member(_)),
            ShardRequest::Mentions { .. }
            | ShardRequest::Typing(_)
            | ShardRequest::Memberships { .. }
            | ShardRequest::Blocks(_)
            | ShardRequest::Read { .. }
            | ShardRequest::Presence { .. }
            | ShardRequest::Unread { .. }
            | ShardRequest::News { .. }
            | ShardRequest::GroupNews { .. }
            | ShardRequest::GroupChanges { .. }
            | ShardRequest::Pages { .. } => true,
            ShardRequest::Inbox(request) => !matches!(**request, InboxRequest::Store { .. }),
            ShardRequest::Groups { .. } | ShardRequest::Directory { .. } => false,
            ShardRequest::Listed { .. } | ShardRequest::Deletion { .. } | ShardRequest::Inventory(_) => false,
        },
        Request::User(request) => {
            !matches!(request, UserRequest::Online { .. } | UserRequest::Numbers { .. })
        }
        Request::Node(_)
        | Request::Erasure(_)
        | Request::Profile(_)
        | Request::Limits(_)
        | Request::Notify(_)
        | Request::Devices(_)
        | Request::Push(_)
        | Request::Events(_) => false,
    }
}

/// Whether a client asks for a group to be made, which some clusters leave to back ends.
fn is_new_group_of_client(peer: PeerId, request: &Request) -> bool {
    let creates = matches!(
        request,
        Request::Group {
            request: GroupRequest::CreateGroup { .. },
            ..
        }
    );
    creates && matches!(peer, PeerId::Edge(_))
}

/// Authorizes and executes a request. The future is moved several times before it runs, so it holds only what the reply needs.
pub(crate) fn answer(ctx: &Context, peer: PeerId, request: Request) -> impl Future<Output = Answer> + Send {
    let clients_create = || ctx.cluster.settings().borrow().clients_create_groups;
    let answer = if is_new_group_of_client(peer, &request) && !clients_create() {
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
    } else if permitted(peer, &request) {
        Either::Right(execute(ctx, peer, request))
    } else {
        let text = format!("{peer} is not permitted to make this request");
        Either::Left(ready(Err(refused(Code::Forbidden, text))))
    };
    answer.inspect(|answer| ctx.cluster.counters().count_refusal(answer))
}

fn execute(ctx: &Context, peer: PeerId, request: Request) -> impl Future<Output = Answer> {
    match request {
        Request::Shard {
            shard,
            request: ShardRequest::Append(append),
        } => Either::Left(message::append(ctx, shard, append)),
        // Boxed, so that the future of an append is not as large as the largest of these.
        request => Either::Right(execute_other(ctx, peer, request).boxed()),
    }
}

async fn execute_other(ctx: &Context, peer: PeerId, request: Request) -> Answer {
    if matches!(peer, PeerId::Edge(_)) {
        capped::hide_from_outsider(ctx, &request).await?;
    }
    match request {
        Request::Meta(request) => meta::execute(ctx, request).await,
        Request::Group { app, group, request } => group::execute(ctx, peer, app, group, request).await,
        Request::Fence { app, group, request } => fences::execute(ctx, app, group, request).await,
        Request::Channel {
            shard,
            channel,
            request,
        } => channel::read(ctx, ShardChannel { shard, channel }, request).await,
        Request::Shard { shard, request } => by_shard(ctx, shard, request).await,
        Request::User(request) => user::execute(ctx, request).await,
        Request::Erasure(request) => erasure::execute(ctx, request).await,
        Request::Profile(request) => profiles::execute(ctx, request).await,
        Request::Limits(request) => rate_limits::execute(ctx, request).await,
        Request::Notify(request) => notifications::execute(ctx, request).await,
        Request::Devices(request) => devices::execute(ctx, *request).await,
        Request::Push(request) => push::execute(ctx, *request).await,
        Request::Events(request) => events::execute(ctx, *request).await,
        Request::Node(request) => node::execute(ctx, request).await,
    }
}

async fn by_shard(ctx: &Context, shard: ShardId, request: ShardRequest) -> Answer {
    match request {
        ShardRequest::Append(append) => message::append(ctx, shard, append).await,
        ShardRequest::Change(change) => changes::append(ctx, shard, change).await,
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
            let wanted = memberships::MembershipsWanted {
                app,
                number,
                after,
                limit,
                open,
                titles,
                only,
                select,
            };
            memberships::of_shard(ctx, shard, wanted).await
        }
        ShardRequest::Directory {
            app,
            after,
            limit,
            number,
        } => user_numbers::directory(ctx, shard, &app, after.as_ref(), limit, number).await,
        ShardRequest::Blocks(query) => capped::blocks(ctx, shard, &query).await,
        ShardRequest::Read { reads } => unread::mark_read(ctx, shard, reads).await,
        ShardRequest::Presence { users } => online::states(ctx, shard, &users).await,
        ShardRequest::Unread { groups } => unread::count(ctx, shard, groups).await,
        ShardRequest::News { since } => list_updates::since(ctx, shard, since).await,
        ShardRequest::GroupChanges { since } => memberships::changes(ctx, shard, since).await,
        ShardRequest::GroupNews { since, groups, until } => {
            list_updates::of_groups(ctx, shard, since, until, groups).await
        }
        ShardRequest::Listed { users } => list_updates::notify(ctx, shard, users).await,
        ShardRequest::Pages { questions } => history_cache::revalidate(ctx, shard, questions).await,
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
            let wanted = MentionsWanted {
                after,
                before,
                limit: limit.clamp(1, MENTIONS_PAGE_MAX) as usize,
            };
            mentions::of_shard(ctx, shard, &wanted, &grant).await
        }
    }
}

/// Executes the requests that core nodes send to each other or to themselves. These never call another node, so calls between
/// nodes cannot deadlock.
pub(crate) async fn between_cores(ctx: &Context, request: Request) -> Answer {
    match request {
        Request::Node(
            request @ (NodeRequest::Deliver { .. }
            | NodeRequest::DeliverBatch { .. }
            | NodeRequest::LeaseNumbers { .. }
            | NodeRequest::Clock),
        ) => node::execute(ctx, request).await,
        Request::Group {
            app,
            group,
            request: GroupRequest::Grant { user, number },
        } => management::grant(ctx, &app, &group, &user, number).await,
        Request::Group {
            app,
            group,
            request: GroupRequest::Channel { channel },
        } => management::channel_by_name(ctx, &app, &group, &channel).await,
        Request::Shard {
            shard,
            request:
                request @ (ShardRequest::Listed { .. } | ShardRequest::Inventory(_) | ShardRequest::Inbox(_)),
        } => by_shard(ctx, shard, request).await,
        Request::Erasure(request @ (ErasureRequest::Step { .. } | ErasureRequest::LogReleased { .. })) => {
            erasure::execute(ctx, request).await
        }
        Request::Profile(ProfileRequest::Settings { app }) => profiles::local_settings(ctx, app).await,
        Request::Push(request) => match *request {
            PushRequest::WorkerStatus { shard, app } => push::workers::worker_status(ctx, shard, app).await,
            _ => Err(not_between_cores()),
        },
        _ => Err(not_between_cores()),
    }
}

fn not_between_cores() -> Refusal {
    refused(Code::Internal, "not a request between core nodes")
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use throng_protocol::cluster::{
        AccessChange, Append, FenceRequest, Grant, GroupRequest, MetaRequest, NodeRequest, Permissions,
        ShardRequest, UserRequest,
    };
    use throng_protocol::ids::{
        AppId, ChannelId, ChannelNumber, ClientMessageId, EdgeId, GroupId, NodeId, RoleId, ShardId, UserId,
        UserNumber,
    };

    use super::*;

    #[test]
    fn who_may_ask_what() {
        let put = Request::Meta(MetaRequest::PutApp {
            app: AppId::new("app").unwrap(),
            keys: Vec::new(),
        });
        let lease = Request::Node(NodeRequest::LeaseNumbers {
            shard: ShardId(1),
            count: 1,
            request: 1,
        });
        let (app, group) = (AppId::new("app").unwrap(), GroupId::new("group").unwrap());
        let create = |by| {
            GroupRequest::CreateChannel {
                channel: ChannelId::new("channel").unwrap(),
                by,
                private: false,
            }
            .of(&app, &group)
        };
        let keys = Request::Meta(MetaRequest::RemoveApiKey {
            app: app.clone(),
            kid: "one".to_owned(),
        });
        let members = GroupRequest::Members {
            after: UserNumber(0),
            limit: 1,
        }
        .of(&app, &group);
        let append = |by| {
            ShardRequest::Append(Append {
                channel: ChannelNumber(1),
                by,
                client_message_id: ClientMessageId(1),
                first_attempt_ms: 0,
                body: Bytes::new(),
                qualities: None,
                expansion: Vec::new(),
            })
            .to(ShardId(101))
        };
        let of_member = append(By::Member(Grant {
            key_id: 1,
            claims: Bytes::new(),
            seal: [0; 32],
        }));
        let of_app = append(By::App {
            app: app.clone(),
            group: group.clone(),
        });
        let peers = [PeerId::Edge(EdgeId(1)), PeerId::Core(NodeId(1)), PeerId::Admin];
        let leaders = Request::Node(NodeRequest::Leaders { hand_over: None });
        for (request, may) in [
            (put, [false, false, true]),
            (Request::Node(NodeRequest::Status), [false, false, true]),
            (Request::Node(NodeRequest::RecordBackup), [false, false, true]),
            (leaders, [false, false, true]),
            (Request::Node(NodeRequest::Leads), [true, false, true]),
            (Request::Node(NodeRequest::GrantLifetime), [true, false, true]),
            (lease, [false, true, false]),
            (Request::Node(NodeRequest::Clock), [true, true, false]),
            (Request::Meta(MetaRequest::Map), [true, true, true]),
            (create(Some(UserNumber(1))), [true, true, true]),
            (create(None), [false, true, true]),
            (keys, [false, false, true]),
            (members, [false, true, true]),
            (of_member, [true, true, true]),
            (of_app, [false, true, true]),
        ] {
            let found = peers.map(|peer| permitted(peer, &request));
            assert_eq!(found, may, "{request:?}");
        }
    }

    #[test]
    fn edges_may_not_register_users_or_deliver_records_in_batches() {
        let numbers = Request::User(UserRequest::Numbers {
            app: AppId::new("app").unwrap(),
            users: Vec::new(),
        });
        let records = Request::Node(NodeRequest::DeliverBatch {
            shard: ShardId(101),
            source: ShardId(1),
            records: Vec::new(),
        });
        let peers = [PeerId::Edge(EdgeId(1)), PeerId::Core(NodeId(1)), PeerId::Admin];
        for (request, may) in [(numbers, [false, true, true]), (records, [false, true, false])] {
            assert_eq!(peers.map(|peer| permitted(peer, &request)), may, "{request:?}");
        }
    }

    #[test]
    fn only_core_nodes_may_store_references() {
        let store = InboxRequest::Store {
            batch: throng_protocol::cluster::inbox::ReferenceBatch {
                source: ShardId(101),
                expected: Default::default(),
                to: Default::default(),
                channels: Vec::new(),
            },
            live: Default::default(),
        }
        .to(ShardId(201));
        let peers = [PeerId::Edge(EdgeId(1)), PeerId::Core(NodeId(1)), PeerId::Admin];
        assert_eq!(peers.map(|peer| permitted(peer, &store)), [false, true, false]);
    }

    #[test]
    fn operators_change_the_nodes_and_core_nodes_look_at_each_other() {
        let peers = [PeerId::Edge(EdgeId(1)), PeerId::Core(NodeId(1)), PeerId::Admin];
        for (request, may) in [
            (NodesRequest::Look, [false, true, true]),
            (NodesRequest::MapVersion, [false, true, false]),
            (NodesRequest::Drain, [false, false, true]),
            (NodesRequest::Survey, [false, false, true]),
        ] {
            let request = Request::Node(NodeRequest::Nodes(request));
            assert_eq!(peers.map(|peer| permitted(peer, &request)), may, "{request:?}");
        }
    }

    #[test]
    fn operators_alone_are_told_where_a_user_is() {
        let online = Request::User(UserRequest::Online {
            app: AppId::new("app").unwrap(),
            user: UserId::new("ann").unwrap(),
            number: UserNumber(1),
        });
        let peers = [PeerId::Edge(EdgeId(1)), PeerId::Core(NodeId(1)), PeerId::Admin];
        assert_eq!(peers.map(|peer| permitted(peer, &online)), [false, false, true]);
    }

    #[test]
    fn a_group_that_a_client_wants_is_told_from_one_of_a_back_end() {
        let found = GroupRequest::CreateGroup {
            user: UserId::new("ann").unwrap(),
            number: UserNumber(1),
        }
        .of(&AppId::new("app").unwrap(), &GroupId::new("group").unwrap());
        let peers = [PeerId::Edge(EdgeId(1)), PeerId::Core(NodeId(1)), PeerId::Admin];
        let of_client = peers.map(|peer| is_new_group_of_client(peer, &found));
        assert_eq!(of_client, [true, false, false]);
        assert!(!is_new_group_of_client(
            PeerId::Edge(EdgeId(1)),
            &Request::Meta(MetaRequest::Map)
        ));
    }

    #[test]
    fn edges_decide_nothing_about_roles_and_who_gets_into_channels() {
        let (app, group) = (AppId::new("app").unwrap(), GroupId::new("group").unwrap());
        let role = FenceRequest::PutRole {
            role: RoleId::new("moderator").unwrap(),
            permissions: Permissions::ALL,
        }
        .of(&app, &group);
        let list = FenceRequest::ChangeAccess {
            change: AccessChange::SetDefault { channel: None },
            by: None,
        }
        .of(&app, &group);
        let create = GroupRequest::CreateChannel {
            channel: ChannelId::new("channel").unwrap(),
            by: Some(UserNumber(1)),
            private: true,
        }
        .of(&app, &group);
        let delivery = GroupRequest::SetDelivery {
            channel: None,
            settings: Default::default(),
        }
        .of(&app, &group);
        let presence = GroupRequest::SetPresence { visible: true }.of(&app, &group);
        let cap = CappedRequest::SetCap(None).of(&app, &group);
        for request in [role, list, create, delivery, presence, cap] {
            assert!(!permitted(PeerId::Edge(EdgeId(1)), &request), "{request:?}");
            assert!(permitted(PeerId::Core(NodeId(1)), &request), "{request:?}");
        }
    }
}
