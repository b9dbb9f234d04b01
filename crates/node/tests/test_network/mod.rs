//! Starts real nodes as processes on loopback, each with its own directory, owner and keys.

#![allow(clippy::unwrap_used)]

pub(crate) mod api_client;
pub(crate) mod grpc_tools;
pub(crate) mod namespace;
pub(crate) mod nat_network;
pub(crate) mod planted;
#[path = "../../../products/streams/dataflow/tests/connectors/servers/ports.rs"]
pub(crate) mod ports;
pub(crate) mod split_network;
pub(crate) mod star_network;
mod wait;

pub(crate) use ports::free_port;
pub(crate) use wait::{MAX_WAIT, Watched, until, until_in_job, watch};

use identity::{NetworkId, SecretKey, Signed};
use namespace::CommandPrefix;
use protocol::{Founder, Genesis, Params, Time};
use rustix::process::{Pid, Signal, kill_process};
use std::{
    env,
    fs::{self, File},
    io::Write,
    net::SocketAddr,
    path::{Path, PathBuf},
    process::{Child, ChildStdin, Command, Output, Stdio},
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    thread,
    time::{SystemTime, UNIX_EPOCH},
};

/// The binary under test.
pub(crate) const POLITY: &str = env!("CARGO_BIN_EXE_polity");
/// Lines of each node's log that a failed test shows.
const LOG_LINES: usize = 40;
/// Even a slow machine makes this many blocks within [`MAX_WAIT`].
const BLOCKS_PER_WAIT: u64 = 20;

/// A program that ends at once with exit code 0.
pub(crate) const NOTHING: &str =
    r#"(module (memory (export "memory") 1) (func (export "_start")))"#;
/// A program that never ends.
pub(crate) const ENDLESS: &str =
    r#"(module (memory (export "memory") 1) (func (export "_start") (loop (br 0))))"#;

/// What a command printed, and how it ended.
#[derive(Debug)]
pub(crate) struct CommandOutput {
    pub(crate) code: Option<i32>,
    pub(crate) out: String,
    pub(crate) err: String,
}

impl From<Output> for CommandOutput {
    fn from(output: Output) -> Self {
        let text = |bytes: Vec<u8>| String::from_utf8_lossy(&bytes).into_owned();
        Self { code: output.status.code(), out: text(output.stdout), err: text(output.stderr) }
    }
}

impl CommandOutput {
    /// Fails the test if the command failed.
    #[track_caller]
    pub(crate) fn ok(self) -> Self {
        assert_eq!(self.code, Some(0), "{}\n{}", self.out, self.err);
        self
    }

    pub(crate) fn json(&self) -> serde_json::Value {
        serde_json::from_str(&self.out).unwrap_or_else(|e| panic!("{e}: {}", self.out))
    }
}

/// The directory of this crate. `env!` would rebuild the tests in every new clone.
pub(crate) fn crate_dir() -> PathBuf {
    env::var_os("CARGO_MANIFEST_DIR").expect("cargo sets it").into()
}

/// A number from the environment, where `cargo xtask soak` sets higher ones than the default.
pub(crate) fn env_number(name: &str, default: u64) -> u64 {
    let text = env::var(name).ok();
    text.map_or(default, |text| text.parse().unwrap_or_else(|e| panic!("{name}={text}: {e}")))
}

/// Sets a flag when it is dropped, even if the test panics.
pub(crate) struct SetOnDrop<'a>(pub(crate) &'a AtomicBool);

impl Drop for SetOnDrop<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::SeqCst);
    }
}

/// Checks that a command failed for this reason, whatever the line breaks in its message.
#[track_caller]
pub(crate) fn assert_refused(output: CommandOutput, reason: &str) {
    let words = output.err.split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(output.code != Some(0) && words.contains(reason), "{output:?}");
}

