//! The response type of each request that has a typed caller, and the replies that carry it. A row must cover each reply that
//! `core/src/dispatch` can send, in this release and in those that it can be upgraded from.

#![expect(
    non_snake_case,
    reason = "`rpc!` finds a constructor by the name of its variant"
)]

use std::collections::BTreeMap;
use std::convert::identity;
use std::ops::Range;

use bytes::Bytes;

use super::response::{self, Delivered, Events, ListChanges};
use super::{Rpc, Signatures};
use crate::cluster::audit::{AuditEntry, AuditRequest};
use crate::cluster::bans::{BanPage, BanReply, BanRequest};
use crate::cluster::blocks::BlockPair;
use crate::cluster::events::{ActiveWebhook, EventsOverview, EventsReply, EventsRequest, Webhook};
use crate::cluster::files::{FilesReply, FilesRequest, SignedUpload, SignedUrls, VerifyReport};
use crate::cluster::import::{ImportLimits, ImportRecord, ImporterReply, ImporterRequest};
use crate::cluster::inbox::{InboxPage, InboxReply, InboxRequest, JournalPosition, MissedEntries};
use crate::cluster::invitations::{
    GroupPreview, InvitationInfo, InvitationReply, InvitationRequest, JoinPolicy,
};
use crate::cluster::moderation::{
    AppModeration, HookStatus, ModerationPolicy, ModerationReply, ModerationRequest, WordAction, WordList,
};
use crate::cluster::names::{NameMatches, NamesReply, NamesRequest, TermPage};
use crate::cluster::notify::stored::{GroupDefaults, UserSettings};
use crate::cluster::placement::ClusterMap;
use crate::cluster::push::{self, PushReply, PushRequest};
use crate::cluster::reactions::{
    OwnReactionsPage, ReactionOperation, ReactionState, ReactionsReply, ReactorPage,
};
use crate::cluster::receipts::{self, ReceiptsReply, ReceiptsRequest};
use crate::cluster::recovery::{RecoveryReply, RecoveryRequest, ShardRecovery};
use crate::cluster::reports::{ReportPage, ReportsRequest};
use crate::cluster::search::{HitPage, SearchReply, SearchRequest};
use crate::cluster::suspensions::{SuspensionChanges, SuspensionPage, SuspensionReply, SuspensionRequest};
use crate::cluster::threads::{IndexedPage, ThreadOperation};
use crate::cluster::*;
use crate::model::block::BlockVersions;
use crate::model::device::ListedDevice;
use crate::model::ids::{GroupId, Position};
use crate::model::notify::{LocalTime, NotifyLevel};
use crate::model::push::{AppPush, DailyUsage, PollCursor, PushPolicy, RoundKey, Rounds};

/// Declares the variants of a request enum. The first line names the enum, the request that contains it and the conversion between them.
/// A row is `Variant | Variant -> Response = decoder;`.
macro_rules! signatures {
    ($request:ident => $outer:ty = $wrap:expr; $($($variant:ident)|+ -> $response:ty = $decoder:expr;)+) => {
        impl Signatures<$request> {
            $($(pub fn $variant(request: $request) -> Rpc<$response, $outer> {
                debug_assert!(matches!(request, $request::$variant { .. }));
                Rpc::new(Self::wrap(request), $decoder)
            })+)+

            fn wrap(request: $request) -> $outer {
                let wrap: fn($request) -> $outer = $wrap;
                wrap(request)
            }
        }
    };
}

/// A decoder from match arms over [`Reply`].
macro_rules! reply {
    ($($pattern:pat => $response:expr),+) => {
        |reply| match reply {
            $($pattern => Some($response),)+
            _ => None,
        }
    };
}

/// A decoder from match arms over the boxed enum in a variant of [`Reply`].
macro_rules! boxed {
    ($variant:ident, $($pattern:pat => $response:expr),+) => {
        |reply| match reply {
            Reply::$variant(inner) => match *inner {
                $($pattern => Some($response),)+
                _ => None,
            },
            _ => None,
        }
    };
}

