//! A simulated ledger that checks transactions, with validators that rule on disputes.

use crate::worker::outcome_of;
use identity::{Digest, NetworkId, PublicKey};
use protocol::{
    Agreements, Dispute, Height, JobId, OutcomeDigest, Roster, Settled, TaskIndex, Time, Tx,
    draw::{self, SkipReason},
    limits,
};
use std::collections::{BTreeMap, BTreeSet};
use work::Input;

/// How the validators handle disputes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Validators {
    /// They rule at once, for the outcome of an honest worker.
    Prompt,
    Slow,
    Unable,
    /// The ledger accepts no dispute of this home.
    Refusing,
}

/// A dispute on the ledger.
#[derive(Clone, Debug, Default)]
pub(crate) struct Case {
    pub(crate) claims: BTreeMap<PublicKey, OutcomeDigest>,
    /// The ruling, once there is one.
    pub(crate) ruling: Option<Option<OutcomeDigest>>,
    /// How often it was filed.
    pub(crate) filed: usize,
}

/// The accepted transactions, and everything needed to check further ones.
pub(crate) struct Ledger {
    pub(crate) network: NetworkId,
    pub(crate) height: Height,
    pub(crate) validators: Validators,
    /// The owners whose majority settles a task without a verdict.
    pub(crate) owners: protocol::ValidatorOwners,
    pub(crate) roster: Roster,
    /// Height, beacon and roster with which each job was drawn.
    pub(crate) draws: BTreeMap<JobId, (Height, Digest, Roster)>,
    /// Beacon and roster of each later draw, which any job may use.
    pub(crate) redraws: BTreeMap<Height, (Digest, Roster)>,
    pub(crate) finals: BTreeMap<(JobId, TaskIndex), Settled>,
    pub(crate) accepted: BTreeMap<Digest, Height>,
    pub(crate) contents: BTreeMap<Digest, Agreements>,
    pub(crate) cases: BTreeMap<(JobId, TaskIndex), Case>,
    pub(crate) largest_bytes: usize,
}

impl Ledger {
    pub(crate) fn new(network: NetworkId, roster: Roster) -> Self {
        Self {
            network,
            height: Height(10),
            validators: Validators::Prompt,
            owners: protocol::ValidatorOwners::default(),
            roster,
            draws: BTreeMap::new(),
            redraws: BTreeMap::new(),
            finals: BTreeMap::new(),
            accepted: BTreeMap::new(),
            contents: BTreeMap::new(),
            cases: BTreeMap::new(),
            largest_bytes: 0,
        }
    }

    /// Returns what draws a job, which never changes once it was requested.
    pub(crate) fn draw(&mut self, job: JobId, beacon: Digest) -> (Height, Digest, Roster) {
        let drawn = (self.height.next(), beacon, self.roster.clone());
        self.draws.entry(job).or_insert(drawn).clone()
    }

    /// The beacon and the roster of the draw that a transaction names.
    fn draw_at(&self, job: &JobId, height: Height) -> (Digest, Roster) {
        match &self.draws[job] {
            (first, beacon, roster) if *first == height => (*beacon, roster.clone()),
            _ => self.redraws[&height].clone(),
        }
    }

    /// Accepts a valid dispute, and returns the answers to the home.
    pub(crate) fn dispute(&mut self, dispute: &Dispute) -> Vec<Input> {
        let claimed = dispute.check_claims(self.network).expect("the dispute is valid");
        let (job, task) = (dispute.statement_id(), dispute.task);
        let order = dispute.order.payload.id();
        let (beacon, roster) = self.draw_at(&order, dispute.drawn);
        let candidates = draw::candidates(&beacon, &order, task, &roster);
        assert!(claimed.executors.keys().all(|node| candidates.iter().any(|c| c.node == *node)));
        if self.validators == Validators::Refusing && !self.cases.contains_key(&(job, task)) {
            return vec![Input::DisputeRefused { job, task, reason: "too much fuel".into() }];
        }
        let case = self.cases.entry((job, task)).or_default();
        case.filed += 1;
        for (node, outcome) in claimed.executors {
            case.claims.entry(node).or_insert(outcome);
        }
        if case.ruling.is_none() {
            case.ruling = match self.validators {
                Validators::Prompt => Some(Some(outcome_of(job, task, 0).digest())),
                Validators::Unable => Some(None),
                Validators::Slow | Validators::Refusing => None,
            };
        }
        let Some(outcome) = case.ruling else { return vec![] };
        let mut answers = vec![];
        if let Some(outcome) = outcome {
            let lied = case.claims.iter().filter(|(_, claim)| **claim != outcome);
            let liars: Vec<_> = lied.map(|(node, _)| *node).collect();
            answers.extend(liars.iter().filter_map(|node| self.bar(node)));
        }
        answers.push(Input::Ruled { job, task, outcome });
        answers
    }

