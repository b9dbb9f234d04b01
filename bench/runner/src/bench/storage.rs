//! The bench `storage`: the store, `put` and `get` of a directory, bitswap, the erasure code, and
//! the repair of a protected object. Baselines are the bare disk, fjall, a plain stream and ISA-L.

use super::{
    bench_env::BenchEnv,
    figure::{Figure, Goal, Unit},
    local_network::LocalNetwork,
    process,
};
use anyhow::{Context as _, ensure};
use std::{
    collections::BTreeMap,
    fs::{self, File},
    io::Write as _,
    path::Path,
    process::{Command, Stdio},
    time::{Duration, Instant},
};
use xtask_lib::steps::Steps;

const LIMIT: Duration = Duration::from_secs(900);
/// Size of one write to a file of the test directory.
const WRITE_BYTES: usize = 1 << 20;

/// The values that a bench of another crate printed, as lines `name value unit`.
struct BenchOutput(BTreeMap<String, f64>);

impl BenchOutput {
    /// Runs a bench, and ignores all other lines that it prints.
    fn of(command: &mut Command) -> anyhow::Result<Self> {
        let name = format!("{command:?}");
        let output = command.stderr(Stdio::inherit()).output().with_context(|| name.clone())?;
        ensure!(output.status.success(), "{name}: {}", output.status);
        let text = String::from_utf8(output.stdout).context(name)?;
        Ok(Self(text.lines().filter_map(parse_line).collect()))
    }

    fn get(&self, name: &str) -> anyhow::Result<f64> {
        self.0.get(name).copied().with_context(|| format!("the bench did not print {name}"))
    }
}

fn parse_line(line: &str) -> Option<(String, f64)> {
    let mut words = line.split_whitespace();
    let (name, value, _) = (words.next()?, words.next()?, words.next()?);
    // Names contain `-` or `_`. Other lines of a bench start with a word that has neither.
    name.contains(['-', '_']).then_some(())?;
    Some((name.to_string(), value.parse().ok()?))
}

/// Runs all benches of storage.
pub(crate) fn run(env: &BenchEnv, steps: &Steps) -> anyhow::Result<Vec<Figure>> {
    let mut figures = measure_store(env, steps)?;
    figures.extend(measure_directory(env)?);
    figures.extend(measure_bitswap(env, steps)?);
    figures.extend(measure_erasure(env, steps)?);
    Ok(figures)
}

/// Measures the store alone.
fn measure_store(env: &BenchEnv, steps: &Steps) -> anyhow::Result<Vec<Figure>> {
    let bench = |name: &str| -> anyhow::Result<BenchOutput> {
        let mut bench = steps.cargo("bench --locked --package storage --bench store --");
        BenchOutput::of(bench.arg(name).arg(env.new_dir("store")?))
    };
    let put = bench("put1m")?;
    let rate = |output: &BenchOutput, name: &str| output.get(name).map(|mb| mb * 1e6);
    let mut figures = vec![
        Figure::new("put of 1 MiB blocks, durable, 16 to a sync, over the bare disk")
            .with("ratio", put.get("put_1mib_ratio_two")?, Unit::Ratio)
            .with("", rate(&put, "put_1mib_two_batches_in_flight")?, Unit::BytesPerS)
            .goal("ratio", Goal::AtLeast(0.8))
            .compared_with(&Figure::new("the disk, in turn").with(
                "",
                rate(&put, "put_1mib_raw")?,
                Unit::BytesPerS,
            ))
            .note("two batches under way"),
    ];
    let get = bench("get1m")?;
    figures.push(
        Figure::new("cold get of 1 MiB blocks, over the bare disk")
            .with("ratio", get.get("get_1mib_cold_ratio")?, Unit::Ratio)
            .with("", rate(&get, "get_1mib_cold")?, Unit::BytesPerS)
            .goal("ratio", Goal::AtLeast(0.8))
            .compared_with(&Figure::new("the disk, in turn").with(
                "",
                rate(&get, "get_1mib_cold_raw")?,
                Unit::BytesPerS,
            )),
    );
    let mut fjall = steps.cargo("run --release --quiet --manifest-path bench/fjall/Cargo.toml --");
    let fjall = BenchOutput::of(fjall.arg(env.new_dir("fjall")?))?;
    figures.push(
        Figure::new("put of 256 KiB blocks, durable, 16 to a sync, over fjall")
            .with("ratio", fjall.get("put_256kib_ratio_two")?, Unit::Ratio)
            .with("", rate(&fjall, "put_256kib_two_groups_in_flight")?, Unit::BytesPerS)
            .goal("ratio", Goal::AtLeast(1.5))
            .compared_with(&Figure::new("fjall, in turn").with(
                "",
                rate(&fjall, "put_256kib_fjall")?,
                Unit::BytesPerS,
            )),
    );
    if env.quick {
        return Ok(figures);
    }
    let small = bench("small")?;
    let gib = |name: &str| small.get(name).map(|gib| gib * f64::from(1 << 30));
    figures.push(
        Figure::new("ten million small blocks")
            .with("index", gib("small_index")?, Unit::Memory)
            .with("lookup p99", small.get("small_lookup_warm_p99")?, Unit::Ms)
            .with("reopen", small.get("small_reopen")? * 1e3, Unit::Ms)
            .goal("index", Goal::AtMost(1.5 * f64::from(1 << 30)))
            .goal("lookup p99", Goal::AtMost(1.0))
            .goal("reopen", Goal::AtMost(2_000.0)),
    );
    Ok(figures)
}

