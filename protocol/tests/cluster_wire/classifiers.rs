//! Copies of the private functions of the core and the edge that classify a request, so that one test can record their results.

use throng_protocol::cluster::events::{EventsRequest, webhook_shard};
use throng_protocol::cluster::inbox::InboxRequest;
use throng_protocol::cluster::push::PushRequest;
use throng_protocol::cluster::*;
use throng_protocol::fair::{Flow, Priority};
use throng_protocol::ids::*;
use throng_protocol::limits::PAGE_BYTES_TARGET;
use throng_protocol::placement::{ClusterMap, META_SHARD, PlacementKey};
use throng_protocol::rate_limit::Target;

const LANE_ENTRY_BYTES: usize = 256;

pub fn permitted(peer: PeerId, request: &Request) -> bool {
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

pub fn is_for_users(request: &Request) -> bool {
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

mod apps {
    use super::*;

    pub fn permitted(peer: PeerId, request: &AppsRequest) -> bool {
        peer == PeerId::Admin || matches!(request, AppsRequest::TokenKeys { .. })
    }
}

mod upgrade {
    use super::*;

    pub fn permitted(peer: PeerId, request: &UpgradeRequest) -> bool {
        match request {
            UpgradeRequest::Level => true,
            UpgradeRequest::Look | UpgradeRequest::Hold { .. } => matches!(peer, PeerId::Core(_)),
            UpgradeRequest::Survey { .. }
            | UpgradeRequest::Finish { .. }
            | UpgradeRequest::FinishWithout { .. } => peer == PeerId::Admin,
        }
    }
}

mod erasure {
    use super::*;

    pub fn permitted(peer: PeerId, request: &ErasureRequest) -> bool {
        match request {
            ErasureRequest::Begin { .. } | ErasureRequest::Status { .. } => !matches!(peer, PeerId::Edge(_)),
            ErasureRequest::Notices { .. } => true,
            ErasureRequest::Step { .. } | ErasureRequest::LogReleased { .. } => {
                matches!(peer, PeerId::Core(_))
            }
        }
    }
}

mod profiles {
    use super::*;

    pub fn permitted(peer: PeerId, request: &ProfileRequest) -> bool {
        let is_for_users = match request {
            ProfileRequest::Users { .. } | ProfileRequest::Changes { .. } => true,
            ProfileRequest::SetUser { by, .. }
            | ProfileRequest::Group { by, .. }
            | ProfileRequest::SetHeading { by, .. } => by.is_some(),
            ProfileRequest::Settings { .. } | ProfileRequest::SetSettings { .. } => false,
        };
        is_for_users || !matches!(peer, PeerId::Edge(_))
    }
}

mod notifications {
    use super::*;

    pub fn permitted(peer: PeerId, request: &NotifyRequest) -> bool {
        let is_for_app = matches!(
            request,
            NotifyRequest::Defaults { by: None, .. } | NotifyRequest::SetDefault { by: None, .. }
        );
        !(is_for_app && matches!(peer, PeerId::Edge(_)))
    }
}

mod devices {
    use super::*;

    pub fn permitted(peer: PeerId, request: &DeviceRequest) -> bool {
        let is_for_app = matches!(
            request.operation,
            DeviceOperation::Register { issued_ms: None, .. }
                | DeviceOperation::SignOut
                | DeviceOperation::Unregister { .. }
        );
        !(is_for_app && matches!(peer, PeerId::Edge(_)))
    }
}

mod rate_limits {
    use super::*;

    pub fn permitted(peer: PeerId, request: &LimitsRequest) -> bool {
        match (peer, request) {
            (_, LimitsRequest::Report { .. }) => matches!(peer, PeerId::Edge(_)),
            (PeerId::Admin, _) | (_, LimitsRequest::Poll { .. }) => true,
            (PeerId::Edge(_), _) | (_, LimitsRequest::Top { .. }) => false,
            (_, LimitsRequest::Change { changes, .. }) => !changes.iter().any(is_for_operators),
            (_, LimitsRequest::List { .. } | LimitsRequest::Get { .. }) => true,
        }
    }

    pub fn is_for_operators(change: &RuleChange) -> bool {
        match change {
            RuleChange::Set(named) => matches!(named.rule.target, Target::Operator(_)),
            RuleChange::Remove { target, .. } => matches!(target, Target::Operator(_)),
            RuleChange::RemoveGroup(_) | RuleChange::RemoveChannel(_) => false,
        }
    }
}

pub fn acting_user(request: &Request) -> Option<(GroupRef<'_>, UserNumber)> {
    match request {
        Request::Group {
            app,
            group,
            request:
                GroupRequest::Join { number, .. }
                | GroupRequest::Leave { number }
                | GroupRequest::Grant { number, .. }
                | GroupRequest::Accessible { number, .. }
                | GroupRequest::MemberChannels { number, .. }
                | GroupRequest::Membership { number, .. }
                | GroupRequest::CreateChannel { by: Some(number), .. }
                | GroupRequest::ListMembers { by: number, .. }
                | GroupRequest::VisibleMembers { by: number, .. },
        } => Some((GroupRef { app, group }, *number)),
        Request::Profile(
            ProfileRequest::Group { app, group, by, .. } | ProfileRequest::SetHeading { app, group, by, .. },
        )
        | Request::Notify(
            NotifyRequest::Defaults { app, group, by, .. } | NotifyRequest::SetDefault { app, group, by, .. },
        ) => Some((GroupRef { app, group }, (*by)?)),
        _ => None,
    }
}

pub fn changes(request: &Request) -> bool {
    match request {
        Request::Group { request, .. } => !matches!(
            request,
            GroupRequest::Grant { .. }
                | GroupRequest::Channel { .. }
                | GroupRequest::Extent { .. }
                | GroupRequest::Accessible { .. }
                | GroupRequest::MemberChannels { .. }
                | GroupRequest::MembersAmong { .. }
                | GroupRequest::ListMembers { .. }
                | GroupRequest::Departed { .. }
                | GroupRequest::Delivery { .. }
                | GroupRequest::VisibleMembers { .. }
                | GroupRequest::Membership { .. }
        ),
        Request::Shard { request, .. } => !matches!(
            request,
            ShardRequest::Mentions { .. }
                // A repeated report changes nothing, and its verdicts are in the reply.
                | ShardRequest::Typing(_)
                | ShardRequest::Memberships { .. }
                | ShardRequest::Blocks(_)
                | ShardRequest::Presence { .. }
                | ShardRequest::Unread { .. }
                | ShardRequest::GroupChanges { .. }
                | ShardRequest::Pages { .. }
        ),
        // A name gets its number once, whoever asks.
        Request::User(request) => matches!(
            request,
            UserRequest::Hide { .. } | UserRequest::Keep { .. } | UserRequest::ReadAll { .. }
        ),
        Request::Fence { .. } => true,
        Request::Profile(request) => request.writes(),
        Request::Notify(request) => request.writes(),
        Request::Devices(request) => request.operation != DeviceOperation::List,
        Request::Limits(_) | Request::Push(_) | Request::Events(_) => false,
        Request::Meta(_) | Request::Channel { .. } | Request::Node(_) | Request::Erasure(_) => false,
    }
}

pub fn bytes_of(request: &Request) -> usize {
    let page = |entries: usize| entries.saturating_mul(LANE_ENTRY_BYTES).min(PAGE_BYTES_TARGET);
    match request {
        Request::Shard { request, .. } => match request {
            ShardRequest::Append(append) => {
                append.body.len() + append.qualities.as_ref().map_or(0, |kept| kept.push_text.len())
            }
            ShardRequest::Inbox(request) => match &**request {
                InboxRequest::Missed { ranges, .. } => page(ranges.len()),
                _ => 0,
            },
            ShardRequest::Change(change) => match &change.change.said {
                Change::Modify { body, .. } => body.len(),
                _ => 0,
            },
            _ => 0,
        },
        Request::Channel { request, .. } => match request {
            ChannelRequest::Page { limit, .. } => page(*limit as usize),
            ChannelRequest::Messages { seqs, .. } => page(seqs.len()),
            ChannelRequest::Stretch { .. } => PAGE_BYTES_TARGET,
            _ => 0,
        },
        _ => 0,
    }
}

pub fn flow_of(request: &Request) -> Option<Flow> {
    match request {
        Request::Group {
            app,
            group,
            request: GroupRequest::Leave { .. },
        }
        | Request::Fence {
            app,
            group,
            request: FenceRequest::Kick { .. } | FenceRequest::Mute { .. },
        } => Some(Flow::group(app, group).with(Priority::Moderation)),
        Request::Group {
            request: GroupRequest::Delivery { .. },
            ..
        } => None,
        Request::Group { app, group, .. }
        | Request::Fence { app, group, .. }
        | Request::Profile(
            ProfileRequest::Group { app, group, .. } | ProfileRequest::SetHeading { app, group, .. },
        ) => Some(Flow::group(app, group)),
        Request::Profile(ProfileRequest::Users { app, .. } | ProfileRequest::SetUser { app, .. }) => {
            Some(Flow::app(app))
        }
        Request::Notify(request) => match request {
            NotifyRequest::Defaults { app, group, .. } | NotifyRequest::SetDefault { app, group, .. } => {
                Some(Flow::group(app, group))
            }
            NotifyRequest::Settings { app, .. } | NotifyRequest::Change { app, .. } => Some(Flow::app(app)),
            NotifyRequest::AppDefaults { .. } => None,
        },
        Request::Devices(request) => Some(Flow::app(&request.app)),
        Request::Push(_) | Request::Events(_) => None,
        Request::Shard { request, .. } => shard_flow(request),
        Request::Channel { request, .. } => match request {
            ChannelRequest::Page { grant, .. }
            | ChannelRequest::Expansion { grant, .. }
            | ChannelRequest::Messages { grant, .. } => grant_flow(grant.as_ref()?),
            ChannelRequest::Changes { grant, .. }
            | ChannelRequest::Sent { grant, .. }
            | ChannelRequest::Versions { grant, .. } => grant_flow(grant),
            ChannelRequest::Stretch { .. } => None,
        },
        Request::User(request) => match request {
            UserRequest::Number { app, .. }
            | UserRequest::Numbers { app, .. }
            | UserRequest::KnownNumber { app, .. }
            | UserRequest::Online { app, .. }
            | UserRequest::Arrive { app, .. }
            | UserRequest::Reads { app, .. }
            | UserRequest::ReadAll { app, .. } => Some(Flow::app(app)),
            UserRequest::Hide { grant, .. }
            | UserRequest::Hidden { grant, .. }
            | UserRequest::Keep { grant, .. }
            | UserRequest::Draft { grant, .. } => grant_flow(grant),
        },
        Request::Meta(_)
        | Request::Node(_)
        | Request::Erasure(_)
        | Request::Profile(_)
        | Request::Limits(_) => None,
    }
}

pub fn shard_flow(request: &ShardRequest) -> Option<Flow> {
    let sender_flow = |by: &By| match by {
        By::Member(grant) => grant_flow(grant),
        By::App { app, group } => Some(Flow::group(app, group)),
    };
    match request {
        ShardRequest::Append(append) => {
            let is_low = append.qualities.as_ref().is_some_and(|kept| kept.said.low);
            Some(sender_flow(&append.by)?.low_if(is_low))
        }
        ShardRequest::Change(change) => sender_flow(&change.by),
        ShardRequest::Signal(signal) => Some(sender_flow(&signal.by)?.low_if(signal.content.low)),
        ShardRequest::Typing(report) => {
            Some(grant_flow(report.typists.first()?.grant.as_ref()?)?.low_if(true))
        }
        ShardRequest::Inbox(request) => match &**request {
            InboxRequest::Read { app, .. } => Some(Flow::app(app)),
            InboxRequest::Missed { ranges, .. } => grant_flow(&ranges.first()?.grant),
            InboxRequest::Store { .. } => None,
        },
        ShardRequest::Mentions { grant, .. } => grant_flow(grant),
        ShardRequest::Unread { groups } => grant_flow(&groups.first()?.grant),
        ShardRequest::Blocks(query) => Some(Flow::app(&query.app)),
        ShardRequest::Memberships { app, .. }
        | ShardRequest::Groups { app, .. }
        | ShardRequest::Directory { app, .. }
        | ShardRequest::Deletion { app, .. } => Some(Flow::app(app)),
        ShardRequest::Read { .. }
        | ShardRequest::Presence { .. }
        | ShardRequest::News { .. }
        | ShardRequest::GroupNews { .. }
        | ShardRequest::GroupChanges { .. }
        | ShardRequest::Listed { .. }
        | ShardRequest::Inventory(_)
        | ShardRequest::Pages { .. } => None,
    }
}

pub fn grant_flow(grant: &Grant) -> Option<Flow> {
    let claims = grant.read().ok()?;
    Some(Flow::group(&claims.app, &claims.group))
}

/// `shard_for`, and the two cases that `for_back_end` handles before it.
pub fn route(map: &ClusterMap, request: &Request) -> Result<ShardId, &'static str> {
    let of = |key| map.shard_of(key).unwrap().id;
    Ok(match request {
        Request::User(UserRequest::Numbers { .. }) => return Err("split"),
        Request::Events(request) => match &**request {
            EventsRequest::Overview | EventsRequest::ActiveWebhooks => return Err("local"),
            EventsRequest::IsRecording { shard, .. } | EventsRequest::Read { shard, .. } => *shard,
            EventsRequest::Webhooks { app, .. } | EventsRequest::ChangeWebhook { app, .. } => {
                webhook_shard(map, app).unwrap()
            }
        },
        Request::Group { app, group, .. } | Request::Fence { app, group, .. } => {
            of(PlacementKey::Group(app, group))
        }
        Request::Channel { shard, .. } | Request::Shard { shard, .. } => *shard,
        Request::User(UserRequest::Number { app, user } | UserRequest::KnownNumber { app, user }) => {
            of(PlacementKey::Directory(app, user))
        }
        Request::User(UserRequest::Reads { app, user, .. }) => of(PlacementKey::Session(app, user)),
        Request::Meta(MetaRequest::Map | MetaRequest::App { .. } | MetaRequest::ApiKeys { .. })
        | Request::Erasure(_)
        | Request::Limits(_) => META_SHARD,
        Request::Profile(request) => request.shard(map).unwrap(),
        Request::Notify(request) => request.shard(map).unwrap(),
        Request::Devices(request) => of(PlacementKey::Session(&request.app, &request.user)),
        Request::Push(request) => request.shard(map).unwrap(),
        Request::Meta(_) | Request::User(_) | Request::Node(_) => return Err("none"),
    })
}

/// The patterns of `between_cores`.
pub fn is_leaf(request: &Request) -> bool {
    matches!(request, Request::Push(request) if matches!(**request, PushRequest::WorkerStatus { .. }))
        || matches!(
            request,
            Request::Node(
                NodeRequest::Deliver { .. }
                    | NodeRequest::DeliverBatch { .. }
                    | NodeRequest::LeaseNumbers { .. }
                    | NodeRequest::Clock
            ) | Request::Group {
                request: GroupRequest::Grant { .. } | GroupRequest::Channel { .. },
                ..
            } | Request::Shard {
                request: ShardRequest::Listed { .. } | ShardRequest::Inventory(_) | ShardRequest::Inbox(_),
                ..
            } | Request::Erasure(ErasureRequest::Step { .. } | ErasureRequest::LogReleased { .. })
                | Request::Profile(ProfileRequest::Settings { .. })
        )
}

/// The start of the refusal of `of_older_node`, or of the `route` functions that check the cluster version.
pub fn gate(request: &Request) -> Option<&'static str> {
    Some(match request {
        Request::Profile(_) => "on entry, profiles and app settings need",
        Request::Limits(_) => "on entry, rate limits need",
        Request::Events(_) => "on entry, events need",
        Request::Notify(_) => "notification settings need",
        Request::Push(_) => "push needs",
        Request::Fence { request, .. } => match request {
            FenceRequest::SetListInterval { .. } => "list update intervals need",
            FenceRequest::Remove { .. } => "bulk removal needs",
            _ => return None,
        },
        Request::Group { request, .. } => match request {
            GroupRequest::Delivery { .. } | GroupRequest::SetDelivery { .. } => "delivery policies need",
            GroupRequest::SetPresence { .. } => "presence needs",
            GroupRequest::Capped(_) => "capped groups, direct chats and blocks need",
            _ => return None,
        },
        Request::Shard { request, .. } => match request {
            ShardRequest::Presence { .. } => "presence needs",
            ShardRequest::Blocks(_) => "capped groups, direct chats and blocks need",
            _ => return None,
        },
        _ => return None,
    })
}
