//! The reference client of edge devices, with a real broker and a real node.

use crate::{
    streams::mosquitto::Mosquitto,
    test_network::{self, Node, Watched, api_client::ApiClient, crate_dir, signal, until, watch},
};
use api::request::list::{AddEdgeDevices, GetCommand, ListDevices, OrderCommand};
use bytes::Bytes;
use client::data::DataDir;
use identity::{Digest, PublicKey, Signed};
use protocol::{
    End, Input, Job, JobId, Kind, Limits, Placement, Scheduling, TaskSpec, TaskTable, Verification,
    fleet::{self, DeviceEnd, DeviceRecord, Launch},
};
use rustix::process::Signal;
use std::{
    fs::{self, File},
    io::{self, BufRead, BufReader, Write},
    net::TcpStream,
    os::unix::fs::PermissionsExt,
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
    sync::Arc,
};
use tempfile::TempDir;

const NEWEST: &str = "newest";
const COMPLETED: DeviceEnd = DeviceEnd::Ended(End::Exit(0));
/// Counts its runs in the file that its argument names, and ends when the test allows it.
const GATED: &str = "import os, sys, time
open(sys.argv[1], 'a').write('run\\n')
while not os.path.exists(sys.argv[1] + '.open'):
    time.sleep(0.02)
print('through')
";

/// Starts a child and a daemon. Writes the ids of its parent, of itself and of these two.
const FORKING: &str = "import os, subprocess, sys
child = subprocess.Popen(['sleep', '300'])
daemon = int(subprocess.check_output('setsid sleep 300 >/dev/null & echo $!', shell=True))
open(sys.argv[1], 'a').write(f'{os.getppid()} {os.getpid()} {child.pid} {daemon}\\n')
child.wait()
";

/// One node with its broker.
struct Site {
    node: Node,
    broker: Mosquitto,
    dir: TempDir,
}

/// A client that ends with the test.
struct Device {
    key: PublicKey,
    dir: PathBuf,
    child: Child,
    _watched: Arc<Watched>,
}

impl Drop for Device {
    fn drop(&mut self) {
        // The process may have ended already.
        let _ended = self.child.kill();
        let _ended = self.child.wait();
    }
}

/// A device named [`NEWEST`] has the libraries from PyPI. All others have those of Debian.
fn client(action: &str, dir: &Path) -> Command {
    let python = if dir.ends_with(NEWEST) {
        Path::new(env!("CARGO_TARGET_TMPDIR")).with_file_name("python-tools/bin/python")
    } else {
        "/usr/bin/python3".into()
    };
    assert!(python.exists(), "the tools for Python are missing; run: cargo xtask test --systems");
    let mut command = Command::new("setpriv");
    command.args(["--pdeathsig", "KILL"]).arg(python);
    command.arg(crate_dir().join("../../examples/edge/device.py")).args([action, "--dir"]).arg(dir);
    command
}

impl Site {
    fn start() -> Self {
        Self::start_with(Mosquitto::start(), "mqtt://127.0.0.1", |_| {})
    }

    fn start_with(broker: Mosquitto, host_url: &str, prepare: impl FnOnce(&Path)) -> Self {
        let dir = TempDir::new().unwrap();
        let params = protocol::Params { rules: fleet::FLEET_RULES, ..test_network::fast_blocks() };
        let data = test_network::found(dir.path(), 1, 1, params).remove(0);
        prepare(&data);
        let (genesis, port) = (dir.path().join("genesis.polity"), broker.port());
        let url = format!("{host_url}:{port}");
        let args = ["--genesis", genesis.to_str().unwrap(), "--mqtt", &url];
        let mut node = Node::up(&data, &args, None);
        node.ready(1);
        Self { node, broker, dir }
    }

    fn api(&self) -> ApiClient {
        ApiClient::of(&self.node.data)
    }

