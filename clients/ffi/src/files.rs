//! Attachments. The library has no HTTP client: each language transfers the bytes with that of its platform.

use throng_client::{FileId, FileUrls, UploadUrl};

use crate::command::Reply;

// A file of a message.
#[derive(Debug, Clone, PartialEq, Eq, uniffi::Record)]
#[non_exhaustive]
pub struct Attachment {
    pub id: u64,
    pub name: String,
    pub media_type: String,
    pub size: u64,
    pub width: u32,
    pub height: u32,
    pub duration_ms: u64,
    pub thumbnail: Option<u64>,
}

impl From<throng_client::Attachment> for Attachment {
    fn from(attachment: throng_client::Attachment) -> Self {
        Self {
            id: attachment.id.0,
            name: attachment.name,
            media_type: attachment.media_type,
            size: attachment.size,
            width: attachment.width,
            height: attachment.height,
            duration_ms: attachment.duration_ms,
            thumbnail: attachment.thumbnail.map(|id| id.0),
        }
    }
}

impl From<Attachment> for throng_client::Attachment {
    fn from(attachment: Attachment) -> Self {
        let mut new = Self::new(
            FileId::new(attachment.id),
            attachment.name,
            attachment.media_type,
            attachment.size,
        );
        new.width = attachment.width;
        new.height = attachment.height;
        new.duration_ms = attachment.duration_ms;
        new.thumbnail = attachment.thumbnail.map(FileId::new);
        new
    }
}

impl From<UploadUrl> for Reply {
    fn from(upload: UploadUrl) -> Self {
        Self::FoundUpload {
            url: upload.url,
            headers: upload.headers.into_iter().collect(),
            expires_in_ms: upload.expires_in_ms,
        }
    }
}

impl From<FileUrls> for Reply {
    fn from(upload: FileUrls) -> Self {
        Self::FoundFiles {
            urls: upload.urls.into_iter().map(|(id, url)| (id.0, url)).collect(),
            expires_in_ms: upload.expires_in_ms,
        }
    }
}
