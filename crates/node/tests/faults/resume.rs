//! A home is killed in the middle of a job with many tasks: it continues the job, and reuses its
//! results afterwards.

use super::test_network::{
    Node, api_client::ApiClient, fast_blocks, found, now, program, until, up_all,
};
use api::{Code, TaskState};
use bytes::Bytes;
use client::data::DataDir;
use identity::{Digest, Signed};
use objects::Cid;
use protocol::{
    Height, Job, JobEvent, JobId, Limits, NotAgreed, Placement, TaskIndex, TaskKey, TaskSpec,
    TaskTable, Verification,
};
use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    path::{Path, PathBuf},
};

/// Number of tasks of the job.
const TASKS: u32 = 2_000;
/// The home is killed when this many tasks are final.
const MIDDLE: usize = 300;
/// A program that writes its arguments to stdout.
const ECHO: &str = r#"(module
  (import "wasi_snapshot_preview1" "args_sizes_get" (func $sizes (param i32 i32) (result i32)))
  (import "wasi_snapshot_preview1" "args_get" (func $args (param i32 i32) (result i32)))
  (import "wasi_snapshot_preview1" "fd_write"
    (func $write (param i32 i32 i32 i32) (result i32)))
  (memory (export "memory") 1)
  (func (export "_start")
    (drop (call $sizes (i32.const 0) (i32.const 4)))
    (drop (call $args (i32.const 16) (i32.const 1024)))
    (i32.store (i32.const 8) (i32.const 1024))
    (i32.store (i32.const 12) (i32.load (i32.const 4)))
    (drop (call $write (i32.const 1) (i32.const 8) (i32.const 1) (i32.const 32)))))"#;

/// An unsigned order, and its content.
struct Sweep {
    order: Job,
    table: TaskTable,
    blobs: Vec<(Cid, Bytes)>,
}

impl Sweep {
    /// An order for tasks that differ in their names, which are their arguments.
    fn new(home: &Path, program: &[u8], tasks: u32, nonce: u8) -> Self {
        let data = DataDir::at(home);
        let status = ApiClient::of(home).status();
        let spec = |n: u32| TaskSpec {
            name: format!("case-{n}"),
            inputs: Vec::new(),
            stdin: None,
            params: Vec::new(),
        };
        let table = TaskTable::of(vec!["{}".into()], (0..tasks).map(spec).collect());
        let (program, blocks) = objects::file(&Bytes::copy_from_slice(program));
        let mut blobs: Vec<_> = blocks.into_iter().map(|block| (block.cid, block.bytes)).collect();
        blobs.push((table.cid(), identity::canonical::encode(&table).into()));
        let issued = now();
        let order = Job {
            network: data.genesis().unwrap().expect("the node belongs to a network").network(),
            home: status.node,
            program: program.cid,
            table: table.cid(),
            tasks,
            engine: status.fingerprint,
            seed: Digest([0; 32]),
            limits: Limits::default(),
            placement: Placement::Fast,
            verification: Verification { k: 2, n: 2 },
            issued,
            expires: issued.after_ms(600_000),
            nonce: Digest([nonce; 32]),
            terms: protocol::Scheduling::default(),
            kind: protocol::Kind::Sweep,
            owner: None,
            command: None,
        };
        Self { order, table, blobs }
    }

    fn id(&self) -> JobId {
        self.order.id()
    }

    fn submit(&self, home: &Path, after: &[JobId]) -> Result<(), Code> {
        let owner = DataDir::at(home)
            .owner_key()
            .unwrap()
            .expect("the directory of a founder has the owner's key");
        let order = Signed::new(self.order.clone(), self.order.network, &owner);
        let submitted =
            ApiClient::of(home).try_submit_after(order, after.to_vec(), self.blobs.clone());
        submitted.map_err(|error| error.code)
    }

    fn keys(&self) -> Vec<TaskKey> {
        self.table.tasks().map(|task| self.order.key_of(&self.table, &task)).collect()
    }
}

/// The nodes of two owners. The first one is the validator; it is killed and returns.
struct Home {
    data: PathBuf,
    node: Option<Node>,
    _other: Node,
}

impl Home {
    fn up(dir: &Path) -> Self {
        let homes = found(dir, 2, 1, fast_blocks());
        let mut nodes = up_all(dir, &homes);
        nodes.iter_mut().for_each(|node| node.ready(2));
        let other = nodes.pop().unwrap();
        Self { data: homes[0].clone(), node: nodes.pop(), _other: other }
    }

    fn restart_after_kill(&mut self) {
        let data = self.node.take().expect("the node runs").kill();
        self.node.insert(Node::up(&data, &[], None)).ready(2);
    }

    fn api_client(&self) -> ApiClient {
        ApiClient::of(&self.data)
    }
}

