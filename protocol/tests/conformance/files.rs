//! The vectors of attachments.

use bytes::Bytes;
use serde_json::{Value as Json, json};
use throng_protocol::ids::{ClientMessageId, FileId, Seq};
use throng_protocol::limits::*;
use throng_protocol::message::{
    AnnotationMap, FileUrl, Files, HttpHeader, Message, PrepareUpload, ReadFiles, Send, Upload,
};
use throng_protocol::model::{Annotations, Attachment};

use super::json::{long, with_position};
use super::malformed::{Malformed, field};
use super::raw::{Table, Value, text};
use super::samples::{Sample, channel, entry, group};
use super::support::{at, read};

/// Attachments with the longest texts, and every field set.
pub fn largest(count: usize) -> Vec<Attachment> {
    let (name, media_type) = (
        "n".repeat(FILE_NAME_BYTES_MAX),
        "a/".to_owned() + &"b".repeat(125),
    );
    let one = |id| {
        let mut file = Attachment::new(FileId::new(id), name.as_str(), media_type.as_str(), 1 << 32);
        (file.width, file.height, file.duration_ms, file.thumbnail) = (4, 3, 2, Some(FileId::new(!id)));
        file
    };
    (1..).take(count).map(one).collect()
}

pub fn annotated_sample() -> (&'static str, Bytes) {
    let (mut annotations, mut map) = (Annotations::default(), AnnotationMap::default());
    annotations.attachments = largest(2);
    map.insert(Seq(42), annotations);
    let page = super::reactions::page(vec![entry(42, b"")], map);
    ("page_with_attachments", page.encode())
}

#[rustfmt::skip]
fn send(attachments: Vec<Attachment>) -> Send {
    Send {
        request: 90, group: group(), channel: channel(), client_message_id: ClientMessageId(77), first_attempt_ms: 1, body: Bytes::new(),
        qualities: None, expansion: Vec::new(), push_text: String::new(), silent: false, thread: None, attachments,
    }
}

#[rustfmt::skip]
pub fn samples() -> Vec<Sample> {
    let (request, expires_in_ms, url) = (90, 300_000, || "https://files.example/1?signature=2".to_owned());
    let prepare = |id, size, media_type: &str| {
        PrepareUpload { request, group: group(), channel: channel(), id: FileId::new(id), size, media_type: media_type.into() }
    };
    let read = |position| ReadFiles { request, group: group(), channel: channel(), position, reported: false };
    let headers = vec![HttpHeader { name: "if-none-match".into(), value: "*".into() }];
    vec![
        ("send_a_file", send(vec![Attachment::new(FileId::new(7), "报告.pdf", "application/pdf", 1)]).into()),
        ("send_10_attachments", send(largest(ATTACHMENTS_MAX)).into()),
        ("prepare_an_upload", prepare(7, 1, "application/pdf").into()),
        ("prepare_a_large_upload", prepare(u64::MAX, 1 << 32, "audio/webm; codecs=opus").into()),
        ("upload_url", Upload { request, stored: false, url: url(), headers, expires_in_ms }.into()),
        ("upload_is_stored", Upload { request, stored: true, ..Upload::default() }.into()),
        ("read_files", read(at(1, 42)).into()),
        ("read_files_of_a_late_message", read(at(u32::MAX, 1 << 40)).into()),
        ("read_files_of_a_report", ReadFiles { reported: true, ..read(at(1, 42)) }.into()),
        ("files", Files { request, files: vec![FileUrl { id: FileId::new(7), url: url() }], expires_in_ms }.into()),
        ("no_files", Files { request, files: Vec::new(), expires_in_ms: 0 }.into()),
    ]
}

#[rustfmt::skip]
pub fn attachments(all: &[Attachment]) -> Json {
    all.iter().map(|m| json!({
        "id": long(m.id.0), "name": m.name, "media_type": m.media_type, "size": long(m.size), "width": m.width,
        "height": m.height, "duration_ms": long(m.duration_ms), "thumbnail": long(m.thumbnail.map_or(0, |id| id.0)),
    })).collect()
}

