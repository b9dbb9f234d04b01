//! The bench `snapshots`: a first snapshot, the next one, and a restore, beside restic and the bare
//! disk. Every step begins with an empty page cache if this user may empty it, and ends when its data is
//! on the disk.

use super::{
    bench_env::BenchEnv,
    figure::{Figure, Goal, Unit},
    local_network::LocalNetwork,
    process,
    storage::write_to_disk,
};
use anyhow::{Context as _, ensure};
use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
    time::{Duration, Instant},
};
use xtask_lib::steps::Steps;

const LIMIT: Duration = Duration::from_secs(1_800);

/// Runs the steps, and records their peak memory.
struct Runner<'a> {
    env: &'a BenchEnv,
    peak_bytes: f64,
}

impl Runner<'_> {
    /// The seconds of a command and of the sync after it.
    fn time(&mut self, command: &Command, is_cold: bool) -> anyhow::Result<f64> {
        sync(&self.env.scratch)?;
        if is_cold && let Err(error) = fs::write("/proc/sys/vm/drop_caches", "1") {
            eprintln!("the page cache stays warm: {error}");
        }
        let report = self.env.scratch.join("memory");
        let mut timed = Command::new("/usr/bin/time");
        timed
            .args(["-f", "%M", "-o"])
            .arg(&report)
            .arg(command.get_program())
            .args(command.get_args());
        timed
            .env("RESTIC_PASSWORD", "bench")
            .env("RESTIC_CACHE_DIR", self.env.scratch.join("restic-cache"));
        let start = Instant::now();
        process::run(&self.env.scratch, &mut timed, LIMIT)
            .context("Debian: apt-get install restic time")?;
        sync(&self.env.scratch)?;
        let seconds = start.elapsed().as_secs_f64();
        self.peak_bytes =
            self.peak_bytes.max(fs::read_to_string(report)?.trim().parse::<f64>()? * 1_024.0);
        Ok(seconds)
    }
}

fn sync(dir: &Path) -> anyhow::Result<()> {
    ensure!(Command::new("sync").arg("-f").arg(dir).status()?.success(), "sync failed");
    Ok(())
}

/// Times the bare disk, and then frees the space.
fn time_disk(env: &BenchEnv, mib: usize) -> anyhow::Result<Duration> {
    let path = env.unused_path("disk");
    sync(&env.scratch)?;
    let took = write_to_disk(&path, mib)?;
    fs::remove_file(path)?;
    Ok(took)
}

/// Ends the nodes, and frees their space.
fn discard(network: &mut LocalNetwork) -> anyhow::Result<()> {
    for node in &mut network.nodes {
        node.kill()?;
        fs::remove_dir_all(&node.data)?;
    }
    Ok(())
}

