//! The decisions of an allocator. The lines of `squeue` have the form that Slurm 22.05 prints.

use crate::{
    allocation::{Allocation, Stage, job_name},
    allocator::{Allocator, LISTING_DELAY_MS, MAX_BACKOFF_MS, MAX_FAILURES, WAIT_MS, WorkerFacts},
    commands::{check_clusters, is_transient, parse_jobs},
    metrics,
    worker::WorkerConfig,
};
use api::slurm::{AllocationState, AllocatorSettings, AllocatorState};
use identity::{PublicKey, SecretKey};
use objects::{Cid, Codec};
use protocol::{DAY_MS, JobId, Profile, TEMPORARY_LABEL, Time};
use std::time::Duration;
use work::{Backlog, Obstacle};

const IDLE_MS: u64 = 300_000;
const AHEAD_MS: u64 = 600_000;
const INVITATION_MS: u64 = 86_400_000;

struct World {
    allocator: Allocator,
    now: Time,
    submitted: u8,
}

fn node(n: u8) -> PublicKey {
    SecretKey::from_seed([n; 32]).public()
}

impl World {
    fn new(max: u32) -> Self {
        let settings = AllocatorSettings {
            name: "short".into(),
            max,
            idle_ms: IDLE_MS,
            ahead_ms: None,
            shared_dir: None,
            arguments: Vec::new(),
        };
        let allocator = Allocator::new(settings, 600_000, "/shared".into());
        Self { allocator, now: Time(1_000_000), submitted: 0 }
    }

    /// Tasks have needed two workers at the same time on some days. It is `AHEAD_MS` before the next.
    fn after_nightly_jobs(days: u64, ahead_ms: Option<u64>) -> Self {
        let mut world = Self::new(6);
        world.allocator.settings.ahead_ms = ahead_ms;
        for day in 1..=days {
            let backlog = Backlog { tasks: 8, nodes: 2, obstacle: None };
            world.allocator.decide(Time(day * DAY_MS), &backlog, None);
        }
        world.restart();
        world.now = Time(days * DAY_MS + DAY_MS / 2);
        assert_eq!(world.run(0, Ok(())), 0);
        world.now = Time((days + 1) * DAY_MS - AHEAD_MS);
        world
    }

    /// Runs 20 rounds in which tasks wait for this many nodes. Returns the number of submissions.
    fn run(&mut self, nodes: u64, sbatch: Result<(), &str>) -> u8 {
        let before = self.submitted;
        for _ in 0..20 {
            self.now = self.now.after_ms(1_000);
            let backlog = Backlog { tasks: nodes * 4, nodes, obstacle: None };
            if self.allocator.decide(self.now, &backlog, None) {
                let node = self.store();
                self.allocator.on_submitted(self.now, node, sbatch.map_err(String::from));
            }
        }
        self.submitted - before
    }

    fn store(&mut self) -> PublicKey {
        self.submitted += 1;
        let (node, expires) = (node(self.submitted), self.now.after_ms(INVITATION_MS));
        let waits_until = self.allocator.wait_until();
        self.allocator
            .allocations
            .push(Allocation { waits_until, ..Allocation::new(node, node, expires) });
        node
    }

    /// Each job has the number of its submission as its id.
    fn squeue(&mut self, jobs: &[(u8, &str)]) {
        let mut text = "CLUSTER: test\n7_[1-9]|short|PENDING|None|the user's own\n".to_string();
        let line = |(n, state): &(u8, &str)| format!("{n}|short|{state}|{}\n", job_name(&node(*n)));
        text.extend(jobs.iter().map(line));
        self.allocator.on_jobs(self.now, &parse_jobs(&text), |_| "Its log.".into());
    }

    fn worker(&mut self, n: u8, stage: Stage, is_connected: bool) {
        let profile = Some(Profile { cores: 4, ..Profile::default() });
        self.allocator
            .on_workers(&[(node(n), WorkerFacts { stage, is_connected, profile })].into());
    }

    fn restart(&mut self) {
        let stored = serde_json::to_vec(&self.allocator).unwrap();
        self.allocator = serde_json::from_slice(&stored).unwrap();
    }

    fn cancelled(&self) -> Vec<String> {
        self.allocator.jobs_to_cancel().collect()
    }

    fn ended(&self) -> Vec<bool> {
        self.allocator.allocations.iter().map(|it| it.has_ended).collect()
    }

