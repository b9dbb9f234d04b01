//! A borrower gets its share of a machine, and no more. Each program that takes too much has an end
//! of its own, soon after the limit.

use crate::{
    image_tasks::with_stored_input,
    machine::{MIB, Machine, Printed, SHARE, bytes_of, done, images_of, request, shell, stdout},
};
use containers::{BoundedFetch, BoxSpec, Sandbox, Share};
use futures::{FutureExt, StreamExt, future};
use objects::{Cid, Codec};
use protocol::{
    End, NoResult,
    linux::Lock,
    port::{RunRequest, RunResult, Runtime},
    service::Resources,
};
use rustix::process::{Pid, Signal, kill_process};
use std::{fs, io, sync::Arc};
use tokio::{
    io::AsyncReadExt,
    sync::{mpsc, oneshot},
    task::JoinHandle,
};

const WAIT: &str = "echo started; sleep 600";

/// Returns when the task has printed something.
async fn start(sandbox: &Sandbox, request: RunRequest) -> JoinHandle<RunResult> {
    let printed = Arc::new(Printed::default());
    let mut has_printed = printed.0.subscribe();
    let runtime = images_of(sandbox);
    let request = RunRequest { watcher: Some(printed), ..request };
    let task = tokio::spawn(async move { runtime.run(request).await });
    has_printed.changed().await.expect("the task ended before it printed");
    task
}

fn no_result(reason: NoResult) -> RunResult {
    RunResult::NoResult(reason)
}

/// The first process below `top` with this start of its command line.
fn find_process(top: u32, name: &str) -> Option<u32> {
    if fs::read(format!("/proc/{top}/cmdline")).ok()?.starts_with(name.as_bytes()) {
        return Some(top);
    }
    let threads = fs::read_dir(format!("/proc/{top}/task")).ok()?.flatten();
    let mut lists = threads.flat_map(|it| fs::read_to_string(it.path().join("children")));
    lists.find_map(|list| {
        list.split_whitespace().find_map(|it| find_process(it.parse().ok()?, name))
    })
}

fn assert_runsc_is_within_the_wall() {
    let runsc = find_process(std::process::id(), "/bin/runsc").unwrap();
    let list = |dir: &str| {
        let entries = fs::read_dir(format!("/proc/{runsc}/root/{dir}")).unwrap();
        entries.map(|it| it.unwrap().file_name()).collect::<Vec<_>>()
    };
    assert!(list("").iter().all(|name| !["etc", "home", "usr", "var"].iter().any(|it| name == it)));
    assert!(list("tmp").is_empty());
}

pub(crate) async fn a_killed_gvisor_gives_no_outcome_and_had_no_file_of_the_node() {
    let machine = Machine::new().await;
    let task = start(&machine.sandbox(SHARE), machine.shell(WAIT)).await;
    assert_runsc_is_within_the_wall();
    let kernel = find_process(std::process::id(), "runsc-sandbox").unwrap();
    kill_process(Pid::from_raw(kernel.cast_signed()).unwrap(), Signal::KILL).unwrap();
    // Without control groups, a kill for memory anywhere on the machine counts as a possible cause.
    let failures = [NoResult::HostFailure, NoResult::HostOutOfMemory].map(no_result);
    assert!(failures.contains(&task.await.unwrap()));
}

