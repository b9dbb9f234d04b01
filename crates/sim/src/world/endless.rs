//! A world that never ends, at a pace that a person can watch. Its only home orders one job after
//! the other, and the watcher decides which nodes fail or lie.

use super::{BEGIN, FIRST_MS, NodeBehaviour, Partition, Plan, Polity, Setting, World};
use crate::liars::LiarKind;
use identity::{PublicKey, Signed};
use ledger::Ledger;
use protocol::{
    Block, Certificate, Job, JobEvent, JobId, Params, Receipt, Report, TaskTable, Time,
};
use std::{collections::VecDeque, fmt, ops::RangeInclusive};
use work::{Config, Input, Weights, Work};

const HOME: usize = 0;
const NODES: RangeInclusive<usize> = 4..=200;
/// A task takes 2.6 to 7.8 seconds with this factor.
const SLOWNESS: u64 = 130;
const WALL_MS: u64 = 10_000;
const BLOCK_MS: u64 = 1_000;
/// How often the world orders jobs, chooses liars and forgets.
const MAINTENANCE_MS: u64 = 500;
/// The maximum number of tasks that run at the same time. This bounds the processor time of a large
/// network.
const MAX_OPEN_TASKS: usize = 40;
/// The maximum number of unfinished jobs, including paused and repeated ones.
const MAX_LIVE_JOBS: usize = 8;
const KEPT_JOBS: usize = 12;
/// The home orders no jobs while the last block is older, because their transactions would pile up.
const STALLED_MS: u64 = 60_000;
/// When the first and the last of the liars begin to lie.
const LIES_BEGIN_MS: (u64, u64) = (12_000, 78_000);

/// The faults of a node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct NodeFaults {
    pub is_killed: bool,
    pub is_cut_off: bool,
    pub lies: bool,
}

/// Why the world refuses a request, as a sentence for people.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Refused(String);

impl fmt::Display for Refused {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for Refused {}

/// The inputs and events of the home. Only an endless world records them.
#[derive(Default)]
pub(super) struct HomeActivity {
    pub(super) inputs: u64,
    /// The events that the watcher has not taken yet.
    pub(super) events: Vec<(JobId, JobEvent)>,
}

/// A [`World`] without an end. Node 0 is its home, and the first nodes are its validators.
pub struct EndlessWorld {
    world: World,
    /// The number of tasks that run at the same time.
    open_tasks: u32,
    ordered_jobs: usize,
    next_maintenance: Time,
    /// When each further liar begins to lie.
    coming_liars: VecDeque<Time>,
}

impl EndlessWorld {
    /// Creates a world whose first job has just begun. The liars begin to lie one after the other
    /// within the first 80 seconds.
    ///
    /// # Errors
    /// If there are too few or too many nodes, or too many liars.
    pub fn new(nodes: usize, liars: usize, seed: u64) -> Result<Self, Refused> {
        if !NODES.contains(&nodes) {
            let (min, max) = NODES.into_inner();
            return Err(Refused(format!("a simulated network has {min} to {max} nodes")));
        }
        let validators = if nodes < 10 { 4 } else { 7 };
        let max_liars = nodes - validators + Certificate::tolerated_faults(validators);
        if liars > max_liars {
            return Err(Refused(format!(
                "at most {max_liars} of {nodes} nodes can lie, because more than two thirds of the \
                 {validators} validators must be honest"
            )));
        }
        let open_tasks = (nodes / 3).clamp(2, MAX_OPEN_TASKS) as u32;
        let (first_ms, last_ms) = LIES_BEGIN_MS;
        let gap_ms = (last_ms - first_ms) / (liars as u64).saturating_sub(1).max(2);
        let mut endless = Self {
            world: create_world(nodes, validators, open_tasks, seed),
            open_tasks,
            ordered_jobs: 0,
            next_maintenance: BEGIN.after_ms(FIRST_MS),
            coming_liars: (0..liars as u64)
                .map(|n| BEGIN.after_ms(first_ms + n * gap_ms))
                .collect(),
        };
        endless.advance(FIRST_MS);
        Ok(endless)
    }

    /// Lets virtual time pass. The run does not depend on the sizes of the steps.
    ///
    /// # Panics
    /// If an invariant is violated.
    pub fn advance(&mut self, by_ms: u64) {
        let end = self.world.now.after_ms(by_ms);
        while self.next_maintenance <= end {
            self.run_until(self.next_maintenance);
            self.next_maintenance = self.next_maintenance.after_ms(MAINTENANCE_MS);
            self.world.prune_history(HOME);
            self.order_next_job();
            self.choose_next_liar();
        }
        self.run_until(end);
    }

    fn run_until(&mut self, end: Time) {
        let world = &mut self.world;
        world.schedule_ticks();
        while let Some(next) = world.events.first_entry().filter(|next| next.key().0 <= end) {
            let ((at, _), event) = next.remove_entry();
            world.now = world.now.max(at);
            world.handle_event(event);
            world.schedule_ticks();
        }
        world.now = end;
    }

