//! Checks that the code both produces and accepts `protocol/vectors`. `THRONG_WRITE_VECTORS=1` regenerates them;
//! changing an existing vector changes the protocol.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use bytes::{Bytes, BytesMut};
use proptest::prelude::{ProptestConfig, any, proptest};
use proptest::sample::Index;
use serde_json::{Value, json};
use throng_protocol::code::Code;
use throng_protocol::frame::{self, Frame};
use throng_protocol::message::Message;

use super::json::{fields, hex, unhex};
use super::malformed::{self, Layer, Malformed};
use super::raw::{Table, Value as Raw, framed, text};
use super::support::frame_of;
use super::{decisions, listing, lists, originals, personal_lists, reactions, receiving, samples, timelines};

fn folder() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("vectors")
}

fn kind_name(kind: u8) -> &'static str {
    Message::kind_name(kind).expect("samples have known types")
}

/// The fields of a valid frame, and its bytes as this build encodes it. Both include annotations.
fn describe(message: &Message, bytes: &[u8]) -> (Value, Bytes) {
    let frame = frame::decode(&mut BytesMut::from(bytes))
        .expect("a frame")
        .expect("whole");
    let (mut fields, mut again) = (Value::Object(fields(message)), message.encode());
    if let Some((field, value, bytes)) = reactions::annotated(&frame).expect("sound") {
        (fields[field], again) = (value, bytes);
    }
    (fields, again)
}

fn positive(name: &str, message: &Message, bytes: &[u8], canonical: bool) -> Value {
    json!({
        "name": name, "kind": message.kind(), "type": kind_name(message.kind()),
        "canonical": canonical, "hex": hex(bytes), "fields": describe(message, bytes).0,
    })
}

/// Valid frames that this build would not encode: with fields of a later version, with explicit defaults,
/// or without any optional field.
fn foreign() -> Vec<(&'static str, u8, Table)> {
    let later = |mut table: Table, slot| {
        table.push((slot, Raw::U64(0xdead_beef)));
        table.push((slot + 1, text("of a later version")));
        table
    };
    let join: Table = vec![(0, Raw::U64(3)), (1, text("community"))];
    let ack: Table = vec![
        (0, Raw::U64(5)),
        (1, Raw::U64(6)),
        (3, Raw::U64(2)),
        (5, Raw::U8(0)),
    ];
    let entry: Table = later(vec![(0, Raw::U64(2)), (3, text("ann"))], 40);
    let deliver: Table = vec![(0, Raw::U64(6)), (2, Raw::U64(0)), (3, Raw::Tables(vec![entry]))];
    vec![
        ("join_with_later_fields", 7, later(join, 2)),
        ("ack_with_defaults_written_out", 11, ack),
        ("deliver_with_later_fields_in_entries", 15, later(deliver, 20)),
        ("done_of_nothing", 9, Vec::new()),
        ("ping_of_nothing", 20, Vec::new()),
        ("page_of_nothing_at_all", 19, Vec::new()),
        (
            "error_of_a_later_class",
            23,
            vec![(1, Raw::U16(999)), (2, Raw::U8(9))],
        ),
        (
            "send_without_a_body",
            10,
            vec![(0, Raw::U64(1)), (1, text("g")), (2, text("c"))],
        ),
    ]
}

fn malformed_json(vector: &Malformed) -> Value {
    json!({
        "name": vector.name, "hex": hex(&vector.bytes), "error": vector.outcome,
        "request": vector.request.to_string(),
        "layer": match vector.layer {
            Layer::Frame => "frame",
            Layer::Type => "type",
            Layer::Verify => "verify",
            Layer::Field => "field",
        },
    })
}

/// The frames of all samples, by name.
fn frames() -> impl Iterator<Item = (&'static str, Bytes)> {
    let plain = samples::all().into_iter();
    plain
        .map(|(name, message)| (name, message.encode()))
        .chain([
            super::threads::annotated_sample(),
            super::inbox::annotated_sample(),
            super::files::annotated_sample(),
        ])
        .chain(reactions::annotated_samples())
}

