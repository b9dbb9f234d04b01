//! The peak memory and the processor time of a process.

use crate::bench::{bench_env::BenchEnv, local_network::Node, process};
use anyhow::bail;
use std::{fs, process::Command, time::Duration};

const LIMIT: Duration = Duration::from_secs(3 * 3_600);

#[derive(Clone, Copy)]
pub(super) struct Usage {
    pub(super) peak_bytes: f64,
    pub(super) cpu_seconds: f64,
}

impl Usage {
    /// Runs the program and the arguments of a command under GNU time. The command must succeed.
    pub(super) fn of_command(env: &BenchEnv, command: &Command) -> anyhow::Result<Self> {
        let report = env.scratch.join("usage");
        let mut timed = Command::new("/usr/bin/time");
        timed.args(["-f", "%M %U %S", "-o"]).arg(&report);
        timed.arg(command.get_program()).args(command.get_args());
        process::run(&env.scratch, &mut timed, LIMIT)?;
        let text = fs::read_to_string(report)?;
        let numbers: Vec<f64> =
            text.split_whitespace().map(str::parse).collect::<Result<_, _>>()?;
        let [peak_kib, user, system] = numbers[..] else { bail!("time printed {text:?}") };
        Ok(Self { peak_bytes: peak_kib * 1_024.0, cpu_seconds: user + system })
    }

    /// The usage of a node since its start.
    pub(super) fn of_node(node: &Node) -> anyhow::Result<Self> {
        Ok(Self { peak_bytes: node.peak_memory_bytes()?, cpu_seconds: node.cpu_seconds()? })
    }
}