    /// Orders a job when the one before it has started all its tasks.
    fn order_next_job(&mut self) {
        let running = self.work().jobs().filter(|(_, record)| !record.is_paused());
        let waiting: Vec<_> = running.map(|(_, record)| record.progress().waiting).collect();
        if matches!(waiting[..], [] | [0]) && self.check_room_for_job().is_ok() {
            let share = u64::from(self.open_tasks.max(4));
            let tasks = self.world.random.between(4 * share, 6 * share);
            self.order_job(tasks as u32);
        }
    }

    fn check_room_for_job(&self) -> Result<(), Refused> {
        if self.work().jobs().count() >= MAX_LIVE_JOBS {
            let reason = format!("a simulated network runs at most {MAX_LIVE_JOBS} jobs at a time");
            return Err(Refused(reason));
        }
        if self.now().since_ms(self.ledger().tip().time) > STALLED_MS {
            return Err(Refused("the ledger has stalled: too many validators are gone".into()));
        }
        Ok(())
    }

    fn order_job(&mut self, tasks: u32) -> Job {
        let world = &mut self.world;
        let plan = Plan { tasks, ..Setting::calm(0).plans.remove(0) };
        let (order, table) = world.polity.order(self.ordered_jobs, &plan, world.now);
        let mut job = order.payload;
        job.limits.wall_ms = WALL_MS;
        let order = Signed::new(job.clone(), world.polity.network(), &world.polity.owners[HOME]);
        self.ordered_jobs += 1;
        world.submit_order(plan, order, table);
        job
    }

    /// Lets a node begin to lie if one is due. The node is one that runs a task, so that its first
    /// lie follows within seconds. Validators lie only when no other node is left.
    fn choose_next_liar(&mut self) {
        if self.coming_liars.front().is_none_or(|due| *due > self.now()) {
            return;
        }
        let (nodes, validators) = (&self.world.nodes, self.world.setting.validators);
        let has_others = nodes[validators..].iter().any(|node| node.is_honest());
        let range = if has_others { validators..nodes.len() } else { HOME + 1..validators };
        let is_candidate = |node: &usize| {
            let is_working = nodes[*node].worker.is_running() && self.is_connected(*node);
            is_working && nodes[*node].is_honest() && self.check_may_lie(*node).is_ok()
        };
        let candidates: Vec<_> = range.filter(is_candidate).collect();
        if let Some(node) = self.world.random.choose(&candidates) {
            self.world.nodes[node].set_liar(Some(LiarKind::WrongResult));
            self.coming_liars.pop_front();
        }
    }

    fn check_may_lie(&self, node: usize) -> Result<(), Refused> {
        let validators = self.world.setting.validators;
        let tolerated = Certificate::tolerated_faults(validators);
        let lying = (0..validators).filter(|other| *other != node && self.faults_of(*other).lies);
        if node < validators && lying.count() >= tolerated {
            return Err(Refused(format!(
                "at most {tolerated} of the {validators} validators can lie at a time, because \
                 more than two thirds of them must be honest"
            )));
        }
        Ok(())
    }

    /// Kills or restarts a node, cuts it off or connects it, and lets it begin or cease to lie.
    ///
    /// # Errors
    /// If the node is unknown or the home, or if too many validators would lie. Nothing changes then.
    pub fn set_faults(&mut self, node: &PublicKey, faults: NodeFaults) -> Result<(), Refused> {
        let unknown = || Refused(format!("{node} is not a node of this network"));
        let node = self.world.polity.index_of(node).ok_or_else(unknown)?;
        if node == HOME && faults != NodeFaults::default() {
            let reason = "you watch the network through this node, so it cannot fail or lie";
            return Err(Refused(reason.into()));
        }
        if faults.lies {
            self.check_may_lie(node)?;
        }
        let (before, world) = (self.faults_of(node), &mut self.world);
        if faults.lies != before.lies {
            world.nodes[node].set_liar(faults.lies.then_some(LiarKind::WrongResult));
        }
        match (before.is_cut_off, faults.is_cut_off) {
            (false, true) => world.cut(node),
            (true, false) => world.heal(node),
            _ => {}
        }
        match (before.is_killed, faults.is_killed) {
            (false, true) => world.crash(node),
            (true, false) => world.restart(node),
            _ => {}
        }
        Ok(())
    }

    /// Orders as many tasks as a known job has, as a new job.
    ///
    /// # Errors
    /// If the job is unknown, too many jobs run, or the ledger has stalled.
    pub fn repeat_job(&mut self, job: &JobId) -> Result<Job, Refused> {
        let unknown = || Refused(format!("the home knows no job {job}"));
        let tasks = self.world.jobs.get(job).ok_or_else(unknown)?.plan.tasks;
        self.check_room_for_job()?;
        Ok(self.order_job(tasks))
    }

    /// Gives the home a user's input, such as a pause or a cordon.
    pub fn submit_input(&mut self, input: Input) {
        self.world.submit_input(HOME, input);
    }

