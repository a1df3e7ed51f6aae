//! Shrinks LMDB's pool of page buffers, which otherwise keeps the size of the largest transaction until the process ends.
//!
//! LMDB has no call for that. But a nested transaction takes its copies of its parent's dirty pages from the pool, and its commit
//! passes the parent's copies to `free`. If a later LMDB does not, this only stops saving memory.

use heed::{Env, WithoutTls};

use super::Db;

/// The nested transactions of one call. Each frees at least two pages, so a call frees 2 MiB or more, in a few milliseconds.
const ROUNDS: usize = 256;

/// Frees some buffers. `table` should be small, so that its pages are cached. It is not changed, and nothing is written.
pub(super) fn shrink(env: &Env<WithoutTls>, table: &Db) -> heed::Result<()> {
    let mut parent = env.write_txn()?;
    for _ in 0..ROUNDS {
        let mut child = env.nested_write_txn(&mut parent)?;
        table.put(&mut child, b"aborted", b"")?;
        child.commit()?;
    }
    parent.abort();
    Ok(())
}

#[cfg(all(test, target_os = "linux", target_env = "gnu"))]
mod tests {
    use super::super::{map, open_tables};
    use super::*;

    /// `struct mallinfo2` of glibc.
    #[repr(C)]
    struct HeapInfo([usize; 10]);
    const ALLOCATED_BYTES: usize = 7;

    #[expect(unsafe_code, reason = "only the C library knows LMDB's heap")]
    unsafe extern "C" {
        safe fn mallinfo2() -> HeapInfo;
    }

    /// It runs in a process of its own, because other tests use the same heap.
    #[test]
    fn the_buffers_of_a_large_transaction_are_freed_and_nothing_changes() {
        if std::env::var_os("ALONE").is_none() {
            let mut test = std::process::Command::new(std::env::current_exe().unwrap());
            let output = test
                .arg(module_path!().split_once("::").unwrap().1)
                .env("ALONE", "1")
                .output()
                .unwrap();
            let printed = String::from_utf8_lossy(&output.stdout);
            return assert!(printed.contains("ok. 1 passed"), "{printed}");
        }
        let dir = tempfile::tempdir().unwrap();
        let env = map::open(dir.path(), 64 << 20).unwrap();
        let tables = open_tables(&env).unwrap();
        let mut txn = env.write_txn().unwrap();
        for key in 0..8_000_u32 {
            tables
                .state
                .put(&mut txn, &key.to_be_bytes(), &[0; 1_000])
                .unwrap();
        }
        txn.commit().unwrap();

        let (before, committed) = (mallinfo2().0[ALLOCATED_BYTES], env.info().last_txn_id);
        (0..8).for_each(|_| shrink(&env, &tables.meta).unwrap());
        let freed = before.saturating_sub(mallinfo2().0[ALLOCATED_BYTES]);
        assert!(freed > 7_000_000, "{freed}");
        assert_eq!(env.info().last_txn_id, committed);
        assert!(tables.meta.is_empty(&env.read_txn().unwrap()).unwrap());
    }
}
