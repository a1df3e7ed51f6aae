//! A trace of real chat: the sender, channel, size and quoted message of each message, and the ordering constraints between them.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::Deserialize;
use throng_client::ChannelId;

use crate::collect::CollectTree as _;

/// With `--threads`, one reply in this many is also sent to the channel.
const IN_CHANNEL_ONE_IN: usize = 10;

/// One message of a trace. Other fields of the line are ignored.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
pub struct Line {
    /// Position in the trace; the message's `client_id`.
    pub n: u64,
    /// The name of its channel.
    pub ch: ChannelId,
    /// The topic within the channel: any value, which is only compared with others.
    #[serde(default)]
    pub topic: serde_json::Value,
    /// The sender's user name.
    pub u: String,
    /// Length of the body in bytes.
    pub len: usize,
    /// `n` of an earlier message that this one quotes.
    #[serde(default)]
    pub q: Option<u64>,
}

/// A trace or a prefix of one, with the earlier messages whose acks each message must wait for.
#[derive(Debug, Clone, Default)]
pub struct Trace {
    /// The messages, in order.
    pub lines: Vec<Line>,
    /// Per message: the index of the sender's previous message in the same channel.
    pub previous: Vec<Option<usize>>,
    /// Per message: the index of the message it quotes.
    pub quoted: Vec<Option<usize>>,
    /// The indices of each channel's messages.
    by_channel: BTreeMap<ChannelId, Vec<usize>>,
    /// With `--threads`: the index of each reply's root, by the index of the reply.
    roots: BTreeMap<usize, usize>,
    /// The inverse of `roots`.
    replies: BTreeMap<usize, Vec<usize>>,
}

impl Trace {
    /// Computes the dependencies between the messages.
    pub fn new(lines: Vec<Line>) -> Self {
        let mut last: BTreeMap<(&str, &str), usize> = BTreeMap::new();
        let mut index_of: BTreeMap<u64, usize> = BTreeMap::new();
        let (mut previous, mut quoted) = (Vec::with_capacity(lines.len()), Vec::with_capacity(lines.len()));
        let mut by_channel: BTreeMap<ChannelId, Vec<usize>> = BTreeMap::new();
        for (index, line) in lines.iter().enumerate() {
            by_channel.entry(line.ch.clone()).or_default().push(index);
            previous.push(last.insert((&line.u, line.ch.as_str()), index));
            // A quote of a later message, or of one outside the trace, is dropped.
            quoted.push(line.q.and_then(|q| index_of.get(&q).copied()));
            index_of.insert(line.n, index);
        }
        Self {
            lines,
            previous,
            quoted,
            by_channel,
            roots: BTreeMap::new(),
            replies: BTreeMap::new(),
        }
    }

    /// Makes the first message of each topic a root, and the others its replies.
    pub(crate) fn with_threads(mut self) -> Self {
        let mut first = BTreeMap::new();
        for (index, line) in self.lines.iter().enumerate() {
            let root = *first.entry((&line.ch, line.topic.to_string())).or_insert(index);
            if root != index {
                self.roots.insert(index, root);
                self.replies.entry(root).or_default().push(index);
            }
        }
        self
    }

    /// For a reply: the index of its root.
    pub(crate) fn root(&self, index: usize) -> Option<usize> {
        self.roots.get(&index).copied()
    }

    /// For a root: the indices of its replies, ascending.
    pub(crate) fn replies(&self, index: usize) -> &[usize] {
        self.replies.get(&index).map_or(&[], Vec::as_slice)
    }

    /// Whether a message is a reply that is not also sent to the channel.
    pub(crate) fn is_only_in_thread(&self, index: usize) -> bool {
        self.root(index).is_some() && !index.is_multiple_of(IN_CHANNEL_ONE_IN)
    }

    /// The channels, sorted.
    pub fn channels(&self) -> Vec<ChannelId> {
        self.by_channel.keys().cloned().collect()
    }

    /// The channels in which a user sends, sorted.
    pub(crate) fn channels_of(&self, user: &str) -> Vec<ChannelId> {
        let mut channels = self.channels();
        channels.retain(|channel| self.in_channel(channel).any(|(_, line)| line.u == user));
        channels
    }

    /// The messages of a channel, with their indices.
    pub(crate) fn in_channel(&self, channel: &ChannelId) -> impl Iterator<Item = (usize, &Line)> {
        let indices = self.by_channel.get(channel).into_iter().flatten();
        indices.map(|index| (*index, &self.lines[*index]))
    }

    /// The number of messages of each sender.
    pub fn users(&self) -> BTreeMap<String, usize> {
        let mut users = BTreeMap::new();
        for line in &self.lines {
            *users.entry(line.u.clone()).or_default() += 1;
        }
        users
    }

    /// The index of every message, by its `n`.
    pub fn index_of(&self) -> Arc<BTreeMap<u64, usize>> {
        let indices = self.lines.iter().enumerate();
        Arc::new(indices.map(|(index, line)| (line.n, index)).collect_tree())
    }
}

impl Line {
    /// The body: `n` and a space, repeated to `len` bytes, so that long bodies are unique.
    pub fn body(&self) -> Vec<u8> {
        let unit = format!("{} ", self.n);
        unit.bytes().cycle().take(self.len).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn line(n: u64, ch: &str, u: &str, q: Option<u64>) -> Line {
        Line {
            n,
            ch: ChannelId::new(ch).expect("valid"),
            topic: serde_json::Value::Null,
            u: u.to_owned(),
            len: 5,
            q,
        }
    }

    #[test]
    fn a_message_depends_on_its_senders_previous_one_and_on_the_one_it_quotes() {
        let trace = Trace::new(vec![
            line(10, "a", "ann", None),
            line(11, "b", "ann", Some(10)),
            line(12, "a", "bob", Some(99)),
            line(13, "a", "ann", Some(12)),
        ]);
        assert_eq!(trace.previous, [None, None, None, Some(0)]);
        assert_eq!(trace.quoted, [None, Some(0), None, Some(2)]);
        assert_eq!(
            trace.channels().iter().map(ChannelId::as_str).collect::<Vec<_>>(),
            ["a", "b"]
        );
        assert_eq!(
            trace.users(),
            [("ann".to_owned(), 3), ("bob".to_owned(), 1)].into()
        );
    }

    #[test]
    fn a_body_repeats_the_message_number_up_to_its_length() {
        let line = line(1234, "a", "ann", None);
        assert_eq!(line.body(), b"1234 ");
        assert_eq!(
            Line {
                len: 1,
                ..line.clone()
            }
            .body(),
            b"1"
        );
        assert_eq!(Line { len: 12, ..line }.body(), b"1234 1234 12");
    }
}
