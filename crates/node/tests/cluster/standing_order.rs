//! A standing order on a cluster: its tasks can be added on every machine, and the machine that
//! leads can fail.

use super::{
    test_cluster::TestCluster,
    test_network::{api_client::ApiClient, until},
};
use api::{
    AddedTasks, ApiError, Code, JobOrder, TaskOrder,
    request::list::{AddTasks, CloseJob, OrderJob},
};
use protocol::{JobEvent, JobId, Kind, TaskIndex, Verification};
use std::fs;

/// Adds two tasks.
fn add(client: &ApiClient, job: JobId, first: u32) -> Result<AddedTasks, ApiError> {
    let task = |n: u32| TaskOrder {
        parameters: vec![("n".into(), (first + n).to_string())],
        ..TaskOrder::default()
    };
    client.call(AddTasks {
        job,
        arguments: Vec::new(),
        inputs: Vec::new(),
        environment: Vec::new(),
        tasks: (0..2).map(task).collect(),
        first: Some(TaskIndex(first)),
    })
}

#[test]
fn a_standing_order_survives_the_machine_that_leads() {
    let dir = tempfile::tempdir().unwrap();
    let mut cluster = TestCluster::with_newest_rules(dir.path());
    let client = |cluster: &mut TestCluster, n| ApiClient::of(&cluster.node(n).data);
    // Only the first machine has the owner's key to sign the order.
    let (signer, second) = (client(&mut cluster, 0), client(&mut cluster, 1));
    let program = signer.put(fs::read(dir.path().join("nothing.wasm")).unwrap().into());
    let verify = Some(Verification::SINGLE);
    let order = JobOrder { kind: Kind::Standing, verify, ..JobOrder::of(program) };
    let open = || match signer.call(OrderJob { order: order.clone() }) {
        Err(error) if error.code != Code::Unavailable => panic!("{error}"),
        answer => answer,
    };
    let job = until("the cluster to take the order", || open().ok()).job;
    let added = |first| AddedTasks { first: TaskIndex(first), tasks: 2 };
    assert_eq!(add(&second, job, 0).unwrap(), added(0));
    let leader = cluster.leader();
    let dead = cluster.kill(leader);
    let other = cluster.running()[0];
    let other = client(&mut cluster, other);
    // The answer may be lost with the leader.
    let next = until("another machine to lead", || add(&other, job, 2).ok());
    assert_eq!(next, added(2));
    cluster.start(leader, &dead);
    let returned = client(&mut cluster, leader);
    until("the machine to be back", || add(&returned, job, 4).ok());
    returned.call(CloseJob { job }).unwrap();
    let events = returned.events_until(job, |_| false);
    assert!(matches!(events.last(), Some(JobEvent::Finished { settled: 6, .. })), "{events:?}");
    let receipt = other.receipt(job);
    assert_eq!(receipt.verify(None).unwrap().settled.len(), 6);
}
