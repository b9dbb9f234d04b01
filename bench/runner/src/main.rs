//! Benches and long runs under faults.
//!
//! Each module is a command of `cargo xtask`, which starts this program and lists the options.

mod bench;
mod durable;
mod failover;
mod live;
mod soak;

use anyhow::bail;
use std::process::ExitCode;
use xtask_lib::{project::Project, steps::Steps};

fn main() -> ExitCode {
    xtask_lib::run_with_args(run)
}

fn run(command: &str, args: &[String]) -> anyhow::Result<ExitCode> {
    let project = Project::find()?;
    let mut steps = Steps::new(&project);
    match command {
        "bench" => bench::run(&project, &mut steps, args)?,
        "durable" => durable::run(&project, &mut steps, args)?,
        "failover" => failover::run(&project, &mut steps, args)?,
        "live" => live::run(&project, &mut steps, args)?,
        "soak" => soak::run(&project, &mut steps, args)?,
        unknown => bail!("unknown command {unknown}; for the list, run: cargo xtask"),
    }
    Ok(steps.finish())
}