pub(crate) fn run(env: &BenchEnv, _steps: &Steps) -> anyhow::Result<Vec<Figure>> {
    let tree = env.new_dir("tree")?;
    let scale = env.full_or_quick(1, 16) as usize;
    let files = write_tree(&tree, scale)?;
    let bytes = files.iter().map(|(_, size)| size).sum::<usize>() as f64;
    let mut network = LocalNetwork::start(env, 1, 1)?;
    let mut ours = Runner { env, peak_bytes: 0.0 };
    // A warm-up: some disks write faster to recently freed space, so both sides start with some.
    time_disk(env, 2_048 / scale)?;
    let mut disk = time_disk(env, 2_048 / scale)?;
    let mut create = network.home().polity(&["snapshot", "create", "tree"]);
    create.arg(&tree);
    let first = ours.time(&create, true)?;
    if env.summary {
        discard(&mut network)?;
    }
    let large = first_of_large_files(&mut ours, &tree.join("large"), &files)?;
    disk += time_disk(env, 2_048 / scale)?;
    let disk = ((4_096 / scale) << 20) as f64 / disk.as_secs_f64();
    let rate =
        |title: &str, seconds: f64| Figure::new(title).with("", bytes / seconds, Unit::BytesPerS);
    let of_disk = Figure::new("the disk, synced at the end").with("", disk, Unit::BytesPerS);
    let title =
        format!("first snapshot of {:.0} MiB in {} files", bytes / f64::from(1 << 20), files.len());
    let goal = Goal::AtLeast(0.7);
    let first_figure =
        rate(&title, first).compared_with(&of_disk).headline(&title, "", &of_disk, Some(goal));
    let large = large.relative_goal("", &of_disk, Goal::AtLeast(0.9)).compared_with(&of_disk);
    if env.summary {
        return Ok(vec![first_figure, large]);
    }
    let mut theirs = Runner { env, peak_bytes: 0.0 };
    let repositories = [env.unused_path("restic"), env.unused_path("restic")];
    let restic = |repository: usize, args: &[&str], path: Option<&Path>| {
        let mut command = Command::new("restic");
        command.args(["--quiet", "--repo"]).arg(&repositories[repository]).args(args).args(path);
        command
    };
    let mut backups = Vec::new();
    for (repository, compression) in
        ["--compression=auto", "--compression=off"].into_iter().enumerate()
    {
        theirs.time(&restic(repository, &["init"], None), false)?;
        backups
            .push(theirs.time(&restic(repository, &["backup", compression], Some(&tree)), true)?);
    }
    fs::remove_dir_all(&repositories[1])?;
    change(&files)?;
    let second = ours.time(&create, true)?;
    let their_second = theirs.time(&restic(0, &["backup"], Some(&tree)), true)?;
    let (back, their_back) = (env.unused_path("back"), env.unused_path("back"));
    let mut command = network.home().polity(&["snapshot", "restore", "tree", "-o"]);
    let restore = ours.time(command.arg(&back), true)?;
    process::run(&env.scratch, Command::new("diff").arg("-rq").arg(&tree).arg(&back), LIMIT)?;
    let their_restore =
        theirs.time(&restic(0, &["restore", "latest", "--target"], Some(&their_back)), true)?;
    let node = network.home().peak_memory_bytes()?;

    Ok(vec![
        first_figure,
        large,
        Figure::new("speed of a first snapshot, over restic's")
            .with("with its compression", backups[0] / first, Unit::Ratio)
            .with("without", backups[1] / first, Unit::Ratio),
        rate("the next snapshot, after 1% has changed", second)
            .with("over the first", first / second, Unit::Ratio)
            .goal("over the first", Goal::AtLeast(5.0))
            .compared_with(&rate("restic", their_second)),
        rate("its restore", restore)
            .goal("", Goal::AtLeast((1.5 * bytes / their_restore).min(0.8 * disk)))
            .compared_with(&rate("restic", their_restore))
            .compared_with(&of_disk),
        Figure::new("the most memory in these")
            .with("command", ours.peak_bytes, Unit::Memory)
            .with("node", node, Unit::Memory)
            .goal("command", Goal::AtMost(f64::from(300 << 20)))
            .goal("node", Goal::AtMost(f64::from(300 << 20)))
            .compared_with(&Figure::new("restic").with("command", theirs.peak_bytes, Unit::Memory)),
    ])
}

/// Uses a new node, which has none of the files below `dir`.
fn first_of_large_files(
    runner: &mut Runner<'_>,
    dir: &Path,
    files: &[(PathBuf, usize)],
) -> anyhow::Result<Figure> {
    let mut network = LocalNetwork::start(runner.env, 1, 1)?;
    let mut create = network.home().polity(&["snapshot", "create", "large"]);
    let seconds = runner.time(create.arg(dir), true)?;
    discard(&mut network)?;
    let sizes =
        files.iter().filter(|(path, _)| path.starts_with(dir)).map(|(_, size)| *size as f64);
    let rate = sizes.sum::<f64>() / seconds;
    Ok(Figure::new("first snapshot of its large files alone").with("", rate, Unit::BytesPerS))
}

/// Writes 4 GiB, divided by `scale`: 100,000 files of up to 10 KiB, 400 of 4 MiB, and 64 of 31 MiB. Every
/// second one is text that zstd packs to about a fifth, and the others are random.
fn write_tree(dir: &Path, scale: usize) -> anyhow::Result<Vec<(PathBuf, usize)>> {
    let mut files = Vec::new();
    for (group, count, size) in
        [("small", 100_000, 10 << 10), ("medium", 400, 4 << 20), ("large", 64, 32_900_000)]
    {
        for n in 0..count / scale {
            let path = dir.join(format!("{group}/{}/{n}", n / 100));
            let size = if group == "small" { 1 + n * 7_919 % size } else { size };
            fs::create_dir_all(path.parent().context("a file has a directory")?)?;
            fs::write(&path, content(files.len() as u64, size))?;
            files.push((path, size));
        }
    }
    Ok(files)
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

/// Gives every hundredth file new content, which is about a hundredth of the bytes.
fn change(files: &[(PathBuf, usize)]) -> anyhow::Result<()> {
    for (n, (path, size)) in files.iter().enumerate().step_by(100) {
        fs::write(path, content((files.len() + n + n / 100) as u64, *size))?;
    }
    Ok(())
}
