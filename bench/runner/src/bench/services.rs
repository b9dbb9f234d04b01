//! The bench `services`: the start of a box beside runc, calls, idle services, tasks in boxes, and state.

use super::{
    bench_env::BenchEnv,
    figure::{Figure, Goal, Unit},
    idle::memory_bytes,
    local_network::LocalNetwork,
    process,
    sample::Sample,
};
use anyhow::{Context as _, ensure};
use serde_json::Value;
use std::{
    fs,
    io::{Read as _, Write as _},
    net::TcpStream,
    path::Path,
    process::Command,
    time::{Duration, Instant},
};
use xtask_lib::steps::Steps;

const LIMIT: Duration = Duration::from_secs(600);
/// A module with a memory and an empty `_start`.
pub(super) const EMPTY_MODULE: &[u8] =
    b"\0asm\x01\0\0\0\x01\x04\x01\x60\0\0\x03\x02\x01\0\x05\x03\x01\0\x01\
    \x07\x13\x02\x06memory\x02\0\x06_start\0\0\x0a\x04\x01\x02\0\x0b";
/// The unit of `/proc/stat`.
const TICK_MS: f64 = 10.0;

struct Bench<'a> {
    env: &'a BenchEnv,
    network: LocalNetwork,
}

pub(crate) fn run(env: &BenchEnv, _steps: &Steps) -> anyhow::Result<Vec<Figure>> {
    let bench = Bench { env, network: LocalNetwork::start(env, 1, 1)? };
    let dir = env.new_dir("box")?;
    fs::create_dir(dir.join("rootfs"))?;
    fs::copy("/bin/busybox", dir.join("rootfs/true"))
        .context("Debian: apt-get install busybox-static runc")?;
    fs::write(dir.join("service.toml"), "image = 'rootfs'\nfiles = []\nentry = ['/true']")?;
    let mut figures = bench.starts(&dir)?;
    figures.extend(bench.wasm_services()?);
    figures.push(bench.tasks(&dir)?);
    drop(bench);
    figures.push(failover(env)?);
    figures.extend(super::service_state::run(env)?);
    Ok(figures)
}

impl Bench<'_> {
    fn polity(&self, args: &[&str]) -> anyhow::Result<String> {
        Ok(process::run(&self.env.scratch, &mut self.network.home().polity(args), LIMIT)?.stdout)
    }

    /// Runs a service, and returns its address.
    fn publish(&self, name: &str, path: &Path, options: &[&str]) -> anyhow::Result<String> {
        self.polity(
            &[&["service", "run", &path.to_string_lossy(), "--name", name], options].concat(),
        )?;
        let url = self.polity(&["service", "publish", name, "--listen", "127.0.0.1:0"])?;
        let address = url.trim().trim_start_matches("http://").trim_end_matches('/').to_string();
        let began = Instant::now();
        while let Err(error) = call(&address) {
            ensure!(began.elapsed() < LIMIT, "{error:#}");
        }
        Ok(address)
    }

    fn starts(&self, dir: &Path) -> anyhow::Result<Vec<Figure>> {
        let address = self.publish("true", dir, &[])?;
        let count = self.env.full_or_quick(1_000, 50);
        let before = self.traces()?;
        let runc = |args: &[&str]| {
            let mut command = Command::new("runc");
            command.arg("--root").arg(dir.join("state")).args(args).current_dir(dir);
            command
        };
        ensure!(runc(&["spec"]).status()?.success(), "runc wrote no description");
        let mut spec: Value = serde_json::from_slice(&fs::read(dir.join("config.json"))?)?;
        (spec["process"]["terminal"], spec["process"]["args"]) = (false.into(), ["/true"].into());
        fs::write(dir.join("config.json"), spec.to_string())?;
        let (mut ours, mut theirs) = (Vec::new(), Vec::new());
        for n in 0..count {
            ours.push(call(&address)?);
            if n % 5 == 0 {
                let began = Instant::now();
                ensure!(
                    runc(&["run", &format!("polity-bench-{n}")]).status()?.success(),
                    "runc failed"
                );
                theirs.push(began.elapsed());
            }
        }
        let ours = Sample::of_times(&ours)?;
        let theirs = Sample::of_times(&theirs)?;
        let after = self.traces()?;
        let left = after
            .iter()
            .zip(before)
            .map(|(after, before)| after.saturating_sub(before))
            .sum::<usize>();
        Ok(vec![
            Figure::new(format!("a box with `true`, from a call to its answer ({count} times)"))
                .with_times(&ours)
                .goal("p50", Goal::AtMost((1.2 * theirs.median()).min(50.0)))
                .compared_with(&Figure::new("`runc run`, in turn").with_times(&theirs)),
            Figure::new("processes, mounts, control groups and files left after these")
                .with("", left as f64, Unit::Count)
                .goal("", Goal::AtMost(0.0)),
        ])
    }

    /// Counts the processes, mounts, control groups and files that a box could leave behind.
    fn traces(&self) -> anyhow::Result<Vec<usize>> {
        let pid = self.network.home().pid();
        let data = self.network.home().data.display().to_string();
        let count = |line: String| {
            Ok(Command::new("sh")
                .args(["-c", &line])
                .output()?
                .stdout
                .split(u8::is_ascii_whitespace)
                .count())
        };
        let groups = format!("find /sys/fs/cgroup -name 'polity-box-{pid}-*'");
        [
            format!("cat /proc/{pid}/task/*/children"),
            "cat /proc/mounts".into(),
            groups,
            format!("find '{data}/boxes'"),
        ]
        .into_iter()
        .map(count)
        .collect()
    }

    fn wasm_services(&self) -> anyhow::Result<Vec<Figure>> {
        let dir = self.env.new_dir("wasm")?;
        // A custom section makes each program distinct.
        let write = |n: u8| {
            let path = dir.join(format!("empty-{n}.wasm"));
            fs::write(&path, [EMPTY_MODULE, &[0, 3, 1, b'n', n]].concat()).map(|()| path)
        };
        let address = self.publish("empty", &write(0)?, &[])?;
        let count = self.env.full_or_quick(2_000, 200);
        let calls = (0..count).map(|_| call(&address)).collect::<anyhow::Result<Vec<_>>>()?;
        let resident = || memory_bytes(&self.network.home().proc_file("status")?, "VmRSS");
        let before = resident()?;
        for n in 1..=100 {
            self.polity(&["service", "run", &write(n)?.to_string_lossy()])?;
        }
        let added = resident()? - before;
        (1..=100).try_for_each(|n| {
            self.polity(&["service", "remove", &format!("empty-{n}"), "--force"]).map(drop)
        })?;
        Ok(vec![
            Figure::new(format!("a call of a Wasm service, with a new connection ({count} times)"))
                .with_times(&Sample::of_times(&calls)?)
                .goal("p50", Goal::AtMost(5.0)),
            Figure::new("100 idle Wasm services add")
                .with("", added, Unit::Memory)
                .goal("", Goal::AtMost(f64::from(50 << 20))),
        ])
    }

    fn tasks(&self, dir: &Path) -> anyhow::Result<Figure> {
        let cid = self.polity(&["service", "pack", &dir.to_string_lossy()])?;
        let count = self.env.full_or_quick(1_000, 100);
        let output = self.env.unused_path("out");
        let before = busy_ms()?;
        let began = Instant::now();
        self.polity(&[
            "run",
            &format!("box:{}", cid.trim()),
            "--array",
            &count.to_string(),
            "-o",
            &output.to_string_lossy(),
        ])?;
        Ok(Figure::new(format!("`polity run box:` with {count} tasks of `true`"))
            .with("processor time for each", (busy_ms()? - before) / count as f64, Unit::Ms)
            .with("rate", count as f64 / began.elapsed().as_secs_f64(), Unit::PerS)
            .goal("processor time for each", Goal::AtMost(60.0))
            .note("of the whole machine"))
    }
}