    /// Gives the home's judge a user's input, such as opinions or a block.
    pub fn tell_judge(&mut self, input: trust::Input) {
        self.world.tell_judge(HOME, input);
    }

    pub fn judge(&self) -> &trust::Judge {
        self.world.nodes[HOME].judge.as_ref().expect("the home has a judge")
    }

    /// The events of jobs since the last call. They pile up until the watcher takes them.
    pub fn take_events(&mut self) -> Vec<(JobId, JobEvent)> {
        let activity = self.world.endless.as_mut();
        activity.map(|activity| std::mem::take(&mut activity.events)).unwrap_or_default()
    }

    /// The number of inputs that the home has applied.
    pub fn applied_inputs(&self) -> u64 {
        self.world.endless.as_ref().map_or(0, |activity| activity.inputs)
    }

    pub fn now(&self) -> Time {
        self.world.now
    }

    pub fn seed(&self) -> u64 {
        self.world.setting.seed
    }

    pub fn polity(&self) -> &Polity {
        &self.world.polity
    }

    pub fn home(&self) -> PublicKey {
        self.world.nodes[HOME].public()
    }

    /// The fingerprint of the engine of all nodes.
    pub fn engine(&self) -> identity::Digest {
        super::truth::engine()
    }

    /// The jobs of the home.
    pub fn work(&self) -> &Work {
        &self.world.nodes[HOME].home.as_ref().expect("the first node is a home").work
    }

    /// The ledger of the home.
    pub fn ledger(&self) -> &Ledger {
        &self.world.nodes[HOME].ledger
    }

    /// The last blocks that the home has applied, latest first.
    pub fn blocks(&self) -> impl Iterator<Item = &Block> {
        let height = self.ledger().tip().height;
        let blocks = self.world.chain.blocks().iter().rev().map(|made| &made.block);
        blocks.filter(move |block| block.header.height <= height)
    }

    pub fn table(&self, job: &JobId) -> Option<&TaskTable> {
        self.world.jobs.get(job).map(|ordered| &ordered.table)
    }

    /// The receipt of a finished job, with its content as verified against the genesis.
    pub fn receipt(&self, job: &JobId) -> Option<(&Receipt, &Report)> {
        let found = self.world.receipts.iter().find(|(_, report)| report.job == *job);
        found.map(|(receipt, report)| (receipt, report))
    }

    /// All nodes with their faults, the home first.
    pub fn faults(&self) -> impl Iterator<Item = (PublicKey, NodeFaults)> {
        let nodes = self.world.nodes.iter().enumerate();
        nodes.map(|(index, node)| (node.public(), self.faults_of(index)))
    }

    /// The nodes that the home can reach, and the home itself.
    pub fn connected_nodes(&self) -> impl Iterator<Item = PublicKey> {
        let nodes = self.world.nodes.iter().enumerate();
        nodes.filter(|(index, _)| self.is_connected(*index)).map(|(_, node)| node.public())
    }

    fn faults_of(&self, node: usize) -> NodeFaults {
        NodeFaults {
            is_killed: !self.world.nodes[node].up,
            is_cut_off: self.world.active_partitions.contains(&node),
            lies: self.world.nodes[node].behaviour.liar.is_some(),
        }
    }

    fn is_connected(&self, node: usize) -> bool {
        self.world.nodes[node].up && self.world.linked(HOME, node)
    }
}

fn create_world(nodes: usize, validators: usize, open_tasks: u32, seed: u64) -> World {
    let params = Params {
        rules: protocol::RULES,
        heartbeat_ms: 5_000,
        sanctions_ms: vec![180_000, 300_000],
        audit_per_mille: 0,
        draw_age_blocks: 4_096,
        ..Params::default()
    };
    let polity = Polity::found_named("simulation", nodes, validators, params.clone(), BEGIN);
    let behaviours = vec![NodeBehaviour { slowness: SLOWNESS, ..NodeBehaviour::HONEST }; nodes];
    let setting =
        Setting { behaviours, validators, plans: Vec::new(), params, ..Setting::calm(seed) };
    // A score would give most first replicas to the same few nodes.
    let config = Config {
        weights: Weights::DRAWN,
        node_tasks: 4,
        open_tasks,
        open_least: 1,
        finished_jobs: KEPT_JOBS,
        gather_ms: BLOCK_MS,
        ..Config::default()
    };
    let mut world = World::with_homes(setting, polity, &[HOME].into(), &config);
    // Short enough to watch a liar go through all levels.
    let (quarantine_ms, observation_ms, half_life_ms) = (vec![0], 60_000, 240_000);
    world.start_judge(
        HOME,
        trust::Config { quarantine_ms, observation_ms, half_life_ms, ..Default::default() },
    );
    world.block_ms = BLOCK_MS;
    world.endless = Some(HomeActivity::default());
    // Partition `i` cuts off node `i`. The world has begun without them, so none has a schedule.
    let alone = |node| Partition { at_ms: 0, for_ms: 0, apart: [node].into() };
    world.setting.partitions = (0..nodes).map(alone).collect();
    world
}
