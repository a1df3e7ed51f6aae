//! Reads the user's files as editors and shells save them: UTF-8, or UTF-16 with a byte order mark.
use std::path::Path;

use anyhow::{Context as _, Result};

pub fn read(path: &Path) -> Result<String> {
    let bytes = std::fs::read(path)?;
    let utf16 = |rest: &[u8], unit: fn([u8; 2]) -> u16| {
        let units: Vec<u16> = rest.as_chunks().0.iter().copied().map(unit).collect();
        String::from_utf16(&units).ok()
    };
    let text = match &bytes[..] {
        [0xff, 0xfe, rest @ ..] => utf16(rest, u16::from_le_bytes),
        [0xfe, 0xff, rest @ ..] => utf16(rest, u16::from_be_bytes),
        [0xef, 0xbb, 0xbf, rest @ ..] | rest => String::from_utf8(rest.to_vec()).ok(),
    };
    text.filter(|text| !text.contains('\0'))
        .context("its encoding is unknown; save it as UTF-8")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_byte_order_mark_selects_the_encoding() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let decoded = |bytes: &[u8]| {
            std::fs::write(&file, bytes).unwrap();
            read(file.path()).ok()
        };
        for bytes in [
            &b"#\xc3\xa9"[..],
            b"\xef\xbb\xbf#\xc3\xa9",
            b"\xff\xfe#\0\xe9\0",
            b"\xfe\xff\0#\0\xe9",
        ] {
            assert_eq!(decoded(bytes).as_deref(), Some("#é"));
        }
        assert_eq!([decoded(b"#\xe9"), decoded(b"#\0")], [None, None]);
    }
}
