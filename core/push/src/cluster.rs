//! The engine's view of the cluster.

use std::fmt;

use futures_util::future::BoxFuture;
use throng_protocol::cluster::push::{PushReply, PushRequest};
use throng_protocol::cluster::{Answer, Refusal, Reply, Request};
use throng_protocol::code::Code;
use throng_protocol::ids::ShardId;

use crate::limits::REQUEST_TIMEOUT;

/// The node that hosts an engine.
pub trait Cluster: fmt::Debug + Send + Sync + 'static {
    /// Executes a request at the leader of its shard.
    fn ask(&self, request: Request) -> BoxFuture<'_, Answer>;

    /// The shards that this node leads.
    fn leads(&self) -> Vec<ShardId>;

    /// The node's clock, in Unix milliseconds.
    fn now_ms(&self) -> u64;
}

impl dyn Cluster {
    /// Executes a request within [`REQUEST_TIMEOUT`].
    pub(crate) async fn call(&self, request: Request) -> Answer {
        let answer = tokio::time::timeout(REQUEST_TIMEOUT, self.ask(request)).await;
        answer.unwrap_or_else(|_| {
            Err(refused(
                Code::Unavailable,
                "the shard's leader has not answered in time",
            ))
        })
    }

    /// Executes a push request within [`REQUEST_TIMEOUT`].
    pub(crate) async fn push(&self, request: PushRequest) -> Result<PushReply, Refusal> {
        match self.call(request.into()).await? {
            Reply::Push(reply) => Ok(*reply),
            _ => Err(unexpected()),
        }
    }
}

pub(crate) fn refused(code: Code, text: impl Into<String>) -> Refusal {
    let text = text.into();
    Refusal::Code { code, text }
}

/// The error for a reply whose type does not match the request.
pub(crate) fn unexpected() -> Refusal {
    refused(Code::Internal, "unexpected reply type from the cluster")
}

/// A refusal, for operators.
pub(crate) fn describe(refusal: &Refusal) -> String {
    match refusal {
        Refusal::Code { text, .. } | Refusal::Overloaded { text, .. } => text.clone(),
        Refusal::NotLeader { .. } => "the shard has no leader".to_owned(),
        Refusal::RateLimited(limited) => limited.to_string(),
        Refusal::GrantStale | Refusal::NoAccess => format!("{refusal:?}"),
    }
}
