//! Handlers for banning, unbanning and listing bans. The group's management shard authorizes and executes them.

use throng_protocol::cluster::bans::{BanRequest, BanUsers};
use throng_protocol::cluster::sanctions::Note;
use throng_protocol::cluster::{GroupRequest, Rpc};
use throng_protocol::code::Code;
use throng_protocol::ids::{GroupId, UserNumber};
use throng_protocol::limits::BANS_LISTED_MAX;
use throng_protocol::message::{Ban, BannedUser, Bans, Fenced, Message, ReadBans, Unban};
use throng_protocol::rpc;

use super::{Requests, Response, done, handlers};
use crate::rejection::Rejection;
use crate::upstream::Deadline;

const UNSUPPORTED: &str =
    "bans need cluster version 4; upgrade all nodes, then run `throng ctl upgrade finish`";

handlers! {
    Ban by ban,
    Unban by unban,
    ReadBans by read_bans,
}

impl Requests {
    async fn ban(&self, ban: Ban) -> Result<Response, Rejection> {
        let identity = &self.member.identity;
        let group = &ban.group;
        let deadline = Deadline::fence().urgent();
        let mut request = BanUsers {
            by: Some(identity.number),
            until_ms: match ban.until_ms {
                0 => 0,
                // A time in the distant past must not turn into 0, which means permanent.
                until_ms => self.to_core_clock(until_ms).max(1),
            },
            delete_messages_s: ban.delete_messages_s,
            note: Note::with_reason(ban.reason),
            ..BanUsers::default()
        };
        let mut number = self.target(group, &ban.user, deadline).await?;
        if number == UserNumber::default() {
            // A ban needs a user number. Validate the request first, so that a refused one registers no name.
            self.call_bans(group, rpc!(BanRequest::Ban(request.clone())), deadline)
                .await?;
            number = self
                .context
                .directory
                .user(&identity.app, &ban.user, deadline)
                .await?;
        }
        request.users.push((ban.user.clone(), number));
        let reply = self
            .call_bans(group, rpc!(BanRequest::Ban(request)), deadline)
            .await;
        self.after_revocation(group, number, &reply);
        let (_, fenced) = reply?;
        Ok(Message::from(Fenced {
            request: ban.request,
            version: fenced.version,
            pending: fenced.pending,
            more: fenced.more,
        })
        .into())
    }

    async fn unban(&self, Unban { request, group, user }: Unban) -> Result<Response, Rejection> {
        let deadline = Deadline::start();
        let unban = rpc!(BanRequest::Unban {
            number: self.target(&group, &user, deadline).await?,
            by: Some(self.member.identity.number),
            note: Note::default()
        });
        self.call_bans(&group, unban, deadline).await?;
        Ok(done(request))
    }

    async fn read_bans(
        &self,
        ReadBans {
            request,
            group,
            after,
        }: ReadBans,
    ) -> Result<Response, Rejection> {
        let list = rpc!(BanRequest::List {
            after: UserNumber(after),
            limit: BANS_LISTED_MAX as u32,
            by: Some(self.member.identity.number),
        });
        let page = self.call_bans(&group, list, Deadline::start()).await?;
        let bans = page.bans.into_iter().map(|ban| {
            // Members do not learn the names of the app's employees.
            let attribution = ban.attribution.unwrap_or_default();
            BannedUser {
                user: ban.user,
                until_ms: match ban.until_ms {
                    0 => 0,
                    until_ms => self.to_client_clock(until_ms),
                },
                by: attribution.by.map(|(user, _)| user),
                reason: attribution.note.reason,
                locked: ban.is_locked,
            }
        });
        let bans = bans.collect();
        let next = page.next.unwrap_or_default().0;
        Ok(Message::from(Bans { request, bans, next }).into())
    }

    async fn call_bans<T>(
        &self,
        group: &GroupId,
        request: Rpc<T, GroupRequest>,
        deadline: Deadline,
    ) -> Result<T, Rejection> {
        let request = request.of(&self.member.identity.app, group);
        match self.call_group(group, &request, deadline).await {
            Err(error) if error.unsupported => Err(Rejection::new(Code::NotSupported, UNSUPPORTED)),
            reply => reply,
        }
    }
}
