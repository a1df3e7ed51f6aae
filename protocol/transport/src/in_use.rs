//! The certificates that a process currently uses, and their expiry times.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use parking_lot::Mutex;
use ring::digest::{Context, SHA256};
use rustls_pki_types::CertificateDer;
use x509_parser::prelude::{FromDer, X509Certificate};

/// A certificate's expiry time, and a digest for detecting changes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Certificate {
    digest: [u8; 32],
    ends: SystemTime,
}

impl Certificate {
    /// Takes the expiry time from `of`, and the digest from `among`: the chain of `of`, or all certificates of its CA file.
    pub(crate) fn new(of: &CertificateDer<'_>, among: &[CertificateDer<'_>]) -> Self {
        let mut hashed = Context::new(&SHA256);
        among.iter().for_each(|certificate| hashed.update(certificate));
        let mut digest = [0; 32];
        digest.copy_from_slice(hashed.finish().as_ref());
        let parsed = X509Certificate::from_der(of).ok();
        let unix_s = parsed.map_or(0, |(_, parsed)| parsed.validity().not_after.timestamp());
        // A date before 1970 is clamped, and still counts as expired.
        let unix_s = Duration::from_secs(u64::try_from(unix_s).unwrap_or(0));
        Self {
            digest,
            ends: SystemTime::UNIX_EPOCH + unix_s,
        }
    }

    /// The expiry time.
    pub fn ends(&self) -> SystemTime {
        self.ends
    }
}

/// The certificates that a process uses, by purpose. Clones share the registry.
#[derive(Debug, Clone, Default)]
pub struct CertificatesInUse {
    in_use: Arc<Mutex<BTreeMap<&'static str, Certificate>>>,
    /// The purposes whose certificates the process renews automatically.
    renewed: Arc<Mutex<BTreeSet<&'static str>>>,
}

/// The expiry of a certificate in use.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Lifetime {
    pub purpose: &'static str,
    /// The expiry time, in Unix seconds.
    pub ends_s: u64,
    /// Whether the process renews it automatically, as it does development certificates.
    pub renews_itself: bool,
}

impl CertificatesInUse {
    /// Records the certificate now in use for `purpose`, and returns whether it has changed.
    pub fn begin(&self, purpose: &'static str, certificate: Certificate) -> bool {
        self.in_use.lock().insert(purpose, certificate) != Some(certificate)
    }

    /// The expiry times, by purpose.
    pub fn ends(&self) -> BTreeMap<&'static str, SystemTime> {
        let in_use = self.in_use.lock();
        in_use
            .iter()
            .map(|(purpose, certificate)| (*purpose, certificate.ends))
            .collect()
    }

    /// Marks the purposes whose certificates the process renews automatically.
    pub fn renews_itself(&self, is: impl Fn(&str) -> bool) {
        let in_use = self.in_use.lock();
        let renewed = in_use.keys().copied().filter(|purpose| is(purpose));
        *self.renewed.lock() = renewed.collect();
    }

    /// The expiry of each certificate, ordered by purpose.
    pub fn lifetimes(&self) -> Vec<Lifetime> {
        let (ends, renewed) = (self.ends(), self.renewed.lock());
        let lifetime = |(purpose, ends): (&'static str, SystemTime)| Lifetime {
            purpose,
            ends_s: ends
                .duration_since(SystemTime::UNIX_EPOCH)
                .map_or(0, |ends| ends.as_secs()),
            renews_itself: renewed.contains(purpose),
        };
        ends.into_iter().map(lifetime).collect()
    }
}
