//! Tests whole calls against a scripted REST API, with a paused clock.

use crate::{
    Chunks, Endpoint, Rest, RestRequest, Timeouts,
    error::{CODE_TRAILER, RichStatus},
    pb::{self, job_event::Event},
    session::{collect, whole},
};
use api::{
    ApiError, Code, JobOrder, Reply, TaskResult, event_line, path,
    request::{Caller, Scope},
};
use bytes::{Buf, Bytes};
use futures::{FutureExt, Stream, StreamExt, future, stream};
use http_body_util::{BodyExt, StreamBody};
use hyper::{Request, Response, body::Frame};
use identity::PublicKey;
use objects::{Cid, Codec};
use prost::Message;
use protocol::{End, JobEvent, NotAgreed, Output, TaskIndex, port::Answer};
use serde_json::json;
use std::{
    sync::{
        Arc, Mutex,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};
use tokio::{
    sync::Notify,
    time::{Instant, sleep},
};
use tonic::{Status, body::Body};

const TIMEOUTS: Timeouts =
    Timeouts { silence: Duration::from_secs(60), unread: Duration::from_secs(600) };

/// A REST API that gives every request the same answer.
struct ScriptedRest {
    caller: Caller,
    answer: Box<dyn Fn() -> Result<Chunks, ApiError> + Send + Sync>,
    /// Method, path and range of each complete request, and its body.
    requests: Mutex<Vec<(String, Bytes)>>,
    revoked: Notify,
}

impl Rest for ScriptedRest {
    fn caller(&self) -> &Caller {
        &self.caller
    }

    fn send(&self, RestRequest { method, path, range, body }: RestRequest) -> Reply<'_, Chunks> {
        async move {
            let body = collect(body, usize::MAX).await?;
            let line = format!("{method} {path} {}", range.unwrap_or_default());
            self.requests.lock().unwrap().push((line.trim_end().into(), body));
            (self.answer)()
        }
        .boxed()
    }

    fn ended(&self) -> Answer<'_, ApiError> {
        self.revoked.notified().map(|()| ApiError::new(Code::Unauthorized, "revoked")).boxed()
    }
}

fn rest(
    answer: impl Fn() -> Result<Chunks, ApiError> + Send + Sync + 'static,
) -> Arc<ScriptedRest> {
    let (requests, revoked) = (Mutex::default(), Notify::new());
    Arc::new(ScriptedRest { caller: Caller::owner(), answer: Box::new(answer), requests, revoked })
}

fn answering(json: serde_json::Value) -> Arc<ScriptedRest> {
    rest(move || Ok(whole(json.to_string().into())))
}

fn refusing() -> Arc<ScriptedRest> {
    rest(|| Err(ApiError::new(Code::MissingObject, "no \u{1b}[2Jprogram").next("upload it")))
}

/// Sends one event, and then nothing forever.
fn waiting() -> Arc<ScriptedRest> {
    let line = Bytes::from(event_line::encode(&Ok(JobEvent::Paused)));
    rest(move || Ok(whole(line.clone()).chain(stream::pending()).boxed()))
}

fn cid() -> Cid {
    Cid::of(Codec::Raw, b"content")
}

fn watch_request() -> pb::WatchJobRequest {
    pb::WatchJobRequest { job: cid().to_string() }
}

fn file_request() -> pb::FileRequest {
    pb::FileRequest { cid: cid().to_string(), ..Default::default() }
}

fn framed(message: &impl Message) -> Bytes {
    let bytes = message.encode_to_vec();
    [&[0][..], &(bytes.len() as u32).to_be_bytes(), &bytes].concat().into()
}

async fn start(
    rest: &Arc<ScriptedRest>,
    method: &str,
    timeout: Option<&str>,
    body: impl Stream<Item = Result<Bytes, &'static str>> + Send + 'static,
) -> Response<Body> {
    let mut request = Request::post(format!("/polity.v1.{method}"));
    if let Some(timeout) = timeout {
        request = request.header("grpc-timeout", timeout);
    }
    let body = StreamBody::new(body.map(|data| data.map(Frame::data)).boxed());
    let rest: Arc<dyn Rest> = rest.clone();
    Endpoint::new(TIMEOUTS).await.answer(request.body(body).unwrap(), Ok(Some(rest))).await
}

