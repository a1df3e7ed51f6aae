//! The search for members and users by name: a distributed join of a group's members with the index on the directory shards.
//!
//! Either side can be huge, so the plan adapts. It walks the index in growing steps, and keeps the members. If that has read as many
//! candidates as the group has members, it reads the members' names instead. So the cost follows the smaller side, and never the size of a
//! large group. No query is ever logged.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::future::join_all;
use throng_protocol::cluster::names::{
    NameMatch, NameMatches, NameQuery, NamesReply, NamesRequest, TermPosition,
};
use throng_protocol::cluster::spec::Feature;
use throng_protocol::cluster::{Refusal, ReplyResult, Rpc};
use throng_protocol::code::Code;
use throng_protocol::ids::{AppId, GroupRef, ShardId, UserId, UserNumber};
use throng_protocol::limits::{DISPLAY_NAME_BYTES_MAX, MEMBERS_MAX, NAME_MATCHES_DEFAULT};
use throng_protocol::placement::{PlacementKey, Plane};
use throng_protocol::{rpc, sort};
use throng_search::names;
use throng_state::query::names::{self as stored, Scope};
use tokio::task::yield_now;

use super::{Context, forward, outage, upgrade};
use crate::limits::{
    NAME_SEARCH_CANDIDATES_MAX, NAME_SEARCH_MEMBERS_MAX, NAME_SEARCH_SMALL_GROUP, NAME_SEARCH_STEP_RECORDS,
};
use crate::refusal::refused;
use crate::shard::replica::Replica;

/// A user, under a term that has the prefix.
type Candidate = (TermPosition, UserId);

pub(super) async fn execute(ctx: &Context, request: NamesRequest) -> ReplyResult {
    let reply = match request {
        NamesRequest::Members {
            app,
            group,
            by,
            channel,
            query,
        } => {
            let replica = ctx.cluster.group_replica(&app, &group)?;
            replica.linearize().await?;
            upgrade::require(ctx, &replica, Feature::NAME_SEARCH)?;
            let group = GroupRef {
                app: &app,
                group: &group,
            };
            let scope = replica
                .read(|view| Scope::authorize(view, group, by, channel.as_ref()))
                .await??;
            NamesReply::Matches(
                Search::new(ctx, &app, &query, Some((&replica, &scope)))?
                    .run()
                    .await?,
            )
        }
        NamesRequest::Users { app, query } => {
            Feature::NAME_SEARCH.check(ctx.cluster.level())?;
            NamesReply::Matches(Search::new(ctx, &app, &query, None)?.run().await?)
        }
        NamesRequest::Terms {
            shard,
            app,
            prefix,
            after,
            limit,
        } => {
            let replica = ctx.cluster.replica_of(shard, Plane::Management)?;
            replica.check_lease().await?;
            let limit = NAME_SEARCH_STEP_RECORDS.min(limit as usize);
            NamesReply::Terms(
                replica
                    .read(|view| stored::terms(view, &app, &prefix, after.as_ref(), limit))
                    .await?,
            )
        }
        NamesRequest::DisplayNames { shard, users } => {
            let replica = ctx.cluster.replica_of(shard, Plane::Management)?;
            replica.check_lease().await?;
            NamesReply::DisplayNames(replica.read(|view| stored::display_names(view, &users)).await?)
        }
    };
    Ok(reply.into())
}

struct Search<'a> {
    ctx: &'a Context,
    app: &'a AppId,
    /// `None` in a search of all users.
    group: Option<(&'a Replica, &'a Scope<'a>)>,
    prefix: String,
    limit: usize,
    /// The best matches so far, ascending. One more than `limit` shows that the page is not all.
    found: Vec<Candidate>,
    /// The directory shards that have failed. They are not called again.
    failed: BTreeSet<ShardId>,
}

