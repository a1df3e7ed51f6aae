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

use super::login::Arrived;
use crate::limits::{RESUME_CONCURRENCY, SENDS_WAITING_BYTES_MAX};
use crate::refused::Refused;
use crate::requests::{Answer, Requests};

type SendKey = (GroupId, ChannelId);

/// The result of an in-flight operation.
pub(super) enum Outcome {
    /// Authentication has succeeded or failed.
    Authenticated(Result<Box<Arrived>, Refused>),
    /// A request, or one position of a resume, has completed.
    Answered {
        request: RequestId,
        part: Part,
        result: Box<Result<Answer, Refused>>,
    },
}

/// The follow-up work that waits for an outcome.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Part {
    /// None: the request is independent.
    Whole,
    /// The next send or change to the channel.
    Send(SendKey),
    /// The rest of a resume.
    Place,
}

/// The requests a session has in flight.
#[derive(Default)]
pub(super) struct Work {
    running: FuturesUnordered<BoxFuture<'static, Outcome>>,
    /// Sends and changes queued behind a running one, by channel. An entry exists while one is running.
    sends: HashMap<SendKey, VecDeque<ServerRequest>>,
    /// The size of the queued sends and changes, as counted by [`writes`].
    sends_bytes: usize,
    places: VecDeque<(RequestId, Place, SubscribeOptions)>,
    places_running: usize,
    /// The number of unfinished positions of each resume.
    resumes: HashMap<RequestId, usize>,
}

impl Work {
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
            | ServerRequest::PinMessage(_)) => self.write(requests, request),
            ServerRequest::Resume(resume) => {
                self.resumes.insert(resume.request, resume.places.len());
                let places = resume
                    .places
                    .into_iter()
                    .map(|place| (resume.request, place, resume.options));
                self.places.extend(places);
                self.start_places(requests);
            }
            request => self.whole(requests, request, Part::Whole),
        }
    }

    /// Starts a send or change, or queues it behind the running one for its channel. Refuses it if too many bytes would be queued.
    fn write(&mut self, requests: &Requests, request: ServerRequest) {
        let Some((key, bytes)) = writes(&request) else {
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
                self.whole(requests, request, Part::Send(key));
            }
        }
    }

    /// Waits for the next outcome; never returns while nothing runs. Call [`Self::after`] for each [`Outcome::Answered`]. Cancel-safe.
    pub async fn next(&mut self) -> Outcome {
        match self.running.next().await {
            Some(outcome) => outcome,
            None => std::future::pending().await,
        }
    }

    /// Starts the work that waited for an outcome. Returns whether that outcome completed a resume.
    pub fn after(&mut self, requests: &Requests, request: RequestId, part: Part) -> bool {
        match part {
            Part::Whole => false,
            Part::Send(key) => {
                match self.sends.get_mut(&key).and_then(VecDeque::pop_front) {
                    Some(request) => {
                        self.sends_bytes -= writes(&request).map_or(0, |(_, bytes)| bytes);
                        self.whole(requests, request, Part::Send(key));
                    }
                    None => drop(self.sends.remove(&key)),
                }
                false
            }
            Part::Place => {
                self.places_running -= 1;
                self.start_places(requests);
                let left = self.resumes.get_mut(&request);
                let last = left.is_some_and(|left| {
                    *left -= 1;
                    *left == 0
                });
                if last {
                    self.resumes.remove(&request);
                }
                last
            }
        }
    }

    fn whole(&mut self, requests: &Requests, request: ServerRequest, part: Part) {
        let id = request.request();
        let answered = move |result| Outcome::Answered {
            request: id,
            part,
            result: Box::new(result),
        };
        let admitted = match requests.admit(&request) {
            Ok(admitted) => admitted,
            Err(refused) => return self.run(Box::pin(std::future::ready(answered(Err(refused))))),
        };
        // A client reports its last read position just before it disconnects, so this request must outlive the session.
        let outlives_client = matches!(request, ServerRequest::MarkRead(_));
        let work = requests.execute(request);
        self.running.push(match outlives_client {
            true => {
                let task = tokio::spawn(work);
                Box::pin(async move {
                    let stopping = |_| Err(Refused::unavailable("the edge is stopping"));
                    answered(task.await.unwrap_or_else(stopping))
                })
            }
            false => Box::pin(async move {
                let result = work.await;
                answered(match admitted {
                    Some(admitted) => admitted.settle(result),
                    None => result,
                })
            }),
        });
    }

    fn start_places(&mut self, requests: &Requests) {
        while self.places_running < RESUME_CONCURRENCY {
            let Some((request, place, options)) = self.places.pop_front() else {
                return;
            };
            self.places_running += 1;
            let requests = requests.clone();
            self.running.push(Box::pin(async move {
                let result = Box::new(requests.subscribe(request, place, options).await);
                Outcome::Answered {
                    request,
                    part: Part::Place,
                    result,
                }
            }));
        }
    }
}

/// The channel of a send, change, reaction or pin, and the bytes that it counts towards [`SENDS_WAITING_BYTES_MAX`].
fn writes(request: &ServerRequest) -> Option<(SendKey, usize)> {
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
        _ => None,
    }
}

fn overloaded(request: &ServerRequest) -> Outcome {
    let text = format!("more than {SENDS_WAITING_BYTES_MAX} bytes of sends would be queued");
    Outcome::Answered {
        request: request.request(),
        part: Part::Whole,
        result: Box::new(Err(Refused::new(Code::Overloaded, text))),
    }
}
