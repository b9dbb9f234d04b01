//! Checks the ports that the node listens on, and finds other processes that use them.

use super::{Check, NodeFacts};
use std::{
    fs, io,
    net::{IpAddr, SocketAddr, TcpListener, UdpSocket},
    path::Path,
};

/// The maximum number of addresses that are checked.
const ADDRESSES: usize = 8;

/// The transport protocol of an address.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum PortProtocol {
    Udp,
    Tcp,
}

impl PortProtocol {
    fn name(self) -> &'static str {
        match self {
            Self::Udp => "udp",
            Self::Tcp => "tcp",
        }
    }
}

/// One check for each port.
pub(super) fn checks(facts: &NodeFacts<'_>) -> Vec<Check> {
    let reported = facts.node.as_ref().map(|node| node.status.addresses.clone());
    let planned = facts.plan.as_ref().map(|plan| plan.listen.clone());
    let addresses = reported.or(planned).unwrap_or_default();
    let mut endpoints: Vec<_> = addresses.iter().filter_map(|text| parse_address(text)).collect();
    endpoints.sort_by_key(|(transport, addr)| (transport.name(), addr.port(), addr.ip()));
    endpoints.dedup_by_key(|(transport, addr)| (transport.name(), addr.port()));
    endpoints.truncate(ADDRESSES);
    if endpoints.is_empty() {
        let offline = facts.plan.as_ref().is_some_and(|plan| plan.listen.is_empty());
        return if offline {
            vec![Check::good(
                "ports",
                "The node is not listening on any port, so other nodes cannot connect to it.",
            )]
        } else {
            Vec::new()
        };
    }
    endpoints.into_iter().map(|(transport, addr)| check(facts, transport, addr)).collect()
}

fn check(facts: &NodeFacts<'_>, transport: PortProtocol, addr: SocketAddr) -> Check {
    let (protocol, port) = (transport.name(), addr.port());
    let runs = facts.pid.is_some() || facts.node.is_some();
    if port == 0 {
        return Check::good("ports", format!("The node uses any free {protocol} port."));
    }
    // Behind NAT, the node's address may belong to another machine, so only the port is tested.
    let any: IpAddr = if addr.is_ipv4() { [0, 0, 0, 0].into() } else { [0_u16; 8].into() };
    match bind(transport, SocketAddr::new(any, port)) {
        Ok(()) if runs => Check::warn(
            "ports",
            format!("The node is running, but nothing is listening on {protocol} port {port}."),
        )
        .next("read its log, and restart it"),
        Ok(()) => Check::good("ports", format!("{protocol} port {port} is free for the node.")),
        Err(error) if error.kind() == io::ErrorKind::AddrInUse => {
            match (listening_process(transport, port, facts.pid), facts.pid) {
                (Some((pid, _)), Some(own)) if pid == own => {
                    Check::good("ports", format!("The node listens on {protocol} port {port}."))
                }
                (Some((pid, _)), None) if facts.data.holder() == Some(pid) => Check::good(
                    "ports",
                    format!(
                        "The node (pid {pid}) is starting or stopping, and uses {protocol} port \
                         {port}."
                    ),
                ),
                (Some((pid, name)), _) => {
                    Check::bad("ports", format!("{name} (pid {pid}) uses {protocol} port {port}."))
                        .next("stop it, or choose another port: polity key show --listen PORT")
                }
                (None, _) if runs => Check::good(
                    "ports",
                    format!("A process listens on {protocol} port {port}, most likely the node."),
                ),
                (None, _) => {
                    let message = format!("Another user's process uses {protocol} port {port}.");
                    Check::bad("ports", message)
                        .next("stop it, or choose another port: polity key show --listen PORT")
                }
            }
        }
        Err(error) => {
            Check::bad("ports", format!("The node cannot use {protocol} port {port}: {error}."))
                .next("choose another port: polity key show --listen PORT")
        }
    }
}

fn bind(transport: PortProtocol, addr: SocketAddr) -> io::Result<()> {
    match transport {
        PortProtocol::Udp => UdpSocket::bind(addr).map(drop),
        // A recently closed listener does not block the port (`SO_REUSEADDR`, as std sets it).
        PortProtocol::Tcp => TcpListener::bind(addr).map(drop),
    }
}

/// Parses a multiaddr such as `/ip4/0.0.0.0/udp/4870/quic-v1`. The port in an address over a relay
/// is one of the relay.
fn parse_address(text: &str) -> Option<(PortProtocol, SocketAddr)> {
    if text.contains("/p2p-circuit") {
        return None;
    }
    let mut parts = text.split('/').skip(1);
    let ip: IpAddr = match (parts.next()?, parts.next()?) {
        ("ip4" | "ip6", ip) => ip.parse().ok()?,
        _ => return None,
    };
    let transport = match parts.next()? {
        "udp" => PortProtocol::Udp,
        "tcp" => PortProtocol::Tcp,
        _ => return None,
    };
    Some((transport, SocketAddr::new(ip, parts.next()?.parse().ok()?)))
}

