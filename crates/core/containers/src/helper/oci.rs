//! Lets runc or runsc start the program, from a bundle as the OCI runtime specification describes it. They
//! run within the namespaces and the control group of the box.

use super::{BoxPlan, init, kernel_files, root, runsc_limits, seccomp, wall};
use crate::Isolation;
use nix::sys::signal::Signal;
use serde_json::{Value, json};
use std::{
    env, fs, io,
    path::{Path, PathBuf},
    process::Command,
};

/// Searched after the directories of `PATH`.
const DIRECTORIES: [&str; 4] = ["/usr/local/sbin", "/usr/local/bin", "/usr/sbin", "/usr/bin"];

/// The executable of a runtime, unless it is the built-in one.
pub(crate) fn program(isolation: Isolation) -> io::Result<Option<PathBuf>> {
    let name = match isolation {
        Isolation::Builtin => return Ok(None),
        Isolation::Runc => "runc",
        Isolation::Runsc => "runsc",
    };
    let search_path = env::var_os("PATH").unwrap_or_default();
    let dirs = env::split_paths(&search_path).filter(|dir| dir.is_absolute());
    let dirs = dirs.chain(DIRECTORIES.map(PathBuf::from));
    let found = dirs.map(|dir| dir.join(name)).find(|path| path.is_file());
    found.map(Some).ok_or_else(|| {
        io::Error::other(format!(
            "{name} is not installed; install it, or change isolation under [boxes] in config.toml"
        ))
    })
}

pub(super) fn prepare_runc(plan: &BoxPlan) -> io::Result<Command> {
    // The runtime looks for its processes by the ids that it knows.
    kernel_files::mount_proc("/proc")?;
    let config = serde_json::to_vec(&bundle(plan, root::ROOT))?;
    fs::write(Path::new(root::STAGE).join("config.json"), config)?;
    let mut command = Command::new(plan.runtime.as_ref().ok_or(io::ErrorKind::NotFound)?);
    command.current_dir(root::STAGE).arg(format!("--root={}/state", root::STAGE));
    command.args(["--rootless=true", "run", "box"]);
    Ok(command)
}

/// Enters the [`wall`].
pub(super) fn prepare_runsc(plan: &BoxPlan) -> io::Result<Command> {
    wall::enter(plan)?;
    fs::write("config.json", serde_json::to_vec(&bundle(plan, wall::BOX_ROOT))?)?;
    let mut command = runsc_command();
    // The host of this network is the box.
    command.args(["--network=host", "--ignore-cgroups", "--file-access=shared"]);
    // Since 2023 it keeps writes in an overlay of its own, unless it is told not to.
    let flags = runsc_command().arg("flags").output()?;
    if [flags.stdout, flags.stderr]
        .iter()
        .any(|it| String::from_utf8_lossy(it).contains("-overlay2"))
    {
        command.arg("--overlay2=none");
    }
    command.args(["run", "--pid-file", runsc_limits::PID_FILE, "box"]);
    Ok(command)
}

/// Unlike runc, runsc passes no signal on.
pub(super) fn signal_in_runsc(signal: Signal) -> io::Result<()> {
    // It fails if the program has ended, or has not begun. The node kills what does not end.
    runsc_command().args(["kill", "box", &(signal as i32).to_string()]).status().map(drop)
}

/// For a process within the [`wall`].
pub(super) fn runsc_command() -> Command {
    let mut command = Command::new(wall::RUNSC);
    command.current_dir("/").arg("--root=/state");
    command
}

fn bundle(plan: &BoxPlan, root: &str) -> Value {
    let capabilities = init::CAPABILITIES.map(|it| it.to_string());
    let (uid, gid) = if plan.has_one_user { (0, 0) } else { plan.user };
    let held = if plan.user.0 == 0 { &capabilities[..] } else { &[] };
    let groups = if plan.has_one_user { &[] } else { &plan.groups[..] };
    let mut mounts = vec![json!({ "destination": "/proc", "type": "proc", "source": "proc" })];
    if plan.isolation == Isolation::Runsc {
        // gVisor has its own /dev, to which only root can write.
        mounts.push(json!({ "destination": "/dev/shm", "type": "tmpfs", "source": "shm" }));
    }
    json!({
        "hostname": super::HOSTNAME,
        "ociVersion": "1.0.2",
        "root": { "path": root },
        "process": {
            "args": plan.command,
            "env": plan.env.iter().map(|(name, value)| format!("{name}={value}")).collect::<Vec<_>>(),
            "cwd": plan.directory,
            "user": { "uid": uid, "gid": gid, "additionalGids": groups },
            "capabilities": { "bounding": capabilities, "effective": held, "permitted": held },
            "noNewPrivileges": true,
        },
        "mounts": mounts,
        "linux": {
            "namespaces": [{ "type": "mount" }, { "type": "pid" }, { "type": "uts" }],
            "maskedPaths": kernel_files::MASKED,
            "readonlyPaths": kernel_files::READ_ONLY,
            "seccomp": seccomp::profile(),
        },
    })
}
