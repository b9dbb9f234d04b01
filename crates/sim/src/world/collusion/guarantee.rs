//! Asks witnesses, and compares what a reviewer concludes with the ground truth.

use super::{Collusion, Draft};
use crate::{
    liars::{LiarKind, agreed_by},
    world::{Event, truth},
};
use ledger::Refusal;
use protocol::{
    CheckedWitnesses, Height, JobId, NoResult, Tx, Verification, Witnesses, Witnessing,
    proofs::ProvenMembers,
};

impl Collusion {
    /// Orders a `single` job from every missing owner that is not barred. `polity witness` asks the
    /// same owners, but only as many at a time as it needs.
    pub(super) fn ask_witnesses(&mut self, obstacle: Option<NoResult>) {
        let is_author = obstacle.is_some() || self.random.chance(50);
        let home = if is_author { self.author } else { self.honest_home };
        let states = self.states();
        let roster = self.world.chain.tip().roster().clone();
        let (honest, lying) = self.validators();
        let mut awaited = Vec::new();
        let mut lies = Vec::new();
        for &node in honest.iter().chain(&lying) {
            let owner = self.world.nodes[node].owner.public();
            let is_missing = states.iter().any(|(_, state)| state.missing_from(&owner) > 0);
            if !is_missing || roster.barred_nodes().contains(&self.world.nodes[node].public()) {
                continue;
            }
            let draft = Draft { obstacle, ..self.draft(home, &[node]) };
            let job = self.order(draft);
            self.asked.insert(job, node);
            if lying.contains(&node) {
                lies.push(job);
                self.sometimes(40, |run| {
                    run.world.nodes[node].set_liar(Some(LiarKind::Silent));
                    run.world.statistics.count("silent witnesses");
                });
            } else if obstacle.is_some() {
                self.world.statistics.count("witnesses without inputs");
            } else {
                awaited.push(job);
                if node != self.honest_home && self.random.chance(15) {
                    self.world.crash(node);
                    self.world.schedule(self.random.between(200, 4_000), Event::Restart(node));
                }
            }
        }
        self.finish(home, &awaited);
        for node in lying {
            self.world.nodes[node].set_liar(Some(LiarKind::Accomplice));
        }
        for job in lies {
            self.count_if(self.world.has_false_result(job), "lying witnesses");
        }
    }

    /// Once the honest owners have answered, true results are witnessed and false ones refuted.
    pub(super) fn check_witnessing(&mut self) {
        self.ask_witnesses(None);
        for (job, state) in self.states() {
            let is_false = self.world.has_false_result(job);
            assert!(!is_false || !state.is_witnessed(), "a false result is witnessed: {state:?}");
            assert!(is_false || state.is_witnessed(), "a true result is not witnessed: {state:?}");
            assert_eq!(state.is_refuted(), is_false, "{state:?}");
            let correction = state.corrections().next().cloned();
            assert_eq!(correction, is_false.then(|| truth::outcome(job, self.target, "")));
            self.count_if(is_false, "false results refuted");
            self.count_if(!is_false, "true results witnessed");
        }
    }

    /// An honest node disputes the results that the witnesses have corrected.
    pub(super) fn file_corrections(&mut self) {
        for (_, state) in self.states() {
            for found in state.corrections() {
                let is_opened = self.dispute(self.honest_home, found);
                self.count_if(is_opened, "disputes from witnesses");
            }
        }
    }

    /// The author may publish any false receipt of the run, leave out the honest witnesses, and
    /// stop at any epoch. Only the false task is selected, so the others need no majority.
    pub(super) fn check_false_results(&mut self) {
        let all = self.world.receipts.iter().map(|(_, report)| report.job);
        let jobs: Vec<_> = all.filter(|job| self.world.has_false_result(*job)).collect();
        if jobs.is_empty() {
            return;
        }
        let latest = self.world.chain.tip().epoch();
        let whole = self.file(latest, |_| true);
        for epoch in 0..=latest {
            let trimmed = self.file(epoch, |job| {
                self.asked.get(job).is_none_or(|node| !self.world.nodes[*node].is_honest())
            });
            for job in &jobs {
                let (receipt, report) = self.world.receipt_of(*job).expect("the job has ended");
                let [known, shown] = [&whole, &trimmed].map(|file| {
                    let state = Witnessing::of(receipt, report, file, |task| task == self.target);
                    let state = state.expect("all files are from one ledger");
                    assert!(!state.has_majority(), "a false result is witnessed: {state:?}");
                    state
                });
                self.count_if(known.is_refuted() && !shown.is_refuted(), "hidden dissent");
                self.count_if(shown.epoch < latest, "omitted hand-overs");
            }
        }
    }