async fn call(rest: &Arc<ScriptedRest>, method: &str, message: &impl Message) -> Response<Body> {
    start(rest, method, None, stream::iter([Ok(framed(message))])).await
}

/// The complete messages of an answer, and its status.
async fn finish<M: Message + Default>(response: Response<Body>) -> (Vec<M>, Status) {
    let (head, body) = response.into_parts();
    let body = body.collect().await.unwrap();
    let status = Status::from_header_map(body.trailers().unwrap_or(&head.headers)).unwrap();
    let (mut bytes, mut messages) = (body.to_bytes(), Vec::new());
    while bytes.len() >= 5 {
        bytes.advance(1);
        let length = bytes.get_u32() as usize;
        if length > bytes.len() {
            break;
        }
        messages.push(M::decode(bytes.split_to(length)).unwrap());
    }
    (messages, status)
}

async fn status_of(response: Response<Body>) -> Status {
    finish::<()>(response).await.1
}

#[track_caller]
fn assert_fails(status: &Status, grpc_code: tonic::Code, code: &str, text: &str) {
    let stable = status.metadata().get(CODE_TRAILER).map(|value| value.to_str().unwrap());
    assert_eq!((status.code(), stable), (grpc_code, Some(code)), "{status}");
    assert!(status.message().contains(text), "{status}");
}

fn request_lines(rest: &ScriptedRest) -> Vec<String> {
    rest.requests.lock().unwrap().iter().map(|(line, _)| line.clone()).collect()
}

#[tokio::test]
async fn every_field_of_an_order_reaches_the_rest_api() {
    let (cid, key) = (cid().to_string(), PublicKey([3; 32]).to_string());
    let one = |name: &str, value: &str| [(name.to_string(), value.to_string())].into();
    let request = pb::OrderJobRequest {
        program: "python".into(),
        kind: pb::JobKind::Private.into(),
        arguments: vec!["{x}".into()],
        inputs: one("lib.py", &cid),
        environment: one("MODE", "fast"),
        tasks: vec![pb::TaskOrder {
            name: Some("a".into()),
            inputs: one("a.csv", &cid),
            stdin: Some(cid.clone()),
            parameters: one("x", "1"),
        }],
        verify: Some("2of3".into()),
        placement: pb::Placement::Sealed.into(),
        seed: Some("s".into()),
        limits: Some(pb::TaskLimits {
            fuel: Some(1),
            memory_bytes: Some(2),
            output_bytes: Some(3),
            wall_ms: Some(4),
        }),
        timeout_ms: Some(5),
        after: vec![cid.clone()],
        priority: pb::Priority::Low.into(),
        deadline: Some(prost_types::Timestamp { seconds: 6, nanos: 7_000_000 }),
        needs: Some(pb::NodeRequirements {
            labels: one("site", "north"),
            arch: Some("x86_64".into()),
            cpus: 8,
            gpus: 9,
            disk_bytes: 10,
            owners: vec![key.clone()],
            nodes: vec![key.clone()],
            near_ms: Some(11),
            node_class: pb::NodeClass::Internal.into(),
            min_trust: Some(2),
            measured_boot: true,
        }),
        price: Some("20".into()),
        budget: Some("0.5".into()),
        idempotency_key: Some("k".into()),
        segments: Some(12),
        state_limit_bytes: Some(13),
        upload: Some("u".into()),
        input_places: [("a".into(), "data/a".into()), ("b".into(), String::new())].into(),
    };
    let expected = json!({
        "program": "python", "kind": "private", "arguments": ["{x}"], "inputs": {"lib.py": cid},
        "environment": {"MODE": "fast"},
        "tasks": [{"name": "a", "inputs": {"a.csv": cid}, "stdin": cid, "parameters": {"x": "1"}}],
        "verify": "2of3", "placement": "sealed", "seed": "s",
        "limits": {"fuel": 1, "memory_bytes": 2, "output_bytes": 3, "wall_ms": 4},
        "timeout_ms": 5, "after": [cid], "priority": "low", "deadline": 6_007,
        "needs": {
            "labels": {"site": "north"}, "arch": "x86_64", "cpus": 8, "gpus": 9, "disk_bytes": 10,
            "owners": [key], "nodes": [key], "near_ms": 11, "class": "internal", "min_trust": 2,
            "measured_boot": true
        },
        "price": "20", "budget": "0.5", "idempotency_key": "k", "upload": "u",
        "segments": 12, "state_limit_bytes": 13,
        "input_places": {"a": "data/a", "b": null}
    });
    let least = pb::OrderJobRequest { program: cid.clone(), ..Default::default() };
    for (request, expected) in [(request, expected), (least, json!({"program": cid}))] {
        let rest = refusing();
        call(&rest, "Jobs/OrderJob", &request).await;
        let (line, body) = rest.requests.lock().unwrap().remove(0);
        assert_eq!(line, "POST /v1/jobs");
        let expected: JobOrder = serde_json::from_str(&expected.to_string()).unwrap();
        assert_eq!(serde_json::from_slice::<JobOrder>(&body).unwrap(), expected);
    }
}

