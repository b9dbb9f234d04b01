//! Three processes of etcd on the loopback interface, with its default settings.

use super::{
    bench_env::BenchEnv,
    json_client::JsonClient,
    local_network::free_ports,
    process::{self, BackgroundProcess, until},
};
use anyhow::{Context as _, ensure};
use serde_json::json;
use std::{path::PathBuf, time::Duration};
use xtask_lib::{installation::install_once, steps::Steps};

pub(crate) const VERSION: &str = "3.4.16";
const MAX_START: Duration = Duration::from_secs(60);
const MAX_INSTALL: Duration = Duration::from_secs(600);

/// The processes end when this is dropped.
pub(crate) struct Etcd {
    /// The leader's address for clients.
    pub(crate) leader: String,
    _members: Vec<BackgroundProcess>,
}

impl Etcd {
    pub(crate) fn start(env: &BenchEnv, steps: &Steps) -> anyhow::Result<Self> {
        let (program, dir) = (install(env, steps)?, env.new_dir("etcd")?);
        let ports = free_ports(&env.used_ports, 6)?;
        let addresses: Vec<_> = ports.iter().map(|port| format!("127.0.0.1:{port}")).collect();
        let (clients, peers) = addresses.split_at(3);
        let all = [0, 1, 2].map(|n| format!("m{n}=http://{}", peers[n])).join(",");
        let mut members = Vec::new();
        for (n, (client, peer)) in clients.iter().zip(peers).enumerate() {
            let options = format!(
                "--name m{n} --data-dir m{n} --initial-cluster {all} \
                 --listen-client-urls http://{client} --advertise-client-urls http://{client} \
                 --listen-peer-urls http://{peer} --initial-advertise-peer-urls http://{peer}"
            );
            let mut etcd = steps.command(&program);
            etcd.args(options.split(' ')).current_dir(&dir);
            members.push(BackgroundProcess::start(&mut etcd, &dir.join(format!("m{n}.log")))?);
        }
        let leader = until("a leader of etcd", MAX_START, || {
            for member in &mut members {
                ensure!(member.exit_status()?.is_none(), "etcd has ended");
            }
            // The request fails until the member listens.
            Ok(clients.iter().find(|address| is_leader(address).unwrap_or(false)).cloned())
        })?;
        Ok(Self { leader, _members: members })
    }
}

fn is_leader(address: &str) -> anyhow::Result<bool> {
    let status = JsonClient::connect(address, None)?.post("/v3/maintenance/status", &json!({}))?;
    Ok(status["leader"].is_string() && status["leader"] == status["header"]["member_id"])
}

fn install(env: &BenchEnv, steps: &Steps) -> anyhow::Result<PathBuf> {
    let (dir, package) = (env.cache.join("etcd"), format!("etcd={VERSION}"));
    install_once(&dir, &package, || {
        let mut create = steps.command("micromamba");
        create.args(["create", "--yes", "--quiet", "--channel", "conda-forge"]).arg(&package);
        create.arg("--prefix").arg(dir.join("conda"));
        let created = process::run(&env.scratch, &mut create, MAX_INSTALL);
        created.map(drop).context("this needs micromamba, which gets etcd from conda-forge")
    })?;
    Ok(dir.join("conda/bin/etcd"))
}
