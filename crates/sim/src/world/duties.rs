//! The duties of a node towards the ledger: rulings of validators, audits, disputes of executors
//! about wrong final outcomes, and accusations.
//!
//! All of them are derived from the state of the ledger, so they survive a crash, and the node
//! repeats them until they are on the ledger.

use super::{Event, World, claims_in, truth};
use identity::{PublicKey, Signed};
use ledger::{DisputeRecord, PendingAudit};
use protocol::{
    ACCUSED_JOB_RULES, Accusation, AccusedJob, Agreements, Audit, Cause, Contradiction, Dispute,
    JobId, NoResult, OutcomeDigest, Ruling, TaskIndex, Time, Tx, Verdicts,
};
use std::collections::{BTreeMap, BTreeSet};

/// How long a node waits before it submits something again.
const RETRY_MS: u64 = 2_000;

pub(super) type TaskId = (JobId, TaskIndex);

/// The role in which a node files a dispute.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum DisputeRole {
    /// The node ran a replica, and the final outcome differs from its own.
    Executor,
    /// Replicas of its job differ.
    Home,
}

/// The duties of a node. They are lost in a crash.
#[derive(Default)]
pub(super) struct Duties {
    /// The outcomes of tasks that the node ran again; `None` if it could not.
    pub(super) found: BTreeMap<TaskId, Option<OutcomeDigest>>,
    running: BTreeSet<TaskId>,
    /// When the node last submitted a ruling or an audit about a task.
    last_sent: BTreeMap<TaskId, Time>,
    /// Disputes that are not on the ledger yet.
    filed: BTreeMap<(TaskId, DisputeRole), Dispute>,
    /// When each of them was last submitted, and with how many claims.
    last_filed: BTreeMap<(TaskId, DisputeRole), (Time, usize)>,
    /// The first ruling of each validator about each task that the node saw.
    rulings: BTreeMap<(PublicKey, TaskId), Signed<Verdicts>>,
    /// Contradicting rulings that the node saw, and when it last submitted the accusation.
    accused: BTreeMap<(PublicKey, Cause), (Accusation, Time)>,
    /// Whether a review is scheduled.
    pub(super) reviewing: bool,
}

impl Duties {
    pub(super) fn is_clear(&self) -> bool {
        self.filed.is_empty() && self.running.is_empty() && self.accused.is_empty()
    }

    /// Forgets the node's records of other jobs. Open duties stay.
    pub(super) fn retain_jobs(&mut self, is_kept: impl Fn(&JobId) -> bool) {
        self.found.retain(|(job, _), _| is_kept(job));
        self.last_sent.retain(|(job, _), _| is_kept(job));
        self.last_filed.retain(|((job, _), _), _| is_kept(job));
        self.rulings.retain(|(_, (job, _)), _| is_kept(job));
    }
}

impl World {
    /// Performs all duties of a node that are due now.
    pub(super) fn review(&mut self, node: usize) {
        if !self.nodes[node].up {
            return;
        }
        let mut open = self.review_disputes(node);
        open |= self.review_audits(node);
        open |= self.review_filed(node);
        open |= self.review_accusations(node);
        if open && !self.nodes[node].duties.reviewing {
            self.nodes[node].duties.reviewing = true;
            let incarnation = self.nodes[node].incarnation;
            self.schedule(RETRY_MS, Event::Review { node, incarnation });
        }
    }

    /// Rules on open disputes, several with one signature.
    fn review_disputes(&mut self, node: usize) -> bool {
        let me = self.nodes[node].public();
        let ledger = &self.nodes[node].ledger;
        if ledger.validators().binary_search(&me).is_err() {
            return false;
        }
        let has_ruled = |record: &DisputeRecord| record.rulings.iter().any(|(by, _)| *by == me);
        let open: Vec<TaskId> = ledger
            .disputes()
            .filter(|record| record.is_open() && !has_ruled(record))
            .map(|record| (record.job, record.task))
            .collect();
        let mut due = Vec::new();
        for at in &open {
            match self.nodes[node].duties.found.get(at).copied() {
                Some(found) if self.may_send_again(node, *at) => due.push((*at, found)),
                Some(_) => {}
                None => self.rerun(node, *at),
            }
        }
        if !due.is_empty() {
            self.rule(node, &due);
        }
        !open.is_empty()
    }

    fn rule(&mut self, node: usize, due: &[(TaskId, Option<OutcomeDigest>)]) {
        let network = self.polity.network();
        let owner = &self.nodes[node];
        let mut batches: Vec<Vec<Ruling>> = Vec::new();
        for ((job, task), found) in due {
            let outcomes = match owner.liar() {
                Some(liar) => liar.rulings(&owner.context(), *job, *task, *found),
                None => vec![*found],
            };
            for (nth, outcome) in outcomes.into_iter().enumerate() {
                if batches.len() <= nth {
                    batches.push(Vec::new());
                }
                batches[nth].push(Ruling { job: *job, task: *task, outcome });
            }
        }
        for rulings in batches {
            let tasks: Vec<_> = rulings.iter().map(|ruling| ruling.task.to_string()).collect();
            self.log(format_args!("n{node} rules on {}", tasks.join(" ")));
            let verdicts = Verdicts::sign(rulings, network, &self.nodes[node].key);
            self.submit(node, Tx::Verdict(Box::new(verdicts)));
        }
    }