#[rustfmt::skip]
pub fn fields(message: &Message) -> Option<Json> {
    Some(match message {
        Message::PrepareUpload(m) => json!({
            "request": long(m.request), "group": m.group, "channel": m.channel, "id": long(m.id.0), "size": long(m.size), "media_type": m.media_type,
        }),
        Message::Upload(m) => json!({
            "request": long(m.request), "stored": m.stored, "url": m.url, "expires_in_ms": m.expires_in_ms,
            "headers": m.headers.iter().map(|m| json!({"name": m.name, "value": m.value})).collect::<Json>(),
        }),
        Message::ReadFiles(m) => {
            with_position(json!({"request": long(m.request), "group": m.group, "channel": m.channel, "reported": m.reported}), m.position)
        }
        Message::Files(m) => json!({
            "request": long(m.request), "expires_in_ms": m.expires_in_ms,
            "files": m.files.iter().map(|m| json!({"id": long(m.id.0), "url": m.url})).collect::<Json>(),
        }),
        _ => return None,
    })
}

#[rustfmt::skip]
pub fn malformed() -> Vec<Malformed> {
    let with = |name, kind, slots: &[(u16, Value)]| field(name, kind, 8, &[&[(0, Value::U64(8))][..], slots].concat());
    let ask = |name, kind, slots: &[(u16, Value)]| with(name, kind, &[&[(1, text("g")), (2, text("c"))][..], slots].concat());
    let prepare = |name, id, size, media_type: &str| ask(name, 129, &[(3, Value::U64(id)), (4, Value::U64(size)), (5, text(media_type))]);
    let file = |id, name: &str| -> Table { vec![(0, Value::U64(id)), (1, text(name)), (2, text("a/b")), (3, Value::U64(1))] };
    let eleven = Value::Tables((1..=11).map(|id| file(id, "a")).collect());
    vec![
        prepare("prepare_upload_id_0", 0, 1, "a/b"),
        prepare("prepare_upload_size_0", 1, 0, "a/b"),
        prepare("prepare_upload_without_a_subtype", 1, 1, "image/"),
        prepare("prepare_upload_type_with_a_line_break", 1, 1, "a/b;\r\nc"),
        prepare("prepare_upload_type_128", 1, 1, &format!("a/{:126}", "b")),
        ask("send_11_attachments", 10, &[(13, eleven.clone())]),
        ask("send_a_file_name_256", 10, &[(13, Value::Tables(vec![file(1, &"é".repeat(128))]))]),
        ask("send_a_file_as_its_thumbnail", 10, &[(13, Value::Tables(vec![[file(1, "a"), vec![(7, Value::U64(1))]].concat()]))]),
        with("entry_with_11_attachments", 19, &[(5, Value::Tables(vec![vec![(0, Value::U64(1)), (3, text("ann")), (26, eleven)]]))]),
        with("upload_with_9_headers", 130, &[(3, Value::Tables(vec![vec![(0, text("a")), (1, text("b"))]; 9]))]),
        with("files_21", 132, &[(1, Value::Tables(vec![vec![(0, Value::U64(1)), (1, text("a"))]; 21]))]),
    ]
}

#[test]
#[rustfmt::skip]
fn the_largest_frames_about_files_fit() {
    let (request, expires_in_ms, url) = (u64::MAX, u32::MAX, || "u".repeat(FILE_URL_BYTES_MAX));
    let headers = vec![HttpHeader { name: url(), value: url() }; UPLOAD_HEADERS_MAX];
    let files = vec![FileUrl { id: FileId::new(1), url: url() }; 2 * ATTACHMENTS_MAX];
    let expansion = (0..EXPANSION_KEYS_PER_CHANGE_MAX).map(|key| (key.to_string(), "v".repeat(EXPANSION_VALUE_BYTES_MAX))).collect();
    let mut send = Send { body: vec![0; BODY_BYTES_MAX].into(), expansion, ..send(largest(ATTACHMENTS_MAX)) };
    while send.check().is_err() {
        send.body.truncate(send.body.len() - 64);
    }
    let upload = Upload { request, stored: false, url: url(), headers, expires_in_ms };
    for message in [Message::from(send), upload.into(), Files { request, files, expires_in_ms }.into()] {
        assert_eq!(read(&message.encode()), message);
    }
}
