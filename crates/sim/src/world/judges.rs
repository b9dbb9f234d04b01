//! Gives the judges of the nodes their inputs, and passes their judgements to the homes.

use super::{BEGIN, FIRST_MS, World};
use protocol::{Machine, trust::Level};
use trust::{Input, Judge, Memory};

impl World {
    pub(super) fn start_judge(&mut self, node: usize, config: trust::Config) {
        let (me, owner) = (self.nodes[node].public(), self.polity.owners[node].public());
        self.nodes[node].judge = Some(Judge::new(config, owner, Memory::default()));
        self.inform_judge(node, true);
        let suspect = |&(other, for_ms): &(usize, u64)| {
            (self.nodes[other].public(), (me, BEGIN.after_ms(for_ms)))
        };
        let suspects = self.setting.suspects.iter().map(suspect).collect();
        self.tell_judge(node, Input::ObservedElsewhere(suspects));
    }

    /// Gives a judge the state of its node's ledger and home after a block.
    pub(super) fn inform_judge(&mut self, index: usize, has_new_roster: bool) {
        let node = &self.nodes[index];
        if node.judge.is_none() {
            return;
        }
        let ledger = &node.ledger;
        let mut inputs =
            Vec::from_iter(has_new_roster.then(|| Input::Roster(ledger.roster().as_ref().clone())));
        inputs.push(Input::Standing {
            findings: ledger.findings().to_vec(),
            sanctions: ledger.sanctions().to_vec(),
        });
        if let Some(home) = &node.home {
            inputs.extend(home.work.nodes().map(|view| Input::WorkTotals {
                node: view.node,
                counts: home.work.work_counts(&view.node),
                impossible: view.history.impossible,
            }));
        }
        self.step_judge(index, inputs);
    }

    pub(super) fn tell_judge(&mut self, node: usize, input: Input) {
        self.step_judge(node, vec![input]);
    }

    fn step_judge(&mut self, node: usize, inputs: Vec<Input>) {
        let Some(judge) = &mut self.nodes[node].judge else { return };
        let mut changes = Vec::new();
        inputs.into_iter().for_each(|input| judge.step(self.now, input, &mut changes));
        let judgements = judge.judgements();
        changes.retain(|change| !judge.is_blocked(&change.owner));
        for change in changes {
            let (other, level) = (self.index_of_owner(&change.owner), change.status.level);
            assert!(
                !level.is_excluded() || !self.nodes[other].is_honest(),
                "n{other} is honest, and {level}"
            );
            self.statistics.count(format!("levels: {level}"));
            self.log(format_args!("n{node} judges n{other}: {level}"));
            if level == Level::Quarantined {
                let after_ms = self.now.since_ms(BEGIN.after_ms(FIRST_MS));
                self.statistics.record_maximum("last quarantine after the start, ms", after_ms);
            }
        }
        let home = self.nodes[node].home.as_ref();
        if home.is_some_and(|home| home.work.judgements() != Some(&judgements)) {
            self.submit_input(node, work::Input::Judgements(judgements.into_iter().collect()));
        }
    }
}