    /// Reruns the tasks that the node must audit.
    fn review_audits(&mut self, node: usize) -> bool {
        let me = self.nodes[node].public();
        let mine =
            |audit: &&PendingAudit| audit.auditors.contains(&me) && !audit.answered.contains(&me);
        let ledger = &self.nodes[node].ledger;
        let pending: Vec<PendingAudit> = ledger.pending_audits().filter(mine).cloned().collect();
        let mut open = false;
        for audit in pending {
            let at = (audit.job, audit.task);
            let record = self.nodes[node].ledger.dispute(&audit.job, audit.task);
            let claimed = record.is_some_and(|record| {
                !record.is_open() || record.claims.iter().any(|(by, _)| *by == me)
            });
            let Some(found) = self.nodes[node].duties.found.get(&at).copied() else {
                open = true;
                self.rerun(node, at);
                continue;
            };
            let Some(truth) = found else { continue };
            let owner = &self.nodes[node];
            let outcome = match owner.liar() {
                Some(liar) => liar.audits(&owner.context(), &audit, truth),
                None => truth,
            };
            let differs = outcome != audit.outcome;
            if (differs && claimed) || !self.may_send_again(node, at) {
                open |= !(differs && claimed);
                continue;
            }
            open = true;
            self.answer_audit(node, &audit, outcome);
        }
        open
    }

    fn answer_audit(&mut self, node: usize, audit: &PendingAudit, outcome: OutcomeDigest) {
        let (network, key) = (self.polity.network(), self.nodes[node].key.clone());
        let PendingAudit { job, task, .. } = *audit;
        let signed = Signed::new(Audit { job, task, outcome }, network, &key);
        if outcome == audit.outcome {
            self.log(format_args!("n{node} audits {task}: the same"));
            return self.submit(node, Tx::Audit(signed));
        }
        let Some(Tx::Agree(agreements)) = self.chain.find(&audit.tx) else { return };
        let dispute = Dispute {
            order: agreements.order.clone(),
            addition: agreements.addition_of(task),
            drawn: agreements.drawn,
            task,
            claims: claims_in(agreements, task),
            audits: vec![signed],
        };
        self.log(format_args!("n{node} audits {task}, and disputes it"));
        self.submit(node, Tx::Dispute(Box::new(Signed::new(dispute, network, &key))));
    }

    /// Disputes final outcomes that differ from the ones that this node computed.
    pub(super) fn dispute_wrong_outcomes(&mut self, node: usize, agreements: &Agreements) {
        if !self.nodes[node].is_honest() {
            return;
        }
        let objections = self.nodes[node].acting_worker().objections(agreements);
        for (task, claims) in objections {
            let (order, drawn) = (agreements.order.clone(), agreements.drawn);
            let addition = agreements.addition_of(task);
            let dispute = Dispute { order, addition, drawn, task, claims, audits: Vec::new() };
            self.log(format_args!("n{node} disputes what is final: {task}"));
            self.file(node, DisputeRole::Executor, dispute);
        }
    }

    /// Files a dispute, and repeats it until the ledger has all its claims or refuses it for good.
    pub(super) fn file(&mut self, node: usize, part: DisputeRole, dispute: Dispute) {
        let at = (dispute.statement_id(), dispute.task);
        self.nodes[node].duties.filed.insert((at, part), dispute);
        self.review(node);
    }

    fn review_filed(&mut self, node: usize) -> bool {
        let network = self.polity.network();
        let filed: Vec<_> = self.nodes[node].duties.filed.keys().copied().collect();
        for id in filed {
            let Some(dispute) = self.nodes[node].duties.filed.get(&id).cloned() else { continue };
            let signed = Signed::new(dispute, network, &self.nodes[node].key);
            let tx = Tx::Dispute(Box::new(signed));
            match self.refusal(node, &tx) {
                Some(refusal) if !refusal.is_temporary() => {
                    self.nodes[node].duties.filed.remove(&id);
                }
                _ if self.may_file(node, id) => self.submit(node, tx),
                _ => {}
            }
        }
        !self.nodes[node].duties.filed.is_empty()
    }

    fn may_file(&mut self, node: usize, id: (TaskId, DisputeRole)) -> bool {
        let (now, duties) = (self.now, &mut self.nodes[node].duties);
        let count = duties.filed.get(&id).map_or(0, |dispute| dispute.claims.len());
        let may = duties
            .last_filed
            .get(&id)
            .is_none_or(|(before, claims)| now.since_ms(*before) >= RETRY_MS || *claims < count);
        if may {
            duties.last_filed.insert(id, (now, count));
        }
        may
    }

