//! The thread that carries packets between the devices of the hosts.

use crate::{Link, Traffic, queue::Queue};
use fastrand::Rng;
use rustix::{
    event::{PollFd, PollFlags, poll},
    io::{Errno, retry_on_intr},
    process::setpriority_process,
};
use std::{
    fs::File,
    io::{self, Read as _, Write as _},
    iter,
    net::Ipv4Addr,
    sync::{Arc, Mutex, MutexGuard},
    thread::{self, JoinHandle},
    time::{Duration, Instant},
};

/// Packets gather for this long between two rounds, so that one wakeup serves many.
const MIN_PAUSE: Duration = Duration::from_millis(1);
/// An idle thread notices within this time that it should end.
const MAX_PAUSE: Duration = Duration::from_millis(100);
/// The packets that one round reads from a device.
const MAX_BATCH: usize = 4_096;
const MTU_BYTES: usize = 1_500;
const NICENESS: i32 = -15;
const FAILED: &str = "the router's thread has failed";

pub(crate) struct Router {
    /// The thread ends when no port is left.
    ports: Arc<Mutex<Vec<Port>>>,
    thread: Option<JoinHandle<()>>,
}

/// The router's end of the link of one host.
pub(crate) struct Port {
    pub(crate) address: Ipv4Addr,
    city: Option<usize>,
    uplink: Queue,
    downlink: Queue,
}

impl Router {
    pub(crate) fn start(links: &[Link], devices: Vec<File>, seed: u64) -> io::Result<Self> {
        let mut random = Rng::with_seed(seed);
        let ports: Vec<_> = links.iter().map(|link| Port::new(link, &mut random)).collect();
        let ports = Arc::new(Mutex::new(ports));
        let shared = Arc::clone(&ports);
        let thread = thread::Builder::new().name("links".into());
        let thread = thread.spawn(move || run(&shared, &devices).expect(FAILED))?;
        Ok(Self { ports, thread: Some(thread) })
    }

    pub(crate) fn ports(&self) -> MutexGuard<'_, Vec<Port>> {
        self.ports.lock().expect(FAILED)
    }
}

impl Drop for Router {
    fn drop(&mut self) {
        self.ports().clear();
        let has_failed = self.thread.take().is_some_and(|thread| thread.join().is_err());
        assert!(!has_failed || thread::panicking(), "{FAILED}");
    }
}

impl Port {
    fn new(link: &Link, random: &mut Rng) -> Self {
        // A round trip crosses two links in both directions.
        let delay = Duration::from_millis(link.round_trip_ms) / 4;
        Self {
            address: Ipv4Addr::UNSPECIFIED,
            city: link.city,
            uplink: Queue::new(link.up_mbit, delay, link.loss, random.fork()),
            downlink: Queue::new(link.down_mbit, delay, 0.0, random.fork()),
        }
    }

    pub(crate) fn switch(&mut self, is_on: bool) {
        self.uplink.switch(is_on);
        self.downlink.switch(is_on);
    }

    fn reaches_directly(&self, other: &Self) -> bool {
        self.city.is_some() && self.city == other.city && self.uplink.is_on && other.uplink.is_on
    }

    pub(crate) fn traffic(&self) -> Traffic {
        let sent_bytes = self.uplink.accepted_bytes;
        Traffic { sent_bytes, received_bytes: self.downlink.accepted_bytes }
    }
}

fn run(ports: &Mutex<Vec<Port>>, devices: &[File]) -> io::Result<()> {
    // Busy hosts should not delay the links, but only root may raise a thread's priority.
    match setpriority_process(None, NICENESS) {
        Ok(()) | Err(Errno::ACCESS | Errno::PERM) => {}
        Err(error) => return Err(error.into()),
    }
    let start = Instant::now();
    let mut polled: Vec<_> = devices.iter().map(|file| PollFd::new(file, PollFlags::IN)).collect();
    loop {
        let mut ports = ports.lock().expect("no holder of the lock has panicked");
        if ports.is_empty() {
            return Ok(());
        }
        let now = start.elapsed();
        forward(&mut ports, now);
        for host in 0..ports.len() {
            exchange(&mut ports, devices, host, now)?;
        }
        let queues = ports.iter().flat_map(|port| [&port.uplink, &port.downlink]);
        let next = queues.filter_map(Queue::next_arrival).fold(now + MAX_PAUSE, Duration::min);
        drop(ports);
        thread::sleep(MIN_PAUSE);
        let timeout = next.saturating_sub(start.elapsed()).try_into().map_err(io::Error::other)?;
        retry_on_intr(|| poll(&mut polled, Some(&timeout)))?;
    }
}

/// Moves packets from uplinks to downlinks in the order of their arrival, so that a full downlink
/// favours no sender.
fn forward(ports: &mut [Port], now: Duration) {
    let arrived = ports.iter_mut().flat_map(|port| iter::from_fn(|| port.uplink.pop(now)));
    let mut arrived: Vec<_> = arrived.collect();
    arrived.sort_by_key(|(arrival, _)| *arrival);
    for (arrival, packet) in arrived {
        let destination = ipv4_destination(&packet);
        if let Some(port) = ports.iter_mut().find(|port| Some(port.address) == destination) {
            port.downlink.push(arrival, packet);
        }
    }
}

fn ipv4_destination(packet: &[u8]) -> Option<Ipv4Addr> {
    let octets: [u8; 4] = packet.get(16..20)?.try_into().ok()?;
    (packet[0] >> 4 == 4).then(|| octets.into())
}

/// Delivers the packets that have reached a host, and takes those that it has sent.
fn exchange(ports: &mut [Port], devices: &[File], host: usize, now: Duration) -> io::Result<()> {
    let mut device = &devices[host];
    while let Some((_, packet)) = ports[host].downlink.pop(now) {
        device.write_all(&packet)?;
    }
    let mut buffer = [0; MTU_BYTES];
    for _ in 0..MAX_BATCH {
        let packet = match device.read(&mut buffer) {
            Ok(length) => &buffer[..length],
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => break,
            Err(error) => return Err(error),
        };
        let to = ports.iter().position(|port| Some(port.address) == ipv4_destination(packet));
        match to.filter(|to| ports[host].reaches_directly(&ports[*to])) {
            Some(to) => (&devices[to]).write_all(packet)?,
            None => ports[host].uplink.push(now, packet.to_vec()),
        }
    }
    Ok(())
}
