//! Cases for a channel's log and its delivery (§5.1 to §5.8, §6.1 to §6.9), and their shared setup.
use std::ops::Deref;

use crate::prelude::*;

/// Registers functions of a [`Scene`] as cases named `CLAUSE/function-name`.
macro_rules! scenes {
    ($cases:ident: $($clause:literal $body:ident $(.$option:ident($($argument:expr)?))*;)*) => {$(
        super::scene($cases, format!("{}/{}", $clause, stringify!($body).replace('_', "-")), $body)
            $(.$option($($argument)?))*;
    )*};
}

mod audience;
mod bounds;
mod changes;
pub mod faults;
pub mod files;
mod hiding;
mod mentions;
mod options;
mod outage;
mod pages;
mod precedence;
mod quotes;
pub mod reactions;
mod retention;
pub mod search;
mod sending;
mod signals;
mod skipping;
mod subscriptions;
pub mod threads;
mod versions;

pub use faults::FAULTS;

// Entry kinds (§5.1).
const MESSAGE: u64 = 1;
const MODIFY: u64 = 2;
const RECALL: u64 = 3;
const DELETE: u64 = 4;
const EXPAND: u64 = 5;
const QUOTE_UPDATE: u64 = 6;

const EMPTY: [u64; 0] = [];
/// Outlasts every case, and any plausible clock skew.
const HOUR_MS: u64 = 3_600_000;
/// Pipelined requests of one session, unless `Welcome` allows fewer.
const PIPELINE_MAX: u64 = 50;

pub fn cases(cases: &mut Cases) {
    audience::cases(cases);
    bounds::cases(cases);
    changes::cases(cases);
    files::cases(cases);
    hiding::cases(cases);
    mentions::cases(cases);
    options::cases(cases);
    outage::cases(cases);
    pages::cases(cases);
    precedence::cases(cases);
    quotes::cases(cases);
    reactions::cases(cases);
    retention::cases(cases);
    search::cases(cases);
    sending::cases(cases);
    signals::cases(cases);
    skipping::cases(cases);
    subscriptions::cases(cases);
    threads::cases(cases);
    versions::cases(cases);
}

fn scene(
    cases: &mut Cases,
    name: String,
    body: impl Fn(&Scene) -> Check + Send + Sync + 'static,
) -> &mut Case {
    cases.server(name, move |server| body(&Scene::new(server)?))
}

/// An empty channel in a fresh group. Its creator has all permissions, and acts unless a method takes a session.
struct Scene {
    server: Server,
    owner: Session,
    room: Room,
}

impl Deref for Scene {
    type Target = Server;

    fn deref(&self) -> &Server {
        &self.server
    }
}

impl Scene {
    fn new(server: &Server) -> Check<Self> {
        let owner = server.user("owner")?;
        let room = server.room(&owner, &[])?;
        Ok(Self {
            server: server.clone(),
            owner,
            room,
        })
    }

    fn member(&self, label: &str) -> Check<Session> {
        let member = self.user(label)?;
        member.ok(self.room.at(frame!(Join)))?;
        Ok(member)
    }

    fn sibling(&self, name: &str) -> Check<Room> {
        self.channel(&self.owner, &self.room, name)
    }

    fn ok(&self, request: Frame) -> Check<Frame> {
        self.owner.ok(self.room.at(request))
    }

    fn accepts(&self, request: Frame) -> Check<Frame> {
        self.under(THIS, self.ok(request))
    }

    /// Asserts these fields of the response.
    fn responds(&self, request: Frame, expected: Value) -> Check {
        self.fields(THIS, &self.accepts(request)?.fields, expected)
    }

    fn rejects(&self, request: Frame, code: &str) -> Check {
        self.denies(&self.owner, request, code)
    }

    fn denies(&self, session: &Session, request: Frame, code: &str) -> Check {
        session.rejected(THIS, self.room.at(request), code).map(drop)
    }

    /// Asserts that a request gets the `Ack` of an earlier one.
    fn repeats(&self, session: &Session, request: Frame, first: &Frame) -> Check {
        let ack = session.accepted(THIS, self.room.at(request))?;
        self.fields(
            THIS,
            &ack,
            first
                .fields
                .clone()
                .with("request", &ack["request"])
                .with("repeat", true),
        )
    }

