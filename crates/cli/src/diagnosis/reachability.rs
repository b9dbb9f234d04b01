//! Says whether others can reach a node that is behind a router or a firewall, and what helps.

use api::{Reachability, Status};
use client::text;

/// The port of a node that names none.
const DEFAULT_PORT: &str = "4870";

/// How others reach a node behind a router.
pub(crate) enum Reached {
    /// Directly or with help.
    Yes(String),
    /// Not from behind other routers. The second text is what to do.
    No(String, String),
}

/// `None` if no router is in front of the node, and the node lacks no relay.
pub(crate) fn of(status: &Status) -> Option<Reached> {
    let reachability = &status.reachability;
    let Some(router) = &reachability.router else {
        return without_router(reachability, port(status));
    };
    let behind = format!("This node is behind a router ({router})");
    if reachability.forwarded {
        return Some(Reached::Yes(format!("{behind}, which forwards a port to it.")));
    }
    if !reachability.relays.is_empty() {
        let relays = text::plural(reachability.relays.len(), "other member");
        return Some(Reached::Yes(format!("{behind}. Others reach it with the help of {relays}.")));
    }
    let reason = refusal(reachability).unwrap_or_else(|| "no other member can help".into());
    let port = port(status);
    let kind = if router.contains(':') { "ip6" } else { "ip4" };
    Some(Reached::No(
        format!("{behind}, so nodes behind other routers cannot reach it; {reason}."),
        format!(
            "set the router to forward UDP port {port} to this machine, and start the node with: \
             polity up --announce /{kind}/{router}/udp/{port}/quic-v1"
        ),
    ))
}

/// A node that sees no router asks for relays only if a firewall may be in the way.
fn without_router(reachability: &Reachability, port: &str) -> Option<Reached> {
    if reachability.forwarded || !reachability.relays.is_empty() {
        return None;
    }
    let reason = refusal(reachability)?;
    Some(Reached::No(
        format!("A firewall may block connections to this node, and it has no relay; {reason}."),
        format!(
            "open port {port} (UDP and TCP) in the firewall, or ask the owner of that member to \
             check [network.relay] in config.toml"
        ),
    ))
}

/// Names a member that refuses to be a relay, with its reason.
fn refusal(reachability: &Reachability) -> Option<String> {
    let (member, reason) = reachability.refused.iter().next()?;
    Some(format!("…{} refuses to relay: {reason}", member.short()))
}

/// The UDP port on which the node listens.
fn port(status: &Status) -> &str {
    let own = status.addresses.iter().filter(|address| !address.contains("/p2p-circuit"));
    let mut ports = own.filter_map(|address| address.split_once("/udp/")?.1.split('/').next());
    ports.next().unwrap_or(DEFAULT_PORT)
}

#[cfg(test)]
mod tests {
    use super::*;
    use identity::PublicKey;

    #[test]
    fn a_refusing_relay_is_named_without_a_router_until_another_one_helps() {
        let mut reachability = Reachability::default();
        assert!(without_router(&reachability, "4871").is_none());
        reachability.refused.insert(PublicKey([1; 32]), "it has no room".into());
        let Some(Reached::No(message, next)) = without_router(&reachability, "4871") else {
            panic!("no warning");
        };
        assert!(message.contains("refuses to relay: it has no room"), "{message}");
        assert!(next.contains("port 4871"), "{next}");
        reachability.relays.push(PublicKey([2; 32]));
        assert!(without_router(&reachability, "4871").is_none());
    }
}
