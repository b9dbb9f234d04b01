//! Addresses of peers, and conversions between the protocol's keys and libp2p's peer ids.

use crate::{Error, config::multiaddr};
use identity::{PublicKey, SecretKey};
use libp2p::{Multiaddr, PeerId, identity::Keypair, multiaddr::Protocol};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use std::{
    fmt,
    net::{IpAddr, UdpSocket},
    str::FromStr,
};

/// The bytes before an Ed25519 key in a peer id: a multihash with code 0 (identity) and a length of
/// 36 bytes, then the start of the protobuf message `{ type: 1, data: 32 bytes }`. Source: libp2p
/// specification, "Peer Ids and Keys".
const ED25519_ID_PREFIX: [u8; 6] = [0x00, 0x24, 0x08, 0x01, 0x12, 0x20];

/// Maximum number of addresses that are kept for one peer.
pub(crate) const MAX_ADDRESSES: usize = 16;
/// Maximum number of relayed addresses among them.
const MAX_RELAYED: usize = 4;

/// A peer's key and a multiaddr. The text form is `/ip4/…/udp/…/quic-v1/p2p/12D3Koo…`.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct Address {
    pub peer: PublicKey,
    /// The multiaddr without the peer, as text, in the form for [`protocol::port::Streams::know`].
    pub at: String,
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/p2p/{}", self.at, peer_id(&self.peer))
    }
}

impl FromStr for Address {
    type Err = Error;
    fn from_str(text: &str) -> Result<Self, Error> {
        let wrong = |reason: &str| Error::Address {
            address: text.chars().take(200).collect(),
            reason: reason.into(),
        };
        let mut at = multiaddr(text)?;
        let Some(Protocol::P2p(id)) = at.pop() else {
            return Err(wrong("it does not end in /p2p/ and the peer's id"));
        };
        let peer = public_key(&id)
            .ok_or_else(|| wrong("the peer's id does not contain an Ed25519 key"))?;
        if at.is_empty() {
            return Err(wrong("it has a peer id but no host or port"));
        }
        Ok(Self { peer, at: at.to_string() })
    }
}

