//! Invariants that must hold after every block and at the end of every run.

use super::{
    BEGIN, BOUND_MS, FIRST_MS, QUIET_MS, Settled, TaskId, World, claims_in,
    lie_records::{Lie, Reach, names},
    polity::LIFETIME_MS,
    truth,
};
use identity::{PublicKey, canonical};
use ledger::{DisputeRecord, DisputeStatus, Effect, Ledger};
use protocol::{
    Agreements, Cause, Certificate, Claim, Finding, Height, JobId, Placement, Right, Time, Tx, draw,
};
use std::collections::BTreeSet;

impl World {
    /// Checks a block that was just made.
    pub(super) fn check_block(&mut self, height: Height) {
        let made = self.chain.made(height).expect("the block was just made");
        let (txs, effects) = (made.block.txs.clone(), made.effects.clone());
        let (after, time) = (made.after.clone(), made.block.header.time);
        let before = match height.0 {
            1 => Ledger::genesis(&self.polity.genesis),
            _ => self.chain.made(Height(height.0 - 1)).expect("there is one").after.clone(),
        };
        for tx in &txs {
            if let Tx::Agree(agreements) = tx {
                self.check_agreements(&before, &after, agreements);
            }
        }
        let is_void = after.beacon_at(Height(0)).is_some() && after.roster_at(Height(0)).is_none();
        assert!(!is_void, "a beacon has lost its roster");
        self.check_keys(&before, &after, &txs);
        self.check_effects(&effects, &after, time);
        self.check_disputes(&after);
        self.check_audits(&after);
    }

    /// Checks agreements: each task is final once, and not during a dispute; the executors follow
    /// from the draw; and a wrong outcome needs K colluders.
    fn check_agreements(&mut self, before: &Ledger, after: &Ledger, agreements: &Agreements) {
        let order = &agreements.order.payload;
        let job = order.id();
        let home = &self.nodes[self.polity.index_of(&order.home).expect("homes are nodes")];
        if let Some(record) = home.home.as_ref().and_then(|home| home.work.job(&job)) {
            let is_own = record.has_sent_tx(&agreements.unsigned_digest());
            assert!(
                is_own || !home.is_honest(),
                "an agreement is final that its home did not make"
            );
        }
        let beacon = before.beacon_at(agreements.drawn).expect("drawn with a known beacon");
        let roster = before.roster_at(agreements.drawn).expect("drawn from a known roster");
        if let Some(made) = self.chain.made(agreements.drawn) {
            assert!(roster == *made.after.roster(), "the roster of a draw has changed");
        }
        if order.placement == Placement::Sealed {
            let ordered = before.order_height(&job).expect("a sealed job is ordered first");
            assert_eq!(ordered.next(), agreements.drawn, "drawn with the beacon after the order");
        }
        let ids = agreements.statement_ids().expect("final agreements are valid");
        for agreed in &agreements.tasks {
            let id = ids.get(agreed.task).expect("the task has a table");
            let at = (id, agreed.task);
            let claims = claims_in(agreements, agreed.task);
            let executors: Vec<_> = claims.iter().map(Claim::node).collect();
            for claim in &claims {
                let claimed = claim.check(&id, agreed.task, self.polity.network());
                assert_eq!(claimed, Ok(agreed.outcome), "executors claim what is agreed on");
            }
            let parties: BTreeSet<_> =
                executors.iter().filter_map(|node| roster.party_of_node(node)).collect();
            assert_eq!(parties.len(), executors.len(), "executors are of different parties");
            let barred = roster.barred_nodes();
            assert!(!executors.iter().any(|node| barred.contains(node)), "a barred node was drawn");
            if !agreed.decided {
                let candidates = draw::candidates(beacon, &job, agreed.task, &roster);
                let (skipped, sealed) = (&agreed.skipped, order.placement == Placement::Sealed);
                let fair = match &agreed.first {
                    None => draw::is_fair(&candidates, skipped, &executors),
                    Some(_) if sealed => false,
                    Some(first) => {
                        draw::is_fair_with_first(first, &candidates, skipped, &executors)
                    }
                };
                assert!(fair, "executors of task {} are not drawn", agreed.task);
                assert!(executors.len() >= usize::from(order.verification.k), "too few agree");
            }
            let record = after.dispute(&id, agreed.task).or(before.dispute(&id, agreed.task));
            let open = record.is_some_and(|r| r.opened < after.tip().height && r.is_open());
            assert!(!open, "task {} became final while it was disputed", agreed.task);
            self.check_outcome(at, agreed.outcome, &executors, order.verification.k);
            let settled = Settled { outcome: agreed.outcome, executors };
            let twice = self.settled.insert(at, settled).is_some();
            assert!(!twice, "task {} is final twice", agreed.task);
        }
    }

