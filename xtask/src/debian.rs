//! The Debian packages that the system tests use. No other module installs anything outside the
//! target directory and the Rust toolchain.

use crate::steps::{Steps, succeeds};
use anyhow::{Context as _, ensure};
use std::{
    collections::BTreeSet, env, fs, os::unix::fs::PermissionsExt, path::Path, process::Command,
};

/// The name of a package, and a shell command that succeeds if the machine has its content.
pub(crate) type Package = (&'static str, &'static str);

/// With these, tests split networks, place routers and fill disks.
pub(crate) const NAMESPACES: &[Package] = &[
    ("iproute2", "type ip"),
    ("miniupnpd-nftables", "type miniupnpd"),
    ("mount", "type mount"),
    ("nftables", "type nft"),
    ("util-linux", "type unshare && type nsenter"),
];
/// Servers that tests start by themselves, their clients, and what builds and runs boxes.
pub(crate) const SERVERS: &[Package] = &[
    ("buildah", "type buildah"),
    // `ldd` fails for a program that needs no library.
    ("busybox-static", "type busybox && ! ldd /bin/busybox"),
    ("ca-certificates", "test -d /etc/ssl/certs"),
    ("curl", "type curl"),
    ("faketime", "type faketime"),
    ("git", "type git"),
    ("hledger", "type hledger"),
    ("litecoind", "type litecoind && type litecoin-cli"),
    ("logrotate", "type logrotate"),
    ("mosquitto", "type mosquitto"),
    ("mosquitto-clients", "type mosquitto_pub"),
    ("munge", "type munge"),
    ("nginx", "type nginx"),
    ("openssl", "type openssl"),
    ("postgresql", "type postgres || ls /usr/lib/postgresql/*/bin/postgres"),
    ("procps", "type pgrep"),
    ("prometheus", "type promtool"),
    ("python3-cbor2", "/usr/bin/python3 -c 'import cbor2'"),
    ("python3-cryptography", "/usr/bin/python3 -c 'import cryptography'"),
    ("python3-paho-mqtt", "/usr/bin/python3 -c 'import paho.mqtt'"),
    ("python3-seccomp", "/usr/bin/python3 -c 'import seccomp'"),
    ("runc", "type runc"),
    // That of Debian 12 lacks this option, and cannot run tasks.
    (RUNSC, "runsc help run 2>&1 | grep -q pass-fd"),
    ("slurm-client", "type sbatch"),
    ("slurmctld", "type slurmctld"),
    ("slurmd", "type slurmd"),
    ("sqlite3", "type sqlite3"),
    ("swtpm", "type swtpm"),
    ("swtpm-tools", "type swtpm_setup"),
    ("systemd", "type systemd-analyze"),
    ("tpm2-tools", "type tpm2"),
    ("uidmap", "type newuidmap"),
    ("xz-utils", "type xz"),
];
pub(crate) const VENV: &[Package] = &[("python3-venv", "python3 -c 'import ensurepip, venv'")];
pub(crate) const MAKE: &[Package] = &[("make", "type make")];
pub(crate) const SSH: &[Package] = &[("openssh-client", "type ssh-keygen")];
pub(crate) const NODE: &[Package] = &[("nodejs", "type node"), ("npm", "type npm")];
pub(crate) const CHROMIUM: &[Package] = &[("chromium", "type chromium")];

const RUNSC: &str = "runsc";
/// On Debian 12, runsc comes from this suite.
const BACKPORTS: &str = "bookworm-backports";
const BACKPORTS_LIST: &str = "/etc/apt/sources.list.d/bookworm-backports.list";

/// Packages with a service of the same name.
const SERVICES: [&str; 7] =
    ["munge", "slurmctld", "slurmd", "prometheus", "mosquitto", "nginx", "postgresql"];
/// Debian asks this program before an installation starts a service.
const SERVICE_POLICY: &str = "/usr/sbin/policy-rc.d";
/// It forbids only what this program installs, so it does no harm if it is left behind.
const NO_SERVICES: &str = "#!/bin/sh\n[ -z \"$POLITY_NO_SERVICES\" ] || exit 101\n";

/// The search path with the directory of servers and `nft`, which Debian gives only to root.
pub(crate) fn search_path() -> String {
    format!("{}:/usr/sbin", env::var("PATH").unwrap_or_default())
}

/// The names of the packages that the machine lacks.
pub(crate) fn missing(packages: &[Package]) -> BTreeSet<&'static str> {
    packages.iter().filter(|(_, probe)| !shell_succeeds(probe)).map(|(name, _)| *name).collect()
}

fn shell_succeeds(line: &str) -> bool {
    succeeds(Command::new("sh").args(["-c", line]).env("PATH", search_path()))
}

