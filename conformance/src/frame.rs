//! Dynamic frames: a type name and fields, encoded by a FlatBuffers codec that interprets the schema.
//!
//! The codec checks structure only (MS-2.3-M1), so a case can send any value in any field.
use std::fmt;
use std::ops::{Deref, DerefMut};

use crate::value::{ToValue, Value};
use crate::{net, spec};

mod decode;
mod encode;
pub mod schema;
#[cfg(test)]
mod tests;

/// The name of all frames whose type the specification does not have.
const UNKNOWN: &str = "Unknown";

#[derive(Clone, Debug, PartialEq)]
pub struct Frame {
    pub name: &'static str,
    pub fields: Value,
}

/// Builds a frame from borrowed values: `frame!(Join { request: 1, group })`.
macro_rules! build_frame {
    ($name:ident $({ $($fields:tt)* })?) => {
        $crate::frame::Frame { name: stringify!($name), fields: $crate::value::table! { $($($fields)*)? } }
    };
}
pub(crate) use build_frame as frame;

impl Frame {
    pub fn new(name: &'static str) -> Self {
        Self {
            name,
            fields: Value::Table(Vec::new()),
        }
    }

    /// A frame of any type with an opaque payload.
    pub fn unknown(kind: u8, payload: &[u8]) -> Self {
        Self::new(UNKNOWN).with("type", kind).with("payload", payload)
    }

    /// An `Error` with the number and class that §8 gives the code.
    pub fn error_for(request: u64, code: &str) -> Self {
        let number = spec::code(code);
        frame!(Error {
            request,
            code: number,
            class: spec::error(number).map(|error| error.class),
            message: code
        })
    }

    /// Verifies and decodes a whole frame. Absent fields get their defaults.
    pub fn decode(bytes: &[u8]) -> Result<Self, String> {
        let (kind, payload) = net::split(bytes).ok_or("the length prefix does not match the frame")?;
        let Some(known) = spec::frame_types().iter().find(|known| known.kind == kind) else {
            return Ok(Self::unknown(kind, payload));
        };
        let fields =
            decode::payload(known.name, payload).map_err(|why| format!("malformed {}: {why}", known.name))?;
        Ok(Self {
            name: known.name,
            fields,
        })
    }

    /// The whole frame, with its header.
    pub fn encode(&self) -> Vec<u8> {
        self.encode_as(false)
    }

    /// As a later schema would encode it, with one more field in each table.
    pub fn encode_extended(&self) -> Vec<u8> {
        self.encode_as(true)
    }

    pub fn kind(&self) -> u8 {
        spec::frame_type(self.name).map_or_else(|| self.u64("type") as u8, |known| known.kind)
    }

    pub fn is(&self, name: &str) -> bool {
        self.name == name
    }

    /// The name of the code, if this is an `Error`.
    pub fn error(&self) -> Option<&'static str> {
        self.is("Error")
            .then(|| spec::error(self.u64("code") as u32).map_or("unknown", |error| error.name))
    }

    pub fn with(mut self, path: &str, value: impl ToValue) -> Self {
        self.set(path, value);
        self
    }

    fn encode_as(&self, extended: bool) -> Vec<u8> {
        if self.is(UNKNOWN) {
            return net::join(self.kind(), self.bytes("payload"));
        }
        net::join(self.kind(), &encode::payload(self.name, &self.fields, extended))
    }
}

impl Deref for Frame {
    type Target = Value;

    fn deref(&self) -> &Value {
        &self.fields
    }
}

impl DerefMut for Frame {
    fn deref_mut(&mut self) -> &mut Value {
        &mut self.fields
    }
}

impl ToValue for Frame {
    fn to_value(&self) -> Value {
        self.fields.clone()
    }
}

impl fmt::Display for Frame {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.error() {
            Some(code) => write!(out, "Error {code} {:#}", self.fields),
            None => write!(out, "{} {:#}", self.name, self.fields),
        }
    }
}