    #[track_caller]
    fn says(&self, part: &str) {
        let info = self.allocator.info();
        let all = format!("{} {:?} {:?}", info.reason, info.next, info.last_failure);
        assert!(all.contains(part), "{all}");
    }
}

#[test]
fn it_asks_for_what_the_tasks_need_a_few_at_a_time_up_to_the_maximum() {
    let mut world = World::new(6);
    assert_eq!(world.run(0, Ok(())), 0);
    world.says("no task waits");
    assert_eq!(world.run(2, Ok(())), 2);
    world.says("queued or starting");
    assert_eq!(world.run(100, Ok(())), 2);
    (1..=4).for_each(|n| world.worker(n, Stage::Working, true));
    assert_eq!(world.allocator.profile.as_ref().map(|it| it.cores), Some(4));
    assert_eq!(world.run(100, Ok(())), 2);
    world.says("--max 6");

    // Workers that have worked are replaced however they end, and even if Slurm has forgotten them.
    world.now = world.now.after_ms(LISTING_DELAY_MS);
    let rest = [(4, "RUNNING|None"), (5, "PENDING|Resources"), (6, "PENDING|Priority")];
    world.squeue(&[&[(1, "TIMEOUT|TimeLimit"), (2, "NODE_FAIL|NodeDown")][..], &rest[..]].concat());
    assert_eq!(world.ended(), [true, true, true, false, false, false]);
    assert_eq!((world.allocator.failures, world.run(100, Ok(()))), (0, 2));
}

#[test]
fn it_submits_nothing_for_a_short_wait_for_unfit_tasks_or_while_it_is_blocked() {
    let mut world = World::new(6);
    let (now, waiting) = (world.now, Backlog { tasks: 1, nodes: 1, obstacle: None });
    assert!(!world.allocator.decide(now, &waiting, None));
    let later = now.after_ms(WAIT_MS);
    assert!(!world.allocator.decide(later, &waiting, Some("Slurm does not answer".into())));
    assert_eq!(world.allocator.info().state, AllocatorState::Blocked);
    assert!(world.allocator.decide(later, &waiting, None));

    let job = JobId(Cid::of(Codec::DagCbor, b"job"));
    let obstacle = Some((job, Obstacle::WallTime { wall_ms: 600_000 }));
    assert!(!world.allocator.decide(later, &Backlog { tasks: 0, nodes: 0, obstacle }, None));
    world.says("may run for 10m, and an allocation has time for 9m");
    world.says("--time of at most 9m");
}

#[test]
fn refused_submissions_pause_it_until_it_is_resumed() {
    let mut world = World::new(6);
    let refusal = "sbatch: error: Batch job submission failed: Invalid account";
    assert_eq!(u32::from(world.run(1, Err(refusal))), MAX_FAILURES);
    // The second one has reached Slurm nevertheless.
    world.squeue(&[(2, "PENDING|None")]);
    assert_eq!(world.cancelled(), ["2"]);
    world.restart();
    assert_eq!(world.run(1, Ok(())), 0);
    assert_eq!(world.allocator.info().state, AllocatorState::Paused);
    world.says(refusal);
    world.says("polity slurm resume short");
    let paused = "\npolity_slurm_allocators{state=\"paused\"}";
    assert!(metrics(&[world.allocator.info()]).contains(&format!("{paused} 1\n")));
    assert!(metrics(&[]).contains(&format!("{paused} 0\n")));
    world.allocator.resume();
    assert_eq!(world.run(1, Ok(())), 1);
}

#[test]
fn allocations_that_run_no_task_count_as_failures_until_one_does() {
    let mut world = World::new(6);
    world.run(1, Ok(()));
    world.squeue(&[(1, "FAILED|NonZeroExitCode")]);
    world.says("job 1 as FAILED (NonZeroExitCode), and its worker never joined. Its log.");
    world.run(1, Ok(()));
    world.squeue(&[(2, "PENDING|PartitionTimeLimit")]);
    world.says("PartitionTimeLimit");
    assert_eq!(world.cancelled(), ["2"]);
    world.squeue(&[(2, "CANCELLED|PartitionTimeLimit")]);
    assert_eq!(world.allocator.failures, 2);
    world.run(1, Ok(()));
    world.worker(3, Stage::Working, true);
    assert_eq!(world.allocator.failures, 0);

    world.run(2, Ok(()));
    world.worker(4, Stage::Online, true);
    world.worker(5, Stage::Online, true);
    world.squeue(&[(4, "COMPLETED|None"), (5, "RUNNING|None")]);
    world.says("took none of the waiting tasks");
    // A worker that comes after the last task is not at fault.
    world.run(0, Ok(()));
    world.squeue(&[(5, "COMPLETED|None")]);
    assert_eq!(world.allocator.failures, 1);
}

