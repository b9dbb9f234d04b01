//! Describes the machine and the sources of a measurement: processors, memory, date and
//! commit. Host and user names stay out of the published table.

use anyhow::{Context as _, bail, ensure};
use std::{fs, path::Path, process::Command, thread, time::Duration};

/// The sources of the measured programs, and of the benches.
const SOURCES: [&str; 8] = [
    "crates",
    "python",
    "models",
    "examples",
    "bench",
    ":!bench/README.md",
    "Cargo.toml",
    "Cargo.lock",
];
const IDLE_WINDOW: Duration = Duration::from_secs(3);
const IDLE_ATTEMPTS: u32 = 200;
const MAX_BUSY_SHARE: f64 = 0.05;

/// Writes the page cache to the disk, and waits until processors and disks have little to do.
pub(super) fn wait_until_idle() -> anyhow::Result<()> {
    ensure!(Command::new("sync").status().context("sync")?.success(), "sync failed");
    let read = || busy_and_idle_ticks(&fs::read_to_string("/proc/stat")?).context("/proc/stat");
    for attempt in 0..IDLE_ATTEMPTS {
        let before = read()?;
        thread::sleep(IDLE_WINDOW);
        let after = read()?;
        let (busy, idle) = (after.0 - before.0, after.1 - before.1);
        if busy <= MAX_BUSY_SHARE * (busy + idle) {
            return Ok(());
        }
        if attempt == 0 {
            eprintln!("waiting until the machine is idle");
        }
    }
    bail!("the machine stays busy; end its other work, or measure anyway with --busy")
}

/// Waiting for a disk counts as busy, and so does time that the hypervisor took.
fn busy_and_idle_ticks(stat: &str) -> Option<(f64, f64)> {
    let fields = stat.split_whitespace().skip(1).take(8);
    let ticks: Vec<f64> = fields.map(|field| field.parse().ok()).collect::<Option<_>>()?;
    let idle = *ticks.get(3)?;
    Some((ticks.iter().sum::<f64>() - idle, idle))
}

/// Names the commit and the machine.
pub(crate) fn origin(root: &Path) -> anyhow::Result<String> {
    let cores = std::thread::available_parallelism().context("processors")?;
    let model = value_of("/proc/cpuinfo", "model name")?;
    let memory = value_of("/proc/meminfo", "MemTotal")?;
    let kib: u64 = memory.trim_end_matches("kB").trim().parse().context("/proc/meminfo")?;
    let gib = (kib + (1 << 19)) >> 20;
    Ok(format!("commit {}, on {cores} cores ({model}) with {gib} GiB", commit(root)?))
}

/// The last commit that changed the sources. Nobody could repeat a measurement of other sources.
fn commit(root: &Path) -> anyhow::Result<String> {
    let git = |args: &[&str]| {
        let mut git = Command::new("git");
        let output = git.args(args).arg("--").args(SOURCES).current_dir(root).output()?;
        ensure!(output.status.success(), "git: {}", String::from_utf8_lossy(&output.stderr));
        Ok(String::from_utf8_lossy(&output.stdout).trim().to_string())
    };
    let changed = git(&["status", "--porcelain", "--untracked-files=no"])?;
    ensure!(
        changed.is_empty(),
        "a table names its commit; commit these files, or only print the figures with --busy:\n\
         {changed}"
    );
    git(&["log", "-1", "--format=%h", "--abbrev=8"])
}

/// The value of a line `key: value`.
fn value_of(path: &str, key: &str) -> anyhow::Result<String> {
    let text = fs::read_to_string(path).with_context(|| path.to_string())?;
    let found = text.lines().find_map(|line| {
        let (name, value) = line.split_once(':')?;
        (name.trim() == key).then(|| value.trim().to_string())
    });
    found.with_context(|| format!("{path} has no line '{key}'"))
}

/// Today's date in UTC, as `YYYY-MM-DD`.
pub(super) fn today() -> anyhow::Result<String> {
    let date = Command::new("date").args(["-u", "+%F"]).output().context("date")?;
    ensure!(date.status.success(), "date has ended with {}", date.status);
    Ok(String::from_utf8(date.stdout)?.trim().into())
}

#[cfg(test)]
mod tests {
    use super::{busy_and_idle_ticks, origin};
    use std::{fs, process::Command};

    #[test]
    fn only_the_fourth_counter_is_idle_time_and_guests_count_once() {
        let stat = "cpu  1 2 4 1000 8 16 32 64 128 256\ncpu0 1 2";
        assert_eq!(busy_and_idle_ticks(stat), Some((127.0, 1_000.0)));
    }

    #[test]
    fn only_committed_sources_have_an_origin() -> anyhow::Result<()> {
        let root = tempfile::tempdir()?;
        let script = "git init -q && mkdir bench && touch Cargo.toml bench/README.md && git add . && \
                      git -c user.name=a -c user.email=a@b -c commit.gpgsign=false commit -qm a";
        assert!(Command::new("sh").args(["-c", script]).current_dir(&root).status()?.success());
        fs::write(root.path().join("bench/README.md"), "an earlier table")?;
        let text = origin(root.path())?;
        assert!(text.starts_with("commit ") && text.contains(" cores "), "{text}");
        fs::write(root.path().join("Cargo.toml"), "changed")?;
        let error = origin(root.path()).expect_err("a source has changed");
        assert!(error.to_string().contains("Cargo.toml"), "{error}");
        Ok(())
    }
}
