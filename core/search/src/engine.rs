//! The interface of a search engine, which the binary hands to a core node.

use std::collections::BTreeMap;
use std::fmt;
use std::pin::Pin;
use std::time::Duration;

use throng_protocol::cluster::ChannelInfo;
use throng_protocol::cluster::search::Cursor;
use throng_protocol::ids::{ChannelNumber, Seq, ShardId, Ts, UserNumber};

use crate::Query;

/// The result of a call to an [`Engine`].
pub type Call<'a, T> = Pin<Box<dyn Future<Output = Result<T, EngineError>> + Send + 'a>>;

/// A failed call. Its text is for operators, and contains no credential and no text of a message or query.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum EngineError {
    /// The index is missing, corrupt or of another format. The indexer destroys it and starts again.
    #[error("the index must be rebuilt: {0}")]
    Lost(String),
    /// A later call may succeed.
    #[error("{0}")]
    Unavailable(String),
}

/// One index per message shard. One task at a time calls the methods that write; reads may run beside it. No call blocks its caller's
/// thread.
pub trait Engine: fmt::Debug + Send + Sync + 'static {
    /// Its name in the settings.
    fn name(&self) -> &'static str;

    /// Whether all nodes use the same indexes, which only leaders write. Otherwise every replica has its own.
    fn is_shared(&self) -> bool;

    /// The shards for which this node's disk has an index.
    fn local_shards(&self) -> Call<'_, Vec<ShardId>>;

    /// Opens an index. Without one, it creates an empty one if `create` is set. Returns whether there is an index.
    fn open(&self, shard: ShardId, create: bool) -> Call<'_, bool>;

    /// The watermarks that some channels have, ascending by channel.
    fn watermarks(&self, shard: ShardId, selection: Selection) -> Call<'_, Vec<(ChannelNumber, Vec<u8>)>>;

    /// Applies a batch. After a failure or a crash, any part of it may be applied, but no watermark without the documents before it.
    fn write(&self, shard: ShardId, batch: Batch) -> Call<'_, ()>;

    /// [`Engine::write`] with the scope of each channel that gets documents. An index is used either with scopes or without.
    fn write_scoped(
        &self,
        shard: ShardId,
        batch: Batch,
        _scopes: BTreeMap<ChannelNumber, Scope>,
    ) -> Call<'_, ()> {
        self.write(shard, batch)
    }

    /// Removes a bounded number of a channel's documents below `before`. Returns whether none remains.
    fn trim(&self, shard: ShardId, channel: ChannelNumber, before: Seq, now_ms: u64) -> Call<'_, bool>;

    /// The first `lookup.limit` matches, descending by cursor; fewer only if there are no more.
    fn find(&self, shard: ShardId, lookup: Lookup) -> Call<'_, Vec<Candidate>>;

    /// [`Engine::find`] with the scope of the lookup's channels.
    fn find_scoped(&self, shard: ShardId, lookup: Lookup, _scope: Scope) -> Call<'_, Vec<Candidate>> {
        self.find(shard, lookup)
    }

    /// A bounded step of rewriting the index without the terms of removed documents. Returns whether the rewrite is complete.
    fn purge(&self, shard: ShardId) -> Call<'_, bool>;

    /// The size of an index, and whether it needs a purge.
    fn usage(&self, shard: ShardId) -> Call<'_, Usage>;

    /// Deletes an index, whatever its state. A missing one is no error.
    fn destroy(&self, shard: ShardId) -> Call<'_, ()>;
}

/// Some channels of an index.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Selection {
    /// At most 1,000.
    Listed(Vec<ChannelNumber>),
    /// The first `limit` with a greater number, at most 1,000.
    After { channel: ChannelNumber, limit: usize },
}

/// Identifies a group among those of all apps. A lookup covers one group, so an engine may partition its terms by it.
#[doc(hidden)]
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Scope(pub String);

impl Scope {
    /// The scope of a channel's group. Indexes depend on this encoding.
    pub fn of(channel: &ChannelInfo) -> Self {
        // No name has a control character.
        Self(format!("{}\0{}", channel.app.as_str(), channel.group.as_str()))
    }
}

/// Updates of an index, from one snapshot of the shard.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Batch {
    /// The time before the snapshot was taken, in Unix milliseconds. A shared engine refuses to overwrite a later batch, which fences a
    /// deposed leader.
    pub read_ms: u64,
    /// At most one per channel.
    pub updates: Vec<Update>,
}

/// The updates of one channel. A seq occurs at most once.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Update {
    pub channel: ChannelNumber,
    /// Messages that the index does not have, unless an earlier attempt wrote them.
    pub added: Vec<Document>,
    /// Messages whose earlier text may be in the index.
    pub replaced: Vec<Document>,
    pub removed: Vec<Seq>,
    /// The indexer's progress, which is opaque to the engine. `None` deletes it.
    pub watermark: Option<Vec<u8>>,
}

/// The searchable parts of a message.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Document {
    pub seq: Seq,
    pub ts: Ts,
    pub sender: UserNumber,
    pub has_attachment: bool,
    /// The body's text or JSON strings, and the file names. The engine tokenizes them, outside the node's runtime.
    pub texts: Vec<String>,
}

/// A query of one index.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Lookup {
    /// It may be empty.
    pub query: Query,
    /// Between 1 and 1,000.
    pub channels: Vec<ChannelNumber>,
    pub sender: Option<UserNumber>,
    pub has_attachment: bool,
    /// The inclusive lower bound.
    pub since: Ts,
    /// The exclusive upper bound.
    pub before: Cursor,
    pub limit: usize,
    /// The call fails after this time, which includes waiting for a thread.
    pub timeout: Duration,
}

/// A position that an index proposes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Candidate {
    pub cursor: Cursor,
    pub seq: Seq,
}

/// See [`Engine::usage`].
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Usage {
    pub bytes: u64,
    /// The time of the first removal or replacement since the start of the last complete purge. It survives a restart.
    pub unpurged_since_ms: Option<u64>,
}
