//! Nodes behind links that are slow, go down, or get a new address.

use crate::test_network::{
    NOTHING, Node, POLITY, address_on, fast_blocks, found_listening, shell, signal, until, watch,
};
use links::{CITY_HOSTS, Link, Links, Profile};
use protocol::{Params, RULES};
use rustix::process::Signal;
use serde_json::Value;
use std::{collections::BTreeSet, fs, path::Path, process::Stdio, thread, time::Duration};
use tempfile::TempDir;

const SPIN: &str = include_str!("../../../../bench/runner/src/bench/wan/spin.wat");
const ECHO: &str = include_str!("../../../../bench/runner/src/bench/wan/echo.wat");
const FLOW: &str = "[source.lines]\nfrom = 'http'\n\
                    [stage.echo]\nrun = 'echo.wasm'\nin = 'lines'\nverify = '3of3'\n\
                    [sink.file]\nin = 'echo'\nto = 'echoed.txt'\n";
const OUTAGE: Duration = Duration::from_secs(8);
/// A node whose guests have used this many hundredths of a second runs the long task.
const MIN_RUN_TICKS: u64 = 50;
/// After this much work, the home waits for a worker far longer than [`OUTAGE`]. A task that has
/// just begun gets only the grace time.
const LONG_RUN_TICKS: u64 = 900;
/// The rounds of [`SPIN`] that measure the processor. They take 20 ticks even at 6 GHz.
const TRIAL_ROUNDS: u64 = 300_000_000;

/// Owners with one node each. The first is the only validator.
struct Wan {
    nodes: Vec<Node>,
    links: Links,
    dir: TempDir,
}

impl Wan {
    /// Hosts beyond the number of owners stay empty.
    fn start(links: &[Link], owners: usize) -> Self {
        Self::with_config(links, owners, "")
    }

    fn with_config(links: &[Link], owners: usize, config: &str) -> Self {
        let links = Links::new(links, 1).unwrap();
        let mut wan = Self { nodes: Vec::new(), links, dir: tempfile::tempdir().unwrap() };
        for (name, text) in [("nothing.wasm", NOTHING), ("echo.wasm", ECHO)] {
            fs::write(wan.dir().join(name), wat::parse_str(text).unwrap()).unwrap();
        }
        let address = |host| vec![address_on(&wan.links, host)];
        let addresses: Vec<_> = (0..owners).map(address).collect();
        // An audit would add runs and bytes at random.
        let params = Params { rules: RULES, audit_per_mille: 0, ..fast_blocks() };
        let genesis = wan.dir().join("genesis.polity");
        for data in found_listening(wan.dir(), &addresses, 1, params) {
            fs::write(data.join("config.toml"), config).unwrap();
            wan.start_node(&data, ["--genesis", genesis.to_str().unwrap()], None);
        }
        wan.nodes.iter_mut().for_each(|node| node.ready(owners as u64));
        wan
    }

    /// Starts a node on the first empty host.
    fn start_node(&mut self, data: &Path, args: [&str; 2], stdin: Option<&str>) {
        let host = self.links.host(self.nodes.len());
        self.nodes.push(Node::up_on(host, data, &args, stdin));
    }

    fn dir(&self) -> &Path {
        self.dir.path()
    }

    /// Runs a job of the first owner on the nodes of the others.
    #[track_caller]
    fn run_on_others(&self, job: &str) {
        let owners: Vec<_> = (2..=self.nodes.len()).map(|n| format!("--owner=owner {n}")).collect();
        // The expiry only ends a job that hangs. A long replica needs half a minute of a slow core,
        // and yields it to the other tests.
        let mut args = vec!["run", "--verify", "2of3", "--timeout", "12m"];
        args.extend(job.split(' ').chain(owners.iter().map(String::as_str)));
        self.nodes[0].polity(&args).ok();
    }

    /// Takes a link down for some time. A sleeping node also stands still meanwhile.
    fn outage(&self, host: usize, length: Duration, is_asleep: bool) {
        self.links.cut(host);
        if is_asleep {
            signal(self.nodes[host].pid(), Signal::STOP);
        }
        // This time is the fault itself, not a wait for an event.
        thread::sleep(length);
        signal(self.nodes[host].pid(), Signal::CONT);
        self.links.heal(host);
    }
}