#[tokio::test]
async fn a_bad_field_is_refused_by_its_name() {
    let valid = || pb::OrderJobRequest { program: "python".into(), ..Default::default() };
    let task = pb::TaskOrder { inputs: [("a".into(), "b".into())].into(), ..Default::default() };
    let needs = Some(pb::NodeRequirements { cpus: 65_536, ..Default::default() });
    let deadline = Some(prost_types::Timestamp { seconds: -1, nanos: 0 });
    for (request, field) in [
        (pb::OrderJobRequest::default(), "program: it is missing"),
        (pb::OrderJobRequest { priority: 77, ..valid() }, "priority: "),
        (pb::OrderJobRequest { verify: Some("2 of 3".into()), ..valid() }, "verify: "),
        (pb::OrderJobRequest { tasks: vec![task], ..valid() }, "tasks[0].inputs[\"a\"]: "),
        (pb::OrderJobRequest { needs, ..valid() }, "needs.cpus: "),
        (pb::OrderJobRequest { deadline, ..valid() }, "deadline: "),
    ] {
        let rest = refusing();
        let status = status_of(call(&rest, "Jobs/OrderJob", &request).await).await;
        assert_fails(&status, tonic::Code::InvalidArgument, "malformed", field);
        assert!(request_lines(&rest).is_empty());
    }
}

#[tokio::test]
async fn every_error_has_a_status_a_stable_code_and_a_next_step() {
    let rest = refusing();
    let status = status_of(call(&rest, "Jobs/WatchJob", &watch_request()).await).await;
    let text = "no [2Jprogram; next: upload it";
    assert_fails(&status, tonic::Code::FailedPrecondition, "missing_object", text);
    let detail = RichStatus::decode(status.details()).unwrap().details.remove(0);
    let detail = pb::Error::decode(&detail.value[..]).unwrap();
    assert_eq!((&*detail.code, &*detail.next), ("missing_object", "upload it"));

    for method in ["Jobs/Later", "Later/Call"] {
        let status = status_of(call(&rest, method, &()).await).await;
        assert_fails(&status, tonic::Code::Unimplemented, "unsupported", "update the node");
    }
    let damaged = stream::iter([Ok(Bytes::from_static(&[0, 0, 0, 0, 1, 0xff]))]);
    let status = status_of(start(&rest, "Jobs/GetJob", None, damaged).await).await;
    assert_fails(&status, tonic::Code::InvalidArgument, "malformed", "polity.proto");

    let long = "é".repeat(10_000);
    let wordy = crate::error::status(ApiError::new(Code::Refused, &long).next(&long));
    let headers = wordy.into_http::<()>().into_parts().0.headers;
    let size_bytes: usize = headers.iter().map(|(_, value)| value.len() + 64).sum();
    assert!(size_bytes < 8 << 10, "{size_bytes}");
}

