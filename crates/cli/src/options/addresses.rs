//! Converts the ports and addresses that users type into multiaddrs, and finds out from where an
//! address can be reached.

use client::{data::DataDir, failure::Failure, text};
use std::{
    fs, io,
    net::{IpAddr, Ipv4Addr, SocketAddr, UdpSocket},
};

/// The default port of a node.
const PORT: u16 = 4870;
/// The maximum number of addresses in a founding line (see `Genesis`).
const ADDRESSES: usize = 8;

/// From where an address can be reached, the narrowest range first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum AddressScope {
    /// Only from its own machine.
    Machine,
    /// From its local network. From elsewhere only if a gateway forwards the port.
    Local,
    /// From anywhere, according to the address.
    Anywhere,
}

/// From where a multiaddr can be reached.
pub(crate) fn reachability(address: &str) -> AddressScope {
    let mut parts = address.split('/').skip(1);
    let (kind, at) = (parts.next().unwrap_or_default(), parts.next().unwrap_or_default());
    match at.parse::<IpAddr>().map(|ip| ip.to_canonical()) {
        Ok(ip) if ip.is_loopback() || ip.is_unspecified() => AddressScope::Machine,
        Ok(IpAddr::V4(ip)) if ip.is_private() || ip.is_link_local() || is_shared(ip) => {
            AddressScope::Local
        }
        Ok(IpAddr::V6(ip)) if ip.is_unique_local() || ip.is_unicast_link_local() => {
            AddressScope::Local
        }
        Err(_) if kind.starts_with("dns") && at == "localhost" => AddressScope::Machine,
        _ => AddressScope::Anywhere,
    }
}

/// Whether an address is in the range for the gateways of providers (RFC 6598).
fn is_shared(ip: Ipv4Addr) -> bool {
    let [first, second, ..] = ip.octets();
    first == 100 && (64..128).contains(&second)
}

/// Whether a text looks like a multiaddr.
pub(crate) fn is_address(text: &str) -> bool {
    ["/ip4/", "/ip6/", "/dns"].iter().any(|kind| text.starts_with(kind)) && !text.contains(' ')
}

/// Parses a listen address. A plain port means QUIC and TCP on every interface.
pub(crate) fn parse_listen(text: &str) -> Result<Vec<String>, Failure> {
    match text.parse::<u16>() {
        Ok(port) => Ok(quic_and_tcp(Ipv4Addr::UNSPECIFIED.into(), port)),
        Err(_) if text.starts_with('/') => Ok(vec![text.into()]),
        Err(_) => Err(Failure::usage(format!("'{text}' is neither a port nor an address")).next(
            "write a port, such as 4870, or an address, such as /ip4/0.0.0.0/udp/4870/quic-v1",
        )),
    }
}

/// The addresses to announce: the given ones (IP addresses or multiaddrs), or else the addresses in
/// `here`, with the ports and transports of `listen`.
pub(crate) fn announced_addresses(
    listen: &[String],
    given: &[String],
    here: &[IpAddr],
) -> Result<Vec<String>, Failure> {
    let default = quic_and_tcp(Ipv4Addr::UNSPECIFIED.into(), PORT);
    let listen = if listen.is_empty() { &default } else { listen };
    let mut addresses = Vec::new();
    if given.is_empty() {
        for address in here.iter().flat_map(|ip| listen.iter().map(|at| with_ip(at, *ip))) {
            if !addresses.contains(&address) && addresses.len() < ADDRESSES {
                addresses.push(address);
            }
        }
        return Ok(addresses);
    }
    for text in given {
        match text.parse::<IpAddr>() {
            Ok(ip) => addresses.extend(listen.iter().map(|at| with_ip(at, ip))),
            Err(_) if text.starts_with('/') => addresses.push(text.clone()),
            Err(_) => {
                return Err(Failure::usage(format!(
                    "'{text}' is neither an IP address nor a node address"
                ))
                .next(
                    "write an IP address, such as 192.0.2.7, or a node address, such as \
                     /dns4/node.example/udp/4870/quic-v1",
                ));
            }
        }
    }
    Ok(addresses)
}

