//! Jobs that are ordered as JSON, completed and signed by the node.

use crate::test_network::{Node, api_client::ApiClient, found, program};
use api::{
    Code, JobOrder, TaskOrder,
    request::list::{GetJob, ListResults, OrderJob},
};
use bytes::Bytes;
use objects::{Cid, Codec};
use protocol::{End, JobEvent, Params, TaskIndex, Verification};
use std::{fs, path::PathBuf};

/// One node of one owner.
struct Lab {
    dir: tempfile::TempDir,
    home: PathBuf,
}

impl Lab {
    fn new() -> Self {
        let dir = tempfile::tempdir().unwrap();
        let home = found(dir.path(), 1, 1, Params::default()).remove(0);
        Self { dir, home }
    }

    fn up(&self) -> (Node, ApiClient) {
        let genesis = self.dir.path().join("genesis.polity");
        let mut node = Node::up(&self.home, &["--genesis", genesis.to_str().unwrap()], None);
        node.ready(1);
        let client = ApiClient::of(&self.home);
        (node, client)
    }

    /// Copies `a.txt` from its inputs to its outputs.
    fn order(&self, client: &ApiClient) -> JobOrder {
        let program = client.put(fs::read(program(self.dir.path())).unwrap().into());
        let input = client.put(Bytes::from_static(b"text"));
        let task = TaskOrder { inputs: vec![("a.txt".into(), input)], ..TaskOrder::default() };
        let (arguments, tasks) = (vec!["{}".into()], Some(vec![task]));
        JobOrder { arguments, tasks, ..JobOrder::of(program) }
    }
}

#[test]
fn a_node_completes_signs_and_runs_an_order() {
    let lab = Lab::new();
    let (_node, client) = lab.up();
    let order = lab.order(&client);
    let ordered = client.call(OrderJob { order: order.clone() }).unwrap();
    assert_eq!((ordered.tasks, ordered.verify), (1, Verification::SINGLE));
    assert_eq!(ordered.verify_reason, "single, compared with nothing (1 owner is connected)");
    let events = client.events_until(ordered.job, |_| false);
    assert!(matches!(events.last(), Some(JobEvent::Finished { settled: 1, .. })), "{events:?}");
    let text = Cid::of(Codec::Raw, b"text");
    let request = ListResults { job: ordered.job, from: TaskIndex(0) };
    let results = client.call(request).unwrap();
    assert_eq!((results.len(), &*results[0].name, results[0].end), (1, "a.txt", End::Exit(0)));
    assert_eq!((results[0].stdout, results[0].height.is_some()), (text, true));
    assert_eq!((&*results[0].outputs[0].path, results[0].outputs[0].cid), ("a.txt", text));
    let receipt = client.receipt(ordered.job);
    assert_eq!(receipt.verify(None).unwrap().job, ordered.job);
    assert_ne!(client.call(OrderJob { order }).unwrap().job, ordered.job, "without a key");
}

#[test]
fn an_order_with_an_idempotency_key_makes_one_job() {
    let lab = Lab::new();
    let (node, client) = lab.up();
    let idempotency_key = Some("my sweep".to_string());
    let order = JobOrder { idempotency_key, ..lab.order(&client) };
    let first = client.call(OrderJob { order: order.clone() }).unwrap();
    let again = client.call(OrderJob { order: order.clone() }).unwrap();
    assert_eq!((first.repeated, again.repeated, again.job), (false, true, first.job));
    let seed = Some("other".to_string());
    let other = OrderJob { order: JobOrder { seed, ..order.clone() } };
    let refusal = client.call(other.clone()).unwrap_err();
    assert_eq!(refusal.code, Code::Duplicate);
    assert!(refusal.message.contains(&first.job.to_string()), "{refusal}");
    client.events_until(first.job, |_| false);
    node.stop();
    let (_node, client) = lab.up();
    let later = client.call(OrderJob { order }).unwrap();
    assert_eq!((later.repeated, later.job), (true, first.job), "after the job and a restart");
    assert_eq!(client.call(other).unwrap_err().code, Code::Duplicate);
    assert_eq!(client.jobs().len(), 1);
}

#[test]
fn an_order_that_cannot_run_is_refused_with_the_next_step() {
    let lab = Lab::new();
    let (node, client) = lab.up();
    let order = lab.order(&client);
    let refusal = |order: JobOrder| {
        let error = client.call(OrderJob { order }).unwrap_err();
        let next = error.next.unwrap_or_default();
        (error.code, format!("{}; {next}", error.message))
    };
    let gone = Cid::of(Codec::Raw, b"gone");
    let (code, text) = refusal(JobOrder { program: gone.into(), ..order.clone() });
    assert_eq!(code, Code::MissingObject);
    assert!(text.contains(&gone.to_string()) && text.contains("/v1/files"), "{text}");
    let inputs = vec![("b.txt".into(), gone)];
    let tasks = Some(vec![TaskOrder { inputs, ..TaskOrder::default() }]);
    let (code, text) = refusal(JobOrder { tasks, ..order.clone() });
    assert_eq!(code, Code::MissingObject);
    assert!(text.contains("\"b.txt\"") && text.contains(&gone.to_string()), "{text}");
    let script = client.put(Bytes::from_static(b"print(1)"));
    let (code, text) = refusal(JobOrder { program: script.into(), ..order.clone() });
    assert_eq!(code, Code::Refused);
    assert!(text.contains("not a WebAssembly module"), "{text}");
    let verify = Some(Verification { k: 2, n: 3 });
    let (code, text) = refusal(JobOrder { verify, ..order.clone() });
    assert_eq!(code, Code::Refused);
    assert!(text.contains("2of3 needs 2 different owners, but 1 owner is connected"), "{text}");
    let (code, _) = refusal(JobOrder { timeout_ms: Some(u64::MAX), ..order.clone() });
    assert_eq!(code, Code::Refused);
    assert_eq!(client.jobs(), []);
    // An order that was refused does not use up its key.
    let idempotency_key = Some("k".to_string());
    let wrong = JobOrder { idempotency_key, timeout_ms: Some(0), ..order.clone() };
    assert_eq!(refusal(wrong.clone()).0, Code::Refused);
    let job = client.call(OrderJob { order: JobOrder { timeout_ms: None, ..wrong } }).unwrap().job;
    assert_eq!(client.call(GetJob { job, from: TaskIndex(0) }).unwrap().summary.job, job);
    node.stop();

    // A node without the owner's key signs nothing.
    fs::rename(lab.home.join("owner.key"), lab.dir.path().join("owner.key")).unwrap();
    let (_node, client) = lab.up();
    let error = client.call(OrderJob { order }).unwrap_err();
    assert_eq!(error.code, Code::NotAdmitted);
    assert!(error.next.unwrap().contains("polity key rotate --recovery"));
}
