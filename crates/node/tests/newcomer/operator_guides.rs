//! Follows the guides for operators, whose examples need several machines.
//!
//! These pages extend the format of [`super::page`]:
//! - A prompt such as `lab-b$` names the machine; `$` alone is `lab-a`. Each machine has its own
//!   home directory, and all share one working directory.
//! - `polity up` keeps running. Its expected lines must appear in its log, and `^C` stops it.
//! - A command that only reads state is repeated until it shows the expected output.
//! - A sample id at the start or end of an expected line stands for the real id, also in later
//!   commands.

use super::{
    new_user::{POLITY, root},
    page::{Step, matches, steps},
};
use crate::{
    long_lived::measured_boot::software_tpm::SoftwareTpm,
    test_network::{MAX_WAIT, free_port, signal, until},
};
use rustix::process::Signal;
use std::{
    collections::BTreeMap,
    env,
    fs::{self, File},
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
    time::Instant,
};

const SAMPLE_IDS: [&str; 4] = ["7hTqK2Lm", "4kWn8Pzc", "4fzxk2ua", "z6Mk…"];
/// The addresses on the pages. Each becomes a free port on loopback.
const ADDRESSES: [&str; 3] = ["lab.example:8443", "lab.example:9443", "127.0.0.1:4881"];
const READING_VERBS: [&str; 3] = ["list", "status", "describe"];
/// From here on, the guide on trust needs a TPM.
const MEASURED_BOOT_HEADING: &str = "## Measured boot\n";
const PRINTS_42: &str = r#"(module
  (import "wasi_snapshot_preview1" "fd_write" (func $write (param i32 i32 i32 i32) (result i32)))
  (memory (export "memory") 1)
  (data (i32.const 0) "\08\00\00\00\03\00\00\0042\n")
  (func (export "_start")
    (drop (call $write (i32.const 1) (i32.const 0) (i32.const 1) (i32.const 16)))))"#;

struct Machines {
    dir: tempfile::TempDir,
    /// Text on the pages, and the text that replaces it in commands.
    replacements: BTreeMap<&'static str, String>,
    ports: BTreeMap<String, u16>,
    nodes: Vec<Child>,
}

impl Machines {
    fn new() -> Self {
        let dir = tempfile::tempdir().unwrap();
        let work = dir.path().join("work");
        fs::create_dir_all(work.join("data")).unwrap();
        for name in ["a", "b", "c"] {
            fs::write(work.join(format!("data/{name}.csv")), name).unwrap();
        }
        for name in ["sweep.wasm", "predict.wasm"] {
            fs::write(work.join(name), wat::parse_str(PRINTS_42).unwrap()).unwrap();
        }
        let mut replacements =
            BTreeMap::from(ADDRESSES.map(|text| (text, format!("127.0.0.1:{}", free_port()))));
        let published = replacements["lab.example:9443"].clone();
        replacements.insert("--listen :9443", format!("--listen {published}"));
        // On loopback, a published service has no TLS. The map applies this before the address.
        replacements.insert("https://lab.example:9443", format!("http://{published}"));
        Self { dir, replacements, ports: BTreeMap::new(), nodes: Vec::new() }
    }

    fn work(&self) -> PathBuf {
        self.dir.path().join("work")
    }

    fn follow(&mut self, markdown: &str) {
        // `steps` knows only the plain prompt, so the machine becomes a part of the command.
        let lines = markdown.lines().map(|line| match split_prompt(line) {
            Some(_) => format!("$ {line}\n"),
            None => format!("{line}\n"),
        });
        let steps = steps(&lines.collect::<String>());
        assert!(!steps.is_empty(), "no steps in:\n{markdown}");
        for step in steps {
            match step {
                Step::File { name, text } => fs::write(self.work().join(name), text).unwrap(),
                Step::Typed { command, expected } => {
                    let (machine, command) = split_prompt(&command).unwrap();
                    if command.starts_with("polity up") {
                        self.start_node(machine, command, &expected);
                    } else {
                        self.run(machine, command, &expected);
                    }
                }
            }
        }
    }

    /// Follows the content of one `console` block.
    fn session(&mut self, lines: &[&str]) {
        self.follow(&format!("```console\n{}\n```\n", lines.join("\n")));
    }

    fn join(&mut self, inviter: &str, machine: &str, name: &str) {
        self.session(&[
            &format!("{inviter}$ polity invite > line.txt\n…"),
            &format!("{machine}$ polity up --join - --name '{name}' < line.txt"),
            "… the node is ready …",
        ]);
    }

