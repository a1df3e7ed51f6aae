//! Requests of a client that has never had a session. The clock is paused.

use super::failover::client_of;
use super::net::{Admission, Net};
use super::*;

const DEADLINE: Duration = Duration::from_secs(10);

fn start_offline() -> (Net, Client) {
    let net = Net::new(&World::new());
    let (address, edge) = net.edge("edge", 100);
    edge.set(Admission::Silent);
    let mut config = client_of(&net, &[&address], 1);
    config.request_deadline = DEADLINE;
    (net, Client::start(config).unwrap())
}

#[tokio::test(start_paused = true)]
async fn a_deadline_has_a_name_but_no_code() {
    let (_net, client) = start_offline();
    let error = client.groups(None).await.unwrap_err();
    assert_eq!(
        (error.code, error.number, error.code_name()),
        (None, 0, "timeout")
    );
    assert_eq!((error.class, error.outcome_unknown), (Class::Retryable, false));
}

#[tokio::test(start_paused = true)]
#[expect(deprecated, reason = "the released call keeps its behaviour")]
async fn queued_reactions_fail_at_one_deadline() {
    let ((_net, client), (group, channel)) = (start_offline(), names());
    let started = tokio::time::Instant::now();
    let react = |reaction| client.react(&group, &channel, Position::default(), reaction);
    for outcome in futures_util::future::join_all(["a", "b", "c"].map(react)).await {
        assert_eq!(outcome.unwrap_err().code_name(), "timeout");
    }
    assert!(started.elapsed() < DEADLINE * 2, "{:?}", started.elapsed());
}

#[tokio::test(start_paused = true)]
async fn typing_does_not_wait_for_a_session() {
    let ((_net, client), (group, channel)) = (start_offline(), names());
    let started = tokio::time::Instant::now();
    client.typing(&group, &channel).await.unwrap();
    assert_eq!(started.elapsed(), Duration::ZERO);
}
