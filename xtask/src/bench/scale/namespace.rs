//! A network namespace with only a loopback device, in which any user may count datagrams.

use crate::{
    bench::{
        bench_env::BenchEnv,
        local_network::Node,
        process::{self, BackgroundProcess, until},
    },
    steps::Steps,
};
use anyhow::{Context as _, ensure};
use std::{
    fs,
    os::unix::fs::{PermissionsExt as _, symlink},
    path::PathBuf,
    process::Command,
    time::Duration,
};

const LIMIT: Duration = Duration::from_secs(30);
const NSENTER_OPTIONS: [&str; 4] = ["--user", "--net", "--preserve-credentials", "--target"];

pub(super) struct Namespace {
    /// A script that becomes `polity` inside the namespace, with the same process id.
    pub(super) polity: PathBuf,
    holder_pid: u32,
    _holder: BackgroundProcess,
}

impl Namespace {
    pub(super) fn new(env: &BenchEnv, steps: &Steps) -> anyhow::Result<Self> {
        let dir = env.new_dir("namespace")?;
        let log = dir.join("unshare.log");
        let mut unshare = steps.command("unshare");
        unshare.args(["--map-root-user", "--net", "sh", "-c"]);
        unshare.arg("ip link set lo up && echo $$ && exec sleep infinity");
        let mut holder = BackgroundProcess::start(&mut unshare, &log)?;
        let holder_pid: u32 = until("a network namespace", LIMIT, || {
            let is_running = holder.exit_status()?.is_none();
            let output = fs::read_to_string(&log)?;
            ensure!(is_running, "this bench needs user namespaces and iproute2: {output}");
            Ok(output.trim().parse().ok())
        })?;
        let (polity, options) = (dir.join("enter"), NSENTER_OPTIONS.join(" "));
        symlink(fs::canonicalize(&env.polity)?, dir.join("polity"))?;
        let line = format!(r#"exec nsenter {options} {holder_pid} "${{0%/*}}/polity" "$@""#);
        fs::write(&polity, format!("#!/bin/sh\n{line}\n"))?;
        fs::set_permissions(&polity, fs::Permissions::from_mode(0o700))?;
        Ok(Self { polity, holder_pid, _holder: holder })
    }

    /// Waits for `window`, and returns how many datagrams each node sent meanwhile. These must be
    /// all nodes in the namespace.
    pub(super) fn count_datagrams(
        &self,
        env: &BenchEnv,
        nodes: &[&Node],
        window: Duration,
    ) -> anyhow::Result<Vec<f64>> {
        let mut count = Command::new("nsenter");
        count.args(NSENTER_OPTIONS).arg(self.holder_pid.to_string());
        count.args(["python3", "-c", include_str!("datagrams.py"), &window.as_secs().to_string()]);
        count.args(nodes.iter().map(|node| node.pid().to_string()));
        let output = process::run(&env.scratch, &mut count, window + LIMIT)?.stdout;
        serde_json::from_str(&output).context(output)
    }
}
