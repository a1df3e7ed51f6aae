//! Cluster requests of an app's back end, for the standard workload and the scenarios.

use anyhow::{Result, bail};
use bytes::Bytes;
use futures_util::future::join_all;
use throng_protocol::cluster::push::{PushRequest, WorkerStatus};
use throng_protocol::cluster::sanctions::Note;
use throng_protocol::cluster::{
    AccessChange, AppSettingsUpdate, Append, AppendChange, ChannelInfo, DeviceOperation, DeviceRequest,
    FenceRequest, GroupInfo, GroupRequest, MetaRequest, Permissions, ProfileRequest, Reply, Request,
    Requester, Rpc, ShardRequest, StoredChange, StoredOptions, UserRequest,
};
use throng_protocol::ids::{
    AppId, ChannelId, ChannelNumber, ClientMessageId, GroupId, Position, RoleId, UserGroupId, UserId,
    UserNumber,
};
use throng_protocol::placement::ClusterMap;
use throng_protocol::rpc;

use crate::clients::BackEnd;
use crate::token;

/// The most requests that [`BackEnd::insist_all`] keeps in flight.
const CONCURRENCY: usize = 250;

/// A registered user.
pub(crate) type Member = (UserId, UserNumber);

/// Builds the management requests of one group.
#[derive(Debug, Clone)]
pub(crate) struct GroupRequests {
    pub app: AppId,
    pub group: GroupId,
}

/// The idempotency key of an append.
#[derive(Debug, Clone, Copy)]
pub(crate) struct AppendKey {
    pub first_attempt_ms: u64,
    /// Distinguishes the keys of one millisecond.
    pub serial: u32,
}

impl GroupRequests {
    /// For a group of the standard app.
    pub fn new(group: GroupId) -> Self {
        let app = token::app();
        Self { app, group }
    }

    pub fn manage(&self, request: GroupRequest) -> Request {
        request.for_group(&self.app, &self.group)
    }

    pub fn fence(&self, request: FenceRequest) -> Request {
        request.for_group(&self.app, &self.group)
    }

    pub fn change_access(&self, change: AccessChange) -> Request {
        self.fence(FenceRequest::ChangeAccess { change, by: None })
    }

    pub fn info(&self) -> Rpc<GroupInfo> {
        rpc!(GroupRequest::Info).of(&self.app, &self.group)
    }

    pub fn create(&self, (user, number): Member) -> Request {
        self.manage(GroupRequest::CreateGroup { user, number })
    }

    pub fn join(&self, members: Vec<Member>) -> Request {
        self.manage(GroupRequest::JoinAll { members })
    }

    /// A join or a kick.
    pub fn set_member(&self, (user, number): Member, is_member: bool) -> Request {
        match is_member {
            true => self.join(vec![(user, number)]),
            false => self.fence(FenceRequest::Kick {
                user,
                number,
                by: None,
                since: None,
                note: Note::default(),
            }),
        }
    }

    pub fn put_role(&self, role: RoleId, permissions: Permissions) -> Request {
        self.fence(FenceRequest::PutRole { role, permissions })
    }

    /// Replaces a member's roles.
    pub fn assign_role(&self, (user, number): Member, role: Option<RoleId>) -> Request {
        let roles = role.into_iter().collect();
        self.fence(FenceRequest::AssignRoles { user, number, roles })
    }

    pub fn put_user_group(&self, user_group: UserGroupId) -> Request {
        self.change_access(AccessChange::PutUserGroup { user_group })
    }

    pub fn set_in_user_group(&self, user_group: UserGroupId, (user, number): Member, is_in: bool) -> Request {
        self.change_access(match is_in {
            true => AccessChange::Fill {
                user_group,
                members: vec![(user, number)],
            },
            false => AccessChange::TakeOut {
                user_group,
                user,
                number,
            },
        })
    }

    pub fn create_channel(&self, channel: ChannelId, private: bool) -> Request {
        let by = None;
        self.manage(GroupRequest::CreateChannel { channel, by, private })
    }

    pub fn find_channel(&self, channel: ChannelId) -> Request {
        self.manage(GroupRequest::Channel { channel })
    }

    pub fn delete_channel(&self, channel: ChannelId, number: ChannelNumber) -> Request {
        self.change_access(AccessChange::DeleteChannel { channel, number })
    }

    pub fn set_access_list(
        &self,
        channel: ChannelId,
        private: bool,
        roles: Vec<RoleId>,
        user_group: Option<UserGroupId>,
    ) -> Request {
        let user_groups = user_group.into_iter().collect();
        self.change_access(AccessChange::SetList {
            channel,
            private,
            roles,
            user_groups,
        })
    }

