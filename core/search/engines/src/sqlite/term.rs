//! Terms as an index stores them. Each begins with a hash of its group, so that a group's postings are adjacent in a segment, and no
//! query reads another group's. Filters are terms too, with a byte that the tokenizer never yields.

use sha2::{Digest as _, Sha256};
use throng_protocol::ids::{ChannelNumber, Ts, UserNumber};
use throng_search::{Document, Scope};

use super::block::{Key, Posting};
use super::segment::Entry;

/// The hash of a group. A collision costs only time: a query also names its channels.
#[derive(Debug, Clone, Copy)]
pub(super) struct Tag([u8; 6]);

impl Tag {
    pub fn of(scope: &Scope) -> Self {
        let [a, b, c, d, e, f, ..]: [u8; 32] = Sha256::digest(&scope.0).into();
        Self([a, b, c, d, e, f])
    }

    pub fn number(self) -> i64 {
        let [a, b, c, d, e, f] = self.0;
        i64::from_be_bytes([a, b, c, d, e, f, 0, 0]) >> 16
    }

    pub fn word(self, word: &str) -> Vec<u8> {
        [&self.0, word.as_bytes()].concat()
    }

    pub fn channel(self, channel: ChannelNumber) -> Vec<u8> {
        [&self.0[..], b"C", &channel.0.to_be_bytes()].concat()
    }

    pub fn sender(self, sender: UserNumber) -> Vec<u8> {
        [&self.0[..], b"S", &sender.0.to_be_bytes()].concat()
    }

    pub fn attachment(self) -> Vec<u8> {
        self.word("A")
    }

    /// The filters and words of a document.
    pub fn entries(self, channel: ChannelNumber, document: &Document, key: Key) -> Vec<Entry> {
        let mut terms = vec![self.channel(channel), self.sender(document.sender)];
        terms.extend(document.has_attachment.then(|| self.attachment()));
        let words = throng_search::terms(&document.texts);
        terms.extend(words.split_ascii_whitespace().map(|word| self.word(word)));
        let postings = (0..).map(|position| Posting { key, position });
        terms.into_iter().zip(postings).collect()
    }
}

/// See [`Key::age`].
pub(super) fn age(ts: Ts) -> i64 {
    -ts.millis().cast_signed()
}
