//! The connection state.

use throng_client::{CloseReason, State};
use tokio::sync::watch;

// The connection state of a client.
#[derive(Debug, Clone, PartialEq, Eq, uniffi::Enum)]
pub enum SessionState {
    // Requests are queued: there is no session, or the cluster is unreachable. The client keeps retrying.
    Waiting {
        // The last error, human-readable; absent until an attempt has failed.
        why: Option<String>,
    },
    // The session is open and healthy.
    Open,
    // The client is closed permanently.
    Closed {
        // The name of the error code; absent if the application has closed the client.
        code: Option<String>,
        // A human-readable description.
        why: String,
    },
}

// The protocol of a connection to an edge.
#[derive(Debug, Clone, Copy, PartialEq, Eq, uniffi::Enum)]
#[non_exhaustive]
pub enum Transport {
    // QUIC, over UDP.
    Quic,
    // WebSocket, over TCP: the fallback for networks that block UDP.
    WebSocket,
}

impl From<throng_client::Transport> for Transport {
    fn from(transport: throng_client::Transport) -> Self {
        match transport {
            throng_client::Transport::WebSocket => Self::WebSocket,
            _ => Self::Quic,
        }
    }
}

fn current(client: &throng_client::Client) -> SessionState {
    let stall = client.stall_reason().borrow().clone();
    let cause = stall.map(|stall| stall.why.to_string());
    match &*client.state().borrow() {
        State::Closed(reason) => closed(reason),
        State::Open { .. } if cause.is_none() => SessionState::Open,
        _ => SessionState::Waiting { why: cause },
    }
}

fn closed(reason: &CloseReason) -> SessionState {
    SessionState::Closed {
        code: (*reason != CloseReason::Local).then(|| reason.code_name().to_owned()),
        why: reason.to_string(),
    }
}

/// Waits until the client is closed or released.
pub(crate) async fn await_closed(state: &watch::Receiver<State>) {
    let _ = state
        .clone()
        .wait_for(|state| matches!(state, State::Closed(_)))
        .await;
}

/// Waits until it stands otherwise.
pub async fn wait_for_change(client: &throng_client::Client, last: Option<&SessionState>) -> SessionState {
    let mut state = client.state();
    let mut stall = client.stall_reason();
    loop {
        state.mark_unchanged();
        stall.mark_unchanged();
        let now = current(client);
        if last != Some(&now) {
            return now;
        }
        // Its last state is told before the client ends.
        let ended = tokio::select! {
            changed = state.changed() => changed.is_err(),
            changed = stall.changed() => changed.is_err(),
        };
        if ended && last == Some(&current(client)) {
            return std::future::pending().await;
        }
    }
}
