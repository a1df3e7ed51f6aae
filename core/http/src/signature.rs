//! Symmetric signatures of the Standard Webhooks specification: HMAC-SHA-256 over `ID.TIMESTAMP.BODY`.

use std::fmt;
use std::ops::RangeInclusive;

use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, STANDARD_NO_PAD};
use ring::hmac;

const PREFIX: &str = "whsec_";

/// The key sizes that the specification allows.
const KEY_BYTES: RangeInclusive<usize> = 24..=64;

/// A signing key. `Debug` omits it.
#[derive(Clone)]
pub struct Secret(hmac::Key);

/// The reason why a text is not a secret. It never quotes the text.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum SecretError {
    /// There is only white space.
    #[error("it is empty")]
    Empty,
    /// The prefix is missing.
    #[error("it does not start with `whsec_`")]
    Prefix,
    /// There is a space within a line, or a second prefix.
    #[error("it has more than one secret or word")]
    Split,
    /// The key cannot be decoded.
    #[error("the text after `whsec_` is not base64")]
    Encoding,
    /// The key has this number of bytes.
    #[error("its key has {0} bytes instead of 24 to 64")]
    Length(usize),
}

impl Secret {
    /// The start of the text form.
    pub const PREFIX: &str = PREFIX;

    /// Parses `whsec_BASE64`, ignoring white space around it and line breaks, with which `openssl` wraps long keys.
    pub fn parse(text: &str) -> Result<Self, SecretError> {
        let text = text.trim();
        if text.is_empty() {
            return Err(SecretError::Empty);
        }
        let encoded = text.strip_prefix(PREFIX).ok_or(SecretError::Prefix)?;
        let encoded: String = encoded.lines().map(str::trim).collect();
        if encoded.contains(char::is_whitespace) || encoded.contains(PREFIX) {
            return Err(SecretError::Split);
        }
        let key = STANDARD_NO_PAD.decode(encoded.trim_end_matches('='));
        let key = key.map_err(|_| SecretError::Encoding)?;
        if !KEY_BYTES.contains(&key.len()) {
            return Err(SecretError::Length(key.len()));
        }
        Ok(Self(hmac::Key::new(hmac::HMAC_SHA256, &key)))
    }

    /// The text form of a key.
    pub fn format(key: &[u8; 32]) -> String {
        format!("{PREFIX}{}", STANDARD.encode(key))
    }

    /// A valid secret without white space and with base64 padding, which most reference libraries require.
    pub fn canonical(text: &str) -> String {
        let text: String = text.split_whitespace().collect();
        let text = text.trim_end_matches('=');
        let digits = text.len().saturating_sub(PREFIX.len());
        format!("{text}{}", "=".repeat(digits.next_multiple_of(4) - digits))
    }

    /// The value of the header `webhook-signature`.
    pub fn sign(&self, id: &str, timestamp: u64, body: &[u8]) -> String {
        let mut context = hmac::Context::with_key(&self.0);
        context.update(format!("{id}.{timestamp}.").as_bytes());
        context.update(body);
        format!("v1,{}", STANDARD.encode(context.sign()))
    }
}

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Secret(…)")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The test vector of the Standard Webhooks reference libraries.
    #[test]
    fn the_published_example_has_the_published_signature() {
        let secret = Secret::parse("whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw\r\n").unwrap();
        let body = br#"{"test": 2432232314}"#;
        assert_eq!(
            secret.sign("msg_p5jXN8AQM9LWM0D4loKWxJek", 1_614_265_330, body),
            "v1,g0hM9SsE+OTPJTGt/tmIKtSyZlE3uFJELVlNIOLJ1OE="
        );
    }

    #[test]
    fn the_canonical_form_has_exactly_its_padding() {
        for bytes in 24..27 {
            let padded = format!("{PREFIX}{}", STANDARD.encode(vec![7; bytes]));
            for text in [
                padded.replace('=', ""),
                format!(" {}\n{}=\n", &padded[..20], &padded[20..]),
            ] {
                assert_eq!(Secret::canonical(&text), padded);
            }
        }
    }

    #[test]
    fn a_malformed_secret_is_refused_with_its_cause() {
        let valid = Secret::format(&[7; 32]);
        for (text, expected) in [
            (valid.clone(), None),
            (valid.replace('=', ""), None),
            (format!("{}\r\n{}\n", &valid[..20], &valid[20..]), None),
            (format!("{valid} old"), Some(SecretError::Split)),
            (" \n".to_owned(), Some(SecretError::Empty)),
            (valid.replace(PREFIX, ""), Some(SecretError::Prefix)),
            (format!("{valid}\n{valid}"), Some(SecretError::Split)),
            (valid.replace('B', "!"), Some(SecretError::Encoding)),
            ("whsec_c2hvcnQ=".to_owned(), Some(SecretError::Length(5))),
            (format!("whsec_{}", "A".repeat(88)), Some(SecretError::Length(66))),
        ] {
            assert_eq!(Secret::parse(&text).err(), expected, "{text}");
        }
    }
}
