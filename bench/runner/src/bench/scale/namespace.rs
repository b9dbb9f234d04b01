//! A network namespace with only a loopback device, in which any user may count datagrams.

use crate::bench::{bench_env::BenchEnv, local_network::Node, process};
use anyhow::Context as _;
use std::{path::PathBuf, time::Duration};

const LIMIT: Duration = Duration::from_secs(30);

pub(super) struct Namespace {
    /// A script that becomes `polity` inside the namespace, with the same process id.
    pub(super) polity: PathBuf,
    host: links::Namespace,
}

impl Namespace {
    pub(super) fn new(env: &BenchEnv) -> anyhow::Result<Self> {
        let host = links::Namespace::network();
        let host = host.context("this bench needs user namespaces and iproute2")?;
        Ok(Self { polity: env.launcher(&host, &env.polity)?, host })
    }

    /// Waits for `window`, and returns how many datagrams each node sent meanwhile. These must be
    /// all nodes in the namespace.
    pub(super) fn count_datagrams(
        &self,
        env: &BenchEnv,
        nodes: &[&Node],
        window: Duration,
    ) -> anyhow::Result<Vec<f64>> {
        let mut count = self.host.command("python3");
        count.args(["-c", include_str!("datagrams.py"), &window.as_secs().to_string()]);
        count.args(nodes.iter().map(|node| node.pid().to_string()));
        let output = process::run(&env.scratch, &mut count, window + LIMIT)?.stdout;
        serde_json::from_str(&output).context(output)
    }
}
