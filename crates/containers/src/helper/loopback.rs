//! Sets up the only network device of a box, with the messages of rtnetlink(7).

use nix::sys::socket::{
    AddressFamily, MsgFlags, SockFlag, SockProtocol, SockType, recv, send, socket,
};
use std::{fs, io, net::Ipv4Addr, os::fd::AsRawFd};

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
        let attribute = [8, libc::IFA_LOCAL].map(u16::to_ne_bytes).concat();
        let body = [&head[..], &INDEX.to_ne_bytes(), &attribute, &address.octets()].concat();
        request(libc::RTM_NEWADDR, libc::NLM_F_CREATE | libc::NLM_F_REPLACE, &body)?;
    }
    fs::write("/proc/sys/net/ipv4/ip_unprivileged_port_start", "0")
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
