//! The judge's conclusions, for placement and for users.

use crate::Judge;
use identity::PublicKey;
use objects::Cid;
use protocol::trust::{
    Judgement, NodeAssessment, OwnerAssessment, Reputation, Suspicion, SuspicionPart, Trust,
};
use std::collections::BTreeMap;

impl Judge {
    /// The default for a node outside the roster.
    pub fn judgement(&self, node: &PublicKey) -> Judgement {
        let Some(record) = self.roster.node(node) else { return Judgement::default() };
        Judgement {
            level: self.node_status(&record.owner, node).level,
            blocked: self.is_blocked(&record.owner),
            // In tenths of a grade, so that ageing rarely adds to the cluster's log.
            trust: Trust(self.node_reputation(node).trust.0 / 100 * 100),
        }
    }

    /// All judgements of nodes that differ from the default.
    pub fn judgements(&self) -> BTreeMap<PublicKey, Judgement> {
        let all = self.roster.nodes().map(|(node, _)| (*node, self.judgement(node)));
        all.filter(|(_, judgement)| *judgement != Judgement::default()).collect()
    }

    pub fn node_reputation(&self, node: &PublicKey) -> Reputation {
        self.reputations.of_node(node, &self.roster)
    }

    /// A sealed service has no network. It cannot change, so opinions about it do not age.
    pub fn service_reputation(&self, service: &Cid, is_sealed: bool) -> Reputation {
        self.reputations.of_service(service, is_sealed)
    }

    /// `None` for an owner outside the roster.
    pub fn assess(&self, owner: &PublicKey) -> Option<OwnerAssessment> {
        self.roster.owner(owner)?;
        let memory = self.memory.owners.get(owner).cloned().unwrap_or_default();
        let nodes = self.nodes.get(owner).into_iter().flatten();
        let known = nodes.clone().filter_map(|node| self.memory.nodes.get(node));
        let worst = known.max_by_key(|node| node.total(self.now, &self.config));
        let suspicion = |part: SuspicionPart| {
            let (points, evidence) = match worst.filter(|_| !part.is_proven()) {
                Some(node) => (node.points(part, self.now, &self.config), &node.evidence),
                None => (memory.lies.points(part, self.now, &self.config), &memory.lies),
            };
            Suspicion { part, points, evidence: evidence.incidents(part).to_vec() }
        };
        let assess_node = |node: &PublicKey| NodeAssessment {
            node: *node,
            judgement: self.judgement(node),
            reason: self.node_status(owner, node).reason,
            points: self.points(owner, node, self.now),
            work: self.memory.nodes.get(node).map(|it| it.work()).unwrap_or_default(),
        };
        Some(OwnerAssessment {
            owner: *owner,
            status: self.status(owner),
            strikes: memory.strikes,
            suspicion: SuspicionPart::ALL.map(suspicion).into(),
            reputation: self.reputations.of_owner(owner),
            rank: self.reputations.rank(&self.roster.party(owner)),
            nodes: nodes.map(assess_node).collect(),
            history: memory.history,
        })
    }
}
