//! `polity cluster quota`: shows or sets the limits for an owner's unfinished jobs.

use crate::{
    context::Context, local_node::connect, lookup::owner_lookup, ordering::scheduling_options,
    terminal::out,
};
use api::{ClusterApi, ClusterChange, ClusterInfo, NodeApi, Quota, QuotaInfo};
use client::{exit::Exit, failure::Failure, job::names::OwnerNames, text};

const AFTER: &str = "\
The default limits are in [work.quota] of config.toml. Your machines refuse a
job that exceeds its owner's limits for jobs and tasks. A replica is one run of
a task on one node; further replicas wait.

Examples:
  polity cluster quota                            use and limits of all owners
  polity cluster quota guest --jobs 2 --tasks 1000
  polity cluster quota guest --remove             back to the default limits";

/// `polity cluster quota`
#[derive(Debug, clap::Args)]
#[command(after_help = AFTER)]
pub(in crate::commands) struct Args {
    /// The owner, by name or key. Default: list all
    #[arg(value_name = "OWNER")]
    owner: Option<String>,
    /// The maximum number of unfinished jobs
    #[arg(long, value_name = "N", requires = "owner")]
    jobs: Option<u32>,
    /// The maximum number of tasks in those jobs together
    #[arg(long, value_name = "N", requires = "owner")]
    tasks: Option<u32>,
    /// The maximum number of replicas running at once
    #[arg(long, value_name = "N", requires = "owner")]
    replicas: Option<u32>,
    /// Remove the owner's quota, so that the default limits apply
    #[arg(long = "remove", alias = "default", requires = "owner", conflicts_with_all = ["jobs", "tasks", "replicas"])]
    default: bool,
}

pub(super) async fn run(args: Args, context: &Context<'_>) -> Result<Exit, Failure> {
    let api = connect::node(&context.data()?)?;
    let Some(wanted) = &args.owner else {
        let cluster = api.cluster().await?;
        let names = OwnerNames::fetch(&api).await?;
        context.out.data(&cluster.quotas, || table(&cluster, &names))?;
        return Ok(Exit::Success);
    };
    let nodes = api.nodes().await?;
    let owner = scheduling_options::owner(wanted, &nodes)?;
    let who = owner_lookup::describe(owner, &nodes);
    if args.default {
        api.manage(ClusterChange::Quota { owner, quota: None }).await?;
        context.out.print_message(format!("{who} has the default limits."));
        return Ok(Exit::Success);
    }
    let cluster = api.cluster_current().await?;
    let current = cluster.quotas.iter().find(|info| info.owner == owner);
    let before = current.map(|info| info.quota).or(cluster.usual_quota);
    let before = before.ok_or_else(|| {
        Failure::usage("this version of the node does not report limits; update the node")
    })?;
    let quota = args.or_before(before);
    if quota == before {
        let shown = ClusterInfo {
            quotas: current.into_iter().cloned().collect(),
            usual_quota: Some(before),
            ..cluster.clone()
        };
        let names = OwnerNames::fetch(&api).await?;
        context.out.data(&shown.quotas, || table(&shown, &names))?;
        return Ok(Exit::Success);
    }
    api.manage(ClusterChange::Quota { owner, quota: Some(quota) }).await?;
    context.out.print_message(format!("{who} may have {} at a time.", quota_text(quota)));
    Ok(Exit::Success)
}

impl Args {
    /// The given options, with the previous values for the others.
    fn or_before(&self, before: Quota) -> Quota {
        Quota {
            jobs: self.jobs.unwrap_or(before.jobs),
            tasks: self.tasks.unwrap_or(before.tasks),
            replicas: self.replicas.unwrap_or(before.replicas),
        }
    }
}

fn quota_text(Quota { jobs, tasks, replicas }: Quota) -> String {
    let plural = |count: u32, noun: &str| text::plural(count as usize, noun);
    let (jobs, tasks) = (plural(jobs, "job"), plural(tasks, "task"));
    format!("{jobs} with {tasks} and {}", plural(replicas, "replica"))
}

/// A table of owners, and the default quota.
fn table(cluster: &ClusterInfo, names: &OwnerNames) -> String {
    let head = ["OWNER", "JOBS", "TASKS", "REPLICAS", "QUOTA"];
    let rows: Vec<_> = cluster.quotas.iter().map(|info| row(info, names)).collect();
    let default_text =
        cluster.usual_quota.map(|usual| format!("The default limit is {}", quota_text(usual)));
    let default_text = default_text.map(|usual| format!("{usual} at a time.\n"));
    let table = if rows.is_empty() { String::new() } else { out::table(&head, &rows) };
    table + &default_text.unwrap_or_default()
}

fn row(info: &QuotaInfo, names: &OwnerNames) -> Vec<String> {
    let QuotaInfo { owner, quota, own, jobs, tasks, replicas } = info;
    let of = |has: u64, most: u32| {
        format!("{} of {}", text::format_number(has), text::format_number(u64::from(most)))
    };
    vec![
        names.owner_name(owner).map_or_else(|| text::short_id(owner), str::to_string),
        of(u64::from(*jobs), quota.jobs),
        of(*tasks, quota.tasks),
        of(*replicas, quota.replicas),
        if *own { "its own" } else { "everybody's" }.into(),
    ]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn options_that_are_not_given_keep_their_values() {
        let args = |jobs, tasks| Args { owner: None, jobs, tasks, replicas: None, default: false };
        let before = Quota { jobs: 256, tasks: 4_000_000, replicas: 65_536 };
        assert_eq!(args(Some(2), None).or_before(before), Quota { jobs: 2, ..before });
        assert_eq!(args(None, Some(9)).or_before(before), Quota { tasks: 9, ..before });
        let current = quota_text(Quota { jobs: 1, tasks: 4_000, replicas: 1 });
        assert_eq!(current, "1 job with 4,000 tasks and 1 replica");
    }
}
