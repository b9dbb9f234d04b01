//! What a node asks of another one's TPM: one request and one answer on each stream.

use identity::{Digest, NetworkId, PublicKey};
use protocol::port::Protocol;
use serde::{Deserialize, Serialize};
use tpm::{BootQuote, Identity};

pub(super) const BOOT: Protocol = Protocol("/polity/boot/1");
/// A credential has 336 bytes.
pub(super) const REQUEST_BYTES: usize = 512;
/// Certificates take up to 7 KiB of it.
pub(super) const ANSWER_BYTES: usize = 8 << 10;

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub(super) enum Request {
    Identify,
    Activate(#[serde(with = "serde_bytes")] Vec<u8>),
    Prove { nonce: Digest },
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Answer {
    Identity(Identity),
    Secret(#[serde(with = "serde_bytes")] Vec<u8>),
    Proof(BootQuote),
    Busy,
    Failed(String),
}

/// What the signing key of a node names.
pub(super) fn holder(network: NetworkId, node: PublicKey) -> [u8; 32] {
    Digest::of("polity tpm holder", &[&network.0.0, &node.0]).0
}

/// What a quote answers. Each end takes both keys from the connection, so a relayed quote fails.
pub(super) fn challenge(
    network: NetworkId,
    asker: PublicKey,
    node: PublicKey,
    nonce: Digest,
) -> [u8; 32] {
    Digest::of("polity boot quote", &[&network.0.0, &asker.0, &node.0, &nonce.0]).0
}

#[cfg(test)]
mod tests {
    use super::*;
    use identity::canonical::encode;
    use std::collections::BTreeSet;

    #[test]
    fn a_challenge_binds_network_asker_node_and_nonce() {
        let of = |[network, asker, node, nonce]: [[u8; 32]; 4]| {
            challenge(NetworkId(Digest(network)), PublicKey(asker), PublicKey(node), Digest(nonce))
        };
        let all = (0..16).map(|bits: u8| of([0, 1, 2, 3].map(|at| [(bits >> at) & 1; 32])));
        assert_eq!(all.collect::<BTreeSet<_>>().len(), 16);
    }

    #[test]
    fn messages_keep_their_bytes() {
        assert_eq!(encode(&Request::Identify), b"\x68identify");
        assert_eq!(encode(&Request::Activate(vec![1])), b"\xa1\x68activate\x41\x01");
        let prove = encode(&Request::Prove { nonce: Digest([0; 32]) });
        assert_eq!(prove, [&b"\xa1\x65prove\xa1\x65nonce\x58\x20"[..], &[0; 32]].concat());
        let quote = BootQuote { statement: vec![], signature: vec![], values: vec![] };
        let proof = b"\xa1\x65proof\xa3\x66values\x40\x69signature\x40\x69statement\x40";
        assert_eq!(encode(&Answer::Proof(quote)), proof);
    }
}
