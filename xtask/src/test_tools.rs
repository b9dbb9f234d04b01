//! Finds or installs the system tools that tests use: Linux namespaces, in which they split
//! networks, place routers and fill disks, `xz`, which unpacks the data of released versions, and the
//! servers against which they test the connectors of flows.

use crate::{
    installation::install_once,
    project::Project,
    python_package::find_or_install_python,
    setup::{apt, can_install, install_packages},
    steps::{Steps, succeeds},
};
use anyhow::{Context as _, bail};
use std::{fs, os::unix::fs::PermissionsExt, path::Path, process::Command};

/// Debian packages of `unshare`, `nsenter`, `mount`, `ip`, `nft`, `miniupnpd`, `xz`, `git`, `hledger`.
const PACKAGES: &str = "util-linux mount iproute2 nftables miniupnpd-nftables xz-utils git hledger";
/// Debian packages with a server that tests start by themselves. Each has a service of its name.
/// Of Prometheus they need only `promtool`.
const SERVERS: [&str; 7] =
    ["munge", "slurmctld", "slurmd", "prometheus", "mosquitto", "nginx", "postgresql"];
const CLIENTS: &str = "mosquitto-clients openssl ca-certificates curl logrotate slurm-client";
/// What the tests of services put into boxes, and what builds and runs these.
const FOR_BOXES: [&str; 6] = ["busybox-static", "buildah", "runc", "runsc", "sqlite3", "uidmap"];
/// Debian packages for the tests of the edge client, the systemd units and TPMs, each with one path.
const FOR_DEVICES: [(&str, &str); 8] = [
    ("python3-cbor2", "/usr/lib/python3/dist-packages/cbor2"),
    ("python3-cryptography", "/usr/lib/python3/dist-packages/cryptography"),
    ("python3-paho-mqtt", "/usr/lib/python3/dist-packages/paho"),
    ("python3-seccomp", "/usr/share/doc/python3-seccomp"),
    ("swtpm", "/usr/bin/swtpm"),
    ("swtpm-tools", "/usr/bin/swtpm_setup"),
    ("systemd", "/usr/bin/systemd-analyze"),
    ("tpm2-tools", "/usr/bin/tpm2"),
];
/// Debian asks this program before an installation starts a service.
const SERVICE_POLICY: &str = "/usr/sbin/policy-rc.d";
/// It forbids only what this program installs, so it does no harm if it is left behind.
const NO_SERVICES: &str = "#!/bin/sh\n[ -z \"$POLITY_NO_SERVICES\" ] || exit 101\n";
const S3_REQUIREMENTS: &str = "crates/dataflow/tests/connectors/servers/s3-requirements.txt";

/// Makes sure that the tools are installed and that tests can create namespaces.
pub(crate) fn find_or_install(steps: &mut Steps) -> anyhow::Result<()> {
    let missing = || {
        let tools = [
            ("unshare", "--version"),
            ("nsenter", "--version"),
            ("ip", "-Version"),
            ("nft", "--version"),
            ("miniupnpd", "--version"),
            ("xz", "--version"),
            ("git", "--version"),
            ("hledger", "--version"),
        ];
        tools.into_iter().find(|(tool, arg)| !succeeds(Command::new(tool).arg(arg)))
    };
    if missing().is_some() && can_install() {
        install_packages(steps, "tools for the tests", PACKAGES)?;
    }
    if let Some((tool, _)) = missing() {
        bail!("`{tool}` is missing. Debian, Ubuntu: apt-get install {PACKAGES}");
    }
    let mut probe = Command::new("unshare");
    probe.args(["--user", "--map-root-user", "--net", "--mount", "ip", "link", "set", "lo", "up"]);
    if !succeeds(&mut probe) {
        bail!(
            "this user may not create Linux namespaces, in which tests split networks and fill \
             disks. Run this as root, or allow every user to create them:\n  \
             sysctl kernel.unprivileged_userns_clone=1 kernel.apparmor_restrict_unprivileged_userns=0\n\
             In a container: start it with the right to create namespaces"
        );
    }
    Ok(())
}

