//! One example of each update of a flow, for the golden file of inputs.

use identity::{Digest, PublicKey};
use objects::{Cid, Codec};
use protocol::{
    JobId, Limits, NodeRequirements, TaskIndex, Time, Verification,
    flow::{
        FlowSpec, Offset, OrderTerms, SinkAddress, SinkSpec, SourceAddress, SourceSpec, Span,
        StageCode, StageInput, StageSpec, StageStep, StateFile, StepTask,
    },
};
use work::flow::{
    AcceptedStep, Append, Content, FlowOrder, FlowUpdate, Problem, RunState, TrialStart,
};

fn spec(code: &StageCode) -> Box<FlowSpec> {
    let from = SourceAddress::Mqtt { url: "mqtt://broker/a".into(), password: Some("pw".into()) };
    let input = StageInput { stream: "in".into(), key: Some("k".into()) };
    let to = SinkAddress::Files { path: "/{date}".into() };
    Box::new(FlowSpec {
        sources: [("in".into(), SourceSpec::of(from))].into(),
        stages: [("a".into(), StageSpec::of(code.clone(), vec![input]))].into(),
        sinks: [("out".into(), SinkSpec::of("a".into(), to))].into(),
        ..FlowSpec::default()
    })
}

pub(crate) fn updates(job: JobId, node: PublicKey) -> Vec<FlowUpdate> {
    let cid = Cid::of(Codec::Raw, b"file");
    let (code, offset) = (StageCode::of("a.py", cid), Offset { lines: 1, bytes: 2 });
    let (content, state) = (Content { cid, size: offset }, Some(StateFile { cid, size_bytes: 3 }));
    let (stage, sink) = (|| "a".to_string(), || "out".to_string());
    let tasks = vec![StepTask {
        shard: 0,
        job,
        task: TaskIndex(4),
        signers: vec![node],
        stdin: cid,
        state_before: None,
        state_after: state,
        result: Digest([5; 32]),
        lines: 1,
    }];
    let inputs = vec![Span { start: Offset::default(), end: offset }];
    let step = AcceptedStep {
        stage: stage(),
        epoch: 1,
        number: 2,
        step: StageStep { inputs, version: 1, tasks: tasks.clone(), is_last: true },
        is_early: false,
        output: content,
        late: content,
        dead: content,
        watermarks: vec![(0, -1)],
        fuel: 6,
        ignored_file: Some("f".into()),
        remarks: Default::default(),
        first_unread_step: Some(3),
    };
    let append = Append {
        source: "in".into(),
        number: 1,
        rewind: Some(offset),
        lines: content,
        dead: content,
        position: "p".into(),
        origin: "o".into(),
        ended: true,
    };
    let (limits, needs) = (Limits::default(), NodeRequirements::default());
    let terms =
        OrderTerms { program: cid, verification: Verification::SINGLE, limits, needs, price: None };
    let (issued, expires) = (Time(1), Time(2));
    let order = FlowOrder { job, terms, issued, expires, finished: None, receipt: None };
    let problem = Problem { is_permanent: true, message: "m".into(), next: Some("n".into()) };
    let (cursors, states) = (vec![offset], vec![state]);
    let trial =
        TrialStart { stage: stage(), epoch: 1, code: code.clone(), step: 2, cursors, states };
    vec![
        FlowUpdate::Start { spec: spec(&code), machine: node },
        FlowUpdate::Remove,
        FlowUpdate::SetState(RunState::Paused),
        FlowUpdate::Tune(spec(&code)),
        FlowUpdate::Order { number: 1, order: Box::new(order) },
        FlowUpdate::Append(Box::new(append)),
        FlowUpdate::Step(Box::new(step)),
        FlowUpdate::Confirm { stage: stage(), epoch: 1, first: 2, steps: vec![tasks] },
        FlowUpdate::Refute { stage: stage(), epoch: 1, step: 2 },
        FlowUpdate::Delivered { sink: sink(), correction: 1, offset, closed: true },
        FlowUpdate::TakenBack { sink: sink(), correction: 1 },
        FlowUpdate::Seal { stream: stage(), first: 256, corrections: 1, cid },
        FlowUpdate::Trim,
        FlowUpdate::Problem { part: stage(), problem: Some(problem) },
        FlowUpdate::SetCode { stage: stage(), version: 1, code: Box::new(code) },
        FlowUpdate::Try(Box::new(trial)),
        FlowUpdate::Swap { stage: stage() },
        FlowUpdate::DropTrial { stage: stage() },
        FlowUpdate::Reopen { source: "in".into() },
    ]
}
