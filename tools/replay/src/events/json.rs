//! The fields of an event that the audit reads. They follow the manual, and share no type with the Server API.

use std::collections::BTreeMap;
use std::time::Instant;

use serde::Deserialize;

/// One occurrence of an event, in a page of the stream or in a webhook request.
#[derive(Debug, Clone, Deserialize)]
pub struct Event {
    pub id: String,
    #[serde(rename = "type")]
    pub kind: String,
    pub data: Data,
    /// The server has read the event's message after this time.
    #[serde(skip)]
    pub read_after: Option<Instant>,
    /// Whether the receiver has refused its request.
    #[serde(skip)]
    pub is_refused: bool,
}

/// The union of the data of all types.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default)]
pub struct Data {
    pub group: String,
    pub channel: Option<String>,
    pub user: Option<String>,
    pub place: String,
    pub epoch: u32,
    pub seq: u64,
    pub by: Option<String>,
    pub message: Option<Message>,
}

/// A message as it was at the time of the read.
#[derive(Debug, Clone, Deserialize)]
pub struct Message {
    pub seq: u64,
    pub version: u64,
    pub hole: Option<String>,
    pub expansion: BTreeMap<String, String>,
    pub sender: Option<String>,
    pub client_message_id: String,
    pub text: Option<String>,
    /// In base64.
    pub body: String,
}