    fn stop(&mut self, machine: &str) {
        self.run(machine, "polity down --force --data ~/.local/share/polity", &["…".into()]);
    }

    fn height(&mut self, machine: &str) -> u64 {
        let output = self.shell(machine, "polity status --json 2>/dev/null").output().unwrap();
        let status: serde_json::Value = serde_json::from_slice(&output.stdout).unwrap();
        status["height"].as_u64().unwrap()
    }

    fn shell(&mut self, machine: &str, command: &str) -> Command {
        let home = self.dir.path().join(machine);
        fs::create_dir_all(&home).unwrap();
        let port = *self.ports.entry(machine.into()).or_insert_with(free_port);
        let listen = format!("--listen /ip4/127.0.0.1/udp/{port}/quic-v1");
        let mut script = command.replace("--listen 4870", &listen);
        for (text, real) in &self.replacements {
            script = script.replace(*text, real);
        }
        if let Some(options) = script.strip_prefix("polity up") {
            script = format!("exec polity up {listen}{options}");
        }
        let programs = Path::new(POLITY).parent().unwrap().display();
        let mut shell = Command::new("sh");
        shell.arg("-ec").arg(format!("exec 2>&1\n{script}"));
        shell.current_dir(self.work()).stdin(Stdio::null());
        shell.env("HOME", home).env("PATH", format!("{programs}:{}", env::var("PATH").unwrap()));
        for name in ["DATA", "CONFIG", "STATE", "CACHE"] {
            shell.env_remove(format!("XDG_{name}_HOME"));
        }
        shell.env_remove("POLITY_DATA").env_remove("POLITY_NETWORK");
        shell
    }

    fn start_node(&mut self, machine: &str, command: &str, expected: &[String]) {
        let log = self.dir.path().join(format!("{machine}.log"));
        let mut shell = self.shell(machine, command);
        self.nodes.push(shell.stdout(File::create(&log).unwrap()).spawn().unwrap());
        let node = self.nodes.last_mut().unwrap();
        let mut pattern = vec!["…".to_string()];
        for line in expected.iter().filter(|line| *line != "^C") {
            pattern.extend([line.clone(), "…".into()]);
        }
        let start = Instant::now();
        until(command, || {
            let logged = String::from_utf8_lossy(&fs::read(&log).unwrap()).into_owned();
            let is_starting = node.try_wait().unwrap().is_none() && start.elapsed() < MAX_WAIT / 2;
            let fits = shows(&pattern, &logged);
            assert!(fits || is_starting, "{machine}$ {command}\nlogs\n{logged}");
            fits.then_some(())
        });
        if expected.last().is_some_and(|line| line == "^C") {
            signal(node.id(), Signal::INT);
            node.wait().unwrap();
        }
    }

    fn run(&mut self, machine: &str, command: &str, expected: &[String]) {
        let hide_ids = |line: &String| {
            SAMPLE_IDS.iter().fold(line.clone(), |line, sample| line.replace(*sample, "…"))
        };
        let pattern: Vec<_> = expected.iter().map(hide_ids).collect();
        let only_reads = command.split(' ').any(|word| READING_VERBS.contains(&word));
        let mut shell = self.shell(machine, command);
        let start = Instant::now();
        let printed = until(command, || {
            let output = shell.output().unwrap();
            let printed = String::from_utf8(output.stdout).unwrap();
            let fits = output.status.success() && shows(&pattern, &printed);
            assert!(
                fits || (only_reads && start.elapsed() < MAX_WAIT / 2),
                "{machine}$ {command}: {}\nprints\n{printed}\nand not\n{}",
                output.status,
                expected.join("\n")
            );
            fits.then_some(printed)
        });
        eprint!("{machine}$ {command}\n{printed}");
        for line in expected {
            let Some(sample) = SAMPLE_IDS.into_iter().find(|id| line.contains(*id)) else {
                continue;
            };
            let real = printed.lines().find(|real| matches(&[hide_ids(line)], &[*real])).unwrap();
            let mut words = real.split_whitespace();
            let id = if line.starts_with(sample) { words.next() } else { words.next_back() };
            self.replacements.insert(sample, id.unwrap().into());
        }
    }
}

impl Drop for Machines {
    fn drop(&mut self) {
        for node in &mut self.nodes {
            // The page may have stopped it already.
            let _ended = node.kill();
            let _ended = node.wait();
        }
    }
}

