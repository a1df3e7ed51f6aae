//! Metrics of message-driven delivery.

use prometheus_client::metrics::counter::Counter;

use super::metrics;

metrics! {
    #[derive(Debug, Clone, Default)]
    pub(crate) struct InboxCounts {
        /// Inbox changes sent to clients with their entries.
        pub news: Counter = "inbox_news",
        /// Hints that make clients read their inbox: after a connect, a leader change, a burst or a full queue.
        pub hints: Counter = "inbox_hints",
    }
}
