//! The size of LMDB's memory map, which limits the size of a store.
//!
//! A map reserves only address space; the file grows with its contents. It is never resized, which would be unsafe with concurrent
//! readers. LMDB records the size in its meta page, but no release reads it from there.

use std::io;
use std::path::Path;

use heed::{Env, WithoutTls};
use parking_lot::Mutex;

use super::{MAP_AUTO, MAP_BYTES, open_env, open_error, pages};
use crate::store::dir::OpenError;
use crate::store::metrics::StoreSpace;

/// Map sizes are multiples of this, and therefore of every page size.
const ALIGNMENT: usize = 1 << 20;

/// The smallest room for growth that an automatic map gets.
pub(super) const HEADROOM_MIN: usize = 16 << 20;

/// The largest: a quarter of a 47-bit address space. Some file systems report exabytes.
const HEADROOM_MAX: usize = 32 << 40;

/// In a small address space a store takes this fraction of the largest possible map. The rest is for the heap and for other stores.
const ADDRESS_SPACE_DIVISOR: usize = 4;

/// The reason of a store whose map is full.
pub(super) const FULL: &str = "the store has reached the size of its memory map; raise storage.map_bytes, or ulimit -v if it is unset, and start this node again";

/// Opens an environment for writing, with a map of `map_bytes` or of [`MAP_AUTO`].
pub(super) fn open(data: &Path, map_bytes: usize) -> Result<Env<WithoutTls>, OpenError> {
    let opened = match map_bytes {
        MAP_AUTO => {
            // Twice the file system, so that it can be enlarged while the node runs.
            let disk =
                rustix::fs::statvfs(data).map_or(0, |disk| disk.f_blocks.saturating_mul(disk.f_frsize));
            let headroom = usize::try_from(disk.saturating_mul(2)).unwrap_or(usize::MAX);
            open_with_headroom(data, headroom.clamp(MAP_BYTES, HEADROOM_MAX).next_power_of_two())
        }
        bytes => open_env(data, bytes),
    };
    opened.map_err(|error| match is_too_large(&error) {
        true => OpenError::Lmdb {
            path: data.to_owned(),
            reason: format!(
                "the store's memory map does not fit into the address space ({error}); lower storage.map_bytes, to no less than \
                 the store's {} bytes, or raise the limit of the process (ulimit -v)",
                file_bytes(data)
            ),
        },
        false => open_error(data, &error),
    })
}

/// Maps the file and `wanted` further bytes, a power of two, or fewer if the address space is too small.
fn open_with_headroom(data: &Path, wanted: usize) -> heed::Result<Env<WithoutTls>> {
    // A trial map takes most of the address space for a moment, which would mislead a concurrent search.
    static SEARCH: Mutex<()> = Mutex::new(());
    let _search = SEARCH.lock();
    let file = fitting(data);
    let mut headroom = wanted;
    let largest = loop {
        match open_env(data, file + headroom) {
            Err(error) if is_too_large(&error) && headroom > HEADROOM_MIN => headroom /= 2,
            opened => break opened?,
        }
    };
    if headroom == wanted {
        return Ok(largest);
    }
    largest.prepare_for_closing().wait();
    let map_bytes = file + (headroom / ADDRESS_SPACE_DIVISOR).max(HEADROOM_MIN);
    tracing::info!(
        map_bytes,
        "the address space is small, which limits the size of the store; storage.map_bytes sets another limit"
    );
    open_env(data, map_bytes)
}

fn is_too_large(error: &heed::Error) -> bool {
    matches!(error, heed::Error::Io(error) if error.kind() == io::ErrorKind::OutOfMemory)
}

/// The smallest map for the file as it is now.
pub(super) fn fitting(data: &Path) -> usize {
    let bytes = usize::try_from(file_bytes(data)).unwrap_or_default();
    bytes.max(1).next_multiple_of(ALIGNMENT)
}

/// The length of LMDB's data file, or 0 if it is unknown.
pub(super) fn file_bytes(data: &Path) -> u64 {
    data.join(pages::FILE).metadata().map_or(0, |file| file.len())
}

/// The room on the file system of a directory.
pub(super) fn available_bytes(dir: &Path) -> u64 {
    // Some file systems report no sizes.
    let disk = rustix::fs::statvfs(dir).ok().filter(|disk| disk.f_blocks > 0);
    disk.map_or(u64::MAX, |disk| disk.f_bavail.saturating_mul(disk.f_frsize))
}

/// Measures an open store without its segments, and its room in the map and on the file system.
pub(super) fn space(env: &Env<WithoutTls>) -> StoreSpace {
    let (used, map) = (file_bytes(env.path()), env.info().map_size as u64);
    StoreSpace {
        used,
        segments: 0,
        free: available_bytes(env.path()).min(map.saturating_sub(used)),
        map,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// More than any machine's address space.
    const HUGE: usize = 1 << 62;

    #[test]
    fn several_stores_share_an_address_space_that_is_too_small_for_one() {
        let dirs = [(); 8].map(|()| tempfile::tempdir().unwrap());
        let envs = dirs
            .each_ref()
            .map(|dir| open_with_headroom(dir.path(), HUGE).unwrap());
        let sizes = envs.each_ref().map(|env| env.info().map_size);
        assert!(sizes[7] >= sizes[0] / 16, "{sizes:?}");
    }

    #[test]
    fn a_configured_size_is_exact_or_its_error_names_the_setting() {
        let dir = tempfile::tempdir().unwrap();
        let refused = open(dir.path(), HUGE).unwrap_err().to_string();
        assert!(refused.contains("storage.map_bytes"), "{refused}");
        let space = space(&open(dir.path(), HEADROOM_MIN).unwrap());
        assert_eq!(space.map, HEADROOM_MIN as u64);
        assert!(space.used > 0 && space.used + space.free <= space.map);
    }
}
