//! `polity cluster transfer`: makes another member the leader.

use super::member;
use crate::{context::Context, local_node::connect};
use api::{ClusterApi, ClusterChange, ClusterInfo};
use client::{exit::Exit, failure::Failure, text};
use identity::PublicKey;

const AFTER: &str = "\
Examples:
  polity cluster transfer                to the machine with the latest data
  polity cluster transfer 7hTqK2Lm       to this machine";

/// `polity cluster transfer`
#[derive(Debug, clap::Args)]
#[command(after_help = AFTER)]
pub(in crate::commands) struct Args {
    /// The machine that should lead: its name, its key, or either end of the key
    #[arg(value_name = "NODE")]
    node: Option<String>,
}

pub(super) async fn run(args: Args, context: &Context<'_>) -> Result<Exit, Failure> {
    let api = connect::node(&context.data()?)?;
    let cluster = api.cluster().await?;
    let to = match &args.node {
        Some(wanted) => Some(member(&api, &cluster, wanted).await?),
        None => None,
    };
    api.manage(ClusterChange::HandOver { to }).await?;
    // This machine may not know the new leader yet, even if it is the one.
    let known = api.cluster().await?.leader;
    let leader = to.or(known.filter(|_| known != cluster.leader));
    context.out.print_message(describe_result(&cluster, leader));
    Ok(Exit::Success)
}

fn describe_result(before: &ClusterInfo, leader: Option<PublicKey>) -> String {
    let Some(leader) = before.members.iter().find(|member| Some(member.node) == leader) else {
        return "A different machine leads now.".into();
    };
    let when = if before.leader == Some(leader.node) { "already" } else { "now" };
    let leads = format!("{} leads {when}.", text::short_id(leader.node));
    match &leader.cordon {
        Some(reason) => format!("{leads} It is cordoned ({reason}), so it gets no new tasks."),
        None => leads,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::commands::tests::world::World;
    use futures::FutureExt;

    #[test]
    fn the_result_says_whether_the_leader_changed_and_whether_it_is_cordoned() {
        let mut cluster = World::new().polity.cluster().now_or_never().unwrap().unwrap();
        cluster.members[2].cordon = Some("new kernel".into());
        let texts = cluster.members.iter().map(|member| {
            describe_result(&cluster, Some(member.node)).replace(&text::short_id(member.node), "X")
        });
        let cordoned = "X leads now. It is cordoned (new kernel), so it gets no new tasks.";
        assert_eq!(texts.collect::<Vec<_>>(), ["X leads already.", "X leads now.", cordoned]);
        assert_eq!(describe_result(&cluster, None), "A different machine leads now.");
    }
}
