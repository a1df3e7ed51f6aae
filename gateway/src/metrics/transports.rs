//! Open sessions by transport, which show how many clients fall back to WebSocket.

use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use throng_transport::link::LinkKind;

use super::metrics;

metrics! {
    #[derive(Debug, Clone)]
    pub(crate) struct TransportCounts {
        /// Open sessions, by transport: quic, webtransport or websocket.
        sessions: Family<[(&'static str, &'static str); 1], Gauge> = "sessions_by_transport",
    }
}

impl Default for TransportCounts {
    /// Creates every series, so that a ratio has a value before the first client falls back.
    fn default() -> Self {
        let sessions = Family::default();
        let counts = Self { sessions };
        for kind in [LinkKind::Quic, LinkKind::WebTransport, LinkKind::WebSocket] {
            counts.add(kind, 0);
        }
        counts
    }
}

impl TransportCounts {
    pub fn add(&self, kind: LinkKind, sessions: i64) {
        let name = match kind {
            LinkKind::Quic => "quic",
            LinkKind::WebTransport => "webtransport",
            LinkKind::WebSocket => "websocket",
        };
        self.sessions
            .get_or_create(&[("transport", name)])
            .inc_by(sessions);
    }
}
