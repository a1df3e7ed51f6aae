//! The declaration of every request. A row begins with the first wire version and the allowed peers; [`Spec`] explains the rest.
//!
//! No match has a catch-all arm, so a new variant does not compile without a row. If a new field must not be dropped silently, the
//! row requires the newer wire version when that field is set. `protocol/golden/requests.txt` lists the results.

#![deny(clippy::wildcard_enum_match_arm, clippy::match_wildcard_for_single_variants)]

use super::{ADMIN, ALL, CORE, EDGE, ENTRY_BYTES, Feature, NOT_EDGE, Peers, QueueOwner, Route, Spec};
use crate::cluster::audit::AuditRequest;
use crate::cluster::bans::BanRequest;
use crate::cluster::events::EventsRequest;
use crate::cluster::files::FilesRequest;
use crate::cluster::import::ImporterRequest;
use crate::cluster::inbox::InboxRequest;
use crate::cluster::invitations::{InvitationRequest, JoinPolicy};
use crate::cluster::moderation::{ModerationChange, ModerationRequest};
use crate::cluster::names::NamesRequest;
use crate::cluster::placement::META_SHARD;
use crate::cluster::placement::PlacementKey::{Directory, Group, Session};
use crate::cluster::push::{PushRequest, RecipientsRequest};
use crate::cluster::reactions::{ReactionOperation, ReactionsRequest};
use crate::cluster::receipts::{Purpose, ReceiptsRequest};
use crate::cluster::recovery::RecoveryRequest;
use crate::cluster::reports::{ReportChange, ReportFilter, ReportQueue, ReportsRequest};
use crate::cluster::search::SearchRequest;
use crate::cluster::suspensions::SuspensionRequest;
use crate::cluster::threads::{ThreadOperation, ThreadsRequest};
use crate::cluster::{
    AppendChange, AppsRequest, CappedRequest, Change, ChannelRequest, DeviceOperation, DeviceRequest,
    ErasureRequest, FenceRequest, GroupRequest, InventoryRequest, LimitsRequest, MetaRequest, NodeRequest,
    NodesRequest, NotifyRequest, ProfileRequest, Request, Requester, RuleChange, ShardRequest,
    UpgradeRequest, UserRequest,
};
use crate::model::Permissions;
use crate::model::ids::{AppId, GroupId};
use crate::model::limits::PAGE_BYTES_TARGET;
use crate::model::rate_limit::Target;

const META: Route<'_> = Route::Shard(META_SHARD);

/// Edges act for users, who need their own permission in the group. The app itself uses the Server API of a core node.
fn edge_if(is_for_user: bool) -> Peers {
    if is_for_user { ALL } else { NOT_EDGE }
}

impl Request {
    #[doc(hidden)]
    pub fn spec(&self) -> Spec<'_> {
        match self {
            Self::Meta(request) => request.spec(),
            Self::Group { app, group, request } => request.spec(app, group),
            Self::Fence { app, group, request } => request.spec(app, group),
            Self::Channel { shard, request, .. } => request.spec().routed(Route::Shard(*shard)),
            Self::Shard { shard, request } => request.spec().routed(Route::Shard(*shard)),
            Self::User(request) => request.spec(),
            Self::Node(request) => request.spec(),
            Self::Erasure(request) => request.spec().routed(META),
            Self::Profile(request) => request.spec(),
            Self::Limits(request) => request.spec().routed(META),
            Self::Moderation(request) => request.spec(),
            Self::Notify(request) => request.spec(),
            Self::Devices(request) => request.spec(),
            Self::Push(request) => request.spec(),
            Self::Events(request) => request.spec(),
            Self::Reports(request) => request.spec(),
            Self::Reactions(request) => request.spec(),
            Self::Threads(request) => request.spec(),
            Self::Receipts(request) => request.spec(),
            Self::Files(request) => request.spec(),
            Self::Search(request) => request.spec(),
            Self::Suspensions(request) => request.spec(),
            Self::Names(request) => request.spec(),
            Self::Importer(request) => request.spec(),
            Self::Audit(request) => request.spec(),
            Self::Import(request) => Spec::new(12, NOT_EDGE)
                .requires(Feature::IMPORT)
                .wire_13_if(request.reconciles(), Feature::RECONCILIATION)
                .routed(Route::Shard(request.shard))
                .charged_to(QueueOwner::Group(&request.app, &request.group)),
        }
    }
}