    fn check_outcome(
        &mut self,
        at: TaskId,
        outcome: protocol::OutcomeDigest,
        executors: &[PublicKey],
        k: u16,
    ) {
        self.statistics.count("final tasks");
        if outcome == truth::right(at.0, at.1) {
            return;
        }
        self.statistics.count("wrong final tasks, K owners colluding");
        let colluding = executors.iter().filter(|node| !self.is_honest_node(node)).count();
        assert!(
            colluding >= usize::from(k),
            "a wrong outcome of task {} is final by {colluding} liars, {k} must collude",
            at.1
        );
    }

    /// Checks that honest nodes have no findings or sanctions, and that rights are restored in
    /// time.
    fn check_effects(&mut self, effects: &[Effect], after: &Ledger, time: Time) {
        for effect in effects {
            match effect {
                Effect::Found(Finding { node, cause, .. }) => {
                    assert!(!self.is_honest_node(node), "{} is honest: {cause}", self.name(node));
                    self.statistics.count(format!("findings: {}", describe_cause(cause)));
                    self.log(format_args!("= {} {cause}", self.name(node)));
                }
                Effect::Sanctioned(sanction) => {
                    let index = self.index_of_owner(&sanction.owner);
                    assert!(!self.nodes[index].is_honest(), "the owner of n{index} is honest");
                    self.statistics.count("sanctions");
                    let (right, ms) = (sanction.right, sanction.until.since_ms(time));
                    self.log(format_args!("= the owner of n{index} {right} for {ms} ms"));
                    if right == Right::Execute {
                        assert!(after.is_barred(&sanction.owner), "a sanctioned owner is barred");
                    }
                }
                Effect::Released { owner, right, height } => {
                    let index = self.index_of_owner(owner);
                    let released = |s: &&protocol::Sanction| {
                        s.owner == *owner && s.right == *right && s.released == Some(*height)
                    };
                    let sanction =
                        after.sanctions().iter().find(released).expect("the owner had a sanction");
                    assert!(sanction.until <= time, "a right came back too early");
                    self.statistics.count("releases");
                    self.log(format_args!("= the owner of n{index} is released"));
                }
                Effect::Ruled { outcome, task, refuted, .. } => {
                    let how = if outcome.is_some() { "decided" } else { "not decided" };
                    self.statistics.count(format!("disputes {how}"));
                    let names: Vec<_> = refuted.iter().map(|node| self.name(node)).collect();
                    let refuted = if names.is_empty() { "nobody".into() } else { names.join(" ") };
                    self.log(format_args!(
                        "= the dispute about {task} is {how}, against {refuted}"
                    ));
                }
                Effect::Disputed { task, .. } => {
                    self.log(format_args!("= {task} is disputed"));
                }
                Effect::Audited { .. } => self.statistics.count("audits"),
                Effect::Unfounded { .. } => self.statistics.count("accusations that failed"),
                Effect::Broken(reason) => panic!("the ledger is broken: {reason}"),
                _ => {}
            }
        }
        for sanction in after.sanctions().iter().filter(|s| s.released.is_none()) {
            assert!(sanction.until > time, "a sanction is active after its end");
        }
    }

    /// Checks disputes: only admitted nodes claim, only validators rule, each once, and a quorum
    /// decides rightly.
    fn check_disputes(&self, after: &Ledger) {
        let height = after.tip().height;
        let changed = |record: &&DisputeRecord| match record.status {
            DisputeStatus::Open => true,
            DisputeStatus::Decided { height: at, .. } | DisputeStatus::Undecided { height: at } => {
                at == height
            }
        };
        // In the last block of an epoch the validators that leave still decide.
        let leaving = after.past_epochs().last().filter(|epoch| epoch.last == height);
        let leaving = leaving.map_or(&[][..], |epoch| &epoch.validators);
        for record in after.disputes().filter(changed) {
            if after.rules() >= protocol::VERDICT_RULES && !record.after_final {
                let home = after.roster().node(&record.home);
                let is_own = home.is_none_or(|home| home.owner == record.filer);
                assert!(is_own, "another owner holds up a task");
            }
            for (node, _) in &record.claims {
                assert!(
                    after.roster().node(node).is_some(),
                    "a node that is not admitted has a claim"
                );
            }
            let rulers: BTreeSet<_> = record.rulings.iter().map(|(by, _)| *by).collect();
            assert_eq!(rulers.len(), record.rulings.len(), "a validator rules twice");
            let voting =
                rulers.iter().all(|by| after.validators().contains(by) || leaving.contains(by));
            assert!(voting, "a node rules that is not a validator");
            if let DisputeStatus::Decided { outcome, .. } = record.status {
                let equal = record.rulings.iter().filter(|(_, ruled)| *ruled == Some(outcome));
                let quorum = Certificate::quorum(after.validators().len());
                assert!(equal.count() >= quorum, "fewer than a quorum decided");
                let right = truth::right(record.job, record.task);
                assert_eq!(outcome, right, "the validators found a wrong outcome");
            }
        }
    }

