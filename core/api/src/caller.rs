//! Authentication and authorization, which run before a handler reads its arguments.

use std::sync::Arc;
use std::time::Instant;

use axum::extract::FromRequestParts;
use axum::http::request::Parts;
use axum::http::{HeaderMap, Method, header};
use futures_util::future::BoxFuture;
use throng_protocol::cluster::{ApiKey, MetaRequest};
use throng_protocol::code::Code;
use throng_protocol::ids::{AppId, UserId};
use throng_protocol::rpc;
use url::Url;

use crate::admission::Call;
use crate::error::ApiError;
use crate::input;
use crate::key::Key;
use crate::openapi::Operation;
use crate::parameters::query_names;
use crate::staff::role::QUERIES;
use crate::staff::token::{Claims, StaffToken};
use crate::staff::{Role, STAFF_SECONDS_MAX, audit};
use crate::{Api, call_limit, now_ms};

/// How far the clock of a token's issuer may be ahead.
const CLOCK_SKEW_S: u64 = 60;

/// The authenticated app, which may call the request's operation.
#[derive(Debug, Clone)]
pub struct Caller {
    pub app: AppId,
    pub identity: Identity,
}

/// The holder of a credential, within its app.
#[derive(Debug, Clone)]
pub struct Identity {
    /// The id of the API key, or of the one that issued the staff token.
    pub key: String,
    /// `None` for an unrestricted key.
    pub role: Option<Role>,
    pub staff: Option<Claims>,
}

impl FromRequestParts<Api> for Caller {
    type Rejection = ApiError;

    async fn from_request_parts(parts: &mut Parts, api: &Api) -> Result<Self, ApiError> {
        let credential = Credential::of(&parts.headers)?;
        let caller = Self {
            identity: credential.check(api).await?,
            app: credential.app().clone(),
        };
        let audited = caller.identity.authorize(api, parts)?;
        call_limit::admit(api, &caller.app, parts).await?;
        api.parameters.check(parts)?;
        if let Some(operation) = audited {
            let entry = audit::Pending::new(api, &caller, operation)
                .with_path(parts)
                .await;
            let call = parts.extensions.get::<Arc<Call>>();
            let call = call.expect("the router tracks every call");
            call.audit.prepare(entry);
            // A call with a body is recorded once it has been read and admitted.
            if !api.parameters.accepts_body(parts) {
                call.audit.begin("").await?;
            }
        }
        Ok(caller)
    }
}

impl Identity {
    pub fn may_call(&self, operation: &Operation) -> bool {
        self.role
            .is_none_or(|role| operation.role.is_some_and(|required| required <= role))
    }

    pub fn reads_private_messages(&self) -> bool {
        self.role.is_none_or(|role| role == Role::Admin)
    }

    /// The employee to record with a sanction. A staff token acts only in its own name.
    pub fn staff(&self, by: Option<&UserId>, named: Option<String>) -> Result<Option<String>, ApiError> {
        let Some(Claims { name, .. }) = &self.staff else {
            return Ok(named);
        };
        if by.is_some() || named.is_some_and(|named| named != *name) {
            return Err(acts_in_own_name());
        }
        Ok(Some(name.clone()))
    }

    /// The URL of a webhook or a hook as this caller may see it. A role gets only the origin, because paths and queries often hold secrets.
    pub fn visible_url(&self, url: String) -> String {
        match self.role {
            None => url,
            Some(_) => {
                Url::parse(&url).map_or_else(|_| String::new(), |url| url.origin().ascii_serialization())
            }
        }
    }

    /// Fails unless the role has the request's operation. Returns its id if the call belongs in the audit log.
    fn authorize(&self, api: &Api, parts: &Parts) -> Result<Option<&'static str>, ApiError> {
        let Some(role) = self.role else { return Ok(None) };
        let operation = api.parameters.operation(parts.extensions.get(), &parts.method);
        let operation = operation.ok_or_else(ApiError::no_such_method)?;
        if !self.may_call(operation) {
            let needed = match operation.role {
                Some(required) => format!("the role {required}"),
                None => "an API key without a role".to_owned(),
            };
            let text = format!(
                "the role {role} may not call {}, which needs {needed}",
                operation.id
            );
            return Err(ApiError::new(Code::Forbidden, text));
        }
        if self.staff.is_some() && query_names(&parts.uri)?.iter().any(|name| name == "by") {
            return Err(acts_in_own_name());
        }
        let is_write = operation.method != Method::GET && !QUERIES.contains(&operation.id);
        Ok(is_write.then_some(operation.id))
    }
}

