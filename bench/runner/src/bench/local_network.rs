//! Nodes of different owners as real processes on this machine, each with its own directory.

use super::{
    bench_env::BenchEnv,
    process::{self, tail, until},
    usage::{cpu_seconds, memory_bytes},
};
use anyhow::{Context as _, bail, ensure};
use serde_json::Value;
use std::{
    cell::RefCell,
    collections::BTreeSet,
    fs::{self, File},
    net::{Ipv4Addr, TcpListener, UdpSocket},
    os::unix::{fs::DirBuilderExt as _, process::CommandExt as _},
    path::{Path, PathBuf},
    process::{Child, ChildStdin, Command, Stdio, id as process_id},
    time::{Duration, Instant},
};

/// Ports for nodes, below the range that the system uses for outgoing connections.
const PORTS: std::ops::Range<u16> = 10_000..30_000;
/// How long nodes may take to start and find each other, or to stop.
const MAX_START: Duration = Duration::from_secs(60);
/// How long a short command may take.
const MAX_COMMAND: Duration = Duration::from_secs(60);
/// A node of a large network is connected to a few others only, so it is ready with this many parties.
const MAX_AWAITED_PARTIES: u64 = 8;

/// One node. Its process ends when its stdin closes, and so at the latest with this program.
pub(crate) struct Node {
    /// Its data directory.
    pub(crate) data: PathBuf,
    polity: PathBuf,
    log: PathBuf,
    /// The arguments of every start after the first one.
    restart_args: Vec<String>,
    child: Child,
    _stdin: Option<ChildStdin>,
}

/// Nodes that share a genesis.
pub(crate) struct LocalNetwork {
    /// The validators first.
    pub(crate) nodes: Vec<Node>,
    /// The genesis file.
    pub(crate) genesis: PathBuf,
}

impl LocalNetwork {
    /// Founds a polity of `nodes` owners with one node each, of which the first `validators` are
    /// validators. Starts the nodes and waits until each one is ready.
    pub(crate) fn start(env: &BenchEnv, nodes: usize, validators: usize) -> anyhow::Result<Self> {
        let (homes, genesis) = Self::found(env, nodes, validators)?;
        Self::start_founded(env, &homes, genesis)
    }

    /// Founds a polity without starting its nodes. Returns their data directories and the genesis
    /// file.
    pub(crate) fn found(
        env: &BenchEnv,
        nodes: usize,
        validators: usize,
    ) -> anyhow::Result<(Vec<PathBuf>, PathBuf)> {
        Self::found_with(env, nodes, &["--validators", &validators.to_string()])
    }

    /// Like [`LocalNetwork::found`], for a polity whose nodes may [misbehave](Node::misbehave).
    pub(crate) fn found_demonstration(
        env: &BenchEnv,
        nodes: usize,
        validators: usize,
    ) -> anyhow::Result<(Vec<PathBuf>, PathBuf)> {
        Self::found_with(env, nodes, &["--validators", &validators.to_string(), "--demonstration"])
    }

    fn found_with(
        env: &BenchEnv,
        nodes: usize,
        options: &[&str],
    ) -> anyhow::Result<(Vec<PathBuf>, PathBuf)> {
        let dir = env.new_dir("network")?;
        let mut homes = Vec::new();
        let mut lines = String::new();
        for (number, port) in (1..=nodes).zip(free_ports(&env.used_ports, nodes)?) {
            let data = dir.join(format!("owner-{number}"));
            let line = founding_line(env, &data, port)?;
            lines.push_str(&line);
            lines.push('\n');
            homes.push(data);
        }
        let (file, genesis) = (dir.join("lines.txt"), dir.join("genesis.polity"));
        fs::write(&file, lines).with_context(|| file.display().to_string())?;
        let mut found = Command::new(&env.polity);
        found.arg("found").arg(&file).args(options).arg("-o");
        process::run(&env.scratch, found.arg(&genesis), MAX_COMMAND)?;
        Ok((homes, genesis))
    }

