//! Tracks the stage of every task from the events of a job. Events may be repeated from the start.

pub use crate::text::reason_text;

use crate::exit::Exit;
use identity::PublicKey;
use protocol::{End, Height, JobEvent, NotAgreed, Outcome, OutcomeDigest, TaskIndex};
use serde::Serialize;
use std::collections::BTreeMap;

/// How far a person waits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Wait {
    /// Every task has a first result, which is not compared yet.
    Outcome,
    /// For every task, enough nodes gave the same result.
    Agreed,
    /// The ledger has recorded the result of every task.
    Final,
}

/// The stage that a task has reached.
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub enum Stage {
    #[default]
    Waiting,
    Running,
    Seen(End),
    Agreed,
    Final(Height),
    Unsettled(NotAgreed),
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Dispute {
    /// Validators are running the task again.
    Open,
    /// The validators found this outcome, which refutes these nodes.
    Decided { outcome: OutcomeDigest, refuted: Vec<PublicKey> },
    /// The validators found no common outcome.
    Undecided,
}

/// The number of tasks at each stage.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Counts {
    pub tasks: usize,
    pub running: usize,
    /// Tasks whose dispute is still open. `running` or `seen` counts them too.
    pub disputed: usize,
    pub seen: usize,
    pub agreed: usize,
    pub settled: usize,
    pub unsettled: usize,
}

impl Counts {
    /// The counter for a stage. Waiting tasks are not counted.
    fn of(&mut self, stage: &Stage) -> Option<&mut usize> {
        match stage {
            Stage::Waiting => None,
            Stage::Running => Some(&mut self.running),
            Stage::Seen(_) => Some(&mut self.seen),
            Stage::Agreed => Some(&mut self.agreed),
            Stage::Final(_) => Some(&mut self.settled),
            Stage::Unsettled(_) => Some(&mut self.unsettled),
        }
    }

    fn at_least_agreed(&self) -> usize {
        self.agreed + self.settled + self.unsettled
    }
}

/// The state of all tasks of a job.
#[derive(Debug)]
pub struct JobProgress {
    stages: Vec<Stage>,
    /// Boxed, because the nodes of a map that grows in order stay half empty.
    outcomes: BTreeMap<TaskIndex, Box<Outcome>>,
    disputes: BTreeMap<TaskIndex, Dispute>,
    /// `disputed` is computed by [`Self::counts`].
    counts: Counts,
    finished: bool,
}

impl JobProgress {
    pub fn new(tasks: usize) -> Self {
        let stages = vec![Stage::default(); tasks];
        let outcomes = BTreeMap::new();
        let disputes = BTreeMap::new();
        let counts = Counts { tasks, ..Counts::default() };
        Self { stages, outcomes, disputes, counts, finished: false }
    }

    /// Applies an event, and returns the tasks that thereby reached the stage of `wait`. Each task
    /// is returned once.
    pub fn apply(&mut self, event: &JobEvent, wait: Wait) -> Vec<TaskIndex> {
        match event {
            JobEvent::Admitted { .. }
            | JobEvent::Held { .. }
            | JobEvent::Drawn { .. }
            | JobEvent::Closed
            | JobEvent::Paused
            | JobEvent::Resumed
            | JobEvent::Skipped { .. } => Vec::new(),
            JobEvent::Added { first, tasks } => {
                let tasks = first.0.saturating_add(*tasks) as usize;
                if self.stages.len() < tasks {
                    self.stages.resize(tasks, Stage::default());
                    self.counts.tasks = tasks;
                }
                Vec::new()
            }
            JobEvent::Disputed { task } => {
                self.disputes.entry(*task).or_insert(Dispute::Open);
                Vec::new()
            }
            JobEvent::Ruled { task, outcome, refuted } => {
                let ruled = match outcome {
                    Some(outcome) => {
                        Dispute::Decided { outcome: *outcome, refuted: refuted.clone() }
                    }
                    None => Dispute::Undecided,
                };
                self.disputes.insert(*task, ruled);
                Vec::new()
            }
            JobEvent::Checkpoint { outcome, .. } => {
                self.advance(outcome.task, Stage::Running, wait)
            }
            JobEvent::Started { task, .. } => self.advance(*task, Stage::Running, wait),
            JobEvent::Outcome { task, end, .. } => self.advance(*task, Stage::Seen(*end), wait),
            JobEvent::Agreed { outcome, .. } => {
                // The first outcome is kept. If a node reports two different ones the receipt shows
                // it.
                self.outcomes.entry(outcome.task).or_insert_with(|| Box::new(outcome.clone()));
                self.advance(outcome.task, Stage::Agreed, wait)
            }
            JobEvent::Unsettled { task, why } => {
                self.advance(*task, Stage::Unsettled(why.clone()), wait)
            }
            JobEvent::UnsettledRange { from, count, why } => {
                let tasks = (from.0..from.0.saturating_add(*count)).take(self.stages.len());
                let set = |task| self.advance(TaskIndex(task), Stage::Unsettled(why.clone()), wait);
                tasks.flat_map(set).collect()
            }
            JobEvent::Final { tasks, height } => tasks
                .iter()
                .flat_map(|task| self.advance(*task, Stage::Final(*height), wait))
                .collect(),
            JobEvent::Finished { .. } => {
                self.finished = true;
                Vec::new()
            }
        }
    }

