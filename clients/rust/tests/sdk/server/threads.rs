//! One thread and the pins of the first channel, and canned read receipts.

use throng_protocol::model::{Annotations, MessageIndex, MessageOptions};

use super::*;

impl World {
    /// Appends a reply that is only in the thread of message 1.
    pub fn reply(&self) {
        let (mut annotations, mut qualities) = (Annotations::default(), MessageOptions::default());
        (annotations.thread_root, qualities.uncounted) = (Some(Seq(1)), true);
        let seq = self.store(ChannelNumber(1), "somebody", ClientMessageId(0), Bytes::new());
        let mut logs = self.logs.lock().unwrap();
        logs.logs.get_mut(&ChannelNumber(1)).unwrap()[seq.0 as usize - 1].qualities = qualities.boxed();
        logs.annotations.insert(seq, annotations);
    }

    /// A page before the anchor.
    pub(super) fn indexed(&self, read: &ReadIndexed) -> Message {
        let (all, mut entries) = (
            self.annotated(()).annotations,
            self.log(&read.group, &read.channel),
        );
        let head = Seq(entries.len() as u64);
        entries.retain(|entry| {
            let is_listed = all.get(entry.seq).is_some_and(|own| match read.index {
                MessageIndex::Pins => own.pinned_ms != 0,
                _ => own.thread_root.is_some(),
            });
            is_listed
                && (entry.kind, entry.hole) == (1, 0)
                && (read.anchor == Seq(0) || entry.seq < read.anchor)
        });
        let page = entries.split_off(entries.len().saturating_sub(PAGE));
        Message::AnnotatedPage(self.annotated(Page {
            request: read.request,
            channel: ChannelNumber(1),
            epoch: EPOCH,
            prev: if entries.is_empty() { Seq(0) } else { page[0].seq },
            head,
            entries: page,
            oldest: Seq(1),
        }))
    }

    /// A page has the threads of one group.
    pub(super) fn user_threads(&self, read: &ReadThreads) -> Threads {
        assert!(
            read.live && *self.list_reads.borrow() > 0,
            "the channel list is live first"
        );
        self.thread_reads.lock().unwrap().push(read.only.len());
        let mut threads = self.threads.lock().unwrap().clone();
        threads.retain(|thread| {
            let name = (thread.group.clone(), thread.channel.clone());
            Some(&thread.group) > read.after.as_ref() && (read.only.is_empty() || read.only.contains(&name))
        });
        let (group, count) = (
            threads.iter().map(|thread| thread.group.clone()).min(),
            threads.len(),
        );
        threads.retain(|thread| Some(&thread.group) == group.as_ref());
        Threads {
            request: read.request,
            next: group.filter(|_| threads.len() < count),
            threads,
        }
    }

    /// Bob has read one more entry at each request.
    pub(super) fn receipts(&self, read: &ReadReceipts) -> Receipts {
        self.receipt_reads.send_modify(|reads| reads.push(read.watch));
        let (user, seq) = (
            UserId::new("bob").unwrap(),
            Seq(self.receipt_reads.borrow().len() as u64),
        );
        Receipts {
            request: read.request,
            epoch: EPOCH,
            receipts: vec![Receipt { user, seq }],
        }
    }
}