signatures! {
    MetaRequest => Request = Request::Meta;
    Map -> ClusterMap = reply!(Reply::Map(map) => map);
    App -> Option<Vec<AppKey>> = reply!(Reply::App(keys) => keys);
    PutApp | AddApiKey | RemoveApiKey -> () = reply!(Reply::Done => ());
    ApiKeys -> Vec<ApiKey> = reply!(Reply::ApiKeys(keys) => keys);
}

signatures! {
    AppsRequest => Request = |request| MetaRequest::Apps(request).into();
    TokenKeys -> Vec<Option<Vec<AppKey>>> = reply!(Reply::Apps(AppsReply::TokenKeys(keys)) => keys);
    List -> Vec<AppSummary> = reply!(Reply::Apps(AppsReply::List(apps)) => apps);
    Change -> AppOutcome = reply!(Reply::Apps(AppsReply::Outcome(outcome)) => outcome);
}

signatures! {
    GroupRequest => GroupRequest = identity;
    CreateGroup | CreateWithPolicy | Join | Leave | SetPresence -> () = reply!(Reply::Done => ());
    CreateChannel | Channel -> (ChannelInfo, bool) = reply!(Reply::Channel { info, private } => (info, private));
    Grant -> Grant = reply!(Reply::Grant(grant) => grant);
    Info -> GroupInfo = reply!(Reply::Group(info) => info);
    Members -> Vec<MemberInfo> = reply!(Reply::Members(members) => members);
    Channels -> Vec<ListedChannel> = reply!(Reply::Channels(channels) => channels);
    JoinAll -> response::Joined = reply!(
        Reply::Joined { joined } => response::Joined { joined, banned: 0 },
        Reply::Bans(BanReply::Joined { joined, banned }) => response::Joined { joined, banned });
    Roles -> Vec<RoleInfo> = reply!(Reply::Roles(roles) => roles);
    Extent -> (u64, Vec<ShardId>) = reply!(Reply::Extent { version, shards } => (version, shards));
    Accessible -> Vec<ChannelInfo> = reply!(Reply::Accessible(channels) => channels);
    MemberChannels -> (Vec<ListedChannel>, Option<ChannelId>, bool) =
        reply!(Reply::MemberChannels { channels, default_channel, more } => (channels, default_channel, more));
    MembersAmong | VisibleMembers -> (u64, Vec<UserNumber>) = reply!(Reply::MembersAmong { version, members } => (version, members));
    Membership -> Memberships = reply!(Reply::Memberships(found) => found);
    ListMembers -> MemberPage = reply!(Reply::MemberPage(page) => page);
    Departed -> Vec<UserNumber> = reply!(Reply::Departed(users) => users);
    Delivery | SetDelivery -> (DeliverySettings, crate::model::DeliveryPolicy) =
        reply!(Reply::Delivery { own, effective } => (own, effective));
}

signatures! {
    AccessQuery => GroupRequest = |question| GroupRequest::ReadAccess { question };
    List -> AccessList = reply!(Reply::Access(AccessReply::List(list)) => list);
    Listed | UserGroup -> (Vec<MemberInfo>, Option<UserNumber>) =
        reply!(Reply::Access(AccessReply::Members { members, next }) => (members, next));
    UserGroups -> Vec<UserGroupInfo> = reply!(Reply::Access(AccessReply::UserGroups(all)) => all);
    Channel -> ListedChannel = reply!(Reply::Access(AccessReply::Channel(listed)) => listed);
}

signatures! {
    CappedRequest => GroupRequest = |request| GroupRequest::Capped(Box::new(request));
    Create | SetCap | SetBlock -> () = reply!(Reply::Done => ());
    OpenDirect -> (ChannelInfo, bool) = reply!(Reply::Direct { info, created } => (info, created));
}

signatures! {
    BanRequest => GroupRequest = |request| GroupRequest::Bans(Box::new(request));
    Ban -> (u32, response::Fenced) =
        reply!(Reply::Removed { removed, version, pending, more } => (removed, response::Fenced { version, pending, more }));
    Unban -> bool = reply!(Reply::Bans(BanReply::Lifted { existed }) => existed);
    List -> BanPage = reply!(Reply::Bans(BanReply::Page(page)) => page);
}

