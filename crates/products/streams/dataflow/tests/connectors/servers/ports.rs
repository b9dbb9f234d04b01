//! Reserves ports on the loopback interface, among all tests that run on a machine.

use std::{
    net::{TcpListener, UdpSocket},
    ops::Range,
};

/// These lie below the ports that the system assigns, so no socket gets one by chance while its
/// server is down.
const PORTS: Range<u16> = 10_000..15_000;
/// A test reserves a port by binding the UDP port that is this much higher.
/// `python/tests/test_federated.py` does the same.
const RESERVATION_OFFSET: u16 = 5_000;

/// A port that is free for UDP and TCP. No other test gets it until this process ends.
pub(crate) fn free_port() -> u16 {
    // Tests begin at different ports, because the peers of a killed test may still dial theirs.
    let offset = std::process::id() as usize * 20 % PORTS.len();
    PORTS.cycle().skip(offset).take(PORTS.len()).find_map(reserve).expect("a free port")
}

fn reserve(port: u16) -> Option<u16> {
    let reservation = UdpSocket::bind(("127.0.0.1", port + RESERVATION_OFFSET)).ok()?;
    UdpSocket::bind(("127.0.0.1", port)).ok()?;
    TcpListener::bind(("127.0.0.1", port)).ok()?;
    std::mem::forget(reservation);
    Some(port)
}