/// The processor time of the threads that run programs.
fn guest_ticks(node: &Node) -> u64 {
    let threads = fs::read_dir(format!("/proc/{}/task", node.pid())).unwrap();
    let ticks = threads.filter_map(|thread| {
        // Other threads come and go.
        let stat = fs::read_to_string(thread.ok()?.path().join("stat")).ok()?;
        let (_, fields) = stat.split_once("(guest-")?;
        Some(fields.split(' ').nth(12).unwrap().parse::<u64>().unwrap())
    });
    ticks.sum()
}

/// Writes `spin.wasm`, which runs for about three times [`LONG_RUN_TICKS`] on this processor.
fn write_long_task(wan: &Wan) {
    let write = |rounds: u64| {
        let spin = wat::parse_str(SPIN.replace("ROUNDS", &rounds.to_string())).unwrap();
        fs::write(wan.dir().join("spin.wasm"), spin).unwrap();
    };
    let home = &wan.nodes[0];
    write(TRIAL_ROUNDS);
    let before = guest_ticks(home);
    home.polity(&["run", "spin.wasm", "--verify=single", "--owner=owner 1"]).ok();
    write(3 * LONG_RUN_TICKS * TRIAL_ROUNDS / (guest_ticks(home) - before));
}

/// Causes a fault once two workers have run a task for long, while a third is free. `fault` gets a
/// busy worker.
fn assert_nothing_runs_again(fault: impl FnOnce(&Wan, usize)) {
    let wan = Wan::start(&Profile::Near.links(4), 4);
    write_long_task(&wan);
    let home = &wan.nodes[0];
    let before: Vec<_> = wan.nodes.iter().map(guest_ticks).collect();
    let workers = |ticks: u64| {
        let has_run = |host: &usize| guest_ticks(&wan.nodes[*host]) > before[*host] + ticks;
        Vec::from_iter((1..4).filter(has_run))
    };
    let replicas = || {
        let job = home.run("job describe last --tasks --json").ok().json();
        let replicas = job["tasks"][0]["replicas"].as_array().unwrap().iter();
        Vec::from_iter(
            replicas.map(|replica| format!("{} {}", replica["attempt"], replica["node"])),
        )
    };
    wan.run_on_others("spin.wasm --detach");
    // Each step has its own time limit, because programs yield to everything else on the machine.
    for step in 1..=LONG_RUN_TICKS / MIN_RUN_TICKS {
        until("two runs", || (workers(step * MIN_RUN_TICKS).len() == 2).then_some(()));
    }
    let first_workers = workers(MIN_RUN_TICKS);
    let first_replicas = replicas();

    fault(&wan, first_workers[0]);
    home.run("job get last -o out").ok();
    home.run("verify out").ok();
    assert_eq!(replicas(), first_replicas);
    assert_eq!(workers(MIN_RUN_TICKS), first_workers);
}

#[test]
fn a_shared_input_leaves_the_home_less_than_twice() {
    let wan = Wan::start(&[Link { up_mbit: 20, ..Link::NEAR }; 5], 5);
    shell(wan.dir(), "head -c 12000000 /dev/urandom > shared.bin");
    wan.run_on_others("nothing.wasm --input shared.bin --array 20");
    let sent_bytes = wan.links.traffic(0).sent_bytes;
    assert!((12_000_000..24_000_000).contains(&sent_bytes), "{sent_bytes}");
}

/// Three cities, whose nodes have so few neighbours that chance does not link all of them.
fn cities() -> Wan {
    let config = "[network]\nneighbours = 4\nmeasure_interval_ms = 1000\n";
    let wan = Wan::with_config(&Profile::Cities.links(3 * CITY_HOSTS), 3 * CITY_HOSTS, config);
    until("the home to know the cities", || {
        let listed = listed_by(&wan.nodes[0]);
        let names = |city: &[Value]| {
            let lowest = city.iter().map(|node| node["node"].as_str()).min().flatten();
            city.iter().all(|node| node["location"].as_str() == lowest)
        };
        listed.chunks(CITY_HOSTS).all(names).then_some(())
    });
    wan
}

/// What a node knows about all nodes, in the order of their hosts.
fn listed_by(node: &Node) -> Vec<Value> {
    let mut all = node.run("node list --json").ok().json().as_array().unwrap().clone();
    let number = |name: &str| name.trim_start_matches("owner ").parse::<usize>().unwrap();
    all.sort_by_key(|node| number(node["owner_name"].as_str().unwrap()));
    all
}

/// The cities in which a node has neighbours.
fn cities_linked_by(node: &Node) -> BTreeSet<usize> {
    let hosts = listed_by(node).into_iter().enumerate();
    hosts.filter(|(_, it)| it["neighbour"] == true).map(|(host, _)| host / CITY_HOSTS).collect()
}