    /// Starts the nodes of a polity that was founded before, and waits until each one is ready.
    pub(crate) fn start_founded(
        env: &BenchEnv,
        homes: &[PathBuf],
        genesis: PathBuf,
    ) -> anyhow::Result<Self> {
        Self::start_with_binary(env, &env.polity, homes, genesis)
    }

    /// Like [`LocalNetwork::start_founded`], with another program for the nodes and their clients.
    pub(crate) fn start_with_binary(
        env: &BenchEnv,
        polity: &Path,
        homes: &[PathBuf],
        genesis: PathBuf,
    ) -> anyhow::Result<Self> {
        let nodes = homes.iter().map(|home| Node::start_founded(polity, home, &genesis));
        let mut network = Self { nodes: nodes.collect::<anyhow::Result<_>>()?, genesis };
        let parties = network.nodes.len() as u64;
        for node in &mut network.nodes {
            node.wait_until_ready(env, parties)?;
        }
        Ok(network)
    }

    /// Starts another machine of the last owner, which joins the owner's cluster.
    pub(crate) fn start_machine(&self, env: &BenchEnv) -> anyhow::Result<Node> {
        let first = self.nodes.last().context("the network has no nodes")?;
        let node = Self::join(env, first.polity(&["cluster", "add"]), 2)?;
        // Benches submit jobs on every machine, which needs the owner's key.
        let (from, to) = (first.data.join("owner.key"), node.data.join("owner.key"));
        fs::copy(&from, &to).with_context(|| to.display().to_string())?;
        Ok(node)
    }

    /// Starts the node of a new owner, which the first one invites.
    pub(crate) fn start_invited_owner(&self, env: &BenchEnv) -> anyhow::Result<Node> {
        Self::join(env, self.home().polity(&["invite"]), self.nodes.len() as u64)
    }

    /// Starts `count` machines of the first owner with its settings, and does not wait for them. They
    /// start together, so that their admissions share blocks.
    pub(crate) fn start_devices(&self, env: &BenchEnv, count: usize) -> anyhow::Result<Vec<Node>> {
        let home = self.home();
        let invite = |_| write_line(env, home.polity(&["invite", "--mine"]));
        let lines = (0..count).map(invite).collect::<anyhow::Result<Vec<_>>>()?;
        let files = [home.data.join("config.toml")];
        lines.iter().map(|line| Self::start_joining(env, line, &files)).collect()
    }

    /// Starts a node with the line that a command prints, and waits until it sees `parties`.
    fn join(env: &BenchEnv, invite: Command, parties: u64) -> anyhow::Result<Node> {
        let mut node = Self::start_joining(env, &write_line(env, invite)?, &[])?;
        node.wait_until_ready(env, parties)?;
        Ok(node)
    }

    /// Starts a node with the invitation in the file `line`, and with copies of `files`.
    fn start_joining(env: &BenchEnv, line: &Path, files: &[PathBuf]) -> anyhow::Result<Node> {
        let data = env.new_dir("machine")?.join("node");
        fs::DirBuilder::new().mode(0o700).create(&data)?;
        for file in files {
            let copy = data.join(file.file_name().context("a file has no name")?);
            fs::copy(file, copy).with_context(|| file.display().to_string())?;
        }
        let restart_args = listen_args(env)?;
        let join = ["--join".to_string(), format!("@{}", line.display())];
        let args: Vec<_> = join.into_iter().chain(restart_args.clone()).collect();
        Node::start(&env.polity, &data, &args, restart_args)
    }

    /// The node to which benches submit jobs.
    pub(crate) fn home(&self) -> &Node {
        &self.nodes[0]
    }
}

/// Writes the line that a command prints to a new file.
fn write_line(env: &BenchEnv, mut invite: Command) -> anyhow::Result<PathBuf> {
    let line = process::run(&env.scratch, &mut invite, MAX_COMMAND)?.stdout;
    let file = env.new_dir("line")?.join("line.txt");
    fs::write(&file, line).with_context(|| file.display().to_string())?;
    Ok(file)
}

