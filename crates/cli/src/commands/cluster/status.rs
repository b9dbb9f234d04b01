//! `polity cluster status`: shows the leader, the members and the replicated log.

use super::list;
use crate::{context::Context, local_node::connect, terminal::out};
use api::{ClusterApi, ClusterInfo};
use client::{exit::Exit, failure::Failure, text};

/// `polity cluster status`
#[derive(Debug, clap::Args)]
pub(in crate::commands) struct Args {
    /// Ask the leader, so that the answer is up to date; fails if it does not answer within a
    /// second
    #[arg(long)]
    current: bool,
}

pub(super) async fn run(args: Args, context: &Context<'_>) -> Result<Exit, Failure> {
    let node = connect::node(&context.data()?)?;
    let cluster = match args.current {
        true => node.cluster_current().await?,
        false => node.cluster().await?,
    };
    context.out.data(&cluster, || show(&cluster))?;
    Ok(Exit::Success)
}

const CURRENT: &str = "up to date";
const STALE: &str = "as this node knows it; for the latest state add --current";

fn show(cluster: &ClusterInfo) -> String {
    let voters = cluster.members.iter().filter(|member| member.votes).count();
    let missing = cluster.members.iter().filter(|member| member.votes && !member.connected).count();
    let leader = match cluster.leader {
        Some(leader) if leader == cluster.node => format!("{leader}\nthis node"),
        Some(leader) => leader.to_string(),
        None => "none: jobs wait until most voting machines are connected".into(),
    };
    let ahead = cluster.last.saturating_sub(cluster.committed);
    let mut log = format!("{} entries in term {}", text::format_number(cluster.last), cluster.term);
    // After a restart, only a leader can say which entries and changes of members are complete.
    let has_leader = cluster.leader.is_some();
    if has_leader && ahead > 0 {
        log += &format!(", {} of them not confirmed yet", text::format_number(ahead));
    }
    let mut fields = vec![
        ("cluster", format!("{}\n{}", cluster.name, cluster.id)),
        ("leader", leader),
        (
            "members",
            format!(
                "{}, of which {voters} {}: {}",
                cluster.members.len(),
                if voters == 1 { "votes" } else { "vote" },
                tolerance_text(voters, missing)
            ),
        ),
        ("log", log),
        ("entries", entries_text(cluster.snapshot, cluster.committed)),
        ("state", if cluster.current { CURRENT } else { STALE }.into()),
    ];
    if !cluster.cordons.is_empty() {
        let shut: Vec<_> = cluster
            .cordons
            .iter()
            .map(|(node, reason)| format!("{}: {reason}", text::short_id(*node)))
            .collect();
        fields.push(("cordoned", shut.join("\n")));
    }
    let fields = out::fields(&fields);
    let problems = cluster.left_behind.iter().chain(&cluster.problems);
    let problems: String = problems.map(|why| text::wrap_sentences(why) + "\n").collect();
    let is_changing = has_leader && !cluster.at_rest;
    let change = if is_changing { "A machine is being added or removed.\n" } else { "" };
    format!("{fields}{problems}{change}\n{}", list::table(cluster))
}

/// The numbers of the entries, as `polity proof log` takes them.
fn entries_text(snapshot: u64, committed: u64) -> String {
    match snapshot {
        0 => format!("0..{committed} are confirmed"),
        _ if snapshot >= committed => format!("a snapshot covers all up to {snapshot}"),
        _ => format!("{}..{committed} are confirmed since the last snapshot", snapshot + 1),
    }
}

/// How many more voters may be missing, if `missing` of `voters` are missing now.
fn tolerance_text(voters: usize, missing: usize) -> String {
    match voters.saturating_sub(1) / 2 {
        most if missing > most => format!("{missing} are not connected, which is too many"),
        most if missing > 0 && missing == most => {
            format!("{missing} not connected, and no other may fail")
        }
        most if missing > 0 => {
            format!("{missing} not connected, and {} more may fail", most - missing)
        }
        0 if voters == 1 => "it must not fail".into(),
        0 => "none of them may fail".into(),
        1 => "one of them may fail".into(),
        more => format!("{more} of them may fail"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_entries_begin_after_the_snapshot() {
        assert_eq!(entries_text(0, 1_200), "0..1200 are confirmed");
        assert!(entries_text(100, 120).starts_with("101..120 "));
        assert_eq!(entries_text(120, 120), "a snapshot covers all up to 120");
    }

    #[test]
    fn a_minority_of_the_voters_may_be_away() {
        let texts: Vec<_> = [1, 2, 3, 5, 7].map(|voters| tolerance_text(voters, 0)).into();
        assert_eq!(texts[..2], ["it must not fail", "none of them may fail"]);
        assert_eq!(texts[2], "one of them may fail");
        assert_eq!(texts[4], "3 of them may fail");
        assert_eq!(tolerance_text(3, 1), "1 not connected, and no other may fail");
        assert_eq!(tolerance_text(5, 1), "1 not connected, and 1 more may fail");
        assert_eq!(tolerance_text(3, 2), "2 are not connected, which is too many");
    }
}