impl MetaRequest {
    fn spec(&self) -> Spec<'_> {
        let row = Spec::control;
        match self {
            Self::Map | Self::App { .. } => row(1, ALL).routed(META),
            Self::ApiKeys { .. } => row(1, NOT_EDGE).routed(META),
            Self::PutApp { .. } | Self::AddApiKey { .. } | Self::RemoveApiKey { .. } => row(1, ADMIN),
            Self::Apps(AppsRequest::TokenKeys { .. }) => row(11, ALL),
            Self::Apps(AppsRequest::List { .. } | AppsRequest::Change { .. }) => row(11, ADMIN),
        }
    }
}

impl GroupRequest {
    fn spec<'a>(&self, app: &'a AppId, group: &'a GroupId) -> Spec<'a> {
        let row = |since, peers| Spec::new(since, peers).by_key(Group(app, group));
        let read = |since, peers| row(since, peers).read_only();
        match self {
            Self::CreateGroup { .. } => row(1, ALL),
            Self::CreateChannel {
                by: requester,
                private,
                ..
            } => row(1, edge_if(requester.is_some() && !private)).with_user(*requester),
            Self::Join { number, .. } => row(1, ALL).with_user(Some(*number)),
            Self::JoinAll { .. } => row(1, NOT_EDGE),
            Self::Leave { number } => row(1, ALL).with_user(Some(*number)).moderation(),
            Self::Grant { number, .. } => read(1, ALL).with_user(Some(*number)).leaf(),
            Self::Channel { .. } => read(1, ALL).leaf(),
            Self::Info | Self::Members { .. } | Self::Channels { .. } => row(1, NOT_EDGE),
            Self::Roles | Self::ReadAccess { .. } => row(1, NOT_EDGE),
            Self::Extent { .. } | Self::MembersAmong { .. } => read(1, ALL),
            Self::Accessible { number, .. } => read(1, ALL).with_user(Some(*number)),
            Self::MemberChannels { number, .. } => read(1, ALL).with_user(Some(*number)),
            Self::Membership { number, .. } => read(9, ALL).with_user(Some(*number)),
            Self::ListMembers { by: requester, .. } | Self::VisibleMembers { by: requester, .. } => {
                read(11, ALL).with_user(Some(*requester))
            }
            Self::Departed { .. } => read(11, ALL),
            Self::Delivery { .. } => read(11, ALL)
                .requires(Feature::DELIVERY)
                .charged_to(QueueOwner::None),
            Self::SetDelivery { .. } => row(11, NOT_EDGE).requires(Feature::DELIVERY),
            Self::SetPresence { .. } => row(11, NOT_EDGE).requires(Feature::PRESENCE),
            Self::Capped(request) => match **request {
                CappedRequest::Create { .. } | CappedRequest::SetCap(_) => row(11, NOT_EDGE),
                CappedRequest::OpenDirect(_) | CappedRequest::SetBlock { .. } => row(11, ALL),
            }
            .requires(Feature::CAPPED),
            Self::Bans(request) => match **request {
                BanRequest::Ban(_) | BanRequest::Unban { .. } => {
                    row(12, edge_if(request.requester().is_some())).moderation()
                }
                BanRequest::List { by: requester, .. } => read(12, edge_if(requester.is_some())),
            }
            .with_user(request.requester())
            .requires(Feature::BANS)
            .wire_13_if(request.needs_attribution(), Feature::ATTRIBUTION),
            Self::CreateWithPolicy {
                members_max, policy, ..
            } => row(
                13,
                edge_if(members_max.is_none() && *policy != JoinPolicy::Locked),
            )
            .requires(Feature::INVITATIONS),
            Self::Invitations(request) => request.spec(app, group),
        }
    }
}

impl InvitationRequest {
    fn spec<'a>(&self, app: &'a AppId, group: &'a GroupId) -> Spec<'a> {
        let row = |user: Option<_>| {
            let spec = Spec::new(13, edge_if(user.is_some())).requires(Feature::INVITATIONS);
            spec.by_key(Group(app, group)).with_user(user)
        };
        match self {
            Self::Create { by, .. } => row(*by),
            Self::Revoke { by, .. } => row(*by).moderation(),
            Self::Accept { number, .. } => row(Some(*number)),
            Self::List { by: user } | Self::Preview { holder: user, .. } => row(*user).read_only(),
            Self::Policy { by } => row(Some(*by)).read_only(),
        }
    }
}

