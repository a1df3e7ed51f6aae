//! The C library's heap, which has the medium blocks and those of LMDB, SQLite and zstd.

use std::ffi::c_int;

const M_TRIM_THRESHOLD: c_int = -1;
const M_MMAP_THRESHOLD: c_int = -3;

/// The free bytes at the end of a thread's arena that stay resident. By default they grow to twice the largest block that was freed, and
/// [`purge`] does not reach them.
const FREE_END_BYTES_MAX: c_int = 256 * 1024;

/// Larger blocks get a mapping of their own. A fixed trim threshold would otherwise leave this one at 128 KiB.
const ARENA_BLOCK_BYTES_MAX: c_int = 4 * 1024 * 1024;

#[expect(unsafe_code, reason = "functions of glibc, which have no preconditions")]
unsafe extern "C" {
    safe fn mallopt(parameter: c_int, value: c_int) -> c_int;
    safe fn malloc_trim(pad: usize) -> c_int;
}

pub(crate) fn tune() {
    mallopt(M_TRIM_THRESHOLD, FREE_END_BYTES_MAX);
    mallopt(M_MMAP_THRESHOLD, ARENA_BLOCK_BYTES_MAX);
}

/// Returns the free pages between blocks.
pub(crate) fn purge() {
    malloc_trim(0);
}