    /// Sanctions the owner of a node, unless there is a sanction already.
    pub(crate) fn bar(&mut self, node: &PublicKey) -> Option<Input> {
        let owner = self.roster.node(node).expect("the node is admitted").owner;
        if self.roster.owner(&owner).expect("the node is admitted").barred.is_some() {
            return None;
        }
        self.roster.bar(&owner, Some(Time(u64::MAX)));
        self.height = self.height.next();
        Some(Input::Roster { height: self.height, roster: self.roster.clone() })
    }

    /// The nodes that a verdict refutes.
    pub(crate) fn refuted(&self, job: JobId, task: u32) -> BTreeSet<PublicKey> {
        let Some(case) = self.cases.get(&(job, TaskIndex(task))) else { return BTreeSet::new() };
        let Some(Some(outcome)) = case.ruling else { return BTreeSet::new() };
        case.claims
            .iter()
            .filter(|(_, claimed)| **claimed != outcome)
            .map(|(node, _)| *node)
            .collect()
    }

    /// Accepts a transaction. Returns false if the home must submit it again later. A home never
    /// publishes an invalid one.
    pub(crate) fn order(&mut self, agreements: &Agreements) -> bool {
        let tx = Tx::Agree(Box::new(agreements.clone()));
        if self.accepted.contains_key(&tx.digest()) {
            return true;
        }
        let size_bytes = tx.encode().len();
        self.largest_bytes = self.largest_bytes.max(size_bytes);
        assert!(size_bytes <= limits::TX_BYTES, "{size_bytes} bytes");
        let job = agreements.order.payload.id();
        let settled = agreements.check(self.network).expect("the agreements are valid");
        let open = |task: &Settled| {
            self.cases
                .get(&(task.statement_id, task.task))
                .is_some_and(|case| case.ruling.is_none())
        };
        if settled.iter().any(open) {
            return false;
        }
        let (beacon, roster) = self.draw_at(&job, agreements.drawn);
        for task in settled {
            let candidates = draw::candidates(&beacon, &job, task.task, &roster);
            self.check(&task, &candidates, &agreements.order.payload);
            self.check_dispute(&task);
            let before = self.finals.insert((job, task.task), task);
            assert_eq!(before, None, "each task is settled once");
        }
        let sorted = |roots: Vec<Digest>| roots.windows(2).all(|pair| pair[0] <= pair[1]);
        assert!(sorted(agreements.commits.iter().map(|b| b.statement.payload.root).collect()));
        assert!(sorted(agreements.reveals.iter().map(|b| b.statement.payload.root).collect()));
        self.height = self.height.next();
        self.accepted.insert(tx.digest(), self.height);
        self.contents.insert(tx.digest(), agreements.clone());
        true
    }

    /// Checks that the executors follow from the draw.
    fn check(&self, task: &Settled, candidates: &[draw::Candidate], job: &protocol::Job) {
        let k = usize::from(job.verification.k);
        let is_candidate = |node: &PublicKey| candidates.iter().any(|c| c.node == *node);
        let fair = match task.first {
            _ if task.decided => task.executors.iter().all(is_candidate),
            first if job.compares_native_results() => first.is_none() && task.skipped.is_empty(),
            None => draw::is_fair(candidates, &task.skipped, &task.executors),
            Some(first) => {
                draw::is_fair_with_first(&first, candidates, &task.skipped, &task.executors)
            }
        };
        assert!(fair, "{task:?} of {candidates:?}");
        let barred = self.roster.barred_parties();
        let sanctioned = task.skipped.iter().filter(|s| s.reason == SkipReason::Sanctioned);
        for skip in sanctioned {
            let party = self.roster.party_of_node(&skip.node).expect("the node is admitted");
            assert!(barred.contains(&party), "{:?} is not sanctioned", skip.node);
        }
        let party = |node: &PublicKey| candidates.iter().find(|c| c.node == *node).unwrap().party;
        let parties: BTreeSet<_> = task.executors.iter().map(party).collect();
        assert_eq!(parties.len(), task.executors.len());
        assert!(parties.len() >= if task.decided { 1 } else { k });
    }

    pub(crate) fn has_majority(&self, task: &Settled) -> bool {
        self.owners.is_majority(|owner| {
            task.executors.iter().any(|node| self.roster.owner_of(node) == Some(*owner))
        })
    }

    /// Checks that a disputed task has the outcome of the verdict.
    fn check_dispute(&self, task: &Settled) {
        match self.cases.get(&(task.statement_id, task.task)).and_then(|case| case.ruling) {
            None | Some(None) if self.has_majority(task) => {}
            Some(ruling) => {
                assert_eq!(ruling, Some(task.outcome), "the outcome is that of the verdict")
            }
            None => assert!(!task.decided, "there is no verdict"),
        }
    }
}
