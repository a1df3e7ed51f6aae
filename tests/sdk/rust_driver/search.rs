//! Searching messages and members.

use anyhow::Result;
use serde_json::{Value, json};
use throng_client::{ChannelId, Client, MemberMatch, MemberSearch, SearchHit, SearchQuery, UserId};

use crate::json::{self, Arguments};

pub async fn page(client: &Client, request: Arguments<'_>) -> Result<Value> {
    let mut query = SearchQuery::new(request.text("query"));
    query.channels = request.names("channels", ChannelId::new)?;
    query.sender = request.optional("sender").map(UserId::new).transpose()?;
    (query.since_ms, query.until_ms) = (request.number("since_ms"), request.number("until_ms"));
    (query.has_attachment, query.limit) = (request.flag("has_attachment"), request.limit()?);
    query.cursor = request.optional("cursor").map(str::to_owned);
    let page = client.search(&request.group()?, &query).await?;
    let hit = |of: &SearchHit| json!({"channel": of.channel.as_str(), "message": json::entry(&of.message)});
    let hits: Value = page.hits.iter().map(hit).collect();
    Ok(json!({"hits": hits, "next": page.next, "missing": page.missing, "unindexed": page.unindexed}))
}

pub async fn members(client: &Client, request: Arguments<'_>) -> Result<Value> {
    let mut search = MemberSearch::new(request.text("prefix")).limit(request.limit()?);
    if let Some(channel) = request.channel()? {
        search = search.channel(channel);
    }
    let found = client.search_members(&request.group()?, search).await?;
    let member = |of: &MemberMatch| json!({"user": of.user.as_str(), "display_name": of.display_name, "roles": json::names(&of.roles)});
    let members: Value = found.members.iter().map(member).collect();
    Ok(json!({"members": members, "incomplete": found.incomplete}))
}