/// The generated vector files, by path.
fn files() -> BTreeMap<String, Value> {
    let mut files: BTreeMap<String, Vec<Value>> = BTreeMap::new();
    for (name, bytes) in frames() {
        let message = decode(&bytes).expect("sound").expect("known");
        let file = format!(
            "messages/{:02}-{}.json",
            message.kind(),
            kind_name(message.kind())
        );
        let vector = positive(name, &message, &bytes, true);
        files.entry(file).or_default().push(vector);
    }
    for (name, kind, table) in foreign() {
        let bytes = framed(kind, &table);
        let message = decode(&bytes).expect("sound").expect("known");
        files
            .entry("messages/foreign.json".to_owned())
            .or_default()
            .push(positive(name, &message, &bytes, false));
    }
    for (name, vectors) in malformed::files() {
        let vectors = vectors.iter().map(malformed_json).collect();
        files.insert(format!("malformed/{name}.json"), vectors);
    }
    for (name, samples) in [
        ("stretches", timelines::stretches()),
        ("changes", timelines::changes()),
        ("absence", timelines::absence()),
        ("skips", timelines::skips()),
    ] {
        let vectors = samples.iter().map(timelines::vector).collect();
        files.insert(format!("timelines/{name}.json"), vectors);
    }
    for (name, samples) in [
        ("order", receiving::order()),
        ("gaps", receiving::gaps()),
        ("breaks", receiving::breaks()),
        ("ends", receiving::ends()),
        (
            "skips",
            receiving::skips()
                .into_iter()
                .chain(receiving::skip_faults())
                .collect(),
        ),
    ] {
        let vectors = samples.iter().map(receiving::vector).collect();
        files.insert(format!("receiving/{name}.json"), vectors);
    }
    let quotes = originals::samples().iter().map(originals::vector).collect();
    files.insert("originals/quotes.json".to_owned(), quotes);
    let news = lists::samples().iter().map(lists::vector).collect();
    files.insert("lists/news.json".to_owned(), news);
    let stale = lists::stale_samples().iter().map(lists::vector).collect();
    files.insert("lists/stale.json".to_owned(), stale);
    let capped = lists::capped_samples().iter().map(lists::vector).collect();
    files.insert("lists/capped.json".to_owned(), capped);
    let personal = personal_lists::samples();
    let personal = personal.iter().map(lists::personal_vector).collect();
    files.insert("lists/personal.json".to_owned(), personal);
    files.insert("notifications/decisions.json".to_owned(), decisions::vectors());
    files.insert("notifications/badges.json".to_owned(), listing::badge_vectors());
    files
        .into_iter()
        .map(|(name, vectors)| (name, Value::Array(vectors)))
        .collect()
}

fn decode(bytes: &[u8]) -> Result<Option<Message>, (Code, u64)> {
    let mut buffer = BytesMut::from(bytes);
    match frame::decode(&mut buffer) {
        Err(error) => Err((error.code(), 0)),
        // A vector is the whole stream, so an incomplete frame is a truncated one.
        Ok(None) => Err((Code::MalformedFrame, 0)),
        Ok(Some(frame)) => {
            assert!(buffer.is_empty(), "a vector is one frame");
            decode_frame(&frame)
        }
    }
}

fn decode_frame(frame: &Frame) -> Result<Option<Message>, (Code, u64)> {
    let decoded = reactions::annotated(frame).and_then(|_| Message::decode(frame));
    decoded.map_err(|error| (error.code(), error.request()))
}

fn stored(part: &str) -> Vec<Value> {
    let mut vectors = Vec::new();
    let mut paths: Vec<_> = fs::read_dir(folder().join(part))
        .expect("the folder of vectors")
        .map(|entry| entry.expect("readable").path())
        .collect();
    paths.sort();
    for path in paths {
        let text = fs::read_to_string(&path).expect("readable");
        let file: Vec<Value> = serde_json::from_str(&text).expect("an array of vectors");
        vectors.extend(file);
    }
    vectors
}

fn bytes_of(vector: &Value) -> Vec<u8> {
    unhex(vector["hex"].as_str().expect("hex")).expect("base16")
}

/// Formats a file with one vector per line, so that diffs show whole vectors.
fn text_of(vectors: &Value) -> String {
    let lines: Vec<String> = vectors
        .as_array()
        .expect("an array")
        .iter()
        .map(Value::to_string)
        .collect();
    format!("[\n{}\n]\n", lines.join(",\n"))
}