#[tokio::test]
async fn an_oversized_message_is_refused_when_its_length_arrives() {
    let announcing = |length: usize| {
        let prefix = Bytes::from([&[0][..], &(length as u32).to_be_bytes()].concat());
        stream::iter([Ok(prefix)]).chain(stream::pending())
    };
    let owner = refusing();
    let mut reader = refusing();
    Arc::get_mut(&mut reader).unwrap().caller = Caller::with(Scope::Read);
    for (rest, method, limit) in [
        (&owner, "Jobs/OrderJob", path::ORDER_BYTES),
        (&owner, "Names/SetName", path::REQUEST_BYTES),
        (&reader, "Jobs/OrderJob", path::REQUEST_BYTES),
        (&reader, "Files/PutFile", path::REQUEST_BYTES),
        (&reader, "Keys/SetKey", path::REQUEST_BYTES),
    ] {
        let status = status_of(start(rest, method, None, announcing(limit + 1)).await).await;
        assert_fails(&status, tonic::Code::ResourceExhausted, "too_large", &limit.to_string());
    }
    let piece = pb::UploadRequest { data: Bytes::from_static(b"a"), upload: None };
    let body = stream::iter([Ok(framed(&piece))]).chain(announcing(17 << 20));
    let status = status_of(start(&owner, "Files/UploadFile", None, body).await).await;
    assert_fails(&status, tonic::Code::ResourceExhausted, "too_large", "in pieces");
    assert!(request_lines(&owner).is_empty() && request_lines(&reader).is_empty());
}

#[tokio::test(start_paused = true)]
async fn only_a_complete_upload_is_stored() {
    let rest = answering(json!({"cid": cid().to_string(), "size_bytes": 2}));
    let piece = |data: &'static str, upload: Option<&str>| {
        Ok(framed(&pb::UploadRequest { data: data.into(), upload: upload.map(Into::into) }))
    };
    let upload = async |body: futures::stream::BoxStream<'static, _>| {
        finish::<pb::StoredFile>(start(&rest, "Files/UploadFile", None, body).await).await
    };
    let cancelled = stream::iter([piece("a", None), Err("reset")]);
    assert_fails(&upload(cancelled.boxed()).await.1, tonic::Code::Unavailable, "cut", "reset");
    let silent = stream::iter([piece("a", None)]).chain(stream::pending());
    assert_fails(&upload(silent.boxed()).await.1, tonic::Code::Unavailable, "cut", "too long");
    let late = stream::iter([piece("a", None), piece("b", Some("secret"))]);
    assert_fails(&upload(late.boxed()).await.1, tonic::Code::InvalidArgument, "malformed", "first");
    assert!(request_lines(&rest).is_empty());

    let private = stream::iter([piece("a", Some("x/y")), piece("b", None)]);
    assert_eq!(upload(private.boxed()).await.0[0].size_bytes, 2);
    let sent = ("POST /v1/uploads/x%2Fy".to_string(), Bytes::from_static(b"ab"));
    assert_eq!(*rest.requests.lock().unwrap(), [sent]);
}

#[tokio::test]
async fn files_are_read_by_path_range_or_private_job() {
    let rest = rest(|| Ok(whole(vec![7; 4_000_001].into())));
    let (chunks, status) =
        finish::<pb::Chunk>(call(&rest, "Files/DownloadFile", &file_request()).await).await;
    let size_bytes: usize = chunks.iter().map(|chunk| chunk.data.len()).sum();
    assert_eq!((chunks.len(), size_bytes, status.code()), (16, 4_000_001, tonic::Code::Ok));
    let part = pb::FileRequest { path: "/a b/c?/".into(), offset: 5, length: 2, ..file_request() };
    let private = pb::FileRequest { private_job: Some(cid().to_string()), ..file_request() };
    for request in [part, private] {
        let status = status_of(call(&rest, "Files/GetFile", &request).await).await;
        assert_fails(&status, tonic::Code::ResourceExhausted, "too_large", "DownloadFile");
    }
    let cid = cid();
    let expected = [
        format!("GET /v1/files/{cid}"),
        format!("GET /v1/files/{cid}/a%20b/c%3F bytes=5-6"),
        format!("GET /v1/jobs/{cid}/files/{cid}"),
    ];
    assert_eq!(request_lines(&rest), expected);
}