/// The process that listens on a port, with its name, if this user may see it (`proc(5)`). Several
/// can listen on it, each on another address; then it is `own` if that is one of them.
fn listening_process(
    transport: PortProtocol,
    port: u16,
    own: Option<i32>,
) -> Option<(i32, String)> {
    let tables =
        [format!("/proc/net/{}", transport.name()), format!("/proc/net/{}6", transport.name())];
    let mut inodes = Vec::new();
    for table in tables.iter().filter_map(|path| fs::read_to_string(path).ok()) {
        inodes.extend(table.lines().skip(1).filter_map(|line| inode_at(line, transport, port)));
    }
    let wanted: Vec<_> = inodes.iter().map(|inode| format!("socket:[{inode}]")).collect();
    let processes = fs::read_dir("/proc").ok()?;
    let listening = processes.flatten().filter_map(|entry| {
        let pid: i32 = entry.file_name().to_str()?.parse().ok()?;
        let holds = fs::read_dir(entry.path().join("fd")).ok()?.flatten().any(|fd| {
            fs::read_link(fd.path()).is_ok_and(|to| wanted.iter().any(|w| Path::new(w) == to))
        });
        let name = fs::read_to_string(entry.path().join("comm")).ok()?;
        holds.then(|| (pid, name.trim().to_string()))
    });
    listening.min_by_key(|(pid, _)| (Some(*pid) != own, *pid))
}

/// The inode of the socket in a line of `/proc/net/udp` or `/proc/net/tcp`, if it listens on
/// `port`.
fn inode_at(line: &str, transport: PortProtocol, port: u16) -> Option<u64> {
    const LISTEN: &str = "0A";
    let fields: Vec<_> = line.split_whitespace().collect();
    let (_, local) = fields.get(1)?.rsplit_once(':')?;
    let listens = transport == PortProtocol::Udp || *fields.get(3)? == LISTEN;
    let matches = u16::from_str_radix(local, 16).ok()? == port && listens;
    matches.then(|| fields.get(9)?.parse().ok()).flatten()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_are_parsed() {
        let quic = parse_address("/ip4/0.0.0.0/udp/4870/quic-v1").unwrap();
        assert_eq!(quic, (PortProtocol::Udp, "0.0.0.0:4870".parse().unwrap()));
        let tcp = parse_address("/ip6/::1/tcp/0").unwrap();
        assert_eq!(tcp, (PortProtocol::Tcp, "[::1]:0".parse().unwrap()));
        let relayed = "/ip4/192.0.2.1/tcp/4870/p2p/12D3KooW/p2p-circuit";
        for text in
            [relayed, "", "/dns4/x/udp/1", "/ip4/1.2.3.4", "/ip4/x/udp/1", "/ip4/1.2.3.4/udp/x"]
        {
            assert_eq!(parse_address(text), None, "{text}");
        }
    }

    #[test]
    fn the_own_process_counts_if_another_one_uses_the_port_at_another_address() {
        let mine = TcpListener::bind("127.0.0.1:0").unwrap();
        let port = mine.local_addr().unwrap().port();
        let theirs = TcpListener::bind(("127.0.0.2", port)).unwrap();
        // The child gets the socket as its stdin, and ends with the test.
        let mut child = std::process::Command::new("sleep");
        let mut child = child.arg("600").stdin(std::os::fd::OwnedFd::from(theirs)).spawn().unwrap();
        let pids = [std::process::id(), child.id()].map(|pid| i32::try_from(pid).unwrap());
        for pid in pids {
            let found = listening_process(PortProtocol::Tcp, port, Some(pid));
            assert_eq!(found.map(|(pid, _)| pid), Some(pid));
        }
        child.kill().unwrap();
        child.wait().unwrap();
    }

    #[test]
    fn the_process_that_uses_a_port_is_found() {
        let udp = UdpSocket::bind("127.0.0.1:0").unwrap();
        let tcp = TcpListener::bind("127.0.0.1:0").unwrap();
        let me = i32::try_from(std::process::id()).unwrap();
        for (transport, addr) in [
            (PortProtocol::Udp, udp.local_addr().unwrap()),
            (PortProtocol::Tcp, tcp.local_addr().unwrap()),
        ] {
            assert_eq!(
                listening_process(transport, addr.port(), None).map(|(pid, _)| pid),
                Some(me),
                "{transport:?}"
            );
            assert_eq!(bind(transport, addr).unwrap_err().kind(), io::ErrorKind::AddrInUse);
        }
    }
}
