//! Derives all of the process's randomness from the seed.
//!
//! Hash maps, tokio's `select!`, thread-local generators and key material are all seeded by libc's `getrandom`. This module overrides that
//! symbol, both at link time and for crates that resolve it at run time (`build.rs`). Until [`seed`] is called it returns the stream of
//! seed 0, which is safe because these binaries hold no secrets.
//!
//! ring makes the system call directly and bypasses the override. No simulated host uses its randomness: there is no TLS, and grants and
//! tokens are sealed without nonces.

#![expect(
    unsafe_code,
    reason = "overriding a libc function needs an unmangled symbol and raw pointers"
)]

use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::Mutex;
use rand::Rng as _;
use rand::rngs::StdRng;

use crate::rng;

static STREAM: Mutex<Option<StdRng>> = Mutex::new(None);
static BYTES: AtomicU64 = AtomicU64::new(0);

/// Reseeds the process's randomness. Existing threads keep their hash keys and generators, so run each seed on a new thread.
pub fn seed(seed: u64) {
    *STREAM.lock() = Some(rng::stream(seed, "entropy"));
    // The reference keeps the linker from discarding the override.
    std::hint::black_box(getrandom as unsafe extern "C" fn(*mut u8, usize, u32) -> isize);
}

/// The number of bytes drawn so far.
pub fn drawn() -> u64 {
    BYTES.load(Ordering::Relaxed)
}

fn fill(bytes: &mut [u8]) {
    BYTES.fetch_add(bytes.len() as u64, Ordering::Relaxed);
    STREAM
        .lock()
        .get_or_insert_with(|| rng::stream(0, "entropy"))
        .fill_bytes(bytes);
}

/// Overrides libc's `getrandom`.
///
/// # Safety
/// `buf` must point to `len` writable bytes, as for libc's function.
#[unsafe(no_mangle)]
unsafe extern "C" fn getrandom(buf: *mut u8, len: usize, _flags: u32) -> isize {
    if len > 0 {
        // SAFETY: the caller promises that `buf` points to `len` writable bytes, and `len` is not 0.
        // They may be uninitialised, so they are written before a slice of them exists.
        let bytes = unsafe {
            buf.write_bytes(0, len);
            std::slice::from_raw_parts_mut(buf, len)
        };
        fill(bytes);
    }
    isize::try_from(len).unwrap_or(isize::MAX)
}

#[cfg(test)]
mod tests {
    use std::hash::{BuildHasher, RandomState};

    use rand::TryRng;
    use rand::rngs::SysRng;

    use super::*;

    #[test]
    fn all_sources_of_randomness_draw_from_the_seeded_stream() {
        seed(1);
        let before = drawn();
        SysRng.try_next_u64().unwrap();
        assert_eq!(drawn(), before + 8, "the generator of the system");
        let before = drawn();
        std::thread::spawn(|| RandomState::new().hash_one(1))
            .join()
            .unwrap();
        assert!(drawn() > before, "the keys of hash maps");
        let before = drawn();
        std::thread::spawn(rand::random::<u64>).join().unwrap();
        assert!(drawn() > before, "the generator of a thread");
    }
}
