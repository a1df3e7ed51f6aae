//! Frames of the session handshake.

use super::table::{Builder, Payload, Table};
use super::{DecodeError, Intent, NEGOTIATED_KINDS_FROM, Request, intent};
use crate::frames::wire::v1;
use crate::model::ids::{DeviceId, SessionId, UserId, UserNumber};
use crate::model::limits::{CAPABILITIES_MAX, HELLO_VERSIONS_MAX, TEXT_BYTES_MAX, TOKEN_BYTES_MAX};

macro_rules! opening {
    ($($listed:tt)*) => {
        list! { $($listed)*
            /// Client: the versions it speaks.
            Hello = 1,
            /// Server: the version chosen.
            HelloOk = 2,
            /// Client: who it is.
            Authenticate = 3,
            /// Server: the session is open.
            Welcome = 4,
            /// Server: the newer requests that it serves.
            Capabilities = 67,
        }
    };
}

/// See [`Message::Hello`](super::Message::Hello).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Hello {
    /// Versions, newest first; 1 to `HELLO_VERSIONS_MAX`.
    pub versions: Vec<u16>,
    /// Name and version of the client's software, for operators.
    pub client: String,
}

/// See [`Message::HelloOk`](super::Message::HelloOk).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HelloOk {
    /// The version both sides use from here on.
    pub version: u16,
    /// The edge's name.
    pub edge: String,
    /// The edge's clock, Unix milliseconds.
    pub server_time_ms: u64,
}

/// See [`Message::Authenticate`](super::Message::Authenticate).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Authenticate {
    /// A JWT of the app.
    pub token: String,
    /// The device.
    pub device: DeviceId,
    /// What the client is about to ask for, the first thing first; at most `INTENTS_MAX`. A hint that changes no answer.
    pub opens: Vec<Intent>,
    /// Whether the client wants [`Capabilities`] before [`Welcome`].
    pub capabilities: bool,
}

/// See [`Message::Capabilities`](super::Message::Capabilities).
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Capabilities {
    /// The request frame types from [`NEGOTIATED_KINDS_FROM`] on that the edge serves; at most `CAPABILITIES_MAX`.
    pub requests: Vec<u16>,
}

impl Capabilities {
    /// The capabilities of an edge of this build.
    pub fn all() -> Self {
        let requests = (NEGOTIATED_KINDS_FROM..=u8::MAX).filter(|kind| Request::is_kind(*kind));
        Self {
            requests: requests.map(u16::from).collect(),
        }
    }

    /// Whether a client may send this request to the edge.
    pub fn serves(&self, request: &Request) -> bool {
        request.kind() < NEGOTIATED_KINDS_FROM || self.requests.contains(&request.kind().into())
    }
}

/// See [`Message::Welcome`](super::Message::Welcome).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Welcome {
    /// The session at this edge.
    pub session: SessionId,
    /// The user the token is for.
    pub user: UserId,
    /// The user's number.
    pub user_number: UserNumber,
    /// The edge's clock, Unix milliseconds.
    pub server_time_ms: u64,
    /// When the token expires and the connection with it, Unix milliseconds.
    pub token_expires_ms: u64,
    /// Milliseconds within which a retried send is recognised.
    pub idempotency_window_ms: u64,
    /// Milliseconds between pings the server expects.
    pub ping_interval_ms: u32,
    /// Largest body in bytes.
    pub body_bytes_max: u32,
    /// Most requests in flight.
    pub requests_in_flight_max: u32,
    /// Most subscriptions of a session.
    pub subscriptions_max: u32,
}

impl Table for Hello {
    fn read(payload: &Payload<'_>) -> Result<Self, DecodeError> {
        let fields = payload.fields(0);
        let t = payload.table::<v1::Hello<'_>>()?;
        let versions: Vec<u16> = t
            .versions()
            .iter()
            .flatten()
            .take(HELLO_VERSIONS_MAX + 1)
            .collect();
        if versions.is_empty() || versions.len() > HELLO_VERSIONS_MAX {
            return Err(fields.error(
                "versions",
                format!("must offer 1 to {HELLO_VERSIONS_MAX} versions"),
            ));
        }
        Ok(Self {
            versions,
            client: fields.text("client", t.client(), TEXT_BYTES_MAX)?,
        })
    }