pub(crate) fn install_missing(steps: &mut Steps, packages: &[Package]) -> anyhow::Result<()> {
    install(steps, &missing(packages))
}

/// Installs packages. Their services start neither now nor at boot.
///
/// # Errors
/// Without root or apt-get, the error names the packages.
pub(crate) fn install(steps: &mut Steps, packages: &BTreeSet<&str>) -> anyhow::Result<()> {
    if packages.is_empty() {
        return Ok(());
    }
    let needs_backports = packages.contains(RUNSC)
        && shell_succeeds("grep -qx VERSION_CODENAME=bookworm /etc/os-release");
    let mut names = Vec::from_iter(packages.iter().copied()).join(" ");
    if needs_backports {
        names = names.replace(RUNSC, &format!("{RUNSC}/{BACKPORTS}"));
    }
    let source = format!("deb http://deb.debian.org/debian {BACKPORTS} main");
    let lacks_source = needs_backports
        && !shell_succeeds(&format!("grep -rqs '^[^#]*{BACKPORTS}' /etc/apt/sources.list*"));
    let mut preparation = String::new();
    if lacks_source {
        preparation =
            format!("echo '{source}' | sudo tee {BACKPORTS_LIST}\n  sudo apt-get update\n  ");
    }
    let line = format!("install --no-install-recommends {names}");
    ensure!(
        is_root() && succeeds(Command::new("apt-get").arg("--version")),
        "this command needs programs that are not installed. On Debian, run:\n  \
         {preparation}sudo apt-get {line}\n\
         Debian starts the servers among them, which the tests do not need. Disable each with:\n  \
         sudo systemctl disable --now NAME"
    );
    eprintln!(
        "\nThis command installs these Debian packages and their dependencies. Servers add system \
         users, but are not started:\n  {names}"
    );
    if lacks_source {
        eprintln!("It also adds Debian's backports, in {BACKPORTS_LIST}.");
        fs::write(BACKPORTS_LIST, source + "\n").context(BACKPORTS_LIST)?;
    }
    steps.run("Debian's list of packages", &mut apt(steps, "update"))?;
    steps.run("downloads from Debian", apt(steps, &line).arg("--download-only"))?;
    // A killed dpkg would need a repair by hand.
    let deadline = std::mem::take(&mut steps.deadline);
    let installed = install_without_services(steps, &line, packages);
    steps.deadline = deadline;
    installed
}

fn install_without_services(
    steps: &mut Steps,
    line: &str,
    packages: &BTreeSet<&str>,
) -> anyhow::Result<()> {
    let needs_policy = !Path::new(SERVICE_POLICY).exists();
    if needs_policy {
        fs::write(SERVICE_POLICY, NO_SERVICES)
            .and_then(|()| fs::set_permissions(SERVICE_POLICY, fs::Permissions::from_mode(0o755)))
            .context(SERVICE_POLICY)?;
    }
    let installed = steps.run("Debian packages", apt(steps, line).env("POLITY_NO_SERVICES", "1"));
    if needs_policy {
        fs::remove_file(SERVICE_POLICY).context(SERVICE_POLICY)?;
    }
    installed?;
    for service in packages.iter().filter(|package| SERVICES.contains(package)) {
        let mut disable = steps.command("/usr/sbin/update-rc.d");
        steps.run(&format!("disabling {service} at boot"), disable.args([service, "disable"]))?;
    }
    Ok(())
}

/// Makes sure that tests can create namespaces.
pub fn prepare_namespaces(steps: &mut Steps) -> anyhow::Result<()> {
    install_missing(steps, NAMESPACES)?;
    let mut probe = Command::new("unshare");
    probe.args(["--user", "--map-root-user", "--net", "--mount", "ip", "link", "set", "lo", "up"]);
    ensure!(
        succeeds(probe.env("PATH", search_path())),
        "this user may not create Linux namespaces, in which tests split networks and fill disks. \
         Run this as root, or allow every user to create them:\n  \
         sysctl kernel.unprivileged_userns_clone=1 kernel.apparmor_restrict_unprivileged_userns=0\n\
         In a container: start it with the right to create namespaces"
    );
    Ok(())
}

fn is_root() -> bool {
    Command::new("id").arg("-u").output().is_ok_and(|output| output.stdout.trim_ascii() == b"0")
}

fn apt(steps: &Steps, line: &str) -> Command {
    let mut command = steps.command("apt-get");
    command
        .args(["-o", "DPkg::Lock::Timeout=300", "-o", "Acquire::Retries=3", "-y", "-q"])
        .args(line.split_whitespace())
        .env("DEBIAN_FRONTEND", "noninteractive");
    command
}
