//! The outbox's uploads, which each language performs with the HTTP client of its platform.
//!
//! The language pulls them from a queue. A callback would block a thread of the library for minutes, and could not be cancelled.

use std::collections::HashMap;
use std::fmt;
use std::sync::Arc;

use futures_util::future::BoxFuture;
use throng_client::{State, TransferError, Uploader};
use tokio::sync::{Mutex, mpsc, watch};

use crate::state::await_closed;

/// The uploads that the language has not taken yet. Further ones wait for room.
const QUEUED_MAX: usize = 16;

// The uploads of one client. It does not keep that client open.
#[derive(Debug, uniffi::Object)]
pub struct Uploads {
    queued: Mutex<mpsc::Receiver<Arc<Upload>>>,
    state: watch::Receiver<State>,
}

impl Uploads {
    pub(crate) fn new(queued: mpsc::Receiver<Arc<Upload>>, client: &throng_client::Client) -> Self {
        Self {
            queued: Mutex::new(queued),
            state: client.state(),
        }
    }
}

#[uniffi::export]
impl Uploads {
    // Returns the next upload to start, or nothing once the client is closed.
    pub async fn next(&self) -> Option<Arc<Upload>> {
        let mut queued = self.queued.lock().await;
        loop {
            let upload = tokio::select! {
                biased;
                () = await_closed(&self.state) => None,
                upload = queued.recv() => upload,
            }?;
            if !upload.outcome.is_closed() {
                return Some(upload);
            }
        }
    }
}

// One `PUT` of a file, without redirects or retries. Releasing the object before `finish` is a failure.
#[derive(uniffi::Object)]
pub struct Upload {
    request: throng_client::Upload,
    outcome: mpsc::Sender<Option<String>>,
}

// The request of an [`Upload`].
#[derive(Clone, uniffi::Record)]
#[non_exhaustive]
pub struct UploadRequest {
    // A presigned URL.
    pub url: String,
    // The headers to send, besides `size` as `Content-Length`.
    pub headers: HashMap<String, String>,
    // The file to send.
    pub path: String,
    // Its size in bytes.
    pub size: u64,
}

/// Omits the URL, which grants access.
impl fmt::Debug for UploadRequest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("UploadRequest").finish_non_exhaustive()
    }
}

impl fmt::Debug for Upload {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Upload").finish_non_exhaustive()
    }
}

#[uniffi::export]
impl Upload {
    // Returns the request to send.
    pub fn request(&self) -> UploadRequest {
        UploadRequest {
            url: self.request.url.clone(),
            headers: self.request.headers.iter().cloned().collect(),
            path: self.request.path.to_string_lossy().into_owned(),
            size: self.request.size,
        }
    }

    // Reports the number of bytes sent so far.
    pub fn progress(&self, sent: u64) {
        self.request.progress.report(sent);
    }

    // Reports the status 200, or else an `error`, whose text must not contain the URL. The outbox retries a failure.
    pub fn finish(&self, error: Option<String>) {
        // It fails if the upload has ended already.
        let _ = self.outcome.try_send(error);
    }

    // Waits until the upload is finished, or the outbox has cancelled it.
    pub async fn ended(&self) {
        self.outcome.closed().await;
    }
}

/// Returns an uploader, and the queue of its uploads.
pub(crate) fn queue() -> (Arc<dyn Uploader>, mpsc::Receiver<Arc<Upload>>) {
    let (sender, queued) = mpsc::channel(QUEUED_MAX);
    (Arc::new(QueueUploader(sender)), queued)
}

struct QueueUploader(mpsc::Sender<Arc<Upload>>);

impl Uploader for QueueUploader {
    fn put(&self, request: throng_client::Upload) -> BoxFuture<'_, Result<u16, TransferError>> {
        Box::pin(async move {
            let (outcome, mut finished) = mpsc::channel(1);
            // A closed queue drops the upload, which is reported below.
            drop(self.0.send(Arc::new(Upload { request, outcome })).await);
            let abandoned = || Some("the application has abandoned the upload".to_owned());
            let error = finished.recv().await.unwrap_or_else(abandoned);
            error.map_or(Ok(200), |text| Err(TransferError::Store(text)))
        })
    }
}
