//! Search: a scatter-gather from the leader of a group's management shard to the shards of its channels.
//!
//! This file authorizes a search and selects its channels. No query is ever logged.

mod admission;
mod gather;
mod shard;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use throng_protocol::cluster::search::{Criteria, HitPage, SearchReply, SearchRequest};
use throng_protocol::cluster::spec::Feature;
use throng_protocol::cluster::{ChannelInfo, Grant, Refusal, Reply, ReplyResult, Rpc, UserRequest};
use throng_protocol::code::Code;
use throng_protocol::ids::{AppId, ChannelId, ChannelNumber, GroupRef, ShardId, UserId, UserNumber};
use throng_protocol::limits::{
    SEARCH_CHANNELS_MAX, SEARCH_FILTER_CHANNELS_MAX, SEARCH_HITS_DEFAULT, SEARCH_HITS_MAX,
};
use throng_protocol::placement::PlacementKey;
use throng_protocol::rpc;
use throng_search::Query;
use throng_state::{ApplyError, View, query};
use tokio::time::{Instant, timeout_at};

use super::management::{group_unknown, issue_grant};
use super::{Context, forward, outage, profiles, upgrade};
use crate::refusal::refused;
use crate::settings::SearchEngine;
use crate::shard::indexer;
use crate::shard::replica::Replica;
pub(crate) use admission::Admission;
use gather::ScatterGather;

/// The fields of [`SearchRequest::Group`].
struct Search<'a> {
    group: GroupRef<'a>,
    reader: Option<(UserId, UserNumber)>,
    channels: Vec<ChannelId>,
    sender: Option<UserId>,
    criteria: Criteria,
}

pub(super) async fn execute(ctx: &Context, request: SearchRequest) -> ReplyResult {
    let reply = match request {
        SearchRequest::Group {
            app,
            group,
            reader,
            channels,
            sender,
            criteria,
        } => {
            let app = &app;
            let group = &group;
            let started = Instant::now();
            let search = Search {
                group: GroupRef { app, group },
                reader,
                channels,
                sender,
                criteria,
            };
            let result = search.run(ctx).await;
            ctx.cluster.counters().search.count(&result, started.elapsed());
            SearchReply::Found(result?)
        }
        SearchRequest::Shard {
            shard,
            channels,
            grant,
            sender,
            criteria,
        } => {
            SearchReply::Found(shard::search(ctx, shard, &channels, grant.as_ref(), sender, &criteria).await?)
        }
        SearchRequest::Hidden { grant, messages, .. } => {
            SearchReply::Hidden(super::hidden::are_hidden(ctx, &grant, &messages).await?)
        }
        SearchRequest::Status => SearchReply::Status(indexer::status(&ctx.cluster.shards)),
        SearchRequest::Rebuild { shard } => SearchReply::Status(indexer::rebuild(&ctx.cluster.shards, shard)),
    };
    Ok(Reply::Search(Box::new(reply)))
}

