//! The requests that all readers of a message's files share: the message's current state, and its download URLs. The caller authorizes
//! each reader.

use std::sync::Arc;
use std::time::Duration;

use throng_protocol::cluster::files::{FilesRequest, SignedUrls};
use throng_protocol::cluster::{ChannelInfo, Entry, Grant, Requester};
use throng_protocol::ids::{ChannelNumber, Position, Seq};
use throng_protocol::rpc;
use tokio::time::Instant;

use super::{Cache, Coalesce};
use crate::limits::{FILE_URLS_CACHED_MAX, FILE_URLS_SHARED_DIVISOR};
use crate::rejection::Rejection;
use crate::upstream::{Deadline, PageQuery, Upstream};

type Key = (ChannelNumber, Position);

/// Download URLs, with a time at or before their signing.
#[derive(Debug)]
pub(crate) struct SignedUrlEntry {
    pub signed: SignedUrls,
    at: Instant,
}

impl SignedUrlEntry {
    fn lifetime(&self) -> Duration {
        Duration::from_millis(self.signed.expires_in_ms.into())
    }

    pub fn expires_in_ms(&self) -> u32 {
        let left = self.lifetime().saturating_sub(self.at.elapsed());
        u32::try_from(left.as_millis()).unwrap_or(u32::MAX)
    }
}

#[derive(Debug)]
pub(crate) struct FileUrls {
    upstream: Arc<Upstream>,
    reads: Coalesce<Key, Result<Option<Arc<Entry>>, Rejection>>,
    signing: Coalesce<Key, Result<Arc<SignedUrlEntry>, Rejection>>,
    issued: Arc<Cache<Key, Arc<SignedUrlEntry>>>,
}

fn abandoned() -> Rejection {
    Rejection::unavailable("the request to the core was abandoned")
}

impl FileUrls {
    pub fn new(upstream: Arc<Upstream>) -> Self {
        Self {
            upstream,
            reads: Coalesce::default(),
            signing: Coalesce::default(),
            issued: Arc::new(Cache::new(FILE_URLS_CACHED_MAX)),
        }
    }

    /// The entry at a position, from a read that starts after this call, so that no acked recall is missed.
    pub async fn entry(
        &self,
        info: &Arc<ChannelInfo>,
        position: Position,
    ) -> Result<Option<Arc<Entry>>, Rejection> {
        let read = || {
            let upstream = Arc::clone(&self.upstream);
            let info = Arc::clone(info);
            async move {
                let query = PageQuery::after(Seq(position.seq.0.saturating_sub(1)), 1);
                let page = upstream.page(&info, query, Deadline::start()).await?;
                let is_target = |entry: &Entry| page.epoch == position.epoch && entry.seq == position.seq;
                Ok(page.entries.into_iter().find(is_target).map(Arc::new))
            }
        };
        let read = self.reads.call_fresh((info.number, position), read, |_| true);
        read.await.ok_or_else(abandoned)?.0
    }

    /// The URLs of a message's files. A refusal may be that of another reader's grant.
    pub async fn urls(
        &self,
        info: &ChannelInfo,
        position: Position,
        grant: &Grant,
    ) -> Result<Arc<SignedUrlEntry>, Rejection> {
        let shard = info.shard;
        let key = (info.number, position);
        if let Some(issued) = self.issued.get(&key)
            && issued.at.elapsed() < issued.lifetime() / FILE_URLS_SHARED_DIVISOR
        {
            return Ok(issued);
        }
        let sign = || {
            let upstream = Arc::clone(&self.upstream);
            let cache = Arc::clone(&self.issued);
            let request = rpc!(FilesRequest::Urls {
                shard,
                channel: info.number,
                by: Requester::Member(grant.clone()),
                position,
                reported: false
            });
            async move {
                let at = Instant::now();
                let signed = upstream.call_shard(shard, &request, Deadline::start()).await?;
                let issued = Arc::new(SignedUrlEntry { signed, at });
                cache.insert(key, Arc::clone(&issued));
                Ok(issued)
            }
        };
        self.signing.call(key, sign).await.ok_or_else(abandoned)?
    }
}