impl ImporterRequest {
    #[doc(hidden)]
    pub fn spec(&self) -> Spec<'_> {
        let (Self::Read { app, .. } | Self::Write { app, .. } | Self::Limits { app }) = self;
        // All of an app's records are on the shard of its webhooks.
        Spec::new(13, NOT_EDGE)
            .requires(Feature::RECONCILIATION)
            .routed(Route::Webhooks(app))
            .charged_to(QueueOwner::App(app))
    }
}

impl AuditRequest {
    #[doc(hidden)]
    pub fn spec(&self) -> Spec<'_> {
        let (Self::Write { app, .. } | Self::Read { app, .. }) = self;
        Spec::new(13, NOT_EDGE)
            .requires(Feature::STAFF)
            .routed(Route::Webhooks(app))
            .charged_to(QueueOwner::App(app))
            // A sanction waits for its entry.
            .moderation()
    }
}

impl NamesRequest {
    fn spec(&self) -> Spec<'_> {
        let row = |peers| Spec::control(13, peers).requires(Feature::NAME_SEARCH);
        match self {
            Self::Members { app, group, by, .. } => row(edge_if(by.is_some()))
                .by_key(Group(app, group))
                .with_user(*by),
            Self::Users { app, .. } => row(NOT_EDGE)
                .routed(Route::Local)
                .charged_to(QueueOwner::App(app)),
            Self::Terms { shard, .. } | Self::DisplayNames { shard, .. } => {
                row(CORE).routed(Route::Shard(*shard)).leaf()
            }
        }
    }
}

impl FenceRequest {
    #[doc(hidden)]
    pub fn spec<'a>(&self, app: &'a AppId, group: &'a GroupId) -> Spec<'a> {
        let row = |since, peers| Spec::new(since, peers).by_key(Group(app, group));
        match self {
            // A member's sanction matters more than its reason, which an older cluster drops.
            Self::Kick {
                by: requester, note, ..
            }
            | Self::Mute {
                by: requester, note, ..
            } => row(1, edge_if(requester.is_some()))
                .moderation()
                .wire_13_if(requester.is_none() && !note.is_empty(), Feature::ATTRIBUTION),
            Self::ArchiveChannel { .. } | Self::SetRetention { .. } => row(1, NOT_EDGE),
            Self::PutRole { permissions, .. } => {
                // `ALL` has every bit, also in the requests of older releases.
                let lists = |permission| permissions.has(permission) && *permissions != Permissions::ALL;
                row(1, NOT_EDGE)
                    .wire_13_if(lists(Permissions::REACT), Feature::REACT)
                    .wire_13_if(lists(Permissions::INVITE), Feature::INVITATIONS)
            }
            Self::RemoveRole { .. } | Self::AssignRoles { .. } => row(1, NOT_EDGE),
            Self::ChangeAccess { .. } | Self::SetLimits { .. } => row(1, NOT_EDGE),
            Self::SetListInterval { .. } => row(11, NOT_EDGE).requires(Feature::LIST_INTERVALS),
            Self::Remove { note, .. } => row(11, NOT_EDGE)
                .requires(Feature::BULK_REMOVAL)
                .wire_13_if(!note.is_empty(), Feature::ATTRIBUTION),
            Self::SetReactions { .. } => row(12, NOT_EDGE).requires(Feature::REACTIONS),
            Self::SetJoinPolicy { by, .. } | Self::HandOver { by, .. } => row(13, edge_if(by.is_some()))
                .with_user(*by)
                .requires(Feature::INVITATIONS),
        }
    }
}

impl ChannelRequest {
    fn spec(&self) -> Spec<'_> {
        let read = |since, peers, grant| {
            Spec::new(since, peers)
                .read_only()
                .shared()
                .charged_to(QueueOwner::for_grant(grant))
        };
        match self {
            // Without a grant, an edge repairs a gap in a feed, and authorizes the readers itself.
            Self::Page { grant, limit, .. } => read(1, ALL, grant.as_ref()).page(*limit as usize),
            Self::Changes { grant, .. } | Self::Versions { grant, .. } => read(1, ALL, Some(grant)),
            Self::Sent { grant, .. } => read(1, ALL, Some(grant)),
            Self::Expansion { grant, .. } => read(1, edge_if(grant.is_some()), grant.as_ref()),
            Self::Messages { grant, seqs, .. } => {
                read(1, edge_if(grant.is_some()), grant.as_ref()).page(seqs.len())
            }
            Self::Stretch { .. } => read(10, ALL, None).bytes(PAGE_BYTES_TARGET),
            Self::PageBeforePublications { .. } => read(12, ALL, None).bytes(PAGE_BYTES_TARGET),
            Self::SkipRemoved { .. } => read(13, ALL, None),
            Self::CompactPage { grant, limit, .. } => {
                // The feature makes an older leader's refusal final, so that the caller reads ordinary pages instead.
                let spec =
                    read(13, edge_if(grant.is_some()), grant.as_ref()).requires(Feature::FOLLOWED_THREADS);
                spec.page(*limit as usize)
            }
        }
    }
}