    /// Adds a member to a channel's access list, or removes one.
    pub fn set_listed(&self, channel: ChannelId, (user, number): Member, is_listed: bool) -> Request {
        self.change_access(match is_listed {
            true => AccessChange::LetIn {
                channel,
                members: vec![(user, number)],
            },
            false => AccessChange::PutOut {
                channel,
                user,
                number,
            },
        })
    }
}

impl AppendKey {
    pub fn send(
        self,
        channel: &ChannelInfo,
        by: Requester,
        body: Bytes,
        qualities: StoredOptions,
    ) -> Request {
        let append = Append {
            channel: channel.number,
            by,
            client_message_id: ClientMessageId::new(self.first_attempt_ms, self.serial),
            first_attempt_ms: self.first_attempt_ms,
            body,
            qualities: qualities.boxed(),
            expansion: Vec::new(),
        };
        ShardRequest::Append(append).to(channel.shard)
    }

    /// A change of a message by the app.
    pub fn change(self, channel: &ChannelInfo, target: Position, change: StoredChange) -> Request {
        let append = AppendChange {
            channel: channel.number,
            by: by_app(channel),
            client_message_id: ClientMessageId::new(self.first_attempt_ms, self.serial),
            first_attempt_ms: self.first_attempt_ms,
            target,
            change,
            note: Note::default(),
            lock: None,
            notify: false,
        };
        ShardRequest::Change(append).to(channel.shard)
    }
}

/// The app as the sender in one of its channels.
pub(crate) fn by_app(channel: &ChannelInfo) -> Requester {
    let (app, group) = (channel.app.clone(), channel.group.clone());
    Requester::App { app, group }
}

pub(crate) fn app_settings(app: &AppId, update: AppSettingsUpdate) -> Request {
    let app = app.clone();
    Request::Profile(ProfileRequest::SetSettings { app, update })
}

/// An operation on the devices of a user of the standard app.
pub(crate) fn devices((user, number): Member, operation: DeviceOperation) -> Request {
    let app = token::app();
    Request::Devices(Box::new(DeviceRequest {
        app,
        user,
        number,
        operation,
    }))
}

/// Requests that are repeated until they succeed. An error means a reply of the wrong type.
impl BackEnd {
    /// [`Self::insist`] with a typed response.
    pub(crate) async fn call<T>(&self, rpc: Rpc<T>) -> Result<T> {
        Ok(rpc.decode(self.insist(rpc.request()).await)?)
    }

    pub(crate) async fn insist_all(&self, requests: &[Request]) -> Vec<Reply> {
        let mut replies = Vec::new();
        for chunk in requests.chunks(CONCURRENCY) {
            replies.extend(join_all(chunk.iter().map(|request| self.insist(request))).await);
        }
        replies
    }

    pub(crate) async fn create_app(&self, app: &AppId) {
        let (app, keys) = (app.clone(), vec![token::key()]);
        self.insist(&MetaRequest::PutApp { app, keys }.into()).await;
    }

    pub(crate) async fn map(&self) -> Result<ClusterMap> {
        self.call(rpc!(MetaRequest::Map)).await
    }

    /// Registers users concurrently, and returns them in the same order.
    pub(crate) async fn register(&self, app: &AppId, users: Vec<UserId>) -> Result<Vec<Member>> {
        let request = |user: &UserId| {
            let (app, user) = (app.clone(), user.clone());
            Request::User(UserRequest::Number { app, user })
        };
        let requests: Vec<Request> = users.iter().map(request).collect();
        let members = users.into_iter().zip(self.insist_all(&requests).await);
        let member = |(user, reply)| match reply {
            Reply::User(number) => Ok((user, number)),
            other => bail!("expected a user's number, got {other:?}"),
        };
        members.map(member).collect()
    }

    /// Sends a request that creates or finds a channel.
    pub(crate) async fn channel(&self, request: &Request) -> Result<ChannelInfo> {
        match self.insist(request).await {
            Reply::Channel { info, .. } => Ok(info),
            other => bail!("expected a channel, got {other:?}"),
        }
    }

    /// The group version that the mentions of a new message refer to.
    pub(crate) async fn group_version(&self, group: &GroupRequests) -> u64 {
        let extent = group.manage(GroupRequest::Extent { user: None });
        match self.insist(&extent).await {
            Reply::Extent { version, .. } => version,
            _ => 0,
        }
    }

    pub(crate) async fn push_status(&self) -> Result<Vec<WorkerStatus>> {
        self.call(rpc!(PushRequest::Status { app: None })).await
    }
}