    fn advance(&mut self, task: TaskIndex, stage: Stage, wait: Wait) -> Vec<TaskIndex> {
        let Some(at) = self.stages.get_mut(task.0 as usize) else { return Vec::new() };
        if rank(&stage) <= rank(at) {
            return Vec::new();
        }
        let goal = required_rank(wait);
        let arrived = rank(at) < goal && rank(&stage) >= goal;
        if let Some(before) = self.counts.of(at) {
            *before -= 1;
        }
        if let Some(now) = self.counts.of(&stage) {
            *now += 1;
        }
        *at = stage;
        if arrived { vec![task] } else { Vec::new() }
    }

    /// The outcome of a task, once replicas agree.
    pub fn outcome(&self, task: TaskIndex) -> Option<&Outcome> {
        self.outcomes.get(&task).map(Box::as_ref)
    }

    /// The dispute about a task, open or decided.
    pub fn dispute(&self, task: TaskIndex) -> Option<&Dispute> {
        self.disputes.get(&task)
    }

    /// Refuted nodes, and the tasks that they lied about.
    pub fn refuted(&self) -> BTreeMap<PublicKey, Vec<TaskIndex>> {
        let mut all: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for (task, dispute) in &self.disputes {
            if let Dispute::Decided { refuted, .. } = dispute {
                refuted.iter().for_each(|node| all.entry(*node).or_default().push(*task));
            }
        }
        all
    }

    pub fn stages(&self) -> impl Iterator<Item = (TaskIndex, &Stage)> {
        self.stages.iter().enumerate().map(|(at, stage)| {
            (TaskIndex(u32::try_from(at).expect("a job has few enough tasks")), stage)
        })
    }

    /// Whether every task has reached the stage of `wait`.
    pub fn is_done(&self, wait: Wait) -> bool {
        match wait {
            // The receipt exists only after the job has finished.
            Wait::Final => self.finished,
            _ if self.finished => true,
            Wait::Agreed => self.counts.at_least_agreed() == self.counts.tasks,
            Wait::Outcome => self.counts.at_least_agreed() + self.counts.seen == self.counts.tasks,
        }
    }

    pub fn is_finished(&self) -> bool {
        self.finished
    }

    pub fn counts(&self) -> Counts {
        let runs = |task: &TaskIndex| {
            let stage = self.stages.get(task.0 as usize);
            matches!(stage, Some(Stage::Running | Stage::Seen(_)))
        };
        let open = self.disputes.iter().filter(|(_, dispute)| **dispute == Dispute::Open);
        Counts { disputed: open.filter(|(task, _)| runs(task)).count(), ..self.counts }
    }

    /// How the program ended in a task, if that is known.
    pub fn end(&self, task: TaskIndex) -> Option<End> {
        match (self.outcomes.get(&task), self.stages.get(task.0 as usize)) {
            (Some(outcome), _) => Some(outcome.end),
            (None, Some(Stage::Seen(end))) => Some(*end),
            _ => None,
        }
    }

    /// The exit code: missing agreement comes first, then traps and limits, then the first program
    /// code other than 0.
    pub fn exit(&self) -> Exit {
        let lost = |(_, stage): (_, &Stage)| matches!(stage, Stage::Unsettled(_));
        if self.stages().any(lost) {
            return Exit::NotAgreed;
        }
        let ends = || self.stages().filter_map(|(task, _)| self.end(task));
        if ends().any(|end| !matches!(end, End::Exit(_))) {
            return Exit::Stopped;
        }
        let codes = ends().filter_map(|end| match end {
            End::Exit(code) if code != 0 => Some(code),
            _ => None,
        });
        codes.map(Exit::Program).next().unwrap_or(Exit::Success)
    }
}

fn rank(stage: &Stage) -> u8 {
    match stage {
        Stage::Waiting => 0,
        Stage::Running => 1,
        Stage::Seen(_) => 2,
        Stage::Agreed => 3,
        Stage::Unsettled(_) => 4,
        Stage::Final(_) => 5,
    }
}

fn required_rank(wait: Wait) -> u8 {
    match wait {
        Wait::Outcome => 2,
        Wait::Agreed => 3,
        Wait::Final => 4,
    }
}

#[cfg(test)]
pub mod tests {
    use super::*;
    use identity::{Digest, PublicKey};
    use objects::{Cid, Codec};
    use protocol::{Attempt, JobId, Trap};

