//! The harness of server cases: connections, tokens, fresh groups and fixture calls.
use std::ops::Deref;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use ring::hmac;
use serde_json::Value as Json;

use crate::frame::schema;
use crate::net::Dial;
use crate::prelude::*;
use crate::runner::Subject;
pub use crate::target::App;
use crate::target::{Addresses, Target};

pub mod cases;
mod session;

pub use session::Session;

/// Outlasts every case.
const TOKEN_LIFETIME_S: u64 = 3600;
/// The text of QUIC's CONNECTION_REFUSED, with which an edge may limit the rate of handshakes (§9).
const REFUSED: &str = "refused to accept";
const REFUSAL_BACKOFF: Duration = Duration::from_millis(250);

type Body = Box<dyn Fn(&Server) -> Check + Send + Sync>;

impl Cases {
    pub fn server(
        &mut self,
        name: impl Into<String>,
        body: impl Fn(&Server) -> Check + Send + Sync + 'static,
    ) -> &mut Case {
        self.server_boxed(name.into(), Box::new(body))
    }

    fn server_boxed(&mut self, name: String, body: Body) -> &mut Case {
        self.add(Role::Server, name, move |context| body(&Server::new(context)?))
    }
}

/// One app on one edge of the target, as a case sees it.
#[derive(Clone)]
pub struct Server {
    pub app: App,
    pub target: Arc<Target>,
    context: Context,
    dial: Dial,
    /// The fixture's id of the edge, if the case has started it.
    edge: Option<Json>,
    /// The same for the cluster.
    cluster: Option<Json>,
    /// Numbers the case's connections and groups.
    counter: Arc<AtomicU64>,
    cleanup: Arc<Cleanup>,
}

/// The fixture calls that release a case's apps and edges when it ends.
struct Cleanup {
    target: Arc<Target>,
    calls: parking_lot::Mutex<Vec<(&'static str, Json)>>,
}

impl Drop for Cleanup {
    fn drop(&mut self) {
        for (operation, arguments) in self.calls.get_mut().drain(..).rev() {
            // The verdict is decided, and the case may have released it already.
            drop(self.target.arrange(operation, &arguments));
        }
    }
}

impl Server {
    fn new(context: &Context) -> Check<Self> {
        let Subject::Server(target) = &context.subject else {
            return Err(Stop::setup("a server case needs a target"));
        };
        let lacks = |feature: &&&str| {
            target
                .features
                .as_ref()
                .is_some_and(|declared| !declared.iter().any(|name| name == **feature))
        };
        if let Some(feature) = context.case.features.iter().find(lacks) {
            return Err(Stop::skip(format!(
                "the target does not declare the feature {feature}"
            )));
        }
        Ok(Self {
            app: target.app.clone(),
            target: Arc::clone(target),
            context: context.clone(),
            dial: target
                .dial(&target.addresses, context.transport)
                .ok_or(Stop::OtherTransport)?,
            edge: None,
            cluster: None,
            counter: Arc::default(),
            cleanup: Arc::new(Cleanup {
                target: Arc::clone(target),
                calls: parking_lot::Mutex::default(),
            }),
        })
    }

    pub fn dial(&self) -> Dial {
        self.dial.clone()
    }

    pub fn connect(&self, dial: &Dial) -> Check<Session> {
        let deadline = self.patience();
        let connection = loop {
            match dial.connect(deadline) {
                Err(why) if why.contains(REFUSED) && Instant::now() + REFUSAL_BACKOFF < deadline => {
                    self.pause(REFUSAL_BACKOFF)
                }
                result => break result?,
            }
        };
        let connection = crate::proxy::interpose(connection, self.rewrite.as_ref());
        Ok(Session::new(
            &self.context,
            format!("#{}", self.next_number()),
            connection,
        ))
    }

    /// A connection on which nothing was sent.
    pub fn raw(&self) -> Check<Session> {
        self.connect(&self.dial)
    }

