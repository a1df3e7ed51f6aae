//! Certificate expiry metrics.

use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use throng_transport::Lifetime;

use super::{Labels, metrics};

metrics! {
    #[derive(Debug, Clone, Default)]
    pub(super) struct Certificates {
        /// Expiry time of a certificate in use, in Unix seconds, by purpose and by whether the process renews it itself.
        ends: Family<Labels, Gauge> = "certificate_end_timestamp_seconds",
    }
}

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
            self.ends.remove(&labels(was));
            let ends = i64::try_from(lifetime.ends_s).unwrap_or(i64::MAX);
            self.ends.get_or_create(&labels(is)).set(ends);
        }
    }
}
