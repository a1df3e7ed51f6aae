//! Publications, and canned responses about reactions.

use throng_protocol::model::{Annotations, ReactionName};

use super::*;

fn like() -> ReactionName {
    ReactionName::new("👍").unwrap()
}

pub(super) fn ack(call: &React) -> Reacted {
    Reacted {
        request: call.request,
        revision: 5,
        count: 5,
    }
}

impl World {
    /// Publishes two likes for a message of the first channel.
    pub fn publish(&self, target: Seq) {
        let mut annotations = Annotations::default();
        (annotations.reactions.counts, annotations.reactions.revision) = (vec![(like(), 2)], 2);
        self.annotate(target, annotations);
    }

    /// Publishes the first annotations of a message of the first channel.
    pub fn annotate(&self, target: Seq, annotations: Annotations) {
        let seq = self.store(ChannelNumber(1), "app", ClientMessageId(0), Bytes::new());
        let mut logs = self.logs.lock().unwrap();
        let log = logs.logs.get_mut(&ChannelNumber(1)).unwrap();
        log[target.0 as usize - 1].version = seq;
        let publication = log.last_mut().unwrap();
        (publication.kind, publication.target) = (5, target);
        logs.annotations.insert(target, annotations.clone());
        logs.annotations.insert(seq, annotations);
        self.changed.send_modify(|version| *version += 1);
    }

    pub(super) fn annotated<T>(&self, frame: T) -> Annotated<T> {
        Annotated::new(frame, self.logs.lock().unwrap().annotations.clone())
    }

    /// The user likes every message, and a response covers only one.
    pub(super) fn own_reactions(&self, read: &ReadOwnReactions) -> OwnReactions {
        let (request, seq, reactions) = (read.request, read.seqs[0], vec![like()]);
        self.own_reads.lock().unwrap().push(read.seqs.clone());
        let messages = vec![OwnReactionSet {
            seq,
            revision: 2,
            reactions,
        }];
        OwnReactions {
            request,
            messages,
            through: seq,
        }
    }
}
