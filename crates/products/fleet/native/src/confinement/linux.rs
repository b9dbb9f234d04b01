//! Confines a program with Landlock.

use super::Confinement;
use crate::{Error, error::cannot_open, location::open_in};
use landlock::{
    ABI, Access, AccessFs, BitFlags, PathBeneath, Ruleset, RulesetAttr, RulesetCreated,
    RulesetCreatedAttr, RulesetError, RulesetStatus,
};
use rustix::fs::{CWD, OFlags};
use std::{
    fs::{self, File},
    io,
    os::fd::OwnedFd,
    panic,
    path::Path,
    process::{Child, Command},
    thread,
};

/// The rights that are restricted, as far as the kernel knows them. Later versions also restrict
/// connections to Unix sockets, which programs such as `systemctl` need.
const VERSION: ABI = ABI::V5;

/// What every program may read and execute. Of `/etc` these are only the files that the C library
/// and common libraries read, because the rest has secrets.
const SYSTEM: &[&str] = &[
    "/bin",
    "/lib",
    "/lib32",
    "/lib64",
    "/sbin",
    "/usr",
    "/nix/store",
    "/etc/gai.conf",
    "/etc/group",
    "/etc/host.conf",
    "/etc/hosts",
    "/etc/ld.so.cache",
    "/etc/locale.alias",
    "/etc/localtime",
    "/etc/nsswitch.conf",
    "/etc/os-release",
    "/etc/passwd",
    "/etc/pki/ca-trust",
    "/etc/pki/tls/certs",
    "/etc/protocols",
    "/etc/resolv.conf",
    "/etc/services",
    "/etc/ssl/certs",
    "/etc/ssl/openssl.cnf",
    "/proc/cpuinfo",
    "/proc/filesystems",
    "/proc/loadavg",
    "/proc/meminfo",
    "/proc/stat",
    "/proc/uptime",
    "/sys/devices/system/cpu",
];
/// What every program may read and write.
const DEVICES: [&str; 5] = ["/dev/null", "/dev/zero", "/dev/full", "/dev/random", "/dev/urandom"];

/// An open path and the rights below it.
type Rule = (OwnedFd, BitFlags<AccessFs>);

/// Landlock restricts the calling thread forever, and its children. So a thread of its own starts
/// the program, and ends at once.
pub(super) fn spawn(
    confinement: &Confinement,
    command: &mut Command,
) -> Result<io::Result<Child>, Error> {
    let rules = rules(confinement)?;
    let start = move || match ruleset(rules).and_then(RulesetCreated::restrict_self) {
        Ok(status) if status.ruleset != RulesetStatus::NotEnforced => Ok(command.spawn()),
        Ok(_) => Err(refusal(confinement)),
        Err(error) => {
            tracing::warn!(%error, "Landlock failed");
            Err(refusal(confinement))
        }
    };
    thread::scope(|scope| match thread::Builder::new().spawn_scoped(scope, start) {
        Ok(thread) => thread.join().unwrap_or_else(|panic| panic::resume_unwind(panic)),
        Err(error) => Ok(Err(error)),
    })
}

/// The library reports a forbidden system call as if the kernel had no Landlock.
fn refusal(confinement: &Confinement) -> Error {
    let status = fs::read_to_string("/proc/thread-self/status");
    if !status.is_ok_and(|status| status.lines().any(|line| line == "Seccomp:\t2")) {
        return confinement.unavailable();
    }
    Error::Refused(
"this node cannot confine programs, and runs under a system call filter; ask the device's \
         operator to allow the landlock_* calls (systemd: SystemCallFilter=), and to check that Landlock \
         is on".into())
}

fn ruleset(rules: Vec<Rule>) -> Result<RulesetCreated, RulesetError> {
    let empty = Ruleset::default().handle_access(AccessFs::from_all(VERSION))?.create()?;
    // The library drops the rights for directories from the rule of a file.
    rules
        .into_iter()
        .try_fold(empty, |set, (path, rights)| set.add_rule(PathBeneath::new(path, rights)))
}

fn rules(confinement: &Confinement) -> Result<Vec<Rule>, Error> {
    let read = AccessFs::from_read(VERSION);
    // With a device file of its own making, a program of root could open the whole disk.
    let write = AccessFs::from_all(VERSION)
        & !(AccessFs::MakeChar | AccessFs::MakeBlock | AccessFs::IoctlDev);
    let device = AccessFs::from_file(VERSION) & !AccessFs::Execute;
    let mut rules = Vec::new();
    let system = SYSTEM.iter().copied().chain([&*confinement.program]).map(|path| (path, read));
    for (path, rights) in system.chain(DEVICES.map(|path| (path, device))) {
        // No system has all of these paths.
        if let Ok(real) = fs::canonicalize(path) {
            add_around(&real, &confinement.data_dir, rights, &mut rules)
                .map_err(|error| cannot_open(path, error))?;
        }
    }
    let directory = &confinement.work_directory;
    let opened = open_in(CWD, directory.as_os_str(), OFlags::PATH);
    rules.push((opened.map_err(|error| cannot_open(&directory.to_string_lossy(), error))?, write));
    let Confinement { read: readable, write: writable, devices, .. } = confinement;
    for (paths, rights) in [(readable, read), (writable, write), (devices, device)] {
        for (path, location) in paths {
            let opened = location.open(OFlags::PATH).and_then(not_a_link);
            rules.push((opened.map_err(|error| cannot_open(path, error))?, rights));
        }
    }
    Ok(rules)
}

/// A resolved path is a link only if its target does not exist.
fn not_a_link(opened: OwnedFd) -> io::Result<OwnedFd> {
    let file = File::from(opened);
    if file.metadata()?.is_symlink() {
        Err(io::ErrorKind::NotFound.into())
    } else {
        Ok(file.into())
    }
}

/// Adds rules for a path without the data directory. A rule has no exceptions, so a directory
/// that contains the data directory gets a rule for each of its other entries.
fn add_around(
    real: &Path,
    data_dir: &Path,
    rights: BitFlags<AccessFs>,
    rules: &mut Vec<Rule>,
) -> io::Result<()> {
    if real.starts_with(data_dir) {
        return Ok(());
    }
    if !data_dir.starts_with(real) {
        rules.push((open_in(CWD, real.as_os_str(), OFlags::PATH)?, rights));
        return Ok(());
    }
    for entry in fs::read_dir(real)? {
        let entry = entry?;
        if !entry.file_type()?.is_symlink() {
            add_around(&entry.path(), data_dir, rights, rules)?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::{AccessFs, add_around};
    use std::{fs, os::fd::AsRawFd, os::unix::fs::symlink};

    #[test]
    fn a_system_directory_is_granted_without_the_data_directory_in_it() -> std::io::Result<()> {
        let temporary = tempfile::tempdir()?;
        let usr = temporary.path().canonicalize()?;
        for directory in ["bin", "local/lib", "local/polity/keys"] {
            fs::create_dir_all(usr.join(directory))?;
        }
        symlink("local", usr.join("link"))?;
        let mut rules = Vec::new();
        add_around(&usr, &usr.join("local/polity"), AccessFs::ReadFile.into(), &mut rules)?;
        let paths = rules.iter().map(|(fd, _)| format!("/proc/self/fd/{}", fd.as_raw_fd()));
        let mut paths = paths.map(fs::read_link).collect::<Result<Vec<_>, _>>()?;
        paths.sort();
        assert_eq!(paths, [usr.join("bin"), usr.join("local/lib")]);
        Ok(())
    }
}
