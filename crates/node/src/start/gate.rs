//! Ties the network's gate to the roster.

use network::Network;
use node_core::{
    TaskSet,
    chain::{self, Chain},
};
use protocol::port::Protocol;

/// What a node needs to join, or to recover its owner's key: the addresses of other nodes, and the
/// ledger. Every other protocol is for nodes of the roster only.
pub(super) const FOR_STRANGERS: [Protocol; 4] =
    [network::PEERS, chain::CHAIN, chain::CHECKPOINTS, chain::RECOVERIES];

pub(super) fn follow_roster(network: &Network, chain: &Chain, tasks: &mut TaskSet) {
    let (network, chain, mut head) = (network.clone(), chain.clone(), chain.head());
    network.set_members(chain.is_admitted());
    tasks.spawn("the list of members", async move {
        let mut members = Vec::new();
        loop {
            head.changed().await?;
            let now: Vec<_> = chain.ledger().roster().nodes().map(|(node, _)| *node).collect();
            if now != members {
                members = now;
                network.check_members();
            }
        }
    });
}
