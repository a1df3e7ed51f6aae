//! One WAL file, written with direct IO (`O_DIRECT`) where the file system supports it.
//!
//! The WAL is never read while its store is open, and every write is synced at once, so the page cache would only add a copy and
//! writeback work. Direct IO does not flush the disk's own cache, so the fsync is still needed.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt as _;
use std::time::{Duration, Instant};

use throng_planted::injected_bug;

use super::record::ALIGNMENT;

/// The preallocation step. Only writes that extend the file have the slower fsync.
const GROWTH: usize = 1024 * 1024;

/// The time between two trims of a file. They remove what a burst of writes has left behind, with any text that was deleted since.
pub(crate) const TRIM_INTERVAL: Duration = Duration::from_secs(600);

#[derive(Debug)]
pub(super) struct WalFile {
    file: File,
    length: usize,
    is_direct: bool,
    trimmed_at: Instant,
    /// Scratch space from which an aligned slice is taken for direct IO.
    buffer: Vec<u8>,
}

impl WalFile {
    pub fn new(file: File) -> io::Result<Self> {
        Ok(Self {
            length: file.metadata()?.len() as usize,
            is_direct: set_direct(&file, true).is_ok(),
            trimmed_at: Instant::now(),
            file,
            buffer: Vec::new(),
        })
    }

    pub fn length(&self) -> usize {
        self.length
    }

    /// Frees the scratch space, which has the size of the largest write.
    pub fn release_buffer(&mut self) {
        self.buffer = Vec::new();
    }

    pub fn trim_if_due(&mut self, keep: usize) {
        if self.trimmed_at.elapsed() >= TRIM_INTERVAL {
            self.trim(keep);
        }
    }

    /// Cuts the file, none of whose records may be needed, to about `keep` bytes. It never becomes empty, which would mean that it is lost.
    pub fn trim(&mut self, keep: usize) {
        let keep = keep.max(1).next_multiple_of(ALIGNMENT);
        self.trimmed_at = Instant::now();
        if keep < self.length {
            match self.file.set_len(keep as u64) {
                Ok(()) => self.length = keep,
                Err(error) => tracing::warn!(%error, "cannot trim a file of the WAL"),
            }
        }
    }

    /// Writes the bytes that `fill` puts into a buffer of their size. They are durable when this returns.
    pub fn write(&mut self, offset: usize, bytes: usize, fill: &dyn Fn(&mut [u8])) -> io::Result<()> {
        let mut end = offset + bytes;
        if end > self.length {
            end = end.next_multiple_of(GROWTH);
            self.length = end;
        }
        let padded = aligned(&mut self.buffer, end - offset);
        let (front, rest) = padded.split_at_mut(bytes);
        fill(front);
        rest.fill(0);
        match self.file.write_all_at(padded, offset as u64) {
            // `EINVAL`: the file system needs a larger alignment, or a short write has ended inside a block.
            Err(error) if self.is_direct && error.kind() == io::ErrorKind::InvalidInput => {
                tracing::info!(%error, "direct IO is not supported; the WAL uses the page cache");
                set_direct(&self.file, false)?;
                self.is_direct = false;
                self.file.write_all_at(padded, offset as u64)?;
            }
            written => written?,
        }
        if !injected_bug!("no_sync") {
            self.file.sync_data()?;
        }
        Ok(())
    }
}

/// A slice of `buffer` whose address is a multiple of [`ALIGNMENT`].
fn aligned(buffer: &mut Vec<u8>, bytes: usize) -> &mut [u8] {
    buffer.resize(buffer.len().max(bytes + ALIGNMENT), 0);
    let address = buffer.as_ptr().addr();
    &mut buffer[address.next_multiple_of(ALIGNMENT) - address..][..bytes]
}

#[cfg(target_os = "linux")]
fn set_direct(file: &File, direct: bool) -> io::Result<()> {
    use rustix::fs::{OFlags, fcntl_getfl, fcntl_setfl};

    let mut flags = fcntl_getfl(file)?;
    flags.set(OFlags::DIRECT, direct);
    Ok(fcntl_setfl(file, flags)?)
}

#[cfg(not(target_os = "linux"))]
fn set_direct(_: &File, _: bool) -> io::Result<()> {
    Err(io::ErrorKind::Unsupported.into())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The contents of a new file after these writes, and whether its IO mode stayed the same.
    fn after(writes: &[(&[u8], usize)]) -> (Vec<u8>, bool) {
        let named = tempfile::NamedTempFile::new().unwrap();
        let mut file = WalFile::new(named.reopen().unwrap()).unwrap();
        let was_direct = file.is_direct;
        for (bytes, offset) in writes {
            file.write(*offset, bytes.len(), &|out| out.copy_from_slice(bytes))
                .unwrap();
        }
        (std::fs::read(named.path()).unwrap(), file.is_direct == was_direct)
    }

    #[test]
    fn a_file_is_extended_with_zeros_and_an_overwrite_preserves_the_rest() {
        let (found, same_mode) = after(&[
            (&vec![1; GROWTH], 0),
            (&[2; ALIGNMENT], GROWTH),
            (&[3; ALIGNMENT], 0),
        ]);
        let rest = GROWTH - ALIGNMENT;
        let expected = [
            vec![3; ALIGNMENT],
            vec![1; rest],
            vec![2; ALIGNMENT],
            vec![0; rest],
        ];
        assert!(found == expected.concat());
        assert!(same_mode);
    }

    #[test]
    #[cfg(target_os = "linux")]
    fn direct_io_is_used_where_the_file_system_supports_it() {
        use rustix::fs::{Mode, OFlags, fcntl_getfl, open};

        let named = tempfile::NamedTempFile::new().unwrap();
        let file = WalFile::new(named.reopen().unwrap()).unwrap();
        let can = open(named.path(), OFlags::DIRECT, Mode::empty()).is_ok();
        assert_eq!(fcntl_getfl(&file.file).unwrap().contains(OFlags::DIRECT), can);
    }

    #[test]
    fn a_write_that_direct_io_refuses_goes_through_the_page_cache() {
        let (found, _) = after(&[(&[1; ALIGNMENT], 0), (&[2; 3], 1), (&[3; ALIGNMENT], ALIGNMENT)]);
        assert_eq!(found[..5], [1, 2, 2, 2, 1]);
        assert_eq!(found[ALIGNMENT - 1..][..2], [1, 3]);
    }
}
