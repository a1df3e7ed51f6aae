//! Metrics of message-driven delivery.

use prometheus_client::metrics::counter::Counter;
use prometheus_client::registry::Registry;

#[derive(Debug, Clone, Default)]
pub(crate) struct InboxCounts {
    pub news: Counter,
    pub hints: Counter,
}

impl InboxCounts {
    pub(super) fn register(&self, r: &mut Registry) {
        r.register(
            "inbox_news",
            "Inbox changes sent to clients with their entries",
            self.news.clone(),
        );
        r.register(
            "inbox_hints",
            "Hints that make clients read their inbox: after a connect, a leader change, a burst or a full queue",
            self.hints.clone(),
        );
    }
}
