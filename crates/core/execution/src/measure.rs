//! Measures the speed of this machine: a few short benchmarks.
//!
//! Each takes the best of several slices, because other processes can only make a slice slower.

use crate::{Error, RunRequest, RunResult, known_answers};
use protocol::Speed;
use std::{
    fs::File,
    hint::black_box,
    io::{self, Seek, Write},
    path::Path,
    time::{Duration, Instant},
};

/// Slices of one benchmark, of which the best counts.
const SLICES: u32 = 5;
/// The minimum duration of a slice.
const SLICE: Duration = Duration::from_millis(5);
/// Independent chains of computations: more than a core computes at the same time.
const CHAINS: usize = 16;
/// Steps between two readings of the clock.
const STEPS: u64 = 4_096;
/// Bytes in one copy: more than the caches hold.
const COPIED_BYTES: usize = 32 << 20;
/// Bytes in one write and sync. Every write goes to the same place, so that the benchmark does not
/// fill the disk.
const WRITTEN_BYTES: usize = 1 << 20;
/// The known-answer program that measures fuel: integers, loops and branches.
pub(crate) const PROGRAM: &str = "integer";
const MIB: u64 = 1 << 20;

/// Measures everything but the engine. The disk is measured with an unlinked file of 1 MiB in
/// `dir`; without `dir` it is not measured.
///
/// # Errors
/// An error if the file cannot be created, written or synced.
pub(crate) fn measure_machine(dir: Option<&Path>) -> io::Result<Speed> {
    // The disk comes first, because the caller has just checked its free space.
    let disk_mib_s = dir.map_or(Ok(0), disk_mib_s)?;
    Ok(Speed { mflops: mflops(), memory_mib_s: memory_mib_s(), disk_mib_s, fuel_ms: 0 })
}

/// Units of fuel that one core uses in a millisecond. `run` runs a program; the time to compile it
/// does not count.
///
/// # Errors
/// [`Error::KnownAnswer`] if the program gives a wrong result.
pub(crate) fn fuel_ms(mut run: impl FnMut(RunRequest) -> RunResult) -> Result<u64, Error> {
    let mut best = 0;
    for _ in 0..SLICES {
        let (begun, mut fuel) = (Instant::now(), 0);
        while begun.elapsed() < SLICE {
            fuel += known_answers::fuel_of(PROGRAM, &mut run)?;
        }
        best = best.max(rate(fuel, begun.elapsed(), 1_000));
    }
    Ok(best)
}

/// The work done in each unit of time, of which a second has `units`.
fn rate(done: u64, took: Duration, units: u64) -> u64 {
    let nanos = took.as_nanos().max(1) * u128::from(units);
    u64::try_from(u128::from(done) * 1_000_000_000 / nanos).unwrap_or(u64::MAX)
}

/// The best rate of several slices. `work` does one piece of work and returns its size.
fn best(mut work: impl FnMut() -> u64) -> u64 {
    let slice = |_| {
        let (begun, mut done) = (Instant::now(), 0);
        while begun.elapsed() < SLICE {
            done += work();
        }
        rate(done, begun.elapsed(), 1)
    };
    (0..SLICES).map(slice).max().unwrap_or(0)
}

/// Millions of 64-bit floating-point additions and multiplications in a second. Each chain depends
/// on its last result. The compiler chooses the instructions for this target.
fn mflops() -> u64 {
    let mut chains: [f64; CHAINS] = std::array::from_fn(|chain| 1.0 + chain as f64 / 64.0);
    let per_second = best(|| {
        let (factor, summand) = (black_box(0.999_999), black_box(1e-6));
        for _ in 0..STEPS {
            for chain in &mut chains {
                *chain = *chain * factor + summand;
            }
        }
        chains = black_box(chains);
        2 * STEPS * CHAINS as u64
    });
    per_second / 1_000_000
}

/// MiB copied within memory in a second.
fn memory_mib_s() -> u64 {
    let (mut from, mut to) = (vec![1_u8; COPIED_BYTES], vec![2_u8; COPIED_BYTES]);
    let per_second = best(|| {
        to.copy_from_slice(black_box(&from));
        std::mem::swap(&mut from, &mut to);
        black_box(&mut from);
        COPIED_BYTES as u64
    });
    per_second / MIB
}

/// MiB written and synced in a second.
fn disk_mib_s(dir: &Path) -> io::Result<u64> {
    let path = dir.join(".measure");
    let mut file = File::create(&path)?;
    // The file is open but has no name, so it disappears with this process, however the process
    // ends.
    std::fs::remove_file(&path)?;
    // The bytes differ, because some disks and file systems would not store equal ones.
    let piece: Vec<u8> = (0..WRITTEN_BYTES as u64).map(|at| ((at * at) >> 7) as u8).collect();
    let mut failed = Ok(());
    let per_second = best(|| {
        let written = file
            .seek(io::SeekFrom::Start(0))
            .and_then(|_| file.write_all(&piece))
            .and_then(|()| file.sync_data());
        if failed.is_ok() {
            failed = written;
        }
        WRITTEN_BYTES as u64
    });
    failed.map(|()| per_second / MIB)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_speed_is_positive_and_no_file_is_left_behind() {
        let dir = tempfile::tempdir().unwrap();
        let speed = measure_machine(Some(dir.path())).unwrap();
        assert!(speed.mflops > 0 && speed.memory_mib_s > 0, "{speed:?}");
        assert_eq!(std::fs::read_dir(dir.path()).unwrap().count(), 0);
        assert!(measure_machine(Some(&dir.path().join("missing"))).is_err());
        assert_eq!(measure_machine(None).unwrap().disk_mib_s, 0);
    }

    #[test]
    fn rates_are_exact_and_saturate() {
        assert_eq!(rate(1_000, Duration::from_millis(10), 1_000), 100);
        assert_eq!(rate(u64::MAX, Duration::from_nanos(1), 1), u64::MAX);
        assert_eq!(rate(3, Duration::ZERO, 1), 3_000_000_000);
    }

    #[test]
    fn a_wrong_answer_gives_no_speed() {
        let none = fuel_ms(|_| RunResult::NoResult(protocol::NoResult::WallTime));
        assert!(matches!(none, Err(Error::KnownAnswer { program: "integer", .. })));
    }
}
