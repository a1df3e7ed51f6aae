//! An inbox of the one channel of `names()`. Its version and its cursor are the head, and clients fetch all entries with `Sync`.

use throng_protocol::ids::Seq;
use throng_protocol::message::{Error, Inbox, InboxItem, InboxState, Message, ReadInbox};

use super::{EPOCH, World};

impl World {
    pub(super) fn inbox(&self, read: &ReadInbox) -> Message {
        self.inbox_reads.send_modify(|reads| reads.push(read.live));
        if let Some(code) = *self.refuses_inbox.lock().unwrap() {
            return Error::new(read.request, code, "not now").into();
        }
        let (group, channel) = crate::names();
        let number = self.number(&group, &channel);
        let head = self.head(number);
        let item = InboxItem {
            group,
            channel,
            number,
            epoch: EPOCH,
            prev: read.cursor.first().map_or(head, |seq| Seq((*seq).into())),
            head,
            oldest: Seq(0),
            entries: Vec::new(),
            more: true,
            state: InboxState::Active,
        };
        Message::from(Inbox {
            request: read.request,
            cursor: vec![u8::try_from(head.0).unwrap()].into(),
            version: head.0,
            more: false,
            items: vec![item],
        })
    }
}