#[tokio::test]
async fn a_listing_is_decoded_wherever_its_bytes_are_split() {
    let entry = |name| json!({"name": name, "cid": cid().to_string(), "dag_bytes": 12});
    let text = json!([entry("{a},\"]"), entry("é")]).to_string();
    let bytes: Vec<_> = text.bytes().map(|byte| Ok(Bytes::from(vec![byte]))).collect();
    let rest = rest(move || Ok(stream::iter(bytes.clone()).boxed()));
    let request = pb::ListDirectoryRequest { cid: cid().to_string(), path: String::new() };
    let response = call(&rest, "Files/ListDirectory", &request).await;
    let (entries, status) = finish::<pb::DirectoryEntry>(response).await;
    let names: Vec<_> = entries.iter().map(|entry| (&*entry.name, entry.dag_bytes)).collect();
    assert_eq!((names, status.code()), (vec![("{a},\"]", 12), ("é", 12)], tonic::Code::Ok));
    assert_eq!(request_lines(&rest), [format!("GET /v1/files/{}/", cid())]);
}

#[tokio::test]
async fn a_stream_of_events_is_ok_only_if_the_job_has_finished() {
    let why = NotAgreed::Cancelled;
    let first = Ok(JobEvent::UnsettledRange { from: TaskIndex(3), count: 9, why });
    let finished = Ok(JobEvent::Finished { settled: 3, unsettled: 9, receipt: cid() });
    let stopping = Err(ApiError::new(Code::Internal, "the disk has failed"));
    for (last, count, code) in [
        (Some(finished), 2, tonic::Code::Ok),
        (Some(stopping), 1, tonic::Code::Internal),
        (None, 1, tonic::Code::Unavailable),
    ] {
        let events = [first.clone()].into_iter().chain(last);
        let lines: Bytes = events.flat_map(|event| event_line::encode(&event)).collect();
        let rest = rest(move || Ok(whole(lines.clone())));
        let response = call(&rest, "Jobs/WatchJob", &watch_request()).await;
        let (events, status) = finish::<pb::JobEvent>(response).await;
        assert_eq!((events.len(), status.code()), (count, code));
        let Some(Event::Unsettled(range)) = &events[0].event else { panic!("{events:?}") };
        let reason = range.why.as_ref().unwrap().reason();
        assert_eq!((range.first, range.tasks, reason), (3, 9, pb::not_agreed::Reason::Cancelled));
    }
}

#[tokio::test]
async fn a_page_of_results_fits_into_the_default_limit_of_clients() {
    let result = |task| TaskResult {
        task: TaskIndex(task),
        name: "a".into(),
        end: End::Exit(0),
        height: None,
        fuel: 1,
        stdout: cid(),
        stderr: cid(),
        outputs: vec![Output { path: "p".repeat(1_200_000), cid: cid(), size_bytes: 1 }],
    };
    for (tasks, count, next) in [(vec![10], 1, 1_010), (vec![10, 11, 15], 2, 15)] {
        let rest = answering(json!(tasks.into_iter().map(result).collect::<Vec<_>>()));
        let request = pb::ListResultsRequest { job: cid().to_string(), first: 10 };
        let response = call(&rest, "Jobs/ListResults", &request).await;
        let page = finish::<pb::ListResultsResponse>(response).await.0.remove(0);
        assert_eq!((page.results.len(), page.next), (count, next));
    }
}

