//! The built-in push services. An [`Adapter`] maps pushes to a request, and a response to verdicts. It is pure: the time, randomness
//! and access token are arguments.

mod apns;
mod content;
mod fcm;
mod harmony;
mod honor;
mod huawei;
mod jwt;
mod keys;
mod meizu;
mod oppo;
mod post;
mod reply;
mod settings;
mod vendor;
mod vivo;
mod web_push;
mod xiaomi;

use std::fmt;

use bytes::Bytes;
use ring::rand::SecureRandom;

pub use self::keys::{generate_vapid_key, vapid_public_key};
pub use self::settings::{SettingError, Settings};
use crate::{Failure, Push, Verdict, Withdrawal};

/// The built-in services.
pub const SERVICES: &[&Service] = &[
    &apns::SERVICE,
    &fcm::SERVICE,
    &web_push::SERVICE,
    &huawei::SERVICE,
    &harmony::SERVICE,
    &honor::SERVICE,
    &xiaomi::SERVICE,
    &oppo::SERVICE,
    &vivo::SERVICE,
    &meizu::SERVICE,
];

/// A type of provider.
#[derive(Debug)]
pub struct Service {
    /// The value of `type`.
    pub name: &'static str,
    /// The setting that names the file with the credentials: `key_file` or `secret_file`.
    pub key_setting: &'static str,
    /// The keys of [`Settings`] that it needs.
    pub required: &'static [&'static str],
    /// The other keys of [`Settings`] that it uses.
    pub optional: &'static [&'static str],
    /// The default rate limit, in pushes per second.
    pub rate: u32,
    /// Whether pushes carry badge counts by default. A personal badge prevents batching.
    pub badges: bool,
    pub build: Build,
}

/// Builds an adapter from the settings, and the text of the file with the credentials without a byte order mark.
pub type Build = fn(&Settings, &str) -> Result<Box<dyn Adapter>, SettingError>;

/// An HTTP request with its secrets marked.
pub struct Request {
    /// The request. Headers with credentials are marked as sensitive.
    pub http: http::Request<Bytes>,
    /// The credentials and push tokens in its URL, headers or body, as they are encoded there. Transcripts omit them.
    pub secrets: Vec<String>,
    /// The body for transcripts, if the real one is encrypted.
    pub plaintext: Option<String>,
}

impl fmt::Debug for Request {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Request(…)")
    }
}

/// An HTTP response with its whole body.
pub type Response = http::Response<Bytes>;

/// The impure inputs of an adapter.
#[derive(Clone, Copy)]
pub struct Context<'a> {
    /// The time, in Unix milliseconds.
    pub now_ms: u64,
    /// For signatures, ephemeral keys and request ids.
    pub random: &'a dyn SecureRandom,
    /// The result of [`Adapter::audience`].
    pub audience: &'a str,
    /// The current access token; empty during a login, and for a service without one.
    pub access_token: &'a str,
    /// The id from [`Outcome::Uploaded`] for this content, if there is one.
    pub content_id: Option<&'a str>,
}

impl fmt::Debug for Context<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Context(…)")
    }
}

/// A credential that many requests share.
#[derive(Clone, PartialEq, Eq)]
pub struct AccessToken {
    pub value: String,
    /// Its age at which it is renewed, in seconds: well before it expires.
    pub renew_after_s: u64,
    /// It is kept for at least this many seconds, even if the service calls it expired.
    pub keep_s: u64,
}

impl fmt::Debug for AccessToken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("AccessToken(…)")
    }
}

/// The way to an access token.
#[derive(Debug)]
pub enum Login {
    /// Each request carries its own credentials.
    None,
    /// It is signed locally.
    Signed(AccessToken),
    /// [`Adapter::access_token`] reads it from the response to this request.
    Request(Box<Request>),
}

/// The meaning of a response. Reasons are for operators: they name the service's error code and the remedy, and contain no secret.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Outcome {
    /// One verdict for each push, in their order.
    Verdicts(Vec<Verdict>),
    /// One of several tokens may have failed the whole request, so the sender repeats it in parts. Pushes that it does not repeat get
    /// this verdict.
    Split(Verdict),
    /// The service has stored the content under this id. The next request for it gets the id as [`Context::content_id`].
    Uploaded(String),
    /// The service stores no more content until midnight in China. Until then, the sender makes one request for each device.
    UploadsExhausted,
    /// The access token has expired, with this reason. The request is repeated once with a new one.
    Renew(String),
    /// The connection is unusable, with this reason. The request is repeated once on a new one.
    Reconnect(String),
    /// The service is unavailable, or the response is not the service's. One such request among successful ones stops nothing, unless
    /// it has `Retry-After`.
    Unavailable(String),
    /// A temporary refusal that may concern only the request's devices. They are retried later, and the provider pauses only if
    /// several users are refused and none is accepted. The sender adds `Retry-After`.
    Limited(Failure),
    /// The provider must wait: it is rate limited, or its credentials or settings are wrong. The sender adds `Retry-After`.
    Pause(Failure),
}

/// The protocol of one service, with one set of settings and credentials.
pub trait Adapter: fmt::Debug + Send + Sync + 'static {
    /// The most devices in one request. The pushes of a request have the same notification, collapse id and badge.
    fn request_size(&self) -> usize {
        1
    }

    /// The fewest devices that are worth an upload of their content. Fewer get one request each.
    fn upload_devices_min(&self) -> usize {
        1
    }

    /// Whether the service speaks only HTTP/2.
    fn requires_http2(&self) -> bool {
        false
    }

    /// Whether it can cancel or replace a notification for this reason.
    fn withdraws(&self, reason: Withdrawal) -> bool;

    /// Pushes with the same audience share an access token.
    fn audience(&self, _push: &Push) -> String {
        String::new()
    }

    /// Starts a login.
    fn login(&self, context: &Context<'_>) -> Result<Login, Failure>;

    /// Reads the response to [`Login::Request`].
    fn access_token(&self, _response: &Response) -> Result<AccessToken, Failure> {
        Err(Failure::new("the service has no login request"))
    }

    /// The request for one or more pushes. An error rejects them.
    fn request(&self, pushes: &[&Push], context: &Context<'_>) -> Result<Request, String>;

    /// Reads the response to the request that was made with these arguments.
    fn outcome(&self, pushes: &[&Push], context: &Context<'_>, response: &Response) -> Outcome;
}
