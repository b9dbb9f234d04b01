//! The command `durable`: spreads a large object over six local nodes of six owners with the
//! erasure code 4+2, kills two of them, reads the object, waits for its repair, and reads it again.

use crate::bench::{
    bench_env::{self, BenchEnv},
    local_network::LocalNetwork,
    process::{self, until},
};
use anyhow::{Context as _, bail};
use serde_json::Value;
use std::{
    fs::{self, File},
    io::{self, Read},
    path::PathBuf,
    time::{Duration, Instant},
};
use xtask_lib::{project::Project, steps::Steps};

/// One for each of the 4+2 shards of a group.
const NODES: usize = 6;
/// Indexes of the nodes that are killed. Node 0 stays, because it is the only validator. The first
/// of these stores the object, so its whole copy is lost with it.
const KILLED: [usize; 2] = [1, 2];
/// Indexes of the nodes that read the object: one before the repair, one after it.
const READERS: [usize; 2] = [4, 5];
/// `durability.grace_ms` of the nodes: the time after which they replace a lost holder.
const GRACE: Duration = Duration::from_secs(20);
/// How long each command, and the repair, may take.
const LIMIT: Duration = Duration::from_secs(1_800);
const MIB: usize = 1 << 20;

#[derive(Debug, PartialEq, Eq)]
struct Options {
    /// Size of the object in MiB.
    mib: usize,
    build: bool,
    dir: PathBuf,
}

impl Options {
    fn parse(args: &[String]) -> anyhow::Result<Self> {
        let mut options = Self { mib: 1_024, build: true, dir: std::env::temp_dir() };
        let mut args = args.iter();
        while let Some(arg) = args.next() {
            match arg.as_str() {
                "--no-build" => options.build = false,
                "--dir" => options.dir = args.next().context("--dir needs a directory")?.into(),
                "--mib" => {
                    let mib = args.next().and_then(|mib| mib.parse().ok());
                    options.mib = mib.filter(|mib| *mib > 0).context("--mib needs a number")?;
                }
                other => bail!("durable takes --mib N, --no-build and --dir DIR, not {other}"),
            }
        }
        Ok(options)
    }
}

/// Runs the whole scenario, and prints how long each part takes.
pub(crate) fn run(project: &Project, steps: &mut Steps, args: &[String]) -> anyhow::Result<()> {
    let options = Options::parse(args)?;
    if options.build {
        bench_env::build_binaries(steps, std::iter::empty())?;
    }
    let env = BenchEnv::new(project, &options.dir, false)?;
    let mut scenario = Scenario::start(&env, options.mib)?;
    scenario.put_and_protect()?;
    scenario.kill_holders()?;
    let killed_at = Instant::now();
    scenario.read(READERS[0], "read without the killed nodes")?;
    scenario.wait_for_repair(killed_at)?;
    scenario.collect_garbage()?;
    scenario.read(READERS[1], "read from shards only")?;
    scenario.print_memory()
}

/// The nodes and the object.
struct Scenario<'a> {
    env: &'a BenchEnv,
    network: LocalNetwork,
    file: PathBuf,
    size_bytes: u64,
    /// The CID of the object, once it is stored.
    root: String,
}

impl<'a> Scenario<'a> {
    /// Starts the nodes, and writes a file with random bytes.
    fn start(env: &'a BenchEnv, mib: usize) -> anyhow::Result<Self> {
        let (homes, genesis) = LocalNetwork::found(env, NODES, 1)?;
        for home in &homes {
            let settings =
                format!("[durability]\ngrace_ms = {}\npace_bytes = 0\n", GRACE.as_millis());
            fs::write(home.join("config.toml"), settings)?;
        }
        let network = LocalNetwork::start_founded(env, &homes, genesis)?;
        let file = env.new_dir("object")?.join("object");
        let size_bytes = (mib * MIB) as u64;
        let mut object = File::create(&file)?;
        io::copy(&mut File::open("/dev/urandom")?.take(size_bytes), &mut object)?;
        object.sync_all()?;
        println!("{NODES} nodes of {NODES} owners; an object of {mib} MiB");
        Ok(Self { env, network, file, size_bytes, root: String::new() })
    }

    fn put_and_protect(&mut self) -> anyhow::Result<()> {
        let node = &self.network.nodes[KILLED[0]];
        let mut put = node.polity(&["put"]);
        let put = process::run(&self.env.scratch, put.arg(&self.file), LIMIT)?;
        self.root = put.stdout.trim().to_string();
        print_rate("put", put.took, self.size_bytes);
        let mut protect = node.polity(&["storage", "protect", &self.root, "4+2"]);
        let protect = process::run(&self.env.scratch, &mut protect, LIMIT)?;
        print_rate("protected at 4+2", protect.took, self.size_bytes);
        self.print_locations()
    }

    /// Kills two holders of shards. One of them has the only whole copy.
    fn kill_holders(&mut self) -> anyhow::Result<()> {
        for index in KILLED {
            self.print_memory_of(index)?;
            self.network.nodes[index].kill()?;
        }
        println!("killed two nodes, among them the one with the only whole copy");
        Ok(())
    }

    /// Reads the object through a node into a file, and compares every byte with the original.
    fn read(&self, reader: usize, title: &str) -> anyhow::Result<()> {
        let out = self.env.unused_path("out");
        let mut get = self.network.nodes[reader].polity(&["get", &self.root]);
        let get = process::run(&self.env.scratch, get.arg("-o").arg(&out), LIMIT)?;
        let difference = first_difference(File::open(&self.file)?, File::open(&out)?)?;
        if let Some(offset) = difference {
            bail!("{title}: byte {offset} differs");
        }
        print_rate(&format!("{title}, every byte compared"), get.took, self.size_bytes);
        Ok(fs::remove_file(&out)?)
    }