signatures! {
    InvitationRequest => GroupRequest = |request| GroupRequest::Invitations(Box::new(request));
    Create -> InvitationInfo = boxed!(Invitations, InvitationReply::Created(invitation) => invitation);
    List -> Vec<InvitationInfo> = boxed!(Invitations, InvitationReply::List(invitations) => invitations);
    Revoke -> bool = boxed!(Invitations, InvitationReply::Revoked { existed } => existed);
    Preview -> GroupPreview = boxed!(Invitations, InvitationReply::Preview(preview) => preview);
    Accept -> () = reply!(Reply::Done => ());
    Policy -> (JoinPolicy, bool) = boxed!(Invitations, InvitationReply::Policy { policy, is_creator } => (policy, is_creator));
}

signatures! {
    ImporterRequest => Request = Request::from;
    Read -> Vec<ImportRecord> = boxed!(Importer, ImporterReply::Records(records) => records);
    Write -> () = reply!(Reply::Done => ());
    Limits -> ImportLimits = boxed!(Importer, ImporterReply::Limits(limits) => limits);
}

signatures! {
    AuditRequest => Request = Request::from;
    Write -> () = reply!(Reply::Done => ());
    Read -> Vec<AuditEntry> = reply!(Reply::Audit(entries) => entries);
}

signatures! {
    NamesRequest => Request = Request::from;
    Members | Users -> NameMatches = boxed!(Names, NamesReply::Matches(matches) => matches);
    Terms -> TermPage = boxed!(Names, NamesReply::Terms(page) => page);
    DisplayNames -> Vec<Option<String>> = boxed!(Names, NamesReply::DisplayNames(names) => names);
}

signatures! {
    FenceRequest => FenceRequest = identity;
    Kick | Mute | ArchiveChannel | PutRole | RemoveRole | AssignRoles | SetRetention | ChangeAccess | SetLimits | SetListInterval
        | SetReactions | SetJoinPolicy | HandOver -> response::Fenced =
        reply!(Reply::Fenced { version, pending, more } => response::Fenced { version, pending, more });
    Remove -> (u32, response::Fenced) =
        reply!(Reply::Removed { removed, version, pending, more } => (removed, response::Fenced { version, pending, more }));
}

signatures! {
    ChannelRequest => ChannelRequest = identity;
    Page | Changes | Messages | PageBeforePublications | CompactPage -> Page = reply!(Reply::Page(page) => page);
    Expansion -> response::ExtensionsPage =
        reply!(Reply::Expansion { epoch, version, expansion, more } => response::ExtensionsPage { epoch, version, expansion, more });
    Sent -> response::Changed =
        reply!(Reply::Changed { epoch, seq, ts, repeat, before } => response::Changed { epoch, seq, ts, repeat, before });
    Versions -> BlockVersions = reply!(Reply::Versions(versions) => versions);
    Stretch -> Stretch = reply!(Reply::Stretch(stretch) => stretch);
    SkipRemoved -> Position = reply!(Reply::Anchor(anchor) => anchor);
}

