//! Lists, counts, looks up and searches a group's members. Nothing is cached: the management shard authorizes and answers each request.

use throng_protocol::cluster::names::{NameQuery, NamesRequest};
use throng_protocol::cluster::spec::Feature;
use throng_protocol::cluster::{GroupRequest, MEMBERS_UNSUPPORTED, MemberQuery};
use throng_protocol::code::Code;
use throng_protocol::ids::GroupId;
use throng_protocol::message::{
    FindMembers, Member, MemberMatch, MemberMatches, Members, Message, ReadMembers, RequestId, SearchMembers,
};
use throng_protocol::rpc;

use super::{Requests, Response, handlers};
use crate::rejection::Rejection;
use crate::upstream::Deadline;

handlers! {
    ReadMembers by read_members,
    FindMembers by find_members,
    SearchMembers by search_members,
}

impl Requests {
    async fn read_members(&self, read: ReadMembers) -> Result<Response, Rejection> {
        let query = MemberQuery::Page {
            channel: read.channel,
            cursor: Some(read.cursor).filter(|cursor| !cursor.is_empty()),
            limit: read.limit,
        };
        self.members(read.request, &read.group, query, Deadline::start())
            .await
    }

    async fn find_members(&self, find: FindMembers) -> Result<Response, Rejection> {
        let app = &self.member.identity.app;
        let deadline = Deadline::start();
        // Registers no user: an unknown name resolves to a number that is no member's.
        let numbers = self.context.directory.numbers(app, &find.users, deadline).await?;
        self.members(find.request, &find.group, MemberQuery::Find(numbers), deadline)
            .await
    }

    async fn search_members(&self, search: SearchMembers) -> Result<Response, Rejection> {
        let identity = &self.member.identity;
        let request = rpc!(NamesRequest::Members {
            app: identity.app.clone(),
            group: search.group.clone(),
            by: Some(identity.number),
            channel: search.channel,
            query: NameQuery {
                prefix: search.prefix,
                limit: search.limit
            },
        });
        let result = self.call_group(&search.group, &request, Deadline::start()).await;
        let result = result.map_err(|error| error.requiring(Feature::NAME_SEARCH))?;
        let members = result.matches.into_iter().map(|found| MemberMatch {
            member: Member {
                user: found.user,
                number: found.number,
                roles: found.roles,
            },
            display_name: found.display_name,
        });
        Ok(Message::from(MemberMatches {
            request: search.request,
            members: members.collect(),
            incomplete: result.is_incomplete,
        })
        .into())
    }

    async fn members(
        &self,
        request: RequestId,
        group: &GroupId,
        query: MemberQuery,
        deadline: Deadline,
    ) -> Result<Response, Rejection> {
        let identity = &self.member.identity;
        let list = rpc!(GroupRequest::ListMembers {
            by: identity.number,
            query,
        })
        .of(&identity.app, group);
        let page = match self.call_group(group, &list, deadline).await {
            Ok(page) => page,
            Err(error) if error.unsupported => {
                return Err(Rejection::new(Code::NotSupported, MEMBERS_UNSUPPORTED));
            }
            Err(error) => return Err(error),
        };
        let members = page.members.into_iter().map(|member| Member {
            user: member.user,
            number: member.number,
            roles: member.roles,
        });
        Ok(Message::from(Members {
            request,
            members: members.collect(),
            next: page.next.unwrap_or_default(),
            count: page.count,
        })
        .into())
    }
}
