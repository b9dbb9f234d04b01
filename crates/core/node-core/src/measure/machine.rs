//! Reads the memory limit and the GPUs of this machine from the operating system. Other systems
//! than Linux report little.

use protocol::limits;
use std::{
    fs,
    path::{Path, PathBuf},
};

/// Memory that this process may use: that of the machine, or less if its control groups or its
/// Slurm allocation limit it.
pub fn memory_bytes() -> u64 {
    let machine = fs::read_to_string("/proc/meminfo").ok().and_then(|text| parse_meminfo(&text));
    let groups = fs::read_to_string("/proc/self/cgroup").unwrap_or_default();
    let limits = limit_files(&groups, Path::new("/sys/fs/cgroup"));
    let allowed =
        limits.iter().filter_map(|path| fs::read_to_string(path).ok()?.trim().parse().ok());
    let allocated = slurm_memory_bytes(|name| std::env::var(name).ok()?.parse().ok());
    allowed.chain(machine).chain(allocated).min().unwrap_or(0)
}

/// Many sites enforce this limit without control groups. Slurm counts in MiB, and 0 means all.
fn slurm_memory_bytes(variable: impl Fn(&str) -> Option<u64>) -> Option<u64> {
    let by_cpus = || variable("SLURM_MEM_PER_CPU")?.checked_mul(variable("SLURM_CPUS_ON_NODE")?);
    variable("SLURM_MEM_PER_NODE").or_else(by_cpus).filter(|mib| *mib > 0)?.checked_mul(1 << 20)
}

/// Parses the line `MemTotal: 1024 kB`.
fn parse_meminfo(text: &str) -> Option<u64> {
    let line = text.lines().find_map(|line| line.strip_prefix("MemTotal:"))?;
    let kib: u64 = line.trim().strip_suffix("kB")?.trim().parse().ok()?;
    kib.checked_mul(1024)
}

/// The files that may hold a memory limit for a process in these control groups, of both versions,
/// and of every parent group.
fn limit_files(groups: &str, root: &Path) -> Vec<PathBuf> {
    let mut files = Vec::new();
    for line in groups.lines() {
        let mut parts = line.splitn(3, ':');
        let (Some(_), Some(controllers), Some(path)) = (parts.next(), parts.next(), parts.next())
        else {
            continue;
        };
        let (top, names) = match controllers {
            // Above `memory.high`, the kernel throttles the whole node.
            "" => (root.to_path_buf(), vec!["memory.max", "memory.high"]),
            several if several.split(',').any(|one| one == "memory") => {
                (root.join("memory"), vec!["memory.limit_in_bytes"])
            }
            _ => continue,
        };
        let group = Path::new(path.trim_start_matches('/'));
        for name in names {
            files.extend(group.ancestors().map(|above| top.join(above).join(name)));
        }
    }
    files
}

/// Names of the GPUs: those that boxes can get, or else those that drivers report.
pub(crate) fn gpus(of_boxes: &[String]) -> Vec<String> {
    if !of_boxes.is_empty() {
        return of_boxes.iter().take(limits::LABELS).map(|name| profile_name(name)).collect();
    }
    let mut found = nvidia_gpus(Path::new("/proc/driver/nvidia/gpus"));
    found.extend(drm_gpus(Path::new("/sys/class/drm"), found.is_empty()));
    found.truncate(limits::LABELS);
    found
}

/// Reads the directory of NVIDIA's driver, which has a subdirectory for each GPU with a file that
/// names its model.
fn nvidia_gpus(dir: &Path) -> Vec<String> {
    let model = |path: PathBuf| {
        let text = fs::read_to_string(path.join("information")).ok()?;
        let model = text.lines().find_map(|line| line.strip_prefix("Model:"))?;
        Some(profile_name(model.trim()))
    };
    entries(dir).into_iter().filter_map(model).collect()
}

