//! Lets runc or runsc start the program, from a bundle as the OCI runtime specification describes it. They
//! run within the namespaces and the control group of the box.

use super::{Plan, init, root, seccomp};
use crate::{Doing, Isolation};
use nix::mount::mount;
use serde_json::{Value, json};
use std::{
    fs, io,
    path::{Path, PathBuf},
    process::Command,
};

const DIRECTORIES: [&str; 4] = ["/usr/local/sbin", "/usr/local/bin", "/usr/sbin", "/usr/bin"];

/// The executable of a runtime, unless it is the built-in one.
pub(super) fn program(isolation: Isolation) -> io::Result<Option<PathBuf>> {
    let name = match isolation {
        Isolation::Builtin => return Ok(None),
        Isolation::Runc => "runc",
        Isolation::Runsc => "runsc",
    };
    let found = DIRECTORIES.iter().map(|dir| Path::new(dir).join(name)).find(|path| path.is_file());
    found.map(Some).ok_or_else(|| {
        io::Error::other(format!(
            "{name} is not installed; install it, or change isolation under [boxes] in config.toml"
        ))
    })
}

pub(super) fn prepare(plan: &Plan) -> io::Result<Command> {
    // The runtime looks for its processes by the ids that it knows.
    mount(Some("proc"), "/proc", Some("proc"), init::PROC_FLAGS, None::<&str>).doing("no /proc")?;
    fs::write(Path::new(root::STAGE).join("config.json"), serde_json::to_vec(&bundle(plan))?)?;
    let mut command = Command::new(program(plan.isolation)?.ok_or(io::ErrorKind::NotFound)?);
    command.current_dir(root::STAGE).arg(format!("--root={}/state", root::STAGE));
    match plan.isolation {
        // The host of this network is the box.
        Isolation::Runsc => {
            command.args(["--network=host", "--ignore-cgroups", "--file-access=shared"])
        }
        Isolation::Runc | Isolation::Builtin => command.arg("--rootless=true"),
    };
    command.args(["run", "box"]);
    Ok(command)
}

fn bundle(plan: &Plan) -> Value {
    let capabilities = init::CAPABILITIES.map(|it| it.to_string());
    let held = if plan.user.0 == 0 { &capabilities[..] } else { &[] };
    let deny = |names: Value, args: Value| json!({ "names": names, "args": args, "action": "SCMP_ACT_ERRNO", "errnoRet": libc::ENOSYS });
    let names: Vec<_> =
        seccomp::DENIED.iter().map(|(name, _)| name.trim_start_matches("SYS_")).collect();
    let mut rules = vec![deny(names.into(), json!([]))];
    let other_families = (0..64).filter(|family| !seccomp::FAMILIES.contains(family));
    rules.extend(other_families.map(|family| {
        // The kernel reads only the lower half of the argument.
        deny(json!(["socket", "socketpair"]), json!([{ "index": 0, "value": u32::MAX, "valueTwo": family, "op": "SCMP_CMP_MASKED_EQ" }]))
    }));
    let new_user = libc::CLONE_NEWUSER;
    rules.push(deny(json!(["clone"]), json!([{ "index": 0, "value": new_user, "valueTwo": new_user, "op": "SCMP_CMP_MASKED_EQ" }])));
    rules.push(deny(json!(["clone3"]), json!([])));
    json!({
        "ociVersion": "1.0.2",
        "root": { "path": root::ROOT },
        "process": {
            "args": plan.command,
            "env": plan.env.iter().map(|(name, value)| format!("{name}={value}")).collect::<Vec<_>>(),
            "cwd": plan.directory,
            "user": { "uid": plan.user.0, "gid": plan.user.1 },
            "capabilities": { "bounding": capabilities, "effective": held, "permitted": held },
            "noNewPrivileges": true,
        },
        "mounts": [
            { "destination": "/proc", "type": "proc", "source": "proc" },
        ],
        "linux": {
            "namespaces": [{ "type": "mount" }, { "type": "pid" }],
            "readonlyPaths": ["/proc/sys"],
            "seccomp": { "defaultAction": "SCMP_ACT_ALLOW", "syscalls": rules },
        },
    })
}