#[test]
fn a_crash_around_sbatch_neither_doubles_nor_loses_an_allocation() {
    let mut world = World::new(6);
    world.store();
    world.store();
    world.restart();
    assert_eq!(world.run(2, Ok(())), 0);
    world.squeue(&[(2, "PENDING|Priority")]);
    assert_eq!(world.ended(), [true, false]);
    assert_eq!((world.allocator.failures, world.run(2, Ok(()))), (0, 1));
}

#[test]
fn queued_allocations_are_cancelled_when_idle_or_expiring_and_all_on_removal() {
    let mut world = World::new(6);
    world.run(2, Ok(()));
    let jobs = [(1, "RUNNING|None"), (2, "PENDING|Priority")];
    world.squeue(&jobs);
    world.worker(1, Stage::Working, true);
    world.run(0, Ok(()));
    assert!(world.cancelled().is_empty(), "it keeps its place in Slurm's queue for a while");
    world.now = world.now.after_ms(IDLE_MS);
    world.run(0, Ok(()));
    assert_eq!(world.cancelled(), ["2"]);

    assert_eq!(world.run(1, Ok(())), 1);
    world.now = world.now.after_ms(INVITATION_MS);
    assert_eq!(world.run(1, Ok(())), 1, "it replaces the one whose invitation expires");
    assert_eq!(world.allocator.allocations[2].state(), AllocationState::Ending);

    world.allocator.remove();
    assert_eq!(world.run(9, Ok(())), 0);
    world.squeue(&[(1, "RUNNING|None"), (4, "PENDING|None")]);
    assert_eq!(world.cancelled(), ["1", "4"]);
    world.squeue(&[(1, "COMPLETING|None")]);
    assert_eq!(world.ended(), [false, true, true, true], "the home may still fetch outputs");
    world.worker(1, Stage::Working, false);
    world.squeue(&[(1, "COMPLETING|None")]);
    assert_eq!((world.ended(), world.allocator.failures), (vec![true; 4], 0));
}

#[test]
fn a_busy_controller_is_retried_with_growing_delays_and_never_pauses_it() {
    let mut world = World::new(1);
    let busy =
        "sbatch: error: Batch job submission failed: Socket timed out on send/recv operation";
    let mut delays = Vec::new();
    let backlog = Backlog { tasks: 1, nodes: 1, obstacle: None };
    for _ in 0..10 {
        let before = world.now;
        while !world.allocator.decide(world.now, &backlog, None) {
            world.now = world.now.after_ms(1_000);
            assert!(world.now.since_ms(before) <= MAX_BACKOFF_MS);
        }
        delays.push(world.now.since_ms(before) / 1_000);
        let node = world.store();
        world.allocator.on_submitted(world.now, node, Err(busy.into()));
        world.squeue(&[]);
        assert_eq!(world.allocator.info().state, AllocatorState::Blocked);
    }
    assert_eq!(delays, [2, 5, 10, 20, 40, 80, 160, 320, 600, 600]);
    world.says("send/recv operation; it tries again after 10m");
    world.now = world.now.after_ms(MAX_BACKOFF_MS);
    assert_eq!((world.run(1, Ok(())), world.allocator.failures), (1, 0));
    assert_eq!(world.allocator.info().state, AllocatorState::Active);
}

#[test]
fn only_errors_that_go_away_by_themselves_are_transient() {
    let policy =
        "Job violates accounting/QOS policy (job submit limit, user's size and/or time limits)";
    for message in [
        "Unable to contact slurm controller (connect failure)",
        "Slurm backup controller in standby mode",
        "Resource temporarily unavailable",
        "Rate limit exceeded, please retry momentarily",
        "Required partition not available (inactive or drain)",
        "sbatch timed out after 120 s",
    ] {
        assert!(is_transient(message), "{message}");
    }
    assert!(is_transient(&format!("sbatch: error: QOSMaxSubmitJobPerUserLimit; {policy}")));
    assert!(!is_transient(&format!("sbatch: error: QOSMaxWallDurationPerJobLimit; {policy}")));
    assert!(!is_transient("Requested node configuration is not available"));
    assert!(!is_transient("Name an account and try again"));
    assert!(!is_transient("Invalid partition name specified"));
}

