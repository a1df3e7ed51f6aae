//! Unacknowledged messages restored from the local store.

use futures_util::future::{BoxFuture, FutureExt, Shared};
use throng_client::{PendingSend, SendError};

use crate::failure::Failure;
use crate::files::Attachment;
use crate::types::{Ack, Place, convert};

type AckFuture = Shared<BoxFuture<'static, Result<throng_client::Ack, SendError>>>;

// An unacknowledged message of an earlier run. The client retries it automatically.
#[derive(Debug, uniffi::Object)]
pub struct Unsent {
    group: String,
    channel: String,
    body: Vec<u8>,
    thread_root: Option<Place>,
    attachments: Vec<Attachment>,
    answer: AckFuture,
}

impl From<PendingSend> for Unsent {
    fn from(pending: PendingSend) -> Self {
        Self {
            group: pending.group.as_str().to_owned(),
            channel: pending.channel.as_str().to_owned(),
            body: pending.draft.body.to_vec(),
            thread_root: pending.thread.map(Place::from),
            attachments: convert(pending.attachments.clone()),
            answer: pending.ack().boxed().shared(),
        }
    }
}

#[uniffi::export]
impl Unsent {
    // The destination group.
    pub fn group(&self) -> String {
        self.group.clone()
    }

    // The destination channel.
    pub fn channel(&self) -> String {
        self.channel.clone()
    }

    // The message body.
    pub fn body(&self) -> Vec<u8> {
        self.body.clone()
    }

    // For a reply in a thread: its root.
    pub fn thread_root(&self) -> Option<Place> {
        self.thread_root
    }

    // The message's files.
    pub fn attachments(&self) -> Vec<Attachment> {
        self.attachments.clone()
    }

    // Waits for the ack.
    pub async fn stored(&self) -> Result<Ack, Failure> {
        Ok(self.answer.clone().await?.into())
    }
}
