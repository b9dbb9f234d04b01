//! Names of protocols and topics that contain the id of the network, so that nodes of different
//! networks share none.

use identity::NetworkId;
use libp2p::StreamProtocol;
use protocol::port::{Protocol, Topic};

/// Characters of the network id that are part of every protocol and topic.
const SHORT: usize = 16;
/// The prefix of the version that the nodes of every polity report through identify.
const FAMILY: &str = "/polity/";

/// The names of one network.
#[derive(Clone, Debug)]
pub(crate) struct Names {
    network: String,
}

impl Names {
    pub(crate) fn new(network: NetworkId) -> Self {
        Self { network: network.to_string() }
    }

    /// `/polity/blob/1` becomes `/polity/<start of the network id>/blob/1`. Names outside `/polity`
    /// stay unchanged.
    pub(crate) fn protocol(&self, protocol: Protocol) -> StreamProtocol {
        match protocol.0.strip_prefix(FAMILY) {
            Some(rest) => self.own(rest),
            None if protocol.0.starts_with('/') => StreamProtocol::new(protocol.0),
            None => self.own(protocol.0),
        }
    }

    /// Whether a protocol is not the polity's, so that other programs may know it too.
    pub(crate) fn is_foreign(protocol: &StreamProtocol) -> bool {
        !protocol.as_ref().starts_with(FAMILY)
    }

    /// Whether the version that a peer reports belongs to any polity.
    pub(crate) fn is_polity(version: &str) -> bool {
        version.starts_with(FAMILY)
    }

    /// The name of a protocol of this network.
    pub(crate) fn own(&self, rest: &str) -> StreamProtocol {
        StreamProtocol::try_from_owned(format!("{FAMILY}{}/{rest}", self.short()))
            .expect("the name begins with a slash")
    }

    /// `polity/heads/1` becomes `polity/<start of the network id>/heads/1`.
    pub(crate) fn topic(&self, topic: Topic) -> String {
        let rest = topic.0.strip_prefix("polity/").unwrap_or(topic.0);
        format!("{}{rest}", self.topics())
    }

    /// The name of a protocol or topic without the id of the network.
    pub(crate) fn plain(&self, name: &str) -> String {
        name.replacen(&format!("/{}/", self.short()), "/", 1)
    }

    /// The prefix of all topics of this network.
    pub(crate) fn topics(&self) -> String {
        format!("polity/{}/", self.short())
    }

    /// The version that this node reports through identify: the whole network id.
    pub(crate) fn version(&self) -> String {
        format!("{FAMILY}{}", self.network)
    }

    /// The network in the version that a peer reports.
    pub(crate) fn network_of(version: &str) -> String {
        printable(version.strip_prefix(FAMILY).unwrap_or(version))
    }

    fn short(&self) -> &str {
        &self.network[..SHORT]
    }
}

/// Makes a text from a peer safe to print.
pub(crate) fn printable(text: &str) -> String {
    protocol::printable(text, 64)
}

#[cfg(test)]
mod tests {
    use super::*;
    use identity::Digest;

    #[test]
    fn names_contain_the_network() {
        let network = NetworkId(Digest([7; 32]));
        let names = Names::new(network);
        let short = &network.to_string()[..16];
        let blob = names.protocol(Protocol("/polity/blob/1"));
        assert_eq!(blob.as_ref(), format!("/polity/{short}/blob/1"));
        assert_eq!(names.topic(Topic("polity/heads/1")), format!("polity/{short}/heads/1"));
        assert_eq!(Names::network_of(&names.version()), network.to_string());
        let bitswap = names.protocol(Protocol("/ipfs/bitswap/1.2.0"));
        assert_eq!(bitswap.as_ref(), "/ipfs/bitswap/1.2.0");
        assert!(Names::is_foreign(&bitswap) && !Names::is_foreign(&blob));
        let other = Names::new(NetworkId(Digest([8; 32])));
        assert_ne!(other.protocol(Protocol("/polity/blob/1")), blob);
    }

    #[test]
    fn a_foreign_version_is_truncated_and_printable() {
        assert_eq!(Names::network_of("go-\u{1b}[31mfoo"), "go-[31mfoo");
        assert_eq!(Names::network_of(&"x".repeat(4_000)).len(), 64);
    }
}
