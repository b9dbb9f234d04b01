//! Runs a Linux task or an image task under gVisor, whose process 1 is `init/init.c`.
//!
//! The exit code of runsc cannot tell its own failure from that of the command. So process 1 reports
//! the end in a file that the task cannot reach, and the node takes no outcome until this
//! process has emptied [`FAILURE_LOG`].

use super::{
    BoxPlan, LinuxRoot, Mount, init, linux_root, oci, runsc_limits,
    wall::{self, BOX_ROOT},
};
use crate::IoContext;
use nix::sys::prctl;
use protocol::linux::WORKING_DIR;
use rustix::io::FdFlags;
use serde_json::{Value, json};
use std::{
    fs::{self, File, Permissions},
    io::{self, Write},
    os::{
        fd::{AsFd, AsRawFd},
        unix::{ffi::OsStrExt, fs::PermissionsExt},
    },
};

/// It says why the task has no outcome, or is empty after the task's end.
pub(crate) const FAILURE_LOG: &str = "/dev/shm/failure.log";
/// Processes and threads. A task with more is stopped, and has no outcome.
pub(crate) const MAX_PROCESSES: u32 = 1_024;
/// gVisor refuses more than this, in case a task is faster than process 1 counts.
const REFUSED_PROCESSES: u32 = MAX_PROCESSES + 512;
const INIT: &[u8] = include_bytes!("../../init/init");
/// The search path of `execvp` in glibc.
const DEFAULT_PATH: &str = "/bin:/usr/bin";

/// As `enum event` in `init/init.c`.
const EXITED: u8 = 1;
const NO_COMMAND: u8 = 2;
const NO_DIRECTORY: u8 = 3;
const NO_STDOUT: u8 = 4;
const TOO_MANY_PROCESSES: u8 = 5;
const BROKEN: u8 = 6;

/// Returns the exit code of the command, or why it did not start.
pub(super) fn run_task(plan: &BoxPlan, linux: &LinuxRoot) -> io::Result<u8> {
    let mut log = File::options().append(true).open(FAILURE_LOG)?;
    match run_runsc(plan, linux, &log).and_then(|report| read_report(plan, &report)) {
        Ok(end) => log.set_len(0).and(end),
        Err(error) => writeln!(log, "{error}").map(|()| super::NOT_STARTED),
    }
}

/// Returns the report of process 1.
fn run_runsc(plan: &BoxPlan, linux: &LinuxRoot, log: &File) -> io::Result<Vec<u8>> {
    wall::enter(plan)?;
    linux_root::prefer_for_oom_kill()?;
    // In another user namespace, the mounts are locked: they stay read-only, and cover what they do.
    init::enter_user_namespace((0, 0))?;
    prctl::set_dumpable(false)?;
    fs::write("config.json", serde_json::to_vec(&bundle(linux))?)?;
    fs::write("plan", encode_plan(plan, linux)?)?;
    fs::write("init", INIT)?;
    fs::set_permissions("init", Permissions::from_mode(0o755))?;
    fs::write("report", [0; 2])?;
    // In the order of their numbers in `init/init.c`, and then the program.
    let passed = [
        File::open("plan")?.into(),
        File::options().read(true).write(true).open("report")?.into(),
        io::stderr().as_fd().try_clone_to_owned()?,
        File::open("init")?.into(),
    ];
    passed.iter().try_for_each(|file| rustix::io::fcntl_setfd(file, FdFlags::empty()))?;
    let mut runsc = oci::runsc_command();
    runsc.args(["--network=none", "--ignore-cgroups", "--overlay2=none"]);
    // Only a root that nothing changes may be cached.
    let access = if linux.image.is_some() { "shared" } else { "exclusive" };
    runsc.arg(format!("--file-access={access}")).arg("--panic-log=/proc/self/fd/2");
    runsc.args(["run", "--pid-file", runsc_limits::PID_FILE]);
    for (file, number) in passed.iter().zip(3..6) {
        runsc.arg(format!("--pass-fd={}:{number}", file.as_raw_fd()));
    }
    runsc.arg(format!("--exec-fd={}", passed[3].as_raw_fd())).arg("box").stderr(log.try_clone()?);
    let mut process = runsc_limits::spawn(&mut runsc, plan).context("runsc cannot start")?;
    drop(passed);
    let status = process.wait()?;
    if !status.success() {
        return Err(io::Error::other(format!("runsc has ended with {status}")));
    }
    fs::read("report")
}

