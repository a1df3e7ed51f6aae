//! QUIC keys that are stored as raw bytes and expanded for each packet.
//!
//! rustls keeps the expanded AES and GHASH tables of four keys, 1.8 KB per connection. These keys take 0.2 KB, at the cost of
//! a key schedule per packet. All primitives are ring's, as in rustls's own keys.

use std::sync::LazyLock;

use ring::aead::{self, Aad, LessSafeKey, UnboundKey};
use rustls::crypto::cipher::{AeadKey, Iv, Nonce};
use rustls::crypto::{CipherSuiteCommon, CryptoProvider};
use rustls::quic::{self, Tag};
use rustls::{CipherSuite, Error, SupportedCipherSuite, Tls13CipherSuite};

/// The algorithms of a cipher suite, with its AEAD limits (RFC 9001, 6.6).
struct Algorithms {
    suite: CipherSuite,
    packet: &'static aead::Algorithm,
    header: &'static aead::quic::Algorithm,
    confidentiality_limit: u64,
    integrity_limit: u64,
}

static ALGORITHMS: [&Algorithms; 3] = [
    &Algorithms {
        suite: CipherSuite::TLS13_AES_128_GCM_SHA256,
        packet: &aead::AES_128_GCM,
        header: &aead::quic::AES_128,
        confidentiality_limit: 1 << 23,
        integrity_limit: 1 << 52,
    },
    &Algorithms {
        suite: CipherSuite::TLS13_AES_256_GCM_SHA384,
        packet: &aead::AES_256_GCM,
        header: &aead::quic::AES_256,
        confidentiality_limit: 1 << 23,
        integrity_limit: 1 << 52,
    },
    &Algorithms {
        suite: CipherSuite::TLS13_CHACHA20_POLY1305_SHA256,
        packet: &aead::CHACHA20_POLY1305,
        header: &aead::quic::CHACHA20,
        confidentiality_limit: u64::MAX,
        integrity_limit: 1 << 36,
    },
];

/// The TLS 1.3 suites of rustls, in its order, with compact QUIC keys.
static SUITES: LazyLock<Vec<Tls13CipherSuite>> = LazyLock::new(|| {
    let suites = rustls::crypto::ring::DEFAULT_CIPHER_SUITES.iter();
    suites
        .filter_map(SupportedCipherSuite::tls13)
        .map(compact)
        .collect()
});

/// ring's provider for TLS 1.3, with compact QUIC keys.
pub(crate) fn provider() -> CryptoProvider {
    CryptoProvider {
        cipher_suites: SUITES.iter().map(SupportedCipherSuite::Tls13).collect(),
        ..crate::tls::ring_provider()
    }
}

fn compact(suite: &Tls13CipherSuite) -> Tls13CipherSuite {
    let algorithms = ALGORITHMS
        .iter()
        .find(|algorithms| algorithms.suite == suite.common.suite);
    Tls13CipherSuite {
        common: CipherSuiteCommon { ..suite.common },
        quic: algorithms
            .map(|algorithms| algorithms as &dyn quic::Algorithm)
            .or(suite.quic),
        ..*suite
    }
}

impl quic::Algorithm for &'static Algorithms {
    fn packet_key(&self, key: AeadKey, iv: Iv) -> Box<dyn quic::PacketKey> {
        let algorithms = *self;
        Box::new(PacketKey { algorithms, key, iv })
    }

    fn header_protection_key(&self, key: AeadKey) -> Box<dyn quic::HeaderProtectionKey> {
        let algorithm = self.header;
        Box::new(HeaderKey { algorithm, key })
    }

    fn aead_key_len(&self) -> usize {
        self.packet.key_len()
    }
}

struct PacketKey {
    algorithms: &'static Algorithms,
    key: AeadKey,
    iv: Iv,
}

impl PacketKey {
    fn expand(&self) -> Result<LessSafeKey, ring::error::Unspecified> {
        UnboundKey::new(self.algorithms.packet, self.key.as_ref()).map(LessSafeKey::new)
    }

    fn nonce(&self, packet_number: u64) -> aead::Nonce {
        aead::Nonce::assume_unique_for_key(Nonce::new(&self.iv, packet_number).0)
    }
}

impl quic::PacketKey for PacketKey {
    fn encrypt_in_place(&self, packet_number: u64, header: &[u8], payload: &mut [u8]) -> Result<Tag, Error> {
        let key = self.expand().map_err(|_| Error::EncryptError)?;
        let tag = key.seal_in_place_separate_tag(self.nonce(packet_number), Aad::from(header), payload);
        Ok(Tag::from(tag.map_err(|_| Error::EncryptError)?.as_ref()))
    }

    fn decrypt_in_place<'a>(
        &self,
        packet_number: u64,
        header: &[u8],
        payload: &'a mut [u8],
    ) -> Result<&'a [u8], Error> {
        let key = self.expand().map_err(|_| Error::DecryptError)?;
        let plain = key.open_in_place(self.nonce(packet_number), Aad::from(header), payload);
        Ok(plain.map_err(|_| Error::DecryptError)?)
    }

    fn tag_len(&self) -> usize {
        self.algorithms.packet.tag_len()
    }

    fn confidentiality_limit(&self) -> u64 {
        self.algorithms.confidentiality_limit
    }

    fn integrity_limit(&self) -> u64 {
        self.algorithms.integrity_limit
    }
}

