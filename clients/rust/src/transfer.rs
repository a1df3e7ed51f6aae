//! Streams files to and from the object store.

use std::error::Error as _;
use std::io;
use std::net::IpAddr;
use std::path::{Path, PathBuf};

use bytes::BytesMut;
use futures_util::future::{BoxFuture, FutureExt};
use http_body_util::StreamBody;
use hyper::body::Frame;
use reqwest::header::CONTENT_LENGTH;
use reqwest::{Body, Method, RequestBuilder, StatusCode, Url};
use throng_protocol::code::Code;
use throng_protocol::ids::{ChannelId, FileId, GroupId, Position};
use throng_protocol::message::{PrepareUpload, UNSENT};
use throng_protocol::model::Attachment;
use throng_transport::tls::system_https_config;
use tokio::fs::{self, File};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::sync::mpsc;
use tokio::time::timeout;

use crate::client::Client;
use crate::error::RequestError;
use crate::files::FileUrls;
use crate::outbox::upload::{STALL_TIMEOUT, TransferError, Upload, Uploader, new_file_id, stalled, upload};

/// The size of one read from a file.
const CHUNK_BYTES: usize = 128 * 1024;

/// The chunks that wait for the connection.
const CHUNKS_QUEUED_MAX: usize = 2;

/// The maximum number of `PUT` requests of [`Client::upload`].
const PUTS_MAX: u32 = 3;

/// The default [`Uploader`]. It trusts the system's certificates, and uses the environment's proxy.
#[derive(Debug, Default)]
#[non_exhaustive]
pub struct HttpUploader;

impl Uploader for HttpUploader {
    fn put(&self, upload: Upload) -> BoxFuture<'_, Result<u16, TransferError>> {
        put(upload).boxed()
    }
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
        let (id, size) = (new_file_id(), metadata.len());
        let file = PrepareUpload {
            request: UNSENT,
            group: group.clone(),
            channel: channel.clone(),
            id,
            size,
            media_type: media_type.to_owned(),
        };
        let mut progress = |sent| {
            if sent > 0 {
                progress(sent, size);
            }
        };
        upload(
            &self.commands,
            &HttpUploader,
            (&file, path),
            PUTS_MAX,
            &mut progress,
        )
        .await?;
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
        urls.download(id, path, &mut progress).await
    }

    /// Like [`Self::download`], for a file of [`Self::reported_file_urls`].
    pub async fn download_reported(
        &self,
        group: &GroupId,
        channel: &ChannelId,
        position: Position,
        id: FileId,
        path: &Path,
        mut progress: impl FnMut(u64, u64) + Send,
    ) -> Result<u64, TransferError> {
        let urls = self.reported_file_urls(group, channel, position).await?;
        urls.download(id, path, &mut progress).await
    }
}

impl FileUrls {
    async fn download(&self, id: FileId, path: &Path, progress: Progress<'_>) -> Result<u64, TransferError> {
        let unknown = || RequestError::refused(Code::TargetUnknown, "the message has no such file");
        get(self.get(id).ok_or_else(unknown)?, path, progress).await
    }
}

type Progress<'a> = &'a mut (dyn FnMut(u64, u64) + Send);

async fn put(upload: Upload) -> Result<u16, TransferError> {
    let (mut file, size) = (File::open(&upload.path).await?, upload.size);
    let (chunks, mut queued) = mpsc::channel::<io::Result<_>>(CHUNKS_QUEUED_MAX);
    let body = StreamBody::new(futures_util::stream::poll_fn(move |cx| queued.poll_recv(cx)));
    // The system's certificates are read from disk, and the outbox polls this future on the client's task.
    let request = tokio::task::spawn_blocking(move || request(Method::PUT, &upload.url)).await;
    let mut request = request.map_err(io::Error::other)??.header(CONTENT_LENGTH, size);
    for (name, value) in &upload.headers {
        request = request.header(name, value);
    }
    // Ends only with an error. The caller drops a request that stalls.
    let feed = async move {
        let mut sent = 0;
        while sent < size {
            let mut chunk = BytesMut::with_capacity(CHUNK_BYTES);
            let read = (&mut file).take(size - sent).read_buf(&mut chunk).await?;
            if read == 0 {
                return Err(io::Error::other("the file has shrunk during its upload").into());
            }
            if chunks.send(Ok(Frame::data(chunk.freeze()))).await.is_err() {
                break;
            }
            sent += read as u64;
            upload.progress.report(sent);
        }
        drop(chunks);
        std::future::pending().await
    };
    tokio::select! {
        response = request.body(Body::wrap(body)).send() => Ok(response.map_err(failed)?.status().as_u16()),
        failure = feed => failure,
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