    /// Starts the client in a directory of this name. Later `args` replace the usual ones.
    fn start_device(&self, name: &str, args: &[&str]) -> Device {
        let (dir, status) = (self.dir.path().join(name), self.api().status());
        let printed = client("key", &dir).stderr(Stdio::inherit()).output().unwrap().stdout;
        let key = String::from_utf8(printed).unwrap().trim().parse().unwrap();
        let mut run = client("run", &dir);
        run.args(["--broker", &self.broker.url("polity"), "--node", &status.node.to_string()]);
        run.args(["--network", &status.network.to_string()]).args(args);
        run.stdout(File::create(dir.with_extension("log")).unwrap());
        let child = run.spawn().unwrap();
        Device { key, dir, _watched: watch(&child, &format!("the client of {name}")), child }
    }

    fn add_device(&self, name: &str, args: &[&str]) -> Device {
        let device = self.start_device(name, args);
        let add = AddEdgeDevices { devices: vec![device.key], labels: fleet::Labels::new() };
        self.api().call(add).unwrap();
        device
    }

    fn await_presence(&self, device: &Device, is_online: bool) {
        until("a device to come or go", || {
            let all = self.api().call(ListDevices {}).unwrap();
            all.into_iter().find(|it| it.device == device.key && it.online == Some(is_online))
        });
    }

    /// Orders `source` as the script `task.py` with one argument, which is [`Self::runs_file`].
    fn order(&self, device: &Device, source: &str, change: impl FnOnce(&mut Job)) -> JobId {
        let (api, name) = (self.api(), "task.py".to_string());
        let cid = api.put(Bytes::copy_from_slice(source.as_bytes()));
        let inputs = vec![Input { name: name.clone(), cid, size_bytes: source.len() as u64 }];
        let task = TaskSpec { name: "task".into(), inputs, stdin: None, params: Vec::new() };
        let args = vec![name.clone(), self.runs_file().display().to_string()];
        let (status, issued) = (api.status(), test_network::now());
        let (devices, launch) = (vec![device.key], Launch::Script(name));
        let mut job = Job {
            network: status.network,
            home: status.node,
            program: api.put(wat::parse_str(include_str!("test_network/copy.wat")).unwrap().into()),
            table: api.put_value(&TaskTable::of(args, vec![task])),
            tasks: 1,
            engine: status.fingerprint,
            seed: Digest::default(),
            limits: Limits::default(),
            placement: Placement::Fast,
            verification: Verification::SINGLE,
            issued,
            expires: issued.after_ms(600_000),
            nonce: Digest::default(),
            terms: Scheduling::default(),
            kind: Kind::Fleet,
            owner: None,
            command: Some(fleet::Command { devices, launch, ..Default::default() }.into()),
        };
        change(&mut job);
        let owner = DataDir::at(&self.node.data).owner_key().unwrap().unwrap();
        let (id, order) = (job.id(), Signed::new(job, status.network, &owner).into());
        api.call(OrderCommand { order, dry_run: false }).unwrap();
        id
    }

    /// Orders [`GATED`], and returns the node's messages up to the one with the script.
    fn order_and_overhear(&self, device: &Device, login: &[&str]) -> (JobId, Vec<Vec<u8>>) {
        let (mut listener, topic) = (self.broker.client("mosquitto_sub"), self.topic_to(device));
        listener.args(login).args(["-t", &topic, "-F", "%x", "-W", "120"]);
        let mut listener = listener.stdout(Stdio::piped()).spawn().unwrap();
        self.broker.await_subscription(&topic);
        let job = self.order(device, GATED, |_| {});
        let mut lines = BufReader::new(listener.stdout.take().unwrap()).lines();
        let mut messages: Vec<Vec<u8>> = Vec::new();
        while messages.last().is_none_or(|message| after(message, b"task.py").is_none()) {
            let line = lines.next().expect("the node sends the script").unwrap();
            messages.push(data_encoding::HEXLOWER.decode(line.as_bytes()).unwrap());
        }
        listener.kill().unwrap();
        listener.wait().unwrap();
        (job, messages)
    }

    /// Waits for the record of a command's first device.
    fn record(&self, job: JobId) -> DeviceRecord {
        until("a record", || {
            let info = self.api().call(GetCommand { job, after: None, wait_ms: None }).unwrap();
            info.status.devices[0].recorded.as_ref().map(|it| it.record.as_ref().clone())
        })
    }