/// Header protection (RFC 9001, 5.4.1).
struct HeaderKey {
    algorithm: &'static aead::quic::Algorithm,
    key: AeadKey,
}

impl HeaderKey {
    /// The masks of a header's first byte and of its packet number.
    fn masks(&self, sample: &[u8], first: u8) -> Result<(u8, [u8; 4]), Error> {
        let key = aead::quic::HeaderProtectionKey::new(self.algorithm, self.key.as_ref());
        let mask = key.and_then(|key| key.new_mask(sample));
        let [first_mask, number_mask @ ..] =
            mask.map_err(|_| Error::General("the header sample has a wrong length".into()))?;
        let is_long_header = first & 0x80 != 0;
        let protected_bits = if is_long_header { 0x0f } else { 0x1f };
        Ok((first_mask & protected_bits, number_mask))
    }
}

/// Masks or unmasks a packet number, whose length is in the header's unprotected first byte.
fn mask_packet_number(packet_number: &mut [u8], mask: [u8; 4], first: u8) {
    let length = usize::from(first & 0x03) + 1;
    for (byte, mask) in packet_number.iter_mut().zip(&mask[..length]) {
        *byte ^= mask;
    }
}

impl quic::HeaderProtectionKey for HeaderKey {
    fn encrypt_in_place(&self, sample: &[u8], first: &mut u8, packet_number: &mut [u8]) -> Result<(), Error> {
        let (first_mask, number_mask) = self.masks(sample, *first)?;
        mask_packet_number(packet_number, number_mask, *first);
        *first ^= first_mask;
        Ok(())
    }

    fn decrypt_in_place(&self, sample: &[u8], first: &mut u8, packet_number: &mut [u8]) -> Result<(), Error> {
        let (first_mask, number_mask) = self.masks(sample, *first)?;
        *first ^= first_mask;
        mask_packet_number(packet_number, number_mask, *first);
        Ok(())
    }

    fn sample_len(&self) -> usize {
        self.algorithm.sample_len()
    }
}

#[cfg(test)]
mod tests {
    use rustls::Side;
    use rustls::quic::{DirectionalKeys, Version};

    use super::*;

    /// For each suite, the same key as a compact one and as that of rustls.
    fn pairs() -> Vec<(DirectionalKeys, DirectionalKeys)> {
        let key = |suite: &'static Tls13CipherSuite| {
            let suite = suite.quic_suite().unwrap();
            suite.keys(b"connection", Side::Server, Version::V1).local
        };
        let theirs = rustls::crypto::ring::DEFAULT_CIPHER_SUITES.iter();
        let theirs = theirs.filter_map(SupportedCipherSuite::tls13).map(key);
        let pairs: Vec<_> = SUITES.iter().map(key).zip(theirs).collect();
        assert_eq!(pairs.len(), 3);
        pairs
    }

    #[test]
    fn packets_are_protected_as_by_rustls() {
        for (ours, theirs) in pairs() {
            let (ours, theirs) = (ours.packet, theirs.packet);
            assert!(size_of_val(&*ours) <= 64);
            let limits = |key: &dyn quic::PacketKey| {
                (key.tag_len(), key.confidentiality_limit(), key.integrity_limit())
            };
            assert_eq!(limits(&*ours), limits(&*theirs));
            for (number, length) in [(0, 0), (1, 17), (1 << 40, 1_452)] {
                let seal = |key: &dyn quic::PacketKey| {
                    let mut payload = vec![7; length];
                    let tag = key.encrypt_in_place(number, b"header", &mut payload).unwrap();
                    [&payload, tag.as_ref()].concat()
                };
                let mut sealed = seal(&*ours);
                assert_eq!(sealed, seal(&*theirs));
                for (number, header) in [(number + 1, b"header"), (number, b"forged")] {
                    assert!(
                        ours.decrypt_in_place(number, header, &mut sealed.clone())
                            .is_err()
                    );
                }
                assert!(ours.decrypt_in_place(number, b"header", &mut [0; 3]).is_err());
                let plain = ours.decrypt_in_place(number, b"header", &mut sealed);
                assert_eq!(plain.unwrap(), vec![7; length]);
            }
        }
    }

    #[test]
    fn headers_are_protected_as_by_rustls() {
        for (ours, theirs) in pairs() {
            let (ours, theirs) = (ours.header, theirs.header);
            assert_eq!(ours.sample_len(), theirs.sample_len());
            for plain in 0..=u8::MAX {
                let sample = [plain; 16];
                let protect = |key: &dyn quic::HeaderProtectionKey| {
                    let (mut first, mut number) = (plain, [1, 2, 3, 4]);
                    key.encrypt_in_place(&sample, &mut first, &mut number).unwrap();
                    (first, number)
                };
                let (mut first, mut number) = protect(&*ours);
                assert_eq!((first, number), protect(&*theirs));
                ours.decrypt_in_place(&sample, &mut first, &mut number).unwrap();
                assert_eq!((first, number), (plain, [1, 2, 3, 4]));
            }
            assert!(ours.decrypt_in_place(&[0; 15], &mut 0, &mut [0; 4]).is_err());
        }
    }
}
