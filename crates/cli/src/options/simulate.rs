//! The options with which `web` and `top` show a simulated network.

use client::node::SimulationOptions;

#[derive(Debug, clap::Args)]
#[command(next_help_heading = "A simulated network")]
pub(crate) struct SimulateOptions {
    /// Show a simulated network instead of your node. It needs no setup and stores nothing
    #[arg(long)]
    simulate: bool,
    /// The number of nodes, each with its own owner
    #[arg(long, value_name = "N", default_value_t = 50, requires = "simulate", value_parser = clap::value_parser!(u16).range(4..=200))]
    nodes: u16,
    /// Nodes that sign wrong results. Default: 3, or fewer in a small network
    #[arg(long, value_name = "N", requires = "simulate")]
    liars: Option<u16>,
    /// The same seed gives the same run
    #[arg(long, value_name = "N", default_value_t = 1, requires = "simulate")]
    seed: u64,
}

impl SimulateOptions {
    pub(crate) fn chosen(&self) -> Option<SimulationOptions> {
        let Self { simulate, nodes, liars, seed } = *self;
        let liars = liars.unwrap_or((nodes / 5).min(3));
        simulate.then_some(SimulationOptions { nodes, liars, seed })
    }
}