/// The machine and the command of a line that begins with a prompt.
fn split_prompt(line: &str) -> Option<(&str, &str)> {
    let (machine, command) = line.split_once("$ ")?;
    let is_name = machine.chars().all(|c| c.is_ascii_lowercase() || c == '-');
    is_name.then_some((if machine.is_empty() { "lab-a" } else { machine }, command))
}

fn shows(expected: &[String], output: &str) -> bool {
    matches(expected, &output.lines().collect::<Vec<_>>())
}

fn guide(name: &str) -> String {
    fs::read_to_string(root().join(format!("docs/{name}.md"))).unwrap()
}

#[test]
fn the_guides_on_founding_trust_members_and_recovery_work() {
    let mut machines = Machines::new();
    let trust = guide("operate/trust");
    let (judging, _) = trust.split_once(MEASURED_BOOT_HEADING).unwrap();
    machines.follow(&guide("start/install"));
    machines.follow(&guide("start/found-or-join"));
    machines.follow(judging);
    machines.follow(&guide("operate/members"));
    machines.join("lab-a", "lab-f", "Lab F");
    let recover = guide("operate/recover");
    let (replacing, recovering) = recover.split_once("## Recover the ledger\n").unwrap();
    let (starting, replacing) = replacing.split_once("Wait until it has fetched").unwrap();
    machines.follow(starting);
    let height = machines.height("lab-a");
    until("the new node has the ledger", || (machines.height("new") >= height).then_some(()));
    machines.follow(replacing);
    for (machine, name) in [("lab-c", "Lab C"), ("lab-f", "Lab F")] {
        machines.stop(machine);
        machines.session(&["$ polity validator list", "…", &format!("… {name} … no"), "…"]);
    }
    machines.follow(recovering);
    machines.session(&[
        "lab-b$ polity run sweep.wasm --array 2 --verify single -o after\n…",
        "$ polity verify after --details\n…\nBREAK …\n…",
    ]);
}

#[test]
fn the_guides_on_prices_accounts_licences_guests_and_measured_boot_work() {
    let mut machines = Machines::new();
    let tpm = SoftwareTpm::start(Some(machines.work().as_path()));
    let config = "~/.local/share/polity/config.toml";
    machines.session(&[
        "$ polity key show --name 'Lab A' --listen 4870 > a.txt\n…",
        "lab-b$ polity key show --name 'Lab B' --listen 4870 > b.txt\n…",
        "$ polity found a.txt b.txt --validators 1\n…",
        &format!("$ echo \"gateway.tls.addr = 'lab.example:8443'\" > {config}"),
        &format!("lab-b$ echo \"accounts.confirm_payment = ['true']\" > {config}"),
        &format!("lab-b$ echo \"tpm.tcti = '{}'\" >> {config}", tpm.tcti()),
        "$ polity up --genesis genesis.polity\n… the node is ready …",
        "lab-b$ polity up --genesis genesis.polity\n… the node is ready …",
        "$ polity status\n…\nreceipts  2of2…\n…",
        "lab-b$ polity service run predict.wasm\n…",
    ]);
    machines.follow(&guide("operate/accounts"));
    machines.follow(&guide("reference/accounts"));
    for (name, heading) in
        [("operate/grants", "## Guests\n"), ("operate/trust", MEASURED_BOOT_HEADING)]
    {
        let page = guide(name);
        let (_, section) = page.split_once(heading).unwrap();
        machines.follow(section);
    }
}

#[test]
fn the_guides_on_clusters_metrics_operation_and_containers_work() {
    let mut machines = Machines::new();
    let cluster = guide("operate/cluster");
    let (creating, rest) = cluster.split_once("## Order of the queue\n").unwrap();
    let (removing, rest) = rest.split_once("## Back up and restore\n").unwrap();
    let (saving, restoring) = rest.split_once("After the loss").unwrap();
    machines.follow(creating);
    machines.join("server", "lab-b", "Lab B");
    machines.follow(removing);

    // The server is the only validator, so the other owner loses its cluster.
    machines.follow(&saving.replace("server$", "lab-b$"));
    machines.stop("lab-b");
    machines.follow(restoring);
    machines.session(&["new$ polity cluster status\n…\nmembers  1…\n…"]);

    machines.stop("server");
    for name in ["operate/alerts", "operate/node", "operate/kubernetes"] {
        machines.follow(&guide(name).replace("\n$ ", "\nserver$ "));
    }
}