#[test]
fn preempted_and_requeued_allocations_are_replaced_and_are_not_failures() {
    let mut world = World::new(6);
    for (n, stage, end, is_requeued) in [
        (1, Stage::Expected, "PREEMPTED|None", false),
        (2, Stage::Expected, "NODE_FAIL|NodeDown", false),
        (3, Stage::Expected, "BOOT_FAIL|None", false),
        (4, Stage::Online, "PREEMPTED|None", false),
        (5, Stage::Expected, "PENDING|launch failed requeued held", true),
        (6, Stage::Online, "PENDING|BeginTime", true),
    ] {
        world.now = world.now.after_ms(MAX_BACKOFF_MS);
        assert_eq!(world.run(1, Ok(())), 1, "{end}");
        world.worker(n, stage, false);
        world.squeue(&[(n, "COMPLETING|None")]);
        world.squeue(&[(n, end)]);
        assert_eq!(world.cancelled() == [n.to_string()], is_requeued, "{end}");
        assert!(!world.allocator.decide(
            world.now,
            &Backlog { tasks: 1, nodes: 1, obstacle: None },
            None
        ));
        world.says(&format!("Slurm reports job {n} as "));
        assert_eq!(world.allocator.failures, 0, "{end}");
    }
}

#[test]
fn a_job_that_squeue_omits_or_the_user_cancels_fails_with_that_cause() {
    let mut world = World::new(6);
    world.run(1, Ok(()));
    world.squeue(&[]);
    assert_eq!(world.ended(), [false], "the site may cache the output of squeue");
    world.now = world.now.after_ms(LISTING_DELAY_MS);
    world.squeue(&[]);
    world.says("squeue has never listed");
    world.run(1, Ok(()));
    world.squeue(&[(2, "CANCELLED|None")]);
    world.says("never joined. You or an administrator cancelled it");
}

#[test]
fn limits_partitions_and_clusters_are_read_as_slurm_means_them() {
    let never_starts = |partitions: &str, reason: &str| {
        parse_jobs(&format!(" 1|{partitions}|PENDING|{reason}|a\r\n"))["a"].never_starts()
    };
    for reason in [
        "QOSMinGRES",
        "QOSMaxCpuPerNode",
        "AssocMaxMemPerJob",
        "BadConstraints",
        "PartitionConfig",
        "PartitionTimeLimit",
    ] {
        assert!(never_starts("short", reason) && !never_starts("short,long", reason), "{reason}");
    }
    for reason in ["QOSMaxJobsPerUserLimit", "QOSMaxNodePerUserLimit", "AssocGrpCpuLimit"] {
        assert!(!never_starts("short", reason), "{reason}");
    }
    let federated = parse_jobs("9|short|RUNNING|None|a\n9|short|REVOKED|None|a\n");
    assert_eq!(federated["a"].state, "RUNNING");
    assert_eq!(
        ["", "one", "a,b", "all"].map(|it| check_clusters(it).is_ok()),
        [true, true, false, false]
    );
}

#[test]
fn a_spent_budget_or_a_hold_blocks_it_and_keeps_its_place_in_the_queue() {
    use AllocatorState::{Active, Blocked};
    for max in [1, 6] {
        let mut world = World::new(max);
        world.run(1, Ok(()));
        for (reason, state) in [
            ("AssocGrpCPUMinutesLimit", Blocked),
            ("AssocGrpCPURunMinutesLimit", Active),
            ("QOSGrpBillingMinutes", Blocked),
            ("QOSGrpCpuLimit", Active),
            ("InvalidAccount", Blocked),
            ("InvalidQOS", Blocked),
            ("JobHeldAdmin", Blocked),
            ("Priority", Active),
        ] {
            world.squeue(&[(1, format!("PENDING|{reason}").as_str())]);
            assert_eq!(world.run(1, Ok(())), 0);
            let info = world.allocator.info();
            assert_eq!((info.state, info.failures), (state, 0), "{reason}");
            assert_eq!(info.reason.contains(reason), state == Blocked, "{reason}");
            assert!(world.cancelled().is_empty());
        }
    }
}

