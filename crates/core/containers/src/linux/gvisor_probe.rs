//! The self-test of gVisor. A version number says little, so it runs `init/probe.c` as a task.

use super::{
    LinuxError,
    linux_box::{BoxUser, Confinement, LinuxBox, STDERR, STDOUT},
    on_thread,
    usage::Bounds,
};
use crate::{
    Isolation,
    helper::{self, Mount},
};
use protocol::{Limits, linux::WORKING_DIR, printable};
use std::{fs, io, path::Path};

const PROBE: &str = "/polity/probe";
const KERNEL_VERSION: &str = "/polity/version";
/// The probe copies it from stdin to stdout, and from `/proc/version` to a file.
const TEXT: &str = "gVisor serves";
const PASSED: u8 = 42;
const LIMITS: Limits = Limits { output_bytes: 1 << 20, wall_ms: 120_000, ..Limits::UNLIMITED };
const INSTALLATION: &str = "On Debian 12, install the runsc of its backports:\n  \
    echo 'deb http://deb.debian.org/debian bookworm-backports main' | \
    sudo tee /etc/apt/sources.list.d/bookworm-backports.list\n  \
    sudo apt-get update && sudo apt-get install -t bookworm-backports runsc\n\
    On Debian 13: sudo apt-get install runsc\n\
    On Debian 13 without root: apt-get download runsc && dpkg-deb -x runsc_*.deb gvisor, and put \
    gvisor/usr/bin on the PATH of the node\n\
    Otherwise, put the runsc of https://gvisor.dev/docs/user_guide/install/ on that PATH";

/// Returns the version of runsc, or the cause and its cure.
pub(crate) async fn test_gvisor() -> Result<String, String> {
    if !cfg!(target_arch = "x86_64") {
        return Err("tasks run under gVisor only on an x86-64 processor".into());
    }
    let Ok(Some(runsc)) = helper::program(Isolation::Runsc) else {
        return Err(format!("gVisor is not installed. {INSTALLATION}"));
    };
    // Another runsc would not help a machine without user namespaces.
    super::support::check_namespaces().await.map_err(|error| error.to_string())?;
    let unfit = |name: &str, error: LinuxError| {
        format!("{name} cannot run tasks: {}. {INSTALLATION}", error.to_string().trim_end())
    };
    let version =
        version_of(&runsc).await.map_err(|error| unfit(&runsc.to_string_lossy(), error.into()))?;
    run_probe().await.map_err(|error| unfit(&format!("runsc {version}"), error))?;
    Ok(version)
}

async fn version_of(runsc: &Path) -> io::Result<String> {
    let printed = tokio::process::Command::new(runsc).arg("--version").output().await?.stdout;
    let printed = String::from_utf8_lossy(&printed);
    let line = printed.lines().next().unwrap_or_default();
    Ok(printable(line.trim_start_matches("runsc version "), 100))
}

async fn run_probe() -> Result<(), LinuxError> {
    let dir = on_thread(|| {
        let dir = tempfile::tempdir()?;
        let user = BoxUser::find()?;
        user.create_dir(&dir.path().join("out"))?;
        fs::write(dir.path().join("stdin"), TEXT)?;
        user.give(&dir.path().join("stdin"), 0o644)?;
        Ok(dir)
    });
    let dir = dir.await?;
    let mut probe = LinuxBox::empty(vec![PROBE.into()]);
    probe.confinement = Confinement { isolation: Isolation::Runsc, ..Confinement::default() };
    probe.root.files.insert(PROBE.into(), include_bytes!("../../init/probe").into());
    probe.root.executables.push(PROBE.into());
    probe.root.files.insert(KERNEL_VERSION.into(), TEXT.into());
    probe.root.covered.insert("/proc/version".into(), KERNEL_VERSION.into());
    probe.root.stdin = Some(dir.path().join("stdin"));
    probe.mount(WORKING_DIR, Mount::Writable(dir.path().join("out")));
    probe.directory = WORKING_DIR.into();
    let code = probe.run(dir.path(), Bounds::new(LIMITS, 0, 0), None).await?;
    let read = |name: &str| fs::read_to_string(dir.path().join(name));
    let problem = if code != Some(PASSED) {
        read(STDERR)?.trim().replace('\n', "; ")
    } else if read(STDOUT)? != TEXT {
        "stdin or stdout is lost".into()
    } else if read("out/result")? != TEXT {
        "files in /proc cannot be replaced".into()
    } else {
        return Ok(());
    };
    Err(io::Error::other(problem).into())
}