    /// Asserts the number of entries, and the named fields of each.
    fn entries(&self, actual: &[Value], expected: &[Value]) -> Check {
        self.equal(THIS, "the number of entries", actual.len(), expected.len())?;
        actual
            .iter()
            .zip(expected)
            .try_for_each(|(entry, fields)| self.fields(THIS, entry, fields.clone()))
    }

    fn log_is(&self, expected: &[Value]) -> Check {
        self.entries(&self.owner.history(&self.room)?, expected)
    }

    fn head(&self) -> Check<u64> {
        Ok(self.ok(frame!(History { limit: 1 }))?.u64("head"))
    }

    fn message(&self, qualities: Value) -> Frame {
        self.room.message("text").with("qualities", qualities)
    }

    fn post(&self) -> Check<Frame> {
        self.post_with(Value::Null)
    }

    fn post_with(&self, qualities: Value) -> Check<Frame> {
        self.ok(self.message(qualities))
    }

    /// Sends messages in a pipeline, and returns their acks in log order.
    fn fill(&self, count: usize) -> Check<Vec<Frame>> {
        let sends: Vec<_> = (0..count).map(|_| self.room.message("text")).collect();
        let mut acks = pipeline(&self.owner, &sends)?;
        acks.sort_by_key(|ack| ack.u64("seq"));
        Ok(acks)
    }

    fn modify(&self, message: &Value, body: &str) -> Frame {
        self.room.change(MODIFY, message).with("body", body)
    }

    fn expand(&self, message: &Value, keys: &[impl ToValue], value: &str) -> Frame {
        self.room
            .change(EXPAND, message)
            .with("keys", keys)
            .with("values", vec![value; keys.len()])
    }

    /// The current state of a message.
    fn read(&self, message: &Value) -> Check<Value> {
        let page = self.ok(frame!(ReadMessages {
            epoch: message["epoch"],
            seqs: [&message["seq"]]
        }))?;
        Ok(page["entries.0"].clone())
    }

    /// The result of a `ReadMessages`, however short the pages are.
    fn read_all(&self, session: &Session, room: &Room, epoch: &Value, seqs: &[u64]) -> Check<Vec<Value>> {
        self.paged(session, &|last| {
            let seqs: Vec<_> = seqs.iter().filter(|seq| **seq > last).collect();
            (!seqs.is_empty()).then(|| room.at(frame!(ReadMessages { epoch, seqs })))
        })
    }

    /// The result of a `Changes`, however short the pages are.
    fn changed(&self, session: &Session, request: &Frame) -> Check<Vec<Value>> {
        self.paged(session, &|last| {
            (last < request.u64("to"))
                .then(|| request.clone().with("from", request.u64("from").max(last + 1)))
        })
    }

    /// Collects ascending pages. `next` builds the request that continues after a seq.
    fn paged(&self, session: &Session, next: &dyn Fn(u64) -> Option<Frame>) -> Check<Vec<Value>> {
        let (mut entries, mut last) = (Vec::new(), 0);
        while let Some(request) = next(last) {
            let page = session.accepted(THIS, self.room.at(request))?;
            entries.extend_from_slice(page.list("entries"));
            match page.seqs().last() {
                Some(&seq) if seq > last => last = seq,
                _ => break,
            }
        }
        Ok(entries)
    }

    /// Repeats a `Subscribe` until the edge, which may lag, knows the log up to `head`.
    fn subscribe_when_current(&self, session: &Session, request: Frame, head: u64) -> Check<Frame> {
        let request = self.room.at(request);
        self.eventually(THIS, "a Subscribed with the log's head", || {
            Ok(Some(session.ok(request.clone())?).filter(|subscribed| subscribed.u64("head") >= head))
        })
    }

    fn kick(&self, member: &Session) -> Check {
        self.fence(&frame!(Kick { user: member.user }))
    }

    fn mute(&self, member: &Session) -> Check {
        self.fence(&frame!(Mute {
            user: member.user,
            until_ms: now_ms() + HOUR_MS
        }))
    }

    fn fence(&self, request: &Frame) -> Check {
        self.eventually("RI-4.3-M2", "a Fenced without pending channels", || {
            Ok(self
                .ok(request.clone())?
                .has(&table! { pending: EMPTY, more: 0 })
                .then_some(()))
        })
    }

    /// A fixture operation on the group.
    fn arrange(&self, operation: &str, mut arguments: serde_json::Value) -> Check {
        arguments["group"] = json!(self.room.group);
        self.fixture(operation, arguments).map(drop)
    }

