//! One connection of the client under test, and the clauses that are checked on its every frame.
use std::collections::BTreeMap;

use crate::net::{Close, Connection};
use crate::prelude::*;

/// Later requests are negotiated (§3.3).
pub const BASE_TYPE_MAX: u8 = 66;

pub struct Peer {
    pub connection: Connection,
    /// The index of the listener that accepted it.
    pub edge: usize,
    pub closed: Option<Close>,
    /// Every frame from the client.
    pub received: Vec<Frame>,
    pub welcome: Option<Frame>,
    /// The last `Subscribed` of each subscribed channel, by number.
    pub subscriptions: BTreeMap<u64, Frame>,
    capabilities: Vec<Value>,
    /// By request id, the number of outstanding responses. Only a `Resume` has several.
    in_flight: BTreeMap<u64, usize>,
}

impl Peer {
    pub fn new(connection: Connection, edge: usize) -> Self {
        Self {
            connection,
            edge,
            closed: None,
            received: Vec::new(),
            welcome: None,
            subscriptions: BTreeMap::new(),
            capabilities: Vec::new(),
            in_flight: BTreeMap::new(),
        }
    }

    pub fn is_open(&self) -> bool {
        self.welcome.is_some() && self.closed.is_none()
    }

    /// Records a frame of the edge. Returns whether the `Done` of a `Resume` is now due.
    pub fn sent(&mut self, frame: &Frame) -> bool {
        match frame.name {
            "Welcome" => self.welcome = Some(frame.clone()),
            "Capabilities" => self.capabilities = frame.list("requests").to_vec(),
            "Subscribed" => drop(self.subscriptions.insert(frame.u64("channel"), frame.clone())),
            "Ended" => return false,
            _ => {}
        }
        let id = frame.u64("request");
        let left = self.in_flight.remove(&id).map_or(0, |left| left - 1);
        if left > 0 {
            self.in_flight.insert(id, left);
        }
        left == 1
    }

    /// Decodes, judges and records a frame of the client.
    pub fn receive(&mut self, t: &Context, stream: Stream, bytes: &[u8]) -> Check<Frame> {
        t.check(
            "TR-1.2-M1",
            stream == Stream::Control,
            format_args!("a frame on {stream}"),
        )?;
        let frame = t.under("MS-2.3-M1", Frame::decode(bytes).map_err(Stop::setup))?;
        if let Some(known) = spec::frame_type(frame.name) {
            t.check(
                "RQ-4.1-M6",
                known.sender != "edge",
                format_args!("the client sent {frame}"),
            )?;
            self.check_order(t, &frame)?;
            check_fields(t, &frame)?;
            if is_request(&frame) {
                self.admit(t, &frame)?;
            }
            self.received.push(frame.clone());
        }
        Ok(frame)
    }

    fn authenticate(&self) -> Option<&Frame> {
        self.received.iter().find(|frame| frame.is("Authenticate"))
    }

    fn check_order(&self, t: &Context, frame: &Frame) -> Check {
        if self.received.is_empty() {
            return t.equal("HS-3.1-M1", "the first frame", frame.name, "Hello");
        }
        t.check("HS-3.1-M4", !frame.is("Hello"), "a second Hello")?;
        match frame.name {
            "Ping" | "Pong" | "Error" => Ok(()),
            "Authenticate" => t.check(
                "AU-3.2-M1",
                self.authenticate().is_none(),
                "a second Authenticate",
            ),
            name => t.check(
                "AU-3.2-M1",
                self.welcome.is_some(),
                format_args!("{name} before Welcome"),
            ),
        }
    }

    fn admit(&mut self, t: &Context, frame: &Frame) -> Check {
        let id = frame.u64("request");
        t.check("RQ-4.1-M1", id != 0, format_args!("{} has the id 0", frame.name))?;
        let is_new = self
            .in_flight
            .insert(id, frame.list("places").len() + 1)
            .is_none();
        t.check(
            "RQ-4.1-M2",
            is_new,
            format_args!("the id {id} is already in flight"),
        )?;
        let allowed = self
            .welcome
            .as_ref()
            .map_or(0, |welcome| welcome.u64("requests_in_flight_max"));
        let count = self.in_flight.len() as u64;
        t.check(
            "LM-9.1-M1",
            count <= allowed,
            format_args!("{count} requests are in flight, and Welcome allows {allowed}"),
        )?;
        if frame.kind() > BASE_TYPE_MAX
            && self
                .authenticate()
                .is_some_and(|frame| frame.bool("capabilities"))
        {
            let is_listed = self.capabilities.contains(&frame.kind().to_value());
            t.check(
                "CP-3.3-M2",
                is_listed,
                format_args!("the edge has not listed {}", frame.name),
            )?;
        }
        Ok(())
    }
}

/// Whether a decoded frame of a client awaits a response.
pub fn is_request(frame: &Frame) -> bool {
    !frame["request"].is_null() && !frame.is("Error")
}

fn check_fields(t: &Context, frame: &Frame) -> Check {
    let within = |clause: &str, field: &str, least: u64, limit: &str| {
        let size = frame.u64(field) + (frame.bytes(field).len() + frame.list(field).len()) as u64;
        let allowed = least..=spec::limit(limit);
        t.check(
            clause,
            allowed.contains(&size),
            format_args!(
                "{field} of {} has the size {size}, outside {allowed:?}",
                frame.name
            ),
        )
    };
    let name = |value: &Value| {
        let is_short = (1..=spec::limit("NAME_BYTES_MAX")).contains(&(value.as_bytes().len() as u64));
        t.check(
            "MS-2.3-M2",
            is_short && !value.as_str().contains(char::is_control),
            format_args!("{} has the name {value}", frame.name),
        )
    };
    let place = |place: &Value| {
        name(&place["group"])?;
        name(&place["channel"])?;
        let has_position = ["epoch", "seq", "anchor"].iter().any(|field| place.bool(field));
        t.check(
            "SU-6.1-M7",
            !(has_position && place.bool("ts")),
            format_args!("{frame} has both a position and a ts"),
        )
    };
    match frame.name {
        "Hello" => {
            within("HS-3.1-M2", "versions", 1, "HELLO_VERSIONS_MAX")?;
            within("MS-2.3-M4", "client", 0, "TEXT_BYTES_MAX")
        }
        "Authenticate" => {
            name(&frame["device"])?;
            within("MS-2.3-M4", "token", 0, "TOKEN_BYTES_MAX")?;
            within("AU-3.2-M10", "opens", 0, "INTENTS_MAX")
        }
        "Error" => within("MS-2.3-M4", "message", 0, "TEXT_BYTES_MAX"),
        "Join" => name(&frame["group"]),
        "Send" | "Change" => within("MS-2.3-M3", "body", 0, "BODY_BYTES_MAX"),
        "Subscribe" => place(frame),
        "Resume" => {
            within("SU-6.1-M3", "places", 1, "RESUME_POSITIONS_MAX")?;
            frame.list("places").iter().try_for_each(place)
        }
        "Sync" | "History" => {
            place(frame)?;
            t.check(
                "MS-2.3-M5",
                !matches!(frame["direction"], Value::Int(_)),
                "an undefined direction",
            )?;
            within("SY-6.4-M3", "limit", 0, "PAGE_ENTRIES_MAX")
        }
        _ => Ok(()),
    }
}