/// Creates the keys of an owner and a node, and returns the founding line with the node's address.
fn founding_line(env: &BenchEnv, data: &Path, port: u16) -> anyhow::Result<String> {
    let mut show = Command::new(&env.polity);
    show.args(["key", "show", "--json", "--address", "127.0.0.1", "--listen"]);
    show.arg(format!("/ip4/127.0.0.1/udp/{port}/quic-v1")).arg("--data").arg(data);
    let shown: Value =
        serde_json::from_str(&process::run(&env.scratch, &mut show, MAX_COMMAND)?.stdout)?;
    Ok(shown["founding_line"].as_str().context("polity key show: no founding_line")?.into())
}

fn listen_args(env: &BenchEnv) -> anyhow::Result<Vec<String>> {
    Ok(vec![
        "--listen".into(),
        format!("/ip4/127.0.0.1/udp/{}/quic-v1", free_ports(&env.used_ports, 1)?[0]),
    ])
}

/// Different free ports. None is in the range that the system uses for outgoing connections: else
/// another program could take the port while its node is down. `used` has the ports of earlier calls,
/// whose nodes may not listen yet.
pub(super) fn free_ports(used: &RefCell<BTreeSet<u16>>, count: usize) -> anyhow::Result<Vec<u16>> {
    let is_free = |port: u16| {
        let address = (Ipv4Addr::LOCALHOST, port);
        UdpSocket::bind(address).is_ok() && TcpListener::bind(address).is_ok()
    };
    // Two benches that run at the same time start to search at different ports.
    let offset = u16::try_from(process_id() % 1_000)? * 15;
    let candidates = (PORTS.start + offset..PORTS.end).chain(PORTS.start..PORTS.start + offset);
    let candidates = candidates.filter(|port| used.borrow_mut().insert(*port));
    let ports: Vec<u16> = candidates.filter(|port| is_free(*port)).take(count).collect();
    ensure!(ports.len() == count, "too few free ports on this machine");
    Ok(ports)
}

impl Node {
    /// Sets `misbehave` in a data directory, before its node starts.
    pub(crate) fn misbehave(data: &Path, how: &str) -> anyhow::Result<()> {
        let path = data.join("config.toml");
        fs::write(&path, format!("misbehave = {how:?}\n"))
            .with_context(|| path.display().to_string())
    }

    /// Starts a node that was founded with its polity.
    pub(crate) fn start_founded(
        polity: &Path,
        data: &Path,
        genesis: &Path,
    ) -> anyhow::Result<Self> {
        let args = vec!["--genesis".to_string(), genesis.display().to_string()];
        Self::start(polity, data, &args.clone(), args)
    }

    /// Starts a node with `args`. Later starts use `restart_args`.
    fn start(
        polity: &Path,
        data: &Path,
        args: &[String],
        restart_args: Vec<String>,
    ) -> anyhow::Result<Self> {
        let log = data.with_extension("log");
        let mut child = spawn(polity, data, &log, args)?;
        let stdin = child.stdin.take();
        Ok(Self {
            data: data.into(),
            polity: polity.into(),
            log,
            restart_args,
            child,
            _stdin: stdin,
        })
    }

    /// Starts the node again after its process has ended. Does not wait until it is ready.
    pub(crate) fn start_again(&mut self) -> anyhow::Result<()> {
        self.child = spawn(&self.polity, &self.data, &self.log, &self.restart_args)?;
        self._stdin = self.child.stdin.take();
        Ok(())
    }

    /// Like [`Node::start_again`], with another program for the node and its clients.
    pub(crate) fn start_again_with(&mut self, polity: &Path) -> anyhow::Result<()> {
        self.polity = polity.into();
        self.start_again()
    }

    pub(crate) fn pid(&self) -> u32 {
        self.child.id()
    }

    /// A file in the process's directory of `/proc`.
    pub(crate) fn proc_file(&self, name: &str) -> anyhow::Result<String> {
        let path = format!("/proc/{}/{name}", self.pid());
        fs::read_to_string(&path).context(path)
    }

    /// Processor time of the process so far.
    pub(crate) fn cpu_seconds(&self) -> anyhow::Result<f64> {
        cpu_seconds(&self.proc_file("stat")?)
    }

    /// The largest resident memory of the process so far.
    pub(crate) fn peak_memory_bytes(&self) -> anyhow::Result<f64> {
        memory_bytes(&self.proc_file("status")?, "VmHWM")
    }