#[test]
fn a_sweep_and_a_flow_outlast_the_node_that_links_two_cities() {
    let mut wan = cities();
    let home = &wan.nodes[0];
    assert!(home.run("node list").ok().out.contains("LOCATION"));
    let second_city = CITY_HOSTS..2 * CITY_HOSTS;
    let link = until("a link from the second city to the third", || {
        second_city.clone().find(|host| cities_linked_by(&wan.nodes[*host]).contains(&2))
    });
    fs::write(wan.dir().join("lines.toml"), FLOW).unwrap();
    home.run("stream run lines.toml --detach").ok();
    let job = home.run("run nothing.wasm --array 200 --verify 2of3 --detach --json").ok().json();
    wan.nodes.remove(link).kill();
    let home = &wan.nodes[0];
    home.polity(&["job", "get", job["job"].as_str().unwrap(), "-o", "out"]).ok();
    home.run("verify out").ok();
    fs::write(wan.dir().join("line.txt"), "still here\n").unwrap();
    home.run("stream send lines line.txt").ok();
    until("the line in the sink", || {
        fs::read_to_string(wan.dir().join("echoed.txt")).ok().filter(|text| text == "still here\n")
    });
    until("each city to link the others again", || {
        let linked = |hosts: &[Node]| BTreeSet::from_iter(hosts.iter().flat_map(cities_linked_by));
        let (first, rest) = wan.nodes.split_at(CITY_HOSTS);
        let (second, third) = rest.split_at(CITY_HOSTS - 1);
        [first, second, third].iter().all(|city| linked(city).len() == 3).then_some(())
    });
}

#[test]
fn a_job_ends_behind_a_slow_uplink_that_its_inputs_cross_less_than_twice() {
    let mut links = Profile::Near.links(4);
    links[0].up_mbit = 2;
    let wan = Wan::start(&links, 4);
    shell(wan.dir(), "for n in 1 2 3 4; do head -c 2000000 /dev/urandom > $n.bin; done");
    wan.run_on_others("nothing.wasm --each *.bin");
    let sent_bytes = wan.links.traffic(0).sent_bytes;
    assert!((8_000_000..16_000_000).contains(&sent_bytes), "{sent_bytes}");
}

#[test]
fn a_limit_slows_a_transfer_down_and_explain_shows_its_rate() {
    for direction in ["upload", "download"] {
        let config = format!("[network]\nmax_{direction}_bytes_per_second = 500000\n");
        let wan = Wan::with_config(&Profile::Near.links(2), 2, &config);
        let home = &wan.nodes[0];
        shell(wan.dir(), "head -c 60000000 /dev/urandom > large.bin");
        let job = ["run", "nothing.wasm", "--input=large.bin", "--verify=single", "--detach"];
        home.polity(&[&job[..], &["--owner=owner 2"]].concat()).ok();
        let rate = until("the first blocks", || {
            let explained = home.run("job explain last --json").ok().json();
            explained["downloads"][0]["bytes_per_second"].as_u64().filter(|rate| *rate > 100_000)
        });
        assert!(rate < 1_000_000, "{direction}: {rate}");
        let explained = home.run("job explain last").ok().out;
        let words = Vec::from_iter(explained.split_whitespace()).join(" ");
        assert!(words.contains("The job is fetching inputs on"), "{explained}");
    }
}

#[test]
fn an_outage_of_a_worker_reruns_nothing() {
    assert_nothing_runs_again(|wan, worker| wan.outage(worker, OUTAGE, false));
}

#[test]
fn an_outage_of_the_home_reruns_nothing() {
    assert_nothing_runs_again(|wan, _| wan.outage(0, 3 * OUTAGE, false));
}

#[test]
fn a_job_that_is_ordered_during_an_outage_of_the_home_waits_and_is_compared() {
    let wan = Wan::start(&Profile::Near.links(3), 3);
    let home = &wan.nodes[0];
    wan.run_on_others("nothing.wasm");
    wan.links.cut(0);
    until("the loss of all peers", || {
        (home.run("node describe --json").ok().json()["parties"] == 1).then_some(())
    });
    let ordered = home.run("run nothing.wasm --fresh --detach").ok().err;
    assert!(ordered.contains("2of3 (waits until your node reaches the others"), "{ordered}");
    wan.links.heal(0);
    home.run("job get last -o out").ok();
    home.run("verify out").ok();
}

