//! More validators are lost than consensus tolerates, and the others recover the ledger. The lost
//! machines return afterwards, and follow the new validators.

use super::{Event, World};
use identity::PublicKey;
use protocol::Recovery;
use std::collections::BTreeSet;

/// Pause before the owners try again.
const RETRY_MS: u64 = 2_000;

impl World {
    /// Takes the quorum away, once all planned replacements are over.
    pub(super) fn lose_quorum(&mut self) {
        let tip = self.chain.tip();
        if tip.epoch() < self.setting.replacements.len() as u64 {
            return self.schedule(RETRY_MS, Event::LoseQuorum);
        }
        let mut validators = tip.validators().to_vec();
        for _ in 0..Recovery::threshold(validators.len()) {
            let at = self.random.index(validators.len());
            let node = self.polity.index_of(&validators.remove(at)).expect("validators are nodes");
            self.lost_validators.insert(node);
            self.crash(node);
        }
        self.schedule(RETRY_MS, Event::Recover);
    }

    /// Lets the largest group of remaining validators sign a recovery that hands over to all honest
    /// nodes which are left. Only the check of the certificate says whether they are enough.
    pub(super) fn recover(&mut self) {
        let groups = (0..self.nodes.len()).map(|node| (node, self.validators_with(node)));
        let (node, signers) =
            groups.max_by_key(|(_, signers)| signers.len()).expect("the polity has nodes");
        let left = (0..self.nodes.len()).filter(|node| !self.lost_validators.contains(node));
        let honest = left.map(|node| &self.nodes[node]).filter(|node| node.is_honest());
        let validators: Vec<_> =
            honest.map(|node| node.public()).collect::<BTreeSet<_>>().into_iter().collect();
        let is_liar = |key: &PublicKey| !self.is_honest_node(key);
        let liars = self.chain.tip().validators().iter().copied().filter(is_liar).collect();
        assert!(!self.chain.recover(&self.polity, &validators, &liars), "liars recover alone");
        if !self.chain.recover(&self.polity, &validators, &signers) {
            self.statistics.count("recoveries with too few signers");
            return self.schedule(RETRY_MS, Event::Recover);
        }
        self.statistics.count("recovered ledgers");
        self.unfinished_scenarios -= 1;
        self.announce(self.chain.height(), node);
        for lost in std::mem::take(&mut self.lost_validators) {
            self.schedule(RETRY_MS, Event::Restart(lost));
        }
        self.schedule_block();
    }
}
