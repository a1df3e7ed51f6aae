//! Handlers for uploads and download URLs. The bytes never pass an edge, which holds no credentials of the store.

use throng_protocol::cluster::files::FilesRequest;
use throng_protocol::cluster::spec::Feature;
use throng_protocol::cluster::{Hole, Requester};
use throng_protocol::code::Code;
use throng_protocol::message::{FileUrl, Files, HttpHeader, Message, PrepareUpload, ReadFiles, Upload};
use throng_protocol::model::EntryKind;
use throng_protocol::rpc;

use super::{Requests, Response, handlers};
use crate::limits::ELECTION_BACKOFF;
use crate::rejection::Rejection;
use crate::upstream::Deadline;

handlers! {
    PrepareUpload by prepare_upload,
    ReadFiles by read_files,
}

impl Requests {
    async fn prepare_upload(&self, prepare: PrepareUpload) -> Result<Response, Rejection> {
        let call = self.call(&prepare.group, &prepare.channel, |info, grant| {
            rpc!(FilesRequest::Upload {
                shard: info.shard,
                channel: info.number,
                by: Requester::Member(grant),
                id: prepare.id,
                size: prepare.size,
                media_type: prepare.media_type.clone(),
            })
        });
        let (_, signed) = call.await.map_err(|error| error.requiring(Feature::FILES))?;
        let mut upload = Upload {
            request: prepare.request,
            stored: signed.is_none(),
            ..Upload::default()
        };
        if let Some(signed) = signed {
            let header = |(name, value)| HttpHeader { name, value };
            upload.headers = signed.headers.into_iter().map(header).collect();
            upload.url = signed.url;
            upload.expires_in_ms = signed.expires_in_ms;
        }
        Ok(Message::from(upload).into())
    }

    /// The shard authorizes each such request, and no other reader shares its URLs.
    async fn read_report_files(&self, read: ReadFiles) -> Result<Response, Rejection> {
        let call = self.call(&read.group, &read.channel, |info, grant| {
            rpc!(FilesRequest::Urls {
                shard: info.shard,
                channel: info.number,
                by: Requester::Member(grant),
                position: read.position,
                reported: true,
            })
        });
        let (_, signed) = call.await.map_err(|error| error.requiring(Feature::EVIDENCE))?;
        Ok(Message::from(Files {
            request: read.request,
            files: signed
                .urls
                .into_iter()
                .map(|(id, url)| FileUrl { id, url })
                .collect(),
            expires_in_ms: signed.expires_in_ms,
        })
        .into())
    }

    /// Concurrent readers share each of the three requests to the core: for their access, for the message, and for its URLs.
    async fn read_files(&self, read: ReadFiles) -> Result<Response, Rejection> {
        if read.reported {
            return self.read_report_files(read).await;
        }
        let deadline = Deadline::start();
        let context = &self.context;
        let (mut granted, info) = self
            .grant_and_channel(&read.group, &read.channel, deadline)
            .await?;
        let mut files = Files {
            request: read.request,
            files: Vec::new(),
            expires_in_ms: 0,
        };
        loop {
            if let Err(error) = context.history.authorize(&info, &granted.grant, deadline).await {
                let error = error.requiring(Feature::FILES);
                self.prepare_retry(error, &mut granted, &info, deadline).await?;
                continue;
            }
            let entry = context.files.entry(&info, read.position).await?;
            let entry = entry.filter(|entry| {
                entry.kind == EntryKind::Message && entry.is_visible_to(self.member.identity.number)
            });
            let entry = entry
                .ok_or_else(|| Rejection::new(Code::TargetUnknown, "the channel has no such message"))?;
            if entry.hole != Hole::None {
                return Err(Rejection::new(
                    Code::TargetGone,
                    "the message was recalled or deleted",
                ));
            }
            if entry
                .annotations
                .as_ref()
                .is_none_or(|extra| extra.attachments.is_empty())
            {
                return Ok(Message::from(files).into());
            }
            match context.files.urls(&info, read.position, &granted.grant).await {
                Ok(issued) => {
                    let urls = issued.signed.urls.iter().cloned();
                    files.files = urls.map(|(id, url)| FileUrl { id, url }).collect();
                    files.expires_in_ms = issued.expires_in_ms();
                    return Ok(Message::from(files).into());
                }
                // A fence has overtaken the request, which may be another reader's.
                Err(error) if error.stale || error.is_grant_based() => deadline.wait(ELECTION_BACKOFF).await,
                Err(error) => return Err(error),
            }
            if deadline.expired() {
                return Err(Rejection::unavailable("access to the channel is changing"));
            }
        }
    }
}
