//! The lag and failures of the webhooks that this node delivers.

use std::collections::BTreeSet;

use parking_lot::Mutex;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use throng_protocol::cluster::events::{Webhook, WebhookState};
use throng_protocol::ids::AppId;
use throng_transport::metrics::metrics;

use crate::counters::Labels;

metrics! {
    #[derive(Debug, Default)]
    pub(in crate::node) struct WebhookMetrics {
        /// Age of the oldest event that a webhook's receiver has not acknowledged; 0 if it has caught up.
        lag: Family<Labels, Gauge> = "webhook_lag_seconds",
        /// Consecutive failed requests of a webhook.
        failures: Family<Labels, Gauge> = "webhook_failures",
        /// The series of the last scrape. Clearing all of them could hide one from a concurrent scrape.
        exported: Mutex<BTreeSet<Labels>>,
    }
}

impl WebhookMetrics {
    /// Replaces all series. A paused webhook has none, so that it raises no alert.
    pub fn observe(&self, webhooks: &[(AppId, Webhook)], now_ms: u64) {
        let mut exported = self.exported.lock();
        let previous = std::mem::take(&mut *exported);
        for (app, webhook) in webhooks
            .iter()
            .filter(|(_, webhook)| webhook.state != WebhookState::Paused)
        {
            let labels = vec![
                ("app".to_owned(), app.to_string()),
                ("webhook".to_owned(), webhook.name.clone()),
            ];
            // A seek resets the lag, and no worker measures that of a disabled webhook again.
            let disabled = webhook
                .last_error
                .as_ref()
                .filter(|_| webhook.state == WebhookState::Disabled);
            let since_ms = webhook.pending_since_ms.or(disabled.map(|error| error.at_ms));
            let lag_s = since_ms.map_or(0, |since_ms| now_ms.saturating_sub(since_ms) / 1_000);
            self.lag
                .get_or_create(&labels)
                .set(i64::try_from(lag_s).unwrap_or(i64::MAX));
            self.failures.get_or_create(&labels).set(webhook.failures.into());
            exported.insert(labels);
        }
        for stale in previous.difference(&exported) {
            self.lag.remove(stale);
            self.failures.remove(stale);
        }
    }
}

#[cfg(test)]
mod tests {
    use prometheus_client::registry::Registry;
    use throng_protocol::cluster::events::{EventFilter, WebhookError};

    use super::*;

    #[test]
    fn a_disabled_webhook_lags_even_after_a_seek_and_a_paused_one_has_no_series() {
        let (metrics, mut registry) = (WebhookMetrics::default(), Registry::with_prefix("throng_core"));
        metrics.register(&mut registry);
        for (state, expected) in [
            (WebhookState::Active, Some("0")),
            (WebhookState::Disabled, Some("60")),
            (WebhookState::Paused, None),
        ] {
            let webhook = Webhook {
                name: "index".to_owned(),
                revision: 1,
                url: String::new(),
                filter: EventFilter::default(),
                secret: String::new(),
                previous_secret: None,
                state,
                cursor: String::new(),
                delivered: 0,
                failures: 0,
                last_error: Some(WebhookError {
                    at_ms: 1_000,
                    text: String::new(),
                }),
                pending_since_ms: None,
            };
            metrics.observe(&[(AppId::new("a\"p").unwrap(), webhook)], 61_000);
            let mut text = String::new();
            prometheus_client::encoding::text::encode(&mut text, &registry).unwrap();
            let series = r#"throng_core_webhook_lag_seconds{app="a\"p",webhook="index"} "#;
            assert_eq!(text.lines().find_map(|line| line.strip_prefix(series)), expected);
        }
    }
}
