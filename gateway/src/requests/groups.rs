//! Handlers for creating groups and channels, joining, leaving, kicking and muting. The management shard
//! executes them.

use throng_protocol::cluster::sanctions::Note;
use throng_protocol::cluster::{ClusterDecodeError, FenceRequest, GroupRequest, Rpc, response};
use throng_protocol::code::Code;
use throng_protocol::ids::{GroupId, UserId, UserNumber};
use throng_protocol::message::{
    CreateChannel, CreateGroup, Fenced, Join, Kick, Leave, Message, Mute, ReadRights, RequestId, Rights,
};
use throng_protocol::rpc;

use super::{Requests, Response, done, handlers};
use crate::cache::directory::Identity;
use crate::rejection::Rejection;
use crate::upstream::Deadline;

handlers! {
    CreateGroup by create_group,
    CreateChannel by create_channel,
    Join by join,
    Leave by leave,
    Kick by kick,
    Mute by mute,
    ReadRights by read_rights,
}

impl Requests {
    pub(super) async fn create_group(&self, create: CreateGroup) -> Result<Response, Rejection> {
        let CreateGroup { request: id, group } = create;
        let Identity { app, user, number } = self.member.identity.clone();
        let request = rpc!(GroupRequest::CreateGroup { user, number }).of(&app, &group);
        self.group_command(id, &group, &request).await
    }

    pub(super) async fn create_channel(&self, create: CreateChannel) -> Result<Response, Rejection> {
        let identity = &self.member.identity;
        let CreateChannel {
            request: id,
            group,
            channel,
        } = create;
        let request = rpc!(GroupRequest::CreateChannel {
            channel,
            by: Some(identity.number),
            private: false,
        })
        .of(&identity.app, &group);
        self.group_command(id, &group, &request).await
    }

    pub(super) async fn join(&self, join: Join) -> Result<Response, Rejection> {
        let Join { request: id, group } = join;
        let Identity { app, user, number } = self.member.identity.clone();
        let request = rpc!(GroupRequest::Join { user, number }).of(&app, &group);
        let joined = self.group_command(id, &group, &request).await;
        // A cached grant may belong to an earlier membership.
        let Identity { app, number, .. } = &self.member.identity;
        self.context
            .directory
            .mark_grant_for_renewal(app, &group, *number);
        joined
    }

    pub(super) async fn leave(&self, leave: Leave) -> Result<Response, Rejection> {
        let Leave { request: id, group } = leave;
        let identity = &self.member.identity;
        let request = rpc!(GroupRequest::Leave {
            number: identity.number
        })
        .of(&identity.app, &group);
        // The fence ends the subscriptions of all the user's sessions, including this one, after the entries that precede it.
        let left = self.group_command(id, &group, &request).await;
        self.after_revocation(&group, identity.number, &left);
        left
    }

    /// Invalidates a cached grant. A failed request must not evict it, or its user could not send until management returns.
    pub(super) fn after_revocation<T>(
        &self,
        group: &GroupId,
        user: UserNumber,
        result: &Result<T, Rejection>,
    ) {
        let app = &self.member.identity.app;
        let directory = &self.context.directory;
        match result {
            Ok(_) => directory.evict_grant(app, group, user),
            Err(_) => directory.mark_grant_for_renewal(app, group, user),
        }
    }

    async fn group_command<T>(
        &self,
        id: RequestId,
        group: &GroupId,
        request: &Rpc<T>,
    ) -> Result<Response, Rejection> {
        self.call_group(group, request, Deadline::start()).await?;
        Ok(done(id))
    }

    pub(super) async fn kick(&self, kick: Kick) -> Result<Response, Rejection> {
        let Kick {
            request,
            group,
            user,
            reason,
        } = kick;
        let deadline = Deadline::fence();
        let number = self.target(&group, &user, deadline).await?;
        let identity = &self.member.identity;
        let command = rpc!(FenceRequest::Kick {
            user,
            number,
            by: Some(identity.number),
            since: None,
            note: Note::with_reason(reason),
        })
        .of(&identity.app, &group);
        self.fence(request, &group, number, &command, deadline).await
    }

    pub(super) async fn mute(&self, mute: Mute) -> Result<Response, Rejection> {
        let Mute {
            request,
            group,
            user,
            until_ms,
            reason,
        } = mute;
        let deadline = Deadline::fence();
        let number = self.target(&group, &user, deadline).await?;
        let identity = &self.member.identity;
        let command = rpc!(FenceRequest::Mute {
            user,
            number,
            until_ms: match until_ms {
                0 => 0,
                _ => self.to_core_clock(until_ms),
            },
            by: Some(identity.number),
            note: Note::with_reason(reason),
        })
        .of(&identity.app, &group);
        self.fence(request, &group, number, &command, deadline).await
    }

    /// The number of the user to kick, mute or ban. An unknown name yields 0, which is never issued, so management refuses a kick or
    /// a mute as for any other non-member.
    pub(super) async fn target(
        &self,
        group: &GroupId,
        user: &UserId,
        deadline: Deadline,
    ) -> Result<UserNumber, Rejection> {
        let directory = &self.context.directory;
        let deadline = deadline.urgent();
        // Only members learn the result. The lookups run concurrently, because each is slow during a peak.
        let grant = directory.grant(&self.member.identity, group, deadline);
        let lookup = async {
            Ok(directory
                .find_user(&self.member.identity.app, user, deadline)
                .await)
        };
        let (_, lookup) = futures_util::future::try_join(grant, lookup).await?;
        Ok(lookup?.unwrap_or_default())
    }

    pub(super) async fn fence(
        &self,
        id: RequestId,
        group: &GroupId,
        number: UserNumber,
        request: &Rpc<response::Fenced>,
        deadline: Deadline,
    ) -> Result<Response, Rejection> {
        let reply = self.call_group(group, request, deadline).await;
        self.after_revocation(group, number, &reply);
        let fenced = reply?;
        Ok(Message::from(Fenced {
            request: id,
            version: fenced.version,
            pending: fenced.pending,
            more: fenced.more,
        })
        .into())
    }

    /// Always fetches a fresh grant, because a cached one may predate a change.
    async fn read_rights(&self, read: ReadRights) -> Result<Response, Rejection> {
        let directory = &self.context.directory;
        let identity = &self.member.identity;
        let deadline = Deadline::start();
        let mut granted = directory.fresh_grant(identity, &read.group, deadline).await?;
        if !granted.fresh {
            // The lookup joined a request that started before this one.
            granted = directory.fresh_grant(identity, &read.group, deadline).await?;
        }
        let malformed = |error: ClusterDecodeError| Rejection::new(Code::Internal, error.to_string());
        let claims = granted.grant.read().map_err(malformed)?;
        let is_muted = claims.muted_until > self.core_now_ms();
        let rights = Rights {
            request: read.request,
            permissions: claims.permissions.names().map(str::to_owned).collect(),
            roles: claims.roles.into_iter().map(|role| role.name).collect(),
            muted_until_ms: if is_muted {
                self.to_client_clock(claims.muted_until)
            } else {
                0
            },
            reactions: granted.grant.allowed_reactions().map_err(malformed)?,
        };
        Ok(Message::from(rights).into())
    }

    /// Converts a time from the core's clock to the client's.
    pub(super) fn to_client_clock(&self, unix_ms: u64) -> u64 {
        let core_ms = self.to_core_clock(unix_ms);
        match core_ms >= unix_ms {
            true => unix_ms.saturating_sub(core_ms - unix_ms),
            false => unix_ms.saturating_add(unix_ms - core_ms),
        }
    }
}