#[tokio::test(start_paused = true)]
async fn a_deadline_ends_a_call_in_each_of_its_phases() {
    let exceeded = |status: Status| {
        assert_fails(&status, tonic::Code::DeadlineExceeded, "deadline_exceeded", "more time");
    };
    let (rest, began) = (waiting(), Instant::now());
    let message = || stream::iter([Ok(framed(&watch_request()))]);
    exceeded(status_of(start(&rest, "Jobs/CancelJob", Some("0n"), message()).await).await);
    exceeded(status_of(start(&rest, "Jobs/CancelJob", Some("1S"), stream::pending()).await).await);
    assert!(request_lines(&rest).is_empty());
    exceeded(status_of(start(&rest, "Jobs/CancelJob", Some("2S"), message()).await).await);
    let response = start(&rest, "Jobs/WatchJob", Some("4S"), message()).await;
    let (events, status) = finish::<pb::JobEvent>(response).await;
    exceeded(status);
    assert_eq!((events.len(), began.elapsed().as_secs(), Arc::strong_count(&rest)), (1, 7, 1));

    let status = status_of(start(&rest, "Jobs/WatchJob", Some("soon"), message()).await).await;
    assert_fails(&status, tonic::Code::InvalidArgument, "malformed", "grpc-timeout");
}

#[tokio::test(start_paused = true)]
async fn a_quiet_stream_stays_until_its_grant_ends_or_its_client_leaves() {
    let rest = waiting();
    let response = call(&rest, "Jobs/WatchJob", &watch_request()).await;
    let revoke = async {
        sleep(TIMEOUTS.unread * 3).await;
        rest.revoked.notify_waiters();
    };
    let ((events, status), ()) = future::join(finish::<pb::JobEvent>(response), revoke).await;
    assert_fails(&status, tonic::Code::Unauthenticated, "unauthorized", "revoked");
    assert_eq!(events.len(), 1);

    drop(call(&rest, "Jobs/WatchJob", &watch_request()).await);
    sleep(Duration::from_millis(1)).await;
    assert_eq!(Arc::strong_count(&rest), 1);
}

#[tokio::test(start_paused = true)]
async fn a_client_that_does_not_read_holds_one_message_and_only_for_a_while() {
    let taken = Arc::new(AtomicUsize::new(0));
    let counter = taken.clone();
    let rest = rest(move || {
        let counter = counter.clone();
        let endless = stream::repeat_with(move || {
            counter.fetch_add(1, Ordering::Relaxed);
            Ok(Bytes::from(vec![7; 100_000]))
        });
        Ok(endless.boxed())
    });
    let response = call(&rest, "Files/DownloadFile", &file_request()).await;
    sleep(TIMEOUTS.unread / 2).await;
    assert!(Arc::strong_count(&rest) > 1, "it still counts against the caller's limits");
    sleep(TIMEOUTS.unread).await;
    assert_eq!((taken.load(Ordering::Relaxed), Arc::strong_count(&rest)), (1, 1));
    assert_fails(&status_of(response).await, tonic::Code::Unavailable, "cut", "read nothing");
}

#[tokio::test(start_paused = true)]
async fn a_watch_of_keys_continues_from_each_cursor() {
    let polls = AtomicUsize::new(0);
    let rest = rest(move || match polls.fetch_add(1, Ordering::Relaxed) {
        2 => Err(ApiError::new(Code::CursorExpired, "too old")),
        poll => {
            let guarantee = "sequential";
            let key = json!({
                "key": "run/a", "base64": "/w==", "version": poll + 1, "consistency": "ledger",
                "guarantee": guarantee
            });
            let updates =
                json!({"keys": [key], "cursor": poll.to_string(), "guarantee": guarantee});
            Ok(whole(updates.to_string().into()))
        }
    });
    let request = pb::WatchKeysRequest { key: "run/".into(), cursor: None };
    let (updates, status) =
        finish::<pb::KeyUpdates>(call(&rest, "Keys/WatchKeys", &request).await).await;
    assert_fails(&status, tonic::Code::OutOfRange, "cursor_expired", "too old");
    let key = &updates[1].keys[0];
    assert_eq!((key.value(), key.version), (&[0xff][..], 2));
    assert_eq!(key.guarantee(), pb::Guarantee::Sequential);
    let queries = ["wait_ms=0", "cursor=0", "cursor=1"];
    let expected = queries.map(|query| format!("GET /v1/kv/changes?key=run/&{query}"));
    assert_eq!(request_lines(&rest), expected);
}