/// Makes sure that the tests of connectors can start an MQTT broker and PostgreSQL, and those of
/// services their boxes.
pub(crate) fn find_or_install_servers(steps: &mut Steps) -> anyhow::Result<()> {
    let missing = || {
        let has_clients = ["mosquitto_pub", "openssl", "curl", "logrotate", "sbatch"]
            .into_iter()
            .all(has_program);
        let servers = SERVERS.into_iter().filter(|server| !has_server(server));
        let for_boxes = FOR_BOXES.into_iter().filter(|it| !has_box_tool(it));
        let for_devices = FOR_DEVICES.into_iter().filter(|(_, path)| !Path::new(path).exists());
        let servers = servers.chain(for_devices.map(|(package, _)| package));
        servers.chain(for_boxes).chain((!has_clients).then_some(CLIENTS)).collect::<Vec<_>>()
    };
    let packages = missing();
    if !packages.is_empty() && can_install() {
        install_without_services(steps, &packages)?;
    }
    if let packages @ [_, ..] = &missing()[..] {
        bail!(
            "servers for tests are missing. Debian, Ubuntu: apt-get install {}",
            packages.join(" ")
        );
    }
    Ok(())
}

/// Installs the S3 server of the tests of connectors.
pub(crate) fn install_s3_server(project: &Project, steps: &mut Steps) -> anyhow::Result<()> {
    let (directory, requirements) =
        (project.target.join("s3-server"), project.root.join(S3_REQUIREMENTS));
    let versions = fs::read_to_string(&requirements).context(S3_REQUIREMENTS)?;
    let python = find_or_install_python(steps)?;
    install_once(&directory, &format!("{python}\n{versions}"), || {
        let mut create = steps.command("python3");
        steps.run("an environment for Python", create.args(["-m", "venv"]).arg(&directory))?;
        let mut install = steps.command(directory.join("bin/python"));
        install.args(["-m", "pip", "install", "--quiet", "--disable-pip-version-check"]);
        steps.run("an S3 server for the tests", install.arg("--requirement").arg(&requirements))
    })
}

/// The services of the new packages start neither now nor at boot.
fn install_without_services(steps: &mut Steps, packages: &[&str]) -> anyhow::Result<()> {
    let mut update = apt(steps, "update");
    steps.run("Debian's list of packages", &mut update)?;
    let needs_policy = !Path::new(SERVICE_POLICY).exists();
    if needs_policy {
        fs::write(SERVICE_POLICY, NO_SERVICES)
            .and_then(|()| fs::set_permissions(SERVICE_POLICY, fs::Permissions::from_mode(0o755)))
            .context(SERVICE_POLICY)?;
    }
    let mut install =
        apt(steps, &format!("install --no-install-recommends {}", packages.join(" ")));
    let installed = steps.run("servers for the tests", install.env("POLITY_NO_SERVICES", "1"));
    if needs_policy {
        fs::remove_file(SERVICE_POLICY).context(SERVICE_POLICY)?;
    }
    installed?;
    for service in packages.iter().filter(|package| SERVERS.contains(package)) {
        let mut disable = steps.command("/usr/sbin/update-rc.d");
        steps.run("disabling a server at boot", disable.args([service, "disable"]))?;
    }
    Ok(())
}

fn has_box_tool(package: &str) -> bool {
    match package.strip_suffix("-static") {
        // `ldd` fails for a program that needs no library.
        Some(name) => {
            has_program(name) && !succeeds(Command::new("ldd").arg(format!("/bin/{name}")))
        }
        None if package == "uidmap" => has_program("newuidmap"),
        None => has_program(package),
    }
}

fn has_server(package: &str) -> bool {
    if package != "postgresql" {
        return has_program(package);
    }
    let mut versions = fs::read_dir("/usr/lib/postgresql").into_iter().flatten().flatten();
    versions.any(|version| version.path().join("bin/postgres").exists()) || has_program("postgres")
}

fn has_program(name: &str) -> bool {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let mut directories = std::env::split_paths(&path).chain(["/usr/sbin".into()]);
    directories.any(|directory| directory.join(name).is_file())
}
