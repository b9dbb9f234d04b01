//! The second wall around gVisor: a root that holds only runsc and the files of the box. A program
//! that breaks out of gVisor finds no file of the node there.

use super::{
    BoxPlan, kernel_files,
    root::{self, DEVICES, PLAIN, ROOT},
};
use crate::IoContext;
use nix::mount::{MsFlags, mount};
use std::{
    env,
    fs::{self, File},
    io,
    path::Path,
};

/// Paths within the wall.
pub(super) const RUNSC: &str = "/bin/runsc";
pub(super) const BOX_ROOT: &str = "/box";
/// Newer releases keep parts of runsc in this directory beside it.
const COMPANIONS: &str = "gvisor-bin";
const WALL: &str = "/dev/shm/wall";
/// For the bundle, the plan of a task, and the state of runsc.
const WALL_BYTES: u64 = 64 << 20;

/// Leaves the machine's root behind for good. The caller is the init of the box.
pub(super) fn enter(plan: &BoxPlan) -> io::Result<()> {
    let runsc = fs::canonicalize(plan.runtime.as_ref().ok_or(io::ErrorKind::NotFound)?)?;
    fs::create_dir(WALL)?;
    root::mount_memory(WALL, Some(WALL_BYTES), 0o755)?;
    env::set_current_dir(WALL)?;
    ["bin", "box", "dev", "proc", "tmp"].into_iter().try_for_each(fs::create_dir)?;
    add(&runsc, &RUNSC[1..], PLAIN)?;
    let companions = runsc.with_file_name(COMPANIONS);
    if companions.is_dir() {
        add(&companions, &format!("bin/{COMPANIONS}"), PLAIN)?;
    }
    for name in DEVICES {
        add(&Path::new("/dev").join(name), &format!("dev/{name}"), MsFlags::MS_NOSUID)?;
    }
    let whole = MsFlags::MS_BIND | MsFlags::MS_REC;
    mount(Some(ROOT), &BOX_ROOT[1..], None::<&str>, whole, None::<&str>).context(ROOT)?;
    kernel_files::mount_proc("proc")?;
    root::pivot_here()
}

/// Shows a file or a directory of the machine read-only.
fn add(source: &Path, target: &str, flags: MsFlags) -> io::Result<()> {
    if source.is_dir() {
        fs::create_dir(target)?;
    } else {
        File::create_new(target)?;
    }
    root::bind(&source.to_string_lossy(), target).context(source.display())?;
    root::restrict(target, flags | MsFlags::MS_RDONLY).context(source.display())
}
