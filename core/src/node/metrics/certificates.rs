//! Certificate expiry metrics.

use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;
use throng_transport::Lifetime;

use super::Labels;

/// Expiry times in Unix seconds, labelled by the certificate's purpose and by whether the process renews it.
#[derive(Debug, Clone, Default)]
pub(super) struct Certificates(Family<Labels, Gauge>);

impl Certificates {
    /// Updates the series of the certificates in use.
    pub fn observe(&self, lifetimes: &[Lifetime]) {
        for lifetime in lifetimes {
            let labels = |renews: &str| {
                let labels = [("certificate", lifetime.purpose), ("renews", renews)];
                labels
                    .map(|(name, value)| (name.to_owned(), value.to_owned()))
                    .to_vec()
            };
            let (is, was) = match lifetime.renews_itself {
                true => ("itself", "by hand"),
                false => ("by hand", "itself"),
            };
            self.0.remove(&labels(was));
            let ends = i64::try_from(lifetime.ends_s).unwrap_or(i64::MAX);
            self.0.get_or_create(&labels(is)).set(ends);
        }
    }

    pub fn register(&self, r: &mut Registry) {
        r.register(
            "throng_core_certificate_end_timestamp_seconds",
            "Expiry of a certificate in use, in Unix seconds, by purpose and by whether the process renews it itself",
            self.0.clone(),
        );
    }
}