/// The heights at which the tasks of a job became final. The events must run from the admission to
/// the end, each one once.
fn final_heights(events: &[JobEvent], job: JobId) -> BTreeMap<TaskIndex, Height> {
    assert!(
        matches!(events[0], JobEvent::Admitted { job: of, .. } if of == job),
        "{:?}",
        events[0]
    );
    let (mut agreed, mut final_heights) = (BTreeSet::new(), BTreeMap::new());
    for event in &events[1..] {
        match event {
            JobEvent::Admitted { .. } => panic!("the job is admitted twice"),
            JobEvent::Agreed { outcome, .. } => {
                assert!(agreed.insert(outcome.task), "{} is agreed on twice", outcome.task);
            }
            JobEvent::Final { tasks, height } => {
                for task in tasks {
                    assert!(agreed.contains(task), "{task} is final before it is agreed on");
                    assert_eq!(final_heights.insert(*task, *height), None, "{task} is final twice");
                }
            }
            JobEvent::Unsettled { task, why } => panic!("{task}: {why:?}"),
            _ => {}
        }
    }
    assert!(matches!(events.last(), Some(JobEvent::Finished { unsettled: 0, .. })));
    final_heights
}

#[test]
fn a_job_survives_a_kill_of_its_home_and_its_results_are_reused() {
    let dir = tempfile::tempdir().unwrap();
    let mut home = Home::up(dir.path());
    let echo = wat::parse_str(ECHO).unwrap();
    let sweep = Sweep::new(&home.data, &echo, TASKS, 1);
    sweep.submit(&home.data, &[]).unwrap();
    let next = Sweep::new(&home.data, &echo, 2, 2);
    next.submit(&home.data, &[sweep.id()]).unwrap();

    home.api_client().until_final(sweep.id(), MIDDLE);
    let detail = home.api_client().job(next.id());
    assert_eq!((detail.after, detail.drawn), (vec![sweep.id()], None));
    let held = format!("held until job {} has succeeded", sweep.id());
    assert_eq!(detail.tasks[0].state, TaskState::Waiting { why: held });
    home.restart_after_kill();

    let first_heights =
        final_heights(&home.api_client().events_until(sweep.id(), |_| false), sweep.id());
    assert_eq!(first_heights.len(), TASKS as usize);
    assert_eq!(
        final_heights(&home.api_client().events_until(next.id(), |_| false), next.id()).len(),
        2
    );
    // Events that the home restores from the receipt are the same.
    home.restart_after_kill();
    let repeated =
        final_heights(&home.api_client().events_until(sweep.id(), |_| false), sweep.id());
    assert_eq!(repeated, first_heights);

    let other = Sweep::new(&home.data, &echo, TASKS + 1, 3);
    let keys = other.keys();
    let known = until("all results to be here", || {
        let known = home.api_client().known_results(&keys);
        let (of_sweep, new) = known.split_at(TASKS as usize);
        assert_eq!(new, [None], "this task never ran");
        of_sweep.iter().all(Option::is_some).then_some(known)
    });
    let receipt = home.api_client().receipt(sweep.id());
    let report = receipt.verify(None).unwrap();
    for (task, known) in (0..).map(TaskIndex).zip(known.iter().flatten()) {
        assert_eq!((known.task, known.verification.k), (task, 2));
        // The held job ran the first two tasks again.
        let repeated = task.0 < 2 && known.job == next.id();
        assert!(repeated || known.job == sweep.id());
        assert!(repeated || known.height == report.settled[&task].height);
    }
}

#[test]
fn an_order_can_wait_only_for_known_jobs_and_ends_when_one_of_them_fails() {
    let dir = tempfile::tempdir().unwrap();
    let home = Home::up(dir.path());
    // This program finds no input, and ends with an error.
    let copy = fs::read(program(dir.path())).unwrap();
    let failing = Sweep::new(&home.data, &copy, 1, 1);
    let held = Sweep::new(&home.data, &copy, 2, 2);
    assert_eq!(held.submit(&home.data, &[failing.id()]), Err(Code::NotFound));
    assert_eq!(held.submit(&home.data, &[held.id()]), Err(Code::NotFound));
    assert_eq!(held.submit(&home.data, &[failing.id(); 65]), Err(Code::TooLarge));
    failing.submit(&home.data, &[]).unwrap();
    held.submit(&home.data, &[failing.id()]).unwrap();
    let events = home.api_client().events_until(held.id(), |_| false);
    let why = |event: &JobEvent| match event {
        JobEvent::Unsettled { why, .. } => Some(why.clone()),
        _ => None,
    };
    let reasons: Vec<_> = events.iter().filter_map(why).collect();
    assert_eq!(reasons, [NotAgreed::After(failing.id()), NotAgreed::After(failing.id())]);
    let report = home.api_client().receipt(held.id()).verify(None).unwrap();
    assert_eq!(report.unsettled.len(), 2);
    assert_eq!(
        home.api_client().known_results(&failing.keys()),
        [None],
        "a failure is never known"
    );
}