impl AppendChange {
    /// Adds the properties that depend on the kind of change.
    fn spec<'a>(&self, spec: Spec<'a>) -> Spec<'a> {
        match &self.change.said {
            Change::Modify { body, .. } => spec.bytes(body.len()).wire_13_if(self.notify, Feature::EDIT_PUSH),
            Change::Recall | Change::Delete => spec.wire_13_if(!self.note.is_empty(), Feature::ATTRIBUTION),
            Change::Expand { .. } => spec.wire_13_if(self.lock.is_some(), Feature::KEY_LOCKS),
        }
    }
}

impl ShardRequest {
    fn spec(&self) -> Spec<'_> {
        let row = Spec::new;
        let read = |since, peers| row(since, peers).read_only();
        let send = |since, requester| {
            row(since, edge_if(matches!(requester, &Requester::Member(_))))
                .charged_to(QueueOwner::for_sender(requester))
        };
        match self {
            Self::Append(append) => {
                let options = append.qualities.as_deref();
                let bytes =
                    append.body.len() + options.map_or(0, |stored_options| stored_options.push_text.len());
                let is_low = options.is_some_and(|stored_options| stored_options.said.low);
                let spec = match options {
                    Some(stored_options) if !stored_options.attachments.is_empty() => {
                        send(12, &append.by).requires(Feature::FILES)
                    }
                    Some(stored_options) if stored_options.thread.is_some() => {
                        send(12, &append.by).requires(Feature::THREADS)
                    }
                    _ => send(1, &append.by),
                };
                spec.bytes(bytes).low_if(is_low)
            }
            Self::Change(change) => change.spec(send(1, &change.by)),
            Self::Signal(signal) => send(1, &signal.by).low_if(signal.content.low),
            // A repeated report changes nothing, and its verdicts are in the reply.
            Self::Typing(report) => {
                let grant = report.typists.first().and_then(|typist| typist.grant.as_ref());
                read(11, ALL)
                    .charged_to(QueueOwner::for_grant(grant))
                    .low_if(true)
            }
            Self::Groups { app, .. } => row(1, NOT_EDGE).charged_to(QueueOwner::App(app)),
            Self::Mentions { grant, .. } => read(1, ALL).charged_to(QueueOwner::Grant(grant)),
            Self::Memberships { app, .. } => read(9, ALL).charged_to(QueueOwner::App(app)),
            Self::Unread { groups } => {
                read(9, ALL).charged_to(QueueOwner::for_grant(groups.first().map(|item| &item.grant)))
            }
            Self::Read { reads } => row(9, ALL).shared().page(reads.len()),
            Self::News { .. } | Self::GroupNews { .. } => row(9, ALL),
            Self::Listed { .. } => row(9, NOT_EDGE).leaf(),
            Self::Reacted { .. } => row(12, NOT_EDGE).leaf(),
            Self::RowChanged(_) => row(13, NOT_EDGE).leaf(),
            Self::Pages { questions: queries } => {
                let readers: usize = queries.iter().map(|page_query| page_query.readers.len()).sum();
                read(10, ALL).shared().bytes(readers * ENTRY_BYTES)
            }
            Self::Deletion { app, .. } => row(11, NOT_EDGE).charged_to(QueueOwner::App(app)),
            Self::GroupChanges { .. } => read(11, ALL),
            Self::Presence { .. } => read(11, ALL).shared().requires(Feature::PRESENCE),
            Self::Blocks(query) => read(11, ALL)
                .requires(Feature::CAPPED)
                .charged_to(QueueOwner::App(&query.app)),
            Self::CheckBlocks(_) => Spec::control(12, NOT_EDGE).requires(Feature::BLOCKS).leaf(),
            Self::Inventory(
                InventoryRequest::Deleted { .. } | InventoryRequest::Issued | InventoryRequest::Logs { .. },
            ) => row(11, NOT_EDGE).leaf(),
            Self::Inbox(request) => match &**request {
                InboxRequest::Store { .. } => row(11, CORE).leaf(),
                InboxRequest::Read { app, .. } => row(11, ALL).leaf().charged_to(QueueOwner::App(app)),
                InboxRequest::Missed { ranges, .. } => {
                    let payer = QueueOwner::for_grant(ranges.first().map(|range| &range.grant));
                    row(11, ALL).leaf().charged_to(payer).page(ranges.len())
                }
            },
            Self::Directory { app, .. } => row(12, NOT_EDGE).charged_to(QueueOwner::App(app)),
            Self::UserContent(query) => read(13, NOT_EDGE)
                .requires(Feature::USER_CONTENT)
                .charged_to(QueueOwner::App(&query.app)),
        }
    }
}