#[test]
fn a_worker_finds_its_end_and_names_a_missing_variable() {
    let config = WorkerConfig {
        idle_ms: IDLE_MS,
        walltime_ms: 600_000,
        wait_until: None,
        contacts: Vec::new(),
    };
    let until = |variables: &[(&str, u64)], left_ms: Option<u64>| {
        let variable = |name: &str| variables.iter().find(|it| it.0 == name).map(|it| it.1);
        let resources = config.resources_from(Time(1_000_000), variable, |_| left_ms);
        resources.map(|it| it.labels[TEMPORARY_LABEL].clone()).map_err(|error| error.to_string())
    };
    let (job, cpus) = (("SLURM_JOB_ID", 7), ("SLURM_CPUS_ON_NODE", 4));
    assert!(until(&[job], None).unwrap_err().contains("SLURM_CPUS_ON_NODE"));
    assert_eq!(until(&[job, cpus, ("SLURM_JOB_END_TIME", 1_200)], None).unwrap(), "1170000");
    assert_eq!(until(&[job, cpus, ("SLURM_JOB_END_TIME", 0)], Some(300_000)).unwrap(), "1270000");
    assert_eq!(until(&[job, cpus], None).unwrap(), "1570000");
}

#[test]
fn it_submits_early_only_on_request_and_for_a_tested_forecast() {
    for (days, ahead_ms, submissions) in
        [(3, None, 0), (2, Some(AHEAD_MS), 0), (3, Some(AHEAD_MS), 2)]
    {
        assert_eq!(World::after_nightly_jobs(days, ahead_ms).run(0, Ok(())), submissions);
    }
}

#[test]
fn tasks_that_find_early_workers_confirm_the_forecast() {
    let mut world = World::after_nightly_jobs(3, Some(AHEAD_MS));
    world.run(0, Ok(()));
    world.says("has allocations for them");
    world.now = Time(4 * DAY_MS);
    (1..=2).for_each(|n| world.worker(n, Stage::Working, true));
    world.run(0, Ok(()));
    world.squeue(&[(1, "COMPLETED|None"), (2, "COMPLETED|None")]);
    assert_eq!(world.run(0, Ok(())), 0);
    let forecast = world.allocator.info().forecast;
    assert_eq!((forecast.predicted, forecast.next.unwrap().workers), (2, 2));
}

#[test]
fn a_false_alarm_ends_its_allocations_and_only_a_worker_that_leaves_too_soon_fails() {
    let mut world = World::after_nightly_jobs(3, Some(AHEAD_MS));
    world.run(0, Ok(()));
    (1..=2).for_each(|n| world.worker(n, Stage::Online, true));
    world.squeue(&[(1, "FAILED|None"), (2, "RUNNING|None")]);
    world.says("did not stay");
    assert_eq!(world.run(0, Ok(())), 1);
    world.now = world.allocator.wait_until().unwrap();
    world.squeue(&[(2, "COMPLETED|None"), (3, "PENDING|Priority")]);
    assert!(world.cancelled().is_empty());
    assert_eq!(world.run(0, Ok(())), 0);
    assert_eq!(world.cancelled(), ["3"]);
    assert_eq!((world.allocator.failures, world.allocator.info().forecast.false_alarms), (1, 1));
}

#[test]
fn an_early_worker_that_cannot_take_the_tasks_makes_room() {
    let mut world = World::after_nightly_jobs(3, Some(AHEAD_MS));
    world.run(0, Ok(()));
    world.squeue(&[(1, "RUNNING|None"), (2, "RUNNING|None")]);
    (1..=2).for_each(|n| world.worker(n, Stage::Online, true));
    world.run(1, Ok(()));
    world.worker(2, Stage::Working, true);
    world.run(1, Ok(()));
    assert_eq!(world.cancelled(), ["1"]);
}

#[test]
fn an_early_worker_waits_for_its_first_task() {
    let wait_until = Some(Time(DAY_MS));
    let config =
        WorkerConfig { idle_ms: IDLE_MS, walltime_ms: DAY_MS, wait_until, contacts: Vec::new() };
    let unused = Duration::from_millis(IDLE_MS);
    assert!(!config.is_idle(Time(DAY_MS - 1), unused, false));
    assert!(config.is_idle(Time(DAY_MS - 1), unused, true));
    assert!(config.is_idle(Time(DAY_MS), unused, false));
}
