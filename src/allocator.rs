//! The global allocator, and the background purge that returns a node's freed memory to the operating system.
//!
//! mimalloc purges only while it allocates, so a node that goes idle after a burst would keep the burst's memory resident.

use std::thread;
use std::time::Duration;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Several times mimalloc's own purge delay, so that a busy node takes few additional page faults.
const PURGE_INTERVAL: Duration = Duration::from_secs(5);

// SAFETY: this is the signature in mimalloc.h. The function has no preconditions, and any thread may call it.
#[expect(unsafe_code, reason = "the mimalloc crate does not wrap this function")]
unsafe extern "C" {
    safe fn mi_collect(force: bool);
}

/// Keeps the resident memory of a long-running process close to its live heap. A failure costs only memory.
pub fn release_free_memory() {
    // A huge page stays resident as long as any part of it is in use.
    #[cfg(target_os = "linux")]
    let _ = rustix::thread::disable_transparent_huge_pages(true);
    let purger = thread::Builder::new().name("throng-purge".to_owned()).spawn(|| {
        // `mi_collect` does nothing on a thread that has never allocated.
        drop(std::hint::black_box(Box::new(0_u8)));
        loop {
            thread::sleep(PURGE_INTERVAL);
            mi_collect(true);
        }
    });
    if let Err(error) = purger {
        tracing::warn!(%error, "cannot start the thread that releases free memory");
    }
}
