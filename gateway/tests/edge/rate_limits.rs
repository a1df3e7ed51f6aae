//! Rate limits at the edge: the cap on connections, and helpers for the tests of history limits and the refusal cache.

mod history;
mod refusals;

use throng_protocol::code::{Class, Code};
use throng_protocol::message::{self, Message};
use throng_protocol::rate_limit::{Kind, Limit, Rule, Scope, Target};
use tokio::time::Instant;

use crate::client::{Client, WAIT_MAX, token};
use crate::frames::expect_frame;
use crate::stand_in::Edge;

fn rule(scope: Scope, kind: Kind, limit: Limit) -> Rule {
    let target = Target::Operator(scope);
    Rule { target, kind, limit }
}

fn is_limited(answer: &Message) -> bool {
    matches!(answer, Message::Error(error) if error.known_code() == Some(Code::RateLimited))
}

#[track_caller]
fn limited(answer: Message, scope: Scope, kind: Kind) -> message::Error {
    let error = expect_frame!(Error, answer);
    assert_eq!((error.code, error.class), (408, Class::Retryable), "{error:?}");
    let limit = error.limit.unwrap();
    assert_eq!((limit.scope, limit.kind), (scope, kind));
    assert!(error.retry_after_ms > 0 && limit.limited_for_ms > 0, "{error:?}");
    error
}

/// The value of `throng_gateway_rate_limit_OUTCOME_total` for the test's app.
async fn counted(edge: &Edge, outcome: &str, scope: Scope, kind: Kind) -> u64 {
    let name =
        format!(r#"throng_gateway_rate_limit_{outcome}_total{{app="app",kind="{kind}",scope="{scope}"}} "#);
    let metrics = edge.metrics().await;
    let value = metrics.lines().find_map(|line| line.strip_prefix(&name));
    value.map_or(0, |value| value.parse().unwrap())
}

#[tokio::test]
async fn a_connection_over_the_cap_is_refused_until_another_one_closes() {
    let edge = Edge::start().await;
    let cap = Limit::connections(2);
    edge.core
        .limits
        .set(vec![rule(Scope::User, Kind::Connection, cap)]);
    let (first, mut second) = (Client::open(&edge, "ann").await, Client::open(&edge, "ann").await);
    let mut third = Client::greet(&edge).await;
    let error = limited(
        third.authenticate(token("ann")).await,
        Scope::User,
        Kind::Connection,
    );
    assert_eq!(error.request, 0);
    third.expect_closed(408).await;
    assert_eq!(counted(&edge, "refused", Scope::User, Kind::Connection).await, 1);
    let row = edge.core.limits.reported().await.remove(0);
    assert_eq!(
        (row.name.as_str(), row.kind, row.refused),
        ("ann", Kind::Connection, 1)
    );
    second.ping().await;
    Client::open(&edge, "bob").await;

    first.link.close(0, "");
    let deadline = Instant::now() + WAIT_MAX;
    let _third = loop {
        let mut client = Client::greet(&edge).await;
        if matches!(client.authenticate(token("ann")).await, Message::Welcome(_)) {
            break client;
        }
        assert!(Instant::now() < deadline, "the slot is not freed");
    };

    let count_only = Limit {
        count_only: true,
        ..cap
    };
    edge.core
        .limits
        .set(vec![rule(Scope::User, Kind::Connection, count_only)]);
    edge.core.limits.applied().await;
    Client::open(&edge, "ann").await;
    assert_eq!(counted(&edge, "excess", Scope::User, Kind::Connection).await, 1);
}
