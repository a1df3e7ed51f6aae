//! Another app's clients, which send through one edge during a reconnect storm and never retry.
//!
//! They have a thread and sockets of their own, so they never wait behind the subscribers' tasks.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use bytes::Bytes;
use parking_lot::Mutex;
use serde::Serialize;
use throng_harness::poll;
use throng_protocol::message::Message;
use tokio::sync::oneshot;
use tokio::task::spawn_blocking;

use super::on_own_runtime;
use crate::cluster::Cluster;
use crate::fanout::load::throng::Factory;
use crate::fanout::load::wire::{Client, Place, Request, Sink};

const CLIENTS: usize = 10;

/// The interval between the sends of all clients together.
const SEND_INTERVAL: Duration = Duration::from_millis(50);

/// How long the last responses may take.
const GRACE: Duration = Duration::from_secs(10);

pub const BODY: Bytes = Bytes::from_static(&[b'x'; 256]);

/// Sends that were neither acked nor refused got no response.
#[derive(Debug, Serialize)]
pub struct Acks {
    pub sent: usize,
    pub acked: usize,
    pub refused: usize,
    pub p50_ms: f64,
    pub p99_ms: f64,
}

#[derive(Default)]
struct Responses {
    /// The times of the sends in flight. An edge answers a session's sends to one channel in order.
    pending: VecDeque<Instant>,
    acks_ms: Vec<f64>,
    refused: usize,
}

impl Sink for Mutex<Responses> {
    fn frame(&self, message: &Message, _bytes: usize) {
        let mut responses = self.lock();
        if let Message::Error(error) = message {
            eprintln!("the other app is refused: {error:?}");
            responses.pending.pop_front();
            responses.refused += 1;
        } else if let Message::Ack(_) = message
            && let Some(sent) = responses.pending.pop_front()
        {
            responses.acks_ms.push(sent.elapsed().as_secs_f64() * 1_000.0);
        }
    }
}

/// Creates an app and connects its clients to `edge`. They send until the returned future is polled or dropped.
pub async fn start(
    cluster: &Cluster,
    place: Place,
    edge: usize,
) -> Result<impl Future<Output = Result<Acks>>> {
    let (app, dir) = (format!("other-{edge}"), cluster.dir().to_owned());
    let created = cluster.ctl.json(&["app", "create", &app, "--json"]).await?;
    let secret = created["secret"]
        .as_str()
        .context("the app has no secret")?
        .to_owned();
    let ((ready, is_ready), (running, stopped)) = (oneshot::channel(), oneshot::channel::<()>());
    let load = move || async move {
        let factory = Factory::of_app(&dir, &app, &secret)?;
        let address = &factory.edges()[edge];
        let owner = factory.client_at("owner", address.clone()).await?;
        owner.create_group(&place.group).await?;
        owner.create_channel(&place.group, &place.channel).await?;
        let mut clients = Vec::new();
        for number in 0..CLIENTS {
            let (token, sink) = (
                factory.token(&format!("user-{number}"))?,
                Arc::<Mutex<Responses>>::default(),
            );
            let client = Client::connect(
                factory.endpoint(number),
                address,
                token,
                place.clone(),
                None,
                sink.clone(),
            );
            clients.push((client.await?, sink));
        }
        // Fails only if the caller is gone, which also stops the sends.
        let _ = ready.send(());
        send(&clients, stopped).await
    };
    let mut thread = spawn_blocking(move || on_own_runtime(load()));
    if is_ready.await.is_err() {
        (&mut thread).await?.context("connecting the other app")?;
    }
    Ok(async move {
        drop(running);
        thread.await?
    })
}

async fn send(
    clients: &[(Client, Arc<Mutex<Responses>>)],
    mut stopped: oneshot::Receiver<()>,
) -> Result<Acks> {
    let (mut ticks, mut sent) = (tokio::time::interval(SEND_INTERVAL), 0);
    loop {
        let (client, responses) = &clients[sent % clients.len()];
        tokio::select! {
            _ = ticks.tick() => responses.lock().pending.push_back(Instant::now()),
            _ = &mut stopped => break,
        }
        // A send that a lost session cannot take counts as unanswered.
        let _ = client.request(Request::Send(BODY));
        sent += 1;
    }
    let all = || clients.iter().map(|(_, responses)| responses.lock());
    let answered = async || {
        all()
            .all(|one| one.pending.is_empty())
            .then_some(())
            .context("no response")
    };
    let _ = poll(GRACE, SEND_INTERVAL, answered).await;
    let mut acks_ms: Vec<f64> = all().flat_map(|one| one.acks_ms.clone()).collect();
    acks_ms.sort_by(f64::total_cmp);
    let percentile = |percent: usize| *acks_ms.get(acks_ms.len() * percent / 100).unwrap_or(&f64::NAN);
    Ok(Acks {
        sent,
        acked: acks_ms.len(),
        refused: all().map(|one| one.refused).sum(),
        p50_ms: percentile(50),
        p99_ms: percentile(99),
    })
}