/// The addresses of this machine as others see them: the source address of packets to the internet.
/// Without a route there, the addresses in its local networks, or else its loopback address. No
/// packet is sent.
pub(crate) fn own_addresses() -> Vec<IpAddr> {
    // TEST-NET-1 (RFC 5737) has the same route as the internet.
    if let Some(ip) = source_address(Ipv4Addr::new(192, 0, 2, 1)) {
        return vec![ip];
    }
    let routes = fs::read_to_string("/proc/net/route").unwrap_or_default();
    let mut found: Vec<_> =
        hosts_in_local_networks(&routes).into_iter().filter_map(source_address).collect();
    found.dedup();
    if found.is_empty() { vec![Ipv4Addr::LOCALHOST.into()] } else { found }
}

/// The source address of packets to `there`, unless they stay on this machine.
fn source_address(there: Ipv4Addr) -> Option<IpAddr> {
    let socket = UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0)).ok()?;
    socket.connect((there, 9)).ok()?;
    socket.local_addr().ok().map(|addr| addr.ip()).filter(|ip| !ip.is_loopback())
}

/// One address in each local network, from the kernel's routing table (`/proc/net/route`). The
/// second column is the network, in native byte order.
fn hosts_in_local_networks(routes: &str) -> Vec<Ipv4Addr> {
    let network = |line: &str| {
        let hex = line.split_whitespace().nth(1)?;
        let [a, b, c, d] = u32::from_str_radix(hex, 16).ok()?.to_ne_bytes();
        Some(Ipv4Addr::new(a, b, c, d | 1))
    };
    let all = routes.lines().skip(1).filter_map(network);
    all.filter(|ip| ip.octets()[0] != 0 && !ip.is_link_local()).collect()
}

fn quic_and_tcp(ip: IpAddr, port: u16) -> Vec<String> {
    let ip = ip_part(ip);
    vec![format!("{ip}/udp/{port}/quic-v1"), format!("{ip}/tcp/{port}")]
}

fn ip_part(ip: IpAddr) -> String {
    match ip {
        IpAddr::V4(ip) => format!("/ip4/{ip}"),
        IpAddr::V6(ip) => format!("/ip6/{ip}"),
    }
}

/// Replaces the address in a multiaddr, if that stands for every interface.
fn with_ip(listen: &str, ip: IpAddr) -> String {
    ["/ip4/0.0.0.0/", "/ip6/::/"]
        .iter()
        .find_map(|every| listen.strip_prefix(every))
        .map_or_else(|| listen.to_string(), |rest| format!("{}/{rest}", ip_part(ip)))
}

pub(crate) fn listen_address(text: &str) -> Result<SocketAddr, &'static str> {
    let whole = text
        .strip_prefix(':')
        .map_or(text.replace("localhost:", "127.0.0.1:"), |port| format!("0.0.0.0:{port}"));
    whole.parse().map_err(|_| "write it as :8443 or 127.0.0.1:8080")
}