signatures! {
    ShardRequest => ShardRequest = identity;
    Append -> response::Appended = reply!(Reply::Appended { epoch, seq, ts, repeat } => response::Appended { epoch, seq, ts, repeat });
    Change -> response::Changed =
        reply!(Reply::Changed { epoch, seq, ts, repeat, before } => response::Changed { epoch, seq, ts, repeat, before });
    Signal | RowChanged -> () = reply!(Reply::Done => ());
    Groups -> Vec<GroupId> = reply!(Reply::Groups(groups) => groups);
    Mentions -> MentionsPage = reply!(Reply::Mentions(page) => page);
    Memberships -> Memberships = reply!(Reply::Memberships(found) => found);
    Read -> Vec<ReadUpTo> = reply!(Reply::Read(positions) => positions);
    Unread -> (u64, Vec<UnreadResult>) = reply!(Reply::Unread { index, counts } => (index, counts));
    News -> (u64, Option<Vec<u64>>) = reply!(Reply::News { index, groups } => (index, groups));
    GroupNews -> ListChanges = reply!(
        Reply::ListUpdates { index, groups } => ListChanges::Updates(index, groups),
        Reply::GroupNews { index, groups } => ListChanges::Summaries(index, groups));
    Pages -> Vec<Result<RevalidationReply, Refusal>> = reply!(Reply::Pages(pages) => pages);
    Deletion -> (bool, Vec<(ShardId, u64)>) = reply!(Reply::Deletion { pending, forgotten } => (pending, forgotten));
    GroupChanges -> (u64, Option<Vec<GroupChange>>) = reply!(Reply::GroupChanges { index, changes } => (index, changes));
    Presence -> Vec<(UserNumber, bool)> = reply!(Reply::Presence(states) => states);
    Typing -> Vec<Result<(), Refusal>> = reply!(Reply::Typing(verdicts) => verdicts);
    Blocks -> Vec<(UserNumber, UserId)> = reply!(Reply::Blocks(users) => users);
    Directory -> (Vec<(UserId, UserNumber)>, Option<UserId>) = reply!(Reply::Directory { users, next } => (users, next));
    CheckBlocks -> Vec<BlockPair> = reply!(Reply::Blocked(blocks) => blocks);
    UserContent -> user_content::ContentPage = reply!(Reply::UserContent(page) => page);
}

signatures! {
    InboxRequest => ShardRequest = |request| ShardRequest::Inbox(Box::new(request));
    Store -> JournalPosition = boxed!(Inbox, InboxReply::Watermark(stored) => stored);
    Read -> InboxPage = boxed!(Inbox, InboxReply::Page(page) => page);
    Missed -> Vec<Result<MissedEntries, Refusal>> = boxed!(Inbox, InboxReply::Missed(results) => results);
}

signatures! {
    InventoryRequest => ShardRequest = ShardRequest::Inventory;
    Deleted -> Option<(u64, Vec<ChannelNumber>)> = reply!(Reply::Inventory(InventoryReply::Deleted(page)) => page);
    Issued -> (Option<(ChannelNumber, ChannelNumber)>, Vec<(ShardId, u64)>) =
        reply!(Reply::Inventory(InventoryReply::Issued { channels, sent }) => (channels, sent));
    Logs -> (u64, Vec<ChannelNumber>) = reply!(Reply::Inventory(InventoryReply::Logs { received, existing }) => (received, existing));
}

signatures! {
    UserRequest => Request = Request::User;
    Number -> UserNumber = reply!(Reply::User(number) => number);
    Numbers -> Vec<UserNumber> = reply!(Reply::Users(numbers) => numbers);
    KnownNumber -> Option<UserNumber> = reply!(Reply::KnownUser(number) => number);
    Hide | ReadAll | Keep -> () = reply!(Reply::Done => ());
    Hidden -> (Vec<Seq>, bool) = reply!(Reply::Hidden { seqs, more } => (seqs, more));
    Online -> Option<Vec<OnlineEdge>> = reply!(Reply::Online(edges) => edges);
    Arrive -> UserPrefetch = reply!(Reply::Arrived(arrival) => arrival);
    Reads -> UserReads = reply!(Reply::Reads(reads) => reads);
    Draft -> Bytes = reply!(Reply::Draft(draft) => draft);
}

signatures! {
    NodeRequest => Request = Request::Node;
    Status -> NodeStatus = reply!(Reply::Status(status) => status);
    Deliver | DeliverBatch -> Delivered = reply!(
        Reply::Done => Delivered::Committed(1),
        Reply::Delivered { count } => Delivered::Committed(count),
        Reply::DeliverFrom { expected } => Delivered::Gap(expected));
    LeaseNumbers -> Range<u64> = reply!(Reply::Leased { start, end } => start..end);
    Leads -> Vec<ShardId> = reply!(Reply::Leads(shards) => shards);
    Leaders -> LeadersStatus = reply!(Reply::Leaders(status) => status);
    StartDigest -> u64 = reply!(Reply::Digest(DigestReply::Started(index)) => index);
    Digest -> DigestReply = reply!(Reply::Digest(progress) => progress);
    GrantLifetime -> u32 = reply!(Reply::GrantLifetime { seconds } => seconds);
    SlowLog -> slow_log::Snapshot = reply!(Reply::SlowLog(snapshot) => *snapshot);
    ChannelNames -> Vec<ChannelInfo> = reply!(Reply::ChannelNames(channels) => channels);
}

