//! Owners with default settings, each with one node behind its own link.

use crate::bench::{
    bench_env::BenchEnv,
    crowd::check_no_bans,
    figure::Figure,
    local_network::{LocalNetwork, Node},
    process,
};
use anyhow::{Context as _, ensure};
use links::{Links, Profile};
use serde_json::{Value, json};
use std::{array, fs, path::Path, process::Command, time::Duration};

pub(super) const OWNERS: usize = 5;
pub(super) const VALIDATORS: usize = 4;
pub(super) const HOME: usize = 0;
const MAX_COMMAND: Duration = Duration::from_secs(60);

pub(super) struct Wan {
    pub(super) network: LocalNetwork,
    pub(super) links: Links,
    profile: Profile,
}

/// The bytes that each host has sent.
pub(super) type SentBytes = [f64; OWNERS];

impl Wan {
    pub(super) fn start(env: &BenchEnv, profile: Profile) -> anyhow::Result<Self> {
        Self::start_with(env, profile, &[&*env.polity; OWNERS], &env.polity)
    }

    /// Each host runs its own program. That of the `founder` decides the rules of the ledger.
    pub(super) fn start_with(
        env: &BenchEnv,
        profile: Profile,
        programs: &[&Path],
        founder: &Path,
    ) -> anyhow::Result<Self> {
        let links = Links::new(&profile.links(programs.len()), env.wan.seed)?;
        let dir = env.new_dir("network")?;
        let run = |polity: &Path, line: String| {
            let mut command = Command::new(polity);
            process::run(&dir, command.args(line.split(' ')).current_dir(&dir), MAX_COMMAND)
        };
        let mut launchers = Vec::new();
        let mut lines = String::new();
        for (host, program) in programs.iter().enumerate() {
            let launcher = env.launcher(links.host(host), program)?;
            let place =
                format!("--listen 4870 --address {} --data host-{host}", links.address(host));
            let shown = run(&launcher, format!("key show --json --name lab{host} {place}"))?;
            let shown: Value = serde_json::from_str(&shown.stdout)?;
            lines += shown["founding_line"].as_str().context("no founding line")?;
            lines += "\n";
            launchers.push(launcher);
        }
        fs::write(dir.join("lines.txt"), lines)?;
        run(founder, format!("found lines.txt --validators {VALIDATORS} -o genesis.polity"))?;
        let genesis = dir.join("genesis.polity");
        let mut nodes = Vec::new();
        for (host, launcher) in launchers.iter().enumerate() {
            nodes.push(Node::start_founded(launcher, &dir.join(format!("host-{host}")), &genesis)?);
        }
        nodes.iter_mut().try_for_each(|node| node.wait_until_ready(env, programs.len() as u64))?;
        Ok(Self { network: LocalNetwork { nodes, genesis }, links, profile })
    }

    /// Returns the result of `action`, and what the hosts sent meanwhile.
    pub(super) fn count<T>(
        &self,
        action: impl FnOnce() -> anyhow::Result<T>,
    ) -> anyhow::Result<(T, SentBytes)> {
        let total = |host: usize| self.links.traffic(host).sent_bytes as f64;
        let before: SentBytes = array::from_fn(total);
        let result = action();
        let sent = array::from_fn(|host| total(host) - before[host]);
        Ok((result.with_context(|| describe(sent))?, sent))
    }

    pub(super) fn figure(&self, title: &str) -> Figure {
        let profile = format!("{:?}", self.profile).to_lowercase();
        Figure::new(format!("{title}, *{profile}*"))
    }

    /// Fails if a node has ever banned a peer, or knows of a sanction, or distrusts a node now.
    pub(super) fn check_nobody_is_blamed(&self, env: &BenchEnv) -> anyhow::Result<()> {
        for (host, node) in self.network.nodes.iter().enumerate() {
            let trust = node.query(env, &["trust", "list"])?;
            ensure!(trust["nodes"] == json!({}), "host {host} distrusts a node: {trust}");
            let sanctions = node.query(env, &["ledger", "sanctions"])?;
            ensure!(sanctions == json!([]), "host {host} knows sanctions: {sanctions}");
        }
        check_no_bans(&self.network)
    }
}

fn describe(sent: SentBytes) -> String {
    format!("the hosts sent {} MB", sent.map(|bytes| format!("{:.2}", bytes / 1e6)).join(", "))
}