    /// Compares rulings that a node sees with earlier ones of the same validator.
    pub(super) fn see_rulings(&mut self, node: usize, verdicts: &Signed<Verdicts>) {
        let by = verdicts.by;
        if !self.nodes[node].is_honest() || !self.nodes[node].ledger.validators().contains(&by) {
            return;
        }
        let issued = self.nodes[node].ledger.tip().time;
        for ruling in &verdicts.payload.rulings {
            let id = (by, (ruling.job, ruling.task));
            let duties = &mut self.nodes[node].duties;
            let first = duties.rulings.entry(id).or_insert_with(|| verdicts.clone());
            let before = first.payload.on(&ruling.job, ruling.task).and_then(|r| r.outcome);
            if before.is_none() {
                *first = verdicts.clone();
            }
            if first == verdicts {
                continue;
            }
            let (first, second) = (first.clone(), verdicts.clone());
            let contradiction = Contradiction::Verdicts { first, second };
            // An earlier ruling that the task could not be run is not a contradiction.
            if let Ok((_, cause)) = contradiction.check(self.polity.network()) {
                let accusation = Accusation { against: by, contradiction, issued, job: None };
                if let Cause::Verdicts { job, task } = cause {
                    self.lie_records.contradicted((by, (job, task)));
                }
                duties.accused.entry((by, cause)).or_insert((accusation, Time(0)));
            }
        }
    }

    /// Accuses a node, and repeats this until the ledger has the finding.
    pub(super) fn accuse(
        &mut self,
        node: usize,
        contradiction: Contradiction,
        job: Box<AccusedJob>,
    ) {
        let network = self.polity.network();
        let (against, cause) =
            contradiction.check(network).expect("accusations of honest nodes are valid");
        let issued = self.nodes[node].ledger.tip().time;
        let job =
            (self.nodes[node].ledger.rules_of_next_block() >= ACCUSED_JOB_RULES).then_some(job);
        let accusation = Accusation { against, contradiction, issued, job };
        let accused = &mut self.nodes[node].duties.accused;
        accused.entry((against, cause)).or_insert((accusation, Time(0)));
        self.review(node);
    }

    fn review_accusations(&mut self, node: usize) -> bool {
        let now = self.now;
        let findings = self.nodes[node].ledger.findings();
        let known = |by: &PublicKey, cause: &Cause| {
            findings.iter().any(|finding| finding.node == *by && finding.cause == *cause)
        };
        let accused = &self.nodes[node].duties.accused;
        let open: Vec<_> = accused
            .iter()
            .filter(|((by, cause), _)| !known(by, cause))
            .map(|(id, (accusation, last_sent))| (id.clone(), accusation.clone(), *last_sent))
            .collect();
        self.nodes[node].duties.accused.retain(|id, _| open.iter().any(|(p, ..)| p == id));
        for (id, accusation, last_sent) in &open {
            if now.since_ms(*last_sent) < RETRY_MS {
                continue;
            }
            if let Some((_, last_sent)) = self.nodes[node].duties.accused.get_mut(id) {
                *last_sent = now;
            }
            self.log(format_args!("n{node} accuses {}", self.name(&id.0)));
            let (network, key) = (self.polity.network(), &self.nodes[node].key);
            let signed = Signed::new(accusation.clone(), network, key);
            let tx = Tx::Accuse(Box::new(signed));
            // The ledger limits the number of findings of one node.
            match self.refusal(node, &tx) {
                Some(refusal) if !refusal.is_temporary() => {
                    self.nodes[node].duties.accused.remove(id);
                }
                _ => self.submit(node, tx),
            }
        }
        !self.nodes[node].duties.accused.is_empty()
    }

    /// Starts to run a task again, unless it is running.
    fn rerun(&mut self, node: usize, at: TaskId) {
        if self.nodes[node].duties.running.insert(at) {
            let run_ms = self.random.between(20, 60) * self.nodes[node].behaviour.slowness;
            let incarnation = self.nodes[node].incarnation;
            self.schedule(run_ms, Event::RerunFinished { node, incarnation, at });
        }
    }

    /// Ends a repeated run. The task has an outcome only if its job was really submitted; otherwise
    /// its inputs do not exist.
    pub(super) fn finish_rerun(&mut self, node: usize, at: TaskId) {
        // An endless world forgets old jobs, and none of its nodes invents one.
        let was_submitted = self.endless.is_some()
            || self.jobs.contains_key(&self.order_id(at.0))
            || self.settled.contains_key(&at);
        let is_withheld = self.obstacles.get(&at.0) == Some(&NoResult::MissingObject);
        let found = (was_submitted && !is_withheld).then(|| truth::right(at.0, at.1));
        let duties = &mut self.nodes[node].duties;
        duties.running.remove(&at);
        duties.found.insert(at, found);
        self.review(node);
    }

    fn may_send_again(&mut self, node: usize, at: TaskId) -> bool {
        let (now, last_sent) = (self.now, &mut self.nodes[node].duties.last_sent);
        let may = last_sent.get(&at).is_none_or(|before| now.since_ms(*before) >= RETRY_MS);
        if may {
            last_sent.insert(at, now);
        }
        may
    }
}
