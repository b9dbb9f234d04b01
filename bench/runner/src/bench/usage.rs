//! Reads the memory and the processor time of a process from its files in `/proc`.

use anyhow::{Context as _, ensure};

/// Clock ticks of processor time in a second, the same for every process on Linux.
const TICKS_PER_S: f64 = 100.0;

/// A size in proc_pid_status(5).
pub(super) fn memory_bytes(status: &str, field: &str) -> anyhow::Result<f64> {
    let line = status.lines().find_map(|line| line.strip_prefix(field)?.strip_prefix(':'));
    let kib = line.with_context(|| format!("no {field}"))?.trim().trim_end_matches("kB").trim();
    Ok(kib.parse::<f64>().with_context(|| field.to_string())? * 1024.0)
}

/// Processor time of all threads of a process so far: proc_pid_stat(5), fields 14 and 15.
pub(crate) fn cpu_seconds(stat: &str) -> anyhow::Result<f64> {
    // The name of the program, in brackets, may contain spaces and brackets.
    let (_, rest) = stat.rsplit_once(')').context("stat")?;
    let fields: Vec<_> = rest.split_whitespace().collect();
    ensure!(fields.len() > 12, "stat has {} fields", fields.len());
    let ticks = fields[11].parse::<f64>()? + fields[12].parse::<f64>()?;
    Ok(ticks / TICKS_PER_S)
}

#[cfg(test)]
mod tests {
    use super::{cpu_seconds, memory_bytes};

    #[test]
    fn memory_and_processor_time_are_parsed_from_proc() {
        let status = "Name:\tx\nVmRSS:\t    2048 kB\n";
        assert_eq!(memory_bytes(status, "VmRSS").expect("the text has VmRSS"), 2_097_152.0);
        assert!(memory_bytes("Name:\tx\n", "VmRSS").is_err());
        let stat = "7 (a) b) S 1 1 1 0 -1 4194304 100 0 0 0 150 50 9 9 20 0 12 0 100";
        assert_eq!(cpu_seconds(stat).expect("the text has all fields"), 2.0);
    }

    #[test]
    fn the_peak_memory_is_parsed_from_proc() {
        let status = "VmPeak:\t  900 kB\nVmHWM:\t    2048 kB\nVmRSS:\t 1 kB\n";
        assert_eq!(memory_bytes(status, "VmHWM").expect("the text has VmHWM"), 2_097_152.0);
        assert!(memory_bytes("VmRSS: 1 kB", "VmHWM").is_err());
    }
}
