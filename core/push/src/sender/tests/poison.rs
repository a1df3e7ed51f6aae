//! One user's devices for which the service always fails, as any user can arrange with invented Web Push endpoints.

use super::*;

/// A sender whose service gives this response to the token `poison`, and the pushes for one user's 20 such devices.
async fn poisoned(response: String) -> (Sender, Vec<Push>) {
    let server = service(move |seen, _| {
        ready(match seen.body.as_str() {
            "poison" => response.clone(),
            _ => reply("200", ""),
        })
    });
    (
        sender(adapter(&server.await)),
        vec![push("poison", "town", "hello"); 20],
    )
}

#[tokio::test]
async fn the_devices_of_one_user_do_not_outweigh_the_other_users() {
    for response in [reply("500", "down"), reply("200", &"x".repeat(600_000))] {
        let (sender, mut all) = poisoned(response).await;
        all.extend(pushes(1));
        let mut expected = vec![Verdict::Retry; 20];
        expected.push(Verdict::Accepted);
        assert_eq!(sender.send(&all).await, Ok(expected));
    }
}

#[tokio::test]
async fn a_user_failing_before_and_after_a_success_no_longer_blocks_the_round() {
    let (sender, poison) = poisoned(reply("500", "down")).await;
    for _ in 0..2 {
        assert_eq!(sender.send(&poison).await, Ok(vec![failed("down", None); 20]));
    }
    assert_eq!(send(&sender, 1).await, [Verdict::Accepted]);
    let tested = sender.test(&poison[0], &Transcript::default()).await;
    assert_eq!(tested, Ok(vec![failed("down", None)]));
    assert_eq!(sender.send(&poison).await, Ok(vec![Verdict::Retry; 20]));
}

#[tokio::test]
async fn a_second_outage_is_not_blamed_on_the_user_of_the_first() {
    let server = service(|_, earlier| ready(reply(["500", "200"][earlier % 2], ""))).await;
    let sender = sender(adapter(&server));
    for expected in [failed("", None), Verdict::Accepted, failed("", None)] {
        assert_eq!(send(&sender, 1).await, [expected]);
    }
}