/// Lists render devices by the numbers of their vendor and model. NVIDIA devices are left out if
/// their driver gave better names.
fn drm_gpus(dir: &Path, with_nvidia: bool) -> Vec<String> {
    const NVIDIA: &str = "0x10de";
    let render = |path: &PathBuf| {
        path.file_name().is_some_and(|name| name.to_string_lossy().starts_with("renderD"))
    };
    let name = |path: PathBuf| {
        let read = |name: &str| fs::read_to_string(path.join("device").join(name)).ok();
        let (vendor, model) = (read("vendor")?, read("device")?);
        let (vendor, model) = (vendor.trim(), model.trim());
        (with_nvidia || vendor != NVIDIA).then(|| profile_name(&format!("{vendor} {model}")))
    };
    entries(dir).into_iter().filter(render).filter_map(name).collect()
}

/// The paths in a directory, sorted; none if there is no such directory.
fn entries(dir: &Path) -> Vec<PathBuf> {
    let read = fs::read_dir(dir).into_iter().flatten();
    let mut all: Vec<_> = read.filter_map(|entry| Some(entry.ok()?.path())).collect();
    all.sort();
    all
}

/// Shortens a name to the characters and length that a profile may have.
fn profile_name(name: &str) -> String {
    let allowed = name.chars().filter(|c| *c == ' ' || c.is_ascii_graphic());
    allowed.take(limits::LABEL_BYTES).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_allocation_has_memory_by_node_or_by_processor() {
        let of = |all: &[(&str, u64)]| {
            slurm_memory_bytes(|name| all.iter().find(|it| it.0 == name).map(|it| it.1))
        };
        assert_eq!(of(&[("SLURM_MEM_PER_NODE", 100)]), Some(100 << 20));
        assert_eq!(of(&[("SLURM_MEM_PER_CPU", 100), ("SLURM_CPUS_ON_NODE", 2)]), Some(200 << 20));
        assert_eq!(of(&[("SLURM_MEM_PER_NODE", 0)]), None);
        assert_eq!(of(&[("SLURM_CPUS_ON_NODE", 4)]), None);
    }

    #[test]
    fn the_smallest_limit_above_a_process_counts() {
        let root = Path::new("/cg");
        let shown = |groups: &str| -> Vec<String> {
            let files = limit_files(groups, root);
            files.iter().map(|path| path.display().to_string()).collect()
        };
        let unified = ["/cg/a/b/memory.max", "/cg/a/memory.max", "/cg/memory.max"];
        let high = ["/cg/a/b/memory.high", "/cg/a/memory.high", "/cg/memory.high"];
        assert_eq!(shown("0::/a/b\n"), [unified, high].concat());
        let old = "11:cpu,cpuacct:/x\n9:hugetlb,memory:/a\nnonsense\n";
        let expected = ["/cg/memory/a/memory.limit_in_bytes", "/cg/memory/memory.limit_in_bytes"];
        assert_eq!(shown(old), expected);
    }

    #[test]
    fn the_memory_of_a_machine_is_read() {
        assert_eq!(parse_meminfo("MemFree: 1 kB\nMemTotal:       2048 kB\n"), Some(2 << 20));
        assert_eq!(parse_meminfo("MemTotal: many\n"), None);
        assert!(memory_bytes() > 0);
    }

    #[test]
    fn gpus_are_named_by_their_drivers() {
        let dir = tempfile::tempdir().unwrap();
        let write = |path: &str, text: &str| {
            let path = dir.path().join(path);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, text).unwrap();
        };
        write("nvidia/0000:01:00.0/information", "Model: \t\t NVIDIA H200\nIRQ: 1\n");
        write("drm/renderD128/device/vendor", "0x10de\n");
        write("drm/renderD128/device/device", "0x2335\n");
        write("drm/renderD129/device/vendor", "0x1002\n");
        write("drm/renderD129/device/device", "0x744c\n");
        write("drm/card0-HDMI-A-1/device/vendor", "0x1002\n");
        assert_eq!(nvidia_gpus(&dir.path().join("nvidia")), ["NVIDIA H200"]);
        assert_eq!(nvidia_gpus(&dir.path().join("none")), Vec::<String>::new());
        assert_eq!(drm_gpus(&dir.path().join("drm"), false), ["0x1002 0x744c"]);
        assert_eq!(drm_gpus(&dir.path().join("drm"), true), ["0x10de 0x2335", "0x1002 0x744c"]);
        assert_eq!(profile_name(&"é\u{7}x".repeat(100)), "x".repeat(63));
    }
}