/// Measures `polity put` and `polity get` of a directory with files of all sizes.
fn measure_directory(env: &BenchEnv) -> anyhow::Result<Vec<Figure>> {
    let dir = env.new_dir("tree")?;
    let mib = env.full_or_quick(4_096, 256) as usize;
    write_directory(&dir, mib)?;
    let before = write_to_disk(&env.unused_path("before"), mib / 2)?;
    let network = LocalNetwork::start(env, 1, 1)?;
    let node = network.home();
    let data = node.data.to_str().context("the path of the node's directory is not UTF-8")?;
    let mut put = Command::new(&env.polity);
    put.args(["put", "--data", data]).arg(&dir);
    let put = process::run(&env.scratch, &mut put, LIMIT)?;
    let rate = |took: Duration| (mib << 20) as f64 / took.as_secs_f64();
    let after = write_to_disk(&env.unused_path("after"), mib / 2)?;
    let root = put.stdout.trim().to_string();
    let mut get = Command::new(&env.polity);
    get.args(["get", &root, "--data", data, "-o"]).arg(env.unused_path("back"));
    let get = process::run(&env.scratch, &mut get, LIMIT)?;
    let disk = rate(before + after);
    // 70% of the speed of the disk, but at most 341 MB/s.
    let goal = (0.7 * disk).min(341e6);
    let baseline = "the disk, half before and half after, each synced at its end";
    let baseline = Figure::new(baseline).with("", disk, Unit::BytesPerS);
    let title = format!("put of a mixed tree of {mib} MiB, process start to exit");
    Ok(vec![
        Figure::new(title)
            .with("", rate(put.took), Unit::BytesPerS)
            .goal("", Goal::AtLeast(goal))
            .compared_with(&baseline),
        Figure::new("get of that tree into files")
            .with("", rate(get.took), Unit::BytesPerS)
            .compared_with(&baseline),
    ])
}

/// Writes a file to the bare disk, and returns the time. The file is not deleted: on some disks,
/// space that was just freed is faster than other space.
pub(super) fn write_to_disk(path: &Path, mib: usize) -> anyhow::Result<Duration> {
    let (mut file, mut buffer) = (File::create(path)?, vec![0xa5u8; 16 << 20]);
    let begun = Instant::now();
    for number in 0..(mib << 20) / buffer.len() {
        buffer[..8].copy_from_slice(&number.to_le_bytes());
        file.write_all(&buffer)?;
    }
    file.sync_data()?;
    Ok(begun.elapsed())
}

/// Writes a directory of `mib` MiB: half of it in files of 256 MiB, three eighths in files of 4
/// MiB, and the rest in files of 64 KiB.
fn write_directory(dir: &Path, mib: usize) -> anyhow::Result<()> {
    let total = mib << 20;
    let sizes = [(total / 2, 256 << 20), (total * 3 / 8, 4 << 20), (total / 8, 64 << 10)];
    let mut state = 0x9e37_79b9_7f4a_7c15u64;
    let mut buffer = vec![0u8; WRITE_BYTES];
    for (group, (group_bytes, file_bytes)) in sizes.into_iter().enumerate() {
        for number in 0..group_bytes / file_bytes {
            // At most 1,000 files in a directory, so that UnixFS does not shard it.
            let parent = dir.join(format!("{group}/{}", number / 1_000));
            fs::create_dir_all(&parent)?;
            let mut file = File::create(parent.join(number.to_string()))?;
            let mut left = file_bytes;
            while left > 0 {
                let size = left.min(WRITE_BYTES);
                for word in buffer[..size].chunks_exact_mut(8) {
                    state ^= state << 13;
                    state ^= state >> 7;
                    state ^= state << 17;
                    word.copy_from_slice(&state.to_le_bytes());
                }
                file.write_all(&buffer[..size])?;
                left -= size;
            }
        }
    }
    ensure!(Command::new("sync").arg("-f").arg(dir).status()?.success(), "sync failed");
    Ok(())
}

