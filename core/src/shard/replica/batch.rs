//! The commit of several messages with one proposal. Each has taken its own turn in the commit queue.

use throng_protocol::cluster::Refusal;
use throng_protocol::ids::AppId;
use throng_protocol::model::ClusterVersion;
use throng_state::Reply;
use throng_state::command::{AppendMessage, HashedMessage};
use throng_transport::{Permits, work};

use super::Replica;
use crate::limits::DEFERRED_PROPOSALS_MAX;
use crate::raft::{Proposal, Urgency};
use crate::refusal::accepted;

/// [Batchable](AppendMessage::is_batchable) messages for one replica.
pub(crate) struct MessageBatch {
    level: ClusterVersion,
    messages: Vec<HashedMessage>,
    /// The only app whose events it may record.
    event_app: Option<AppId>,
    bytes: usize,
    permits: Permits,
}

impl MessageBatch {
    /// Takes a message's turn in the commit queue, unless it would have to wait or needs another entry.
    pub fn reserve(&mut self, replica: &Replica, message: &AppendMessage) -> bool {
        let (bytes, app) = (message.size(), &message.claims.app);
        if replica.events.records(app) && self.event_app.get_or_insert_with(|| app.clone()) != app {
            return false;
        }
        let has_turn = replica.queues.try_commit(&mut self.permits, bytes, app);
        self.bytes += if has_turn { bytes } else { 0 };
        has_turn
    }

    /// Adds a message that has its turn.
    pub fn push(&mut self, message: AppendMessage) {
        let records_event = self.event_app.as_ref() == Some(&message.claims.app);
        self.messages
            .push(HashedMessage::new(message, self.level, records_event));
    }
}

impl Replica {
    /// An empty batch; `None` unless this replica leads, commits quickly, and has the cluster version for it.
    pub fn start_batch(&self) -> Option<MessageBatch> {
        let level = self.require_leader().and_then(|()| self.level()).ok()?;
        (level.batches_messages() && !self.handle.commits_slowly()).then(|| MessageBatch {
            level,
            messages: Vec::new(),
            event_app: None,
            bytes: 0,
            permits: self.queues.commit_permits(),
        })
    }

    /// Commits and applies a batch that is not empty, and returns the result of each message.
    pub async fn commit_batch(&self, batch: MessageBatch) -> Vec<Result<Reply, Refusal>> {
        let (count, _permits) = (batch.messages.len(), batch.permits);
        self.counters.proposals.inc_by(count as u64);
        work::stages::mark_proposed();
        let mut urgency = Urgency::Immediate;
        if count < DEFERRED_PROPOSALS_MAX {
            let classify = |HashedMessage { message, .. }: &HashedMessage| {
                self.queues
                    .urgency(message.size(), Some((message.channel, message.claims.number)))
            };
            urgency = batch.messages.iter().map(classify).min().unwrap_or(urgency);
        }
        let proposal = Proposal::Messages(batch.messages.into(), batch.bytes);
        match self.handle.propose(proposal, urgency).await {
            Ok(replies) => replies.into_iter().map(accepted).collect(),
            Err(error) => vec![Err(self.refusal(error)); count],
        }
    }
}
