//! Describes the machine and the sources of a measurement: processors, memory, load, date and
//! commit. Host and user names stay out of the published table.

use anyhow::Context as _;
use std::{
    fs,
    path::Path,
    process::Command,
    time::{SystemTime, UNIX_EPOCH},
};

/// The sources of the measured programs.
const SOURCES: [&str; 4] = ["crates", "python", "Cargo.toml", "Cargo.lock"];

/// A description of this machine at this moment, and of the sources in `root`.
pub(crate) fn describe(root: &Path) -> anyhow::Result<String> {
    let load = fs::read_to_string("/proc/loadavg").context("/proc/loadavg")?;
    let load = load.split_whitespace().next().unwrap_or_default();
    Ok(format!("{}, {}, load average before {load}", today()?, origin(root)?))
}

/// The part of the description that is the same for comparable measurements.
pub(crate) fn origin(root: &Path) -> anyhow::Result<String> {
    let cores = std::thread::available_parallelism().context("processors")?;
    let model = value_of("/proc/cpuinfo", "model name")?;
    let memory = value_of("/proc/meminfo", "MemTotal")?;
    let kib: u64 = memory.trim_end_matches("kB").trim().parse().context("/proc/meminfo")?;
    let gib = (kib + (1 << 19)) >> 20;
    let sources = sources(root).map(|name| format!(", sources {name}")).unwrap_or_default();
    Ok(format!("{cores} cores ({model}), {gib} GiB{sources}"))
}

/// The last commit that changed the sources, and whether the working tree differs from it; `None`
/// outside of a git checkout.
fn sources(root: &Path) -> Option<String> {
    let git = |args: &[&str]| {
        let output = Command::new("git")
            .args(args)
            .arg("--")
            .args(SOURCES)
            .current_dir(root)
            .output()
            .ok()?;
        output.status.success().then(|| String::from_utf8_lossy(&output.stdout).trim().to_string())
    };
    let commit = git(&["log", "-1", "--format=%h", "--abbrev=8"])?;
    let changed = git(&["status", "--porcelain", "--untracked-files=no"])?;
    Some(if changed.is_empty() { commit } else { format!("{commit} with changes") })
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
fn today() -> anyhow::Result<String> {
    let seconds = SystemTime::now().duration_since(UNIX_EPOCH)?.as_secs();
    let (year, month, day) = civil_from_days(seconds / 86_400);
    Ok(format!("{year}-{month:02}-{day:02}"))
}

/// The date that is `days` days after 1970-01-01, as (year, month, day). Source: Fliegel and Van
/// Flandern, CACM 11 (1968), p. 657.
fn civil_from_days(days: u64) -> (u64, u64, u64) {
    let l = days + 2_440_588 + 68_569;
    let n = 4 * l / 146_097;
    let l = l - (146_097 * n).div_ceil(4);
    let year = 4000 * (l + 1) / 1_461_001;
    let l = l - 1461 * year / 4 + 31;
    let month = 80 * l / 2447;
    let day = l - 2447 * month / 80;
    let l = month / 11;
    (100 * (n - 49) + year + l, month + 2 - 12 * l, day)
}

#[cfg(test)]
mod tests {
    use super::{civil_from_days, describe};
    use std::path::Path;

    #[test]
    fn days_are_converted_to_dates() {
        assert_eq!(civil_from_days(0), (1970, 1, 1));
        assert_eq!(civil_from_days(59), (1970, 3, 1));
        assert_eq!(civil_from_days(11_016), (2000, 2, 29));
        assert_eq!(civil_from_days(20_778), (2026, 11, 21));
    }

    #[test]
    fn the_description_contains_the_number_of_cores() {
        let text = describe(Path::new("/")).expect("files of /proc");
        assert!(text.contains("cores"), "{text}");
    }
}