    fn runs_file(&self) -> PathBuf {
        self.dir.path().join("runs")
    }

    fn runs(&self) -> usize {
        fs::read_to_string(self.runs_file()).map_or(0, |text| text.lines().count())
    }

    fn await_runs(&self, count: usize) {
        until("a script to begin", || (self.runs() >= count).then_some(()));
    }

    fn open_gate(&self) {
        fs::write(self.runs_file().with_extension("open"), "").unwrap();
    }

    fn topic_to(&self, device: &Device) -> String {
        format!("polity/{}/to/{}", self.api().status().node, device.key)
    }
}

fn after<'a>(bytes: &'a [u8], mark: &[u8]) -> Option<&'a [u8]> {
    Some(&bytes[bytes.windows(mark.len()).position(|at| at == mark)? + mark.len()..])
}

fn command(job: &mut Job) -> &mut fleet::Command {
    job.command.as_mut().unwrap()
}

#[test]
fn devices_run_a_script_with_its_files_and_the_node_keeps_their_output() {
    let site = Site::start();
    let devices = ["debian", NEWEST].map(|name| site.start_device(name, &[]));
    let keys = devices.each_ref().map(|device| device.key.to_string());
    let mode = fs::metadata(devices[0].dir.join("key")).unwrap().permissions().mode();
    assert_eq!(mode & 0o777, 0o600);
    site.node.polity(&["edge", "add", &keys[0], &keys[1], "--label", "site=lab1"]).ok();
    let write = |name, content: &[u8]| fs::write(site.dir.path().join(name), content).unwrap();
    write("unit.py", b"NAME = 'bytes'\n");
    write("data.bin", &[vec![1; objects::CHUNK_BYTES], vec![2; 5]].concat());
    write(
        "check.py",
        b"import os, sys, unit\nprint(os.environ['POLITY_DEVICE'])\n\
          print(sys.argv[1], os.environ['WHERE'], sum(open('data.bin', 'rb').read()), unit.NAME)\n",
    );
    let line = "run check.py --all-nodes --label site=lab1 --input data.bin --arg sum --env WHERE=lab \
                --json";
    let result = site.node.polity(&line.split(' ').collect::<Vec<_>>()).ok().json();
    let expected = "sum lab 1048586 bytes";
    let lines: Vec<_> =
        result["devices"].as_array().unwrap().iter().map(|it| &it["line"]).collect();
    assert_eq!(lines, [expected; 2], "{result}");
    let record = site.record(result["job"].as_str().unwrap().parse().unwrap());
    assert_eq!((record.end, record.stderr), (COMPLETED, None));
    let first = result["devices"][0]["device"].as_str().unwrap();
    assert_eq!(site.api().blob(record.stdout.unwrap()), format!("{first}\n{expected}\n"));
}

#[test]
fn a_device_keeps_the_limits_and_refuses_what_it_may_not_run() {
    let site = Site::start();
    let stranger = identity::SecretKey::from_seed([77; 32]).public().to_string();
    let device =
        site.add_device("device", &["--submitter", &site.api().status().owner.to_string()]);
    let choosy = site.add_device("choosy", &["--submitter", &stranger]);
    site.open_gate();
    let wants_access = |job: &mut Job| command(job).access.read = ["/etc".to_string()].into();
    let endless = "import time\nprint('waiting')\ntime.sleep(600)";
    let killed = "import os\nos.kill(os.getpid(), 9)";
    let noisy = "import sys\nprint('x' * 100000)\nsys.exit('no \\x1b[2Jroom')";
    let cases = [
        (site.order(&choosy, GATED, |_| {}), DeviceEnd::Refused, "takes no commands from z6Mk"),
        (site.order(&device, GATED, wants_access), DeviceEnd::Refused, "grants no access"),
        (
            site.order(&device, GATED, |job| command(job).launch = Launch::Wasm),
            DeviceEnd::Refused,
            "only Python scripts",
        ),
        (site.order(&device, endless, |job| job.limits.wall_ms = 100), DeviceEnd::TimedOut, ""),
        (
            site.order(&device, "while True: print('x')", |job| job.limits.output_bytes = 1_000),
            DeviceEnd::Ended(End::OutputLimit),
            "x",
        ),
        (site.order(&device, killed, |_| {}), DeviceEnd::Ended(End::Exit(137)), ""),
        (site.order(&device, noisy, |_| {}), DeviceEnd::Ended(End::Exit(1)), "no [2Jroom"),
    ];
    for (job, end, line) in cases {
        let record = site.record(job);
        assert!(record.end == end && record.line.contains(line), "{record:?}");
    }
    assert_eq!(site.runs(), 0);
    let last = site.record(cases[6].0);
    assert_eq!(site.api().blob(last.stdout.unwrap()).len(), 60 << 10);
    assert_eq!(site.api().blob(last.stderr.unwrap()), "no \x1b[2Jroom\n");
}