/// The outer error is a failure of the machine, and the inner one is the task's.
fn read_report(plan: &BoxPlan, report: &[u8]) -> io::Result<io::Result<u8>> {
    let &[event, value] = report else { return Err(io::Error::other("the report is damaged")) };
    let error = io::Error::from_raw_os_error(value.into());
    match event {
        EXITED => Ok(Ok(value)),
        NO_COMMAND => Ok(Err(init::not_started(plan, &error))),
        NO_DIRECTORY => Ok(Err(error).context("its working directory")),
        NO_STDOUT => Ok(Err(error).context("the file of --stdout")),
        TOO_MANY_PROCESSES => Err(io::Error::other(format!(
            "the task had more than {MAX_PROCESSES} processes and threads"
        ))),
        BROKEN => Err(error).context("gVisor has refused a system call of process 1"),
        _ => Err(io::Error::other("process 1 has reported no end")),
    }
}

/// As `struct plan` in `init/init.c`. runsc itself would shuffle the variables.
fn encode_plan(plan: &BoxPlan, linux: &LinuxRoot) -> io::Result<Vec<u8>> {
    let paths =
        paths_to_try(&plan.command[0], plan.env.get("PATH").map_or(DEFAULT_PATH, |path| path));
    let variables: Vec<_> =
        plan.env.iter().map(|(name, value)| format!("{name}={value}")).collect();
    let capabilities = init::CAPABILITIES.iter().map(|capability| 1 << capability.index()).sum();
    let counts = [paths.len(), plan.command.len(), variables.len()];
    let numbers = [capabilities, linux.uptime_seconds, MAX_PROCESSES].into_iter();
    let numbers = numbers.chain(counts.map(|count| count as u32));
    let mut bytes: Vec<_> = numbers.flat_map(u32::to_le_bytes).collect();
    let maps = [plan.user.0, plan.user.1].map(|id| format!("{id} 0 1"));
    let stdout = linux.stdout.as_ref().map_or(&[][..], |path| path.as_os_str().as_bytes());
    let single = [maps[0].as_bytes(), maps[1].as_bytes(), plan.directory.as_bytes(), stdout];
    let listed = paths.iter().chain(&plan.command).chain(&variables).map(String::as_bytes);
    for string in single.into_iter().chain(listed) {
        if string.contains(&0) {
            return Err(io::Error::other("an argument or a variable has a null character"));
        }
        bytes.extend(string);
        bytes.push(0);
    }
    Ok(bytes)
}

/// The files that `execvp` tries.
fn paths_to_try(command: &str, search_path: &str) -> Vec<String> {
    if command.is_empty() || command.contains('/') {
        return vec![command.into()];
    }
    let within =
        |dir: &str| if dir.is_empty() { command.into() } else { format!("{dir}/{command}") };
    search_path.split(':').map(within).collect()
}

fn bundle(linux: &LinuxRoot) -> Value {
    let bind = |path: &str, source: &str, access: &str| {
        // An overlay replaces a file at its first change.
        let options = ["rbind", access, "overlayfs_stale_read"];
        let source = format!("{BOX_ROOT}{source}");
        json!({ "destination": path, "type": "bind", "source": source, "options": options })
    };
    let mut mounts = vec![
        json!({ "destination": "/dev/shm", "type": "tmpfs", "source": "shm" }),
        bind("/sys", "/sys", "ro"),
    ];
    mounts.extend(linux.covered.iter().map(|(path, file)| bind(path, file, "ro")));
    for (path, mount) in &linux.mounts {
        match mount {
            Mount::Writable(_) => mounts.push(bind(path, path, "rw")),
            Mount::ReadOnly(_) if linux.image.is_some() => mounts.push(bind(path, path, "ro")),
            Mount::ReadOnly(_) => {}
        }
    }
    if linux.layers.is_some() {
        mounts.push(bind(WORKING_DIR, WORKING_DIR, "rw"));
    }
    let limit = |name: &str, soft: u64, hard: u64| json!({ "type": format!("RLIMIT_{name}"), "soft": soft, "hard": hard });
    let capabilities = ["CAP_SETUID", "CAP_SETGID", "CAP_SETFCAP"];
    json!({
        "hostname": super::HOSTNAME,
        "ociVersion": "1.0.2",
        "root": { "path": BOX_ROOT, "readonly": linux.image.is_none() },
        "process": {
            "args": [super::INIT],
            "env": ["HOME=/"],
            "cwd": "/",
            "user": { "uid": 0, "gid": 0 },
            "capabilities": {
                "bounding": capabilities, "effective": capabilities, "permitted": capabilities,
            },
            "rlimits": [
                limit("CORE", 0, 0),
                limit("NOFILE", linux_root::OPEN_FILES, linux_root::OPEN_FILES),
                limit("NPROC", REFUSED_PROCESSES.into(), REFUSED_PROCESSES.into()),
                limit("STACK", linux_root::STACK_BYTES, u64::MAX),
            ],
        },
        "mounts": mounts,
    })
}
