//! Sets up the only network device of a box, with the messages of rtnetlink(7).

use nix::sys::socket::{
    AddressFamily, MsgFlags, SockFlag, SockProtocol, SockType, recv, send, socket,
};
use std::{
    fs, io,
    net::{Ipv4Addr, Ipv6Addr},
    os::fd::AsRawFd,
};

/// Callers come from these addresses. Servers trust loopback, and many trust private networks; the dummy
/// address of RFC 7600 and the discard prefix of RFC 6666 are neither, and belong to no real host.
pub(crate) const CALLER_V4: Ipv4Addr = Ipv4Addr::new(192, 0, 0, 8);
pub(crate) const CALLER_V6: Ipv6Addr = Ipv6Addr::new(0x100, 0, 0, 0, 0, 0, 0, 1);
/// Loopback is the first device of every network namespace.
const INDEX: u32 = 1;
const HEADER_BYTES: usize = 16;

pub(super) fn set_up(addresses: &[Ipv4Addr]) -> io::Result<()> {
    // An ifinfomsg: family and type, the device, its new flags, and which flags change.
    let up = libc::IFF_UP as u32;
    request(libc::RTM_NEWLINK, 0, &[0, INDEX, up, up].map(u32::to_ne_bytes).concat())?;
    for address in addresses.iter().filter(|address| !address.is_loopback()) {
        // An ifaddrmsg: family, bits of the prefix, flags, scope and the device; then one attribute.
        let head = [libc::AF_INET as u8, 32, 0, libc::RT_SCOPE_HOST];
        let local = attribute(libc::IFA_LOCAL, &address.octets());
        let body = [&head[..], &INDEX.to_ne_bytes(), &local].concat();
        request(libc::RTM_NEWADDR, libc::NLM_F_CREATE | libc::NLM_F_REPLACE, &body)?;
    }
    add_local_route(libc::AF_INET, &CALLER_V4.octets())?;
    let is_disabled = disk::if_present(fs::read("/proc/sys/net/ipv6/conf/lo/disable_ipv6"))?;
    if is_disabled.is_some_and(|it| it == b"0\n") {
        add_local_route(libc::AF_INET6, &CALLER_V6.octets())?;
        // Unlike in IPv4, the route alone does not let a socket bind the address.
        fs::write("/proc/sys/net/ipv6/ip_nonlocal_bind", "1")?;
    }
    // A bound socket cannot reuse a port in TIME_WAIT, so 500 callers a second would use up all ports.
    fs::write("/proc/sys/net/ipv4/tcp_max_tw_buckets", "1024")?;
    fs::write("/proc/sys/net/ipv4/ip_unprivileged_port_start", "0")
}

/// No device gets the address, because PostgreSQL's `samehost` and `samenet` trust those of all devices.
fn add_local_route(family: i32, address: &[u8]) -> io::Result<()> {
    // An rtmsg: family, bits of the destination and the source, type of service; its kind; no flags.
    let head = [family as u8, 8 * address.len() as u8, 0, 0];
    let kind = [libc::RT_TABLE_LOCAL, libc::RTPROT_STATIC, libc::RT_SCOPE_HOST, libc::RTN_LOCAL];
    let destination = attribute(libc::RTA_DST, address);
    let device = attribute(libc::RTA_OIF, &INDEX.to_ne_bytes());
    let body = [&head[..], &kind, &[0; 4], &destination, &device].concat();
    request(libc::RTM_NEWROUTE, libc::NLM_F_CREATE, &body)
}

fn attribute(kind: u16, value: &[u8]) -> Vec<u8> {
    [&(4 + value.len() as u16).to_ne_bytes()[..], &kind.to_ne_bytes(), value].concat()
}

fn request(kind: u16, flags: i32, body: &[u8]) -> io::Result<()> {
    let socket = socket(
        AddressFamily::Netlink,
        SockType::Raw,
        SockFlag::SOCK_CLOEXEC,
        SockProtocol::NetlinkRoute,
    )?;
    let length = (HEADER_BYTES + body.len()) as u32;
    let flags = (flags | libc::NLM_F_REQUEST | libc::NLM_F_ACK) as u16;
    let message =
        [&length.to_ne_bytes()[..], &kind.to_ne_bytes(), &flags.to_ne_bytes(), &[0; 8], body]
            .concat();
    send(socket.as_raw_fd(), &message, MsgFlags::empty())?;
    // The acknowledgement begins with the negative number of an error, or with zero.
    let mut answer = [0; HEADER_BYTES + 4];
    recv(socket.as_raw_fd(), &mut answer, MsgFlags::empty())?;
    match i32::from_ne_bytes(*answer.last_chunk().expect("it has four bytes")) {
        0 => Ok(()),
        error => Err(io::Error::from_raw_os_error(-error)),
    }
}