#[test]
fn the_stored_vectors_match_the_generated_ones() {
    let write = std::env::var_os("THRONG_WRITE_VECTORS").is_some();
    for (name, vectors) in files() {
        let path = folder().join(&name);
        let text = text_of(&vectors);
        if write {
            let before = fs::read_to_string(&path).unwrap_or_default();
            for hex in before
                .split(r#""hex":""#)
                .skip(1)
                .filter_map(|rest| rest.split('"').next())
            {
                assert!(
                    text.contains(&format!(r#""hex":"{hex}""#)),
                    "{name} would lose the frame {hex}. If no release has that vector, delete its line first"
                );
            }
            fs::create_dir_all(path.parent().expect("a folder")).expect("writable");
            fs::write(&path, &text).expect("writable");
        }
        let stored = fs::read_to_string(&path).unwrap_or_default();
        assert!(
            stored == text,
            "{name} differs: run with THRONG_WRITE_VECTORS=1 and look at the difference"
        );
    }
}

#[test]
fn every_stored_vector_file_has_a_generator() {
    let known = files();
    for part in [
        "messages",
        "malformed",
        "timelines",
        "receiving",
        "originals",
        "lists",
    ] {
        for entry in fs::read_dir(folder().join(part)).expect("the folder of vectors") {
            let name = entry.expect("readable").file_name().into_string().expect("UTF-8");
            assert!(
                known.contains_key(&format!("{part}/{name}")),
                "{part}/{name} has no generator"
            );
        }
    }
}

#[test]
fn every_type_has_two_positive_vectors() {
    let mut counts = BTreeMap::new();
    for vector in stored("messages") {
        if vector["canonical"] == json!(true) {
            *counts
                .entry(vector["kind"].as_u64().expect("a number"))
                .or_insert(0) += 1;
        }
    }
    assert_eq!(
        counts.keys().copied().collect::<Vec<_>>(),
        (0..=255_u8)
            .filter(|kind| Message::kind_name(*kind).is_some())
            .map(u64::from)
            .collect::<Vec<_>>()
    );
    assert!(counts.values().all(|count| *count >= 2), "{counts:?}");
}

#[test]
fn a_positive_vector_decodes_to_its_fields_and_encodes_to_its_message() {
    for vector in stored("messages") {
        let name = &vector["name"];
        let bytes = bytes_of(&vector);
        let message = decode(&bytes).expect("sound").expect("known");
        let (fields, again) = describe(&message, &bytes);
        assert_eq!(fields, vector["fields"], "{name}");
        assert_eq!(json!(message.kind()), vector["kind"], "{name}");
        assert_eq!(decode(&again), Ok(Some(message)), "{name}");
        if vector["canonical"] == json!(true) {
            assert_eq!(hex(&again), hex(&bytes), "{name}");
        }
    }
}

#[test]
fn every_sample_round_trips_through_its_frame() {
    for (name, message) in samples::all() {
        assert_eq!(decode(&message.encode()), Ok(Some(message)), "{name}");
    }
}

#[test]
fn no_flipped_byte_makes_the_decoder_panic() {
    let frames: Vec<Frame> = samples::all()
        .into_iter()
        .map(|(_, message)| frame_of(message))
        .collect();
    let config = ProptestConfig::with_cases(throng_tools::cases(20_000));
    proptest!(config, |(sample in 0..frames.len(), at in any::<Index>(), value in any::<u8>())| {
        let mut payload = frames[sample].payload.to_vec();
        let at = at.index(payload.len());
        payload[at] = value;
        let _ = Message::decode(&Frame { kind: frames[sample].kind, payload: payload.into() });
    });
}

#[test]
fn a_malformed_vector_is_refused_with_its_code_and_request() {
    for vector in stored("malformed") {
        let outcome = match decode(&bytes_of(&vector)) {
            Ok(None) => ("skip", 0),
            Ok(Some(message)) => panic!("{} was taken as {message:?}", vector["name"]),
            Err((code, request)) => (code.name(), request),
        };
        let expected = (
            vector["error"].as_str().expect("a name"),
            vector["request"]
                .as_str()
                .expect("a number")
                .parse()
                .expect("a number"),
        );
        assert_eq!(outcome, expected, "{}", vector["name"]);
    }
}

#[test]
fn the_timeline_matches_its_vectors_after_each_frame() {
    for vector in stored("timelines") {
        let known = timelines::replayed(&vector, decoded);
        let steps = vector["steps"].as_array().expect("steps");
        for (number, (step, known)) in steps.iter().zip(&known).enumerate() {
            assert_eq!(*known, step["known"], "{} after step {number}", vector["name"]);
        }
    }
}

fn decoded(step: &Value) -> Message {
    decode(&bytes_of(step)).expect("sound").expect("known")
}

#[test]
fn the_client_matches_the_receiving_vectors_after_each_step() {
    let vectors = stored("receiving");
    assert!(!vectors.is_empty());
    vectors
        .iter()
        .for_each(|vector| receiving::replay(vector, decoded));
}

#[test]
fn quoted_originals_match_their_vectors_after_each_frame() {
    let vectors = stored("originals");
    assert!(!vectors.is_empty());
    vectors
        .iter()
        .for_each(|vector| originals::replay(vector, decoded));
}

#[test]
fn the_channel_list_matches_its_vectors_after_each_frame() {
    let vectors = stored("lists");
    assert!(!vectors.is_empty());
    vectors.iter().for_each(|vector| lists::replay(vector, decoded));
}

#[test]
fn a_frame_split_at_any_byte_waits_for_the_rest() {
    for vector in stored("messages") {
        let bytes = bytes_of(&vector);
        for cut in 0..bytes.len() {
            let mut buffer = BytesMut::from(&bytes[..cut]);
            assert_eq!(
                frame::decode(&mut buffer),
                Ok(None),
                "{} at {cut}",
                vector["name"]
            );
            buffer.extend_from_slice(&bytes[cut..]);
            let whole = frame::decode(&mut buffer).expect("a frame").expect("whole");
            assert_eq!(Some(u64::from(whole.kind)), vector["kind"].as_u64());
        }
    }
}

#[test]
fn fields_of_a_later_version_are_ignored() {
    let plain = framed(7, &vec![(0, Raw::U64(3)), (1, text("community"))]);
    let later = stored("messages")
        .into_iter()
        .find(|vector| vector["name"] == "join_with_later_fields")
        .expect("the vector");
    assert_ne!(hex(&plain), later["hex"]);
    assert_eq!(decode(&plain), decode(&bytes_of(&later)));
}

#[test]
fn a_known_field_in_the_wrong_slot_is_an_error() {
    let wrong = framed(7, &vec![(1, Raw::U64(3)), (0, text("community"))]);
    assert!(decode(&wrong).is_err());
}
