//! Chooses the peers that are asked for content: nodes of the roster, in a random order
//! that no node can influence by its key.

use crate::chain::Chain;
use identity::{Digest, PublicKey};
use std::collections::BTreeSet;

/// At most `limit` nodes: those in `first`, which a request dials if necessary, then connected
/// nodes of this node's owner, then other connected nodes in random order.
pub fn sources(
    chain: &Chain,
    me: PublicKey,
    connected: Vec<PublicKey>,
    first: &[PublicKey],
    limit: usize,
) -> Vec<PublicKey> {
    let mut nonce = [0; 32];
    if let Err(error) = getrandom::fill(&mut nonce) {
        tracing::warn!(
            %error,
            "no randomness: the order in which nodes are asked for content is predictable"
        );
    }
    let ledger = chain.ledger();
    let owner = |node: &PublicKey| ledger.roster().owner_of(node);
    let own_owner = owner(&me);
    let unconnected: BTreeSet<_> =
        first.iter().copied().filter(|node| !connected.contains(node)).collect();
    let mut ranked: Vec<_> = connected
        .into_iter()
        .chain(unconnected.iter().copied())
        .filter(|peer| *peer != me)
        .filter_map(|peer| {
            let is_others = Some(owner(&peer)?) != own_owner;
            let random_rank = Digest::of("polity sources", &[&nonce, &peer.0]);
            Some((
                !first.contains(&peer),
                unconnected.contains(&peer),
                is_others,
                random_rank,
                peer,
            ))
        })
        .collect();
    ranked.sort();
    ranked.into_iter().map(|(.., peer)| peer).take(limit).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use identity::{NetworkId, SecretKey, Signed};
    use protocol::{Founder, Genesis, Params, Time};

    fn key(n: u8) -> SecretKey {
        SecretKey::from_seed([n; 32])
    }

    fn node(n: u8) -> PublicKey {
        key(n).public()
    }

    #[tokio::test]
    async fn only_nodes_of_the_roster_are_asked_and_in_random_order() {
        let founder = |n: u8| {
            let founder =
                Founder { node: node(100 + n), name: n.to_string(), addresses: Vec::new() };
            Signed::new(founder, NetworkId::FOUNDING, &key(n))
        };
        let founders = (1..=8).map(founder).collect();
        let genesis =
            Genesis::found("sources".into(), Time(1), founders, 1, Params::default()).unwrap();
        let chain = Chain::in_memory(genesis).await;
        let strangers = (110..=250).map(node);
        let mut connected: Vec<_> = strangers.chain((101..=107).map(node)).collect();
        connected.sort();
        let ask = |first: &[PublicKey], limit| {
            sources(&chain, node(101), connected.clone(), first, limit)
        };
        let all: BTreeSet<_> = ask(&[], 100).into_iter().collect();
        assert_eq!(all, (102..=107).map(node).collect());
        assert_eq!(ask(&[node(105), node(200)], 1), [node(105)]);
        assert_eq!(ask(&[node(108), node(105)], 2), [node(105), node(108)]);
        // In a thousand draws of one of six nodes each node appears, unless the order is not
        // random.
        let drawn: BTreeSet<_> = (0..1_000).flat_map(|_| ask(&[], 1)).collect();
        assert_eq!(drawn, all);
    }
}
