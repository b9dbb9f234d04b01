//! The bench `tiers`: moves to and from SeaweedFS beside rclone, sweeps over cold inputs, and a node
//! that holds five times its quota and is lost. The data is random, so compression gains nothing.

use super::{
    bench_env::BenchEnv,
    figure::{Figure, Goal, Unit},
    local_network::LocalNetwork,
    process,
    seaweed::{ACCESS_KEY, BUCKET, SECRET_KEY, Seaweed},
    sweep,
    trivial::write_wasm,
};
use anyhow::{Context as _, ensure};
use std::{
    fs::{self, File},
    io::{self, Read as _},
    path::{Path, PathBuf},
    process::Command,
    time::Duration,
};
use xtask_lib::steps::Steps;

const LIMIT: Duration = Duration::from_secs(3_600);
const MAX_FILE_MIB: u64 = 16;
const MIN_FILES: u64 = 64;

pub(crate) fn run(env: &BenchEnv, steps: &Steps) -> anyhow::Result<Vec<Figure>> {
    let mib = env.full_or_quick(2_560, 320);
    let mut figures: Vec<_> = transfers(env, steps, mib / 5)?.map(Figure::printed).into();
    figures.push(beyond_the_quota(env, steps, mib)?.printed());
    Ok(figures)
}

fn transfers(env: &BenchEnv, steps: &Steps, mib: u64) -> anyhow::Result<[Figure; 3]> {
    let (weed, lab) = (Seaweed::start(env, steps)?, Lab::start(env, 0)?);
    lab.add_tier(&weed, &env.unused_path("key"))?;
    lab.write_files(mib)?;
    lab.polity("name set data ./files")?;
    let remote = format!("weed:{BUCKET}/rclone");
    let their_up = lab.time(&mut weed.rclone(&["copy", "files", &remote]))?;
    let their_down = lab.time(&mut weed.rclone(&["copy", &remote, "copy"]))?;
    let up = lab.make_cold()?;
    let down = lab.polity("storage recall data")?;
    ensure!(lab.hot_share()? == 1.0, "the recall has left data cold");
    let hot = lab.sweep("hot")?;
    lab.make_cold()?;
    let cold = lab.sweep("cold")?;
    lab.time(Command::new("diff").args(["-r", "hot/.polity/stdout", "cold/.polity/stdout"]))?;
    lab.destroy()?;

    let beside_rclone = |title, ours, theirs| {
        let rclone = Figure::new("rclone copy").with("", rate(mib, theirs), Unit::BytesPerS);
        Figure::new(format!("{mib} MiB {title}"))
            .with("", rate(mib, ours), Unit::BytesPerS)
            .ratio_goal("", Goal::AtLeast(0.8))
            .compared_with(&rclone)
    };
    Ok([
        beside_rclone("to the cold tier, encrypted and read back", up, their_up),
        beside_rclone("from the cold tier", down, their_down),
        Figure::new(format!("a sweep over {mib} MiB"))
            .with("cold", cold * 1e3, Unit::Ms)
            .with("fetching alone", down * 1e3, Unit::Ms)
            .with("computing alone", hot * 1e3, Unit::Ms)
            .with("cold over the longer of these", cold / down.max(hot), Unit::Ratio)
            .goal("cold over the longer of these", Goal::AtMost(1.2)),
    ])
}

fn beyond_the_quota(env: &BenchEnv, steps: &Steps, mib: u64) -> anyhow::Result<Figure> {
    let (weed, key, quota_mib) = (Seaweed::start(env, steps)?, env.unused_path("key"), mib / 5);
    let lab = Lab::start(env, quota_mib)?;
    lab.add_tier(&weed, &key)?;
    lab.write_files(mib)?;
    let cid = lab.cid_of_files()?;
    let put = lab.polity("name set data ./files")?;
    fs::remove_dir_all(lab.dir.join("files"))?;
    let sweep = lab.sweep("out")?;
    ensure!(lab.hot_share()? <= 0.2, "the node has exceeded its quota");
    lab.polity("storage tier sync cold")?;
    let memory = lab.network.home().peak_memory_bytes()?;
    lab.destroy()?;

    let lab = Lab::start(env, quota_mib)?;
    lab.add_tier(&weed, &key)?;
    let restore = lab.polity("storage tier restore cold --take-over")?;
    let get = lab.polity("get data -o files")?;
    ensure!(lab.cid_of_files()? == cid, "the restored files differ");
    lab.destroy()?;
    Ok(Figure::new(format!("{mib} MiB on a node with a quota of {quota_mib} MiB"))
        .with("put", rate(mib, put), Unit::BytesPerS)
        .with("sweep", rate(mib, sweep), Unit::BytesPerS)
        .with("peak memory", memory, Unit::Memory)
        .with("restore on a new node", restore * 1e3, Unit::Ms)
        .with("get on that node", rate(mib, get), Unit::BytesPerS))
}

