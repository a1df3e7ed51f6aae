//! Servers on loopback, and a minimal service for them.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::poll_fn;
use parking_lot::Mutex;
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::{TcpListener, TcpStream};

use crate::services::{AccessToken, Adapter, Context, Login, Outcome, Request, Response};
use crate::{Failure, Push, Verdict, Withdrawal};

pub const SECRET: &str = "client/secret=";

/// An HTTP/1.1 request.
#[derive(Debug, Clone, Default)]
pub struct Seen {
    pub path: String,
    pub authorization: String,
    pub body: String,
}

pub struct Server {
    pub url: String,
    connections: Arc<AtomicUsize>,
    seen: Arc<Mutex<Vec<Seen>>>,
}

impl Server {
    /// Calls `serve` with each connection and its index.
    pub async fn start<F>(serve: impl Fn(TcpStream, usize) -> F + Send + 'static) -> Self
    where
        F: Future<Output = Option<()>> + Send + 'static,
    {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let server = Self {
            url: format!("http://{}", listener.local_addr().unwrap()),
            connections: Arc::default(),
            seen: Arc::default(),
        };
        let connections = Arc::clone(&server.connections);
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                stream.set_nodelay(true).unwrap();
                tokio::spawn(serve(stream, connections.fetch_add(1, Ordering::SeqCst)));
            }
        });
        server
    }

    /// An HTTP/1.1 server. `respond` gets each request and the number of earlier ones to its path.
    pub async fn http1<F>(respond: impl Fn(Seen, usize) -> F + Clone + Send + 'static) -> Self
    where
        F: Future<Output = String> + Send + 'static,
    {
        let seen = Arc::<Mutex<Vec<Seen>>>::default();
        let shared = Arc::clone(&seen);
        let server = Self::start(move |stream, _| {
            let (respond, seen) = (respond.clone(), Arc::clone(&shared));
            async move {
                let mut stream = BufReader::new(stream);
                loop {
                    let request = read_request(&mut stream).await?;
                    let earlier = seen
                        .lock()
                        .iter()
                        .filter(|other| other.path == request.path)
                        .count();
                    seen.lock().push(request.clone());
                    let response = respond(request, earlier);
                    stream.write_all(response.await.as_bytes()).await.ok()?;
                }
            }
        });
        Self { seen, ..server.await }
    }

    pub fn connections(&self) -> usize {
        self.connections.load(Ordering::SeqCst)
    }

    /// The bodies of the requests to a path.
    pub fn bodies(&self, path: &str) -> Vec<String> {
        let seen = self.seen.lock();
        seen.iter()
            .filter(|seen| seen.path == path)
            .map(|seen| seen.body.clone())
            .collect()
    }
}

/// An HTTP/1.1 response. Header lines may follow the status.
pub fn reply(status: &str, body: &str) -> String {
    format!(
        "HTTP/1.1 {status}\r\ncontent-length: {}\r\n\r\n{body}",
        body.len()
    )
}

async fn read_request(stream: &mut BufReader<TcpStream>) -> Option<Seen> {
    let (mut seen, mut length) = (Seen::default(), 0);
    loop {
        let mut line = String::new();
        stream
            .read_line(&mut line)
            .await
            .ok()
            .filter(|bytes| *bytes > 0)?;
        match line.trim_end().split_once(' ') {
            Some(("POST", rest)) => seen.path = rest.split(' ').next()?.to_owned(),
            Some(("authorization:", value)) => seen.authorization = value.to_owned(),
            Some(("content-length:", value)) => length = value.parse().ok()?,
            Some(_) => {}
            None => break,
        }
    }
    stream.take(length).read_to_string(&mut seen.body).await.ok()?;
    Some(seen)
}

/// Serves HTTP/2 with status 200. With `goaway`, it answers only the first request, and sends that error once 50 more are in flight.
pub async fn serve_http2(stream: TcpStream, goaway: Option<h2::Reason>) -> Option<()> {
    let mut connection = h2::server::handshake(stream).await.ok()?;
    let mut unanswered = Vec::new();
    for index in 0.. {
        let (request, mut respond) = connection.accept().await?.ok()?;
        if index == 0 || goaway.is_none() {
            tokio::spawn(async move {
                let mut body = request.into_body();
                while let Some(chunk) = body.data().await {
                    body.flow_control().release_capacity(chunk.ok()?.len()).ok()?;
                }
                respond.send_response(http::Response::new(()), true).ok()
            });
            continue;
        }
        unanswered.push((request, respond));
        if let Some(reason) = goaway.filter(|_| index == 50) {
            connection.abrupt_shutdown(reason);
            break;
        }
    }
    poll_fn(|context| connection.poll_closed(context)).await.ok()
}

/// A service that logs in at `/login`, takes tokens at `/send`, and answers with the status of each [`Outcome`]. Without a URL it posts
/// to the token and has no login, as Web Push does.
#[derive(Debug, Default)]
pub struct Minimal {
    pub url: String,
    pub batch: Option<usize>,
    pub keep_s: u64,
}

fn post(url: &str, access_token: &str, body: String) -> Request {
    let request = http::Request::post(url).header("authorization", access_token);
    Request {
        http: request.body(Bytes::from(body)).unwrap(),
        secrets: vec![SECRET.to_owned()],
        plaintext: None,
    }
}

impl Adapter for Minimal {
    fn request_size(&self) -> usize {
        self.batch.unwrap_or(1)
    }

    fn withdraws(&self, _: Withdrawal) -> bool {
        true
    }

    fn login(&self, _: &Context<'_>) -> Result<Login, Failure> {
        Ok(match self.url.as_str() {
            "" => Login::None,
            url => Login::Request(Box::new(post(
                &format!("{url}/login"),
                "",
                format!("secret={SECRET}"),
            ))),
        })
    }

    fn access_token(&self, response: &Response) -> Result<AccessToken, Failure> {
        let json: serde_json::Value = serde_json::from_slice(response.body()).unwrap_or_default();
        let value = json["value"]
            .as_str()
            .ok_or_else(|| Failure::new(format!("no login: {json}")))?;
        Ok(AccessToken {
            value: value.to_owned(),
            renew_after_s: 3_600,
            keep_s: self.keep_s,
        })
    }

    fn request(&self, pushes: &[&Push], context: &Context<'_>) -> Result<Request, String> {
        let tokens = pushes.iter().map(|push| push.registration.token.expose());
        let body = context
            .content_id
            .into_iter()
            .chain(tokens)
            .collect::<Vec<_>>()
            .join(" ");
        Ok(match self.url.as_str() {
            "" => post(&body, "", String::new()),
            url => post(&format!("{url}/send"), context.access_token, body),
        })
    }

    fn outcome(&self, pushes: &[&Push], _: &Context<'_>, response: &Response) -> Outcome {
        let body = String::from_utf8_lossy(response.body()).into_owned();
        match response.status().as_u16() {
            200 if body.is_empty() => Outcome::Verdicts(vec![Verdict::Accepted; pushes.len()]),
            201 => Outcome::Uploaded(body),
            400 => Outcome::Verdicts(vec![Verdict::Rejected(body); pushes.len()]),
            401 => Outcome::Renew(body),
            403 => Outcome::Reconnect(body),
            406 => Outcome::Limited(Failure::new(body)),
            429 => Outcome::Pause(Failure {
                reason: body,
                retry_after: Some(Duration::from_secs(60)),
            }),
            _ => Outcome::Unavailable(body),
        }
    }
}
