//! Request extractors that return this API's errors instead of axum's.

use std::collections::BTreeMap;
use std::fmt;
use std::marker::PhantomData;
use std::sync::Arc;

use axum::extract::rejection::{PathRejection, QueryRejection};
use axum::extract::{FromRequest, FromRequestParts, MatchedPath, Path, Query, Request};
use axum::http::request::Parts;
use axum::http::{HeaderMap, HeaderName, HeaderValue};
use serde::de::{DeserializeOwned, Error as _, MapAccess, Visitor};
use serde::{Deserialize, Deserializer};

use crate::Api;
use crate::admission::Call;
use crate::body::Text;
use crate::caller::Credential;
use crate::error::ApiError;
use crate::objects::Strict;

/// Path parameters.
#[derive(Debug)]
pub struct Names<T>(pub T);

impl<T: DeserializeOwned + Send> FromRequestParts<Api> for Names<T> {
    type Rejection = ApiError;

    async fn from_request_parts(parts: &mut Parts, api: &Api) -> Result<Self, ApiError> {
        check_reaction_escapes(parts)?;
        let result: Result<Path<T>, PathRejection> = Path::from_request_parts(parts, api).await;
        match result {
            Ok(Path(names)) => Ok(Self(names)),
            Err(error) => Err(ApiError::invalid(format!("the path: {}", error.body_text()))),
        }
    }
}

/// Refuses a malformed percent escape in a reaction, which axum would keep literally. Released routes accept one in other names.
fn check_reaction_escapes(parts: &Parts) -> Result<(), ApiError> {
    let route = parts
        .extensions
        .get::<MatchedPath>()
        .map_or("", MatchedPath::as_str);
    let mut segments = route.split('/').zip(parts.uri.path().split('/'));
    let Some((_, reaction)) = segments.find(|(name, _)| *name == "{reaction}") else {
        return Ok(());
    };
    let is_escape = |rest: &str| rest.bytes().take(2).filter(u8::is_ascii_hexdigit).count() == 2;
    if reaction.split('%').skip(1).all(is_escape) {
        return Ok(());
    }
    let text = "`reaction`: `%` must be followed by two hexadecimal digits; write a percent sign as `%25`";
    Err(ApiError::invalid(text.to_owned()))
}

/// Query parameters.
#[derive(Debug)]
pub struct Parameters<T>(pub T);

impl<T: DeserializeOwned + Send> FromRequestParts<Api> for Parameters<T> {
    type Rejection = ApiError;

    async fn from_request_parts(parts: &mut Parts, api: &Api) -> Result<Self, ApiError> {
        let result: Result<Query<T>, QueryRejection> = Query::from_request_parts(parts, api).await;
        match result {
            Ok(Query(parameters)) => Ok(Self(parameters)),
            Err(error) => {
                // The integer parser's messages do not state the expected form.
                let expected = "expected a non-negative integer, such as 42";
                let reason = error
                    .body_text()
                    .replace("Failed to deserialize query string: ", "")
                    .replace("invalid digit found in string", expected)
                    .replace("cannot parse integer from empty string", expected)
                    .replace(
                        "number too large to fit in target type",
                        "the number is too large",
                    );
                Err(ApiError::invalid(format!("the parameters: {reason}")))
            }
        }
    }
}

/// A JSON body. The content type is ignored, because curl sends a different one by default.
#[derive(Debug)]
pub struct Input<T>(pub T);

impl<T: DeserializeOwned + Send> FromRequest<Api> for Input<T> {
    type Rejection = ApiError;

    async fn from_request(request: Request, api: &Api) -> Result<Self, ApiError> {
        Ok(Self(object(
            authorized_body(request, api).await?.read()?,
            describe,
        )?))
    }
}

/// A JSON body that contains secrets. Unlike those of [`Input`], its errors quote nothing from it, since back ends log them.
pub struct SecretInput<T>(pub T);

impl<T: DeserializeOwned + Send> FromRequest<Api> for SecretInput<T> {
    type Rejection = ApiError;

    async fn from_request(request: Request, api: &Api) -> Result<Self, ApiError> {
        Ok(Self(object(
            authorized_body(request, api).await?.read()?,
            describe_redacted,
        )?))
    }
}

/// Reads a body, and checks the API key again: a slow upload can outlast its revocation. Then records a write of a role.
async fn authorized_body(request: Request, api: &Api) -> Result<Text, ApiError> {
    let key = Credential::of(request.headers())?;
    let call = request.extensions().get::<Arc<Call>>().cloned();
    let body = Text::of(request).await?;
    if key.check(api).await?.role.is_some() {
        let call = call.expect("the router tracks every call");
        call.audit.begin(body.read()?).await?;
    }
    Ok(body)
}

/// Formats a parser's message about the field at a path.
type ErrorFormatter = fn(&str, &str) -> String;

pub fn describe(path: &str, message: &str) -> String {
    match path {
        // The top level, or a syntax error in one of its keys.
        "." | "?" => message.to_owned(),
        path => format!("`{path}`: {message}"),
    }
}