/// Runs a shell command that must succeed, and returns its output.
#[track_caller]
pub(crate) fn shell(dir: &Path, line: &str) -> String {
    CommandPrefix::default().shell(&format!("cd '{}'; {line}", dir.display()))
}

/// Runs a command line to its end.
pub(crate) fn polity(dir: &Path, args: &[&str]) -> CommandOutput {
    Command::new(POLITY).args(args).current_dir(dir).output().unwrap().into()
}

/// Sends a signal to a process that the test has started.
#[track_caller]
pub(crate) fn signal(pid: u32, signal: Signal) {
    kill_process(Pid::from_raw(pid.try_into().unwrap()).unwrap(), signal).unwrap();
}

/// Waits until each node sees exactly this many parties, including its own.
#[track_caller]
pub(crate) fn until_parties(nodes: &mut [Node], parties: u64) {
    for node in nodes {
        until(&format!("{} to see {parties} parties", node.data.display()), || {
            (node.status()?["parties"].as_u64()? == parties).then_some(())
        });
    }
}

/// The settings of a peer inside the test, which only dials.
pub(crate) fn probe_config() -> network::Config {
    network::Config {
        listen: Vec::new(),
        map_ports: false,
        search_locally: false,
        ..Default::default()
    }
}

/// An address on loopback at which a node can listen.
pub(crate) fn free_address() -> String {
    format!("/ip4/127.0.0.1/udp/{}/quic-v1", free_port())
}

/// A running node. It ends with the test, because its stdin closes. If it exits before, waits fail.
pub(crate) struct Node {
    pub(crate) data: PathBuf,
    prefix: CommandPrefix,
    child: Child,
    _stdin: Option<ChildStdin>,
    _watched: Arc<Watched>,
}

impl Node {
    /// Starts `polity up` in `data`; `stdin` is written to it first and kept open.
    pub(crate) fn up(data: &Path, args: &[&str], stdin: Option<&str>) -> Self {
        Self::up_with(&CommandPrefix::default(), data, args, stdin)
    }

    /// As [`Self::up`], with a command prefix, for example to enter namespaces.
    pub(crate) fn up_with(
        prefix: &CommandPrefix,
        data: &Path,
        args: &[&str],
        stdin: Option<&str>,
    ) -> Self {
        Self::up_with_binary(Path::new(POLITY), (prefix, data), args, stdin)
    }

    /// As [`Self::up`], on port 4870 of an emulated host.
    pub(crate) fn up_on(
        host: &links::Namespace,
        data: &Path,
        args: &[&str],
        stdin: Option<&str>,
    ) -> Self {
        let prefix = CommandPrefix::default().followed_by(&host.prefix());
        Self::up_with(&prefix, data, &[args, &["--listen", "4870"]].concat(), stdin)
    }

    /// As [`Self::up_with`], with another binary.
    pub(crate) fn up_with_binary(
        binary: &Path,
        (prefix, data): (&CommandPrefix, &Path),
        args: &[&str],
        stdin: Option<&str>,
    ) -> Self {
        let log =
            File::options().create(true).append(true).open(data.with_extension("log")).unwrap();
        let mut command = prefix.command(&binary.to_string_lossy());
        command.args(["up", "--exit-with-stdin", "--data"]).arg(data).args(args);
        command.stdin(Stdio::piped()).stdout(log.try_clone().unwrap()).stderr(log);
        let mut child = command.spawn().unwrap();
        let mut pipe = child.stdin.take().unwrap();
        if let Some(text) = stdin {
            pipe.write_all(text.as_bytes()).unwrap();
        }
        let _watched = watch(&child, &format!("the node in {}", data.display()));
        Self { data: data.into(), prefix: prefix.clone(), child, _stdin: Some(pipe), _watched }
    }

    /// Runs a command for this node.
    pub(crate) fn polity(&self, args: &[&str]) -> CommandOutput {
        self.command(args).output().unwrap().into()
    }

