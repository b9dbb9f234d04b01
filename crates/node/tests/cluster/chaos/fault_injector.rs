//! Injects faults one after the other, and now and then two at once.

use super::{
    super::{
        test_cluster::TestCluster,
        test_network::{POLITY, signal, star_network::StarNetwork, until},
    },
    machine_client::MachineClient,
};
use rustix::process::Signal;
use sim::Random;
use std::{
    collections::BTreeMap,
    path::PathBuf,
    thread,
    time::{Duration, Instant},
};

/// Duration of a fault, and of the pause after it, at most.
const FAULT_MS: u64 = 2_500;
const PAUSE_MS: u64 = 1_500;
/// One of this many faults is combined with a second one.
const TWO_FAULTS_ONE_IN: u64 = 4;
const POLL_INTERVAL: Duration = Duration::from_millis(10);

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Fault {
    /// The node is killed, as by a power failure.
    Kill,
    /// The node is stopped by SIGSTOP and continued later.
    Freeze,
    /// The machine loses its network.
    Cut,
    /// The machine requests another leader.
    HandOver,
    /// The machine is cordoned.
    Cordon,
    /// The node is stopped and started with the other binary, if there is one.
    Upgrade,
}

const FAULTS: [Fault; 6] =
    [Fault::Kill, Fault::Freeze, Fault::Cut, Fault::HandOver, Fault::Cordon, Fault::Upgrade];

/// The machines, and the state of their faults.
pub(crate) struct FaultInjector<'a> {
    star_network: &'a StarNetwork,
    machines: Vec<MachineClient>,
    pub(crate) cluster: TestCluster,
    random: Random,
    /// The remaining faults of this round: each fault comes once before any comes again.
    remaining: Vec<Fault>,
    /// The binaries of the machines. An upgrade swaps them.
    binaries: [PathBuf; 2],
    pub(crate) faults: BTreeMap<Fault, u64>,
}

impl<'a> FaultInjector<'a> {
    pub(crate) fn new(
        star_network: &'a StarNetwork,
        machines: Vec<MachineClient>,
        cluster: TestCluster,
        random: Random,
    ) -> Self {
        let other = std::env::var_os("POLITY_OTHER_BINARY").map(PathBuf::from);
        let binaries = [POLITY.into(), other.unwrap_or_else(|| POLITY.into())];
        let faults = BTreeMap::new();
        Self { star_network, machines, cluster, random, remaining: Vec::new(), binaries, faults }
    }

    /// Injects faults for this time, or until `is_enough`.
    pub(crate) fn run(&mut self, duration: Duration, is_enough: impl Fn() -> bool) {
        let end = Instant::now() + duration;
        while Instant::now() < end && !is_enough() {
            let victim = self.random.index(self.machines.len());
            let fault = self.draw();
            self.begin(fault, victim);
            self.pause(FAULT_MS);
            if self.random.below(TWO_FAULTS_ONE_IN) == 0 {
                let second_victim = (victim + 1 + self.random.index(2)) % self.machines.len();
                let second_fault = self.draw();
                self.begin(second_fault, second_victim);
                self.pause(FAULT_MS);
                self.end(second_fault, second_victim);
            }
            self.end(fault, victim);
            self.pause(PAUSE_MS);
        }
    }

    /// Waits until all machines are connected, vote, and accept tasks.
    pub(crate) fn wait_until_healthy(&mut self) {
        for n in 0..self.machines.len() {
            self.cluster.node(n).ready(2);
        }
        self.cluster.wait_for_voters(self.machines.len());
        for machine in &self.machines {
            until("a machine to be given work", || {
                (machine.ask(&["node", "uncordon"]).code == Some(0)).then_some(())
            });
        }
    }

    fn draw(&mut self) -> Fault {
        if self.remaining.is_empty() {
            self.remaining = FAULTS.into();
        }
        let at = self.random.index(self.remaining.len());
        let fault = self.remaining.swap_remove(at);
        *self.faults.entry(fault).or_default() += 1;
        fault
    }

    /// Waits for a random time: the test needs faults at random moments. No node may end by itself.
    fn pause(&mut self, bound_ms: u64) {
        let end = Instant::now() + self.random.ms(0, bound_ms);
        while Instant::now() < end {
            for n in self.cluster.running() {
                let node = self.cluster.node(n);
                assert!(!node.is_over(), "machine {n} ended by itself:\n{}", node.log());
            }
            thread::sleep(POLL_INTERVAL);
        }
    }

    fn begin(&mut self, fault: Fault, victim: usize) {
        match fault {
            Fault::Kill => drop(self.cluster.kill(victim)),
            Fault::Freeze => signal(self.cluster.node(victim).pid(), Signal::STOP),
            Fault::Cut => self.star_network.cut(victim),
            // The request may fail, because other machines may be away.
            Fault::HandOver => drop(self.machines[victim].ask(&["cluster", "transfer"])),
            Fault::Cordon => {
                drop(self.machines[victim].ask(&["node", "cordon", "--reason", "maintenance"]));
            }
            Fault::Upgrade => drop(self.cluster.stop(victim)),
        }
    }

    fn end(&mut self, fault: Fault, victim: usize) {
        match fault {
            Fault::Kill => self.start(victim),
            Fault::Freeze => signal(self.cluster.node(victim).pid(), Signal::CONT),
            Fault::Cut => self.star_network.heal(victim),
            Fault::HandOver => {}
            Fault::Cordon => drop(self.machines[victim].ask(&["node", "uncordon"])),
            Fault::Upgrade => {
                self.binaries.swap(0, 1);
                self.start(victim);
            }
        }
    }

    fn start(&mut self, victim: usize) {
        self.cluster.begin(victim, &self.machines[victim].data, &self.binaries[0]);
    }
}
