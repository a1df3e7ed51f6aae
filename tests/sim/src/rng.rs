//! Each component draws from its own random stream, so that an extra draw in one does not change the others.

use rand::SeedableRng;
use rand::rngs::StdRng;

/// The random stream of the component named `part`.
pub fn stream(seed: u64, part: &str) -> StdRng {
    // FNV-1a is enough, because the names are few and fixed.
    let named = part.bytes().fold(0xcbf2_9ce4_8422_2325_u64, |hash, byte| {
        (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3)
    });
    let mut key = [0; 32];
    key[..8].copy_from_slice(&seed.to_le_bytes());
    key[8..16].copy_from_slice(&named.to_le_bytes());
    StdRng::from_seed(key)
}

#[cfg(test)]
mod tests {
    use rand::RngExt;

    use super::*;

    #[test]
    fn a_stream_is_determined_by_its_seed_and_its_name() {
        let draw = |seed, part| stream(seed, part).random::<u64>();
        assert_eq!(draw(7, "net"), draw(7, "net"));
        assert_ne!(draw(7, "net"), draw(8, "net"));
        assert_ne!(draw(7, "net"), draw(7, "disk"));
    }
}
