//! Clients that read and write one register through any machine, and a check that their history is
//! linearizable.
//!
//! The register is the reason why the validator's node is cordoned: each write cordons the node
//! with a new reason. All clients pause now and then at the same time, which splits the history
//! into pieces that are checked separately.

use super::{super::test_network::until, machine_client::MachineClient};
use sim::{
    Random,
    history::{Action, Operation, RegisterState},
};
use std::{
    fmt::Write as _,
    sync::atomic::{AtomicBool, AtomicU64, Ordering},
    thread,
    time::{Duration, Instant},
};

const CLIENTS: u64 = 3;
/// How long the clients work before all of them pause.
const PIECE: Duration = Duration::from_secs(5);
/// Pause of a client between two operations, at most.
const PAUSE_MS: u64 = 60;
/// Prefix of the value in the reason.
const REASON: &str = "chaos-";

/// Totals of all clients.
#[derive(Debug, Default)]
pub(crate) struct Totals {
    /// Number of checked pieces.
    pieces: u64,
    pub(crate) reads: u64,
    pub(crate) writes: u64,
    /// Writes without an answer, which may or may not have happened.
    unknown: u64,
    /// Requests without an answer.
    unanswered: u64,
}

pub(crate) struct RegisterClients {
    machines: Vec<MachineClient>,
    node: String,
    seed: u64,
    events: AtomicU64,
    values: AtomicU64,
}

/// The operations of one client.
#[derive(Default)]
struct ClientLog {
    operations: Vec<Operation>,
    unanswered: u64,
}

impl RegisterClients {
    pub(crate) fn new(machines: Vec<MachineClient>, node: String, seed: u64) -> Self {
        Self { machines, node, seed, events: AtomicU64::new(0), values: AtomicU64::new(0) }
    }

    /// Reads and writes until `is_over`, and checks each piece of the history. At the end every
    /// machine must answer.
    pub(crate) fn work(&self, is_over: &AtomicBool) -> Totals {
        let mut totals = Totals::default();
        let mut possible_values = RegisterState::default();
        while !is_over.load(Ordering::SeqCst) {
            let all = thread::scope(|scope| {
                let client = |n| {
                    let random = Random::new(self.seed ^ ((totals.pieces * CLIENTS + n) << 20));
                    scope.spawn(move || self.client(random))
                };
                let all: Vec<_> = (0..CLIENTS).map(client).collect();
                all.into_iter().map(|client| client.join().unwrap()).collect::<Vec<_>>()
            });
            totals.unanswered += all.iter().map(|client| client.unanswered).sum::<u64>();
            let piece = all.into_iter().flat_map(|client| client.operations).collect();
            possible_values = totals.check_piece(&possible_values, piece);
        }
        let answered =
            |machine: &MachineClient| until("every machine to answer", || self.read(machine));
        let last = self.machines.iter().map(answered).collect();
        totals.check_piece(&possible_values, last);
        totals
    }

    fn client(&self, mut random: Random) -> ClientLog {
        let mut client = ClientLog::default();
        let end = Instant::now() + PIECE;
        while Instant::now() < end {
            let machine = &self.machines[random.index(self.machines.len())];
            let done = match random.below(3) {
                0 => self.write(machine),
                _ => self.read(machine),
            };
            match done {
                Some(operation) => client.operations.push(operation),
                None => client.unanswered += 1,
            }
            thread::sleep(random.ms(0, PAUSE_MS));
        }
        client
    }

    fn event(&self) -> u64 {
        self.events.fetch_add(1, Ordering::SeqCst) + 1
    }

    /// The node repeats the write to its cluster while there is no leader.
    fn write(&self, machine: &MachineClient) -> Option<Operation> {
        let value = self.values.fetch_add(1, Ordering::SeqCst) + 1;
        let reason = format!("{REASON}{value}");
        let invoked = self.event();
        let output = machine.ask(&["node", "cordon", &self.node, "--reason", &reason]);
        if output.err.contains("no node is running") {
            return None;
        }
        let returned = (output.code == Some(0)).then(|| self.event());
        Some(Operation { key: 0, act: Action::Writes(value), invoked, returned })
    }

    fn read(&self, machine: &MachineClient) -> Option<Operation> {
        let invoked = self.event();
        let output = machine.ask(&["cluster", "status", "--current", "--json"]);
        if output.code != Some(0) {
            return None;
        }
        let returned = Some(self.event());
        let cluster = output.json();
        assert_eq!(cluster["current"], true, "{cluster}");
        let value = cluster["cordons"][&self.node].as_str().map(|reason| {
            let value = reason.strip_prefix(REASON).and_then(|value| value.parse().ok());
            value.unwrap_or_else(|| panic!("no client wrote the reason {reason}"))
        });
        Some(Operation { key: 0, act: Action::Read(value), invoked, returned })
    }
}

impl Totals {
    /// The values that the register may hold after this piece, which must be linearizable.
    fn check_piece(
        &mut self,
        possible_values: &RegisterState,
        mut piece: Vec<Operation>,
    ) -> RegisterState {
        self.pieces += 1;
        for operation in &piece {
            match (operation.act, operation.returned) {
                (Action::Read(_), _) => self.reads += 1,
                (_, Some(_)) => self.writes += 1,
                (_, None) => self.unknown += 1,
            }
        }
        possible_values.after(&piece).unwrap_or_else(|| {
            piece.sort_by_key(|operation| operation.invoked);
            let mut history = String::new();
            for Operation { act, invoked, returned, .. } in &piece {
                writeln!(history, "{invoked} to {returned:?}: {act:?}").expect("a string takes it");
            }
            panic!("no order of these operations explains the reads, starting from {possible_values:?}:\n{history}")
        })
    }
}
