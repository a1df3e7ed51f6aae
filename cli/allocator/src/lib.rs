//! The global allocator, huge pages, and the background purge that returns a node's freed memory to the operating system.
//!
//! mimalloc purges only while it allocates, so a node that goes idle after a burst would keep the burst's memory resident.

mod cache;
#[cfg(target_os = "linux")]
mod code_pages;
#[cfg(all(target_os = "linux", target_env = "gnu"))]
mod glibc;

use std::ffi::c_long;
use std::thread;
use std::time::Duration;

pub use cache::Allocator;

/// Several times mimalloc's own purge delay, so that a busy node takes few additional page faults.
const PURGE_INTERVAL: Duration = Duration::from_secs(5);

/// The smallest range that mimalloc returns. Where the kernel has huge pages its default is 2 MiB, and few ranges of that size are ever free.
const PURGE_KIB_MIN: c_long = 16;

/// How long a new process may take transparent huge pages: the time in which a node starts its shards and connects to its peers.
const HUGE_PAGES_TIME: Duration = Duration::from_secs(2);

/// Sets up huge pages, and keeps the resident memory of a long-running process close to its live heap. A failure costs only memory
/// or speed.
pub fn tune() {
    mimalloc::option_set(mimalloc::sys::mi_option_arena_purge_min_size, PURGE_KIB_MIN);
    #[cfg(all(target_os = "linux", target_env = "gnu"))]
    glibc::tune();
    let purger = thread::Builder::new().name("throng-purge".to_owned()).spawn(|| {
        // `collect` does nothing on a thread that has never allocated.
        drop(std::hint::black_box(Box::new(0_u8)));
        // An unoptimised build has several times as much code.
        #[cfg(target_os = "linux")]
        if !cfg!(debug_assertions) {
            code_pages::collapse();
        }
        // A huge page stays resident as long as any part of it is in use, so the heap must not grow in them. The few from the start hold
        // the tasks and connections that every wake-up touches.
        thread::sleep(HUGE_PAGES_TIME);
        #[cfg(target_os = "linux")]
        let _ = rustix::thread::disable_transparent_huge_pages(true);
        loop {
            thread::sleep(PURGE_INTERVAL);
            cache::expire();
            mimalloc::collect(true);
            #[cfg(all(target_os = "linux", target_env = "gnu"))]
            glibc::purge();
        }
    });
    if let Err(error) = purger {
        tracing::warn!(%error, "cannot start the thread that releases free memory");
    }
}
