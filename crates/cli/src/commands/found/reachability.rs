//! Checks that founders can reach each other, because the genesis contains their addresses.

use crate::options::addresses::{AddressScope, reachability};
use client::failure::Failure;
use identity::Signed;
use protocol::Founder;

/// Notes for the user about the addresses of the founders.
///
/// Several nodes on one machine use different ports of its loopback address. If two founders only
/// have the same loopback address and port, their nodes are on different machines and can never
/// connect.
///
/// # Errors
/// Two founders cannot reach each other.
pub(crate) fn check(founders: &[Signed<Founder>]) -> Result<Vec<String>, Failure> {
    let name =
        |founder: &Signed<Founder>| format!("{} (…{})", founder.payload.name, founder.by.short());
    let is_loopback_only = |founder: &&Signed<Founder>| {
        founder
            .payload
            .addresses
            .iter()
            .all(|address| reachability(address) == AddressScope::Machine)
    };
    let mut notes = Vec::new();
    for (at, founder) in founders.iter().enumerate() {
        let shared = founders[..at].iter().find_map(|other| {
            let theirs = &other.payload.addresses;
            let both = founder.payload.addresses.iter().find(|address| theirs.contains(address));
            both.map(|address| (other, address))
        });
        let Some((other, address)) = shared else { continue };
        let (one, two) = (name(other), name(founder));
        if is_loopback_only(&other) && is_loopback_only(&founder) {
            return Err(Failure::usage(format!(
                "{one} and {two} both have the address {address}, at which a machine only reaches \
                 itself, so their nodes cannot connect"
            ))
            .next(
                "each of them runs, with the IP address at which the others reach it:\n  \
                 polity key show --listen 4870 --address IP\n  \
                 and sends you the new line. On one machine, each needs its own port: --listen \
                 4871",
            ));
        }
        notes.push(format!(
            "{one} and {two} both have the address {address}, but only one node can use it."
        ));
    }
    let loopback_only: Vec<_> = founders.iter().filter(is_loopback_only).map(name).collect();
    if founders.len() > 1 && loopback_only.len() == founders.len() {
        notes.push(
            "All founders have addresses that only work on one machine, so all nodes must run \
             there. For several machines, each founder creates a new line with the IP address at \
             which others reach it: polity key show --listen 4870 --address IP"
                .into(),
        );
    } else if !loopback_only.is_empty() && founders.len() > 1 {
        notes.push(format!(
            "No other machine can reach {}. If others should, found the network again, with a new \
             line from: polity key show --listen 4870 --address IP",
            loopback_only.join(", ")
        ));
    }
    Ok(notes)
}
