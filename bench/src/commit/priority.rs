//! Equal scheduling priority for all systems. With the privilege, throng would renice its writer thread, and its peers would not.

use anyhow::{Context, Result, ensure};
use rustix::process::{Pid, getpriority_process};

/// Prevents processes that this thread starts from raising their priority. It cannot be undone.
#[cfg(target_os = "linux")]
pub fn drop_privilege() -> Result<()> {
    use rustix::process::{Resource, getrlimit, setrlimit};
    use rustix::thread::{CapabilitySet, capabilities, set_capabilities, set_no_new_privs};

    let mut sets = capabilities(None)?;
    sets.effective.remove(CapabilitySet::SYS_NICE);
    sets.permitted.remove(CapabilitySet::SYS_NICE);
    set_capabilities(None, sets)?;
    // Otherwise root regains the capability at `exec`.
    set_no_new_privs(true)?;
    let mut limit = getrlimit(Resource::Nice);
    limit.current = Some(0);
    Ok(setrlimit(Resource::Nice, limit)?)
}

#[cfg(not(target_os = "linux"))]
pub fn drop_privilege() -> Result<()> {
    anyhow::bail!("this benchmark needs Linux")
}

/// Fails unless every thread of these processes has the niceness of the calling thread.
pub fn verify(pids: &[u32]) -> Result<()> {
    let expected = getpriority_process(None)?;
    for pid in pids {
        for task in std::fs::read_dir(format!("/proc/{pid}/task")).context("listing a server's threads")? {
            let thread = task?.file_name().to_string_lossy().parse()?;
            // A thread may have exited since it was listed.
            let nice = getpriority_process(Pid::from_raw(thread)).unwrap_or(expected);
            ensure!(
                nice == expected,
                "thread {thread} of process {pid} has niceness {nice} instead of {expected}"
            );
        }
    }
    Ok(())
}