    /// A `polity` command that uses this node's directory.
    pub(crate) fn polity(&self, args: &[&str]) -> Command {
        let mut command = Command::new(&self.polity);
        command.args(args).arg("--data").arg(&self.data);
        command
    }

    /// Runs a short `polity` command with `--json`, and returns what it prints.
    pub(crate) fn query(&self, env: &BenchEnv, args: &[&str]) -> anyhow::Result<Value> {
        let output =
            process::run(&env.scratch, self.polity(args).arg("--json"), MAX_COMMAND)?.stdout;
        serde_json::from_str(&output).with_context(|| output)
    }

    /// Fails if the process has ended.
    pub(crate) fn check_running(&mut self) -> anyhow::Result<()> {
        match self.child.try_wait()? {
            Some(status) => bail!("a node ended with {status}\n{}", self.log_tail()),
            None => Ok(()),
        }
    }

    /// Waits until a new node has opened its API, which it does after it has joined. This starts no
    /// client, and so takes no processor time from the nodes.
    pub(crate) fn wait_for_api(&mut self, limit: Duration) -> anyhow::Result<()> {
        let opened = until("a node to open its API", limit, || {
            self.check_running()?;
            Ok(self.data.join("api.json").try_exists()?.then_some(()))
        });
        opened.with_context(|| self.log_tail())
    }

    /// Waits until the node is admitted and sees this many parties.
    pub(crate) fn wait_until_ready(&mut self, env: &BenchEnv, parties: u64) -> anyhow::Result<()> {
        let parties = parties.min(MAX_AWAITED_PARTIES);
        let end = Instant::now() + MAX_START;
        until("nodes to find each other", MAX_START, || {
            self.check_running()?;
            // The command fails until the API of the node is open.
            let Ok(status) = self.query(env, &["node", "describe"]) else {
                ensure!(Instant::now() < end, "a node does not answer\n{}", self.log_tail());
                return Ok(None);
            };
            let count = |field: &str| status[field].as_u64().unwrap_or_default();
            let seen = count("parties").min(count("peers") + 1);
            Ok((status["admitted"] == true && seen >= parties).then_some(()))
        })
    }

    /// The end of the node's log.
    fn log_tail(&self) -> String {
        let text = fs::read_to_string(&self.log).unwrap_or_else(|error| error.to_string());
        tail(&text).into()
    }

    /// Ends the process at once, as a power failure would.
    pub(crate) fn kill(&mut self) -> anyhow::Result<()> {
        self.child.kill()?;
        self.child.wait()?;
        Ok(())
    }

    /// Stops the node in an orderly way, and waits for its end.
    pub(crate) fn shut_down(&mut self) -> anyhow::Result<()> {
        self._stdin = None;
        until("a node to stop", MAX_START, || Ok(self.child.try_wait()?)).map(drop)
    }

    /// The log file.
    pub(crate) fn log_path(&self) -> &Path {
        &self.log
    }
}

fn spawn(polity: &Path, data: &Path, log: &Path, args: &[String]) -> anyhow::Result<Child> {
    let file = File::options().create(true).append(true).open(log);
    let file = file.with_context(|| log.display().to_string())?;
    let mut command = Command::new(polity);
    command.args(["up", "--exit-with-stdin", "--data"]).arg(data).args(args);
    command.stdin(Stdio::piped()).stdout(file.try_clone()?).stderr(file);
    // In a process group of its own the node does not receive Ctrl-C. It ends with this program.
    command.process_group(0).spawn().context("polity up")
}

impl Drop for Node {
    fn drop(&mut self) {
        // The process may have ended already.
        let _killed = self.child.kill();
        let _waited = self.child.wait();
    }
}

#[cfg(test)]
mod tests {
    use super::free_ports;
    use std::{cell::RefCell, collections::BTreeSet};

    #[test]
    fn free_ports_are_different() {
        let used = RefCell::default();
        let ports = [8, 8].map(|count| free_ports(&used, count).expect("free ports")).concat();
        assert_eq!(ports.iter().collect::<BTreeSet<_>>().len(), 16);
    }
}