signatures! {
    UpgradeRequest => Request = |request| NodeRequest::Upgrade(request).into();
    Level -> u16 = reply!(Reply::Upgrade(UpgradeReply::Level(level)) => level);
    Survey | Finish | FinishWithout -> ClusterVersions = reply!(Reply::Upgrade(UpgradeReply::Cluster(versions)) => versions);
}

signatures! {
    NodesRequest => Request = |request| NodeRequest::Nodes(request).into();
    Look -> NodeGroups = reply!(Reply::Nodes(NodesReply::Node(groups)) => groups);
    Drain | DrainUnchecked -> Result<Vec<ShardId>, PreconditionFailure> = reply!(
        Reply::Nodes(NodesReply::Drained(still_led)) => Ok(still_led),
        Reply::Nodes(NodesReply::Hindered(hindrance)) => Err(hindrance));
    Survey -> ClusterNodes = reply!(Reply::Nodes(NodesReply::Cluster(nodes)) => nodes);
    Change -> Result<ClusterNodes, PreconditionFailure> = reply!(
        Reply::Nodes(NodesReply::Cluster(nodes)) => Ok(nodes),
        Reply::Nodes(NodesReply::Hindered(hindrance)) => Err(hindrance));
    Directory -> NodeDirectory = reply!(Reply::Nodes(NodesReply::Directory(directory)) => directory);
    Placement -> ShardsReport = reply!(Reply::Nodes(NodesReply::Shards(report)) => *report);
    Shards -> Result<ShardsReport, PreconditionFailure> = reply!(
        Reply::Nodes(NodesReply::Shards(report)) => Ok(*report),
        Reply::Nodes(NodesReply::Hindered(hindrance)) => Err(hindrance));
}

/// The recoveries of all shards, the shards that are moving, and warnings.
type Recoveries = (Vec<ShardRecovery>, Vec<ShardId>, Vec<String>);

signatures! {
    RecoveryRequest => Request = Request::from;
    Status -> Recoveries = boxed!(Recovery, RecoveryReply::Recoveries { recoveries, moving, warnings } => (recoveries, moving, warnings));
    Upload | Advance -> () = boxed!(Recovery, RecoveryReply::Done => ());
    Query -> Bytes = boxed!(Recovery, RecoveryReply::Page(page) => page);
}

signatures! {
    ErasureRequest => Request = Request::Erasure;
    Begin | Status -> ErasureStatus = reply!(Reply::Erasure(ErasureReply::Status(status)) => status);
    Notices -> ErasureNotices = reply!(Reply::Erasure(ErasureReply::Notices(page)) => page);
    Step | LogReleased -> Option<Bytes> = reply!(Reply::Erasure(ErasureReply::Step(next)) => next);
}

signatures! {
    ProfileRequest => Request = Request::Profile;
    Users -> (u64, Vec<(UserId, UserProfile)>) = reply!(Reply::Profile(ProfileReply::Users { position, profiles }) => (position, profiles));
    SetUser -> UserProfile = reply!(Reply::Profile(ProfileReply::User(profile)) => profile);
    Group -> (u64, DisplayInfo, Vec<(ChannelId, DisplayInfo)>) =
        reply!(Reply::Profile(ProfileReply::Group { position, heading, channels }) => (position, heading, channels));
    SetHeading -> DisplayInfo = reply!(Reply::Profile(ProfileReply::Heading(heading)) => heading);
    Changes -> ChangedProfiles = reply!(Reply::Profile(ProfileReply::Changes(changes)) => changes);
    Settings | SetSettings -> AppSettings = reply!(Reply::Profile(ProfileReply::Settings(settings)) => settings);
}

