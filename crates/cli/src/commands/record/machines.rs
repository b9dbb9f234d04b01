//! Lets another machine run the signed task of a step: one of the user's, a Slurm worker or a lender's.

use crate::{
    context::{Context, block_on_several},
    local_node::connect,
    lookup::device_names::DeviceNames,
    ordering::{
        job::lenders::Lenders,
        run_options::ExecutionOptions,
        scheduling_options::{SchedulingOptions, label},
    },
};
use api::{
    NodeApi, NodeInfo,
    request::{call, list::ListAllocators},
};
use client::{
    Failure,
    data::DirOrigin,
    job::linux,
    record::{Machines, StepSpec},
    text,
};
use protocol::{Scheduling, slurm_label};
use std::time::Duration;

#[derive(Debug, clap::Args)]
#[command(next_help_heading = "Running elsewhere")]
pub(super) struct MachineArgs {
    /// Run on this machine of your cluster: its name, its key, or either end of the key
    #[arg(long, value_name = "N")]
    node: Vec<String>,
    /// Run on a machine of your cluster that has this label
    #[arg(long, value_name = "NAME=VALUE", value_parser = label)]
    label: Vec<(String, String)>,
    /// Run on a Slurm worker of your cluster. Needs --time
    #[arg(long, conflicts_with_all = ["node", "owner"])]
    slurm: bool,
    /// Run on a machine that this owner lends to you
    #[arg(long, value_name = "O")]
    owner: Vec<String>,
    /// Run on this machine again, and forget the earlier choice
    #[arg(long, conflicts_with_all = ["node", "label", "slurm", "owner"])]
    here: bool,
}

impl MachineArgs {
    pub(super) fn chosen(&self) -> Option<Machines> {
        let mut labels = self.label.clone();
        if self.slurm {
            labels.push(slurm_label());
        }
        let machines = Machines { nodes: self.node.clone(), labels, owners: self.owner.clone() };
        (self.here || !machines.is_empty()).then_some(machines)
    }
}

/// Whether the task waits for a worker that does not exist yet.
pub(super) fn needs_worker(spec: &StepSpec) -> bool {
    spec.options.elsewhere().is_some_and(|machines| machines.labels.contains(&slurm_label()))
}

pub(super) struct StepScheduling {
    pub(super) scheduling: Scheduling,
    /// Why no lender or Slurm worker would take a new job. It does not matter if an earlier job can be resumed.
    pub(super) refusal: Option<Failure>,
}

/// Names that match nobody fail here, before anything has run.
pub(super) fn resolve(spec: &StepSpec, context: &Context<'_>) -> Result<StepScheduling, Failure> {
    let mut needs = SchedulingOptions { cpus: spec.options.cpus, ..SchedulingOptions::default() };
    let Some(Machines { nodes, labels, owners }) = spec.options.elsewhere().cloned() else {
        let scheduling = needs.scheduling(&[], &DeviceNames::default())?;
        return Ok(StepScheduling { scheduling, refusal: None });
    };
    let data = context.data()?;
    if data.origin() == DirOrigin::Embedded {
        return Err(Failure::usage(
            "this step is set to run on another machine, but you have not joined a cluster or network",
        )
        .next("join your other machine or a network, or add --here"));
    }
    if needs_worker(spec) && spec.options.time_ms.is_none() {
        return Err(Failure::usage(
            "--slurm needs a time limit, because the step must fit in a worker's allocation",
        )
        .next("say how long the step may take, such as: --time 6h"));
    }
    (needs.node, needs.label, needs.owner) = (nodes, labels, owners);
    block_on_several(async {
        let node = connect::node(&data)?;
        linux::check_versions(&node).await?;
        let execution = ExecutionOptions { needs, ..ExecutionOptions::default() };
        let lenders = Lenders::find(&execution, &node, &data).await?;
        lenders.warn(context.out);
        let (nodes, names) = (node.nodes().await?, DeviceNames::fetch(&node).await?);
        let scheduling = execution.needs.scheduling(&nodes, &names)?;
        let refusal = match lenders {
            Lenders::TooFew(refusal) => Some(refusal),
            _ if needs_worker(spec) => slurm_refusal(spec, &node, &nodes).await?,
            _ => None,
        };
        Ok(StepScheduling { scheduling, refusal })
    })
}

/// Why no allocation could run the step. This node knows only its own allocators, so those of the
/// cluster's other machines get the benefit of the doubt.
async fn slurm_refusal(
    spec: &StepSpec,
    node: &impl NodeApi,
    nodes: &[NodeInfo],
) -> Result<Option<Failure>, Failure> {
    let allocators = call(node, ListAllocators {}).await?;
    let Some(max_ms) = allocators.iter().map(|allocator| allocator.max_wall_ms).max() else {
        let owner = node.status().await?.owner;
        let is_alone = nodes.iter().filter(|other| other.owner == owner).count() <= 1;
        return Ok(is_alone.then(|| {
            Failure::usage("your cluster has no Slurm allocator").next(
                "add one on the login node, with a longer time than the step's: \
                 polity slurm add --max 1 -- --time H:MM:SS",
            )
        }));
    };
    Ok(spec.options.time_ms.is_some_and(|ms| ms > max_ms).then(|| {
        let max = text::duration_arg(Duration::from_millis(max_ms));
        Failure::usage(format!("an allocation has time for a step of at most {max}"))
            .next("lower --time, or add an allocator with longer allocations")
    }))
}
