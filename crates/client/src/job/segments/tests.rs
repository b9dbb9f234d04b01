//! From which states the tasks of a job resume.

#[path = "../../../../protocol/tests/fixture/mod.rs"]
mod fixture;

use super::*;
use crate::{
    data::DataDir,
    job::{
        reruns::Reruns,
        run_history::{LastEnd, RunHistory},
    },
};
use api::{
    ApiError, ClusterApi, Reply, StorageApi,
    request::{AnyAnswer, AnyRequest, Caller, RequestHandler},
};
use bytes::Bytes;
use fixture::{
    key, network,
    segments::{GENUINE, body},
};
use identity::Digest;
use objects::{Cid, Codec};
use protocol::{Finding, Height, JobId, Receipt, Time};

#[derive(Default)]
struct Node {
    evidence: Vec<EvidenceInfo>,
    lost_state: Option<u8>,
}

impl RequestHandler for Node {
    fn answer(&self, _: Caller, _: AnyRequest) -> Reply<'_, AnyAnswer> {
        Box::pin(async { Err(ApiError::new(Code::Unsupported, "no answer")) })
    }
}

impl ClusterApi for Node {}
impl StorageApi for Node {}

impl NodeApi for Node {
    fn evidence(&self) -> Reply<'_, Vec<EvidenceInfo>> {
        Box::pin(async { Ok(self.evidence.clone()) })
    }

    fn receipt(&self, _: JobId) -> Reply<'_, Bytes> {
        let bytes = Receipt::seal(body(&GENUINE[..3]), network(), &key(101)).encode();
        Box::pin(async move { Ok(Bytes::from(bytes)) })
    }

    fn blob(&self, cid: Cid) -> Reply<'_, Bytes> {
        let state = state_of(cid).filter(|state| Some(*state) != self.lost_state);
        let block = state.map(|state| Bytes::from(vec![state]));
        Box::pin(async { block.ok_or_else(|| ApiError::new(Code::ObjectUnavailable, "lost")) })
    }
}

fn state_of(cid: Cid) -> Option<u8> {
    (0..=u8::MAX).find(|state| Cid::of(Codec::Raw, &[*state]) == cid)
}

/// The state of each task that runs again.
async fn resumed(node: Node, body: &Body) -> Vec<Option<u8>> {
    let report = Receipt::seal(body.clone(), network(), &key(101)).verify(None).unwrap();
    let table = resumed_table(&node, body, &report, &HashSet::new(), &mut ()).await.unwrap();
    let state =
        |input: &protocol::Input| Checkpoints::state_path(&input.name).and(state_of(input.cid));
    table.rows().iter().map(|row| row.inputs.iter().find_map(state)).collect()
}

#[tokio::test]
async fn a_lost_state_costs_one_segment() {
    let body = body(&GENUINE[..3]);
    assert_eq!(resumed(Node::default(), &body).await, [Some(3)]);
    assert_eq!(resumed(Node { lost_state: Some(3), ..Node::default() }, &body).await, [Some(2)]);
}

#[tokio::test]
async fn a_task_resumes_before_its_first_refuted_segment_even_if_it_succeeded() {
    let body = body(&GENUINE);
    let refuting = |node: u8, segments: &[usize]| {
        let evidence = segments.iter().filter_map(|at| {
            let Outcome { job, task, .. } = body.outcomes[*at];
            let finding = Finding {
                node: key(node).public(),
                owner: key(node - 100).public(),
                cause: Cause::Refuted { job, task },
                tx: Digest::default(),
                height: Height(9),
                time: Time(9),
            };
            EvidenceInfo::of(finding, "a liar".into())
        });
        Node { evidence: evidence.collect(), lost_state: None }
    };
    assert_eq!(resumed(refuting(102, &[4, 2, 5]), &body).await, [Some(1)]);
    assert_eq!(resumed(refuting(102, &[0]), &body).await, [None]);
    assert!(
        resumed(refuting(104, &[2]), &body).await.is_empty(),
        "its result was not the final one"
    );
}

#[tokio::test]
async fn a_resumed_run_keeps_the_tasks_that_have_finished() {
    let node = Node::default();
    let body = body(&GENUINE[..3]);
    let history = RunHistory::of_job(&node, body.order.payload.id(), &body.genesis).await.unwrap();
    let (table, ends) = history.resumed(&node, &mut ()).await.unwrap();
    assert_eq!(ends, [LastEnd::NotAgreed, LastEnd::Successful(0, TaskIndex(1))]);
    let unfinished = body.table.segment(TaskIndex(0), &body.outcomes[4].outputs);
    assert_eq!(table.row_of(0), unfinished.row_of(0));
    assert_eq!(table.row_of(1), body.table.row_of(1));
    assert_eq!(history.successful_results(&ends, &body.genesis).missing(2), [0]);
}

#[tokio::test]
async fn a_resumed_run_keeps_the_results_that_were_known_before_its_job() {
    let node = Node::default();
    let Body { order, genesis, .. } = body(&GENUINE[..3]);
    let job = order.payload.id();
    let alone = RunHistory::of_job(&node, job, &genesis).await.unwrap();
    let mut known = alone.successful_results(&alone.ends(), &genesis);
    known.parts[0].tasks[0].0 = 2;
    let whole = fixture::standing::table(&["a", "b", "known", "lost"]).with_checkpoints();
    let dir = tempfile::tempdir().unwrap();
    let data = DataDir::at(dir.path());
    Reruns::of(&data).remember_run(&Digest::default(), &job, &whole, &known).unwrap();
    assert_eq!(Reruns::of(&data).latest_job(&Digest::default()), Some(job));

    let history = RunHistory::of_run(&node, job, &genesis, &data, &mut ()).await.unwrap();
    let (table, ends) = history.resumed(&node, &mut ()).await.unwrap();
    assert_eq!(table.row_of(2), whole.row_of(2));
    assert_eq!(history.successful_results(&ends, &genesis).missing(table.len()), [0, 3]);
}
