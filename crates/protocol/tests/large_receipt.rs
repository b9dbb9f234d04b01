//! A large receipt is written and verified part by part. The only test of this program reads the
//! peak memory of its process.

#![allow(clippy::unwrap_used)]

mod fixture;

use fixture::{key, network};
use identity::Signed;
use protocol::{
    Agreed, Agreements, Attempt, Body, CommitBatch, Commitment, Job, Member, Outcome, Part,
    Receipt, ReceiptDraft, Reveal, RevealBatch, Salt, TaskIndex, TaskSpec, TaskTable,
    commitment_of, port::Sequential, set_digest,
};

/// Enough for several windows, and for a second pass over the last ones.
const TASKS: u32 = 16_000;
const PART_TASKS: usize = 250;
const NODES: [u8; 4] = [102, 103, 104, 105];

fn body_without_parts() -> Body {
    let row = |task: u32| TaskSpec {
        name: task.to_string(),
        inputs: Vec::new(),
        stdin: None,
        params: Vec::new(),
    };
    let table = TaskTable::of(Vec::new(), (0..TASKS).map(row).collect());
    let job = Job { table: table.cid(), tasks: TASKS, ..fixture::order().payload };
    let first = Outcome { job: job.id(), outputs: Vec::new(), ..fixture::outcome(0) };
    Body {
        order: Signed::new(job, network(), &key(1)),
        table,
        outcomes: (0..TASKS)
            .map(|task| Outcome { task: TaskIndex(task), ..first.clone() })
            .collect(),
        parts: Vec::new(),
        unsettled: Vec::new(),
        dissent: Vec::new(),
        ..fixture::body()
    }
}

fn part_of(order: &Signed<Job>, outcomes: &[Outcome]) -> Part {
    let job = order.payload.id();
    let salt = Salt([7; 16]);
    let nodes = NODES.map(|node| key(node).public());
    let mut leaves = NODES.map(|_| (Vec::new(), Vec::new()));
    let mut tasks = Vec::new();
    for (task, outcome) in outcomes.iter().map(|outcome| (outcome.task, outcome.digest())) {
        let members = nodes.into_iter().zip((0..).map(Attempt)).map(|(node, attempt)| Member {
            node,
            attempt,
            hidden: commitment_of(&node, &salt, &outcome),
        });
        let members: Vec<_> = members.collect();
        let set = set_digest(&job, task, &members);
        for (&Member { attempt, hidden, .. }, (commits, reveals)) in members.iter().zip(&mut leaves)
        {
            commits.push(Commitment { task, attempt, hidden });
            reveals.push(Reveal { task, attempt, set, outcome, salt });
        }
        let sets = vec![members.iter().map(|member| member.attempt).collect()];
        tasks.push(Agreed {
            task,
            outcome,
            sets,
            skipped: Vec::new(),
            decided: false,
            first: None,
        });
    }
    let batches = leaves.into_iter().zip(NODES.map(key)).map(|((commits, reveals), key)| {
        (
            CommitBatch::sign(job, commits, network(), &key),
            RevealBatch::sign(job, reveals, network(), &key),
        )
    });
    let (commits, reveals) = batches.unzip();
    fixture::part_with(Agreements {
        order: order.clone(),
        commits,
        reveals,
        tasks,
        ..fixture::agreements()
    })
}

fn write() -> Vec<u8> {
    let body = body_without_parts();
    let parts = || body.outcomes.chunks(PART_TASKS).map(|some| part_of(&body.order, some));
    let mut draft = ReceiptDraft::default();
    let abridged = parts().map(|part| draft.add(part)).collect();
    let mut writer = draft.into_writer(Body { parts: abridged, ..body.clone() });
    parts().for_each(|part| writer.add(part.agreements));
    writer.seal(network(), &key(101))
}

fn peak_memory_bytes() -> u64 {
    let status = std::fs::read_to_string("/proc/self/status").unwrap();
    let line = status.lines().find(|line| line.starts_with("VmHWM:")).unwrap();
    line.split_whitespace().nth(1).unwrap().parse::<u64>().unwrap() * 1_024
}

#[test]
fn a_large_receipt_is_written_and_verified_in_little_memory() {
    // This loads the code.
    Receipt::verify_abridged(&fixture::receipt().encode(), |_| None, &Sequential).unwrap();
    let before = peak_memory_bytes();
    let (receipt, report) =
        Receipt::verify_abridged(&write(), |_| Some(network()), &Sequential).unwrap();
    let task_bytes = (peak_memory_bytes() - before) / u64::from(TASKS);
    // At this size, the buffers of fixed size are nearly half of it.
    assert!(task_bytes < 2_800, "{task_bytes} bytes for each task");
    assert_eq!(report.settled.len(), TASKS as usize);
    assert!(report.settled.values().all(|task| task.executors.len() == NODES.len()));
    assert!(receipt.body.outcomes == body_without_parts().outcomes);
}