    /// Checks that auditors are of different parties, none of which ran the task.
    fn check_audits(&self, after: &Ledger) {
        let roster = after.roster();
        let fresh = |audit: &&ledger::PendingAudit| audit.settled.next() == after.tip().height;
        for audit in after.pending_audits().filter(fresh) {
            let Some(settled) = self.settled.get(&(audit.job, audit.task)) else {
                panic!("task {} is audited and was never final", audit.task)
            };
            let parties = |nodes: &[PublicKey]| -> BTreeSet<_> {
                nodes.iter().filter_map(|node| roster.party_of_node(node)).collect()
            };
            let auditors = parties(&audit.auditors);
            assert_eq!(auditors.len(), audit.auditors.len(), "auditors are of different parties");
            assert!(
                auditors.is_disjoint(&parties(&settled.executors)),
                "an auditor belongs to the party of an executor"
            );
            assert_eq!(audit.outcome, settled.outcome, "the audited outcome is the final one");
        }
    }

    /// Whether the run can end: every job of an honest home has ended, all running nodes have the
    /// last block, and the ledger waits for nothing that an honest node could do.
    pub(super) fn is_quiet(&self) -> bool {
        let over = BEGIN.after_ms(FIRST_MS + self.setting.healed_ms());
        if self.unsubmitted + self.unfinished_scenarios > 0
            || !self.waiting.is_empty()
            || !self.active_partitions.is_empty()
        {
            return false;
        }
        let tip = self.chain.tip();
        let crashes = !self.setting.partitions.is_empty() || !self.setting.is_honest();
        if crashes && self.now < over {
            return false;
        }
        let here = |node: &super::Node| {
            !node.up || (node.ledger.tip().height == tip.tip().height && node.duties.is_clear())
        };
        let open = self.setting.params.audit_per_mille > 0 && tip.needs_next_block();
        let unanswered = tip.pending_audits().any(|audit| {
            let waits =
                |node: &PublicKey| self.is_honest_node(node) && !audit.answered.contains(node);
            let disputed = tip.dispute(&audit.job, audit.task).is_some();
            !disputed && audit.auditors.iter().any(waits)
        });
        self.nodes.iter().all(here)
            && !open
            && !unanswered
            && tip.disputes().all(|record| !record.is_open())
            && tip.sanctions().iter().all(|sanction| sanction.released.is_some())
    }

    /// Whether there are as many honest owners as must agree on a task of this job.
    pub(super) fn has_enough_honest_owners(&self, job: &JobId) -> bool {
        let k = self.jobs.get(job).map_or(0, |ordered| ordered.plan.verification.k);
        self.nodes.iter().filter(|node| node.is_honest()).count() >= usize::from(k)
    }

    /// Checks that a job of an honest home ended in time, if there were enough honest owners for
    /// it.
    pub(super) fn check_bound(&mut self, job: &JobId, submitted: Time) {
        let healed = BEGIN.after_ms(FIRST_MS + self.setting.healed_ms());
        let took = self.now.since_ms(submitted.max(healed));
        if !self.has_enough_honest_owners(job) {
            return;
        }
        self.statistics.record_maximum("longest job after healing, ms", took);
        assert!(took <= BOUND_MS, "{} took {took} ms after the last fault", job.0);
    }

    /// Checks a finished run.
    pub(super) fn check_end(&mut self) {
        let healed = self
            .setting
            .healed_ms()
            .max(self.setting.plans.iter().map(|p| p.at_ms).max().unwrap_or(0));
        let long = self.jobs.keys().any(|job| !self.has_enough_honest_owners(job));
        let healed = if long { healed + LIFETIME_MS } else { healed };
        let max_ms = FIRST_MS + healed + BOUND_MS + QUIET_MS;
        assert!(
            self.now.since_ms(BEGIN) <= max_ms,
            "the ledger still has open disputes or sanctions after the time limit"
        );
        let tip = self.chain.tip().clone();
        for record in tip.disputes() {
            self.check_findings_of(&tip, record);
        }
        for finding in tip.findings() {
            assert!(!self.is_honest_node(&finding.node), "an honest node has a finding");
        }
        self.check_lies(&tip);
        self.check_size(&tip);
        for (node, (job, task)) in self.lie_records.rulers() {
            let cause = Cause::Verdicts { job: *job, task: *task };
            let named = tip.findings().iter().any(|f| f.node == *node && f.cause == cause)
                || is_known_to_contradict_itself(&tip, node);
            assert!(named, "{} ruled twice about {task} and has no finding", self.name(node));
        }
        for (receipt, report) in &self.receipts {
            for (task, settled) in &report.settled {
                let id = receipt.body.outcome_of(*task).map_or(report.job, |outcome| outcome.job);
                let on_ledger = self.settled.get(&(id, *task)).expect("the task is final");
                assert_eq!(settled.outcome, on_ledger.outcome, "a receipt says something else");
            }
        }
    }

