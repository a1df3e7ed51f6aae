//! The operator's certificate, and TLS errors as command failures.

use std::path::{Path, PathBuf};

use throng_output::failure::Failure;
use throng_transport::TlsError;

/// Certificate, key and the CA they are of.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Files {
    /// The CA.
    pub ca: PathBuf,
    /// The certificate.
    pub cert: PathBuf,
    /// Its key.
    pub key: PathBuf,
}

/// What to do where core nodes and an operator's command do not take each other's certificates.
pub(crate) const RENEW_ADMIN: &str =
    "renew ca.pem, admin.pem and admin.key in the directory given by `tls` in cluster.json";

/// The operator's certificate in the folder of a development CA.
pub fn admin_files(dir: &Path) -> Files {
    Files {
        ca: dir.join("ca.pem"),
        cert: dir.join("admin.pem"),
        key: dir.join("admin.key"),
    }
}

/// A TLS error for people.
pub fn failure(error: &TlsError) -> Failure {
    let path = match error {
        TlsError::Read { path, .. } | TlsError::NoCertificate { path } | TlsError::NoKey { path } => {
            path.clone()
        }
        other => {
            return Failure::new(
                other.to_string(),
                "TLS",
                "renew the certificate and its key together",
            );
        }
    };
    Failure::certificate(&path, error)
}
