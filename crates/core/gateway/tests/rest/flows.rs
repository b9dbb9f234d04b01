//! Tests the requests about flows, and has the fake node's answers to them.

use super::{
    assert_fails,
    fake::{TestServer, job},
    request_of_type, send_raw,
};
use api::{
    Code, FlowInfo, FlowNotice, FlowOrderInfo, FlowState, LineRange, LineTrace, NoticeLevel,
    SinkInfo, StageInfo, StepDifference, StreamInfo, StreamLines, StreamPage, TracedBatch,
    TracedStep, TracedTask, TrialComparison, path,
    request::{
        call,
        list::{AppendLines, StartFlow},
    },
};
use identity::PublicKey;
use objects::{Cid, Codec};
use protocol::{
    Height, TaskIndex, Time, Verification,
    flow::{
        FlowSpec, SinkAddress, SinkSpec, SourceAddress, SourceSpec, StageCode, StageInput,
        StageSpec, StateFile,
    },
};

fn cid() -> Cid {
    Cid::of(Codec::Raw, b"program")
}

fn code() -> StageCode {
    StageCode { rules: Some(cid()), ..StageCode::of("minute.py", cid()) }
}

pub(crate) fn spec() -> FlowSpec {
    let stage = StageSpec::of(code(), vec![StageInput { stream: "a".into(), key: None }]);
    let to = SinkAddress::Files { path: "/out/{date}.txt".into() };
    FlowSpec {
        sources: [("a".into(), SourceSpec::of(SourceAddress::Api {}))].into(),
        stages: [("b".into(), stage)].into(),
        sinks: [("c".into(), SinkSpec::of("b".into(), to))].into(),
        ..FlowSpec::default()
    }
}

pub(crate) fn info(name: String, spec: FlowSpec) -> FlowInfo {
    let stream = StreamInfo {
        name: "a".into(),
        lines: 9,
        bytes: 90,
        dropped_lines: 1,
        agreed_lines: 8,
        lines_per_second: 2,
        backlog_bytes: 10,
        corrections: 0,
        ended: false,
    };
    let stage = StageInfo {
        name: "b".into(),
        code: code(),
        version: 2,
        verification: Verification::SINGLE,
        steps: 3,
        lag_lines: 1,
        lag_ms: 20,
        watermark_ms: Some(-5),
        late_lines: 1,
        dead_lines: 1,
        fuel: 1_000,
        state_bytes: 7,
    };
    let (part, message) = (Some("c".into()), "the disk is full".into());
    FlowInfo {
        name,
        id: "id".into(),
        state: FlowState::Running,
        spec,
        started: Time(1),
        now: Time(2),
        machine: PublicKey([3; 32]),
        streams: vec![stream],
        stages: vec![stage],
        sinks: vec![SinkInfo { name: "c".into(), lines: 4, lag_lines: 1, lag_ms: 5 }],
        notices: vec![FlowNotice { level: NoticeLevel::Retrying, part, message, next: None }],
        open_orders: 1,
    }
}

pub(crate) fn page() -> StreamPage {
    let lines = StreamLines { first_line: 3, time: Time(1), unverified: true, text: "x\n".into() };
    let batches = vec![lines];
    StreamPage { kept_lines: Some(2), batches, after: 3, corrections: 1, more: false, ended: false }
}

pub(crate) fn trace() -> LineTrace {
    let lines = |stream: &str| LineRange { stream: stream.into(), first_line: 1, count: 2 };
    let task = TracedTask {
        shard: 0,
        job: job(),
        task: TaskIndex(0),
        signers: vec![PublicKey([3; 32])],
        stdin: cid(),
        state_before: None,
        state_after: Some(StateFile { cid: cid(), size_bytes: 7 }),
        unverified: false,
        height: Some(Height(4)),
    };
    let step = TracedStep {
        stage: "b".into(),
        number: 1,
        inputs: vec![lines("a")],
        version: 1,
        code: Some(code()),
        version_since: Some(api::VersionStart { step: 1, line: 1 }),
        tasks: vec![task],
    };
    let batches = vec![
        TracedBatch { lines: lines("b"), time: Time(2), origin: None, step: Some(step) },
        TracedBatch { lines: lines("a"), time: Time(1), origin: Some("a.csv".into()), step: None },
    ];
    LineTrace { stream: "b".into(), line: 1, text: "x".into(), batches, incomplete: false }
}

pub(crate) fn comparison() -> TrialComparison {
    let step = StepDifference { step: 1, only_running: vec!["x".into()], only_trial: Vec::new() };
    TrialComparison { steps: 2, differing_steps: 1, behind_lines: 0, differences: vec![step] }
}

pub(crate) fn orders() -> Vec<FlowOrderInfo> {
    vec![FlowOrderInfo {
        job: job(),
        program: cid(),
        verification: Verification::SINGLE,
        issued: Time(1),
        expires: Time(2),
        receipt: Some(cid()),
    }]
}

fn lines(text: &str) -> AppendLines {
    let (flow, source) = ("f".into(), "a".into());
    AppendLines { flow, source, text: text.into(), base64: None, sequence: None, end: false }
}

#[tokio::test]
async fn a_flow_and_its_lines_arrive_as_the_client_sent_them() {
    let server = TestServer::start().await;
    let started = call(&server.client(), StartFlow { flow: "f".into(), spec: spec().into() }).await;
    assert_eq!(started, Ok(info("f".into(), spec())));
    let long = "x".repeat(path::REQUEST_BYTES + 1);
    let sent = AppendLines { sequence: Some(("me".into(), 7)), end: true, ..lines(&long) };
    call(&server.client(), sent.clone()).await.unwrap();
    assert!(server.node.recorded.lock().unwrap().appended == [sent]);
}

#[tokio::test]
async fn a_body_of_another_type_than_json_has_the_lines_themselves() {
    let server = TestServer::start().await;
    let post = async |query: &str, media: &str, body: &[u8]| {
        let path = format!("/v1/flows/f/sources/a{query}");
        send_raw(server.addr(), &request_of_type("POST", &path, media, body)).await
    };
    let like_a_request = r#"{"text":"a"}"#;
    // This is the type that curl sends.
    post("", "application/x-www-form-urlencoded", like_a_request.as_bytes()).await;
    post("?end=true", "text/csv", b"caf\xe9").await;
    post("?end=true", "Application/JSON; charset=utf-8", like_a_request.as_bytes()).await;
    assert_fails(&post("?ende=true", "text/plain", b"a").await, 400, Code::Malformed);
    let refusal = post("", path::JSON, br#"{"price":1}"#).await;
    assert_fails(&refusal, 400, Code::Malformed);
    assert!(refusal.contains("Content-Type: text/plain"), "{refusal}");
    let expected = [
        lines(like_a_request),
        AppendLines { base64: Some("Y2Fm6Q==".into()), end: true, ..lines("") },
        AppendLines { end: true, ..lines("a") },
    ];
    assert_eq!(server.node.recorded.lock().unwrap().appended, expected);
}