    /// Checks that the state has grown no faster than the chain.
    fn check_size(&self, tip: &Ledger) {
        let blocks = self.chain.blocks().iter().map(|made| canonical::encode(&made.block).len());
        let chain_bytes = self.polity.genesis.encode().len() + blocks.sum::<usize>();
        assert!(tip.encode().len() <= 4 * chain_bytes, "the state outgrows the chain");
    }

    /// Checks that the ledger has a finding for everyone that the verdict refutes.
    fn check_findings_of(&self, tip: &Ledger, record: &DisputeRecord) {
        let DisputeStatus::Decided { outcome, .. } = record.status else { return };
        let cause = Cause::Refuted { job: record.job, task: record.task };
        for node in record.refuted_nodes(outcome) {
            let named = tip.findings().iter().any(|f| f.node == node && f.cause == cause);
            assert!(named, "{} is refuted and has no finding", self.name(&node));
        }
    }

    /// Checks that the ledger has a finding for every lie, or that there is a valid reason why it
    /// has none.
    fn check_lies(&mut self, tip: &Ledger) {
        let lies: Vec<_> = self.lie_records.lies().collect();
        for (by, at, lie, reach) in lies {
            let named = tip.findings().iter().any(|finding| names(finding, &by, at, lie));
            let fate = match reach {
                _ if named => "lies: named",
                Reach::NotReceived => "lies: nobody heard them",
                Reach::ToLiar => "lies: told to a home that lies",
                Reach::Late => "lies: told when the task had ended",
                // The owner is sanctioned already, and the ledger limits further findings.
                Reach::Received
                    if lie != Lie::Outcome && is_known_to_contradict_itself(tip, &by) =>
                {
                    "lies: by somebody who was found out before"
                }
                Reach::Received => self.reason_for_no_finding(by, at, lie),
            };
            self.statistics.count(fate);
        }
    }

    /// Why the ledger has no finding for a lie that an honest home received.
    fn reason_for_no_finding(&self, by: PublicKey, at: TaskId, lie: Lie) -> &'static str {
        let settled = self.settled.get(&at);
        // An accomplice may have replaced a liar that was sanctioned for another task.
        let is_caught = self.chain.tip().findings().iter().any(|finding| finding.node == by);
        let believed = settled.is_some_and(|settled| {
            settled.executors.contains(&by)
                || (is_caught && settled.outcome != truth::right(at.0, at.1))
        });
        if lie == Lie::Outcome && believed {
            return "lies: everybody said the same, and nobody audited it";
        }
        let plan = self.jobs.get(&self.order_id(at.0)).map(|ordered| &ordered.plan);
        let is_cancelled = plan.is_some_and(|plan| plan.cancel_ms.is_some());
        if settled.is_none() && (is_cancelled || self.is_revoked(&at.0, self.chain.tip())) {
            return "lies: the job was taken back";
        }
        if settled.is_none() && lie == Lie::Outcome {
            return "lies: too few said anything else";
        }
        panic!(
            "{} lied ({lie:?}) about {} of {}, and has no finding",
            self.name(&by),
            at.1,
            at.0.0
        );
    }

    pub(super) fn is_honest_node(&self, node: &PublicKey) -> bool {
        self.polity.index_of(node).is_some_and(|index| self.nodes[index].is_honest())
    }

    pub(super) fn index_of_owner(&self, owner: &PublicKey) -> usize {
        let of = |key: &identity::SecretKey| key.public() == *owner;
        self.polity.owners.iter().position(of).expect("only owners are sanctioned")
    }
}

/// Whether the ledger has a finding that this node contradicted itself.
fn is_known_to_contradict_itself(ledger: &Ledger, node: &PublicKey) -> bool {
    let contradicts = |cause: &Cause| {
        !matches!(cause, Cause::Refuted { .. } | Cause::Unfounded { .. } | Cause::Votes { .. })
    };
    ledger.findings().iter().any(|found| found.node == *node && contradicts(&found.cause))
}

fn describe_cause(cause: &Cause) -> &'static str {
    match cause {
        Cause::Refuted { .. } => "refuted by a verdict",
        Cause::Commits { .. } => "two commitments",
        Cause::Reveals { .. } => "two reveals",
        Cause::Opening { .. } => "a reveal that does not open",
        Cause::Verdicts { .. } => "two rulings",
        Cause::Votes { .. } => "two votes",
        Cause::Unfounded { .. } => "unfounded accusations",
    }
}
