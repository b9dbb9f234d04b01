//! Standing orders on the node in the background: tasks are added while the order is open.

use crate::{background_node::Machine, test_network::api_client::ApiClient};
use api::{
    AddedTasks, Code, JobOrder, TaskOrder,
    request::list::{AddTasks, CloseJob, GetJob, ListResults, OrderJob},
};
use bytes::Bytes;
use protocol::{JobEvent, JobId, Kind, TaskIndex, Verification};
use std::fs;

/// Opens an order for a program that copies its inputs.
fn open(machine: &Machine) -> JobId {
    assert_eq!(machine.polity(&["job", "list"]).code, Some(0), "this starts the node");
    let client = ApiClient::of(&machine.embedded());
    let program = client.put(fs::read(machine.path("project/copy.wasm")).unwrap().into());
    let verify = Some(Verification { k: 2, n: 3 });
    let order = JobOrder { kind: Kind::Standing, verify, ..JobOrder::of(program) };
    let ordered = client.call(OrderJob { order }).unwrap();
    assert_eq!((ordered.tasks, ordered.verify.k), (0, 2));
    ordered.job
}

/// A request for one task that copies this text.
fn copy(client: &ApiClient, job: JobId, text: &str, first: Option<u32>) -> AddTasks {
    let input = client.put(Bytes::copy_from_slice(text.as_bytes()));
    let task = TaskOrder { inputs: vec![("a.txt".into(), input)], ..TaskOrder::default() };
    AddTasks {
        job,
        arguments: vec!["a.txt".into()],
        inputs: Vec::new(),
        environment: Vec::new(),
        tasks: vec![task],
        first: first.map(TaskIndex),
    }
}

/// The number of tasks that are agreed on, in an event stream.
fn agreed(events: &[JobEvent]) -> usize {
    events.iter().filter(|event| matches!(event, JobEvent::Agreed { .. })).count()
}

#[test]
fn tasks_are_added_while_the_order_is_open_and_the_receipt_has_them_all() {
    let machine = Machine::new();
    let job = open(&machine);
    // An open order with nothing to do does not keep the node from stopping.
    machine.polity(&["down"]).ok();
    let listed = machine.polity(&["job", "list", "--json"]);
    assert!(listed.out.contains(&job.to_string()) && listed.out.contains(r#""open":true"#));

    let client = ApiClient::of(&machine.embedded());
    let first = copy(&client, job, "one", Some(0));
    let added = AddedTasks { first: TaskIndex(0), tasks: 1 };
    assert_eq!(client.call(first.clone()).unwrap(), added);
    assert_eq!(client.call(first).unwrap(), added, "the answer was lost, and nothing runs twice");
    let other = client.call(copy(&client, job, "other", Some(0))).unwrap_err();
    assert_eq!(other.code, Code::Duplicate, "{other}");
    let later = client.call(copy(&client, job, "later", Some(7))).unwrap_err();
    assert_eq!(later.code, Code::Refused, "{later}");
    let events = client.events_until(job, |event| matches!(event, JobEvent::Agreed { .. }));
    assert_eq!(agreed(&events), 1, "while the order is open: {events:?}");

    machine.kill();
    assert_eq!(machine.polity(&["job", "list"]).code, Some(0), "this starts the node again");
    let client = ApiClient::of(&machine.embedded());
    let second = client.call(copy(&client, job, "two", None)).unwrap();
    assert_eq!(second, AddedTasks { first: TaskIndex(1), tasks: 1 });
    let summary = client.call(GetJob { job, from: TaskIndex(0) }).unwrap().summary;
    assert_eq!((summary.open, summary.tasks), (true, 2));
    let waiting = machine.polity(&["job", "get", "last"]);
    assert!(waiting.err.contains("polity job close"), "{}", waiting.err);
    client.call(CloseJob { job }).unwrap();
    client.call(CloseJob { job }).unwrap();
    let closed = client.call(copy(&client, job, "three", None)).unwrap_err();
    assert!(matches!(closed.code, Code::Refused | Code::NotFound), "{closed}");
    let events = client.events_until(job, |_| false);
    assert!(matches!(events.last(), Some(JobEvent::Finished { settled: 2, .. })), "{events:?}");
    let results = client.call(ListResults { job, from: TaskIndex(1) }).unwrap();
    assert_eq!((results.len(), &*results[0].name), (1, "1"));

    let got = machine.polity(&["job", "get", "last", "-o", "out"]);
    assert_eq!(got.code, Some(0), "{}", got.err);
    let verified = machine.polity(&["verify", "out"]);
    assert_eq!(verified.code, Some(0), "{}{}", verified.out, verified.err);
    assert_eq!(fs::read_to_string(machine.path("project/out/1/a.txt")).unwrap(), "two");
    let again =
        machine.polity(&["verify", "out", "--rerun", "--program", "copy.wasm", "--inputs", "out"]);
    assert_eq!(again.code, Some(0), "{}{}", again.out, again.err);
    fs::write(machine.path("project/out/0/a.txt"), "two").unwrap();
    assert_ne!(machine.polity(&["verify", "out"]).code, Some(0), "results cannot be swapped");
}
