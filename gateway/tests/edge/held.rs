//! Holds back responses of the stand-in, to force interleavings and to observe which requests an edge sends concurrently.

use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::Mutex;
use throng_protocol::cluster::{ChannelRequest, GroupRequest, MetaRequest, Request, UserRequest};
use tokio::sync::{Notify, oneshot};

use crate::client::{WAIT_MAX, in_time};

/// Holds back one answer, after the stand-in has computed it.
#[derive(Debug, Default)]
pub struct Hold(Mutex<Option<(oneshot::Sender<()>, oneshot::Receiver<()>)>>);

/// The test's end of a [`Hold`]. Dropping it releases the answer.
pub struct Held {
    reached: oneshot::Receiver<()>,
    release: oneshot::Sender<()>,
}

impl Hold {
    /// Holds the next answer.
    pub fn arm(&self) -> Held {
        let ((notify, reached), (release, released)) = (oneshot::channel(), oneshot::channel());
        *self.0.lock() = Some((notify, released));
        Held { reached, release }
    }

    /// Waits for the release, if the hold is armed.
    pub async fn pass(&self) {
        let armed = self.0.lock().take();
        if let Some((notify, released)) = armed {
            notify.send(()).unwrap();
            let _ = released.await;
        }
    }
}

impl Held {
    /// Waits until the answer is held.
    pub async fn reached(&mut self) {
        in_time("the held request", &mut self.reached).await.unwrap();
    }

    pub fn release(self) {
        self.release.send(()).unwrap();
    }
}

/// Holds back requests and releases them in batches, so that a test can count the edge's round trips to the core.
#[derive(Debug, Default)]
pub struct Rounds {
    holds: AtomicBool,
    held: Mutex<Vec<(&'static str, oneshot::Sender<()>)>>,
    came: Notify,
}

/// The label of a request that can be held back; `None` for all others, such as the edge's background polls.
fn name(request: &Request) -> Option<&'static str> {
    Some(match request {
        Request::Meta(MetaRequest::App { .. }) => "app",
        Request::User(UserRequest::Number { .. }) => "user",
        Request::User(UserRequest::Arrive { .. }) => "arrive",
        Request::Group {
            request: GroupRequest::Grant { .. },
            ..
        } => "grant",
        Request::Group {
            request: GroupRequest::Channel { .. },
            ..
        } => "channel",
        Request::Group {
            request: GroupRequest::MemberChannels { .. },
            ..
        } => "channels",
        Request::User(UserRequest::Hidden { .. }) => "hidden",
        Request::Channel {
            request: ChannelRequest::Page { grant: Some(_), .. },
            ..
        } => "page",
        _ => return None,
    })
}

impl Rounds {
    /// Waits until a request may be answered.
    pub async fn pass(&self, request: &Request) {
        if let Some(name) = name(request) {
            self.pass_as(name).await;
        }
    }

    /// Like [`Self::pass`], for an event that is no `Request`, such as a feed's `Follow`.
    pub async fn pass_as(&self, name: &'static str) {
        if self.holds.load(Ordering::SeqCst) {
            let (go, goes) = oneshot::channel();
            self.held.lock().push((name, go));
            self.came.notify_one();
            let _ = goes.await;
        }
    }

    /// From now on, labelled requests are held until [`Self::next`] or [`Self::release`].
    pub fn hold(&self) {
        self.holds.store(true, Ordering::SeqCst);
    }

    /// Stops holding requests, and releases the held ones.
    pub fn release(&self) {
        self.holds.store(false, Ordering::SeqCst);
        self.held.lock().drain(..).for_each(|(_, go)| {
            let _ = go.send(());
        });
    }

    /// Waits until exactly the `expected` requests are held at the same time, and releases them.
    pub async fn next(&self, mut expected: Vec<&str>) {
        expected.sort_unstable();
        let come = async {
            loop {
                let mut names: Vec<&str> = self.held.lock().iter().map(|(name, _)| *name).collect();
                names.sort_unstable();
                if names.len() >= expected.len() {
                    return names;
                }
                self.came.notified().await;
            }
        };
        let names = tokio::time::timeout(WAIT_MAX, come).await;
        let names =
            names.unwrap_or_else(|_| panic!("{expected:?} are not requested concurrently: {:?}", self.held));
        assert_eq!(names, expected);
        self.held.lock().drain(..).for_each(|(_, go)| {
            let _ = go.send(());
        });
    }
}