impl UserRequest {
    fn spec(&self) -> Spec<'_> {
        let row = Spec::new;
        let read = |since, peers| row(since, peers).read_only();
        match self {
            // Issuing a number counts as a read: a name gets the same one in every attempt.
            Self::Number { app, user } => read(1, ALL).by_key(Directory(app, user)),
            Self::Arrive { app, .. } => read(9, ALL).charged_to(QueueOwner::App(app)),
            Self::Numbers { app, users } => {
                let route = Route::Directories(app, users);
                read(11, NOT_EDGE).routed(route).charged_to(QueueOwner::App(app))
            }
            Self::KnownNumber { app, user } => read(1, ALL).by_key(Directory(app, user)).leaf(),
            Self::Hide { grant, .. } => row(1, ALL).charged_to(QueueOwner::Grant(grant)),
            Self::Hidden { grant, .. } => read(1, ALL).charged_to(QueueOwner::Grant(grant)),
            Self::Online { app, .. } => read(9, ADMIN).charged_to(QueueOwner::App(app)),
            Self::Reads { app, user, .. } => read(9, ALL).by_key(Session(app, user)),
            Self::ReadAll { app, .. } => row(9, ALL).charged_to(QueueOwner::App(app)),
            Self::Keep { grant, .. } => row(9, ALL).charged_to(QueueOwner::Grant(grant)),
            Self::Draft { grant, .. } => read(9, ALL).charged_to(QueueOwner::Grant(grant)),
        }
    }
}

impl NodeRequest {
    fn spec(&self) -> Spec<'_> {
        use {NodesRequest as N, RecoveryRequest as R, UpgradeRequest as U};
        let row = Spec::control;
        match self {
            Self::Status => row(1, ADMIN),
            Self::Deliver { .. } | Self::LeaseNumbers { .. } => row(1, CORE).leaf(),
            Self::DeliverBatch { .. } => row(11, CORE).leaf(),
            Self::Clock => row(1, EDGE | CORE).leaf(),
            Self::Leads => row(9, EDGE | ADMIN),
            Self::Leaders { .. } => row(9, ADMIN),
            Self::StartDigest { .. } | Self::Digest { .. } | Self::RecordBackup => row(11, ADMIN),
            Self::GrantLifetime => row(11, EDGE | ADMIN),
            Self::SlowLog | Self::ChannelNames { .. } => row(13, ADMIN),
            Self::Upgrade(U::Level) => row(9, ALL),
            Self::Upgrade(U::Look | U::Hold { .. }) => row(9, CORE),
            Self::Upgrade(U::Survey { .. } | U::Finish { .. }) => row(9, ADMIN),
            Self::Upgrade(U::FinishWithout { .. }) => row(11, ADMIN),
            Self::Nodes(N::Look) => row(9, NOT_EDGE),
            Self::Nodes(N::MapVersion) => row(9, CORE),
            Self::Nodes(N::DrainUnchecked) => row(13, ADMIN),
            Self::Nodes(N::Drain | N::Survey | N::Change { .. }) => row(9, ADMIN),
            Self::Nodes(N::Directory | N::Placement | N::Shards { .. }) => row(11, ADMIN),
            Self::Nodes(N::NextGeneration { .. } | N::MayForm(_) | N::MayDelete { .. }) => row(11, CORE),
            Self::Recovery(request) => match **request {
                R::Recover(_) | R::Upload(_) => row(12, ADMIN),
                R::Status => row(12, NOT_EDGE).leaf(),
                R::Replicas | R::Advance { .. } | R::Query { .. } => row(12, CORE).leaf(),
            },
        }
    }
}

impl ErasureRequest {
    fn spec(&self) -> Spec<'_> {
        let row = Spec::control;
        match self {
            Self::Begin { .. } | Self::Status { .. } => row(11, NOT_EDGE),
            Self::Notices { .. } => row(11, ALL),
            Self::Step { .. } | Self::LogReleased { .. } => row(11, CORE).leaf(),
        }
    }
}

