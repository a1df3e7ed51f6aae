//! Streams files to and from the object store.

use std::error::Error as _;
use std::io;
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use bytes::BytesMut;
use http_body_util::StreamBody;
use hyper::body::Frame;
use reqwest::header::CONTENT_LENGTH;
use reqwest::{Body, Method, RequestBuilder, StatusCode, Url};
use throng_protocol::code::Code;
use throng_protocol::ids::{ChannelId, FileId, GroupId, Position};
use throng_protocol::model::Attachment;
use throng_transport::tls::system_https_config;
use tokio::fs::{self, File};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::sync::mpsc;
use tokio::time::{sleep, timeout};

use crate::client::Client;
use crate::error::RequestError;
use crate::files::UploadUrl;

/// The size of one read from a file.
const CHUNK_BYTES: usize = 128 * 1024;

/// The chunks that wait for the connection.
const CHUNKS_QUEUED_MAX: usize = 2;

/// A transfer fails after this time without progress.
const STALL_TIMEOUT: Duration = Duration::from_secs(60);

/// The maximum number of `PUT` requests of an upload, and the pause after a failed one.
const PUTS_MAX: u32 = 3;
const PUT_PAUSE: Duration = Duration::from_secs(1);

/// An upload or a download has failed.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum TransferError {
    /// The cluster has issued no URL.
    #[error(transparent)]
    Request(#[from] RequestError),
    /// The local file cannot be read or written.
    #[error(transparent)]
    File(#[from] io::Error),
    /// The object store is unreachable, or has refused the request. The text contains no URL.
    #[error("{0}")]
    Store(String),
}

impl Client {
    /// Uploads a file, for [`OutgoingMessage::attach`](crate::OutgoingMessage::attach) in the same channel. `progress` gets the bytes
    /// sent and the size; a retry starts again at 0. Dropping the future cancels the upload.
    pub async fn upload(
        &self,
        group: &GroupId,
        channel: &ChannelId,
        path: &Path,
        media_type: &str,
        mut progress: impl FnMut(u64, u64) + Send,
    ) -> Result<Attachment, TransferError> {
        let metadata = fs::metadata(path).await?;
        if !metadata.is_file() {
            return Err(io::Error::new(io::ErrorKind::InvalidInput, "not a regular file").into());
        }
        // The children of a fork inherit the state of the random generator.
        let id = FileId::new((rand::random::<u64>() ^ u64::from(std::process::id())).max(1));
        let (size, mut puts, mut failure) = (metadata.len(), 0, None);
        while let Some(target) = self.prepare_upload(group, channel, id, size, media_type).await? {
            if puts == PUTS_MAX {
                return Err(TransferError::Store(
                    failure.unwrap_or_else(|| "the store has not kept the file".to_owned()),
                ));
            }
            if failure.is_some() {
                sleep(PUT_PAUSE).await;
            }
            puts += 1;
            failure = match put(&target, File::open(path).await?, size, &mut progress).await {
                Ok(()) => None,
                Err(TransferError::Store(text)) => Some(text),
                Err(other) => return Err(other),
            };
        }
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        Ok(Attachment::new(id, name, media_type, size))
    }

    /// Downloads an attachment or thumbnail of the message at `position`, and returns its size. `path` is replaced only once the file is
    /// complete. `progress` gets the bytes received and the size. Dropping the future cancels the download.
    pub async fn download(
        &self,
        group: &GroupId,
        channel: &ChannelId,
        position: Position,
        id: FileId,
        path: &Path,
        mut progress: impl FnMut(u64, u64) + Send,
    ) -> Result<u64, TransferError> {
        let urls = self.file_urls(group, channel, position).await?;
        let unknown = || RequestError::refused(Code::TargetUnknown, "the message has no such file");
        get(urls.get(id).ok_or_else(unknown)?, path, &mut progress).await
    }
}

type Progress<'a> = &'a mut (dyn FnMut(u64, u64) + Send);

async fn put(
    target: &UploadUrl,
    mut file: File,
    size: u64,
    progress: Progress<'_>,
) -> Result<(), TransferError> {
    let (chunks, mut queued) = mpsc::channel::<io::Result<_>>(CHUNKS_QUEUED_MAX);
    let body = StreamBody::new(futures_util::stream::poll_fn(move |cx| queued.poll_recv(cx)));
    let mut request = request(Method::PUT, &target.url)?.header(CONTENT_LENGTH, size);
    for (name, value) in &target.headers {
        request = request.header(name, value);
    }
    // Ends only with an error: after the last chunk, it is the deadline for the response.
    let feed = async move {
        let mut sent = 0;
        while sent < size {
            let mut chunk = BytesMut::with_capacity(CHUNK_BYTES);
            let read = (&mut file).take(size - sent).read_buf(&mut chunk).await?;
            if read == 0 {
                return Err(io::Error::other("the file has shrunk during its upload").into());
            }
            let queue = timeout(STALL_TIMEOUT, chunks.send(Ok(Frame::data(chunk.freeze()))));
            if queue.await.map_err(|_| stalled())?.is_err() {
                break;
            }
            sent += read as u64;
            progress(sent, size);
        }
        drop(chunks);
        sleep(STALL_TIMEOUT).await;
        Err(stalled())
    };
    let status = tokio::select! {
        response = request.body(Body::wrap(body)).send() => response.map_err(failed)?.status(),
        failure = feed => return failure,
    };
    // 412: an earlier attempt has arrived.
    match status.is_success() || status == StatusCode::PRECONDITION_FAILED {
        true => Ok(()),
        false => Err(refused(status)),
    }
}

async fn get(url: &str, path: &Path, progress: Progress<'_>) -> Result<u64, TransferError> {
    let response = timeout(STALL_TIMEOUT, request(Method::GET, url)?.send()).await;
    let mut response = response.map_err(|_| stalled())?.map_err(failed)?;
    if response.status() != StatusCode::OK {
        return Err(refused(response.status()));
    }
    let partial = Partial(path.with_file_name(format!(".{:016x}.part", rand::random::<u64>())));
    // Not on the blocking pool, where it could create the file after a cancellation has removed it.
    let mut file = File::from_std(std::fs::File::create_new(&partial.0)?);
    let (size, mut received) = (response.content_length(), 0);
    while let Some(chunk) = timeout(STALL_TIMEOUT, response.chunk())
        .await
        .map_err(|_| stalled())?
        .map_err(failed)?
    {
        file.write_all(&chunk).await?;
        received += chunk.len() as u64;
        progress(received, size.unwrap_or(received));
    }
    file.flush().await?;
    std::fs::rename(&partial.0, path)?;
    Ok(received)
}

/// The temporary file of a download, which a failure or a cancellation removes.
struct Partial(PathBuf);

impl Drop for Partial {
    fn drop(&mut self) {
        // It is already gone after a complete download.
        let _ = std::fs::remove_file(&self.0);
    }
}

/// A request that follows no redirect, and uses the environment's proxy except for this machine.
fn request(method: Method, url: &str) -> Result<RequestBuilder, TransferError> {
    let url = Url::parse(url)
        .ok()
        .filter(|url| matches!(url.scheme(), "http" | "https"));
    let url = url.ok_or_else(|| TransferError::Store("the cluster has issued an invalid URL".to_owned()))?;
    let tls = system_https_config(url.scheme() == "https")
        .map_err(|error| TransferError::Store(error.to_string()))?;
    let mut builder = reqwest::Client::builder()
        .tls_backend_preconfigured(tls)
        .redirect(reqwest::redirect::Policy::none());
    let host = url.host_str().unwrap_or_default().trim_matches(['[', ']']);
    if host == "localhost" || host.parse().is_ok_and(|address: IpAddr| address.is_loopback()) {
        builder = builder.no_proxy();
    }
    Ok(builder.build().map_err(failed)?.request(method, url))
}

fn stalled() -> TransferError {
    TransferError::Store(format!(
        "the store has not responded for {} s",
        STALL_TIMEOUT.as_secs()
    ))
}

fn refused(status: StatusCode) -> TransferError {
    TransferError::Store(format!("the store has answered {status}"))
}

fn failed(error: reqwest::Error) -> TransferError {
    let error = error.without_url();
    let cause = std::iter::successors(error.source(), |cause| (*cause).source()).last();
    TransferError::Store(format!(
        "the connection to the store has failed: {}",
        cause.unwrap_or(&error)
    ))
}
