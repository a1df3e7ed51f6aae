//! Converts pages from the core to their client form: one frame, or a series of deliveries.

use bytes::Bytes;
use throng_fanout::annotated_entry;
use throng_protocol::cluster::{Direction, Entry, Page};
use throng_protocol::ids::{ChannelNumber, Seq, UserNumber};
use throng_protocol::limits::PAGE_BYTES_TARGET;
use throng_protocol::message::{self, Annotated, AnnotationMap, Deliver, Message, RequestId};
use throng_protocol::model::{Annotations, StoredOptions};

use crate::limits::{ENTRY_OVERHEAD, PAGE_FRAME_BYTES};

/// An upper bound of an entry's encoded size for a reader. Withheld entries count as a fixed size, so that frame boundaries do not
/// leak their real size.
pub(crate) fn weight(entry: &Entry, reader: UserNumber) -> usize {
    if !entry.is_visible_to(reader) {
        return ENTRY_OVERHEAD;
    }
    let pairs = entry
        .expansion
        .iter()
        .map(|(key, value)| text_size(key) + text_size(value));
    let removed = entry.removed.iter().map(|key| text_size(key));
    let texts = pairs.sum::<usize>()
        + removed.sum::<usize>()
        + entry.qualities.as_deref().map_or(0, StoredOptions::size)
        + entry.annotations.as_deref().map_or(0, Annotations::size);
    entry.body.len() + entry.sender.as_str().len() + texts + ENTRY_OVERHEAD
}

/// An upper bound of a string's encoded size, with its length prefix, terminator, vector offset and padding.
fn text_size(text: &str) -> usize {
    text.len() + 16
}

/// Whether [`to_response`] keeps all entries of a page.
pub(crate) fn fits_frame(page: &Page, reader: UserNumber) -> bool {
    page.entries
        .iter()
        .map(|entry| weight(entry, reader))
        .sum::<usize>()
        <= PAGE_FRAME_BYTES
}

/// The response to a `Sync` or `History`. Entries that do not fit into one frame are dropped at the end far from the anchor, where
/// the client continues. Messages targeted at other users are withheld.
pub(crate) fn to_response(
    request: RequestId,
    channel: ChannelNumber,
    mut page: Page,
    direction: Direction,
    reader: UserNumber,
) -> Message {
    let entries = &mut page.entries;
    let mut bytes = 0;
    let mut fits = |entry: &Entry| {
        bytes += weight(entry, reader);
        bytes <= PAGE_FRAME_BYTES
    };
    match direction {
        Direction::After => {
            let retained = entries.iter().take_while(|entry| fits(entry)).count();
            entries.truncate(retained.max(1));
        }
        Direction::Before => {
            let retained = entries.iter().rev().take_while(|entry| fits(entry)).count();
            let omitted = entries.len() - retained.max(1).min(entries.len());
            if let Some(last) = entries.drain(..omitted).next_back() {
                page.prev = last.seq;
            }
        }
    }
    full_response(request, channel, &page, reader)
}

/// The response with all entries of a page that fits into a frame.
pub(crate) fn full_response(
    request: RequestId,
    channel: ChannelNumber,
    page: &Page,
    reader: UserNumber,
) -> Message {
    let (entries, annotations) = client_entries(&page.entries, reader);
    let page = message::Page {
        request,
        channel,
        epoch: page.epoch,
        prev: page.prev,
        head: page.head,
        entries,
        oldest: page.oldest,
    };
    Message::AnnotatedPage(Annotated::new(page, annotations))
}

fn client_entries(entries: &[Entry], reader: UserNumber) -> (Vec<message::Entry>, AnnotationMap) {
    let mut annotations = AnnotationMap::default();
    let convert = |entry| annotated_entry(entry, reader, &mut annotations);
    (entries.iter().map(convert).collect(), annotations)
}