impl ProfileRequest {
    #[doc(hidden)]
    pub fn spec(&self) -> Spec<'_> {
        let row = |since, peers| Spec::new(since, peers).requires(Feature::PROFILES);
        let read = |since, peers| row(since, peers).read_only();
        match self {
            Self::Users { shard, app, .. } => read(11, ALL)
                .routed(Route::Shard(*shard))
                .charged_to(QueueOwner::App(app)),
            Self::SetUser {
                app,
                user,
                by: requester,
                ..
            } => row(11, edge_if(requester.is_some())).by_key(Directory(app, user)),
            Self::Group {
                app,
                group,
                by: requester,
                ..
            } => read(11, edge_if(requester.is_some()))
                .by_key(Group(app, group))
                .with_user(*requester),
            Self::SetHeading {
                app,
                group,
                by: requester,
                ..
            } => row(11, edge_if(requester.is_some()))
                .by_key(Group(app, group))
                .with_user(*requester),
            Self::Changes { shard, .. } => read(11, ALL).routed(Route::Shard(*shard)),
            Self::Settings { .. } => read(11, NOT_EDGE).routed(META).leaf(),
            Self::SetSettings { update, .. } if update.private_groups == Some(true) => {
                row(13, NOT_EDGE).requires(Feature::INVITATIONS).routed(META)
            }
            Self::SetSettings { update, .. } if update.report_evidence_s.flatten().is_some() => {
                row(13, NOT_EDGE).requires(Feature::EVIDENCE).routed(META)
            }
            Self::SetSettings { update, .. } if update.read_receipts == Some(true) => {
                row(12, NOT_EDGE).requires(Feature::RECEIPTS).routed(META)
            }
            Self::SetSettings { update, .. } if update.search == Some(true) => {
                row(12, NOT_EDGE).requires(Feature::SEARCH).routed(META)
            }
            Self::SetSettings { .. } => row(11, NOT_EDGE).routed(META),
        }
    }
}

impl LimitsRequest {
    fn spec(&self) -> Spec<'_> {
        let row = |since, peers| Spec::control(since, peers).requires(Feature::RATE_LIMITS);
        match self {
            Self::Poll { .. } => row(11, ALL),
            Self::List { .. } | Self::Get { .. } => row(11, NOT_EDGE),
            Self::Change { changes, .. } => {
                let by_operator = changes.iter().any(is_for_operators);
                let peers = if by_operator { ADMIN } else { NOT_EDGE };
                if changes.iter().any(RuleChange::concerns_uploads) {
                    row(12, peers).requires(Feature::FILES)
                } else {
                    row(11, peers)
                }
            }
            Self::Top { .. } => row(11, ADMIN),
            Self::Report { .. } => row(11, EDGE),
        }
    }
}

fn is_for_operators(change: &RuleChange) -> bool {
    let target = match change {
        RuleChange::Set(named) => &named.rule.target,
        RuleChange::Remove { target, .. } => target,
        RuleChange::RemoveGroup(_) | RuleChange::RemoveChannel(_) => return false,
    };
    match target {
        Target::Operator(_) => true,
        Target::Each(_) | Target::Group(..) | Target::Channel(..) | Target::User(..) => false,
    }
}

impl ModerationRequest {
    fn spec(&self) -> Spec<'_> {
        let row = |since, peers| Spec::control(since, peers).requires(Feature::MODERATION);
        match self {
            Self::Change { change, .. } => Spec::control(12, NOT_EDGE)
                .requires(change.feature())
                .wire_13_if(
                    matches!(change, ModerationChange::SelectWordLists(_)),
                    Feature::STAFF,
                )
                .routed(META),
            Self::Read { .. } | Self::Words { .. } => row(12, NOT_EDGE).routed(META),
            Self::Check { .. } | Self::HookStatus { .. } => row(12, NOT_EDGE).routed(Route::Local),
            Self::NodeHookStatus { .. } | Self::AwaitVersion { .. } => row(12, CORE).leaf(),
        }
    }
}

