//! An author and its accomplices try to get a false result witnessed, or to keep a true one from
//! it. A script drives a [`World`] step by step, and checks the guarantee of `docs/concepts/collusion.md`.
//!
//! The world itself checks after every block that no honest owner has a finding or a sanction.

mod guarantee;
mod members;
mod tricks;

use super::{BEGIN, NodeBehaviour, Ordered, Plan, Polity, RunResult, Setting, World, truth};
use crate::{Random, liars::LiarKind};
use identity::{Sign, Signed};
use protocol::{
    Audit, Certificate, Dispute, Height, Job, JobId, NoResult, Outcome, RULES, Receipt, Report,
    TaskIndex, TaskTable, Tx, Verification,
};
use std::collections::{BTreeMap, BTreeSet};
use work::{Config, Input, Weights};

/// A step has ended when nothing happens for this long. It exceeds the timeout for a leader.
const CALM_MS: u64 = 500;
/// Maximum duration of a step.
const STEP_MS: u64 = 30_000;

/// One run with three to ten founders and two to seven validators, of which at most f lie.
pub struct Collusion {
    world: World,
    random: Random,
    author: usize,
    /// The only home apart from the author's.
    honest_home: usize,
    steering: Steering,
    tasks: u32,
    /// The task about which the accomplices lie.
    target: TaskIndex,
    /// The author's jobs that have results.
    published: Vec<JobId>,
    /// The regular witness jobs, each with its node.
    asked: BTreeMap<JobId, usize>,
}

/// How the author gets its accomplices as executors.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Steering {
    Beacon,
    Skips,
    Inputs,
    Limits,
}

/// A job that is not signed yet.
struct Draft {
    plan: Plan,
    job: Job,
    table: TaskTable,
    drawn: Height,
    /// Whether accomplices claim the false outcome of the target.
    lies: bool,
    /// What keeps honest nodes from a result.
    obstacle: Option<NoResult>,
}

impl Collusion {
    pub fn new(seed: u64) -> Self {
        let mut random = Random::new(seed ^ 0x0061_7574_686f);
        let owners = random.between(3, 10) as usize;
        // Three validators tolerate no liar, so the author cannot be one of them.
        let validators = if owners == 3 { 2 } else { owners.min(random.between(3, 7) as usize) };
        let faults = Certificate::tolerated_faults(validators);
        let mut liars: Vec<_> = (0..faults).filter(|_| random.chance(90)).collect();
        liars.extend((validators..owners).filter(|_| random.chance(60)));
        let author = random.choose(&liars).unwrap_or(owners - 1);
        let mut behaviours = vec![NodeBehaviour::HONEST; owners];
        for liar in liars.into_iter().chain([author]) {
            behaviours[liar].liar = Some(LiarKind::Accomplice);
        }
        let honest: Vec<_> = (0..owners).filter(|node| behaviours[*node].liar.is_none()).collect();
        let honest_home = random.choose(&honest).expect("most validators are honest");

        let mut setting =
            Setting { behaviours, validators, plans: Vec::new(), ..Setting::calm(seed) };
        setting.params.rules = RULES;
        setting.params.audit_per_mille = if random.chance(20) { 300 } else { 0 };
        let all = [Steering::Beacon, Steering::Skips, Steering::Inputs, Steering::Limits];
        let steering = all[seed as usize % all.len()];
        let weights =
            if steering == Steering::Beacon { Weights::DRAWN } else { Weights::default() };
        // The author lets any number of honest nodes fail before it reaches its accomplices.
        let config = Config { weights, poison: u32::MAX, ..Config::default() };
        let polity = Polity::found(owners, validators, setting.params.clone(), BEGIN);
        let tasks = if random.chance(10) { 8 } else { random.between(1, 2) };
        Self {
            world: World::with_homes(
                setting,
                polity,
                &BTreeSet::from([author, honest_home]),
                &config,
            ),
            target: TaskIndex(random.below(tasks) as u32),
            tasks: tasks as u32,
            published: Vec::new(),
            asked: BTreeMap::new(),
            random,
            author,
            honest_home,
            steering,
        }
    }

    /// # Panics
    /// If the guarantee or an invariant of the world is violated. The seed is printed.
    pub fn run(mut self) -> RunResult {
        self.run_until(|_| true);
        self.sometimes(30, Self::invent_parties);
        self.sometimes(10, Self::replace_validator);
        self.sometimes(20, Self::check_long_task);
        let lies = self.random.chance(65);
        self.publish(lies);
        self.sometimes(25, |run| run.publish(!lies));
        self.sometimes(20, |run| run.ask_witnesses(Some(NoResult::MissingObject)));
        self.sometimes(15, Self::bar_honest_party);
        self.check_witnessing();
        self.sometimes(35, |run| {
            run.replace_validator();
            run.check_witnessing();
        });
        if lies {
            self.sometimes(35, Self::confirm_by_accomplices);
            self.sometimes(35, Self::confirm_under_other_keys);
        }
        self.sometimes(30, Self::file_corrections);
        self.sometimes(25, |run| run.dispute_falsely(run.author));
        if lies {
            self.sometimes(30, Self::confirm_by_temporary_nodes);
        }
        self.check_old_beacon();
        self.check_false_results();
        self.world.into_result()
    }

    fn sometimes(&mut self, percent: u64, step: impl FnOnce(&mut Self)) {
        if self.random.chance(percent) {
            step(self);
        }
    }

