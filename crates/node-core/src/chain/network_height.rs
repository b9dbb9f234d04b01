//! Asks the connected validators for the height of the chain, without fetching blocks.

use super::{Chain, ask};
use futures::future::join_all;
use protocol::{Certificate, ChainReply, ChainRequest, Height, port::Streams};

/// A height that no chain reaches, so the answer to a request for blocks from there has none.
const BEYOND_ANY_CHAIN: Height = Height(1 << 53);

/// The height that the connected validators agree on, apart from the faulty ones. `None` if too few
/// of them answer to tell: a single liar could make this node wait for ever, or give up too early.
pub(crate) async fn network_height(chain: &Chain, streams: &dyn Streams) -> Option<Height> {
    let ledger = chain.ledger();
    let validators = ledger.validators();
    let request = ChainRequest::Blocks { from: BEYOND_ANY_CHAIN };
    let peers = streams.peers().into_iter().filter(|peer| validators.contains(peer));
    let answers = join_all(peers.map(|peer| ask(streams, peer, &request))).await;
    let mut heads: Vec<_> = answers
        .into_iter()
        .filter_map(|answer| match answer {
            Ok(ChainReply::Blocks { head, .. }) => Some(head),
            _ => None,
        })
        .collect();
    heads.sort_unstable_by(|one, other| other.cmp(one));
    // At most `faults` reports are too high, and as many too low.
    let faults = Certificate::tolerated_faults(validators.len());
    heads.get(faults).copied().filter(|_| heads.len() > 2 * faults)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::chain::serve::CHAIN;
    use futures::StreamExt;
    use identity::{NetworkId, SecretKey, Signed, canonical};
    use protocol::{
        Founder, Genesis, Params, Time, limits,
        port::{read_frame, write_frame},
    };
    use sim::streams::Mesh;

    /// The height in a network of this many validators, of which the first ones report these
    /// heights.
    async fn height(validators: u8, reports: &[u64]) -> Option<u64> {
        let key = |n: u8| SecretKey::from_seed([n; 32]);
        let founder = |n: u8| {
            let node = key(100 + n).public();
            let founder = Founder { node, name: n.to_string(), addresses: Vec::new() };
            Signed::new(founder, NetworkId::FOUNDING, &key(n))
        };
        let (founders, params) = ((0..validators).map(founder).collect(), Params::default());
        let genesis =
            Genesis::found("height".into(), Time(1), founders, validators.into(), params).unwrap();
        let chain = Chain::in_memory(genesis).await;
        let mesh = Mesh::new();
        let me = mesh.node(key(99).public());
        for (n, report) in (0..).zip(reports) {
            let mut incoming = mesh.node(key(100 + n).public()).accept(CHAIN).unwrap();
            let reply = ChainReply::Blocks { head: Height(*report), blocks: Vec::new() };
            tokio::spawn(async move {
                let mut stream = incoming.next().await.unwrap().stream;
                read_frame(&mut stream, limits::MESSAGE_BYTES).await.unwrap();
                write_frame(&mut stream, &canonical::encode(&reply)).await.unwrap();
            });
        }
        let found = network_height(&chain, me.as_ref()).await;
        assert_eq!(mesh.offences(), []);
        found.map(|height| height.0)
    }

    #[tokio::test]
    async fn one_liar_among_four_validators_cannot_set_the_height() {
        for lie in [0, 1_000] {
            assert_eq!(height(4, &[lie]).await, None);
            assert_eq!(height(4, &[lie, 7]).await, None);
            assert_eq!(height(4, &[lie, 7, 7]).await, Some(7));
            assert_eq!(height(4, &[7, lie, 7, 7]).await, Some(7));
        }
    }

    #[tokio::test]
    async fn in_a_small_network_one_validator_is_enough() {
        assert_eq!(height(1, &[]).await, None);
        assert_eq!(height(1, &[7]).await, Some(7));
        assert_eq!(height(2, &[7]).await, Some(7));
    }
}
