//! The certificates that a process currently uses, and their expiry times.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use parking_lot::Mutex;
use ring::digest::{Context, SHA256};
use rustls_pki_types::CertificateDer;
use x509_parser::prelude::{FromDer, X509Certificate};

/// A certificate, by what tells it from others and when it ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Certificate {
    digest: [u8; 32],
    ends: SystemTime,
}

impl Certificate {
    /// One that comes with others: a chain, or the other certificates in a file of CAs.
    pub(crate) fn new(of: &CertificateDer<'_>, among: &[CertificateDer<'_>]) -> Self {
        let mut hashed = Context::new(&SHA256);
        among.iter().for_each(|certificate| hashed.update(certificate));
        let mut digest = [0; 32];
        digest.copy_from_slice(hashed.finish().as_ref());
        let parsed = X509Certificate::from_der(of).ok();
        let unix_s = parsed.map_or(0, |(_, parsed)| parsed.validity().not_after.timestamp());
        // One from before 1970 has ended all the same.
        let unix_s = Duration::from_secs(u64::try_from(unix_s).unwrap_or(0));
        Self {
            digest,
            ends: SystemTime::UNIX_EPOCH + unix_s,
        }
    }

    /// When it ends.
    pub fn ends(&self) -> SystemTime {
        self.ends
    }
}

/// The certificates that a process uses, each by what it is for. Clones share the list.
#[derive(Debug, Clone, Default)]
pub struct CertificatesInUse {
    in_use: Arc<Mutex<BTreeMap<&'static str, Certificate>>>,
    /// For what the process gets its next certificate by itself.
    renewed: Arc<Mutex<BTreeSet<&'static str>>>,
}

/// How long a certificate in use lasts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Lifetime {
    /// What the certificate is for.
    pub purpose: &'static str,
    /// When it ends, Unix seconds.
    pub ends_s: u64,
    /// Whether the process gets the next one by itself, as for development.
    pub renews_itself: bool,
}

impl CertificatesInUse {
    /// Notes that a certificate is used for something from now on. Whether that is another one than before.
    pub fn begin(&self, purpose: &'static str, certificate: Certificate) -> bool {
        self.in_use.lock().insert(purpose, certificate) != Some(certificate)
    }

    /// When each of them ends, by what it is for.
    pub fn ends(&self) -> BTreeMap<&'static str, SystemTime> {
        let in_use = self.in_use.lock();
        in_use
            .iter()
            .map(|(purpose, certificate)| (*purpose, certificate.ends))
            .collect()
    }

    /// Says for which purposes the process renews certificates by itself.
    pub fn renews_itself(&self, is: impl Fn(&str) -> bool) {
        let in_use = self.in_use.lock();
        let renewed = in_use.keys().copied().filter(|purpose| is(purpose));
        *self.renewed.lock() = renewed.collect();
    }

    /// How long each of them lasts.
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
