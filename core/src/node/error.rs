//! Startup errors. Each message names the cause, the place and the remedy.

use std::io;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use throng_protocol::cluster::PeerId;
use throng_raft_store::OpenError;
use throng_transport::{BindError, TlsError};

/// Why a core node failed to start.
#[derive(Debug, thiserror::Error)]
pub enum CoreError {
    /// The configuration is invalid.
    #[error("invalid configuration: {0}")]
    Config(String),
    /// A listen address is already bound.
    #[error("{address} is in use: another process listens there; stop it or choose another address")]
    AddressInUse { address: SocketAddr },
    /// Binding a listen address failed for another reason.
    #[error("cannot listen on {address}: {reason}")]
    Listen { address: SocketAddr, reason: String },
    /// A certificate or key cannot be loaded.
    #[error(transparent)]
    Tls(#[from] TlsError),
    /// The certificate identifies another peer.
    #[error(
        "the certificate belongs to {found}, but this is core node {expected}; give each node its own certificate"
    )]
    OtherIdentity {
        /// The configured node id.
        expected: u64,
        /// The identity in the certificate.
        found: PeerId,
    },
    /// Another process holds the lock of the data directory.
    #[error("{path} is locked: another process uses this data directory; stop it first")]
    Locked { path: PathBuf },
    /// The data directory has a format that this build does not support.
    #[error(
        "{path} has format {found}, but this build supports up to {known}; run the build that wrote it or a newer one"
    )]
    NewerFormat {
        path: PathBuf,
        found: u32,
        /// The newest format that this build supports.
        known: u32,
    },
    /// The stored map and the configuration each have nodes that the other lacks.
    #[error(
        "the data belongs to a cluster of the core nodes {found}, but the configuration names {configured}"
    )]
    OtherNodes {
        path: PathBuf,
        /// The node ids of the stored map.
        found: String,
        /// The node ids of the configuration.
        configured: String,
    },
    /// The disk is full, or a quota is exceeded.
    #[error("the disk of {path} is full; free space and start again")]
    DiskFull { path: PathBuf },
    /// The store cannot be opened for another reason.
    #[error("the store in {path} cannot be opened: {reason}")]
    Store { path: PathBuf, reason: String },
    /// A shard's replica failed to start.
    #[error("shard {shard} cannot be started: {reason}")]
    Shard { shard: u32, reason: String },
}

impl CoreError {
    /// Converts an error from opening the store in the directory `data`.
    pub fn store(data: &Path, error: OpenError) -> Self {
        let path = data.to_owned();
        match error {
            OpenError::Locked { .. } => Self::Locked { path },
            OpenError::NewerFormat { found, known, .. } => Self::NewerFormat { path, found, known },
            OpenError::Io { error, .. } if is_full(&error) => Self::DiskFull { path },
            error => Self::Store {
                path,
                reason: error.to_string(),
            },
        }
    }
}

fn is_full(error: &io::Error) -> bool {
    matches!(
        error.kind(),
        io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded
    )
}

impl From<BindError> for CoreError {
    fn from(error: BindError) -> Self {
        match error {
            BindError::InUse { addr } => Self::AddressInUse { address: addr },
            BindError::Io { addr, source } => Self::Listen {
                address: addr,
                reason: source.to_string(),
            },
        }
    }
}