signatures! {
    LimitsRequest => Request = Request::Limits;
    Poll -> Vec<EdgeRules> = reply!(Reply::Limits(LimitsReply::Poll(changed)) => changed);
    List | Get -> Vec<NamedRule> = reply!(Reply::Limits(LimitsReply::Rules(rules)) => rules);
    Change -> () = reply!(Reply::Limits(LimitsReply::Changed) => ());
    Top -> (u64, Vec<Usage>) = reply!(Reply::Limits(LimitsReply::Top { window_ms, rows }) => (window_ms, rows));
    Report -> () = reply!(Reply::Done => ());
}

signatures! {
    NotifyRequest => Request = Request::Notify;
    Defaults | SetDefault -> (GroupDefaults, Option<ChannelNumber>) =
        boxed!(Notify, NotifyReply::Defaults { defaults, channel } => (defaults, channel));
    AppDefaults -> (u64, Vec<Option<NotifyLevel>>) = boxed!(Notify, NotifyReply::AppDefaults { index, levels } => (index, levels));
    Settings -> (UserSettings, Option<LocalTime>) = boxed!(Notify, NotifyReply::Settings { settings, local } => (settings, local));
    Change -> () = reply!(Reply::Done => ());
}

signatures! {
    DeviceOperation => DeviceOperation = identity;
    Register | Remove | Unregister -> () = reply!(Reply::Done => ());
    List -> (Vec<ListedDevice>, bool) = reply!(Reply::Devices(DeviceReply::Devices { devices, active }) => (devices, active));
    SignOut -> u64 = reply!(Reply::Devices(DeviceReply::SignedOut { at_ms }) => at_ms);
}

signatures! {
    PushRequest => Request = Request::from;
    Poll -> (PollCursor, Vec<push::ChannelActivity>) = boxed!(Push, PushReply::Poll { cursor, channels } => (cursor, channels));
    Messages -> Vec<Option<push::ChannelMessages>> = boxed!(Push, PushReply::Messages(messages) => messages);
    Numbers -> Vec<Option<UserNumber>> = boxed!(Push, PushReply::Numbers(numbers) => numbers);
    Members -> Option<push::AudiencePage> = boxed!(Push, PushReply::Members(page) => page);
    Followers -> Vec<UserNumber> = boxed!(Push, PushReply::Followers(page) => page);
    Recipients -> Vec<push::Recipient> = boxed!(Push, PushReply::Recipients(recipients) => recipients);
    Claim -> (u64, BTreeMap<ShardId, PollCursor>, Vec<DailyUsage>) =
        boxed!(Push, PushReply::Claimed { generation, cursors, usage } => (generation, cursors, usage));
    Rounds -> Vec<(RoundKey, String, Rounds)> = boxed!(Push, PushReply::Rounds(page) => page);
    Save -> bool = boxed!(Push, PushReply::Saved { superseded } => superseded);
    Apps | Pause -> Vec<(AppPush, Option<NotifyLevel>)> = boxed!(Push, PushReply::Apps(apps) => apps);
    Policy -> PushPolicy = boxed!(Push, PushReply::Policy(policy) => policy);
    Status | WorkerStatus -> Vec<push::WorkerStatus> = boxed!(Push, PushReply::Status(workers) => workers);
    Test -> Vec<push::TestResult> = boxed!(Push, PushReply::Test(results) => results);
    Explain -> push::Explanation = boxed!(Push, PushReply::Explain(explanation) => explanation);
}

signatures! {
    EventsRequest => Request = Request::from;
    Overview -> EventsOverview = boxed!(Events, EventsReply::Overview(overview) => overview);
    ActiveWebhooks -> Vec<ActiveWebhook> = boxed!(Events, EventsReply::ActiveWebhooks(webhooks) => webhooks);
    IsRecording -> bool = boxed!(Events, EventsReply::IsRecording(is_recording) => is_recording);
    Read -> Events = boxed!(Events,
        EventsReply::Page(page) => Events::Page(page),
        EventsReply::Expired { through_ms } => Events::Expired(through_ms),
        EventsReply::Ahead => Events::Ahead);
    Webhooks | ChangeWebhook -> Vec<Webhook> = boxed!(Events, EventsReply::Webhooks(webhooks) => webhooks);
}