#[test]
fn an_instruction_that_the_broker_would_refuse_holds_up_no_other_command() {
    let broker = Mosquitto::start_with("allow_anonymous true\nmax_packet_size 20000");
    let site = Site::start_with(broker, "mqtt://127.0.0.1", |_| {});
    let device = site.add_device("device", &[]);
    std::fs::write(site.dir.path().join("small.py"), "print('ran')").unwrap();
    let run = ["run", "small.py", "--all-nodes", "--node", &device.key.to_string(), "--arg"];
    site.await_presence(&device, true);
    let large = site.node.polity(&[&run[..], &[&"x".repeat(30_000)]].concat());
    assert!(large.code == Some(121) && large.out.contains("for the broker"), "{large:?}");
    assert!(site.node.polity(&[&run[..], &["x"]].concat()).ok().out.contains("ran"));
}

#[test]
fn a_killed_client_runs_nothing_twice_with_its_journal_or_without() {
    let site = Site::start();
    let mut device = site.add_device("device", &[]);
    for (runs, loses_journal, line) in [(1, false, "stopped while"), (2, true, "lost its journal")]
    {
        let job = site.order(&device, GATED, |_| {});
        site.await_runs(runs);
        device.child.kill().unwrap();
        device.child.wait().unwrap();
        site.await_presence(&device, false);
        if loses_journal {
            fs::remove_file(device.dir.join(job.to_string())).unwrap();
        }
        device = site.start_device("device", &[]);
        let record = site.record(job);
        assert!(record.end == DeviceEnd::Unknown && record.line.contains(line), "{record:?}");
        assert_eq!(site.runs(), runs);
    }
    let job = site.order(&device, GATED, |job| command(job).at_least_once = true);
    site.await_runs(3);
    drop(device);
    let _device = site.start_device("device", &[]);
    site.await_runs(4);
    site.open_gate();
    assert_eq!((site.record(job).end, site.runs()), (COMPLETED, 4));
}

#[test]
fn a_record_arrives_after_broker_and_node_were_away_and_old_messages_start_nothing() {
    let mut site = Site::start();
    let device = site.add_device("device", &[]);
    site.await_presence(&device, true);
    let (job, messages) = site.order_and_overhear(&device, &[]);
    site.await_runs(1);

    site.broker.kill();
    let data = site.node.kill();
    fs::write(site.dir.path().join("runs.open"), "").unwrap();
    site.node = Node::up(&data, &[], None);
    site.node.ready(1);
    site.broker.restart();
    assert_eq!(site.record(job).line, "through");

    // With a journal from before the run, only the session keeps the device from obeying again.
    let (dir, topic, run) = (device.dir.clone(), site.topic_to(&device), messages.last().unwrap());
    drop(device);
    let asked = [b"\xa1\x65asked\x58\x20", &after(run, b"nonce\x58\x20").unwrap()[..32]].concat();
    fs::write(dir.join(job.to_string()), asked).unwrap();
    site.broker.publish_with(&["-t", &topic, "-r", "-s"], run);
    let device = site.start_device("device", &[]);
    site.await_presence(&device, true);
    // The node may still count the earlier client as online. This shows that the new one listens.
    until("the device to ignore a message without a signature", || {
        site.broker.publish_with(&["-t", &topic, "-s"], b"no instruction");
        let log = fs::read_to_string(dir.with_extension("log")).unwrap();
        log.contains("ignored a message").then_some(())
    });
    for message in messages.iter().rev() {
        site.broker.publish_with(&["-t", &topic, "-s"], message);
    }
    assert_eq!(site.record(site.order(&device, "print('next')", |_| {})).line, "next");
    let log = fs::read_to_string(dir.with_extension("log")).unwrap();
    assert!(site.runs() == 1 && !log.contains("cannot fetch"), "{log}");
}