/// Encodes a page as `Deliver` frames for a subscriber at `from`. If retention has removed entries after `from`, the first frame
/// carries `oldest`.
pub(crate) fn deliveries(channel: ChannelNumber, from: Seq, page: &Page, reader: UserNumber) -> Vec<Bytes> {
    let mut frames = Vec::new();
    let mut prev = from;
    let mut oldest = if page.prev > from { page.oldest } else { Seq(0) };
    let mut rest = page.entries.as_slice();
    while !rest.is_empty() {
        let mut bytes = 0;
        let fit = rest.iter().take_while(|entry| {
            bytes += weight(entry, reader);
            bytes <= PAGE_BYTES_TARGET
        });
        let count = fit.count().max(1);
        let (batch, remaining) = rest.split_at(count);
        let (entries, annotations) = client_entries(batch, reader);
        let deliver = Deliver {
            channel,
            epoch: page.epoch,
            prev,
            entries,
            oldest: std::mem::take(&mut oldest),
        };
        frames.push(Annotated::new(deliver, annotations).encode());
        prev = batch.last().map_or(prev, |entry| entry.seq);
        rest = remaining;
    }
    frames
}

#[cfg(test)]
mod tests {
    use throng_protocol::cluster::{EntryKind, Hole};
    use throng_protocol::frame;
    use throng_protocol::ids::{ClientMessageId, Epoch, Seq, Ts, UserId};
    use throng_protocol::limits::{BODY_BYTES_MAX, FRAME_BYTES_MAX, PAGE_ENTRIES_MAX, REACTIONS_MAX};

    use super::*;
    use throng_protocol::model::{MessageOptions, ReactionName};

    fn page(bodies: &[usize]) -> Page {
        let entry = |(index, len): (usize, &usize)| Entry {
            seq: Seq(index as u64 + 1),
            ts: Ts(1),
            kind: EntryKind::Message,
            sender_number: UserNumber(1),
            sender: UserId::new(&"u".repeat(64)).unwrap(),
            client_message_id: ClientMessageId(1),
            body: Bytes::from(vec![0; *len]),
            target: Seq(0),
            version: Seq(0),
            hole: Hole::None,
            expansion: Vec::new(),
            removed: Vec::new(),
            keys_elsewhere: false,
            counted: 0,
            qualities: None,
            annotations: None,
        };
        Page {
            oldest: Seq(1),
            epoch: Epoch(1),
            prev: Seq(0),
            head: Seq(bodies.len() as u64),
            fenced: 0,
            fences: Vec::new(),
            entries: bodies.iter().enumerate().map(entry).collect(),
        }
    }

    fn for_bob() -> Option<Box<StoredOptions>> {
        let targets = vec![UserId::new("bob").unwrap()];
        let options = MessageOptions {
            targets,
            ..MessageOptions::default()
        };
        let for_bob = StoredOptions {
            target_numbers: vec![UserNumber(2)],
            ..options.into()
        };
        for_bob.boxed()
    }

    fn decoded(bytes: &Bytes) -> Message {
        let frame = frame::decode(&mut bytes::BytesMut::from(&bytes[..]))
            .unwrap()
            .unwrap();
        assert!(frame.payload.len() <= FRAME_BYTES_MAX);
        Message::decode(&frame).unwrap().unwrap()
    }

    fn response_page(page: Page, direction: Direction) -> message::Page {
        match decoded(&to_response(1, ChannelNumber(1), page, direction, UserNumber(1)).encode()) {
            Message::Page(page) => page,
            other => panic!("not a page: {other:?}"),
        }
    }