signatures! {
    ReportsRequest => Request = Request::from;
    Change -> () = reply!(Reply::Done => ());
    Read -> ReportPage = reply!(Reply::Reports(page) => page);
}

signatures! {
    SuspensionRequest => Request = Request::from;
    Set -> bool = boxed!(Suspensions, SuspensionReply::Set(existed) => existed);
    List -> SuspensionPage = boxed!(Suspensions, SuspensionReply::Page(page) => page);
    Changes -> SuspensionChanges = boxed!(Suspensions, SuspensionReply::Changes(changes) => changes);
    IsDeleting -> bool = boxed!(Suspensions, SuspensionReply::IsDeleting(is_deleting) => is_deleting);
}

signatures! {
    ModerationRequest => Request = Request::from;
    Read -> (AppModeration, Option<ModerationPolicy>) = boxed!(Moderation, ModerationReply::Read { app, group } => (app, group));
    Words -> Option<WordList> = boxed!(Moderation, ModerationReply::Words(list) => list);
    Change -> () = boxed!(Moderation, ModerationReply::Done => ());
    Check -> (Option<WordAction>, String) = boxed!(Moderation, ModerationReply::Checked { action, text } => (action, text));
    HookStatus -> Vec<(String, HookStatus)> = boxed!(Moderation, ModerationReply::HookStatus(hooks) => hooks);
}

signatures! {
    ReactionOperation => ReactionOperation = identity;
    Change -> ReactionState = reply!(Reply::Reactions(ReactionsReply::Change(state)) => state);
    Reactors -> ReactorPage = reply!(Reply::Reactions(ReactionsReply::Reactors(page)) => page);
    Own -> OwnReactionsPage = reply!(Reply::Reactions(ReactionsReply::Own(page)) => page);
}

signatures! {
    ThreadOperation => ThreadOperation = identity;
    Pin | Update -> () = reply!(Reply::Done => ());
    Read -> IndexedPage = reply!(Reply::Indexed(page) => *page);
}

signatures! {
    ReceiptsRequest => Request = Request::from;
    Channel -> receipts::ChannelReceipts = boxed!(Receipts, ReceiptsReply::Channel(receipts) => receipts);
    Sharing -> response::Sharing = boxed!(Receipts, ReceiptsReply::Sharing { enabled, sharing } => response::Sharing { enabled, sharing });
    Members -> receipts::Members = boxed!(Receipts, ReceiptsReply::Members(members) => members);
    Positions -> Vec<Option<receipts::ReadProgress>> = boxed!(Receipts, ReceiptsReply::Positions(marks) => marks);
    Blocks -> Vec<(u16, u16)> = boxed!(Receipts, ReceiptsReply::Blocks(pairs) => pairs);
}

signatures! {
    FilesRequest => Request = Request::from;
    Upload -> Option<SignedUpload> = boxed!(Files, FilesReply::Upload(signed) => signed);
    Urls -> SignedUrls = boxed!(Files, FilesReply::Urls(signed) => signed);
    Verify -> VerifyReport = boxed!(Files, FilesReply::Verify(verified) => verified);
    Probe -> Vec<String> = boxed!(Files, FilesReply::Probe(problems) => problems);
    Ownership -> bool = boxed!(Files, FilesReply::Ownership(is_owner) => is_owner);
    Erasing -> Vec<UserNumber> = boxed!(Files, FilesReply::Erasing(users) => users);
}

signatures! {
    SearchRequest => Request = Request::from;
    Group | Shard -> HitPage = boxed!(Search, SearchReply::Found(page) => page);
    Hidden -> Vec<bool> = boxed!(Search, SearchReply::Hidden(hidden) => hidden);
}
