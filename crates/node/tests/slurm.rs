//! Workers on a real Slurm, which runs without root in a network of its own.

use crate::{
    newcomer::page::{Step, matches, steps},
    test_network::{
        CommandOutput, Node, POLITY, fast_blocks, found,
        namespace::{CommandPrefix, Namespace},
        now, until,
    },
};
use serde_json::{Value, json};
use std::{
    collections::BTreeSet,
    env, fs,
    io::{BufRead, BufReader},
    path::{Path, PathBuf},
    process::{Child, Stdio},
};

/// Counts for about a tenth of a second.
const COUNT: &str = r#"(module (memory (export "memory") 1) (func (export "_start") (local $n i32)
  (loop $again
    (local.set $n (i32.add (local.get $n) (i32.const 1)))
    (br_if $again (i32.lt_u (local.get $n) (i32.const 100000000))))))"#;
const TASKS: usize = 60;
const AS_NOBODY: &str = "unshare --user --map-user=65534 --map-group=65534";

struct LoginNode {
    dir: PathBuf,
    prefix: CommandPrefix,
    /// All daemons and jobs end with it.
    slurm: Child,
    _network: Namespace,
}

impl LoginNode {
    fn start(dir: &Path) -> Self {
        let network = Namespace::network();
        // Slurm resolves no address while 127.0.0.1 is the only one.
        network.prefix().shell("ip addr add 127.0.0.2/8 dev lo");
        let path = |name: &str| {
            fs::create_dir(dir.join(name)).unwrap();
            dir.join(name).display().to_string()
        };
        let root = network.prefix().with("SLURM_CONF", &(path("slurm") + "/slurm.conf"));
        let root = root.with("TMPDIR", &path("tmp")).with("XDG_CACHE_HOME", &path("cache"));
        let apart = root.followed_by("unshare --pid --fork --kill-child --mount-proc");
        let mut command = apart.followed_by(AS_NOBODY).command("sh");
        command.args(["-c", include_str!("slurm.sh")]).stdin(Stdio::piped()).stdout(Stdio::piped());
        let (mut slurm, mut line) = (command.spawn().unwrap(), String::new());
        BufReader::new(slurm.stdout.as_mut().unwrap()).read_line(&mut line).unwrap();
        let prefix = root.followed_by(AS_NOBODY);
        let login = Self { dir: dir.into(), prefix, slurm, _network: network };
        assert_eq!(line, "started\n", "install slurmctld, slurmd, slurm-client and munge");
        until("Slurm's machine", || {
            login.run("sinfo", "-h -o %T").out.contains("idle\n").then_some(())
        });
        login
    }

    fn run(&self, program: &str, line: &str) -> CommandOutput {
        let mut command = self.prefix.command(program);
        command.args(line.split(' ')).current_dir(&self.dir).output().unwrap().into()
    }

    fn polity(&self, line: &str) -> CommandOutput {
        self.run(POLITY, &format!("--data owner-1 {line}"))
    }

    fn up(&self, data: &Path) -> Node {
        let genesis = self.dir.join("genesis.polity").display().to_string();
        // A user's filter for squeue must not hide the allocations.
        let prefix = self.prefix.with("SQUEUE_PARTITION", "other");
        let prefix = prefix.with("POLITY_TOKEN", "hidden-value").with("SITE", "exported-value");
        let mut node = Node::up_with(&prefix, data, &["--genesis", &genesis], None);
        node.ready(1);
        node
    }

    /// Runs the commands of docs/operate/slurm.md, and compares their output.
    fn follow_guide(&self) {
        fs::copy(self.dir.join("count.wasm"), self.dir.join("sweep.wasm")).unwrap();
        fs::create_dir(self.dir.join("data")).unwrap();
        fs::write(self.dir.join("data/a.csv"), "1\n").unwrap();
        let crate_dir = PathBuf::from(env::var_os("CARGO_MANIFEST_DIR").unwrap());
        let steps =
            steps(&fs::read_to_string(crate_dir.join("../../docs/operate/slurm.md")).unwrap());
        assert!(steps.len() > 2, "the guide has no steps");
        for step in steps {
            let Step::Typed { command, expected } = step else { panic!("the guide has a file") };
            let script =
                format!("exec 2>&1; polity() {{ \"$0\" --data owner-1 \"$@\"; }}; {command}");
            let mut shell = self.prefix.command("sh");
            shell.args(["-c", script.as_str(), POLITY]).current_dir(&self.dir);
            let printed = CommandOutput::from(shell.output().unwrap()).ok().out;
            eprint!("$ {command}\n{printed}");
            let lines: Vec<_> = printed.lines().collect();
            assert!(matches(&expected, &lines), "{command}\n{printed}");
        }
    }

