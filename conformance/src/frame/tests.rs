//! The codec against the published vectors.
use serde_json::Value as Json;

use crate::prelude::*;

/// Vectors write 64-bit numbers as strings.
fn with_string_numbers(json: &Json) -> Json {
    match json {
        Json::Number(number) => number.to_string().into(),
        Json::Array(items) => items.iter().map(with_string_numbers).collect(),
        Json::Object(fields) => fields
            .iter()
            .map(|(name, value)| (name.clone(), with_string_numbers(value)))
            .collect(),
        other => other.clone(),
    }
}

fn bytes(vector: &Json) -> Vec<u8> {
    unhex(vector["hex"].as_str().unwrap())
}

#[test]
fn valid_vectors_decode_to_their_fields_and_survive_encoding() {
    for (file, vector) in spec::vectors("messages") {
        let mut frame = Frame::decode(&bytes(&vector)).unwrap();
        assert_eq!(Frame::decode(&frame.encode()).unwrap(), frame);
        assert_eq!(Frame::decode(&frame.encode_extended()).unwrap(), frame);
        if matches!(frame["class"], Value::Int(_)) {
            frame.set("class", "Fatal");
        }
        let expected = with_string_numbers(&vector["fields"]).to_value();
        assert!(
            with_string_numbers(&frame.to_json()).to_value().has(&expected),
            "{file}: {frame} is not {expected}"
        );
    }
}

#[test]
fn exactly_the_vectors_with_a_broken_structure_are_rejected() {
    for (file, vector) in spec::vectors("malformed") {
        let broken = vector["layer"] == "verify" || vector["layer"] == "frame";
        assert_eq!(
            Frame::decode(&bytes(&vector)).is_err(),
            broken,
            "{file}: {}",
            vector["name"]
        );
    }
}

#[test]
fn no_corrupted_byte_makes_the_codec_panic() {
    let entry = table! { seq: 1, keys: ["k"], body: "b", qualities: table! { quote: table! { seq: 2 } } };
    let valid = frame!(Deliver {
        channel: 7,
        entries: [entry]
    })
    .encode();
    for at in 0..valid.len() {
        for byte in [0, 1, 4, 0x7f, 0x80, 0xfc, 0xff] {
            let mut corrupted = valid.clone();
            corrupted[at] = byte;
            if let Ok(frame) = Frame::decode(&corrupted) {
                assert_eq!(Frame::decode(&frame.encode()).unwrap(), frame);
            }
        }
    }
}