    pub fn outcome(task: u32, end: End) -> Outcome {
        let cid = Cid::of(Codec::Raw, b"");
        Outcome {
            job: JobId(cid),
            task: TaskIndex(task),
            end,
            fuel: 1,
            fingerprint: Digest([1; 32]),
            outputs: Vec::new(),
            stdout: cid,
            stderr: cid,
            logs: None,
        }
    }

    fn agreed(task: u32, end: End) -> JobEvent {
        JobEvent::Agreed { outcome: outcome(task, end), executors: Vec::new() }
    }

    fn finally(tasks: &[u32]) -> JobEvent {
        let tasks = tasks.iter().map(|task| TaskIndex(*task)).collect();
        JobEvent::Final { tasks, height: Height(9) }
    }

    fn finished() -> JobEvent {
        JobEvent::Finished { settled: 2, unsettled: 0, receipt: Cid::of(Codec::Raw, b"r") }
    }

    fn run(tasks: usize, events: &[JobEvent]) -> JobProgress {
        let mut job_progress = JobProgress::new(tasks);
        for event in events {
            job_progress.apply(event, Wait::Final);
        }
        job_progress
    }

    #[test]
    fn a_task_is_returned_once_even_if_events_repeat() {
        let mut job_progress = JobProgress::new(2);
        let task = TaskIndex(0);
        let node = PublicKey([1; 32]);
        let events = [
            JobEvent::Started { task, attempt: Attempt(0), node },
            JobEvent::Outcome { task, node, end: End::Exit(0) },
            agreed(0, End::Exit(0)),
            finally(&[0, 1]),
        ];
        let mut arrived = Vec::new();
        for event in events.iter().chain(&events) {
            arrived.extend(job_progress.apply(event, Wait::Final));
        }
        assert_eq!(arrived, [TaskIndex(0), TaskIndex(1)]);
        assert!(!job_progress.is_done(Wait::Final));
        job_progress.apply(&finished(), Wait::Final);
        assert!(job_progress.is_done(Wait::Final));
    }

    #[test]
    fn waiting_ends_at_the_requested_stage() {
        let node = PublicKey([1; 32]);
        let seen = JobEvent::Outcome { task: TaskIndex(0), node, end: End::Exit(0) };
        let mut job_progress = JobProgress::new(1);
        assert_eq!(job_progress.apply(&seen, Wait::Outcome), [TaskIndex(0)]);
        assert!(job_progress.is_done(Wait::Outcome) && !job_progress.is_done(Wait::Agreed));
        job_progress.apply(&agreed(0, End::Exit(0)), Wait::Outcome);
        assert!(job_progress.is_done(Wait::Agreed) && !job_progress.is_done(Wait::Final));
    }

    #[test]
    fn the_exit_code_is_the_worst_that_happened() {
        let lost = JobEvent::Unsettled { task: TaskIndex(1), why: NotAgreed::Dissent };
        let trap = agreed(0, End::Trap(Trap::Unreachable));
        assert_eq!(run(1, &[agreed(0, End::Exit(0))]).exit(), Exit::Success);
        let codes = [agreed(1, End::Exit(4)), agreed(0, End::Exit(3))];
        assert_eq!(run(2, &codes).exit(), Exit::Program(3));
        assert_eq!(run(2, &[trap.clone(), agreed(1, End::Exit(3))]).exit(), Exit::Stopped);
        assert_eq!(run(2, &[trap, lost]).exit(), Exit::NotAgreed);
    }

    #[test]
    fn a_dispute_is_open_until_the_ruling_which_names_the_liar() {
        let task = TaskIndex(0);
        let liar = PublicKey([7; 32]);
        let node = PublicKey([1; 32]);
        let mut events =
            vec![JobEvent::Outcome { task, node, end: End::Exit(0) }, JobEvent::Disputed { task }];
        let counts = run(2, &events).counts();
        assert_eq!((counts.seen, counts.disputed), (1, 1));
        let outcome = outcome(0, End::Exit(0)).digest();
        events.push(JobEvent::Ruled { task, outcome: Some(outcome), refuted: vec![liar] });
        // Events are repeated from the start, and the ruling stays.
        events.push(JobEvent::Disputed { task });
        let job_progress = run(2, &events);
        assert_eq!(job_progress.counts().disputed, 0);
        assert_eq!(job_progress.refuted(), BTreeMap::from([(liar, vec![task])]));
        let open = JobEvent::Ruled { task: TaskIndex(1), outcome: None, refuted: Vec::new() };
        let job_progress = run(2, &[JobEvent::Disputed { task: TaskIndex(1) }, open]);
        assert_eq!(job_progress.dispute(TaskIndex(1)), Some(&Dispute::Undecided));
        assert!(job_progress.refuted().is_empty());
    }

    #[test]
    fn events_about_unknown_tasks_are_ignored() {
        let job_progress = run(1, &[agreed(7, End::Exit(1)), finally(&[7])]);
        assert_eq!(job_progress.counts(), Counts { tasks: 1, ..Default::default() });
        assert_eq!(job_progress.exit(), Exit::Success);
    }
}