impl<'a> Search<'a> {
    fn new(
        ctx: &'a Context,
        app: &'a AppId,
        query: &NameQuery,
        group: Option<(&'a Replica, &'a Scope<'a>)>,
    ) -> Result<Self, Refusal> {
        let prefix = names::term(&query.prefix);
        if prefix.is_empty() || query.prefix.len() > DISPLAY_NAME_BYTES_MAX {
            let text =
                format!("prefix: expected a visible character, and at most {DISPLAY_NAME_BYTES_MAX} bytes");
            return Err(refused(Code::InvalidField, text));
        }
        let limit = match query.limit as usize {
            0 => NAME_MATCHES_DEFAULT,
            limit => limit.min(MEMBERS_MAX),
        };
        Ok(Self {
            ctx,
            app,
            group,
            prefix,
            limit,
            found: Vec::new(),
            failed: BTreeSet::new(),
        })
    }

    async fn run(mut self) -> Result<NameMatches, Refusal> {
        let is_exact = match self
            .group
            .filter(|(_, scope)| scope.members <= NAME_SEARCH_MEMBERS_MAX)
        {
            Some((replica, scope)) => {
                if scope.members <= NAME_SEARCH_SMALL_GROUP || !self.walk_index(scope.members).await? {
                    self.scan_members(replica, scope).await?;
                }
                true
            }
            None => self.walk_index(NAME_SEARCH_CANDIDATES_MAX).await?,
        };
        let has_more = self.found.len() > self.limit;
        let page = self
            .found
            .drain(..)
            .take(self.limit)
            .map(|((_, number), user)| (user, number))
            .collect();
        let mut matches = self.with_display_names(page).await?;
        if let Some((replica, scope)) = self.group {
            for found in &mut matches {
                found.roles = replica.read(|view| scope.roles(view, found.number)).await?;
            }
        }
        let is_incomplete = has_more || !is_exact || !self.failed.is_empty();
        Ok(NameMatches {
            matches,
            is_incomplete,
        })
    }

    /// Merges the indexes of all directory shards. Returns whether that has found the first matches for certain, within `budget` entries.
    async fn walk_index(&mut self, budget: u64) -> Result<bool, Refusal> {
        let mut budget = usize::try_from(budget).unwrap_or(usize::MAX);
        let shards = self
            .ctx
            .cluster
            .state()?
            .map
            .shard_ids(Plane::Management)
            .collect::<Vec<_>>();
        let mut cursors: Vec<(ShardId, Option<TermPosition>)> =
            shards.iter().map(|shard| (*shard, None)).collect();
        // Twice a shard's share of the page is usually enough if most candidates are members.
        let mut step = (2 * (self.limit + 1)).div_ceil(shards.len().max(2));
        let mut is_indexed = true;
        while !cursors.is_empty() && budget > 0 {
            step = step
                .min(NAME_SEARCH_STEP_RECORDS)
                .min(budget.div_ceil(cursors.len()));
            budget = budget.saturating_sub(step * cursors.len());
            let requests = cursors.drain(..).map(|(shard, after)| {
                let request = rpc!(NamesRequest::Terms {
                    shard,
                    app: self.app.clone(),
                    prefix: self.prefix.clone(),
                    after,
                    limit: u32::try_from(step).unwrap_or(u32::MAX),
                });
                (shard, request)
            });
            let requests = requests.collect();
            for (shard, page) in self.call_all(requests).await {
                is_indexed &= page.is_complete;
                if let Some(next) = page.next {
                    cursors.push((shard, Some(self.skip_non_members(next).await?)));
                }
                self.add(page.entries).await?;
            }
            if let Some((last, _)) = self.found.get(self.limit) {
                cursors.retain(|(_, after)| after.as_ref() < Some(last));
            }
            step *= 4;
        }
        Ok(cursors.is_empty() && is_indexed)
    }

    /// Advances a position to just before the next member (a leapfrog join). Otherwise the users who share a common name could use up
    /// the budget before the members among them.
    async fn skip_non_members(&self, (term, after): TermPosition) -> Result<TermPosition, Refusal> {
        let Some((replica, scope)) = self.group else {
            return Ok((term, after));
        };
        let next = replica.read(|view| scope.page(view, after, 1)).await?.pop();
        let last_skipped = next.map_or(u64::MAX, |(_, number)| number.0 - 1);
        Ok((term, UserNumber(last_skipped)))
    }

    /// Matches the names of all members.
    async fn scan_members(&mut self, replica: &Replica, scope: &Scope<'_>) -> Result<(), Refusal> {
        let mut after = UserNumber(0);
        loop {
            let page = replica
                .read(|view| scope.page(view, after, NAME_SEARCH_STEP_RECORDS))
                .await?;
            let next = page.get(NAME_SEARCH_STEP_RECORDS - 1).map(|(_, number)| *number);
            let mut candidates = Vec::new();
            for member in self.with_display_names(page).await? {
                let mut terms = names::display_terms(&member.display_name);
                terms.push(names::term(member.user.as_str()));
                let first = terms
                    .into_iter()
                    .filter(|term| term.starts_with(&self.prefix))
                    .min();
                candidates.extend(first.map(|term| ((term, member.number), member.user)));
            }
            self.add(candidates).await?;
            let Some(next) = next else { return Ok(()) };
            after = next;
        }
    }

    /// Keeps the candidates that belong on the page.
    async fn add(&mut self, mut candidates: Vec<Candidate>) -> Result<(), Refusal> {
        if let Some((last, _)) = self.found.get(self.limit) {
            candidates.retain(|(position, _)| position < last);
        }
        if let Some((replica, scope)) = self.group {
            let is_member: Vec<bool> = replica
                .read(|view| {
                    candidates
                        .iter()
                        .map(|((_, number), _)| scope.contains(view, *number))
                        .collect()
                })
                .await?;
            let mut is_member = is_member.into_iter();
            candidates.retain(|_| is_member.next() == Some(true));
        }
        self.found.append(&mut candidates);
        sort::sort_by(&mut self.found, Ord::cmp);
        let mut seen = BTreeSet::new();
        self.found.retain(|((_, number), _)| seen.insert(*number));
        self.found.truncate(self.limit + 1);
        yield_now().await;
        Ok(())
    }

    /// Reads the display names of users, and leaves out erased ones. Those of a shard that fails get an empty one.
    async fn with_display_names(
        &mut self,
        users: Vec<(UserId, UserNumber)>,
    ) -> Result<Vec<NameMatch>, Refusal> {
        let mut by_shard: BTreeMap<ShardId, Vec<usize>> = BTreeMap::new();
        for (index, (user, _)) in users.iter().enumerate() {
            let shard = self
                .ctx
                .cluster
                .shard_of(PlacementKey::Directory(self.app, user))?;
            by_shard.entry(shard).or_default().push(index);
        }
        let requests = by_shard.iter().map(|(&shard, indexes)| {
            let users = indexes.iter().map(|index| users[*index].1).collect();
            (shard, rpc!(NamesRequest::DisplayNames { shard, users }))
        });
        let requests = requests.collect();
        let mut display_names = vec![Some(String::new()); users.len()];
        for (shard, found) in self.call_all(requests).await {
            for (index, display_name) in by_shard[&shard].iter().zip(found) {
                display_names[*index] = display_name;
            }
        }
        let matches = users
            .into_iter()
            .zip(display_names)
            .filter_map(|((user, number), display_name)| {
                Some(NameMatch {
                    user,
                    number,
                    display_name: display_name?,
                    roles: Vec::new(),
                })
            });
        Ok(matches.collect())
    }

    /// The replies of the shards that answer.
    async fn call_all<T>(&mut self, requests: Vec<(ShardId, Rpc<T>)>) -> Vec<(ShardId, T)> {
        let ctx = self.ctx;
        let mut calls = Vec::new();
        for (shard, request) in requests {
            if outage::is_down(ctx, shard) {
                self.failed.insert(shard);
            } else if !self.failed.contains(&shard) {
                calls.push(async move { (shard, forward::call_typed(ctx, shard, &request).await) });
            }
        }
        let mut replies = Vec::new();
        for (shard, reply) in join_all(calls).await {
            match reply {
                Ok(reply) => replies.push((shard, reply)),
                Err(_) => self.failed.extend([shard]),
            }
        }
        replies
    }
}
