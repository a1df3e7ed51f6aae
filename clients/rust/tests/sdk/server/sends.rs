//! Sends, their idempotency keys, and the uploads that they attach.

use super::*;

#[derive(Default)]
pub struct Sends {
    /// While it is set, new messages are refused with this code.
    pub refusal: Option<Code>,
    /// The time that the server's clock has skipped.
    pub(super) skipped_ms: u64,
    /// The content of the file store.
    pub files: BTreeMap<FileId, Vec<u8>>,
    /// Abandoned uploads, whose ids are refused.
    deleted: Vec<FileId>,
    /// The attachments of all stored messages.
    pub attached: Vec<throng_client::Attachment>,
}

impl World {
    /// Lets the idempotency window pass for all attempts so far.
    pub fn expire_keys(&self) {
        self.logs.lock().unwrap().sends.clear();
        self.sends.lock().unwrap().skipped_ms = 2 * welcome().idempotency_window_ms;
    }

    pub fn abandon_uploads(&self) {
        let mut sends = self.sends.lock().unwrap();
        sends.deleted = std::mem::take(&mut sends.files).into_keys().collect();
    }

    /// The URL of an upload is its id.
    pub(super) fn prepare_upload(&self, prepare: &PrepareUpload) -> Message {
        let (request, sends) = (prepare.request, self.sends.lock().unwrap());
        let gone = sends.deleted.contains(&prepare.id).then_some(Code::TargetGone);
        if let Some(code) = sends.refusal.or(gone) {
            return Error::new(request, code, "no upload").into();
        }
        let stored = sends.files.contains_key(&prepare.id);
        Message::from(Upload {
            request,
            stored,
            url: if stored {
                String::new()
            } else {
                prepare.id.to_string()
            },
            headers: Vec::new(),
            expires_in_ms: 0,
        })
    }

    pub(super) fn query_send(&self, query: &QuerySend) -> Message {
        let channel = self.number(&query.group, &query.channel);
        match self
            .logs
            .lock()
            .unwrap()
            .sends
            .get(&(channel, query.client_message_id))
        {
            Some(seq) => ack(query.request, channel, *seq, true).into(),
            None => Error::new(query.request, Code::SendUnknown, "unknown").into(),
        }
    }

    /// Stores a message unless its key is known.
    fn admit(&self, send: Send) -> Result<Ack, Code> {
        let (channel, id) = (self.number(&send.group, &send.channel), send.client_message_id);
        if let Some(seq) = self.logs.lock().unwrap().sends.get(&(channel, id)) {
            return Ok(ack(send.request, channel, *seq, true));
        }
        let mut sends = self.sends.lock().unwrap();
        let is_too_old = send.first_attempt_ms < sends.skipped_ms;
        if let Some(code) = sends.refusal.or(is_too_old.then_some(Code::RetryTooOld)) {
            return Err(code);
        }
        let mut files = send.attachments.iter().flat_map(throng_client::Attachment::files);
        if !files.all(|id| sends.files.contains_key(&id)) {
            return Err(Code::TargetUnknown);
        }
        sends.attached.extend(send.attachments);
        let seq = self.store(channel, "me", id, send.body);
        self.logs.lock().unwrap().sends.insert((channel, id), seq);
        self.changed.send_modify(|version| *version += 1);
        Ok(ack(send.request, channel, seq, false))
    }
}

impl Connection {
    pub(super) async fn send(&mut self, send: Send) -> Option<()> {
        let (request, world) = (send.request, self.world.clone());
        let attempt = (send.client_message_id, send.first_attempt_ms);
        world.attempts.lock().unwrap().push(attempt);
        if take(&world.refuse_sends) {
            self.unavailable(request).await;
            return Some(());
        }
        match world.admit(send) {
            Ok(_) if take(&world.lose_acks) => {
                self.link.close(CLOSE_NORMAL, "lost on purpose");
                return None;
            }
            Ok(ack) => self.answer(ack).await,
            Err(code) => self.answer(Error::new(request, code, "refused")).await,
        }
        Some(())
    }
}

fn ack(request: RequestId, channel: ChannelNumber, seq: Seq, repeat: bool) -> Ack {
    Ack {
        request,
        channel,
        epoch: EPOCH,
        seq,
        ts: Ts(seq.0),
        repeat,
        before: Seq(0),
    }
}
