//! The stand-in's session shard, as far as it knows who is online.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::Mutex;
use throng_protocol::cluster::{self, EdgePlace, FedSignal, PRESENCE_BEAT, PresenceEvent, PresenceRequest};
use throng_protocol::ids::{NodeId, UserNumber};
use throng_transport::cluster::{LaneReader, LaneWriter};
use tokio::sync::watch;
use tokio::time::interval;

use crate::stand_in::{LEADER, SESSIONS, group};

/// Who is online, as the edge says it, and signals to users.
#[derive(Debug, Default)]
pub struct Presence {
    pub online: watch::Sender<BTreeSet<UserNumber>>,
    /// The active ones among them.
    pub active: watch::Sender<BTreeSet<UserNumber>>,
    /// Signed-out users, with the times.
    pub signed_out: watch::Sender<Vec<(UserNumber, u64)>>,
    /// While set, no lane opens.
    pub leaderless: AtomicBool,
    signals: Mutex<Vec<FedSignal>>,
    sent: watch::Sender<usize>,
    /// How often a lane was opened.
    pub opened: watch::Sender<usize>,
    /// Where the edge says it is.
    pub place: watch::Sender<Option<EdgePlace>>,
    /// Bumped to end the lane.
    pub cut: watch::Sender<usize>,
    /// Bumped to have the lane say nothing from now on, as that of a node that was killed.
    pub killed: watch::Sender<usize>,
}

impl Presence {
    /// Passes a signal on to the users it names.
    pub fn signal(&self, signal: FedSignal) {
        self.signals.lock().push(signal);
        self.sent.send_modify(|sent| *sent += 1);
    }

    /// Serves the lane of the edge.
    pub async fn serve(&self, node: NodeId, mut writer: LaneWriter, mut reader: LaneReader) {
        if node != LEADER || self.leaderless.load(Ordering::SeqCst) {
            return;
        }
        let open = reader.next().await.unwrap().unwrap();
        assert_eq!(
            cluster::decode::<PresenceRequest>(&open).unwrap(),
            PresenceRequest::Open { shard: SESSIONS }
        );
        let (mut sent, mut cut) = (self.sent.subscribe(), self.cut.subscribe());
        let (mut killed, mut beats) = (self.killed.subscribe(), interval(PRESENCE_BEAT));
        let mut signed_out = self.signed_out.subscribe();
        let mut told = self.signals.lock().len();
        let mut events = vec![PresenceEvent::Opened];
        self.opened.send_modify(|opened| *opened += 1);
        loop {
            for event in events.drain(..) {
                if writer.write_one(cluster::encode(&event)).await.is_err() {
                    return;
                }
            }
            tokio::select! {
                request = reader.next() => match request {
                    Ok(Some(request)) => events.extend(self.take(cluster::decode(&request).unwrap())),
                    _ => break,
                },
                _ = sent.changed() => {
                    let signals = self.signals.lock();
                    let new = signals.iter().skip(std::mem::replace(&mut told, signals.len()));
                    events.extend(new.map(|signal| event(signal.clone())));
                }
                _ = signed_out.changed() => events.extend(self.sign_outs(|user| self.online.borrow().contains(user))),
                _ = beats.tick() => events.push(PresenceEvent::Leading),
                _ = cut.changed() => break,
                _ = killed.changed() => {
                    self.online.send_modify(BTreeSet::clear);
                    // Held until the edge has given it up.
                    while let Ok(Some(_)) = reader.next().await {}
                    return;
                }
            }
        }
        self.active.send_modify(BTreeSet::clear);
        self.online.send_modify(BTreeSet::clear);
    }

    fn sign_outs(&self, is_wanted: impl Fn(&UserNumber) -> bool) -> Option<PresenceEvent> {
        let mut users = self.signed_out.borrow().clone();
        users.retain(|(user, _)| is_wanted(user));
        (!users.is_empty()).then_some(PresenceEvent::SignedOut(users))
    }

    fn take(&self, request: PresenceRequest) -> Option<PresenceEvent> {
        let reply = match &request {
            PresenceRequest::Online { users } => self.sign_outs(|user| users.contains(user)),
            _ => None,
        };
        self.online.send_modify(|online| match request {
            PresenceRequest::Open { .. } => panic!("a lane is opened once"),
            PresenceRequest::At(place) => drop(self.place.send_replace(Some(place))),
            PresenceRequest::Online { users } => online.extend(users),
            PresenceRequest::Offline { users } => online.retain(|user| !users.contains(user)),
            PresenceRequest::Activity { active, idle } => self.active.send_modify(|all| {
                assert!(
                    active.iter().all(|user| online.contains(user)),
                    "active before online"
                );
                all.extend(active);
                all.retain(|user| !idle.contains(user));
            }),
            // What users read is for edges that others are at.
            PresenceRequest::Read(_) => {}
        });
        reply
    }
}

fn event(mut signal: FedSignal) -> PresenceEvent {
    PresenceEvent::Signal {
        group: group(),
        users: std::mem::take(&mut signal.content.users),
        signal: Box::new(signal),
    }
}