/// Replaces the names of Rust types in a message of serde. Its two parts may quote the input, so only their fixed positions are rewritten.
fn with_json_types(message: &str) -> String {
    let Some((found, rest)) = message.rsplit_once(", expected ") else {
        return message.to_owned();
    };
    let (expected, position) = rest.split_at(rest.rfind(" at line ").unwrap_or(rest.len()));
    let expected = match expected {
        "u8" => "an integer from 0 to 255",
        "u16" => "an integer from 0 to 65535",
        "u32" => "an integer from 0 to 4294967295",
        "u64" | "usize" => "a non-negative integer",
        "a sequence" => "an array",
        "a map" => "an object",
        other if other.starts_with("struct ") => "an object",
        other => other,
    };
    let terms = [
        ("type: sequence", "type: array"),
        ("type: map", "type: object"),
        ("type: floating point", "type: number"),
    ];
    let mut terms = terms.into_iter();
    let found = match terms.find(|(rust, _)| {
        found
            .strip_prefix("invalid ")
            .is_some_and(|rest| rest.starts_with(rust))
    }) {
        Some((rust, json)) => found.replacen(rust, json, 1),
        None => found.replacen("unknown variant `", "unknown value `", 1),
    };
    format!("{found}, expected {expected}{position}")
}

/// serde quotes the input only in messages of the form `PROBLEM "VALUE", expected …`, and in the path of an unknown field.
fn describe_redacted(path: &str, message: &str) -> String {
    let Some((found, expected)) = message.rsplit_once(", expected ") else {
        return describe(path, message);
    };
    let problem = found.split(['"', '`']).next().unwrap_or_default().trim_end();
    let path = match found.strip_prefix("unknown field `") {
        Some(name) => {
            let parent = name.strip_suffix('`').and_then(|name| path.strip_suffix(name));
            parent.and_then(|parent| parent.strip_suffix('.')).unwrap_or(".")
        }
        None => path,
    };
    if found == "unknown field `endpoint`" {
        return "for a PushSubscription, send its `endpoint` as `token`, with its `keys` and the provider `webpush`".to_owned();
    }
    describe(path, &format!("{problem}, expected {expected}"))
}

pub fn object<T: DeserializeOwned>(text: &str, describe: ErrorFormatter) -> Result<T, ApiError> {
    if !text.starts_with('{') {
        return Err(ApiError::invalid(match text {
            "" => "the body is missing; expected a JSON object",
            _ => "the body is not a JSON object, which begins with `{`",
        }));
    }
    let invalid = |reason: &dyn fmt::Display| ApiError::invalid(format!("the body: {reason}"));
    let mut parser = serde_json::Deserializer::from_str(text);
    let object = serde_path_to_error::deserialize(Strict(&mut parser)).map_err(|error| {
        invalid(&describe(
            &error.path().to_string(),
            &with_json_types(&error.inner().to_string()),
        ))
    })?;
    parser.end().map_err(|error| invalid(&error))?;
    Ok(object)
}

/// An optional JSON body: a missing body or `null` counts as an empty object.
#[derive(Debug)]
pub struct OptionalJson<T>(pub T);

impl<T: DeserializeOwned + Default + Send> FromRequest<Api> for OptionalJson<T> {
    type Rejection = ApiError;

    async fn from_request(request: Request, api: &Api) -> Result<Self, ApiError> {
        match authorized_body(request, api).await?.read()? {
            "" | "null" => Ok(Self(T::default())),
            input => Ok(Self(object(input, describe)?)),
        }
    }
}

/// The value of a single-valued header. Identical duplicate headers count as one; conflicting ones are an
/// error.
pub fn header(headers: &HeaderMap, name: HeaderName) -> Result<Option<&HeaderValue>, ApiError> {
    let mut values = headers.get_all(&name).iter();
    let first = values.next();
    match values.all(|value| Some(value) == first) {
        true => Ok(first),
        false => Err(ApiError::invalid(format!(
            "the header `{name}` appears more than once, with different values; send one"
        ))),
    }
}

/// Validates a page size against its maximum, or returns the default.
pub fn limit(input: Option<u32>, default: u32, max: u32) -> Result<u32, ApiError> {
    let limit = input.unwrap_or(default);
    if (1..=max).contains(&limit) {
        return Ok(limit);
    }
    Err(ApiError::invalid(format!("`limit` is 1 to {max}, not {limit}")))
}

/// Deserializes an optional field and rejects `null`, where omitting the field has a far-reaching meaning, such as acting as the app.
pub fn non_null<'de, D: Deserializer<'de>, T: Deserialize<'de>>(
    deserializer: D,
) -> Result<Option<T>, D::Error> {
    T::deserialize(deserializer).map(Some)
}

/// Deserializes a field of a `PATCH`, in which `null` resets the value and only omitting the field keeps it.
pub fn clearable<'de, D, T>(deserializer: D) -> Result<Option<T>, D::Error>
where
    D: Deserializer<'de>,
    T: DeserializeOwned + Default,
{
    Ok(Some(Option::<T>::deserialize(deserializer)?.unwrap_or_default()))
}

/// Deserializes a map and rejects duplicate keys, for which JSON defines no precedence.
pub fn pairs<'de, D: Deserializer<'de>, T: Deserialize<'de>>(
    deserializer: D,
) -> Result<BTreeMap<String, T>, D::Error> {
    struct Pairs<T>(PhantomData<T>);

    impl<'de, T: Deserialize<'de>> Visitor<'de> for Pairs<T> {
        type Value = BTreeMap<String, T>;

        fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            f.write_str("an object")
        }

        fn visit_map<A: MapAccess<'de>>(self, mut access: A) -> Result<Self::Value, A::Error> {
            let mut pairs = BTreeMap::new();
            while let Some((key, value)) = access.next_entry::<String, T>()? {
                if pairs.contains_key(&key) {
                    return Err(A::Error::custom(format!("the key `{key}` appears twice")));
                }
                pairs.insert(key, value);
            }
            Ok(pairs)
        }
    }

    deserializer.deserialize_map(Pairs(PhantomData))
}
