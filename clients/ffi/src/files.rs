//! Attachments. The library has no HTTP client: each language transfers the bytes with that of its platform.

use throng_client::{FileId, FileUrls, UploadUrl};

use crate::command::Reply;

/// A file of a message.
#[derive(Debug, Clone, PartialEq, Eq, uniffi::Record)]
#[non_exhaustive]
#[expect(missing_docs, reason = "the fields are those of the Rust SDK's type")]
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
    fn from(of: throng_client::Attachment) -> Self {
        Self {
            id: of.id.0,
            name: of.name,
            media_type: of.media_type,
            size: of.size,
            width: of.width,
            height: of.height,
            duration_ms: of.duration_ms,
            thumbnail: of.thumbnail.map(|id| id.0),
        }
    }
}

impl From<Attachment> for throng_client::Attachment {
    fn from(of: Attachment) -> Self {
        let mut new = Self::new(FileId::new(of.id), of.name, of.media_type, of.size);
        (new.width, new.height, new.duration_ms) = (of.width, of.height, of.duration_ms);
        new.thumbnail = of.thumbnail.map(FileId::new);
        new
    }
}

impl From<UploadUrl> for Reply {
    fn from(of: UploadUrl) -> Self {
        Self::FoundUpload {
            url: of.url,
            headers: of.headers.into_iter().collect(),
            expires_in_ms: of.expires_in_ms,
        }
    }
}

impl From<FileUrls> for Reply {
    fn from(of: FileUrls) -> Self {
        Self::FoundFiles {
            urls: of.urls.into_iter().map(|(id, url)| (id.0, url)).collect(),
            expires_in_ms: of.expires_in_ms,
        }
    }
}
