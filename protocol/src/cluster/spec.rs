//! The properties of a request that routing, authorization, version negotiation and fair queuing depend on.
//!
//! [`Request::spec`](super::Request::spec) declares them in one exhaustive table, `spec/table.rs`. Internal to the servers.

mod features;
mod nested;
mod table;

use std::ops::BitOr;

use super::events::webhook_shard;
use super::{Grant, PeerId, Refusal, Requester};
use crate::cluster::fair::{Flow, Priority};
use crate::cluster::placement::{ClusterMap, PlacementKey};
#[doc(hidden)]
pub use crate::compat::cluster_spec::*;
use crate::model::ClusterVersion;
use crate::model::code::Code;
use crate::model::ids::{AppId, GroupId, GroupRef, ShardId, UserId, UserNumber};
use crate::model::limits::PAGE_BYTES_TARGET;

/// The assumed size of an entry in a page that has not been read yet.
const ENTRY_BYTES: usize = 256;

/// The declaration of one request.
#[derive(Debug, Clone, Copy)]
pub struct Spec<'a> {
    /// The first wire version that can carry it.
    pub since: u16,
    /// The kinds of peers that may send it.
    pub peers: Peers,
    /// Where a core node forwards it for a back end.
    pub route: Route<'a>,
    /// The feature to name in the refusal while the cluster is too old for the request.
    pub feature: Option<Feature>,
    /// Whether no client depends on an effect of the request. Otherwise an edge reports a refusal that follows an unanswered
    /// attempt as an unknown outcome, which is always safe.
    pub is_harmless: bool,
    /// Whether a handler may send it to another shard. Its own handler then calls no node, so such calls cannot deadlock.
    pub is_leaf: bool,
    /// The bytes that it or its expected reply put on a lane, if they can be many.
    pub bytes: usize,
    /// Whether it is work for many clients, and so has no single payer.
    is_shared: bool,
    user: Option<UserNumber>,
    payer: QueueOwner<'a>,
    priority: Priority,
}

impl<'a> Spec<'a> {
    /// Whether it is subject to flow control. Polls and the cluster's own requests are not.
    pub fn is_client_work(&self) -> bool {
        self.is_shared || !matches!(self.payer, QueueOwner::None)
    }

    /// Its queue on an edge's lane; `None` if it has no payer.
    pub fn flow(&self) -> Option<Flow> {
        self.payer.flow(self.priority)
    }

    /// The group and the user, if an edge makes the request for a user without holding a grant.
    pub fn acting_user(&self) -> Option<(GroupRef<'a>, UserNumber)> {
        match self.route {
            Route::Key(PlacementKey::Group(app, group)) => Some((GroupRef { app, group }, self.user?)),
            _ => None,
        }
    }

    fn new(since: u16, peers: Peers) -> Self {
        Self {
            since,
            peers,
            route: Route::None,
            feature: None,
            is_harmless: false,
            is_leaf: false,
            bytes: 0,
            is_shared: false,
            user: None,
            payer: QueueOwner::None,
            priority: Priority::Normal,
        }
    }

    /// A request that is never made for a client.
    fn control(since: u16, peers: Peers) -> Self {
        Self::new(since, peers).read_only()
    }

    fn routed(self, route: Route<'a>) -> Self {
        Self { route, ..self }
    }

    /// Routes by a key, and charges the group or app of that key.
    fn by_key(self, key: PlacementKey<'a>) -> Self {
        self.routed(Route::Key(key)).charged_to(match key {
            PlacementKey::Group(app, group) | PlacementKey::Channel(app, group, _) => {
                QueueOwner::Group(app, group)
            }
            PlacementKey::Directory(app, _) | PlacementKey::Session(app, _) => QueueOwner::App(app),
        })
    }

    fn requires(mut self, feature: Feature) -> Self {
        self.feature = Some(feature);
        self
    }

    /// Requires wire 13 and a feature of cluster version 5 if the request uses a field that older releases would drop.
    fn wire_13_if(self, is_used: bool, feature: Feature) -> Self {
        if is_used {
            Self { since: 13, ..self }.requires(feature)
        } else {
            self
        }
    }

    fn read_only(mut self) -> Self {
        self.is_harmless = true;
        self
    }

    fn shared(mut self) -> Self {
        self.is_shared = true;
        self
    }

    fn leaf(mut self) -> Self {
        self.is_leaf = true;
        self
    }

    fn with_user(self, user: Option<UserNumber>) -> Self {
        Self { user, ..self }
    }

    fn charged_to(self, payer: QueueOwner<'a>) -> Self {
        Self { payer, ..self }
    }

    fn moderation(mut self) -> Self {
        self.priority = Priority::Moderation;
        self
    }

    fn low_if(mut self, is_low: bool) -> Self {
        if is_low {
            self.priority = Priority::Low;
        }
        self
    }

    fn bytes(self, bytes: usize) -> Self {
        Self { bytes, ..self }
    }

    fn page(self, entries: usize) -> Self {
        self.bytes(entries.saturating_mul(ENTRY_BYTES).min(PAGE_BYTES_TARGET))
    }
}

