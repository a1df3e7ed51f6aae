//! A session's in-flight requests.
//!
//! Requests run concurrently, with two exceptions: sends, changes, reactions and pins in one channel run in arrival order, and
//! the positions of a resume are processed with bounded concurrency.

use std::collections::{HashMap, VecDeque};

use futures_util::StreamExt;
use futures_util::future::BoxFuture;
use futures_util::stream::FuturesUnordered;
use throng_protocol::cluster::Change;
use throng_protocol::code::Code;
use throng_protocol::ids::{ChannelId, GroupId};
use throng_protocol::message::{Place, RequestId, SubscribeOptions};
use throng_protocol::model::Attachment;
use throng_protocol::session::server::ServerRequest;

use super::login::AuthenticatedClient;
use crate::limits::{RESUME_CONCURRENCY, SENDS_WAITING_BYTES_MAX};
use crate::rejection::Rejection;
use crate::requests::{Requests, Response};

type SendKey = (GroupId, ChannelId);

/// The result of an in-flight operation.
pub(super) enum Outcome {
    /// Authentication has succeeded or failed.
    Authenticated(Result<Box<AuthenticatedClient>, Rejection>),
    /// A request, or one position of a resume, has completed.
    Completed {
        request: RequestId,
        follow_up: FollowUp,
        result: Box<Result<Response, Rejection>>,
    },
}

/// The follow-up work that waits for an outcome.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum FollowUp {
    /// None: the request is independent.
    None,
    /// The next send or change to the channel.
    Send(SendKey),
    /// The rest of a resume.
    Resume,
}

/// The requests a session has in flight.
#[derive(Default)]
pub(super) struct InFlightRequests {
    running: FuturesUnordered<BoxFuture<'static, Outcome>>,
    /// Sends and changes queued behind a running one, by channel. An entry exists while one is running.
    sends: HashMap<SendKey, VecDeque<ServerRequest>>,
    /// The size of the queued sends and changes, as counted by [`write_cost`].
    sends_bytes: usize,
    positions: VecDeque<(RequestId, Place, SubscribeOptions)>,
    positions_running: usize,
    /// The number of unfinished positions of each resume.
    resumes: HashMap<RequestId, usize>,
}

impl InFlightRequests {
    pub fn is_empty(&self) -> bool {
        self.running.is_empty()
    }

    /// Adds a future, bypassing the ordering of requests.
    pub fn run(&mut self, future: BoxFuture<'static, Outcome>) {
        self.running.push(future);
    }

    /// Starts or queues a request.
    pub fn start(&mut self, requests: &Requests, request: ServerRequest) {
        match request {
            request @ (ServerRequest::Send(_)
            | ServerRequest::Change(_)
            | ServerRequest::React(_)
            | ServerRequest::PinMessage(_)
            | ServerRequest::UpdateThread(_)) => self.write(requests, request),
            ServerRequest::Resume(resume) => {
                self.resumes.insert(resume.request, resume.places.len());
                let positions = resume
                    .places
                    .into_iter()
                    .map(|position| (resume.request, position, resume.options));
                self.positions.extend(positions);
                self.start_positions(requests);
            }
            request => self.run_request(requests, request, FollowUp::None),
        }
    }

    /// Starts a send or change, or queues it behind the running one for its channel. Refuses it if too many bytes would be queued.
    fn write(&mut self, requests: &Requests, request: ServerRequest) {
        let Some((key, bytes)) = write_cost(&request) else {
            return;
        };
        match self.sends.get_mut(&key) {
            Some(_) if self.sends_bytes + bytes > SENDS_WAITING_BYTES_MAX => {
                self.running
                    .push(Box::pin(std::future::ready(overloaded(&request))));
            }
            Some(waiting) => {
                self.sends_bytes += bytes;
                waiting.push_back(request);
            }
            None => {
                self.sends.insert(key.clone(), VecDeque::new());
                self.run_request(requests, request, FollowUp::Send(key));
            }
        }
    }

    /// Waits for the next outcome; never returns while nothing runs. Call [`Self::follow_up`] for each [`Outcome::Completed`]. Cancel-safe.
    pub async fn next(&mut self) -> Outcome {
        match self.running.next().await {
            Some(outcome) => outcome,
            None => std::future::pending().await,
        }
    }