pub(crate) async fn a_task_without_end_is_stopped_and_its_neighbour_goes_on() {
    let machine = Machine::new().await;
    let sandbox = machine.sandbox(Share { disk_bytes: 16 * MIB, ..SHARE });
    let runtime = images_of(&sandbox);
    let neighbour = start(&sandbox, machine.shell(&format!("echo > file; {WAIT}"))).await;
    for (script, reason) in [
        ("dd if=/dev/zero of=/dev/null bs=1024M count=1", NoResult::HostOutOfMemory),
        ("dd if=/dev/zero of=/dev/shm/file bs=1M count=1024", NoResult::HostOutOfMemory),
        ("head -c 32000000 /dev/zero > /tmp/file", NoResult::LentDiskFull),
        ("head -c 32000000 /dev/zero > /app/file", NoResult::LentDiskFull),
        ("exec > file; rm file; head -c 32000000 /dev/zero", NoResult::LentDiskFull),
        ("seq 6000 | while read name; do echo -n > $name; done", NoResult::LentDiskFull),
        ("yes | head -c 32000000", NoResult::LentDiskFull),
    ] {
        let task = machine.shell(&format!("{script}; sleep 60"));
        assert_eq!(runtime.run(task).await, no_result(reason), "{script}");
    }
    let mut modest = machine.shell("dd if=/dev/zero of=/dev/shm/file bs=1M count=200; sleep 60");
    modest.limits.memory_bytes = 128 * MIB;
    assert_eq!(runtime.run(modest).await, no_result(NoResult::HostOutOfMemory));
    let mut printing = machine.shell("yes");
    printing.limits.output_bytes = MIB;
    assert_eq!(done(runtime.run(printing).await).end, End::OutputLimit);
    // The shell starts a whole pipeline before it collects the processes that have ended.
    let forking = machine.shell(&format!("{} sleep 60", ":|".repeat(1_100)));
    assert_eq!(runtime.run(forking).await, no_result(NoResult::HostFailure));
    assert!(!neighbour.is_finished());
    sandbox.stop();
    assert_eq!(neighbour.await.unwrap(), no_result(NoResult::Refused));
}

pub(crate) async fn tasks_wait_for_the_cores_of_the_share_and_a_stop_ends_all() {
    let machine = Machine::new().await;
    let sandbox = machine.sandbox(Share { cores: 1, ..SHARE });
    let runtime = images_of(&sandbox);
    let greedy =
        RunRequest { env: vec![("POLITY_CPUS".into(), "2".into())], ..machine.shell(WAIT) };
    let first = start(&sandbox, greedy).await;
    let mut second = runtime.run(machine.shell(WAIT));
    assert!((&mut second).now_or_never().is_none());
    assert_eq!(sandbox.busy_cores(), 1);
    // The owner gets the machine's other core.
    assert_eq!(stdout(images_of(&machine.boxes).run(machine.shell("echo own")).await), "own\n");
    let running_ms = sandbox.core_ms();
    assert!(running_ms > 0);
    sandbox.stop();
    assert_eq!(second.await, no_result(NoResult::Refused));
    assert_eq!(first.await.unwrap(), no_result(NoResult::Refused));
    assert_eq!(runtime.run(machine.shell(":")).await, no_result(NoResult::Refused));
    assert!(sandbox.disk_bytes().await > MIB);
    sandbox.remove_files().await.unwrap();
    assert_eq!((sandbox.disk_bytes().await, sandbox.busy_cores()), (0, 0));
    assert!(sandbox.core_ms() >= running_ms);
    sandbox.resume();
    assert_eq!(stdout(runtime.run(machine.shell("echo again")).await), "again\n");
}

pub(crate) async fn sizes_are_checked_first_and_old_images_make_room() {
    let machine = Machine::new().await;
    let (sender, mut fetched) = mpsc::unbounded_channel();
    let fetch: BoundedFetch = Arc::new(move |root, max_bytes| {
        sender.send((root, max_bytes)).unwrap();
        future::ready(Ok(())).boxed()
    });
    let disk_bytes = fs::metadata("/bin/busybox").unwrap().len() * 11 / 4;
    let sandbox = machine.boxes.sandbox("borrower", Share { disk_bytes, ..SHARE }, fetch);
    let runtime = images_of(&sandbox);
    let large = with_stored_input(&machine, disk_bytes + 1, machine.shell(":"));
    assert_eq!(runtime.run(large).await, no_result(NoResult::LentDiskFull));
    let large = request(lock_of(disk_bytes).to_string().into());
    assert_eq!(
        sandbox.run(RunRequest { args: vec!["true".into()], ..large }).await,
        no_result(NoResult::LentDiskFull)
    );
    assert!(fetched.is_empty());
    let [second, third] = [machine.add_image("second").await, machine.add_image("third").await];
    let first = machine.image;
    for (image, is_fetched) in [
        (first, true),
        (second, true),
        (first, false),
        (third, true),
        (first, false),
        (second, true),
    ] {
        stdout(runtime.run(request(bytes_of(shell(image, ":")))).await);
        assert_eq!(fetched.try_recv().ok(), is_fetched.then_some((image, disk_bytes)));
        assert!(sandbox.disk_bytes().await <= disk_bytes);
    }
    sandbox.set_share(Share { disk_bytes: MIB, ..SHARE });
    let task = request(bytes_of(shell(third, ":")));
    assert_eq!(runtime.run(task).await, no_result(NoResult::LentDiskFull));
}

