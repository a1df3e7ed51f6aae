//! Samples of suspensions.

use throng_protocol::cluster::Request;
use throng_protocol::cluster::suspensions::*;
use throng_protocol::ids::Ts;

use super::sample::Samples;
use super::values::*;

#[rustfmt::skip]
pub fn add(samples: &mut Samples) {
    let (number, position, until_ms) = (NUMBER, Ts(5_000), NOW_MS);
    samples.requests(vec![
        SuspensionRequest::Set(SuspensionUpdate { app: app(), user: user(), number, until_ms, delete_messages_s: 600, note: note() }),
        SuspensionRequest::List { app: app(), after: number, limit: 10 },
        SuspensionRequest::Changes { after: position },
        SuspensionRequest::Await { position },
        SuspensionRequest::IsDeleting { shard: SHARD, app: app(), number },
    ], Request::from);
    let suspensions = vec![Suspension { user: user(), number, at_ms: NOW_MS - 1, until_ms, note: note() }];
    samples.answers(vec![
        SuspensionReply::Set(true),
        SuspensionReply::Page(SuspensionPage { suspensions, next: Some(OTHER) }),
        SuspensionReply::Changes(SuspensionChanges { changes: vec![(position, number, until_ms)], has_more: true }),
        SuspensionReply::IsDeleting(true),
    ], |reply| Ok(reply.into()));
}
