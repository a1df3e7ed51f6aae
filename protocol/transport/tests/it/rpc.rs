//! RPC between nodes.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use bytes::{Buf, BufMut, Bytes, BytesMut};
use futures_util::future::{BoxFuture, join_all};
use throng_protocol::fair::{Bounds, Flow, Shed};
use throng_protocol::ids::AppId;
use throng_transport::rpc::{RPC_PAYLOAD_BYTES_MAX, ServeError};
use throng_transport::{AdaptiveGate, Feedback, RpcClient, RpcError, serve_rpc, work};
use tokio::sync::{Notify, Semaphore};

use crate::support::{Nodes, PATIENCE};

fn number(value: u32) -> Bytes {
    let mut bytes = BytesMut::new();
    bytes.put_u32(value);
    bytes.freeze()
}

#[tokio::test]
async fn concurrent_calls_get_their_own_responses_out_of_order() {
    let nodes = Nodes::new().await;
    let ((writer, reader), (answers, requests)) = nodes.lane().await;
    let client = RpcClient::new(writer, reader);
    // Each handler but the last waits for its successor, so they finish in reverse order.
    let gates: Arc<Vec<Notify>> = Arc::new((0..=1_000).map(|_| Notify::new()).collect());
    gates[1_000].notify_one();
    let finished = Arc::new(parking_lot::Mutex::new(Vec::new()));
    let log = finished.clone();
    let handler = move |mut request: Bytes| {
        let (gates, log) = (gates.clone(), log.clone());
        async move {
            let value = request.get_u32();
            gates[value as usize + 1].notified().await;
            log.lock().push(value);
            gates[value as usize].notify_one();
            number(value * 2)
        }
    };
    let serving = tokio::spawn(serve_rpc(answers, requests, handler, 2_000));
    let calls = join_all((0..1_000).map(|value| client.call(number(value), PATIENCE))).await;
    for (value, answer) in (0u32..).zip(calls) {
        assert_eq!(answer.unwrap(), number(value * 2));
    }
    let reversed: Vec<u32> = (0..1_000).rev().collect();
    assert_eq!(*finished.lock(), reversed);
    drop(client);
    serving.await.unwrap().unwrap();
}

#[tokio::test]
async fn abandoned_work_occupies_the_window_until_the_peer_responds() {
    let nodes = Nodes::new().await;
    let ((writer, reader), (answers, requests)) = nodes.lane().await;
    let client = RpcClient::new(writer, reader);
    let (received, mut handlers) = tokio::sync::mpsc::channel(1);
    let handler = move |request: Bytes| {
        let (received, (respond, response)) = (received.clone(), tokio::sync::oneshot::channel());
        async move {
            received
                .send((request, work::remaining(), respond))
                .await
                .unwrap();
            response.await.unwrap()
        }
    };
    tokio::spawn(work::serve(answers, requests, handler, &|_| None, 1));
    let gate = AdaptiveGate::new(Bounds {
        capacity: 1,
        reserve: 0,
        backlog: 1,
    });
    let enter = |wait| gate.admit(1, wait, || Flow::app(&AppId::new("app").unwrap()));
    let ticket = enter(PATIENCE).await.ok();
    let call = work::send(&client, number(7), None, tokio::time::Instant::now(), ticket).await;
    let (request, remaining, respond) = handlers.recv().await.unwrap();
    assert_eq!((request, remaining), (number(7), Some(Duration::ZERO)));
    drop(call);
    assert_eq!(enter(Duration::ZERO).await.unwrap_err(), Shed::Timeout);
    respond.send(number(8)).unwrap();
    assert!(enter(PATIENCE).await.is_ok());
}

/// Takes the even numbers, and answers each with all of them.
struct Evens(BytesMut);

impl work::BatchHandler for Evens {
    fn add(&mut self, request: &Bytes) -> bool {
        let is_even = request.clone().get_u32().is_multiple_of(2);
        self.0.extend_from_slice(if is_even { request } else { &[] });
        is_even
    }

    fn finish(self: Box<Self>) -> BoxFuture<'static, Vec<(Bytes, Feedback)>> {
        let all = self.0.freeze();
        Box::pin(async move { vec![(all.clone(), Feedback::SERVED); all.len() / 4] })
    }
}

#[tokio::test]
async fn the_requests_of_one_key_and_turn_are_handled_together_and_wait_for_no_other() {
    let nodes = Nodes::new().await;
    let ((writer, reader), (answers, requests)) = nodes.lane().await;
    let client = RpcClient::new(writer, reader);
    let handler = |request: Bytes| async move {
        if request == number(1) {
            std::future::pending::<()>().await;
        }
        request
    };
    let start_batch = &|_: &Bytes| Some(Box::new(Evens(BytesMut::new())) as Box<dyn work::BatchHandler>);
    tokio::spawn(work::serve(answers, requests, handler, start_batch, 100));
    let now = tokio::time::Instant::now();
    let mut calls = Vec::new();
    for (value, key) in [(0, 7), (1, 7), (2, 8), (3, 7), (10, 7), (4, 7), (6, 8), (8, 9)] {
        // Request 10 has expired.
        let deadline = if value == 10 { now } else { now + PATIENCE };
        calls.push(
            work::send(&client, number(value), Some(key), deadline, None)
                .await
                .unwrap(),
        );
    }
    let _unanswered = calls.remove(1);
    let expected = [&[0, 4][..], &[2, 6], &[3], &[10], &[0, 4], &[2, 6], &[8]];
    for (mut call, numbers) in calls.into_iter().zip(expected) {
        let numbers = Vec::from_iter(numbers.iter().copied().flat_map(number));
        assert_eq!(call.response().await.unwrap(), numbers);
    }
}

