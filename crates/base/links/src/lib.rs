//! Emulates slow and failing links between hosts, for tests and benches.
//!
//! Each host is a network namespace with a TUN device. One thread carries every packet through the
//! uplink of its sender and the downlink of its receiver. No packet leaves these namespaces.

mod namespace;
mod queue;
mod router;

pub use namespace::Namespace;

use namespace::Process;
use router::Router;
use rustix::process::{Pid, PidfdFlags, PidfdGetfdFlags, pidfd_getfd, pidfd_open};
use std::{fs::File, io, net::Ipv4Addr, time::Duration};

/// The link of one host.
#[derive(Clone, Copy, Debug)]
pub struct Link {
    /// The round trip between two hosts that both have this link.
    pub round_trip_ms: u64,
    pub up_mbit: u64,
    pub down_mbit: u64,
    /// The share of this host's packets that are lost on their way to another host.
    pub loss: f64,
    /// Hosts in the same city reach each other directly, and not over their links.
    pub city: Option<usize>,
}

impl Link {
    pub const NEAR: Self =
        Self { round_trip_ms: 30, up_mbit: 100, down_mbit: 100, loss: 0.0, city: None };
    pub const FAR: Self =
        Self { round_trip_ms: 140, up_mbit: 50, down_mbit: 50, loss: 0.004, city: None };
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Profile {
    Near,
    Far,
    /// As `Near`, but the first host sends only 5 Mbit/s.
    Home,
    /// As `Near`, but every [`CITY_HOSTS`] consecutive hosts share a city.
    Cities,
}

pub const CITY_HOSTS: usize = 4;

impl Profile {
    pub fn links(self, hosts: usize) -> Vec<Link> {
        let link = |host| match (self, host) {
            (Self::Home, 0) => Link { up_mbit: 5, ..Link::NEAR },
            (Self::Home | Self::Near, _) => Link::NEAR,
            (Self::Far, _) => Link::FAR,
            (Self::Cities, _) => Link { city: Some(host / CITY_HOSTS), ..Link::NEAR },
        };
        (0..hosts).map(link).collect()
    }
}

/// The IP packets that have entered the link of a host, with their headers.
#[derive(Clone, Copy, Debug)]
pub struct Traffic {
    pub sent_bytes: u64,
    pub received_bytes: u64,
}

/// Hosts, numbered from 0, and the links between them.
pub struct Links {
    router: Router,
    hosts: Vec<Namespace>,
}

impl Links {
    /// Creates a host for each of at most 254 links. The seed decides which packets are lost.
    pub fn new(links: &[Link], seed: u64) -> io::Result<Self> {
        assert!(links.len() <= 254, "one byte of an address numbers the hosts");
        let hosts = links.iter().map(|_| Namespace::network()).collect::<io::Result<Vec<_>>>()?;
        let devices = hosts.iter().map(create_device).collect::<io::Result<_>>()?;
        let network = Self { router: Router::start(links, devices, seed)?, hosts };
        (0..links.len()).try_for_each(|host| network.change_address(host))?;
        Ok(network)
    }

    pub fn host(&self, host: usize) -> &Namespace {
        &self.hosts[host]
    }

    pub fn address(&self, host: usize) -> Ipv4Addr {
        self.router.ports()[host].address
    }

    /// Gives a host a new address. Packets to the old one are dropped.
    pub fn change_address(&self, host: usize) -> io::Result<()> {
        let generation = self.address(host).octets()[2].wrapping_add(1);
        let address = Ipv4Addr::new(10, 79, generation, host as u8 + 1);
        self.router.ports()[host].address = address;
        let line = format!(
            "ip address flush dev wan; ip address add {address}/32 dev wan; \
             ip route replace 10.79.0.0/16 dev wan"
        );
        self.hosts[host].shell(&line).map(drop)
    }

    /// Drops all packets from and to a host, which gets no error and keeps its address.
    pub fn cut(&self, host: usize) {
        self.router.ports()[host].switch(false);
    }

    pub fn heal(&self, host: usize) {
        self.router.ports()[host].switch(true);
    }

    pub fn traffic(&self, host: usize) -> Traffic {
        self.router.ports()[host].traffic()
    }

    /// The time from a request on an open TCP connection to the last byte of its answer.
    pub fn time_tcp(&self, from: usize, to: usize, size_bytes: u64) -> io::Result<Duration> {
        let start = |host: usize, args: [&str; 2]| {
            let mut python = self.hosts[host].command("python3");
            python.args(["-c", include_str!("tcp.py")]).args(args);
            Process::start(python.args([self.address(from).to_string(), size_bytes.to_string()]))
        };
        let (_sender, port) = start(from, ["send", "0"])?;
        let (_receiver, seconds) = start(to, ["receive", &port])?;
        seconds.parse().map(Duration::from_secs_f64).map_err(io::Error::other)
    }
}

/// A device belongs to the namespace of the process that opens it, and a process with threads cannot
/// enter a user namespace. So a child opens it, and this process takes over the descriptor.
fn create_device(host: &Namespace) -> io::Result<File> {
    let mut python = host.command("python3");
    let (opener, descriptor) = Process::start(python.args(["-c", include_str!("tun.py")]))?;
    let descriptor = descriptor.parse().map_err(io::Error::other)?;
    let process = pidfd_open(Pid::from_child(&opener.0), PidfdFlags::empty())?;
    let device = pidfd_getfd(process, descriptor, PidfdGetfdFlags::empty())?;
    // The device's own queue holds any burst, so that only the emulated buffer drops packets.
    host.shell("ip link set wan txqueuelen 20000 up")?;
    Ok(device.into())
}
