//! Attachments: the requests about files, and the interface of the store that holds their bytes.

use std::fmt;
use std::pin::Pin;

use serde::{Deserialize, Serialize};

use super::{Request, Requester};
#[doc(hidden)]
pub use crate::compat::cluster_files::*;
use crate::model::ids::{ChannelNumber, FileId, Position, ShardId, UserNumber};

/// A request about files. Answered with the [`FilesReply`] of the same name.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum FilesRequest {
    /// Records an upload, or marks it as stored if its object is complete. Idempotent.
    Upload {
        shard: ShardId,
        channel: ChannelNumber,
        by: Requester,
        id: FileId,
        size: u64,
        media_type: String,
    },
    /// Download URLs for the files of a message that `by` can read. They are the same for all readers. Linearizable.
    Urls {
        shard: ShardId,
        channel: ChannelNumber,
        by: Requester,
        position: Position,
        /// Whether to read the files of the message's report, which `by` must be allowed to handle.
        #[serde(with = "super::encoding::Since::<5>")]
        reported: bool,
    },
    /// Compares a shard's records with its objects, for a bounded range of keys after `after`, which is empty at first.
    Verify { shard: ShardId, after: String },
    /// Tests the store's setup from the node that receives the request, with CORS for these origins.
    Probe { origins: Vec<String> },
    /// Reads whether the cluster may delete objects. `claim` first allows it, after a restore.
    Ownership { claim: bool },
    /// Those of some scrubbed users whose erasure awaits the first deletion of a file. Core nodes only.
    Erasing { shard: ShardId, users: Vec<UserNumber> },
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum FilesReply {
    /// `None` if the file is stored.
    Upload(Option<SignedUpload>),
    Urls(SignedUrls),
    Verify(VerifyReport),
    /// The problems found, each with its remedy.
    Probe(Vec<String>),
    /// False from a restore until the claim.
    Ownership(bool),
    Erasing(Vec<UserNumber>),
}

/// A presigned `PUT`. The signature also covers `Content-Length`, which clients set themselves.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SignedUpload {
    pub url: String,
    pub headers: Vec<(String, String)>,
    pub expires_in_ms: u32,
}

/// Presigned `GET` URLs, for each attachment and then its thumbnail.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SignedUrls {
    pub urls: Vec<(FileId, String)>,
    pub expires_in_ms: u32,
}

/// The result of comparing a range of keys.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct VerifyReport {
    /// The number of stored files whose objects exist.
    pub files: u64,
    /// Their total size.
    pub bytes: u64,
    /// The number of files that wait for their first deletion.
    pub deleting: u64,
    /// The keys of stored files that have no object of their size.
    pub missing: Vec<String>,
    /// The keys of objects that have no record.
    pub orphaned: Vec<String>,
    /// The `after` of the next request; `None` at the end.
    pub next: Option<String>,
}

impl From<FilesRequest> for Request {
    fn from(request: FilesRequest) -> Self {
        Self::Files(Box::new(request))
    }
}

/// The result of a call to a [`FileStore`]. The error is for operators, and contains no credential or signature.
pub type StoreCall<'a, T> = Pin<Box<dyn Future<Output = Result<T, String>> + Send + 'a>>;

/// An object store, which the binary hands to a core node. Keys are relative to the cluster's prefix. Every call has a deadline.
pub trait FileStore: fmt::Debug + Send + Sync + 'static {
    /// Signs a `PUT` that succeeds only with this size and type, and only while the object does not exist.
    fn sign_upload<'a>(
        &'a self,
        key: &'a str,
        size: u64,
        media_type: &'a str,
        lifetime_s: u32,
    ) -> StoreCall<'a, SignedUpload>;

    /// Signs a `GET` that is saved as `name`. Only an [`inline_type`](crate::model::inline_type) is served as such.
    fn sign_download<'a>(
        &'a self,
        key: &'a str,
        media_type: &'a str,
        name: &'a str,
        lifetime_s: u32,
    ) -> StoreCall<'a, String>;

    /// The size of an object; `None` if it does not exist.
    fn size<'a>(&'a self, key: &'a str) -> StoreCall<'a, Option<u64>>;

    /// Deletes an object. A missing one is no error.
    fn delete<'a>(&'a self, key: &'a str) -> StoreCall<'a, ()>;

    /// The keys and sizes of the first `limit` objects in `directory` whose keys follow `after`, ascending.
    fn list<'a>(
        &'a self,
        directory: &'a str,
        after: &'a str,
        limit: usize,
    ) -> StoreCall<'a, Vec<(String, u64)>>;

    /// Tests a round trip through presigned URLs, the refusal of a wrong length, a second `PUT` and an unsigned `GET`, and CORS for
    /// `origins`. Returns the problems, each with its remedy.
    fn probe<'a>(&'a self, origins: &'a [String]) -> StoreCall<'a, Vec<String>>;

    /// Whether the store's last test showed that an upload URL can copy another object or replace its own.
    #[doc(hidden)]
    fn is_unsafe(&self) -> bool {
        false
    }
}
