//! A barrier that stops the senders at the next scheduled fault, and lets a few more messages through when the fault is due.

use tokio::sync::watch;

/// Messages that may be sent beyond a fault's place before it strikes, so that it finds sends in
/// flight; more than the senders keep in flight would only delay the fault.
const BEYOND: usize = 256;

/// The gate.
#[derive(Debug)]
pub struct Gate {
    limit: watch::Sender<usize>,
    messages: usize,
}

impl Gate {
    /// Closed at the first fault, for a trace of so many messages.
    pub fn new(first_fault: Option<usize>, messages: usize) -> Self {
        Self {
            limit: watch::Sender::new(first_fault.unwrap_or(usize::MAX)),
            messages,
        }
    }

    /// Waits until the message at a trace index may be sent.
    pub async fn pass(&self, index: usize) {
        let mut limit = self.limit.subscribe();
        // The sender is ours: it does not end while we wait.
        let _ = limit.wait_for(|limit| index < *limit).await;
    }

    /// The fault at a trace index is about to strike. So many messages are kept for the faults after it: in a short trace it
    /// would leave them nothing to strike. One message may always go.
    pub fn open_past(&self, index: usize, kept: usize) {
        let beyond = index
            .saturating_add(BEYOND)
            .min(self.messages.saturating_sub(kept));
        let beyond = beyond.max(index.saturating_add(1));
        self.limit.send_modify(|limit| *limit = (*limit).max(beyond));
    }

    /// Lets so many more messages through.
    pub fn open_by(&self, messages: usize) {
        self.limit
            .send_modify(|limit| *limit = limit.saturating_add(messages));
    }

    /// No fault is left.
    pub fn open_all(&self) {
        self.limit.send_replace(usize::MAX);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_fault_leaves_messages_to_those_after_it() {
        let limit = |messages, index, kept| {
            let gate = Gate::new(Some(0), messages);
            gate.open_past(index, kept);
            *gate.limit.borrow()
        };
        assert_eq!(limit(10_000, 5_000, 40), 5_000 + BEYOND);
        assert_eq!(limit(300, 200, 40), 260);
        assert_eq!(limit(300, 280, 40), 281, "one may always go");
    }
}