    /// The author lies about a task of an honest home that validators do not repeat (decision 84).
    pub(super) fn check_long_task(&mut self) {
        // A draw may miss the author.
        let was_contested = (0..8).any(|_| self.is_long_task_contested());
        self.count_if(was_contested, "long tasks settled against a liar");
    }

    fn is_long_task_contested(&mut self) -> bool {
        let (mut nodes, _) = self.validators();
        nodes.push(self.author);
        let mut draft = self.draft(self.honest_home, &nodes);
        draft.plan.verification = Verification { k: 2, n: 3 };
        draft.job.verification = draft.plan.verification;
        draft.job.limits.fuel = self.world.setting.params.verdict_fuel + 1;
        let job = self.order(draft);
        self.finish(self.honest_home, &[job]);
        let (_, report) = self.world.receipt_of(job).expect("the long job ends");
        assert!(report.unsettled.is_empty() && !self.world.has_false_result(job), "{report:?}");
        let sides = report.contests.get(&self.target).map(|sides| sides.len());
        assert!(sides.is_none_or(|sides| sides == 2), "the receipt names both sides");
        assert!(self.world.chain.tip().sanctions().is_empty(), "a majority sanctions nobody");
        sides.is_some()
    }

    /// The author names a beacon from before the sanction of its executor.
    pub(super) fn check_old_beacon(&mut self) {
        let Some(sanction) = self.world.chain.tip().sanctions().first() else { return };
        let barred = sanction.finding.node;
        let drawn = Height(sanction.finding.height.0 - 1);
        let node = self.world.polity.index_of(&barred).expect("only nodes have findings");
        let job = self.draft(self.author, &[node]).job;
        let lie = self.false_outcome(job.id());
        let order = self.sign_as_owner(self.author, job);
        let mut agreements = agreed_by(&self.world.polity.nodes[node..=node], &order, drawn, &lie);
        agreements.tasks[0].first = Some(barred);
        agreements.sign(&self.world.nodes[self.author].key);
        let refusal = self.world.refusal(self.honest_home, &Tx::Agree(Box::new(agreements)));
        assert_eq!(refusal, Some(Refusal::Excluded(barred)), "an old beacon undoes a sanction");
        self.world.statistics.count("old beacons refused");
    }

    /// What the regular witness jobs show about each of the author's jobs.
    pub(super) fn states(&self) -> Vec<(JobId, Witnessing)> {
        let file = self.file(self.world.chain.tip().epoch(), |job| self.asked.contains_key(job));
        let receipts = self.published.iter().filter_map(|job| self.world.receipt_of(*job));
        let states = receipts.map(|(receipt, report)| {
            let state = Witnessing::of(receipt, report, &file, |_| true);
            (report.job, state.expect("all files are from one ledger"))
        });
        states.collect()
    }

    /// A file of witnesses that shows no later epoch. The world has verified its receipts.
    fn file(&self, epoch: u64, is_kept: impl Fn(&JobId) -> bool) -> CheckedWitnesses {
        let chain = &self.world.chain;
        let polity = &self.world.polity;
        let mut hand_overs = chain.hand_overs(polity);
        hand_overs.truncate(epoch as usize);
        let membership = chain.membership(polity).filter(|_| epoch == chain.tip().epoch());
        let members = ProvenMembers { genesis: polity.genesis.clone(), hand_overs, membership };
        let file = Witnesses { members, receipts: Vec::new() };
        let mut file = file.verify(polity.network()).expect("the chain proves its members");
        // A node's first outcome counts, and the author's tricks are the latest receipts.
        for (receipt, report) in self.world.receipts.iter().rev() {
            if is_kept(&report.job) && receipt.body.hand_overs.len() <= epoch as usize {
                file.add(receipt, report).expect("all files are from one ledger");
            }
        }
        file
    }
}