impl NotifyRequest {
    pub(crate) fn spec(&self) -> Spec<'_> {
        let row = |since, peers| Spec::new(since, peers).requires(Feature::NOTIFY);
        let read = |since, peers| row(since, peers).read_only();
        match self {
            Self::Defaults {
                app,
                group,
                by: requester,
                ..
            } => read(11, edge_if(requester.is_some()))
                .by_key(Group(app, group))
                .with_user(*requester),
            Self::SetDefault {
                app,
                group,
                by: requester,
                ..
            } => row(11, edge_if(requester.is_some()))
                .by_key(Group(app, group))
                .with_user(*requester),
            Self::AppDefaults { .. } => read(11, ALL).routed(META),
            Self::Settings { app, user, .. } => read(11, ALL).by_key(Session(app, user)),
            Self::Change { app, user, .. } => row(11, ALL).by_key(Session(app, user)),
        }
    }
}

impl DeviceRequest {
    fn spec(&self) -> Spec<'_> {
        let row = |since, peers| Spec::new(since, peers).by_key(Session(&self.app, &self.user));
        match self.operation {
            DeviceOperation::Register { issued_ms, .. } => row(11, edge_if(issued_ms.is_some())),
            DeviceOperation::List => row(11, ALL).read_only(),
            DeviceOperation::Remove { .. } => row(11, ALL),
            DeviceOperation::SignOut | DeviceOperation::Unregister { .. } => row(11, NOT_EDGE),
        }
    }
}

impl PushRequest {
    #[doc(hidden)]
    pub fn spec(&self) -> Spec<'_> {
        let row = |since, peers| Spec::control(since, peers).requires(Feature::PUSH);
        match self {
            Self::Poll { shard, .. }
            | Self::Messages { shard, .. }
            | Self::Followers { shard, .. }
            | Self::Recipients(RecipientsRequest { shard, .. })
            | Self::Claim { shard }
            | Self::Rounds { shard, .. }
            | Self::Save { shard, .. } => row(11, NOT_EDGE).routed(Route::Shard(*shard)),
            Self::Numbers { shard, .. } => row(11, NOT_EDGE).routed(Route::Shard(*shard)).leaf(),
            Self::WorkerStatus { shard, .. } => row(11, NOT_EDGE).routed(Route::Shard(*shard)).leaf(),
            Self::Apps { .. } | Self::Pause { .. } | Self::Status { .. } => row(11, NOT_EDGE).routed(META),
            Self::Policy { app, group, .. } => match group {
                Some(group) => row(11, NOT_EDGE).routed(Route::Key(Group(app, group))),
                None => row(11, NOT_EDGE).routed(META),
            },
            Self::Members { app, group, .. } => row(11, NOT_EDGE).routed(Route::Key(Group(app, group))),
            Self::Explain { app, group, .. } => row(11, NOT_EDGE).routed(Route::Key(Group(app, group))),
            Self::Test { app, user, .. } => row(11, NOT_EDGE).routed(Route::Key(Directory(app, user))),
        }
    }
}

impl ReportsRequest {
    fn spec(&self) -> Spec<'_> {
        let row = |peers, shard| {
            Spec::new(12, peers)
                .requires(Feature::REPORTS)
                .routed(Route::Shard(shard))
        };
        let peers = |requester: &Requester| edge_if(matches!(requester, Requester::Member(_)));
        match self {
            Self::Change {
                shard,
                by: requester,
                change,
                note,
                ..
            } => {
                let spec = row(peers(requester), *shard).charged_to(QueueOwner::for_sender(requester));
                match change {
                    ReportChange::Add(_) => spec,
                    ReportChange::Close => spec
                        .moderation()
                        .wire_13_if(!note.is_empty(), Feature::ATTRIBUTION),
                }
            }
            Self::Read {
                shard, queue, filter, ..
            } => match queue {
                ReportQueue::Group(requester) => row(peers(requester), *shard)
                    .read_only()
                    .charged_to(QueueOwner::for_sender(requester)),
                ReportQueue::App(app) => row(NOT_EDGE, *shard).read_only().charged_to(QueueOwner::App(app)),
            }
            .wire_13_if(*filter != ReportFilter::default(), Feature::EVIDENCE),
        }
    }
}

impl SuspensionRequest {
    fn spec(&self) -> Spec<'_> {
        let row = |peers| Spec::control(13, peers).requires(Feature::SUSPENSIONS);
        match self {
            Self::Set(_) | Self::List { .. } => row(NOT_EDGE).routed(META),
            Self::Changes { .. } => row(ALL),
            Self::Await { .. } => row(CORE).leaf(),
            Self::IsDeleting { shard, .. } => row(NOT_EDGE).routed(Route::Shard(*shard)),
        }
    }
}

