//! Push requests to message shards: the channels with new entries, and their messages.

use std::collections::BTreeSet;

use throng_protocol::cluster::Refusal;
use throng_protocol::cluster::push::{MessageSelection, PushReply};
use throng_protocol::ids::{AppId, ChannelNumber, ShardId};
use throng_protocol::model::ChannelInfo;
use throng_protocol::placement::{PlacementKey, Plane};
use throng_protocol::push::PollCursor;
use throng_state::query::{PushMessages, PushPoll};

use crate::dispatch::Context;
use crate::shard::replica::Replica;

/// A page of the channels of `owner`'s groups that have entries after a cursor.
pub(super) async fn poll(
    ctx: &Context,
    shard: ShardId,
    owner: ShardId,
    apps: Vec<AppId>,
    cursor: Option<PollCursor>,
) -> Result<PushReply, Refusal> {
    let replica = ctx.cluster.replica_of(shard, Plane::Message)?;
    replica.linearize().await?;
    let cluster = ctx.cluster.state()?;
    let apps = BTreeSet::from_iter(apps);
    let is_needed = |info: &ChannelInfo| {
        let home_shard = || cluster.map.shard_of(PlacementKey::Group(&info.app, &info.group));
        apps.contains(&info.app) && home_shard().is_some_and(|home_shard| home_shard.id == owner)
    };
    let poll = replica.read_steps(
        || resume(&replica, cursor),
        |poll, view| poll.step(view, is_needed),
    );
    let (cursor, channels) = poll.await?.finish();
    Ok(PushReply::Poll { cursor, channels })
}

pub(super) async fn read(
    ctx: &Context,
    shard: ShardId,
    channels: Vec<(ChannelNumber, MessageSelection)>,
) -> Result<PushReply, Refusal> {
    let replica = ctx.cluster.replica_of(shard, Plane::Message)?;
    replica.linearize().await?;
    let messages = replica.read_steps(|| PushMessages::new(channels.clone()), PushMessages::step);
    Ok(PushReply::Messages(messages.await?.finish()))
}

/// Starts a page on a linearized replica, from the change log if that covers it.
fn resume(replica: &Replica, cursor: Option<PollCursor>) -> PushPoll {
    let index = replica.applied();
    let end = |cursor: &PollCursor| cursor.partial.map_or(0, |(until, _)| until).max(cursor.index);
    // A cursor beyond the log is from another cluster.
    let cursor = cursor.filter(|cursor| end(cursor) <= index);
    let cursor = cursor.unwrap_or(PollCursor { index, partial: None });
    match replica.changes().since(cursor.index) {
        // The change log is updated after the state, so it may end before `index`.
        (logged, Some(scopes)) if end(&cursor) <= logged => {
            let channels = scopes.iter().filter_map(|scope| scope.group().err());
            PushPoll::new(cursor, logged, Some(channels.collect()))
        }
        _ => PushPoll::new(cursor, index, None),
    }
}
