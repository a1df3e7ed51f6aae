//! Frames for uploading and downloading attachments.

use super::RequestId;
use super::codec::{Codec, Decoded, Offsets, OptionalText, Plain, Text, optional_list};
use super::fields::Fields;
use super::table::Builder;
use crate::frames::wire::v1;
use crate::model::ids::{ChannelId, FileId, GroupId, Position};
use crate::model::limits::{
    ATTACHMENTS_MAX, FILE_NAME_BYTES_MAX, FILE_URL_BYTES_MAX, MEDIA_TYPE_BYTES_MAX, UPLOAD_HEADERS_MAX,
};
use crate::model::{Attachment, check_attachments, check_upload};

macro_rules! file_frames {
    ($($listed:tt)*) => {
        list! { $($listed)*
            /// Client: starts an upload, or completes it after the `PUT`.
            PrepareUpload = 129 request Upload in channel,
            /// Server: where to upload a file, or that it is stored.
            Upload = 130 response request,
            /// Client: download URLs for the attachments of a message and their thumbnails.
            ReadFiles = 131 request Files in channel,
            /// Server: download URLs.
            Files = 132 response request,
        }
    };
}

table! {
    Attachment: Element<AttachmentArgs> {
        id,
        name = Text(FILE_NAME_BYTES_MAX),
        media_type = Text(MEDIA_TYPE_BYTES_MAX),
        size,
        width,
        height,
        duration_ms,
        thumbnail,
    }
}

tables! {
    /// See [`Message::PrepareUpload`](super::Message::PrepareUpload).
    #[derive(Debug, Clone, PartialEq, Eq)]
    pub struct PrepareUpload: Request<PrepareUploadArgs> {
        /// The request id.
        pub request: RequestId,
        /// The group's name.
        pub group: GroupId,
        /// The channel's name.
        pub channel: ChannelId,
        /// The upload's id. A repeat has the same id, size and media type.
        pub id: FileId,
        /// The file's size in bytes.
        pub size: u64,
        /// The file's media type.
        pub media_type: String = Text(MEDIA_TYPE_BYTES_MAX) where check_prepared,
    }

    /// An HTTP request header.
    #[derive(Debug, Clone, PartialEq, Eq)]
    pub struct HttpHeader: Element<HttpHeaderArgs> {
        /// The header's name.
        pub name: String = Text(FILE_URL_BYTES_MAX),
        /// The header's value.
        pub value: String = Text(FILE_URL_BYTES_MAX),
    }

    /// See [`Message::Upload`](super::Message::Upload).
    #[derive(Debug, Clone, Default, PartialEq, Eq)]
    pub struct Upload: Response<UploadArgs> {
        /// The id of the request that this answers.
        pub request: RequestId,
        /// Whether the file is in the store and can be attached. The other fields are then empty.
        pub stored: bool,
        /// Where to `PUT` the file, with its size as `Content-Length`.
        pub url: String = OptionalText(FILE_URL_BYTES_MAX),
        /// The other headers of the `PUT`.
        pub headers: Vec<HttpHeader> = optional_list(UPLOAD_HEADERS_MAX),
        /// The time within which the `PUT` must start.
        pub expires_in_ms: u32,
    }

    /// See [`Message::ReadFiles`](super::Message::ReadFiles).
    #[derive(Debug, Clone, PartialEq, Eq)]
    pub struct ReadFiles: Request<ReadFilesArgs> {
        /// The request id.
        pub request: RequestId,
        /// The group's name.
        pub group: GroupId,
        /// The channel's name.
        pub channel: ChannelId,
        /// The message.
        pub position: Position as (epoch, seq),
        /// Reads the files of the message's open report, for a moderator, even if the message is gone.
        pub reported: bool,
    }

    /// Where to `GET` a file.
    #[derive(Debug, Clone, PartialEq, Eq)]
    pub struct FileUrl: Element<FileUrlArgs> {
        /// The id of an attachment or of a thumbnail.
        pub id: FileId,
        /// A presigned URL.
        pub url: String = Text(FILE_URL_BYTES_MAX),
    }

    /// See [`Message::Files`](super::Message::Files).
    #[derive(Debug, Clone, PartialEq, Eq)]
    pub struct Files: Response<FilesArgs> {
        /// The id of the request that this answers.
        pub request: RequestId,
        /// Empty for a message without attachments.
        pub files: Vec<FileUrl> = optional_list(2 * ATTACHMENTS_MAX),
        /// The time within which a `GET` must start.
        pub expires_in_ms: u32,
    }
}

fn check_prepared(fields: &Fields<'_>, t: &v1::PrepareUpload<'_>) -> Decoded<()> {
    let checked = check_upload(FileId(t.id()), t.size(), t.media_type().unwrap_or_default());
    checked.map_err(|(field, reason)| fields.error(field, reason))
}

/// Decodes the attachments of an entry.
pub(super) fn attachments(
    fields: &Fields<'_>,
    tables: Option<Offsets<'_, v1::Attachment<'_>>>,
) -> Decoded<Vec<Attachment>> {
    optional_list(ATTACHMENTS_MAX).read(fields, "attachments", tables)
}

/// Decodes and validates the attachments of a send.
#[inline]
pub(super) fn new_attachments(
    fields: &Fields<'_>,
    tables: Option<Offsets<'_, v1::Attachment<'_>>>,
) -> Decoded<Vec<Attachment>> {
    if tables.is_none() {
        return Ok(Vec::new());
    }
    let attachments = attachments(fields, tables)?;
    check_attachments(&attachments).map_err(|reason| fields.error("attachments", reason))?;
    Ok(attachments)
}

/// `None` is written as 0.
impl Codec<Option<FileId>> for Plain {
    type Input<'a> = u64;
    type Output<'b> = u64;

    fn read(self, _: &Fields<'_>, _: &'static str, id: u64) -> Decoded<Option<FileId>> {
        Ok((id != 0).then_some(FileId(id)))
    }

    fn write<'b>(self, _: &mut Builder<'b>, id: &Option<FileId>) -> Self::Output<'b> {
        id.map_or(0, |id| id.0)
    }
}