impl ReceiptsRequest {
    fn spec(&self) -> Spec<'_> {
        let row = |peers| Spec::new(12, peers).requires(Feature::RECEIPTS);
        let leaf = row(NOT_EDGE).read_only().leaf();
        match self {
            Self::Channel(info, purpose) => row(edge_if(*purpose != Purpose::App))
                .read_only()
                .routed(Route::Shard(info.shard))
                .charged_to(QueueOwner::Group(&info.app, &info.group))
                .low_if(*purpose == Purpose::Watch),
            Self::Sharing { app, user, .. } => row(ALL).by_key(Session(app, user)),
            Self::Members(info) => leaf.by_key(Group(&info.app, &info.group)),
            Self::Positions(shard, ..) | Self::Blocks(shard, _) => leaf.routed(Route::Shard(*shard)),
        }
    }
}

impl FilesRequest {
    fn spec(&self) -> Spec<'_> {
        let row = |peers| Spec::new(12, peers).requires(Feature::FILES);
        let user_spec = |shard, requester| {
            row(edge_if(matches!(requester, &Requester::Member(_))))
                .routed(Route::Shard(shard))
                .charged_to(QueueOwner::for_sender(requester))
        };
        match self {
            Self::Upload {
                shard, by: requester, ..
            } => user_spec(*shard, requester),
            Self::Urls {
                shard,
                by: requester,
                reported,
                ..
            } => user_spec(*shard, requester)
                .read_only()
                .wire_13_if(*reported, Feature::EVIDENCE),
            Self::Verify { shard, .. } => row(NOT_EDGE).routed(Route::Shard(*shard)),
            Self::Erasing { shard, .. } => Spec::new(12, CORE).routed(Route::Shard(*shard)),
            Self::Probe { .. } => row(ADMIN),
            Self::Ownership { .. } => row(NOT_EDGE).routed(Route::Shard(META_SHARD)),
        }
    }
}

impl SearchRequest {
    fn spec(&self) -> Spec<'_> {
        let row = |peers| Spec::new(12, peers).requires(Feature::SEARCH).read_only();
        match self {
            Self::Group {
                app, group, reader, ..
            } => row(edge_if(reader.is_some()))
                .by_key(Group(app, group))
                .with_user(reader.as_ref().map(|(_, number)| *number)),
            Self::Shard { shard, .. } | Self::Hidden { shard, .. } => {
                row(CORE).routed(Route::Shard(*shard)).leaf()
            }
            Self::Status | Self::Rebuild { .. } => row(ADMIN),
        }
    }
}

impl ReactionsRequest {
    fn spec(&self) -> Spec<'_> {
        let spec = Spec::new(12, edge_if(matches!(self.by, Requester::Member(_))))
            .requires(Feature::REACTIONS)
            .routed(Route::Shard(self.shard))
            .charged_to(QueueOwner::for_sender(&self.by));
        match self.operation {
            ReactionOperation::Change { action, .. } => match action {
                crate::model::ReactionAction::Add | crate::model::ReactionAction::Remove => spec,
                crate::model::ReactionAction::Clear => spec.moderation(),
            },
            ReactionOperation::Reactors { .. } | ReactionOperation::Own { .. } => spec.read_only(),
        }
    }
}

impl ThreadsRequest {
    fn spec(&self) -> Spec<'_> {
        let spec = Spec::new(12, edge_if(matches!(self.by, Requester::Member(_))))
            .requires(Feature::THREADS)
            .routed(Route::Shard(self.shard))
            .charged_to(QueueOwner::for_sender(&self.by));
        match self.operation {
            ThreadOperation::Pin { .. } => spec,
            ThreadOperation::Update(_) => spec.wire_13_if(true, Feature::FOLLOWED_THREADS),
            ThreadOperation::Read { limit, .. } => spec.read_only().page(limit as usize),
        }
    }
}

impl EventsRequest {
    #[doc(hidden)]
    pub fn spec(&self) -> Spec<'_> {
        let row = |since, peers| Spec::control(since, peers).requires(Feature::EVENTS);
        match self {
            Self::Overview | Self::ActiveWebhooks => row(11, NOT_EDGE).routed(Route::Local),
            Self::IsRecording { shard, .. } => row(11, NOT_EDGE).routed(Route::Shard(*shard)),
            Self::Read { shard, .. } => row(11, NOT_EDGE).routed(Route::Shard(*shard)),
            Self::Webhooks { app, .. } => row(11, NOT_EDGE).routed(Route::Webhooks(app)),
            Self::ChangeWebhook { app, .. } => row(11, NOT_EDGE).routed(Route::Webhooks(app)),
        }
    }
}
