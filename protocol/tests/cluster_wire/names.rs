//! Samples of the search for members and users.

use throng_protocol::cluster::Request;
use throng_protocol::cluster::names::*;

use super::sample::Samples;
use super::values::*;

#[rustfmt::skip]
pub fn add(samples: &mut Samples) {
    let query = || NameQuery { prefix: "An".into(), limit: 20 };
    let position = || ("ann".to_owned(), NUMBER);
    let members = |by| NamesRequest::Members { app: app(), group: group(), by, channel: Some(channel()), query: query() };
    samples.requests(vec![
        members(Some(NUMBER)),
        members(None),
        NamesRequest::Users { app: app(), query: query() },
        NamesRequest::Terms { shard: SHARD, app: app(), prefix: "an".into(), after: Some(position()), limit: 300 },
        NamesRequest::DisplayNames { shard: SHARD, users: vec![NUMBER, OTHER] },
    ], Request::from);
    let matches = vec![NameMatch { user: user(), number: NUMBER, display_name: "Ann".into(), roles: vec![role()] }];
    samples.answers(vec![
        NamesReply::Matches(NameMatches { matches, is_incomplete: true }),
        NamesReply::Terms(TermPage { entries: vec![(position(), user())], next: Some(position()), is_complete: true }),
        NamesReply::DisplayNames(vec![Some("Ann".into()), None]),
    ], |reply| Ok(reply.into()));
}