    /// Restarts the node with the history of a job that ran at about this time on three days.
    fn a_worker_arrives_before_predicted_tasks(&self, node: Node) -> Node {
        let add = "slurm add --max 1 --idle 1h --ahead 20m -- --mem 600 --time";
        assert!(self.polity(&format!("{add} 30")).err.contains("an early worker could end"));
        self.polity(&format!("{add} 60")).ok();
        let data = node.kill();
        let file = data.join("slurm.json");
        let mut stored: Value = serde_json::from_slice(&fs::read(&file).unwrap()).unwrap();
        let starts = [3, 2, 1].map(|days| now().0 + 300_000 - days * protocol::DAY_MS);
        let bursts = starts.map(|start| json!({"start": start, "end": start, "workers": 1}));
        stored[0]["bursts"] = json!(bursts);
        fs::write(file, stored.to_string()).unwrap();
        let node = self.up(&data);
        self.allocator_when("an early worker", |it| it["allocations"][0]["state"] == "running");
        let early = self.slurm_jobs();
        self.polity("run count.wasm --fresh --wall 1m -o predicted").ok();
        assert_eq!(self.slurm_jobs(), early);
        self.allocator_when("a right prediction", |it| it["forecast"]["predicted"] == 2);
        let listed = self.polity("slurm list").ok().out;
        assert!(listed.contains("2 of 4 bursts predicted"), "{listed}");
        node
    }

    /// Like the first signal of a preemption, `scancel --signal` reaches only the steps of a job.
    fn a_warning_ends_the_worker(&self) {
        let job = self.slurm_jobs().remove(0);
        let steps = || self.run("squeue", "--steps -h -o %j").ok().out;
        until("the step", || steps().contains("warnings").then_some(()));
        self.run("scancel", &format!("--signal=USR1 {job}")).ok();
        let state = || self.run("squeue", &format!("-h -t all -j {job} -o %T")).ok().out;
        until("the worker's end", || (state() == "COMPLETED\n").then_some(()));
        self.polity("slurm remove").ok();
    }

    fn set_partition(&self, state: &str) {
        self.run("scontrol", &format!("update PartitionName=short State={state}")).ok();
    }

    fn slurm_jobs(&self) -> Vec<String> {
        self.run("squeue", "-h -o %i").ok().out.lines().map(String::from).collect()
    }

    fn submit(&self, options: &str) -> String {
        let line = format!("run count.wasm --fresh --detach --array {TASKS} {options}");
        self.polity(&line).ok().out.trim().into()
    }

    #[track_caller]
    fn allocator_when(&self, what: &str, holds: impl Fn(&Value) -> bool) -> Value {
        until(what, || Some(self.polity("slurm list --json").ok().json()[0].clone()).filter(&holds))
    }

    fn settled(&self, job: &str) -> u64 {
        let all = self.polity("job list --json").ok().json();
        let summary = all.as_array().unwrap().iter().find(|summary| summary["job"] == job);
        summary.unwrap()["settled"].as_u64().unwrap()
    }

    fn members(&self) -> Vec<Value> {
        self.polity("cluster status --json").ok().json()["members"].as_array().unwrap().clone()
    }
}

impl Drop for LoginNode {
    fn drop(&mut self) {
        // Waiting closes its stdin.
        let _ended = self.slurm.wait();
        if std::thread::panicking() {
            let logs = self.run("sh", "-c tail\t-n20\tslurm/*.log\towner-1/slurm-default/*.log");
            eprintln!("{}", logs.out);
        }
    }
}

fn says(value: &Value, part: &str) -> bool {
    value.as_str().is_some_and(|text| text.contains(part))
}