/// Measures the transfer of a file over bitswap, compared with a plain stream.
fn measure_bitswap(env: &BenchEnv, steps: &Steps) -> anyhow::Result<Vec<Figure>> {
    let mib = env.full_or_quick(1_024, 128).to_string();
    let mut bench = steps.cargo("bench --locked --package storage --bench bitswap --");
    let output = BenchOutput::of(bench.arg(&mib))?;
    let with_measurements = |figure: Figure, name: &str| {
        let (rate, memory) = (format!("{name}-rate"), format!("{name}-client-memory"));
        anyhow::Ok(figure.with("", output.get(&rate)? * 1e6, Unit::BytesPerS).with(
            "client",
            output.get(&memory)? * f64::from(1 << 20),
            Unit::Memory,
        ))
    };
    let plain = Figure::new("a plain stream that is read and forgotten, in turn");
    let plain = with_measurements(plain, "plain-stream")?;
    let figure = |title: &str, name: &str| {
        let title = format!("bitswap of {mib} MiB over QUIC on loopback, {title}");
        let figure = with_measurements(Figure::new(title), name)?;
        let ratio = output.get(&format!("{name}-ratio"))?;
        anyhow::Ok(
            figure
                .with("ratio", ratio, Unit::Ratio)
                .goal("client", Goal::AtMost(f64::from(64 << 20)))
                .compared_with(&plain)
                .note("medians of three, the most memory of three; both ends on one machine"),
        )
    };
    Ok(vec![
        figure("blocks checked", "bitswap")?.goal("ratio", Goal::AtLeast(0.6)),
        figure("blocks checked and stored durably", "bitswap-stored")?,
    ])
}

/// Measures the erasure code, compared with ISA-L, and the repair of an object.
fn measure_erasure(env: &BenchEnv, steps: &Steps) -> anyhow::Result<Vec<Figure>> {
    let mib = env.full_or_quick(4_096, 256).to_string();
    let mut bench = steps.cargo("bench --locked --package storage --bench erasure --");
    let ours = BenchOutput::of(bench.arg(&mib))?;
    let rate = |output: &BenchOutput, name: &str| output.get(name).map(|gb| gb * 1e9);
    let mut isal = steps.cargo("run --release --quiet --manifest-path bench/erasure/Cargo.toml");
    let figure = |title: &str, name: &str, ratio_goal: f64, isal: Option<&BenchOutput>| {
        let title = format!("{title} at 10+4, 64 KiB units, one core, over ISA-L");
        let Some(output) = isal else {
            let ours = rate(&ours, &format!("erasure-{name}-10+4"))?;
            return Ok(Figure::new(title)
                .with("", ours, Unit::BytesPerS)
                .note("libisal-dev is missing"));
        };
        anyhow::Ok(
            Figure::new(title)
                .with("ratio", output.get(&format!("erasure-{name}-10+4-of-isal"))?, Unit::Ratio)
                .with("", rate(output, &format!("erasure-{name}-10+4"))?, Unit::BytesPerS)
                .goal("ratio", Goal::AtLeast(ratio_goal))
                .compared_with(&Figure::new("ISA-L, in turn").with(
                    "",
                    rate(output, &format!("isal-{name}-10+4"))?,
                    Unit::BytesPerS,
                )),
        )
    };
    let isal = match BenchOutput::of(&mut isal) {
        Ok(output) => Some(output),
        Err(error) => {
            eprintln!("the comparison with ISA-L failed: {error:#}");
            None
        }
    };
    let repair = ours.get("erasure-repair-4+2")? * 1e6;
    Ok(vec![
        figure("encode", "encode", 0.7, isal.as_ref())?,
        figure("decode of one lost shard", "decode-one", 0.5, isal.as_ref())?,
        Figure::new(format!("repair of a lost node at 4+2, object of {mib} MiB, one process"))
            .with("", repair, Unit::BytesPerS)
            .goal("", Goal::AtLeast(100e6)),
    ])
}

#[cfg(test)]
mod tests {
    use super::parse_line;

    #[test]
    fn only_lines_with_a_name_a_number_and_a_unit_are_parsed() {
        assert_eq!(parse_line("put_1mib 1.5 MB/s"), Some(("put_1mib".into(), 1.5)));
        for line in ["", "running 1 test", "put_1mib fast MB/s", "put_1mib 1"] {
            assert_eq!(parse_line(line), None, "{line}");
        }
    }
}
