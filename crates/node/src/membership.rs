//! Starts this node as a member of its owner's cluster, and hands leadership over before the node
//! stops.

use crate::startup::StartupContext;
use anyhow::Context;
use cluster::{Cluster, Leading};
use identity::PublicKey;
use node_core::chain::Chain;
use protocol::{
    InvitationKind,
    port::{Log, Streams},
};
use std::{sync::Arc, time::Duration};
use tokio::sync::mpsc;
use work::Work;

/// How long this node waits for another member to lead before it stops.
const HAND_OVER_TIMEOUT: Duration = Duration::from_secs(2);

/// Starts the replicated log, or continues it. A machine that an owner's other machines invited
/// joins their cluster. Any other node founds a cluster of one.
///
/// # Errors
/// As [`cluster::start`].
pub(crate) async fn start_cluster(
    startup: &StartupContext,
    chain: &Chain,
    streams: &Arc<dyn Streams>,
    log: Arc<dyn Log>,
) -> anyhow::Result<(Cluster<Work>, mpsc::Receiver<cluster::Applied<work::Effect>>)> {
    let me = startup.key.public();
    // A machine that returns with the owner's key has no other machine whose cluster it could join.
    let invited = startup.options.join.as_ref().filter(|_| !startup.options.returns);
    let invited = invited.filter(|line| line.invitation.payload.kind != InvitationKind::Owner);
    let begin = match invited {
        Some(line) => {
            let seeds = line.peers.iter().map(|peer| peer.node).filter(|node| *node != me);
            cluster::Begin::Join { seeds: seeds.collect() }
        }
        None => cluster::Begin::Found { name: startup.config.cluster.name.clone() },
    };
    let mut random = [0; 8];
    getrandom::fill(&mut random).context("no randomness")?;
    let ledger = chain.clone();
    let parts = cluster::ClusterParts {
        config: startup.config.cluster.clone(),
        me,
        labels: startup.config.labels.clone(),
        initial: Work::new(startup.config.work.clone(), me, chain.network()),
        begin,
        log,
        clock: startup.clock.clone(),
        streams: streams.clone(),
        admits: Arc::new(move |node| ledger.has_same_owner_if_known(&me, node)),
        roster: roster(chain, me),
        life: u64::from_be_bytes(random),
    };
    Ok(cluster::start(parts).await?)
}

fn roster(chain: &Chain, me: PublicKey) -> cluster::RosterView {
    let removals = chain.clone();
    let admissions = chain.clone();
    let chain = chain.clone();
    let own_nodes = move || {
        let ledger = chain.ledger();
        let owner = ledger.roster().owner_of(&me);
        let own = ledger.roster().nodes().filter(|(_, record)| Some(record.owner) == owner);
        own.map(|(node, _)| *node).filter(|node| !ledger.roster().is_temporary(node)).collect()
    };
    cluster::RosterView {
        has_left: Arc::new(move |node| removals.ledger().roster().removed_node(node).is_some()),
        is_temporary: Arc::new(move |node| admissions.is_temporary(node)),
        own_nodes: Arc::new(own_nodes),
    }
}

/// Hands leadership to another member before this node stops. Otherwise the cluster would have no
/// leader until the others notice that this node is gone.
pub(crate) async fn give_up_lead(cluster: &Cluster<Work>) {
    let voters = cluster.status().members.iter().filter(|member| member.votes).count();
    if voters < 2 || !matches!(cluster.watch_leadership().now(), Leading::Yes(_)) {
        return;
    }
    match tokio::time::timeout(HAND_OVER_TIMEOUT, cluster.transfer_leadership(None)).await {
        Ok(Ok(())) => tracing::info!("another machine of yours leads now"),
        Ok(Err(error)) => {
            tracing::info!(%error,
                "stopping, although no other machine of yours could take over the lead")
        }
        Err(_) => tracing::info!(
            "stopping, although no other machine of yours took over the lead in time"
        ),
    }
}
