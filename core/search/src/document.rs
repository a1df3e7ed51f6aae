//! What of a log entry is searchable.

use throng_protocol::cluster::{Entry, EntryKind, Hole};

use crate::Document;
use crate::text::Source;

/// Bounds the work of indexing a message, and of matching it again.
const BODY_BYTES_MAX: usize = 16 * 1024;

impl Document {
    /// `None` unless the entry is a message that has its content and is not targeted.
    pub fn of(entry: &Entry) -> Option<Self> {
        let options = entry.qualities.as_ref().map(|stored| &stored.said);
        let is_targeted = options.is_some_and(|options| !options.targets.is_empty());
        if entry.kind != EntryKind::Message || entry.hole != Hole::None || is_targeted {
            return None;
        }
        let body = body_texts(options.map_or("", |options| &options.content_type), &entry.body);
        let files = entry.annotations.iter().flat_map(|item| &item.attachments);
        let names: Vec<String> = files.map(|file| file.name.clone()).collect();
        Some(Self {
            seq: entry.seq,
            ts: entry.ts,
            sender: entry.sender_number,
            has_attachment: !names.is_empty(),
            texts: body.into_iter().chain(names).collect(),
        })
    }
}

/// A text, or the string values of JSON. A body without a content type may be either, and one of a custom type may be JSON.
pub(crate) fn body_texts(content_type: &str, body: &[u8]) -> Vec<String> {
    let Ok(text) = str::from_utf8(body) else {
        return Vec::new();
    };
    if !content_type.to_ascii_lowercase().starts_with("text/") {
        let values = Source::detect(body).string_values(BODY_BYTES_MAX);
        if !values.is_empty() || !content_type.is_empty() {
            return values;
        }
    }
    vec![text[..text.floor_char_boundary(BODY_BYTES_MAX)].to_owned()]
}

#[cfg(test)]
mod tests {
    use throng_protocol::cluster::StoredOptions;
    use throng_protocol::model::Attachment;

    use super::*;

    fn texts(change: impl FnOnce(&mut Entry, &mut StoredOptions)) -> Option<String> {
        let mut entry = Entry {
            seq: Default::default(),
            ts: Default::default(),
            kind: EntryKind::Message,
            sender_number: Default::default(),
            sender: "ann".try_into().unwrap(),
            client_message_id: Default::default(),
            body: "hi".into(),
            target: Default::default(),
            version: Default::default(),
            hole: Hole::None,
            expansion: Vec::new(),
            removed: Vec::new(),
            keys_elsewhere: false,
            counted: 0,
            qualities: None,
            annotations: None,
        };
        let mut file = Attachment::default();
        file.name.push_str("a.pdf");
        entry.annotations.get_or_insert_default().attachments.push(file);
        let mut options = StoredOptions::default();
        change(&mut entry, &mut options);
        entry.qualities = Some(Box::new(options));
        Some(Document::of(&entry)?.texts.join("|"))
    }

    #[test]
    fn only_the_text_and_file_names_of_a_visible_message_count() {
        let typed = |name: &str| texts(|_, options| options.said.content_type.push_str(name)).unwrap();
        assert_eq!(
            ["", "Text/x", "app/x"].map(typed),
            ["hi|a.pdf", "hi|a.pdf", "a.pdf"]
        );
        assert_eq!(texts(|entry, _| entry.body = vec![0xff].into()).unwrap(), "a.pdf");
        let long = texts(|entry, _| entry.body = "字".repeat(6_000).into());
        assert_eq!(long, Some("字".repeat(5_461) + "|a.pdf"));
        let long = texts(|entry, _| entry.body = format!("[\"{}\", \"b\"]", "字".repeat(6_000)).into());
        assert_eq!(long, Some("字".repeat(5_460) + "|a.pdf"));
        assert_eq!(texts(|entry, _| entry.kind = EntryKind::Modify), None);
        assert_eq!(texts(|entry, _| entry.hole = Hole::Recalled), None);
        assert_eq!(
            texts(|entry, kept| kept.said.targets.push(entry.sender.clone())),
            None
        );
    }
}