    /// A connection after `HelloOk`.
    pub fn greeted(&self) -> Check<Session> {
        let session = self.raw()?;
        session.greet()?;
        Ok(session)
    }

    /// A new session of this case's user with the label.
    pub fn user(&self, label: &str) -> Check<Session> {
        self.login(&self.name(label))
    }

    pub fn login(&self, user: &str) -> Check<Session> {
        self.login_with(frame!(Authenticate {
            token: self.token(user),
            device: "conformance",
            capabilities: true
        }))
    }

    pub fn login_with(&self, authenticate: Frame) -> Check<Session> {
        self.login_at(&self.dial, &authenticate)
    }

    /// Opens a session, and reconnects after a retryable rejection.
    pub fn login_at(&self, dial: &Dial, authenticate: &Frame) -> Check<Session> {
        let deadline = self.patience();
        loop {
            let mut session = self.connect(dial)?;
            session.greet()?;
            let response = session.authenticate(authenticate)?;
            if response.is("Welcome") {
                return Ok(session);
            }
            if !session.back_off(&response, deadline) {
                return Err(Stop::setup(format!("expected Welcome, got {response}")));
            }
        }
    }

    pub fn header(&self) -> Json {
        json!({ "alg": "HS256", "kid": self.app.key_id })
    }

    pub fn claims(&self, user: &str) -> Json {
        let now = now_ms() / 1000;
        json!({ "app": self.app.id, "sub": user, "iat": now, "exp": now + TOKEN_LIFETIME_S })
    }

    /// A JWT with any header and claims, signed with the app's key.
    pub fn sign(&self, header: &Json, claims: &Json) -> String {
        let signed = [header, claims]
            .map(|part| URL_SAFE_NO_PAD.encode(part.to_string()))
            .join(".");
        let signature = hmac::sign(
            &hmac::Key::new(hmac::HMAC_SHA256, self.app.secret.as_ref()),
            signed.as_bytes(),
        );
        format!("{signed}.{}", URL_SAFE_NO_PAD.encode(signature))
    }

    pub fn token(&self, user: &str) -> String {
        self.sign(&self.header(), &self.claims(user))
    }

    /// A fresh group with the channel `general`, which `owner` creates and `members` join.
    pub fn room(&self, owner: &Session, members: &[&Session]) -> Check<Room> {
        let room = Room {
            group: self.name(&format!("g{:03}", self.next_number())),
            channel: "general".to_owned(),
        };
        owner.ok(room.at(frame!(CreateGroup)))?;
        owner.ok(room.at(frame!(CreateChannel)))?;
        for member in members {
            member.ok(room.at(frame!(Join)))?;
        }
        Ok(room)
    }

    /// Creates another channel in the room's group.
    pub fn channel(&self, owner: &Session, room: &Room, name: &str) -> Check<Room> {
        let room = Room {
            group: room.group.clone(),
            channel: name.to_owned(),
        };
        owner.ok(room.at(frame!(CreateChannel)))?;
        Ok(room)
    }

    /// Requests an operation for this app and edge. Skips the case if the target's fixture lacks it.
    pub fn fixture(&self, operation: &str, mut arguments: Json) -> Check<Json> {
        self.note(format_args!("fixture → {operation} {arguments}"));
        if arguments["app"].is_null() {
            arguments["app"] = json!(self.app.id);
        }
        if let Some(cluster) = &self.cluster {
            arguments["cluster"] = cluster.clone();
        }
        if let Some(edge) = &self.edge {
            arguments["edge"] = edge.clone();
        }
        let result = self.target.arrange(operation, &arguments)?;
        self.note(format_args!("fixture ← {operation} done"));
        Ok(result)
    }