    /// As [`Self::polity`], with arguments that are separated by spaces.
    pub(crate) fn run(&self, line: &str) -> CommandOutput {
        self.polity(&line.split(' ').collect::<Vec<_>>())
    }

    pub(crate) fn api_addr(&self) -> SocketAddr {
        client::data::DataDir::at(&self.data).api().unwrap().unwrap().addr
    }

    /// A command for this node, which runs beside its directory.
    pub(crate) fn command(&self, args: &[&str]) -> Command {
        let (mut command, dir) = (self.prefix.command(POLITY), self.data.parent().unwrap());
        command.args(args).arg("--data").arg(&self.data).current_dir(dir);
        command.env("XDG_CACHE_HOME", dir.join("cache"));
        command
    }

    /// The description of the node; `None` if it does not answer.
    #[track_caller]
    pub(crate) fn status(&mut self) -> Option<serde_json::Value> {
        if let Some(ended) = self.child.try_wait().unwrap() {
            panic!("{} ended with {ended}:\n{}", self.data.display(), self.log());
        }
        let output = self.polity(&["node", "describe", "--json"]);
        (output.code == Some(0)).then(|| output.json())
    }

    pub(crate) fn log(&self) -> String {
        fs::read_to_string(self.data.with_extension("log")).unwrap_or_default()
    }

    /// Waits until the node is admitted and sees at least this many parties.
    #[track_caller]
    pub(crate) fn ready(&mut self, parties: u64) {
        until(&format!("{} to see {parties} parties", self.data.display()), || {
            let status = self.status()?;
            (status["admitted"] == true && status["parties"].as_u64()? >= parties).then_some(())
        });
    }

    /// Height of the last final block on this node.
    pub(crate) fn height(&self) -> u64 {
        let output = self.polity(&["ledger", "head", "--json"]).ok();
        output.json()["height"].as_u64().unwrap_or_else(|| panic!("{}", output.out))
    }

    /// Waits until the node has this block, however long that takes while its ledger grows.
    #[track_caller]
    pub(crate) fn until_height(&self, target: u64) {
        let mut reached = self.height();
        while reached < target {
            let next = target.min(reached + BLOCKS_PER_WAIT);
            reached = until(&format!("block {next}"), || {
                Some(self.height()).filter(|height| *height >= next)
            });
        }
    }

    /// Kills the node, as a power failure would, and returns its directory.
    pub(crate) fn kill(mut self) -> PathBuf {
        self.child.kill().unwrap();
        self.child.wait().unwrap();
        self.data.clone()
    }

    /// Stops the node, waits for its end, and returns its directory.
    pub(crate) fn stop(mut self) -> PathBuf {
        self._stdin = None;
        let ended = until("a node to stop", || self.child.try_wait().unwrap());
        assert!(ended.success(), "{ended}: {}", self.log());
        self.data.clone()
    }

    /// Waits for a start that must fail, and returns the log.
    pub(crate) fn expect_start_failure(self) -> String {
        self.expect_failure(0)
    }

    pub(crate) fn pid(&self) -> u32 {
        self.child.id()
    }

    /// Whether the node has ended.
    pub(crate) fn is_over(&mut self) -> bool {
        self.child.try_wait().unwrap().is_some()
    }

    /// Waits until the node ends with a failure, and returns its log from byte `from` on.
    #[track_caller]
    pub(crate) fn expect_failure(mut self, from: usize) -> String {
        let ended = until("a node to give up", || self.child.try_wait().unwrap());
        assert!(!ended.success(), "{ended}");
        self.log().split_off(from)
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        // The process may have ended already.
        let _ended = self.child.kill();
        let _ended = self.child.wait();
        if thread::panicking() {
            let log = self.log();
            let lines: Vec<_> = log.lines().collect();
            let last = lines[lines.len().saturating_sub(LOG_LINES)..].join("\n");
            eprintln!("the log of {} ends with:\n{last}", self.data.display());
        }
    }
}

