//! A cluster for tests: the machines of one owner, and a validator of another owner.

use super::test_network::{
    NOTHING, Node, POLITY, fast_blocks, found_at, free_address, free_port,
    namespace::CommandPrefix, polity, signal, until,
};
use rustix::process::Signal;
use serde_json::Value;
use std::{
    fs,
    path::{Path, PathBuf},
};

/// The address of a machine, and the prefix of commands that reach it.
#[derive(Clone)]
pub(crate) struct Location {
    pub(crate) prefix: CommandPrefix,
    pub(crate) address: String,
}

impl Location {
    /// A free address on the loopback of this machine.
    pub(crate) fn local() -> Self {
        let address = free_address();
        Self { prefix: CommandPrefix::default(), address }
    }
}

pub(crate) struct TestCluster {
    pub(crate) dir: PathBuf,
    /// The node that keeps the ledger; it is not a member of the cluster.
    validator: Node,
    /// The machines of the cluster; `None` for one that does not run now.
    pub(crate) machines: Vec<Option<Node>>,
    locations: Vec<Location>,
}

impl TestCluster {
    /// Starts three machines at these locations, and the validator next to the first one.
    pub(crate) fn at(dir: &Path, (ip, locations): (&str, [Location; 3])) -> Self {
        Self::with_validator_at(dir, (ip, &locations[0].prefix), ip, &locations)
    }

    /// As [`Self::at`], with the validator elsewhere; `first` is the IP address of the first
    /// machine.
    pub(crate) fn with_validator_at(
        dir: &Path,
        (ip, validator): (&str, &CommandPrefix),
        first: &str,
        locations: &[Location; 3],
    ) -> Self {
        Self::found(dir, (ip, validator), first, locations, fast_blocks())
    }

    /// As [`Self::new`], with a ledger that follows the newest rules from the start.
    pub(crate) fn with_newest_rules(dir: &Path) -> Self {
        let params = protocol::Params { rules: protocol::RULES, ..fast_blocks() };
        let (ip, locations) = ("127.0.0.1", [(); 3].map(|()| Location::local()));
        Self::found(dir, (ip, &locations[0].prefix), ip, &locations, params)
    }

    /// As [`Self::at`], with a ledger that follows the newest rules from the start.
    pub(crate) fn with_newest_rules_at(dir: &Path, ip: &str, locations: &[Location; 3]) -> Self {
        let params = protocol::Params { rules: protocol::RULES, ..fast_blocks() };
        Self::found(dir, (ip, &locations[0].prefix), ip, locations, params)
    }

    /// Kills the validator, as a power failure would, and starts it again.
    pub(crate) fn kill_and_start_validator(&mut self, prefix: &CommandPrefix) {
        signal(self.validator.pid(), Signal::KILL);
        until("the validator to end", || self.validator.is_over().then_some(()));
        self.validator = Node::up_with(prefix, &self.validator.data, &[], None);
        self.validator.ready(2);
    }

    fn found(
        dir: &Path,
        (ip, validator): (&str, &CommandPrefix),
        first: &str,
        locations: &[Location; 3],
        params: protocol::Params,
    ) -> Self {
        fs::write(dir.join("nothing.wasm"), wat::parse_str(NOTHING).unwrap()).unwrap();
        let homes = found_at(dir, &[(ip, free_port()), (first, free_port())], 1, params);
        let genesis = dir.join("genesis.polity");
        let genesis = genesis.to_string_lossy();
        let start =
            |prefix, home: &Path| Node::up_with(prefix, home, &["--genesis", &genesis], None);
        let (validator, first) =
            (start(validator, &homes[0]), start(&locations[0].prefix, &homes[1]));
        let mut cluster = Self {
            dir: dir.into(),
            validator,
            machines: vec![Some(first)],
            locations: vec![locations[0].clone()],
        };
        cluster.node(0).ready(2);
        for location in &locations[1..] {
            cluster.add(location.clone());
        }
        cluster.wait_for_voters(3);
        cluster
    }

    /// Starts three machines and the validator on loopback.
    pub(crate) fn new(dir: &Path) -> Self {
        Self::at(dir, ("127.0.0.1", [(); 3].map(|()| Location::local())))
    }

    /// Adds another machine of the owner.
    pub(crate) fn add(&mut self, location: Location) {
        self.add_by(0, location);
    }

    /// As [`Self::add`], with an invitation of this machine.
    pub(crate) fn add_by(&mut self, n: usize, location: Location) {
        let line = self.node(n).polity(&["cluster", "add"]).ok().out;
        let data = self.dir.join(format!("machine-{}", self.machines.len()));
        let args = ["--join", "-", "--listen", &location.address];
        let node = Node::up_with(&location.prefix, &data, &args, Some(&line));
        self.register(node, location);
    }

    /// Adds a machine that was already started.
    pub(crate) fn register(&mut self, node: Node, location: Location) {
        let data = node.data.clone();
        self.machines.push(Some(node));
        self.locations.push(location);
        let last = self.machines.len() - 1;
        self.node(last).ready(2);
        // The tests submit jobs from every machine, which needs the owner's key.
        fs::copy(self.dir.join("owner-2/owner.key"), data.join("owner.key")).unwrap();
    }

    pub(crate) fn node(&mut self, n: usize) -> &mut Node {
        self.machines[n].as_mut().expect("the machine runs")
    }

    pub(crate) fn start(&mut self, n: usize, data: &Path) {
        self.begin(n, data, Path::new(POLITY));
        self.node(n).ready(2);
    }

