//! The loopback ports at which the node listens in a box, and where each of them leads.

use super::offers::Peer;
use protocol::service::{FIRST_NODE_PORT, InstancePath};
use std::{
    collections::VecDeque,
    net::{Ipv4Addr, SocketAddrV4},
};

/// Peers come and go. Beyond this many, a new one gets the port of the one that was named least recently.
const PEER_PORTS: usize = 256;
/// Enough for all relatives and peers.
const MAX_PORTS: usize = 4_096;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Target {
    Api,
    /// With the name of its slot.
    Relative(InstancePath, String),
    Peer(Peer),
}

/// The ports, by their numbers from the first one on.
pub(super) struct Ports {
    targets: Vec<Target>,
    /// The numbers of those for peers, the one that was named last at the back.
    of_peers: VecDeque<usize>,
}

pub(super) fn node_address(number: usize) -> SocketAddrV4 {
    SocketAddrV4::new(Ipv4Addr::LOCALHOST, FIRST_NODE_PORT + number as u16)
}

impl Ports {
    pub(super) fn new(targets: Vec<Target>) -> Self {
        Self { targets, of_peers: VecDeque::new() }
    }

    pub(super) fn target(&self, number: usize) -> Target {
        self.targets[number].clone()
    }

    /// The port for a target, if the node listens at one that it can have.
    pub(super) fn reuse(&mut self, target: &Target) -> Option<usize> {
        let known = self.targets.iter().position(|it| it == target);
        if !matches!(target, Target::Peer(_)) {
            return known;
        }
        let oldest = self.of_peers.front().copied().filter(|_| self.of_peers.len() == PEER_PORTS);
        let number = known.or(oldest)?;
        self.of_peers.retain(|it| *it != number);
        self.of_peers.push_back(number);
        self.targets[number] = target.clone();
        Some(number)
    }

    /// The number that the next port gets, if there is one left.
    pub(super) fn next_number(&self) -> Option<usize> {
        Some(self.targets.len()).filter(|number| *number < MAX_PORTS)
    }

    pub(super) fn push(&mut self, target: Target) {
        self.of_peers.extend(matches!(target, Target::Peer(_)).then_some(self.targets.len()));
        self.targets.push(target);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use identity::PublicKey;
    use protocol::service::InstanceId;

    #[test]
    fn a_new_peer_gets_the_port_of_the_one_that_was_named_least_recently() {
        let node = PublicKey([1; 32]);
        let instance = |epoch| InstanceId { owner: node, service: 0, epoch };
        let peer =
            |epoch| Target::Peer(Peer { node, instance: instance(epoch), slot: String::new() });
        let mut ports = Ports::new(vec![Target::Api]);
        for epoch in 0..PEER_PORTS as u64 {
            assert_eq!(ports.reuse(&peer(epoch)), None);
            ports.push(peer(epoch));
        }
        assert_eq!(ports.reuse(&peer(0)), Some(1));
        assert_eq!(ports.reuse(&peer(1_000)), Some(2));
        assert_eq!(
            [0, 1, 2].map(|number| ports.target(number)),
            [Target::Api, peer(0), peer(1_000)]
        );
    }
}