/// Refuses the saved addresses to listen on if this machine no longer has one of them.
pub(crate) fn check_saved(listen: &[String], data: &DataDir) -> Result<(), Failure> {
    for address in listen {
        let parts: Vec<_> = address.split('/').collect();
        let [_, _, ip, _, port, ..] = parts[..] else { continue };
        let Ok(ip) = ip.parse::<IpAddr>() else { continue };
        if UdpSocket::bind((ip, 0))
            .is_err_and(|error| error.kind() == io::ErrorKind::AddrNotAvailable)
        {
            let file = text::path(&data.root().join("settings.json"));
            let dir = text::shell_quote(&data.root().to_string_lossy());
            let message =
                format!("this machine no longer has the address {ip}, which {file} names");
            // The address may come back, so a service manager should try again.
            return Err(Failure::internal(message).next(format!(
                "listen on all addresses from now on:\n  polity up --data {dir} --listen {port}"
            )));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_port_means_both_transports_on_every_interface() {
        let both = ["/ip4/0.0.0.0/udp/5000/quic-v1", "/ip4/0.0.0.0/tcp/5000"];
        assert_eq!(parse_listen("5000").unwrap(), both);
        assert_eq!(parse_listen("/ip4/127.0.0.1/tcp/1").unwrap(), ["/ip4/127.0.0.1/tcp/1"]);
        assert!(parse_listen("here").is_err());
    }

    #[test]
    fn own_addresses_are_announced_unless_others_are_given() {
        let here = ["192.0.2.7".parse().unwrap()];
        let announced = ["/ip4/192.0.2.7/udp/4870/quic-v1", "/ip4/192.0.2.7/tcp/4870"];
        assert_eq!(announced_addresses(&[], &[], &here).unwrap(), announced);
        let listen = ["/ip4/0.0.0.0/tcp/9".to_string(), "/ip4/10.0.0.1/tcp/9".to_string()];
        let announced = announced_addresses(&listen, &[], &here).unwrap();
        assert_eq!(announced, ["/ip4/192.0.2.7/tcp/9", "/ip4/10.0.0.1/tcp/9"]);
        let given = ["2001:db8::1".to_string(), "/dns4/x/tcp/1".to_string()];
        let announced = announced_addresses(&listen[..1], &given, &here).unwrap();
        assert_eq!(announced, ["/ip6/2001:db8::1/tcp/9", "/dns4/x/tcp/1"]);
        assert!(announced_addresses(&[], &["x y".into()], &here).is_err());
    }

    #[test]
    fn announced_addresses_are_distinct_and_limited() {
        let here: Vec<IpAddr> = (1..=9).map(|n| Ipv4Addr::new(10, n, 0, 1).into()).collect();
        assert_eq!(announced_addresses(&[], &[], &here).unwrap().len(), ADDRESSES);
        let fixed = ["/ip4/10.0.0.1/tcp/9".to_string()];
        assert_eq!(announced_addresses(&fixed, &[], &here).unwrap(), fixed);
    }

    #[test]
    fn the_reachability_of_addresses_is_known() {
        for (address, expected) in [
            ("/ip4/127.0.0.1/udp/1/quic-v1", AddressScope::Machine),
            ("/ip6/::1/tcp/1", AddressScope::Machine),
            ("/ip6/::ffff:127.0.0.2/tcp/1", AddressScope::Machine),
            ("/ip4/0.0.0.0/tcp/1", AddressScope::Machine),
            ("/dns4/localhost/tcp/1", AddressScope::Machine),
            ("/ip4/192.168.1.5/tcp/1", AddressScope::Local),
            ("/ip4/100.64.0.1/tcp/1", AddressScope::Local),
            ("/ip6/fd00::1/tcp/1", AddressScope::Local),
            ("/ip4/100.128.0.1/tcp/1", AddressScope::Anywhere),
            ("/ip4/192.0.2.7/tcp/1", AddressScope::Anywhere),
            ("/dns4/node.example/tcp/1", AddressScope::Anywhere),
        ] {
            assert_eq!(reachability(address), expected, "{address}");
        }
    }

    #[test]
    fn local_networks_are_read_from_the_routing_table() {
        let hex = |ip: [u8; 4]| format!("{:08X}", u32::from_ne_bytes(ip));
        let route = |ip| format!("eth0\t{}\t00000000\t0001\t0\t0\t0\t00FFFFFF\t0\t0\t0\n", hex(ip));
        let table = [[0, 0, 0, 0], [10, 77, 1, 0], [169, 254, 0, 0]].map(route).concat();
        let found = hosts_in_local_networks(&format!("Iface\tDestination\tGateway\n{table}"));
        assert_eq!(found, [Ipv4Addr::new(10, 77, 1, 1)]);
    }
}