fn lock_of(size_bytes: u64) -> Lock {
    let (hash, archives) = ("0".repeat(64), Cid::of(Codec::Raw, b"archives"));
    let package = format!("conda c a-1-0.conda {hash} {size_bytes}");
    format!("polity-lock 1 linux-64\nday 2027-01-02\n{package}\narchives {archives}")
        .parse()
        .unwrap()
}

pub(crate) async fn an_installation_uses_no_archive_of_the_lender_and_ends_with_its_last_task() {
    let machine = Machine::new().await;
    let lock = lock_of(4);
    for package in lock.all_archives() {
        let path = machine.dir.path().join("environments").join(package.archive_path());
        fs::create_dir_all(disk::parent_dir(&path)).unwrap();
        fs::write(path, "mine").unwrap();
    }
    // Each fetch lasts until it is dropped, which closes its channel.
    let (sender, mut fetches) = mpsc::unbounded_channel();
    let fetch: BoundedFetch = Arc::new(move |_, _| {
        let (alive, ended) = oneshot::channel::<()>();
        sender.send(ended).unwrap();
        future::pending().map(move |()| alive.send(()).map_err(|()| String::new())).boxed()
    });
    let sandbox = machine.boxes.sandbox("borrower", SHARE, fetch);
    let RunRequest { program, bytes, .. } = request(lock.to_string().into());
    let wait = || tokio::spawn(sandbox.prepare(program, bytes.clone()).collect::<Vec<_>>());
    let cancelled = wait();
    let ended = fetches.recv().await.unwrap();
    cancelled.abort();
    assert!(ended.await.is_err());
    let stopped = wait();
    let ended = fetches.recv().await.unwrap();
    sandbox.stop();
    assert_eq!(stopped.await.unwrap().last(), Some(&Err(NoResult::Refused)));
    assert!(ended.await.is_err());
    sandbox.remove_files().await.unwrap();
}

pub(crate) async fn a_service_counts_and_ends_at_a_stop() {
    let machine = Machine::new().await;
    let sandbox = machine.sandbox(Share { cores: 1, ..SHARE });
    let boxes = sandbox.boxes();
    let script = "trap 'echo asked' TERM; nc -ll -p 8080 -e sh -c 'echo served' & wait; sleep 600";
    let program = shell(machine.image, script);
    let image = boxes.unpack(&program).await.unwrap();
    let spec = BoxSpec { limits: Resources::USUAL_MOST, ..BoxSpec::default() };
    let mut service = boxes.create(&program, &image, spec.clone()).await.unwrap();
    let (mut printed, _stderr) = service.start().unwrap();
    let mut caller = loop {
        // It fails in another way once the box has ended.
        match service.sockets().connect(8080).await {
            Err(error) if error.kind() == io::ErrorKind::ConnectionRefused => {}
            connected => break connected.unwrap(),
        }
    };
    assert_eq!(caller.read_u8().await.unwrap(), b's');
    service.terminate().unwrap();
    assert_eq!(printed.read_u8().await.unwrap(), b'a');
    assert_runsc_is_within_the_wall();
    assert_eq!(sandbox.busy_cores(), 1);
    assert_eq!(
        stdout(
            boxes
                .call(RunRequest { limits: Default::default(), ..machine.shell("echo called") })
                .await
        ),
        "called\n"
    );
    sandbox.stop();
    service.ended().await.unwrap();
    service.remove().await;
    assert_eq!(sandbox.busy_cores(), 0);
    assert!(boxes.create(&program, &image, spec).await.is_err());
}