    #[test]
    fn a_page_never_outgrows_a_frame_and_keeps_the_near_end() {
        let large = page(&[BODY_BYTES_MAX; 3]);
        let after = response_page(large.clone(), Direction::After);
        assert_eq!(
            (after.prev, after.entries[0].seq, after.entries.len()),
            (Seq(0), Seq(1), 1)
        );
        let before = response_page(large, Direction::Before);
        assert_eq!(
            (before.prev, before.entries[0].seq, before.entries.len()),
            (Seq(2), Seq(3), 1)
        );
        let small = page(&[1; PAGE_ENTRIES_MAX as usize]);
        assert_eq!(response_page(small.clone(), Direction::After).entries.len(), 300);
        assert_eq!(response_page(small, Direction::Before).entries.len(), 300);
        let mut mixed = vec![1; PAGE_ENTRIES_MAX as usize];
        mixed[299] = BODY_BYTES_MAX;
        assert!(response_page(page(&mixed), Direction::After).entries.len() >= 299);
        assert!(response_page(page(&mixed), Direction::Before).entries.len() > 100);
        for direction in [Direction::After, Direction::Before] {
            assert_eq!(response_page(page(&[]), direction).entries.len(), 0);
        }
    }

    #[test]
    fn annotations_count_towards_a_page_and_reach_only_the_readers_of_their_message() {
        let mut annotations = Annotations::default();
        let reaction = |index| (ReactionName::new(&format!("{index:064}")).unwrap(), 1);
        annotations.reactions.counts = (0..REACTIONS_MAX).map(reaction).collect();
        let mut page = page(&[1; PAGE_ENTRIES_MAX as usize]);
        for entry in &mut page.entries {
            entry.annotations = annotations.clone().boxed();
        }
        page.entries[0].qualities = for_bob();
        let bytes = to_response(1, ChannelNumber(1), page, Direction::After, UserNumber(3)).encode();
        let frame = frame::decode(&mut bytes::BytesMut::from(&bytes[..]))
            .unwrap()
            .unwrap();
        let page = Annotated::<message::Page>::decode(&frame).unwrap();
        assert_eq!(
            [1, 2].map(|seq| page.annotations.get(Seq(seq))),
            [None, Some(&annotations)]
        );
    }

    #[test]
    fn only_the_first_frame_reports_entries_removed_by_retention() {
        let mut late = page(&[PAGE_BYTES_TARGET; 2]);
        late.entries.remove(0);
        late.prev = Seq(1);
        late.oldest = Seq(2);
        late.entries.extend(page(&[PAGE_BYTES_TARGET; 3]).entries.pop());
        let frames = deliveries(ChannelNumber(1), Seq(0), &late, UserNumber(1));
        let ranges: Vec<(Seq, Seq)> = frames
            .iter()
            .map(|frame| match decoded(frame) {
                Message::Deliver(deliver) => (deliver.prev, deliver.oldest),
                other => panic!("not a delivery: {other:?}"),
            })
            .collect();
        assert_eq!(ranges, [(Seq(0), Seq(2)), (Seq(2), Seq(0))]);
    }

    #[test]
    fn frame_boundaries_do_not_leak_the_size_of_withheld_messages() {
        let mut page = page(&[BODY_BYTES_MAX; 6]);
        for entry in &mut page.entries {
            entry.qualities = for_bob();
        }
        for (reader, frames) in [(UserNumber(2), 6), (UserNumber(3), 1)] {
            assert_eq!(deliveries(ChannelNumber(1), Seq(0), &page, reader).len(), frames);
        }
    }

    #[test]
    fn a_page_becomes_contiguous_deliveries_with_every_entry_once() {
        let mut bodies = vec![100; 200];
        bodies[77] = BODY_BYTES_MAX;
        let frames = deliveries(ChannelNumber(1), Seq(0), &page(&bodies), UserNumber(1));
        let mut position = Seq(0);
        for frame in &frames {
            let Message::Deliver(deliver) = decoded(frame) else {
                panic!("not a delivery")
            };
            assert_eq!(deliver.prev, position);
            for entry in deliver.entries {
                assert_eq!(entry.seq, position.next());
                position = entry.seq;
            }
        }
        assert_eq!(position, Seq(200));
        assert!((2..10).contains(&frames.len()), "{} frames", frames.len());
    }
}