fn acts_in_own_name() -> ApiError {
    ApiError::new(
        Code::Forbidden,
        "a staff token acts in its own name; omit `by` and `staff`",
    )
}

/// The bearer credential of a request. A request that waits checks it again afterwards.
pub enum Credential {
    Key(Key),
    Staff(StaffToken),
}

impl Credential {
    pub fn of(headers: &HeaderMap) -> Result<Self, ApiError> {
        let header = input::header(headers, header::AUTHORIZATION)?;
        let header =
            header.ok_or_else(|| ApiError::unauthorized("missing header `Authorization: Bearer KEY`"))?;
        let text = header.to_str().ok().and_then(|text| {
            let (scheme, key) = text.split_once(' ')?;
            scheme.eq_ignore_ascii_case("bearer").then_some(key.trim())
        });
        let staff = || text.and_then(StaffToken::parse).map(Self::Staff);
        (text.and_then(Key::parse).map(Self::Key).or_else(staff))
            .ok_or_else(|| ApiError::unauthorized("expected the header `Authorization: Bearer KEY`"))
    }

    fn app(&self) -> &AppId {
        match self {
            Self::Key(key) => key.app(),
            Self::Staff(token) => &token.claims.app,
        }
    }

    /// Fails unless the credential is valid now.
    pub fn check<'a>(&'a self, api: &'a Api) -> BoxFuture<'a, Result<Identity, ApiError>> {
        Box::pin(async move {
            let app = self.app();
            let arrived = Instant::now();
            let known = match api.keys.get(app, arrived) {
                Some(keys) => keys,
                None => {
                    let query = api.keys.shared_query(app, arrived);
                    query.get_or_init(|| fetch_keys(api, app)).await.clone()?
                }
            };
            let key = match self.key_among(&known) {
                Some(key) => Some(key),
                None => self.key_among(&refresh_keys(api, app, arrived).await?),
            };
            // An unknown app and a wrong key get the same error.
            self.identity(&key.ok_or_else(|| {
                ApiError::unauthorized(match self {
                    Self::Key(_) => "the API key is unknown or revoked",
                    Self::Staff(_) => "the staff token is invalid, or its API key is revoked",
                })
            })?)
        })
    }

    fn key_among(&self, keys: &[ApiKey]) -> Option<ApiKey> {
        match self {
            Self::Key(key) => Some(key.to_record()).filter(|record| keys.contains(record)),
            Self::Staff(token) => token.issuer(keys).cloned(),
        }
    }

    fn identity(&self, key: &ApiKey) -> Result<Identity, ApiError> {
        let (role, staff) = match self {
            Self::Key(_) => {
                let role = key.role().map(str::parse).transpose();
                (
                    role.map_err(|_| ApiError::unauthorized("this node does not know the key's role"))?,
                    None,
                )
            }
            Self::Staff(StaffToken { claims, .. }) => match claims.expires_s.saturating_sub(now_ms() / 1_000)
            {
                0 => return Err(ApiError::new(Code::TokenExpired, "the staff token has expired")),
                left if left > STAFF_SECONDS_MAX + CLOCK_SKEW_S => {
                    return Err(ApiError::unauthorized(
                        "the staff token lasts more than eight hours",
                    ));
                }
                _ => (Some(claims.role), Some(claims.clone())),
            },
        };
        let key = key.id().to_owned();
        Ok(Identity { key, role, staff })
    }
}

/// An app's keys from a read that started after the call arrived, because its key may have just been created.
async fn refresh_keys(api: &Api, app: &AppId, arrived: Instant) -> Result<Vec<ApiKey>, ApiError> {
    if let Some(keys) = api.keys.get_since(app, arrived) {
        return Ok(keys);
    }
    // Single flight: the requests of an app that queue behind this lock share the next quorum read.
    let _refresh = api.keys.lock_refresh().await;
    match api.keys.get_since(app, arrived) {
        Some(keys) => Ok(keys),
        None => fetch_keys(api, app).await,
    }
}

/// Reads an app's keys from a quorum, and caches them.
async fn fetch_keys(api: &Api, app: &AppId) -> Result<Vec<ApiKey>, ApiError> {
    // Taken before the query, so that the TTL also bounds a revocation that happens during it.
    let queried = Instant::now();
    let keys = api.call(rpc!(MetaRequest::ApiKeys { app: app.clone() })).await?;
    api.keys.put(app.clone(), queried, keys.clone());
    Ok(keys)
}
