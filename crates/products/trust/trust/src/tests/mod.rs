//! A judge with a clock, for the tests. Owner 0 judges, and each owner has one node.

mod levels;
mod opinions;

use crate::{Config, Input, Judge, Memory};
use identity::PublicKey;
use protocol::{Height, Machine, NodeRecord, OwnerRecord, Roster, Time, trust::OwnerAssessment};

fn owner(n: u8) -> PublicKey {
    PublicKey([n; 32])
}

fn node(n: u8) -> PublicKey {
    PublicKey(std::array::from_fn(|at| n ^ at as u8))
}

impl Judge {
    /// Owner 1 has invited the owners after the founders.
    fn of(founders: u8, invited: u8) -> Self {
        let mut roster = Roster::default();
        for n in 0..founders + invited {
            let sponsor = (n >= founders).then(|| owner(1));
            roster.set_owner(
                owner(n),
                OwnerRecord { name: String::new(), sponsor, seconds: [].into(), barred: None },
            );
            roster.set_node(node(n), NodeRecord { owner: owner(n), since: Height(0) });
        }
        let mut judge = Self::new(Config::default(), owner(0), Memory::default());
        judge.step(Time(1), Input::Roster(roster), &mut Vec::new());
        judge
    }

    fn tell(&mut self, input: Input) {
        self.step(self.now, input, &mut Vec::new());
    }

    fn wait(&mut self, ms: u64) {
        self.step(self.now.after_ms(ms), Input::Tick, &mut Vec::new());
    }

    fn about(&self, n: u8) -> OwnerAssessment {
        self.assess(&owner(n)).unwrap()
    }
}