#[tokio::test]
async fn a_malformed_batch_ends_its_lane() {
    let request = [&8_u32.to_be_bytes()[..], &[0; 8]].concat();
    for frames in [
        vec![0; 3],
        vec![0; 4],
        request[..11].to_vec(),
        request.repeat(129),
    ] {
        let nodes = Nodes::new().await;
        let ((mut writer, _reader), (answers, requests)) = nodes.lane().await;
        writer
            .write_one([&[u8::MAX; 8][..], &frames].concat().into())
            .await
            .unwrap();
        let served = serve_rpc(answers, requests, std::future::ready, 1).await;
        assert!(matches!(served, Err(ServeError::Malformed(_))), "{served:?}");
    }
}

#[tokio::test]
async fn handler_concurrency_is_bounded() {
    let nodes = Nodes::new().await;
    let ((writer, reader), (answers, requests)) = nodes.lane().await;
    let client = RpcClient::new(writer, reader);
    let (running, most) = (Arc::new(AtomicUsize::new(0)), Arc::new(AtomicUsize::new(0)));
    let seen = most.clone();
    let handler = move |request: Bytes| {
        let (running, most) = (running.clone(), most.clone());
        async move {
            most.fetch_max(running.fetch_add(1, Ordering::SeqCst) + 1, Ordering::SeqCst);
            tokio::task::yield_now().await;
            running.fetch_sub(1, Ordering::SeqCst);
            request
        }
    };
    let serving = tokio::spawn(serve_rpc(answers, requests, handler, 4));
    let calls = join_all((0..200).map(|value| client.call(number(value), PATIENCE))).await;
    assert!(calls.iter().all(Result::is_ok));
    assert_eq!(seen.load(Ordering::SeqCst), 4);
    serving.abort();
}

#[tokio::test]
async fn every_call_fails_as_lost_when_the_peer_closes() {
    let nodes = Nodes::new().await;
    let ((writer, reader), (answers, requests)) = nodes.lane().await;
    let client = RpcClient::new(writer, reader);
    let arrived = Arc::new(Semaphore::new(0));
    let counted = arrived.clone();
    let handler = move |_| {
        counted.add_permits(1);
        std::future::pending()
    };
    let serving = tokio::spawn(serve_rpc(answers, requests, handler, 100));
    let calls = join_all((0..50).map(|value| client.call(number(value), PATIENCE)));
    let close = async {
        let _all = arrived.acquire_many(50).await.unwrap();
        nodes.at_two.close(0, "");
    };
    let (answers, ()) = tokio::join!(calls, close);
    assert!(
        answers.iter().all(|answer| *answer == Err(RpcError::Lost)),
        "{answers:?}"
    );
    assert!(client.is_lost());
    assert_eq!(client.call(number(0), PATIENCE).await, Err(RpcError::Lost));
    assert!(serving.await.unwrap().is_err());
}

#[tokio::test]
async fn a_call_that_times_out_or_is_dropped_leaves_the_lane_usable() {
    let nodes = Nodes::new().await;
    let ((writer, reader), (answers, requests)) = nodes.lane().await;
    let client = RpcClient::new(writer, reader);
    let gate = Arc::new(Semaphore::new(0));
    let held = gate.clone();
    let handler = move |mut request: Bytes| {
        let held = held.clone();
        async move {
            if request.get_u32() == 0 {
                held.acquire().await.unwrap().forget();
            }
            number(7)
        }
    };
    let serving = tokio::spawn(serve_rpc(answers, requests, handler, 100));
    let short = Duration::from_millis(50);
    assert_eq!(client.call(number(0), short).await, Err(RpcError::Timeout));
    assert!(
        tokio::time::timeout(short, client.call(number(0), PATIENCE))
            .await
            .is_err()
    );
    // Let the handler answer the two abandoned calls. Their responses must not be taken for that of the next call.
    gate.add_permits(2);
    assert_eq!(client.call(number(1), PATIENCE).await, Ok(number(7)));
    serving.abort();
}

#[tokio::test]
async fn a_panic_or_an_oversized_response_fails_only_its_own_call() {
    let nodes = Nodes::new().await;
    let ((writer, reader), (answers, requests)) = nodes.lane().await;
    let client = RpcClient::new(writer, reader);
    let handler = |mut request: Bytes| async move {
        match request.get_u32() {
            0 => panic!("this handler panics on purpose"),
            1 => Bytes::from(vec![0; RPC_PAYLOAD_BYTES_MAX + 1]),
            _ => Bytes::from(vec![0; RPC_PAYLOAD_BYTES_MAX]),
        }
    };
    let serving = tokio::spawn(serve_rpc(answers, requests, handler, 100));
    assert_eq!(client.call(number(0), PATIENCE).await, Err(RpcError::Failed));
    assert_eq!(client.call(number(1), PATIENCE).await, Err(RpcError::Failed));
    assert_eq!(
        client.call(number(2), PATIENCE).await.map(|answer| answer.len()),
        Ok(RPC_PAYLOAD_BYTES_MAX)
    );
    let too_large = Bytes::from(vec![0; RPC_PAYLOAD_BYTES_MAX + 1]);
    let refused = client.call(too_large, PATIENCE).await;
    assert_eq!(refused, Err(RpcError::TooLarge(RPC_PAYLOAD_BYTES_MAX + 1)));
    serving.abort();
}
