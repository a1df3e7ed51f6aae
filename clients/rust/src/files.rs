//! The URLs for uploading and downloading attachments, for applications that bring their own HTTP client.

use throng_protocol::ids::{ChannelId, FileId, GroupId, Position};
use throng_protocol::message::{PrepareUpload, ReadFiles, UNSENT};

use crate::calls::CallQueue;
use crate::client::Client;
use crate::error::RequestError;

/// Where to `PUT` a file.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct UploadUrl {
    /// A presigned URL.
    pub url: String,
    /// The headers to send, besides the file's size as `Content-Length`.
    pub headers: Vec<(String, String)>,
    /// The time within which the request must start.
    pub expires_in_ms: u32,
}

/// Where to `GET` the files of a message. Anyone who has a URL can use it until it expires.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct FileUrls {
    /// A presigned URL for each attachment and thumbnail.
    pub urls: Vec<(FileId, String)>,
    /// The time within which a request must start.
    pub expires_in_ms: u32,
}

impl FileUrls {
    /// The URL of an attachment or thumbnail.
    pub fn get(&self, id: FileId) -> Option<&str> {
        let found = self.urls.iter().find(|(other, _)| *other == id);
        found.map(|(_, url)| url.as_str())
    }
}

impl Client {
    /// Starts an upload under a random `id`. After the `PUT`, call it again with the same arguments: `None` means that the file is
    /// stored, and can be [attached](crate::OutgoingMessage::attach).
    pub async fn prepare_upload(
        &self,
        group: &GroupId,
        channel: &ChannelId,
        id: FileId,
        size: u64,
        media_type: &str,
    ) -> Result<Option<UploadUrl>, RequestError> {
        let file = PrepareUpload {
            request: UNSENT,
            group: group.clone(),
            channel: channel.clone(),
            id,
            size,
            media_type: media_type.to_owned(),
        };
        prepare(&self.commands, file).await
    }

    /// Reads download URLs for the attachments of a message and their thumbnails.
    pub async fn file_urls(
        &self,
        group: &GroupId,
        channel: &ChannelId,
        position: Position,
    ) -> Result<FileUrls, RequestError> {
        self.read_files(group, channel, position, false).await
    }

    /// Reads download URLs for the files that a message's open report keeps, even after a recall. Requires `delete_messages`.
    pub async fn reported_file_urls(
        &self,
        group: &GroupId,
        channel: &ChannelId,
        position: Position,
    ) -> Result<FileUrls, RequestError> {
        self.read_files(group, channel, position, true).await
    }

    /// [`Self::reported_file_urls`] if `reported`, and otherwise [`Self::file_urls`].
    #[doc(hidden)]
    pub async fn read_files(
        &self,
        group: &GroupId,
        channel: &ChannelId,
        position: Position,
        reported: bool,
    ) -> Result<FileUrls, RequestError> {
        let read = ReadFiles {
            request: UNSENT,
            group: group.clone(),
            channel: channel.clone(),
            position,
            reported,
        };
        let response = self.call(read).await?;
        Ok(FileUrls {
            urls: response
                .files
                .into_iter()
                .map(|file| (file.id, file.url))
                .collect(),
            expires_in_ms: response.expires_in_ms,
        })
    }
}

/// Returns where to `PUT` a file; `None` if it is stored.
pub(crate) async fn prepare(
    calls: &CallQueue,
    file: PrepareUpload,
) -> Result<Option<UploadUrl>, RequestError> {
    let upload = calls.call(file, false).await?;
    let headers = upload
        .headers
        .into_iter()
        .map(|header| (header.name, header.value));
    Ok((!upload.stored).then(|| UploadUrl {
        url: upload.url,
        headers: headers.collect(),
        expires_in_ms: upload.expires_in_ms,
    }))
}