#[test]
fn node_and_device_log_in_and_the_node_serves_only_the_blocks_of_open_commands() {
    let secrets = TempDir::new().unwrap();
    let (users, password) = (secrets.path().join("users"), secrets.path().join("password"));
    fs::write(&password, "correct horse\n").unwrap();
    fs::write(&users, "lab:correct horse\n").unwrap();
    assert!(Command::new("mosquitto_passwd").arg("-U").arg(&users).status().unwrap().success());
    let broker = Mosquitto::start_with(&format!("password_file {}", users.display()));
    let port = test_network::free_port();
    let site = Site::start_with(broker, "mqtt://lab@127.0.0.1", |data| {
        let http =
            format!("http_listen = '127.0.0.1:{port}'\nhttp_url = 'http://localhost:{port}/'");
        fs::write(data.join("config.toml"), format!("[fleet.mqtt]\nsecret = 'broker'\n{http}"))
            .unwrap();
        DataDir::at(data).set_secret("broker", "correct horse").unwrap();
        let line = "up --genesis ../genesis.polity --data . --mqtt mqtt://lab:horse@127.0.0.1";
        let refused = test_network::polity(data, &line.split(' ').collect::<Vec<_>>());
        assert!(
            refused.err.contains("has a password") && !refused.err.contains("horse"),
            "{refused:?}"
        );
        // Earlier versions refuse a field that they do not know.
        assert!(!fs::read_to_string(data.join("settings.json")).unwrap().contains("mqtt"));
    });
    let url = format!("mqtt://lab@127.0.0.1:{}", site.broker.port());
    let login = ["--broker", &url, "--password-file", password.to_str().unwrap()];
    let device = site.add_device("device", &login);
    let (job, messages) = site.order_and_overhear(&device, &["-u", "lab", "-P", "correct horse"]);
    let path = after(messages.last().unwrap(), format!("localhost:{port}/").as_bytes()).unwrap();
    let directory = String::from_utf8_lossy(path).split_once('/').unwrap().0.to_string();

    let is_served = |directory: &str, content: &'static str| {
        let cid = site.api().put(content.into());
        let mut stream = TcpStream::connect(("127.0.0.1", port)).unwrap();
        let request = format!("GET /{directory}/{cid} HTTP/1.0\r\n\r\n");
        stream.write_all(request.as_bytes()).unwrap();
        io::read_to_string(stream).unwrap().ends_with(content)
    };
    assert!(is_served(&directory, GATED));
    assert!(!is_served(&directory, "another block") && !is_served("blocks", GATED));
    site.open_gate();
    assert_eq!(site.record(job).end, COMPLETED);
    until("the script to be withdrawn", || (!is_served(&directory, GATED)).then_some(()));
}