/// The time from the death of a node to the first answer of its service, with its state, from another one.
fn failover(env: &BenchEnv) -> anyhow::Result<Figure> {
    let mut network = LocalNetwork::start(env, 3, 1)?;
    for node in &mut network.nodes[1..] {
        node.shut_down()?;
        fs::write(node.data.join("config.toml"), "[services]\naccept_boxes = 'all'\n")?;
        node.start_again()?;
        node.wait_until_ready(env, 3)?;
    }
    let dir = env.new_dir("web")?;
    fs::copy("/bin/busybox", dir.join("sh"))?;
    let script = "echo started >> /data/index.html; exec /httpd -f -p 80 -h /data";
    fs::hard_link(dir.join("sh"), dir.join("httpd"))?;
    let description =
        format!("entry = ['/sh', '-c', \"{script}\"]\nstate = ['/data']\n[slot.http]\nport = 80");
    fs::write(dir.join("service.toml"), description)?;
    let mut keys = Vec::new();
    for node in &network.nodes[1..] {
        keys.push(
            node.query(env, &["status"])?["node"]
                .as_str()
                .context("a node has no key")?
                .to_string(),
        );
    }
    let mut bench = Bench { env, network };
    let options = ["--node", &keys[0], "--node", &keys[1], "--snapshot-every", "1s"];
    let address = bench.publish("web", &dir, &options)?;
    let began = Instant::now();
    let host = loop {
        let service = bench.network.home().query(env, &["service", "explain", "web"])?;
        if service["states"]["0"].is_object() {
            break keys.iter().position(|key| service["instances"][0]["node"] == **key);
        }
        ensure!(began.elapsed() < LIMIT, "the service has no snapshot");
    };
    bench.network.nodes[1 + host.context("the service runs on neither node")?].kill()?;
    Ok(Figure::new("a service with state answers after `kill -9` of its node")
        .with("", call(&address)?.as_secs_f64() * 1_000.0, Unit::Ms)
        .goal("", Goal::AtMost(10_000.0)))
}

fn call(address: &str) -> anyhow::Result<Duration> {
    let began = Instant::now();
    let mut stream = TcpStream::connect(address)?;
    let mut answer = String::new();
    stream.set_read_timeout(Some(LIMIT))?;
    stream.write_all(b"GET / HTTP/1.1\r\nhost: bench\r\nconnection: close\r\n\r\n")?;
    stream.read_to_string(&mut answer)?;
    ensure!(answer.starts_with("HTTP/1.1 200"), "{answer}");
    Ok(began.elapsed())
}

/// The time that all cores have spent in programs, in the kernel and in interrupts.
fn busy_ms() -> anyhow::Result<f64> {
    let stat = fs::read_to_string("/proc/stat")?;
    let ticks =
        stat.split_whitespace().skip(1).take(7).map(str::parse).collect::<Result<Vec<f64>, _>>()?;
    Ok(TICK_MS * (ticks.iter().sum::<f64>() - ticks[3] - ticks[4]))
}
