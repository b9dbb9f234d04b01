//! The bench `snapshots`: a first snapshot, beside the bare disk. It begins with an empty page cache
//! if this user may empty it, and ends when its data is on the disk.

use super::{
    bench_env::BenchEnv,
    figure::{Figure, Goal, Unit},
    local_network::LocalNetwork,
    process,
};
use anyhow::Context as _;
use std::{
    fs::{self, File},
    io::Write as _,
    path::Path,
    time::{Duration, Instant},
};
use xtask_lib::steps::Steps;

const LIMIT: Duration = Duration::from_secs(600);

pub(super) fn run(env: &BenchEnv, _steps: &Steps) -> anyhow::Result<Vec<Figure>> {
    let tree = env.new_dir("tree")?;
    let scale = env.full_or_quick(1, 16) as usize;
    let sizes = write_tree(&tree, scale)?;
    let size_bytes = sizes.iter().sum::<usize>();
    let network = LocalNetwork::start(env, 1, 1)?;
    let half_mib = 2_048 / scale;
    // A warm-up: some disks write faster to recently freed space, so both sides start with some.
    time_disk(env, half_mib)?;
    let mut disk = time_disk(env, half_mib)?;
    if let Err(error) = fs::write("/proc/sys/vm/drop_caches", "1") {
        eprintln!("the page cache stays warm: {error}");
    }
    let mut create = network.home().polity(&["snapshot", "create", "tree"]);
    let took =
        process::run(&env.scratch, create.arg(&tree), LIMIT)?.took + process::sync(&env.scratch)?;
    disk += time_disk(env, half_mib)?;

    let rate = |title: &str, bytes: usize, took: Duration| {
        Figure::new(title).with("", bytes as f64 / took.as_secs_f64(), Unit::BytesPerS)
    };
    let mib = size_bytes as f64 / f64::from(1 << 20);
    let title = format!("a first snapshot of {mib:.0} MiB in {} files", sizes.len());
    let disk = rate("the bare disk", (2 * half_mib) << 20, disk);
    Ok(vec![rate(&title, size_bytes, took).compared_with(&disk).ratio_goal("", Goal::AtLeast(0.7))])
}

/// Times a write to the bare disk, and then frees the space.
fn time_disk(env: &BenchEnv, mib: usize) -> anyhow::Result<Duration> {
    let path = env.unused_path("disk");
    process::sync(&env.scratch)?;
    let (mut file, mut buffer) = (File::create(&path)?, vec![0xa5u8; 16 << 20]);
    let start = Instant::now();
    for number in 0..(mib << 20) / buffer.len() {
        buffer[..8].copy_from_slice(&number.to_le_bytes());
        file.write_all(&buffer)?;
    }
    file.sync_data()?;
    let took = start.elapsed();
    fs::remove_file(path)?;
    Ok(took)
}

/// Writes 4 GiB, divided by `scale`: 100,000 files of up to 10 KiB, 400 of 4 MiB, and 64 of 31 MiB. Every
/// second one is text that zstd packs to about a fifth, and the others are random.
fn write_tree(dir: &Path, scale: usize) -> anyhow::Result<Vec<usize>> {
    let mut sizes = Vec::new();
    for (group, count, size) in
        [("small", 100_000, 10 << 10), ("medium", 400, 4 << 20), ("large", 64, 32_900_000)]
    {
        for n in 0..count / scale {
            let path = dir.join(format!("{group}/{}/{n}", n / 100));
            let size = if group == "small" { 1 + n * 7_919 % size } else { size };
            fs::create_dir_all(path.parent().context("a file has a directory")?)?;
            fs::write(&path, content(sizes.len() as u64, size))?;
            sizes.push(size);
        }
    }
    Ok(sizes)
}

/// Random bytes for an even seed, and text for an odd one.
fn content(seed: u64, size: usize) -> Vec<u8> {
    let mut state = (seed + 1).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    let mut bytes = Vec::with_capacity(size + 64);
    while bytes.len() < size {
        state ^= state << 13;
        state ^= state >> 7;
        state ^= state << 17;
        match seed % 2 {
            0 => bytes.extend(state.to_le_bytes()),
            _ => bytes.extend(
                format!(
                    "2013-01-{:02},station{},{},ok\n",
                    state % 31,
                    (state >> 8) % 500,
                    state >> 44
                )
                .bytes(),
            ),
        }
    }
    bytes.truncate(size);
    bytes
}