    fn wait_for_repair(&self, killed_at: Instant) -> anyhow::Result<()> {
        let home = self.network.home();
        until("the repair of the object", LIMIT, || {
            let locations = home.query(self.env, &["storage", "where", &self.root])?;
            Ok(is_complete(&locations[0]).then_some(()))
        })?;
        let took = killed_at.elapsed();
        let grace = GRACE.as_secs();
        println!(
            "{:>7.1} s  from the kill to the end of the repair, including {grace} s of grace",
            took.as_secs_f64()
        );
        // Two of six shards are repaired. Each has the size of a quarter of the object.
        let repair = took.saturating_sub(GRACE);
        print_rate("repair, without the grace", repair, self.size_bytes / 2);
        self.print_locations()
    }

    /// Deletes unpinned blocks on all nodes, so that only the shards remain.
    fn collect_garbage(&self) -> anyhow::Result<()> {
        for (index, node) in self.network.nodes.iter().enumerate() {
            if !KILLED.contains(&index) {
                let mut collect = node.polity(&["storage", "gc", "--grace", "0s"]);
                process::run(&self.env.scratch, &mut collect, LIMIT)?;
            }
        }
        Ok(())
    }

    fn print_locations(&self) -> anyhow::Result<()> {
        let mut locate = self.network.home().polity(&["storage", "where", &self.root]);
        let output = process::run(&self.env.scratch, &mut locate, LIMIT)?;
        println!("\npolity storage where {}\n{}", self.root, output.stdout);
        Ok(())
    }

    fn print_memory(&self) -> anyhow::Result<()> {
        let alive = (0..NODES).filter(|index| !KILLED.contains(index));
        alive.into_iter().try_for_each(|index| self.print_memory_of(index))
    }

    /// Prints the peak memory of a node so far.
    fn print_memory_of(&self, index: usize) -> anyhow::Result<()> {
        let mib = self.network.nodes[index].peak_memory_bytes()? as usize / MIB;
        println!("node {}: at most {mib} MiB of memory", index + 1);
        Ok(())
    }
}

fn print_rate(title: &str, took: Duration, size_bytes: u64) {
    let seconds = took.as_secs_f64().max(1e-3);
    println!("{seconds:>7.1} s {:>6.0} MB/s  {title}", size_bytes as f64 / seconds / 1e6);
}

/// Whether every slot has a reachable holder with all of its shards.
fn is_complete(locations: &Value) -> bool {
    let Some(holders) = locations["holders"].as_array() else { return false };
    let slots = |holder: &Value| holder["slots"].as_array().map_or(0, Vec::len);
    let has_all_shards =
        |holder: &Value| holder["unreachable"].is_null() && holder["present"] == holder["shards"];
    holders.iter().map(slots).sum::<usize>() == NODES
        && holders.iter().all(has_all_shards)
        && locations["unreadable"] == 0
}

/// The offset of the first byte that differs. If one input is shorter, that is its length.
fn first_difference(mut one: impl Read, mut other: impl Read) -> anyhow::Result<Option<u64>> {
    let mut offset = 0;
    let (mut left, mut right) = (Vec::with_capacity(MIB), Vec::with_capacity(MIB));
    loop {
        left.clear();
        right.clear();
        (&mut one).take(MIB as u64).read_to_end(&mut left)?;
        (&mut other).take(MIB as u64).read_to_end(&mut right)?;
        if left != right {
            let same = left.iter().zip(&right).take_while(|(a, b)| a == b).count();
            return Ok(Some(offset + same as u64));
        }
        if left.is_empty() {
            return Ok(None);
        }
        offset += left.len() as u64;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn options_need_valid_values_and_unknown_ones_are_refused() {
        let parse = |line: &str| {
            Options::parse(&line.split_whitespace().map(str::to_string).collect::<Vec<_>>())
        };
        let some = parse("--mib 64 --no-build --dir /d").expect("the options are valid");
        assert_eq!(some, Options { mib: 64, build: false, dir: "/d".into() });
        assert!(parse("").is_ok_and(|options| options.mib == 1_024 && options.build));
        for wrong in ["--mib", "--mib 0", "--mib many", "--dir", "--gib 1"] {
            assert!(parse(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn the_first_difference_is_found_in_any_block() {
        let one = vec![7u8; 2 * MIB + 5];
        let difference =
            |other: &[u8]| first_difference(&one[..], other).expect("reading memory cannot fail");
        assert_eq!(difference(&one), None);
        let mut other = one.clone();
        other[MIB + 3] = 0;
        assert_eq!(difference(&other), Some(MIB as u64 + 3));
        assert_eq!(difference(&one[..2 * MIB]), Some(2 * MIB as u64), "the other input is shorter");
        assert_eq!(difference(&[&one[..], b"x"].concat()), Some(one.len() as u64));
    }

    #[test]
    fn an_object_is_complete_if_every_slot_has_a_reachable_holder_with_all_shards() {
        let holder = |slots: &[u64], present: u64, unreachable: Option<&str>| json!({ "slots": slots, "shards": 9, "present": present, "unreachable": unreachable });
        let locations = |last: Value| {
            let holders = json!([holder(&[0, 1, 2], 9, None), holder(&[3, 4], 9, None), last]);
            json!({ "holders": holders, "unreadable": 0 })
        };
        assert!(is_complete(&locations(holder(&[5], 9, None))));
        assert!(!is_complete(&locations(holder(&[5], 8, None))) && !is_complete(&json!(null)));
        assert!(!is_complete(&locations(holder(&[5], 0, Some("no connection")))));
        assert!(!is_complete(&locations(holder(&[], 9, None))), "a slot without a holder");
    }
}
