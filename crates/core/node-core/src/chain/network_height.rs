//! Asks the validators for the height of the chain, without fetching blocks.

use super::{Chain, ask, serve::REQUEST_TIMEOUT};
use futures::future::join_all;
use identity::PublicKey;
use protocol::{
    Certificate, ChainReply, ChainRequest, Height,
    port::{Presence, Streams},
};

/// A height that no chain reaches, so the answer to a request for blocks from there has none.
const BEYOND_ANY_CHAIN: Height = Height(1 << 53);

/// The height that the validators agree on, apart from the faulty ones. `None` if too few
/// of them answer to tell: a single liar could make this node wait for ever, or give up too early.
pub(crate) async fn network_height(chain: &Chain, streams: &dyn Streams) -> Option<Height> {
    let mut validators = chain.ledger().validators().to_vec();
    // At most `faults` reports are too high, and as many too low.
    let faults = Certificate::tolerated_faults(validators.len());
    validators.retain(|node| *node != streams.me());
    let (connected, others): (Vec<_>, Vec<_>) =
        validators.into_iter().partition(|node| streams.presence(node) == Presence::Online);
    let mut heads = Vec::new();
    for group in [connected, others] {
        let answers = group.into_iter().map(|peer| async move {
            if streams.connect(peer).await { ask_head(chain, streams, peer).await } else { None }
        });
        heads.extend(join_all(answers).await.into_iter().flatten());
        if heads.len() > 2 * faults {
            heads.sort_unstable();
            return heads.into_iter().nth_back(faults);
        }
    }
    None
}

/// Asks a peer for the height of its last block, and records the answer.
pub(super) async fn ask_head(
    chain: &Chain,
    streams: &dyn Streams,
    peer: PublicKey,
) -> Option<Height> {
    let request = ChainRequest::Blocks { from: BEYOND_ANY_CHAIN };
    let answer = tokio::time::timeout(REQUEST_TIMEOUT, ask(streams, peer, &request)).await.ok()?;
    let Ok(ChainReply::Blocks { head, .. }) = answer else { return None };
    chain.peer_heights().report(peer, head);
    Some(head)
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