#[test]
fn a_sweep_gets_allocations_survives_a_cancelled_one_and_leaves_none_behind() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    fs::write(dir.join("count.wasm"), wat::parse_str(COUNT).unwrap()).unwrap();
    let params = protocol::Params { rules: protocol::RULES, ..fast_blocks() };
    let data = found(dir, 1, 1, params).remove(0);
    fs::write(data.join("config.toml"), "[slurm]\nsqueue_interval_ms = 1000\n").unwrap();
    let login = LoginNode::start(dir);
    let node = login.up(&data);
    login.polity("node cordon").ok();

    let refused = login.polity("slurm add --max 2 -- --partition nope --time 5");
    assert!(refused.code != Some(0) && refused.err.contains("nope"), "{}", refused.err);
    let words: Vec<_> = refused.err.split_whitespace().collect();
    assert!(words.join(" ").contains("Invalid partition name specified"), "{}", refused.err);
    let added =
        login.polity("slurm add --max 2 --idle 2s -- -p short --time 9 -c 1 --mem 600").ok();
    assert!(added.err.contains("at most --wall 8m"), "{}", added.err);
    let too_long = login.submit("--wall 1h");
    login.allocator_when("advice about the walltime", |it| {
        says(&it["next"], "--time of at most 8m")
    });
    assert!(login.slurm_jobs().is_empty());
    let explained = login.polity(&format!("job explain {too_long} --json")).ok().json();
    assert!(says(&explained["explanation"], "an allocation has time for 8m"), "{explained}");
    assert!(says(&explained["next"], " slurm list"), "{explained}");
    login.polity(&format!("job cancel {too_long}")).ok();

    // A queued allocation shows Slurm no secret, and outlives its node.
    login.set_partition("DOWN");
    let job = login.submit("--wall 1m");
    let is_queued = |it: &Value| says(&it["allocations"][0]["slurm_state"], "PENDING");
    let queued = login.allocator_when("a queued allocation", is_queued);
    let first = queued["allocations"][0]["slurm_job"].as_str().unwrap();
    let name = login.run("squeue", "-h -o %j").ok().out;
    let secrets = data.join("slurm-default").join(name.trim());
    let invitation = fs::read_to_string(secrets.join("invitation")).unwrap();
    let script = login.run("scontrol", &format!("write batch_script {first} -")).ok().out;
    let shown = script + &login.run("scontrol", "show job").ok().out;
    assert!(shown.contains("--join") && !shown.contains(&invitation), "{shown}");
    let is_stored = |value: &str| login.run("grep", &format!("-rqa {value} slurm")).code == Some(0);
    until("Slurm to store the job's environment", || is_stored("exported-value").then_some(()));
    assert!(!is_stored("hidden-value"), "POLITY_TOKEN is in the job's environment");
    node.kill();
    let node = login.up(&data);
    login.allocator_when("the same allocation", |it| {
        it["state"] == "blocked" && says(&it["reason"], "PartitionDown")
    });
    assert_eq!(login.slurm_jobs(), [first]);

    login.set_partition("UP");
    until("a first result", || (login.settled(&job) > 0).then_some(()));
    let members = login.members();
    login.run("scancel", first).ok();
    let workers = members.iter().filter(|it| it["worker"] == true && it["votes"] == false);
    assert!(members.len() > 1 && workers.count() == members.len() - 1, "{members:?}");
    assert!(!secrets.exists());
    until("all results", || (login.settled(&job) == TASKS as u64).then_some(()));
    let is_empty = |it: &Value| it["allocations"].as_array().is_some_and(Vec::is_empty);
    assert_eq!(login.allocator_when("the end of all allocations", is_empty)["failures"], 0);
    until("an empty squeue", || login.slurm_jobs().is_empty().then_some(()));
    assert_eq!(login.members().len(), 1);
    assert_eq!(login.polity("node list --json").ok().json().as_array().unwrap().len(), 1);

    // Results and receipt outlast their executors.
    login.polity(&format!("job get {job} -o out")).ok();
    login.polity("verify out/receipt.polity").ok();
    let receipt = protocol::Receipt::decode(&fs::read(dir.join("out/receipt.polity")).unwrap());
    let receipt = receipt.unwrap();
    let report = receipt.verify(None).unwrap();
    let executors: BTreeSet<_> = report.settled.values().map(|task| task.executors[0].0).collect();
    assert!(report.settled.len() == TASKS && executors.len() > 1, "{executors:?}");
    let membership = receipt.body.membership.unwrap();
    assert!(executors.iter().all(|node| membership.is_temporary(node)));

    login.set_partition("DRAIN");
    let waiting = login.submit("--wall 1m");
    let is_drained = |it: &Value| says(&it["reason"], "Required partition not available");
    let blocked = login.allocator_when("a refusal during maintenance", is_drained);
    assert!(blocked["state"] == "blocked" && blocked["failures"] == 0, "{blocked}");
    login.set_partition("UP MaxTime=5");
    let paused = login.allocator_when("a pause", |it| it["state"] == "paused");
    assert!(says(&paused["last_failure"], "PartitionTimeLimit"), "{paused}");
    assert!(login.polity("doctor --json").out.contains(" slurm resume default"));
    until("an empty squeue", || login.slurm_jobs().is_empty().then_some(()));
    login.set_partition("DOWN MaxTime=2:00:00");
    login.polity("slurm resume").ok();
    until("another allocation", || (!login.slurm_jobs().is_empty()).then_some(()));
    assert_eq!(login.polity("slurm remove --json").ok().out.trim(), "[]");
    assert!(login.slurm_jobs().is_empty() && !data.join("slurm-default").exists());

    login.polity(&format!("job cancel {waiting}")).ok();
    login.set_partition("UP");
    let _node = login.a_worker_arrives_before_predicted_tasks(node);
    login.a_warning_ends_the_worker();
    login.follow_guide();
}