#[test]
fn no_process_of_a_script_outlives_its_time_limit_or_the_client() {
    let site = Site::start();
    let mut device = site.add_device("device", &[]);
    let start = |device: &Device, wall_ms| {
        let before = site.runs();
        let job = site.order(device, FORKING, |job| job.limits.wall_ms = wall_ms);
        site.await_runs(before + 1);
        let runs = fs::read_to_string(site.runs_file()).unwrap();
        let mut pids = runs.lines().last().unwrap().split(' ').map(String::from);
        (job, pids.next().unwrap().parse::<u32>().unwrap(), pids.collect::<Vec<_>>())
    };
    let have_ended = |pids: &[String]| {
        let runs = |pid| fs::read(format!("/proc/{pid}/cmdline")).is_ok_and(|it| !it.is_empty());
        !pids.iter().any(runs)
    };
    let (job, _, pids) = start(&device, 3_000);
    assert_eq!(site.record(job).end, DeviceEnd::TimedOut);
    assert!(have_ended(&pids));

    for (sent, hits_guard) in [(Signal::TERM, true), (Signal::KILL, true), (Signal::KILL, false)] {
        let (job, worker, pids) = start(&device, 300_000);
        let target = if hits_guard { device.child.id() } else { worker };
        signal(target, sent);
        device.child.wait().unwrap();
        until("the script's processes to end", || have_ended(&pids).then_some(()));
        device = site.start_device("device", &[]);
        assert_eq!(site.record(job).end, DeviceEnd::Unknown);
    }

    let (job, worker, pids) = start(&device, 300_000);
    signal(device.child.id(), Signal::STOP);
    signal(worker, Signal::KILL);
    drop(device);
    assert!(!have_ended(&pids), "both processes are killed, so neither cleans up");
    let _device = site.start_device("device", &[]);
    assert_eq!(site.record(job).end, DeviceEnd::Unknown);
    assert!(have_ended(&pids));
}

#[test]
fn client_and_command_outlive_a_restart_of_the_broker() {
    let mut site = Site::start();
    let device = site.add_device("device", &[]);
    site.await_presence(&device, true);
    fs::write(site.dir.path().join("gated.py"), GATED).unwrap();
    let key = device.key.to_string();
    let mut run = site.node.command(&["run", "gated.py", "--all-nodes", "--node", &key]);
    run.arg("--arg").arg(site.runs_file()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let run = run.spawn().unwrap();
    site.await_runs(1);
    site.broker.stop();
    until("the client to miss the broker twice", || {
        let log = fs::read_to_string(device.dir.with_extension("log")).unwrap();
        (log.matches("Connection refused").count() >= 2).then_some(())
    });
    site.open_gate();
    site.broker.restart();
    let output = test_network::CommandOutput::from(run.wait_with_output().unwrap()).ok();
    assert!(output.out.contains("through") && !output.err.contains("vanished"), "{output:?}");
    assert_eq!(site.runs(), 1);
}

#[test]
fn node_device_and_flow_use_a_broker_with_its_own_authority_and_client_certificates() {
    let files = TempDir::with_prefix("a; b").unwrap();
    let script =
        include_str!("../../products/streams/dataflow/tests/connectors/servers/certificates.sh");
    let made = Command::new("sh").args(["-c", script]).current_dir(&files).output().unwrap();
    assert!(made.status.success(), "{made:?}");
    let dir = files.path().display();
    let broker = Mosquitto::start_with(&format!(
        "allow_anonymous true\nrequire_certificate true\ncafile {dir}/ca.crt\n\
         certfile {dir}/plain.crt\nkeyfile {dir}/plain.key"
    ));
    let url = format!("mqtts://localhost:{}", broker.port());
    let names = [("cafile", "ca.crt"), ("certfile", "client.crt"), ("keyfile", "client.key")];
    let site = Site::start_with(broker, "mqtts://localhost", |data| {
        let keys = names.map(|(key, name)| format!("{key} = '{dir}/{name}'\n")).concat();
        fs::write(data.join("config.toml"), format!("[fleet.mqtt]\n{keys}")).unwrap();
    });
    let [ca, certificate, key] = names.map(|(key, name)| format!("--{key}={dir}/{name}"));
    let device = site.add_device("device", &["--broker", &url, &ca, &certificate, &key]);
    assert_eq!(site.record(site.order(&device, "print('ran')", |_| {})).line, "ran");

    let keys = names.map(|(key, name)| format!("{key} = '{name}'\n")).concat();
    let flow =
        format!("[source.in]\nfrom = '{url}/t'\n{keys}[sink.out]\nin = 'in'\nto = 'out.txt'");
    let path = format!("{dir}/flow.toml");
    fs::write(&path, flow).unwrap();
    site.node.polity(&["stream", "run", &path, "--detach"]).ok();
    site.broker.await_subscription("t");
}
