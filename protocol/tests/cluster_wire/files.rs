//! Samples of attachments.

use throng_protocol::cluster::files::*;
use throng_protocol::cluster::{Append, Reply, Request, Requester, ShardRequest};
use throng_protocol::ids::{ClientMessageId, FileId, UserNumber};

use super::sample::Samples;
use super::values::*;

#[rustfmt::skip]
pub fn add(samples: &mut Samples) {
    let (shard, channel, id, member) = (SHARD, CHANNEL, FileId::new(5), || Requester::Member(grant()));
    let (key, url) = (|| "101/key".to_owned(), || "https://files.example/key".to_owned());
    samples.requests(vec![
        FilesRequest::Upload { shard, channel, by: member(), id, size: 900, media_type: "image/png".into() },
        FilesRequest::Urls { shard, channel, by: member(), position: POSITION, reported: false },
        FilesRequest::Urls { shard, channel, by: Requester::App { app: app(), group: group() }, position: POSITION, reported: false },
        FilesRequest::Urls { shard, channel, by: member(), position: POSITION, reported: true },
        FilesRequest::Verify { shard, after: key() },
        FilesRequest::Probe { origins: vec!["https://app.example".into()] },
        FilesRequest::Ownership { claim: true },
        FilesRequest::Erasing { shard, users: vec![UserNumber(7)] },
    ], Request::from);
    samples.answers(vec![
        FilesReply::Upload(Some(SignedUpload { url: url(), headers: expansion(), expires_in_ms: 300_000 })),
        FilesReply::Urls(SignedUrls { urls: vec![(id, url())], expires_in_ms: 300_000 }),
        FilesReply::Verify(VerifyReport { files: 1, bytes: 900, deleting: 2, missing: vec![key()], orphaned: Vec::new(), next: Some(key()) }),
        FilesReply::Probe(vec!["why".into()]),
        FilesReply::Ownership(false),
        FilesReply::Erasing(vec![UserNumber(7)]),
    ], |reply| Ok(Reply::Files(Box::new(reply))));
    let mut options = qualities().unwrap();
    options.attachments = attachments();
    let append = Append {
        channel, by: member(), client_message_id: ClientMessageId(9), first_attempt_ms: NOW_MS, body: body(),
        qualities: Some(options), expansion: Vec::new(),
    };
    samples.requests(vec![append], |append| ShardRequest::Append(append).to(SHARD));
}