/// Writes the program that copies its input.
pub(crate) fn program(dir: &Path) -> PathBuf {
    let path = dir.join("copy.wasm");
    fs::write(&path, wat::parse_str(include_str!("copy.wat")).unwrap()).unwrap();
    path
}

/// Writes `count` different input files.
pub(crate) fn inputs(dir: &Path, count: usize) {
    fs::create_dir_all(dir.join("in")).unwrap();
    for n in 0..count {
        fs::write(dir.join(format!("in/{n}.txt")), format!("{n}\n").repeat(n + 1)).unwrap();
    }
}

/// Founds a network on loopback: writes the genesis and the directories of the founders. The first
/// `validators` of them vote.
pub(crate) fn found(dir: &Path, founders: u8, validators: usize, params: Params) -> Vec<PathBuf> {
    let addresses: Vec<_> = (0..founders).map(|_| ("127.0.0.1", free_port())).collect();
    found_at(dir, &addresses, validators, params)
}

/// As [`found`], at these addresses and ports.
pub(crate) fn found_at(
    dir: &Path,
    addresses: &[(&str, u16)],
    validators: usize,
    params: Params,
) -> Vec<PathBuf> {
    let address = |(ip, port): &(&str, u16)| vec![format!("/ip4/{ip}/udp/{port}/quic-v1")];
    let addresses: Vec<_> = addresses.iter().map(address).collect();
    found_listening(dir, &addresses, validators, params)
}

/// As [`found`], with the addresses on which each founder listens. One without any listens as a new
/// node does, and nobody knows where.
pub(crate) fn found_listening(
    dir: &Path,
    addresses: &[Vec<String>],
    validators: usize,
    params: Params,
) -> Vec<PathBuf> {
    let mut homes = Vec::new();
    let mut founders = Vec::new();
    for (addresses, n) in addresses.iter().zip(1..) {
        let data = client::data::DataDir::at(dir.join(format!("owner-{n}")));
        let owner = data.owner_key_or_new([n; 32]).unwrap();
        let node: SecretKey = data.node_key_or_new([100 + n; 32]).unwrap();
        let mut settings = data.settings().unwrap();
        settings.listen.clone_from(addresses);
        data.set_settings(&settings).unwrap();
        let name = format!("owner {n}");
        let founder = Founder { node: node.public(), name, addresses: addresses.clone() };
        founders.push(Signed::new(founder, NetworkId::FOUNDING, &owner));
        homes.push(data.root().to_path_buf());
    }
    let genesis = Genesis::found("test".into(), now(), founders, validators, params).unwrap();
    fs::write(dir.join("genesis.polity"), genesis.encode()).unwrap();
    homes
}

/// The system time.
pub(crate) fn now() -> Time {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_millis();
    Time(u64::try_from(now).unwrap())
}

/// Parameters with which a test can wait for the next block of an idle ledger.
pub(crate) fn fast_blocks() -> Params {
    Params { leader_timeout_ms: 300, heartbeat_ms: 2_000, ..Params::default() }
}

/// Parameters for tests that wait for many blocks, or kill validators while they vote. Five idle
/// nodes then keep a core busy.
pub(crate) fn nonstop_blocks() -> Params {
    Params { heartbeat_ms: 200, ..fast_blocks() }
}

/// Starts the nodes of a founded network.
pub(crate) fn up_all(dir: &Path, homes: &[PathBuf]) -> Vec<Node> {
    let genesis = dir.join("genesis.polity");
    let genesis = genesis.to_string_lossy();
    homes.iter().map(|home| Node::up(home, &["--genesis", &genesis], None)).collect()
}

/// The address of a node that [`Node::up_on`] starts on this host.
pub(crate) fn address_on(links: &links::Links, host: usize) -> String {
    format!("/ip4/{}/udp/4870/quic-v1", links.address(host))
}