    /// A fresh app, whose settings and keys affect no other case.
    pub fn own_app(&self) -> Check<Self> {
        let id = self.name(&format!("a{}", self.next_number()));
        let key = self.fixture("create_app", json!({ "app": id }))?;
        self.cleanup
            .calls
            .lock()
            .push(("delete_app", json!({ "app": id })));
        let mut own = self.with_key(&key)?;
        own.app.id = id;
        Ok(own)
    }

    /// The same app with a key that the fixture has returned.
    pub fn with_key(&self, key: &Json) -> Check<Self> {
        let text = |field: &str| {
            key[field]
                .as_str()
                .map(str::to_owned)
                .ok_or(format!("the fixture returned no {field}"))
        };
        let app = App {
            id: self.app.id.clone(),
            key_id: text("key_id")?,
            secret: text("secret")?,
        };
        Ok(Self { app, ..self.clone() })
    }

    /// An extra edge, which the case may drain.
    pub fn own_edge(&self) -> Check<Self> {
        self.own_edge_with(json!({}))
    }

    pub fn own_edge_with(&self, settings: Json) -> Check<Self> {
        let started = self.fixture("start_edge", settings)?;
        self.cleanup
            .calls
            .lock()
            .push(("stop_edge", json!({ "edge": started["edge"] })));
        let addresses: Addresses = serde_json::from_value(started["addresses"].clone())
            .map_err(|why| format!("the fixture returned invalid addresses: {why}"))?;
        let dial = self.target.dial_extra(&addresses, self.transport)?;
        Ok(Self {
            dial,
            edge: Some(started["edge"].clone()),
            ..self.clone()
        })
    }

    /// A temporary cluster, in which the case may stop a message shard or the whole core. It is costly, so the case must run alone.
    pub fn own_cluster(&self) -> Check<Self> {
        let started = self.fixture("start_cluster", json!({}))?;
        let cluster = Some(started["cluster"].clone());
        self.cleanup
            .calls
            .lock()
            .push(("stop_cluster", json!({ "cluster": cluster })));
        let (addresses, app, ca_pem) =
            serde_json::from_value(json!([started["addresses"], started["app"], started["ca_pem"]]))
                .map_err(|why| format!("the fixture returned an invalid cluster: {why}"))?;
        let mut dial = self.target.dial_extra(&addresses, self.transport)?;
        dial.ca_pem = ca_pem;
        Ok(Self {
            app,
            dial,
            cluster,
            ..self.clone()
        })
    }

    fn next_number(&self) -> u64 {
        self.counter.fetch_add(1, Ordering::Relaxed) + 1
    }
}

impl Deref for Server {
    type Target = Context;

    fn deref(&self) -> &Context {
        &self.context
    }
}

/// A channel and its group.
#[derive(Clone, Debug)]
pub struct Room {
    pub group: String,
    pub channel: String,
}

impl Room {
    /// Fills in the `group` and `channel` that the frame's type has and the frame leaves unset.
    pub fn at(&self, mut frame: Frame) -> Frame {
        for (field, name) in [("group", &self.group), ("channel", &self.channel)] {
            if schema::has_field(frame.name, field) && frame[field].is_null() {
                frame.set(field, name);
            }
        }
        frame
    }

    /// A `Send` with a fresh idempotency key.
    pub fn message(&self, body: impl ToValue) -> Frame {
        self.at(frame!(Send {
            client_message_id: message_id(),
            first_attempt_ms: now_ms(),
            body
        }))
    }

    /// A `Change` of an acknowledged message, with a fresh idempotency key.
    pub fn change(&self, kind: u64, ack: &Value) -> Frame {
        let change = frame!(Change {
            kind,
            epoch: ack["epoch"],
            target: ack["seq"]
        });
        self.at(change
            .with("client_message_id", message_id())
            .with("first_attempt_ms", now_ms()))
    }
}

/// A fresh idempotency key.
pub fn message_id() -> u64 {
    static NEXT: AtomicU64 = AtomicU64::new(1_000_000);
    NEXT.fetch_add(1, Ordering::Relaxed)
}