    /// Runs until the condition holds and the world is calm, or for [`STEP_MS`].
    fn run_until(&mut self, is_done: impl Fn(&World) -> bool) {
        let world = &mut self.world;
        let end = world.now.after_ms(STEP_MS);
        loop {
            world.schedule_ticks();
            let (at, _) = *world.events.keys().next().expect("a heartbeat is always pending");
            let is_calm = at > world.now.after_ms(CALM_MS)
                && world.chain.tip().disputes().all(|record| !record.is_open());
            if at > end || (is_calm && is_done(world)) {
                return;
            }
            let (_, event) = world.events.pop_first().expect("there is a first event");
            world.now = world.now.max(at);
            world.handle_event(event);
        }
    }

    /// A job with the run's tasks, on which all of `nodes` must agree.
    fn draft(&mut self, home: usize, nodes: &[usize]) -> Draft {
        let k = nodes.len() as u16;
        let mut plan = Plan {
            home,
            tasks: self.tasks,
            verification: Verification { k, n: k },
            cancel_ms: Some(STEP_MS),
            ..Setting::calm(0).plans.remove(0)
        };
        plan.terms.needs.nodes =
            nodes.iter().map(|node| self.world.nodes[*node].public()).collect();
        let (order, table) = self.world.polity.order(self.random.index(usize::MAX), &plan, BEGIN);
        let (drawn, _) = self.world.chain.tip().next_draw();
        Draft { plan, job: order.payload, table, drawn, lies: true, obstacle: None }
    }

    fn order(&mut self, Draft { plan, job, table, drawn, lies, obstacle }: Draft) -> JobId {
        let id = job.id();
        let home = plan.home;
        let lie = self.false_outcome(id);
        let order = self.sign_as_owner(home, job);
        let world = &mut self.world;
        for node in world.nodes.iter_mut().filter(|node| lies && !node.is_honest()) {
            node.leaked.insert((id, lie.task), lie.clone());
        }
        world.obstacles.extend(obstacle.map(|reason| (id, reason)));
        world
            .jobs
            .insert(id, Ordered { plan, table, height: world.chain.height(), signer: order.by });
        let beacon = *world.chain.tip().beacon_at(drawn).expect("a short chain keeps its beacons");
        let sealed = order.payload.is_ordered_first();
        let input =
            if sealed { Input::Seal { order } } else { Input::Submit { order, drawn, beacon } };
        world.submit_input(home, input);
        id
    }

    /// Waits for the receipts of the awaited jobs, and cancels all that are stuck.
    fn finish(&mut self, home: usize, awaited: &[JobId]) {
        self.run_until(|world| awaited.iter().all(|job| world.receipt_of(*job).is_some()));
        let stuck = self.world.nodes[home].home.iter().flat_map(|home| home.work.jobs());
        let stuck: Vec<_> = stuck.map(|(job, _)| *job).collect();
        for job in stuck {
            self.world.submit_input(home, Input::Cancel { job });
        }
        self.run_until(|_| true);
    }

    /// Has a node dispute a final task with its own audit. Returns whether that opened a dispute.
    fn dispute(&mut self, node: usize, found: &Outcome) -> bool {
        let Outcome { job, task, .. } = *found;
        let receipt = self.world.receipt_of(job).into_iter();
        let mut all =
            receipt.flat_map(|(receipt, _)| &receipt.body.parts).map(|part| &part.agreements);
        let agreements = all.find(|all| all.tasks.iter().any(|agreed| agreed.task == task));
        let Some(agreements) = agreements else { return false };
        let dispute = Dispute {
            order: agreements.order.clone(),
            addition: None,
            drawn: agreements.drawn,
            task,
            claims: agreements.claims(task),
            audits: vec![self.sign(node, Audit { job, task, outcome: found.digest() })],
        };
        let is_new = self.world.chain.tip().dispute(&job, task).is_none();
        self.submit(node, Tx::Dispute(Box::new(self.sign(node, dispute))));
        is_new && self.world.chain.tip().dispute(&job, task).is_some()
    }

    fn submit(&mut self, node: usize, tx: Tx) {
        self.world.submit(node, tx);
        self.run_until(|_| true);
    }

    /// The lie about the target is the true outcome of the next index, so that honest nodes can be
    /// made to compute it in another job.
    fn false_outcome(&self, job: JobId) -> Outcome {
        Outcome { task: self.target, ..truth::outcome(job, TaskIndex(self.target.0 + 1), "") }
    }

    fn sign<T: Sign>(&self, node: usize, payload: T) -> Signed<T> {
        Signed::new(payload, self.world.polity.network(), &self.world.nodes[node].key)
    }

    fn sign_as_owner<T: Sign>(&self, node: usize, payload: T) -> Signed<T> {
        Signed::new(payload, self.world.polity.network(), &self.world.nodes[node].owner)
    }

    fn count_if(&mut self, happened: bool, what: &str) {
        if happened {
            self.world.statistics.count(what);
        }
    }
}

impl World {
    fn receipt_of(&self, job: JobId) -> Option<&(Receipt, Report)> {
        self.receipts.iter().find(|(_, report)| report.job == job)
    }

    fn has_results(&self, job: JobId) -> bool {
        self.receipt_of(job).is_some_and(|(_, report)| !report.settled.is_empty())
    }

    /// Whether the job's receipt differs from the ground truth.
    fn has_false_result(&self, job: JobId) -> bool {
        let mut settled = self.receipt_of(job).into_iter().flat_map(|(_, report)| &report.settled);
        settled.any(|(task, settled)| settled.outcome != truth::right(job, *task))
    }
}