impl Search<'_> {
    async fn run(&self, ctx: &Context) -> Result<HitPage, Refusal> {
        let replica = ctx.cluster.group_replica(self.group.app, self.group.group)?;
        // First, so that an outsider learns nothing from the other errors.
        let grant = self.authorize(ctx, &replica).await?;
        upgrade::require(ctx, &replica, Feature::SEARCH)?;
        // Before any call to another shard.
        if let Some((_, number)) = &self.reader {
            let rate = ctx.cluster.settings().borrow().search.user_rate;
            ctx.searches
                .charge(self.group, *number, rate, ctx.started.elapsed())?;
        }
        let prepared_by = deadline(ctx);
        require_enabled(ctx, self.group.app, prepared_by).await?;
        let limit = self.validate()?;
        let overloads = &ctx.cluster.counters().overloads;
        let _permit = ctx
            .searches
            .group_permit(self.group, prepared_by, overloads)
            .await?;
        let shards = self.shards(&replica).await?;
        let sender = match &self.sender {
            Some(user) => match known_number(ctx, self.group.app, user, prepared_by).await? {
                None => return Ok(HitPage::default()),
                number => number,
            },
            None => None,
        };
        let mut gather = ScatterGather {
            grant,
            session: self.session_shard(ctx)?,
            sender,
            criteria: &self.criteria,
            limit,
            deadline: deadline(ctx),
        };
        let (page, is_grant_stale) = gather.run(ctx, &shards).await;
        if !is_grant_stale {
            return Ok(page);
        }
        // The reader's rights have changed meanwhile, so the channels may have too.
        gather.grant = self.authorize(ctx, &replica).await?;
        let shards = self.shards(&replica).await?;
        Ok(gather.run(ctx, &shards).await.0)
    }

    /// A fresh grant of the reader; `None` for the app.
    async fn authorize(&self, ctx: &Context, replica: &Replica) -> Result<Option<Grant>, Refusal> {
        let GroupRef { app, group } = self.group;
        replica.linearize().await?;
        let Some((user, number)) = &self.reader else {
            let info = replica.read(|view| query::group_info(view, app, group)).await?;
            return info.map(|_| None).ok_or_else(|| group_unknown(group));
        };
        let status = replica
            .read(|view| query::member_status(view, app, group, *number))
            .await?;
        issue_grant(ctx, replica, self.group, user, *number, status).map(Some)
    }

    /// Checks the request, and returns its page size.
    fn validate(&self) -> Result<usize, Refusal> {
        let criteria = &self.criteria;
        let has_filter = !self.channels.is_empty()
            || self.sender.is_some()
            || criteria.has_attachment
            || criteria.since_ms.max(criteria.until_ms) > 0;
        let problem = if parse(criteria)?.is_empty() && !has_filter {
            "a search needs a `query` or a filter".to_owned()
        } else if (1..=criteria.since_ms).contains(&criteria.until_ms) {
            "`until_ms` must be after `since_ms`".to_owned()
        } else if self.channels.len() > SEARCH_FILTER_CHANNELS_MAX {
            format!("a search names at most {SEARCH_FILTER_CHANNELS_MAX} `channels`")
        } else {
            match criteria.limit as usize {
                0 => return Ok(SEARCH_HITS_DEFAULT),
                limit @ 1..=SEARCH_HITS_MAX => return Ok(limit),
                limit => format!("`limit` is at most {SEARCH_HITS_MAX}, not {limit}"),
            }
        };
        Err(refused(Code::InvalidField, problem))
    }

    /// The channels to search, by shard.
    async fn shards(&self, replica: &Replica) -> Result<BTreeMap<ShardId, BTreeSet<ChannelNumber>>, Refusal> {
        let channels = replica.read(|view| self.readable_channels(view)).await?;
        if channels.len() < self.channels.len() {
            // The same for a missing and an inaccessible channel.
            return Err(refused(Code::ChannelUnknown, "the group has no such channel"));
        }
        if channels.len() > SEARCH_CHANNELS_MAX {
            let text =
                format!("a search covers at most {SEARCH_CHANNELS_MAX} channels; name some in `channels`");
            return Err(refused(Code::InvalidField, text));
        }
        let mut shards = BTreeMap::<_, BTreeSet<_>>::new();
        for info in channels {
            shards.entry(info.shard).or_default().insert(info.number);
        }
        Ok(shards)
    }

    /// Those of the named channels that the reader can access. Without names it is all of them, up to one above the limit.
    fn readable_channels(&self, view: &dyn View) -> Result<Vec<ChannelInfo>, ApplyError> {
        let GroupRef { app, group } = self.group;
        let mut channels = Vec::new();
        let mut after = None;
        match (&self.reader, self.channels.is_empty()) {
            (Some((_, number)), false) => {
                return query::accessible(view, self.group, *number, &self.channels);
            }
            (None, false) => {
                let find = |name| query::channel_by_name(view, app, group, name).transpose();
                return self.channels.iter().filter_map(find).collect();
            }
            (Some((_, number)), true) => loop {
                let capacity = SEARCH_CHANNELS_MAX + 1 - channels.len();
                let page = query::member_channels(view, app, group, *number, after.as_ref(), capacity)?;
                let Some(page) = page else { break };
                channels.extend(page.channels);
                after = page.looked;
                if after.is_none() || channels.len() > SEARCH_CHANNELS_MAX {
                    break;
                }
            },
            (None, true) => channels = query::channels(view, app, group, None, SEARCH_CHANNELS_MAX + 1)?,
        }
        Ok(channels.into_iter().map(|channel| channel.info).collect())
    }

    /// The shard with the reader's hidden messages. An older cluster may have none.
    fn session_shard(&self, ctx: &Context) -> Result<Option<ShardId>, Refusal> {
        let Some((user, _)) = &self.reader else {
            return Ok(None);
        };
        let state = ctx.cluster.state()?;
        let shard = state.map.shard_of(PlacementKey::Session(self.group.app, user));
        Ok(shard.map(|shard| shard.id))
    }
}

async fn require_enabled(ctx: &Context, app: &AppId, deadline: Instant) -> Result<(), Refusal> {
    let engine = ctx.cluster.settings().borrow().search.engine;
    if engine == SearchEngine::None {
        let text = "this cluster has no search engine; its operator can set `search.engine`";
        return Err(refused(Code::NotSupported, text));
    }
    let settings = timeout_at(deadline, profiles::settings(ctx, app)).await;
    if !settings.map_err(|_| no_reply())??.search {
        let text = "search is off; the app can enable `search` with `PATCH /v1/settings`";
        return Err(refused(Code::NotSupported, text));
    }
    Ok(())
}

async fn known_number(
    ctx: &Context,
    app: &AppId,
    user: &UserId,
    deadline: Instant,
) -> Result<Option<UserNumber>, Refusal> {
    let app = app.clone();
    let user = user.clone();
    let request = rpc!(UserRequest::KnownNumber { app, user });
    call(ctx, request, deadline).await
}

/// Executes a leaf request at the leader of its shard.
async fn call<T>(ctx: &Context, request: Rpc<T>, deadline: Instant) -> Result<T, Refusal> {
    let shard = forward::shard_for(ctx, request.request().spec())?;
    if outage::is_down(ctx, shard) || Instant::now() >= deadline {
        return Err(no_reply());
    }
    match timeout_at(deadline, forward::call_typed(ctx, shard, &request)).await {
        // The caller would take a redirect for one within its own shard.
        Ok(Err(Refusal::NotLeader { .. })) | Err(_) => Err(no_reply()),
        Ok(reply) => reply,
    }
}

fn parse(criteria: &Criteria) -> Result<Query, Refusal> {
    Query::parse(&criteria.query).map_err(|error| refused(Code::InvalidField, format!("`query`: {error}")))
}

/// The end of a step that starts now.
fn deadline(ctx: &Context) -> Instant {
    Instant::now() + Duration::from_millis(ctx.cluster.settings().borrow().search.timeout_ms)
}

fn no_reply() -> Refusal {
    refused(
        Code::Unavailable,
        "a shard did not answer within the deadline of a search",
    )
}