    /// Starts the work that waited for an outcome. Returns whether that outcome completed a resume.
    pub fn follow_up(&mut self, requests: &Requests, request: RequestId, follow_up: FollowUp) -> bool {
        match follow_up {
            FollowUp::None => false,
            FollowUp::Send(key) => {
                match self.sends.get_mut(&key).and_then(VecDeque::pop_front) {
                    Some(request) => {
                        self.sends_bytes -= write_cost(&request).map_or(0, |(_, bytes)| bytes);
                        self.run_request(requests, request, FollowUp::Send(key));
                    }
                    None => drop(self.sends.remove(&key)),
                }
                false
            }
            FollowUp::Resume => {
                self.positions_running -= 1;
                self.start_positions(requests);
                let remaining = self.resumes.get_mut(&request);
                let last = remaining.is_some_and(|remaining| {
                    *remaining -= 1;
                    *remaining == 0
                });
                if last {
                    self.resumes.remove(&request);
                }
                last
            }
        }
    }

    fn run_request(&mut self, requests: &Requests, request: ServerRequest, follow_up: FollowUp) {
        let id = request.request();
        let completed = move |result| Outcome::Completed {
            request: id,
            follow_up,
            result: Box::new(result),
        };
        let admitted = match requests.admit(&request) {
            Ok(admitted) => admitted,
            Err(error) => return self.run(Box::pin(std::future::ready(completed(Err(error))))),
        };
        // A client reports its last read position just before it disconnects, so this request must outlive the session.
        let outlives_client = matches!(request, ServerRequest::MarkRead(_));
        let work = requests.execute(request);
        self.running.push(if outlives_client {
            let task = tokio::spawn(work);
            Box::pin(async move {
                let stopping = |_| Err(Rejection::unavailable("the edge is stopping"));
                completed(task.await.unwrap_or_else(stopping))
            })
        } else {
            Box::pin(async move {
                let result = work.await;
                completed(match admitted {
                    Some(admitted) => admitted.settle(result),
                    None => result,
                })
            })
        });
    }

    fn start_positions(&mut self, requests: &Requests) {
        while self.positions_running < RESUME_CONCURRENCY {
            let Some((request, position, options)) = self.positions.pop_front() else {
                return;
            };
            self.positions_running += 1;
            let requests = requests.clone();
            self.running.push(Box::pin(async move {
                let result = Box::new(requests.subscribe(request, position, options).await);
                Outcome::Completed {
                    request,
                    follow_up: FollowUp::Resume,
                    result,
                }
            }));
        }
    }
}

/// The channel of a send, change, reaction or pin, and the bytes that it counts towards [`SENDS_WAITING_BYTES_MAX`].
fn write_cost(request: &ServerRequest) -> Option<(SendKey, usize)> {
    let pairs = |pairs: &[(String, String)]| {
        pairs
            .iter()
            .map(|(key, value)| key.len() + value.len())
            .sum::<usize>()
    };
    match request {
        ServerRequest::Send(m) => Some((
            (m.group.clone(), m.channel.clone()),
            m.body.len()
                + m.push_text.len()
                + pairs(&m.expansion)
                + m.attachments.iter().map(Attachment::frame_bytes).sum::<usize>(),
        )),
        ServerRequest::Change(m) => {
            let bytes = match &m.change {
                Change::Modify { body, .. } => body.len(),
                Change::Recall | Change::Delete => 0,
                Change::Expand { set, .. } => pairs(set),
            };
            Some(((m.group.clone(), m.channel.clone()), bytes))
        }
        ServerRequest::React(m) => Some(((m.group.clone(), m.channel.clone()), m.reaction.as_str().len())),
        ServerRequest::PinMessage(m) => Some(((m.group.clone(), m.channel.clone()), 0)),
        ServerRequest::UpdateThread(m) => Some(((m.group.clone(), m.channel.clone()), 0)),
        _ => None,
    }
}

fn overloaded(request: &ServerRequest) -> Outcome {
    let text = format!("more than {SENDS_WAITING_BYTES_MAX} bytes of sends would be queued");
    Outcome::Completed {
        request: request.request(),
        follow_up: FollowUp::None,
        result: Box::new(Err(Rejection::new(Code::Overloaded, text))),
    }
}