fn rate(mib: u64, seconds: f64) -> f64 {
    (mib << 20) as f64 / seconds
}

/// A network, and the working directory of its user. Timed steps return seconds.
struct Lab<'a> {
    env: &'a BenchEnv,
    network: LocalNetwork,
    dir: PathBuf,
}

impl<'a> Lab<'a> {
    /// A quota of 0 is none.
    fn start(env: &'a BenchEnv, quota_mib: u64) -> anyhow::Result<Self> {
        let (homes, genesis) = LocalNetwork::found(env, 1, 1)?;
        let config = format!("[storage]\nquota_bytes = {}\n", quota_mib << 20);
        fs::write(homes[0].join("config.toml"), config)?;
        let dir = env.new_dir("lab")?;
        write_wasm(&dir, "checksum", include_str!("checksum.wat"))?;
        Ok(Self { env, network: LocalNetwork::start_founded(env, &homes, genesis)?, dir })
    }

    fn command(&self, line: &str) -> Command {
        self.network.home().polity(&line.split(' ').collect::<Vec<_>>())
    }

    fn polity(&self, line: &str) -> anyhow::Result<f64> {
        self.time(&mut self.command(line))
    }

    /// A step ends when its data is on the disk.
    fn time(&self, command: &mut Command) -> anyhow::Result<f64> {
        process::sync(&self.dir)?;
        let took = process::run(&self.env.scratch, command.current_dir(&self.dir), LIMIT)?.took;
        Ok((took + process::sync(&self.dir)?).as_secs_f64())
    }

    fn add_tier(&self, weed: &Seaweed, key: &Path) -> anyhow::Result<()> {
        let secret = self.dir.join("secret");
        fs::write(&secret, SECRET_KEY)?;
        let set = self.command("secret set s3").stdin(File::open(secret)?).output()?;
        ensure!(set.status.success(), "polity secret set: {set:?}");
        let mut add =
            self.command(&format!("storage tier add cold s3://{BUCKET}/tier --secret s3"));
        add.args(["--access-key", ACCESS_KEY, "--endpoint", &weed.endpoint, "--key-file"]).arg(key);
        self.time(&mut add).map(drop)
    }

    fn write_files(&self, mib: u64) -> anyhow::Result<()> {
        let count = mib.div_ceil(MAX_FILE_MIB).max(MIN_FILES);
        fs::create_dir(self.dir.join("files"))?;
        for number in 0..count {
            let mut file = File::create(self.dir.join(format!("files/{number}.bin")))?;
            io::copy(&mut File::open("/dev/urandom")?.take((mib << 20) / count), &mut file)?;
        }
        Ok(())
    }

    fn cid_of_files(&self) -> anyhow::Result<String> {
        let mut put = self.command("put --only-hash files");
        Ok(process::run(&self.env.scratch, put.current_dir(&self.dir), LIMIT)?.stdout)
    }

    fn make_cold(&self) -> anyhow::Result<f64> {
        let seconds = self.polity("storage move data --to cold")?;
        ensure!(self.hot_share()? < 0.01, "the move has left data hot");
        Ok(seconds)
    }

    fn hot_share(&self) -> anyhow::Result<f64> {
        let found = self.network.home().query(self.env, &["storage", "where", "data"])?;
        let number = |field| found[field].as_f64().with_context(|| found.to_string());
        Ok(number("hot_bytes")? / number("bytes")?)
    }

    /// Also verifies the results, outside of the measured time.
    fn sweep(&self, out: &str) -> anyhow::Result<f64> {
        let line = "run checksum.wasm --each data/*.bin --arg {} --verify single";
        let seconds = self.polity(&format!("{line} --seed {out} -o {out}"))?;
        sweep::verify(self.env, &self.dir.join(out), &self.network.genesis)?;
        Ok(seconds)
    }

    /// Kills the nodes, and deletes everything but their logs.
    fn destroy(mut self) -> anyhow::Result<()> {
        for node in &mut self.network.nodes {
            node.kill()?;
            fs::remove_dir_all(&node.data)?;
        }
        Ok(fs::remove_dir_all(self.dir)?)
    }
}