    fn build(&self, b: &mut Builder<'_>) {
        let versions = Some(b.create_vector(&self.versions));
        let client = Some(b.create_string(&self.client));
        let table = v1::Hello::create(b, &v1::HelloArgs { versions, client });
        b.finish_minimal(table);
    }
}

impl Table for HelloOk {
    fn read(payload: &Payload<'_>) -> Result<Self, DecodeError> {
        let fields = payload.fields(0);
        let t = payload.table::<v1::HelloOk<'_>>()?;
        let edge = fields.text("edge", t.edge(), TEXT_BYTES_MAX)?;
        Ok(Self {
            version: t.version(),
            edge,
            server_time_ms: t.server_time_ms(),
        })
    }

    fn build(&self, b: &mut Builder<'_>) {
        let edge = Some(b.create_string(&self.edge));
        let args = v1::HelloOkArgs {
            version: self.version,
            edge,
            server_time_ms: self.server_time_ms,
        };
        let table = v1::HelloOk::create(b, &args);
        b.finish_minimal(table);
    }
}

impl Table for Authenticate {
    fn read(payload: &Payload<'_>) -> Result<Self, DecodeError> {
        let fields = payload.fields(0);
        let t = payload.table::<v1::Authenticate<'_>>()?;
        let token = fields.text("token", t.token(), TOKEN_BYTES_MAX)?;
        Ok(Self {
            token,
            device: fields.name("device", t.device(), DeviceId::new)?,
            opens: intent::decode(&fields, t.opens())?,
            capabilities: t.capabilities(),
        })
    }

    fn build(&self, b: &mut Builder<'_>) {
        let token = Some(b.create_string(&self.token));
        let device = Some(b.create_string(self.device.as_str()));
        let opens = intent::build(b, &self.opens);
        let args = v1::AuthenticateArgs {
            token,
            device,
            opens,
            capabilities: self.capabilities,
        };
        let table = v1::Authenticate::create(b, &args);
        b.finish_minimal(table);
    }
}

impl Table for Capabilities {
    fn read(payload: &Payload<'_>) -> Result<Self, DecodeError> {
        let requests = payload.table::<v1::Capabilities<'_>>()?.requests();
        let count = requests.map_or(0, |requests| requests.len());
        payload.fields(0).at_most("requests", count, CAPABILITIES_MAX)?;
        Ok(Self {
            requests: requests.iter().flatten().collect(),
        })
    }

    fn build(&self, b: &mut Builder<'_>) {
        let requests = Some(b.create_vector(&self.requests));
        let table = v1::Capabilities::create(b, &v1::CapabilitiesArgs { requests });
        b.finish_minimal(table);
    }
}

impl Table for Welcome {
    fn read(payload: &Payload<'_>) -> Result<Self, DecodeError> {
        let fields = payload.fields(0);
        let t = payload.table::<v1::Welcome<'_>>()?;
        Ok(Self {
            session: SessionId(t.session()),
            user: fields.name("user", t.user(), UserId::new)?,
            user_number: UserNumber(t.user_number()),
            server_time_ms: t.server_time_ms(),
            token_expires_ms: t.token_expires_ms(),
            idempotency_window_ms: t.idempotency_window_ms(),
            ping_interval_ms: t.ping_interval_ms(),
            body_bytes_max: t.body_bytes_max(),
            requests_in_flight_max: t.requests_in_flight_max(),
            subscriptions_max: t.subscriptions_max(),
        })
    }

    fn build(&self, b: &mut Builder<'_>) {
        let user = Some(b.create_string(self.user.as_str()));
        let args = v1::WelcomeArgs {
            session: self.session.0,
            user,
            user_number: self.user_number.0,
            server_time_ms: self.server_time_ms,
            token_expires_ms: self.token_expires_ms,
            idempotency_window_ms: self.idempotency_window_ms,
            ping_interval_ms: self.ping_interval_ms,
            body_bytes_max: self.body_bytes_max,
            requests_in_flight_max: self.requests_in_flight_max,
            subscriptions_max: self.subscriptions_max,
        };
        let table = v1::Welcome::create(b, &args);
        b.finish_minimal(table);
    }
}