/// A set of kinds of peers.
#[derive(Debug, Clone, Copy)]
pub struct Peers(u8);

const EDGE: Peers = Peers(1);
/// Core nodes, which also act for the back ends of apps.
const CORE: Peers = Peers(2);
const ADMIN: Peers = Peers(4);
const NOT_EDGE: Peers = Peers(CORE.0 | ADMIN.0);
const ALL: Peers = Peers(EDGE.0 | NOT_EDGE.0);

impl Peers {
    /// Whether the peer is of one of these kinds.
    pub fn contains(self, peer: PeerId) -> bool {
        let kind = match peer {
            PeerId::Edge(_) => EDGE,
            PeerId::Core(_) => CORE,
            PeerId::Admin => ADMIN,
        };
        self.0 & kind.0 != 0
    }
}

impl BitOr for Peers {
    type Output = Self;

    fn bitor(self, other: Self) -> Self {
        Self(self.0 | other.0)
    }
}

/// The destination of a back end's request. Other senders choose the node themselves.
#[derive(Debug, Clone, Copy)]
pub enum Route<'a> {
    /// Back ends may not make the request.
    None,
    /// The node that receives it.
    Local,
    /// This shard.
    Shard(ShardId),
    /// The shard that holds the key.
    Key(PlacementKey<'a>),
    /// The shard that stores an app's webhooks.
    Webhooks(&'a AppId),
    /// The directory shard of each user; the receiving node splits the request.
    Directories(&'a AppId, &'a [UserId]),
}

impl Route<'_> {
    /// The one shard of the route, if it has one in this map.
    pub fn shard(self, map: &ClusterMap) -> Option<ShardId> {
        match self {
            Self::Shard(shard) => Some(shard),
            Self::Key(key) => Some(map.shard_of(key)?.id),
            Self::Webhooks(app) => webhook_shard(map, app),
            Self::None | Self::Local | Self::Directories(..) => None,
        }
    }
}

/// The owner of the fair queue in which a request or command waits.
#[derive(Debug, Clone, Copy)]
pub enum QueueOwner<'a> {
    /// No app pays: the cluster's own work, polls, and batches that serve several apps.
    None,
    /// An app, outside any group.
    App(&'a AppId),
    /// A group.
    Group(&'a AppId, &'a GroupId),
    /// The group of a grant, which is decoded only if the request has to wait.
    Grant(&'a Grant),
}

impl<'a> QueueOwner<'a> {
    /// The queue; `None` if there is no payer.
    pub fn flow(self, priority: Priority) -> Option<Flow> {
        let flow = match self {
            Self::None => return None,
            Self::App(app) => Flow::app(app),
            Self::Group(app, group) => Flow::group(app, group),
            Self::Grant(grant) => {
                // Grants come from core nodes, never from clients, so their claims need no verification here.
                let claims = grant.read().ok()?;
                Flow::group(&claims.app, &claims.group)
            }
        };
        Some(flow.with(priority))
    }

    fn for_grant(grant: Option<&'a Grant>) -> Self {
        grant.map_or(Self::None, Self::Grant)
    }

    fn for_sender(requester: &'a Requester) -> Self {
        match requester {
            Requester::Member(grant) => Self::Grant(grant),
            Requester::App { app, group } => Self::Group(app, group),
        }
    }
}

/// A feature whose requests are refused below some cluster version.
#[derive(Debug, Clone, Copy)]
pub struct Feature {
    /// The named gate of [`ClusterVersion`].
    pub gate: fn(ClusterVersion) -> bool,
    /// Whether a back end's node checks the gate before it forwards a request. Otherwise the leader does, and the forwarding node
    /// refuses in place of a leader whose release cannot decode the request.
    pub is_checked_on_entry: bool,
    /// The subject and verb of the refusal.
    subject: &'static str,
}

impl Feature {
    /// Refuses unless `level` has the feature.
    pub fn check(self, level: ClusterVersion) -> Result<(), Refusal> {
        if (self.gate)(level) {
            Ok(())
        } else {
            Err(self.refusal(self.is_checked_on_entry.then_some(level)))
        }
    }

    /// The refusal, which names the `current` cluster version if one is given.
    pub fn refusal(self, current: Option<ClusterVersion>) -> Refusal {
        let since = ClusterVersion::all()
            .find(|level| (self.gate)(*level))
            .unwrap_or(ClusterVersion::NEWEST);
        let current = current.map_or_else(String::new, |level| format!(", and this cluster is at {level}"));
        let text = format!(
            "{} cluster version {since}{current}; upgrade all nodes, then run `throng ctl upgrade finish`",
            self.subject
        );
        let code = Code::NotSupported;
        Refusal::Code { code, text }
    }

    const fn new(gate: fn(ClusterVersion) -> bool, subject: &'static str) -> Self {
        Self {
            gate,
            is_checked_on_entry: false,
            subject,
        }
    }

    const fn on_entry(mut self) -> Self {
        self.is_checked_on_entry = true;
        self
    }
}
