//! What is taken from a request, with our errors in place of axum's.

use std::collections::BTreeMap;
use std::fmt;

use axum::extract::rejection::{PathRejection, QueryRejection};
use axum::extract::{FromRequest, FromRequestParts, Path, Query, Request};
use axum::http::request::Parts;
use axum::http::{HeaderMap, HeaderName, HeaderValue};
use serde::de::{DeserializeOwned, Error as _, MapAccess, Visitor};
use serde::{Deserialize as _, Deserializer};
use throng_protocol::ids::UserId;

use crate::Api;
use crate::body::Text;
use crate::error::ApiError;
use crate::objects::Strict;

/// Names in the path.
#[derive(Debug)]
pub struct Names<T>(pub T);

impl<T: DeserializeOwned + Send> FromRequestParts<Api> for Names<T> {
    type Rejection = ApiError;

    async fn from_request_parts(parts: &mut Parts, api: &Api) -> Result<Self, ApiError> {
        let found: Result<Path<T>, PathRejection> = Path::from_request_parts(parts, api).await;
        match found {
            Ok(Path(names)) => Ok(Self(names)),
            Err(error) => Err(ApiError::invalid(format!("the path: {}", error.body_text()))),
        }
    }
}

/// Parameters after the path.
#[derive(Debug)]
pub struct Parameters<T>(pub T);

impl<T: DeserializeOwned + Send> FromRequestParts<Api> for Parameters<T> {
    type Rejection = ApiError;

    async fn from_request_parts(parts: &mut Parts, api: &Api) -> Result<Self, ApiError> {
        let found: Result<Query<T>, QueryRejection> = Query::from_request_parts(parts, api).await;
        match found {
            Ok(Query(parameters)) => Ok(Self(parameters)),
            Err(error) => {
                // The integer parser's messages do not say what is expected.
                let expected = "expected a non-negative integer, such as 42";
                let why = error
                    .body_text()
                    .replace("invalid digit found in string", expected)
                    .replace("cannot parse integer from empty string", expected);
                Err(ApiError::invalid(format!("the parameters: {why}")))
            }
        }
    }
}

/// A body of JSON, whatever its content type is said to be: curl says another one by itself.
#[derive(Debug)]
pub struct Input<T>(pub T);

impl<T: DeserializeOwned + Send> FromRequest<Api> for Input<T> {
    type Rejection = ApiError;

    async fn from_request(request: Request, _: &Api) -> Result<Self, ApiError> {
        Ok(Self(object(Text::of(request).await?.read()?)?))
    }
}

fn object<T: DeserializeOwned>(text: &str) -> Result<T, ApiError> {
    if !text.starts_with('{') {
        return Err(ApiError::invalid(match text {
            "" => "this request reads a body, an object of JSON, and has none",
            _ => "the body is not an object of JSON, which begins with `{`",
        }));
    }
    let invalid = |why: &dyn fmt::Display| ApiError::invalid(format!("the body: {why}"));
    let mut parser = serde_json::Deserializer::from_str(text);
    let object = serde_path_to_error::deserialize(Strict(&mut parser)).map_err(|error| {
        match error.path().to_string().as_str() {
            // The top level, or a syntax error in one of its keys.
            "." | "?" => invalid(error.inner()),
            path => invalid(&format_args!("`{path}`: {}", error.inner())),
        }
    })?;
    parser.end().map_err(|error| invalid(&error))?;
    Ok(object)
}

/// The same of a request in which nothing need be said: no body, or `null`, is an empty one.
#[derive(Debug)]
pub struct Spoken<T>(pub T);

impl<T: DeserializeOwned + Default + Send> FromRequest<Api> for Spoken<T> {
    type Rejection = ApiError;

    async fn from_request(request: Request, _: &Api) -> Result<Self, ApiError> {
        match Text::of(request).await?.read()? {
            "" | "null" => Ok(Self(T::default())),
            given => Ok(Self(object(given)?)),
        }
    }
}

/// The value of a header that has one. What two between us and the back end said alike is said once; of two values nobody says
/// which one counts.
pub fn header(headers: &HeaderMap, name: HeaderName) -> Result<Option<&HeaderValue>, ApiError> {
    let mut values = headers.get_all(&name).iter();
    let first = values.next();
    match values.all(|value| Some(value) == first) {
        true => Ok(first),
        false => Err(ApiError::invalid(format!(
            "the header `{name}` is there more than once, with different values; send one"
        ))),
    }
}

/// How many are wanted of at most so many.
pub fn limit(given: Option<u32>, default: u32, max: u32) -> Result<u32, ApiError> {
    let limit = given.unwrap_or(default);
    if (1..=max).contains(&limit) {
        return Ok(limit);
    }
    Err(ApiError::invalid(format!("`limit` is 1 to {max}, not {limit}")))
}

/// A user who is named, or not at all: `null` is neither, for by leaving a name out the app itself is meant.
pub fn named<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<UserId>, D::Error> {
    UserId::deserialize(deserializer).map(Some)
}

/// Keys and their values, each key once: of two that are the same JSON does not say which one counts.
pub fn pairs<'de, D: Deserializer<'de>>(deserializer: D) -> Result<BTreeMap<String, String>, D::Error> {
    struct Pairs;

    impl<'de> Visitor<'de> for Pairs {
        type Value = BTreeMap<String, String>;

        fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            f.write_str("an object with strings as values")
        }

        fn visit_map<A: MapAccess<'de>>(self, mut given: A) -> Result<Self::Value, A::Error> {
            let mut pairs = BTreeMap::new();
            while let Some((key, value)) = given.next_entry::<String, String>()? {
                if pairs.contains_key(&key) {
                    return Err(A::Error::custom(format!("the key `{key}` is there twice")));
                }
                pairs.insert(key, value);
            }
            Ok(pairs)
        }
    }

    deserializer.deserialize_map(Pairs)
}