    /// Gives a member the role `staff`.
    fn promote(&self, member: &Session, permissions: &[&str]) -> Check {
        self.arrange("set_role", json!({ "role": "staff", "permissions": permissions }))?;
        self.arrange(
            "set_member_roles",
            json!({ "user": member.user, "roles": ["staff"] }),
        )
    }

    fn revoke_defaults(&self) -> Check {
        self.arrange("set_role", json!({ "role": "everyone", "permissions": [] }))
    }

    fn archive(&self) -> Check {
        self.arrange("archive_channel", json!({ "channel": self.room.channel }))
    }

    /// Makes a channel private, with an empty access list.
    fn lock(&self, room: &Room) -> Check {
        self.arrange("set_access", json!({ "channel": room.channel, "private": true }))
    }
}

/// The acks of concurrent sends and changes, in the order of the requests.
fn pipeline(session: &Session, requests: &[Frame]) -> Check<Vec<Frame>> {
    let window = session
        .welcome
        .u64("requests_in_flight_max")
        .clamp(1, PIPELINE_MAX);
    let mut acks = Vec::new();
    for batch in requests.chunks(window as usize) {
        let ids: Vec<_> = batch
            .iter()
            .map(|request| session.start(request.clone()))
            .collect();
        for (id, request) in ids.into_iter().zip(batch) {
            acks.push(acknowledged(session, id, request)?);
        }
    }
    Ok(acks)
}

/// The `Ack` of a started request, or of its retry.
fn acknowledged(session: &Session, id: u64, request: &Frame) -> Check<Frame> {
    let response = session.response(id)?;
    if response["class"] == "Retryable" {
        session.ok(request.clone())
    } else if response.is("Ack") {
        Ok(response)
    } else {
        Err(Stop::setup(format!(
            "{}: expected Ack, got {response}",
            request.name
        )))
    }
}

/// All frames of a type that a session has received.
fn received(session: &Session, name: &str) -> Vec<Frame> {
    session
        .received()
        .into_iter()
        .map(|(_, frame)| frame)
        .filter(|frame| frame.is(name))
        .collect()
}

fn column(items: &[Value], field: &str) -> Vec<u64> {
    items.iter().map(|item| item.u64(field)).collect()
}

/// Distinct names in byte order.
fn names(count: usize) -> Vec<String> {
    (0..count).map(|index| format!("n{index:03}")).collect()
}

/// A non-zero epoch that differs from the frame's.
fn other_epoch(frame: &Value) -> u64 {
    frame.u64("epoch") % u64::from(u32::MAX) + 1
}

/// A `first_attempt_ms` before the idempotency window.
fn expired_ms(session: &Session) -> u64 {
    (now_ms() - HOUR_MS).saturating_sub(session.welcome.u64("idempotency_window_ms"))
}

/// The `qualities` that quote a message. `channel` is empty within a channel.
fn quoting(channel: &str, original: &Value) -> Value {
    table! { quote: table! { channel, epoch: original["epoch"], seq: original["seq"] } }
}

/// The `qualities` that need the permission `mention_all`.
fn mass_mentions() -> [Value; 3] {
    [
        table! { mention_all: true },
        table! { mentioned_roles: ["staff"] },
        table! { mentioned_user_groups: ["team"] },
    ]
}

/// The last seq that a `Deliver` or `Skipped` covers.
fn last_seq(frame: &Value) -> u64 {
    frame.list("entries").last().unwrap_or(frame).u64("seq")
}

/// The `Deliver` and `Skipped` frames of a subscription in log order. Asserts that `prev` links them.
fn chained(t: &Scene, session: &Session, subscribed: &Frame) -> Check<Vec<Frame>> {
    let mut frames = [received(session, "Deliver"), received(session, "Skipped")].concat();
    frames.retain(|frame| frame["channel"] == subscribed["channel"]);
    frames.sort_by_key(|frame| last_seq(frame));
    let mut position = subscribed.u64("seq");
    for frame in &frames {
        if frame.is("Deliver") {
            let seqs = [vec![frame.u64("prev")], frame.seqs()].concat();
            let valid = seqs.len() > 1 && seqs.is_sorted_by(|a, b| a < b);
            t.check(
                "DL-6.2-M1",
                valid,
                format_args!("expected ascending entries after `prev` in {frame}"),
            )?;
        }
        t.equal("DL-6.2-M2", "prev", &frame["prev"], position)?;
        position = last_seq(frame);
    }
    Ok(frames)
}