impl Serialize for Address {
    fn serialize<S: Serializer>(&self, s: S) -> Result<S::Ok, S::Error> {
        s.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for Address {
    fn deserialize<D: Deserializer<'de>>(d: D) -> Result<Self, D::Error> {
        String::deserialize(d)?.parse().map_err(serde::de::Error::custom)
    }
}

/// The peer id of a key. It contains the key itself.
pub(crate) fn peer_id(key: &PublicKey) -> PeerId {
    let mut bytes = ED25519_ID_PREFIX.to_vec();
    bytes.extend(key.0);
    PeerId::from_bytes(&bytes).expect("an identity multihash of 36 bytes is a peer id")
}

/// The key in a peer id; `None` if it is not an Ed25519 key.
pub(crate) fn public_key(id: &PeerId) -> Option<PublicKey> {
    let bytes = id.to_bytes();
    bytes.strip_prefix(&ED25519_ID_PREFIX)?.try_into().ok().map(PublicKey)
}

/// The secret key in libp2p's form.
pub(crate) fn keypair(key: &SecretKey) -> Keypair {
    // libp2p erases this copy of the seed.
    Keypair::ed25519_from_bytes(*key.seed()).expect("any 32 bytes are an Ed25519 seed")
}

/// The address without a peer id at its end.
pub(crate) fn without_peer(mut address: Multiaddr) -> Multiaddr {
    if matches!(address.iter().last(), Some(Protocol::P2p(_))) {
        address.pop();
    }
    address
}

/// Whether the address belongs to the loopback interface.
pub(crate) fn is_loopback(address: &Multiaddr) -> bool {
    match address.iter().next() {
        Some(Protocol::Ip4(ip)) => ip.is_loopback(),
        Some(Protocol::Ip6(ip)) => ip.is_loopback(),
        _ => false,
    }
}

/// Whether the address uses QUIC.
pub(crate) fn is_quic(address: &Multiaddr) -> bool {
    address.iter().any(|part| matches!(part, Protocol::QuicV1))
}

/// Whether the address goes through a relay.
pub(crate) fn is_relayed(address: &Multiaddr) -> bool {
    address.iter().any(|part| matches!(part, Protocol::P2pCircuit))
}

/// The relay in an address, if it is named.
pub(crate) fn relay_of(address: &Multiaddr) -> Option<PublicKey> {
    let before = address.iter().take_while(|part| !matches!(part, Protocol::P2pCircuit));
    before.last().and_then(|part| match part {
        Protocol::P2p(id) => public_key(&id),
        _ => None,
    })
}

/// Whether the address is of a private network, so that it leads elsewhere in other networks.
pub(crate) fn is_private(address: &Multiaddr) -> bool {
    match address.iter().next() {
        Some(Protocol::Ip4(ip)) => {
            // 100.64.0.0/10 is for the networks of providers (RFC 6598).
            let is_shared = ip.octets()[0] == 100 && ip.octets()[1] & 0xc0 == 64;
            ip.is_private() || ip.is_loopback() || ip.is_link_local() || is_shared
        }
        Some(Protocol::Ip6(ip)) => {
            ip.is_loopback() || ip.is_unique_local() || ip.is_unicast_link_local()
        }
        _ => false,
    }
}

/// The socket of an address, if it has one: the IP, the port, and whether it is UDP.
pub(crate) fn socket(address: &Multiaddr) -> Option<(IpAddr, u16, bool)> {
    let mut parts = address.iter();
    let ip = match parts.next()? {
        Protocol::Ip4(ip) => IpAddr::V4(ip),
        Protocol::Ip6(ip) => IpAddr::V6(ip),
        _ => return None,
    };
    match parts.next()? {
        Protocol::Udp(port) => Some((ip, port, true)),
        Protocol::Tcp(port) => Some((ip, port, false)),
        _ => None,
    }
}

/// Whether this machine has an IP address.
pub(crate) fn is_own(ip: IpAddr) -> bool {
    UdpSocket::bind((ip, 0)).is_ok()
}

/// Filters the addresses that a peer claims to have. It keeps at most [`MAX_ADDRESSES`] with a
/// port, and loopback addresses only if the peer is on this machine: for a remote peer they would
/// lead to some other program here. Addresses over relays come last.
pub(crate) fn plausible_addresses(
    claimed: impl IntoIterator<Item = Multiaddr>,
    from_loopback: bool,
) -> Vec<Multiaddr> {
    let (mut direct, mut relayed) = (Vec::new(), Vec::new());
    for address in claimed {
        let address = without_peer(address);
        let usable = address.iter().any(|part| matches!(part, Protocol::Udp(_) | Protocol::Tcp(_)));
        let (kept, limit) = if is_relayed(&address) {
            (&mut relayed, MAX_RELAYED)
        } else {
            (&mut direct, MAX_ADDRESSES)
        };
        let plausible = usable && (from_loopback || !is_loopback(&address));
        if plausible && kept.len() < limit && !kept.contains(&address) {
            kept.push(address);
        }
    }
    direct.truncate(MAX_ADDRESSES - relayed.len());
    direct.extend(relayed);
    direct
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_and_its_peer_id_convert_both_ways() {
        let secret = SecretKey::from_seed([9; 32]);
        let id = peer_id(&secret.public());
        assert_eq!(id, keypair(&secret).public().to_peer_id());
        assert_eq!(public_key(&id), Some(secret.public()));
        assert!(id.to_string().starts_with("12D3Koo"));
    }

    #[test]
    fn an_address_is_parsed_back_from_its_text() {
        let peer = SecretKey::from_seed([9; 32]).public();
        let address = Address { peer, at: "/ip4/10.0.0.1/udp/4870/quic-v1".into() };
        assert_eq!(address.to_string().parse(), Ok(address));
    }

    #[test]
    fn an_address_without_a_peer_or_a_location_is_refused() {
        let id = peer_id(&SecretKey::from_seed([9; 32]).public());
        for wrong in [
            "/ip4/10.0.0.1/tcp/1".to_string(),
            format!("/p2p/{id}"),
            "/ip4/10.0.0.1/tcp/1/p2p/QmYyQSo1c1Ym7orWxLYvCrM2EmxFTANf8wXmmE7DWjhx5N".to_string(),
            "10.0.0.1:4870".to_string(),
        ] {
            assert!(wrong.parse::<Address>().is_err(), "{wrong}");
        }
    }

    #[test]
    fn a_loopback_address_is_accepted_only_from_the_same_machine() {
        let claimed = ["/ip4/127.0.0.1/tcp/1", "/ip4/10.0.0.1/tcp/1", "/ip4/10.0.0.1"]
            .map(|text| text.parse::<Multiaddr>().expect("an address"));
        assert_eq!(plausible_addresses(claimed.clone(), false), claimed[1..2]);
        assert_eq!(plausible_addresses(claimed.clone(), true), claimed[..2]);
    }
}