#[test]
fn a_worker_that_returns_with_a_new_address_keeps_its_replica() {
    assert_nothing_runs_again(|wan, worker| {
        wan.links.cut(worker);
        wan.links.change_address(worker).unwrap();
        wan.outage(worker, OUTAGE, false);
    });
}

#[test]
fn a_flow_a_service_a_lock_and_a_command_outlast_outages_and_sleep() {
    const HOME: usize = 1;
    const WORKER: usize = 2;
    const DEVICE: usize = 3;
    let mut wan = Wan::start(&Profile::Near.links(4), 3);
    let dir = wan.dir().to_path_buf();
    let invitation = wan.nodes[HOME].run("invite --mine").ok().out;
    wan.start_node(&dir.join("device"), ["--join", "-"], Some(&invitation));
    wan.nodes[DEVICE].ready(3);
    let home = &wan.nodes[HOME];
    home.until_height(wan.nodes[DEVICE].height());

    fs::write(dir.join("lines.toml"), FLOW).unwrap();
    home.run("stream run lines.toml --detach").ok();
    home.polity(&["service", "run", "echo.wasm", "--owner", "owner 3"]).ok();
    home.run("kv create run/ --consistency ledger").ok();
    let lock = |option: &str, script: &str| {
        let mut command = wan.links.host(HOME).command(POLITY);
        command.args(["kv", "lock", "run/backup", option, "--data"]).arg(&home.data);
        command.args(["--", "sh", "-c", script]).current_dir(&dir);
        command
    };
    let try_lock = || lock("--try", "true").status().unwrap().code();
    let mut holder = lock("--lease=1m", "touch held; cat").stdin(Stdio::piped()).spawn().unwrap();
    let _watched = watch(&holder, "the holder of the lock");
    until("the lock", || dir.join("held").exists().then_some(()));

    let mut sent = String::new();
    for (host, is_asleep) in [(HOME, false), (WORKER, true), (HOME, true)] {
        // The command waits for the device, and the step of the flow for the host.
        wan.links.cut(DEVICE);
        let command = home.run("run nothing.wasm --all-nodes --detach --json").ok().json();
        wan.links.cut(host);
        let line = format!("host {host}, asleep: {is_asleep}\n");
        fs::write(dir.join("line.txt"), &line).unwrap();
        home.run("stream send lines line.txt").ok();
        sent += &line;
        wan.outage(host, OUTAGE, is_asleep);
        wan.links.heal(DEVICE);

        assert_eq!(home.run("service call echo / --body hello").ok().out.trim(), "hello");
        let echoed = until("the line in the sink", || {
            fs::read_to_string(dir.join("echoed.txt")).ok().filter(|text| text.ends_with(&line))
        });
        assert_eq!(echoed, sent);
        let describe = format!("job describe {} --json", command["job"].as_str().unwrap());
        until("both devices to complete the command", || {
            let command = home.run(&describe).ok().json();
            let is_done = |device: &&Value| device["state"] == "completed";
            (command["devices"].as_array()?.iter().filter(is_done).count() == 2).then_some(())
        });
        assert_eq!(try_lock(), Some(124));
    }
    // `wait` closes the holder's stdin, which ends its command.
    assert_eq!(holder.wait().unwrap().code(), Some(0));
    assert_eq!(try_lock(), Some(0));
}

#[test]
fn the_machine_with_the_highest_key_takes_the_lead() {
    let config = "[cluster]\nprefer = ['highest-key']\nreplace_ms = 1200\n";
    let mut wan = Wan::with_config(&Profile::Near.links(3), 1, config);
    for machine in 1..3 {
        let invitation = wan.nodes[0].run("invite --mine").ok().out;
        let data = wan.dir().join(format!("machine-{machine}"));
        fs::create_dir(&data).unwrap();
        fs::write(data.join("config.toml"), config).unwrap();
        wan.start_node(&data, ["--join", "-"], Some(&invitation));
        wan.nodes[machine].ready(1);
    }
    let key =
        |node: &Node| node.run("key show --json").ok().json()["node"].as_str().unwrap().to_owned();
    let keys: Vec<_> = wan.nodes.iter().map(key).collect();
    let highest = keys.iter().max().unwrap();
    let other = keys.iter().position(|key| key != highest).unwrap();
    let node = &wan.nodes[other];
    until("a transfer", || {
        (node.polity(&["cluster", "transfer", &keys[other]]).code == Some(0)).then_some(())
    });
    until("the highest key to lead", || {
        let status: Value = serde_json::from_str(&node.run("cluster status --json").out).ok()?;
        (status["leader"] == highest.as_str()).then_some(())
    });
}