    /// As [`Self::start`], with this binary and without waiting until the node is ready.
    pub(crate) fn begin(&mut self, n: usize, data: &Path, binary: &Path) {
        let Location { prefix, address } = &self.locations[n];
        let args: &[&str] = if n == 0 { &[] } else { &["--listen", address] };
        self.machines[n] = Some(Node::up_with_binary(binary, (prefix, data), args, None));
    }

    /// Stops a machine, and returns its directory.
    pub(crate) fn stop(&mut self, n: usize) -> PathBuf {
        self.machines[n].take().expect("the machine runs").stop()
    }

    /// Kills a machine, as a power failure would, and returns its directory.
    pub(crate) fn kill(&mut self, n: usize) -> PathBuf {
        self.machines[n].take().expect("the machine runs").kill()
    }

    /// The status of the cluster, as a machine reports it.
    pub(crate) fn status(&mut self, n: usize) -> Value {
        self.node(n).polity(&["cluster", "status", "--json"]).ok().json()
    }

    /// The indices of the running machines.
    pub(crate) fn running(&self) -> Vec<usize> {
        (0..self.machines.len()).filter(|n| self.machines[*n].is_some()).collect()
    }

    pub(crate) fn key(&self, n: usize) -> String {
        self.key_in(&self.machines[n].as_ref().expect("the machine runs").data)
    }

    pub(crate) fn validator_key(&self) -> String {
        self.key_in(&self.validator.data)
    }

    fn key_in(&self, data: &Path) -> String {
        let output =
            polity(&self.dir, &["key", "show", "--json", "--data", &data.to_string_lossy()]);
        output.ok().json()["node"].as_str().expect("a key").to_string()
    }

    /// Waits until every running machine reports `count` voters and no change of members in
    /// progress.
    pub(crate) fn wait_for_voters(&mut self, count: usize) {
        for n in self.running() {
            until(&format!("{count} voters as machine {n} says"), || {
                let status = self.status(n);
                let members = status["members"].as_array()?;
                let votes = members.iter().filter(|member| member["votes"] == true).count();
                (votes == count && status["at_rest"] == true).then_some(())
            });
        }
    }

    /// Waits until a running machine is the leader, and returns its index.
    pub(crate) fn leader(&mut self) -> usize {
        let keys: Vec<_> = self.running().into_iter().map(|n| (n, self.key(n))).collect();
        let asked = keys[0].0;
        until("a leader", || {
            let leader = self.status(asked)["leader"].as_str()?.to_string();
            keys.iter().find(|(_, key)| *key == leader).map(|(n, _)| *n)
        })
    }

    /// Makes this machine the leader.
    pub(crate) fn make_leader(&mut self, n: usize) {
        let key = self.key(n);
        self.node(n).polity(&["cluster", "transfer", &key]).ok();
        until(&format!("machine {n} to lead"), || (self.leader() == n).then_some(()));
    }

    /// Submits a job without waiting for its end; returns the job.
    pub(crate) fn submit(&mut self, n: usize, tasks: u32) -> String {
        let tasks = tasks.to_string();
        let run = ["run", "nothing.wasm", "--fresh", "--verify", "single", "--detach", "--array"];
        let output = self.node(n).polity(&[&run[..], &[&tasks]].concat()).ok();
        output.out.trim().to_string()
    }

    /// The number of final tasks of a job, as a machine reports it.
    pub(crate) fn settled(&mut self, n: usize, job: &str) -> u64 {
        self.summary(n, job).map_or(0, |summary| summary["settled"].as_u64().unwrap())
    }

    fn summary(&mut self, n: usize, job: &str) -> Option<Value> {
        let list = self.node(n).polity(&["job", "list", "--json"]).ok().json();
        let all = list.as_array().expect("a list");
        all.iter().find(|summary| summary["job"] == job).cloned()
    }

    /// Waits until a job has at least this many final tasks.
    pub(crate) fn wait_for_settled(&mut self, n: usize, job: &str, tasks: u64) {
        until(&format!("{tasks} final tasks of {job}"), || {
            let summary = self.summary(n, job)?;
            let is_enough = summary["settled"].as_u64()? >= tasks;
            assert!(is_enough || summary["state"] != "finished", "the job has ended: {summary}");
            is_enough.then_some(())
        });
    }

    /// Waits for the end of a job, fetches its results, and checks that every task is final once.
    pub(crate) fn fetch(&mut self, n: usize, job: &str, tasks: usize) {
        let out = self.dir.join(format!("out-{job}-{n}"));
        let out = out.to_string_lossy().into_owned();
        self.node(n).polity(&["job", "get", job, "-o", &out]).ok();
        let receipt = format!("{out}/receipt.polity");
        let output = polity(&self.dir, &["verify", &receipt, "--json"]);
        assert!(output.code.is_some_and(|code| code <= 1), "{}{}", output.out, output.err);
        let bytes = fs::read(&receipt).unwrap();
        let receipt = protocol::Receipt::decode(&bytes).unwrap();
        let mut settled: Vec<u32> = receipt
            .body
            .parts
            .iter()
            .flat_map(|part| part.agreements.tasks.iter().map(|agreed| agreed.task.0))
            .collect();
        settled.sort_unstable();
        let expected: Vec<u32> = (0..u32::try_from(tasks).unwrap()).collect();
        assert_eq!(settled, expected, "every task is final once");
    }
}
